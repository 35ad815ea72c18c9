//! The speed of each instance type with each recogniser, as agents measured it. It is in the replicated state so that
//! it survives a change of leader and times without machines.

use serde::{Deserialize, Serialize};

use crate::limits::{MEASURED_PER_ENTRY_MAX, MEASURES_KEPT, NAME_BYTES_MAX, PACE_US_MAX};
use crate::records::table::Table;
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::Time;

/// The measured speed of an instance type with a recogniser.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MeasuredSpeed {
    /// Average time from one finished photo to the next on a machine whose slots all work, in µs.
    pub us_per_photo: u64,
    /// When the speed was recorded.
    pub at: Time,
}

/// All measured speeds, by [the recogniser's name](State::measured_name) and the instance type.
pub struct Measures {
    pub(crate) table: Table<(String, String), MeasuredSpeed>,
}

impl Measures {
    pub(crate) fn new(number: u8) -> Self {
        Measures {
            table: Table::new(number),
        }
    }

    /// The speed of one instance type with one recogniser.
    pub fn get(&self, recogniser: &str, instance_type: &str) -> Option<MeasuredSpeed> {
        self.table
            .get(&(recogniser.to_owned(), instance_type.to_owned()))
            .copied()
    }

    /// All measured speeds, by recogniser and instance type.
    pub fn iter(&self) -> impl Iterator<Item = (&(String, String), &MeasuredSpeed)> {
        self.table.iter()
    }

    /// The names of the measured recognisers, without versions. A name may come twice.
    pub fn recognisers(&self) -> impl Iterator<Item = &str> {
        self.iter().filter_map(|((name, _), _)| name.split('@').next())
    }

    pub(crate) fn check(&self) {
        self.table.check();
        assert!(self.table.len() <= MEASURES_KEPT);
        for ((recogniser, kind), one) in self.table.iter() {
            assert!(
                (1..=PACE_US_MAX).contains(&one.us_per_photo),
                "speed of {kind} with {recogniser}"
            );
        }
    }
}

impl State {
    /// Records measured speeds. If there are too many, the oldest one is forgotten.
    pub(crate) fn measured(
        &mut self,
        context: &mut Context,
        speeds: &[(String, String, u64)],
    ) -> Result<Reply, CommandError> {
        let has_versions = self.version() >= crate::version::VERSION_SPEEDS;
        let bytes_max = NAME_BYTES_MAX + if has_versions { "@01234567".len() } else { 0 };
        let is_sound = |name: &str| !name.is_empty() && name.len() <= bytes_max;
        for (recogniser, kind, us_per_photo) in speeds.iter().take(MEASURED_PER_ENTRY_MAX) {
            if !is_sound(recogniser) || !is_sound(kind) || !(1..=PACE_US_MAX).contains(us_per_photo) {
                continue;
            }
            let key = (recogniser.clone(), kind.clone());
            let table = &mut self.measures.table;
            if table.get(&key).is_none() && table.len() >= MEASURES_KEPT {
                let oldest = table.iter().min_by_key(|(_, one)| one.at);
                let oldest = oldest.map(|(key, _)| key.clone()).expect("there are some");
                table.remove(&oldest);
            }
            let one = MeasuredSpeed {
                us_per_photo: *us_per_photo,
                at: context.at,
            };
            table.insert(key, one);
        }
        Ok(Reply::Done)
    }
}
