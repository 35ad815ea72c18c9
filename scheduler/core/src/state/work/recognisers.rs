//! Versions of recognisers that were pushed, and which of them a name means. Start with [`State::complete_spec`].
//!
//! A job's spec gets its version when the job opens, and keeps it. The files of versions are in the file store.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::command::{Join, Open, Pushed, Spec};
use crate::limits::{INSTALLED_KEPT, VERSIONS_MAX};
use crate::records::Added;
use crate::records::table::Table;
use crate::reply::CommandError;
use crate::state::State;
use crate::types::{EnvId, Inputs, JobId, Platform, Resources, SECOND, Time};

mod commands;
mod trials;

pub use commands::{NewVersion, RecogniserCommand};
pub use trials::SAMPLE_URI;

/// Stands for all environments where one may be named.
pub const ALL: &str = "";

/// Until a bought machine has loaded a version, buying assumes that it fetches so many bytes a second.
const ASSUMED_BYTES_A_SECOND: u64 = 50_000_000;

/// The sha256 of a version's manifest.
pub type VersionId = [u8; 32];

/// A pushed version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// The recogniser's name.
    pub name: String,
    /// Who may use it: environments, or [`ALL`].
    pub environments: BTreeSet<String>,
    /// What one of its processes needs.
    pub resources: Resources,
    /// How many photos one of its processes takes at a time.
    pub concurrency: u32,
    /// What it needs of a worker.
    pub platform: Platform,
    /// Size of its files, in bytes.
    pub bytes: u64,
    /// When it was first pushed.
    pub pushed: Time,
    /// Who did that.
    pub by: String,
    /// Whether it gets photos.
    pub status: Status,
    /// The job of its last trial, which may be deleted by now.
    pub trial: (EnvId, JobId),
    /// Where its name shall mean it once it has passed its trial.
    wanted_in: BTreeSet<String>,
    /// Attempts that have failed since its last success.
    failures: u32,
    /// When it last passed a trial that failures had caused.
    acquitted: Option<Time>,
    /// How long its first good trial took on the worker, in µs: the load and one photo.
    trial_took: u64,
    /// How long the last bought machines took to fetch and load it, in µs.
    loads: Vec<u64>,
    /// How many photos it has read.
    pub photos: u64,
    /// What its attempts have cost, in millionths of USD.
    pub cost: u64,
    /// How long a photo took on the pusher's machine, in µs; 0: not measured.
    #[serde(with = "Added::<17, 3>")]
    pub photo_us: u64,
    /// What its manifest says that it takes.
    #[serde(with = "Added::<19, 4>")]
    pub inputs: Inputs,
}

/// Whether a version gets photos.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Status {
    /// It was pushed, and has not read its sample yet.
    OnTrial,
    /// It gets photos.
    Ready,
    /// Photos have failed in a row, so it reads its sample again.
    Paused,
    /// Its last trial has failed with this message.
    Broken(String),
}

impl Version {
    /// `NAME@PREFIX`, as jobs name it.
    pub fn label(&self, id: &VersionId) -> String {
        format!("{}@{}", self.name, hex::encode(&id[..4]))
    }

    /// True if jobs of this environment may use it.
    pub fn is_for(&self, environment: &str) -> bool {
        self.environments.contains(ALL) || self.environments.contains(environment)
    }

    /// The time that a new machine needs to fetch and load it, in µs.
    pub fn load_time(&self) -> u64 {
        let assumed = self.bytes.saturating_mul(SECOND) / ASSUMED_BYTES_A_SECOND;
        self.loads
            .iter()
            .copied()
            .max()
            .unwrap_or(self.trial_took.saturating_add(assumed))
    }

    /// The spec that runs this version as `asked` says.
    fn spec(&self, id: &VersionId, asked: &Spec, is_trial: bool) -> Spec {
        Spec {
            recogniser: self.label(id),
            resources: asked.resources.or(&self.resources),
            concurrency: self.concurrency,
            pushed: Some(Pushed {
                version: *id,
                platform: self.platform,
                is_trial,
            }),
            ..asked.clone()
        }
    }
}

/// What never changes of a version, and may be large.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contents {
    /// The digests of its files, without the manifest.
    pub parts: Vec<[u8; 32]>,
    /// The values of its secrets, by name.
    pub secrets: BTreeMap<String, String>,
}

impl fmt::Debug for Contents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} parts, the secrets {:?}",
            self.parts.len(),
            self.secrets.keys()
        )
    }
}

/// Which version a name means, in one environment or in [`ALL`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Choice {
    /// `None`: it means none here.
    pub current: Option<VersionId>,
    /// The version that it meant before.
    pub previous: Option<VersionId>,
}

/// What the manifest of an installed recogniser says, by the last worker that has joined with it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Installed {
    resources: Resources,
    concurrency: u32,
    offered: Time,
    #[serde(with = "Added::<19, 5>")]
    inputs: Inputs,
}

/// All that the cluster knows of recognisers.
pub struct Recognisers {
    pub(crate) versions: Table<VersionId, Version>,
    pub(crate) contents: Table<VersionId, Contents>,
    /// By name and environment.
    pub(crate) choices: Table<(String, String), Choice>,
    pub(crate) installed: Table<String, Installed>,
}

impl Recognisers {
    pub(crate) fn new([versions, contents, choices, installed]: [u8; 4]) -> Recognisers {
        Recognisers {
            versions: Table::new(versions),
            contents: Table::new(contents),
            choices: Table::new(choices),
            installed: Table::new(installed),
        }
    }

    /// A pushed version.
    pub fn get(&self, id: &VersionId) -> Option<&Version> {
        self.versions.get(id)
    }

    /// All pushed versions.
    pub fn iter(&self) -> impl Iterator<Item = (&VersionId, &Version)> {
        self.versions.iter()
    }

    /// The choices for a name, by environment.
    pub fn choices_of<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (&'a str, &'a Choice)> {
        let from = self.choices.range((name.to_owned(), String::new())..);
        from.take_while(move |((its, _), _)| its == name)
            .map(|((_, environment), choice)| (&**environment, choice))
    }

    /// The version that a name means in an environment.
    pub fn current(&self, name: &str, environment: &str) -> Option<(&VersionId, &Version)> {
        let chosen = |environment: &str| {
            self.choices
                .get(&(name.to_owned(), environment.to_owned()))?
                .current
                .as_ref()
        };
        let id = chosen(environment).or_else(|| chosen(ALL))?;
        Some((id, self.versions.get(id)?))
    }

    /// The version whose speeds stand for its name, as schedules, spares and forecasts use it. That is the one for all
    /// environments. Else it is the first environment's, unless workers bring a recogniser of this name.
    pub fn usual(&self, name: &str) -> Option<VersionId> {
        let is_installed = self.installed.get(&name.to_owned()).is_some();
        let mut choices = self
            .choices_of(name)
            .filter(|(environment, _)| *environment == ALL || !is_installed);
        choices.find_map(|(_, choice)| choice.current)
    }

    /// The version `NAME@PREFIX`, among those that `is_seen` selects.
    fn pinned(
        &self,
        label: &str,
        is_seen: impl Fn(&Version) -> bool,
    ) -> Result<Option<(&VersionId, &Version)>, CommandError> {
        let Some((name, prefix)) = label.split_once('@') else {
            return Ok(None);
        };
        let fits = |(id, version): &(&VersionId, &Version)| {
            version.name == name && is_seen(version) && hex::encode(id).starts_with(prefix)
        };
        let mut found = self.versions.iter().filter(fits);
        match (found.next(), found.next()) {
            (Some(_), Some(_)) => Err(refused(format!(
                "{label} fits several versions; give more digits"
            ))),
            (only, _) => Ok(only),
        }
    }

    /// The pushed version that a job of this environment gets for `NAME` or `NAME@PREFIX`; `None`: it needs an installed
    /// recogniser.
    fn resolve(
        &self,
        asked: &str,
        environment: &str,
    ) -> Result<Option<(&VersionId, &Version)>, CommandError> {
        let (name, prefix) = asked.split_once('@').unwrap_or((asked, ""));
        let found = match prefix {
            "" => self.current(name, environment),
            _ => self.pinned(asked, |version| version.is_for(environment))?,
        };
        if found.is_some() || self.installed.get(&name.to_owned()).is_some() {
            return Ok(found);
        }
        // No worker has ever had this name, so a machine that is bought for it would not have it either.
        let named = || {
            self.versions
                .iter()
                .filter(|(_, version)| version.name == name && version.is_for(environment))
        };
        let is_wanted =
            |version: &Version| version.wanted_in.contains(ALL) || version.wanted_in.contains(environment);
        match named().find(|(_, version)| prefix.is_empty() && is_wanted(version)) {
            None if named().next().is_some() => Err(refused(format!(
                "{asked} means no version; `rebound recogniser list {name}` shows those that there are"
            ))),
            wanted => Ok(wanted),
        }
    }

    /// What one process of a recogniser needs, as far as that is known.
    pub(crate) fn usual_resources(&self, name: &str, environment: &str) -> Resources {
        let installed = || Some(self.installed.get(&name.to_owned())?.resources);
        let pushed = self
            .current(name, environment)
            .map(|(_, version)| version.resources);
        pushed.or_else(installed).unwrap_or_default()
    }

    /// What the manifest of a spec's recogniser says that it takes.
    pub(crate) fn inputs_of(&self, spec: &Spec) -> Inputs {
        match spec.pushed {
            Some(pushed) => self.get(&pushed.version)?.inputs.clone(),
            None => self.installed.get(&spec.name().to_owned())?.inputs.clone(),
        }
    }

    /// What a job has asked for to get this spec: without what came from a manifest or from the cluster.
    pub(crate) fn asked_for(&self, spec: &Spec) -> Spec {
        let usual = match spec.pushed {
            Some(pushed) => self.get(&pushed.version).map(|version| version.resources),
            None => self
                .installed
                .get(&spec.name().to_owned())
                .map(|known| known.resources),
        };
        let (usual, own) = (usual.unwrap_or_default(), spec.resources);
        let stated = |own: u32, usual: u32| if own == usual { 0 } else { own };
        Spec {
            resources: Resources {
                milli_cpu: stated(own.milli_cpu, usual.milli_cpu),
                memory_mib: stated(own.memory_mib, usual.memory_mib),
                gpus: stated(own.gpus, usual.gpus),
            },
            held_until: None,
            concurrency: 0,
            pushed: None,
            ..spec.clone()
        }
    }

    /// False while the spec's photos must wait for their version's trial, or that has failed.
    pub fn gets_photos(&self, spec: &Spec) -> bool {
        let is_ready = |id| {
            self.get(id)
                .is_some_and(|version| version.status == Status::Ready)
        };
        spec.pushed
            .as_ref()
            .is_none_or(|pushed| pushed.is_trial || is_ready(&pushed.version))
    }

    /// Remembers what a new worker says about its recognisers.
    pub(crate) fn note_installed(&mut self, join: &Join, at: Time) {
        for recogniser in &join.recognisers {
            let installed = Installed {
                resources: recogniser.resources,
                concurrency: recogniser.concurrency,
                offered: at,
                inputs: recogniser.inputs.clone(),
            };
            self.installed.insert(recogniser.name.clone(), installed);
            if self.installed.len() > INSTALLED_KEPT {
                let oldest = self
                    .installed
                    .iter()
                    .min_by_key(|(_, installed)| installed.offered);
                let oldest = oldest.map(|(name, _)| name.clone()).expect("there are some");
                self.installed.remove(&oldest);
            }
        }
    }

    pub(crate) fn check_contents(&self) {
        self.contents.check();
        let with_contents = self.contents.iter().map(|(id, _)| id);
        assert!(
            self.versions.iter().map(|(id, _)| id).eq(with_contents),
            "versions and their contents"
        );
    }

    /// A name means only a version that has passed a trial, and that the environment may use.
    pub(crate) fn check_choices(&self) {
        self.choices.check();
        for ((name, environment), choice) in self.choices.iter() {
            for id in [choice.current, choice.previous].iter().flatten() {
                let version = self.get(id).expect("a chosen version exists");
                assert!(
                    version.name == *name && version.is_for(environment),
                    "{name} for {environment:?}"
                );
                assert!(
                    version.trial_took > 0,
                    "{name} means a version that has passed no trial"
                );
            }
        }
    }
}

fn refused(why: String) -> CommandError {
    let field = "spec.recogniser";
    CommandError::Invalid { field, why }
}

impl State {
    /// The spec of photos that name only their recogniser; `None` if the environment could not submit them.
    pub(crate) fn spec_named(&self, env: EnvId, recogniser: &str) -> Option<Spec> {
        let asked = Spec {
            recogniser: recogniser.to_owned(),
            ..Spec::default()
        };
        Some(self.complete_spec(env, &asked, None).ok()?.into_owned())
    }

    /// The spec of a new job: with its pushed version, and with what the recogniser's manifest says.
    ///
    /// `visit` is `Some` for a job of a visit, with the version that the visit has, if any. A rep can do nothing about a
    /// broken version, so her photos wait for it where other jobs are refused.
    pub(crate) fn complete_spec<'a>(
        &self,
        env: EnvId,
        asked: &'a Spec,
        visit: Option<&str>,
    ) -> Result<Cow<'a, Spec>, CommandError> {
        let (known, environment) = (&self.recognisers, self.environment_name(env));
        if !known.versions.is_empty() {
            let of_visit =
                visit.and_then(|label| known.pinned(label, |version| version.is_for(environment)).ok()?);
            let serves = |version: &Version| {
                version.name == asked.recogniser && !matches!(version.status, Status::Broken(_))
            };
            let found = match of_visit.filter(|(_, version)| serves(version)) {
                None => known.resolve(&asked.recogniser, environment)?,
                found => found,
            };
            if let Some((id, version)) = found {
                if matches!(version.status, Status::Broken(_)) && visit.is_none() {
                    return Err(refused(format!(
                        "{} has failed its trial; use another version",
                        version.label(id)
                    )));
                }
                return Ok(Cow::Owned(version.spec(id, asked, false)));
            }
        }
        let installed = known.installed.get(&asked.name().to_owned());
        let states_some =
            |installed: &&Installed| installed.concurrency > 1 || installed.resources != Resources::default();
        Ok(installed
            .filter(states_some)
            .map_or(Cow::Borrowed(asked), |installed| {
                Cow::Owned(Spec {
                    resources: asked.resources.or(&installed.resources),
                    concurrency: installed.concurrency,
                    ..asked.clone()
                })
            }))
    }

    /// Like [`Self::complete_spec`], and notes whether the job's photos are uploads of a known region.
    pub(crate) fn spec_of<'a>(
        &self,
        env: EnvId,
        open: &'a Open,
        visit: Option<&str>,
    ) -> Result<Cow<'a, Spec>, CommandError> {
        let mut spec = self.complete_spec(env, &open.spec, visit)?;
        let is_upload = || {
            open.photos
                .iter()
                .any(|uri| uri.starts_with(rebound_proto::UploadUri::PREFIX))
        };
        if !spec.region.is_empty() && self.version() >= crate::version::REAL_WORK && is_upload() {
            spec.to_mut().is_upload = true;
        }
        Ok(spec)
    }

    /// The name under which [`State::measures`] has the speeds of a spec: `NAME@PREFIX` for a pushed version.
    pub fn measured_name<'a>(&self, spec: &'a Spec) -> &'a str {
        if spec.pushed.is_some() && self.version() >= crate::version::VERSION_SPEEDS {
            &spec.recogniser
        } else {
            spec.name()
        }
    }

    /// The name under which the market has them. There, the [usual](Recognisers::usual) version has the plain name.
    pub fn market_name<'a>(&self, spec: &'a Spec) -> &'a str {
        match spec.pushed {
            Some(pushed) if self.recognisers.usual(spec.name()) != Some(pushed.version) => {
                self.measured_name(spec)
            }
            _ => spec.name(),
        }
    }

    /// The id of the spec that a job would get now, if another job has it already.
    pub(crate) fn known_spec(&self, env: EnvId, open: &Open) -> Option<crate::types::SpecId> {
        self.specs.find(env, &*self.spec_of(env, open, None).ok()?)
    }

    /// The version that `NAME` or `NAME@PREFIX` means in an environment, as `NAME@PREFIX`; empty if it is no pushed one.
    pub(crate) fn version_label(&self, env: EnvId, recogniser: &str) -> String {
        let found = self.recognisers.resolve(recogniser, self.environment_name(env));
        found
            .ok()
            .flatten()
            .map_or_else(String::new, |(id, version)| version.label(id))
    }

    /// The name of an environment; empty if there is none.
    pub fn environment_name(&self, env: EnvId) -> &str {
        self.environments
            .get(env)
            .map_or("", |environment| &environment.name)
    }

    /// A version is on trial exactly while its trial's job runs, and each live job's version exists.
    pub(crate) fn check_versions(&self) {
        let known = &self.recognisers;
        known.versions.check();
        assert!(known.versions.len() <= VERSIONS_MAX);
        for (id, version) in known.iter() {
            let (env, job) = version.trial;
            let is_tried = self.jobs.get_in(env, job).is_some_and(|job| job.phase.is_live());
            let is_on_trial = matches!(version.status, Status::OnTrial | Status::Paused);
            assert_eq!(is_tried, is_on_trial, "the trial of {}", version.label(id));
        }
        for (_, id, job) in self.jobs.live() {
            let pushed = self.specs.get(job.spec).and_then(|spec| spec.pushed);
            assert!(
                pushed.is_none_or(|pushed| known.get(&pushed.version).is_some()),
                "the version of job {id}"
            );
        }
    }
}
