//! Credentials that can be replaced while the process runs: [`Live`].

use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::version::TLS13;
use rustls::{
    ClientConfig, DigitallySignedStruct, DistinguishedName, Error, OtherError, ServerConfig, SignatureScheme,
};

use crate::certificate::{Certificate, Refusal, Side};
use crate::credentials::{Credentials, CredentialsError, Trust};
use crate::crypto::{crypto_provider, server_crypto_provider};
use crate::name::Who;

/// How often the credential files are checked for changes.
const RELOAD_INTERVAL: Duration = Duration::from_secs(30);
/// gRPC's protocol.
const GRPC: &[u8] = b"h2";

/// The credentials of a process. New connections use the newest ones; open connections stay as they are.
#[derive(Debug)]
pub struct Live {
    folder: Option<PathBuf>,
    now: RwLock<Arc<Loaded>>,
}

/// Credentials in the form that connections need.
#[derive(Debug)]
pub(crate) struct Loaded {
    pub credentials: Credentials,
    pub own: Option<Certificate>,
    pub trust: Trust,
    /// The settings for accepting TLS connections. `None` if the process has no certificate: it then accepts no
    /// connections with TLS.
    pub server: Option<Arc<ServerConfig>>,
}

impl Live {
    /// Reads the credentials in a folder. [`Live::follow`] loads its files again when they change.
    pub fn open(folder: &Path) -> Result<Live, CredentialsError> {
        let loaded = Loaded::new(Credentials::load(folder)?)?;
        Ok(Live {
            folder: Some(folder.to_owned()),
            now: RwLock::new(Arc::new(loaded)),
        })
    }

    /// Uses credentials that are in memory only.
    pub fn new(credentials: Credentials) -> Result<Live, CredentialsError> {
        Ok(Live {
            folder: None,
            now: RwLock::new(Arc::new(Loaded::new(credentials)?)),
        })
    }

    /// For a first connection: trusts the authority with this [`fingerprint`](crate::fingerprint), and has no
    /// certificate yet.
    pub fn first(fingerprint: String) -> Live {
        let loaded = Loaded {
            credentials: Credentials {
                authorities: Vec::new(),
                chain: Vec::new(),
                key: None,
            },
            own: None,
            trust: Trust::Fingerprint(fingerprint),
            server: None,
        };
        Live {
            folder: None,
            now: RwLock::new(Arc::new(loaded)),
        }
    }

    /// What this process's own certificate says; `None` without one.
    pub fn own(&self) -> Option<Certificate> {
        self.loaded().own.clone()
    }

    /// The credentials in use.
    pub fn credentials(&self) -> Credentials {
        self.loaded().credentials.clone()
    }

    /// Uses other credentials from now on, and saves them if the old ones came from a folder.
    pub fn replace(&self, credentials: Credentials) -> Result<(), CredentialsError> {
        let loaded = Loaded::new(credentials)?;
        if let Some(folder) = &self.folder {
            loaded.credentials.save(folder)?;
        }
        self.take(loaded);
        Ok(())
    }

    /// Loads the files again if they have changed; true if they had.
    pub fn reload(&self) -> Result<bool, CredentialsError> {
        let Some(folder) = &self.folder else {
            return Ok(false);
        };
        let credentials = Credentials::load(folder)?;
        if credentials == self.loaded().credentials {
            return Ok(false);
        }
        self.take(Loaded::new(credentials)?);
        Ok(true)
    }

    /// Loads the files again whenever they change, for as long as the process runs. If the new files cannot be used,
    /// the old credentials stay.
    pub async fn follow(self: Arc<Self>) {
        let mut said = String::new();
        loop {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            match self.reload() {
                Ok(false) => {}
                Ok(true) => {
                    said.clear();
                    tracing::info!("new credentials are in use");
                }
                Err(error) => {
                    let error = error.to_string();
                    if error != said {
                        tracing::warn!(
                            error,
                            "changed credentials cannot be used; the old ones stay in use"
                        );
                        said = error;
                    }
                }
            }
        }
    }

    fn take(&self, loaded: Loaded) {
        *self.now.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(loaded);
    }

    pub(crate) fn loaded(&self) -> Arc<Loaded> {
        self.now.read().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Loaded {
    fn new(credentials: Credentials) -> Result<Loaded, CredentialsError> {
        let unusable = |why: String| CredentialsError::Unusable(why);
        let own = credentials
            .own()
            .map_err(|refusal| unusable(refusal.to_string()))?;
        let server = match &credentials.key {
            Some(key) => Some(Arc::new(server(&credentials, key.clone_key()).map_err(unusable)?)),
            None => None,
        };
        Ok(Loaded {
            own,
            trust: Trust::Authorities(credentials.authorities.clone()),
            server,
            credentials,
        })
    }

    /// The settings for one connection to a server. `id`: the other end must be the server with this id; `None`: any
    /// server of the cluster.
    pub fn client(&self, id: Option<u64>) -> Result<ClientConfig, Error> {
        let verifier = ServerVerifier {
            trust: self.trust.clone(),
            cluster: self.own.as_ref().map(|own| own.name.cluster.clone()),
            id,
            provider: crypto_provider(),
        };
        let builder = ClientConfig::builder_with_provider(crypto_provider())
            .with_protocol_versions(&[&TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = match &self.credentials.key {
            Some(key) => builder.with_client_auth_cert(self.credentials.chain.clone(), key.clone_key())?,
            None => builder.with_no_client_auth(),
        };
        config.resumption = Resumption::disabled();
        config.alpn_protocols = vec![GRPC.to_vec()];
        Ok(config)
    }

    /// Verifies the certificate chain that a client presented. The handshake itself does not: see
    /// [`OptionalClientAuth`].
    pub fn verify(&self, chain: &[CertificateDer<'_>]) -> Result<Certificate, Refusal> {
        let found = self.trust.verify(chain, Side::Client, UnixTime::now())?;
        same_cluster(&found, self.own.as_ref().map(|own| own.name.cluster.as_str()))?;
        Ok(found)
    }
}

fn server(
    credentials: &Credentials,
    key: rustls::pki_types::PrivateKeyDer<'static>,
) -> Result<ServerConfig, String> {
    // Also present the authorities' certificates: a process that joins with an invitation knows only the fingerprint of
    // one of them.
    let mut chain = credentials.chain.clone();
    for authority in &credentials.authorities {
        if !chain.contains(authority) {
            chain.push(authority.clone());
        }
    }
    let auth = OptionalClientAuth {
        provider: crypto_provider(),
    };
    let mut config = ServerConfig::builder_with_provider(server_crypto_provider())
        .with_protocol_versions(&[&TLS13])
        .map_err(|error| error.to_string())?
        .with_client_cert_verifier(Arc::new(auth))
        .with_single_cert(chain, key)
        .map_err(|error| error.to_string())?;
    // A resumed session would skip the check of the certificate, which may have expired meanwhile.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config.alpn_protocols = vec![GRPC.to_vec()];
    Ok(config)
}

fn same_cluster(found: &Certificate, expected: Option<&str>) -> Result<(), Refusal> {
    match expected {
        Some(expected) if expected != found.name.cluster => Err(Refusal::OtherCluster {
            found: found.name.cluster.clone(),
            expected: expected.to_owned(),
        }),
        _ => Ok(()),
    }
}

/// What a client expects of the server that it calls.
#[derive(Debug)]
struct ServerVerifier {
    trust: Trust,
    cluster: Option<String>,
    id: Option<u64>,
    provider: Arc<CryptoProvider>,
}

impl ServerVerifier {
    fn verify(&self, chain: &[CertificateDer<'_>], now: UnixTime) -> Result<(), Refusal> {
        let found = self.trust.verify(chain, Side::Server, now)?;
        same_cluster(&found, self.cluster.as_deref())?;
        match (&found.name.who, self.id) {
            (Who::Server(_), None) => Ok(()),
            (Who::Server(found), Some(id)) if *found == id => Ok(()),
            _ => Err(Refusal::OtherHolder {
                found: found.name.to_string(),
                expected: self
                    .id
                    .map_or_else(|| "a server".to_owned(), |id| format!("server {id}")),
            }),
        }
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        // Ignore the host name: a server is identified by the name in its certificate, not by its address.
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let chain: Vec<CertificateDer<'_>> = std::iter::once(own).chain(between).cloned().collect();
        let judged = self.verify(&chain, now);
        judged.map_err(|refusal| Error::Other(OtherError(Arc::new(refusal))))?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(only_tls13())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(
            message,
            own,
            signed,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider
            .signature_verification_algorithms
            .supported_schemes()
    }
}

fn only_tls13() -> Error {
    Error::General("only TLS 1.3 is spoken".to_owned())
}

/// Lets a client finish the handshake without a certificate, or with any certificate whose key it holds.
/// [`Loaded::verify`] verifies the certificate afterwards. This way a refused client gets a readable reason in the
/// answer to its call. An aborted handshake could give it only a TLS alert code.
#[derive(Debug)]
struct OptionalClientAuth {
    provider: Arc<CryptoProvider>,
}

impl ClientCertVerifier for OptionalClientAuth {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(only_tls13())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(
            message,
            own,
            signed,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider
            .signature_verification_algorithms
            .supported_schemes()
    }
}
