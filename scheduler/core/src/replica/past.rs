//! Brings [past visits](crate::state::past) to the requests that need them, and retires visits. Start with
//! [`Replica::looked_up`].
//!
//! A write must meet its visits in memory when it is applied. So it is queued only once a lookup of the current epoch has
//! found nothing more. A retirement queues behind such writes, and holds back later ones until it is applied.

use std::collections::{BTreeMap, BTreeSet};

use super::reads::Read;
use super::{ClientRequest, Origin, Output, Replica, Shed, overload};
use crate::command::Command;
use crate::limits::{EXPIRE_JOBS_MAX, LARGE_LOOKUPS_MAX, PAST_ROUND_EVERY, PAST_SWEEP_EVERY};
use crate::state::past::{Found, Lookup, PastVisit};
use crate::state::visits::VisitKey;
use crate::types::{LookupId, RequestId, Time, TraceId};
use crate::version::PAST_VISITS;

/// What waits for a lookup.
pub(super) enum Waiter {
    Read(Read),
    Write(Box<ClientRequest>),
    /// The leader, for visits of which something has expired.
    Expiry(Lookup),
}

impl Waiter {
    fn request_id(&self) -> Option<RequestId> {
        match self {
            Waiter::Read(read) => Some(read.request_id),
            Waiter::Write(request) => Some(request.id),
            Waiter::Expiry(_) => None,
        }
    }

    fn bytes(&self) -> usize {
        match self {
            Waiter::Write(request) => request.request.bytes(),
            _ => 0,
        }
    }
}

/// A replica's unfinished work on past visits.
#[derive(Default)]
pub(super) struct PastWork {
    /// Each with the epoch at which it was ordered.
    lookups: BTreeMap<LookupId, (u64, Waiter)>,
    last: LookupId,
    /// Those of them that are lists or searches.
    large: BTreeSet<LookupId>,
    /// The size of the writes among them.
    bytes: usize,
    /// The deferred writes whose recall is not applied yet, each with the first visit that it needs.
    recalling: BTreeMap<RequestId, VisitKey>,
    /// The requests that need another lookup. The leader moves nothing else meanwhile, so that they do not starve.
    repeating: BTreeSet<RequestId>,
    is_retiring: bool,
    /// True from the lookup of expired visits until their recall is applied.
    is_expiring: bool,
    /// True if deferred writes may go on now.
    pub(super) has_moved: bool,
    next_round: Time,
    /// Where the round goes on to retire visits; `None`: it is through.
    cursor: Option<VisitKey>,
    /// True until a lookup of the round finds no expired visit.
    wants_expiry: bool,
    /// The last such lookup. No visit retires with an expiry that it covers, unless a retention was longer meanwhile.
    /// For that case it is forgotten once in [`PAST_SWEEP_EVERY`].
    swept: Option<Lookup>,
    /// Retirement and expiry take turns.
    is_turn_of_expiry: bool,
}

impl PastWork {
    /// Notes that a retirement or a recall was applied, or that this server has lost the lead.
    pub(super) fn moved(&mut self, origin: Origin) {
        self.has_moved = true;
        match origin {
            Origin::Recall(Some(request_id)) => {
                let recalled = self.recalling.remove(&request_id);
                self.recalling.retain(|_, key| Some(&*key) != recalled.as_ref());
            }
            Origin::Recall(None) => self.is_expiring = false,
            _ => self.is_retiring = false,
        }
    }
}

impl Replica {
    pub(super) fn look_up(&mut self, lookup: Lookup, waiter: Waiter, out: &mut Output) {
        if (waiter.bytes() > 0 && self.past.bytes > self.config.limits.propose_bytes_waiting)
            || (lookup.is_large() && self.past.large.len() == LARGE_LOOKUPS_MAX)
        {
            return self.refuse(&waiter, out);
        }
        self.past.last.0 += 1;
        self.past
            .large
            .extend(lookup.is_large().then_some(self.past.last));
        self.past.bytes += waiter.bytes();
        self.past
            .lookups
            .insert(self.past.last, (self.state.past.epoch(), waiter));
        out.lookups.push((self.past.last, lookup));
    }

    fn refuse(&mut self, waiter: &Waiter, out: &mut Output) {
        let Some(id) = waiter.request_id() else {
            self.past.is_expiring = false;
            return;
        };
        self.refusals.record(self.now.mono, Shed::Proposals);
        let refusal = overload("too many past visits are being read", id, TraceId::default());
        self.answer(id, Err(refusal), out);
    }

    /// Goes on with what has waited for a lookup. `None`: the store was too busy.
    pub(super) fn looked_up(&mut self, id: LookupId, found: Option<Found>, out: &mut Output) {
        let Some((epoch, waiter)) = self.past.lookups.remove(&id) else {
            return;
        };
        self.past.large.remove(&id);
        self.past.bytes -= waiter.bytes();
        let Some(mut found) = found else {
            return self.refuse(&waiter, out);
        };
        if let Some(request_id) = waiter.request_id() {
            self.past.repeating.remove(&request_id);
            if self.requests.remaining(request_id, self.now.mono).is_none() {
                return;
            }
        }
        let is_current = epoch == self.state.past.epoch();
        match waiter {
            Waiter::Read(read) if is_current => {
                let loan = self.state.lend(&mut found);
                self.finish_read(read, &found, out);
                self.state.end_loan(loan);
            }
            Waiter::Read(read) => {
                self.past.repeating.insert(read.request_id);
                self.begin_read(read, out);
            }
            Waiter::Write(request) => {
                if is_current && self.is_ready() && !self.past.is_retiring {
                    // Even a visit that another write has recalled meanwhile may lead to further ones.
                    if found.visits.is_empty() {
                        return self.route(*request, out);
                    }
                    if self
                        .proposals
                        .is_busy(self.elapsed, self.config.limits.propose_bytes_waiting)
                    {
                        return self.refuse(&Waiter::Write(request), out);
                    }
                    self.recall_for(request.id, found);
                }
                self.past.repeating.insert(request.id);
                self.deferred.push(request);
            }
            Waiter::Expiry(lookup) if is_current && found.visits.is_empty() => {
                (self.past.is_expiring, self.past.wants_expiry) = (false, false);
                self.past.swept = Some(lookup);
            }
            Waiter::Expiry(_) if is_current && self.is_ready() => match self.state.recall_command(found) {
                Some(recall) => self.propose_own(Origin::Recall(None), recall),
                None => self.past.is_expiring = false,
            },
            Waiter::Expiry(_) => self.past.is_expiring = false,
        }
    }

    /// Lets a write wait for a recall. Writes that need the same visit share one.
    fn recall_for(&mut self, request_id: RequestId, found: Found) {
        let first = found
            .visits
            .iter()
            .map(PastVisit::key)
            .find(|key| !self.state.is_in_memory(key));
        if let Some((key, recall)) = first.cloned().zip(self.state.recall_command(found)) {
            if !self.past.recalling.values().any(|other| *other == key) {
                self.propose_own(Origin::Recall(Some(request_id)), recall);
            }
            self.past.recalling.insert(request_id, key);
        }
    }

    /// True while a write must wait for a retirement or for its recall.
    pub(super) fn waits_for_move(&self, request: &ClientRequest) -> bool {
        let scans = || {
            let env = self.state.environments.find(&request.by.environment)?;
            self.state.scans_for(env, &request.request, self.clock_now())
        };
        self.past.recalling.contains_key(&request.id) || (self.past.is_retiring && scans().is_some())
    }

    /// Once a tick: the leader retires some visits, or looks for past ones that have expired.
    pub(super) fn past_duty(&mut self, out: &mut Output) {
        let (now, leads) = (self.clock_now(), self.is_ready());
        let (state, past) = (&self.state, &mut self.past);
        past.repeating
            .retain(|id| self.requests.remaining(*id, self.now.mono).is_some());
        let is_busy = past.is_retiring || past.is_expiring || past.has_moved || !past.repeating.is_empty();
        if !leads || is_busy || !self.config.keeps || state.version() < PAST_VISITS {
            return;
        }
        if now >= past.next_round {
            let last_round = past.next_round.0.saturating_sub(PAST_ROUND_EVERY);
            past.swept
                .take_if(|_| now.0 / PAST_SWEEP_EVERY != last_round / PAST_SWEEP_EVERY);
            (past.next_round, past.wants_expiry) = (Time(now.0 + PAST_ROUND_EVERY), true);
            past.cursor.get_or_insert_default();
        }
        past.is_turn_of_expiry = past.wants_expiry && !past.is_turn_of_expiry;
        if past.is_turn_of_expiry {
            let is_full =
                |command| matches!(command, Command::Expire { jobs, .. } if jobs.len() == EXPIRE_JOBS_MAX);
            match state.expiry_lookup(now) {
                None => past.wants_expiry = false,
                // Recall no faster than jobs are deleted.
                Some(_) if state.expire_command(now).is_some_and(is_full) => {}
                Some(lookup) => {
                    past.is_expiring = true;
                    let lookup = lookup.after(past.swept.as_ref());
                    self.look_up(lookup.clone(), Waiter::Expiry(lookup), out);
                }
            }
        } else if let Some(retire) =
            state.retire_command(now, self.config.limits.retire_after, &mut past.cursor)
        {
            past.is_retiring = true;
            self.propose_own(Origin::Retire, retire);
        }
    }
}
