//! What a job's photos need ([`Spec`]), and what a worker offers ([`Join`]).

use serde::{Deserialize, Serialize};

use super::stored_spec::StoredSpec;
use crate::records::Added;
use crate::state::recognisers::VersionId;
use crate::types::{MicroUsd, Platform, Pool, Recogniser, Resources, Time};

/// What runs a photo, and how. Equal specs of an environment are stored once for all its jobs.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "StoredSpec", into = "StoredSpec")]
pub struct Spec {
    /// The recogniser's name, optionally followed by `@` and the beginning of its digest in hex.
    pub recogniser: String,
    /// The processors, memory and GPUs that one process of the recogniser needs.
    pub resources: Resources,
    /// Time limit for one photo in the recogniser, in µs; 0: the recogniser's own limit applies.
    pub photo_timeout: u64,
    /// Failed attempts after which a photo has failed for good; 0: the setting `max_attempts` applies.
    pub max_attempts: u32,
    /// If true, a photo whose deadline has passed is not given to a worker any more: it ends as dropped.
    pub drop_late: bool,
    /// The region of the photos' bucket; empty: unknown. Transfer to a machine in another region costs money.
    pub region: String,
    /// What it is worth to finish a thousand photos one minute sooner; `None`: the buying policy's value applies.
    pub minute: Option<MicroUsd>,
    /// The end of the sleep in which the photos came, if they have to wait for it. Only `apply` sets it.
    pub held_until: Option<Time>,
    /// A JSON object for the recogniser's program; empty: none.
    pub parameters: String,
    /// How many photos one process takes at a time; 0 means 1. Only `apply` sets it.
    pub concurrency: u32,
    /// Set if the recogniser is a pushed version. Only `apply` sets it.
    pub pushed: Option<Pushed>,
    /// True if the photos are uploads, which `region` keeps. Only `apply` sets it.
    pub is_upload: bool,
    /// True for a [bulk job](crate::state::bulk), whose results may wait a second on their worker.
    pub is_bulk: bool,
    /// No row of a task is longer than this, in bytes; 0: the tasks have no rows.
    pub row_bytes: u32,
}

/// The pushed version that runs a spec's photos.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Pushed {
    /// The version's digest.
    pub version: VersionId,
    /// What it needs of a worker.
    pub platform: Platform,
    /// True if the job's only photo is the version's sample.
    pub is_trial: bool,
}

impl Spec {
    /// The recogniser's name without the digest.
    pub fn name(&self) -> &str {
        let digest = self.recogniser.find('@');
        &self.recogniser[..digest.unwrap_or(self.recogniser.len())]
    }

    /// One photo's share of the resources of its process.
    pub fn photo_resources(&self) -> Resources {
        let share = |whole: u32| whole / self.concurrency.max(1);
        Resources {
            milli_cpu: share(self.resources.milli_cpu),
            memory_mib: share(self.resources.memory_mib),
            gpus: share(self.resources.gpus),
        }
    }
}

/// A worker that joins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Join {
    /// The machine's name. On a machine that the cluster bought, this is its [`InstanceId`](crate::types::InstanceId).
    pub name: String,
    /// A random number that the agent draws at each start.
    pub nonce: u64,
    /// How many photos the worker works on at once.
    pub slots: u32,
    /// The processors, memory and GPUs that the machine has.
    pub resources: Resources,
    /// The EC2 capacity pool of the machine, if it has one.
    pub pool: Pool,
    /// The recognisers that the worker can run.
    pub recognisers: Vec<Recogniser>,
    /// The agent's version.
    pub version: String,
    /// How long the machine had been up when the agent started, in µs; 0: unknown.
    pub up: u64,
    /// What it offers to pushed versions; `None`: it knows neither those nor the parameters of jobs.
    #[serde(with = "Added::<16, 3>")]
    pub platform: Option<Platform>,
}

impl Join {
    /// What a cluster below version 16 knows of this worker.
    pub(crate) fn before_push(mut self) -> Join {
        self.platform = None;
        for recogniser in &mut self.recognisers {
            (recogniser.resources, recogniser.concurrency) = Default::default();
        }
        self.before_bulk()
    }

    /// What a cluster below version 17 knows of this worker.
    pub(crate) fn without_disk(mut self) -> Join {
        self.platform
            .iter_mut()
            .for_each(|platform| platform.disk_mib = 0);
        self.before_bulk()
    }

    /// What a cluster below version 19 knows of this worker.
    pub(crate) fn before_bulk(mut self) -> Join {
        self.platform
            .iter_mut()
            .for_each(|platform| platform.bulk = false);
        self.recognisers
            .iter_mut()
            .for_each(|recogniser| recogniser.inputs = None);
        self
    }

    /// How many photos of the spec the worker can work on at a time; at least 1.
    pub fn parallel(&self, spec: &Spec) -> u32 {
        let processes = self.slots.min(self.resources.fit_count(&spec.resources));
        processes.max(1).saturating_mul(spec.concurrency.max(1))
    }

    /// True if the worker has the recogniser that a spec wants, or can fetch and run it.
    pub fn has_recogniser(&self, spec: &Spec) -> bool {
        if spec.row_bytes > 0 && !self.platform.is_some_and(|platform| platform.bulk) {
            return false;
        }
        match (self.platform, &spec.pushed) {
            (offered, Some(pushed)) => return offered.is_some_and(|offered| offered.serves(pushed.platform)),
            (None, None) if !spec.parameters.is_empty() => return false,
            _ => {}
        }
        let (name, digest) = spec.recogniser.split_once('@').unwrap_or((&spec.recogniser, ""));
        let fits = |one: &Recogniser| {
            one.name == name && (digest.is_empty() || hex::encode(&one.digest).starts_with(digest))
        };
        self.recognisers.iter().any(fits)
    }

    /// True if the machine's image fails the spec: it lacks the recogniser, or a driver for the GPU.
    pub fn lacks_software(&self, spec: &Spec) -> bool {
        !self.has_recogniser(spec) || (spec.resources.gpus > 0 && self.resources.gpus == 0)
    }

    /// True if the worker has the recogniser and the resources for a photo of the spec.
    pub fn could_run(&self, spec: &Spec) -> bool {
        self.has_recogniser(spec) && self.resources.fit_count(&spec.resources) > 0
    }
}
