//! Photos that a queue announces: the leading server reads the queue with the same code as in production. Invariant J8
//! is checked: each announced version of a photo gets into a job, and the queue shows no message again while a reader
//! still needs it.

use std::collections::{BTreeMap, BTreeSet};

use rebound_core::command::{Deadline, Spec};
use rebound_core::limits::OPEN_FOR;
use rebound_core::query::FetchPhotos;
use rebound_core::records::Photos;
use rebound_core::records::table::decode;
use rebound_core::records::{is_photo_list, kept_task, photos_key};
use rebound_core::replica::{Answer, ClientRequest, Input, Output, Request};
use rebound_core::reply::RequestError;
use rebound_core::types::*;
use rebound_intake::batcher::{JobReply, JobRequest, Rules};
use rebound_intake::machine::{HIDDEN, Machine};
use rebound_intake::notice::Reserved;
use rebound_sim::rng::Rng;

use super::{Requester, SimEvent, World};
use crate::faults::FaultKind;
use crate::faults::visits::Visits;
use crate::queue::Queue;

/// Time between two moments at which readers ask the queue for messages, in µs.
const POLL_INTERVAL: u64 = 100 * MILLISECOND;
/// Longest time that a reader's call to delete or hide a message takes to reach the queue, in µs.
const CALL_MAX: u64 = 50 * MILLISECOND;
/// Share of announced photos that are overwritten by another version, in ppm.
const OVERWRITTEN_PPM: u64 = 50_000;
/// The cluster must keep idempotency keys for at least this many µs. Otherwise a photo that is announced twice may be
/// recognised twice.
const REMEMBERED: u64 = 3_600 * SECOND;

/// An event of the queue or of its readers.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    /// A message with this body arrives in the queue.
    Comes(String),
    /// Readers ask the queue for messages.
    Poll,
    /// The cluster's answer to a request reaches the reader.
    Reply {
        server: u64,
        ask: RequestId,
        reply: Box<Result<JobReply, RequestError>>,
    },
    /// A reader's call to delete a message reaches the queue.
    Delete(String),
    /// A reader's call to keep a message hidden reaches the queue.
    Hide(String),
}

impl Step {
    /// Describes the event for people.
    pub(crate) fn describe(&self) -> String {
        match self {
            Step::Comes(_) => "a message comes".to_owned(),
            Step::Poll => "readers look".to_owned(),
            Step::Reply { server, ask, reply } => format!("s{server} is told of {ask:?}: {reply:?}"),
            Step::Delete(receipt) => format!("{receipt} is deleted"),
            Step::Hide(receipt) => format!("{receipt} stays hidden"),
        }
    }
}

/// The queue, its readers, and the photos that it announced.
pub(crate) struct Intake {
    rules: Rules,
    rng: Rng,
    queue: Queue,
    to_come: usize,
    /// The readers of the queue, by server. A server has one while it leads.
    readers: BTreeMap<u64, Reader>,
    next_reader: u64,
    /// Open requests of readers: the reader's number, and the visit that the request is about.
    asked: BTreeMap<RequestId, (u64, String)>,
    /// The announced versions of each photo, by its URI.
    announced: BTreeMap<String, BTreeSet<String>>,
    /// All photo lists of jobs that were ever committed, by the key of their record.
    lists: BTreeMap<Vec<u8>, Photos>,
    messages: Vec<(u64, String)>,
}

struct Reader {
    number: u64,
    epoch: u64,
    machine: Machine,
}

impl Intake {
    pub(super) fn new(visits: &Visits, storm: u64, root: &Rng) -> Intake {
        let mut rng = root.branch("visits");
        let rules = Rules {
            idle: visits.idle,
            priority: rng.within(0, 100) as u8,
            inherit: Default::default(),
            deadline: if rng.chance(500_000) {
                Deadline::In(60 * SECOND)
            } else {
                Deadline::None
            },
            spec: Spec {
                recogniser: "noop".into(),
                ..Spec::default()
            },
            names: "{visit}".parse().expect("a pattern"),
        };
        let mut intake = Intake {
            rules,
            queue: Queue::default(),
            to_come: 0,
            readers: BTreeMap::new(),
            next_reader: 0,
            asked: BTreeMap::new(),
            announced: BTreeMap::new(),
            lists: BTreeMap::new(),
            messages: Vec::new(),
            rng,
        };
        (0..visits.count).for_each(|visit| intake.announce(visit, visits, storm));
        intake.to_come = intake.messages.len();
        intake
    }

    /// Creates the messages of a visit, one for each photo; some photos are overwritten later. Half of the visits also
    /// announce how many photos they have, often before the photos arrive.
    fn announce(&mut self, visit: u64, visits: &Visits, storm: u64) {
        let begins = self.rng.within(SECOND, storm);
        let photos = self.rng.within(1, visits.photos);
        for photo in 0..photos {
            let mut at = begins + self.rng.within(0, visits.within);
            self.put(at.min(storm), &format!("{visit}/{photo}.jpg"), "a");
            if self.rng.chance(OVERWRITTEN_PPM) {
                at += self.rng.within(0, visits.within);
                self.put(at.min(storm), &format!("{visit}/{photo}.jpg"), "b");
            }
        }
        if self.rng.chance(500_000) {
            let at = begins + self.rng.within(0, 1) * self.rng.within(0, visits.within);
            let body = format!("{{\"visit\": \"shelf/{visit}\", \"photos\": {photos}}}");
            self.messages.push((at.min(storm), body));
        }
    }

    fn put(&mut self, at: u64, key: &str, etag: &str) {
        let versions = self.announced.entry(format!("s3://shelf/{key}")).or_default();
        versions.insert(etag.to_owned());
        let object = format!("{{\"key\": \"{key}\", \"eTag\": \"{etag}\"}}");
        let about = format!("{{\"bucket\": {{\"name\": \"shelf\"}}, \"object\": {object}}}");
        let body = format!("{{\"Records\": [{{\"eventName\": \"ObjectCreated:Put\", \"s3\": {about}}}]}}");
        self.messages.push((at, body));
    }

    /// Upper bound for the number of photos that the queue announces.
    pub(super) fn photos(&self) -> u64 {
        self.announced
            .values()
            .map(|versions| versions.len() as u64)
            .sum()
    }

    /// Longest time from the last message about a visit to the end of the visit, in µs. It has three parts. The message
    /// may stay hidden after its reader is gone. Then the visit's idle timeout must pass. And if idempotency keys
    /// expire early (`key_for`), a duplicate of the message "visit complete" may open an empty job, which closes after
    /// `OPEN_FOR`.
    pub(super) fn silence(&self, key_for: u64) -> u64 {
        let empty = if key_for < REMEMBERED { OPEN_FOR } else { 0 };
        2 * HIDDEN + self.rules.idle + empty
    }

    /// How many messages are still in the queue or to come, in words; `None` if there are none.
    pub(super) fn unfinished(&self) -> Option<String> {
        let left = self.queue.len() + self.to_come;
        (left > 0).then(|| format!("{left} messages are in the queue"))
    }

    /// Records the photo lists that a server has applied: these are committed.
    pub(super) fn record(&mut self, out: &Output) {
        let kept = out.persist.iter().flat_map(|persist| &persist.kept);
        for (key, value) in kept.filter(|(key, _)| is_photo_list(key)) {
            if let Ok(photos) = decode(value) {
                self.lists.insert(key.clone(), photos);
            }
        }
    }

    /// Checks invariant J8 at the end of a run, and returns up to five violations. Each announced version of a photo
    /// must be in a job. If `remembers` is true, the cluster keeps idempotency keys long enough, and no version may be
    /// in more than one job.
    fn violations(&self, remembers: bool) -> Vec<String> {
        let mut inside: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        let objects = self.lists.values().flat_map(Photos::iter);
        for uri in objects.filter(|uri| uri.starts_with("s3:")) {
            let object = uri.split('?').next().unwrap_or(uri);
            inside.entry(object).or_default().push(uri);
        }
        let compare = |(object, versions): (&String, &BTreeSet<String>)| {
            let all = inside.get(object.as_str()).cloned().unwrap_or_default();
            let (are, should) = (all.iter().collect::<BTreeSet<_>>().len(), versions.len());
            let is_wrong = are < should || all.len() > should && remembers;
            is_wrong.then(|| format!("J8: {object} was announced in {should} versions; in jobs are {all:?}"))
        };
        self.announced.iter().filter_map(compare).take(5).collect()
    }
}

impl World {
    pub(super) fn begin_intake(&mut self) {
        let Some(intake) = &mut self.intake else { return };
        for (at, body) in std::mem::take(&mut intake.messages) {
            self.schedule_at(at, SimEvent::Intake(Step::Comes(body)));
        }
        self.schedule_after(POLL_INTERVAL, SimEvent::Intake(Step::Poll));
    }

    pub(super) fn intake_step(&mut self, step: Step) {
        let twice = matches!(step, Step::Comes(_)) && self.queue_fails();
        let now = self.now;
        let Some(intake) = &mut self.intake else { return };
        match step {
            Step::Comes(body) => {
                intake.to_come -= 1;
                if twice {
                    intake.queue.send(body.clone());
                }
                intake.queue.send(body);
            }
            Step::Poll => {
                for server in 1..=self.count_servers() {
                    self.read_queue(server);
                }
                self.schedule_after(POLL_INTERVAL, SimEvent::Intake(Step::Poll));
            }
            Step::Reply { server, ask, reply } => self.on_reader_reply(server, ask, *reply),
            Step::Delete(receipt) => intake.queue.delete(&receipt),
            Step::Hide(receipt) => intake.queue.hide(now, &receipt),
        }
    }

    /// Hands the cluster's answer to the reader that asked, if it still exists.
    fn on_reader_reply(&mut self, server: u64, ask: RequestId, told: Result<JobReply, RequestError>) {
        let (host, now) = (self.host(server), self.now);
        let epoch = host.replica.as_ref().map(|_| host.epoch);
        let Some(intake) = &mut self.intake else { return };
        let Some((number, visit)) = intake.asked.remove(&ask) else {
            return;
        };
        let is_there = |reader: &&mut Reader| reader.number == number && Some(reader.epoch) == epoch;
        if let Some(reader) = intake.readers.get_mut(&server).filter(is_there) {
            reader.machine.on_reply(now, &visit, told);
            self.advance_reader(server);
        }
    }

    /// True when the queue misbehaves this time, in a rare but allowed way.
    fn queue_fails(&mut self) -> bool {
        let ppm = self.faults.ppm(FaultKind::Queue);
        let fails = !self.calm && self.fault_rng(FaultKind::Queue).chance(ppm);
        if fails {
            self.count(FaultKind::Queue.name());
        }
        fails
    }

    /// Gives a leading server a reader of the queue and lets it read. Any other server loses its reader, unless it is
    /// paused.
    fn read_queue(&mut self, server: u64) {
        let (host, now) = (self.host(server), self.now);
        let (epoch, stands_still) = (host.epoch, host.paused_until > now);
        let leads = host
            .replica
            .as_ref()
            .is_some_and(|replica| replica.status().ready);
        let Some(intake) = &mut self.intake else { return };
        let known = intake.readers.get(&server).filter(|reader| reader.epoch == epoch);
        match (leads, known.map(|reader| reader.number)) {
            (_, Some(number)) if stands_still => return intake.queue.allow_loss_of_all(number),
            (true, None) if !stands_still => {
                let number = intake.next_reader;
                intake.next_reader += 1;
                let machine = Machine::new(intake.rules.clone(), Reserved::default());
                intake.readers.insert(
                    server,
                    Reader {
                        number,
                        epoch,
                        machine,
                    },
                );
                if number > 0 {
                    self.count("queues read by another leader");
                }
            }
            (true, Some(_)) => {}
            _ => {
                intake.readers.remove(&server);
                return;
            }
        }
        // Like the real driver, call the reader's state machine when there are messages or when its timer expires.
        let heard = self.receive_messages(server);
        let reader = self
            .intake
            .as_ref()
            .and_then(|intake| intake.readers.get(&server));
        let wake = reader.and_then(|reader| reader.machine.wake_at());
        if heard || wake.is_some_and(|at| at <= now) {
            self.advance_reader(server);
        }
    }

    /// Hands new messages from the queue to a server's reader. True when there were any.
    fn receive_messages(&mut self, server: u64) -> bool {
        let (finds_nothing, again) = (self.queue_fails(), self.queue_fails());
        let now = self.now;
        let Some(intake) = self.intake.as_mut().filter(|_| !finds_nothing) else {
            return false;
        };
        let Intake {
            queue, rng, readers, ..
        } = intake;
        let current: BTreeSet<u64> = readers.values().map(|reader| reader.number).collect();
        let Some(reader) = readers.get_mut(&server) else {
            return false;
        };
        let (mut lost, mut repeated) = (Vec::new(), 0);
        let all = queue.receive(now, reader.number, again, rng);
        let heard = !all.is_empty();
        for taken in all {
            repeated += usize::from(taken.again);
            if taken.was_with.is_some_and(|reader| current.contains(&reader)) {
                lost.push(taken.message.receipt.clone());
            }
            if let Err(misfit) = reader.machine.ingest(now, &taken.message, false) {
                lost.push(misfit.why);
            }
        }
        (0..repeated).for_each(|_| self.count("messages taken again"));
        for receipt in lost {
            let violation = format!("J8: message {receipt} was shown again, though its reader needs it");
            self.checks.violated(violation);
        }
        heard
    }

    /// Advances the state machine of a server's reader, and sends its resulting calls to the queue and to the cluster.
    fn advance_reader(&mut self, server: u64) {
        let now = self.now;
        let Some(intake) = &mut self.intake else { return };
        let Some(reader) = intake.readers.get_mut(&server) else {
            return;
        };
        let (number, todo) = (reader.number, reader.machine.next(now));
        for receipt in todo.delete {
            self.call_queue(receipt, Step::Delete);
        }
        for receipt in todo.hide {
            self.call_queue(receipt, Step::Hide);
        }
        for (visit, ask) in todo.requests {
            self.send_visit_request(server, number, visit, ask);
        }
    }

    fn call_queue(&mut self, receipt: String, call: fn(String) -> Step) {
        let fails = self.queue_fails();
        let Some(intake) = &mut self.intake else { return };
        let step = call(receipt.clone());
        match &step {
            Step::Delete(_) => intake.queue.allow_loss(&receipt),
            _ if fails => intake.queue.fails_to_hide(&receipt),
            _ => {}
        }
        let way = intake.rng.within(MILLISECOND, CALL_MAX);
        if !fails {
            self.schedule_after(way, SimEvent::Intake(step));
        }
    }

    fn send_visit_request(&mut self, server: u64, reader: u64, visit: String, asked: JobRequest) {
        let id = RequestId(self.next_request);
        self.next_request += 1;
        let request = Request::from(asked);
        if matches!(request, Request::Query { .. }) {
            self.reads.insert((server, id), self.checks.committed);
        }
        self.requests
            .insert((server, id), Requester::Announced { ask: id });
        if let Some(intake) = &mut self.intake {
            intake.asked.insert(id, (reader, visit));
        }
        let by = Caller {
            environment: "default".into(),
            actor: "queue".into(),
            from: String::new(),
        };
        let client_request = ClientRequest {
            is_tenant: false,
            id,
            by,
            trace: TraceId::default(),
            timeout: None,
            request,
        };
        self.inputs(server, vec![Input::Client(Box::new(client_request))]);
    }

    /// Passes the cluster's answer on to the reader that asked. If the answer only refers to a list of photos on the
    /// server's disk, this function reads that list and passes it on instead.
    pub(super) fn visit_answered(
        &mut self,
        server: u64,
        ask: RequestId,
        answer: Result<Answer, RequestError>,
    ) {
        let told = match answer {
            Ok(Answer::Applied { reply, .. }) => Ok(JobReply::Applied(reply)),
            Ok(answer) => {
                let &FetchPhotos { env, job, task, .. } = answer.output().expect("photos were read");
                // A server that reads a damaged record stops, so the reader gets no answer.
                let image = Some(self.host(server).disk.image()).filter(|image| !image.is_damaged());
                let list = image.and_then(|image| image.at_or_before(&photos_key(env, job, task)));
                let listed = list.and_then(|(key, value)| {
                    Some(JobReply::Listed {
                        first: kept_task(key)?,
                        photos: decode(value).ok()?,
                    })
                });
                listed.ok_or(RequestError::Unknown)
            }
            Err(refused) => Err(refused),
        };
        let told = Box::new(told);
        self.schedule_after(
            0,
            SimEvent::Intake(Step::Reply {
                server,
                ask,
                reply: told,
            }),
        );
    }

    /// Checks invariant J8 at the end of the run: each announced photo is in a job, and only once if the cluster
    /// remembers keys long enough.
    pub(super) fn check_announced(&mut self) {
        let remembers = self.faults.settings().key_for >= REMEMBERED;
        let wrong = self.intake.as_ref().map(|intake| intake.violations(remembers));
        for violation in wrong.into_iter().flatten() {
            self.checks.violated(violation);
        }
    }
}
