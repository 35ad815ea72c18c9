//! What a process needs for TLS: [`Credentials`], as they lie in a folder.
//!
//! | file | content |
//! |---|---|
//! | `ca.pem` | the authorities that this process trusts, one or more |
//! | `cert.pem` | its own certificate, followed by those that link it to an authority |
//! | `key.pem` | the private key of its certificate |
//! | `issuer.pem`, `issuer.key` | on servers: the authority with which they sign certificates |

use std::path::{Path, PathBuf};
use std::{fs, io};

use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, TrustAnchor, UnixTime};
use rustls::sign::CertifiedKey;
use thiserror::Error;

use crate::authority::Authority;
use crate::certificate::{Certificate, Refusal, Side, fingerprint};
use crate::files;

const AUTHORITIES: &str = "ca.pem";
const CHAIN: &str = "cert.pem";
const KEY: &str = "key.pem";
const ISSUER: &str = "issuer.pem";
const ISSUER_KEY: &str = "issuer.key";

/// Why credentials cannot be used.
#[derive(Debug, Error)]
pub enum CredentialsError {
    /// A file cannot be read or written, or does not contain the expected certificates or key.
    #[error("{}: {why}", path.display())]
    File {
        /// Path of the file.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
    },
    /// The certificate and the key do not fit together, or the certificate is not accepted.
    #[error("the credentials cannot be used: {0}")]
    Unusable(String),
}

fn wrong(path: PathBuf) -> impl FnOnce(String) -> CredentialsError {
    move |why| CredentialsError::File { path, why }
}

/// What a process needs to prove who it is, and to check who others are.
#[derive(Debug)]
pub struct Credentials {
    /// The authorities that this process trusts.
    pub authorities: Vec<CertificateDer<'static>>,
    /// The process's own certificate, followed by those that link it to an authority. Empty if the process has none: it
    /// then proves itself in another way, for example with a token.
    pub chain: Vec<CertificateDer<'static>>,
    /// The private key of the certificate. `None` without a certificate.
    pub key: Option<PrivateKeyDer<'static>>,
}

impl Clone for Credentials {
    fn clone(&self) -> Credentials {
        Credentials {
            authorities: self.authorities.clone(),
            chain: self.chain.clone(),
            key: self.key.as_ref().map(PrivateKeyDer::clone_key),
        }
    }
}

impl PartialEq for Credentials {
    fn eq(&self, other: &Credentials) -> bool {
        let key = |one: &Credentials| one.key.as_ref().map(|key| key.secret_der().to_vec());
        self.authorities == other.authorities && self.chain == other.chain && key(self) == key(other)
    }
}

impl Credentials {
    /// True if the folder has a certificate. The certificate is written after all other files that are needed, so such
    /// a folder is complete.
    pub fn are_in(folder: &Path) -> bool {
        folder.join(CHAIN).exists()
    }

    /// The files in `folder` that hold credentials.
    pub fn files(folder: &Path) -> [PathBuf; 3] {
        [AUTHORITIES, CHAIN, KEY].map(|name| folder.join(name))
    }

    /// Reads the credentials in a folder. If the folder has no certificate, the credentials contain only the trusted
    /// authorities.
    pub fn load(folder: &Path) -> Result<Credentials, CredentialsError> {
        let authorities = folder.join(AUTHORITIES);
        let (chain, key) = match read_pair(folder, [KEY, CHAIN])? {
            Some((key, chain)) => (chain, Some(key)),
            None => (Vec::new(), None),
        };
        Ok(Credentials {
            authorities: files::certificates(&authorities).map_err(wrong(authorities))?,
            chain,
            key,
        })
    }

    /// Writes the credentials into a folder, as files that only their owner can read.
    pub fn save(&self, folder: &Path) -> Result<(), CredentialsError> {
        create(folder)?;
        write(folder, AUTHORITIES, &files::certificates_pem(&self.authorities))?;
        match &self.key {
            Some(key) => write_pair(folder, [KEY, CHAIN], key, &self.chain),
            None => Ok(()),
        }
    }

    /// What the process's own certificate says; `None` without one.
    pub fn own(&self) -> Result<Option<Certificate>, Refusal> {
        self.chain.first().map(Certificate::read).transpose()
    }
}

impl Authority {
    /// Reads the authority with which a server signs. `None` if the folder has none.
    pub fn read(folder: &Path) -> Result<Option<Authority>, CredentialsError> {
        let Some((key, mut certificates)) = read_pair(folder, [ISSUER_KEY, ISSUER])? else {
            return Ok(None);
        };
        let authority = Authority::load(certificates.remove(0), &key);
        authority
            .map(Some)
            .map_err(|error| wrong(folder.join(ISSUER))(error.to_string()))
    }

    /// Writes the authority into a server's folder, as files that only their owner can read.
    pub fn save(&self, folder: &Path) -> Result<(), CredentialsError> {
        create(folder)?;
        let certificate = std::slice::from_ref(self.certificate());
        write_pair(folder, [ISSUER_KEY, ISSUER], &self.key(), certificate)
    }
}

fn create(folder: &Path) -> Result<(), CredentialsError> {
    files::folder(folder).map_err(|error: io::Error| wrong(folder.to_owned())(error.to_string()))
}

/// The name of the temporary file that holds a new key until the key's certificate is written too.
fn waiting(key: &str) -> String {
    format!("{key}.next")
}

/// Replaces a key and its certificates. `names` is the key's file name, then the certificates' file name. If the
/// process crashes midway, [`read_pair`] still finds the old pair or the new one. The key is written first, so a folder
/// that has the certificates also has their key.
fn write_pair(
    folder: &Path,
    names: [&str; 2],
    key: &PrivateKeyDer<'_>,
    certificates: &[CertificateDer<'_>],
) -> Result<(), CredentialsError> {
    let next = waiting(names[0]);
    write(folder, &next, &files::key_pem(key))?;
    write(folder, names[1], &files::certificates_pem(certificates))?;
    let path = folder.join(names[0]);
    fs::rename(folder.join(next), &path).map_err(|error| wrong(path)(error.to_string()))
}

/// Reads a key and its certificates. `names` holds the names of the key's file and of the certificates' file. Returns
/// `None` if neither file exists.
fn read_pair(folder: &Path, names: [&str; 2]) -> Result<Option<Pair>, CredentialsError> {
    let [key, certificates] = names.map(|name| folder.join(name));
    if !certificates.exists() && !key.exists() {
        return Ok(None);
    }
    let all = files::certificates(&certificates).map_err(wrong(certificates))?;
    let next = files::key(&folder.join(waiting(names[0]))).ok();
    let key = match next.filter(|next| fits(next, &all)) {
        Some(next) => next,
        None => files::key(&key).map_err(wrong(key))?,
    };
    Ok(Some((key, all)))
}

/// A private key and its certificates.
type Pair = (PrivateKeyDer<'static>, Vec<CertificateDer<'static>>);

/// True if the first certificate is for this key.
fn fits(key: &PrivateKeyDer<'static>, certificates: &[CertificateDer<'static>]) -> bool {
    let key = any_supported_type(key);
    key.is_ok_and(|key| CertifiedKey::new(certificates.to_vec(), key).keys_match().is_ok())
}

fn write(folder: &Path, name: &str, text: &str) -> Result<(), CredentialsError> {
    let path = folder.join(name);
    files::write(&path, text).map_err(|error| wrong(path)(error.to_string()))
}

/// How a process recognises the authority of its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trust {
    /// The process has the certificates of the trusted authorities.
    Authorities(Vec<CertificateDer<'static>>),
    /// The process knows only the [`fingerprint`] of the authority's certificate, from an invitation. The other end
    /// presents the certificate itself.
    Fingerprint(String),
}

impl Trust {
    /// Verifies the certificate chain that the other end presented.
    pub(crate) fn verify(
        &self,
        chain: &[CertificateDer<'_>],
        side: Side,
        now: UnixTime,
    ) -> Result<Certificate, Refusal> {
        let anchors: Vec<TrustAnchor<'_>> = match self {
            Trust::Authorities(all) => all.iter().filter_map(|one| anchor(one)).collect(),
            Trust::Fingerprint(known) => {
                let presented = chain.iter().skip(1).filter(|one| fingerprint(one) == *known);
                presented.filter_map(|one| anchor(one)).collect()
            }
        };
        Certificate::verify(chain, &anchors, side, now)
    }
}

fn anchor<'a>(certificate: &'a CertificateDer<'_>) -> Option<TrustAnchor<'a>> {
    webpki::anchor_from_trusted_cert(certificate).ok()
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime};

    use super::*;
    use crate::{Name, Request, Who};

    #[test]
    fn a_renewal_that_was_cut_off_leaves_a_key_that_fits() {
        let authority = Authority::create("shelves-1a2b3c4d").unwrap();
        let server = Name {
            cluster: "shelves-1a2b3c4d".into(),
            who: Who::Server(1),
        };
        let issue = || {
            let request = Request::create().unwrap();
            let (now, hour) = (SystemTime::now(), Duration::from_secs(3600));
            Credentials {
                authorities: vec![authority.certificate().clone()],
                chain: vec![authority.sign(&request.der, &server, 7, now, hour).unwrap()],
                key: Some(request.key()),
            }
        };
        let (old, new) = (issue(), issue());
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        old.save(folder).unwrap();
        let new_key = files::key_pem(new.key.as_ref().unwrap());

        write(folder, &waiting(KEY), &new_key).unwrap();
        assert!(Credentials::load(folder).unwrap() == old);
        write(folder, CHAIN, &files::certificates_pem(&new.chain)).unwrap();
        assert!(Credentials::load(folder).unwrap() == new);
        new.save(folder).unwrap();
        assert!(Credentials::load(folder).unwrap() == new);
        assert!(!folder.join(waiting(KEY)).exists());
    }
}
