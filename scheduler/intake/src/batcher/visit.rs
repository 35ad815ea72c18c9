//! The state of one visit, and which request it needs next.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use rebound_core::command::Open;
use rebound_core::limits::{APPEND_BYTES_MAX, APPEND_PHOTOS_MAX, NAME_BYTES_MAX, OPEN_FOR};
use rebound_core::records::Photos;
use rebound_core::reply::{CommandError, Reply, RequestError};
use rebound_core::state::Phase;
use rebound_core::types::{JobId, MILLISECOND, SECOND, micros};
use xxhash_rust::xxh3::xxh3_128;

use super::{JobReply, JobRequest, REMEMBERED_MAX, Rules, Ticket};

/// Maximum number of one visit's photos that stay in memory after they were added to a job. Above this limit, all such
/// photos of the visit are evicted. Otherwise a folder that keeps receiving photos would take more and more memory.
pub(super) const VISIT_REMEMBERED_MAX: u64 = REMEMBERED_MAX as u64 / 2;

/// Pause after the first refusal of a visit's request, in µs; doubled after each further refusal in a row (exponential
/// backoff). Some refusals need no pause.
const RETRY_MIN: u64 = 200 * MILLISECOND;

/// Longest pause after a refusal, in µs, unless the refusal states a longer `retry_after`.
const RETRY_MAX: u64 = 10 * SECOND;

/// Upper limit, in µs, on the pause that a refusal can ask for with `retry_after`. The reason for the refusal may
/// disappear earlier than the refusal says.
const RETRY_AFTER_MAX: u64 = 60 * SECOND;

pub(super) struct Visit {
    /// Which of the visit's jobs is the current one, counted from 0. Photos that arrive after a job was closed go into
    /// a further job.
    number: u32,
    pub(super) job: Option<Job>,
    /// For each photo (by its URI's hash), the messages that announced it. The list is empty once the photo is in a
    /// job.
    pub(super) photos: BTreeMap<u128, Vec<Ticket>>,
    /// How many of the photos in `photos` are already in a job.
    pub(super) appended: u64,
    /// The visit's photos that are in no job yet, with their hashes and URIs, in order of arrival.
    pub(super) waits: VecDeque<(u128, String)>,
    /// Messages with a "complete" notice about the visit.
    pub(super) markers: Vec<Ticket>,
    /// How many of the `markers` count in [`Batcher::early`]; 0 once the visit has photos.
    pub(super) early: usize,
    /// The visit's number of photos, if a message states it.
    pub(super) total: Option<u64>,
    /// Messages with the visit's last photos. They stay in the queue until the job is closed. If this reader crashes
    /// before that, the next reader learns of the visit from these messages and closes the job.
    pub(super) keeps: Vec<Ticket>,
    /// Maximum number of photos in the next append. It falls when an append is refused for its size or for overload,
    /// and rises after a success.
    max: usize,
    pub(super) in_flight: Option<InFlight>,
    /// Number of refusals of this visit's requests in a row.
    pub(super) refused: u32,
    pub(super) last_heard: u64,
    pub(super) due: Option<u64>,
}

pub(super) struct Job {
    id: JobId,
    pub(super) is_open: bool,
    /// The job has reached its size limit and is to be closed.
    is_full: bool,
    /// The cluster was told that the visit lacks photos after this job.
    is_partial: bool,
    tasks: u64,
    /// Number of the job's tasks whose photos this reader has added, or read from the cluster.
    listed: u64,
}

#[derive(Clone, Copy)]
pub(super) enum InFlight {
    Open,
    List,
    Append(usize),
    Close { partial: bool },
}

/// What to do next for a visit.
pub(super) enum Next {
    Request(InFlight, JobRequest),
    /// Send no request for this visit before this time, in µs, unless a message about the visit arrives.
    At(u64),
    /// Send no request for this visit until a message about it arrives.
    Nothing,
}

impl Visit {
    pub(super) fn new() -> Visit {
        Visit {
            number: 0,
            job: None,
            photos: BTreeMap::new(),
            appended: 0,
            waits: VecDeque::new(),
            markers: Vec::new(),
            early: 0,
            total: None,
            keeps: Vec::new(),
            max: APPEND_PHOTOS_MAX,
            in_flight: None,
            refused: 0,
            last_heard: 0,
            due: None,
        }
    }

    /// Records that a message announces a photo. True if the photo is already in a job.
    pub(super) fn announce(&mut self, ticket: Ticket, uri: String, remembered: &mut usize) -> bool {
        let photo = xxh3_128(uri.as_bytes());
        match self.photos.get_mut(&photo) {
            Some(tickets) if tickets.is_empty() => true,
            Some(tickets) => {
                tickets.push(ticket);
                false
            }
            None => {
                *remembered += 1;
                self.photos.insert(photo, vec![ticket]);
                self.waits.push_back((photo, uri));
                false
            }
        }
    }

    /// True if a notice has announced more photos than are in the visit's jobs.
    pub(super) fn lacks_photos(&self) -> bool {
        self.total.is_some_and(|total| self.appended < total)
    }

    pub(super) fn next(&mut self, now: u64, name: &str, rules: &Rules) -> Next {
        let Some(job) = &self.job else {
            let is_done = self.waits.is_empty() && self.markers.is_empty() && self.keeps.is_empty();
            return if is_done {
                Next::Nothing
            } else {
                Next::Request(InFlight::Open, open(name, self.number, rules))
            };
        };
        let id = job.id;
        if job.listed < job.tasks {
            return Next::Request(
                InFlight::List,
                JobRequest::List {
                    job: id,
                    task: job.listed,
                },
            );
        }
        let partial = self.lacks_photos();
        let close = Next::Request(
            InFlight::Close { partial },
            JobRequest::Close {
                job: id,
                total: job.tasks,
                partial,
            },
        );
        match (self.waits.is_empty(), job.is_open) {
            (false, true) if job.is_full => return close,
            (false, true) => {
                let photos = first_of(&self.waits, self.max);
                let in_flight = InFlight::Append(photos.len() as usize);
                let offset = job.tasks;
                return Next::Request(
                    in_flight,
                    JobRequest::Append {
                        job: id,
                        offset,
                        photos,
                    },
                );
            }
            (false, false) => {
                (self.number, self.job) = (self.number + 1, None);
                return Next::Request(InFlight::Open, open(name, self.number, rules));
            }
            (true, _) => {}
        }
        let is_whole = self.total.is_some_and(|total| self.appended >= total);
        // Photos may arrive long after the notice that the visit is complete. So an open job without photos gets a
        // longer idle timeout.
        let silence = if job.is_open && job.tasks == 0 {
            OPEN_FOR
        } else {
            rules.idle
        };
        let idle = self.last_heard.saturating_add(silence);
        let is_over = is_whole || now >= idle;
        // A notice of missing photos may come after the job was closed.
        if is_over && (job.is_open || (partial && !job.is_partial)) {
            close
        } else if !is_over && (job.is_open || !self.markers.is_empty()) {
            Next::At(idle)
        } else {
            Next::Nothing
        }
    }

    /// Takes the result of a successful request. Adds to `appended` the photos that are now known to be in a job.
    pub(super) fn on_success(&mut self, in_flight: InFlight, reply: JobReply, inside: &mut Vec<u128>) {
        match (in_flight, reply, &mut self.job) {
            (
                InFlight::Open,
                JobReply::Applied(Reply::Opened {
                    job,
                    phase,
                    next_offset,
                    ..
                }),
                known,
            ) => {
                *known = Some(Job {
                    id: job,
                    is_open: phase == Phase::Open,
                    is_full: false,
                    is_partial: false,
                    tasks: next_offset,
                    listed: 0,
                });
            }
            (InFlight::List, JobReply::Listed { first, photos }, Some(job)) if first <= job.listed => {
                let new = photos.slice(job.listed - first, photos.len());
                let new: Vec<u128> = new.iter().map(|uri| xxh3_128(uri.as_bytes())).collect();
                job.listed = first + photos.len();
                let found: BTreeSet<u128> = new.iter().copied().collect();
                self.waits.retain(|(photo, _)| !found.contains(photo));
                inside.extend(new);
            }
            (InFlight::Append(count), JobReply::Applied(Reply::Appended { next_offset }), Some(job)) => {
                (job.tasks, job.listed) = (next_offset, next_offset);
                self.max = (self.max * 2).min(APPEND_PHOTOS_MAX);
                inside.extend(self.waits.drain(..count).map(|(photo, _)| photo));
            }
            (InFlight::Close { partial }, JobReply::Applied(_), Some(job)) => {
                (job.is_open, job.is_partial) = (false, partial);
            }
            // The cluster's answer does not fit the request: read the job again.
            _ => self.job = None,
        }
    }

    /// Handles a refused request. Returns the pause before the visit's next request, in µs.
    pub(super) fn on_refusal(&mut self, in_flight: InFlight, refused: &RequestError) -> u64 {
        let wait = (RETRY_MIN << self.refused.min(16)).min(RETRY_MAX);
        self.refused += 1;
        match (refused, in_flight, &mut self.job) {
            (RequestError::Rejected(CommandError::NotOpen { .. }), in_flight, Some(job)) => {
                job.is_open = false;
                // A cancelled job refuses every close, so do not ask again.
                job.is_partial = matches!(in_flight, InFlight::Close { .. });
                0
            }
            (RequestError::Rejected(CommandError::TooMany { .. }), InFlight::Append(_), Some(job))
                if job.tasks > 0 =>
            {
                job.is_full = true;
                0
            }
            // This append alone has more photos than a whole job may have: make it smaller.
            (RequestError::Rejected(CommandError::TooMany { .. }), InFlight::Append(count), Some(_))
                if count > 1 =>
            {
                self.max = count / 2;
                0
            }
            (
                RequestError::Rejected(CommandError::WrongTotal { have, .. }),
                InFlight::Close { .. },
                Some(job),
            ) => {
                job.tasks = *have;
                0
            }
            // Closing a job twice is harmless, so repeat the request.
            (RequestError::Unknown | RequestError::Timeout, InFlight::Close { .. }, _) => wait,
            // The job's key is taken by a job with other settings: the configuration has changed since that job was
            // opened. Open a further job for the visit, with the next number in its key.
            (RequestError::Rejected(CommandError::Conflict { .. }), InFlight::Open, _) => {
                self.number += 1;
                0
            }
            (
                RequestError::Overloaded { retry_after, .. }
                | RequestError::Rejected(
                    CommandError::Quota { retry_after, .. } | CommandError::Full { retry_after, .. },
                ),
                in_flight,
                _,
            ) => {
                // A smaller append may fit.
                if let InFlight::Append(count) = in_flight {
                    self.max = (count / 2).max(1);
                }
                wait.max(micros(*retry_after).min(RETRY_AFTER_MAX))
            }
            // The request may have been carried out, or another reader may have changed the job: read the job again.
            (_, _, job) => {
                *job = None;
                wait
            }
        }
    }
}

/// The first waiting photos that fit into one append, at most `max`.
fn first_of(waits: &VecDeque<(u128, String)>, max: usize) -> Photos {
    let mut bytes = 0;
    let fit = waits.iter().take(max).take_while(|(_, uri)| {
        bytes += uri.len();
        bytes <= APPEND_BYTES_MAX
    });
    fit.map(|(_, uri)| uri).collect()
}

/// The request to open a visit's job. The job's key depends only on the visit's name and on `number`.
fn open(visit: &str, number: u32, rules: &Rules) -> JobRequest {
    let key = format!("visit {:032x} {number}", xxh3_128(visit.as_bytes()));
    // If the visit's name is too long, keep its end: names of visits differ more at the end than at the start.
    let mut from = visit.len().saturating_sub(NAME_BYTES_MAX);
    while !visit.is_char_boundary(from) {
        from += 1;
    }
    JobRequest::Open(Box::new(Open {
        key: key.into_bytes(),
        name: visit[from..].to_owned(),
        labels: rules.names.labels(visit),
        priority: rules.priority,
        deadline: rules.deadline,
        inherit: rules.inherit,
        spec: rules.spec.clone(),
        ..Open::default()
    }))
}
