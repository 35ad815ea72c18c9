//! Interrupts the arrival of a snapshot at every step: after a restart, the data is either all old or all new.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rebound_core::command::{Command, Deadline, ENTRY_VERSION, Entry, Open, Spec};
use rebound_core::records::table::Digest;
use rebound_core::replica::snapshot::SnapshotMeta;
use rebound_core::state::Founder;
use rebound_core::types::{Caller, PersistId, ReplicaId, Time, TraceId};
use rebound_proto::v1::SnapshotChunk;

use super::pairs::{Chunker, chunks};
use super::staging::StagedSnapshot;
use super::*;

/// Number of photos in each job.
const PHOTOS: usize = 400;
/// A size limit in bytes that no snapshot here reaches.
const MOST: u64 = 1 << 30;

pub(super) fn config() -> StoreConfig {
    StoreConfig {
        cache_mib: 1,
        write_buffer_mib: 1,
    }
}

pub(super) fn identity() -> Identity {
    Identity {
        cluster: "test-00000000".to_owned(),
        server: 1,
        incarnation: 7,
        founders: vec![Founder::named(ReplicaId(1))],
    }
}

pub(super) fn open(dir: &Path) -> Store {
    Store::open(dir, "test", 1, &config(), false).unwrap()
}

/// Creates a data directory whose state has this number of jobs, by applying real entries.
fn with_jobs(dir: &Path, jobs: u64) -> (Store, SnapshotMeta) {
    Store::init(dir, &identity(), &config()).unwrap();
    let mut store = open(dir);
    let mut state = State::new();
    for index in 1..=jobs {
        let photo = |at| format!("file:///{index}/{at}/{:0>900}.jpg", at * 7_919);
        let command = Command::Open(Box::new(Open {
            key: format!("key {index}").into_bytes(),
            name: String::new(),
            labels: Vec::new(),
            priority: 0,
            deadline: Deadline::None,
            spec: Spec {
                recogniser: "noop".to_owned(),
                ..Spec::default()
            },
            photos: (0..PHOTOS).map(photo).collect(),
            close: true,
            ..Open::default()
        }));
        let entry = Entry {
            version: ENTRY_VERSION,
            at: Time(index),
            by: Caller {
                environment: "default".to_owned(),
                actor: "test".to_owned(),
                from: String::new(),
            },
            trace: TraceId::default(),
            command,
        };
        let applied = state.apply(index, 1, Some(&entry));
        applied.reply.unwrap();
        let order = Persist {
            state: state.take_changes(),
            kept: applied.kept,
            compacted: Some((index, 1)),
            ..Persist::default()
        };
        store.write(&order, None);
    }
    (store, SnapshotMeta::of(&state))
}

pub(super) fn sent(store: &Store) -> Vec<SnapshotChunk> {
    let mut sent = Vec::new();
    let all = chunks(
        store.disk(),
        || {},
        |chunk| {
            sent.push(chunk);
            true
        },
    );
    assert!(all.unwrap());
    sent
}

pub(super) fn received(store: &Store, chunks: &[SnapshotChunk]) -> StagedSnapshot {
    let mut snapshot = StagedSnapshot::begin(store.disk()).expect("nothing else is there");
    for chunk in chunks {
        snapshot.add(chunk, MOST).unwrap();
    }
    snapshot
}

pub(super) fn install(meta: &SnapshotMeta) -> Persist {
    Persist {
        id: PersistId(1),
        install: Some((meta.index, meta.term)),
        ..Persist::default()
    }
}

/// Copies the directory as a process would leave it if it ended now. RocksDB creates and deletes files in the
/// background, so a copy that overlapped with that is discarded and repeated.
fn image(of: &Path, to: PathBuf) -> PathBuf {
    let deadline = Instant::now() + Duration::from_secs(60);
    while Instant::now() < deadline {
        let before = lengths(of);
        fs::create_dir(&to).unwrap();
        let copied = before
            .keys()
            .all(|name| fs::copy(of.join(name), to.join(name)).is_ok());
        if copied && lengths(of) == before {
            return to;
        }
        fs::remove_dir_all(&to).unwrap();
    }
    panic!("{} never stood still", of.display());
}

/// All files of a directory except the lock, with their lengths; `None` for a file that disappeared meanwhile.
fn lengths(of: &Path) -> BTreeMap<OsString, Option<u64>> {
    let files = fs::read_dir(of).unwrap().map(|entry| {
        let entry = entry.unwrap();
        (entry.file_name(), entry.metadata().ok().map(|about| about.len()))
    });
    files.filter(|(name, _)| name != "LOCK").collect()
}

/// Checks that the directory holds exactly one of the given states, complete with kept records and the log's start, and
/// nothing else. Returns the index of that state's last entry.
fn holds(dir: &Path, either: &[&SnapshotMeta]) -> Index {
    let mut store = open(dir);
    let found = store.recover().unwrap();
    let meta = SnapshotMeta::of(&found.state);
    assert!(
        either.contains(&&meta),
        "neither the old nor the new state: {meta:?}"
    );
    assert_eq!(found.compacted, (meta.index, meta.term));
    let mut kept = Digest::default();
    let db = &store.disk().db;
    for item in db.iterator_cf(store.disk().kept(), IteratorMode::Start) {
        let (key, value) = item.unwrap();
        kept.add(rebound_core::records::table::record_hash(&key, &value));
    }
    assert_eq!(meta.differs(&found.state, kept), None);
    for left in handles(db, store.disk().live().other()) {
        assert!(db.iterator_cf(left, IteratorMode::Start).next().is_none());
    }
    meta.index
}

#[test]
fn whenever_the_process_ends_the_disk_holds_the_old_state_or_the_new_one() {
    let dir = tempfile::tempdir().unwrap();
    let (own, images) = (dir.path().join("own"), dir.path().join("images"));
    fs::create_dir(&images).unwrap();
    let (mut store, old) = with_jobs(&own, 3);
    let (sender, new) = with_jobs(&dir.path().join("sender"), 9);
    let chunks = sent(&sender);
    assert!(chunks.len() > 2, "{} chunks", chunks.len());

    let mut steps = Vec::new();
    let mut step = |name: String| steps.push(image(&own, images.join(name)));
    step("before".to_owned());
    let mut snapshot = StagedSnapshot::begin(store.disk()).unwrap();
    for (at, chunk) in chunks.iter().enumerate() {
        snapshot.add(chunk, MOST).unwrap();
        step(format!("chunk-{at}"));
    }
    let state = snapshot.load(&new).unwrap();
    assert_eq!(SnapshotMeta::of(&state), new);
    step("checked".to_owned());
    for dir in &steps {
        assert_eq!(holds(dir, &[&old]), old.index, "{}", dir.display());
    }
    store.write(&install(&new), Some(snapshot));
    let after = image(&own, images.join("installed"));
    assert_eq!(holds(&after, &[&new]), new.index);
    drop(store);
    assert_eq!(holds(&own, &[&new]), new.index);
}

#[test]
fn whatever_of_the_log_of_writes_is_lost_the_disk_holds_one_of_both() {
    let dir = tempfile::tempdir().unwrap();
    let own = dir.path().join("own");
    let (mut store, old) = with_jobs(&own, 2);
    store.disk().db.flush().unwrap();
    store.flush().unwrap();
    let (sender, new) = with_jobs(&dir.path().join("sender"), 4);
    let chunks = sent(&sender);
    let aside = received(&store, &chunks);
    store.write(&install(&new), Some(aside));
    let whole = image(&own, dir.path().join("whole"));
    drop(store);
    let logs = |dir: &Path| -> Vec<PathBuf> {
        let files = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
        let mut logs: Vec<PathBuf> = files
            .filter(|path| path.extension().is_some_and(|end| end == "log"))
            .collect();
        logs.sort();
        logs
    };
    let last = logs(&whole).pop().expect("there is a log of writes");
    let length = fs::metadata(&last).unwrap().len();
    let mut found = Vec::new();
    for part in 0..=12 {
        let cut = image(&whole, dir.path().join(format!("cut-{part}")));
        let file = fs::File::options()
            .write(true)
            .open(cut.join(last.file_name().unwrap()))
            .unwrap();
        file.set_len(length * part / 12).unwrap();
        // Truncating the WAL can lose synced writes, which a power failure never does. The store would detect that from
        // the file with the number of the last synced write, so delete this file too.
        fs::remove_file(cut.join(crate::drivers::store::sync_mark::FILE)).unwrap();
        found.push(holds(&cut, &[&old, &new]));
    }
    assert!(found.is_sorted(), "{found:?}");
    assert_eq!(found.last(), Some(&new.index));
}

#[test]
fn what_is_not_as_described_is_not_taken_and_leaves_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let own = dir.path().join("own");
    let (store, old) = with_jobs(&own, 1);
    let (sender, new) = with_jobs(&dir.path().join("sender"), 4);
    let chunks = sent(&sender);
    let refused =
        |chunks: &[SnapshotChunk], meta: &SnapshotMeta| received(&store, chunks).load(meta).err().unwrap();
    let meta = SnapshotMeta {
        digest: new.digest ^ 1,
        ..new.clone()
    };
    assert!(refused(&chunks, &meta).contains("the live records add up to"));
    // Change one kept record and recompute the chunks' checksums. Only the digest in the snapshot's description can
    // reveal the change.
    let (mut forged, mut first) = (Vec::new(), true);
    let mut chunker = Chunker::default();
    for pair in chunks.iter().flat_map(|chunk| &chunk.pairs) {
        let mut pair = pair.clone();
        if pair.family == 1 && std::mem::take(&mut first) {
            pair.value = Bytes::from_static(b"other");
        }
        forged.extend(chunker.put(pair));
    }
    forged.push(chunker.end());
    assert!(refused(&forged, &new).contains("the kept records add up to"));
    let mut snapshot = StagedSnapshot::begin(store.disk()).unwrap();
    assert!(StagedSnapshot::begin(store.disk()).is_none(), "one at a time");
    assert!(
        snapshot
            .add(&chunks[0], 10)
            .unwrap_err()
            .contains("limits.snapshot_bytes")
    );
    drop(snapshot);
    assert!(received(&store, &chunks).load(&new).is_ok());
    drop(store);
    assert_eq!(holds(&own, &[&old]), old.index);
}

#[test]
fn a_view_that_was_pinned_before_is_whole_after_its_generation_went() {
    let dir = tempfile::tempdir().unwrap();
    let (mut store, _) = with_jobs(&dir.path().join("own"), 5);
    let before = sent(&store);
    let (sender, new) = with_jobs(&dir.path().join("sender"), 6);
    let aside = received(&store, &sent(&sender));
    store.disk().db.flush().unwrap();
    let disk = store.disk().clone();
    let mut order = Some((install(&new), aside));
    let mut view = Vec::new();
    let all = chunks(
        &disk,
        || {},
        |chunk| {
            if let Some((order, aside)) = order.take() {
                store.write(&order, Some(aside));
            }
            view.push(chunk);
            true
        },
    );
    assert!(all.unwrap());
    assert_eq!(view, before);
    assert_eq!(sent(&store), sent(&sender));
}
