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
use super::refusals::{Shed, jitter};
use crate::command::Open;
use crate::event::{Event, Fact};
use crate::limits::{FULL_RETRY, OVERLOAD_RETRY, SHED_CAUTION, SHED_RETRY_MAX};
use crate::reply::{CommandError, Reply, RequestError};
use crate::state::State;
use crate::state::cluster::shares::SubmitSize;
use crate::state::work::jobs::{bytes_of, bytes_of_job};
use crate::types::*;

/// An accepted submit that is not applied yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Admitted {
    env: Option<EnvId>,
    size: SubmitSize,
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
struct ShedLoad {
    takes: u64,
    at: Mono,
}

impl ShedLoad {
    /// Reduces `takes` by the time that has passed, because the cluster could have done that much of the work
    /// meanwhile.
    fn decay(&mut self, now: Mono) {
        self.takes = self.takes.saturating_sub(now.0.saturating_sub(self.at.0));
        self.at = now;
    }
}

/// Decides which submits a leader accepts; see the module.
#[derive(Default)]
pub(crate) struct Admission {
    outlooks: Outlooks,
    /// Accepted submits whose log entries are not applied yet.
    admitted: BTreeMap<RequestId, Admitted>,
    /// Photos and bytes of all submits in `let_in`.
    admitted_sum: SubmitSize,
    /// By environment: the work of refused submits.
    shed: BTreeMap<EnvId, ShedLoad>,
}

/// What the leader knows at the moment of a decision.
#[derive(Clone, Copy)]
pub(crate) struct AdmissionInputs<'a> {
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
    pub fn record(&mut self, state: &State, events: &[Event]) {
        for event in events {
            let (Fact::Recorded { worker, count, .. }, Some(job)) = (&event.fact, event.job) else {
                continue;
            };
            if let Some(job) = state.jobs.get_in(event.env, job) {
                self.outlooks.speed.record_ended(*worker, job.spec, *count);
            }
        }
    }

    /// Refreshes the data that [`Self::outlook`] uses: the environment's queue, and the workers that can run the spec.
    pub fn refresh(&mut self, now: &AdmissionInputs, env: EnvId, spec: SpecId) {
        self.outlooks.refresh(now.mono, now.state, now.paces, env, spec);
    }

    /// The estimate of when a live job will be done.
    pub fn outlook(&self, state: &State, at: Time, env: EnvId, job: JobId) -> Option<Outlook> {
        self.outlooks.of(state, at, env, job)
    }

    /// Decides whether the leader accepts a submit that opens a new job. `apply` checks the cluster's limits again.
    pub fn admit(
        &mut self,
        now: &AdmissionInputs,
        (request_id, trace): (RequestId, TraceId),
        env: Option<EnvId>,
        open: &Open,
        basis: Basis,
    ) -> Result<Admitted, (Shed, RequestError)> {
        let photos = open.photos.len();
        let size = SubmitSize {
            jobs: 1,
            photos,
            bytes: bytes_of_job(open) + bytes_of(&open.photos),
        };
        // Only the caller's own deadline can refuse a submit, never the one that a visit inherits.
        let due = open
            .deadline
            .after_hold(now.at, env.and_then(|env| now.state.holds_until(env)));
        let spec = env.and_then(|env| now.state.known_spec(env, open));
        let (priority, _) = now.state.visit_terms(env.unwrap_or_default()).resolve(open);
        let class = u8::MAX - priority;
        let key = (class, false, due.unwrap_or(Time(u64::MAX)), JobId(u64::MAX));
        let estimate = env.zip(spec).and_then(|(env, spec)| {
            self.refresh(now, env, spec);
            self.outlooks.estimate((env, spec), &key, photos, basis)
        });
        let takes = estimate.map_or(0, |one| one.own);
        let mut all = size.plus(self.admitted_sum);
        if photos == 0 {
            all.photos = 0;
        }
        let own = || {
            let own = self.admitted.values().filter(|one| one.env == env);
            own.fold(size, |sum, one| sum.plus(one.size))
        };
        let room = now.state.check_cluster_limits(all.photos, all.bytes);
        let room = room.and_then(|()| now.state.check_shares_of_job(env, open, now.at, all, own));
        if let Err(full) = room {
            let full = self.full(now.mono, full, env, takes, (request_id, trace));
            return Err((Shed::Full, full.into()));
        }
        if let (Some(due), Some(estimate)) = (due, estimate.filter(|_| photos > 0))
            && let Some(excess) = misses_deadline(now, &estimate, due)
        {
            let wait = self.retry_after(now.mono, env, excess, takes);
            let refused = RequestError::Overloaded {
                what: "too much work is waiting for these photos to meet their deadline",
                retry_after: jitter(wait, request_id, trace),
            };
            return Err((Shed::Deadline, refused));
        }
        Ok(Admitted {
            env,
            size,
            class,
            work: estimate.map_or(0, |one| one.work),
            takes,
            trace,
        })
    }

    /// Remembers an accepted submit until it is applied.
    pub fn record_admitted(&mut self, request_id: RequestId, one: Admitted) {
        self.admitted_sum = self.admitted_sum.plus(one.size);
        if let Some(env) = one.env {
            self.outlooks.add_pending(env, one.class, one.work);
        }
        self.admitted.insert(request_id, one);
    }

    /// Forgets an accepted submit once it is applied or never will be, and returns the caller's answer. If `apply`
    /// refused the submit because of the cluster's limits, adds to the answer when to retry.
    pub fn ended(
        &mut self,
        now: Mono,
        request_id: RequestId,
        reply: Result<Reply, RequestError>,
    ) -> Result<Reply, RequestError> {
        let one = self.admitted.remove(&request_id);
        if let Some(one) = one {
            self.admitted_sum.jobs -= one.size.jobs;
            self.admitted_sum.photos -= one.size.photos;
            self.admitted_sum.bytes -= one.size.bytes;
            if let Some(env) = one.env {
                self.outlooks
                    .remove_pending(env, one.class, one.work, reply.is_ok());
            }
        }
        match reply {
            Err(RequestError::Rejected(full @ CommandError::Full { .. })) => {
                let (env, takes) = one.map_or((None, 0), |one| (one.env, one.takes));
                let trace = one.map_or(TraceId::default(), |one| one.trace);
                Err(self.full(now, full, env, takes, (request_id, trace)).into())
            }
            reply => reply,
        }
    }

    /// How many µs the caller of a refused submit should wait on average before it retries, at most [`SHED_RETRY_MAX`].
    /// `excess`: µs of work that must end before the submit can be accepted. `takes`: µs for the submit's own photos.
    /// Callers that were refused earlier will retry too, so the time for their work is added.
    fn retry_after(&mut self, now: Mono, env: Option<EnvId>, excess: u64, takes: u64) -> u64 {
        let Some(env) = env else {
            return FULL_RETRY;
        };
        let away = self.shed.entry(env).or_default();
        away.decay(now);
        let wait = excess.saturating_add(away.takes);
        away.takes = away.takes.saturating_add(takes).min(SHED_RETRY_MAX);
        wait.clamp(OVERLOAD_RETRY, SHED_RETRY_MAX)
    }

    /// Tells a caller whose submit exceeds the cluster's limits when to retry.
    fn full(
        &mut self,
        now: Mono,
        mut full: CommandError,
        env: Option<EnvId>,
        takes: u64,
        (request_id, trace): (RequestId, TraceId),
    ) -> CommandError {
        if let CommandError::Full { retry_after, .. } = &mut full {
            let wait = match takes {
                0 => FULL_RETRY,
                takes => self.retry_after(now, env, takes, takes),
            };
            *retry_after = jitter(wait, request_id, trace);
        }
        full
    }
}

/// Decides whether to refuse a submit because it would be late: returns how many µs of work must end before it can be
/// accepted, or `None` to accept it now. Only an overloaded environment refuses submits. If the cluster buys machines,
/// no submit is refused as late: the present machines do not show how fast the cluster will be.
fn misses_deadline(now: &AdmissionInputs, estimate: &Estimate, due: Time) -> Option<u64> {
    if now.state.control.may_buy() {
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
        let mut away = ShedLoad {
            takes: 3 * SECOND,
            at: Mono(SECOND),
        };
        away.decay(Mono(2 * SECOND));
        assert_eq!(away.takes, 2 * SECOND);
        away.decay(Mono(9 * SECOND));
        assert_eq!((away.takes, away.at), (0, Mono(9 * SECOND)));
        away.decay(Mono(SECOND));
        assert_eq!(away.takes, 0);
    }
}
