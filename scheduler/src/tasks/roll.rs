//! Carries out rolls while this server leads, begins those of schedules, and lets generations of workers follow. The
//! decisions are in [`rebound_ec2::roll`]. Each round reads the committed state anew, so only times are kept here.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rebound_alarms::Alarms;
use rebound_core::limits::MEMBER_CAUGHT_UP;
use rebound_core::query::{GetRolls, ListMembers, MemberView, Query, RollsView};
use rebound_core::state::rolls::{Goal, Load, Roll, RollCommand, RollOutcome, RollPlan, Step};
use rebound_core::types::{EntryId, ReplicaId};
use rebound_core::version::ROLLS;
use rebound_core::write::Transfer;
use rebound_ec2::region::Region;
use rebound_ec2::roll::plan::{Present, may_try_size, plan};
use rebound_ec2::roll::servers::{Action, Observation, Server, decide};
use rebound_ec2::roll::{RollCall, RollReply, ServerMachine, workers};
use rebound_pricer::catalogue::Catalogue;
use rebound_service::backend::{Consistency, Node, Origin, Rolling};
use tokio::time::{MissedTickBehavior, interval};

use crate::config::{Config, RollConfig};
use crate::drivers::cloud::Cloud;
use crate::drivers::peers::roster::Roster;
use crate::node::Handle;
use crate::telemetry;

mod load;

/// Time between two rounds.
const ROUND: Duration = Duration::from_secs(1);
/// How often the servers' size is compared with the schedule's, besides when that changes.
const SIZE_EVERY: Duration = Duration::from_secs(300);
/// How often EC2 is asked for a newer stock image while one is due.
const IMAGES_EVERY: Duration = Duration::from_secs(3_600);
/// A fault is logged once it has lasted this long: each change of the leader causes a short one.
const FAULT_GRACE: Duration = Duration::from_secs(10);
const UNEXPECTED: &str = "rebound-ec2 answered something else";

/// Rolls the servers of a cluster whose configuration has `[roll]`.
pub struct Roller {
    config: RollConfig,
    /// The region of the servers.
    home: String,
    regions: Vec<Region>,
    cloud: Arc<dyn Cloud>,
    node: Arc<dyn Node>,
    roster: Arc<Roster>,
    alarms: Alarms,
    /// What the leader waits for, and what fails, by topic.
    notes: Mutex<BTreeMap<&'static str, String>>,
}

/// What a leader keeps between its rounds.
#[derive(Default)]
struct Memory {
    /// For each healthy server: its process, and since when that has been healthy.
    healthy: BTreeMap<ReplicaId, (u64, Instant)>,
    /// The roll and the position of the step whose selection AWS has accepted.
    selected: Option<(EntryId, usize)>,
    /// The size that the schedule wanted in the last round.
    size: String,
    /// When each chore was last begun.
    chores: BTreeMap<&'static str, Instant>,
}

impl Memory {
    /// True for a new leader, and then once in this time.
    fn is_due(&mut self, chore: &'static str, every: Duration) -> bool {
        let is_due = self.chores.get(chore).is_none_or(|last| last.elapsed() >= every);
        if is_due {
            self.chores.insert(chore, Instant::now());
        }
        is_due
    }
}

fn origin() -> Origin {
    Origin::internal("default", "roll")
}

impl Roller {
    /// Starts the work, which ends with the server. `None` if the configuration has no `[roll]`.
    pub fn start(
        config: &Config,
        cloud: &Arc<dyn Cloud>,
        handle: &Handle,
        roster: &Arc<Roster>,
    ) -> Option<Arc<dyn Rolling>> {
        let own = config.roll.clone()?;
        let roller = Arc::new(Roller {
            home: own.region.as_deref().unwrap_or(config.cloud.home()).to_owned(),
            config: own,
            regions: config.cloud.region.clone(),
            cloud: cloud.clone(),
            node: Arc::new(handle.clone()),
            roster: roster.clone(),
            alarms: Alarms::default(),
            notes: Mutex::default(),
        });
        tokio::spawn(roller.alarms.clone().repeat());
        tokio::spawn(roller.clone().run(handle.clone()));
        Some(roller)
    }

    async fn run(self: Arc<Self>, handle: Handle) {
        let mut rounds = interval(ROUND);
        rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut leader, mut memory, mut meter) =
            (handle.watch_leader(), Memory::default(), load::Meter::start());
        // The channel closes when the server has stopped.
        while let Ok(has_changed) = leader.has_changed() {
            if has_changed {
                memory = Memory::default();
                self.notes().clear();
                self.alarms.retain(|_| false);
                telemetry::roll_faults(0);
            }
            let (leads, load) = (
                *leader.borrow_and_update() == Some(self.roster.own()),
                meter.take(),
            );
            // If the read fails, this server no longer leads or is overloaded, which it reports itself.
            if leads
                && let Ok(view) = self.read(GetRolls).await
                && view.version >= ROLLS
            {
                if let Some(load) = load {
                    self.report("load", self.record_load(load).await);
                }
                self.round(&view, &mut memory).await;
            }
            rounds.tick().await;
        }
    }

    async fn round(&self, view: &RollsView, memory: &mut Memory) {
        if let Some(verdict) = workers::judge(&view.workers) {
            return self.report("workers", self.commit(verdict).await);
        }
        if view.is_closing {
            memory.healthy.clear();
            let why = "the cluster is about to sleep, and goes on when it has woken";
            return self.note("waiting", view.active().map(|_| why.to_owned()));
        }
        if let Some(roll) = view.active() {
            return self.report("roll", self.advance(roll, view, memory).await);
        }
        memory.healthy.clear();
        self.note("waiting", None);
        let failed = view
            .rolls
            .last()
            .filter(|roll| matches!(roll.end(), Some((RollOutcome::Failed, _))));
        let failed = failed.and_then(|roll| roll.steps.last());
        self.report(
            "roll",
            failed.map_or(Ok(()), |end| Err(format!("the last roll failed: {}", end.why))),
        );
        if memory.is_due("workers", Duration::from_micros(self.config.steady.0)) {
            self.report("workers", self.commit_any(workers::retire(&view.workers)).await);
        }
        let size = self.config.size_at(view.now);
        let is_other = std::mem::replace(&mut memory.size, size.to_owned()) != size;
        if !self.config.schedule.is_empty() && (memory.is_due("size", SIZE_EVERY) || is_other) {
            return self.report("size", self.resize(view, size).await);
        }
        let every = self.config.images_every.0;
        if self.config.stock_images
            && workers::is_image_due(&view.workers, view.now, every)
            && memory.is_due("images", IMAGES_EVERY.min(Duration::from_micros(every)))
        {
            self.report("images", self.renew_images(view).await);
        }
    }

    /// Takes the next step of a roll.
    async fn advance(&self, roll: &Roll, view: &RollsView, memory: &mut Memory) -> Result<(), String> {
        let machines = self.machines().await.inspect_err(|_| memory.healthy.clear())?;
        // Read the servers last. That confirms the lead, and their health is fresh when a machine ends.
        let servers = self.servers(&mut memory.healthy).await?;
        let selects = roll
            .steps
            .iter()
            .rposition(|one| matches!(one.step, Step::Select { .. }));
        let selection = selects.map(|at| (roll.id, at));
        let seen = Observation {
            now: view.now,
            servers: &servers,
            machines: &machines,
            has_selected: memory.selected == selection,
            steady: self.config.steady.0,
            timeout: self.config.timeout.0,
        };
        let action = decide(roll, seen);
        self.note(
            "waiting",
            if let Action::Wait(why) = &action {
                Some(why.clone())
            } else {
                None
            },
        );
        match action {
            Action::Wait(_) => {}
            Action::HandOver(to) => {
                let handed = self.node.write(origin(), Transfer { to: Some(to) }).await;
                handed.map_err(|error| error.to_string())?;
            }
            Action::Call(call) => {
                self.cloud.roll(&self.home, call).await?;
                memory.selected = selection;
            }
            Action::Record(step, mut why) => {
                // Only now does the leader's file name the new release.
                if step == Step::End(RollOutcome::Done)
                    && !matches!(roll.plan.goal, Goal::Size(_))
                    && let Some(generation) = self.release(view)
                {
                    self.commit(generation).await?;
                }
                if matches!(step, Step::GoBack | Step::End(RollOutcome::Failed))
                    && let Some(fault) = self.notes().get("roll")
                {
                    why = format!("{why} ({fault})");
                }
                let (roll, after) = (roll.id, roll.steps.len());
                self.commit(RollCommand::Step {
                    roll,
                    after,
                    step,
                    why,
                })
                .await?;
            }
        }
        Ok(())
    }

    /// Begins a roll if the servers do not have the schedule's size.
    async fn resize(&self, view: &RollsView, size: &str) -> Result<(), String> {
        if !may_try_size(&view.rolls, size, view.now) {
            return Err(format!(
                "the roll to the size {size} did not succeed, and is tried again later"
            ));
        }
        let plan = self
            .plan(view, Goal::Size(size.to_owned()), self.config.downtime)
            .await?;
        if plan.changes.is_empty() {
            return Ok(());
        }
        self.commit(begin(view, plan)).await
    }

    async fn renew_images(&self, view: &RollsView) -> Result<(), String> {
        let call = RollCall::NewestImages(workers::in_force(&view.workers, &self.regions));
        let RollReply::Sources(newest) = self.cloud.roll(&self.home, call).await? else {
            return Err(UNEXPECTED.to_owned());
        };
        if workers::images(&view.workers, &self.regions, newest.clone()).is_none() {
            return Ok(());
        }
        self.record_baseline(view).await?;
        let view = self.read(GetRolls).await?;
        self.commit_any(workers::images(&view.workers, &self.regions, newest))
            .await
    }

    async fn record_baseline(&self, view: &RollsView) -> Result<(), String> {
        self.commit_any(workers::baseline(&view.workers, &self.regions))
            .await
    }

    async fn commit_any(&self, command: Option<RollCommand>) -> Result<(), String> {
        match command {
            Some(command) => self.commit(command).await,
            None => Ok(()),
        }
    }

    fn release(&self, view: &RollsView) -> Option<RollCommand> {
        workers::release(&view.workers, &self.regions, self.config.stock_images)
    }

    async fn record_load(&self, mut load: Load) -> Result<(), String> {
        let machines = self.machines().await?;
        // Outside a roll, all servers have the same type.
        load.instance_type = machines
            .first()
            .map(|one| one.instance_type.clone())
            .unwrap_or_default();
        self.commit(RollCommand::Load(load)).await
    }

    async fn plan(&self, view: &RollsView, goal: Goal, allows_downtime: bool) -> Result<RollPlan, String> {
        let RollReply::Groups(groups) = self.cloud.roll(&self.home, RollCall::Groups).await? else {
            return Err(UNEXPECTED.to_owned());
        };
        let machines = self.machines().await?;
        let servers = self.servers(&mut BTreeMap::new()).await?;
        let present = Present {
            groups: &groups,
            machines: &machines,
            servers: &servers,
            rolls: &view.rolls,
            catalogue: &Catalogue::built_in().map_err(|error| error.to_string())?,
        };
        plan(present, goal, allows_downtime)
    }

    async fn machines(&self) -> Result<Vec<ServerMachine>, String> {
        match self.cloud.roll(&self.home, RollCall::Machines).await? {
            RollReply::Machines(machines) => Ok(machines),
            _ => Err(UNEXPECTED.to_owned()),
        }
    }

    /// The members. `healthy` has what earlier rounds saw of them, and gets what this one sees.
    async fn servers(
        &self,
        healthy: &mut BTreeMap<ReplicaId, (u64, Instant)>,
    ) -> Result<Vec<Server>, String> {
        let before = std::mem::take(healthy);
        let view = self.read(ListMembers).await?;
        let (now, differ) = (Instant::now(), self.roster.digests().differ());
        let server = |one: &MemberView| {
            let process = self.roster.process(one.id);
            let keeps_up = one.alive && view.last.saturating_sub(one.matched) <= MEMBER_CAUGHT_UP;
            if one.leads || (keeps_up && process != 0 && !differ.contains(&one.id)) {
                let same = before.get(&one.id).filter(|(earlier, _)| *earlier == process);
                healthy.insert(one.id, same.copied().unwrap_or((process, now)));
            }
            let (host, _) = one.member.peer.rsplit_once(':').unwrap_or_default();
            Server {
                id: one.id,
                address: host.to_owned(),
                role: one.member.role,
                leads: one.leads,
                process,
                healthy_for: healthy
                    .get(&one.id)
                    .map(|(_, since)| (now - *since).as_micros() as u64),
            }
        };
        Ok(view.members.iter().map(server).collect())
    }

    async fn read<Q: Query>(&self, query: Q) -> Result<Q::Output, String> {
        let read = self.node.read(origin(), Consistency::Current, query).await;
        Ok(read.map_err(|error| error.to_string())?.0)
    }

    async fn commit(&self, command: RollCommand) -> Result<(), String> {
        let written = self.node.write(origin(), command.clone()).await;
        written.map_err(|error| error.to_string())?;
        match command {
            RollCommand::Begin { why, .. } | RollCommand::Step { why, .. } => {
                tracing::info!(why, "a step of a roll")
            }
            RollCommand::Generation { why, .. } => tracing::info!(why, "the generations of workers change"),
            RollCommand::Load(_) => {}
        }
        Ok(())
    }

    fn note(&self, topic: &'static str, text: Option<String>) {
        let mut notes = self.notes();
        notes.remove(topic);
        notes.extend(text.map(|text| (topic, text)));
        telemetry::roll_faults(notes.keys().filter(|topic| **topic != "waiting").count());
    }

    fn report(&self, topic: &'static str, done: Result<(), String>) {
        match &done {
            Ok(()) => self.alarms.clear(topic),
            Err(why) => {
                self.alarms
                    .raise_after(FAULT_GRACE, topic, "a roll, a size or an image is held up", why)
            }
        }
        self.note(topic, done.err());
    }

    fn notes(&self) -> MutexGuard<'_, BTreeMap<&'static str, String>> {
        self.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn begin(view: &RollsView, plan: RollPlan) -> RollCommand {
    let goal = match &plan.goal {
        Goal::Release => "the newest versions of their launch templates".to_owned(),
        Goal::Back => "what they ran before the last release".to_owned(),
        Goal::Size(size) => format!("the size that the schedule wants: {size}"),
    };
    RollCommand::Begin {
        after: view.rolls.last().map_or(0, |last| last.id),
        why: format!("servers to change: {}; they get {goal}", plan.changes.len()),
        plan,
    }
}

#[tonic::async_trait]
impl Rolling for Roller {
    async fn prepare(
        &self,
        view: &RollsView,
        goal: Goal,
        allows_downtime: bool,
    ) -> Result<Option<RollCommand>, String> {
        let plan = self.plan(view, goal, allows_downtime).await?;
        // After a failed roll, an empty one puts on record that all is well again.
        let has_failed = matches!(
            view.rolls.last().and_then(Roll::end),
            Some((RollOutcome::Failed, _))
        );
        if plan.changes.is_empty() && self.release(view).is_none() && !has_failed {
            return Ok(None);
        }
        self.record_baseline(view).await?;
        Ok(Some(begin(view, plan)))
    }

    fn waiting(&self) -> String {
        self.notes().values().cloned().collect::<Vec<_>>().join("; ")
    }
}
