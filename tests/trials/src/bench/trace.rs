//! The steps of one job, from the leader's log lines and from what the client saw.

use serde::Serialize;

/// The `kind` of an event in the leader's log, and its name in a trace.
const STEPS: [(&str, &str); 10] = [
    ("tasks_queued", "TasksQueued"),
    ("tasks_late", "TasksLate"),
    ("dropped", "Dropped"),
    ("job_closed", "JobClosed"),
    ("run_assigned", "RunGiven"),
    ("run_reassigned", "RunRegiven"),
    ("piece_dropped", "PieceDropped"),
    ("recorded", "Recorded"),
    ("refused", "Refused"),
    ("requeued", "Requeued"),
];

/// One step of a job.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Step {
    /// Time since the job's submit, in milliseconds.
    pub at_ms: f64,
    /// What happened in this step.
    pub what: String,
}

/// The steps of one job so far.
pub struct Trace {
    moments: Vec<Step>,
}

impl Trace {
    /// Reads a job's steps from the leader's log file, which must list the events of all applied entries. If an event
    /// of one kind occurs several times, only the first and the last become steps. `asked_us` is the time of the job's
    /// submit, in µs since 1970.
    pub fn of_log(log: &str, job: u64, asked_us: u64) -> Trace {
        let mut trace = Trace { moments: Vec::new() };
        let named = format!("job={job} ");
        let mut seen: Vec<(&str, f64, f64)> = Vec::new();
        for line in log.lines().filter(|line| line.contains(&named)) {
            let Some((at, kind)) = read(line) else { continue };
            let at_ms = (at - asked_us as i64) as f64 / 1e3;
            match seen.iter_mut().find(|(known, ..)| *known == kind) {
                Some((.., last)) => *last = at_ms,
                None => seen.push((kind, at_ms, at_ms)),
            }
        }
        for (kind, first, last) in seen {
            let what = format!("leader: applied {kind}");
            if first == last {
                trace.add(first, &what);
            } else {
                trace.add(first, &format!("{what}, the first"));
                trace.add(last, &format!("{what}, the last"));
            }
        }
        trace
    }

    /// Adds a step to the trace.
    pub fn add(&mut self, at_ms: f64, what: &str) {
        self.moments.push(Step {
            at_ms,
            what: what.to_owned(),
        });
    }

    /// All steps of the job, in order of time.
    pub fn in_order(mut self) -> Vec<Step> {
        self.moments
            .sort_by(|one, other| one.at_ms.total_cmp(&other.at_ms));
        self.moments
    }
}

/// Parses a log line: when it was written, in µs since 1970, and which kind of event it reports.
fn read(line: &str) -> Option<(i64, &str)> {
    let (stamp, rest) = line.split_once(' ')?;
    let at: jiff::Timestamp = stamp.parse().ok()?;
    let kind = match rest.split_once(" kind=\"") {
        Some((_, kind)) => {
            let (kind, _) = kind.split_once('"')?;
            STEPS.iter().find(|(known, _)| *known == kind)?.1
        }
        None if rest.contains(": job opened ") => "JobOpened",
        None if rest.contains(": job done ") => "JobDone",
        None => return None,
    };
    Some((at.as_microsecond(), kind))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_lines_become_moments() {
        let log = "\
2026-01-02T00:00:00.001500Z  INFO rebound_scheduler::telemetry: job opened index=7 job=7 trace=ab name=
2026-01-02T00:00:00.002000Z DEBUG rebound_scheduler::telemetry: fact index=8 job=7 trace=ab kind=\"run_assigned\"
2026-01-02T00:00:00.002500Z DEBUG rebound_scheduler::telemetry: fact index=9 job=7 trace=ab kind=\"recorded\"
2026-01-02T00:00:00.002600Z DEBUG rebound_scheduler::telemetry: fact index=9 job=77 trace=ab kind=\"recorded\"
2026-01-02T00:00:00.003000Z DEBUG rebound_scheduler::telemetry: fact index=9 job=7 trace=ab kind=\"recorded\"
no time job=7 ";
        let mut trace = Trace::of_log(log, 7, 1_767_312_000_001_000);
        trace.add(0.7, "client: knows");
        let told: Vec<(f64, String)> = trace
            .in_order()
            .into_iter()
            .map(|moment| (moment.at_ms, moment.what))
            .collect();
        let expected = [
            (0.5, "leader: applied JobOpened"),
            (0.7, "client: knows"),
            (1.0, "leader: applied RunGiven"),
            (1.5, "leader: applied Recorded, the first"),
            (2.0, "leader: applied Recorded, the last"),
        ];
        assert_eq!(told, expected.map(|(at, what)| (at, what.to_owned())));
    }
}
