//! Tests of a leader and the cloud. In observing mode, the policy only reports what it would do. Failed launches are
//! explained. Machines are ended if they never joined, or if no log entry mentions their launch.

use std::collections::BTreeMap;
use std::sync::Arc;

use rebound_core::cloud::{CallFailure, CloudCall, CloudOutcome, ListedMachine, MachineNotice, NoticeKind};
use rebound_core::codec::fleet::status;
use rebound_core::command::{Command, Deadline, Open, Spec};
use rebound_core::limits::{RECLAIM_LATE, SIGHT_DELAY_MAX};
use rebound_core::plan::{MarketView as Prices, Quote, Speed};
use rebound_core::policy::{BuyingPolicy, Mode};
use rebound_core::query::{FleetView, GetFleet};
use rebound_core::records::Photos;
use rebound_core::replica::{Answer, Input, Request};
use rebound_core::state::ClosureReason;
use rebound_core::state::DecisionKind;
use rebound_core::state::Started;
use rebound_core::state::State;
use rebound_core::state::recognisers::{NewVersion, RecogniserCommand};
use rebound_core::types::*;
use rebound_core::version::{FIRST, OUTAGES, PUSH};
use rebound_core::write::Write as _;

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
        pools: FromIterator::from_iter([(pool.clone(), quote)]),
        speeds: BTreeMap::from([("shelf".to_owned(), FromIterator::from_iter([(pool, speed)]))]),
        ..Prices::default()
    }
}

/// A single server that knows the price of one spot pool.
struct Harness {
    stage: Stage,
    server: u64,
}

impl Harness {
    fn new() -> Harness {
        Harness::at(FIRST)
    }

    fn at(version: u16) -> Harness {
        let mut stage = Stage::founded(1, |config| config.build.versions.newest = version);
        let server = stage.leader().expect("it is alone");
        stage.inbox(server).push(Input::Market(Arc::new(prices())));
        Harness { stage, server }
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

    fn steer_by(&mut self, mut policy: BuyingPolicy) {
        policy.brakes.join_within = JOIN_WITHIN;
        let policy = Box::new(policy);
        self.ask(Request::command(Command::SetPolicy { policy, check: None }).expect("a client's command"));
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
                if !matches!(what, CloudCall::List { .. }) {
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
    let mut harness = Harness::new();
    harness.steer(Mode::Act);
    harness.submit(1_000);
    let (mut called, _) = harness.pass(2);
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
    harness.answer(call, CloudOutcome::Launched { started, lacked });
    harness.stage.settle();
    assert_eq!(harness.fleet().machines.len(), 1);
    assert!(harness.fleet().dry_run.is_none(), "it acts");

    harness.steer(Mode::Observe);
    harness.stage.calls.clear();
    (0..10).for_each(|_| harness.submit(2_000));
    let (called, lists) = harness.pass(6 * JOIN_WITHIN / SECOND);
    assert!(called.is_empty(), "{called:?}");
    assert!(lists > 1, "it goes on looking");
    let view = harness.fleet();
    assert_eq!(
        view.machines[0].1.ending, None,
        "nothing is decided that is not done"
    );
    let would = view.dry_run.expect("it observes");
    // Usually the policy buys only a few machines with a new image until one of them has joined. In observing mode no
    // machine ever joins, so this limit is ignored, and the policy plans all machines that it needs.
    let launches = |kind: &DecisionKind| matches!(kind, DecisionKind::Launched { count: 5.., because, .. } if because.photos > 0);
    assert!(
        would
            .last
            .iter()
            .any(|one| launches(&one.what) && one.per_hour > 0)
    );
    assert!(would.rounds > 1 && would.asked.machines > 0, "{would:?}");

    harness.steer(Mode::Act);
    let (called, _) = harness.pass(3);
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
    let mut harness = Harness::new();
    harness.steer(Mode::Act);
    harness.submit(1_000);
    let mut met = Vec::new();
    for outcome in [
        CloudOutcome::Retry { after: SECOND },
        CloudOutcome::Retry { after: 0 },
        CloudOutcome::Unknown,
    ] {
        let call = launch_call(&mut harness);
        harness.answer(call, outcome);
        harness.stage.settle();
        let view = harness.fleet();
        let tried = view.hindrances[&view.launches[0].0].tried;
        met.push(tried.expect("a call came to nothing"));
    }
    assert_eq!(
        met,
        [
            (1, CallFailure::Throttled),
            (2, CallFailure::PutOff),
            (3, CallFailure::Silence)
        ]
    );

    let call = launch_call(&mut harness);
    let lacked = vec![(ZONE.to_owned(), TYPE.to_owned(), ClosureReason::Quota)];
    let started = Vec::new();
    harness.answer(call, CloudOutcome::Launched { started, lacked });
    harness.stage.settle();
    let view = harness.fleet();
    let lacked = &view.hindrances[&view.launches[0].0].lacked;
    assert!(
        matches!(&lacked[..], [(pool, ClosureReason::Quota)] if pool.zone_id == ZONE),
        "{lacked:?}"
    );
}

#[test]
fn what_the_cloud_refuses_is_not_asked_for_again_at_once() {
    let mut harness = Harness::new();
    harness.steer(Mode::Act);
    harness.submit(1_000);
    let call = launch_call(&mut harness);
    let why = "UnauthorizedOperation".to_owned();
    harness.answer(call, CloudOutcome::Refused { why });
    harness.stage.settle();
    let view = harness.fleet();
    let lacked = &view.hindrances[&view.launches[0].0].lacked;
    assert!(matches!(&lacked[..], [(_, ClosureReason::Refused)]), "{lacked:?}");
    let (called, _) = harness.pass(10);
    assert!(called.is_empty(), "{called:?}");
}

#[test]
fn a_cap_that_makes_photos_late_is_shown_with_what_it_leaves_out() {
    let mut harness = Harness::new();
    (0..25).for_each(|_| harness.submit(2_000));
    assert!(status(&harness.fleet()).lifted.is_none(), "there is no policy");
    let mut policy = BuyingPolicy {
        mode: Mode::Act,
        ..BuyingPolicy::default()
    };
    (policy.caps.instances, policy.brakes.canary) = (50, u32::MAX);
    // Ten machines have 40 vCPUs, so the cap on vCPUs is reached before the cap of 50 machines.
    policy.caps.vcpus = 40;
    harness.steer_by(policy);
    harness.pass(2);
    let told = status(&harness.fleet());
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
fn launch_call(harness: &mut Harness) -> CallId {
    let is_launch = |(_, call): &(CallId, CloudCall)| matches!(call, CloudCall::Launch { .. });
    let next = (0..60).find_map(|_| harness.pass(1).0.into_iter().find(is_launch));
    next.expect("it is called again").0
}

#[test]
fn what_the_cloud_says_of_a_machine_counts_once_whoever_says_it() {
    let mut harness = Harness::new();
    harness.steer(Mode::Act);
    harness.submit(1_000);
    let call = launch_call(&mut harness);
    let machine = InstanceId("i-0001".into());
    let started = vec![Started {
        id: machine.clone(),
        zone_id: ZONE.into(),
        instance_type: TYPE.into(),
    }];
    let lacked = Vec::new();
    harness.answer(call, CloudOutcome::Launched { started, lacked });
    harness.stage.settle();
    let mut say = |machine: &str, what| {
        let notice = MachineNotice {
            region: "us-east-1".into(),
            machine: InstanceId(machine.into()),
            what,
        };
        harness
            .stage
            .inbox(harness.server)
            .push(Input::MachineNotice(notice));
        harness.stage.settle();
        let machines = harness.fleet().machines;
        machines.first().and_then(|(_, one)| one.notice)
    };
    let at = Time(EPOCH + 200 * SECOND);
    assert_eq!(say("i-others", NoticeKind::TakenBack(at)), None);
    assert_eq!(say("i-0001", NoticeKind::Changed), None);
    assert_eq!(say("i-0001", NoticeKind::TakenBack(at)), Some(at));
    let later = Time(at.0 + SECOND);
    assert_eq!(
        say("i-0001", NoticeKind::TakenBack(later)),
        Some(at),
        "it is known"
    );
}

#[test]
fn machines_of_entries_that_will_never_come_are_ended_when_they_have_been_there_for_long() {
    let mut harness = Harness::new();
    harness.steer(Mode::Act);
    // The cluster was restored from a backup that is older than this machine.
    let id = InstanceId("i-later".to_owned());
    let machine = ListedMachine {
        reason: String::new(),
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
            harness
                .stage
                .inbox(harness.server)
                .push(Input::ListRegion("us-east-1".into()));
            harness.stage.advance(SECOND);
            for (call, what) in std::mem::take(&mut harness.stage.calls) {
                let outcome = match what {
                    CloudCall::Terminate { machines, .. } => {
                        ended.extend(machines);
                        CloudOutcome::Terminating
                    }
                    _ => CloudOutcome::Listed(vec![machine.clone()]),
                };
                harness.answer(call, outcome);
            }
        }
        ended
    };
    assert_eq!(ended_within(200), [], "another leader's entry may be on its way");
    assert_eq!(ended_within(200).first(), Some(&id));
}

#[test]
fn a_machine_that_never_joined_is_left_to_the_cloud_after_a_notice() {
    let mut harness = Harness::new();
    harness.steer(Mode::Act);
    harness.submit(1_000);
    let call = launch_call(&mut harness);
    let machine = InstanceId("i-0001".into());
    let started = vec![Started {
        id: machine.clone(),
        zone_id: ZONE.into(),
        instance_type: TYPE.into(),
    }];
    let lacked = Vec::new();
    harness.answer(call, CloudOutcome::Launched { started, lacked });
    let notice = MachineNotice {
        region: "us-east-1".into(),
        machine: machine.clone(),
        what: NoticeKind::TakenBack(Time(EPOCH + 120 * SECOND)),
    };
    harness.stage.settle();
    harness
        .stage
        .inbox(harness.server)
        .push(Input::MachineNotice(notice));
    let mut is_ended_within = |seconds| {
        let (called, _) = harness.pass(seconds);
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

#[test]
fn a_list_of_some_zones_says_nothing_about_the_machines_of_the_others() {
    let mut harness = Harness::new();
    harness.steer(Mode::Act);
    harness.submit(1_000);
    let call = launch_call(&mut harness);
    let started = |id: &str| Started {
        id: InstanceId(id.into()),
        zone_id: ZONE.into(),
        instance_type: TYPE.into(),
    };
    let launched = CloudOutcome::Launched {
        started: vec![started("i-ended"), started("i-unreachable")],
        lacked: Vec::new(),
    };
    harness.answer(call, launched);
    let ended = ListedMachine {
        reason: String::new(),
        started: started("i-ended"),
        pool: Pool {
            region: "us-east-1".into(),
            zone_id: ZONE.into(),
            instance_type: TYPE.into(),
            market: Market::Spot,
        },
        launch: LaunchId(0),
        running: None,
        stopped: None,
        ended: Some((Time(EPOCH + 10 * SECOND), true)),
    };
    // A machine that is missing from complete lists for this long counts as ended.
    let mut asked = Vec::new();
    for _ in 0..2 * SIGHT_DELAY_MAX / SECOND {
        harness.stage.advance(SECOND);
        for (call, what) in std::mem::take(&mut harness.stage.calls) {
            if let CloudCall::List { known, .. } = what {
                asked = known.into_values().flatten().collect();
                harness.answer(call, CloudOutcome::PartlyListed(vec![ended.clone()]));
            }
        }
    }
    assert_eq!(asked, [InstanceId("i-unreachable".into())]);
}

#[test]
fn a_leap_of_the_clock_does_not_end_a_machine_that_lists_do_not_show_yet() {
    let mut harness = Harness::at(OUTAGES);
    harness.steer(Mode::Act);
    harness.submit(1_000);
    let (call, machine) = (launch_call(&mut harness), InstanceId("i-new".into()));
    let started = vec![Started {
        id: machine.clone(),
        zone_id: ZONE.into(),
        instance_type: TYPE.into(),
    }];
    harness.answer(
        call,
        CloudOutcome::Launched {
            started,
            lacked: Vec::new(),
        },
    );
    outlasts_a_leap(harness, |state| {
        let machine = state.machines.get(&machine);
        machine.is_some_and(|machine| machine.is_live())
    });
}

#[test]
fn a_leap_of_the_clock_does_not_end_a_launch_whose_outcome_is_unknown() {
    let mut harness = Harness::at(OUTAGES);
    harness.steer(Mode::Act);
    harness.submit(1_000);
    launch_call(&mut harness);
    let state = harness.stage.replica(harness.server).expect("it runs").state();
    let (launch, _) = state.launches.live().next().expect("it is committed");
    outlasts_a_leap(harness, |state| state.launches.live().any(|(id, _)| id == launch));
}

/// Lets the clock leap, and answers each list with no machine. What `is_live` looks for must last for
/// [`SIGHT_DELAY_MAX`] after the leap, and then end.
fn outlasts_a_leap(mut harness: Harness, is_live: impl Fn(&State) -> bool) {
    harness.pass(1);
    // A server that starts again cannot tell this from a wall clock that has jumped.
    harness.stage.crash(harness.server);
    harness.stage.pause(4 * SIGHT_DELAY_MAX);
    harness.stage.start(harness.server);
    assert!(harness.stage.elect());
    let mut is_live_after = |us: u64| {
        for _ in 0..us / SECOND {
            harness.stage.advance(SECOND);
            for (call, what) in std::mem::take(&mut harness.stage.calls) {
                if let CloudCall::List { .. } = what {
                    harness.answer(call, CloudOutcome::Listed(Vec::new()));
                }
            }
        }
        let state = harness.stage.replica(harness.server).expect("it runs").state();
        assert!(state.now().0 > EPOCH + 4 * SIGHT_DELAY_MAX);
        is_live(state)
    };
    assert!(is_live_after(SIGHT_DELAY_MAX / 2));
    assert!(!is_live_after(SIGHT_DELAY_MAX));
}

#[test]
fn a_trial_buys_one_machine_of_its_architecture_and_the_photos_behind_it_buy_none() {
    for (arch, expected) in [(Arch::X86, vec![1]), (Arch::Arm, vec![])] {
        let mut harness = Harness::at(PUSH);
        harness.steer(Mode::Act);
        let new = NewVersion {
            name: "shelf".into(),
            platform: Platform {
                arch: Some(arch),
                sandbox: true,
                disk_mib: 0,
                bulk: Default::default(),
            },
            ..NewVersion::default()
        };
        harness.ask(RecogniserCommand::Push(new).into_request());
        harness.submit(2_000);
        let machines = harness.pass(5).0.into_iter().map(|(_, call)| match call {
            CloudCall::Launch { wanted, .. } => wanted.count,
            other => panic!("{other:?}"),
        });
        assert_eq!(Vec::from_iter(machines), expected, "{arch:?}");
    }
}
