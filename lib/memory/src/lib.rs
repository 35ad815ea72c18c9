//! How much memory this process may use: the machine's, or less if a cgroup says so.
//!
//! The standard library does the same for processors, in `available_parallelism`.
//!
//! A server's imports and caches share a part of that memory. Start with [`Lease`].

use std::path::{Path, PathBuf};

mod budget;
mod cache;
mod meter;

pub use budget::{Lease, Refusal};
pub use cache::Cache;
pub use meter::{Checked, Metered, checkpoint, is_leased, reserve, within};

/// The files in which a cgroup of version 2 or 1 has a limit, in bytes.
const LIMIT_FILES: [&str; 3] = ["memory.max", "memory.high", "memory.limit_in_bytes"];

/// The memory of the machine or of a cgroup, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    /// What all processes under the limit hold, without cached files, which Linux drops when it needs room.
    pub used: u64,
    pub max: u64,
}

/// All limits that hold for this process. Empty if the system says nothing.
pub fn limits() -> Vec<Limit> {
    read_limits(|path| std::fs::read_to_string(path).unwrap_or_default())
}

/// The lowest of all [`limits`] and of those that `ulimit` sets, in bytes.
fn lowest_limit() -> Option<u64> {
    let own = std::fs::read_to_string("/proc/self/limits").unwrap_or_default();
    let own = ["Max data size", "Max address space"].map(|name| field(&own, name));
    limits()
        .into_iter()
        .map(|limit| limit.max)
        .chain(own.into_iter().flatten())
        .min()
}

/// `read` gives a file's text, which is empty if there is none.
fn read_limits(read: impl Fn(&Path) -> String) -> Vec<Limit> {
    let [info, groups, mounts] =
        ["/proc/meminfo", "/proc/self/cgroup", "/proc/self/mountinfo"].map(|path| read(Path::new(path)));
    let machine = field(&info, "MemTotal:").map(|kib| Limit {
        used: kib.saturating_sub(field(&info, "MemAvailable:").unwrap_or(kib)) * 1024,
        max: kib * 1024,
    });
    let folders = mounts.lines().filter_map(|mount| own_folders(mount, &groups));
    let cgroups = folders.flatten().filter_map(|folder| {
        let number = |name: &str| read(&folder.join(name)).trim().parse::<u64>().ok();
        let max = LIMIT_FILES.into_iter().filter_map(number).min()?;
        let held = number("memory.current").or_else(|| number("memory.usage_in_bytes"));
        let stat = read(&folder.join("memory.stat"));
        // In version 1, only the totals count the cgroups below.
        let part = |name: &str| field(&stat, &format!("total_{name}")).or_else(|| field(&stat, name));
        let cached = ["active_file", "inactive_file", "slab_reclaimable"]
            .into_iter()
            .filter_map(part);
        let used = held.unwrap_or(0).saturating_sub(cached.sum());
        Some(Limit { used, max })
    });
    cgroups.chain(machine).collect()
}

/// The number in the line that begins with this word.
fn field(text: &str, name: &str) -> Option<u64> {
    let rest = text
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?;
    rest.split_whitespace().next()?.parse().ok()
}

/// If this line of `mountinfo` is about cgroups that limit memory: the folders of this process's cgroup and of those
/// above it.
fn own_folders(mount: &str, groups: &str) -> Option<Vec<PathBuf>> {
    let (place, kind) = mount.split_once(" - ")?;
    let controller = match kind.split(' ').next()? {
        "cgroup2" => "",
        "cgroup" if kind.split([' ', ',']).any(|option| option == "memory") => "memory",
        _ => return None,
    };
    let own = groups.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        controllers
            .split(',')
            .any(|one| one == controller)
            .then_some(path)
    })?;
    let mut fields = place.split(' ').skip(3);
    let (root, point) = (fields.next()?, Path::new(fields.next()?));
    // A container often sees only its own cgroup, at the top of the mount.
    let below = Path::new(own).strip_prefix(root).unwrap_or(Path::new(""));
    Some(below.ancestors().map(|group| point.join(group)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const V2: &str = "30 24 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw,nsdelegate";

    fn mib(groups: &str, mounts: &str, limits: &[(&str, &str)]) -> u64 {
        let all = found(groups, mounts, limits);
        all.iter().map(|limit| limit.max >> 20).min().unwrap()
    }

    fn found(groups: &str, mounts: &str, limits: &[(&str, &str)]) -> Vec<Limit> {
        read_limits(|path| {
            let limit = || {
                limits
                    .iter()
                    .find(|(name, _)| path == Path::new("/sys/fs/cgroup").join(name))
            };
            String::from(match path.to_str().unwrap() {
                "/proc/meminfo" => "MemTotal:       16777216 kB\nMemFree: 1 kB\n",
                "/proc/self/cgroup" => groups,
                "/proc/self/mountinfo" => mounts,
                _ => limit().map_or("", |(_, limit)| limit),
            })
        })
    }

    #[test]
    fn the_lowest_limit_above_the_process_counts() {
        assert_eq!(mib("0::/\n", V2, &[("memory.max", "max\n")]), 16_384);
        assert_eq!(mib("0::/\n", V2, &[("memory.max", "805306368\n")]), 768);
        let nested = [
            ("pods/memory.max", "2147483648\n"),
            ("pods/a/memory.max", "4294967296\n"),
            ("pods/b/memory.max", "1048576\n"),
        ];
        assert_eq!(mib("0::/pods/a/agent\n", V2, &nested), 2048);
    }

    #[test]
    fn cached_files_do_not_count_as_used() {
        let stat = "anon 600\ninactive_file 300\nactive_file 90\n";
        let files = [
            ("memory.max", "1000\n"),
            ("memory.current", "990\n"),
            ("memory.stat", stat),
        ];
        assert_eq!(found("0::/\n", V2, &files)[0], Limit { used: 600, max: 1000 });
    }

    #[test]
    fn cgroups_of_version_1_count_too() {
        let groups = "5:cpu,cpuacct:/other\n4:memory:/docker/ab\n0::/\n";
        let mounts = |root| format!("40 30 0:33 {root} /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory");
        let on_host = [
            ("memory/memory.limit_in_bytes", "9223372036854771712\n"),
            ("memory/docker/ab/memory.limit_in_bytes", "536870912\n"),
        ];
        assert_eq!(mib(groups, &mounts("/"), &on_host), 512);
        assert_eq!(mib(groups, &mounts("/"), &on_host[..1]), 16_384);
        let inside = [("memory/memory.limit_in_bytes", "536870912\n")];
        assert_eq!(mib(groups, &mounts("/docker/ab"), &inside), 512);
    }
}
