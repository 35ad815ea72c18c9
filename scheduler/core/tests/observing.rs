//! Tests of a leader and the cloud. In observing mode, the policy only reports what it would do. Failed launches are
//! explained. Machines are ended if they never joined, or if no log entry mentions their launch.

use std::collections::BTreeMap;
use std::sync::Arc;

use rebound_core::cloud::{CloudCall, CloudOutcome, Found, Met, Newly, News};
use rebound_core::codec::fleet::status;
use rebound_core::command::{Command, Deadline, Open, Spec};
use rebound_core::limits::RECLAIM_LATE;
use rebound_core::plan::{MarketView as Prices, Quote, Speed};
use rebound_core::policy::{BuyingPolicy, Mode};
use rebound_core::query::{FleetView, GetFleet};
use rebound_core::records::Photos;
use rebound_core::replica::{Answer, Input, Request};
use rebound_core::state::Lack;
use rebound_core::state::Started;
use rebound_core::state::What;
use rebound_core::types::*;

use crate::stage::{EPOCH, Stage};

const ZONE: &str = "use1-az1";
const TYPE: &str = "c5.xlarge";
/// A machine that has not joined after this time, in µs, is considered failed.
const JOIN_WITHIN: u64 = 20 * SECOND;

fn prices() -> Prices {
    let pool = Pool {
        region: "us-east-1".into(),
        zone_id: ZONE.into(),
        instance_type: TYPE.into(),
        market: Market::Spot,
    };
    let quote = Quote {
        price: MicroUsd(40_000),
        on_demand: MicroUsd(200_000),
        vcpus: 4,
        ..Quote::default()
    };
    let speed = Speed {
        slots: 4,
        us_per_photo: SECOND,
        machine: MicroUsd(40_000),
        ..Speed::default()
    };
    Prices {
        heard: Time(EPOCH),
        pools: BTreeMap::from([(pool.clone(), quote)]),
        speeds: BTreeMap::from([("shelf".to_owned(), BTreeMap::from([(pool, speed)]))]),
        ..Prices::default()
    }
}

/// A single server that knows the price of one spot pool.
struct Shop {
    stage: Stage,
    server: u64,
}

impl Shop {
    fn new() -> Shop {
        let mut stage = Stage::new(1, |_| {});
        assert!(stage.elect());
        let server = stage.leader().expect("it is alone");
        stage.inbox(server).push(Input::Market(Arc::new(prices())));
        Shop { stage, server }
    }

    fn ask(&mut self, request: Request) -> Answer {
        let ask = self.stage.ask(self.server, "", "default", 0, request);
        self.stage.settle();
        self.stage.take_lines();
        let answer = self.stage.answers.remove(&ask).expect("an answer");
        answer.expect("it is taken")
    }

    fn steer(&mut self, mode: Mode) {
        self.steer_by(BuyingPolicy {
            mode,
            ..BuyingPolicy::default()
        });
    }

    fn steer_by(&mut self, mut scaling: BuyingPolicy) {
        scaling.brakes.join_within = JOIN_WITHIN;
        let scaling = Box::new(scaling);
        self.ask(Request::command(Command::Steer { scaling, check: None }).expect("a client's command"));
    }

    fn submit(&mut self, photos: u64) {
        let spec = Spec {
            recogniser: "shelf".into(),
            ..Spec::default()
        };
        self.ask(Request::Open(Box::new(Open {
            priority: 50,
            deadline: Deadline::In(600 * SECOND),
            spec,
            photos: (0..photos)
                .map(|at| format!("file:///{at}.jpg"))
                .collect::<Photos>(),
            close: true,
            ..Open::default()
        })));
    }

    /// Lets seconds pass. Requests for lists of machines are answered with "try again". Returns the other calls to the
    /// cloud, and the number of lists that were requested.
    fn pass(&mut self, seconds: u64) -> (Vec<(CallId, CloudCall)>, usize) {
        let (mut changes, mut lists) = (Vec::new(), 0);
        for _ in 0..seconds {
            self.stage.advance(SECOND);
            for (call, what) in std::mem::take(&mut self.stage.calls) {
                if what.changes() {
                    changes.push((call, what));
                    continue;
                }
                lists += 1;
                let outcome = CloudOutcome::Retry { after: SECOND };
                self.answer(call, outcome);
            }
        }
        (changes, lists)
    }

    fn answer(&mut self, call: CallId, outcome: CloudOutcome) {
        self.stage
            .inbox(self.server)
            .push(Input::CloudDone { call, outcome });
    }

    fn fleet(&mut self) -> FleetView {
        self.ask(Request::read(GetFleet))
            .into_output::<GetFleet>()
            .unwrap()
    }
}

#[test]
fn nothing_is_called_but_lists_while_the_policy_observes_and_what_it_would_do_is_told() {
    let mut shop = Shop::new();
    shop.steer(Mode::Act);
    shop.submit(1_000);
    let (mut called, _) = shop.pass(2);
    let (call, CloudCall::Launch { wanted, .. }) = called.remove(0) else {
        panic!("{called:?}");
    };
    assert_eq!(wanted.choices[0].instance_type, TYPE);
    // One machine starts, but its agent never joins.
    let machine = InstanceId("i-0001".into());
    let started = vec![Started {
        id: machine.clone(),
        zone_id: ZONE.into(),
        instance_type: TYPE.into(),
    }];
    let lacked = Vec::new();
    shop.answer(call, CloudOutcome::Launched { started, lacked });
    shop.stage.settle();
    assert_eq!(shop.fleet().machines.len(), 1);
    assert!(shop.fleet().would.is_none(), "it acts");

    shop.steer(Mode::Observe);
    shop.stage.calls.clear();
    (0..10).for_each(|_| shop.submit(2_000));
    let (called, lists) = shop.pass(6 * JOIN_WITHIN / SECOND);
    assert!(called.is_empty(), "{called:?}");
    assert!(lists > 1, "it goes on looking");
    let view = shop.fleet();
    assert_eq!(
        view.machines[0].1.ending, None,
        "nothing is decided that is not done"
    );
    let would = view.would.expect("it observes");
    // Usually the policy buys only a few machines with a new image until one of them has joined. In observing mode no
    // machine ever joins, so this limit is ignored, and the policy plans all machines that it needs.
    let launches =
        |what: &What| matches!(what, What::Launched { count: 5.., because, .. } if because.photos > 0);
    assert!(
        would
            .last
            .iter()
            .any(|one| launches(&one.what) && one.an_hour > 0)
    );
    assert!(would.looks > 1 && would.asked.machines > 0, "{would:?}");

    shop.steer(Mode::Act);
    let (called, _) = shop.pass(3);
    let ends = |call: &CloudCall| matches!(call, CloudCall::Terminate { machines, .. } if *machines == [machine.clone()]);
    assert!(called.iter().any(|(_, call)| ends(call)), "{called:?}");
    assert!(
        called
            .iter()
            .any(|(_, call)| matches!(call, CloudCall::Launch { .. })),
        "{called:?}"
    );
}

#[test]
fn what_stands_in_the_way_of_a_launch_is_shown_with_it() {
    let mut shop = Shop::new();
    shop.steer(Mode::Act);
    shop.submit(1_000);
    let mut met = Vec::new();
    for outcome in [
        CloudOutcome::Retry { after: SECOND },
        CloudOutcome::Retry { after: 0 },
        CloudOutcome::Unknown,
    ] {
        let call = launch_call(&mut shop);
        shop.answer(call, outcome);
        shop.stage.settle();
        let view = shop.fleet();
        let tried = view.hindrances[&view.launches[0].0].tried;
        met.push(tried.expect("a call came to nothing"));
    }
    assert_eq!(met, [(1, Met::Throttled), (2, Met::PutOff), (3, Met::Silence)]);

    let call = launch_call(&mut shop);
    let lacked = vec![(ZONE.to_owned(), TYPE.to_owned(), Lack::Quota)];
    let started = Vec::new();
    shop.answer(call, CloudOutcome::Launched { started, lacked });
    shop.stage.settle();
    let view = shop.fleet();
    let lacked = &view.hindrances[&view.launches[0].0].lacked;
    assert!(
        matches!(&lacked[..], [(pool, Lack::Quota)] if pool.zone_id == ZONE),
        "{lacked:?}"
    );
}

#[test]
fn what_the_cloud_refuses_is_not_asked_for_again_at_once() {
    let mut shop = Shop::new();
    shop.steer(Mode::Act);
    shop.submit(1_000);
    let call = launch_call(&mut shop);
    let why = "UnauthorizedOperation".to_owned();
    shop.answer(call, CloudOutcome::Refused { why });
    shop.stage.settle();
    let view = shop.fleet();
    let lacked = &view.hindrances[&view.launches[0].0].lacked;
    assert!(matches!(&lacked[..], [(_, Lack::Refused)]), "{lacked:?}");
    let (called, _) = shop.pass(10);
    assert!(called.is_empty(), "{called:?}");
}

#[test]
fn a_cap_that_makes_photos_late_is_shown_with_what_it_leaves_out() {
    let mut shop = Shop::new();
    (0..25).for_each(|_| shop.submit(2_000));
    assert!(status(&shop.fleet()).lifted.is_none(), "there is no policy");
    let mut scaling = BuyingPolicy {
        mode: Mode::Act,
        ..BuyingPolicy::default()
    };
    (scaling.caps.instances, scaling.brakes.canary) = (50, u32::MAX);
    // Ten machines have 40 vCPUs, so the cap on vCPUs is reached before the cap of 50 machines.
    scaling.caps.vcpus = 40;
    shop.steer_by(scaling);
    shop.pass(2);
    let told = status(&shop.fleet());
    let lifted = told.lifted.expect("most photos will be late");
    assert_eq!(lifted.cap, "caps.vcpus");
    assert!(lifted.photos > 40_000 && lifted.instances > 90, "{lifted:?}");
    let bought: u32 = told.launches.iter().map(|one| one.count).sum();
    assert_eq!(bought, 10);
    let why = told.launches[0].because.clone().expect("a reason");
    assert_eq!(
        (why.capped.as_str(), why.left_out),
        ("caps.vcpus", why.machines - bought)
    );
    assert_eq!(why.left_out_micro_usd, 40_000 * u64::from(why.left_out));
}

/// The next call to the cloud for a launch, once it is due.
fn launch_call(shop: &mut Shop) -> CallId {
    let is_launch = |(_, call): &(CallId, CloudCall)| matches!(call, CloudCall::Launch { .. });
    let next = (0..60).find_map(|_| shop.pass(1).0.into_iter().find(is_launch));
    next.expect("it is called again").0
}

#[test]
fn what_the_cloud_says_of_a_machine_counts_once_whoever_says_it() {
    let mut shop = Shop::new();
    shop.steer(Mode::Act);
    shop.submit(1_000);
    let call = launch_call(&mut shop);
    let machine = InstanceId("i-0001".into());
    let started = vec![Started {
        id: machine.clone(),
        zone_id: ZONE.into(),
        instance_type: TYPE.into(),
    }];
    let lacked = Vec::new();
    shop.answer(call, CloudOutcome::Launched { started, lacked });
    shop.stage.settle();
    let mut say = |machine: &str, what| {
        let news = News {
            region: "us-east-1".into(),
            machine: InstanceId(machine.into()),
            what,
        };
        shop.stage.inbox(shop.server).push(Input::News(news));
        shop.stage.settle();
        let machines = shop.fleet().machines;
        machines.first().and_then(|(_, one)| one.notice)
    };
    let at = Time(EPOCH + 200 * SECOND);
    assert_eq!(say("i-others", Newly::TakenBack(at)), None);
    assert_eq!(say("i-0001", Newly::Changed), None);
    assert_eq!(say("i-0001", Newly::TakenBack(at)), Some(at));
    let later = Time(at.0 + SECOND);
    assert_eq!(say("i-0001", Newly::TakenBack(later)), Some(at), "it is known");
}

#[test]
fn machines_of_entries_that_will_never_come_are_ended_when_they_have_been_there_for_long() {
    let mut shop = Shop::new();
    shop.steer(Mode::Act);
    // The cluster was restored from a backup that is older than this machine.
    let id = InstanceId("i-later".to_owned());
    let found = Found {
        started: Started {
            id: id.clone(),
            zone_id: ZONE.into(),
            instance_type: TYPE.into(),
        },
        pool: Pool {
            region: "us-east-1".into(),
            zone_id: ZONE.into(),
            instance_type: TYPE.into(),
            market: Market::Spot,
        },
        launch: LaunchId(1 << 40),
        running: Some(Time(EPOCH)),
        stopped: None,
        ended: None,
    };
    let mut ended_within = |seconds| {
        let mut ended = Vec::new();
        for _ in 0..seconds {
            shop.stage
                .inbox(shop.server)
                .push(Input::Look("us-east-1".into()));
            shop.stage.advance(SECOND);
            for (call, what) in std::mem::take(&mut shop.stage.calls) {
                let outcome = match what {
                    CloudCall::Terminate { machines, .. } => {
                        ended.extend(machines);
                        CloudOutcome::Terminating
                    }
                    _ => CloudOutcome::Listed(vec![found.clone()]),
                };
                shop.answer(call, outcome);
            }
        }
        ended
    };
    assert_eq!(ended_within(200), [], "another leader's entry may be on its way");
    assert_eq!(ended_within(200).first(), Some(&id));
}

#[test]
fn a_machine_that_never_joined_is_left_to_the_cloud_after_a_notice() {
    let mut shop = Shop::new();
    shop.steer(Mode::Act);
    shop.submit(1_000);
    let call = launch_call(&mut shop);
    let machine = InstanceId("i-0001".into());
    let started = vec![Started {
        id: machine.clone(),
        zone_id: ZONE.into(),
        instance_type: TYPE.into(),
    }];
    let lacked = Vec::new();
    shop.answer(call, CloudOutcome::Launched { started, lacked });
    let news = News {
        region: "us-east-1".into(),
        machine: machine.clone(),
        what: Newly::TakenBack(Time(EPOCH + 120 * SECOND)),
    };
    shop.stage.settle();
    shop.stage.inbox(shop.server).push(Input::News(news));
    let mut is_ended_within = |seconds| {
        let (called, _) = shop.pass(seconds);
        let ends = |call: &CloudCall| matches!(call, CloudCall::Terminate { machines, .. } if machines.contains(&machine));
        called.iter().any(|(_, call)| ends(call))
    };
    let left_for = 120 + RECLAIM_LATE / SECOND;
    assert!(
        !is_ended_within(left_for - 10),
        "the cloud may still take it back"
    );
    assert!(is_ended_within(20), "nobody else ends it");
}
