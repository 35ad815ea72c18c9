//! Shared by tests about machines and their costs. [`Run`] holds a cluster's state, to which the tests apply log
//! entries one by one.

use rebound_core::command::*;
use rebound_core::event::Cause;
use rebound_core::plan::{Assign, AssignReason, Plan};
use rebound_core::plan::{Buy, Scale, Sizing};
use rebound_core::policy::{BuyingPolicy, Mode};
use rebound_core::policy::{HOUR, Terms};
use rebound_core::records::Photos;
use rebound_core::records::{Row, RowsBuilder};
use rebound_core::reply::Reply;
use rebound_core::state::Brake;
use rebound_core::state::DecisionKind;
use rebound_core::state::MachineObservation;
use rebound_core::state::State;
use rebound_core::state::{Choice, LaunchSpec, Outcome};
use rebound_core::state::{Settled, Started};
use rebound_core::types::*;

/// Price of one machine, in millionths of USD an hour.
pub const PRICE: u64 = 100_000;
pub const MINUTE: u64 = 60 * SECOND;
pub const TYPE: &str = "c5.large";

pub struct Run {
    pub state: State,
    pub at: Time,
    pub market: Market,
    /// The environment that machines are bought for.
    pub env: EnvId,
    /// The spec for which machines are bought.
    pub spec: SpecId,
    /// The environment that submits the jobs.
    pub environment: &'static str,
    nonce: u64,
    next: u32,
}

pub fn pool() -> Pool {
    Pool {
        region: "us-east-1".into(),
        zone_id: "use1-az1".into(),
        instance_type: TYPE.into(),
        market: Market::Spot,
    }
}

impl Run {
    pub fn new(change: impl Fn(&mut BuyingPolicy)) -> Run {
        let mut run = Run {
            state: State::new(),
            at: Time(400_000 * HOUR),
            market: Market::Spot,
            env: EnvId::default(),
            spec: SpecId::default(),
            environment: "shops",
            nonce: 0,
            next: 0,
        };
        let mut policy = BuyingPolicy {
            mode: Mode::Act,
            // Terms without extra costs: a machine costs exactly its own price.
            billing: Terms::default(),
            ..BuyingPolicy::default()
        };
        policy.caps.hour = 1_000_000;
        change(&mut policy);
        run.steer(policy);
        run
    }

    pub fn steer(&mut self, policy: BuyingPolicy) {
        let policy = Box::new(policy);
        self.apply(Command::SetPolicy { policy, check: None });
    }

    pub fn apply(&mut self, command: Command) -> Option<Reply> {
        let by = Caller {
            environment: self.environment.into(),
            actor: "ann".into(),
            from: String::new(),
        };
        let entry = Entry {
            version: self.state.version(),
            at: self.at,
            by,
            trace: TraceId::default(),
            command,
        };
        let applied = self.state.apply(self.state.applied() + 1, 1, Some(&entry));
        self.state.take_changes();
        self.state.check();
        applied.reply.ok()
    }

    pub fn pass(&mut self, us: u64) {
        self.at.0 += us;
    }

    pub fn buy(&mut self, count: u32) -> bool {
        let choice = Choice {
            zone_id: pool().zone_id,
            instance_type: TYPE.into(),
            vcpus: 2,
            price: MicroUsd(PRICE),
            bound: MicroUsd(2 * PRICE),
        };
        let wanted = LaunchSpec {
            region: pool().region,
            market: self.market,
            choices: vec![choice],
            count,
            template: 1,
            is_private: false,
        };
        let reason = Sizing {
            env: self.env,
            spec: self.spec,
            ..Sizing::default()
        };
        let plan = Scale {
            buy: vec![Buy { wanted, reason }],
            ..Scale::default()
        };
        let reply = self.apply(Command::Scale(Box::new(plan)));
        matches!(reply, Some(Reply::PlanApplied { runs: 1, .. }))
    }

    /// Starts machines, each with a worker that has two slots.
    pub fn machines(&mut self, count: u32) -> Vec<InstanceId> {
        let ids = self.booting(count);
        ids.iter().for_each(|id| self.join(id));
        ids
    }

    /// Starts machines whose agents have not joined.
    pub fn booting(&mut self, count: u32) -> Vec<InstanceId> {
        assert!(self.buy(count));
        self.deliver(count)
    }

    /// The cloud starts machines for the newest launch.
    pub fn deliver(&mut self, count: u32) -> Vec<InstanceId> {
        let ids = self.deliver_unlisted(count);
        ids.iter().for_each(|id| self.list_running(id, self.at));
        ids
    }

    /// Like [`Self::deliver`], but the cloud's list does not show the machines yet.
    pub fn deliver_unlisted(&mut self, count: u32) -> Vec<InstanceId> {
        let launch = self.state.launches.iter().next_back().unwrap().0;
        let started: Vec<Started> = (0..count)
            .map(|_| {
                self.next += 1;
                Started {
                    id: InstanceId(format!("i-{:04}", self.next)),
                    zone_id: pool().zone_id,
                    instance_type: TYPE.into(),
                }
            })
            .collect();
        let ids: Vec<InstanceId> = started.iter().map(|one| one.id.clone()).collect();
        self.apply(Command::LaunchSettled(Box::new(Settled {
            launch,
            outcome: Outcome::Answered { got: count },
            started,
            lacked: Vec::new(),
        })));
        ids
    }

    /// The cloud lists a machine as running since this time.
    pub fn list_running(&mut self, id: &InstanceId, since: Time) {
        self.apply(Command::MachinesObserved(vec![MachineObservation::Running {
            machine: id.clone(),
            since,
        }]));
    }

    pub fn join(&mut self, id: &InstanceId) {
        self.join_after(id, 0);
    }

    /// A machine's agent joins. `up`: how long the machine had been up when the agent started, in µs.
    pub fn join_after(&mut self, id: &InstanceId, up: u64) {
        let recogniser = Recogniser {
            name: "noop".into(),
            digest: Vec::new(),
            concurrency: 0,
            resources: Default::default(),
            inputs: None,
        };
        self.apply(Command::WorkerJoined(Box::new(Join {
            name: id.0.clone(),
            nonce: self.nonce + 1,
            slots: 2,
            resources: Resources {
                milli_cpu: 2_000,
                memory_mib: 4_000,
                gpus: 0,
            },
            pool: Pool::default(),
            recognisers: vec![recogniser],
            version: "1".into(),
            up,
            platform: None,
        })));
    }

    /// A machine's agent joins again with a new process.
    pub fn join_again(&mut self, id: &InstanceId) {
        self.nonce += 1;
        self.join(id);
    }

    /// Opens a job that any worker can do.
    pub fn open(&mut self, photos: Photos, deadline: Deadline, close: bool) -> JobId {
        let spec = Spec {
            recogniser: "noop".into(),
            ..Spec::default()
        };
        let reply = self.apply(Command::Open(Box::new(Open {
            priority: 50,
            deadline,
            spec,
            photos,
            close,
            ..Open::default()
        })));
        let Some(Reply::Opened { job, .. }) = reply else {
            panic!("{reply:?}")
        };
        job
    }

    /// Assigns this number of photos to a machine's worker, without completing them.
    pub fn give(&mut self, machine: &InstanceId, photos: u64) -> (JobId, WorkerId, Fence) {
        let urls = (0..photos).map(|at| format!("file:///{at}.jpg"));
        let job = self.open(urls.collect(), Deadline::None, true);
        let worker = self.state.machines.get(machine).unwrap().joined.unwrap().0;
        let assign = Assign {
            worker,
            job,
            first: 0,
            count: photos,
            reason: AssignReason::FreeSlot {
                rank: 0,
                candidates: 1,
            },
        };
        self.apply(Command::ApplyPlan(Plan {
            at: self.state.applied(),
            assign: vec![assign],
            ..Plan::default()
        }));
        (job, worker, Fence(self.state.applied()))
    }

    /// A machine's worker completes this number of photos at once.
    pub fn done(&mut self, machine: &InstanceId, photos: u64) -> JobId {
        self.done_in(machine, photos, 0)
    }

    /// Like [`Run::done`]; each photo occupied a slot for `took` µs.
    pub fn done_in(&mut self, machine: &InstanceId, photos: u64, took: u64) -> JobId {
        let (job, worker, fence) = self.give(machine, photos);
        let row = Row {
            started: Time(self.at.0 - took),
            ended: self.at,
            output: &[],
        };
        let mut rows = RowsBuilder::default();
        (0..photos).for_each(|_| rows.push(row));
        let rows = rows.finish();
        let report = TaskResults {
            job,
            first: 0,
            fence,
            cause: None::<Cause>,
            rows,
            logs: Vec::new(),
            is_excused: false,
            steps: Vec::new(),
            version: None,
        };
        self.apply(Command::RecordResults {
            worker,
            results: vec![report],
        });
        job
    }

    /// A machine ends now.
    pub fn gone(&mut self, id: &InstanceId, reclaimed: bool) {
        let (machine, at) = (id.clone(), self.at);
        self.apply(Command::MachinesObserved(vec![MachineObservation::Gone {
            machine,
            at,
            reclaimed,
        }]));
    }

    pub fn brake(&self) -> Option<Brake> {
        self.state.control.get().brake.map(|(brake, _)| brake)
    }

    pub fn notice(&mut self, id: &InstanceId) {
        let at = Time(self.at.0 + 120 * SECOND);
        let machine = id.clone();
        self.apply(Command::MachinesObserved(vec![MachineObservation::Noticed {
            machine,
            at,
        }]));
    }

    pub fn whats(&self) -> Vec<DecisionKind> {
        self.state
            .decisions
            .iter()
            .map(|(_, one)| one.kind.clone())
            .collect()
    }
}
