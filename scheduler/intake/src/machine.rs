//! The pure part of a queue's reader: [`Machine`] takes messages and answers, and returns requests for the cluster and
//! for the queue.

use std::collections::BTreeMap;

use rebound_core::reply::RequestError;
use rebound_core::types::SECOND;

use crate::batcher::{Batcher, JobReply, JobRequest, Rules, Ticket};
use crate::names::Pattern;
use crate::notice::{self, Reserved, Skipped};

/// Maximum number of messages that one reader may have received and not yet deleted.
pub const HELD_MAX: usize = 10_000;
/// How long SQS hides a received message from other readers, in µs, unless the time is extended.
pub const HIDDEN: u64 = 60 * SECOND;
/// How often to check which messages need their SQS visibility timeout extended, in µs. The interval lets one call
/// extend it for many messages.
const POLL_INTERVAL: u64 = 5 * SECOND;

/// A message received from the queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// SQS's handle for deleting or hiding the message.
    pub receipt: String,
    /// The message's text.
    pub body: String,
}

/// Why a message, or a part of it, cannot be understood.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadMessage {
    /// Why the message cannot be understood, for people.
    pub why: String,
    /// True if nothing in the message can be used; false if only some parts are faulty.
    pub whole: bool,
}

/// What the driver must do next; the order does not matter.
#[derive(Debug, Default, PartialEq)]
pub struct Actions {
    /// Requests for the cluster, each with its visit.
    pub requests: Vec<(String, JobRequest)>,
    /// Receipts of messages to delete, because nothing in them needs further work.
    pub delete: Vec<String>,
    /// Receipts of messages to hide for another [`HIDDEN`].
    pub hide: Vec<String>,
    /// Objects to log and count, because they are no photos.
    pub skipped: Vec<Skipped>,
    /// Folders to log and count, because they do not fit [`Rules::names`]: their photos are read, but give no visit.
    pub unmatched: Vec<String>,
}

/// Reads one queue: tracks each received message, and decides what to ask of the cluster and of the queue.
pub struct Machine {
    batcher: Batcher,
    reserved: Reserved,
    /// True if there is a pattern, so that each folder is meant to be a visit.
    expects_visits: bool,
    skipped: Vec<Skipped>,
    leased: BTreeMap<Ticket, LeasedMessage>,
    next_ticket: Ticket,
    /// When to check next which messages need their SQS visibility timeout extended, in µs.
    next_poll: u64,
}

struct LeasedMessage {
    receipt: String,
    hidden_until: u64,
}

impl Machine {
    /// Creates a reader without any messages.
    pub fn new(rules: Rules, reserved: Reserved) -> Machine {
        Machine {
            expects_visits: rules.names != Pattern::default(),
            batcher: Batcher::new(rules),
            reserved,
            skipped: Vec::new(),
            leased: BTreeMap::new(),
            next_ticket: 0,
            next_poll: 0,
        }
    }

    /// How many more messages this reader may receive.
    pub fn capacity(&self) -> usize {
        HELD_MAX.saturating_sub(self.leased.len())
    }

    /// Processes a message from the queue. Returns how many of its parts are irrelevant, such as S3 events about
    /// deleted objects. If `kept` is true, ignores the message's faulty parts, because the caller has dealt with them
    /// already.
    ///
    /// # Errors
    ///
    /// Why the message, or a part of it, cannot be understood. Such a message is not stored here.
    pub fn ingest(&mut self, now: u64, message: &Message, kept: bool) -> Result<usize, BadMessage> {
        let whole = |why| BadMessage { why, whole: true };
        let heard = notice::read(&message.body, &self.reserved).map_err(whole)?;
        if !kept && !heard.errors.is_empty() {
            let why = heard.errors.join("; ");
            return Err(BadMessage { why, whole: false });
        }
        let ticket = self.next_ticket;
        self.next_ticket += 1;
        let held = LeasedMessage {
            receipt: message.receipt.clone(),
            hidden_until: now + HIDDEN,
        };
        self.leased.insert(ticket, held);
        self.batcher.ingest(now, ticket, heard.notices);
        self.skipped.extend(heard.skipped);
        Ok(heard.ignored)
    }

    /// Takes the cluster's answer to a visit's request.
    pub fn on_reply(&mut self, now: u64, visit: &str, told: Result<JobReply, RequestError>) {
        self.batcher.on_reply(now, visit, told);
    }

    /// Returns what is due: requests for the cluster, and messages to delete or to hide.
    pub fn next(&mut self, now: u64) -> Actions {
        let (requests, done) = self.batcher.next(now);
        let done = done.iter().filter_map(|ticket| self.leased.remove(ticket));
        let delete = done.map(|held| held.receipt).collect();
        let hide = if now >= self.next_poll && !self.leased.is_empty() {
            self.hide(now)
        } else {
            Vec::new()
        };
        let unmatched = requests.iter().filter_map(|(folder, request)| match request {
            JobRequest::Open(open) if self.expects_visits && open.labels.is_empty() => Some(folder.clone()),
            _ => None,
        });
        Actions {
            unmatched: unmatched.collect(),
            skipped: std::mem::take(&mut self.skipped),
            requests,
            delete,
            hide,
        }
    }

    /// The time in µs when [`Machine::next`] has something to do; `None`: nothing to do until a message or an answer
    /// comes.
    pub fn wake_at(&self) -> Option<u64> {
        let look = (!self.leased.is_empty()).then_some(self.next_poll);
        self.batcher.wake_at().into_iter().chain(look).min()
    }

    /// Returns the receipts of the messages whose SQS visibility timeout must be extended now. That is early enough to
    /// retry if the extension fails.
    fn hide(&mut self, now: u64) -> Vec<String> {
        self.next_poll = now + POLL_INTERVAL;
        let soon = |message: &&mut LeasedMessage| message.hidden_until < now + HIDDEN / 4 * 3;
        let stay = |message: &mut LeasedMessage| {
            message.hidden_until = now + HIDDEN;
            message.receipt.clone()
        };
        self.leased.values_mut().filter(soon).map(stay).collect()
    }
}

#[cfg(test)]
mod tests {
    use rebound_core::command::{Deadline, Spec};

    use super::*;

    fn machine() -> Machine {
        let rules = Rules {
            idle: 20 * SECOND,
            priority: 0,
            inherit: Default::default(),
            deadline: Deadline::None,
            spec: Spec::default(),
            names: "visits/{visit}".parse().expect("a pattern"),
        };
        Machine::new(rules, Reserved::default())
    }

    fn message(receipt: &str, body: &str) -> Message {
        Message {
            receipt: receipt.to_owned(),
            body: body.to_owned(),
        }
    }

    #[test]
    fn a_message_stays_hidden_while_it_is_held() {
        let mut machine = machine();
        let whole = message("a", "{\"visit\": \"shelf/1\", \"photos\": 3}");
        assert_eq!(machine.ingest(0, &whole, false), Ok(0));
        assert_eq!(machine.next(0).requests.len(), 1);
        let mut hidden = Vec::new();
        while let Some(at) = machine.wake_at().filter(|at| *at < 200 * SECOND) {
            let todo = machine.next(at);
            assert_eq!((todo.delete, todo.requests), (Vec::new(), Vec::new()));
            hidden.extend(todo.hide.into_iter().map(|receipt| (at / SECOND, receipt)));
        }
        let a = "a".to_owned();
        // The message's visibility timeout of 60 s is renewed every 20 s, so one failed renewal does no harm.
        let at = [20, 40, 60, 80, 100, 120, 140, 160, 180].map(|at| (at, a.clone()));
        assert_eq!(hidden, at);
    }

    #[test]
    fn one_that_says_nothing_of_photos_goes_and_noise_is_not_held() {
        let mut machine = machine();
        let misfit = machine.ingest(0, &message("a", "noise"), false);
        assert!(misfit.is_err_and(|misfit| misfit.whole));
        assert_eq!(machine.capacity(), HELD_MAX);
        let test = message("b", "{\"Event\": \"s3:TestEvent\"}");
        assert_eq!(machine.ingest(0, &test, false), Ok(1));
        assert_eq!(machine.next(0).delete, ["b"]);
        assert_eq!((machine.wake_at(), machine.capacity()), (None, HELD_MAX));
    }

    #[test]
    fn what_gives_no_photo_or_no_visit_is_named() {
        let mut machine = machine();
        for key in ["visits/17/1.jpg", "visits/17/visit.json", "vists/18/1.jpg"] {
            let detail = serde_json::json!({"bucket": {"name": "shelf"}, "object": {"key": key}});
            let body = serde_json::json!({"detail-type": "Object Created", "detail": detail});
            assert_eq!(machine.ingest(0, &message(key, &body.to_string()), false), Ok(0));
        }
        let actions = machine.next(0);
        assert_eq!(actions.delete, ["visits/17/visit.json"]);
        assert_eq!(actions.skipped[0].object, "shelf/visits/17/visit.json");
        assert_eq!(actions.unmatched, ["shelf/vists/18"]);
        assert_eq!(actions.requests.len(), 2, "the photos of both folders are read");
    }
}
