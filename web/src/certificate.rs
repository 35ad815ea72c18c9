//! The certificate that the listener shows. It follows its source, so a renewal needs no restart.

use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};

use rebound_tls::{Live, crypto_provider, server_crypto_provider};
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use tokio_rustls::TlsAcceptor;

use crate::Acme;

/// Where the certificate and its key are.
#[derive(Debug)]
pub(crate) enum Source {
    /// The operator's PEM files.
    Files { certificate: PathBuf, key: PathBuf },
    /// The server's credentials in its cluster.
    Cluster(Arc<Live>),
    /// What the server has ordered. Until then, its credentials in its cluster.
    Acme(Arc<Acme>, Arc<Live>),
}

impl Source {
    fn load(&self) -> Result<Arc<CertifiedKey>, String> {
        let (chain, key) = match self {
            Source::Files { certificate, key } => {
                let wrong = |path: &Path, error| format!("{}: {error}", path.display());
                let chain = CertificateDer::pem_file_iter(certificate).and_then(Iterator::collect);
                let chain = chain.map_err(|error| wrong(certificate, error))?;
                (
                    chain,
                    PrivateKeyDer::from_pem_file(key).map_err(|error| wrong(key, error))?,
                )
            }
            Source::Acme(acme, live) => {
                let ordered = acme.file().map(|file| Source::Files {
                    certificate: file.to_owned(),
                    key: file.to_owned(),
                });
                return ordered.unwrap_or_else(|| Source::Cluster(live.clone())).load();
            }
            Source::Cluster(live) => {
                let credentials = live.credentials();
                let key = credentials
                    .key
                    .ok_or("this server has no certificate of its cluster")?;
                (credentials.chain, key)
            }
        };
        let certified = CertifiedKey::from_der(chain, key, &crypto_provider());
        let unfit = |error| format!("the certificate and the key cannot be used together: {error}");
        certified.map(Arc::new).map_err(unfit)
    }
}

/// The newest usable certificate of a source.
#[derive(Debug)]
pub(crate) struct Certificate {
    source: Source,
    current: RwLock<Arc<CertifiedKey>>,
}

impl Certificate {
    pub fn open(source: Source) -> Result<Arc<Certificate>, String> {
        let current = RwLock::new(source.load()?);
        Ok(Arc::new(Certificate { source, current }))
    }

    /// Reads the source again. After an error the old certificate stays in use.
    pub fn reload(&self) -> Result<(), String> {
        let new = self.source.load()?;
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        if current.cert != new.cert {
            tracing::info!("the web listener has a new certificate");
            *current = new;
        }
        Ok(())
    }

    /// Accepts TLS 1.2 and 1.3. It asks for no certificate, because a browser would pass that question on to its user.
    pub fn acceptor(self: Arc<Self>) -> TlsAcceptor {
        let mut config = ServerConfig::builder_with_provider(server_crypto_provider())
            .with_safe_default_protocol_versions()
            .expect("ring supports the default versions")
            .with_no_client_auth()
            .with_cert_resolver(self);
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        TlsAcceptor::from(Arc::new(config))
    }
}

impl ResolvesServerCert for Certificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(
            self.current
                .read()
                .unwrap_or_else(PoisonError::into_inner)
                .clone(),
        )
    }
}
