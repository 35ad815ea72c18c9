//! Credentials of a cluster on this machine. The first server's certificate authority signs all certificates. The other
//! servers join with invitations (join tokens), as they would on separate machines.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rebound_client::{Live, Security};
use rebound_console::exit::Failure;
use rebound_proto::v1;
use rebound_scheduler::config::{Config, TlsMode};
use rebound_scheduler::drivers::credentials;
use rebound_tls::Invitation;

use super::{LocalCluster, call_failed};

/// How long the workers' invitation is valid: a year by the cluster's clock, which may run thousands of times as fast
/// as real time.
const WORKERS_JOIN: Duration = Duration::from_secs(365 * 86_400);

/// Where the cluster's credentials are.
pub(super) struct Secrets {
    mode: TlsMode,
    /// Folder with the first server's credentials; empty until that server is configured.
    first: PathBuf,
    /// The file with the workers' invitation.
    workers: PathBuf,
    admin: OnceLock<Security>,
}

impl Secrets {
    pub fn new(mode: TlsMode, dir: &Path) -> Secrets {
        Secrets {
            mode,
            first: PathBuf::new(),
            workers: dir.join("workers-invitation"),
            admin: OnceLock::new(),
        }
    }

    /// Creates the certificate authority in the first server's folder, so that the other servers have their invitations
    /// before they start. Does not create it for a cluster of one server: that server picks a random cluster id when it
    /// starts, and then creates the authority itself.
    pub fn create(&mut self, config: &Config) -> Result<(), Failure> {
        if config.server != 1 {
            return Ok(());
        }
        self.first = config.tls.folder(&config.data_dir);
        match config.members.len() {
            1 => Ok(()),
            _ => credentials::create_for_founder(config, &config.cluster_id().0)
                .map_err(|error| Failure::failed(error.to_string())),
        }
    }

    /// The options with which the server at this index gets its certificate at its first start. The first server needs
    /// none.
    pub fn invitation(&self, at: usize) -> Vec<String> {
        if self.mode == TlsMode::Off || at == 0 {
            return Vec::new();
        }
        let file = self.first.join(format!("invitation-{}", at + 1));
        vec!["--invitation".to_owned(), file.display().to_string()]
    }

    /// The credentials with which this program calls the servers. They are the first admin's credentials, once those
    /// have been created.
    pub fn admin(&self) -> Security {
        if let Some(admin) = self.admin.get() {
            return admin.clone();
        }
        let opened = match self.mode {
            TlsMode::Off => None,
            TlsMode::Optional | TlsMode::Required => Live::open(&self.first.join(credentials::ADMIN)).ok(),
        };
        match opened {
            Some(live) => self.admin.get_or_init(|| Security::Tls(Arc::new(live))).clone(),
            None => Security::Plain,
        }
    }
}

impl LocalCluster {
    /// Gives all agents one invitation, with which each gets its certificate at its first start.
    pub async fn invite_workers(&mut self) -> Result<(), Failure> {
        self.invite(self.agents.len() as u32).await?;
        if let Some(file) = self.invitation() {
            let file = file.display().to_string();
            for agent in &mut self.agents {
                agent.args.extend(["--invitation".to_owned(), file.clone()]);
            }
        }
        Ok(())
    }

    /// The file with the workers' invitation, which [`LocalCluster::invite`] writes; `None` without TLS.
    pub fn invitation(&self) -> Option<PathBuf> {
        let has_tls = self.secrets.mode != TlsMode::Off;
        has_tls.then(|| self.secrets.workers.clone())
    }

    /// Writes an invitation for this number of workers, if the cluster uses TLS.
    pub async fn invite(&self, workers: u32) -> Result<(), Failure> {
        let Some(file) = self.invitation() else {
            return Ok(());
        };
        let saved = self.new_invitation(workers).await?.save(&file);
        saved.map_err(|error| Failure::failed(error.to_string()))
    }

    /// Asks the cluster for an invitation for this number of workers.
    pub async fn new_invitation(&self, workers: u32) -> Result<Invitation, Failure> {
        let request = v1::AddTokenRequest {
            lasts_us: WORKERS_JOIN.as_micros() as u64,
            uses: workers,
            ..Default::default()
        };
        let wire = self.client().add_token(request).await;
        let wire = wire.map_err(call_failed("an invitation for workers"))?;
        Ok(Invitation {
            // The agents ignore the server addresses in the invitation. They connect to the addresses in their option
            // `--server`: the servers, or proxies in front of them.
            servers: wire.servers,
            fingerprint: wire.fingerprint,
            secret: wire.secret,
        })
    }
}
