//! How the log and the records encode a buying policy. Up to cluster version 5, a policy cannot have a value of time
//! (`minute`: what it is worth to finish photos sooner). A policy without this value is written in the old form, so
//! that older builds can read it. A policy with this value has a new form, which the log may contain from version
//! [`MINUTES`](crate::version::MINUTES) on.
//!
//! These forms are frozen. A new field of the policy gets the mark [`Added`](crate::records::Added) in `rules!`.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::*;

/// Defines [`Rules`] from the policy's fields, in the order in which they are written.
macro_rules! rules {
    ($($(#[$mark:meta])* $field:ident: $kind:ty,)*) => {
        /// A policy without its mode and its values of time.
        #[derive(Serialize, Deserialize)]
        struct Rules {
            $($(#[$mark])* $field: $kind,)*
        }

        impl Rules {
            fn of(policy: &BuyingPolicy) -> Rules {
                Rules {
                    $($field: policy.$field.clone(),)*
                }
            }

            fn with(self, mode: Mode, minute: Option<MicroUsd>) -> BuyingPolicy {
                BuyingPolicy {
                    mode,
                    minute,
                    $($field: self.$field,)*
                }
            }
        }
    };
}

rules! {
    template: u32,
    spot: bool,
    on_demand: bool,
    within: u64,
    late_within: u64,
    ready: u64,
    spare: u32,
    share: u32,
    grown: u32,
    again: u64,
    threshold: Option<Threshold>,
    probe_first: u64,
    probe_max: u64,
    keep: u32,
    stale_after: u64,
    caps: Caps,
    brakes: LaunchBrakes,
    breaker: Breaker,
    schedules: Vec<Schedule>,
    foresight: Foresight,
    week_zone: String,
    photo_kb: u32,
    away_saving: u32,
    escape: Vec<Escape>,
    commitments: Vec<Commitment>,
    environments: Vec<EnvRule>,
    spares: Option<Spares>,
    billing: Terms,
    #[serde(with = "crate::records::Added::<11, 1>")]
    allow_types: Vec<String>,
    #[serde(with = "crate::records::Added::<16, 31>")]
    visit_wait: Option<u64>,
    #[serde(with = "crate::records::Added::<16, 32>")]
    try_share: Option<u32>,
    #[serde(with = "crate::records::Added::<16, 33>")]
    download_mb: Option<u32>,
    #[serde(with = "crate::records::Added::<16, 34>")]
    uploads_may_leave: bool,
}

/// The binary encoding of a policy. The first three variants are the form that builds up to cluster version 5 can read:
/// the variant gives the mode, and the rules follow.
#[derive(Serialize, Deserialize)]
enum Stored {
    Off(Rules),
    Observe(Rules),
    Act(Rules),
    /// A policy that says what it is worth to finish photos sooner (`minute`). The fields are the mode, the policy's
    /// own `minute`, the `minute` of each rule in `environments`, and the remaining settings.
    Valued(Mode, Option<MicroUsd>, Vec<Option<MicroUsd>>, Rules),
}

impl Serialize for BuyingPolicy {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        // Human-readable formats, such as JSON, get one flat list of fields.
        if to.is_human_readable() {
            return BuyingPolicy::serialize(self, to);
        }
        let rules = Rules::of(self);
        let stored = match self.mode {
            _ if self.has_minutes() => {
                let each = self.environments.iter().map(|rule| rule.minute);
                Stored::Valued(self.mode, self.minute, each.collect(), rules)
            }
            Mode::Off => Stored::Off(rules),
            Mode::Observe => Stored::Observe(rules),
            Mode::Act => Stored::Act(rules),
        };
        stored.serialize(to)
    }
}

impl<'de> Deserialize<'de> for BuyingPolicy {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        if from.is_human_readable() {
            return BuyingPolicy::deserialize(from);
        }
        Ok(match Stored::deserialize(from)? {
            Stored::Off(rules) => rules.with(Mode::Off, None),
            Stored::Observe(rules) => rules.with(Mode::Observe, None),
            Stored::Act(rules) => rules.with(Mode::Act, None),
            Stored::Valued(mode, minute, each, rules) => {
                let mut policy = rules.with(mode, minute);
                for (rule, minute) in policy.environments.iter_mut().zip(each) {
                    rule.minute = minute;
                }
                policy
            }
        })
    }
}

/// Serializes a field only in human-readable formats. In records and log entries, [`Stored::Valued`] holds the field's
/// values instead.
pub mod shown {
    use super::*;

    /// Writes the field if the format is one for people.
    pub fn serialize<S: Serializer>(value: &Option<MicroUsd>, to: S) -> Result<S::Ok, S::Error> {
        if to.is_human_readable() {
            value.serialize(to)
        } else {
            to.serialize_unit()
        }
    }

    /// Reads the field if the format is one for people.
    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<MicroUsd>, D::Error> {
        if from.is_human_readable() {
            Option::deserialize(from)
        } else {
            Ok(None)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_without_a_value_of_time_is_written_as_before() {
        let own = BuyingPolicy {
            mode: Mode::Act,
            environments: vec![EnvRule {
                name: "acme".into(),
                ..EnvRule::default()
            }],
            ..BuyingPolicy::default()
        };
        let bytes = postcard::to_vec(&own).unwrap();
        // The encoding begins with mode 2, template 1, and the flags `spot` and `on_demand`, in the order that older
        // builds expect.
        assert_eq!(bytes[..4], [2, 1, 1, 1]);
        assert_eq!(postcard::from_bytes::<BuyingPolicy>(&bytes).unwrap(), own);
        let mut valued = own.clone();
        valued.environments[0].minute = Some(MicroUsd(7));
        let more = postcard::to_vec(&valued).unwrap();
        assert_eq!(more[0], 3);
        assert!(more.ends_with(&bytes[1..]), "the rules follow unchanged");
        assert_eq!(postcard::from_bytes::<BuyingPolicy>(&more).unwrap(), valued);
    }
}
