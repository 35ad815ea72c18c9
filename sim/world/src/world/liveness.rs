//! One run of the [liveness mode](crate::liveness): sets the cluster up, submits photos, and then only watches.

use std::collections::BTreeMap;

use rebound_core::cloud::{CloudCall, CloudOutcome};
use rebound_core::codec::health::describe_part;
use rebound_core::command::{Command, Deadline, Inherit, Open, Spec};
use rebound_core::event::{Event, Fact};
use rebound_core::limits::PRIORITY_DEFAULT;
use rebound_core::query::GenerationsView;
use rebound_core::replica::Request;
use rebound_core::state::generations::{GenerationCommand, GenerationKind, Sources};
use rebound_core::state::recognisers::{ALL, NewVersion, RecogniserCommand};
use rebound_core::state::rolls::RollCommand;
use rebound_core::state::visits::VISIT_LABEL;
use rebound_core::types::*;
use rebound_core::write::Write as _;
use rebound_ec2::roll::workers::{judge, retire};
use rebound_sim::rng::Rng;

use super::{Outcome, SimEvent, World};
use crate::disk::Loss;
use crate::faults::features::MINUTE;
use crate::faults::{FaultKind, Faults};
use crate::liveness::Record;
use crate::liveness::breakage::{Breakage, Scope, Symptom, Way};
use crate::liveness::case::{Burst, Case, DEADLINE, PUSHED};

mod checks;
mod cloud;
mod photos;
mod servers;

use cloud::BrokenCloud;

/// The pause between two looks at the cluster, in µs.
const WATCH_EVERY: u64 = 2 * SECOND;
/// When a part that stops all photos is repaired, in µs.
const REPAIRED_AT: u64 = 120 * MINUTE;
/// The URI of a photo that crashes every recogniser.
const BAD_PHOTO: &str = "file:///bad";
/// The generation of the new image. The servers' files and their record come before it.
const NEW_GENERATION: u32 = 3;
/// The id of the pushed version.
const VERSION: [u8; 32] = [7; 32];

/// An event of the liveness mode. A call has its server, that server's epoch, and its id.
#[derive(Debug)]
pub(crate) enum Step {
    Watch,
    Break,
    LeaderEnds,
    Called((u64, u64, CallId), Box<CloudCall>),
    Answered((u64, u64, CallId), Box<CloudOutcome>),
    Boots(InstanceId),
    /// A spot machine is halfway through its boot.
    MayGetNotice(InstanceId),
    Reclaimed(InstanceId),
}

/// How far the photos of a burst are.
#[derive(Clone, Copy, Default)]
struct Progress {
    is_accepted: bool,
    ended: u64,
    /// When the last photo was read so far, in µs.
    read_at: u64,
}

/// The additional state of a world in the liveness mode.
pub(crate) struct Liveness {
    case: Case,
    broken: Vec<Breakage>,
    cloud: BrokenCloud,
    progress: Vec<Progress>,
    processes: BTreeMap<InstanceId, photos::Processes>,
    /// The server of [`Scope::Leader`].
    sick_server: Option<u64>,
    /// The servers that have led, in their order.
    leaders: Vec<u64>,
    /// When the servers next test their ways out, in µs.
    next_test: u64,
    /// The last log index whose events were counted.
    counted: Index,
    /// When a photo last ended, in µs.
    ended_at: u64,
    record: Record,
}

impl Liveness {
    fn has(&self, scope: Scope) -> bool {
        self.broken.iter().any(|breakage| breakage.scope == scope)
    }
}

impl World {
    /// A world without a storm, in which these parts will break.
    pub(crate) fn for_liveness(seed: u64, case: &Case, broken: Vec<Breakage>) -> World {
        let mut world = World::with_faults(seed, Faults::none(case.servers));
        world.liveness = Some(Liveness {
            cloud: BrokenCloud::new(case, &Rng::new(seed)),
            progress: vec![Progress::default(); case.bursts.len()],
            case: case.clone(),
            broken,
            processes: BTreeMap::new(),
            sick_server: None,
            leaders: Vec::new(),
            next_test: 0,
            counted: 0,
            ended_at: 0,
            record: Record::default(),
        });
        world
    }

    /// Runs until the photos are read and the fleet is at rest, or until an invariant is broken.
    pub(crate) fn run_liveness(mut self) -> (Outcome, Record) {
        (1..=self.count_servers()).for_each(|server| self.start_server(server));
        self.schedule_at(WATCH_EVERY, SimEvent::Liveness(Step::Watch));
        let run = self.liveness();
        let (breaks_at, leader_ends_at) = (run.case.breaks_at, run.case.leader_ends_at);
        if !run.broken.is_empty() {
            self.schedule_at(breaks_at, SimEvent::Liveness(Step::Break));
            leader_ends_at.inspect(|at| self.schedule_at(*at, SimEvent::Liveness(Step::LeaderEnds)));
        }
        self.run_events();
        let mut run = self.liveness.take().expect("the liveness mode");
        let visits = run
            .case
            .bursts
            .iter()
            .zip(&run.progress)
            .filter(|(burst, _)| burst.is_visit);
        run.record.visits = visits
            .map(|(burst, done)| done.read_at.saturating_sub(burst.at))
            .collect();
        run.record.bought = run.cloud.bought(&run.case, 0..self.now);
        run.record.probed = run
            .cloud
            .bought(&run.case, REPAIRED_AT - 60 * MINUTE..REPAIRED_AT);
        let broken: Vec<String> = run.broken.iter().map(Breakage::to_string).collect();
        let faults = format!("{}\n  broken: {broken:?}", run.case);
        (
            Outcome {
                faults,
                ..self.outcome()
            },
            run.record,
        )
    }

    fn liveness(&mut self) -> &mut Liveness {
        self.liveness.as_mut().expect("the liveness mode")
    }

    pub(super) fn liveness_step(&mut self, step: Step) {
        match step {
            Step::Watch => {
                self.send_market();
                self.test_servers();
                for request in self.due_requests() {
                    self.operator_request(request);
                }
                self.trace_doubts();
                self.check_liveness();
                self.schedule_after(WATCH_EVERY, SimEvent::Liveness(Step::Watch));
            }
            Step::Break => self.silence_mute_machines(),
            Step::LeaderEnds => {
                let down = if self.count_servers() > 1 {
                    10 * REPAIRED_AT
                } else {
                    SECOND
                };
                self.crash_with(self.leader().unwrap_or(1), Loss::Nothing, FaultKind::Crash, down);
            }
            Step::Called(caller, call) => self.answer_call(caller, &call),
            Step::Answered((server, epoch, call), outcome) => {
                let outcome = *outcome;
                self.input(
                    server,
                    epoch,
                    rebound_core::replica::Input::CloudDone { call, outcome },
                );
            }
            Step::Boots(machine) => self.boot(&machine),
            Step::MayGetNotice(machine) => self.give_notice(machine),
            Step::Reclaimed(machine) => self.take_back(&machine),
        }
    }

    fn trace_doubts(&mut self) {
        let Some(state) = self.newest_state().filter(|_| self.trace.is_on()) else {
            return;
        };
        let doubts = state.control.get().doubts.0.into_iter();
        let doubts: Vec<String> = doubts
            .map(|(part, doubt)| format!("{} {:?} × {}", describe_part(&part), doubt.fault, doubt.tries))
            .collect();
        self.trace.line(self.now, "-", "doubts", &doubts.join(", "));
    }

    /// The first policy, photos that have not been accepted yet, and what the leader's server does about generations.
    fn due_requests(&self) -> Vec<Request> {
        let (Some(run), Some(state)) = (&self.liveness, self.newest_state()) else {
            return Vec::new();
        };
        let view = GenerationsView::of(state);
        let Some(after) = view.template else {
            let policy = Box::new(run.case.policy.clone());
            return vec![
                Request::command(Command::SetPolicy { policy, check: None }).expect("a client's command"),
            ];
        };
        if run.case.recogniser == PUSHED && state.recognisers.get(&VERSION).is_none() {
            let new = NewVersion {
                id: VERSION,
                name: PUSHED.into(),
                environment: ALL.into(),
                bytes: 50 << 20,
                ..NewVersion::default()
            };
            return vec![RecogniserCommand::Push(new).into_request()];
        }
        let kind = match view.generations.len() {
            0 => Some(GenerationKind::Configuration),
            1 if run.has(Scope::Generation) && self.now >= run.case.breaks_at => Some(GenerationKind::Image),
            _ => None,
        };
        let add = kind.map(|kind| RollCommand::Generation {
            change: GenerationCommand::Add {
                after,
                kind,
                sources: Sources::new(),
            },
            why: "the weekly image".into(),
        });
        let roll = add.or_else(|| judge(&view)).or_else(|| retire(&view));
        let due = run.case.bursts.iter().enumerate();
        let due = due.filter(|(number, burst)| burst.at <= self.now && !run.progress[*number].is_accepted);
        let is_open = self
            .leader()
            .is_some_and(|leader| run.takes_photos(self.now, leader));
        let jobs = due
            .filter(|_| is_open)
            .map(|(number, burst)| job(number, burst, run.case.recogniser));
        jobs.chain(roll.map(RollCommand::into_request)).collect()
    }

    /// Counts the results among a server's events. Checks invariant L1: no readable photo fails.
    pub(super) fn count_results(&mut self, server: u64, events: &[Event]) {
        let (Some(run), Some(replica)) = (&mut self.liveness, &self.servers[server as usize - 1].replica)
        else {
            return;
        };
        let (state, counted) = (replica.state(), run.counted);
        for event in events.iter().filter(|event| event.index > counted) {
            run.counted = event.index;
            let is_of = |number: &usize| {
                let key = state.keys.get(event.env, &number.to_be_bytes());
                key.is_some_and(|(job, _)| Some(job) == event.job)
            };
            let Some(number) = (0..run.progress.len()).find(is_of) else {
                continue;
            };
            let progress = &mut run.progress[number];
            progress.is_accepted = true;
            let Fact::Recorded {
                worker,
                first,
                count,
                cause,
                ..
            } = event.fact
            else {
                continue;
            };
            (progress.ended, run.ended_at) = (progress.ended + count, self.now);
            match cause {
                None => progress.read_at = self.now,
                Some(_) if first == 0 && run.case.bursts[number].has_bad_photo => {}
                Some(cause) => self.checks.violated(format!(
                    "L1: photo {first} of burst {number} has failed: {cause:?}"
                )),
            }
            if number == run.case.first_hit() && run.record.favourite.is_none() {
                run.record.favourite = state
                    .machines
                    .of_worker(worker)
                    .map(|(_, machine)| machine.pool.clone());
            }
        }
    }
}

fn job(number: usize, burst: &Burst, recogniser: &str) -> Request {
    let uri = |task| {
        if task == 0 && burst.has_bad_photo {
            BAD_PHOTO
        } else {
            "file:///shelf"
        }
    };
    let inherit = Inherit {
        priority: burst.is_visit,
        deadline: burst.is_visit,
    };
    Request::Open(Box::new(Open {
        key: number.to_be_bytes().to_vec(),
        labels: Vec::from_iter(
            burst
                .is_visit
                .then(|| (VISIT_LABEL.to_owned(), format!("visit-{number}"))),
        ),
        priority: PRIORITY_DEFAULT,
        deadline: if burst.is_visit {
            Deadline::None
        } else {
            Deadline::In(24 * 60 * MINUTE)
        },
        inherit,
        spec: Spec {
            recogniser: recogniser.into(),
            ..Spec::default()
        },
        photos: (0..burst.photos).map(uri).collect(),
        close: true,
        ..Open::default()
    }))
}
