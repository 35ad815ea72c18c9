//! The tenants' webhooks and the bucket for reports. Both keep each report that they get.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use rebound_core::types::SECOND;
use rebound_service::backend::{DailySettings, Receivers, SendError};
use serde_json::Value;

use crate::device::{Device, Objects};
use crate::process::Process;
use crate::world::note;

const TIME_LIMIT: u64 = 15 * SECOND;
/// A tenant's webhook is this, followed by its name.
pub const HOOKS: &str = "https://hooks.example/";

/// Where both receivers keep a report.
pub fn path(tenant: &str, visit: &str, revision: u64) -> String {
    format!("reports/{tenant}/{visit}/{revision}.json")
}

pub struct Outlets {
    pub process: Arc<Process>,
    pub webhooks: Arc<Device>,
    pub bucket: Arc<Device>,
}

fn keep(all: &mut Objects, path: &str, report: &Value) {
    let content = Bytes::from(report.to_string());
    note("a report arrives", path);
    if let Some(before) = all.insert(path.to_owned(), content.clone()) {
        note("a report arrives again", path);
        assert!(before == content, "W2: {path} has arrived with two contents");
    }
}

#[async_trait]
impl Receivers for Outlets {
    fn has_bucket(&self) -> bool {
        true
    }

    async fn copy(&self, path: &str, json: &[u8]) -> Result<(), SendError> {
        let report = serde_json::from_slice(json).unwrap();
        self.bucket
            .call(&self.process, TIME_LIMIT, |all| keep(all, path, &report))
            .await?;
        self.process.step("copy to the bucket").await;
        Ok(())
    }

    async fn replace(&self, path: &str, content: &[u8]) -> Result<(), SendError> {
        let write = |all: &mut Objects| drop(all.insert(path.to_owned(), Bytes::copy_from_slice(content)));
        Ok(self.bucket.call(&self.process, TIME_LIMIT, write).await?)
    }

    async fn check_destination(&self, _: &str) -> Result<(), SendError> {
        Ok(())
    }

    async fn write(&self, destination: &str, path: &str, content: Bytes) -> Result<(), SendError> {
        let write = |all: &mut Objects| {
            let before = all.insert(format!("{destination}{path}"), content.clone());
            assert!(
                before.is_none_or(|before| before == content),
                "{path} has arrived with two contents"
            );
        };
        self.bucket.call(&self.process, TIME_LIMIT, write).await?;
        self.process.step("write to the destination").await;
        Ok(())
    }

    fn daily(&self) -> Option<&DailySettings> {
        None
    }

    async fn publish(&self, topic: &str, _: &str, _: &str) -> Result<(), SendError> {
        Err(format!("there is no topic {topic}").into())
    }

    fn check(&self, url: &str) -> Result<(), String> {
        url.strip_prefix(HOOKS)
            .map(drop)
            .ok_or_else(|| format!("is not below {HOOKS}"))
    }

    async fn post(
        &self,
        url: &str,
        _: Vec<(&'static str, String)>,
        json: Vec<u8>,
    ) -> Result<String, SendError> {
        let body: Value = serde_json::from_slice(&json).unwrap();
        let (visit, revision) = (
            body["visit"].as_str().unwrap(),
            body["revision"].as_u64().unwrap(),
        );
        let path = path(&url[HOOKS.len()..], visit, revision);
        self.webhooks
            .call(&self.process, TIME_LIMIT, |all| keep(all, &path, &body["report"]))
            .await?;
        self.process.step("call the webhook").await;
        Ok("200 OK".to_owned())
    }
}
