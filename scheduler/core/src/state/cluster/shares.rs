//! Holds each environment to its [`Share`] of the limits of the state. The leader checks before it proposes, and
//! `apply` knows only the limits themselves. A request that repeats an earlier one takes no room, and passes.

use std::time::Duration;

use crate::command::{Command, Open};
use crate::limits::{
    ACCESS_RESERVE_PERCENT, DOCUMENTS_MAX, FULL_RETRY, HOLDERS_MAX, SECRETS_MAX, SPECS_MAX, VISITS_MAX,
};
use crate::reply::CommandError;
use crate::share::Share;
use crate::state::visits::{OpenVisit, VisitCommand};
use crate::state::work::jobs::bytes_of;
use crate::state::{State, Subject};
use crate::types::{EnvId, SpecId, Time};

/// The environment of callers who name none.
pub const DEFAULT_ENVIRONMENT: &str = "default";
/// The environment of the cluster's own probes. It is no tenant, and gets no share.
pub const PROBE_ENVIRONMENT: &str = "_probe";

/// What submits add to the state.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SubmitSize {
    pub jobs: u64,
    pub photos: u64,
    /// What the cluster must store until the jobs have ended.
    pub bytes: u64,
}

impl SubmitSize {
    pub fn plus(self, other: SubmitSize) -> SubmitSize {
        SubmitSize {
            jobs: self.jobs + other.jobs,
            photos: self.photos + other.photos,
            bytes: self.bytes + other.bytes,
        }
    }
}

/// A limit on users or secrets, without what only admins may take.
pub(crate) fn for_tenants(max: usize) -> usize {
    max - max * ACCESS_RESERVE_PERCENT / 100
}

impl State {
    /// How many environments share the cluster, with those that have only users so far.
    pub(crate) fn sharing(&self) -> u64 {
        let first_from = |name: &str| match self.access.holders.range(Subject::user(name, "")..).next() {
            Some((Subject::User { environment, .. }, _)) => Some(environment.clone()),
            _ => None,
        };
        let of_users = std::iter::successors(first_from(""), |name| first_from(&format!("{name}\0")));
        let unused = of_users.filter(|name| self.environments.find(name).is_none());
        let used = self
            .environments
            .iter()
            .filter(|(_, one)| one.name != PROBE_ENVIRONMENT);
        (used.count() + unused.count()) as u64
    }

    /// Checks a new job. `all` and `own` count it together with the submits that are not applied yet: those of all
    /// environments, and those of `env`.
    pub(crate) fn check_shares_of_job(
        &self,
        env: Option<EnvId>,
        open: &Open,
        now: Time,
        all: SubmitSize,
        own: impl Fn() -> SubmitSize,
    ) -> Result<(), CommandError> {
        self.check_shares_of_photos(env, all, &own)?;
        let specs = || {
            let of = move |env: EnvId| self.specs.table.range((env, SpecId(0))..=(env, SpecId(u64::MAX)));
            env.into_iter().flat_map(of)
        };
        let jobs = self.jobs.len() as u64 + self.past.sum(|past| past.jobs) + all.jobs;
        let own_jobs = || specs().map(|(_, spec)| spec.jobs).sum::<u64>() + own().jobs;
        Share::check(self.meta().settings.jobs_max, jobs, || self.sharing(), own_jobs)
            .map_err(|share| too_many("jobs", share))?;
        let Some(env) = env else { return Ok(()) };
        if let Err(refusal) =
            self.check_one_more("spec", SPECS_MAX, self.specs.table.len(), || specs().count())
            && self.known_spec(env, open).is_none()
        {
            return Err(refusal);
        }
        if let Err(refusal) = self.check_share_of_visits(env)
            && let Ok(Some(id)) = self.visit_for(env, &open.labels, now)
            && self.visit(env, &id).is_none()
        {
            return Err(refusal);
        }
        Ok(())
    }

    /// Checks any other command.
    pub(crate) fn check_shares(&self, environment: &str, command: &Command) -> Result<(), CommandError> {
        match (command, self.environments.find(environment)) {
            (Command::Delegated { command }, _) => self.check_shares_of_access(environment, command),
            (Command::Append { job, offset, photos }, Some(env))
                if self
                    .jobs
                    .get_in(env, *job)
                    .is_some_and(|job| job.phase.is_live() && job.tasks == *offset) =>
            {
                let size = SubmitSize {
                    jobs: 0,
                    photos: photos.len(),
                    bytes: bytes_of(photos),
                };
                self.check_shares_of_photos(Some(env), size, &|| size)
            }
            (Command::Visit(command), Some(env)) => match &**command {
                VisitCommand::Open(open) if !self.has_visit_like(env, open) => {
                    self.check_share_of_visits(env)
                }
                _ => Ok(()),
            },
            (Command::Document(part), Some(env)) if self.documents.newest(env, &part.name).is_none() => {
                let table = &self.documents.table;
                let own = || {
                    table
                        .range((env, String::new(), 0)..(next(env), String::new(), 0))
                        .count()
                };
                self.check_one_more("name", DOCUMENTS_MAX, table.len(), own)
            }
            _ => Ok(()),
        }
    }

    /// These limits make room as work ends, so the caller is told to try again.
    fn check_shares_of_photos(
        &self,
        env: Option<EnvId>,
        all: SubmitSize,
        own: &dyn Fn() -> SubmitSize,
    ) -> Result<(), CommandError> {
        let check = |what: &'static str, max: u64, have: u64, more: u64, own: &dyn Fn() -> u64| {
            Share::check(max, have + more, || self.sharing(), own).map_err(|share| CommandError::Full {
                field: "photos",
                what,
                have,
                more,
                limit: share.open,
                retry_after: Duration::from_micros(FULL_RETRY),
            })
        };
        let settings = &self.meta().settings;
        if all.photos > 0 {
            let waiting = env
                .and_then(|env| self.environments.get(env))
                .map_or(0, |one| one.counts.waiting);
            check(
                "photos waiting, keeps room for other environments",
                settings.photos_waiting_max,
                self.environments.waiting(),
                all.photos,
                &|| waiting + own().photos,
            )?;
        }
        check(
            "bytes of open jobs, keeps room for other environments",
            settings.open_bytes_max,
            self.jobs.live_bytes(),
            all.bytes,
            &|| env.map_or(0, |env| self.jobs.live_bytes_of(env)) + own().bytes,
        )
    }

    fn has_visit_like(&self, env: EnvId, open: &OpenVisit) -> bool {
        if !open.id.is_empty() {
            return self.visit(env, &open.id).is_some();
        }
        let mut namesakes = self.named(env, &open.name, Some(&open.store));
        namesakes.any(|(_, visit)| open.date.is_none_or(|date| date == visit.date))
    }

    fn check_share_of_visits(&self, env: EnvId) -> Result<(), CommandError> {
        let table = &self.visits.table;
        let own = || {
            let live = table.range((env, String::new())..(next(env), String::new()));
            live.count() + self.past.of(env).map_or(0, |past| past.visits as usize)
        };
        let all = table.len() + self.past.sum(|past| past.visits) as usize;
        self.check_one_more("visit", VISITS_MAX, all, own)
    }

    fn check_shares_of_access(&self, environment: &str, command: &Command) -> Result<(), CommandError> {
        let access = &self.access;
        match command {
            Command::UserSet { name, .. } if access.holder(&Subject::user(environment, name)).is_none() => {
                let users = access.holders.range(Subject::user(environment, "")..);
                let own = || users.take_while(|(user, _)| user.is_in(environment)).count();
                self.check_one_more("name", for_tenants(HOLDERS_MAX), access.holders.len(), own)
            }
            Command::SecretAdd { hash, .. } if access.secret(hash).is_none() => {
                let owners = access.secrets().filter_map(|(_, one)| one.purpose.subject());
                let own = || owners.filter(|owner| owner.is_in(environment)).count();
                self.check_one_more("name", for_tenants(SECRETS_MAX), access.secrets.len(), own)
            }
            _ => Ok(()),
        }
    }

    fn check_one_more(
        &self,
        field: &'static str,
        max: usize,
        all: usize,
        own: impl FnOnce() -> usize,
    ) -> Result<(), CommandError> {
        Share::check(max as u64, all as u64 + 1, || self.sharing(), || own() as u64 + 1)
            .map_err(|share| too_many(field, share))
    }
}

fn next(env: EnvId) -> EnvId {
    EnvId(env.0 + 1)
}

fn too_many(field: &'static str, share: Share) -> CommandError {
    CommandError::TooMany {
        field,
        limit: share.reserved,
        what: "in one environment while the cluster is nearly full; the rest is kept for others",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Entry;
    use crate::limits::VISIT_IDLE;
    use crate::types::{Caller, SECOND, TraceId};
    use crate::version::VISITS;

    fn open(id: &str, name: &str) -> Command {
        Command::Visit(Box::new(VisitCommand::Open(OpenVisit {
            id: id.into(),
            name: name.into(),
            idle: VISIT_IDLE,
            ..OpenVisit::default()
        })))
    }

    #[test]
    fn the_last_visits_are_kept_for_another_tenant_and_a_repeat_passes() {
        let mut state = State::new();
        for (environment, command) in [
            ("north", Command::FinalizeUpgrade { to: VISITS }),
            ("north", open("old", "old")),
            ("south", open("old", "old")),
        ] {
            let entry = Entry {
                version: state.version(),
                at: Time(1_800_000_000 * SECOND),
                by: Caller {
                    environment: environment.into(),
                    actor: "rep".into(),
                    from: String::new(),
                },
                trace: TraceId::default(),
                command,
            };
            state.apply(state.applied() + 1, 1, Some(&entry)).reply.unwrap();
        }
        let north = state.environments.find("north").unwrap();
        state.past.tallies.insert(north, Default::default());
        state.past.tallies.get_mut(&north).unwrap().visits = VISITS_MAX as u64 / 100 * 95;
        let commands = [
            open("new", "new"),
            open("", "new"),
            open("old", "old"),
            open("", "old"),
        ];
        let passes = |name: &str| {
            commands
                .each_ref()
                .map(|one| state.check_shares(name, one).is_ok())
        };
        assert_eq!(passes("north"), [false, false, true, true]);
        assert_eq!(passes("south"), [true; 4]);
    }
}
