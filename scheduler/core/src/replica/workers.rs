//! Handles workers: their first message on a stream, their heartbeats and their results.

use super::{Answer, Origin, Output, Replica, WorkerMessage};
use crate::command::{Command, Join, TaskResults};
use crate::event::Cause;
use crate::leader::health::crawls::crawl;
use crate::limits::*;
use crate::records::rows::{Row, Rows};
use crate::reply::CommandError;
use crate::state::work::workers::SessionState;
use crate::types::*;
use crate::validate;
use crate::version::{BLAME, COMPRESSION, PUSH};

/// Maximum number of bytes of results in one entry: half of an entry's limit.
const REPORT_BYTES: usize = ENTRY_BYTES_MAX / 2;

/// Estimated size of a worker's [`TaskResults`] without its rows, in bytes.
const REPORT_HEAD: usize = 32;

impl Replica {
    /// Handles an agent's first message on a stream. If the agent's session is still live, it continues. Otherwise the
    /// agent joins through a log entry, or is refused.
    pub(super) fn on_hello(
        &mut self,
        request_id: RequestId,
        by: Caller,
        mut join: Box<Join>,
        session: Option<(ClusterId, WorkerId)>,
        out: &mut Output,
    ) {
        if let Err(rejected) =
            validate::join(&join).and_then(|()| self.state.check_not_revoked(&join.name, None))
        {
            return self.answer(request_id, Err(rejected.into()), out);
        }
        if self.config.own_machines
            && !self.is_own(&join)
            && !join.name.starts_with(crate::limits::SERVER_WORKER)
        {
            let why = "no launch of this cluster started such a machine".to_owned();
            let field = "name";
            return self.answer(request_id, Err(CommandError::Invalid { field, why }.into()), out);
        }
        if self.state.version() < PUSH {
            *join = join.before_push();
        } else if self.state.version() < crate::version::VERSION_SPEEDS {
            *join = join.without_disk();
        } else if self.state.version() < crate::version::BULK {
            *join = join.before_bulk();
        }
        let alive = session
            .filter(|(cluster, _)| *cluster == self.config.cluster)
            .and_then(|(_, worker)| {
                let live = self.state.workers.live(worker)?;
                let is_same = live.join.name == join.name && live.join.nonce == join.nonce;
                (is_same && live.join.platform == join.platform).then_some(worker)
            });
        match alive {
            Some(worker) => self.welcome(request_id, worker, out),
            None if self.is_twin(&join) => {
                self.answer(request_id, Err(CommandError::NameTaken.into()), out);
            }
            None => {
                let command = Command::WorkerJoined(join);
                let origin = Origin::Hello(request_id, self.state.version());
                self.propose_for(origin, by, TraceId::default(), command, out);
            }
        }
    }

    /// True if the worker's machine exists and comes from a launch of this cluster, in the pool that the worker names.
    fn is_own(&self, join: &Join) -> bool {
        let machine = self.state.machines.get(&InstanceId(join.name.clone()));
        machine.is_some_and(|one| one.is_live() && !one.is_orphan() && one.pool == join.pool)
    }

    /// True if another process with the worker's name spoke at most three heartbeats ago. Two workers with one name
    /// would end each other's sessions in turn. A restarted agent gets in once its predecessor has been silent for
    /// longer.
    fn is_twin(&self, join: &Join) -> bool {
        let Some(named) = self.state.workers.named(&join.name) else {
            return false;
        };
        let other = self
            .state
            .workers
            .get(named)
            .is_some_and(|worker| worker.join.nonce != join.nonce);
        other
            && self
                .leader
                .as_ref()
                .is_some_and(|leader| leader.heard_recently(named, self.elapsed))
    }

    pub(super) fn welcome(&mut self, request_id: RequestId, worker: WorkerId, out: &mut Output) {
        let (elapsed, now) = (self.elapsed, self.state.now());
        let Some(leader) = &mut self.leader else { return };
        leader.heard_from(worker, elapsed, None);
        // Forget the worker's progress: it reports its progress again on the new stream.
        leader.cursors.remove(&worker);
        let heard = leader.heard.get_mut(&worker).expect("just heard");
        // Until the worker reports its spool, assume that it holds a result.
        (heard.full, heard.leaving, heard.spooled) = (false, false, heard.spooled.max(1));
        leader.plan_wanted = true;
        let (cluster, term) = (self.config.cluster.clone(), leader.term);
        let orphan_for = self.state.meta().settings.orphan_for();
        self.requests.welcomed.insert(worker);
        self.answer(
            request_id,
            Ok(Answer::Welcome {
                worker,
                cluster,
                term,
                now,
                orphan_for,
            }),
            out,
        );
    }

    /// Handles a worker's message.
    pub(super) fn on_worker_message(&mut self, worker: WorkerId, report: WorkerMessage, out: &mut Output) {
        let elapsed = self.elapsed;
        let live = self
            .state
            .workers
            .live(worker)
            .map(|worker| (worker.state, worker.join.slots));
        let Some(leader) = self.leader.as_mut().filter(|leader| leader.ready) else {
            return;
        };
        let Some((standing, slots)) = live else {
            out.disconnect.push(worker);
            return;
        };
        match report {
            WorkerMessage::Heartbeat {
                running,
                spooled,
                spool_full,
                pace,
                mut cursors,
                at_risk,
            } => {
                leader.plan_wanted |= !leader.may_assign_to(worker, elapsed);
                leader.paces.insert(worker, pace.for_slots(slots));
                // Photos that wait for their source leave room for others.
                let before = leader.cursors.get(&worker).map(|before| &before.delayed);
                leader.plan_wanted |= !cursors.delayed.is_empty() && before != Some(&cursors.delayed);
                cursors.crawl = crawl(&self.state, &cursors, running);
                if let Some((spec, _)) = cursors.crawl {
                    leader.health.workers.record_crawl(worker, spec, elapsed);
                } else if let Some(failures) = leader.health.workers.of(worker).filter(|_| running == 0) {
                    // Once its first photos have moved, it fetches the next ones. They must move too.
                    let before = leader.cursors.get(&worker).and_then(|before| before.crawl);
                    cursors.crawl = before.filter(|(spec, _)| failures.is_paused(*spec, elapsed));
                }
                leader.cursors.insert(worker, cursors);
                leader.heard_from(worker, elapsed, Some((running, spooled)));
                let heard = leader.heard.get_mut(&worker).expect("just heard");
                heard.full = spool_full;
                // Never clear `at_risk` here: the cloud may have reported the risk to the leader before the machine
                // knew of it.
                heard.at_risk |= at_risk;
            }
            WorkerMessage::Results {
                results,
                running,
                spooled,
            } => {
                leader.heard_from(worker, elapsed, Some((running, spooled)));
                self.propose_results(worker, results, out);
            }
            WorkerMessage::InterruptionNotice { within } => {
                leader.heard_from(worker, elapsed, None);
                let at = Time(
                    leader
                        .clock
                        .peek(self.now)
                        .0
                        .saturating_add(micros(within).saturating_mul(self.config.clock_rate)),
                );
                let machine = self
                    .state
                    .machines
                    .of_worker(worker)
                    .map(|(machine, _)| machine.clone());
                match machine {
                    Some(machine) => self.on_interruption_notice(machine, at),
                    None if standing == SessionState::Active => self.duty(Command::WorkerDrain { worker }),
                    None => {}
                }
            }
            WorkerMessage::Leaving { empty, drained } => {
                leader.heard_from(worker, elapsed, None);
                // If the worker leaves only because it was drained (`drained`), do not mark it as leaving: a drained
                // worker gets no new work anyway. If the drain was taken back meanwhile, the mark would wrongly keep
                // new work away.
                leader.heard.get_mut(&worker).expect("just heard").leaving |= !drained;
                if standing == SessionState::Active && !drained {
                    self.duty(Command::WorkerDrain { worker });
                }
                if empty {
                    self.duty(Command::WorkerLeft { worker });
                }
            }
        }
    }

    /// Proposes results in entries of bounded size. A result that is too large becomes a failure.
    fn propose_results(&mut self, worker: WorkerId, reports: Vec<TaskResults>, out: &mut Output) {
        if self.proposals.own_bytes() > 2 * self.config.limits.propose_bytes_waiting {
            // The worker keeps its results and reports them again on its next stream.
            out.disconnect.push(worker);
            return;
        }
        let mut batch = Vec::new();
        let (mut rows, mut bytes) = (0, 0);
        let version = self.state.version();
        for mut report in reports.into_iter().flat_map(|report| sized(report, version)) {
            let remedy = self.leader.as_mut().and_then(|leader| {
                let seen = (&self.state, &*leader.market, leader.clock.peek(self.now));
                leader.health.review(seen, worker, &mut report)
            });
            remedy.into_iter().for_each(|command| self.duty(command));
            if version < BLAME {
                report = before_blame(report);
            }
            if batch.is_empty()
                || (bytes + report.bytes() <= REPORT_BYTES && rows < self.config.limits.entry_results)
            {
                rows += report.rows.len() as usize;
                bytes += report.bytes() + REPORT_HEAD;
                batch.push(report);
                continue;
            }
            (rows, bytes) = (report.rows.len() as usize, report.bytes() + REPORT_HEAD);
            let full = std::mem::replace(&mut batch, vec![report]);
            self.propose_batch(worker, full);
        }
        if !batch.is_empty() {
            self.propose_batch(worker, batch);
        }
    }

    fn propose_batch(&mut self, worker: WorkerId, results: Vec<TaskResults>) {
        let actor = self
            .state
            .workers
            .get(worker)
            .map(|worker| worker.join.name.clone())
            .unwrap_or_default();
        self.propose_as(Origin::Results, actor, Command::RecordResults { worker, results });
    }
}

/// Splits a report into pieces that fit into an entry, with each result within its limits and in a form that
/// the cluster's `version` knows.
fn sized(mut report: TaskResults, version: u16) -> Vec<TaskResults> {
    if version < PUSH {
        (report.version, report.logs) = Default::default();
    }
    if version < COMPRESSION {
        report.rows = report.rows.decompressed();
    }
    if validate::task_results(&report).is_ok() && report.bytes() <= REPORT_BYTES {
        return vec![report];
    }
    report.rows = report.rows.decompressed();
    let rows = (report.first..).zip(report.rows.iter());
    rows.map(|(task, row)| single(&report, task, row)).collect()
}

/// A report as a cluster below version [`BLAME`] knows it. There an excused attempt counts as handed back.
fn before_blame(report: TaskResults) -> TaskResults {
    let cause = report.cause.map(|cause| match cause {
        _ if report.is_excused => Cause::Released,
        Cause::Store | Cause::Source | Cause::Denied => Cause::Fetch,
        Cause::Setup | Cause::Memory => Cause::Recogniser,
        known => known,
    });
    TaskResults {
        cause,
        is_excused: false,
        steps: Vec::new(),
        ..report
    }
}

/// The part of a report for one task; a failure if its result is too large.
fn single(report: &TaskResults, task: u64, row: Row) -> TaskResults {
    let one = |cause, row| TaskResults {
        job: report.job,
        first: task,
        fence: report.fence,
        cause,
        rows: Rows::one(row),
        version: report.version,
        logs: Vec::from_iter(report.logs.get((task - report.first) as usize).cloned()),
        is_excused: false,
        steps: Vec::from_iter(report.steps.get((task - report.first) as usize).copied()),
    };
    let whole = one(report.cause, row);
    match validate::task_results(&whole) {
        Ok(()) => whole,
        Err(rejected) => {
            let why = rejected.to_string();
            let output = why.as_bytes();
            one(Some(Cause::ResultTooLarge), Row { output, ..row })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::rows::RowsBuilder;

    #[test]
    fn an_older_cluster_records_no_compressed_results() {
        let row = |output| Row {
            started: Time(1),
            ended: Time(2),
            output,
        };
        let frame = rebound_proto::compression::compress(&[7; 1_000]).unwrap();
        let mut builder = RowsBuilder::new(0, true);
        builder.push(row(&frame[..]));
        let report = TaskResults {
            job: JobId(1),
            first: 5,
            fence: Fence(2),
            cause: None,
            rows: builder.finish(),
            logs: Vec::new(),
            is_excused: false,
            steps: Vec::new(),
            version: None,
        };
        assert_eq!(sized(report.clone(), COMPRESSION)[0], report);
        assert_eq!(
            sized(report, COMPRESSION - 1)[0].rows,
            Rows::one(row(&[7; 1_000][..]))
        );
    }

    #[test]
    fn a_report_that_no_entry_could_hold_goes_one_by_one() {
        let output = vec![7; RESULT_BYTES_MAX];
        let report = |count: usize| {
            let mut builder = RowsBuilder::default();
            for _ in 0..count {
                builder.push(Row {
                    started: Time(1),
                    ended: Time(2),
                    output: &output,
                });
            }
            TaskResults {
                job: JobId(1),
                first: 5,
                fence: Fence(2),
                cause: None,
                rows: builder.finish(),
                logs: Vec::new(),
                is_excused: false,
                steps: Vec::new(),
                version: None,
            }
        };
        let fits = REPORT_BYTES / (RESULT_BYTES_MAX + 32);
        assert_eq!(sized(report(fits), COMPRESSION).len(), 1);
        let firsts: Vec<u64> = sized(report(fits + 1), COMPRESSION)
            .iter()
            .map(|one| one.first)
            .collect();
        assert_eq!(firsts, (5..=5 + fits as u64).collect::<Vec<_>>());
    }
}
