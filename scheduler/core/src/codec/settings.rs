//! Replicated settings and environments' allotments (weights and limits), as operators read and change them.

use rebound_proto::v1;

use crate::command::SetQuota;
use crate::place::Place;
use crate::query::EnvironmentView;
use crate::reply::CommandError;
use crate::state::cluster::settings::{Setting, Settings, Unit};

/// Converts requested changes of settings, in their order. Each must name an existing setting.
pub fn changes(wire: &[v1::SettingChange]) -> Result<Vec<(Setting, u64)>, CommandError> {
    if wire.is_empty() || wire.len() > Setting::ALL.len() {
        return Err(CommandError::Invalid {
            field: "changes",
            why: format!("{} of them; must be 1 to {}", wire.len(), Setting::ALL.len()),
        });
    }
    let change = |change: &v1::SettingChange| match Setting::named(&change.name) {
        Some(setting) => Ok((setting, change.value)),
        None => {
            let known: Vec<&str> = Setting::ALL.iter().map(|one| one.about().name).collect();
            Err(CommandError::Invalid {
                field: "changes.name",
                why: format!("there is no such setting; there are: {}", known.join(", ")),
            })
        }
    };
    wire.iter().map(change).collect()
}

/// The protobuf messages of all replicated settings.
pub fn settings(own: &Settings) -> Vec<v1::Setting> {
    let setting = |setting: &Setting| {
        let about = setting.about();
        let unit = match about.unit {
            Unit::Count => v1::setting::Unit::Count,
            Unit::Duration => v1::setting::Unit::Duration,
        };
        v1::Setting {
            name: about.name.to_owned(),
            value: own.get(*setting),
            unit: unit.into(),
            default_value: about.default,
            min: about.min,
            max: about.max,
            what: about.what.to_owned(),
        }
    };
    Setting::ALL.iter().map(setting).collect()
}

/// Converts a request to change an environment's weight, limits and places.
pub fn allot(wire: v1::SetEnvironmentRequest) -> Result<SetQuota, CommandError> {
    let places = |field, texts: &[String]| -> Result<Vec<Place>, CommandError> {
        let places = texts.iter().map(|text| Place::parse(text));
        places
            .map(|place| place.map_err(|why| CommandError::Invalid { field, why }))
            .collect()
    };
    let results = |field, texts: &[String]| -> Result<Vec<String>, CommandError> {
        let places = texts.iter().map(|text| crate::place::destination(text));
        places
            .map(|place| place.map_err(|why| CommandError::Invalid { field, why }))
            .collect()
    };
    Ok(SetQuota {
        add_results: results("add_results", &wire.add_results)?,
        remove_results: results("remove_results", &wire.remove_results)?,
        add_places: places("add_photos", &wire.add_photos)?,
        remove_places: places("remove_photos", &wire.remove_photos)?,
        name: wire.name,
        weight: wire.weight,
        max_waiting: wire.max_waiting,
        max_jobs: wire.max_jobs,
        max_assigned: wire.max_given,
        recogniser: wire.recogniser,
        visit_priority: wire
            .visit_priority
            .map(|priority| u8::try_from(priority).unwrap_or(u8::MAX)),
        visit_deadline: wire.visit_deadline_us,
    })
}

/// The protobuf message of an environment.
pub fn environment(view: &EnvironmentView) -> v1::Environment {
    let (own, may) = (&view.record, &view.quota);
    let counts = own.counts;
    v1::Environment {
        name: own.name.clone(),
        weight: may.weight,
        max_waiting: may.waiting,
        max_jobs: may.jobs,
        max_given: may.assigned,
        waiting: counts.waiting,
        given: counts.assigned,
        jobs: own.jobs,
        recogniser: own.recogniser().to_owned(),
        visit_priority: Some(own.visit_terms.priority.into()),
        visit_deadline_us: Some(own.visit_terms.deadline),
        keys: view.keys,
        photos: view.places.clone(),
        results: own.results.iter().cloned().collect(),
        submitted: counts.submitted,
        succeeded: counts.succeeded,
        failed: counts.failed,
        cancelled: counts.cancelled,
        deleted: counts.deleted,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(name: &str, value: u64) -> v1::SettingChange {
        v1::SettingChange {
            name: name.to_owned(),
            value,
        }
    }

    #[test]
    fn names_are_known_or_refused_with_those_there_are() {
        assert_eq!(changes(&[change("lease", 5)]), Ok(vec![(Setting::Lease, 5)]));
        let unknown = changes(&[change("leese", 5)]).unwrap_err();
        assert!(unknown.to_string().contains("key_for, retention"), "{unknown}");
        assert_eq!(changes(&[]).unwrap_err().field(), "changes");
        let all: Vec<_> = settings(&Settings::default())
            .into_iter()
            .map(|one| change(&one.name, one.value))
            .collect();
        assert_eq!(changes(&all).unwrap().len(), Setting::ALL.len());
    }
}
