//! Messages about pushed versions of recognisers.

use rebound_proto::v1;

use super::{platform_in, platform_out, resources_in, resources_out};
use crate::limits::PACE_US_MAX;
use crate::query::VersionView;
use crate::reply::CommandError;
use crate::state::recognisers::{ALL, Contents, NewVersion, Status};
use crate::types::Platform;

/// Reads a sha256 in hex.
pub fn digest(field: &'static str, text: &str) -> Result<[u8; 32], CommandError> {
    let mut digest = [0; 32];
    let why = "must be a sha256 in 64 hex digits".to_owned();
    hex::decode_to_slice(text, &mut digest).map_err(|_| CommandError::Invalid { field, why })?;
    Ok(digest)
}

/// Converts a request to push a version.
pub fn push(wire: v1::PushRequest) -> Result<NewVersion, CommandError> {
    let parts = wire.parts.iter().map(|part| digest("parts", part));
    Ok(NewVersion {
        id: digest("digest", &wire.digest)?,
        name: wire.name,
        environment: wire.environment,
        resources: resources_in(wire.resources.as_ref()),
        concurrency: wire.concurrency,
        platform: Platform {
            disk_mib: 0,
            ..wire.platform.map(platform_in).unwrap_or_default()
        },
        bytes: wire.bytes,
        contents: Contents {
            parts: parts.collect::<Result<_, _>>()?,
            secrets: wire.secrets.into_iter().collect(),
        },
        keeps_current: wire.keep_current,
        inputs: super::inputs_in(wire.inputs.as_ref()),
        photo_us: wire.photo_us.min(PACE_US_MAX),
    })
}

/// The protobuf message of a version. With a `tenant`, it tells nothing about other environments.
pub fn version(view: VersionView, tenant: Option<&str>) -> v1::RecogniserVersion {
    let VersionView { id, version, .. } = &view;
    let is_seen =
        |environment: &&String| tenant.is_none_or(|tenant| [ALL, tenant].contains(&environment.as_str()));
    let (state, why) = match &version.status {
        Status::OnTrial => (v1::VersionState::OnTrial, ""),
        Status::Ready => (v1::VersionState::Ready, ""),
        Status::Paused => (v1::VersionState::Paused, ""),
        Status::Broken(why) => (v1::VersionState::Broken, &**why),
    };
    let public = v1::RecogniserVersion {
        recogniser: version.label(id),
        digest: hex::encode(id),
        environments: version.environments.iter().filter(is_seen).cloned().collect(),
        state: state.into(),
        current_in: view.current_in.iter().filter(is_seen).cloned().collect(),
        previous_in: view.previous_in.iter().filter(is_seen).cloned().collect(),
        pushed_us: version.pushed.0,
        bytes: version.bytes,
        resources: Some(resources_out(&version.resources)),
        concurrency: version.concurrency.max(1),
        platform: Some(platform_out(version.platform)),
        secrets: view.secrets.clone(),
        load_us: version.load_time(),
        ..Default::default()
    };
    if tenant.is_some_and(|tenant| !version.environments.iter().eq([tenant])) {
        return public;
    }
    v1::RecogniserVersion {
        pushed_by: version.by.clone(),
        trial_job: version.trial.1.0,
        trial_environment: view.trial_environment.clone(),
        why: why.to_owned(),
        photos: version.photos,
        cost_micro_usd: version.cost,
        ..public
    }
}
