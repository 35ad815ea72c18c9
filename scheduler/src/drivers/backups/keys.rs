//! The keys of a place. A [`Sealer`] makes pieces, and an [`Opener`] reads them.

use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use tempfile::NamedTempFile;

use super::place::Place;
use super::storage::{OBJECT_BYTES_MAX, blocking};
use crate::config::{BackupsConfig, PlaceConfig};
use crate::drivers::place_error::PlaceError;

/// The path of a place's own private key.
pub const KEY: &str = "key";
/// The level of zstd: its fastest, since the leader has other work.
const LEVEL: i32 = 1;

/// Makes pieces.
pub struct Sealer {
    /// The first is that of the cluster's own key.
    recipients: Vec<String>,
    private: Vec<u8>,
}

impl Sealer {
    /// Finds the key of a place. If the place is to have its own and `may_create` is true, makes a missing one.
    pub async fn of(
        place: &Place,
        settings: &PlaceConfig,
        config: &BackupsConfig,
        may_create: bool,
    ) -> Result<Sealer, PlaceError> {
        let private = match (&settings.kms_key, &config.key) {
            (None, Some(file)) => tokio::fs::read(file)
                .await
                .map_err(|error| format!("{}: {error}", file.display()))?,
            (kms_key, _) => {
                if let Some(kms_key) = kms_key
                    && may_create
                    && !place.has(KEY).await?
                {
                    let new = place.cipher.new_key().await?;
                    place.put_secret_once(KEY, new.into(), kms_key).await?;
                }
                let lost = || format!("{place}{KEY} is missing; put it back, or name a new place");
                place.get(KEY).await?.ok_or_else(lost)?
            }
        };
        let mut recipients = place.cipher.public_keys(&private).await?;
        recipients.extend(config.recipients.iter().cloned());
        Ok(Sealer { recipients, private })
    }

    /// The public keys whose private keys open the pieces.
    pub fn recipients(&self) -> &[String] {
        &self.recipients
    }

    /// What reads these pieces. It keeps a copy of the key in the folder `scratch`, which it makes.
    pub fn opener(&self, scratch: &Path) -> Result<Opener, PlaceError> {
        std::fs::create_dir_all(scratch).map_err(|error| format!("{}: {error}", scratch.display()))?;
        Opener::with(&self.private, scratch)
    }

    /// Compresses and encrypts.
    pub async fn seal(&self, place: &Place, content: Vec<u8>) -> Result<Bytes, PlaceError> {
        let packed = blocking(move || zstd::bulk::compress(&content, LEVEL)).await?;
        Ok(place.cipher.encrypt(&self.recipients, &packed).await?.into())
    }
}

/// Reads pieces.
pub struct Opener {
    key: PathBuf,
    /// A copy of the place's own key, which is deleted with this value.
    _copy: Option<NamedTempFile>,
}

impl Opener {
    /// Takes the private key from the file `key`, or else from the place. age needs that one in a file in `scratch`.
    pub async fn of(place: &Place, key: Option<&Path>, scratch: &Path) -> Result<Opener, PlaceError> {
        if let Some(key) = key {
            std::fs::File::open(key).map_err(|error| format!("{}: {error}", key.display()))?;
            let key = key.to_owned();
            return Ok(Opener { key, _copy: None });
        }
        let none =
            || format!("{place} has no key of its own; name the file with the private key: --key FILE");
        Opener::with(&place.get(KEY).await?.ok_or_else(none)?, scratch)
    }

    fn with(private: &[u8], scratch: &Path) -> Result<Opener, PlaceError> {
        let copy = NamedTempFile::new_in(scratch).and_then(|mut file| file.write_all(private).map(|()| file));
        let copy = copy.map_err(|error| format!("{}: {error}", scratch.display()))?;
        Ok(Opener {
            key: copy.path().to_owned(),
            _copy: Some(copy),
        })
    }

    /// The content of a piece. Fails if a single bit of it has changed.
    pub async fn open(&self, place: &Place, piece: Vec<u8>) -> Result<Vec<u8>, PlaceError> {
        let packed = place.cipher.decrypt(&self.key, &piece).await?;
        drop(piece);
        blocking(move || {
            let mut content = Vec::new();
            let mut unpacked = zstd::Decoder::new(&packed[..])?.take(OBJECT_BYTES_MAX);
            unpacked.read_to_end(&mut content)?;
            Ok::<_, io::Error>(content)
        })
        .await
        .map_err(|error| PlaceError::Damaged(error.to_string()))
    }
}
