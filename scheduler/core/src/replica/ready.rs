//! Handles raft's `Ready`, a batch of work: what to send, what to write first, what to apply. Start with
//! [`Replica::ready`].

use bytes::Bytes;
use raft::eraftpb::{Entry as RaftEntry, Message, MessageType};
use raft::{ReadState, StateRole, Storage as _};

use super::members::{ConfStep, content};
use super::{Origin, Replica, decode_entry, is_continuous};
use crate::leader::Leader;
use crate::leader::health::Health;
use crate::leader::health::servers::Servers;
use crate::limits::{BUNDLES_OPEN_FOR, BUNDLES_OPEN_MAX, HEARTBEAT_TICKS, STALL_MAX};
use crate::replica::effects;
use crate::replica::io::{Output, Persist};
use crate::reply::{Reply, RequestError};
use crate::state::Applied;
use crate::types::{Index, PersistId, ReplicaId, Term};

/// A [`Persist`] that the store still has to confirm.
pub(super) struct InFlight {
    id: PersistId,
    /// When the write was handed to the store, in µs since the replica started.
    since: u64,
    /// The number of the last raft `Ready` that becomes durable with this write.
    number: u64,
    /// True if this write installs a snapshot. raft must not be told that the snapshot is applied before it is durable.
    installs: bool,
    /// Messages from later `Ready` batches that had nothing to write. They must not be sent before this write is
    /// durable.
    sends: Vec<(ReplicaId, Bytes)>,
}

impl Replica {
    /// Handles the store's confirmation that a write is durable.
    pub(super) fn persisted(&mut self, id: PersistId, out: &mut Output) {
        let done = self.in_flight.pop_front().expect("an order that was given");
        assert_eq!(done.id, id, "orders come back in order");
        self.advance_durable(done.number);
        if done.installs {
            self.raft.advance_apply();
        }
        out.send.extend(done.sends);
    }

    /// Tells raft that all `Ready` batches up to `number` are durable. With a slow disk, a leader may apply its own
    /// removal before its last entries are written. raft then no longer tracks this server's progress, yet expects to
    /// find it for a leader. So such a leader first steps down, even if the other servers do not know of the removal
    /// yet.
    fn advance_durable(&mut self, number: u64) {
        let raft = &mut self.raft.raft;
        if raft.state == StateRole::Leader && raft.prs().get(raft.id).is_none() {
            raft.become_follower(raft.term, raft::INVALID_ID);
        }
        self.raft.on_persist_ready(number);
    }

    /// Takes one `Ready`, if raft has one and the store can accept another write. Then hands the changes to the store,
    /// answers reads that are due, and sends desired sets.
    pub(super) fn ready(&mut self, out: &mut Output) {
        let mut persist = Persist::default();
        if self.may_take_ready() {
            self.take_ready(&mut persist, out);
        }
        if self.halted.is_some() {
            return;
        }
        self.compact(&mut persist);
        if self.config.keeps {
            persist.state.extend(self.state.take_changes());
        } else {
            self.state.discard_changes();
        }
        self.bundle(&mut persist);
        self.submit_persist(persist, out);
        self.answer_reads(out);
        self.send_desired(out);
    }

    /// Bundles ended jobs if the state has changed, and frees what reads have decoded.
    fn bundle(&mut self, persist: &mut Persist) {
        if !persist.state.is_empty() {
            persist.bundles = self.state.bundle(self.config.limits.bundling);
        }
        // `elapsed` grows by at most a tick at a time, so it meets each of these moments.
        let is_time = self.elapsed % BUNDLES_OPEN_FOR < self.config.tick;
        self.state
            .close_bundles(if is_time { 0 } else { BUNDLES_OPEN_MAX });
    }

    /// True if raft has a `Ready` and the store can accept another write.
    pub(super) fn may_take_ready(&self) -> bool {
        self.has_room() && self.raft.has_ready()
    }

    /// True if the store can accept another write: not too many are in flight, and no snapshot is being installed.
    pub(super) fn has_room(&self) -> bool {
        let max = if self.is_overdue() {
            self.config.limits.persists_in_flight_max
        } else {
            self.config.limits.persists_in_flight
        };
        self.in_flight.len() < max && !self.is_installing()
    }

    /// True if a slow store has kept raft from sending anything for a whole heartbeat interval. raft's messages leave
    /// only with a `Ready`, and a `Ready` is taken only if the store can accept another write. So more writes may be in
    /// flight while this is true; otherwise a slow sync would make this server look dead. False again once the disk has
    /// stalled for [`STALL_MAX`]: a leader that cannot write cannot serve, so it should stop sending heartbeats.
    fn is_overdue(&self) -> bool {
        let silent = self.elapsed.saturating_sub(self.spoke_at) >= HEARTBEAT_TICKS as u64 * self.config.tick;
        let oldest = self.in_flight.front().map_or(self.elapsed, |order| order.since);
        silent && self.elapsed.saturating_sub(oldest) < STALL_MAX
    }

    /// True while the store installs a snapshot.
    pub(super) fn is_installing(&self) -> bool {
        self.in_flight.iter().any(|order| order.installs)
    }

    fn take_ready(&mut self, persist: &mut Persist, out: &mut Output) {
        self.spoke_at = self.elapsed;
        let mut ready = self.raft.ready();
        if let Some(soft) = ready.ss() {
            let leads = soft.raft_state == StateRole::Leader;
            if !leads && soft.leader_id != 0 {
                self.clock_estimator.led();
            }
            self.role_changed(leads, out);
        }
        let messages = ready.take_messages();
        if !ready.snapshot().is_empty() {
            self.install(ready.snapshot(), persist, out);
        }
        let committed = ready.take_committed_entries();
        let steps = self.apply_entries(&committed, persist, out);
        if self.halted.is_some() {
            return;
        }
        // Build the snapshots' descriptions only after the entries are applied, because a snapshot contains the state
        // that this output writes to disk.
        let (snapshots, messages) = messages.into_iter().partition(is_snapshot);
        self.send_snapshots(snapshots, persist, out);
        self.send(messages, &mut out.send);
        self.raft.mut_store().append(ready.entries());
        let bytes = |entry: &RaftEntry| (entry.index, write(entry));
        persist.entries = ready.entries().iter().map(bytes).collect();
        if let Some(hard) = ready.hs() {
            self.raft.mut_store().hard_state = hard.clone();
            persist.hard_state = Some(write(hard));
        }
        persist.sync = ready.must_sync() || persist.install.is_some();
        for read in ready.take_read_states() {
            self.read_confirmed(&read);
        }
        let (snapshots, after) = ready.take_persisted_messages().into_iter().partition(is_snapshot);
        self.send_snapshots(snapshots, persist, out);
        self.send(after, &mut persist.sends_after);
        let number = ready.number();
        self.raft.advance_append_async(ready);
        self.apply_conf_step(steps);
        if persist.install.is_none() {
            self.raft.advance_apply();
        }
        self.track_ready_number(number, persist, out);
    }

    /// Records which write makes the `Ready` with this number durable. Normally that is its own write. A `Ready` with
    /// nothing to write becomes durable with the previous write, or at once if no write is in flight.
    fn track_ready_number(&mut self, number: u64, persist: &mut Persist, out: &mut Output) {
        let nothing = persist.entries.is_empty() && persist.hard_state.is_none() && persist.install.is_none();
        if !nothing {
            self.in_flight.push_back(InFlight {
                id: self.next_persist,
                since: self.elapsed,
                number,
                installs: persist.install.is_some(),
                sends: Vec::new(),
            });
            return;
        }
        let sends = std::mem::take(&mut persist.sends_after);
        match self.in_flight.back_mut() {
            Some(before) => {
                before.number = number;
                before.sends.extend(sends);
            }
            None => {
                self.advance_durable(number);
                out.send.extend(sends);
            }
        }
    }

    /// Hands a write to the store. If nothing in it must be durable, the store does not confirm it, so it does not
    /// count as in flight.
    fn submit_persist(&mut self, mut persist: Persist, out: &mut Output) {
        persist.id = self.next_persist;
        if self.in_flight.back().is_some_and(|last| last.id == persist.id) {
            self.next_persist.0 += 1;
            out.persist = Some(persist);
        } else if !persist.is_empty() {
            persist.id = PersistId(0);
            out.persist = Some(persist);
        }
    }

    fn role_changed(&mut self, leads: bool, out: &mut Output) {
        let term = self.raft.raft.term;
        if leads && self.leader.as_ref().is_some_and(|leader| leader.term == term) {
            return;
        }
        if self.leader.take().is_some() {
            out.disconnect_all = true;
            self.step_down(out);
        }
        if leads {
            let rate = self.config.clock_rate;
            self.leader = Some(Leader::new(term, self.clock(), self.now, rate));
        }
    }

    /// Ends the leader's duties at once when raft has stepped down. Normally a `Ready` says so, but none is taken while
    /// the store stalls. Without this check workers would keep talking to a former leader while their leases run out at
    /// the new one.
    pub(super) fn notice_lost_lead(&mut self, out: &mut Output) {
        let raft = &self.raft.raft;
        let leads = |leader: &Leader| raft.state == StateRole::Leader && raft.term == leader.term;
        if self.leader.as_ref().is_some_and(|leader| !leads(leader)) {
            self.role_changed(false, out);
        }
    }

    /// After this server has lost leadership, answers all callers that wait for a log entry or a read. Proposed
    /// commands have an unknown outcome. The other requests were not begun, and are refused.
    fn step_down(&mut self, out: &mut Output) {
        for origin in self.unapplied.end() {
            self.answer_origin(origin, Err(RequestError::Unknown), out);
        }
        // The replica's caller aborts the snapshots that are being sent, without reporting it. So forget them here.
        self.snapshots_out.clear();
        let leader = self.leader_id();
        while let Some((_, proposal)) = self.proposals.pop(0, 0) {
            self.answer_origin(proposal.origin, Err(RequestError::NotLeader { leader }), out);
        }
        for request_id in self.reads.stop() {
            self.answer(request_id, Err(RequestError::NotLeader { leader }), out);
        }
    }

    fn send_snapshots(&mut self, messages: Vec<Message>, persist: &mut Persist, out: &mut Output) {
        for message in messages {
            let order = self.send_snapshot_to(message, persist);
            out.snapshots.push(order);
        }
    }

    pub(super) fn send(&mut self, messages: Vec<Message>, to: &mut Vec<(ReplicaId, Bytes)>) {
        for mut message in messages {
            if !is_continuous(&message) && !self.fix_previous_entry(&mut message) {
                continue;
            }
            match message.get_msg_type() {
                MessageType::MsgAppend => split(message, self.config.limits.raft_message_bytes, to),
                MessageType::MsgHeartbeat => {
                    self.stamp_heartbeat(&mut message);
                    to.push((ReplicaId(message.to), write(&message)));
                }
                MessageType::MsgHeartbeatResponse => {
                    self.stamp_answer(&mut message);
                    to.push((ReplicaId(message.to), write(&message)));
                }
                _ => to.push((ReplicaId(message.to), write(&message))),
            }
        }
    }

    /// Corrects the index and term of the preceding log entry in an append (a message with log entries); see
    /// [`is_continuous`]. Returns false if that entry is not in the log any more. The message is then dropped, and raft
    /// recovers as from any lost message.
    fn fix_previous_entry(&self, message: &mut Message) -> bool {
        let Some(before) = message
            .get_entries()
            .first()
            .and_then(|first| first.index.checked_sub(1))
        else {
            return false;
        };
        let Ok(term) = self.raft.store().term(before) else {
            return false;
        };
        message.index = before;
        message.log_term = term;
        true
    }

    /// Applies committed log entries to the state. Returns the membership changes that raft must be told of.
    fn apply_entries(
        &mut self,
        entries: &[RaftEntry],
        persist: &mut Persist,
        out: &mut Output,
    ) -> Vec<ConfStep> {
        let mut steps = Vec::new();
        for entry in entries {
            let decoded = match decode_entry(content(entry)) {
                Ok(decoded) => decoded,
                Err(_) if self.halts_at(content(entry)) => return steps,
                // Skipping an entry would make this replica's state differ from the others': it must stop.
                Err(why) => panic!("log entry {} cannot be applied: {why}", entry.index),
            };
            if decoded.as_ref().is_some_and(|entry| self.halts_before(entry)) {
                return steps;
            }
            let applied = self.state.apply(entry.index, entry.term, decoded.as_ref());
            steps.extend(self.conf_step(entry));
            self.applied(entry.index, entry.term, applied, persist, out);
            if self.config.keeps && entry.index % self.config.limits.digest_every == 0 {
                persist.state.extend(self.state.take_changes());
                persist.digests.push((entry.index, self.state.digest()));
            }
        }
        if let Some(last) = entries.last() {
            self.raft.mut_store().applied = (last.index, last.term);
        }
        steps
    }

    fn applied(
        &mut self,
        index: Index,
        term: Term,
        applied: Applied,
        persist: &mut Persist,
        out: &mut Output,
    ) {
        let Applied {
            reply,
            events,
            kept,
            kept_gone,
            backoffs_ended,
        } = applied;
        persist.kept.extend(kept);
        persist.kept_gone.extend(kept_gone);
        self.clock_estimator.applied(self.state.now(), self.now.mono);
        self.forget_stored_addresses();
        self.barrier(term);
        if let Some(leader) = &mut self.leader {
            for event in &events {
                leader.health.record(&self.state, event, self.elapsed);
                leader.outcomes.record(&self.state, event);
                leader.load.record(event, &self.state);
            }
            leader.admission.record(&self.state, &events);
            leader.plan_wanted |= backoffs_ended || !events.is_empty();
            leader.round_wanted |= !events.is_empty();
            leader.clock.follow(self.state.now());
            leader.expiring &= !matches!(reply, Ok(Reply::Expired { .. }));
            leader.counting_late &= !matches!(reply, Ok(Reply::Overdue { .. }));
        }
        if let Ok(Reply::Ended { worker, verdicts }) = &reply
            && self.leader.is_some()
        {
            out.verdicts.push((*worker, verdicts.clone()));
        }
        self.notify_watchers(&events, out);
        let changed = self
            .reads
            .visit_watches
            .take_changed(&self.state, &reply, &events);
        for watch in changed {
            self.begin_read(super::reads::Read::of_watch(watch, true), out);
        }
        out.events.extend(events);
        if let Some((proposed, origin)) = self.unapplied.remove(index, self.elapsed) {
            if proposed == term {
                self.entry_applied(origin, reply, out);
            } else {
                // An entry of another leader took this index, so the outcome of the proposed command is unknown.
                self.answer_origin(origin, Err(RequestError::Unknown), out);
            }
        }
    }

    /// Makes a leader ready once the first entry of its own term is applied.
    fn barrier(&mut self, term: Term) {
        let begins = |leader: &Leader| !leader.ready && leader.term == term;
        if !self.leader.as_ref().is_some_and(begins) {
            return;
        }
        let (elapsed, now, clock) = (self.elapsed, self.now, self.clock());
        if let Some(leader) = &mut self.leader {
            leader.ready = true;
            let servers = Servers::new(self.config.id, self.self_tests.clone(), clock);
            leader.health = Health::of(&self.state, servers);
            leader.ready_at = elapsed;
            leader.calls.since = self.state.applied();
            leader.calls.found = self.state.now();
            leader.clock = crate::leader::Clock::new(clock, now, self.config.clock_rate);
            leader.market = self.told.clone();
            self.record_outage(clock);
            self.clock_estimator.led();
            self.state.restore_backoffs();
        }
    }

    fn entry_applied(
        &mut self,
        origin: Origin,
        reply: Result<Reply, crate::reply::CommandError>,
        out: &mut Output,
    ) {
        if let Some(leader) = &mut self.leader {
            if origin == Origin::Plan {
                leader.planning = false;
                leader.plan_wanted = true;
            }
            if origin == Origin::Scale {
                leader.is_scaling = false;
                leader.round_wanted = true;
            }
        }
        self.answer_origin(origin, reply.map_err(RequestError::Rejected), out);
    }

    /// If the log is too long, deletes its oldest applied entries. Keeps the entries that a follower will need once it
    /// has received the snapshot now being sent to it.
    fn compact(&mut self, persist: &mut Persist) {
        let applied = self.state.applied();
        let keep = self.config.log_keep;
        let log = self.raft.store();
        let bytes_max = self.config.limits.log_cache_bytes;
        let (long, full) = (applied + 1 >= log.first() + keep, log.bytes() > bytes_max);
        if !long && !full && self.cut_wanted < log.first() {
            return;
        }
        // Leave half. A follower that lacks a deleted entry may need a snapshot, which has the whole history.
        let most = applied.min(self.log_needed_after());
        let by_count = if long { applied.saturating_sub(keep / 2) } else { 0 };
        let by_bytes = if full {
            log.cut_leaving(bytes_max / 2, most)
        } else {
            0
        };
        let target = by_count.max(by_bytes).max(self.cut_wanted).min(most);
        persist.compacted = self.raft.mut_store().compact(target);
    }

    /// Sends desired sets to workers that have just connected or whose set may have changed, if they have spoken to
    /// this leader.
    fn send_desired(&mut self, out: &mut Output) {
        let touched = self.state.runs.take_touched();
        let Some(leader) = self.leader.as_ref().filter(|leader| leader.ready) else {
            return;
        };
        let mut wanted = std::mem::take(&mut self.requests.welcomed);
        wanted.extend(touched);
        for worker in wanted
            .into_iter()
            .filter(|worker| leader.heard.contains_key(worker))
        {
            if self.state.workers.live(worker).is_some() {
                out.desired
                    .push((worker, effects::desired(&self.state, worker, leader.term)));
            } else {
                out.disconnect.push(worker);
            }
        }
    }

    pub(super) fn read_confirmed(&mut self, read: &ReadState) {
        let Some(context) = read
            .request_ctx
            .first_chunk()
            .map(|bytes| u64::from_be_bytes(*bytes))
        else {
            return;
        };
        self.reads.confirmed(context, read.index);
        if let Some(leader) = &mut self.leader {
            leader.calls.answered(context);
        }
    }
}

fn is_snapshot(message: &Message) -> bool {
    message.get_msg_type() == MessageType::MsgSnapshot
}

fn write(message: &impl protobuf::Message) -> Bytes {
    Bytes::from(message.write_to_bytes().expect("a vector takes any message"))
}

/// Splits a raft message with log entries into messages with at most `max` bytes of entries each. A larger entry gets
/// a message of its own. This is needed because raft's option `batch_append` adds entries to an unsent message without
/// any limit.
fn split(mut message: Message, max: u64, to: &mut Vec<(ReplicaId, Bytes)>) {
    let receiver = ReplicaId(message.to);
    let mut rest: Vec<RaftEntry> = message.take_entries().into();
    while !rest.is_empty() {
        let (mut count, mut bytes) = (0, 0);
        while count < rest.len() && (count == 0 || bytes + rest[count].data.len() as u64 <= max) {
            bytes += rest[count].data.len() as u64;
            count += 1;
        }
        let tail = rest.split_off(count);
        let last = rest
            .last()
            .map(|entry| (entry.index, entry.term))
            .unwrap_or_default();
        let mut piece = message.clone();
        piece.set_entries(rest.into());
        to.push((receiver, write(&piece)));
        if tail.is_empty() {
            return;
        }
        (message.index, message.log_term) = last;
        rest = tail;
    }
    to.push((receiver, write(&message)));
}

#[cfg(test)]
mod tests {
    use protobuf::Message as _;

    use super::*;
    use crate::limits::RAFT_MESSAGE_BYTES;

    fn append(sizes: &[usize]) -> Message {
        let mut message = Message::default();
        (message.to, message.index, message.log_term, message.commit) = (2, 10, 3, 9);
        let entries = (11..).zip(sizes).map(|(index, size)| {
            let mut entry = RaftEntry::default();
            (entry.index, entry.term, entry.data) = (index, 4, vec![7; *size].into());
            entry
        });
        message.set_entries(entries.collect::<Vec<_>>().into());
        message
    }

    fn pieces(sizes: &[usize]) -> Vec<Message> {
        let mut to = Vec::new();
        split(append(sizes), RAFT_MESSAGE_BYTES, &mut to);
        to.iter()
            .map(|(_, bytes)| Message::parse_from_carllerche_bytes(bytes).unwrap())
            .collect()
    }

    #[test]
    fn appends_leave_in_pieces_that_follow_one_another() {
        let big = RAFT_MESSAGE_BYTES as usize;
        let pieces = pieces(&[big / 2, big / 2, 1, big, big]);
        let shape: Vec<_> = pieces
            .iter()
            .map(|m| (m.index, m.log_term, m.commit, m.get_entries().len()))
            .collect();
        assert_eq!(
            shape,
            [(10, 3, 9, 2), (12, 4, 9, 1), (13, 4, 9, 1), (14, 4, 9, 1)]
        );
        assert!(pieces.iter().all(is_continuous));
    }

    #[test]
    fn an_append_without_entries_leaves_as_it_is() {
        let pieces = pieces(&[]);
        assert_eq!(pieces.len(), 1);
        assert_eq!((pieces[0].index, pieces[0].commit), (10, 9));
    }
}
