//! The memory of this machine and of this process, as Linux reports it.

/// One reading of the memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Memory {
    /// What a new process can get without swapping, and within a container's limit.
    pub available_mib: u64,
    /// What this process holds, without mapped files.
    pub own_mib: u64,
}

impl Memory {
    /// `None` if the system does not say.
    pub fn read() -> Option<Memory> {
        let limits = rebound_memory::limits();
        let available = limits.iter().map(|one| one.max.saturating_sub(one.used)).min()?;
        let own = std::fs::read_to_string("/proc/self/status").ok()?;
        Some(Memory {
            available_mib: available >> 20,
            own_mib: mib(&own, "RssAnon:").or_else(|| mib(&own, "VmRSS:"))?,
        })
    }
}

fn mib(text: &str, key: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(key))?;
    let kib: u64 = line.split_whitespace().next()?.parse().ok()?;
    Some(kib / 1_024)
}

/// All resident memory of this process in MiB, with the files that it has mapped.
pub fn resident_mib() -> Option<u64> {
    mib(&std::fs::read_to_string("/proc/self/status").ok()?, "VmRSS:")
}
