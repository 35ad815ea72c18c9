//! Saves the agent's session in the data directory, so that it can be resumed after a crash. See [`SavedSession`].

use std::io;
use std::path::Path;

use rebound_tls::write_private;
use tracing::warn;

use crate::data_dir::{self, SESSION_FILE, SPOOL_FILE};
use crate::machine::SavedSession;

/// Reads the session of the previous process. `None` if the file is missing or cannot be used.
pub(super) fn read(dir: &Path) -> Option<SavedSession> {
    data_dir::read(&dir.join(SESSION_FILE), |text| {
        serde_json::from_str(text).map_err(|_| "it holds no session")
    })
}

/// Deletes session and spool if a worker of another name has left them, as in a machine's image. Only that worker may
/// report those results. If it is gone, the cluster runs their photos again.
pub(super) fn drop_foreign(dir: &Path, name: &str) -> io::Result<()> {
    if read(dir).is_none_or(|kept| kept.is_of(name)) {
        return Ok(());
    }
    warn!("a worker of another name has used this data directory: its session and its spool are dropped");
    let mut files = [SPOOL_FILE, SESSION_FILE]
        .into_iter()
        .map(|file| dir.join(file))
        .filter(|file| file.exists());
    files.try_for_each(std::fs::remove_file)
}

/// Saves the session to disk. A write error is only logged, because it matters only if the agent then crashes: the next
/// process cannot resume the session, so the cluster refuses the spooled results and runs their photos again.
pub(super) fn write(dir: &Path, kept: &SavedSession) {
    let written = serde_json::to_string(kept)
        .map_err(io::Error::from)
        .and_then(|text| write_private(&dir.join(SESSION_FILE), &text));
    if let Err(error) = written {
        warn!(%error, "the session cannot be written: results that wait are lost if the agent crashes");
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_session_is_read_as_it_was_written() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(read(dir.path()), None);
        let kept = SavedSession {
            cluster: "blue".into(),
            worker: 3,
            boot_nonce: u64::MAX,
            offer: "two slots".into(),
            ends: false,
        };
        write(dir.path(), &kept);
        assert_eq!(read(dir.path()), Some(kept));
        let mode = std::fs::metadata(dir.path().join(SESSION_FILE))
            .unwrap()
            .permissions()
            .mode();
        assert_eq!(mode & 0o777, 0o600);
        std::fs::write(dir.path().join(SESSION_FILE), "{").unwrap();
        assert_eq!(read(dir.path()), None);
    }
}
