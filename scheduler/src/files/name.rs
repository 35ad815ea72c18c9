//! The names of files. Start with [`Name`].

use std::fmt;
use std::str::FromStr;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use rebound_core::types::Caller;
use sha2::{Digest as _, Sha256};

use super::FileError;

/// The characters of an environment's name that are escaped in paths. So no name leads out of its folder.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');

/// The sha256 of a file's content. As text, it is 64 lower-case hex digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Digest(pub(super) [u8; 32]);

impl Digest {
    /// The digest of this content.
    pub fn of(content: &[u8]) -> Digest {
        Digest(Sha256::digest(content).into())
    }
}

impl FromStr for Digest {
    type Err = FileError;

    fn from_str(text: &str) -> Result<Digest, FileError> {
        let mut bytes = [0; 32];
        if hex::decode_to_slice(text, &mut bytes).is_err()
            || text.bytes().any(|byte| byte.is_ascii_uppercase())
        {
            return Err(FileError::Invalid(
                "digest: must be a sha256 in 64 lower-case hex digits".to_owned(),
            ));
        }
        Ok(Digest(bytes))
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

/// The name of a file: its environment and its digest.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name {
    pub(super) environment: String,
    pub(super) digest: Digest,
}

impl Name {
    /// Checks the environment's name.
    pub fn new(environment: &str, digest: Digest) -> Result<Name, FileError> {
        let caller = Caller {
            environment: environment.to_owned(),
            ..Caller::default()
        };
        rebound_core::validate::caller(&caller)
            .map_err(|rejected| FileError::Invalid(rejected.to_string()))?;
        Ok(Name {
            environment: caller.environment,
            digest,
        })
    }

    /// The names of these files of one environment.
    pub fn all(environment: &str, digests: &[String]) -> Result<Vec<Name>, FileError> {
        digests
            .iter()
            .map(|digest| Name::new(environment, digest.parse()?))
            .collect()
    }

    /// The file's digest.
    pub fn digest(&self) -> Digest {
        self.digest
    }

    /// The file's path in a server's folder, and its key after the prefix in S3: `ENVIRONMENT/DIGEST`.
    pub(super) fn path(&self) -> String {
        format!(
            "{}/{}",
            utf8_percent_encode(&self.environment, ESCAPED),
            self.digest
        )
    }

    /// The file with this [`path`](Self::path); `None` if the store would not write such a path.
    pub(super) fn at(path: &str) -> Option<Name> {
        let (environment, digest) = path.split_once('/')?;
        let environment = percent_decode_str(environment).decode_utf8().ok()?;
        let name = Name::new(&environment, digest.parse().ok()?).ok()?;
        (name.path() == path).then_some(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_environment_stays_in_a_folder_of_its_own() {
        let digest = Digest::of(b"");
        for (environment, folder) in [
            ("north-1", "north-1"),
            ("..", "%2E%2E"),
            ("a/b", "a%2Fb"),
            ("%", "%25"),
        ] {
            let name = Name::new(environment, digest).unwrap();
            assert_eq!(name.path(), format!("{folder}/{digest}"));
            assert_eq!(Name::at(&name.path()), Some(name));
        }
        assert!(Name::new("", digest).is_err());
    }

    #[test]
    fn other_paths_are_not_files_of_the_store() {
        let digest = Digest::of(b"").to_string();
        let upper = digest.to_uppercase();
        for path in [
            format!("a/b/{digest}"),
            format!("a.b/{digest}"),
            format!("a/{upper}"),
            "a/ab".into(),
            digest,
        ] {
            assert_eq!(Name::at(&path), None, "{path}");
        }
    }
}
