//! Decides which submits a leader accepts, before it proposes them:
//!
//! - A submit that does not fit the cluster's limits is refused. `apply` enforces these limits too; the check here also
//!   counts accepted submits that are not applied yet.
//! - An overloaded environment refuses submits that cannot meet their deadline, and says when to retry. It is
//!   overloaded in two cases. In the first, its waiting work takes longer than the setting `shed_after`, and all
//!   workers that can run the new photos are full. In the second, the leader is behind with proposing commands:
//!   requests wait too long, or the waiting commands are too large in total.
//!
//! In all other cases, and always while the cluster buys machines, a late submit is accepted, and its answer says that
//! it will be late. A submit whose idempotency key is known skips these checks, because it opens no new job.
//!
//! Start with [`Admission::admit`].

use std::collections::BTreeMap;

use super::outlook::{Basis, Estimate, Outlook, Outlooks};
use super::pace::Pace;
use super::refusals::{Shed, spread};
use crate::command::Open;
use crate::event::{Event, Fact};
use crate::limits::{FULL_RETRY, OVERLOAD_RETRY, SHED_CAUTION, SHED_RETRY_MAX};
use crate::reply::{Refused, Rejected, Reply};
use crate::state::State;
use crate::state::work::jobs::{bytes_of, bytes_of_job};
use crate::types::*;

/// A submit's number of photos, and the number of bytes that the cluster must store for it. The cluster limits the
/// total of each.
#[derive(Clone, Copy, Debug, Default)]
struct Asked {
    photos: u64,
    bytes: u64,
}

/// An accepted submit that is not applied yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LetIn {
    env: Option<EnvId>,
    asked: Asked,
    /// `u8::MAX` minus the submit's priority. Work of a lower class goes first.
    class: u8,
    /// The total slot time that the submit's photos need, in µs; 0 if not measured.
    work: u128,
    /// How long the submit's photos take on the environment's share of the workers, in µs; 0 if not measured.
    takes: u64,
    trace: TraceId,
}

/// The work of refused submits, whose callers will retry. `takes`: how many µs the cluster would still need for this
/// work, as of the time `at`.
#[derive(Clone, Copy, Debug, Default)]
struct TurnedAway {
    takes: u64,
    at: Mono,
}

impl TurnedAway {
    /// Reduces `takes` by the time that has passed, because the cluster could have done that much of the work
    /// meanwhile.
    fn pass(&mut self, now: Mono) {
        self.takes = self.takes.saturating_sub(now.0.saturating_sub(self.at.0));
        self.at = now;
    }
}

/// Decides which submits a leader accepts; see the module.
#[derive(Default)]
pub(crate) struct Admission {
    outlooks: Outlooks,
    /// Accepted submits whose log entries are not applied yet.
    let_in: BTreeMap<AskId, LetIn>,
    /// Photos and bytes of all submits in `let_in`.
    let_in_sum: Asked,
    /// By environment: the work of refused submits.
    turned_away: BTreeMap<EnvId, TurnedAway>,
}

/// What the leader knows at the moment of a decision.
#[derive(Clone, Copy)]
pub(crate) struct Moment<'a> {
    pub state: &'a State,
    pub paces: &'a BTreeMap<WorkerId, Pace>,
    pub mono: Mono,
    /// The cluster's clock.
    pub at: Time,
    /// True if the leader is overloaded: requests wait too long to be proposed, or the waiting commands have too many
    /// bytes.
    pub busy: bool,
}

impl Admission {
    /// Creates the admission control of a new leader, with no measurements yet. `clock_rate`: how many µs the cluster's
    /// clock advances per real µs.
    pub fn new(clock_rate: u64) -> Admission {
        Admission {
            outlooks: Outlooks::new(clock_rate),
            ..Admission::default()
        }
    }

    /// Measures the cluster's speed; call this once in each raft tick. The callback `takes` must return true for
    /// workers that may get work.
    pub fn sample(
        &mut self,
        now: Mono,
        state: &State,
        paces: &BTreeMap<WorkerId, Pace>,
        takes: impl Fn(WorkerId) -> bool,
    ) {
        self.outlooks.speed.sample(now, state, paces, takes);
    }

    /// Counts the photos that ended, which shows how fast the cluster works.
    pub fn note(&mut self, state: &State, events: &[Event]) {
        for event in events {
            let (Fact::Recorded { worker, count, .. }, Some(job)) = (&event.fact, event.job) else {
                continue;
            };
            if let Some(job) = state.jobs.get_in(event.env, job) {
                self.outlooks.speed.ended(*worker, job.spec, *count);
            }
        }
    }

    /// Refreshes the data that [`Self::outlook`] uses: the environment's queue, and the workers that can run the spec.
    pub fn look(&mut self, now: &Moment, env: EnvId, spec: SpecId) {
        self.outlooks.look(now.mono, now.state, now.paces, env, spec);
    }

    /// The estimate of when a live job will be done.
    pub fn outlook(&self, state: &State, at: Time, env: EnvId, job: JobId) -> Option<Outlook> {
        self.outlooks.of(state, at, env, job)
    }

    /// Decides whether the leader accepts a submit that opens a new job. `apply` checks the cluster's limits again.
    pub fn admit(
        &mut self,
        now: &Moment,
        (ask, trace): (AskId, TraceId),
        env: Option<EnvId>,
        open: &Open,
        basis: Basis,
    ) -> Result<LetIn, (Shed, Refused)> {
        let photos = open.photos.len();
        let asked = Asked {
            photos,
            bytes: bytes_of_job(open) + bytes_of(&open.photos),
        };
        let due = open.deadline.instant(now.at);
        let spec = env.and_then(|env| now.state.specs.find(env, &open.spec));
        let class = u8::MAX - open.priority;
        let key = (class, false, due.unwrap_or(Time(u64::MAX)), JobId(u64::MAX));
        let estimate = env.zip(spec).and_then(|(env, spec)| {
            self.look(now, env, spec);
            self.outlooks.estimate((env, spec), &key, photos, basis)
        });
        let takes = estimate.map_or(0, |one| one.own);
        let sum = self.let_in_sum;
        let (with, bytes) = (asked.photos + sum.photos, asked.bytes + sum.bytes);
        let with = if photos == 0 { 0 } else { with };
        if let Err(full) = now.state.room_in_cluster(with, bytes) {
            let full = self.full(now.mono, full, env, takes, (ask, trace));
            return Err((Shed::Full, full.into()));
        }
        if let (Some(due), Some(estimate)) = (due, estimate.filter(|_| photos > 0))
            && let Some(excess) = cannot_make(now, &estimate, due)
        {
            let wait = self.comes_back(now.mono, env, excess, takes);
            let refused = Refused::Overloaded {
                what: "too much work is waiting for these photos to meet their deadline",
                retry_after: spread(wait, ask, trace),
            };
            return Err((Shed::Deadline, refused));
        }
        Ok(LetIn {
            env,
            asked,
            class,
            work: estimate.map_or(0, |one| one.work),
            takes,
            trace,
        })
    }

    /// Remembers an accepted submit until it is applied.
    pub fn let_in(&mut self, ask: AskId, one: LetIn) {
        self.let_in_sum.photos += one.asked.photos;
        self.let_in_sum.bytes += one.asked.bytes;
        if let Some(env) = one.env {
            self.outlooks.comes(env, one.class, one.work);
        }
        self.let_in.insert(ask, one);
    }

    /// Forgets an accepted submit once it is applied or never will be, and returns the caller's answer. If `apply`
    /// refused the submit because of the cluster's limits, adds to the answer when to retry.
    pub fn ended(&mut self, now: Mono, ask: AskId, reply: Result<Reply, Refused>) -> Result<Reply, Refused> {
        let one = self.let_in.remove(&ask);
        if let Some(one) = one {
            self.let_in_sum.photos -= one.asked.photos;
            self.let_in_sum.bytes -= one.asked.bytes;
            if let Some(env) = one.env {
                self.outlooks.came(env, one.class, one.work, reply.is_ok());
            }
        }
        match reply {
            Err(Refused::Rejected(full @ Rejected::Full { .. })) => {
                let (env, takes) = one.map_or((None, 0), |one| (one.env, one.takes));
                let trace = one.map_or(TraceId::default(), |one| one.trace);
                Err(self.full(now, full, env, takes, (ask, trace)).into())
            }
            reply => reply,
        }
    }

    /// How many µs the caller of a refused submit should wait on average before it retries, at most [`SHED_RETRY_MAX`].
    /// `excess`: µs of work that must end before the submit can be accepted. `takes`: µs for the submit's own photos.
    /// Callers that were refused earlier will retry too, so the time for their work is added.
    fn comes_back(&mut self, now: Mono, env: Option<EnvId>, excess: u64, takes: u64) -> u64 {
        let Some(env) = env else {
            return FULL_RETRY;
        };
        let away = self.turned_away.entry(env).or_default();
        away.pass(now);
        let wait = excess.saturating_add(away.takes);
        away.takes = away.takes.saturating_add(takes).min(SHED_RETRY_MAX);
        wait.clamp(OVERLOAD_RETRY, SHED_RETRY_MAX)
    }

    /// Tells a caller whose submit exceeds the cluster's limits when to retry.
    fn full(
        &mut self,
        now: Mono,
        mut full: Rejected,
        env: Option<EnvId>,
        takes: u64,
        (ask, trace): (AskId, TraceId),
    ) -> Rejected {
        if let Rejected::Full { retry_after, .. } = &mut full {
            let wait = match takes {
                0 => FULL_RETRY,
                takes => self.comes_back(now, env, takes, takes),
            };
            *retry_after = spread(wait, ask, trace);
        }
        full
    }
}

/// Decides whether to refuse a submit because it would be late: returns how many µs of work must end before it can be
/// accepted, or `None` to accept it now. Only an overloaded environment refuses submits. If the cluster buys machines,
/// no submit is refused as late: the present machines do not show how fast the cluster will be.
fn cannot_make(now: &Moment, estimate: &Estimate, due: Time) -> Option<u64> {
    if now.state.control.buys() {
        return None;
    }
    let waits = estimate.all_in > now.state.meta().settings.shed_after && !estimate.has_free_slot;
    let overloaded = waits || now.busy;
    let cautious = estimate.done_in.saturating_mul(SHED_CAUTION) / 4;
    let left = due.0.saturating_sub(now.at.0);
    (overloaded && cautious > left).then(|| estimate.done_in.saturating_sub(left * 4 / SHED_CAUTION))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_was_turned_away_is_forgotten_as_fast_as_it_could_be_served() {
        let mut away = TurnedAway {
            takes: 3 * SECOND,
            at: Mono(SECOND),
        };
        away.pass(Mono(2 * SECOND));
        assert_eq!(away.takes, 2 * SECOND);
        away.pass(Mono(9 * SECOND));
        assert_eq!((away.takes, away.at), (0, Mono(9 * SECOND)));
        away.pass(Mono(SECOND));
        assert_eq!(away.takes, 0);
    }
}
