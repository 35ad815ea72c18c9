//! Results that the leader has not acknowledged: all of them are spooled, and some are in flight on the current stream.

use std::collections::{BTreeMap, VecDeque};

use rebound_proto::agent::Ewma;
use rebound_proto::v1;

use super::columns;
use super::limits::{
    MAX_BATCH_BYTES, MAX_BATCH_RESULTS, MAX_BATCHES_IN_FLIGHT, RESEND_AFTER_US, RESULT_OVERHEAD_BYTES,
    SMALL_BATCHES_IN_FLIGHT,
};
use super::{Attempt, Spooled, TaskKey, TaskRange};

struct Entry {
    spooled: Spooled,
    /// Sequence number of the result: results are numbered in the order in which they are added.
    order: u64,
    /// Number of the message that carries the result on this stream; `None`: not sent yet.
    batch: Option<u64>,
}

/// A batch of results that was sent in one message on the current stream, and is not fully acknowledged yet.
struct Batch {
    unanswered: usize,
    sent_us: u64,
}

pub(super) struct Outbox {
    max_results: usize,
    max_bytes: usize,
    /// Number of results found on disk at startup. It can exceed `max_results` if that limit was lowered before the
    /// restart.
    loaded: usize,
    entries: BTreeMap<TaskKey, Entry>,
    bytes: usize,
    next_order: u64,
    /// Results not yet sent on this stream, oldest first, each as its sequence number (`order`) and task key. An item
    /// is skipped if its result was acknowledged meanwhile. The sequence number keeps such an item from matching a
    /// later result with the same key.
    unsent: VecDeque<(u64, TaskKey)>,
    /// Bytes of results in flight on this stream, as counted by [`size_of`].
    sent_bytes: usize,
    /// Messages of results in flight on this stream, by number.
    batches: BTreeMap<u64, Batch>,
    next_batch: u64,
    /// Moving average of the time from sending a batch of results until the whole batch is acknowledged.
    answer: Ewma,
    /// Start of the resend timer, in µs on the monotonic clock. The timer restarts when a result is acknowledged, and
    /// when a batch is sent while no other is in flight.
    progress_us: u64,
    /// Until when the results that are not sent may wait for more, in µs on the monotonic clock.
    held_until_us: u64,
}

/// Outcome of removing a result.
struct Removed {
    /// If the removed result was the last unacknowledged one of its batch: when that batch was sent, in µs. Else
    /// `None`.
    done: Option<u64>,
}

fn size_of(attempt: &Attempt) -> usize {
    attempt.output.len() + attempt.notes.log.len() + RESULT_OVERHEAD_BYTES
}

impl Outbox {
    pub fn new(max_results: usize, max_bytes: usize, spooled: Vec<Spooled>) -> Outbox {
        let mut outbox = Outbox {
            max_results,
            max_bytes,
            loaded: spooled.len(),
            entries: BTreeMap::new(),
            bytes: 0,
            next_order: 0,
            unsent: VecDeque::new(),
            sent_bytes: 0,
            batches: BTreeMap::new(),
            next_batch: 0,
            answer: Ewma::default(),
            progress_us: 0,
            held_until_us: 0,
        };
        for one in spooled {
            outbox.remove(one.attempt.task);
            outbox.push(one);
        }
        outbox
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn contains(&self, task: TaskKey) -> bool {
        self.entries.contains_key(&task)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Spooled> {
        self.entries.values().map(|entry| &entry.spooled)
    }

    /// Whether the spool has room for `results` more results, each with up to `result_bytes` bytes of output. An empty
    /// spool always has room for one result.
    pub fn has_room_for(&self, results: usize, result_bytes: usize) -> bool {
        if self.entries.is_empty() && results <= 1 {
            return true;
        }
        let bytes = results.saturating_mul(result_bytes + RESULT_OVERHEAD_BYTES);
        self.entries.len().saturating_add(results) <= self.max_results
            && self.bytes.saturating_add(bytes) <= self.max_bytes
    }

    /// Notes until when the next result may wait. Results go in order, so the earliest such time counts for all.
    pub fn hold_until(&mut self, us: u64) {
        self.held_until_us = if self.unsent.is_empty() {
            us
        } else {
            us.min(self.held_until_us)
        };
    }

    /// When the results that wait for more must go; `u64::MAX` if none waits for that after `now_us`.
    pub fn send_at(&self, now_us: u64) -> u64 {
        if self.unsent.is_empty() || self.held_until_us <= now_us {
            u64::MAX
        } else {
            self.held_until_us
        }
    }

    /// Adds a result. Its task key must be new.
    pub fn push(&mut self, spooled: Spooled) {
        let task = spooled.attempt.task;
        self.bytes += size_of(&spooled.attempt);
        self.unsent.push_back((self.next_order, task));
        let entry = Entry {
            spooled,
            order: self.next_order,
            batch: None,
        };
        self.next_order += 1;
        let before = self.entries.insert(task, entry);
        assert!(before.is_none(), "a second result of one attempt");
    }

    /// Removes the results of the tasks in `range`, which the leader has acknowledged. Returns how many were removed.
    pub fn acknowledge(&mut self, range: &TaskRange, now_us: u64) -> usize {
        let here = self.entries.range(range.first_key()..=range.last_key());
        let here: Vec<TaskKey> = here.map(|(task, _)| *task).collect();
        for task in &here {
            if let Some(sent_us) = self.remove(*task).and_then(|removed| removed.done) {
                self.answer.record(now_us.saturating_sub(sent_us));
            }
        }
        if !here.is_empty() {
            self.progress_us = now_us;
        }
        here.len()
    }

    /// Moving average of the time from sending results to their answer, in µs; 0: none was answered yet.
    pub fn ack_latency_us(&self) -> u64 {
        self.answer.us()
    }

    fn remove(&mut self, task: TaskKey) -> Option<Removed> {
        let entry = self.entries.remove(&task)?;
        let mut done = None;
        self.bytes -= size_of(&entry.spooled.attempt);
        if let Some(batch) = entry.batch
            && let Some(left) = self.batches.get_mut(&batch)
        {
            self.sent_bytes -= size_of(&entry.spooled.attempt);
            left.unanswered -= 1;
            if left.unanswered == 0 {
                done = Some(left.sent_us);
                self.batches.remove(&batch);
            }
        }
        Some(Removed { done })
    }

    /// Removes the results of tasks that a cluster other than `cluster` assigned, and returns those tasks.
    pub fn retain_cluster(&mut self, cluster: &str) -> Vec<TaskRange> {
        let foreign = |entry: &&Entry| *entry.spooled.cluster != *cluster;
        let keys = self.entries.values().filter(foreign);
        let keys: Vec<TaskKey> = keys.map(|entry| entry.spooled.attempt.task).collect();
        for task in &keys {
            self.remove(*task);
        }
        TaskRange::coalesce(&keys)
    }

    /// Marks all results as unsent: the stream is new, or answers took too long.
    pub fn resend_all(&mut self) {
        self.batches.clear();
        (self.sent_bytes, self.held_until_us) = (0, 0);
        let mut all: Vec<(u64, TaskKey)> = Vec::with_capacity(self.entries.len());
        for (task, entry) in &mut self.entries {
            entry.batch = None;
            all.push((entry.order, *task));
        }
        all.sort_unstable();
        self.unsent = all.into();
    }

    /// When to send all results again because no answer came, in µs on the monotonic clock; `u64::MAX` if none is in
    /// flight.
    pub fn resend_at(&self) -> u64 {
        if self.batches.is_empty() {
            u64::MAX
        } else {
            self.progress_us.saturating_add(RESEND_AFTER_US)
        }
    }

    /// Whether a batch of results may be sent now. A batch that is not full waits until earlier ones are acknowledged,
    /// because each batch becomes a log entry, and a small entry costs a busy cluster as much as a large one. An idle
    /// cluster acknowledges at once, so there the wait is short.
    ///
    /// Results that may wait do so while fewer of them have gathered than `ahead` tasks wait to start. Those tasks keep the
    /// worker busy until the leader has answered with new ones.
    fn may_send(&self, now_us: u64, ahead: usize) -> bool {
        let sent: usize = self.batches.values().map(|batch| batch.unanswered).sum();
        let fills =
            self.entries.len() - sent >= MAX_BATCH_RESULTS || self.bytes - self.sent_bytes >= MAX_BATCH_BYTES;
        if fills {
            self.batches.len() < MAX_BATCHES_IN_FLIGHT
        } else {
            let is_held = now_us < self.held_until_us && self.entries.len() - sent < ahead;
            !is_held && self.batches.len() < SMALL_BATCHES_IN_FLIGHT
        }
    }

    /// The next message of results; `None` if none may be sent now, or if all results were sent.
    pub fn next_batch(&mut self, now_us: u64, ahead: usize) -> Option<Vec<v1::ResultRun>> {
        if !self.may_send(now_us, ahead) {
            return None;
        }
        let (mut tasks, mut bytes) = (Vec::new(), 0);
        while let Some((order, task)) = self.unsent.front() {
            let entry = self.entries.get_mut(task);
            let Some(entry) = entry.filter(|entry| entry.order == *order) else {
                self.unsent.pop_front();
                continue;
            };
            let size = size_of(&entry.spooled.attempt);
            if !tasks.is_empty() && (tasks.len() == MAX_BATCH_RESULTS || bytes + size > MAX_BATCH_BYTES) {
                break;
            }
            bytes += size;
            self.sent_bytes += size;
            entry.batch = Some(self.next_batch);
            tasks.push(*task);
            self.unsent.pop_front();
        }
        if tasks.is_empty() {
            return None;
        }
        if self.batches.is_empty() {
            self.progress_us = now_us;
        }
        let batch = Batch {
            unanswered: tasks.len(),
            sent_us: now_us,
        };
        self.batches.insert(self.next_batch, batch);
        self.next_batch += 1;
        let entries = tasks.iter().filter_map(|task| self.entries.get(task));
        Some(columns::encode(
            entries.map(|entry| &entry.spooled.attempt).collect(),
        ))
    }

    pub fn check(&self) {
        let bytes: usize = self.iter().map(|spooled| size_of(&spooled.attempt)).sum();
        assert_eq!(self.bytes, bytes);
        let sent = self.entries.values().filter(|entry| entry.batch.is_some());
        let sent: usize = sent.map(|entry| size_of(&entry.spooled.attempt)).sum();
        assert_eq!(self.sent_bytes, sent);
        assert!(self.batches.len() <= MAX_BATCHES_IN_FLIGHT);
        for (batch, Batch { unanswered, .. }) in &self.batches {
            let of_batch = |entry: &&Entry| entry.batch == Some(*batch);
            assert_eq!(self.entries.values().filter(of_batch).count(), *unanswered);
        }
        let unsent = self.entries.iter().filter(|(_, entry)| entry.batch.is_none());
        let mut unsent: Vec<(u64, TaskKey)> = unsent.map(|(task, entry)| (entry.order, *task)).collect();
        unsent.sort_unstable();
        let mut queued: Vec<(u64, TaskKey)> = self.unsent.iter().copied().collect();
        queued.retain(|(order, task)| self.entries.get(task).is_some_and(|entry| entry.order == *order));
        assert_eq!(queued, unsent, "what is not under way waits to be sent, once");
        for (task, entry) in &self.entries {
            assert_eq!(*task, entry.spooled.attempt.task);
        }
        assert!(
            self.len() <= self.max_results.max(self.loaded).max(1),
            "more results than the spool may hold"
        );
    }
}
