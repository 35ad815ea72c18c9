//! The machine's certificate. The agent gets the first one in exchange for an invitation, and renews each one long
//! before it expires. See [`open`].

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rebound_proto::v1;
use rebound_tls::{Asks, Credentials, CredentialsError, EnrolError, Enrolled, Live, Security, enrol, renew};
use thiserror::Error;
use tracing::{info, warn};

use crate::config::Config;

/// Time limit for one request for a certificate, which may go to several servers in turn.
const ATTEMPT: Duration = Duration::from_secs(30);
/// Shortest wait before a try to renew the certificate. It is also the delay before a failed renewal is retried.
const PAUSE: Duration = Duration::from_secs(10);

/// Why the agent has no credentials.
#[derive(Debug, Error)]
pub enum OpenError {
    /// The stored certificate cannot be read, written or used.
    #[error(transparent)]
    Files(#[from] CredentialsError),
    /// The cluster refused the invitation, or sent an unusable certificate.
    #[error("--invitation: {0}")]
    Refused(EnrolError),
}

/// Loads the machine's credentials, and keeps renewing them while the agent runs. If the machine has none, requests
/// them with the configured invitation, and waits until a server can be reached. If it has no invitation either, the
/// agent connects without TLS. `identity` is the document that EC2 signed for the machine, if it runs on EC2.
pub async fn open(config: &Config, identity: Option<v1::Identity>) -> Result<Security, OpenError> {
    let asks = Asks {
        machine: config.name.clone(),
        identity,
    };
    if !Credentials::are_in(&config.credentials) {
        if config.invitation.is_none() {
            return Ok(Security::Plain);
        }
        let enrolled = loop {
            match invited(config, &asks).await {
                Ok(enrolled) => break enrolled,
                Err(EnrolError::Unreached(why)) => {
                    warn!(why, "no server gives this machine a certificate yet")
                }
                Err(refused) => return Err(OpenError::Refused(refused)),
            }
        };
        enrolled.credentials.save(&config.credentials)?;
        info!(folder = %config.credentials.display(), "this machine has its certificate");
    }
    let live = Arc::new(Live::open(&config.credentials)?);
    tokio::spawn(live.clone().follow());
    tokio::spawn(keep(live.clone(), config.clone(), asks));
    Ok(Security::Tls(live))
}

async fn invited(config: &Config, asks: &Asks) -> Result<Enrolled, EnrolError> {
    match &config.invitation {
        Some(invitation) => enrol(invitation, asks.clone(), ATTEMPT).await,
        None => Err(EnrolError::Refused(
            "the agent has no invitation: name its file with --invitation".to_owned(),
        )),
    }
}

/// Renews the certificate whenever half of its lifetime has passed. Only the first wait is computed from the wall clock
/// and the stored certificate's expiry time. Later waits are fixed durations, because that clock may be wrong.
async fn keep(live: Arc<Live>, config: Config, asks: Asks) {
    let servers: Vec<String> = config.servers.iter().map(ToString::to_string).collect();
    let Some(own) = live.own() else { return };
    let left = own.until.duration_since(SystemTime::now()).unwrap_or_default();
    let mut wait = left.saturating_sub(own.lasts() / 2);
    loop {
        tokio::time::sleep(wait.clamp(PAUSE, own.lasts())).await;
        let mut renewed = renew(&servers, live.clone(), asks.clone(), ATTEMPT).await;
        // Renewal fails if the certificate expired while the agent was disconnected, or belongs to an earlier cluster.
        // The agent can then get a new one only with its invitation.
        if renewed.is_err() && config.invitation.is_some() {
            renewed = invited(&config, &asks).await;
        }
        wait = PAUSE;
        match renewed.map(|enrolled| live.replace(enrolled.credentials)) {
            Ok(Ok(())) => {
                info!("the machine's certificate was renewed");
                wait = live.own().map_or(PAUSE, |own| own.lasts() / 2);
            }
            Ok(Err(error)) => warn!(%error, "the renewed certificate cannot be stored"),
            Err(error) => warn!(%error, "the machine's certificate was not renewed"),
        }
    }
}
