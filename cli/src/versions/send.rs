//! Sends the parts of a version that the cluster lacks. So a second push goes on where the first has stopped.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use futures_util::stream::FuturesUnordered;
use indicatif::{HumanBytes, ProgressBar, ProgressStyle};
use rebound_agent_protocol::layer::room_for;
use rebound_agent_protocol::manifest::Arch;
use rebound_client::{Client, file_digest};
use rebound_console::output::Out;
use rebound_proto::v1;

use super::s3::S3;
use super::{Version, VersionError, cache};

/// Maximum number of parts that are sent at once.
const PARTS_AT_ONCE_MAX: usize = 6;
/// A push sends one part at a time for each 500 kB a second that the line has carried. On a slow line, more parts would
/// only delay each other, and a broken connection would lose them all.
const BYTES_PER_S_FOR_A_PART: f64 = 500_000.0;

/// The cluster deletes parts that nobody has named for six hours. So a long push names all of them this often.
const KEEP_EVERY: Duration = Duration::from_secs(3600);

impl Version {
    /// Fails if no worker's disk has room for it.
    pub async fn check_room(&self, client: &Client) -> Result<(), VersionError> {
        let needed = room_for(self.unpacked_bytes());
        match client.version_room().await? {
            Some(room) if room < needed => Err(VersionError::Input(format!(
                "the version needs {} of a worker's disk, and the largest has {} free; make it smaller, or give workers \
                 larger disks (on AWS, `disk_gib`). An agent measures its disk when it starts",
                HumanBytes(needed),
                HumanBytes(room)
            ))),
            _ => Ok(()),
        }
    }

    /// Stores its files in the cluster, and returns the request that makes a version of them.
    pub async fn send(&self, client: &Client, out: &mut Out) -> Result<v1::PushRequest, VersionError> {
        let mut folders = BTreeMap::new();
        for packed in self.packed() {
            let parts = packed.layers.iter().flat_map(|stored| &stored.layer.parts);
            folders.extend(parts.map(|part| (part.as_str(), packed.folder.as_path())));
        }
        let parts = Vec::from_iter(self.parts());
        let missing = client.missing_version_files(&parts).await?;
        let in_folder = |part: &String| Some((part.clone(), *folders.get(part.as_str())?));
        let missing = Vec::from_iter(missing.iter().filter_map(in_folder));
        let size =
            |(part, folder): &(String, &Path)| folder.join(part).metadata().map_or(0, |meta| meta.len());
        let bytes = missing.iter().map(size).sum();
        let bar = if out.quiet {
            ProgressBar::hidden()
        } else {
            ProgressBar::new(bytes)
        };
        let style =
            ProgressStyle::with_template("{bar:30} {bytes} of {total_bytes}  {bytes_per_sec}  {eta} left");
        let bar = bar.with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
        let sent = send_all(client, &parts, missing, &bar, out).await;
        let (part, all) = (HumanBytes(bar.position()), HumanBytes(bytes));
        bar.finish_and_clear();
        sent.inspect_err(|_| {
            out.note(&format!(
                "Sent {part} of {all}. The same command goes on from there."
            ))
        })?;

        let (manifest, text) = (&self.manifest, self.whole_manifest()?);
        let digest = file_digest(text.as_bytes());
        client.put_version_file(&digest, text.into()).await?;
        out.note(&format!(
            "Sent {} of {}.",
            HumanBytes(bytes),
            HumanBytes(self.stored_bytes())
        ));
        let arch = self
            .package
            .arch
            .map_or(v1::Arch::Unspecified, |arch| match arch {
                Arch::X86 => v1::Arch::X8664,
                Arch::Arm => v1::Arch::Arm64,
            });
        Ok(v1::PushRequest {
            name: manifest.name.clone(),
            digest,
            parts,
            bytes: self.stored_bytes(),
            resources: Some(v1::Resources {
                milli_cpu: manifest.resources.milli_cpu,
                memory_mib: manifest.resources.memory_mib,
                gpus: manifest.resources.gpus,
            }),
            concurrency: manifest.concurrency(),
            inputs: manifest.inputs().map(|endings| v1::Inputs { endings }),
            platform: Some(v1::Platform {
                arch: arch.into(),
                sandbox: manifest.has_program(),
                bulk: manifest.needs_bulk(),
                ..Default::default()
            }),
            secrets: self.secrets.clone().into_iter().collect(),
            ..Default::default()
        })
    }
}

async fn send_all(
    client: &Client,
    all: &[String],
    missing: Vec<(String, &Path)>,
    bar: &ProgressBar,
    out: &mut Out,
) -> Result<(), VersionError> {
    let (s3, begun) = (S3::new(client), Instant::now());
    let send = async |(part, folder): (String, &Path)| {
        let frame = tokio::fs::read(folder.join(&part)).await;
        let frame = Bytes::from(frame.map_err(|why| cache::damaged(folder, why))?);
        if !s3.put(&part, &frame).await? {
            client.put_version_file(&part, frame.clone()).await?;
        }
        Ok::<_, VersionError>(frame.len() as u64)
    };
    let (mut waiting, mut running, mut has_told) = (missing.into_iter(), FuturesUnordered::new(), false);
    let mut kept = begun;
    loop {
        let speed = bar.position() as f64 / begun.elapsed().as_secs_f64();
        let at_once = ((speed / BYTES_PER_S_FOR_A_PART) as usize).clamp(1, PARTS_AT_ONCE_MAX);
        running.extend(
            waiting
                .by_ref()
                .take(at_once.saturating_sub(running.len()))
                .map(&send),
        );
        let Some(bytes) = running.try_next().await? else {
            return Ok(());
        };
        bar.inc(bytes);
        if kept.elapsed() > KEEP_EVERY {
            client.missing_version_files(all).await?;
            kept = Instant::now();
        }
        if let Some(why) = s3.obstacle().filter(|_| !has_told) {
            bar.suspend(|| {
                out.note(&format!(
                    "The parts go through the server, since S3 does not take them: {why}"
                ))
            });
            has_told = true;
        }
    }
}
