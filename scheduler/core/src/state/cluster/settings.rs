//! Settings that operators may change, such as limits and waits. They are part of the replicated state, and a command
//! changes one or more of them. The call of the macro `settings!` below lists all settings.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::event::Fact;
use crate::limits;
use crate::records::Added;
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{EnvId, SECOND};

/// The unit of a setting's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// A number of things, such as photos or bytes.
    Count,
    /// A duration, in µs.
    Duration,
}

/// The description of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SettingInfo {
    /// The setting's name, as users write it.
    pub name: &'static str,
    /// What the setting does, as servers describe it to programs.
    pub what: &'static str,
    /// The unit of the setting's value.
    pub unit: Unit,
    /// The setting's value in a new cluster.
    pub default: u64,
    /// The smallest value that the setting accepts.
    pub min: u64,
    /// The largest value that the setting accepts.
    pub max: u64,
}

macro_rules! settings {
    ($($(#[doc = $what:literal])+ $field:ident $setting:ident: $unit:ident, $default:expr, $min:expr, $max:expr $(, $added:tt)?;)*) => {
        /// One field of [`Settings`]. Add new ones at the end only: the log stores them by position.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum Setting {
            $($(#[doc = $what])+ $setting,)*
        }

        /// The values of all settings. Durations are in µs.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub struct Settings {
            $($(#[doc = $what])+ $(#[serde(with = $added)])? pub $field: u64,)*
        }

        impl Setting {
            /// Every setting, in the order they are shown.
            pub const ALL: &'static [Setting] = &[$(Setting::$setting,)*];

            /// The description of this setting.
            pub fn about(self) -> SettingInfo {
                match self {
                    $(Setting::$setting => SettingInfo {
                        name: stringify!($field),
                        what: concat!($($what,)+).trim_ascii_start(),
                        unit: Unit::$unit,
                        default: $default,
                        min: $min,
                        max: $max,
                    },)*
                }
            }
        }

        impl Settings {
            /// The value of a setting.
            pub fn get(&self, setting: Setting) -> u64 {
                match setting {
                    $(Setting::$setting => self.$field,)*
                }
            }

            fn set(&mut self, setting: Setting, value: u64) {
                match setting {
                    $(Setting::$setting => self.$field = value,)*
                }
            }
        }

        impl Default for Settings {
            fn default() -> Self {
                Settings {
                    $($field: $default,)*
                }
            }
        }
    };
}

/// The longest duration that any setting accepts, in µs.
const YEAR: u64 = 366 * 24 * 3600 * SECOND;

// Do not change these descriptions: servers send them to programs, which may compare them. For people, `rebound
// operator settings` has plainer words. A new setting ends with its `Added`, and its default is 0.
settings! {
    // At most this many attempts of a photo may fail, unless its job sets another number.
    /// attempts a photo may fail, for jobs that do not say
    max_attempts MaxAttempts: Count, 3, 1, limits::ATTEMPTS_MAX as u64;
    // A photo fails for good if more of its attempts than this are lost: its worker was lost or handed it back.
    /// attempts a photo may lose through machines
    max_losses MaxLosses: Count, 10, 0, 1_000;
    /// wait before the second attempt; doubled for each further one
    backoff_initial BackoffInitial: Duration, SECOND, 0, 3600 * SECOND;
    /// longest wait between attempts
    backoff_max BackoffMax: Duration, 30 * SECOND, 0, 3600 * SECOND;
    /// silence after which a worker is lost
    lease Lease: Duration, limits::WORKER_LEASE, limits::WORKER_LEASE_MIN, 1800 * SECOND;
    /// added to the lease while a worker has not yet spoken to a new leader
    grace Grace: Duration, limits::FAILOVER_GRACE, 0, 1800 * SECOND;
    /// an open job closes by itself after so long
    open_for OpenFor: Duration, limits::OPEN_FOR, SECOND, YEAR;
    /// how long an idempotency key is remembered, from when its job was opened
    key_for KeyFor: Duration, limits::KEY_FOR, SECOND, YEAR;
    /// how long a job and its results are kept after it ended; never shorter than key_for
    retention Retention: Duration, limits::RETENTION, SECOND, YEAR;
    /// most photos in a job
    tasks_per_job_max TasksPerJobMax: Count, limits::TASKS_PER_JOB_MAX, 1, limits::TASKS_PER_JOB_MAX;
    /// most jobs in the cluster, ended ones that are still kept included
    jobs_max JobsMax: Count, limits::JOBS_MAX as u64, 1, limits::JOBS_MAX as u64;
    /// most idempotency keys an environment may have remembered
    keys_max KeysMax: Count, limits::KEYS_PER_ENVIRONMENT_MAX, 1, limits::JOBS_MAX as u64;
    /// most photos an environment may have in the queue, if it has no limit of its own
    waiting_max WaitingMax: Count, limits::WAITING_PER_ENVIRONMENT_MAX, 1, u64::MAX;
    /// most jobs an environment may have that have not ended, if it has no limit of its own
    live_jobs_max LiveJobsMax: Count, limits::JOBS_MAX as u64, 1, u64::MAX;
    /// most photos of an environment that workers may hold at once, if it has no limit of its own
    given_max GivenMax: Count, limits::ASSIGNED_PER_ENVIRONMENT_MAX, 1, u64::MAX;
    // A photo fails for good after this many recogniser processes have crashed or timed out while they worked on it.
    /// recognisers' processes that a photo may take with it
    max_deaths MaxDeaths: Count, 3, 1, limits::ATTEMPTS_MAX as u64;
    // The lost worker may still work on the photo, and no other worker may get a suspect photo meanwhile.
    /// wait of a suspect photo whose worker was lost, until that worker can no longer be at it
    suspect_wait SuspectWait: Duration, limits::SUSPECT_WAIT, limits::SUSPECT_WAIT, 1800 * SECOND;
    // One log entry removes about this many records at most: those of deleted jobs, and expired secrets, workers and
    // documents. Later entries remove the rest.
    /// most records of deleted jobs that go with one entry; the rest goes with the next ones
    expire_rows ExpireRows: Count, limits::EXPIRE_ROWS_MAX as u64, 1, limits::EXPIRE_ROWS_MAX as u64;
    /// most photos that may wait in the whole cluster
    photos_waiting_max PhotosWaitingMax: Count, limits::PHOTOS_WAITING_MAX, 1, u64::MAX;
    /// most bytes kept for jobs that have not ended, in the whole cluster
    open_bytes_max OpenBytesMax: Count, limits::OPEN_BYTES_MAX, 16 * 1024, u64::MAX;
    // An environment whose waiting photos need longer than this refuses submits that cannot meet their deadline, unless
    // a worker for them has a free slot or the cluster buys machines.
    /// a submit that cannot make its deadline is refused while what waits takes longer than this to work off
    shed_after ShedAfter: Duration, limits::SHED_AFTER, 0, YEAR;
    /// 1: an environment without places of photos may submit nothing
    require_photo_places RequirePhotoPlaces: Count, 0, 0, 1, "Added::<8, 54>";
}

impl Setting {
    /// The setting with this name.
    pub fn named(name: &str) -> Option<Setting> {
        Setting::ALL
            .iter()
            .copied()
            .find(|setting| setting.about().name == name)
    }
}

impl Settings {
    /// The wait before the next attempt after `attempts` failed ones, in µs.
    pub fn backoff(&self, attempts: u32) -> u64 {
        let doublings = attempts.saturating_sub(1).min(32);
        self.backoff_initial
            .saturating_mul(1 << doublings)
            .min(self.backoff_max)
    }

    /// An agent that has heard no leader for this time starts no more photos: a leader may have given its
    /// photos to other workers by then.
    pub fn orphan_for(&self) -> Duration {
        Duration::from_micros(self.lease + self.grace)
    }

    /// These settings with some of them changed.
    ///
    /// # Errors
    ///
    /// Names the first field that is out of its range or conflicts with another.
    pub fn with(&self, changes: &[(Setting, u64)]) -> Result<Settings, CommandError> {
        let mut new = self.clone();
        for (setting, value) in changes {
            let about = setting.about();
            if !(about.min..=about.max).contains(value) {
                let (from, to) = (about.unit.format(about.min), about.unit.format(about.max));
                return Err(CommandError::Invalid {
                    field: about.name,
                    why: format!("{} is not within {from} to {to}", about.unit.format(*value)),
                });
            }
            new.set(*setting, *value);
        }
        // A repeated request with a remembered key is answered with the key's job, so that job must still exist.
        if new.retention < new.key_for {
            let (retention, key_for) = (
                Unit::Duration.format(new.retention),
                Unit::Duration.format(new.key_for),
            );
            return Err(CommandError::Invalid {
                field: "retention",
                why: format!(
                    "{retention} would delete jobs whose keys are remembered for {key_for} (key_for); make it no shorter, or key_for too"
                ),
            });
        }
        Ok(new)
    }
}

impl Unit {
    /// A setting's value with its unit, as text, such as `30s`.
    pub fn format(self, value: u64) -> String {
        const DAY: u64 = 24 * 3600 * SECOND;
        match self {
            Unit::Count => value.to_string(),
            Unit::Duration if value > 0 && value.is_multiple_of(DAY) => format!("{}d", value / DAY),
            Unit::Duration if value.is_multiple_of(SECOND) => format!("{}s", value / SECOND),
            Unit::Duration => format!("{}us", value),
        }
    }
}

impl State {
    pub(crate) fn set_settings(
        &mut self,
        context: &mut Context,
        changes: &[(Setting, u64)],
    ) -> Result<Reply, CommandError> {
        let settings = self.meta().settings.with(changes)?;
        self.meta_mut().settings = settings;
        for (setting, value) in changes {
            let fact = Fact::SettingChanged {
                name: setting.about().name,
                value: *value,
            };
            context.emit(EnvId::default(), None, fact);
        }
        Ok(Reply::Done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_are_within_their_ranges() {
        let settings = Settings::default();
        for setting in Setting::ALL {
            let about = setting.about();
            assert_eq!(settings.get(*setting), about.default);
            let same = settings.with(&[(*setting, about.default)]);
            assert_eq!(same.as_ref(), Ok(&settings), "{}", about.name);
            assert_eq!(Setting::named(about.name), Some(*setting));
            assert!(!about.what.is_empty() && !about.what.starts_with(' '));
        }
        assert_eq!(Setting::named("leas"), None);
    }

    #[test]
    fn what_is_out_of_range_is_named_with_its_range() {
        let settings = Settings::default();
        for setting in Setting::ALL {
            let about = setting.about();
            for value in [about.min.checked_sub(1), about.max.checked_add(1)]
                .into_iter()
                .flatten()
            {
                let rejected = settings.with(&[(*setting, value)]).unwrap_err();
                assert_eq!(rejected.field(), about.name);
                let range = format!(
                    "{} to {}",
                    about.unit.format(about.min),
                    about.unit.format(about.max)
                );
                assert!(rejected.to_string().ends_with(&range), "{rejected}");
            }
        }
        let rejected = settings.with(&[(Setting::Lease, 10)]).unwrap_err();
        assert_eq!(rejected.to_string(), "lease: 10us is not within 2s to 1800s");
    }

    #[test]
    fn a_job_outlives_its_key() {
        let settings = Settings::default();
        let rejected = settings.with(&[(Setting::Retention, 60 * SECOND)]).unwrap_err();
        assert_eq!(rejected.field(), "retention");
        let both = [(Setting::Retention, 60 * SECOND), (Setting::KeyFor, 60 * SECOND)];
        assert_eq!(settings.with(&both).unwrap().retention, 60 * SECOND);
    }
}
