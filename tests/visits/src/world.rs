//! Time, chance and the trace of one run. Start with [`simulate`].

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Once;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use rebound_core::types::{MILLISECOND, SECOND};
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Like all times here, in µs.
pub const MINUTE: u64 = 60 * SECOND;
pub const HOUR: u64 = 60 * MINUTE;
pub const DAY: u64 = 24 * HOUR;
/// Each run begins on 2027-01-15 at 08:00 UTC.
const BEGIN: u64 = 1_800_000_000 * SECOND;

/// What has happened in a run.
#[derive(Debug, Default, PartialEq)]
pub struct Trace {
    /// Of all events, with their times and details.
    pub hash: u64,
    pub counts: BTreeMap<&'static str, u64>,
}

struct World {
    rng: SmallRng,
    began: Instant,
    folder: PathBuf,
    trace: Trace,
}

thread_local! {
    static WORLD: RefCell<Option<World>> = const { RefCell::new(None) };
    static HAS_PANICKED: Cell<bool> = const { Cell::new(false) };
}

fn with<T>(work: impl FnOnce(&mut World) -> T) -> T {
    WORLD.with_borrow_mut(|world| work(world.as_mut().expect("a simulation runs on this thread")))
}

/// Runs a story. With `TRACE` in the environment, it prints each event and the servers' logs.
pub fn simulate<T>(seed: u64, story: impl Future<Output = T>) -> (T, Trace) {
    static SET_UP: Once = Once::new();
    SET_UP.call_once(|| {
        // Tokio swallows the panic of a task, which would end a real server.
        let print = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            HAS_PANICKED.set(true);
            print(panic);
        }));
        if std::env::var_os("TRACE").is_some() {
            tracing_subscriber::fmt().without_time().with_target(false).init();
        }
    });
    HAS_PANICKED.set(false);
    let folder = tempfile::tempdir().unwrap();
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    let outcome = runtime.block_on(Box::pin(async {
        WORLD.set(Some(World {
            rng: SmallRng::seed_from_u64(seed),
            began: Instant::now(),
            folder: folder.path().to_owned(),
            trace: Trace::default(),
        }));
        story.await
    }));
    assert!(!HAS_PANICKED.get(), "a task has panicked");
    (outcome, WORLD.take().unwrap().trace)
}

/// The true time, since 1970.
pub fn now() -> u64 {
    BEGIN + with(|world| world.began.elapsed().as_micros() as u64)
}

pub async fn wait(time: u64) {
    tokio::time::sleep(Duration::from_micros(time)).await;
}

/// Lets hours pass cheaply: the clock leaps, as if all machines stood still, and they run for a moment after each leap.
pub async fn pass(time: u64) {
    let (end, leap) = (now() + time, (time / 8).clamp(30 * MINUTE, 4 * HOUR));
    while now() < end {
        tokio::time::advance(Duration::from_micros(leap.min(end - now()))).await;
        wait(1_200 * MILLISECOND).await;
    }
}

pub fn draw(range: Range<u64>) -> u64 {
    with(|world| world.rng.random_range(range))
}

pub fn chance(percent: u64) -> bool {
    draw(0..100) < percent
}

pub fn pick<T>(all: impl IntoIterator<Item = T>) -> Option<T> {
    let mut all = Vec::from_iter(all);
    (!all.is_empty()).then(|| all.swap_remove(draw(0..all.len() as u64) as usize))
}

/// Adds an event to the trace.
pub fn note(event: &'static str, detail: impl Display) {
    let line = format!("{:.3} {event}: {detail}", (now() - BEGIN) as f64 / 1e6);
    tracing::info!("{line}");
    with(|World { trace, .. }| {
        trace.hash = xxh3_64_with_seed(line.as_bytes(), trace.hash);
        *trace.counts.entry(event).or_default() += 1;
    });
}

/// A new folder, which is deleted after the run.
pub fn new_folder() -> PathBuf {
    with(|world| tempfile::tempdir_in(&world.folder).unwrap().keep())
}
