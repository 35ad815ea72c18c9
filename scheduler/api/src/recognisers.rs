//! Pushed versions of recognisers.

use rebound_core::types::MicroUsd;
use rebound_proto::v1;
use serde::Serialize;

use crate::jobs::ResourcesView;
use crate::text::{text_opt, time_opt};

/// A pushed version, as JSON output shows it. In lists of environments, `*` stands for all.
#[derive(Clone, Debug, Serialize)]
pub struct VersionView {
    /// `NAME@PREFIX`, as jobs name it.
    pub recogniser: String,
    pub digest: String,
    /// `on trial`, `ready`, `paused` or `broken`.
    pub state: &'static str,
    /// Why its last trial failed.
    pub why: Option<String>,
    /// The environments that may use it.
    pub environments: Vec<String>,
    /// The environments in which its name means it.
    pub current_in: Vec<String>,
    pub pushed_at: Option<String>,
    pub pushed_by: Option<String>,
    /// The size of its stored files.
    pub bytes: u64,
    pub resources: Option<ResourcesView>,
    pub concurrency: u32,
    /// What it needs of a worker.
    pub platform: Option<PlatformView>,
    /// The names of its secrets.
    pub secrets: Vec<String>,
    /// The time that buying allows a new machine to fetch and load it.
    pub load_ms: u64,
    pub trial_job: Option<u64>,
    /// Photos that it has read.
    pub photos: u64,
    /// What its attempts have cost on bought machines.
    pub usd: f64,
}

/// What a worker offers to pushed versions, or what one of them needs.
#[derive(Clone, Debug, Serialize)]
pub struct PlatformView {
    /// `x86_64` or `arm64`; none if any will do.
    pub arch: Option<&'static str>,
    /// The worker has a sandbox for programs, or the version has a program.
    pub sandbox: bool,
}

impl From<v1::Platform> for PlatformView {
    fn from(platform: v1::Platform) -> Self {
        let arch = match platform.arch() {
            v1::Arch::Unspecified => None,
            v1::Arch::X8664 => Some("x86_64"),
            v1::Arch::Arm64 => Some("arm64"),
        };
        Self {
            arch,
            sandbox: platform.sandbox,
        }
    }
}

impl From<v1::RecogniserVersion> for VersionView {
    fn from(version: v1::RecogniserVersion) -> Self {
        let starred = |names: Vec<String>| {
            let star = |name| text_opt(name).unwrap_or_else(|| "*".to_owned());
            names.into_iter().map(star).collect()
        };
        Self {
            state: match version.state() {
                v1::VersionState::Unspecified => "unspecified",
                v1::VersionState::OnTrial => "on trial",
                v1::VersionState::Ready => "ready",
                v1::VersionState::Paused => "paused",
                v1::VersionState::Broken => "broken",
            },
            recogniser: version.recogniser,
            digest: version.digest,
            why: text_opt(version.why),
            environments: starred(version.environments),
            current_in: starred(version.current_in),
            pushed_at: time_opt(version.pushed_us),
            pushed_by: text_opt(version.pushed_by),
            bytes: version.bytes,
            resources: version.resources.map(Into::into),
            concurrency: version.concurrency,
            platform: version.platform.map(Into::into),
            secrets: version.secrets,
            load_ms: version.load_us / 1_000,
            trial_job: (version.trial_job != 0).then_some(version.trial_job),
            photos: version.photos,
            usd: MicroUsd(version.cost_micro_usd).dollars(),
        }
    }
}
