//! Gathers the photos of each visit (a folder of photos) into one job. Photos that arrive after this job was closed go
//! into a further job. A queue message is deleted only after all its photos are committed. Start with [`Gather`].
//!
//! After a change of leader, the new leader's reader of the queue needs nothing from this module's memory. The keys of
//! a visit's jobs are derived from the visit's name, so the new reader finds the open job, reads its photos from the
//! cluster, and continues. Each append states its offset in the job's list; so if the old reader is still active, the
//! cluster rejects one of the two appends.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use rebound_core::command::{Deadline, Open, Spec};
use rebound_core::limits::{APPEND_BYTES_MAX, APPEND_PHOTOS_MAX, NAME_BYTES_MAX, OPEN_FOR};
use rebound_core::query::GetPhotos;
use rebound_core::records::Photos;
use rebound_core::replica::Request;
use rebound_core::reply::{Refused, Rejected, Reply};
use rebound_core::state::Phase;
use rebound_core::types::{JobId, MILLISECOND, SECOND, micros};
use xxhash_rust::xxh3::xxh3_128;

use crate::names::Pattern;
use crate::notice::{Notice, Photo};

/// Maximum number of visits and photos in memory, counted together. Above this limit, visits that need no request to
/// the cluster are evicted, beginning with the one whose last notice is oldest. If a new photo of an evicted visit
/// arrives, the visit is read again from the cluster.
const REMEMBERED_MAX: usize = 1_000_000;
/// Maximum number of one visit's photos that stay in memory after they were added to a job. Above this limit, all such
/// photos of the visit are evicted. Otherwise a folder that keeps receiving photos would take more and more memory.
const VISIT_REMEMBERED_MAX: u64 = REMEMBERED_MAX as u64 / 2;
/// Pause after the first refusal of a visit's request, in µs; doubled after each further refusal in a row (exponential
/// backoff). Some refusals need no pause.
const RETRY_MIN: u64 = 200 * MILLISECOND;
/// Longest pause after a refusal, in µs, unless the refusal states a longer `retry_after`.
const RETRY_MAX: u64 = 10 * SECOND;
/// Upper limit, in µs, on the pause that a refusal can ask for with `retry_after`. The reason for the refusal may
/// disappear earlier than the refusal says.
const RETRY_ASKED_MAX: u64 = 60 * SECOND;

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
    /// The recogniser that processes the photos, and its settings.
    pub spec: Spec,
    /// The pattern that extracts the store and the visit from a folder's path, for reports.
    pub names: Pattern,
}

/// A request to the cluster. Each visit has at most one request in progress.
#[derive(Clone, Debug, PartialEq)]
pub enum Ask {
    /// Create a job, or find the existing one with the same key.
    Open(Box<Open>),
    /// Read a part of a job's list of photos: the batch of photos that contains task number `task`.
    List { job: JobId, task: u64 },
    /// Add photos to a job.
    Append { job: JobId, offset: u64, photos: Photos },
    /// Close a job to further photos.
    Close { job: JobId, total: u64 },
}

impl From<Ask> for Request {
    fn from(ask: Ask) -> Request {
        match ask {
            Ask::Open(open) => Request::Open(open),
            Ask::List { job, task } => Request::read(GetPhotos { job, task }),
            Ask::Append { job, offset, photos } => Request::Append { job, offset, photos },
            Ask::Close { job, total } => Request::Close { job, total },
        }
    }
}

/// The cluster's answer to a request.
#[derive(Clone, Debug)]
pub enum Told {
    /// The command succeeded, with this result.
    Applied(Reply),
    /// Photos of consecutive tasks; `first` is the index of the first one.
    Listed { first: u64, photos: Photos },
}

/// Tracks visits and the messages about them, and decides what to ask of the cluster next.
pub struct Gather {
    rules: Rules,
    visits: BTreeMap<String, Visit>,
    /// For each message, how many of its notices still need work, plus one while [`Gather::hear`] processes the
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

struct Visit {
    /// Which of the visit's jobs is the current one, counted from 0. Photos that arrive after a job was closed go into
    /// a further job.
    number: u32,
    job: Option<Job>,
    /// For each photo (by its URI's hash), the messages that announced it. The list is empty once the photo is in a
    /// job.
    photos: BTreeMap<u128, Vec<Ticket>>,
    /// How many of the photos in `photos` are already in a job.
    inside: u64,
    /// The visit's photos that are in no job yet, with their hashes and URIs, in order of arrival.
    waits: VecDeque<(u128, String)>,
    /// Messages with a "complete" notice about the visit.
    markers: Vec<Ticket>,
    /// How many of the `markers` count in [`Gather::early`]; 0 once the visit has photos.
    early: usize,
    /// The visit's number of photos, if a message states it.
    total: Option<u64>,
    /// Messages with the visit's last photos. They stay in the queue until the job is closed. If this reader crashes
    /// before that, the next reader learns of the visit from these messages and closes the job.
    keeps: Vec<Ticket>,
    /// Maximum number of photos in the next append. It falls when an append is refused for its size or for overload,
    /// and rises after a success.
    most: usize,
    asked: Option<Asked>,
    /// Number of refusals of this visit's requests in a row.
    refused: u32,
    heard: u64,
    due: Option<u64>,
}

struct Job {
    id: JobId,
    is_open: bool,
    /// The job has reached its size limit and is to be closed.
    is_full: bool,
    tasks: u64,
    /// Number of the job's tasks whose photos this reader has added, or read from the cluster.
    listed: u64,
}

#[derive(Clone, Copy)]
enum Asked {
    Open,
    List,
    Append(usize),
    Close,
}

/// What to do next for a visit.
enum Next {
    Ask(Asked, Ask),
    /// Send no request for this visit before this time, in µs, unless a message about the visit arrives.
    At(u64),
    /// Send no request for this visit until a message about it arrives.
    Nothing,
}

impl Gather {
    /// Starts without any visits.
    pub fn new(rules: Rules) -> Gather {
        Gather {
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

    /// The time in µs when [`Gather::next`] has something to do; `None`: nothing to do until a message or an answer
    /// comes.
    pub fn wake_at(&self) -> Option<u64> {
        let at_once = (!self.done.is_empty()).then_some(0);
        at_once.or_else(|| self.due.first().map(|(at, _)| *at))
    }

    /// Takes the notices of a new message.
    pub fn hear(&mut self, now: u64, ticket: Ticket, notices: Vec<Notice>) {
        self.tickets.insert(ticket, notices.len() + 1);
        for notice in notices {
            let (Notice::Photo(Photo { visit: name, .. }) | Notice::Whole { visit: name, .. }) = &notice;
            let name = name.clone();
            let visit = self.visits.entry(name.clone()).or_insert_with(Visit::new);
            self.quiet.remove(&(visit.heard, name.clone()));
            visit.heard = now;
            let is_known = match notice {
                Notice::Photo(photo) => {
                    self.early -= std::mem::take(&mut visit.early);
                    visit.announce(ticket, photo.uri, &mut self.remembered)
                }
                Notice::Whole { photos, .. } => {
                    let is_early = visit.photos.is_empty();
                    if is_early && self.early >= EARLY_MAX {
                        self.release(ticket);
                        self.look_at(&name, now);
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
            match is_known {
                // The photo is already in a job, and the visit has an open job. Keep the message until that job is
                // closed. It may be a second delivery of a message in `keeps`, and deleting either delivery deletes the
                // message.
                true if visit.job.as_ref().is_some_and(|job| job.is_open) => visit.keeps.push(ticket),
                true => self.release(ticket),
                false => {}
            }
            if !waits {
                self.look_at(&name, now);
            }
        }
        // The message's count of pending notices started one too high, so that it could not reach 0 in the loop above.
        // Subtract that one now. A message without relevant notices can then be deleted immediately.
        self.release(ticket);
    }

    /// Returns the requests for the cluster that are due, each with its visit, and the messages that may be deleted.
    pub fn next(&mut self, now: u64) -> (Vec<(String, Ask)>, Vec<Ticket>) {
        let mut asks = Vec::new();
        while let Some((at, name)) = self.due.first().cloned().filter(|(at, _)| *at <= now) {
            self.due.remove(&(at, name.clone()));
            let Some(visit) = self.visits.get_mut(&name) else {
                continue;
            };
            visit.due = None;
            match visit.next(now, &name, &self.rules) {
                Next::Ask(asked, ask) => {
                    visit.asked = Some(asked);
                    asks.push((name, ask));
                }
                Next::At(at) => self.look_at(&name, at),
                Next::Nothing => self.rest(name),
            }
        }
        (asks, std::mem::take(&mut self.done))
    }

    /// Takes the cluster's answer to a visit's request.
    pub fn told(&mut self, now: u64, name: &str, told: Result<Told, Refused>) {
        let Some(visit) = self.visits.get_mut(name) else {
            return;
        };
        let Some(asked) = visit.asked.take() else {
            return;
        };
        let mut inside = Vec::new();
        let again = match told {
            Ok(told) => {
                visit.refused = 0;
                visit.goes_on(asked, told, &mut inside);
                now
            }
            Err(refused) => now + visit.is_refused(asked, &refused),
        };
        for photo in inside {
            self.is_inside(name, photo);
        }
        self.forget_old(name);
        self.look_at(name, again);
    }

    /// Records that a photo is in a job, no matter which reader added it.
    fn is_inside(&mut self, name: &str, photo: u128) {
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
        visit.inside += 1;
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
            && visit.inside > VISIT_REMEMBERED_MAX
        {
            let before = visit.photos.len();
            visit.photos.retain(|_, tickets| !tickets.is_empty());
            self.remembered -= before - visit.photos.len();
            visit.inside = 0;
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

    fn look_at(&mut self, name: &str, at: u64) {
        let Some(visit) = self.visits.get_mut(name).filter(|visit| visit.asked.is_none()) else {
            return;
        };
        if let Some(before) = visit.due.replace(at) {
            self.due.remove(&(before, name.to_owned()));
        }
        self.due.insert((at, name.to_owned()));
    }

    /// Marks a visit as idle (it needs no request), and releases the messages held for it. If memory is short, evicts
    /// the idle visits whose last notice is oldest.
    fn rest(&mut self, name: String) {
        let Some(visit) = self.visits.get_mut(&name) else {
            return;
        };
        visit.total = None;
        self.early -= std::mem::take(&mut visit.early);
        let (markers, heard) = (std::mem::take(&mut visit.markers), visit.heard);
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

impl Visit {
    fn new() -> Visit {
        Visit {
            number: 0,
            job: None,
            photos: BTreeMap::new(),
            inside: 0,
            waits: VecDeque::new(),
            markers: Vec::new(),
            early: 0,
            total: None,
            keeps: Vec::new(),
            most: APPEND_PHOTOS_MAX,
            asked: None,
            refused: 0,
            heard: 0,
            due: None,
        }
    }

    /// Records that a message announces a photo. True if the photo is already in a job.
    fn announce(&mut self, ticket: Ticket, uri: String, remembered: &mut usize) -> bool {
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

    fn next(&mut self, now: u64, name: &str, rules: &Rules) -> Next {
        let Some(job) = &self.job else {
            let is_done = self.waits.is_empty() && self.markers.is_empty() && self.keeps.is_empty();
            return match is_done {
                true => Next::Nothing,
                false => Next::Ask(Asked::Open, open(name, self.number, rules)),
            };
        };
        let id = job.id;
        if job.listed < job.tasks {
            return Next::Ask(
                Asked::List,
                Ask::List {
                    job: id,
                    task: job.listed,
                },
            );
        }
        let close = Next::Ask(
            Asked::Close,
            Ask::Close {
                job: id,
                total: job.tasks,
            },
        );
        match (self.waits.is_empty(), job.is_open) {
            (false, true) if job.is_full => return close,
            (false, true) => {
                let photos = first_of(&self.waits, self.most);
                let asked = Asked::Append(photos.len() as usize);
                let offset = job.tasks;
                return Next::Ask(
                    asked,
                    Ask::Append {
                        job: id,
                        offset,
                        photos,
                    },
                );
            }
            (false, false) => {
                (self.number, self.job) = (self.number + 1, None);
                return Next::Ask(Asked::Open, open(name, self.number, rules));
            }
            (true, _) => {}
        }
        let is_whole = self.total.is_some_and(|total| self.inside >= total);
        // Photos may arrive long after the notice that the visit is complete. So an open job without photos gets a
        // longer idle timeout.
        let silence = match job.is_open && job.tasks == 0 {
            true => OPEN_FOR,
            false => rules.idle,
        };
        let idle = self.heard.saturating_add(silence);
        match is_whole || now >= idle {
            true if job.is_open => close,
            true => Next::Nothing,
            false if job.is_open || !self.markers.is_empty() => Next::At(idle),
            false => Next::Nothing,
        }
    }

    /// Takes the result of a successful request. Adds to `inside` the photos that are now known to be in a job.
    fn goes_on(&mut self, asked: Asked, told: Told, inside: &mut Vec<u128>) {
        match (asked, told, &mut self.job) {
            (
                Asked::Open,
                Told::Applied(Reply::Opened {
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
                    tasks: next_offset,
                    listed: 0,
                });
            }
            (Asked::List, Told::Listed { first, photos }, Some(job)) if first <= job.listed => {
                let new = photos.slice(job.listed - first, photos.len());
                let new: Vec<u128> = new.iter().map(|uri| xxh3_128(uri.as_bytes())).collect();
                job.listed = first + photos.len();
                let found: BTreeSet<u128> = new.iter().copied().collect();
                self.waits.retain(|(photo, _)| !found.contains(photo));
                inside.extend(new);
            }
            (Asked::Append(count), Told::Applied(Reply::Appended { next_offset }), Some(job)) => {
                (job.tasks, job.listed) = (next_offset, next_offset);
                self.most = (self.most * 2).min(APPEND_PHOTOS_MAX);
                inside.extend(self.waits.drain(..count).map(|(photo, _)| photo));
            }
            (Asked::Close, Told::Applied(_), Some(job)) => job.is_open = false,
            // The cluster's answer does not fit the request: read the job again.
            _ => self.job = None,
        }
    }

    /// Handles a refused request. Returns the pause before the visit's next request, in µs.
    fn is_refused(&mut self, asked: Asked, refused: &Refused) -> u64 {
        let wait = (RETRY_MIN << self.refused.min(16)).min(RETRY_MAX);
        self.refused += 1;
        match (refused, asked, &mut self.job) {
            (Refused::Rejected(Rejected::NotOpen { .. }), _, Some(job)) => {
                job.is_open = false;
                0
            }
            (Refused::Rejected(Rejected::TooMany { .. }), Asked::Append(_), Some(job)) if job.tasks > 0 => {
                job.is_full = true;
                0
            }
            // This append alone has more photos than a whole job may have: make it smaller.
            (Refused::Rejected(Rejected::TooMany { .. }), Asked::Append(count), Some(_)) if count > 1 => {
                self.most = count / 2;
                0
            }
            (Refused::Rejected(Rejected::WrongTotal { have, .. }), Asked::Close, Some(job)) => {
                job.tasks = *have;
                0
            }
            // Closing a job twice is harmless, so repeat the request.
            (Refused::Unknown | Refused::Timeout, Asked::Close, _) => wait,
            // The job's key is taken by a job with other settings: the configuration has changed since that job was
            // opened. Open a further job for the visit, with the next number in its key.
            (Refused::Rejected(Rejected::Conflict { .. }), Asked::Open, _) => {
                self.number += 1;
                0
            }
            (
                Refused::Overloaded { retry_after, .. }
                | Refused::Rejected(Rejected::Quota { retry_after, .. } | Rejected::Full { retry_after, .. }),
                asked,
                _,
            ) => {
                // A smaller append may fit.
                if let Asked::Append(count) = asked {
                    self.most = (count / 2).max(1);
                }
                wait.max(micros(*retry_after).min(RETRY_ASKED_MAX))
            }
            // The request may have been carried out, or another reader may have changed the job: read the job again.
            (_, _, job) => {
                *job = None;
                wait
            }
        }
    }
}

/// The first waiting photos that fit into one append, at most `most`.
fn first_of(waits: &VecDeque<(u128, String)>, most: usize) -> Photos {
    let mut bytes = 0;
    let fit = waits.iter().take(most).take_while(|(_, uri)| {
        bytes += uri.len();
        bytes <= APPEND_BYTES_MAX
    });
    fit.map(|(_, uri)| uri).collect()
}

/// The request to open a visit's job. The job's key depends only on the visit's name and on `number`.
fn open(visit: &str, number: u32, rules: &Rules) -> Ask {
    let key = format!("visit {:032x} {number}", xxh3_128(visit.as_bytes()));
    // If the visit's name is too long, keep its end: names of visits differ more at the end than at the start.
    let mut from = visit.len().saturating_sub(NAME_BYTES_MAX);
    while !visit.is_char_boundary(from) {
        from += 1;
    }
    Ask::Open(Box::new(Open {
        key: key.into_bytes(),
        name: visit[from..].to_owned(),
        labels: rules.names.labels(visit),
        priority: rules.priority,
        deadline: rules.deadline,
        spec: rules.spec.clone(),
        ..Open::default()
    }))
}
