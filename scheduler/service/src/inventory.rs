//! The inventory, and its copy of each day. A copy is a file in the file store. The document `inventory/2026-12-26` has
//! the file's digest as its note, and the sweep deletes the file once the document has expired.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use jiff::civil::Date;
use rebound_api::inventory::Inventory;
use rebound_api::text::time;
use rebound_core::codec::{client, fleet, settings};
use rebound_core::command::Finish;
use rebound_core::query::{GetFleet, GetRolls, GetSettings, ListMembers, ListWorkers};
use rebound_core::state::generations::GenerationState;
use rebound_core::types::SECOND;
use rebound_core::version::ROLLS;
use rebound_ec2::inventory::Images;
use rebound_proto::v1;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::backend::{Account, Digest, FileError, FileStore, Name, NodeError, Survey};
use crate::context::PROBE_ENVIRONMENT;
use crate::documents::{DocumentStore, LEVEL};
use crate::error::{ApiError, ErrorCode};

mod join;
mod owners;

/// The environment that holds the copies. No tenant lives in it.
const ENVIRONMENT: &str = PROBE_ENVIRONMENT;
const PREFIX: &str = "inventory/";
/// How long a day's copy is kept while the cluster runs, in µs.
const COPY_LASTS: u64 = 400 * 86_400 * SECOND;
/// How often the leader looks whether today has a copy. A new leader first waits this long, so that workers are back.
const LOOK_EVERY: Duration = Duration::from_secs(600);

/// Takes inventories and keeps their copies.
pub struct Inventories {
    documents: DocumentStore,
    files: Arc<dyn FileStore>,
    pub(crate) account: Arc<dyn Account>,
    /// The last survey and when it ended. Held during a survey, so that callers share one.
    last: Mutex<Option<(Instant, Survey)>>,
}

impl Inventories {
    pub fn new(
        documents: DocumentStore,
        files: Arc<dyn FileStore>,
        account: Arc<dyn Account>,
    ) -> Inventories {
        Inventories {
            documents,
            files,
            account,
            last: Mutex::default(),
        }
    }

    /// The inventory of a past day, or the present one if `day` is empty.
    pub async fn get(&self, day: &str) -> Result<v1::InventoryReply, ApiError> {
        let copies = self.copies().await?;
        let mut inventory = match day {
            "" => self.take().await?,
            day => self.copy(day, &copies).await?,
        };
        inventory.days = copies.into_iter().map(|(day, _)| day).collect();
        let json = serde_json::to_vec(&inventory).map_err(internal)?;
        let count = inventory.items.len();
        v1::InventoryReply::of(&json)
            .ok_or_else(|| internal(format!("{count} items are too many for one answer")))
    }

    /// The files that the sweep must keep.
    pub async fn used(&self, environment: &str) -> Result<Vec<Digest>, NodeError> {
        if environment != ENVIRONMENT {
            return Ok(Vec::new());
        }
        let copies = self.copies().await?;
        Ok(copies
            .iter()
            .filter_map(|(_, digest)| digest.parse().ok())
            .collect())
    }

    async fn take(&self) -> Result<Inventory, ApiError> {
        let generations = self
            .documents
            .read(ENVIRONMENT, GetRolls)
            .await?
            .workers
            .generations;
        let mut images = Images::new();
        for one in generations
            .into_iter()
            .filter(|one| one.state != GenerationState::GivenUp)
        {
            for (region, source) in one.sources {
                images
                    .entry(region)
                    .or_default()
                    .extend(source.images.into_values());
            }
        }
        let survey = self.survey(images).await;
        let members = self.documents.read(ENVIRONMENT, ListMembers).await?;
        let workers = self
            .documents
            .read(ENVIRONMENT, ListWorkers { own: false })
            .await?;
        let bought = self.documents.read(ENVIRONMENT, GetFleet).await?;
        let all = settings::settings(&self.documents.read(ENVIRONMENT, GetSettings).await?);
        let all = all.into_iter().map(|one| (one.name, one.value));
        let more = [
            ("version", u64::from(members.version)),
            ("policy", bought.control.since),
        ];
        let all = all.chain(more.map(|(name, value)| (name.to_owned(), value)));
        let cluster = join::Cluster {
            now: bought.now,
            settings: all.map(|(name, value)| (name, value.to_string())).collect(),
            members: members.members.iter().map(client::member).collect(),
            workers: workers.iter().map(client::worker_view).collect(),
            machines: bought
                .machines
                .iter()
                .map(|(id, one)| fleet::machine(id, one))
                .collect(),
        };
        Ok(join::inventory(&cluster, &survey))
    }

    /// Lists the account, or takes the answer of a survey that is under way.
    async fn survey(&self, images: Images) -> Survey {
        let asked = Instant::now();
        let mut last = self.last.lock().await;
        if let Some((_, survey)) = last.as_ref().filter(|(ended, _)| *ended > asked) {
            return survey.clone();
        }
        let survey = self.account.survey(images).await;
        *last = Some((Instant::now(), survey.clone()));
        survey
    }

    /// Each day that has a copy, with the file's digest, the oldest first.
    async fn copies(&self) -> Result<Vec<(String, String)>, NodeError> {
        let all = self.documents.list(ENVIRONMENT, PREFIX).await?.into_iter();
        let copies = all.map(|(name, _, one)| (name.trim_start_matches(PREFIX).to_owned(), one.note));
        Ok(copies.collect())
    }

    async fn copy(&self, day: &str, copies: &[(String, String)]) -> Result<Inventory, ApiError> {
        let day: Date = day
            .parse()
            .map_err(|_| ApiError::invalid("at", "must be a day, such as 2026-12-24"))?;
        let missing =
            |why: String| ApiError::new(ErrorCode::NotFound, format!("no inventory of {day}: {why}"));
        let Some((_, digest)) = copies.iter().find(|(kept, _)| *kept == day.to_string()) else {
            let mut earlier = copies.iter().rev().filter(|(kept, _)| *kept < day.to_string());
            return Err(missing(match earlier.next().or(copies.first()) {
                Some((nearest, _)) => format!("try {nearest}"),
                None => "the leader has kept none yet".to_owned(),
            }));
        };
        let parts = match self.files.get(&Name::new(ENVIRONMENT, digest.parse()?)?).await {
            Err(FileError::Missing(_)) => return Err(missing("the file store has lost its file".to_owned())),
            parts => parts?,
        };
        let packed = parts.try_collect::<Vec<Bytes>>().await?.concat();
        serde_json::from_slice(&zstd::decode_all(&packed[..]).map_err(internal)?).map_err(internal)
    }

    /// Keeps a copy a day. This server must lead.
    pub async fn lead(&self, clock_rate: u64) {
        let pause = LOOK_EVERY.div_f64(clock_rate.max(1) as f64);
        let mut kept = String::new();
        loop {
            tokio::time::sleep(pause).await;
            if let Err(why) = self.keep(&mut kept).await {
                tracing::warn!(
                    why = why.message,
                    "today's inventory is not kept; it is tried again"
                );
            }
        }
    }

    /// Keeps a copy unless today has one. `kept` is the last day that is known to have one.
    async fn keep(&self, kept: &mut String) -> Result<(), ApiError> {
        let now = time(self.documents.read(ENVIRONMENT, GetFleet).await?.now.0);
        let today = now.split('T').next().unwrap_or_default();
        // A leader of an older version would delete the files.
        if kept == today || self.documents.read(ENVIRONMENT, ListMembers).await?.version < ROLLS {
            return Ok(());
        }
        if self.copies().await?.iter().all(|(day, _)| day != today) {
            let json = serde_json::to_vec(&self.take().await?).map_err(internal)?;
            let packed = zstd::encode_all(&json[..], LEVEL).map_err(internal)?;
            let file = Name::new(ENVIRONMENT, Digest::of(&packed))?;
            self.files
                .put(&file, stream::iter([Ok(Bytes::from(packed))]).boxed())
                .await?;
            let digest = file.digest.to_string();
            let finish = Finish {
                basis: 0,
                note: digest.clone(),
                lasts: COPY_LASTS,
                send: false,
            };
            let name = format!("{PREFIX}{today}");
            self.documents
                .put(ENVIRONMENT, &name, 0, digest.into(), finish)
                .await?;
        }
        today.clone_into(kept);
        Ok(())
    }
}

fn internal(why: impl ToString) -> ApiError {
    ApiError::new(ErrorCode::Internal, why.to_string())
}

#[cfg(test)]
mod tests;
