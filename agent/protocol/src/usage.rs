//! The processor time and memory that processes use, as Linux's `/proc` tells them.

use std::time::Duration;

use procfs_core::process::{Io, SmapsRollup, Stat, Status};
use procfs_core::{CpuInfo, ExplicitSystemInfo, FromRead as _, FromReadSI as _, KernelStats};

/// Linux reports processor time in hundredths of a second, on x86-64 and on Arm.
const TICKS_PER_SECOND: u64 = 100;

/// The resources that one process has used since it began.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// Processor time that the process spent in its own code.
    pub user: Duration,
    /// Processor time that the kernel spent on the process.
    pub system: Duration,
    /// Processor time of the children that the process has waited for.
    pub children: Duration,
    /// The largest amount of memory that the process has held at any time, in bytes.
    pub peak_rss: u64,
    /// Memory that the process holds now, in bytes.
    pub rss: u64,
    /// The part of `rss` that is mapped from files, in bytes.
    pub file_rss: u64,
    /// Bytes that the process caused to be written to disks.
    pub written: u64,
}

impl Usage {
    /// The resources that a running process has used; none if it has ended.
    pub fn of(process: u32) -> Option<Usage> {
        let stat = Stat::from_file(format!("/proc/{process}/stat")).ok()?;
        let status = Status::from_file(format!("/proc/{process}/status")).ok()?;
        Some(Usage {
            user: ticks(stat.utime),
            system: ticks(stat.stime),
            children: ticks((stat.cutime + stat.cstime).unsigned_abs()),
            peak_rss: status.vmhwm? * 1024,
            rss: status.vmrss? * 1024,
            file_rss: status.rssfile.unwrap_or(0) * 1024,
            written: Io::from_file(format!("/proc/{process}/io")).map_or(0, |io| io.write_bytes),
        })
    }

    /// The resources that this process has used.
    pub fn own() -> Option<Usage> {
        Usage::of(std::process::id())
    }

    /// All processor time, with that of the children.
    pub fn cpu(&self) -> Duration {
        self.user + self.system + self.children
    }

    /// Processor time and written bytes since the earlier reading `before`. Memory is as in this reading.
    pub fn since(&self, before: &Usage) -> Usage {
        Usage {
            user: self.user.saturating_sub(before.user),
            system: self.system.saturating_sub(before.system),
            children: self.children.saturating_sub(before.children),
            written: self.written.saturating_sub(before.written),
            ..*self
        }
    }
}

/// The sum of what some processes of the same program use.
#[derive(Debug, Default)]
pub struct Total {
    /// Processor time since the processes started, including that of the children that they have waited for.
    pub cpu: Duration,
    /// Peak memory in MiB. File-backed pages count once, because all processes map the same files.
    pub memory_mib: u64,
}

impl Total {
    /// What these processes have used so far. Processes that are gone do not count.
    pub fn of(pids: &[u32]) -> Total {
        let all: Vec<Usage> = pids.iter().copied().filter_map(Usage::of).collect();
        let own: u64 = all
            .iter()
            .map(|one| one.peak_rss.saturating_sub(one.file_rss))
            .sum();
        let files = all.iter().map(|one| one.file_rss).max().unwrap_or(0);
        Total {
            cpu: all.iter().map(Usage::cpu).sum(),
            memory_mib: (own + files) >> 20,
        }
    }
}

/// The memory that the descendants of a process hold now, in bytes. Pages that they share count once. It is at least the
/// peak of each of them, so that a short peak between two calls counts too.
pub fn memory_below(process: u32) -> u64 {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let stats = Vec::from_iter(entries.filter_map(|entry| Stat::from_file(entry.path().join("stat")).ok()));
    let (mut parents, mut sum, mut peak) = (vec![process], 0, 0);
    while let Some(parent) = parents.pop() {
        for child in stats.iter().filter(|stat| stat.ppid as u32 == parent) {
            let child = child.pid as u32;
            let rollup = SmapsRollup::from_file(format!("/proc/{child}/smaps_rollup"));
            let maps = rollup.iter().flat_map(|rollup| &rollup.memory_map_rollup);
            sum += maps.filter_map(|map| map.extension.map.get("Pss")).sum::<u64>();
            peak = peak.max(Usage::of(child).map_or(0, |usage| usage.peak_rss));
            parents.push(child);
        }
    }
    sum.max(peak)
}

fn ticks(count: u64) -> Duration {
    Duration::from_millis(count * 1_000 / TICKS_PER_SECOND)
}

/// Processor time of the whole machine since its start.
#[derive(Default)]
pub struct Machine {
    busy: Duration,
    total: Duration,
}

impl Machine {
    /// The times up to now.
    pub fn now() -> Machine {
        // Of this, only the ticks matter for processor times.
        let system = ExplicitSystemInfo {
            ticks_per_second: TICKS_PER_SECOND,
            boot_time_secs: 0,
            page_size: 0,
            is_little_endian: true,
        };
        let Ok(KernelStats { total: cpu, .. }) = KernelStats::from_file("/proc/stat", &system) else {
            return Machine::default();
        };
        // The time of virtual machines (guests) is already included in `user` and `nice`.
        let others: u64 = [cpu.irq, cpu.softirq, cpu.steal].into_iter().flatten().sum();
        let busy = cpu.user + cpu.nice + cpu.system + others;
        Machine {
            busy: ticks(busy),
            total: ticks(busy + cpu.idle + cpu.iowait.unwrap_or(0)),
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
    let info = CpuInfo::from_file("/proc/cpuinfo").ok();
    let name = info.as_ref().and_then(|info| info.model_name(0));
    name.unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_processor_time_and_memory_are_found() {
        let own = [std::process::id()];
        let (before, machine) = (Total::of(&own), Machine::now());
        let usage = Usage::own().expect("this process is there");
        assert!(usage.rss > 0 && usage.peak_rss >= usage.rss, "{usage:?}");
        let mut rounds = 0u64;
        while Total::of(&own).cpu < before.cpu + Duration::from_millis(50) {
            rounds += 1;
            assert!(rounds < 10_000_000, "processor time does not pass");
        }
        assert!(before.memory_mib > 0);
        assert!(Machine::now().busy > machine.busy);
        assert_eq!(Total::of(&[u32::MAX]).memory_mib, 0, "there is no such process");
    }
}
