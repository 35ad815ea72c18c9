//! What audiences see, and what the history keeps.

use std::io;

use rebound_api::map::Series;
use rebound_core::query::{Moment, Overview, Share};
use rebound_core::state::{Doubt, Fault, Part, State};
use rebound_core::types::SpecId;
use rebound_tls::Role;

use super::*;
use crate::backend::SampleLog;
use crate::context::tests::{ada, naming};

/// A multiple of every step of the history, in seconds.
const START: u64 = 1_800_000_000;

#[derive(Clone, Default)]
struct Log(Arc<Mutex<BTreeMap<Time, Vec<u8>>>>, usize);

impl SampleLog for Log {
    fn append(&mut self, at: Time, sample: &[u8]) -> io::Result<()> {
        let mut all = self.0.lock().unwrap();
        all.insert(at, sample.to_vec());
        if all.len() > self.1 {
            all.pop_first();
        }
        Ok(())
    }

    fn times(&self) -> Vec<Time> {
        self.0.lock().unwrap().keys().copied().collect()
    }

    fn read(&self, at: Time) -> io::Result<Vec<u8>> {
        Ok(self.0.lock().unwrap()[&at].clone())
    }
}

#[derive(Default)]
struct Disk(Mutex<BTreeMap<&'static str, Log>>);

impl MapBackend for Disk {
    fn out_of_reach(&self) -> BTreeMap<ReplicaId, String> {
        BTreeMap::new()
    }

    fn verdict(&self, _: ReplicaId) -> Option<v1::ClusterVerdict> {
        None
    }

    fn open(&self, name: &'static str, keep: usize) -> Box<dyn SampleLog> {
        let mut logs = self.0.lock().unwrap();
        Box::new(logs.entry(name).or_insert(Log(Arc::default(), keep)).clone())
    }
}

fn time_of(second: u64) -> Time {
    Time((START + second) * SECOND)
}

/// A sample in which `north` has 3 photos that wait, and `south` has `south`.
fn sample(second: u64, clock_rate: u64, south: u64) -> Sample {
    let share = |waiting| {
        let mut share = Share::default();
        share.usage.waiting = waiting;
        share
    };
    let mut control = State::new().control.get();
    let doubt = Doubt {
        fault: Fault::Refused,
        words: "UnauthorizedOperation: no".into(),
        tries: 2,
        since: Time(0),
        at: Time(0),
        counts_from: Time(0),
        retry: Time(60_000_000),
        template: 0,
        spec: SpecId::default(),
    };
    control.doubts.0.insert(Part::Graviton, doubt);
    let moment = Moment {
        now: time_of(second),
        clock_rate,
        overview: Overview {
            total: share(3 + south),
            environments: [("north".to_owned(), share(3)), ("south".to_owned(), share(south))].into(),
        },
        control,
        totals: BTreeMap::new(),
        reps_waiting: BTreeMap::new(),
        members: Vec::new(),
        pools: BTreeMap::new(),
    };
    let viewpoint = Viewpoint {
        own: ReplicaId(1),
        leader: Some(ReplicaId(2)),
        verdict: Some(v1::ClusterVerdict {
            level: 1,
            reasons: vec![format!("late photos: {south}")],
        }),
        out_of_reach: BTreeMap::new(),
        age: None,
        previous: None,
        today: None,
    };
    Sample::new(&moment, &viewpoint, vec![Decision::default()]).0
}

fn draw(history: &History, audience: Option<&str>, to: u64, points: u32) -> Series {
    let (newest, audience) = (history.at(time_of(to)).unwrap(), audience.map(str::to_owned));
    series::draw(history, &newest, &audience, time_of(0)..=time_of(to), points)
}

#[test]
fn only_admins_choose_their_audience() {
    let of = |role, named| audience(&naming(&ada(role), None), named).map_err(|error| error.code);
    assert_eq!(of(Role::Admin, ""), Ok(None));
    assert_eq!(of(Role::Admin, "south"), Ok(Some("south".to_owned())));
    assert_eq!(of(Role::Operator, ""), Ok(Some("north".to_owned())));
    assert_eq!(of(Role::Operator, "south"), Err(ErrorCode::PermissionDenied));
}

#[test]
fn only_the_clusters_frame_has_the_verdict_and_the_avoided_parts() {
    let sample = sample(1, 1, 5);
    let cluster = sample.frame(&None);
    let verdict = cluster.verdict.unwrap();
    assert_eq!(verdict.state, "WARNING");
    assert_eq!(verdict.reasons, ["late photos: 5"]);
    assert!(cluster.avoided[0].why.contains("UnauthorizedOperation"));
    assert_eq!(cluster.avoided[0].retry_at, time(60 * SECOND));
    let north = sample.frame(&Some("north".to_owned()));
    assert_eq!((north.verdict, north.avoided), (None, Vec::new()));
}

#[test]
fn a_tenants_frame_does_not_depend_on_other_tenants() {
    let north = Some("north".to_owned());
    let frame = sample(1, 1, 500).frame(&north);
    assert_eq!(frame, sample(1, 1, 0).frame(&north));
    assert_eq!((frame.load.waiting, frame.decisions.len()), (3, 0));
}

#[test]
fn a_peak_of_one_second_outlasts_the_seconds() {
    let history = History::open(&Disk::default());
    for second in 1..=4_000 {
        let south = if second == 65 { 900 } else { 0 };
        history.record(&sample(second, 1, south)).unwrap();
    }
    assert_eq!(history.at(time_of(62)).unwrap().cluster.load.waiting, 903);
    assert_eq!(history.at(time_of(3_990)).unwrap().since, time_of(3_989));
    let peak = |audience| draw(&history, audience, 4_000, 20).waiting.into_iter().max();
    assert_eq!(
        (peak(None), peak(Some("north"))),
        (Some(Some(903)), Some(Some(3)))
    );
}

#[test]
fn a_restart_leaves_a_gap_and_loses_no_peak() {
    let disk = Disk::default();
    let history = History::open(&disk);
    (1..=15).for_each(|second| history.record(&sample(second, 1, second)).unwrap());
    let history = History::open(&disk);
    (41..=61).for_each(|second| history.record(&sample(second, 1, 0)).unwrap());
    assert_eq!(history.at(time_of(30)), None);
    let waiting = draw(&history, None, 60, 6).waiting;
    assert_eq!(waiting[..5], [Some(13), Some(18), None, None, Some(3)]);
    assert_eq!(disk.open("1m", 0).times(), [time_of(15), time_of(59)]);
}

#[test]
fn a_day_that_is_played_in_minutes_has_no_gaps() {
    let history = History::open(&Disk::default());
    (1..=288).for_each(|tick| history.record(&sample(tick * 300, 300, 0)).unwrap());
    let series = draw(&history, None, 86_400, 1_000);
    assert!(series.waiting.len() > 900 && series.waiting.iter().all(|one| *one == Some(3)));
}
