//! Reads the processor time and memory use of processes from Linux's `/proc`.

use std::fs;
use std::time::Duration;

/// The sum of what some processes use.
#[derive(Debug, Default)]
pub struct Usage {
    /// Processor time since the processes started, including that of the children that they have waited for.
    pub cpu: Duration,
    /// Peak memory in MiB. File-backed pages count once, because all processes map the same files.
    pub memory_mib: u64,
}

impl Usage {
    /// What these processes have used so far. Processes that are gone do not count.
    pub fn of(pids: &[u32]) -> Usage {
        let mut files = 0;
        let mut own = 0;
        let mut cpu = Duration::ZERO;
        for pid in pids {
            let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
            cpu += cpu_of(&stat).unwrap_or_default();
            let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
            let shared = kib(&status, "RssFile");
            files = files.max(shared);
            own += kib(&status, "VmHWM").saturating_sub(shared);
        }
        Usage {
            cpu,
            memory_mib: (own + files) / 1024,
        }
    }
}

/// Processor time in `/proc/PID/stat`: that of the process, and that of the children that it has waited for.
fn cpu_of(stat: &str) -> Option<Duration> {
    // Skip the program's name, which is in parentheses and may contain any character. The rest starts with field 3.
    let (_, rest) = stat.rsplit_once(") ")?;
    let times = rest.split(' ').skip(14 - 3).take(4);
    Some(ticks(times.filter_map(|time| time.parse::<u64>().ok()).sum()))
}

/// Converts clock ticks, the unit in which Linux reports processor time, to a duration.
fn ticks(count: u64) -> Duration {
    // SAFETY: only returns a number.
    let a_second = unsafe { libc::sysconf(libc::_SC_CLK_TCK) };
    Duration::from_secs_f64(count as f64 / a_second.max(1) as f64)
}

fn kib(status: &str, field: &str) -> u64 {
    let line = status.lines().find_map(|line| line.strip_prefix(field));
    let number = line.and_then(|rest| rest.trim_start_matches(':').split_whitespace().next());
    number.and_then(|number| number.parse().ok()).unwrap_or(0)
}

/// Processor time of the whole machine since its start.
pub struct Machine {
    busy: Duration,
    total: Duration,
}

impl Machine {
    /// The times up to now.
    pub fn now() -> Machine {
        let stat = fs::read_to_string("/proc/stat").unwrap_or_default();
        // The fields are user, nice, system, idle, iowait, irq, softirq and steal. The time of virtual machines
        // (guests) is already included in the first two.
        let times = stat.lines().next().unwrap_or_default().split_whitespace().skip(1);
        let times: Vec<u64> = times.take(8).filter_map(|time| time.parse().ok()).collect();
        let idle = times.iter().skip(3).take(2).sum::<u64>();
        let total = times.iter().sum::<u64>();
        Machine {
            busy: ticks(total - idle),
            total: ticks(total),
        }
    }

    /// The share of the machine's processor time that other programs used since the sample `before`. `own` is the time
    /// that the benchmark itself used meanwhile.
    pub fn others(&self, before: &Machine, own: Duration) -> f64 {
        let busy = self.busy.saturating_sub(before.busy).saturating_sub(own);
        let total = self.total.saturating_sub(before.total);
        busy.as_secs_f64() / total.as_secs_f64().max(0.01)
    }
}

/// Model of the processor, as Linux names it; empty if it names none, as on Arm.
pub fn processor() -> String {
    let info = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = info.lines().find_map(|line| line.strip_prefix("model name"));
    let name = model.and_then(|rest| rest.split_once(':')).map(|(_, name)| name);
    name.unwrap_or_default().trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_processor_time_and_memory_are_found() {
        let own = [std::process::id()];
        let before = Usage::of(&own);
        let mut rounds = 0u64;
        while Usage::of(&own).cpu < before.cpu + Duration::from_millis(20) {
            rounds += 1;
            assert!(rounds < 10_000_000, "processor time does not pass");
        }
        assert!(before.memory_mib > 0);
        assert_eq!(Usage::of(&[u32::MAX]).memory_mib, 0, "there is no such process");
    }

    #[test]
    fn names_with_spaces_do_not_shift_the_fields() {
        let stat = "7 (a) b) S 1 7 7 0 -1 0 0 0 0 0 100 20 3 4 20 0 1 0 5";
        assert_eq!(cpu_of(stat), Some(ticks(127)));
    }
}
