//! Writes the same data to RocksDB and to the simulated disk, and compares them. The writes are random histories of a
//! cluster, with cut logs, replaced ends of logs, and received snapshots. In between, the directory is reopened, and
//! power is lost. After each loss of power, each store must hold what the first *n* writes produce, for some *n* that
//! covers all synced writes. The expected contents come from repeating these writes on a simulated disk that never lost
//! anything.
//!
//! A loss of power is simulated on a copy of the directory: its live write-ahead log is cut, zeroed or changed
//! somewhere after the last synced byte. Older write-ahead logs and other files stay intact, since RocksDB syncs them
//! before it continues.
//!
//! `REBOUND_STORAGE_CASES` sets the number of seeds to run, `REBOUND_STORAGE_SEED` the first one.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestCaseError, TestRng, TestRunner};
use rebound_core::replica::{Config, Replica};
use rebound_core::state::Founder;
use rebound_core::types::{ClusterId, Now, ReplicaId};
use rebound_scheduler::config::StoreConfig;
use rebound_scheduler::drivers::store::Store;
use rebound_scheduler::drivers::store::identity::Identity;
use rebound_scheduler::drivers::store::pairs::{KEPT_FAMILY, chunks};
use rebound_scheduler::drivers::store::staging::StagedSnapshot;
use rebound_sim::rng::Rng;
use rebound_world::disk::Loss;
use tempfile::TempDir;

#[path = "../../scheduler/core/tests/history/mod.rs"]
mod history;
#[path = "storage/model.rs"]
mod model;
#[path = "storage/reads.rs"]
mod reads;

use history::{Step, step};
use model::{DiskContents, Model, Piece};

/// How many cases a run tries by default, each with a seed of its own. Each takes about a third of a second.
const CASES: u64 = 48;
/// Maximum number of operations in a case.
const OPS: usize = 24;
/// Maximum padding that is added to a log entry, in bytes. It is large enough that RocksDB sometimes flushes its
/// memtable to a file.
const PAD_MAX: usize = 200_000;
/// How long to search for a smaller version of a failing case, in milliseconds.
const SHRINK_MS: u32 = 30_000;
const CLUSTER: &str = "test";

#[derive(Clone, Debug)]
enum Op {
    /// Appends log entries, and applies each before the next one.
    Work(Vec<Step>),
    /// Removes the last `back` entries of the log, but no applied ones, then appends new ones in one write.
    Append {
        back: u64,
        steps: Vec<Step>,
        pad: usize,
    },
    Apply(u64),
    Compact(u64),
    /// Installs a snapshot from a server whose log is ahead by these steps.
    Install(Vec<Step>),
    Reopen,
    PowerLoss(u64),
}

fn op() -> impl Strategy<Value = Op> {
    let steps = |max| prop::collection::vec(step(), 1..max);
    prop_oneof![
        6 => steps(12).prop_map(Op::Work),
        3 => (0u64..5, steps(5), 0..PAD_MAX).prop_map(|(back, steps, pad)| Op::Append { back, steps, pad }),
        2 => (1u64..6).prop_map(Op::Apply),
        2 => (0u64..6).prop_map(Op::Compact),
        1 => steps(8).prop_map(Op::Install),
        1 => Just(Op::Reopen),
        4 => any::<u64>().prop_map(Op::PowerLoss),
    ]
}

fn config() -> StoreConfig {
    StoreConfig {
        cache_mib: 1,
        write_buffer_mib: 1,
    }
}

fn founders() -> Vec<Founder> {
    [1, 2, 3].map(ReplicaId).map(Founder::named).into()
}

fn make(dir: &Path) {
    let identity = Identity {
        cluster: format!("{CLUSTER}-00000000"),
        server: 1,
        incarnation: 7,
        founders: founders(),
    };
    Store::init(dir, &identity, &config()).expect("the directory is new");
}

fn open(dir: &Path, archive: bool) -> Store {
    Store::open(dir, CLUSTER, 1, &config(), archive).expect("a directory of our own opens")
}

/// One server's disk, stored twice: in RocksDB and in the model.
struct Pair<'a> {
    dir: TempDir,
    archive: bool,
    store: Option<Store>,
    model: Model,
    /// The number of RocksDB's live write-ahead log, and the log's length in bytes at the last sync.
    synced: (u64, u64),
    tally: &'a Tally,
}

/// What happened during a run of all cases, to check that they were not trivial.
#[derive(Default)]
struct Tally {
    /// How many losses of power lost some writes.
    lost: Cell<u64>,
    /// How many losses of power kept some writes that were not synced.
    spared: Cell<u64>,
    /// How many losses of power came after RocksDB had started a new write-ahead log since the last sync.
    rotated: Cell<u64>,
    snapshots: Cell<u64>,
}

fn count(counter: &Cell<u64>, when: bool) {
    counter.set(counter.get() + u64::from(when));
}

impl Pair<'_> {
    fn new(archive: bool, tally: &Tally) -> Pair<'_> {
        let dir = scratch();
        make(&dir.path().join("data"));
        let store = open(&dir.path().join("data"), archive);
        let mut pair = Pair {
            dir,
            archive,
            store: Some(store),
            model: Model::new(),
            synced: (0, 0),
            tally,
        };
        pair.recovered();
        pair
    }

    fn store(&mut self) -> &mut Store {
        self.store.as_mut().expect("it is open")
    }

    /// Writes one batch to RocksDB and to the model. `received` is the snapshot that the batch installs, if it installs
    /// one.
    fn write(&mut self, piece: Piece, received: Option<StagedSnapshot>) {
        if piece.is_empty() {
            return;
        }
        let sync = piece.sync;
        self.store().write(&piece.persist(), received);
        self.model.write(piece);
        if sync {
            self.synced = live_log(&self.dir.path().join("data"));
        }
    }

    fn run(&mut self, op: Op) {
        match op {
            Op::Work(steps) => {
                for step in steps {
                    let first = self.model.append(0, &[step], 0);
                    self.write(first, None);
                    self.apply(1);
                }
            }
            Op::Append { back, steps, pad } => {
                let first = self.model.append(back, &steps, pad);
                self.write(first, None);
            }
            Op::Apply(count) => self.apply(count),
            Op::Compact(behind) => {
                if let Some(cut) = self.model.compact(behind) {
                    self.write(cut, None);
                }
            }
            Op::Install(steps) => self.install(&steps),
            Op::Reopen => {
                self.store = None;
                self.store = Some(open(&self.dir.path().join("data"), self.archive));
                let found = self.found();
                assert!(
                    found == self.model.found(self.model.pieces.len()),
                    "a process that ended lost something: {found:?}"
                );
                self.model.go_back(self.model.pieces.len());
                self.synced = live_log(&self.dir.path().join("data"));
                self.recovered();
            }
            Op::PowerLoss(seed) => self.lose_power(&mut Rng::new(seed)),
        }
    }

    fn apply(&mut self, count: u64) {
        let (commit, second) = self.model.apply(count);
        self.write(commit, None);
        self.write(second, None);
    }

    /// Installs a snapshot from another server whose log is ahead by these steps.
    fn install(&mut self, steps: &[Step]) {
        let (piece, whole) = self.model.further(steps);
        let dir = scratch();
        make(&dir.path().join("data"));
        let mut other = open(&dir.path().join("data"), false);
        other.write(&whole.persist(), None);
        let mut snapshot = StagedSnapshot::begin(self.store().disk()).expect("no other is there");
        let sent = chunks(other.disk(), || {}, |chunk| snapshot.add(&chunk, 1 << 30).is_ok());
        assert!(sent.expect("readable") && snapshot.is_whole());
        self.write(piece, Some(snapshot));
        count(&self.tally.snapshots, true);
        self.model.installed();
    }

    /// Everything that RocksDB holds now.
    fn found(&mut self) -> DiskContents {
        let store = self.store();
        let disk = store.recover().expect("it can be gone on from");
        let mut kept = BTreeMap::new();
        let sent = chunks(
            store.disk(),
            || {},
            |chunk| {
                let pairs = chunk.pairs.into_iter().filter(|pair| pair.family == KEPT_FAMILY);
                kept.extend(pairs.map(|pair| (pair.key.to_vec(), pair.value.to_vec())));
                true
            },
        );
        assert!(sent.expect("readable"));
        DiskContents::new(&disk, kept)
    }

    /// Checks that a replica can start from RocksDB's data, and that reads return the same as on the simulated disk.
    fn recovered(&mut self) {
        let disk = self.store().recover().expect("it can be gone on from");
        // Do not check a new state: it has nothing to check yet.
        if disk.state.applied() > 0 {
            disk.state.check();
        }
        let config = Config::new(ReplicaId(1), founders(), ClusterId(CLUSTER.into()));
        let now = Now::default();
        if let Err(error) = Replica::recover(config, disk, now) {
            panic!("a replica cannot begin from it: {error}");
        }
        let disk = self.store().disk().clone();
        reads::compare(
            &disk,
            self.model.live.image(),
            &self.model.state,
            &self.model.jobs(),
        );
    }

    fn lose_power(&mut self, rng: &mut Rng) {
        // Stop RocksDB's background work, so that the copy shows the directory at a single moment.
        self.store().disk().db.cancel_all_background_work(true);
        let data = self.dir.path().join("data");
        let image = scratch();
        copy(&data, &image.path().join("data"));
        self.store = None;
        let (number, length) = live_log(&image.path().join("data"));
        let floor = if self.synced.0 == number { self.synced.1 } else { 0 };
        assert!(floor <= length, "what is synced is in the file");
        let log = image.path().join("data").join(format!("{number:06}.log"));
        let cut = damage(&log, floor, length, rng);
        self.dir = image;
        self.store = Some(open(&self.dir.path().join("data"), self.archive));
        let found = self.found();
        let (durable, all) = (self.model.durable, self.model.pieces.len());
        if cut == Some(length) {
            assert!(
                found == self.model.found(all),
                "nothing was lost, and something is gone"
            );
        }
        if cut == Some(floor) && self.synced.0 == number {
            assert!(
                found == self.model.found(durable),
                "more or less than what was synced"
            );
        }
        let left = (durable..=all).rev().find(|k| found == self.model.found(*k));
        let left = left.unwrap_or_else(|| {
            panic!(
                "no beginning of {all} writes, {durable} of them synced, comes to what was found: {found:?}"
            )
        });
        count(&self.tally.lost, left < all);
        count(&self.tally.spared, left > durable);
        count(&self.tally.rotated, self.synced.0 > 0 && self.synced.0 != number);
        self.lose_power_in_simulation(rng);
        self.model.go_back(left);
        self.synced = live_log(&self.dir.path().join("data"));
        self.recovered();
    }

    /// Lets the simulated disk lose power too. Like RocksDB, it must then hold a prefix of the writes that includes all
    /// synced ones.
    fn lose_power_in_simulation(&mut self, rng: &mut Rng) {
        let loss = *rng
            .pick(&[Loss::Nothing, Loss::Batches, Loss::Bytes])
            .expect("three");
        let (durable, all) = (self.model.durable, self.model.pieces.len());
        self.model.live.crash(loss, rng);
        let contents = DiskContents::of(&self.model.live);
        let least = if loss == Loss::Nothing { all } else { durable };
        assert!(
            (least..=all).any(|k| contents == self.model.found(k)),
            "{loss:?}: no beginning of {all} writes, {durable} of them synced: {contents:?}"
        );
    }
}

/// A new temporary directory, in memory if possible. That is fine here, because a loss of power is only simulated, on a
/// copy.
fn scratch() -> TempDir {
    let found = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
    found.expect("a temporary directory can be made")
}

/// The number of RocksDB's live write-ahead log, and its length in bytes. RocksDB may delete older ones meanwhile.
fn live_log(dir: &Path) -> (u64, u64) {
    let entries = fs::read_dir(dir)
        .expect("a directory")
        .map(|entry| entry.expect("readable"));
    let logs = entries.filter_map(|entry| {
        let name = entry.file_name().into_string().ok()?;
        let number: u64 = name.strip_suffix(".log")?.parse().ok()?;
        Some((number, entry.metadata().ok()?.len()))
    });
    logs.max().expect("there is always one")
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir(to).expect("a new directory");
    for entry in fs::read_dir(from).expect("a directory") {
        let entry = entry.expect("readable");
        fs::copy(entry.path(), to.join(entry.file_name())).expect("a file can be copied");
    }
}

/// Damages a write-ahead log as a loss of power may: only after the offset `floor`, up to which the file was synced.
/// Returns the remaining length; none if bytes may have changed.
fn damage(log: &Path, floor: u64, length: u64, rng: &mut Rng) -> Option<u64> {
    let file = fs::OpenOptions::new()
        .read(true)
        .write(true)
        .open(log)
        .expect("it is there");
    let set_length = |to| file.set_len(to).expect("a file can be cut");
    let at = rng.within(floor, length);
    match rng.within(0, 5) {
        0 => Some(length),
        1 => {
            set_length(floor);
            Some(floor)
        }
        2 => {
            // Simulate that the file's new length reached the disk but its content did not: the end of the file is
            // zeros.
            set_length(at);
            set_length(length);
            None
        }
        3 if at < length => {
            use std::os::unix::fs::FileExt as _;
            let mut byte = [0];
            file.read_exact_at(&mut byte, at).expect("it is that long");
            byte[0] ^= 1 << rng.within(0, 7);
            file.write_all_at(&byte, at).expect("a file can be written");
            None
        }
        _ => {
            set_length(at);
            Some(at)
        }
    }
}

fn number(name: &str, default: u64) -> u64 {
    match std::env::var(name) {
        Ok(text) => text.parse().unwrap_or_else(|_| panic!("{name} must be a number")),
        Err(_) => default,
    }
}

#[test]
fn rocksdb_and_the_simulated_disk_hold_the_same() {
    let (first, cases) = (
        number("REBOUND_STORAGE_SEED", 1),
        number("REBOUND_STORAGE_CASES", CASES),
    );
    let tally = Tally::default();
    for seed in first..first + cases {
        let config = ProptestConfig {
            cases: 1,
            failure_persistence: None,
            max_shrink_time: SHRINK_MS,
            ..ProptestConfig::default()
        };
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&seed.to_be_bytes());
        let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &bytes);
        let ops = prop::collection::vec(op(), OPS / 2..OPS);
        let outcome = TestRunner::new_with_rng(config, rng).run(&(ops, any::<bool>()), |(ops, archive)| {
            let mut pair = Pair::new(archive, &tally);
            ops.into_iter().for_each(|op| pair.run(op));
            pair.run(Op::PowerLoss(seed));
            Result::<(), TestCaseError>::Ok(())
        });
        if let Err(error) = outcome {
            panic!("seed {seed} (REBOUND_STORAGE_SEED={seed} REBOUND_STORAGE_CASES=1): {error}");
        }
    }
    let Tally {
        lost,
        spared,
        rotated,
        snapshots,
    } = &tally;
    let met = [lost, spared, rotated, snapshots].map(Cell::get);
    println!(
        "{cases} cases: power lost something, spared something unsynced, found another log; snapshots: {met:?}"
    );
    assert!(cases < CASES || met.iter().all(|times| *times > 0), "{met:?}");
}
