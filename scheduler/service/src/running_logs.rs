//! What long attempts have printed so far. Only the leader's memory has that: the log of an attempt is stored at its end.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, PoisonError};

use rebound_core::types::WorkerId;
use rebound_proto::v1;

/// How much of the end of one attempt's output is kept, in bytes.
const ATTEMPT_BYTES: usize = 64 * 1024;
/// The server keeps so many bytes and so many attempts in all. Beyond that, the attempt that began to print first goes.
const KEPT: (usize, usize) = (16 << 20, 20_000);

/// A job, a task, and the worker that has told.
type Key = (u64, u64, u64);

/// The running logs that workers have sent to this server.
#[derive(Default)]
pub struct RunningLogs(Mutex<Logs>);

#[derive(Default)]
struct Logs {
    /// Each with the fence of its attempt.
    all: BTreeMap<Key, (u64, v1::RunningLog)>,
    order: VecDeque<Key>,
    bytes: usize,
}

impl RunningLogs {
    /// Adds new lines.
    pub fn record(&self, worker: WorkerId, printed: &v1::Printed) {
        let logs = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (printed.job, printed.task, worker.0);
        let (fence, log) = logs.all.entry(key).or_insert_with(|| {
            logs.order.push_back(key);
            Default::default()
        });
        logs.bytes -= log.text.len();
        if std::mem::replace(fence, printed.given) != printed.given {
            // A fence would tell a tenant how much others write.
            *log = v1::RunningLog {
                attempt: rand::random(),
                ..Default::default()
            };
        }
        log.text += &printed.text;
        let cut = log
            .text
            .ceil_char_boundary(log.text.len().saturating_sub(ATTEMPT_BYTES));
        log.start += cut as u64;
        log.text.drain(..cut);
        logs.bytes += log.text.len();
        while logs.bytes > KEPT.0 || logs.order.len() > KEPT.1 {
            let oldest = logs.order.pop_front().and_then(|key| logs.all.remove(&key));
            logs.bytes -= oldest.map_or(0, |(_, log)| log.text.len());
        }
    }

    /// The log of a task's latest attempt. Only those `workers` count that have held the task.
    pub(crate) fn of(
        &self,
        job: u64,
        task: u64,
        workers: impl Iterator<Item = u64>,
    ) -> Option<v1::RunningLog> {
        let logs = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let told = workers.filter_map(|worker| logs.all.get(&(job, task, worker)));
        told.max_by_key(|(fence, _)| *fence).map(|(_, log)| log.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_has_the_end_of_its_latest_attempt_as_its_own_workers_tell_it() {
        let logs = RunningLogs::default();
        let tell = |worker, given, text: &str| {
            let printed = v1::Printed {
                job: 1,
                task: 2,
                given,
                text: text.to_owned(),
            };
            logs.record(WorkerId(worker), &printed);
            logs.of(1, 2, [7, 8].into_iter()).unwrap()
        };
        let first = tell(7, 10, "a\n");
        assert_eq!(tell(9, 99, "of a stranger"), first);
        let long = tell(7, 10, &"é".repeat(ATTEMPT_BYTES / 2));
        assert_eq!(
            (long.attempt, long.start, long.text.len()),
            (first.attempt, 2, ATTEMPT_BYTES)
        );
        let second = tell(8, 11, "b\n");
        assert_eq!((second.start, &*second.text), (0, "b\n"));
        assert_ne!(second.attempt, first.attempt);
    }
}
