//! Gathers the photos of each visit (a folder of photos) into one job. Photos that arrive after this job was closed go
//! into a further job. A queue message is deleted only after all its photos are committed. Start with [`Batcher`].
//!
//! After a change of leader, the new leader's reader of the queue needs nothing from this module's memory. The keys of
//! a visit's jobs are derived from the visit's name, so the new reader finds the open job, reads its photos from the
//! cluster, and continues. Each append states its offset in the job's list; so if the old reader is still active, the
//! cluster rejects one of the two appends.

use std::collections::{BTreeMap, BTreeSet};

use rebound_core::command::{Deadline, Inherit, Open, Spec};
use rebound_core::query::GetPhotos;
use rebound_core::records::Photos;
use rebound_core::replica::Request;
use rebound_core::reply::{Reply, RequestError};
use rebound_core::types::JobId;

use crate::names::Pattern;
use crate::notice::{Notice, Photo};
use visit::{Next, VISIT_REMEMBERED_MAX, Visit};

mod visit;

/// Maximum number of visits and photos in memory, counted together. Above this limit, visits that need no request to
/// the cluster are evicted, beginning with the one whose last notice is oldest. If a new photo of an evicted visit
/// arrives, the visit is read again from the cluster.
const REMEMBERED_MAX: usize = 1_000_000;

/// Maximum number of "complete" notices that are held for visits whose photos have not arrived yet. The limit leaves
/// the reader room for messages with photos. Notices above the limit are ignored; their visits count as complete after
/// [`Rules::idle`] without a message.
const EARLY_MAX: usize = 2_000;

/// Identifies a queue message from its arrival until it may be deleted from the queue.
pub type Ticket = u64;

/// The settings of the jobs that are made from visits.
#[derive(Clone, Debug)]
pub struct Rules {
    /// A visit with photos is complete after this time without a message about it, in µs.
    pub idle: u64,
    /// Priority of the jobs: 0 to 100, higher first.
    pub priority: u8,
    /// Deadline of each photo, counted from when the photo was added to its visit's job.
    pub deadline: Deadline,
    /// Which of these two the environment's settings for visits replace.
    pub inherit: Inherit,
    /// The recogniser that processes the photos, and its settings.
    pub spec: Spec,
    /// The pattern that extracts the store and the visit from a folder's path, for reports.
    pub names: Pattern,
}

/// A request to the cluster. Each visit has at most one request in progress.
#[derive(Clone, Debug, PartialEq)]
pub enum JobRequest {
    /// Create a job, or find the existing one with the same key.
    Open(Box<Open>),
    /// Read a part of a job's list of photos: the batch of photos that contains task number `task`.
    List { job: JobId, task: u64 },
    /// Add photos to a job.
    Append { job: JobId, offset: u64, photos: Photos },
    /// Close a job to further photos. `partial` is true if the visit has fewer photos than a notice has announced.
    Close { job: JobId, total: u64, partial: bool },
}

impl From<JobRequest> for Request {
    fn from(request: JobRequest) -> Request {
        match request {
            JobRequest::Open(open) => Request::Open(open),
            JobRequest::List { job, task } => Request::read(GetPhotos { job, task }),
            JobRequest::Append { job, offset, photos } => Request::Append { job, offset, photos },
            JobRequest::Close {
                job,
                total,
                partial: false,
            } => Request::Close { job, total },
            JobRequest::Close { job, total, .. } => Request::ClosePartial { job, total },
        }
    }
}

/// The cluster's answer to a request.
#[derive(Clone, Debug)]
pub enum JobReply {
    /// The command succeeded, with this result.
    Applied(Reply),
    /// Photos of consecutive tasks; `first` is the index of the first one.
    Listed { first: u64, photos: Photos },
}

/// Tracks visits and the messages about them, and decides what to ask of the cluster next.
pub struct Batcher {
    rules: Rules,
    visits: BTreeMap<String, Visit>,
    /// For each message, how many of its notices still need work, plus one while [`Batcher::ingest`] processes the
    /// message.
    tickets: BTreeMap<Ticket, usize>,
    /// Messages that may be deleted, because nothing in them needs further work.
    done: Vec<Ticket>,
    /// Visits to look at again, by the time in µs at which to do so.
    due: BTreeSet<(u64, String)>,
    /// Visits that need no request at present, by the time of their last notice in µs.
    quiet: BTreeSet<(u64, String)>,
    /// Number of photos in memory, of all visits together.
    remembered: usize,
    /// Number of "complete" notices that are held for visits without photos.
    early: usize,
}

impl Batcher {
    /// Starts without any visits.
    pub fn new(rules: Rules) -> Batcher {
        Batcher {
            rules,
            visits: BTreeMap::new(),
            tickets: BTreeMap::new(),
            done: Vec::new(),
            due: BTreeSet::new(),
            quiet: BTreeSet::new(),
            remembered: 0,
            early: 0,
        }
    }

    /// The time in µs when [`Batcher::next`] has something to do; `None`: nothing to do until a message or an answer
    /// comes.
    pub fn wake_at(&self) -> Option<u64> {
        let at_once = (!self.done.is_empty()).then_some(0);
        at_once.or_else(|| self.due.first().map(|(at, _)| *at))
    }

    /// Takes the notices of a new message.
    pub fn ingest(&mut self, now: u64, ticket: Ticket, notices: Vec<Notice>) {
        self.tickets.insert(ticket, notices.len() + 1);
        for notice in notices {
            let (Notice::Photo(Photo { visit: name, .. }) | Notice::Whole { visit: name, .. }) = &notice;
            let name = name.clone();
            let visit = self.visits.entry(name.clone()).or_insert_with(Visit::new);
            self.quiet.remove(&(visit.last_heard, name.clone()));
            visit.last_heard = now;
            let is_known = match notice {
                Notice::Photo(photo) => {
                    self.early -= std::mem::take(&mut visit.early);
                    visit.announce(ticket, photo.uri, &mut self.remembered)
                }
                Notice::Whole { photos, .. } => {
                    let is_early = visit.photos.is_empty();
                    if is_early && self.early >= EARLY_MAX {
                        self.release(ticket);
                        self.reschedule(&name, now);
                        continue;
                    }
                    visit.early += usize::from(is_early);
                    self.early += usize::from(is_early);
                    visit.total = photos.or(visit.total);
                    visit.markers.push(ticket);
                    false
                }
            };
            let waits = visit.refused > 0 && visit.due.is_some();
            if !is_known {
            } else if visit.job.as_ref().is_some_and(|job| job.is_open) {
                // The photo is already in a job, and the visit has an open job. Keep the message until that job is
                // closed. It may be a second delivery of a message in `keeps`, and deleting either delivery deletes the
                // message.
                visit.keeps.push(ticket);
            } else {
                self.release(ticket);
            }
            if !waits {
                self.reschedule(&name, now);
            }
        }
        // The message's count of pending notices started one too high, so that it could not reach 0 in the loop above.
        // Subtract that one now. A message without relevant notices can then be deleted immediately.
        self.release(ticket);
    }

    /// Returns the requests for the cluster that are due, each with its visit, and the messages that may be deleted.
    pub fn next(&mut self, now: u64) -> (Vec<(String, JobRequest)>, Vec<Ticket>) {
        let mut asks = Vec::new();
        while let Some((at, name)) = self.due.first().cloned().filter(|(at, _)| *at <= now) {
            self.due.remove(&(at, name.clone()));
            let Some(visit) = self.visits.get_mut(&name) else {
                continue;
            };
            visit.due = None;
            match visit.next(now, &name, &self.rules) {
                Next::Request(asked, ask) => {
                    visit.in_flight = Some(asked);
                    asks.push((name, ask));
                }
                Next::At(at) => self.reschedule(&name, at),
                Next::Nothing => self.mark_idle(name),
            }
        }
        (asks, std::mem::take(&mut self.done))
    }

    /// Takes the cluster's answer to a visit's request.
    pub fn on_reply(&mut self, now: u64, name: &str, told: Result<JobReply, RequestError>) {
        let Some(visit) = self.visits.get_mut(name) else {
            return;
        };
        let Some(asked) = visit.in_flight.take() else {
            return;
        };
        let mut inside = Vec::new();
        let again = match told {
            Ok(told) => {
                visit.refused = 0;
                visit.on_success(asked, told, &mut inside);
                now
            }
            Err(refused) => now + visit.on_refusal(asked, &refused),
        };
        for photo in inside {
            self.is_appended(name, photo);
        }
        self.forget_old(name);
        self.reschedule(name, again);
    }

    /// Records that a photo is in a job, no matter which reader added it.
    fn is_appended(&mut self, name: &str, photo: u128) {
        let Some(visit) = self.visits.get_mut(name) else {
            return;
        };
        let tickets = match visit.photos.get_mut(&photo) {
            Some(tickets) if tickets.is_empty() => return,
            Some(tickets) => std::mem::take(tickets),
            None => {
                self.remembered += 1;
                visit.photos.insert(photo, Vec::new());
                Vec::new()
            }
        };
        visit.appended += 1;
        self.early -= std::mem::take(&mut visit.early);
        if tickets.is_empty() {
            return;
        }
        for ticket in std::mem::replace(&mut visit.keeps, tickets) {
            self.release(ticket);
        }
    }

    /// Frees the memory of a visit's photos that are already in a job, if there are more of them than
    /// [`VISIT_REMEMBERED_MAX`].
    fn forget_old(&mut self, name: &str) {
        if let Some(visit) = self.visits.get_mut(name)
            && visit.appended > VISIT_REMEMBERED_MAX
        {
            let before = visit.photos.len();
            visit.photos.retain(|_, tickets| !tickets.is_empty());
            self.remembered -= before - visit.photos.len();
            visit.appended = 0;
        }
    }

    /// Marks one notice of a message as done; after the last one, the message may be deleted.
    fn release(&mut self, ticket: Ticket) {
        let Some(left) = self.tickets.get_mut(&ticket) else {
            return;
        };
        *left -= 1;
        if *left == 0 {
            self.tickets.remove(&ticket);
            self.done.push(ticket);
        }
    }

    fn reschedule(&mut self, name: &str, at: u64) {
        let Some(visit) = self
            .visits
            .get_mut(name)
            .filter(|visit| visit.in_flight.is_none())
        else {
            return;
        };
        if let Some(before) = visit.due.replace(at) {
            self.due.remove(&(before, name.to_owned()));
        }
        self.due.insert((at, name.to_owned()));
    }

    /// Marks a visit as idle (it needs no request), and releases the messages held for it. If memory is short, evicts
    /// the idle visits whose last notice is oldest.
    fn mark_idle(&mut self, name: String) {
        let Some(visit) = self.visits.get_mut(&name) else {
            return;
        };
        // Photos that are still missing may come late.
        if !visit.lacks_photos() {
            visit.total = None;
        }
        self.early -= std::mem::take(&mut visit.early);
        let (markers, heard) = (std::mem::take(&mut visit.markers), visit.last_heard);
        let kept = std::mem::take(&mut visit.keeps);
        for ticket in markers.into_iter().chain(kept) {
            self.release(ticket);
        }
        self.quiet.insert((heard, name));
        while self.remembered + self.visits.len() > REMEMBERED_MAX
            && let Some((_, oldest)) = self.quiet.pop_first()
        {
            let forgotten = self.visits.remove(&oldest);
            self.remembered -= forgotten.map_or(0, |visit| visit.photos.len());
        }
    }
}
