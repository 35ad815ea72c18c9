//! Reads and verifies certificates. See [`Certificate::verify`].

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use sha2::{Digest as _, Sha256};
use thiserror::Error;
use time::OffsetDateTime;
use webpki::{EndEntityCert, KeyUsage};

use crate::authority::CLOCKS_DIFFER;
use crate::name::Name;

/// What a certificate says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// Who the certificate belongs to.
    pub name: Name,
    /// The certificate's serial number, which is the id of the log entry that recorded its issue. 0 if the certificate
    /// was issued without a log entry; its real serial number is then longer than 64 bits.
    pub serial: u64,
    /// When the certificate's validity begins.
    pub from: SystemTime,
    /// When the certificate expires.
    pub until: SystemTime,
}

/// What a server says to the holder of a certificate when it has given a later one to the same name.
pub const REPLACED: &str = "the certificate was replaced by a newer one";

/// Why a certificate is not accepted.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Refusal {
    /// No certificate was presented.
    #[error("no certificate was presented")]
    Missing,
    /// The certificate cannot be read.
    #[error("the certificate cannot be read")]
    Malformed,
    /// The certificate has expired.
    #[error("the certificate expired on {}", date(*.0))]
    Expired(SystemTime),
    /// The certificate is not valid yet. Usually the reason is a wrong clock.
    #[error("the certificate is valid only from {}; this machine's clock says {}", date(*.from), date(*.now))]
    Early {
        /// When the certificate's validity begins.
        from: SystemTime,
        /// What the clock of the verifying machine says.
        now: SystemTime,
    },
    /// None of the trusted authorities signed the certificate.
    #[error("the certificate was signed by an authority that is not trusted here")]
    OtherAuthority,
    /// The certificate does not name exactly one server, worker or client.
    #[error("the certificate names no server, worker or client of a cluster")]
    Nameless,
    /// The certificate belongs to another cluster.
    #[error("the certificate belongs to cluster {found}, not to {expected}")]
    OtherCluster {
        /// The cluster in the certificate.
        found: String,
        /// The cluster that was expected.
        expected: String,
    },
    /// The certificate is valid, but its holder is not the expected one.
    #[error("the certificate belongs to {found}, not to {expected}")]
    OtherHolder {
        /// The name in the certificate.
        found: String,
        /// Who was expected.
        expected: String,
    },
    /// The certificate breaks a rule of X.509 that no other variant covers.
    #[error("the certificate is not valid: {0}")]
    Invalid(String),
}

/// Whether a certificate is presented by the server or by the client of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Server,
    Client,
}

impl Certificate {
    /// Verifies the first certificate of `chain`. The others may link it to one of the trusted `anchors`.
    pub(crate) fn verify(
        chain: &[CertificateDer<'_>],
        anchors: &[TrustAnchor<'_>],
        side: Side,
        now: UnixTime,
    ) -> Result<Certificate, Refusal> {
        let [own, between @ ..] = chain else {
            return Err(Refusal::Missing);
        };
        let parsed = EndEntityCert::try_from(own).map_err(|_| Refusal::Malformed)?;
        let usage = match side {
            Side::Server => KeyUsage::server_auth(),
            Side::Client => KeyUsage::client_auth(),
        };
        let algorithms = webpki::ALL_VERIFICATION_ALGS;
        parsed
            .verify_for_usage(algorithms, anchors, between, now, usage, None, None)
            .map_err(|error| refusal(&error))?;
        Certificate::read(own)
    }

    /// How long the certificate is valid from the time at which it was signed. It should be renewed after half of this
    /// time.
    pub fn lasts(&self) -> Duration {
        let whole = self.until.duration_since(self.from).unwrap_or_default();
        match whole.checked_sub(CLOCKS_DIFFER) {
            Some(lasts) if !lasts.is_zero() => lasts,
            // The cluster backdates its certificates by `CLOCKS_DIFFER`. A certificate whose whole validity is no
            // longer than that was not backdated, so subtract nothing.
            _ => whole,
        }
    }

    /// Parses a certificate without verifying it. Use it only for this process's own certificate or an already verified
    /// one.
    pub(crate) fn read(own: &CertificateDer<'_>) -> Result<Certificate, Refusal> {
        let parsed = EndEntityCert::try_from(own).map_err(|_| Refusal::Malformed)?;
        let mut names = parsed.valid_uri_names();
        // Refuse a certificate with two names: one of them could belong to somebody else.
        let (Some(name), None) = (names.next(), names.next()) else {
            return Err(Refusal::Nameless);
        };
        let name = name.parse().map_err(|_| Refusal::Nameless)?;
        let (_, more) = x509_parser::parse_x509_certificate(own).map_err(|_| Refusal::Malformed)?;
        let seconds = |time: i64| UNIX_EPOCH + Duration::from_secs(u64::try_from(time).unwrap_or(0));
        let validity = more.validity();
        Ok(Certificate {
            name,
            serial: number(parsed.serial()),
            from: seconds(validity.not_before.timestamp()),
            until: seconds(validity.not_after.timestamp()),
        })
    }
}

/// Converts a certificate's serial number to `u64`. Returns 0 if it is longer than 64 bits.
fn number(bytes: &[u8]) -> u64 {
    let digits = bytes.iter().skip_while(|byte| **byte == 0);
    if digits.clone().count() <= 8 {
        digits.fold(0, |number, byte| number << 8 | u64::from(*byte))
    } else {
        0
    }
}

fn refusal(error: &webpki::Error) -> Refusal {
    let system = |time: &UnixTime| UNIX_EPOCH + Duration::from_secs(time.as_secs());
    match error {
        webpki::Error::CertExpired { not_after, .. } => Refusal::Expired(system(not_after)),
        webpki::Error::CertNotValidYet { not_before, time } => Refusal::Early {
            from: system(not_before),
            now: system(time),
        },
        webpki::Error::UnknownIssuer | webpki::Error::InvalidSignatureForPublicKey => Refusal::OtherAuthority,
        webpki::Error::BadDer => Refusal::Malformed,
        other => Refusal::Invalid(other.to_string()),
    }
}

/// A time in UTC to the minute, such as `2026-12-22 13:05 UTC`.
fn date(time: SystemTime) -> String {
    let time = OffsetDateTime::from(time);
    let (day, hour, minute) = (time.date(), time.hour(), time.minute());
    format!("{day} {hour:02}:{minute:02} UTC")
}

/// When a certificate in DER expires, also an authority's, in seconds since 1970; `None` if it cannot be read.
pub fn expiry(certificate: &[u8]) -> Option<u64> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    u64::try_from(parsed.validity().not_after.timestamp()).ok()
}

/// The sha256 of a certificate in hex. People can compare it. Invitations contain the fingerprint of the cluster's
/// authority.
pub fn fingerprint(certificate: &CertificateDer<'_>) -> String {
    hex::encode(Sha256::digest(certificate))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn serial_numbers_above_64_bits_are_none() {
        assert_eq!(number(&[]), 0);
        assert_eq!(number(&[0, 0, 1, 2]), 258);
        assert_eq!(number(&[0xff; 8]), u64::MAX);
        assert_eq!(
            number(&[0, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff]),
            u64::MAX
        );
        assert_eq!(number(&[1; 9]), 0);
    }

    #[test]
    fn dates_are_readable() {
        let time = UNIX_EPOCH + Duration::from_secs(1_766_412_359);
        assert_eq!(date(time), "2025-12-22 14:05 UTC");
    }
}
