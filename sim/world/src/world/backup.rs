//! Checks invariant O2: a new cluster that is restored from a backup has all data of the backup. It accepts no results
//! from the old cluster's workers, and its fences are greater than the old ones. The backup is taken while faults
//! happen.

use rebound_core::command::{Command, Entry, Join, TaskResults};
use rebound_core::event::Verdict;
use rebound_core::plan::{Assign, AssignReason, Plan};
use rebound_core::records::table::{Digest, record_hash};
use rebound_core::records::{Row, RowsBuilder};
use rebound_core::reply::Reply;
use rebound_core::state::Founder;
use rebound_core::state::State;
use rebound_core::state::{Run, RunKey};
use rebound_core::types::*;
use rebound_sim::rng::Rng;

use super::World;
use crate::check::records;
use crate::disk::Image;

/// Earliest time of the backup, in percent of the time in which faults happen.
const FROM: u64 = 5;

/// The backup that the operator takes.
#[derive(Default)]
pub(super) struct Backup {
    /// When the operator takes the backup, in µs.
    due: Option<u64>,
    image: Option<Image>,
}

/// A restored state, to which further entries are applied.
struct Restored {
    state: State,
    term: Term,
}

impl Restored {
    fn apply(&mut self, actor: &str, command: Command) -> Result<Reply, String> {
        let entry = Entry {
            version: self.state.version(),
            at: self.state.now(),
            by: Caller {
                environment: String::new(),
                actor: actor.to_owned(),
                from: String::new(),
            },
            trace: TraceId::default(),
            command,
        };
        let next = self.state.applied() + 1;
        let applied = self.state.apply(next, self.term, Some(&entry));
        self.state.take_changes();
        records::check(&self.state);
        applied.reply.map_err(|why| why.to_string())
    }

    /// Reports results for a run that a worker held in the old cluster. Returns how many of these results were
    /// recorded.
    fn reports(&mut self, key: RunKey, run: &Run) -> Result<u64, String> {
        let row = Row {
            started: Time(0),
            ended: Time(0),
            output: b"from another cluster",
        };
        let mut rows = RowsBuilder::default();
        (run.first..=key.last).for_each(|_| rows.push(row));
        let report = TaskResults {
            job: key.job,
            first: run.first,
            fence: run.fence,
            cause: None,
            rows: rows.finish(),
            logs: Vec::new(),
            is_excused: false,
            steps: Vec::new(),
            version: None,
        };
        let worker = run.worker;
        let results = vec![report];
        match self.apply("restored", Command::RecordResults { worker, results })? {
            Reply::Ended { verdicts, .. } => {
                let counts = verdicts
                    .iter()
                    .filter(|judged| judged.verdict == Verdict::Recorded);
                Ok(counts.map(|judged| judged.count).sum())
            }
            other => Err(format!("{other:?}")),
        }
    }
}

impl World {
    /// Takes one backup while faults happen, from any server that is up and has an undamaged disk.
    pub(super) fn back_up(&mut self) {
        let (seed, storm) = (self.seed, self.faults.load.storm);
        let backup = &mut self.operator.backup;
        let draw = || Rng::new(seed).branch("backup").within(storm * FROM / 100, storm);
        let due = *backup.due.get_or_insert_with(draw);
        if self.now < due || backup.image.is_some() {
            return;
        }
        let fit = self.servers.iter().find(|server| {
            let image = server.disk.image();
            let begun = image.state_record(&State::member_key(server.id())).is_some();
            server.replica.is_some() && server.lost.is_none() && begun && !image.is_damaged()
        });
        self.operator.backup.image = fit.map(|server| server.disk.image().pairs());
    }

    /// Restores the backup into a new cluster with [`Command::Restore`], and reports a violation if invariant O2 is
    /// broken.
    pub(super) fn check_backup(&mut self) {
        let Some(image) = self.operator.backup.image.take() else {
            return;
        };
        let restored = self.restore(&image);
        match restored {
            Ok(refused) => {
                self.count("backups restored");
                *self
                    .counters
                    .entry("results of another cluster refused")
                    .or_default() += refused;
            }
            Err(why) => self.checks.violated(format!("O2: {why}")),
        }
    }

    /// Restores the backup and checks it. Returns how many results of the old cluster were refused, or what is wrong.
    fn restore(&mut self, image: &Image) -> Result<u64, String> {
        let state = image.load_state().map_err(|why| why.to_string())?;
        let (index, term) = (state.applied(), state.meta().applied_term);
        let mut kept = Digest::default();
        let pairs = image.kept.iter();
        pairs.for_each(|(key, value)| kept.add(record_hash(key, value)));
        if kept != state.kept_digest() || self.checks.differs(index, state.digest()) {
            return Err(format!("the backup of index {index} is not what was there"));
        }
        let runs: Vec<(RunKey, Run)> = state
            .workers
            .iter()
            .flat_map(|(worker, _)| state.runs.of_worker(worker))
            .collect();
        let (waiting, fence) = (state.environments.waiting(), state.environments.assigned());
        let cluster = ClusterId("restored".into());
        let founders = vec![Founder::named(ReplicaId(1))];
        let mut restored = Restored { state, term };
        let command = Command::Restore { cluster, founders };
        let counter = crate::commands::counter(&command);
        restored.apply("restore", command)?;
        self.count(counter);
        let mut refused = 0;
        for (key, run) in &runs {
            let counted = restored.reports(*key, run)?;
            if counted > 0 {
                let job = key.job;
                return Err(format!(
                    "{counted} results of job {job} by {} count again",
                    run.fence
                ));
            }
            refused += key.last - run.first + 1;
        }
        let state = &restored.state;
        if state.meta().cluster.0 != "restored" || state.workers.live_count() > 0 {
            let live = state.workers.live_count();
            return Err(format!("{live} sessions of {} go on", state.meta().cluster));
        }
        // Fewer photos may wait after the restore: it ends overdue photos if their job's spec says to drop late photos.
        let now = (state.environments.waiting(), state.environments.assigned());
        if now.0 > waiting + fence || now.1 > 0 {
            return Err(format!(
                "{waiting} photos waited and {fence} were given; then {now:?}"
            ));
        }
        match runs.first() {
            Some((key, run)) => reassigned(&mut restored, *key, run).map(|()| refused),
            None => Ok(refused),
        }
    }
}

/// Takes a photo that a worker of the old cluster held, and assigns it to a new worker. The new fence must be greater
/// than the old one, and the old worker's result must still not count.
fn reassigned(restored: &mut Restored, key: RunKey, before: &Run) -> Result<(), String> {
    let old = restored.state.workers.get(before.worker).expect("it held a run");
    let join = Join {
        name: "restored".to_owned(),
        ..old.join.clone()
    };
    let joined = restored.apply("restored", Command::WorkerJoined(Box::new(join)))?;
    let Reply::Joined { worker } = joined else {
        return Err(format!("{joined:?}"));
    };
    let reason = AssignReason::FreeSlot {
        rank: 0,
        candidates: 1,
    };
    let assign = Assign {
        worker,
        job: key.job,
        first: before.first,
        count: 1,
        reason,
    };
    let plan = Plan {
        at: restored.state.applied(),
        assign: vec![assign],
        ..Plan::default()
    };
    restored.apply("restored", Command::ApplyPlan(plan))?;
    // The photo may still have to wait before its next attempt, or may have ended when the backup was restored.
    let Some((now_key, now)) = restored.state.runs.of_task(key.env, key.job, before.first) else {
        return Ok(());
    };
    let only = RunKey {
        last: before.first,
        ..now_key
    };
    if now.fence <= before.fence || restored.reports(only, before)? > 0 {
        let (job, task, was) = (key.job, before.first, before.fence);
        return Err(format!(
            "{job}/{task} was given by {was} and again by {}",
            now.fence
        ));
    }
    match restored.reports(only, &now)? {
        1 => Ok(()),
        counted => Err(format!("{counted} results counted that should have been one")),
    }
}
