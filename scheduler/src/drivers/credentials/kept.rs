//! Gives a restored cluster the old cluster's certificate authority, so that nobody has to join again.

use std::path::Path;

use rebound_tls::{Authority, Credentials, CredentialsError, Name, Who};

use super::{ADMIN, SetupError, first_admin, issue};
use crate::config::{Config, TlsMode};

/// The authority in the credentials folder of one of the old cluster's servers.
pub struct KeptAuthority {
    authority: Authority,
    /// The authorities that the old server trusted, without a certificate of its own.
    trusted: Credentials,
    /// The cluster that the old certificates name. New ones name it too, since both ends of a connection compare it.
    cluster: String,
}

impl KeptAuthority {
    /// Reads the authority in `folder`, and checks that the server of `config` can take it. Writes nothing.
    pub fn read(folder: &Path, config: &Config) -> Result<KeptAuthority, SetupError> {
        let unusable = |why: &str| CredentialsError::Unusable(format!("{}: {why}", folder.display()));
        if config.tls.mode == TlsMode::Off {
            return Err(
                unusable("the server's file has no [tls] mode, so the authority would not be used").into(),
            );
        }
        let missing =
            || unusable("is not a server's tls folder with issuer.key and cert.pem, or cannot be read");
        let authority = Authority::read(folder)?.ok_or_else(missing)?;
        let old = Credentials::load(folder)?;
        let own = old.own().map_err(|why| unusable(&why.to_string()))?;
        let present = Authority::read(&config.tls.folder(&config.data_dir))?;
        if present.is_some_and(|present| present.certificate() != authority.certificate()) {
            return Err(
                unusable("the server's own tls folder has another authority; move that folder away").into(),
            );
        }
        Ok(KeptAuthority {
            authority,
            cluster: own.ok_or_else(missing)?.name.cluster,
            trusted: Credentials {
                authorities: old.authorities,
                chain: Vec::new(),
                key: None,
            },
        })
    }

    /// Writes the authority and a new certificate into this server's folder. The first server also gets the credentials
    /// of the first admin.
    pub fn install(&self, config: &Config) -> Result<(), SetupError> {
        let folder = config.tls.folder(&config.data_dir);
        let issue_into = |folder: &Path, who| {
            self.trusted.save(folder)?;
            let cluster = self.cluster.clone();
            issue(&self.authority, &Name { cluster, who }, folder)
        };
        self.authority.save(&folder)?;
        if config.members.iter().all(|member| member.id >= config.server) {
            issue_into(&folder.join(ADMIN), first_admin())?;
        }
        issue_into(&folder, Who::Server(config.server))
    }
}
