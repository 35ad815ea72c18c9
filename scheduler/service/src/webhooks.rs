//! An environment's webhook: how it is stored, and how calls to it are signed. Start with [`Webhook`].
//!
//! Each call has two signatures made with one key: ours, and that of Standard Webhooks
//! (<https://www.standardwebhooks.com>), which that project's libraries verify.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use rebound_core::command::Finish;
use rebound_core::reply::RequestError;
use rebound_core::types::{Caller, SECOND};
use ring::hmac;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::backend::{Host, NodeError, Receivers, SendError};
use crate::documents::DocumentStore;

/// Name of the document that stores an environment's webhook.
const WEBHOOK: &str = "webhook";
/// What Standard Webhooks puts before the base64 of a key.
const KEY_PREFIX: &str = "whsec_";
/// How long calls are also signed with a key that was replaced, so that the receiver can change over at its own time.
const OLD_KEY_LASTS: Duration = Duration::from_secs(24 * 3600);
/// Reads base64 with or without padding, as the libraries of Standard Webhooks do.
const LENIENT: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

/// An environment's webhook: where its reports are sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Webhook {
    pub url: String,
    /// The key with which calls are signed, so that the receiver knows that they come from this cluster.
    pub key: String,
    #[serde(default)]
    old_key: Option<OldKey>,
    /// True once the receiver has answered 410 Gone. It gets no reports until somebody sets the webhook again.
    #[serde(default)]
    pub disabled: bool,
}

/// A key that was replaced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct OldKey {
    key: String,
    /// Until when it signs calls, in seconds since 1970.
    until: u64,
}

impl Webhook {
    /// The webhook that takes the place of `before`. If `key` is empty, the key stays, or a first one is made.
    pub fn new(url: String, key: String, before: Option<Webhook>, now_us: u64) -> Webhook {
        let (key, old_key) = match before {
            None if key.is_empty() => (new_key(), None),
            None => (key, None),
            Some(before) if key.is_empty() || key == before.key => (before.key, before.old_key),
            Some(before) => {
                let until = now_us / SECOND + OLD_KEY_LASTS.as_secs();
                let old = OldKey {
                    key: before.key,
                    until,
                };
                (key, Some(old))
            }
        };
        Webhook {
            url,
            key,
            old_key,
            disabled: false,
        }
    }

    /// Scheme, host and port of the URL. Its path and its query often are a password.
    pub fn origin(&self) -> String {
        url::Url::parse(&self.url).map_or_else(|_| String::new(), |url| url.origin().ascii_serialization())
    }

    /// The headers that sign a call at `now`, in seconds since 1970. A receiver that rejects old times is safe from
    /// replayed calls.
    fn signatures(&self, id: &str, now: u64, body: &[u8]) -> Vec<(&'static str, String)> {
        let ours = hex::encode(sign(self.key.as_bytes(), &format!("{now}."), body));
        let old = self.old_key.iter().filter(|old| now < old.until);
        let standard: Vec<String> = std::iter::once(&self.key)
            .chain(old.map(|old| &old.key))
            .map(|key| sign(&standard_key(key), &format!("{id}.{now}."), body))
            .map(|tag| format!("v1,{}", STANDARD.encode(tag)))
            .collect();
        vec![
            ("rebound-signature", format!("t={now},v1={ours}")),
            ("webhook-id", id.to_owned()),
            ("webhook-timestamp", now.to_string()),
            ("webhook-signature", standard.join(" ")),
        ]
    }
}

fn new_key() -> String {
    format!("{KEY_PREFIX}{}", STANDARD.encode(rand::random::<[u8; 32]>()))
}

/// The bytes that the libraries of Standard Webhooks make of a key. A key that is no base64 counts as it is.
fn standard_key(key: &str) -> Vec<u8> {
    let decoded = LENIENT.decode(key.strip_prefix(KEY_PREFIX).unwrap_or(key)).ok();
    let decoded = decoded.filter(|bytes| !bytes.is_empty());
    decoded.unwrap_or_else(|| key.as_bytes().to_vec())
}

/// The HMAC-SHA-256 of `head` followed by `body`.
fn sign(key: &[u8], head: &str, body: &[u8]) -> hmac::Tag {
    let mut context = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, key));
    context.update(head.as_bytes());
    context.update(body);
    context.sign()
}

/// The body of a call to a webhook.
#[derive(Serialize)]
pub struct Message<'a> {
    /// `report`, `deleted`, `daily`, or `test` for a test call.
    pub kind: &'static str,
    pub environment: &'a str,
    pub visit: &'a str,
    pub revision: u64,
    /// The report as JSON; `None` in a test call.
    #[serde(skip)]
    pub report: Option<&'a [u8]>,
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

    /// The id by which a receiver drops repeated calls. So each test call has a new one.
    fn id(&self, body: &[u8]) -> String {
        let bytes: [u8; 32] = match self.report {
            Some(_) => Sha256::digest(body).into(),
            None => rand::random(),
        };
        format!("msg_{}", hex::encode(&bytes[..16]))
    }
}

/// The webhooks of all environments.
#[derive(Clone)]
pub struct Webhooks {
    pub(crate) documents: DocumentStore,
    pub(crate) receivers: Arc<dyn Receivers>,
    pub(crate) host: Arc<dyn Host>,
}

impl Webhooks {
    /// The environment's webhook; `None`: it has none.
    pub async fn get(&self, environment: &str) -> Result<Option<Webhook>, NodeError> {
        let (_, webhook) = self.documents.json(environment, WEBHOOK, 0).await?;
        Ok(webhook)
    }

    /// Sends a message to an environment's webhook. The outer error is the cluster's, the inner one the receiver's.
    pub async fn send(
        &self,
        environment: &str,
        webhook: Webhook,
        message: &Message<'_>,
    ) -> Result<Result<(), SendError>, NodeError> {
        if webhook.disabled {
            let why = "the receiver answered 410 Gone, so the webhook is disabled until it is set again";
            return Ok(Err(why.to_owned().into()));
        }
        let called = self.call(&webhook, message).await;
        if called.as_ref().is_err_and(|error| error.is_gone) {
            self.disable(environment, webhook).await?;
        }
        Ok(called.map(drop))
    }

    /// Sets the environment's webhook; `None` removes it.
    pub async fn set(&self, by: &Caller, webhook: Option<&Webhook>) -> Result<(), NodeError> {
        let after = self.documents.newest(&by.environment, WEBHOOK).await?;
        let content = serde_json::to_vec(&webhook).map_err(|_| RequestError::Unknown)?;
        // The audit log shows the note.
        let finish = Finish {
            note: webhook.map_or("removed".to_owned(), |one| {
                format!("reports are sent to {}", one.origin())
            }),
            ..Finish::default()
        };
        self.documents
            .put_for(by, WEBHOOK, after, content, finish)
            .await?;
        Ok(())
    }

    /// Disables a webhook whose receiver is gone, unless somebody has changed it meanwhile.
    async fn disable(&self, environment: &str, mut gone: Webhook) -> Result<(), NodeError> {
        let (after, stored): (u64, Option<Webhook>) = self.documents.json(environment, WEBHOOK, 0).await?;
        if stored.as_ref() != Some(&gone) {
            return Ok(());
        }
        gone.disabled = true;
        let content = serde_json::to_vec(&gone).map_err(|_| RequestError::Unknown)?;
        let finish = Finish {
            note: format!("disabled, because {} answered 410 Gone", gone.origin()),
            ..Finish::default()
        };
        let written = self.documents.put(environment, WEBHOOK, after, content, finish);
        written.await.map(drop)
    }

    /// Sends a test call to a webhook. Returns what the receiver answered.
    pub async fn test(&self, environment: &str, webhook: &Webhook) -> Result<String, SendError> {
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
    async fn call(&self, webhook: &Webhook, message: &Message<'_>) -> Result<String, SendError> {
        let body = message.body().map_err(|error| error.to_string())?;
        let mut headers = webhook.signatures(&message.id(&body), self.host.wall_us() / SECOND, &body);
        let delivery = format!("{}/{}/{}", message.environment, message.visit, message.revision);
        headers.push(("rebound-delivery", delivery.escape_default().to_string()));
        self.receivers.post(&webhook.url, headers, body).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "whsec_AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";

    fn webhook(key: &str, before: Option<Webhook>) -> Webhook {
        Webhook::new(
            "https://a.example:8443/T0/secret?code=1".into(),
            key.into(),
            before,
            100 * SECOND,
        )
    }

    fn standard_signature(webhook: &Webhook, now: u64) -> String {
        let headers = webhook.signatures("msg_1", now, "{\"visit\":\"Müller\"}".as_bytes());
        let mut named = headers
            .into_iter()
            .filter(|(name, _)| *name == "webhook-signature");
        named.next().unwrap().1
    }

    /// The signatures are what `Webhook(key).sign` of the Python package standardwebhooks 1.4.2 returns. It got the last
    /// key as bytes.
    #[test]
    fn signatures_are_those_of_a_library_for_standard_webhooks() {
        for (key, signature) in [
            (KEY, "v1,+T/4WOfUweTgaBs4jO++UFQTq4gLnpnoIi64Vxv0Oz0="),
            (
                "k3Zr8QwLm2Xv7TnB5yHc9JdF4sGp6AeU",
                "v1,5/vXErmIaRPr6HGD/TlnO4VazMQT5NRr1ufvqfwwS5Q=",
            ),
            (
                "a key of my own",
                "v1,0w3LIFPH51ui589WZAi71TQ81zGBGCu531hipOLHRg8=",
            ),
        ] {
            assert_eq!(standard_signature(&webhook(key, None), 1_800_000_000), signature);
        }
        let made = webhook("", None).key;
        assert!(
            made.starts_with("whsec_") && standard_key(&made).len() == 32,
            "{made}"
        );
    }

    #[test]
    fn a_replaced_key_signs_too_for_a_day() {
        let (old, new) = (webhook(KEY, None), webhook("another key", None));
        let both = webhook("", Some(webhook("another key", Some(old.clone()))));
        let (today, later) = (100, 100 + OLD_KEY_LASTS.as_secs());
        let expected = [&new, &old].map(|one| standard_signature(one, today));
        assert_eq!(standard_signature(&both, today), expected.join(" "));
        assert_eq!(standard_signature(&both, later), standard_signature(&new, later));
    }

    #[test]
    fn a_webhook_of_an_earlier_build_is_read_and_its_origin_has_no_secret() {
        let stored = r#"{"url":"https://a.example:8443/T0/secret?code=1","key":"k"}"#;
        let read: Webhook = serde_json::from_str(stored).unwrap();
        assert_eq!(read, webhook("k", None));
        assert_eq!(read.origin(), "https://a.example:8443");
    }
}
