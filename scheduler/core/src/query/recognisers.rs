//! Reads of pushed versions of recognisers, and of the files that they and their answers need.

use std::collections::BTreeSet;

use super::{Context, Query};
use crate::reply::CommandError;
use crate::state::past::Lookup;
use crate::state::recognisers::{Choice, Contents, Version, VersionId};
use crate::types::JobId;
use crate::version::PUSH;

/// The versions of all environments, by name and then the newest first. Refused while the cluster knows none.
#[derive(Clone, Debug)]
pub struct ListVersions {
    /// Only those with this name; empty: all.
    pub name: String,
}

/// A version, and where it is in use.
#[derive(Clone, Debug)]
pub struct VersionView {
    pub id: VersionId,
    pub version: Version,
    /// The environments in which its name means it.
    pub current_in: Vec<String>,
    /// Those in which its name meant it before.
    pub previous_in: Vec<String>,
    /// The names of its secrets.
    pub secrets: Vec<String>,
    pub trial_environment: String,
}

impl Query for ListVersions {
    type Output = Vec<VersionView>;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Vec<VersionView>, CommandError> {
        let (known, runs_at) = (&cx.state.recognisers, cx.state.version());
        if runs_at < PUSH {
            return Err(CommandError::Invalid {
                field: "recogniser",
                why: format!(
                    "the cluster runs at version {runs_at}, and keeps recognisers from version {PUSH} on; finalize its upgrade"
                ),
            });
        }
        let view = |(id, version): (&VersionId, &Version)| {
            let chosen = |of: fn(&Choice) -> Option<VersionId>| {
                let choices = known
                    .choices_of(&version.name)
                    .filter(|(_, choice)| of(choice) == Some(*id));
                choices.map(|(environment, _)| environment.to_owned()).collect()
            };
            VersionView {
                id: *id,
                version: version.clone(),
                current_in: chosen(|choice| choice.current),
                previous_in: chosen(|choice| choice.previous),
                secrets: known
                    .contents
                    .get(id)
                    .into_iter()
                    .flat_map(|contents| contents.secrets.keys().cloned())
                    .collect(),
                trial_environment: cx.state.environment_name(version.trial.0).to_owned(),
            }
        };
        let named = known
            .iter()
            .filter(|(_, version)| self.name.is_empty() || version.name == self.name);
        let mut all = Vec::from_iter(named.map(view));
        all.sort_by(|a, b| (&a.version.name, b.version.pushed).cmp(&(&b.version.name, a.version.pushed)));
        Ok(all)
    }
}

/// The room on the disks of all live workers, in MiB; 0 for each that has not said it.
#[derive(Clone, Debug)]
pub struct ListDisks;

impl Query for ListDisks {
    type Output = BTreeSet<u32>;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<BTreeSet<u32>, CommandError> {
        let platforms = cx
            .state
            .workers
            .iter_live()
            .filter_map(|(_, worker)| worker.join.platform);
        Ok(platforms.map(|platform| platform.disk_mib).collect())
    }
}

/// The files and secrets of a version of which a worker holds photos, or for which its machine was bought.
#[derive(Clone, Debug)]
pub struct GetHeldVersion {
    /// The worker's name.
    pub worker: String,
    pub version: VersionId,
}

impl Query for GetHeldVersion {
    /// `None` if it holds none.
    type Output = Option<Contents>;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Option<Contents>, CommandError> {
        let state = cx.state;
        let held = state
            .workers
            .named(&self.worker)
            .into_iter()
            .flat_map(|worker| state.runs.specs_of(worker));
        let purpose = state.purpose(&self.worker).map(|(_, spec)| spec);
        let specs = held.filter_map(|spec| state.specs.get(spec)).chain(&purpose);
        let mut versions = specs.filter_map(|spec| Some(spec.pushed?.version));
        let version = versions.find(|version| *version == self.version);
        Ok(version.and_then(|version| state.recognisers.contents.get(&version).cloned()))
    }
}

/// The digests of the files of all versions. Some may come twice.
#[derive(Clone, Debug)]
pub struct ListVersionFiles;

impl Query for ListVersionFiles {
    type Output = Vec<[u8; 32]>;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Vec<[u8; 32]>, CommandError> {
        let all = cx.state.recognisers.contents.iter();
        Ok(all
            .flat_map(|(id, contents)| contents.parts.iter().chain([id]))
            .copied()
            .collect())
    }
}

/// The jobs of the caller's environment with results that stand for files, each with the number of its results once it
/// has ended. A cancelled job may go on, and that number then grows.
#[derive(Clone, Debug)]
pub struct ListAnswerJobs;

impl Query for ListAnswerJobs {
    type Output = Vec<(JobId, Option<u64>)>;

    /// A job of a past visit has ended, and that is all that this asks of it.
    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Vec<(JobId, Option<u64>)>, CommandError> {
        let Some(env) = cx.env() else {
            return Ok(Vec::new());
        };
        let results = |id| match cx.state.jobs.get_in(env, id) {
            Some(job) => (!job.phase.is_live()).then_some(job.succeeded),
            None => Some(0),
        };
        let jobs = cx
            .state
            .answer_jobs
            .range((env, JobId(0))..=(env, JobId(u64::MAX)));
        Ok(jobs.map(|((_, id), ())| (*id, results(*id))).collect())
    }
}
