//! Which instance type the servers need, by the leader's measured load. Any server may lead, so all need the same.

use rebound_core::state::rolls::Load;
use rebound_pricer::catalogue::{Arch, Catalogue};

/// A type is enough if it has this many times the processors and the memory that were used.
const HEADROOM: u64 = 2;
/// Memory for the system beside the server, in MiB.
const SYSTEM_MIB: u64 = 512;

/// The types that are advised, the cheapest first. Half of all regions lack those of AMD, so servers on Intel stay there.
fn ladder(arch: Arch, present: &str) -> [&'static str; 7] {
    match arch {
        Arch::X86 if present.contains('.') && !present.contains("a.") => [
            "t3.small",
            "t3.medium",
            "m6i.large",
            "m6i.xlarge",
            "m6i.2xlarge",
            "m6i.4xlarge",
            "m6i.8xlarge",
        ],
        Arch::X86 => [
            "t3a.small",
            "t3a.medium",
            "m6a.large",
            "m6a.xlarge",
            "m6a.2xlarge",
            "m6a.4xlarge",
            "m6a.8xlarge",
        ],
        Arch::Arm => [
            "t4g.small",
            "t4g.medium",
            "m7g.large",
            "m7g.xlarge",
            "m7g.2xlarge",
            "m7g.4xlarge",
            "m7g.8xlarge",
        ],
    }
}

/// What the measured hours need.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Advice {
    /// The type that was measured last.
    pub present: String,
    /// The smallest type that is enough for every hour.
    pub advised: &'static str,
    /// The smallest type that is enough for at least half of the hours, and for how many.
    pub quiet: (&'static str, usize),
}

/// Advises a size for these hours, the oldest first; `None` if there are none.
pub fn advise(hours: &[Load]) -> Option<Advice> {
    let present = &hours.last()?.instance_type;
    let catalogue = Catalogue::built_in().ok()?;
    let types = ladder(
        catalogue.spec(present).map_or(Arch::X86, |spec| spec.arch),
        present,
    );
    let is_enough = |name: &str, hour: &Load| {
        catalogue.spec(name).is_some_and(|spec| {
            let vcpus = u64::from(spec.vcpu);
            // A burstable type has all its processors for a busy minute, but only its baseline for a whole hour.
            HEADROOM * hour.peak_milli_cpu <= vcpus * 1_000
                && HEADROOM * hour.cpu_ms / 3_600 <= vcpus * u64::from(spec.baseline_permille)
                && HEADROOM * hour.memory_mib + SYSTEM_MIB <= u64::from(spec.memory_mib)
        })
    };
    let largest = types.len() - 1;
    let need = |hour: &Load| {
        types
            .iter()
            .position(|name| is_enough(name, hour))
            .unwrap_or(largest)
    };
    let mut needs: Vec<usize> = hours.iter().map(need).collect();
    needs.sort_unstable();
    let quiet = needs[(needs.len() - 1) / 2];
    Some(Advice {
        present: present.clone(),
        advised: types[*needs.last()?],
        quiet: (types[quiet], needs.partition_point(|need| *need <= quiet)),
    })
}
