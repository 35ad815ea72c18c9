//! Damages synced and unsynced writes, and checks whether the server starts.

use std::assert_matches;

use super::tests::{config, identity, open, raft_entry};
use super::*;

/// Number of synced writes that a test makes to the store, each with one log entry.
const ORDERS: u64 = 40;

/// Creates a data directory, makes [`ORDERS`] synced writes to it, and closes it.
fn written() -> (tempfile::TempDir, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("data");
    Store::init(&path, &identity(), &config()).unwrap();
    let mut store = open(&path, false);
    for index in 1..=ORDERS {
        let entries = vec![(index, raft_entry(index, 1, 500))];
        let sync = true;
        let order = Persist {
            entries,
            sync,
            ..Persist::default()
        };
        store.write(&order, None);
    }
    (dir, path)
}

/// The path of the largest file of RocksDB's WAL.
fn wal(path: &Path) -> PathBuf {
    let files = std::fs::read_dir(path).unwrap().map(|file| file.unwrap().path());
    let logs = files.filter(|file| file.extension().is_some_and(|end| end == "log"));
    logs.max_by_key(|file| file.metadata().unwrap().len()).unwrap()
}

fn change(file: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = std::fs::read(file).unwrap();
    change(&mut bytes);
    std::fs::write(file, bytes).unwrap();
}

fn entries(path: &Path) -> Result<usize, StoreError> {
    let mut store = Store::open(path, "test", 1, &config(), false)?;
    Ok(store.recover()?.entries.len())
}

#[test]
fn a_server_that_forgot_what_it_promised_does_not_start() {
    // Damage one byte at a quarter, at half, at three quarters and at the end of the WAL file.
    for place in [1, 2, 3, 4] {
        let (_dir, path) = written();
        change(&wal(&path), |bytes| {
            let at = (bytes.len() * place / 4).min(bytes.len() - 1);
            bytes[at] ^= 0x10;
        });
        for _ in 0..2 {
            match entries(&path) {
                Err(StoreError::Forgot { last, synced, .. }) => assert!(last < synced, "{last} and {synced}"),
                other => panic!("damage at {place}/4: {other:?}"),
            }
        }
    }
}

/// Positions in a WAL file of the bytes that state the types of its records, one byte for each record. All records must
/// be complete and in the file's first block.
fn types(bytes: &[u8]) -> Vec<usize> {
    let mut at = 0;
    std::iter::from_fn(|| {
        let header = bytes.get(at..at + 7)?;
        at += 7 + usize::from(u16::from_le_bytes([header[4], header[5]]));
        Some(at)
    })
    .scan(0, |begin, next| Some(std::mem::replace(begin, next) + 6))
    .collect()
}

#[test]
fn a_type_that_rocksdb_never_gets_over_is_told_by_its_checksum() {
    for (wrong, good) in [(5, true), (6, false), (131, false)] {
        let (_dir, path) = written();
        change(&wal(&path), |bytes| {
            let places = types(bytes);
            let place = places[places.len() / 2];
            assert_eq!(bytes[place], 1);
            bytes[place] = wrong;
            // The record's type byte is now wrong. Unless the record should stay readable (`good`), damage its content
            // too.
            bytes[place + 9] ^= u8::from(!good);
        });
        match entries(&path) {
            Ok(found) => assert!(good && found as u64 == ORDERS),
            Err(error) => assert!(!good && matches!(error, StoreError::Forgot { .. }), "{error}"),
        }
    }
}

#[test]
fn a_log_that_is_cut_short_is_no_better() {
    let (_dir, path) = written();
    change(&wal(&path), |bytes| bytes.truncate(bytes.len() / 2));
    assert_matches!(entries(&path), Err(StoreError::Forgot { .. }));
}

#[test]
fn a_write_that_was_cut_off_does_not_keep_a_server_from_starting() {
    // After the last record, the WAL contains the beginning of another one, or old contents of the disk. Some of these
    // look like record types on which RocksDB alone would hang.
    for rest in [
        &[0; 300][..],
        &[1; 5],
        &[1; 300],
        &[0xff; 300],
        &[5; 300],
        &[7; 300],
        &[131; 300],
    ] {
        let (_dir, path) = written();
        change(&wal(&path), |bytes| bytes.extend(rest));
        assert_eq!(entries(&path).unwrap() as u64, ORDERS, "{rest:?}");
    }
}

#[test]
fn a_loss_of_power_may_take_the_note_back_or_leave_none() {
    let (_dir, path) = written();
    let note = path.join(sync_mark::FILE);
    let late = std::fs::read(&note).unwrap();
    assert_eq!(entries(&path).unwrap() as u64, ORDERS);
    for left in [&late[..], &[0; 16], &late[..5], &[]] {
        std::fs::write(&note, left).unwrap();
        assert_eq!(entries(&path).unwrap() as u64, ORDERS);
    }
}
