//! What admins do with versions of recognisers. Start with [`RecogniserCommand`].

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{ALL, Choice, Contents, Status, Version, VersionId};
use crate::event::Fact;
use crate::limits::{
    CONCURRENCY_MAX, ENVIRONMENTS_MAX, VERSION_PARTS_MAX, VERSION_SECRET_BYTES_MAX, VERSIONS_MAX,
};
use crate::records::Added;
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{EnvId, Platform, Resources};
use crate::validate;

/// A change of the pushed versions. Each is safe to repeat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecogniserCommand {
    /// Records a version, and opens its trial. A broken one gets a new trial.
    Push(NewVersion),
    /// Makes a name mean the version `NAME@PREFIX`, or none if `recogniser` is only the name.
    Use { recogniser: String, environment: String },
    /// Deletes the version `NAME@PREFIX`.
    Delete { recogniser: String },
}

/// A version whose files are in the file store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewVersion {
    /// The digest of its manifest.
    pub id: VersionId,
    /// The recogniser's name.
    pub name: String,
    /// Who may use it: an environment, or [`ALL`].
    pub environment: String,
    /// What one of its processes needs.
    pub resources: Resources,
    /// How many photos one of its processes takes at a time.
    pub concurrency: u32,
    /// What it needs of a worker.
    pub platform: Platform,
    /// Size of its files, in bytes.
    pub bytes: u64,
    /// Its files and secrets.
    pub contents: Contents,
    /// False: its name shall mean it once it has passed its trial.
    pub keeps_current: bool,
    /// How long a photo took on the pusher's machine, in µs; 0: not measured.
    #[serde(with = "Added::<17, 2>")]
    pub photo_us: u64,
    /// What its manifest says that it takes.
    #[serde(with = "Added::<19, 3>")]
    pub inputs: crate::types::Inputs,
}

impl NewVersion {
    fn secret_bytes(&self) -> usize {
        self.contents
            .secrets
            .iter()
            .map(|(name, value)| name.len() + value.len())
            .sum()
    }
}

fn invalid(field: &'static str, why: impl Into<String>) -> CommandError {
    let why = why.into();
    CommandError::Invalid { field, why }
}

impl RecogniserCommand {
    pub(crate) fn bytes(&self) -> usize {
        match self {
            RecogniserCommand::Push(new) => new.contents.parts.len() * 32 + new.secret_bytes(),
            _ => 0,
        }
    }

    /// The checks that need no state. `apply` runs them too, because names become parts of keys on disk.
    pub fn check(&self) -> Result<(), CommandError> {
        let new = match self {
            RecogniserCommand::Push(new) => new,
            RecogniserCommand::Use {
                recogniser,
                environment,
            } => {
                validate::name("environment", environment, true)?;
                return validate::name("recogniser", recogniser, false);
            }
            RecogniserCommand::Delete { recogniser } => {
                return validate::name("recogniser", recogniser, false);
            }
        };
        validate::name("name", &new.name, false)?;
        validate::name("environment", &new.environment, true)?;
        if new.name.contains('@') || new.name == "noop" {
            return Err(invalid("name", "must have no @, and must not be noop"));
        }
        let counts = [
            ("parts", new.contents.parts.len(), VERSION_PARTS_MAX, "files"),
            ("secrets", new.secret_bytes(), VERSION_SECRET_BYTES_MAX, "bytes"),
            (
                "concurrency",
                new.concurrency as usize,
                CONCURRENCY_MAX as usize,
                "photos",
            ),
        ];
        match counts.into_iter().find(|(_, count, limit, _)| count > limit) {
            Some((field, _, limit, what)) => Err(CommandError::TooMany {
                field,
                limit: limit as u64,
                what,
            }),
            None => Ok(()),
        }
    }

    /// The action and its object, for the audit log.
    pub(crate) fn words(&self) -> (&'static str, String) {
        let audience = |environment: &str| match environment {
            ALL => "all environments".to_owned(),
            own => format!("environment {own}"),
        };
        match self {
            RecogniserCommand::Push(new) => {
                let what = format!(
                    "{}@{} for {}",
                    new.name,
                    hex::encode(new.id),
                    audience(&new.environment)
                );
                ("recogniser.push", what)
            }
            RecogniserCommand::Use {
                recogniser,
                environment,
            } => (
                "recogniser.use",
                format!("{recogniser} for {}", audience(environment)),
            ),
            RecogniserCommand::Delete { recogniser } => ("recogniser.delete", recogniser.clone()),
        }
    }
}

impl State {
    pub(crate) fn recogniser_command(
        &mut self,
        context: &mut Context,
        command: &RecogniserCommand,
    ) -> Result<Reply, CommandError> {
        command.check()?;
        match command {
            RecogniserCommand::Push(new) => self.push_version(context, new),
            RecogniserCommand::Use {
                recogniser,
                environment,
            } => self.use_version(context, recogniser, environment),
            RecogniserCommand::Delete { recogniser } => self.delete_version(context, recogniser),
        }?;
        Ok(Reply::Done)
    }

    fn push_version(&mut self, context: &mut Context, new: &NewVersion) -> Result<(), CommandError> {
        let mut version = match self.recognisers.get(&new.id) {
            Some(known) if known.name != new.name => return Err(CommandError::Conflict { what: "digest" }),
            Some(known) => known.clone(),
            None => self.new_version(context, new)?,
        };
        // The pusher may have measured the memory too, and an earlier push may have measured nothing.
        if new.photo_us > 0 {
            (version.photo_us, version.resources) = (new.photo_us, new.resources);
        }
        if matches!(version.status, Status::Broken(_)) {
            let env = match &*new.environment {
                ALL => self.environment(context)?,
                own => self.environments.named(own).ok_or(CommandError::TooMany {
                    field: "environment",
                    limit: ENVIRONMENTS_MAX as u64,
                    what: "environments",
                })?,
            };
            self.open_trial(context, env, &new.id, &mut version, Status::OnTrial)?;
        }
        version.environments.insert(new.environment.clone());
        let is_ready = version.status == Status::Ready;
        self.recognisers.versions.insert(new.id, version);
        self.recognisers.contents.insert(new.id, new.contents.clone());
        match (new.keeps_current, is_ready) {
            (true, _) => {}
            (false, true) => self.choose(context, &new.name, &new.environment, Some(new.id)),
            (false, false) => {
                self.forget_wishes(&new.name, &new.environment);
                let version = self.recognisers.versions.get_mut(&new.id).expect("just inserted");
                version.wanted_in.insert(new.environment.clone());
            }
        }
        Ok(())
    }

    /// The record of a version before its first trial.
    fn new_version(&self, context: &Context, new: &NewVersion) -> Result<Version, CommandError> {
        let known = &self.recognisers.versions;
        if known.len() >= VERSIONS_MAX {
            return Err(CommandError::TooMany {
                field: "name",
                limit: VERSIONS_MAX as u64,
                what: "versions in a cluster; delete some",
            });
        }
        if known
            .iter()
            .any(|(id, other)| other.name == new.name && id[..4] == new.id[..4])
        {
            return Err(invalid(
                "digest",
                "begins like that of another version; change a comment in the manifest",
            ));
        }
        Ok(Version {
            name: new.name.clone(),
            environments: BTreeSet::new(),
            resources: new.resources,
            concurrency: new.concurrency,
            platform: new.platform,
            bytes: new.bytes,
            pushed: context.at,
            by: context.by.actor.clone(),
            status: Status::Broken(String::new()),
            trial: Default::default(),
            wanted_in: BTreeSet::new(),
            failures: 0,
            acquitted: None,
            trial_took: 0,
            loads: Vec::new(),
            photos: 0,
            cost: 0,
            photo_us: 0,
            inputs: new.inputs.clone(),
        })
    }

    /// The version `NAME@PREFIX`, in any environment.
    fn named_version(&self, label: &str) -> Result<(VersionId, &Version), CommandError> {
        let what = format!("version {label}; `rebound recogniser list` shows those that there are");
        let (id, version) = self
            .recognisers
            .pinned(label, |_| true)?
            .ok_or(CommandError::Missing { what })?;
        Ok((*id, version))
    }

    fn use_version(
        &mut self,
        context: &mut Context,
        recogniser: &str,
        environment: &str,
    ) -> Result<(), CommandError> {
        let Some((name, _)) = recogniser.split_once('@') else {
            self.choose(context, recogniser, environment, None);
            return Ok(());
        };
        let (id, version) = self.named_version(recogniser)?;
        let why = match version.status {
            _ if !version.is_for(environment) => {
                "was pushed for other environments; name one of them, or push it again"
            }
            Status::OnTrial | Status::Paused => "is on trial",
            Status::Broken(_) => "has failed its trial; push it again to give it another",
            Status::Ready => {
                self.choose(context, name, environment, Some(id));
                return Ok(());
            }
        };
        Err(invalid("recogniser", format!("{} {why}", version.label(&id))))
    }

    /// Makes a name mean this version, or none.
    pub(super) fn choose(
        &mut self,
        context: &mut Context,
        name: &str,
        environment: &str,
        id: Option<VersionId>,
    ) {
        self.forget_wishes(name, environment);
        let key = (name.to_owned(), environment.to_owned());
        let before = self.recognisers.choices.get(&key).copied().unwrap_or_default();
        if before.current == id {
            return;
        }
        let choice = Choice {
            current: id,
            previous: before
                .current
                .or(before.previous)
                .filter(|previous| Some(*previous) != id),
        };
        self.recognisers.choices.insert(key, choice);
        let (recogniser, change) = match id.and_then(|id| Some(self.recognisers.get(&id)?.label(&id))) {
            Some(label) => (label, "is in use"),
            None => (name.to_owned(), "means no pushed version"),
        };
        context.emit(EnvId::default(), None, Fact::Version { recogniser, change });
    }

    /// The latest choice counts: a version that passes its trial later must not undo it.
    fn forget_wishes(&mut self, name: &str, environment: &str) {
        let wishes = |(_, version): &(&VersionId, &Version)| {
            version.name == name && version.wanted_in.contains(environment)
        };
        for id in Vec::from_iter(self.recognisers.iter().filter(wishes).map(|(id, _)| *id)) {
            self.recognisers
                .versions
                .get_mut(&id)
                .expect("just found")
                .wanted_in
                .remove(environment);
        }
    }

    fn delete_version(&mut self, context: &mut Context, recogniser: &str) -> Result<(), CommandError> {
        let (id, version) = self.named_version(recogniser)?;
        let (label, name) = (version.label(&id), version.name.clone());
        let choices = Vec::from_iter(
            self.recognisers
                .choices_of(&name)
                .map(|(at, choice)| (at.to_owned(), *choice)),
        );
        if choices.iter().any(|(_, choice)| choice.current == Some(id)) {
            return Err(invalid(
                "recogniser",
                format!(
                    "{label} is in use; `rebound recogniser use` chooses another, or none with --installed"
                ),
            ));
        }
        let uses = |spec| {
            self.specs
                .get(spec)
                .and_then(|spec| spec.pushed)
                .is_some_and(|pushed| pushed.version == id)
        };
        if let Some((env, job, _)) = self.jobs.live().find(|(.., job)| uses(job.spec)) {
            let environment = self.environment_name(env);
            let why =
                format!("job {job} of environment {environment} uses {label}; wait for it, or cancel it");
            return Err(invalid("recogniser", why));
        }
        for (environment, choice) in choices
            .into_iter()
            .filter(|(_, choice)| choice.previous == Some(id))
        {
            let key = (name.clone(), environment);
            if choice.current.is_some() {
                self.recognisers.choices.insert(
                    key,
                    Choice {
                        previous: None,
                        ..choice
                    },
                );
            } else {
                self.recognisers.choices.remove(&key);
            }
        }
        self.recognisers.versions.remove(&id);
        self.recognisers.contents.remove(&id);
        let (recogniser, change) = (label, "is deleted");
        context.emit(EnvId::default(), None, Fact::Version { recogniser, change });
        Ok(())
    }
}
