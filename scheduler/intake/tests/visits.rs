//! Messages about visits arrive in any order, some of them twice, while readers crash and are replaced. Yet each photo
//! ends up in exactly one job, once. The real state machine of the cluster answers the requests.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rebound_core::command::{Command, Deadline, Entry, Spec};
use rebound_core::records::Photos;
use rebound_core::records::table::decode;
use rebound_core::records::{is_photo_list, photos_key};
use rebound_core::replica::Request;
use rebound_core::reply::{Reply, RequestError};
use rebound_core::state::Setting;
use rebound_core::state::State;
use rebound_core::state::visits::Closing;
use rebound_core::state::{Job, Phase};
use rebound_core::types::{Caller, EnvId, JobId, SECOND, Time, TraceId};
use rebound_core::version::VISITS;
use rebound_intake::batcher::{Batcher, JobReply, JobRequest, Rules, Ticket};
use rebound_intake::notice::{Notice, Photo};

const SEEDS: u64 = 200;
/// How long a received message stays hidden, in µs.
const HIDDEN: u64 = 60 * SECOND;

fn rules() -> Rules {
    Rules {
        idle: 20 * SECOND,
        priority: 50,
        inherit: Default::default(),
        deadline: Deadline::In(60 * SECOND),
        spec: Spec {
            recogniser: "noop".into(),
            ..Spec::default()
        },
        names: Default::default(),
    }
}

struct Cluster {
    state: State,
    now: Time,
    lists: BTreeMap<Vec<u8>, Photos>,
}

impl Cluster {
    fn apply(&mut self, command: Command) -> Result<Reply, RequestError> {
        let entry = Entry {
            version: self.state.version(),
            at: self.now,
            by: Caller {
                environment: "default".into(),
                actor: "intake".into(),
                from: String::new(),
            },
            trace: TraceId::default(),
            command,
        };
        let applied = self.state.apply(self.state.applied() + 1, 1, Some(&entry));
        self.state.take_changes();
        for (key, value) in applied.kept.into_iter().filter(|(key, _)| is_photo_list(key)) {
            self.lists.insert(key, decode(&value).expect("a list"));
        }
        applied.reply.map_err(RequestError::Rejected)
    }

    fn answer(&mut self, request: JobRequest) -> Result<JobReply, RequestError> {
        let applied = |reply: Result<Reply, RequestError>| reply.map(JobReply::Applied);
        match request {
            JobRequest::Open(open) => applied(self.apply(Command::Open(open))),
            JobRequest::Append { job, offset, photos } => {
                applied(self.apply(Command::Append { job, offset, photos }))
            }
            JobRequest::Close { job, total, partial } => {
                applied(self.apply(Command::Close { job, total, partial }))
            }
            JobRequest::List { job, task } => {
                let up_to = photos_key(EnvId(1), job, task);
                let (key, photos) = self.lists.range(..=up_to).next_back().expect("a list");
                let first = rebound_core::records::kept_task(key).expect("a list's key");
                Ok(JobReply::Listed {
                    first,
                    photos: photos.clone(),
                })
            }
        }
    }

    /// URIs of all photos in all jobs.
    fn photos(&self) -> Vec<String> {
        self.lists
            .values()
            .flat_map(|photos| photos.iter().map(str::to_owned))
            .collect()
    }
}

struct Message {
    notices: Vec<Notice>,
    shown_at: u64,
    is_deleted: bool,
}

fn photo(visit: u64, at: u64) -> Notice {
    Notice::Photo(Photo {
        visit: format!("shelf/{visit}"),
        uri: format!("s3://shelf/{visit}/{at}.jpg?etag={at}"),
    })
}

/// Messages about visits of up to a dozen photos. Some photos share a message, some are announced twice, and some
/// visits have a "complete" notice, which may come first.
fn messages(rng: &mut StdRng) -> Vec<Message> {
    let mut all = Vec::new();
    for visit in 0..rng.random_range(1..30) {
        let photos = rng.random_range(1..=12);
        let mut notices: Vec<Notice> = (0..photos).map(|at| photo(visit, at)).collect();
        if rng.random_bool(0.5) {
            notices.push(Notice::Whole {
                visit: format!("shelf/{visit}"),
                photos: rng.random_bool(0.8).then_some(photos),
            });
        }
        while !notices.is_empty() {
            let some = notices.split_off(notices.len() - rng.random_range(1..=notices.len().min(3)));
            all.push(some.clone());
            if rng.random_bool(0.05) {
                all.push(some);
            }
        }
    }
    all.shuffle(rng);
    let message = |(at, notices)| Message {
        notices,
        shown_at: at as u64 * SECOND / 4,
        is_deleted: false,
    };
    all.into_iter().enumerate().map(message).collect()
}

struct World {
    rng: StdRng,
    cluster: Cluster,
    queue: Vec<Message>,
    gather: Batcher,
    /// For each ticket of this reader, the position of its message in `queue`.
    taken: BTreeMap<Ticket, usize>,
    tickets: Ticket,
    /// Requests of this reader that have no answer yet.
    asked: Vec<(String, JobRequest)>,
    /// Requests that are still on their way, though their reader has crashed or no longer waits for an answer. The
    /// cluster may still carry them out.
    left: Vec<JobRequest>,
    died: bool,
}

impl World {
    fn new(seed: u64) -> World {
        let mut rng = StdRng::seed_from_u64(seed);
        let queue = messages(&mut rng);
        let mut cluster = Cluster {
            state: State::new(),
            now: Time(1_000_000 * SECOND),
            lists: BTreeMap::new(),
        };
        if rng.random_bool(0.2) {
            let max = rng.random_range(1..5);
            let small = Command::Settings(vec![(Setting::TasksPerJobMax, max)]);
            cluster.apply(small).expect("it is allowed");
        }
        World {
            rng,
            cluster,
            queue,
            gather: Batcher::new(rules()),
            taken: BTreeMap::new(),
            tickets: 0,
            asked: Vec::new(),
            left: Vec::new(),
            died: false,
        }
    }

    fn step(&mut self) {
        self.cluster.now.0 += self.rng.random_range(0..SECOND);
        match self.rng.random_range(0..100) {
            0..40 => self.deliver(),
            40..90 => self.answer(),
            90..95 if !self.left.is_empty() => {
                let at = self.rng.random_range(0..self.left.len());
                let ask = self.left.swap_remove(at);
                let _ = self.cluster.answer(ask);
            }
            99 => {
                // The leader crashes, and its successor reads the queue.
                self.died = true;
                self.left.extend(self.asked.drain(..).map(|(_, ask)| ask));
                (self.gather, self.taken) = (Batcher::new(rules()), BTreeMap::new());
            }
            _ => {}
        }
        let (asks, done) = self.gather.next(self.cluster.now.0);
        self.asked.extend(asks);
        for ticket in done {
            let message = self.taken.remove(&ticket).expect("a message is done once");
            self.deletes(message);
        }
    }

    fn deliver(&mut self) {
        let now = self.cluster.now.0;
        // The reader keeps extending the visibility timeout of its messages, but SQS sometimes delivers one again
        // anyway.
        for at in self.taken.values() {
            self.queue[*at].shown_at = now + HIDDEN;
        }
        let shown = |message: &Message| !message.is_deleted && message.shown_at <= now;
        let again = self.rng.random_bool(0.05);
        let some = self
            .queue
            .iter()
            .position(|message| shown(message) || again && !message.is_deleted);
        if let Some(at) = some {
            self.tickets += 1;
            self.taken.insert(self.tickets, at);
            self.gather
                .ingest(now, self.tickets, self.queue[at].notices.clone());
        }
    }

    fn answer(&mut self) {
        if self.asked.is_empty() {
            return;
        }
        let at = self.rng.random_range(0..self.asked.len());
        let (visit, ask) = self.asked.swap_remove(at);
        let told = match self.rng.random_range(0..20) {
            // The answer is lost; the request may still be carried out later, or already was.
            0 => {
                self.left.push(ask);
                Err(RequestError::Unknown)
            }
            1 => {
                let _ = self.cluster.answer(ask);
                Err(RequestError::Unknown)
            }
            2 => Err(RequestError::Overloaded {
                what: "much",
                retry_after: Duration::from_secs(1),
            }),
            _ => self.cluster.answer(ask),
        };
        self.gather.on_reply(self.cluster.now.0, &visit, told);
    }

    fn deletes(&mut self, at: usize) {
        let inside: BTreeSet<String> = self.cluster.photos().into_iter().collect();
        for notice in &self.queue[at].notices {
            if let Notice::Photo(photo) = notice {
                assert!(inside.contains(&photo.uri), "{} is in no job", photo.uri);
            }
        }
        self.queue[at].is_deleted = true;
    }

    fn is_over(&self) -> bool {
        self.queue.iter().all(|message| message.is_deleted)
            && self.asked.is_empty()
            && self.gather.wake_at().is_none()
    }
}

#[test]
fn each_photo_is_in_one_job_once_whatever_queue_and_leaders_do() {
    let mut supplements = 0;
    for seed in 0..SEEDS {
        let mut world = World::new(seed);
        let mut steps = 0;
        while !world.is_over() {
            world.step();
            steps += 1;
            assert!(steps < 1_000_000, "seed {seed}: it never ends");
        }
        let announced: BTreeSet<&String> = world
            .queue
            .iter()
            .flat_map(|message| &message.notices)
            .filter_map(|notice| match notice {
                Notice::Photo(photo) => Some(&photo.uri),
                Notice::Whole { .. } => None,
            })
            .collect();
        let mut inside = world.cluster.photos();
        inside.sort_unstable();
        assert!(inside.iter().eq(announced), "seed {seed}: {inside:?}");

        // A request of a crashed leader may have opened a job that no reader knows; the cluster eventually closes it by
        // itself.
        let cluster = &mut world.cluster;
        let jobs: Vec<_> = cluster.state.jobs.before(EnvId(1), JobId(u64::MAX)).collect();
        let is_left = |job: &Job| job.phase == Phase::Open && (job.tasks > 0 || !world.died);
        assert!(!jobs.iter().any(|(_, job)| is_left(job)), "seed {seed}: {jobs:?}");
        supplements += jobs.len();
    }
    println!("{supplements} jobs");
}

#[test]
fn a_request_is_one_that_clients_can_make() {
    let mut batcher = Batcher::new(rules());
    let visit = format!("shelf/{}", "ü".repeat(200));
    batcher.ingest(0, 1, vec![Notice::Whole { visit, photos: None }]);
    let (asks, _) = batcher.next(0);
    let Some((_, JobRequest::Open(open))) = asks.into_iter().next() else {
        panic!("it opens a job")
    };
    rebound_core::validate::open(&open, Time(1), false).expect("it keeps to the rules");
    assert!(Request::Open(open).bytes() > 0);
}

#[test]
fn words_that_come_long_before_their_photos_leave_room_for_photos() {
    let mut batcher = Batcher::new(rules());
    let all = 10_000;
    for number in 0..all {
        let (visit, photos) = (format!("shelf/{number}"), Some(2));
        batcher.ingest(0, number, vec![Notice::Whole { visit, photos }]);
    }
    let (asks, gone) = batcher.next(0);
    assert!((5_000..all as usize).contains(&gone.len()), "{}", gone.len());
    assert_eq!(
        asks.len() + gone.len(),
        all as usize,
        "the others' jobs are opened"
    );
}

/// Gives a reader these messages about visit 1, with a long silence after each. Returns how the visit has closed then.
fn closings_after(messages: Vec<Vec<Notice>>) -> Vec<Closing> {
    let mut cluster = Cluster {
        state: State::new(),
        now: Time(1_000_000 * SECOND),
        lists: BTreeMap::new(),
    };
    cluster
        .apply(Command::FinalizeUpgrade { to: VISITS })
        .expect("a known version");
    let names = "{visit}".parse().expect("a pattern");
    let mut batcher = Batcher::new(Rules { names, ..rules() });
    let mut closings = Vec::new();
    for (ticket, notices) in (0..).zip(messages) {
        batcher.ingest(cluster.now.0, ticket, notices);
        while let Some(at) = batcher.wake_at() {
            cluster.now.0 = cluster.now.0.max(at);
            for (visit, request) in batcher.next(cluster.now.0).0 {
                let reply = cluster.answer(request).expect("it is taken");
                batcher.on_reply(cluster.now.0, &visit, Ok(reply));
            }
        }
        let env = cluster.state.environments.find("default").expect("it has a job");
        closings.push(cluster.state.visit(env, "1").expect("a visit").closing);
    }
    closings
}

#[test]
fn a_visit_with_fewer_photos_than_its_marker_says_is_partial_until_they_come() {
    let (partial, complete) = (Closing::JobTimedOut, Closing::WithJobs);
    let marker = || Notice::Whole {
        visit: "shelf/1".into(),
        photos: Some(3),
    };
    let late = vec![vec![marker(), photo(1, 0)], vec![photo(1, 1)], vec![photo(1, 2)]];
    assert_eq!(closings_after(late), [partial, partial, complete]);
    let marker_last = vec![vec![photo(1, 0)], vec![marker()]];
    assert_eq!(closings_after(marker_last), [complete, partial]);
}
