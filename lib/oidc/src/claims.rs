//! What a provider says about a person. Start with [`Claims`].

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The claims of an ID token and of the user info.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Claims {
    pub all: Map<String, Value>,
    /// True if only one of the two sources has answered, so that groups may be missing.
    #[serde(skip)]
    pub is_partial: bool,
}

impl openidconnect::AdditionalClaims for Claims {}

impl Claims {
    /// A claim that is a text, unless it is empty.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.all
            .get(name)?
            .as_str()
            .filter(|text| !text.trim().is_empty())
    }

    /// The groups in `claim`, or in `roles` and `groups` if that is empty.
    ///
    /// A claim is a text, a list of texts, or an object whose keys are the groups.
    pub fn groups(&self, claim: &str) -> Vec<&str> {
        let names = if claim.is_empty() {
            &["roles", "groups"][..]
        } else {
            &[claim]
        };
        let found = names.iter().filter_map(|name| self.find(name));
        let groups = found.flat_map(|value| match value {
            Value::Array(groups) => groups.iter().filter_map(Value::as_str).collect(),
            Value::Object(groups) => groups.keys().map(String::as_str).collect(),
            group => Vec::from_iter(group.as_str()),
        });
        groups.collect()
    }

    /// The claim of this name. If there is none, dots lead into objects.
    fn find(&self, name: &str) -> Option<&Value> {
        self.all.get(name).or_else(|| {
            let mut parts = name.split('.');
            let first = self.all.get(parts.next()?)?;
            parts.try_fold(first, |value, part| value.get(part))
        })
    }

    /// True if the provider has left her groups out, because she has too many.
    pub fn has_overage(&self) -> bool {
        self.all.contains_key("hasgroups") || self.find("_claim_names.groups").is_some()
    }

    /// Adds the claims that it lacks.
    pub(crate) fn complete(&mut self, more: &impl Serialize) {
        if let Ok(Value::Object(more)) = serde_json::to_value(more) {
            for (name, value) in more {
                self.all.entry(name).or_insert(value);
            }
        }
    }
}
