//! This server's credentials for TLS: how it gets them, and how they stay valid while it runs. See [`ServerCredentials`].

use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rebound_core::types::ReplicaId;
use rebound_service::backend::{FIRST_ADMIN, SERVER_CERTIFICATE_LASTS};
use rebound_tls::{
    Authority, Certificate, Credentials, CredentialsError, Invitation, InvitationError, Live, Name, Request,
    Role, Security, SignError, Who, WorkerClaims, enrol,
};

use crate::config::{Config, TlsMode};
use crate::drivers::store::StoreError;
use crate::drivers::store::offline::OfflineStore;

mod kept;

pub use kept::KeptAuthority;

/// Name of the folder with the first admin's credentials. It is a subfolder of this server's credentials folder.
pub const ADMIN: &str = "admin";
/// The certificates of servers and of the first admin are renewed once they expire in less than this time.
const RENEW_BEFORE: Duration = Duration::from_secs(10 * 86_400);
/// How often the server looks whether certificates need to be renewed, and whether the authority's files have changed.
const RELOAD_INTERVAL: Duration = Duration::from_secs(30);
/// How long a server waits for its first certificate.
const ENROL_WITHIN: Duration = Duration::from_secs(60);
/// How long a server's invitation is valid if it was written during the creation of the certificate authority.
const INVITED: Duration = rebound_tls::SERVER_SECRET_LASTS_MAX;

/// Why a server has no usable credentials.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    /// The data directory cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// This server's credentials for TLS cannot be used.
    #[error("tls: {0}")]
    Credentials(#[from] CredentialsError),
    /// The cluster's authority could not be created, or cannot sign certificates.
    #[error("tls: {0}")]
    Sign(#[from] SignError),
    /// This server has no credentials, although TLS is on.
    #[error(
        "tls: {} has no credentials that this user can read; start once with --invitation FILE (from the first server's \
         tls folder, or from `rebound operator add`), or with --create-authority if the cluster has no authority yet",
        folder.display()
    )]
    NoCredentials { folder: PathBuf },
}

/// How this server proves who it is, and how it signs others' certificates.
#[derive(Clone, Default)]
pub struct ServerCredentials {
    mode: TlsMode,
    live: Option<Arc<Live>>,
    signer: Signer,
}

/// The authority with which this server signs, if it has one. It can be replaced while the server runs.
type Signer = Arc<RwLock<Option<Arc<Authority>>>>;

impl ServerCredentials {
    /// Opens the credentials of this server, and keeps them valid for as long as it runs. Call this once in a process:
    /// two renewals at a time could mix their files. Must be called within a tokio runtime.
    pub fn open(config: &Config) -> Result<ServerCredentials, SetupError> {
        let credentials = ServerCredentials::read(config)?;
        if let Some(live) = &credentials.live {
            tokio::spawn(live.clone().follow());
            tokio::spawn(keep_renewed(
                credentials.signer.clone(),
                live.clone(),
                config.tls.folder(&config.data_dir),
            ));
        }
        Ok(credentials)
    }

    /// Reads the credentials of this server, and renews its certificate if that is due. If TLS is off, there are none.
    pub fn read(config: &Config) -> Result<ServerCredentials, SetupError> {
        if config.tls.mode == TlsMode::Off {
            return Ok(ServerCredentials::default());
        }
        let folder = config.tls.folder(&config.data_dir);
        if !Credentials::are_in(&folder) {
            return Err(SetupError::NoCredentials { folder });
        }
        let signer = Signer::default();
        reload_and_renew(&signer, &folder)?;
        let live = Arc::new(Live::open(&folder)?);
        of_this_server(config, live.own().as_ref()).map_err(|why| {
            let folder = folder.display();
            CredentialsError::Unusable(format!("{folder}: {why}"))
        })?;
        Ok(ServerCredentials {
            mode: config.tls.mode,
            live: Some(live),
            signer,
        })
    }

    /// The credentials in use; `None` without TLS.
    pub fn live(&self) -> Option<&Arc<Live>> {
        self.live.as_ref()
    }

    /// Until when this server's certificate is valid, in µs since 1970; 0 without one.
    pub fn valid_until_us(&self) -> u64 {
        let own = self.live.as_ref().and_then(|live| live.own());
        let until = own.and_then(|own| own.until.duration_since(UNIX_EPOCH).ok());
        until.map_or(0, |until| until.as_micros() as u64)
    }

    /// The authority with which this server signs; `None` without TLS, or if an external one signs everything.
    pub fn authority(&self) -> Option<Arc<Authority>> {
        self.signer.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Whether calls to other servers use TLS, and with which credentials.
    pub fn security(&self) -> Security {
        match (&self.live, self.mode) {
            (None, _) | (_, TlsMode::Off) => Security::Plain,
            (Some(live), TlsMode::Optional) => Security::Prefer(live.clone()),
            (Some(live), TlsMode::Required) => Security::Tls(live.clone()),
        }
    }
}

/// If TLS is on, creates the credentials of a new cluster's first server (the one with the lowest id), unless its
/// folder has them already. Also creates the cluster's authority, and invitations for the other founders. Fails on any
/// other founder that has no credentials: that server needs an invitation.
pub fn create_for_founder(config: &Config, cluster: &str) -> Result<(), SetupError> {
    if founder_creates_authority(config)? {
        let founders: Vec<ReplicaId> = config.founders().into_iter().map(|founder| founder.id).collect();
        create(config, cluster, &founders)?;
    }
    Ok(())
}

/// True if this founder of a new cluster must create the authority. Fails if it needs an invitation instead.
pub fn founder_creates_authority(config: &Config) -> Result<bool, SetupError> {
    let folder = config.tls.folder(&config.data_dir);
    if config.tls.mode == TlsMode::Off || Credentials::are_in(&folder) {
        return Ok(false);
    }
    if config.members.iter().any(|member| member.id < config.server) {
        return Err(SetupError::NoCredentials { folder });
    }
    Ok(true)
}

/// Creates the authority of a cluster that has run without TLS so far, this server's credentials, and invitations for
/// the other servers. Returns the paths of the invitations. Does nothing if this server has credentials already.
pub fn create_authority(config: &Config) -> Result<Vec<PathBuf>, SetupError> {
    if Credentials::are_in(&config.tls.folder(&config.data_dir)) {
        return Ok(Vec::new());
    }
    let store = OfflineStore::open(&config.data_dir)?;
    let mut members: Vec<ReplicaId> = store.state()?.members.iter().map(|(id, _)| id).collect();
    // A server that was stopped in its cluster's first moments has stored no members yet.
    if members.is_empty() {
        members.extend(config.founders().into_iter().map(|founder| founder.id));
    }
    create(config, &store.meta()?.cluster, &members)
}

fn create(config: &Config, cluster: &str, servers: &[ReplicaId]) -> Result<Vec<PathBuf>, SetupError> {
    let folder = config.tls.folder(&config.data_dir);
    // An earlier call that was interrupted may have left an authority: use it.
    let authority = match Authority::read(&folder)? {
        Some(authority) => authority,
        None => Authority::create(cluster)?,
    };
    authority.save(&folder)?;
    let name = |who| Name {
        cluster: cluster.to_owned(),
        who,
    };
    issue(&authority, &name(first_admin()), &folder.join(ADMIN))?;
    let mut invitations = Vec::new();
    for other in servers.iter().filter(|id| **id != config.id()) {
        let invitation = Invitation {
            servers: vec![config.own().client],
            fingerprint: rebound_tls::fingerprint(authority.certificate()),
            secret: authority.server_secret(other.0, SystemTime::now(), INVITED),
        };
        let path = folder.join(format!("invitation-{other}"));
        invitation.save(&path)?;
        tracing::info!(server = %other, invitation = %path.display(), "start this server with --invitation");
        invitations.push(path);
    }
    // Write this server's own certificate last: its presence marks the credentials folder as complete.
    issue(&authority, &name(Who::Server(config.server)), &folder)?;
    Ok(invitations)
}

fn first_admin() -> Who {
    let (name, environment) = FIRST_ADMIN;
    Who::Client {
        environment: environment.to_owned(),
        role: Role::Admin,
        name: name.to_owned(),
    }
}

/// Records on disk that a server has connected with its certificate, so that its invitation cannot be used again.
pub fn joined(folder: &Path, server: u64) {
    if let Err(error) = std::fs::write(folder.join(format!("joined-{server}")), "") {
        tracing::warn!(server, %error, "the server's invitation stays valid until it expires");
    }
}

/// True if a server has connected with its certificate.
pub fn has_joined(folder: &Path, server: u64) -> bool {
    folder.join(format!("joined-{server}")).exists()
}

/// Gets this server's credentials with the invitation in a file, unless it has some already. Waits for the inviting
/// servers for up to a minute.
pub fn enrolled(config: &Config, invitation: &Path) -> Result<(), String> {
    let folder = config.tls.folder(&config.data_dir);
    if Credentials::are_in(&folder) {
        return Ok(());
    }
    let text = std::fs::read_to_string(invitation).map_err(|error| error.to_string())?;
    let invitation: Invitation = text.parse().map_err(|error: InvitationError| error.to_string())?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    rebound_tls::bypass_proxy();
    let enrolled = runtime.block_on(enrol(&invitation, WorkerClaims::default(), ENROL_WITHIN));
    let enrolled = enrolled.map_err(|error| error.to_string())?;
    let own = enrolled.credentials.own().map_err(|error| error.to_string())?;
    of_this_server(config, own.as_ref())?;
    if let Some(authority) = &enrolled.authority {
        authority.save(&folder).map_err(|error| error.to_string())?;
    }
    enrolled
        .credentials
        .save(&folder)
        .map_err(|error| error.to_string())
}

/// Checks that a certificate names the server that this configuration is for: others would refuse it otherwise.
fn of_this_server(config: &Config, own: Option<&Certificate>) -> Result<(), String> {
    match own.map(|own| &own.name.who) {
        Some(Who::Server(id)) if *id == config.server => Ok(()),
        Some(Who::Server(id)) => Err(format!(
            "the certificate is for server {id}, but the configuration is for server {}",
            config.server
        )),
        Some(_) => Err("the certificate is not a server's".to_owned()),
        None => Err("there is no certificate".to_owned()),
    }
}

/// Makes a new key, signs a certificate for it, and writes both into a folder.
fn issue(authority: &Authority, name: &Name, folder: &Path) -> Result<(), SetupError> {
    let mut credentials = signed_by(authority, name)?;
    if let Ok(old) = Credentials::load(folder)
        && !old.authorities.is_empty()
    {
        credentials.authorities = old.authorities;
    }
    Ok(credentials.save(folder)?)
}

/// A new key with its certificate. The credentials trust only this authority.
pub(crate) fn signed_by(authority: &Authority, name: &Name) -> Result<Credentials, SignError> {
    let request = Request::create()?;
    let signed = authority.sign(&request.der, name, 0, SystemTime::now(), SERVER_CERTIFICATE_LASTS)?;
    Ok(Credentials {
        authorities: vec![authority.certificate().clone()],
        chain: vec![signed, authority.certificate().clone()],
        key: Some(request.key()),
    })
}

/// Loads the authority again, because its files may have changed. If there is one, renews the certificates of this
/// server and of the first admin when they expire soon or another authority signed them.
fn reload_and_renew(signer: &Signer, folder: &Path) -> Result<(), SetupError> {
    let Some(authority) = Authority::read(folder)?.map(Arc::new) else {
        return Ok(());
    };
    *signer.write().unwrap_or_else(PoisonError::into_inner) = Some(authority.clone());
    for folder in [folder.to_owned(), folder.join(ADMIN)] {
        if !Credentials::are_in(&folder) {
            continue;
        }
        let unusable = |why: rebound_tls::Refusal| CredentialsError::Unusable(why.to_string());
        let held = Credentials::load(&folder)?;
        let Some(own) = held.own().map_err(unusable)? else {
            continue;
        };
        // To replace the authority, an operator first adds the new one to every `ca.pem`. Until this folder's `ca.pem`
        // has it, keep the old certificate: others may not trust the new authority yet.
        let signs = authority.certificate();
        let is_replaced = held.authorities.contains(signs) && !held.chain.contains(signs);
        if is_replaced || own.until < SystemTime::now() + RENEW_BEFORE {
            issue(&authority, &own.name, &folder)?;
            tracing::info!(name = %own.name, "certificate renewed");
        }
    }
    Ok(())
}

/// Like [`reload_and_renew`], and presents a renewed certificate at once: new invitations already name its authority.
fn refresh(signer: &Signer, live: &Live, folder: &Path) -> Result<(), SetupError> {
    reload_and_renew(signer, folder)?;
    live.reload()?;
    Ok(())
}

/// Calls [`refresh`] periodically.
async fn keep_renewed(signer: Signer, live: Arc<Live>, folder: PathBuf) {
    let mut said = String::new();
    loop {
        tokio::time::sleep(RELOAD_INTERVAL).await;
        let failed = refresh(&signer, &live, &folder)
            .err()
            .map(|error| error.to_string())
            .unwrap_or_default();
        if failed != said && !failed.is_empty() {
            tracing::error!(error = failed, "a certificate could not be renewed");
        }
        said = failed;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_authority_signs_everything_once_it_is_trusted() {
        let dir = tempfile::tempdir().unwrap();
        let text = format!(
            "cluster = \"c\"\nserver = 1\ndata_dir = {:?}\n[listen]\nclient = \"127.0.0.1:1\"\npeer = \"127.0.0.1:2\"\n\
             http = \"127.0.0.1:3\"\n[tls]\nmode = \"required\"\n",
            dir.path()
        );
        let config = Config::parse(&text, Path::new("c.toml")).unwrap();
        create_for_founder(&config, "c-1").unwrap();
        let folder = config.tls.folder(&config.data_dir);
        let signer = Signer::default();
        let signed_by = |folder: &Path| Credentials::load(folder).unwrap().chain[1].clone();
        reload_and_renew(&signer, &folder).unwrap();
        let old = signed_by(&folder);

        let new = Authority::create("c-1").unwrap();
        new.save(&folder).unwrap();
        reload_and_renew(&signer, &folder).unwrap();
        assert_eq!(signed_by(&folder), old, "nobody trusts the new one yet");
        for folder in [folder.clone(), folder.join(ADMIN)] {
            let mut held = Credentials::load(&folder).unwrap();
            held.authorities.push(new.certificate().clone());
            held.save(&folder).unwrap();
        }
        let live = Live::open(&folder).unwrap();
        refresh(&signer, &live, &folder).unwrap();
        assert_eq!(signed_by(&folder), *new.certificate());
        assert_eq!(
            live.credentials().chain[1],
            *new.certificate(),
            "it is presented at once"
        );
        assert_eq!(signed_by(&folder.join(ADMIN)), *new.certificate());
        assert_eq!(
            Credentials::load(&folder).unwrap().authorities.len(),
            2,
            "both are trusted"
        );
        let other = Config {
            server: 3,
            ..config.clone()
        };
        let Err(SetupError::Credentials(error)) = ServerCredentials::read(&other) else {
            panic!("server 3 has the certificate of server 1");
        };
        assert!(
            error
                .to_string()
                .contains("is for server 1, but the configuration is for server 3"),
            "{error}"
        );
        assert!(!has_joined(&folder, 2));
        joined(&folder, 2);
        assert!(has_joined(&folder, 2) && !has_joined(&folder, 3));
    }
}
