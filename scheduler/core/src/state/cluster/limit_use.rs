//! How much of each limit the state uses, for alarms. Limits on one request, job, visit or user are left out.

use std::collections::BTreeMap;

use super::shares::for_tenants;
use crate::limits::{
    DOCUMENTS_MAX, DOCUMENTS_MAX_BEFORE_VISITS, ENVIRONMENT_SECRETS_MAX, ENVIRONMENT_USERS_MAX,
    ENVIRONMENTS_MAX, HOLDERS_MAX, PLACES_MAX, SECRETS_MAX, SPECS_MAX, VISITS_MAX, WORKERS_MAX,
};
use crate::state::{State, Subject};
use crate::version::VISITS;

/// How much of one limit is used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LimitUse {
    /// What is counted, in the words of the limit's refusal.
    pub what: &'static str,
    /// Empty if the limit is for all environments together.
    pub environment: String,
    pub used: u64,
    /// What would go beyond this is refused.
    pub max: u64,
}

impl LimitUse {
    /// The use of an environment's limit, or of a common one if `environment` is empty.
    pub fn new(what: &'static str, environment: &str, used: u64, max: u64) -> LimitUse {
        let environment = environment.to_owned();
        LimitUse {
            what,
            environment,
            used,
            max,
        }
    }
}

impl State {
    /// The limits of the cluster and of each environment.
    pub fn limit_use(&self) -> Vec<LimitUse> {
        let mut all = self.cluster_limit_use();
        let secrets = by_environment(self.access.secrets().filter_map(|(_, one)| one.purpose.subject()));
        for (id, environment) in self.environments.iter() {
            let (name, quota) = (environment.name.as_str(), self.quota(id));
            // A range is counted without a look at each user's name.
            let own = Subject::user(name, "")..Subject::user(&format!("{name}\0"), "");
            let users = self.access.holders.range(own).count() as u64;
            let uploads_max = self.uploads.settings(id).quota_bytes;
            let limits = [
                ("photos waiting", environment.counts.waiting, quota.waiting),
                ("jobs that have not ended", environment.jobs, quota.jobs),
                (
                    "keys remembered",
                    self.keys.count(id),
                    self.meta().settings.keys_max,
                ),
                (
                    "bytes of uploaded photos",
                    self.uploads_used(id).bytes,
                    uploads_max,
                ),
                ("users", users, ENVIRONMENT_USERS_MAX as u64),
                (
                    "links, tokens and invitations",
                    secrets.get(name).copied().unwrap_or(0),
                    ENVIRONMENT_SECRETS_MAX as u64,
                ),
            ];
            all.extend(limits.map(|(what, used, max)| LimitUse::new(what, name, used, max)));
        }
        all
    }

    fn cluster_limit_use(&self) -> Vec<LimitUse> {
        let settings = &self.meta().settings;
        let jobs = self.jobs.len() as u64 + self.past.sum(|past| past.jobs);
        let set = [
            (
                "photos waiting",
                self.environments.waiting(),
                settings.photos_waiting_max,
            ),
            (
                "bytes of open jobs",
                self.jobs.live_bytes(),
                settings.open_bytes_max,
            ),
            ("jobs in a cluster", jobs, settings.jobs_max),
        ];
        let visits = self.visits.table.len() + self.past.sum(|past| past.visits) as usize;
        let documents_max = if self.version() >= VISITS {
            DOCUMENTS_MAX
        } else {
            DOCUMENTS_MAX_BEFORE_VISITS
        };
        let fixed = [
            ("visits in a cluster", visits, VISITS_MAX),
            (
                "documents in a cluster",
                self.documents.table.len(),
                documents_max,
            ),
            ("different specs", self.specs.table.len(), SPECS_MAX),
            ("workers at once", self.workers.live_count(), WORKERS_MAX),
            ("environments", self.environments.table.len(), ENVIRONMENTS_MAX),
            ("places in a cluster", self.places.len(), PLACES_MAX),
            (
                "users and workers",
                self.access.holders.len(),
                for_tenants(HOLDERS_MAX),
            ),
            (
                "secrets at once",
                self.access.secrets.len(),
                for_tenants(SECRETS_MAX),
            ),
        ];
        let fixed = fixed.map(|(what, used, max)| (what, used as u64, max as u64));
        let all = set.into_iter().chain(fixed);
        all.map(|(what, used, max)| LimitUse::new(what, "", used, max))
            .collect()
    }
}

/// Counts the users among `subjects`.
fn by_environment<'a>(subjects: impl Iterator<Item = &'a Subject>) -> BTreeMap<&'a str, u64> {
    let mut counts = BTreeMap::new();
    for subject in subjects {
        if let Subject::User { environment, .. } = subject {
            *counts.entry(environment.as_str()).or_default() += 1;
        }
    }
    counts
}
