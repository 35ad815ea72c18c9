//! Reads an SQS queue. A state machine ([`Machine`]) decides which calls to make to SQS and to the cluster, and this
//! module makes them. Start with [`Reader::run`].

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt as _, iter};
use rebound_alarms::Reminder;
use rebound_core::reply::{CommandError, RequestError};
use rebound_intake::batcher::{JobReply, JobRequest};
use rebound_intake::machine::{BadMessage, Machine, Message};
use rebound_intake::notice::Skipped;
use tokio::time::{Instant, sleep, sleep_until};

use crate::queue::{BATCH_MAX, Queue};

/// Maximum number of concurrent calls that receive messages. While no messages come, there is only one such call.
const TAKES_MAX: usize = 16;
/// While this many rounds are in progress, the reader starts no new call to receive messages. A round is a group of
/// calls that delete, hide, move or copy messages.
const ROUNDS_MAX: usize = 16;
/// Maximum number of concurrent calls in one round. A round is a group of calls that delete, hide, move or copy
/// messages; see [`ROUNDS_MAX`].
const ROUND_CALLS_MAX: usize = 4;
/// Pause after a failed call to receive messages, before the next such call.
const RETRY: Duration = Duration::from_secs(5);

/// An event that the reader counts for the metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Counter {
    /// Messages that were received from the queue.
    Taken,
    /// Messages that need no further work and are deleted from the queue.
    Done,
    /// Messages that cannot be understood, as a whole or in part.
    NotUnderstood,
    /// Irrelevant parts of messages, such as S3's deletion events and test events.
    PassedOver,
    /// Objects that are no photos of the user's.
    NoPhoto,
    /// Jobs for folders that do not fit the pattern of visits.
    NoVisit,
}

/// The cluster that receives the photos.
#[async_trait::async_trait]
pub trait Cluster: Send + Sync {
    /// Sends a request and waits for the answer. The implementation must limit how long it waits.
    async fn ask(&self, ask: JobRequest) -> Result<JobReply, RequestError>;

    /// Adds `times` to the metric of this event.
    fn count(&self, figure: Counter, times: usize);
}

/// An operation of the reader that has finished.
enum Completion {
    Take(Result<Vec<Message>, String>),
    Ask(String, Result<JobReply, RequestError>),
    /// A call that deletes, hides or moves messages. If it fails, the messages are delivered again, so nothing is lost.
    Call(&'static str, Result<(), String>),
    /// The attempt to copy a message with faulty parts to the dead-letter queue has ended.
    Copied(Result<(), String>, Message),
}

/// Reads one queue. It makes the calls to SQS and to the cluster that its state machine ([`Machine`]) asks for.
pub struct Reader<'a> {
    queue: &'a Queue,
    cluster: &'a dyn Cluster,
    machine: Machine,
    begun: Instant,
    work: FuturesUnordered<BoxFuture<'a, Completion>>,
    /// Number of calls that are receiving messages.
    takes: usize,
    /// Current limit of `takes`: it grows while full batches arrive, up to [`TAKES_MAX`].
    takes_max: usize,
    /// Number of rounds in progress; see [`ROUNDS_MAX`].
    rounds: usize,
    /// Receipts of messages that must not be deleted: their faulty parts could not be copied to the dead-letter queue.
    stay: BTreeSet<String>,
    /// The kinds of call that fail at present.
    fails: BTreeMap<&'static str, Reminder>,
}

impl<'a> Reader<'a> {
    /// Creates a reader of `queue`. `machine` is the state machine that decides which calls the reader makes.
    pub fn new(queue: &'a Queue, cluster: &'a dyn Cluster, machine: Machine) -> Reader<'a> {
        Reader {
            queue,
            cluster,
            machine,
            begun: Instant::now(),
            work: FuturesUnordered::new(),
            takes: 0,
            takes_max: 1,
            rounds: 0,
            stay: BTreeSet::new(),
            fails: BTreeMap::new(),
        }
    }

    /// Reads the queue until the returned future is dropped. Messages in progress are then delivered again, to the next
    /// reader.
    pub async fn run(mut self) {
        loop {
            self.start_due_calls();
            self.receive(Duration::ZERO);
            let wake = self.machine.wake_at();
            let wake = wake.map(|at| self.begun + Duration::from_micros(at));
            tokio::select! {
                Some(ended) = self.work.next() => self.on_completion(ended),
                () = sleep_until(wake.unwrap_or_else(Instant::now)), if wake.is_some() => {}
            }
        }
    }

    fn now(&self) -> u64 {
        self.begun.elapsed().as_micros() as u64
    }

    /// Starts the calls that are due: requests to the cluster, and calls that delete or hide messages.
    fn start_due_calls(&mut self) {
        let mut todo = self.machine.next(self.now());
        todo.delete.retain(|receipt| !self.stay.remove(receipt));
        let (queue, cluster) = (self.queue, self.cluster);
        for (visit, ask) in todo.requests {
            let asked = async move { Completion::Ask(visit, cluster.ask(ask).await) };
            self.work.push(Box::pin(asked));
        }
        self.cluster.count(Counter::Done, todo.delete.len());
        for Skipped { object, why } in todo.skipped {
            tracing::info!(object, why, "skipped an object that is no photo");
            self.cluster.count(Counter::NoPhoto, 1);
        }
        for folder in todo.unmatched {
            tracing::warn!(
                folder,
                "a folder does not fit the queue's setting `folders`, or has a name that is too long: its photos give no visit and no report"
            );
            self.cluster.count(Counter::NoVisit, 1);
        }
        self.round("delete", &todo.delete, move |part| {
            Box::pin(async move { queue.delete(&part).await })
        });
        self.round("hide", &todo.hide, move |part| {
            Box::pin(async move { queue.hide(&part).await })
        });
    }

    /// Starts a round (see [`ROUNDS_MAX`]): makes `call` for every ten messages, a few calls at a time.
    fn round(
        &mut self,
        what: &'static str,
        receipts: &[String],
        call: impl Fn(Vec<String>) -> BoxFuture<'a, Result<(), String>> + Send + 'a,
    ) {
        let parts: Vec<Vec<String>> = receipts.chunks(BATCH_MAX).map(<[String]>::to_vec).collect();
        if parts.is_empty() {
            return;
        }
        self.rounds += 1;
        let calls = iter(parts).map(call).buffer_unordered(ROUND_CALLS_MAX);
        let all = calls.fold(Ok(()), |all, one| async move { all.and(one) });
        self.work
            .push(Box::pin(async move { Completion::Call(what, all.await) }));
    }

    /// Starts calls that receive further messages, if there is room for these messages.
    fn receive(&mut self, after: Duration) {
        let queue = self.queue;
        while self.takes < self.takes_max
            && self.rounds < ROUNDS_MAX
            && (self.takes + 1) * BATCH_MAX <= self.machine.capacity()
        {
            self.takes += 1;
            let take = async move {
                sleep(after).await;
                Completion::Take(queue.receive().await)
            };
            self.work.push(Box::pin(take));
        }
    }

    fn on_completion(&mut self, completion: Completion) {
        match completion {
            Completion::Copied(copied, message) => {
                self.rounds -= 1;
                self.copied(copied, message);
            }
            Completion::Ask(visit, told) => {
                // Other refusals pass, or are part of the usual work. This one lasts until a person acts.
                if let Err(RequestError::Rejected(why @ CommandError::Invalid { .. })) = &told {
                    tracing::warn!(folder = visit, %why, "the cluster refuses a folder's photos; they stay in the queue");
                }
                self.machine.on_reply(self.now(), &visit, told);
            }
            Completion::Call(what, outcome) => {
                self.rounds -= 1;
                self.log_health(what, outcome.err());
            }
            Completion::Take(taken) => {
                self.takes -= 1;
                match taken {
                    Ok(messages) => {
                        self.log_health("take", None);
                        // A full batch suggests that more messages are waiting.
                        self.takes_max = match messages.len() {
                            0 => 1,
                            BATCH_MAX => (self.takes_max + 1).min(TAKES_MAX),
                            _ => self.takes_max,
                        };
                        self.cluster.count(Counter::Taken, messages.len());
                        messages.into_iter().for_each(|message| self.ingest(message));
                    }
                    Err(why) => {
                        self.log_health("take", Some(why));
                        self.takes_max = 1;
                        self.receive(RETRY);
                    }
                }
            }
        }
    }

    fn ingest(&mut self, message: Message) {
        let BadMessage { why, whole } = match self.machine.ingest(self.now(), &message, false) {
            Ok(passed_over) => return self.cluster.count(Counter::PassedOver, passed_over),
            Err(misfit) => misfit,
        };
        tracing::warn!(why, whole, "a message, or a part of it, cannot be parsed");
        self.cluster.count(Counter::NotUnderstood, 1);
        self.rounds += 1;
        let queue = self.queue;
        self.work.push(Box::pin(async move {
            if whole {
                Completion::Call("bury", queue.dead_letter(&message, &why).await)
            } else {
                Completion::Copied(queue.copy(&message, &why).await.map(|_| ()), message)
            }
        }));
    }

    /// Processes the usable parts of a partly faulty message, after the attempt to copy it to the dead-letter queue.
    /// Without such a queue, the faults are only logged. If the copy failed, the message is not deleted, so SQS
    /// delivers it again.
    fn copied(&mut self, copied: Result<(), String>, message: Message) {
        if copied.is_err() {
            self.stay.insert(message.receipt.clone());
        }
        self.log_health("bury", copied.err());
        // The usable parts were parsed once already, so this succeeds.
        let _ = self.machine.ingest(self.now(), &message, true);
    }

    /// Warns for as long as calls of one kind fail, and logs when they work again.
    fn log_health(&mut self, what: &'static str, why: Option<String>) {
        match why {
            None if self.fails.remove(what).is_some() => tracing::info!(what, "the queue answers again"),
            Some(why) if self.fails.entry(what).or_default().is_due() => {
                tracing::warn!(what, why, "a call to the queue failed; trying again");
            }
            _ => {}
        }
    }
}
