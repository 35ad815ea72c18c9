//! How fast machines process photos: measured per instance type and recogniser, or else assumed and marked as such.

use std::collections::BTreeMap;

use rebound_core::types::Resources;
use rebound_text::{Row, Table};
use serde::Serialize;

use crate::catalogue::{Catalogue, InstanceSpec, Kind};
use crate::error::FileError;
use crate::limits::{PRIOR_VCPU_US_PER_PHOTO, PROBE_MAX};
use crate::money::ratio;
use crate::priors::Estimates;
use crate::tracker::SLOT_MIB;

const HOUR_US: u64 = 3_600_000_000;

/// Optional column of a table of speeds: the vCPUs of the machine that was measured.
const VCPUS: &str = "vcpus";
/// In a table of speeds, a row with this instance type is the default for all types that have no GPU and no row of
/// their own.
pub const OTHER: &str = "other";

/// What a recogniser needs from a machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Need {
    /// The recogniser's name, as used in measurements.
    pub recogniser: String,
    /// Resources that one slot needs: at least a thousandth of a vCPU.
    pub slot: Resources,
    /// Assumed time for a photo on one vCPU in µs, for types that were never measured.
    pub vcpu_us_per_photo: u64,
}

impl Need {
    /// A recogniser whose slots need one vCPU, `memory_mib` MiB of memory and no GPU. Its speed is the default
    /// assumption.
    pub fn new(recogniser: &str, memory_mib: u32) -> Self {
        Self {
            recogniser: recogniser.to_owned(),
            slot: Resources {
                milli_cpu: 1_000,
                memory_mib,
                gpus: 0,
            },
            vcpu_us_per_photo: PRIOR_VCPU_US_PER_PHOTO,
        }
    }

    /// A recogniser whose photos need these resources. What they leave at 0 has the usual value.
    pub fn of(recogniser: &str, photo: &Resources) -> Self {
        let mut need = Need::new(recogniser, SLOT_MIB);
        if photo.milli_cpu > 0 || photo.gpus > 0 {
            need.slot.milli_cpu = photo.milli_cpu.max(1);
            need.slot.gpus = photo.gpus;
        }
        if photo.memory_mib > 0 {
            need.slot.memory_mib = photo.memory_mib;
        }
        need
    }

    /// Number of the recogniser's slots that fit on a machine.
    pub fn slots(&self, spec: &InstanceSpec) -> u32 {
        let machine = Resources {
            milli_cpu: spec.vcpu.saturating_mul(1_000),
            memory_mib: spec.usable_mib,
            gpus: spec.gpus,
        };
        machine.fit_count(&self.slot)
    }

    /// How many photos make progress at once. More slots than vCPUs add no speed.
    fn parallel(&self, spec: &InstanceSpec) -> u64 {
        self.slots(spec).min(spec.vcpu).max(1).into()
    }
}

/// Speed of a whole machine, all slots together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Speed {
    /// Machine time for one photo, in µs.
    pub us_per_photo: u64,
    /// Number of slots on the machine.
    pub slots: u32,
    /// Whether the speed was measured. If not, at most [`Speed::cap`] machines of the type may run.
    pub measured: bool,
}

impl Speed {
    /// Maximum number of machines of the type that may run; `None` for no limit.
    pub fn cap(&self) -> Option<u32> {
        (!self.measured).then_some(PROBE_MAX)
    }
}

/// Measured speeds by recogniser and instance type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Throughputs {
    measured: BTreeMap<(String, String), u64>,
    /// For each recogniser, the estimated µs that one vCPU needs for a photo. It comes from the row `other` in the
    /// table of speeds, and applies to instance types that were not measured.
    others: BTreeMap<String, u64>,
    /// Like `others`, but also for GPUs: the time of a pushed version on its pusher's machine.
    first: BTreeMap<String, u64>,
    /// Only [`Throughputs::extrapolated`] fills it.
    pub(crate) families: Estimates,
}

impl Throughputs {
    /// Reads lines of `instance_type,recogniser,photos_per_hour`, with or without a header. With a header there may be
    /// more columns. A row of the type [`OTHER`] needs the column `vcpus`, because its speed is scaled to other
    /// instance types by their number of vCPUs.
    ///
    /// # Errors
    ///
    /// The first error in the file.
    pub fn parse(file: &str, text: &str) -> Result<Self, FileError> {
        let fix = "write instance_type,recogniser,photos_per_hour, such as c5.large,shelf-text,3600";
        let names = ["instance_type", "recogniser", "photos_per_hour"];
        let mut all = Self::default();
        let mut add = |row: &Row<'_>, [kind, recogniser, photos]: [usize; 3], vcpus: Option<usize>| {
            let whole = |column: usize, name: &str| -> Result<u64, FileError> {
                let number = row.number(column, name)?;
                number
                    .parse()
                    .map_err(|_| row.error(name, "is not a whole number", fix))
            };
            let bad = |problem: String| row.error(names[2], problem, fix);
            let count = whole(photos, names[2])?;
            let recogniser = row.get(recogniser);
            if row.get(kind) != OTHER {
                return all.record(recogniser, row.get(kind), count, HOUR_US).map_err(bad);
            }
            let fix = "write how many vCPUs the machine had that was measured";
            let column = vcpus.ok_or_else(|| row.error(VCPUS, "this column is missing", fix))?;
            let machine_us = whole(column, VCPUS)?.saturating_mul(HOUR_US);
            let us = us_per_photo(count, machine_us).map_err(bad)?;
            all.others.insert(recogniser.to_owned(), us);
            Ok(())
        };
        let is_header = |row: &Row<'_>| names.iter().all(|name| row.position(name).is_some());
        if let Some(mut table) = Table::find(file, text, is_header) {
            let [kind, recogniser, photos] = names.map(|name| table.column(name));
            let columns = [kind?, recogniser?, photos?];
            let vcpus = table.first.position(VCPUS);
            table.try_for_each(|row| add(&row?, columns, vcpus))?;
            return Ok(all);
        }
        let three = "does not have three columns";
        let rows = Table::without_header(file, text, |row| row.width() == 3);
        let Some(mut rows) = rows else {
            return match text.trim() {
                "" => Ok(all),
                _ => Err(FileError::at(file, 1, "", three, fix)),
            };
        };
        rows.try_for_each(|row| {
            let row = row?;
            match row.width() {
                3 => add(&row, [0, 1, 2], None),
                _ => Err(row.error("", three, fix)),
            }
        })?;
        Ok(all)
    }

    /// Records that a machine of the type processed `photos` photos in `machine_us` µs, with all slots busy and its
    /// vCPUs at full speed. This replaces an earlier measurement.
    ///
    /// # Errors
    ///
    /// If the numbers give no valid speed.
    pub fn record(
        &mut self,
        recogniser: &str,
        instance_type: &str,
        photos: u64,
        machine_us: u64,
    ) -> Result<(), String> {
        let us = us_per_photo(photos, machine_us)?;
        let key = (recogniser.to_owned(), instance_type.to_owned());
        self.measured.insert(key, us);
        Ok(())
    }

    /// Forgets the recogniser's speeds. Until a machine is measured, a photo is assumed to take `us` µs in its slot.
    pub fn start_from(&mut self, recogniser: &str, us: u64) {
        self.measured.retain(|(name, _), _| name != recogniser);
        self.first.insert(recogniser.to_owned(), us);
    }

    /// The speeds for the photos of `need`, with an estimate for each family that was never measured. The recorded speeds
    /// are those of the recogniser's `usual` photos, which may fill other numbers of slots.
    ///
    /// All sizes of a family have the same processor, so they count as measured, and as fast as the fastest: one unlucky
    /// measurement must not bar a family.
    pub fn extrapolated(&self, need: &Need, usual: &Need, catalogue: &Catalogue) -> Throughputs {
        let (mut all, with_gpu) = (Throughputs::default(), need.slot.gpus > 0);
        let recorded = if (usual.slot.gpus > 0) == with_gpu {
            usual
        } else {
            need
        };
        let mut families: BTreeMap<&str, u64> = BTreeMap::new();
        for (key @ (name, kind), us) in &self.measured {
            let fits = |spec: &InstanceSpec| (spec.kind == Kind::Gpu) == with_gpu && recorded.slots(spec) > 0;
            let Some(spec) = catalogue
                .spec(kind)
                .filter(|spec| *name == need.recogniser && fits(spec))
            else {
                continue;
            };
            let in_slot = us.saturating_mul(recorded.parallel(&spec));
            all.measured
                .insert(key.clone(), in_slot.div_ceil(need.parallel(&spec)));
            // A burstable machine's speed depends on its credits.
            if spec.kind != Kind::Burstable {
                let least = families.entry(family(kind)).or_insert(u64::MAX);
                *least = in_slot.min(*least);
            }
        }
        all.families = Estimates::new(catalogue, with_gpu, &families, self.assumed(need));
        all
    }

    /// The µs of a photo on one vCPU or GPU where nothing was measured.
    fn assumed(&self, need: &Need) -> u64 {
        let on_vcpus = self.others.get(&need.recogniser).filter(|_| need.slot.gpus == 0);
        let first = self.first.get(&need.recogniser);
        first.or(on_vcpus).copied().unwrap_or(need.vcpu_us_per_photo)
    }

    /// The speed that a machine can sustain; for a burstable type, the speed at its CPU baseline. `None` if the machine
    /// is too small for one slot.
    pub fn speed(&self, need: &Need, instance_type: &str, spec: &InstanceSpec) -> Option<Speed> {
        let slots = need.slots(spec);
        if slots == 0 || slots == u32::MAX {
            return None;
        }
        let key = (need.recogniser.clone(), instance_type.to_owned());
        let parallel = need.parallel(spec);
        let measured = self.measured.get(&key).copied();
        let estimate = self.families.0.get(family(instance_type));
        let in_slot = || estimate.map_or_else(|| self.assumed(need), |estimate| estimate.us);
        let full = measured.unwrap_or_else(|| in_slot().div_ceil(parallel));
        let us_per_photo = ratio(full.max(1), 1_000, u64::from(spec.baseline_permille.max(1)));
        Some(Speed {
            us_per_photo: us_per_photo.max(1),
            slots,
            measured: measured.is_some() || estimate.is_some_and(|estimate| estimate.at_best.is_none()),
        })
    }

    /// True if the table has the recogniser's speed on this instance type. The row for [`OTHER`] also counts, unless
    /// the recogniser needs a GPU.
    pub fn knows(&self, need: &Need, instance_type: &str) -> bool {
        let key = (need.recogniser.clone(), instance_type.to_owned());
        self.measured.contains_key(&key) || need.slot.gpus == 0 && self.others.contains_key(&need.recogniser)
    }

    /// Number of measured pairs of recogniser and instance type.
    pub fn len(&self) -> usize {
        self.measured.len()
    }

    /// Whether no such pair was measured.
    pub fn is_empty(&self) -> bool {
        self.measured.is_empty()
    }
}

/// The family of an instance type: `c5` for `c5.large`.
pub fn family(instance_type: &str) -> &str {
    instance_type
        .split_once('.')
        .map_or(instance_type, |(family, _)| family)
}

/// The time for one photo, in µs.
fn us_per_photo(photos: u64, machine_us: u64) -> Result<u64, String> {
    if photos > 0 && machine_us >= photos {
        Ok(ratio(machine_us, 1, photos))
    } else {
        Err(format!("{photos} photos in {machine_us} µs is not a speed"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn speed(all: &Throughputs, need: &Need, name: &str) -> Option<Speed> {
        let facts = Catalogue::built_in().unwrap().spec(name).unwrap();
        all.speed(need, name, &facts)
    }

    #[test]
    fn what_was_never_measured_is_assumed_and_capped() {
        let mut all = Throughputs::default();
        let need = Need::new("shelf-text", 1_024);
        let assumed = speed(&all, &need, "c5.xlarge").unwrap();
        assert_eq!(
            (assumed.us_per_photo, assumed.slots, assumed.cap()),
            (500_000, 4, Some(1))
        );
        all.record("shelf-text", "c5.xlarge", 10, 4_000_000).unwrap();
        let measured = speed(&all, &need, "c5.xlarge").unwrap();
        assert_eq!((measured.us_per_photo, measured.cap()), (400_000, None));
        let other = speed(&all, &Need::new("grocery81", 1_024), "c5.xlarge").unwrap();
        assert!(!other.measured, "measured with another recogniser");
        for (photos, machine_us) in [(0, 5), (5, 0), (7, 6)] {
            assert!(all.record("shelf-text", "c5.xlarge", photos, machine_us).is_err());
        }
    }

    #[test]
    fn a_machine_that_is_no_ec2_type_gives_an_estimate_for_all() {
        let header = "instance_type,recogniser,photos_per_hour,vcpus,processor\n";
        let text = format!("{header}other,shelf-text,7200,2,Model\nc5.large,shelf-text,3600,2,\n");
        let all = Throughputs::parse("speeds.csv", &text).unwrap();
        let need = Need::new("shelf-text", 1_024);
        let estimated = speed(&all, &need, "c5.xlarge").unwrap();
        assert_eq!((estimated.us_per_photo, estimated.cap()), (250_000, Some(1)));
        let measured = speed(&all, &need, "c5.large").unwrap();
        assert_eq!((measured.us_per_photo, measured.cap()), (1_000_000, None));
        assert!(all.knows(&need, "c5.xlarge") && !all.knows(&Need::new("grocery81", 1_024), "c5.xlarge"));
        let error = Throughputs::parse("speeds.csv", "other,shelf-text,7200\n").unwrap_err();
        assert!(error.to_string().contains("vcpus"), "{error}");
    }

    #[test]
    fn a_measurement_holds_for_its_family_and_replaces_the_assumption_for_others() {
        let table = "c5.large,r,900\nc5.xlarge,r,1200\nm6i.large,r,1800\nt3.large,r,9\nr5.large,another,9\n";
        let need = Need::new("r", 1_024);
        let all = Throughputs::parse("speeds.csv", table).unwrap();
        let all = all.extrapolated(&need, &need, &Catalogue::built_in().unwrap());
        let of = |kind| speed(&all, &need, kind).map(|speed| speed.us_per_photo);
        assert_eq!(of("c5.xlarge"), Some(3_000_000));
        assert_eq!(of("c5.2xlarge"), Some(1_000_000), "8 s on each vCPU");
        assert_eq!(of("c6i.large"), of("m6i.large"), "they have the same processor");
        assert!(of("c7a.large") < of("m6i.large") && of("m6i.large") < of("m5a.large"));
    }

    #[test]
    fn memory_and_gpus_bound_the_slots() {
        let all = Throughputs::default();
        let mut need = Need::new("r", 3_000);
        assert_eq!(speed(&all, &need, "c5.xlarge").unwrap().slots, 2);
        assert_eq!(speed(&all, &Need::new("r", 9_000), "c5.xlarge"), None);
        need.slot.gpus = 1;
        assert_eq!(speed(&all, &need, "c5.xlarge"), None);
        assert_eq!(speed(&all, &need, "g4dn.12xlarge").unwrap().slots, 4);
    }

    #[test]
    fn burstable_types_are_as_fast_as_their_baseline() {
        let mut all = Throughputs::default();
        let need = Need::new("r", 1_024);
        assert_eq!(speed(&all, &need, "t3.medium").unwrap().us_per_photo, 5_000_000);
        all.record("r", "t3.medium", 1, 600_000).unwrap();
        assert_eq!(speed(&all, &need, "t3.medium").unwrap().us_per_photo, 3_000_000);
    }
}
