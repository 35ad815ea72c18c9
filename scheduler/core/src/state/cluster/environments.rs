//! Environments (tenants): their task counts, limits and costs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::command::{SetQuota, VisitTerms};
use crate::event::Fact;
use crate::limits::{ENVIRONMENTS_MAX, FULL_RETRY, WEIGHT_MAX};
use crate::records::Added;
use crate::records::table::Table;
use crate::reply::{CommandError, Reply};
use crate::state::{Context, EnvSleep, LearntMemory, State, Totals};
use crate::types::{EnvId, Time};

/// Counts of an environment's tasks. At every index, `submitted` is the sum of the other fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Tasks that were ever queued.
    pub submitted: u64,
    /// Tasks in the queue, or waiting to be tried again.
    pub waiting: u64,
    /// Tasks that workers hold.
    pub assigned: u64,
    /// Tasks that ended with a result.
    pub succeeded: u64,
    /// Tasks that failed for good.
    pub failed: u64,
    /// Tasks that had not ended when their job was cancelled.
    pub cancelled: u64,
    /// Tasks of deleted jobs. `succeeded`, `failed` and `cancelled` no longer include them.
    pub deleted: u64,
}

/// The limits of an environment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    /// The environment's weight: environments with waiting photos share the workers in proportion to their weights.
    pub weight: u32,
    /// Maximum number of the environment's photos that may wait for a worker.
    pub waiting: u64,
    /// Maximum number of the environment's jobs that have not ended.
    pub jobs: u64,
    /// Maximum number of the environment's photos that workers may hold at once.
    pub assigned: u64,
}

/// An environment (tenant).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Environment {
    /// The environment's name, as callers give it.
    pub name: String,
    /// Counts of the environment's tasks.
    pub counts: Counts,
    /// How many of the environment's jobs have not ended.
    pub jobs: u64,
    /// The environment's own limits. Where a limit is 0, the cluster's setting applies.
    pub own: Quota,
    /// The machine costs charged to the environment, in millionths of USD. The environment pays for the time that its
    /// photos took, and for the idle time of machines that were bought or started for it.
    pub cost: u64,
    /// The last day (counted from 1970, UTC) on which a cost of the environment was booked, and the part of the booked
    /// costs that belongs to this day, in millionths of USD.
    pub day: (u64, u64),
    /// How many times the environment's clients have probed whether the cluster accepts writes.
    pub probes: u64,
    /// When the environment last submitted photos; `None`: never.
    pub last_submit: Option<Time>,
    /// Empty: the default; see [`Environment::recogniser`].
    #[serde(with = "Added::<9, 51>")]
    recogniser: String,
    /// Whether the environment sleeps, and how long it has slept.
    #[serde(with = "Added::<10, 74>")]
    pub sleep: EnvSleep,
    /// The counters for daily reports.
    #[serde(with = "Added::<10, 75>")]
    pub totals: Totals,
    /// The priority and the deadline of its visits' photos.
    #[serde(with = "Added::<15, 33>")]
    pub visit_terms: VisitTerms,
    /// The memory that its recognisers have turned out to need.
    #[serde(with = "Added::<18, 5>")]
    pub(crate) memory: BTreeMap<String, LearntMemory>,
    /// The places below which its jobs may have their destination. Each ends with `/`.
    #[serde(with = "Added::<19, 11>")]
    pub results: BTreeSet<String>,
}

/// The recogniser of visits if neither they nor their environment name one.
pub const DEFAULT_RECOGNISER: &str = "shelf";

impl Environment {
    /// The recogniser of visits that name none.
    pub fn recogniser(&self) -> &str {
        if self.recogniser.is_empty() {
            DEFAULT_RECOGNISER
        } else {
            &self.recogniser
        }
    }
}

/// All environments.
pub struct Environments {
    pub(crate) table: Table<EnvId, Environment>,
    by_name: BTreeMap<String, EnvId>,
    /// Photos that wait, in all environments together.
    waiting: u64,
    /// Photos that workers hold, of all environments together.
    assigned: u64,
}

/// Mutable access to an environment's counts. When this value is dropped, the sums over all environments are updated.
pub(crate) struct CountsMut<'a> {
    counts: &'a mut Counts,
    before: Counts,
    waiting: &'a mut u64,
    assigned: &'a mut u64,
}

impl Deref for CountsMut<'_> {
    type Target = Counts;
    fn deref(&self) -> &Counts {
        self.counts
    }
}

impl DerefMut for CountsMut<'_> {
    fn deref_mut(&mut self) -> &mut Counts {
        self.counts
    }
}

impl Drop for CountsMut<'_> {
    fn drop(&mut self) {
        *self.waiting = *self.waiting - self.before.waiting + self.counts.waiting;
        *self.assigned = *self.assigned - self.before.assigned + self.counts.assigned;
    }
}

impl Environments {
    pub(crate) fn new(number: u8) -> Self {
        Environments {
            table: Table::new(number),
            by_name: BTreeMap::new(),
            waiting: 0,
            assigned: 0,
        }
    }

    /// The environment with this name, created if it is new; `None` when there are too many.
    pub(crate) fn named(&mut self, name: &str) -> Option<EnvId> {
        if let Some(id) = self.by_name.get(name) {
            return Some(*id);
        }
        if self.table.len() >= ENVIRONMENTS_MAX {
            return None;
        }
        let id = EnvId(self.table.iter().next_back().map_or(0, |(last, _)| last.0) + 1);
        let environment = Environment {
            name: name.to_owned(),
            counts: Counts::default(),
            jobs: 0,
            own: Quota {
                weight: 1,
                waiting: 0,
                jobs: 0,
                assigned: 0,
            },
            cost: 0,
            day: (0, 0),
            probes: 0,
            last_submit: None,
            recogniser: String::new(),
            sleep: EnvSleep::default(),
            totals: Totals::default(),
            visit_terms: VisitTerms::default(),
            memory: BTreeMap::new(),
            results: Default::default(),
        };
        self.table.insert(id, environment);
        self.by_name.insert(name.to_owned(), id);
        Some(id)
    }

    /// The environment with this name, if it exists.
    pub fn find(&self, name: &str) -> Option<EnvId> {
        self.by_name.get(name).copied()
    }

    /// The environment with this id, if it exists.
    pub fn get(&self, id: EnvId) -> Option<&Environment> {
        self.table.get(&id)
    }

    /// All environments, by id.
    pub fn iter(&self) -> impl Iterator<Item = (EnvId, &Environment)> {
        self.table.iter().map(|(id, environment)| (*id, environment))
    }

    /// Photos that wait in all environments.
    pub fn waiting(&self) -> u64 {
        self.waiting
    }

    /// Photos that workers hold, of all environments together.
    pub fn assigned(&self) -> u64 {
        self.assigned
    }

    pub(crate) fn counts_mut(&mut self, id: EnvId) -> CountsMut<'_> {
        let one = self.table.get_mut(&id).expect("a job's environment exists");
        CountsMut {
            before: one.counts,
            counts: &mut one.counts,
            waiting: &mut self.waiting,
            assigned: &mut self.assigned,
        }
    }

    fn sums(&self) -> (u64, u64) {
        let counts = || self.table.iter().map(|(_, one)| one.counts);
        (
            counts().map(|c| c.waiting).sum(),
            counts().map(|c| c.assigned).sum(),
        )
    }

    /// Adds an opened job (`begun`) to the environment's count of unended jobs, or subtracts one that has ended.
    pub(crate) fn count_job(&mut self, id: EnvId, begun: bool) {
        let jobs = &mut self.get_mut(id).jobs;
        *jobs = if begun { *jobs + 1 } else { *jobs - 1 };
    }

    pub(super) fn get_mut(&mut self, id: EnvId) -> &mut Environment {
        self.table.get_mut(&id).expect("a job's environment exists")
    }

    /// Adds to an environment's cost, in millionths of USD: `money` is the whole amount, `today` the part of it that
    /// belongs to `day`. Returns false if the environment does not exist.
    pub(crate) fn count_cost(&mut self, id: EnvId, money: u64, (day, today): (u64, u64)) -> bool {
        let Some(environment) = self.table.get_mut(&id) else {
            return false;
        };
        environment.cost = environment.cost.saturating_add(money);
        if environment.day.0 != day {
            environment.day = (day, 0);
        }
        environment.day.1 = environment.day.1.saturating_add(today);
        true
    }

    /// Refunds `money` to an environment. `today` is the part of it that was charged for `day`. Returns how much was
    /// refunded: never more than the environment has paid.
    pub(crate) fn refund(&mut self, id: EnvId, money: u64, (day, today): (u64, u64)) -> u64 {
        let Some(environment) = self.table.get_mut(&id) else {
            return 0;
        };
        let back = money.min(environment.cost);
        environment.cost -= back;
        if environment.day.0 == day {
            environment.day.1 = environment.day.1.saturating_sub(today.min(back));
        }
        back
    }

    /// Records that the environment submitted photos.
    pub(crate) fn record_submit(&mut self, id: EnvId, at: Time) {
        self.get_mut(id).last_submit = Some(at);
    }

    /// When photos were last submitted, by any environment.
    pub fn last_submit(&self) -> Option<Time> {
        self.iter().filter_map(|(_, one)| one.last_submit).max()
    }

    pub(crate) fn count_probe(&mut self, id: EnvId) -> u64 {
        let environment = self.get_mut(id);
        environment.probes += 1;
        environment.probes
    }

    pub(crate) fn reindex(&mut self) {
        self.by_name = self
            .table
            .iter()
            .map(|(id, environment)| (environment.name.clone(), *id))
            .collect();
        (self.waiting, self.assigned) = self.sums();
    }

    /// Asserts that each environment's task counts add up, and that the totals over all environments and the index by
    /// name are correct.
    pub(crate) fn check(&self) {
        self.table.check();
        assert_eq!(self.by_name.len(), self.table.len());
        assert_eq!(
            (self.waiting, self.assigned),
            self.sums(),
            "all environments together"
        );
        for (id, environment) in self.table.iter() {
            assert_eq!(self.by_name.get(&environment.name), Some(id));
            let c = environment.counts;
            assert_eq!(
                c.submitted,
                c.waiting + c.assigned + c.succeeded + c.failed + c.cancelled + c.deleted,
                "{environment:?}"
            );
        }
    }
}

impl State {
    /// The limits of an environment. Where it has no limit of its own, the cluster's setting applies.
    pub fn quota(&self, id: EnvId) -> Quota {
        let settings = &self.meta().settings;
        let own = self.environments.get(id).expect("a job's environment exists").own;
        let or = |own: u64, setting: u64| if own == 0 { setting } else { own };
        Quota {
            weight: own.weight,
            waiting: or(own.waiting, settings.waiting_max),
            jobs: or(own.jobs, settings.live_jobs_max),
            assigned: or(own.assigned, settings.given_max),
        }
    }

    /// What an environment gives the jobs of its visits.
    pub fn visit_terms(&self, id: EnvId) -> VisitTerms {
        let environment = self.environments.get(id);
        environment.map_or_else(VisitTerms::default, |environment| environment.visit_terms)
    }

    pub(crate) fn set_quota(
        &mut self,
        context: &mut Context,
        change: &SetQuota,
    ) -> Result<Reply, CommandError> {
        let limit = ENVIRONMENTS_MAX as u64;
        let too_many = CommandError::TooMany {
            field: "name",
            limit,
            what: "environments",
        };
        self.check_new_places(change)?;
        let results = self.result_places_after(change)?;
        let id = self.environments.named(&change.name).ok_or(too_many)?;
        self.environments.get_mut(id).results = results;
        self.change_places(id, change);
        if let Some(recogniser) = &change.recogniser {
            self.environments.get_mut(id).recogniser.clone_from(recogniser);
        }
        let terms = &mut self.environments.get_mut(id).visit_terms;
        terms.priority = change.visit_priority.unwrap_or(terms.priority);
        terms.deadline = change.visit_deadline.unwrap_or(terms.deadline);
        let own = &mut self.environments.get_mut(id).own;
        *own = Quota {
            weight: change
                .weight
                .map_or(own.weight, |weight| weight.clamp(1, WEIGHT_MAX)),
            waiting: change.max_waiting.unwrap_or(own.waiting),
            jobs: change.max_jobs.unwrap_or(own.jobs),
            assigned: change.max_assigned.unwrap_or(own.assigned),
        };
        let name = change.name.clone();
        context.emit(id, None, Fact::EnvironmentAllotted { name });
        Ok(Reply::Done)
    }

    /// Rejects a new job if its environment has reached its limit on jobs that have not ended.
    pub(crate) fn check_job_quota(&self, env: EnvId) -> Result<(), CommandError> {
        let have = self
            .environments
            .get(env)
            .map_or(0, |environment| environment.jobs);
        within("jobs", "jobs that have not ended", have, 1, self.quota(env).jobs)
    }

    /// Rejects new photos if they would exceed a limit of the whole cluster: on waiting photos, or on the bytes kept
    /// for jobs that have not ended.
    pub(crate) fn check_cluster_limits(&self, photos: u64, bytes: u64) -> Result<(), CommandError> {
        let settings = &self.meta().settings;
        let full = |field, what, have: u64, more: u64, limit| {
            if have.saturating_add(more) <= limit {
                Ok(())
            } else {
                Err(CommandError::Full {
                    field,
                    what,
                    have,
                    more,
                    limit,
                    retry_after: Duration::from_micros(FULL_RETRY),
                })
            }
        };
        let waiting = match photos {
            0 => Ok(()),
            more => full(
                "photos",
                "photos waiting",
                self.environments.waiting(),
                more,
                settings.photos_waiting_max,
            ),
        };
        let kept = self.jobs.live_bytes();
        waiting.and_then(|()| {
            full(
                "bytes",
                "bytes of open jobs",
                kept,
                bytes,
                settings.open_bytes_max,
            )
        })
    }

    /// Rejects photos beyond the queue limit of their environment.
    pub(crate) fn check_photo_quota(&self, env: EnvId, more: u64) -> Result<(), CommandError> {
        let have = self
            .environments
            .get(env)
            .map_or(0, |environment| environment.counts.waiting);
        within("photos", "photos waiting", have, more, self.quota(env).waiting)
    }
}

fn within(
    field: &'static str,
    what: &'static str,
    have: u64,
    more: u64,
    limit: u64,
) -> Result<(), CommandError> {
    if more == 0 || have.saturating_add(more) <= limit {
        Ok(())
    } else {
        Err(CommandError::Quota {
            field,
            what,
            have,
            more,
            limit,
            retry_at: None,
            retry_after: Duration::ZERO,
        })
    }
}
