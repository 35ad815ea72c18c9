//! Random histories of buying. Plans, the cloud's answers, its lists of machines and its notices come in any order, and
//! these rules always hold: caps are kept, no launch keeps more machines than it asked for, no machine with work is
//! ended to save money, and all spending is counted once.

use proptest::prelude::*;
use rebound_core::command::*;
use rebound_core::event::{Event, Fact};
use rebound_core::plan::{Assign, AssignReason, Plan};
use rebound_core::plan::{Buy, Release, ReleaseGrounds, Scale, Sizing};
use rebound_core::policy::cost;
use rebound_core::policy::{BuyingPolicy, Caps, Mode};
use rebound_core::records::{Row, Rows};
use rebound_core::state::EndReason;
use rebound_core::state::MachineObservation;
use rebound_core::state::State;
use rebound_core::state::{Choice, ClosureReason, LaunchSpec, Outcome};
use rebound_core::state::{Settled, Started};
use rebound_core::types::*;

const CAPS: Caps = Caps {
    instances: 12,
    vcpus: 40,
    hour: 2_000_000,
    day: 3_000_000,
    committed: 300 * SECOND,
};

#[derive(Clone, Debug)]
enum Step {
    Buy {
        count: u32,
        kinds: u8,
        template: u32,
        free: bool,
    },
    Settle {
        launch: usize,
        got: u8,
        other: bool,
        refuse: bool,
        lack: bool,
    },
    Unknown {
        launch: usize,
        machine: u8,
    },
    Running {
        machine: usize,
        ago: u64,
    },
    Gone {
        machine: usize,
        reclaimed: bool,
    },
    Noticed {
        machine: usize,
    },
    Nothing {
        launch: usize,
    },
    Join {
        machine: usize,
    },
    Work {
        machine: usize,
    },
    Done {
        machine: usize,
        took: u64,
    },
    Cancel,
    LetGo {
        machine: usize,
        why: u8,
    },
    NeverJoined {
        machine: usize,
    },
    Price {
        kind: u8,
        price: u64,
    },
    Freeze(bool),
    Thaw,
    Ban(bool),
    Measured(u64),
    Billed(u64),
    Shadow(bool),
    Wait(u64),
}

fn step() -> impl Strategy<Value = Step> {
    let at = 0..20usize;
    prop_oneof![
        6 => (0..9u32, 0..4u8, 0..12u32, 0..9u8).prop_map(|(count, kinds, template, free)| Step::Buy {
            count, kinds, template: if template == 0 { 2 } else { 1 }, free: free == 0 }),
        6 => (at.clone(), 0..8u8, any::<bool>(), 0..6u8, any::<bool>()).prop_map(|(launch, got, other, refuse, lack)| Step::Settle {
            launch, got, other: other && refuse == 1, refuse: refuse == 0, lack }),
        1 => (at.clone(), 0..30u8).prop_map(|(launch, machine)| Step::Unknown { launch, machine }),
        4 => (at.clone(), 0..90u64).prop_map(|(machine, ago)| Step::Running { machine, ago }),
        3 => (at.clone(), any::<bool>()).prop_map(|(machine, reclaimed)| Step::Gone { machine, reclaimed }),
        1 => at.clone().prop_map(|machine| Step::Noticed { machine }),
        1 => at.clone().prop_map(|launch| Step::Nothing { launch }),
        5 => at.clone().prop_map(|machine| Step::Join { machine }),
        4 => at.clone().prop_map(|machine| Step::Work { machine }),
        4 => (at.clone(), 0..2_000u64).prop_map(|(machine, took)| Step::Done { machine, took }),
        1 => Just(Step::Cancel),
        4 => (at.clone(), 0..5u8).prop_map(|(machine, why)| Step::LetGo { machine, why }),
        1 => at.prop_map(|machine| Step::NeverJoined { machine }),
        2 => (0..3u8, 1..200_000u64).prop_map(|(kind, price)| Step::Price { kind, price }),
        1 => any::<bool>().prop_map(Step::Freeze),
        1 => Just(Step::Thaw),
        1 => any::<bool>().prop_map(Step::Ban),
        1 => (0..3_000_000u64).prop_map(Step::Measured),
        1 => (0..500_000u64).prop_map(Step::Billed),
        1 => any::<bool>().prop_map(Step::Shadow),
        4 => (1..4_000u64).prop_map(Step::Wait),
    ]
}

/// A cluster in which machines are bought: it runs a random history, and checks the rules after each step.
struct Run {
    state: State,
    at: Time,
    next: u32,
    job: Option<JobId>,
    tasks: u64,
}

fn kind(n: u8) -> (String, String, u32, u64) {
    let (zone, vcpus) = (format!("use1-az{n}"), 2 << n);
    (zone, format!("c5.{n}x"), vcpus, 40_000 << n)
}

fn pool(n: u8) -> Pool {
    let (zone_id, instance_type, ..) = kind(n);
    Pool {
        region: "us-east-1".into(),
        zone_id,
        instance_type,
        market: Market::Spot,
    }
}

impl Run {
    fn new() -> Run {
        let mut run = Run {
            state: State::new(),
            at: Time(1_000_000 * SECOND),
            next: 0,
            job: None,
            tasks: 0,
        };
        let policy = BuyingPolicy {
            mode: Mode::Act,
            caps: CAPS,
            ..BuyingPolicy::default()
        };
        run.apply(Command::SetPolicy {
            policy: Box::new(policy),
            check: None,
        });
        run
    }

    fn apply(&mut self, command: Command) -> Vec<Event> {
        let by = Caller {
            environment: "default".into(),
            actor: "ann".into(),
            from: String::new(),
        };
        let entry = Entry {
            version: ENTRY_VERSION,
            at: self.at,
            by,
            trace: TraceId::default(),
            command,
        };
        let applied = self.state.apply(self.state.applied() + 1, 1, Some(&entry));
        self.state.take_changes();
        self.state.check();
        applied.events
    }

    fn launch(&self, at: usize) -> LaunchId {
        let id = self.state.launches.iter().nth(at).map(|(id, _)| id);
        id.unwrap_or(LaunchId(7))
    }

    fn machine(&self, at: usize) -> InstanceId {
        let id = self.state.machines.iter().nth(at).map(|(id, _)| id.clone());
        id.unwrap_or(InstanceId("i-none".into()))
    }

    fn started(&mut self, kind_of: u8) -> Started {
        self.next += 1;
        let (zone_id, instance_type, ..) = kind(kind_of);
        Started {
            id: InstanceId(format!("i-{:04}", self.next)),
            zone_id,
            instance_type,
        }
    }

    fn step(&mut self, step: &Step) -> Result<(), TestCaseError> {
        let command = match step {
            Step::Buy {
                count,
                kinds,
                template,
                free,
            } => {
                let choices = (0..*kinds).map(|n| {
                    let (zone_id, instance_type, vcpus, price) = kind(n);
                    let bound = MicroUsd(if *free { 0 } else { 3 * price });
                    Choice {
                        zone_id,
                        instance_type,
                        vcpus,
                        price: MicroUsd(price),
                        bound,
                    }
                });
                let wanted = LaunchSpec {
                    region: "us-east-1".into(),
                    market: Market::Spot,
                    choices: choices.collect(),
                    count: *count,
                    template: *template,
                    is_private: false,
                };
                // Vary the environment id: 0 means no environment, 1 is the only one that this test may create, and 2
                // never exists.
                let reason = Sizing {
                    env: EnvId(*count % 3),
                    ..Sizing::default()
                };
                let buy = vec![Buy { wanted, reason }];
                Command::Scale(Box::new(Scale {
                    at: self.state.applied(),
                    buy,
                    ..Scale::default()
                }))
            }
            Step::Settle {
                launch,
                got,
                other,
                refuse,
                lack,
            } => {
                let launch = self.launch(*launch);
                let started: Vec<Started> = (0..*got)
                    .map(|n| self.started(if *other { 9 } else { n % 3 }))
                    .collect();
                let lacked = lack.then(|| (kind(0).0, kind(0).1, ClosureReason::Capacity));
                let outcome = if *refuse {
                    Outcome::Refused { why: "no".into() }
                } else {
                    Outcome::Answered { got: u32::from(*got) }
                };
                Command::LaunchSettled(Box::new(Settled {
                    launch,
                    outcome,
                    started,
                    lacked: lacked.into_iter().collect(),
                }))
            }
            Step::Unknown { launch, machine } => {
                let (launch, mut started) = (self.launch(*launch), self.started(machine % 3));
                if machine % 2 == 0 {
                    started.id = self.machine(usize::from(*machine));
                }
                Command::MachinesObserved(vec![MachineObservation::Unknown {
                    launch,
                    pool: pool(machine % 3),
                    started,
                }])
            }
            Step::Running { machine, ago } => {
                let since = Time(self.at.0 - ago * SECOND);
                Command::MachinesObserved(vec![MachineObservation::Running {
                    machine: self.machine(*machine),
                    since,
                }])
            }
            Step::Gone { machine, reclaimed } => {
                let (machine, at) = (self.machine(*machine), self.at);
                Command::MachinesObserved(vec![MachineObservation::Gone {
                    machine,
                    at,
                    reclaimed: *reclaimed,
                }])
            }
            Step::Noticed { machine } => {
                let at = Time(self.at.0 + 120 * SECOND);
                Command::MachinesObserved(vec![MachineObservation::Noticed {
                    machine: self.machine(*machine),
                    at,
                }])
            }
            Step::Nothing { launch } => Command::MachinesObserved(vec![MachineObservation::Nothing {
                launch: self.launch(*launch),
            }]),
            Step::Join { machine } => {
                let InstanceId(name) = self.machine(*machine);
                self.next += 1;
                Command::WorkerJoined(Box::new(Join {
                    name,
                    nonce: u64::from(self.next),
                    slots: 2,
                    resources: Resources {
                        milli_cpu: 4_000,
                        memory_mib: 4_000,
                        gpus: 0,
                    },
                    pool: Pool::default(),
                    recognisers: vec![Recogniser {
                        name: "noop".into(),
                        digest: Vec::new(),
                        concurrency: 0,
                        resources: Default::default(),
                        inputs: None,
                    }],
                    version: "1".into(),
                    up: 0,
                    platform: None,
                }))
            }
            Step::Work { machine } => return self.work(*machine),
            Step::Done { machine, took } => {
                let joined = self
                    .state
                    .machines
                    .get(&self.machine(*machine))
                    .and_then(|one| one.joined);
                let Some((worker, _)) = joined else { return Ok(()) };
                let Some((key, run)) = self.state.runs.of_worker(worker).pop() else {
                    return Ok(());
                };
                let row = Row {
                    started: Time(self.at.0 - took * SECOND),
                    ended: self.at,
                    output: b"",
                };
                let report = TaskResults {
                    job: key.job,
                    first: run.first,
                    fence: run.fence,
                    cause: None,
                    rows: Rows::one(row),
                    logs: Vec::new(),
                    is_excused: false,
                    steps: Vec::new(),
                    version: None,
                };
                Command::RecordResults {
                    worker,
                    results: vec![report],
                }
            }
            Step::Cancel => match self.job.take() {
                Some(job) => Command::Cancel { job },
                None => return Ok(()),
            },
            Step::LetGo { machine, why } => {
                let why = [
                    EndReason::Idle,
                    EndReason::Overpriced,
                    EndReason::Cap,
                    EndReason::Asked,
                    EndReason::NeverJoined,
                ][usize::from(*why)];
                let release = vec![Release {
                    machine: self.machine(*machine),
                    why,
                    grounds: ReleaseGrounds::Plain,
                }];
                Command::Scale(Box::new(Scale {
                    release,
                    ..Scale::default()
                }))
            }
            Step::NeverJoined { machine } => Command::NeverJoined(vec![self.machine(*machine)]),
            Step::Price { kind, price } => Command::Prices(vec![(pool(*kind), MicroUsd(*price), self.at)]),
            Step::Freeze(frozen) => Command::Freeze {
                why: frozen.then(|| "so".to_owned()),
            },
            Step::Thaw => Command::Thaw,
            Step::Ban(banned) => Command::Ban {
                pool: pool(0),
                until: banned.then_some(self.at),
                why: "so".into(),
            },
            Step::Measured(us) => Command::Measured(vec![("noop".into(), kind(0).1, *us)]),
            Step::Billed(money) => {
                let hour = self.at.0 / (3_600 * SECOND);
                Command::Billed(vec![(hour - 1, *money)])
            }
            Step::Shadow(on) => Command::Shadow {
                policy: on.then(|| Box::new(BuyingPolicy::default())),
            },
            Step::Wait(seconds) => {
                self.at = Time(self.at.0 + seconds * SECOND);
                return Ok(());
            }
        };
        let before = self.state.control.get();
        let events = self.apply(command);
        self.check(&before, &events)
    }

    /// Gives a photo to a machine's worker, if it accepts any.
    fn work(&mut self, machine: usize) -> Result<(), TestCaseError> {
        let id = self.machine(machine);
        let Some((worker, _)) = self.state.machines.get(&id).and_then(|machine| machine.joined) else {
            return Ok(());
        };
        if self.job.is_none() {
            let spec = Spec {
                recogniser: "noop".into(),
                ..Spec::default()
            };
            let open = Open {
                name: "a job".into(),
                spec,
                photos: (0..50).map(|n| format!("file:///{n}")).collect(),
                ..Open::default()
            };
            self.apply(Command::Open(Box::new(open)));
            (self.job, self.tasks) = (Some(JobId(self.state.applied())), 0);
        }
        let job = self.job.expect("just opened");
        let reason = AssignReason::FreeSlot {
            rank: 0,
            candidates: 1,
        };
        let (was_leaving, held) = (self.leaves(&id), self.state.runs.held_by(worker));
        let assign = vec![Assign {
            worker,
            job,
            first: self.tasks,
            count: 1,
            reason,
        }];
        self.apply(Command::ApplyPlan(Plan {
            assign,
            ..Plan::default()
        }));
        let given = self.state.runs.held_by(worker) - held;
        self.tasks += given;
        prop_assert!(given == 0 || !was_leaving, "{id} leaves and was given work");
        Ok(())
    }

    fn leaves(&self, id: &InstanceId) -> bool {
        let machine = self.state.machines.get(id);
        machine.is_some_and(|machine| machine.is_live() && !machine.is_useful())
    }

    fn check(&self, before: &rebound_core::state::Control, events: &[Event]) -> Result<(), TestCaseError> {
        let state = &self.state;
        let own = state.machines.live().filter(|(_, machine)| !machine.is_orphan());
        let (mut instances, mut vcpus) = (0u64, 0u64);
        for (_, machine) in own {
            instances += 1;
            vcpus += u64::from(machine.vcpus);
        }
        for (_, launch) in state.launches.live() {
            let left = LaunchSpec {
                count: launch.machines_expected(),
                ..launch.wanted.clone()
            };
            instances += u64::from(left.count);
            vcpus += left.worst_case(&state.terms()).1;
        }
        prop_assert!(
            instances <= u64::from(CAPS.instances) && vcpus <= u64::from(CAPS.vcpus),
            "{instances} {vcpus}"
        );
        for event in events {
            match &event.fact {
                Fact::Launched { .. } => {
                    prop_assert!(before.frozen.is_none() && before.brake.is_none());
                    let (hour, day) = state.spent(self.at);
                    let ahead = cost(MicroUsd(state.committed().burn), CAPS.committed);
                    prop_assert!(hour + ahead <= CAPS.hour && day + ahead <= CAPS.day);
                }
                Fact::MachineEnding {
                    machine,
                    why: EndReason::Idle | EndReason::Overpriced,
                } => {
                    prop_assert!(before.frozen.is_none());
                    let machine = state.machines.get(machine).expect("it is there");
                    let held = machine.joined.map_or(0, |(worker, _)| state.runs.held_by(worker));
                    prop_assert_eq!(held, 0, "a busy machine is ended");
                }
                _ => {}
            }
        }
        let paid: u64 = state.machines.iter().map(|(_, machine)| machine.paid).sum();
        prop_assert_eq!(paid, state.spend.sum(0..=u64::MAX).money);
        // The costs by hour and the costs by environment must have the same sum. Both include machines that still run.
        let books = state.ledger(self.at);
        let hours: u64 = books.hours.iter().map(|(_, hour)| hour.money).sum();
        let own: u64 = books.environments.iter().map(|(_, cost)| cost).sum();
        prop_assert_eq!(hours as i64, own as i64 + books.shared);
        Ok(())
    }
}

/// Regression case for the property test below. A launch's result is recorded, which frees the room that the caps had
/// reserved for it. Other launches use that room. Then one more machine of the first launch appears.
#[test]
fn a_machine_that_comes_after_its_launch_was_settled_is_taken_in_only_where_caps_have_room() {
    let buy = |count, kinds| Step::Buy {
        count,
        kinds,
        template: 1,
        free: false,
    };
    let settle = Step::Settle {
        launch: 0,
        got: 2,
        other: false,
        refuse: true,
        lack: false,
    };
    let unknown = Step::Unknown {
        launch: 0,
        machine: 10,
    };
    let mut run = Run::new();
    for step in [buy(3, 2), settle, buy(3, 3), buy(2, 2), unknown] {
        run.step(&step).expect("caps are kept");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 600, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn whatever_happens_caps_are_kept_and_machines_accounted_for(steps in prop::collection::vec(step(), 1..120)) {
        let mut run = Run::new();
        for step in &steps {
            run.step(step)?;
        }
        let mut pairs = Vec::new();
        run.state.dump(|key, value| pairs.push((key, value)));
        let again = State::load(pairs.into_iter()).expect("just written");
        again.check();
        prop_assert_eq!(again.digest(), run.state.digest());
        prop_assert_eq!(again.committed(), run.state.committed());
    }
}
