//! Simulated clients. Each submits one job, and repeats each request until it gets an answer or gives up.

use rebound_core::command::{Deadline, Open, Spec};
use rebound_core::records::Photos;
use rebound_core::replica::Request;
use rebound_core::state::visits::{STORE_LABEL, VISIT_LABEL};
use rebound_core::types::{JobId, MILLISECOND, Resources, SECOND};
use rebound_sim::rng::Rng;

use crate::history::job::Op;

/// What a client does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Open the client's job.
    Open,
    /// Append photos to the job, from this position on.
    Append(u64),
    /// Close the job.
    Close,
    /// The client adds nothing more to the job, but may still cancel it.
    Done,
}

/// One client with one job.
pub struct Client {
    /// The client's number; its photo URIs contain it.
    pub number: u64,
    /// When the client begins, in µs.
    pub begins: u64,
    /// Number of photos in the client's job.
    pub photos: u64,
    /// The client sends all photos and the close in one request.
    pub at_once: bool,
    /// The job may be cancelled: by the client once its other requests are acknowledged, or by somebody else.
    pub cancels: bool,
    /// The client cancels the job itself.
    pub cancels_itself: bool,
    /// The client's next step.
    pub step: Step,
    /// The job's id, once a server has acknowledged the job.
    pub job: Option<JobId>,
    /// Number of photos that a server has acknowledged.
    pub acked: u64,
    /// A server has acknowledged the job's close.
    pub closed: bool,
    /// A server has acknowledged the client's cancel.
    pub cancelled: bool,
    /// The id of the client's last request. `None` once a server has applied or rejected it, or has named the leader.
    pub request_id: Option<u64>,
    /// The server that the client asks.
    pub server: u64,
    /// Rises with each try of the client, so that late answers to earlier tries can be ignored.
    pub tries: u64,
    /// The position of the client's unanswered call in the history of its job.
    pub call: Option<usize>,
    /// Number of consecutive tries in which no server applied or rejected the request, or named the leader.
    pub unanswered: u32,
    /// When the client first sent its current request, in µs.
    pub asks_since: Option<u64>,
    /// The client has sent its current request before, and got no answer.
    pub tried: bool,
    /// The client never asks to close its job. Takes effect only in simulations in which open jobs close by themselves
    /// after a short timeout.
    pub abandons: bool,
    /// The client gives its job a deadline of a few seconds, unless the job has a deadline anyway.
    pub hurries: bool,
    /// A client of another environment may use the same idempotency key.
    pub shares_key: bool,
    /// The client asks for nothing more: its job takes no more photos, or the client gave up.
    pub refused: bool,
}

/// The shortest deadline that a client gives its job, in µs. It is so short that some photos miss it.
const HURRY: u64 = 2 * SECOND;

/// Maximum number of photos in one append.
const CHUNK: u64 = 7;

/// The name and the store of a visit. There are few of each, so that they repeat.
pub fn visit_of(number: u64) -> (String, String) {
    (format!("day {}", number % 5), format!("store {}", number % 3))
}

impl Client {
    /// Draws a client and its job.
    pub fn draw(number: u64, begins: u64, servers: u64, rng: &mut Rng) -> Client {
        let cancels = rng.chance(50_000);
        Client {
            number,
            begins,
            photos: rng.within(1, 40),
            at_once: rng.chance(600_000),
            cancels,
            cancels_itself: cancels,
            step: Step::Open,
            job: None,
            acked: 0,
            closed: false,
            cancelled: false,
            request_id: None,
            server: rng.within(1, servers),
            tries: 0,
            call: None,
            unanswered: 0,
            asks_since: None,
            tried: false,
            abandons: rng.chance(30_000),
            refused: false,
            hurries: false,
            shares_key: false,
        }
    }

    /// The URI of one of the client's photos.
    pub fn uri(&self, photo: u64) -> String {
        format!("file:///sim/{}/{photo}.jpg", self.number)
    }

    /// The position of the client's environment in a list of `count` environments. Two clients that share a key have
    /// consecutive numbers, and never share an environment.
    pub fn tenant(&self, count: usize) -> usize {
        (self.number / 2 + self.number % 2) as usize % count
    }

    /// The client's idempotency key. With several environments, pairs of clients in different environments share a key:
    /// each must still get a job of its own.
    fn key(&self) -> Vec<u8> {
        let number = if self.shares_key {
            self.number / 2
        } else {
            self.number
        };
        format!("key-{number}").into_bytes()
    }

    fn list(&self, from: u64, to: u64) -> Photos {
        (from..to).map(|photo| self.uri(photo)).collect()
    }

    /// The request of the client's current step; none if the client is done.
    pub fn request(&self) -> Option<Request> {
        let job = self.job.unwrap_or_default();
        Some(match self.step {
            Step::Open => Request::Open(Box::new(self.open())),
            Step::Append(offset) => {
                let photos = self.list(offset, (offset + CHUNK).min(self.photos));
                Request::Append { job, offset, photos }
            }
            Step::Close => Request::Close {
                job,
                total: self.photos,
            },
            Step::Done if self.cancels_itself && !self.cancelled && !self.refused => Request::Cancel { job },
            Step::Done => return None,
        })
    }

    /// The client's first request, which opens the job.
    pub fn open(&self) -> Open {
        let deadline = match self.number % 6 {
            0 => Deadline::In(60 * SECOND),
            3 => Deadline::In(HURRY),
            more if self.hurries => Deadline::In(HURRY * (1 + more)),
            _ => Deadline::None,
        };
        let (visit, store) = visit_of(self.number);
        let labels = vec![(STORE_LABEL.to_owned(), store), (VISIT_LABEL.to_owned(), visit)];
        Open {
            key: self.key(),
            name: format!("visit {}", self.number),
            labels: if self.number % 4 == 3 { Vec::new() } else { labels },
            priority: (self.number % 3 * 10) as u8,
            deadline,
            spec: Spec {
                recogniser: "noop".into(),
                resources: Resources {
                    milli_cpu: 500,
                    memory_mib: 100,
                    gpus: 0,
                },
                drop_late: self.number % 12 == 3,
                ..Spec::default()
            },
            photos: if self.at_once {
                self.list(0, self.photos)
            } else {
                Photos::default()
            },
            close: self.at_once,
            ..Open::default()
        }
    }

    /// The client's current request, in the form that the linearizability check uses.
    pub fn history_op(&self) -> Option<Op> {
        Some(match self.step {
            Step::Open => Op::Open {
                photos: self.photos,
                whole: self.at_once,
            },
            Step::Append(offset) => Op::Append {
                offset,
                count: CHUNK.min(self.photos - offset),
            },
            Step::Close => Op::Close { total: self.photos },
            Step::Done => {
                self.request()?;
                Op::Cancel
            }
        })
    }

    /// Ends the client's steps: its job takes no more photos, or the client gives up.
    pub fn refuse(&mut self) {
        self.refused = true;
        self.step = Step::Done;
    }

    /// How long the client waits for an answer, in µs. The time doubles after each try without an answer, up to 16
    /// times the first one.
    pub fn timeout(&self) -> u64 {
        (800 * MILLISECOND) << self.unanswered.min(4)
    }

    /// Takes the client to its next step after an acknowledged one.
    pub fn advance(&mut self, next_offset: u64) {
        self.step = match self.step {
            Step::Open if self.at_once => {
                self.acked = self.photos;
                self.closed = true;
                Step::Done
            }
            Step::Open | Step::Append(_) => {
                self.acked = self.acked.max(next_offset);
                if next_offset >= self.photos {
                    Step::Close
                } else {
                    Step::Append(next_offset)
                }
            }
            Step::Close => {
                self.closed = true;
                Step::Done
            }
            Step::Done => {
                self.cancelled = true;
                Step::Done
            }
        };
    }
}
