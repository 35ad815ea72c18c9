//! Stories and properties of rolls, in a model of the servers and their groups that advances by seconds.

use proptest::prelude::*;
use rebound_core::state::Role;
use rebound_core::state::rolls::{Goal, Load, Roll, RollOutcome, RollPlan, Step, StepRecord};
use rebound_core::types::{ReplicaId, SECOND, Time};
use rebound_pricer::catalogue::Catalogue;

use super::plan::{Present, RETRY_AFTER, may_try_size, plan};
use super::servers::{Action, Observation, Server, decide, majority};
use super::*;

mod generations;

/// Seconds that a machine takes to shut down, and that a server takes to start.
const SHUTDOWN: u64 = 4;
const START: u64 = 6;
const STEADY: u64 = 3;
const TIMEOUT: u64 = 60;
const LARGE: &str = "m6a.large";

/// A server with its group.
struct Place {
    group: Group,
    /// The launch template that the group follows.
    follows: String,
    machine: ServerMachine,
    /// When the machine or its server last changed.
    since: u64,
    /// The server's process, while it runs.
    process: Option<u64>,
    /// Since when the leader has seen that process.
    seen_since: u64,
}

struct World {
    now: u64,
    places: Vec<Place>,
    leader: Option<usize>,
    rolls: Vec<Roll>,
    /// The position of the step whose selection this leader has made.
    selected: Option<usize>,
    /// Servers of this version do not start.
    bad_version: u32,
    /// Servers of this version end as soon as they lead.
    cannot_lead: u32,
    refuses_calls: bool,
    /// The places whose machines a roll has ended, in order.
    ended: Vec<usize>,
}

impl World {
    /// Servers on version 1, of which the first leads. An apply has made version 2.
    fn new(servers: usize) -> World {
        let place = |at: usize| {
            let template = |size: &str, instance_type: &str| {
                let version = |number| TemplateVersion {
                    number,
                    instance_type: instance_type.to_owned(),
                };
                let template = Template {
                    id: format!("lt-{at}-{size}"),
                    default: version(1),
                    latest: version(2),
                };
                (size.to_owned(), template)
            };
            let group = Group {
                name: format!("group-{at}"),
                address: format!("10.0.{at}.10"),
                templates: [
                    template(USUAL_SIZE, "t3a.small"),
                    template(LARGE, LARGE),
                    template("m7g.large", "m7g.large"),
                ]
                .into(),
            };
            let follows = group.templates[USUAL_SIZE].id.clone();
            Place {
                machine: machine(&group, &follows, 0),
                group,
                follows,
                since: 0,
                process: Some(1),
                seen_since: 0,
            }
        };
        World {
            now: 1,
            places: (0..servers).map(place).collect(),
            leader: Some(0),
            rolls: Vec::new(),
            selected: None,
            bad_version: 0,
            cannot_lead: 0,
            refuses_calls: false,
            ended: Vec::new(),
        }
    }

    fn servers(&self) -> Vec<Server> {
        let server = |(at, place): (usize, &Place)| Server {
            id: ReplicaId(at as u64 + 1),
            address: place.group.address.clone(),
            role: Role::Voter,
            leads: self.leader == Some(at),
            process: place.process.unwrap_or(0),
            healthy_for: place.process.map(|_| (self.now - place.seen_since) * SECOND),
        };
        self.places.iter().enumerate().map(server).collect()
    }

    fn machines(&self) -> Vec<ServerMachine> {
        self.places.iter().map(|place| place.machine.clone()).collect()
    }

    fn plan(&self, goal: Goal, allows_downtime: bool) -> Result<RollPlan, String> {
        let groups: Vec<Group> = self.places.iter().map(|place| place.group.clone()).collect();
        let present = Present {
            groups: &groups,
            machines: &self.machines(),
            servers: &self.servers(),
            rolls: &self.rolls,
            catalogue: &Catalogue::built_in().unwrap(),
        };
        plan(present, goal, allows_downtime)
    }

    fn begin(&mut self, goal: Goal) {
        let roll = Roll {
            id: self.now,
            by: "test".to_owned(),
            plan: self.plan(goal, self.places.len() < 3).unwrap(),
            steps: Vec::new(),
        };
        self.rolls.push(roll);
        self.selected = None;
        self.record(Step::Begin, "a test".to_owned());
    }

    fn roll(&self) -> &Roll {
        self.rolls.last().unwrap()
    }

    fn record(&mut self, step: Step, why: String) {
        let at = Time(self.now * SECOND);
        self.rolls
            .last_mut()
            .unwrap()
            .steps
            .push(StepRecord { at, step, why });
    }

    fn lead(&mut self, leader: Option<usize>) {
        (self.leader, self.selected) = (leader, None);
        for place in &mut self.places {
            place.seen_since = self.now;
        }
        if let Some(at) = leader.filter(|at| self.places[*at].machine.version == self.cannot_lead) {
            self.crash(at);
        }
    }

    /// A server's process ends. It starts again by itself.
    fn crash(&mut self, at: usize) {
        (self.places[at].process, self.places[at].since) = (None, self.now);
    }

    fn lose_machine(&mut self, at: usize) {
        self.crash(at);
        self.places[at].machine.is_ending = true;
    }

    fn running(&self) -> Vec<usize> {
        let all = 0..self.places.len();
        all.filter(|at| self.places[*at].process.is_some()).collect()
    }

    /// A second passes, and the leader acts.
    fn tick(&mut self) {
        self.now += 1;
        let now = self.now;
        for place in &mut self.places {
            let age = now - place.since;
            if place.machine.is_ending && age >= SHUTDOWN {
                (place.machine, place.since) = (machine(&place.group, &place.follows, now), now);
            } else if place.process.is_none() && age >= START && place.machine.version != self.bad_version {
                (place.process, place.seen_since) = (Some(now), now);
            }
        }
        let running = self.running();
        if running.len() < majority(self.places.len()) {
            return self.lead(None);
        } else if self.leader.is_none_or(|at| !running.contains(&at)) {
            return self.lead(running.first().copied());
        }
        let selects = self
            .roll()
            .steps
            .iter()
            .rposition(|one| matches!(one.step, Step::Select { .. }));
        let (servers, machines) = (self.servers(), self.machines());
        let seen = Observation {
            now: Time(now * SECOND),
            servers: &servers,
            machines: &machines,
            has_selected: self.selected == selects,
            steady: STEADY * SECOND,
            timeout: TIMEOUT * SECOND,
        };
        match decide(self.roll(), seen) {
            Action::Record(step, why) => self.record(step, why),
            Action::HandOver(to) => self.lead(Some(to.0 as usize - 1)),
            Action::Call(call) if !self.refuses_calls => {
                self.call(call);
                self.selected = selects;
            }
            Action::Call(_) | Action::Wait(_) => {}
        }
    }

    fn call(&mut self, call: RollCall) {
        match call {
            RollCall::Select { selection, group } => {
                for place in &mut self.places {
                    for template in place.group.templates.values_mut() {
                        let selected = selection.versions.get(&template.id);
                        template.default.number = selected.copied().unwrap_or(template.default.number);
                    }
                    if group.as_ref() == Some(&place.group.name) {
                        place.follows.clone_from(&selection.template);
                    }
                }
            }
            RollCall::Terminate(id) => {
                let at = self
                    .places
                    .iter()
                    .position(|place| place.machine.id == id)
                    .unwrap();
                let last = &self
                    .roll()
                    .steps
                    .iter()
                    .rfind(|one| !matches!(one.step, Step::HandOver { .. }))
                    .unwrap()
                    .step;
                assert!(
                    matches!(last, Step::Replace { machine, .. } if *machine == id),
                    "no intent names {id:?}"
                );
                self.lose_machine(at);
                self.ended.push(at);
                if self.places.len() >= 3 {
                    assert!(
                        self.running().len() >= majority(self.places.len()),
                        "the majority is lost"
                    );
                    assert_ne!(self.leader, Some(at), "the leader has ended itself");
                }
            }
            other => panic!("a roll made the call {other:?}"),
        }
    }

    fn tick_until(&mut self, is_reached: impl Fn(&World) -> bool) {
        while !is_reached(self) {
            assert!(
                self.now < 100_000 && self.roll().end().is_none(),
                "{:#?}",
                self.roll()
            );
            self.tick();
        }
    }

    fn finish(&mut self) -> RollOutcome {
        self.tick_until(|world| world.roll().end().is_some());
        self.roll().end().unwrap().0
    }

    /// True if all machines that stay have this version, and all templates will make it.
    fn all_have(&self, version: u32) -> bool {
        self.places.iter().all(|place| {
            (place.machine.is_ending || place.machine.version == version)
                && place
                    .group
                    .templates
                    .values()
                    .all(|one| one.default.number == version)
        })
    }

    fn why_back(&self) -> &str {
        &self
            .roll()
            .steps
            .iter()
            .find(|one| one.step == Step::GoBack)
            .unwrap()
            .why
    }
}

fn machine(group: &Group, template: &str, now: u64) -> ServerMachine {
    let version = &group
        .templates
        .values()
        .find(|one| one.id == template)
        .unwrap()
        .default;
    ServerMachine {
        id: InstanceId(format!("i-{}-{now}", group.name)),
        group: group.name.clone(),
        template: template.to_owned(),
        version: version.number,
        instance_type: version.instance_type.clone(),
        is_ending: false,
    }
}

#[test]
fn a_release_reaches_each_server_once_and_the_leader_last() {
    let mut world = World::new(3);
    world.begin(Goal::Release);
    assert_eq!(world.finish(), RollOutcome::Done);
    assert_eq!(world.ended, [1, 2, 0]);
    assert!(world.all_have(2));
    assert_eq!(world.plan(Goal::Release, false).unwrap().changes, []);
    world.begin(Goal::Back);
    assert_eq!(world.finish(), RollOutcome::Done);
    assert!(world.all_have(1));
}

#[test]
fn a_release_that_does_not_start_costs_one_server_and_is_undone() {
    let mut world = World::new(3);
    world.bad_version = 2;
    world.begin(Goal::Release);
    assert_eq!(world.finish(), RollOutcome::RolledBack);
    assert_eq!(world.ended, [1, 1]);
    assert!(world.all_have(1));
    assert!(
        world
            .why_back()
            .contains("server 2 at 10.0.1.10 has not caught up")
    );
    assert!(
        world
            .plan(Goal::Back, false)
            .unwrap_err()
            .contains("none of the rolls")
    );
}

#[test]
fn a_release_that_cannot_lead_is_undone_by_the_last_old_server() {
    let mut world = World::new(3);
    world.cannot_lead = 2;
    world.begin(Goal::Release);
    assert_eq!(world.finish(), RollOutcome::RolledBack);
    assert!(world.all_have(1) && !world.ended.contains(&0));
}

#[test]
fn a_server_that_is_down_goes_first() {
    let mut world = World::new(3);
    world.bad_version = 1;
    world.crash(2);
    world.begin(Goal::Release);
    assert_eq!(world.finish(), RollOutcome::Done);
    assert_eq!(world.ended, [2, 1, 0]);
}

#[test]
fn the_old_process_does_not_count_as_the_new_one() {
    let mut world = World::new(3);
    world.bad_version = 2;
    world.begin(Goal::Release);
    world.tick_until(|world| world.places[1].machine.version == 2);
    world.places[1].process = Some(1);
    world.tick_until(|world| world.roll().goes_back());
    assert_eq!(world.ended, [1]);
}

#[test]
fn a_roll_whose_calls_are_refused_ends_no_machine() {
    let mut world = World::new(3);
    world.refuses_calls = true;
    world.begin(Goal::Release);
    assert_eq!(world.finish(), RollOutcome::Failed);
    assert!(world.ended.is_empty() && world.why_back().contains("has not accepted"));
}

#[test]
fn one_or_two_servers_roll_only_with_downtime() {
    for servers in [1, 2] {
        let mut world = World::new(servers);
        assert!(
            world
                .plan(Goal::Release, false)
                .unwrap_err()
                .contains("--downtime")
        );
        world.begin(Goal::Release);
        assert_eq!(world.finish(), RollOutcome::Done);
        assert!(world.all_have(2));
    }
}

#[test]
fn the_only_server_stays_once_a_person_has_brought_it_back() {
    let mut world = World::new(1);
    world.bad_version = 2;
    world.begin(Goal::Release);
    world.tick_until(|world| world.now > 10 * TIMEOUT);
    world.places[0]
        .group
        .templates
        .get_mut(USUAL_SIZE)
        .unwrap()
        .default
        .number = 1;
    world.lose_machine(0);
    assert_eq!(world.finish(), RollOutcome::RolledBack);
    assert!(world.ended == [0] && world.all_have(1));
}

#[test]
fn a_size_brings_no_release_and_a_release_keeps_the_size() {
    let mut world = World::new(3);
    let are = |world: &World, kind: &str| {
        world
            .places
            .iter()
            .all(|place| place.machine.instance_type == kind)
    };
    world.begin(Goal::Size(LARGE.to_owned()));
    assert_eq!(world.finish(), RollOutcome::Done);
    assert!(are(&world, LARGE) && world.all_have(1));
    world.begin(Goal::Release);
    assert_eq!(world.finish(), RollOutcome::Done);
    assert!(are(&world, LARGE) && world.all_have(2));
    world.begin(Goal::Size(USUAL_SIZE.to_owned()));
    assert_eq!(world.finish(), RollOutcome::Done);
    assert!(are(&world, "t3a.small") && world.all_have(2));
}

#[test]
fn what_cannot_work_is_refused_before_anything_changes() {
    let mut world = World::new(3);
    let refusal = |world: &World, size: &str| world.plan(Goal::Size(size.to_owned()), false).unwrap_err();
    assert!(refusal(&world, "m7g.large").contains("architecture arm64"));
    assert!(refusal(&world, "m6a.xlarge").contains("has no launch template"));
    world.crash(1);
    world.crash(2);
    assert!(refusal(&world, LARGE).contains("server 2 at 10.0.1.10, server 3"));
}

#[test]
fn a_schedule_waits_before_it_tries_a_failed_size_again() {
    let mut world = World::new(3);
    world.begin(Goal::Size(LARGE.to_owned()));
    world.record(Step::End(RollOutcome::RolledBack), "no capacity".to_owned());
    let end = world.now * SECOND;
    assert!(!may_try_size(&world.rolls, LARGE, Time(end + RETRY_AFTER - 1)));
    assert!(may_try_size(&world.rolls, LARGE, Time(end + RETRY_AFTER)));
    assert!(may_try_size(&world.rolls, USUAL_SIZE, Time(end)));
}

#[test]
fn the_advice_is_the_smallest_type_with_twice_what_was_used() {
    let hour = |mean_milli_cpu: u64, peak_milli_cpu, memory_mib| Load {
        instance_type: "t3a.small".to_owned(),
        cpu_ms: mean_milli_cpu * 3_600,
        peak_milli_cpu,
        memory_mib,
    };
    let advised = |load: Load| size::advise(&[load]).unwrap().advised;
    assert_eq!(size::advise(&[]), None);
    assert_eq!(advised(hour(200, 1_000, 768)), "t3a.small");
    assert_eq!(advised(hour(200, 1_000, 769)), "t3a.medium");
    assert_eq!(advised(hour(201, 1_000, 100)), LARGE, "credits would run out");
    assert_eq!(advised(hour(10, 1_001, 100)), "m6a.xlarge");
    assert_eq!(advised(hour(10, 90_000, 100)), "m6a.8xlarge");
    let on_arm = Load {
        instance_type: "m7g.large".to_owned(),
        ..hour(10, 10, 50)
    };
    assert_eq!(advised(on_arm), "t4g.small");
    let on_intel = Load {
        instance_type: "t3.medium".to_owned(),
        ..hour(10, 10, 50)
    };
    assert_eq!(advised(on_intel), "t3.small");
    let week = size::advise(&[hour(10, 10, 50), hour(900, 1_000, 50), hour(10, 10, 50)]).unwrap();
    assert_eq!((week.advised, week.quiet), (LARGE, ("t3a.small", 2)));
}

proptest! {
    /// Servers crash, machines are lost, the lead moves and calls fail. `World::call` checks each machine that ends.
    #[test]
    fn a_roll_ends_keeps_the_majority_and_tells_the_truth(
        servers in prop_oneof![Just(3usize), Just(4), Just(5)],
        is_bad: bool,
        faults in prop::collection::vec((0..30u64, 0..4u8, 0..5usize), 0..10),
    ) {
        let mut world = World::new(servers);
        world.bad_version = if is_bad { 2 } else { 0 };
        world.begin(Goal::Release);
        for (pause, fault, at) in faults {
            let (then, at) = (world.now + pause, at % servers);
            world.tick_until(|world| world.now >= then || world.roll().end().is_some());
            world.refuses_calls = fault == 0;
            match fault {
                1 => world.crash(at),
                2 => world.lose_machine(at),
                3 => world.lead(Some(at)),
                _ => {}
            }
        }
        world.refuses_calls = false;
        match world.finish() {
            RollOutcome::Done => prop_assert!(!is_bad && world.all_have(2)),
            RollOutcome::RolledBack => prop_assert!(world.all_have(1)),
            RollOutcome::Failed => prop_assert!(world.roll().goes_back()),
        }
    }
}
