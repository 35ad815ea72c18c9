//! `rebound-agent bench`: measures how many photos a second a machine recognises, and the processor time and memory
//! that this takes. Start with [`run`].
//!
//! It works on photos with the agent's own [`Runner`], so with the same processes, but without a cluster. The speed can
//! be written to a [`table`] that the pricer, the servers and the simulator read.

pub mod photos;
mod pictures;
pub mod table;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};
use futures_util::future::try_join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use rebound_agent_protocol::frame::Action;
use rebound_agent_protocol::manifest::Manifest;
use rebound_agent_protocol::usage::{Machine, Total, processor};
use serde::Serialize;

use crate::machine::limits::MAX_SLOTS;
use crate::recognise::child::MAX_THREADS;
use crate::recognise::session;
use crate::runner::{Runner, RunnerConfig};
use photos::Photos;

/// Longest measurement, in seconds.
const MAX_SECONDS: u64 = 86_400;
/// The benchmark prints a warning if other programs used more than this share of the processors.
const OTHERS_MAX: f64 = 0.05;

/// Options of `rebound-agent bench`.
#[derive(Debug, Args)]
pub struct BenchArgs {
    /// Folder that contains one folder for each recogniser
    #[arg(long, env = "REBOUND_RECOGNISERS", value_name = "DIR")]
    pub recognisers: PathBuf,

    /// The recogniser to measure
    #[arg(long, value_name = "NAME", default_value = "shelf-text")]
    pub recogniser: String,

    /// Folder of photos; default: four rendered shelves that come with the program
    #[arg(long, value_name = "DIR")]
    pub photos: Option<PathBuf>,

    /// Folder of the products' pictures, for a recogniser that uses them: SKU.jpg, SKU_2.jpg, or a subfolder SKU
    #[arg(long, value_name = "DIR")]
    pub pictures: Option<PathBuf>,

    /// How many photos to recognise at a time, one row for each number; default: 1, 2, 4 and so on, up to one for each
    /// CPU
    #[arg(long, value_delimiter = ',', value_name = "N,…")]
    pub slots: Vec<usize>,

    /// Threads that a recogniser uses for one photo
    #[arg(long, default_value_t = 1)]
    pub threads_per_slot: usize,

    /// Number of GPUs. With 1 or more, models run on GPUs
    #[arg(long, default_value_t = 0)]
    pub gpus: u32,

    /// How long to measure, in all rows together; starts of recognisers come on top
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    pub seconds: u64,

    /// Write the speed with the most slots to this table. Rows of other types and recognisers stay
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,

    /// EC2's name for this type of machine, such as c7i.xlarge, for --out; `other`: the speed is an estimate for each
    /// type that has no row
    #[arg(long = "type", value_name = "TYPE", default_value = table::OTHER)]
    pub instance_type: String,

    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Format,
}

/// Output format of the measurement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub enum Format {
    /// A table for people.
    #[default]
    Table,
    /// One JSON object.
    Json,
}

/// What was measured on this machine.
#[derive(Debug, Serialize)]
pub struct BenchResult {
    /// The recogniser's name.
    pub recogniser: String,
    /// Digest of the recogniser's manifest, in hex.
    pub digest: String,
    /// EC2's name for this type of machine, or [`table::OTHER`].
    pub instance_type: String,
    /// Model of the processor, as Linux names it.
    pub processor: String,
    /// Number of processors that this program may use.
    pub vcpus: usize,
    /// Number of different photos.
    pub photos: usize,
    /// One measurement for each number of slots, in ascending order.
    pub rows: Vec<Row>,
}

/// Measurements of the machine for one particular number of slots.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Row {
    /// How many photos were recognised at a time.
    pub slots: usize,
    /// Photos recognised in a second, all slots together.
    pub photos_per_second: f64,
    /// Processor time for a photo, in seconds.
    pub cpu_seconds: f64,
    /// Peak memory of all recogniser processes together, in MiB. Shared file-backed pages count once. `None` for
    /// recognisers of kind `command`, because their programs exit before their memory is read.
    pub memory_mib: Option<u64>,
    /// Time from the start of the first recogniser process to the first result, in seconds. All slots start their
    /// processes at the same time.
    pub first_result_seconds: f64,
    /// Number of photos in the measurement.
    pub recognised: u64,
    /// Share of the machine's processors that other programs used, 0 to 1.
    pub others: f64,
}

/// Measures this machine, prints the result, and writes it to the file of `--out`.
///
/// # Errors
///
/// What is wrong with an option, or why a photo was not recognised.
pub async fn run(args: &BenchArgs) -> Result<(), String> {
    let measured = measure(args).await?;
    match args.output {
        Format::Json => println!("{}", serde_json::json!(measured)),
        Format::Table => print!("{}", table::text_table(&measured)),
    }
    if let Some(disturbed) = measured.rows.iter().find(|row| row.others > OTHERS_MAX) {
        eprintln!(
            "Other programs used {:.0} % of the processors meanwhile, so this machine is faster than measured.",
            disturbed.others * 100.0
        );
    }
    let Some(path) = &args.out else {
        return Ok(());
    };
    table::write(path, &measured)?;
    eprintln!("The speed is in {}.", path.display());
    Ok(())
}

async fn measure(args: &BenchArgs) -> Result<BenchResult, String> {
    let vcpus = std::thread::available_parallelism().map_or(1, usize::from);
    let slots = numbers_of_slots(&args.slots, vcpus)?;
    if !(1..=MAX_THREADS).contains(&args.threads_per_slot) {
        return Err(format!("--threads-per-slot: give 1 to {MAX_THREADS}"));
    }
    if !(1..=MAX_SECONDS).contains(&args.seconds) {
        return Err(format!("--seconds: give 1 to {MAX_SECONDS}"));
    }
    table::check_type(&args.instance_type)?;
    let manifest =
        Manifest::load(&args.recognisers.join(&args.recogniser)).map_err(|error| error.to_string())?;
    if args.gpus > 0 && !manifest.has_program() && !session::has_cuda()? {
        let problem = "ONNX Runtime's library was not built for CUDA, so the processor would run the models";
        return Err(format!("--gpus: {problem}"));
    }
    let photos = Photos::open(args.photos.as_deref()).map_err(|problem| format!("--photos: {problem}"))?;
    let mut bench = Bench {
        manifest: &manifest,
        photos: &photos,
        threads: args.threads_per_slot,
        gpus: args.gpus,
        span: Duration::from_secs(args.seconds) / slots.len() as u32,
        next: Cell::new(0),
        action: Action::Recognise,
    };
    let gallery = tempfile::NamedTempFile::new().map_err(|error| format!("no temporary file: {error}"))?;
    if let Some(folder) = &args.pictures {
        if !manifest.uses_pictures() {
            return Err(format!("--pictures: the recogniser {} uses none", manifest.name));
        }
        let runner = bench.start(1).await?;
        let made = pictures::gallery(&runner, &manifest.name, folder, gallery.path()).await;
        bench.action = Action::RecogniseWith(made.map_err(|problem| format!("--pictures: {problem}"))?);
    }
    let mut rows = Vec::new();
    for slots in slots {
        rows.push(bench.row(slots).await?);
    }
    Ok(BenchResult {
        digest: manifest.digest_hex(),
        instance_type: args.instance_type.clone(),
        processor: processor(),
        vcpus,
        photos: photos.len(),
        rows,
        recogniser: manifest.name.clone(),
    })
}

/// The slot counts to measure, in ascending order. If `asked` is empty, they are the powers of two below `vcpus`, and
/// `vcpus` itself.
fn numbers_of_slots(asked: &[usize], vcpus: usize) -> Result<BTreeSet<usize>, String> {
    let max = MAX_SLOTS as usize;
    if asked.iter().any(|slots| !(1..=max).contains(slots)) {
        return Err(format!("--slots: give numbers from 1 to {max}"));
    }
    if !asked.is_empty() {
        return Ok(asked.iter().copied().collect());
    }
    let vcpus = vcpus.min(max);
    let powers = std::iter::successors(Some(1), |slots| Some(slots * 2));
    Ok(powers.take_while(|slots| *slots < vcpus).chain([vcpus]).collect())
}

struct Bench<'a> {
    manifest: &'a Manifest,
    photos: &'a Photos,
    threads: usize,
    gpus: u32,
    /// How long to measure each row.
    span: Duration,
    /// Number of the next photo.
    next: Cell<usize>,
    /// Says with which gallery the photos are read, if any.
    action: Action,
}

impl Bench<'_> {
    /// Measures the machine with this number of slots.
    async fn row(&self, slots: usize) -> Result<Row, String> {
        let started = Instant::now();
        let runner = self.start(slots).await?;
        self.next.set(0);
        let mut first: FuturesUnordered<_> = (0..slots).map(|_| self.photo(&runner)).collect();
        let mut first_result = None;
        while let Some(recognised) = first.next().await {
            recognised?;
            first_result.get_or_insert_with(|| started.elapsed());
        }

        // All processes are loaded and idle now.
        let (machine, before) = (Machine::now(), Total::of(&runner.idle_processes()));
        let (photos_per_second, recognised) = self.run_at_full_load(&runner, slots).await?;
        let after = Total::of(&runner.idle_processes());
        let cpu = after.cpu.saturating_sub(before.cpu);
        let others = Machine::now().others(&machine, cpu);
        runner.end().await;
        Ok(Row {
            slots,
            photos_per_second,
            cpu_seconds: cpu.as_secs_f64() / recognised as f64,
            memory_mib: (!self.manifest.has_program()).then_some(after.memory_mib),
            first_result_seconds: first_result.unwrap_or_default().as_secs_f64(),
            recognised,
            others,
        })
    }

    async fn start(&self, slots: usize) -> Result<Runner, String> {
        let config = RunnerConfig {
            program: PathBuf::from("/proc/self/exe"),
            slots,
            threads: self.threads,
            gpus: self.gpus,
            memory_mib: u32::MAX,
            scratch: std::env::temp_dir(),
            child_memory_mib: None,
            mark: format!("bench-{}", std::process::id()),
        };
        match Runner::probe(config, vec![self.manifest.clone()]).await {
            (_, failed) if !failed.is_empty() => Err(format!("{}: {}", failed[0].0, failed[0].1)),
            (runner, _) => Ok(runner),
        }
    }

    /// Keeps all slots busy for the duration of the measurement. Returns the photos per second, and the total number of
    /// photos.
    ///
    /// A slot's speed is measured up to its first photo that ends after that duration. The slot then works on until all
    /// slots are measured, so that no slot gets faster at the end because others are idle.
    async fn run_at_full_load(&self, runner: &Runner, slots: usize) -> Result<(f64, u64), String> {
        let begun = Instant::now();
        let (over, all) = (Cell::new(0), Cell::new(0));
        let one_slot = || async {
            let (mut photos, mut speed) = (0.0, None);
            while over.get() < slots {
                self.photo(runner).await?;
                all.set(all.get() + 1);
                photos += 1.0;
                let passed = begun.elapsed();
                if speed.is_none() && passed >= self.span {
                    speed = Some(photos / passed.as_secs_f64());
                    over.set(over.get() + 1);
                }
            }
            Ok::<_, String>(speed.unwrap_or_default())
        };
        let speeds = try_join_all((0..slots).map(|_| one_slot())).await?;
        Ok((speeds.iter().sum(), all.get()))
    }

    /// Recognises the next photo.
    async fn photo(&self, runner: &Runner) -> Result<(), String> {
        let number = self.next.replace(self.next.get() + 1);
        let path = self.photos.get(number);
        let recognised = runner.run(&self.manifest.name, self.gpus.min(1), path, self.action.clone());
        recognised
            .await
            .map(drop)
            .map_err(|failure| format!("{}: {}", path.display(), failure.message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn by_default_slots_double_up_to_the_processors() {
        let of = |asked: &[usize], vcpus| numbers_of_slots(asked, vcpus).map(Vec::from_iter);
        assert_eq!(of(&[], 1), Ok(vec![1]));
        assert_eq!(of(&[], 4), Ok(vec![1, 2, 4]));
        assert_eq!(of(&[], 6), Ok(vec![1, 2, 4, 6]));
        assert_eq!(of(&[8, 3, 3], 4), Ok(vec![3, 8]));
        assert!(of(&[0], 4).is_err());
    }
}
