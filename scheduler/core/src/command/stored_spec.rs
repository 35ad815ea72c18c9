//! How a [`Spec`] is stored. This is a frozen format. Give a new field of a spec the mark
//! [`Added`](crate::records::Added) in [`StoredSpec`], and copy it in both conversions.

use serde::{Deserialize, Serialize};

use super::{Pushed, Spec};
use crate::records::Added;
use crate::types::{MicroUsd, Resources, Time};

/// How the log and the records encode a [`Spec`].
#[derive(Serialize, Deserialize)]
pub(super) struct StoredSpec {
    recogniser: String,
    resources: Resources,
    photo_timeout: u64,
    max_attempts: u32,
    late: Late,
    region: String,
    #[serde(default, with = "Added::<10, 76>")]
    held_until: Option<Time>,
    #[serde(default, with = "Added::<16, 6>")]
    parameters: String,
    #[serde(default, with = "Added::<16, 7>")]
    concurrency: u32,
    #[serde(default, with = "Added::<16, 8>")]
    pushed: Option<Pushed>,
    #[serde(default, with = "Added::<16, 35>")]
    is_upload: bool,
    #[serde(default, with = "Added::<19, 6>")]
    is_bulk: bool,
    #[serde(default, with = "Added::<19, 7>")]
    row_bytes: u32,
}

/// Encodes two fields of a spec together: `drop_late` and `minute`. The first two variants are encoded like the `bool`
/// that versions before [`JOB_MINUTES`](crate::version::JOB_MINUTES) store for `drop_late`. The other two variants may appear
/// in the log only from that version on.
#[derive(Serialize, Deserialize)]
enum Late {
    Done,
    Dropped,
    DoneAndMinute(MicroUsd),
    DroppedAndMinute(MicroUsd),
}

impl From<Spec> for StoredSpec {
    fn from(spec: Spec) -> StoredSpec {
        StoredSpec {
            recogniser: spec.recogniser,
            resources: spec.resources,
            photo_timeout: spec.photo_timeout,
            max_attempts: spec.max_attempts,
            late: match (spec.drop_late, spec.minute) {
                (false, None) => Late::Done,
                (true, None) => Late::Dropped,
                (false, Some(minute)) => Late::DoneAndMinute(minute),
                (true, Some(minute)) => Late::DroppedAndMinute(minute),
            },
            region: spec.region,
            held_until: spec.held_until,
            parameters: spec.parameters,
            concurrency: spec.concurrency,
            pushed: spec.pushed,
            is_upload: spec.is_upload,
            is_bulk: spec.is_bulk,
            row_bytes: spec.row_bytes,
        }
    }
}

impl From<StoredSpec> for Spec {
    fn from(stored: StoredSpec) -> Spec {
        let (drop_late, minute) = match stored.late {
            Late::Done => (false, None),
            Late::Dropped => (true, None),
            Late::DoneAndMinute(minute) => (false, Some(minute)),
            Late::DroppedAndMinute(minute) => (true, Some(minute)),
        };
        Spec {
            recogniser: stored.recogniser,
            resources: stored.resources,
            photo_timeout: stored.photo_timeout,
            max_attempts: stored.max_attempts,
            drop_late,
            region: stored.region,
            held_until: stored.held_until,
            parameters: stored.parameters,
            concurrency: stored.concurrency,
            pushed: stored.pushed,
            is_upload: stored.is_upload,
            is_bulk: stored.is_bulk,
            row_bytes: stored.row_bytes,
            minute,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::table::{decode, encode};

    /// Builds older than [`crate::version::JOB_MINUTES`] store a `bool` instead of [`Late`]. They must still be able to read
    /// specs that do not set `minute`.
    #[test]
    fn only_a_spec_with_a_value_of_time_has_a_new_form() {
        let spec = |drop_late, minute| Spec {
            recogniser: "shelf".into(),
            drop_late,
            region: "eu-west-1".into(),
            minute,
            ..Spec::default()
        };
        for drop_late in [false, true] {
            let before = ("shelf", Resources::default(), 0u64, 0u32, drop_late, "eu-west-1");
            assert_eq!(encode(&spec(drop_late, None)), encode(&before));
            for minute in [None, Some(MicroUsd(0)), Some(MicroUsd(7))] {
                let spec = spec(drop_late, minute);
                assert_eq!(decode::<Spec>(&encode(&spec)), Ok(spec));
            }
        }
    }
}
