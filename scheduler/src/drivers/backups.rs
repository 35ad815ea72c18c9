//! Automatic backups as they lie in a place, which is a bucket or a folder. The task `tasks::backups` writes them.
//! Start with [`restore`]. A [`PlaceError`] tells damage from a fault that may pass.
//!
//! A place alone is enough for a restore. Each cluster that writes there has a folder of its own, its [`History`]:
//!
//! | path | content |
//! |---|---|
//! | `key` | the private key, if KMS guards it |
//! | `HISTORY/head.json` | how far the history reaches; see [`Head`] |
//! | `HISTORY/full/INDEX-TIME/PART` | a backup file of [`super::backup`], cut into parts. The last one ends with `-last` |
//! | `HISTORY/log/FIRST-LAST-TIME` | a [`Segment`] of the log |
//! | `HISTORY/files/…`, `HISTORY/~uploads/…` | the file store |
//! | `HISTORY/lists/…` | which files must be there, and which have left the store; see [`FileList`] |
//! | `HISTORY/authority` | the certificate authority |
//! | `HISTORY/identity-NUMBER` | nothing: the cluster knows the place by this name |
//! | `HISTORY/versions/…` | in a write-once place: the head, the lists and the authority |
//!
//! All but the key, the head and the lists are *pieces*: compressed with zstd, and then encrypted with age.

mod cipher;
mod files;
mod folder;
mod history;
mod keys;
mod layout;
mod place;
mod restore;
mod storage;
mod versions;

pub use super::place_error::{PlaceError, if_whole};
pub use cipher::Cipher;
pub use files::FileList;
pub use history::{History, Summary, summaries};
pub use keys::{KEY, Opener, Sealer};
pub use layout::{AUTHORITY, Full, HEAD, Head, Listing, PIECE_BYTES, Segment, Test, TestOutcome};
pub use place::Place;
pub use restore::{Authority, Recovery, Source, Until, restore, verify};
pub use storage::{Storage, blocking};
