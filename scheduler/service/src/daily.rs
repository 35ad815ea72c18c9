//! Makes and sends daily reports. Start with [`Daily::lead`].
//!
//! The cluster and each environment have one document. Each revision holds a [`Balance`], and the report on the time
//! since the revision before. So the periods have no gaps, however long the servers were off. A revision is written
//! only on top of the one that was read, so two leaders cannot both write a day, and the log records its delivery.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use rebound_alarms::Reminder;
use rebound_api::daily::DailyReport;
use rebound_core::command::{Finish, Sent};
use rebound_core::policy::cost;
use rebound_core::query::{Balance, GetBalance, GetVitals, ListRevisions};
use rebound_core::reply::{CommandError, RequestError};
use rebound_core::types::{MicroUsd, Time};
use rebound_core::write::Ping;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::backend::{DailySettings, FileStore, Host, NodeError, Receivers, Recipient, SendError};
use crate::context::PROBE_ENVIRONMENT;
use crate::documents::{DocumentStore, missing};
use crate::pauses::{RETRY_AFTER_MAX, pauses};
use crate::webhooks::{Message, Webhooks};

mod attention;

/// The documents' names begin with this. They are in the cluster's own environment, which no tenant reads.
pub const DAILY: &str = "daily/";
/// Stands for the whole cluster, where the name of an environment is expected.
pub const CLUSTER: &str = "_cluster";
/// How often the leader looks whether a day is over.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// How long a new leader waits for the other servers before its report calls them silent. They wake one by one.
const SERVERS_START: Duration = Duration::from_secs(600);

/// What there is not while the cluster runs at a version that keeps no totals.
const TOO_OLD: &str = "daily report before `rebound operator upgrade finalize`";

/// One revision of a document.
#[derive(Serialize, Deserialize)]
struct Stored {
    balance: Balance,
    /// `None` in the first revision, with which counting begins.
    report: Option<DailyReport>,
}

/// The cluster's balance at one moment, and the environments' time zones.
struct Books<'a> {
    settings: &'a DailySettings,
    balance: Balance,
    zones: BTreeMap<String, String>,
}

impl Books<'_> {
    fn zone(&self, about: &str) -> &str {
        self.zones.get(about).unwrap_or(&self.settings.time_zone)
    }

    fn date(&self, about: &str, at: Time) -> Date {
        let zone = TimeZone::get(self.zone(about)).unwrap_or(TimeZone::UTC);
        let at = Timestamp::from_microsecond(at.0 as i64).unwrap_or(Timestamp::MAX);
        at.to_zoned_datetime(zone).date()
    }
}

/// The part of the cluster's balance that a report may use. An environment's has nothing of the others.
fn part(all: &Balance, about: &str) -> Balance {
    match about {
        CLUSTER => all.clone(),
        name => Balance {
            at: all.at,
            ..all.environments.get(name).cloned().unwrap_or_default()
        },
    }
}

fn recipient<'a>(settings: &'a DailySettings, about: &str) -> Option<&'a Recipient> {
    match about {
        CLUSTER => settings.admin.as_ref(),
        name => settings.environments.get(name),
    }
}

/// The daily reports of the cluster and of all environments.
#[derive(Clone)]
pub struct Daily {
    pub(crate) documents: DocumentStore,
    pub(crate) webhooks: Webhooks,
    pub(crate) receivers: Arc<dyn Receivers>,
    pub(crate) host: Arc<dyn Host>,
    pub(crate) files: Arc<dyn FileStore>,
}

impl Daily {
    /// Writes the daily reports, if this server makes any. It must lead.
    pub(crate) async fn lead(&self) {
        if self.receivers.daily().is_none() {
            return;
        }
        // A new leader's first entry records for how long the servers were off. A read could overtake it, a write cannot.
        while self.documents.write(PROBE_ENVIRONMENT, Ping).await.is_err() {
            tokio::time::sleep(LOOK_EVERY).await;
        }
        let (began, mut begins, mut alarm) = (Instant::now(), BTreeMap::new(), Reminder::default());
        loop {
            match self
                .close_days(&mut begins, began.elapsed() < SERVERS_START)
                .await
            {
                Ok(()) => _ = alarm.end(),
                // The cluster runs at an older version. `rebound daily` says so.
                Err(NodeError::Refused(RequestError::Rejected(CommandError::Missing { what })))
                    if what == TOO_OLD => {}
                Err(why) if alarm.is_due() => {
                    tracing::warn!(%why, "daily reports are not made; it is tried again")
                }
                Err(_) => {}
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    async fn books(&self) -> Result<Books<'_>, NodeError> {
        let off = || missing("daily report: the servers' files have no section [daily]".to_owned());
        let old = || missing(TOO_OLD.to_owned());
        let settings = self.receivers.daily().ok_or_else(off)?;
        let totals = self.documents.read(PROBE_ENVIRONMENT, GetBalance).await?;
        let (balance, zones) = totals.ok_or_else(old)?;
        Ok(Books {
            settings,
            balance,
            zones,
        })
    }

    /// Writes each report whose day is over. `begins` remembers when the present periods began.
    async fn close_days(&self, begins: &mut BTreeMap<String, Time>, is_new: bool) -> Result<(), NodeError> {
        let books = self.books().await?;
        // The cluster comes last: a new environment begins with its part of the cluster's last balance.
        let names: Vec<&str> = books
            .balance
            .environments
            .keys()
            .map(String::as_str)
            .chain([CLUSTER])
            .collect();
        for about in names {
            let is_over = |began: Time| books.date(about, began) < books.date(about, books.balance.at);
            if begins.get(about).is_some_and(|began| !is_over(*began)) {
                continue;
            }
            let (after, stored) = match self.stored(about, 0).await? {
                None => {
                    let all = self.stored(CLUSTER, 0).await?.map(|(_, all)| all.balance);
                    let balance = part(all.as_ref().unwrap_or(&books.balance), about);
                    (
                        0,
                        Stored {
                            balance,
                            report: None,
                        },
                    )
                }
                Some((_, last)) if !is_over(last.balance.at) => {
                    begins.insert(about.to_owned(), last.balance.at);
                    continue;
                }
                Some(_) if about == CLUSTER && is_new && self.misses_servers().await? => continue,
                Some((revision, last)) => {
                    let report = Some(self.report_since(&last.balance, &books, about).await?);
                    let balance = part(&books.balance, about);
                    (revision, Stored { balance, report })
                }
            };
            let finish = Finish {
                note: stored
                    .report
                    .as_ref()
                    .map_or_else(String::new, |one| one.date.clone()),
                send: stored.report.is_some() && recipient(books.settings, about).is_some(),
                ..Finish::default()
            };
            let content = serde_json::to_vec(&stored).map_err(|_| RequestError::Unknown)?;
            let name = format!("{DAILY}{about}");
            self.documents
                .put(PROBE_ENVIRONMENT, &name, after, content, finish)
                .await?;
        }
        Ok(())
    }

    async fn misses_servers(&self) -> Result<bool, NodeError> {
        let (_, silent) = self.documents.read(PROBE_ENVIRONMENT, GetVitals).await?;
        Ok(!silent.is_empty())
    }

    /// A revision of a document, with its number; 0 asks for the newest.
    async fn stored(&self, about: &str, revision: u64) -> Result<Option<(u64, Stored)>, NodeError> {
        let name = format!("{DAILY}{about}");
        let (revision, stored): (u64, Option<Stored>) =
            self.documents.json(PROBE_ENVIRONMENT, &name, revision).await?;
        Ok(stored.map(|stored| (revision, stored)))
    }

    async fn report_since(
        &self,
        before: &Balance,
        books: &Books<'_>,
        about: &str,
    ) -> Result<DailyReport, NodeError> {
        let (now, is_all) = (part(&books.balance, about), about == CLUSTER);
        let servers = cost(books.settings.servers, now.slept.saturating_sub(before.slept));
        let saved = now
            .spares_saved
            .saturating_sub(before.spares_saved)
            .saturating_add(servers);
        let bill = is_all.then(|| rebound_api::bill::of(&self.host.billed(), &now.since(before), now.at.0));
        let mut report = DailyReport {
            cluster: books.settings.cluster.clone(),
            environment: (!is_all).then(|| about.to_owned()),
            date: books.date(about, before.at).to_string(),
            time_zone: books.zone(about).to_owned(),
            sleep_saved_usd: is_all.then(|| MicroUsd(saved).dollars()),
            bill: bill.unwrap_or_default(),
            ..DailyReport::between(before, &now)
        };
        let (vitals, silent) = self.documents.read(PROBE_ENVIRONMENT, GetVitals).await?;
        let backup_failures = self.host.backups().map_or(Vec::new(), |health| health.failures);
        report.attention = attention::of(&report, &vitals, &silent, &backup_failures, now.at);
        let lost = self.files.losses(0).0 + self.documents.damaged().len();
        if is_all && lost > 0 {
            report.attention.push(format!(
                "Lost files and damaged documents: {lost}. See `rebound check`."
            ));
        }
        Ok(report)
    }

    /// The report of an environment or of the [`CLUSTER`]: that of a date, the newest if `date` is empty, or for `today`
    /// what has happened since the newest.
    pub(crate) async fn get(&self, about: &str, date: &str) -> Result<DailyReport, NodeError> {
        let books = self.books().await?;
        let none = || match date {
            "" => missing("daily report yet: the first is made after midnight".to_owned()),
            _ => missing(format!("daily report of {date}")),
        };
        if date == "today" {
            let (_, last) = self.stored(about, 0).await?.ok_or_else(none)?;
            return self.report_since(&last.balance, &books, about).await;
        }
        let name = format!("{DAILY}{about}");
        let kept = self
            .documents
            .read(PROBE_ENVIRONMENT, ListRevisions { name })
            .await?;
        let found = kept.iter().rfind(|(.., one)| date.is_empty() || one.note == date);
        let (_, revision, _) = found.ok_or_else(none)?;
        let stored = self.stored(about, *revision).await?;
        stored.and_then(|(_, stored)| stored.report).ok_or_else(none)
    }

    /// Sends a daily report until its recipient has it, or until newer ones have pushed it out.
    pub async fn send(&self, about: &str, revision: u64) -> Sent {
        for pause in pauses(self.host.random()) {
            match self.attempt(about, revision).await {
                Ok(sent) => return sent,
                Err(error) => {
                    tracing::warn!(
                        about,
                        revision,
                        why = error.why,
                        "a daily report was not accepted; it is sent again"
                    );
                    tokio::time::sleep(pause.max(error.retry_after.min(RETRY_AFTER_MAX))).await;
                }
            }
        }
        Sent::GivenUp
    }

    async fn attempt(&self, about: &str, revision: u64) -> Result<Sent, SendError> {
        let ours = |why: NodeError| SendError::from(why.to_string());
        let stored = self.stored(about, revision).await.map_err(ours)?;
        let to = self
            .receivers
            .daily()
            .and_then(|settings| recipient(settings, about));
        let (Some(report), Some(to)) = (stored.and_then(|(_, stored)| stored.report), to) else {
            tracing::warn!(
                about,
                revision,
                "gave up sending a daily report: it or its recipient is gone"
            );
            return Ok(Sent::GivenUp);
        };
        match to {
            Recipient::Topic(topic) => {
                self.receivers
                    .publish(topic, &report.subject(), &report.text())
                    .await?
            }
            Recipient::Webhook(environment) => {
                let webhook = self.webhooks.get(environment).await.map_err(ours)?;
                let webhook = webhook.ok_or_else(|| format!("environment {environment} has no webhook"))?;
                let json = serde_json::to_vec(&report).map_err(|error| error.to_string())?;
                let message = Message {
                    kind: "daily",
                    environment: about,
                    visit: "",
                    revision,
                    report: Some(&json),
                };
                let sent = self.webhooks.send(environment, webhook, &message).await;
                sent.map_err(ours)??;
            }
        }
        Ok(Sent::Delivered)
    }
}
