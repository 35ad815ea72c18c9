//! The machine's certificate. The agent gets the first one in exchange for an invitation, renews each one long before
//! it expires, and joins again if servers refuse it. See [`open`].

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rebound_alarms::Alarms;
use rebound_proto::v1;
use rebound_tls::{
    Credentials, CredentialsError, EnrolError, Enrolled, Live, Security, Who, WorkerClaims, enrol, renew,
};
use thiserror::Error;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use crate::config::{Config, read_invitation};
use crate::data_dir;
use crate::link::{Members, Refused};

/// Time limit for one request for a certificate, which may go to several servers in turn.
const ATTEMPT: Duration = Duration::from_secs(10);
/// Shortest time between two requests for a certificate while the agent works.
const PAUSE: Duration = Duration::from_secs(10);
/// The topic of this module's warnings.
const TOPIC: &str = "own certificate";

/// Why the agent has no credentials.
#[derive(Debug, Error)]
pub enum OpenError {
    /// The certificate cannot be written or used.
    #[error(transparent)]
    Files(#[from] CredentialsError),
    /// The cluster refused the invitation, or sent an unusable certificate.
    #[error("--invitation: {0}")]
    Refused(EnrolError),
}

/// Loads the machine's credentials, and keeps them valid while the agent runs. Waits until the machine has usable ones.
/// If it has neither credentials nor an invitation, the agent connects without TLS. `identity` is the document that EC2
/// signed for the machine, and `refused` says when servers refuse the certificate.
pub async fn open(
    config: &Config,
    identity: Option<v1::Identity>,
    members: &Members,
    refused: watch::Receiver<Option<Refused>>,
    alarms: &Alarms,
) -> Result<Security, OpenError> {
    if !Credentials::are_in(&config.credentials) && config.invitation.is_none() {
        return Ok(Security::Plain);
    }
    if let Some(Err(error)) = config.invitation.as_deref().map(read_invitation) {
        warn!(%error, "the invitation cannot be used, so this machine could not join again");
    }
    let keeper = Keeper {
        invitation: config.invitation.clone(),
        asks: WorkerClaims {
            machine: config.name.clone(),
            identity,
        },
        outlasts_refusals: config.give_up_after.is_some(),
        members: members.clone(),
        alarms: alarms.clone(),
    };
    let live = Arc::new(keeper.load(&config.credentials).await?);
    alarms.clear(TOPIC);
    tokio::spawn(live.clone().follow());
    tokio::spawn(keeper.keep(live.clone(), refused));
    Ok(Security::Tls(live))
}

/// Gets certificates for this machine.
struct Keeper {
    invitation: Option<PathBuf>,
    asks: WorkerClaims,
    /// True if a refused invitation is tried again. An agent that ended and was restarted each time would never reach
    /// its time to give up.
    outlasts_refusals: bool,
    members: Members,
    alarms: Alarms,
}

impl Keeper {
    /// Loads the credentials in `folder`. Joins if they are missing, damaged or another machine's.
    async fn load(&self, folder: &Path) -> Result<Live, OpenError> {
        let enrolled = loop {
            let damage = match Credentials::are_in(folder).then(|| Live::open(folder)) {
                Some(Ok(live)) => match live.own().map(|own| own.name.who) {
                    // To show or renew that certificate would be to pass for the other machine.
                    Some(Who::Worker(other)) if other != self.asks.machine => {
                        let message =
                            "the stored certificate has another name, so this machine must join anew";
                        self.alarms
                            .raise(TOPIC, message, &format!("it is that of {other}"));
                        None
                    }
                    _ => return Ok(live),
                },
                Some(Err(damage)) => Some(damage),
                None => None,
            };
            match (self.join().await, damage) {
                (Ok(enrolled), None) => break enrolled,
                (Ok(enrolled), Some(damage)) => {
                    let files = Credentials::files(folder)
                        .into_iter()
                        .filter(|file| file.exists());
                    files.for_each(|file| data_dir::keep_aside(&file, &damage));
                    break enrolled;
                }
                (Err(EnrolError::Unreached(why)), None) => {
                    self.alarms
                        .raise(TOPIC, "no server gives this machine a certificate yet", &why);
                }
                (Err(refused), None) if self.outlasts_refusals => {
                    self.alarms
                        .raise(TOPIC, "this machine's invitation is refused", &refused);
                    sleep(PAUSE).await;
                }
                (Err(refused), None) => return Err(OpenError::Refused(refused)),
                (Err(why), Some(damage)) => {
                    let message = "this machine's credentials are damaged, and it cannot join again";
                    self.alarms.raise(TOPIC, message, &format!("{damage}; {why}"));
                    sleep(PAUSE).await;
                }
            }
        };
        enrolled.credentials.save(folder)?;
        info!(folder = %folder.display(), "this machine has its certificate");
        Ok(Live::open(folder)?)
    }

    /// Asks for a certificate with the invitation that its file holds now.
    async fn join(&self) -> Result<Enrolled, EnrolError> {
        let Some(file) = &self.invitation else {
            let why = "the agent has no invitation: make one with `rebound worker token create`, and name its file \
                       with --invitation";
            return Err(EnrolError::Refused(why.to_owned()));
        };
        let mut invitation = read_invitation(file).map_err(|error| EnrolError::Refused(error.to_string()))?;
        // The invitation may be older than all present servers, or name servers behind a load balancer.
        let known = self.servers();
        invitation.servers.retain(|server| !known.contains(server));
        invitation.servers.splice(..0, known);
        let enrolled = enrol(&invitation, self.asks.clone(), ATTEMPT).await?;
        self.members.replace(&enrolled.servers);
        Ok(enrolled)
    }

    fn servers(&self) -> Vec<String> {
        self.members.all().iter().map(ToString::to_string).collect()
    }

    /// Renews the certificate whenever half of its lifetime has passed, and joins again when servers refuse it.
    async fn keep(self, live: Arc<Live>, mut refused: watch::Receiver<Option<Refused>>) {
        let Some(own) = live.own() else { return };
        // Only this first wait depends on the certificate's dates, because this machine's clock may be wrong.
        let left = own.until.duration_since(SystemTime::now()).unwrap_or_default();
        let mut renewal = Timer::after(left.saturating_sub(own.lasts() / 2).min(own.lasts()));
        loop {
            let is_current =
                |one: &Option<Refused>| one.as_ref().is_some_and(|one| one.certificate == live.own());
            let refusal = match timeout(PAUSE, refused.wait_for(is_current)).await {
                Ok(Ok(refusal)) => refusal.clone(),
                Ok(Err(_)) => return,
                Err(_) => None,
            };
            let begun = Instant::now();
            let stored = match &refusal {
                Some(refusal) => self.join_again(&live, refusal).await,
                None if renewal.is_due() => self.renew(&live).await,
                None => {
                    self.alarms.clear(TOPIC);
                    continue;
                }
            };
            match (stored, &refusal) {
                (Ok(()), _) => {
                    self.alarms.clear(TOPIC);
                    renewal = Timer::after(live.own().map_or(PAUSE, |own| own.lasts() / 2));
                }
                (Err(why), Some(refusal)) => {
                    let message = "this machine's certificate is refused, and it cannot join again";
                    self.alarms
                        .raise(TOPIC, message, &format!("{}; {why}", refusal.why));
                }
                (Err(why), None) => {
                    self.alarms
                        .raise(TOPIC, "the machine's certificate was not renewed", &why)
                }
            }
            if refusal.is_some() {
                sleep(PAUSE.saturating_sub(begun.elapsed())).await;
            }
        }
    }

    async fn join_again(&self, live: &Live, refusal: &Refused) -> Result<(), Failed> {
        // Two machines with one name must not take the certificate from each other in turns.
        if refusal.is_taken_over {
            let name = &self.asks.machine;
            return Err(format!("another machine has joined as {name}; give each its own --name").into());
        }
        live.replace(self.join().await?.credentials)?;
        warn!(
            cause = refusal.why,
            "this machine's certificate was refused, so it has joined again"
        );
        Ok(())
    }

    async fn renew(&self, live: &Arc<Live>) -> Result<(), Failed> {
        let enrolled = renew(&self.servers(), live.clone(), self.asks.clone(), ATTEMPT).await?;
        self.members.replace(&enrolled.servers);
        live.replace(enrolled.credentials)?;
        info!("the machine's certificate was renewed");
        Ok(())
    }
}

/// Why the machine has no new certificate, for the log.
type Failed = Box<dyn std::error::Error + Send + Sync>;

/// A timer that counts the time in which the machine is suspended too, as only the wall clock does.
struct Timer(Instant, SystemTime);

impl Timer {
    fn after(wait: Duration) -> Timer {
        Timer(Instant::now() + wait, SystemTime::now() + wait)
    }

    fn is_due(&self) -> bool {
        Instant::now() >= self.0 || SystemTime::now() >= self.1
    }
}
