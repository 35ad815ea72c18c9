//! A version gets photos only after a *trial*: a job whose one photo is the version's sample. It buys one machine at
//! most, and survives a failover like any job.
//!
//! Failures in a row may be the fault of the version, or of the photos. So they pause the version for another trial,
//! which tells the two apart before a photo has used up its attempts.

use super::{Status, Version, VersionId};
use crate::command::{Open, Pushed, Spec};
use crate::event::{Cause, Fact};
use crate::limits::{ATTEMPTS_MAX, PRIORITY_MAX};
use crate::records::Photos;
use crate::reply::CommandError;
use crate::state::work::outcomes::EndedAttempts;
use crate::state::{Context, State};
use crate::types::{EnvId, JobId, SECOND};

/// The URI of a trial's photo. Workers know the trial by its spec.
pub const SAMPLE_URI: &str = "sample:///";

/// So many failed attempts in a row pause a version. By default a photo has three.
const FAILURES_IN_A_ROW: u32 = 2;

/// After a version has passed such a trial, failures do not pause it for this many µs.
const ACQUITTED_FOR: u64 = 60 * SECOND;

/// How many times of bought machines a version keeps.
const LOADS_KEPT: usize = 8;

impl State {
    /// Opens the job of a version's trial. The caller stores the version.
    pub(super) fn open_trial(
        &mut self,
        context: &mut Context,
        env: EnvId,
        id: &VersionId,
        version: &mut Version,
        status: Status,
    ) -> Result<(), CommandError> {
        // Whoever pushes waits for the verdict. But a version that has worked must not break with one sick worker.
        let max_attempts = if status == Status::Paused { ATTEMPTS_MAX } else { 1 };
        let open = Open {
            name: format!("trial of {}", hex::encode(&id[..4])),
            priority: PRIORITY_MAX as u8,
            spec: Spec {
                max_attempts,
                ..Spec::default()
            },
            photos: Photos::of([SAMPLE_URI].into_iter()),
            close: true,
            ..Open::default()
        };
        self.open_new(context, env, &open, Some(version.spec(id, &open.spec, true)))?;
        let change = if status == Status::Paused {
            "is paused for a trial"
        } else {
            "is on trial"
        };
        (version.trial, version.status) = ((env, JobId(context.id)), status);
        let recogniser = version.label(id);
        context.emit(EnvId::default(), None, Fact::Version { recogniser, change });
        Ok(())
    }

    /// The pushed version that a job uses.
    fn version_of(&self, env: EnvId, job: JobId) -> Option<Pushed> {
        if self.recognisers.versions.is_empty() {
            return None;
        }
        self.specs.get(self.jobs.get_in(env, job)?.spec)?.pushed
    }

    /// Counts attempts that a worker has reported, and pauses their version if they keep failing.
    pub(crate) fn watch_version(&mut self, context: &mut Context, ended: &EndedAttempts) {
        let Some(pushed) = self
            .version_of(ended.env, ended.job)
            .filter(|pushed| !pushed.is_trial)
        else {
            return;
        };
        let version = self
            .recognisers
            .versions
            .get_mut(&pushed.version)
            .expect("a live job's version");
        match ended.cause {
            None => (version.photos, version.failures) = (version.photos + ended.rows.len(), 0),
            // The leader has a remedy for this: a larger machine.
            Some(Cause::Memory) if ended.is_excused => {}
            Some(Cause::Recogniser | Cause::Crashed | Cause::Timeout | Cause::Setup | Cause::Memory) => {
                version.failures = version.failures.saturating_add(ended.rows.len() as u32);
            }
            Some(_) => {}
        }
        let is_acquitted = version
            .acquitted
            .is_some_and(|at| context.at.0 < at.0.saturating_add(ACQUITTED_FOR));
        // An entry can open only one job. Another version waits for its next failure.
        if version.failures >= FAILURES_IN_A_ROW
            && version.status == Status::Ready
            && !is_acquitted
            && self.jobs.get(JobId(context.id)).is_none()
        {
            let mut version = self.recognisers.get(&pushed.version).expect("just found").clone();
            // Without room for the job, photos go on failing, and raise their own alarm.
            if self
                .open_trial(
                    context,
                    version.trial.0,
                    &pushed.version,
                    &mut version,
                    Status::Paused,
                )
                .is_ok()
            {
                self.recognisers.versions.insert(pushed.version, version);
            }
        }
    }

    /// Gives the verdict if the job is a trial. `ended` is how its photo has ended; `None`: the job was cancelled.
    pub(crate) fn judge_trial(
        &mut self,
        context: &mut Context,
        env: EnvId,
        job: JobId,
        ended: Option<&EndedAttempts>,
    ) {
        let Some(Pushed { version: id, .. }) = self.version_of(env, job).filter(|pushed| pushed.is_trial)
        else {
            return;
        };
        let version = self
            .recognisers
            .versions
            .get_mut(&id)
            .expect("a live job's version");
        let row = ended.and_then(|ended| Some((ended.cause, ended.rows.iter().next()?)));
        if version.status == Status::Paused {
            version.acquitted = Some(context.at);
        }
        version.failures = 0;
        version.status = match row {
            Some((None, row)) if version.trial_took == 0 => {
                version.trial_took = row.ended.0.saturating_sub(row.started.0).max(1);
                Status::Ready
            }
            Some((None, _)) => Status::Ready,
            Some((Some(_), row)) => Status::Broken(String::from_utf8_lossy(row.output).into_owned()),
            None if version.status == Status::Paused => Status::Ready,
            None => Status::Broken("its trial was cancelled".to_owned()),
        };
        let is_ready = version.status == Status::Ready;
        let (recogniser, name, wanted_in) = (
            version.label(&id),
            version.name.clone(),
            version.wanted_in.clone(),
        );
        let change = if is_ready {
            "is ready"
        } else {
            "has failed its trial"
        };
        context.emit(EnvId::default(), None, Fact::Version { recogniser, change });
        for environment in wanted_in.iter().filter(|_| is_ready) {
            self.choose(context, &name, environment, Some(id));
        }
    }

    /// Adds to the cost of a job's version, in millionths of USD.
    pub(crate) fn count_version_cost(&mut self, env: EnvId, job: JobId, money: u64) {
        let pushed = self.version_of(env, job);
        if let Some(version) = pushed.and_then(|pushed| self.recognisers.versions.get_mut(&pushed.version)) {
            version.cost = version.cost.saturating_add(money);
        }
    }

    /// Records how long a new machine took to fetch and load a job's version, in µs. False if the job has none.
    pub(crate) fn record_version_load(&mut self, env: EnvId, job: JobId, took: u64) -> bool {
        let pushed = self.version_of(env, job);
        let Some(version) = pushed.and_then(|pushed| self.recognisers.versions.get_mut(&pushed.version))
        else {
            return false;
        };
        version.loads.insert(0, took);
        version.loads.truncate(LOADS_KEPT);
        true
    }
}
