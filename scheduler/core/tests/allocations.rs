//! Counts the memory allocations for each photo on its way through a server: a single replica accepts an append, gives
//! the photos to a worker, and records the results.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

use rebound_core::codec::agent::{self, SentCache};
use rebound_core::codec::client;
use rebound_core::command::*;
use rebound_core::limits::{APPEND_PHOTOS_MAX, CREDIT_PER_SLOT, TICK};
use rebound_core::plan::{PlacementLimits, plan};
use rebound_core::records::table::decode;
use rebound_core::records::{Joined, Photos};
use rebound_core::records::{Row, RowsBuilder};
use rebound_core::replica::*;
use rebound_core::replica::{Config, Election, Recovered, Replica};
use rebound_core::replica::{Desired, DesiredRun};
use rebound_core::reply::Reply;
use rebound_core::state::Founder;
use rebound_core::state::State;
use rebound_core::types::*;
use rebound_proto::v1;

/// The system's allocator. It also counts each thread's allocations.
struct Counting;

thread_local! {
    static CALLS: Cell<u64> = const { Cell::new(0) };
}

fn count() {
    CALLS.with(|calls| calls.set(calls.get() + 1));
}

// SAFETY: each call is passed unchanged to the system's allocator; counting allocates nothing.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count();
        // SAFETY: the caller guarantees the same conditions.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        // SAFETY: the caller guarantees the same conditions.
        unsafe { System.dealloc(at, layout) }
    }

    unsafe fn realloc(&self, at: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count();
        // SAFETY: the caller guarantees the same conditions.
        unsafe { System.realloc(at, layout, size) }
    }
}

#[global_allocator]
static COUNTING: Counting = Counting;

/// Runs a function; returns its result and its number of allocations.
fn calls<T>(of: impl FnOnce() -> T) -> (T, u64) {
    let before = CALLS.get();
    let done = of();
    (done, CALLS.get() - before)
}

/// The most photos that one append may have.
const MANY: u64 = APPEND_PHOTOS_MAX as u64;
/// A small number of photos, to compare with.
const FEW: u64 = 20;

/// The maximum number of allocations per additional photo, when an append of `MANY` photos is compared with one of
/// `FEW`. Allocations that do not depend on the number of photos cancel out. What remains are buffers that double as
/// they fill: a few dozen allocations in total. One allocation per photo would make about 2 000.
const EACH_MAX: f64 = 0.05;

/// A single server whose disk completes every write at once.
struct SingleServer {
    replica: Replica,
    now: u64,
    asks: u64,
    /// Number of allocations in `Replica::handle`.
    calls: u64,
    replies: Vec<Answer>,
    runs: Vec<DesiredRun>,
    /// Kept records that the replica wrote.
    kept: Vec<(Vec<u8>, Vec<u8>)>,
}

impl SingleServer {
    fn new() -> SingleServer {
        let mut config = Config::new(
            ReplicaId(1),
            vec![Founder::named(ReplicaId(1))],
            ClusterId("lone".into()),
        );
        config.election = Election::Seeded(1);
        let disk = Recovered {
            hard_state: None,
            compacted: (0, 0),
            entries: Vec::new(),
            state: State::new(),
        };
        let replica = Replica::recover(config, disk, clocks(0)).expect("an empty disk is good");
        let mut server = SingleServer {
            replica,
            now: 0,
            asks: 0,
            calls: 0,
            replies: Vec::new(),
            runs: Vec::new(),
            kept: Vec::new(),
        };
        for _ in 0..1_000 {
            if !server.replica.state().members.is_empty() {
                return server;
            }
            server.now += TICK;
            server.settle(vec![Input::Tick]);
        }
        panic!("a server that is alone founds its cluster soon");
    }

    /// Passes inputs to the replica, and then those that they cause, until nothing is left to do.
    fn settle(&mut self, mut inputs: Vec<Input>) {
        loop {
            let now = clocks(self.now);
            let mut taken = std::mem::take(&mut inputs).into_iter();
            let (out, calls) = calls(|| self.replica.handle(now, &mut taken));
            self.calls += calls;
            if let Some(order) = out.persist {
                self.kept.extend(order.kept);
                inputs.extend((order.id.0 != 0).then_some(Input::Persisted(order.id)));
            }
            let planned = out.plan.map(|seen| plan(&PlacementLimits::default(), &seen));
            inputs.extend(planned.map(Input::Planned));
            let answers = out.replies.into_iter();
            self.replies
                .extend(answers.map(|(_, answer)| answer.expect("nothing is refused")));
            if let Some((_, desired)) = out.desired.into_iter().next_back() {
                self.runs = desired.runs;
            }
            if inputs.is_empty() && self.replica.wake_at().0 > self.now {
                return;
            }
        }
    }

    fn ask(&mut self, request: Request) -> Answer {
        self.asks += 1;
        let client_request = ClientRequest {
            is_tenant: false,
            id: RequestId(self.asks),
            by: Caller {
                environment: "default".into(),
                actor: "tester".into(),
                from: String::new(),
            },
            trace: TraceId::default(),
            timeout: None,
            request,
        };
        self.settle(vec![Input::Client(Box::new(client_request))]);
        self.replies.pop().expect("an answer")
    }
}

fn clocks(mono: u64) -> Now {
    let wall = Time(1_767_225_600 * SECOND + mono);
    let mono = Mono(mono);
    Now { mono, wall }
}

fn open() -> Request {
    Request::Open(Box::new(Open {
        name: "a visit".into(),
        spec: Spec {
            recogniser: "noop".into(),
            ..Spec::default()
        },
        photos: Default::default(),
        ..Open::default()
    }))
}

/// A worker's request to join, with just enough slots to be given `photos` photos at once.
fn join(photos: u64) -> Request {
    Request::Hello {
        join: Box::new(Join {
            name: "w".into(),
            nonce: 1,
            slots: photos as u32 / CREDIT_PER_SLOT,
            resources: Resources::default(),
            pool: Pool::default(),
            recognisers: vec![Recogniser {
                name: "noop".into(),
                digest: Vec::new(),
                concurrency: 0,
                resources: Default::default(),
                inputs: None,
            }],
            version: String::new(),
            up: 0,
            platform: None,
        }),
        session: None,
    }
}

/// The desired set that the worker receives, encoded for its stream.
fn told(server: &SingleServer) -> v1::Desired {
    let desired = Desired {
        term: 1,
        generation: 1,
        runs: server.runs.clone(),
        specs: Default::default(),
        drain: false,
    };
    let (_, list) = &server.kept[0];
    let uris = |run: &DesiredRun| {
        let photos: Photos = decode(list).expect("photos are the first record that an append keeps");
        let mut uris = Joined::default();
        uris.add(photos.slice(run.first, run.last - run.first + 1));
        uris
    };
    agent::desired(
        &ClusterId("lone".into()),
        &desired,
        uris,
        &mut SentCache::default(),
    )
}

/// Results of all photos, in two messages with half of them each.
fn reports(runs: &[DesiredRun], photos: u64) -> [Vec<TaskResults>; 2] {
    let of_half = |from: u64, to: u64| {
        let mut reports = Vec::new();
        for run in runs {
            let (first, end) = (run.first.max(from), (run.last + 1).min(to));
            let mut builder = RowsBuilder::default();
            for task in first..end {
                builder.push(Row {
                    started: Time(task),
                    ended: Time(task + 5),
                    output: b"{\"products\":[]}",
                });
            }
            reports.extend((first < end).then(|| TaskResults {
                job: run.job,
                first,
                fence: run.fence,
                cause: None,
                rows: builder.finish(),
                logs: Vec::new(),
                is_excused: false,
                steps: Vec::new(),
                version: None,
            }));
        }
        reports
    };
    [of_half(0, photos / 2), of_half(photos / 2, photos)]
}

/// Allocations for the photos of one append, by phase.
#[derive(Debug)]
struct Costs {
    /// Allocations to decode the photos from the request.
    packed: u64,
    /// Allocations in `handle` until the append is applied and all photos are given to a worker.
    given: u64,
    /// Allocations to encode the worker's desired set.
    told: u64,
    /// Allocations in `handle` until the results are recorded.
    recorded: u64,
}

fn costs(photos: u64) -> Costs {
    let mut server = SingleServer::new();
    let Answer::Welcome { worker, .. } = server.ask(join(photos)) else {
        panic!("not welcome")
    };
    let Answer::Applied {
        reply: Reply::Opened { job, .. },
        ..
    } = server.ask(open())
    else {
        panic!("not opened")
    };
    let uri = |photo| format!("file:///shelf/{photo:0>60}.jpg");
    let wire: Vec<_> = (0..photos)
        .map(|photo| v1::Photo {
            uri: uri(photo),
            row: String::new(),
        })
        .collect();
    let (list, packed) = calls(|| client::photos(&wire));

    server.kept.clear();
    let before = server.calls;
    let photos_of = |server: &SingleServer| {
        server
            .runs
            .iter()
            .map(|run| run.last - run.first + 1)
            .sum::<u64>()
    };
    server.ask(Request::Append {
        job,
        offset: 0,
        photos: list,
    });
    let given = server.calls - before;
    assert_eq!(photos_of(&server), photos, "{:?}", server.runs);

    let (desired, told) = calls(|| told(&server));
    let uris: Vec<String> = desired
        .runs
        .into_iter()
        .filter_map(|run| Some(run.photos?.uris))
        .collect();
    assert_eq!(uris.concat(), (0..photos).map(uri).collect::<String>());

    let before = server.calls;
    for reports in reports(&server.runs.clone(), photos) {
        let message = WorkerMessage::Results {
            results: reports,
            running: 0,
            spooled: 0,
        };
        server.settle(vec![Input::Worker { worker, message }]);
    }
    let recorded = server.calls - before;
    let (_, record) = server.replica.state().jobs.get(job).expect("just opened");
    assert_eq!(record.succeeded, photos);
    Costs {
        packed,
        given,
        told,
        recorded,
    }
}

#[test]
fn no_photo_costs_an_allocation_of_its_own() {
    let (many, few) = (costs(MANY), costs(FEW));
    println!("{MANY} photos: {many:?}; {FEW}: {few:?}");
    assert_eq!((many.packed, few.packed), (1, 1), "the list is one piece");
    let stages = [
        ("given", many.given, few.given),
        ("told", many.told, few.told),
        ("recorded", many.recorded, few.recorded),
    ];
    for (stage, many, few) in stages {
        let each = many.saturating_sub(few) as f64 / (MANY - FEW) as f64;
        assert!(each <= EACH_MAX, "until they are {stage}: {each} for each photo");
    }
}
