//! The stream to the leader: Hello and Welcome, sessions, desired sets, answers to results, heartbeats, and timeouts.

use std::collections::BTreeMap;
use std::sync::Arc;

use rebound_proto::agent::DELAYED_JOBS_MAX;
use rebound_proto::v1;
use rebound_proto::v1::agent_message::Body as Say;
use rebound_proto::v1::server_message::Body as Heard;
use serde::{Deserialize, Serialize};

use super::limits::{
    DEFAULT_RESULT_BYTES, HEARTBEAT_RANGE_US, MAX_CLUSTER_BYTES, MAX_RESULT_BYTES, MIN_SILENCE_US,
    ORPHAN_FOR_RANGE_US, PROTOCOL, SILENT_HEARTBEATS, SUSPECT_SILENCE_US,
};
use super::pace::Timings;
use super::{Action, Config, Machine, Now, TaskRange};

/// State of the stream to the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LinkState {
    Down,
    /// Hello was sent; the agent waits for the leader's Welcome.
    Handshake,
    Up,
}

/// The agent's session, as saved on disk. The cluster accepts a result only from the worker that holds the task. So
/// after a crash, the next process resumes the session to deliver the results in the spool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedSession {
    /// Id of the cluster.
    pub cluster: String,
    /// The worker's id.
    pub worker: u64,
    /// The [`Config::boot_nonce`] with which the worker joined. The session can only be resumed with the same one.
    pub boot_nonce: u64,
    /// What the worker offered when it joined, such as slots and recognisers, as text. If it has changed, the worker
    /// must join again.
    pub offer: String,
    /// True if the next process must start a new session instead of resuming this one. There are two reasons. (1) This
    /// session was already resumed once. The cluster counts lost attempts only when a session ends, so with unlimited
    /// resuming a photo that crashes the agent would be retried forever. (2) The process was told to end or its machine
    /// will be taken back, so the cluster is draining this worker.
    pub ends: bool,
}

/// Membership in a cluster, under one worker id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Session {
    pub cluster: Arc<str>,
    pub worker: u64,
}

pub(super) fn send(body: Say) -> Action {
    Action::Send(v1::AgentMessage { body: Some(body) })
}

impl SavedSession {
    /// True if the worker had this name, with which its offer begins.
    pub fn is_of(&self, name: &str) -> bool {
        self.offer.starts_with(&format!("({name:?},"))
    }
}

impl Machine {
    /// Resumes a saved session if the spool holds results, [`SavedSession::ends`] is false, and [`SavedSession::offer`]
    /// is unchanged. Otherwise the worker joins again. Call this before the first input.
    #[must_use]
    pub fn resume(mut self, kept: SavedSession) -> Machine {
        if kept.ends || self.outbox.len() == 0 || kept.offer != self.offer() {
            return self;
        }
        // Drop the results of other clusters, but only from memory: this function cannot return the action that deletes
        // them from disk. They stay there until a later process begins a new session or the spool is compacted.
        let _ = self.outbox.retain_cluster(&kept.cluster);
        self.config.boot_nonce = kept.boot_nonce;
        self.session = Some(Session {
            cluster: kept.cluster.into(),
            worker: kept.worker,
        });
        self.resumed = true;
        self
    }

    /// The current session, to be saved on disk. `None` before the worker has joined.
    pub fn saved_session(&self) -> Option<SavedSession> {
        let session = self.session.as_ref()?;
        Some(SavedSession {
            cluster: session.cluster.to_string(),
            worker: session.worker,
            boot_nonce: self.config.boot_nonce,
            offer: self.offer(),
            ends: self.resumed || self.must_leave(),
        })
    }

    /// What the worker offers the cluster, as text, without values that differ at each start.
    fn offer(&self) -> String {
        let Config {
            name,
            slots,
            resources,
            pool,
            recognisers,
            version,
            ..
        } = &self.config;
        format!("{:?}", (name, slots, resources, pool, recognisers, version))
    }

    pub(super) fn on_connected(&mut self, now: Now, out: &mut Vec<Action>) {
        self.link = LinkState::Handshake;
        self.stream_us = now.mono_us;
        self.work.forget_unused_specs();
        self.outbox.resend_all();
        let session = self.session.clone();
        out.push(send(Say::Hello(v1::Hello {
            protocol: PROTOCOL,
            protocol_min: PROTOCOL,
            name: self.config.name.clone(),
            boot_nonce: self.config.boot_nonce,
            worker: session.as_ref().map_or(0, |session| session.worker),
            cluster: session.map_or_else(String::new, |session| session.cluster.to_string()),
            slots: self.config.slots,
            resources: Some(self.config.resources),
            pool: self.config.pool.clone(),
            recognisers: self.config.recognisers.clone(),
            version: self.config.version.clone(),
            up_us: self.config.up_us,
            identity: self.config.identity.clone(),
            platform: self.config.platform,
        })));
    }

    pub(super) fn on_server_message(&mut self, now: Now, message: v1::ServerMessage, out: &mut Vec<Action>) {
        if self.link == LinkState::Down {
            return;
        }
        self.stream_us = now.mono_us;
        self.last_heard_us = now.mono_us;
        match (self.link, message.body) {
            (LinkState::Handshake, Some(Heard::Welcome(welcome))) => self.on_welcome(now, welcome, out),
            (LinkState::Handshake, _) => self.disconnect("the server spoke before its Welcome", out),
            (_, Some(Heard::Welcome(_))) => self.disconnect("a second Welcome on one stream", out),
            (_, Some(Heard::Desired(desired))) => self.on_desired(now, desired, out),
            (_, Some(Heard::Answers(answers))) => self.on_verdicts(now, answers, out),
            (_, None) => {}
        }
    }

    fn disconnect(&mut self, why: impl Into<String>, out: &mut Vec<Action>) {
        self.link = LinkState::Down;
        out.push(Action::Disconnect { why: why.into() });
    }

    fn on_welcome(&mut self, now: Now, welcome: v1::Welcome, out: &mut Vec<Action>) {
        if welcome.cluster.is_empty() || welcome.cluster.len() > MAX_CLUSTER_BYTES {
            return self.disconnect("a Welcome whose cluster id is empty or too long", out);
        }
        let same_cluster = self
            .session
            .as_ref()
            .is_some_and(|session| *session.cluster == *welcome.cluster);
        if same_cluster && welcome.term < self.term {
            let why = format!(
                "the server's term {} is outdated: term {} was seen",
                welcome.term, self.term
            );
            return self.disconnect(why, out);
        }
        self.term = welcome.term;
        let session = Session {
            cluster: welcome.cluster.into(),
            worker: welcome.worker,
        };
        if self.session.as_ref() != Some(&session) {
            self.begin_session(now, session, out);
        }
        self.link = LinkState::Up;
        self.orphaned = false;
        let (shortest, longest) = HEARTBEAT_RANGE_US;
        self.heartbeat_us = welcome.heartbeat_us.clamp(shortest, longest);
        let (shortest, longest) = ORPHAN_FOR_RANGE_US;
        self.orphan_for_us = welcome.orphan_for_us.clamp(shortest, longest);
        self.result_bytes_max =
            (welcome.result_bytes_max as usize).clamp(DEFAULT_RESULT_BYTES, MAX_RESULT_BYTES);
        self.compresses = welcome.accepts_compressed;
        // Send a heartbeat at once: the leader needs to know the progress of each run.
        self.next_heartbeat_us = now.mono_us;
        self.announce_leaving(now, out);
    }

    /// Starts a session with a new worker id or in another cluster. Drops the old session's work, and results of other
    /// clusters.
    fn begin_session(&mut self, now: Now, session: Session, out: &mut Vec<Action>) {
        self.work.clear(out);
        // Forget all measured durations: they are stored by spec id, and these ids are only valid in one cluster.
        self.timings = Timings::default();
        self.timelines.follow(&self.work, now.mono_us);
        self.applied_generation = None;
        // Drop the results of other clusters. Their fence (`given`) is a log index, which refers to other work in this
        // cluster.
        let foreign = self.outbox.retain_cluster(&session.cluster);
        if !foreign.is_empty() {
            let results: u64 = foreign.iter().map(|range| range.last - range.first + 1).sum();
            self.counts.dropped_results += results;
            out.push(Action::Unspool(foreign));
        }
        self.counts.sessions += 1;
        self.resumed = false;
        self.session = Some(session);
        self.leave_again(now);
    }

    fn on_desired(&mut self, now: Now, mut desired: v1::Desired, out: &mut Vec<Action>) {
        if self
            .session
            .as_ref()
            .is_none_or(|session| *session.cluster != *desired.cluster)
        {
            return self.disconnect("a desired set of another cluster", out);
        }
        let age = (desired.term, desired.generation);
        if self.applied_generation.is_some_and(|taken| age < taken) {
            self.counts.desired_refused += 1;
            return;
        }
        desired.specs.iter_mut().for_each(|spec| self.complete(spec));
        let (outbox, drain) = (&self.outbox, desired.drain);
        let told = out.len();
        let taken = self.work.adopt(desired, |key| outbox.contains(key), out);
        self.forget_fetches(&out[told..]);
        self.timelines.follow(&self.work, now.mono_us);
        match taken {
            Ok(()) => {
                self.applied_generation = Some(age);
                self.term = self.term.max(age.0);
                if !drain {
                    self.cancel_drain();
                } else if self.leave.is_none() {
                    self.leave(now, "it was drained".into(), false, out);
                }
            }
            Err(fault) => self.disconnect(fault, out),
        }
    }

    /// Drops the measurements of cancelled fetches.
    fn forget_fetches(&mut self, said: &[Action]) {
        for action in said {
            if let Action::Forget { task } = action {
                self.timings.forget(*task);
            }
        }
    }

    fn on_verdicts(&mut self, now: Now, answers: v1::Answers, out: &mut Vec<Action>) {
        let mut gone = Vec::new();
        for run in answers.runs {
            let last = run.first.checked_add(u64::from(run.count).saturating_sub(1));
            let Some(last) = last.filter(|_| run.count > 0) else {
                continue;
            };
            let range = TaskRange {
                job: run.job,
                fence: run.given,
                first: run.first,
                last,
            };
            // Any verdict acknowledges the results, even one that this version does not know. Only a missing verdict
            // does not.
            let answers = run.verdict != i32::from(v1::Verdict::Unspecified);
            if answers && self.outbox.acknowledge(&range, now.mono_us) > 0 {
                gone.push(range);
            }
        }
        if !gone.is_empty() {
            out.push(Action::Unspool(gone));
        }
    }

    /// Handles timeouts: closes a silent stream, notices that no leader is heard, stops suspects, and resends
    /// unanswered results.
    pub(super) fn check_timeouts(&mut self, now: Now, out: &mut Vec<Action>) {
        if self.link != LinkState::Down && now.mono_us >= self.silent_at() {
            self.disconnect("the server has been silent for too long", out);
        }
        if self.session.is_some() && now.mono_us >= self.orphan_at() {
            self.orphaned = true;
        }
        if now.mono_us >= self.suspects_until() && self.work.runs_suspect() {
            self.work.stop_suspects(out);
        }
        if self.link == LinkState::Up && now.mono_us >= self.outbox.resend_at() {
            self.counts.resends += 1;
            self.outbox.resend_all();
        }
    }

    fn silent_at(&self) -> u64 {
        let silence = self
            .heartbeat_us
            .saturating_mul(SILENT_HEARTBEATS)
            .max(MIN_SILENCE_US);
        self.stream_us.saturating_add(silence)
    }

    fn orphan_at(&self) -> u64 {
        self.last_heard_us.saturating_add(self.orphan_for_us)
    }

    /// The time at which suspects must stop unless a leader is heard first, in µs on the monotonic clock. After that
    /// time the cluster may declare this worker lost and assign its suspects to another worker.
    pub(super) fn suspects_until(&self) -> u64 {
        self.last_heard_us.saturating_add(SUSPECT_SILENCE_US)
    }

    pub(super) fn session_wake_at(&self) -> u64 {
        let mut at = u64::MAX;
        if self.link != LinkState::Down {
            at = at.min(self.silent_at());
        }
        if self.link == LinkState::Up {
            at = at.min(self.next_heartbeat_us).min(self.outbox.resend_at());
            at = at.min(self.outbox.send_at(self.now_us));
        }
        if self.session.is_some() && !self.orphaned {
            at = at.min(self.orphan_at());
        }
        if self.work.runs_suspect() {
            at = at.min(self.suspects_until());
        }
        at
    }

    /// Sends waiting results, as far as the limit of messages in flight allows.
    pub(super) fn send_results(&mut self, now: Now, out: &mut Vec<Action>) {
        if self.link != LinkState::Up {
            return;
        }
        let can_go_on = self.leave.is_none() && !self.is_full();
        let ahead = if can_go_on { self.work.ahead() } else { 0 };
        while let Some(runs) = self.outbox.next_batch(now.mono_us, ahead) {
            let running = self.running() as u32;
            let spooled = self.outbox.len() as u32;
            out.push(send(Say::Results(v1::Results {
                runs,
                running,
                spooled,
            })));
        }
    }

    /// Sends a heartbeat when it is due, or at once when the spool has become full or has room again.
    pub(super) fn send_heartbeat(&mut self, now: Now, out: &mut Vec<Action>) {
        let full = self.is_full();
        if self.link != LinkState::Up || (now.mono_us < self.next_heartbeat_us && full == self.reported_full)
        {
            return;
        }
        self.next_heartbeat_us = now.mono_us.saturating_add(self.heartbeat_us);
        self.reported_full = full;
        let (fetch_us, answer_us) = (self.timings.fetch_us(), self.outbox.ack_latency_us());
        let mut paces = self.timings.for_heartbeat(&self.in_slots(now));
        for pace in &mut paces {
            let spec = self.work.specs.get(&pace.spec);
            pace.parallel = spec.map_or(0, |known| {
                self.work.slots.parallel(&known.spec, &self.config.resources)
            });
        }
        let work = &self.work;
        let cursors = work.runs.iter().map(|run| (run, run.cursor()));
        let started = cursors
            .filter(|(run, next)| *next > run.first)
            .map(|(run, next)| v1::Started {
                job: run.job,
                first: run.first,
                given: run.fence,
                next,
            });
        let delayed = work
            .delayed()
            .into_iter()
            .map(|(job, count)| v1::Delayed { job, count });
        out.push(send(Say::Heartbeat(v1::Heartbeat {
            running: work.slots.running() as u32,
            spooled: self.outbox.len() as u32,
            spool_full: full,
            generation: self.applied_generation.map_or(0, |(_, generation)| generation),
            started: started.collect(),
            answer_us,
            fetch_us,
            paces,
            at_risk: self.at_risk,
            delayed: delayed.take(DELAYED_JOBS_MAX).collect(),
            underway: self.timelines.for_heartbeat(work, now.mono_us),
        })));
    }

    /// For each spec with photos in slots: how long the oldest of them has been there, in µs. Stopped attempts do not
    /// count, and neither does the time in which a model loads.
    fn in_slots(&self, now: Now) -> BTreeMap<u64, u64> {
        let mut oldest = BTreeMap::new();
        for held in self.work.slots.attempts().filter(|held| !held.stopping) {
            let age = if held.loading {
                0
            } else {
                now.mono_us.saturating_sub(held.started_us)
            };
            let of_spec: &mut u64 = oldest.entry(held.spec).or_default();
            *of_spec = (*of_spec).max(age);
        }
        oldest
    }
}
