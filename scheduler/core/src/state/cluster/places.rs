//! Which environment may use which [places](crate::place) of photos. Start with [`State::check_places`].

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::command::SetQuota;
use crate::limits::{PLACE_BYTES_MAX, PLACES_MAX, RESULT_PLACES_MAX};
use crate::place::{Location, Place};
use crate::records::photos::Photos;
use crate::reply::CommandError;
use crate::state::State;
use crate::types::EnvId;

/// The field that a refusal names if an environment may not use a photo's place.
pub const PLACE_FIELD: &str = "photos.place";

/// A place and its owner. The table's key is the place's [`Place::key`]. Places of two environments never overlap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OwnedPlace {
    env: EnvId,
    /// The place as an admin wrote it.
    uri: String,
}

impl State {
    /// The places of an environment, as admins wrote them.
    pub fn places_of(&self, env: EnvId) -> impl Iterator<Item = &str> {
        let own = self.places.iter().filter(move |(_, place)| place.env == env);
        own.map(|(_, place)| place.uri.as_str())
    }

    /// True if an environment may use only places of its own.
    pub(crate) fn is_confined(&self, environment: &str) -> bool {
        let has_places = |env| self.places_of(env).next().is_some();
        self.meta().settings.require_photo_places != 0
            || self.environments.find(environment).is_some_and(has_places)
    }

    /// Refuses photos that an environment may not use. `first` is the index in the job of the first one. The leader
    /// calls this before it proposes photos. The error never names another environment.
    pub(crate) fn check_places(
        &self,
        environment: &str,
        first: u64,
        photos: &Photos,
    ) -> Result<(), CommandError> {
        let is_confined = self.is_confined(environment);
        if self.places.is_empty() && !is_confined {
            return Ok(());
        }
        let env = self.environments.find(environment);
        // The URI of an upload names no environment, so it is always one of the job's own.
        let is_elsewhere =
            |(_, uri): &(u64, &str)| !uri.is_empty() && !uri.starts_with(rebound_proto::UploadUri::PREFIX);
        for (at, uri) in (0u64..).zip(photos.uris()).filter(is_elsewhere) {
            let location = Location::of(uri);
            let owner = location.as_ref().and_then(|one| self.owner_of(&one.key));
            let may_stray =
                |one: &Location| one.climbs && (is_confined || self.below(&one.root).next().is_some());
            let why = if location.as_ref().is_some_and(may_stray) {
                "has `..` in its path; name it without".to_owned()
            } else if owner.map_or(is_confined, |owner| Some(owner) != env) {
                format!(
                    "is in no place of environment {environment}; an admin adds places with `rebound operator \
                     environment set {environment} --photos PREFIX`"
                )
            } else {
                continue;
            };
            let shown = location.map(|one| format!(" ({})", one.key.trim_end_matches('/')));
            return Err(CommandError::Invalid {
                field: PLACE_FIELD,
                why: format!(
                    "photo {}{} {why}",
                    first.saturating_add(at),
                    shown.unwrap_or_default()
                ),
            });
        }
        Ok(())
    }

    /// The environment that has a place with this key, or above it.
    fn owner_of(&self, key: &str) -> Option<EnvId> {
        let mut prefix = key[..key.floor_char_boundary(PLACE_BYTES_MAX)].to_owned();
        while let Some(slash) = prefix.rfind('/') {
            prefix.truncate(slash + 1);
            if let Some(place) = self.places.get(&prefix) {
                return Some(place.env);
            }
            prefix.pop();
        }
        None
    }

    /// The owners of the places with this key, or below it.
    fn below(&self, key: &str) -> impl Iterator<Item = EnvId> {
        let from = self.places.range(key.to_owned()..);
        from.take_while(move |(other, _)| other.starts_with(key))
            .map(|(_, place)| place.env)
    }

    /// Checks a change of an environment's places, before anything of its command is applied.
    pub(crate) fn check_new_places(&self, change: &SetQuota) -> Result<(), CommandError> {
        let env = self.environments.find(&change.name);
        if self.places.len() + change.add_places.len() > PLACES_MAX {
            return Err(CommandError::TooMany {
                field: "add_photos",
                limit: PLACES_MAX as u64,
                what: "places in a cluster",
            });
        }
        let invalid = |field, why| CommandError::Invalid { field, why };
        for place in &change.add_places {
            place.check().map_err(|why| invalid("add_photos", why))?;
            let mut owners = self
                .owner_of(&place.key)
                .into_iter()
                .chain(self.below(&place.key));
            let other = owners.find(|owner| Some(*owner) != env);
            if let Some(other) = other.and_then(|other| self.environments.get(other)) {
                let why = format!("{} overlaps a place of environment {}", place.uri, other.name);
                return Err(invalid("add_photos", why));
            }
        }
        let is_own = |place: &&Place| {
            self.places
                .get(&place.key)
                .is_some_and(|one| Some(one.env) == env)
        };
        match change.remove_places.iter().find(|place| !is_own(place)) {
            Some(place) => Err(CommandError::Missing {
                what: format!("place {} in environment {}", place.uri, change.name),
            }),
            None => Ok(()),
        }
    }

    /// The places for results that an environment has after a change.
    pub(crate) fn result_places_after(&self, change: &SetQuota) -> Result<BTreeSet<String>, CommandError> {
        let known = self
            .environments
            .find(&change.name)
            .and_then(|env| self.environments.get(env));
        let mut places = known
            .map(|environment| environment.results.clone())
            .unwrap_or_default();
        for place in &change.remove_results {
            if !places.remove(place) {
                let what = format!("place {place} for results of environment {}", change.name);
                return Err(CommandError::Missing { what });
            }
        }
        places.extend(change.add_results.iter().cloned());
        if places.len() > RESULT_PLACES_MAX {
            return Err(CommandError::TooMany {
                field: "add_results",
                limit: RESULT_PLACES_MAX as u64,
                what: "places for an environment's results",
            });
        }
        Ok(places)
    }

    /// Applies what [`Self::check_new_places`] has accepted.
    pub(crate) fn change_places(&mut self, env: EnvId, change: &SetQuota) {
        for place in &change.remove_places {
            self.places.remove(&place.key);
        }
        for Place { uri, key } in change.add_places.iter().cloned() {
            self.places.insert(key, OwnedPlace { env, uri });
        }
    }

    /// Asserts that each place belongs to an environment, and overlaps none of another.
    pub(crate) fn check_owners_of_places(&self) {
        self.places.check();
        for (key, place) in self.places.iter() {
            assert!(self.environments.get(place.env).is_some(), "{key}");
            assert!(self.below(key).all(|env| env == place.env), "{key}");
        }
    }
}
