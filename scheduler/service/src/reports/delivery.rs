//! Sends reports to their receivers outside the cluster: an object in S3, and the environment's webhook. Start with
//! [`Reports::deliver`].

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rebound_core::command::{Finish, Sent};
use rebound_core::reply::RequestError;
use rebound_core::state::visits::REPORT;
use rebound_core::types::Caller;
use ring::hmac;
use serde::{Deserialize, Serialize};

use super::Reports;
use crate::backend::Revision;

/// Name of the document that stores an environment's webhook.
const WEBHOOK: &str = "webhook";
/// Shortest and longest pause between two attempts to deliver a report. The pause doubles after each attempt.
const PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(900));
/// Delivery is given up if the receiver has not accepted a report this long after the report was written.
const GIVE_UP_AFTER: Duration = Duration::from_secs(24 * 3600);

/// An environment's webhook: where its reports are sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Webhook {
    pub url: String,
    /// The key with which calls are signed, so that the receiver knows that they come from this cluster.
    pub key: String,
}

/// The body of a call to a webhook.
#[derive(Serialize)]
struct Message<'a> {
    /// `report`, or `test` for a test call.
    kind: &'static str,
    environment: &'a str,
    visit: &'a str,
    revision: u64,
    /// The report as JSON; `None` in a test call.
    #[serde(skip)]
    report: Option<&'a [u8]>,
}

impl Message<'_> {
    /// The call's body. It contains the report's bytes as they are, so that a repeated call has the same body.
    fn body(&self) -> Result<Vec<u8>, serde_json::Error> {
        let mut body = serde_json::to_vec(self)?;
        if let Some(report) = self.report {
            body.pop();
            body.extend_from_slice(b",\"report\":");
            body.extend_from_slice(report);
            body.push(b'}');
        }
        Ok(body)
    }
}

/// The signature of a webhook call: a timestamp, and an HMAC over the timestamp and the body. A receiver that rejects
/// old timestamps is safe from replay attacks.
fn signature(key: &str, now: u64, body: &[u8]) -> String {
    let mut context = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes()));
    context.update(format!("{now}.").as_bytes());
    context.update(body);
    let tag = context.sign();
    format!("t={now},v1={}", hex::encode(tag))
}

fn now() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_secs())
}

impl Reports {
    /// The environment's webhook; `None`: it has none.
    pub async fn hook(&self, environment: &str) -> Result<Option<Webhook>, RequestError> {
        let found = self.open(environment, WEBHOOK, 0).await?;
        Ok(found.and_then(|found| serde_json::from_slice(&found.content).ok()))
    }

    /// Sets the environment's webhook; `None` removes it.
    pub async fn set_hook(&self, by: &Caller, webhook: Option<&Webhook>) -> Result<(), RequestError> {
        let before = self.open(&by.environment, WEBHOOK, 0).await?;
        let after = before.map_or(0, |before| before.revision);
        let content = serde_json::to_vec(&webhook).map_err(|_| RequestError::Unknown)?;
        let written = self.put(
            &by.environment,
            &by.actor,
            WEBHOOK,
            after,
            content,
            Finish::default(),
        );
        written.await.map(drop)
    }

    /// Checks the address of a webhook.
    pub fn check_hook(&self, url: &str) -> Result<(), String> {
        self.receivers.check(url)
    }

    /// Sends a test call to a webhook. Returns what the receiver answered.
    pub async fn test_hook(&self, environment: &str, webhook: &Webhook) -> Result<String, String> {
        let message = Message {
            kind: "test",
            environment,
            visit: "",
            revision: 0,
            report: None,
        };
        self.call(webhook, &message).await
    }

    /// Makes one signed call to a webhook.
    async fn call(&self, webhook: &Webhook, message: &Message<'_>) -> Result<String, String> {
        let body = message.body().map_err(|error| error.to_string())?;
        let id = format!("{}/{}/{}", message.environment, message.visit, message.revision);
        let headers = vec![
            ("rebound-delivery", id.escape_default().to_string()),
            ("rebound-signature", signature(&webhook.key, now(), &body)),
        ];
        self.receivers.post(&webhook.url, headers, body).await
    }

    /// Sends a report to its receivers until they have confirmed it or a day has passed, and records the outcome in the
    /// log. After a failover the next leader starts over, so a receiver may get a revision twice, always with the same
    /// content.
    pub(super) async fn deliver(&self, environment: String, name: String, revision: u64) {
        let mut pause = PAUSES.0;
        loop {
            let sent = match self.try_once(&environment, &name, revision).await {
                Ok(()) => Some(Sent::Delivered),
                Err(DeliveryError::Gone) => return,
                Err(DeliveryError::TooLate(why)) => {
                    tracing::warn!(environment, name, revision, why, "gave up sending a report");
                    Some(Sent::GivenUp)
                }
                Err(DeliveryError::Again(why)) => {
                    tracing::info!(
                        environment,
                        name,
                        revision,
                        why,
                        "a report was not taken; it is sent again"
                    );
                    None
                }
            };
            if let Some(sent) = sent {
                let noted = self.note_sent(environment.clone(), name.clone(), revision, sent);
                match noted.await {
                    Ok(()) | Err(RequestError::NotLeader { .. }) => return,
                    // Recording the outcome may have failed, so send the report again. The receiver can detect the
                    // duplicate by its revision number.
                    Err(_) => {}
                }
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(PAUSES.1);
        }
    }

    async fn try_once(&self, environment: &str, name: &str, revision: u64) -> Result<(), DeliveryError> {
        let again = |why: RequestError| DeliveryError::Again(why.to_string());
        let visit = name.strip_prefix(REPORT).ok_or(DeliveryError::Gone)?;
        let found = self.open(environment, name, revision).await.map_err(again)?;
        let Revision {
            document, content, ..
        } = found.ok_or(DeliveryError::Gone)?;
        let json = zstd::decode_all(&content[..]).map_err(|_| DeliveryError::Gone)?;
        let sent = self.send(environment, visit, revision, &json).await;
        let is_old = now().saturating_sub(document.at.0 / 1_000_000) > GIVE_UP_AFTER.as_secs();
        sent.map_err(|why| {
            if is_old {
                DeliveryError::TooLate(why)
            } else {
                DeliveryError::Again(why)
            }
        })
    }

    async fn send(&self, environment: &str, visit: &str, revision: u64, json: &[u8]) -> Result<(), String> {
        let path = format!("reports/{environment}/{visit}/{revision}.json");
        self.receivers.copy(&path, json).await?;
        let hook = self.hook(environment).await.map_err(|why| why.to_string())?;
        let Some(hook) = hook else { return Ok(()) };
        let message = Message {
            kind: "report",
            environment,
            visit,
            revision,
            report: Some(json),
        };
        self.call(&hook, &message).await.map(drop)
    }
}

/// Why a report was not delivered.
enum DeliveryError {
    /// The revision was deleted meanwhile, or cannot be read.
    Gone,
    /// The cluster cannot return the report at present, or the receiver did not accept it. Try again.
    Again(String),
    /// The receiver did not accept the report, which is more than a day old.
    TooLate(String),
}
