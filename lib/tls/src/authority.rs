//! The cluster's certificate authority: [`Authority`] signs certificates for the keys in [`Request`]s.

use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SanType,
};
use rustls::pki_types::{CertificateDer, CertificateSigningRequestDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use thiserror::Error;
use time::OffsetDateTime;

use crate::name::{Name, Who};

/// By how much a machine's clock may be behind that of the signing server. The validity of a certificate begins this
/// long before it is signed.
pub(crate) const CLOCKS_DIFFER: Duration = Duration::from_secs(2 * 3600);
/// The DNS name in the certificates of all servers.
const SERVER_NAME: &str = "rebound";
/// How long the cluster's own authority is valid: ten years.
const AUTHORITY_LASTS: Duration = Duration::from_secs(10 * 365 * 86_400);

/// Why a certificate could not be signed.
#[derive(Debug, Error)]
pub enum SignError {
    /// The request is malformed, or not signed with its own key.
    #[error("the request for a certificate is not valid: {0}")]
    Request(String),
    /// The authority's own files are damaged, or do not belong together.
    #[error("the cluster's authority cannot sign: {0}")]
    Authority(String),
}

fn broken(error: rcgen::Error) -> SignError {
    SignError::Authority(error.to_string())
}

/// A key on the curve P-256. rcgen's default, P-384, makes each handshake many times slower.
fn new_key() -> Result<KeyPair, SignError> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(broken)
}

/// A certificate authority with its private key. Whoever has the key can act as anybody in the cluster, so only servers
/// have it.
pub struct Authority {
    certificate: CertificateDer<'static>,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// Creates an authority for a new cluster.
    pub fn create(cluster: &str) -> Result<Authority, SignError> {
        let key = new_key()?;
        let mut own = valid(SystemTime::now(), AUTHORITY_LASTS);
        own.distinguished_name
            .push(DnType::CommonName, format!("Rebound cluster {cluster}"));
        own.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        own.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate = own.self_signed(&key).map_err(broken)?;
        Ok(Authority {
            certificate: certificate.der().clone(),
            issuer: Issuer::new(own, key),
        })
    }

    /// An authority from its certificate and its key in PKCS #8. Another authority may have signed the certificate.
    pub fn load(
        certificate: CertificateDer<'static>,
        key: &PrivateKeyDer<'_>,
    ) -> Result<Authority, SignError> {
        if !matches!(key, PrivateKeyDer::Pkcs8(_)) {
            let why =
                "its key is not in PKCS #8; convert it with `openssl pkcs8 -topk8 -nocrypt -in issuer.key`";
            return Err(SignError::Authority(why.to_owned()));
        }
        let key = KeyPair::try_from(key.secret_der()).map_err(broken)?;
        let parsed = x509_parser::parse_x509_certificate(&certificate);
        let (_, parsed) = parsed.map_err(|error| SignError::Authority(error.to_string()))?;
        if parsed.public_key().subject_public_key.data.as_ref() != rcgen::PublicKeyData::der_bytes(&key) {
            let why = "its key does not belong to its certificate";
            return Err(SignError::Authority(why.to_owned()));
        }
        if !parsed.is_ca() {
            let why = "its certificate may not sign others";
            return Err(SignError::Authority(why.to_owned()));
        }
        let issuer = Issuer::from_ca_cert_der(&certificate, key).map_err(broken)?;
        Ok(Authority { certificate, issuer })
    }

    /// The authority's own certificate.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// The authority's private key.
    pub fn key(&self) -> PrivateKeyDer<'static> {
        PrivatePkcs8KeyDer::from(self.issuer.key().serialize_der()).into()
    }

    /// Signs a certificate for `name` and the key in `request`. Everything else in the request is ignored. `lasts` is
    /// how long the certificate is valid, counted from `now`. `serial` is the id of the log entry that ordered the
    /// certificate. If no entry did, pass 0: the certificate then gets a serial number that is longer than 64 bits.
    pub fn sign(
        &self,
        request: &[u8],
        name: &Name,
        serial: u64,
        now: SystemTime,
        lasts: Duration,
    ) -> Result<CertificateDer<'static>, SignError> {
        let wrong = |error: rcgen::Error| SignError::Request(error.to_string());
        let request = CertificateSigningRequestDer::from(request);
        let mut request = CertificateSigningRequestParams::from_der(&request).map_err(wrong)?;
        let mut own = valid(now, lasts);
        let uri = name.to_string().try_into().map_err(wrong)?;
        own.subject_alt_names = vec![SanType::URI(uri)];
        if let Who::Server(_) = name.who {
            // Add a DNS name for clients that can verify servers only by host name, such as Prometheus.
            let dns = SERVER_NAME.to_owned().try_into().map_err(wrong)?;
            own.subject_alt_names.push(SanType::DnsName(dns));
        }
        own.serial_number = (serial != 0).then(|| serial.into());
        own.is_ca = IsCa::ExplicitNoCa;
        own.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        own.extended_key_usages = match name.who {
            // Servers also call each other.
            Who::Server(_) => vec![
                ExtendedKeyUsagePurpose::ServerAuth,
                ExtendedKeyUsagePurpose::ClientAuth,
            ],
            Who::Worker(_) | Who::Client { .. } => vec![ExtendedKeyUsagePurpose::ClientAuth],
        };
        own.use_authority_key_identifier_extension = true;
        request.params = own;
        let signed = request.signed_by(&self.issuer).map_err(broken)?;
        Ok(signed.der().clone())
    }
}

fn valid(now: SystemTime, lasts: Duration) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.not_before = OffsetDateTime::from(now - CLOCKS_DIFFER);
    params.not_after = OffsetDateTime::from(now + lasts);
    params.distinguished_name = DistinguishedName::new();
    params
}

/// A new key, and the request for a certificate. The key stays with the process that made it.
pub struct Request {
    key: KeyPair,
    /// The request in DER (PKCS #10), which [`Authority::sign`] takes.
    pub der: Vec<u8>,
}

impl Request {
    /// Makes a new key and a request for it.
    pub fn create() -> Result<Request, SignError> {
        let key = new_key()?;
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        let request = params.serialize_request(&key).map_err(broken)?;
        Ok(Request {
            der: request.der().to_vec(),
            key,
        })
    }

    /// The private key.
    pub fn key(&self) -> PrivateKeyDer<'static> {
        PrivatePkcs8KeyDer::from(self.key.serialize_der()).into()
    }
}
