//! Submits the photos of `rebound dev --burst`, and measures from a client's view what was acknowledged, and when each
//! job and photo was done.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rebound_client::Client;
use rebound_client::file_uri;
use rebound_client::{Submission, random_key, random_trace_id, submit};
use rebound_console::context::Context;
use rebound_console::exit::Failure;
use rebound_console::output::clean;
use rebound_proto::v1::{Job, JobSpec, JobState, TaskResult};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{BurstOutcome, DevArgs, FOR_REPORTS, PHOTO_TIMEOUT_US, PHOTOS_PER_JOB, kills, probe};
use crate::local::{LocalCluster, call_failed};

/// How many jobs are submitted at the same time.
const SUBMITS_AT_ONCE: usize = 16;
/// Timeout of one long-poll request that watches a job.
const WATCH: Duration = Duration::from_secs(5);

/// One job that `rebound dev --burst` submitted.
pub struct SubmittedJob {
    /// The job's id, as the cluster acknowledged it.
    pub id: u64,
    /// The URIs of the job's photos.
    pub photos: Vec<String>,
    /// When the client first submitted the job.
    pub asked: Instant,
    /// When the client saw that the whole job was done.
    pub done: Instant,
    /// For each photo, the time from submitting the job to seeing the photo done, in milliseconds.
    pub photo_ms: Vec<f64>,
    /// How many of the job's photos succeeded.
    pub succeeded: u64,
    /// How many of the job's photos failed for good.
    pub failed: u64,
}

/// All jobs that `rebound dev --burst` submitted, as the client saw them.
pub struct Burst {
    /// The submitted jobs, sorted by id.
    pub jobs: Vec<SubmittedJob>,
    /// Time from the first submit until the client saw the last job done.
    pub wall: Duration,
}

/// An acknowledged job, and the results that a client read.
pub struct Acknowledged {
    /// The job's id.
    pub job: u64,
    /// The URIs of the job's photos.
    pub photos: Vec<String>,
    /// The job's results, as a client read them.
    pub results: Vec<TaskResult>,
}

impl Acknowledged {
    /// Reads all results of a job from the cluster, as clients do.
    pub async fn read(client: &Client, job: u64, photos: &[String]) -> Result<Self, Failure> {
        let mut results = Vec::new();
        let mut pages = client.all_results(job, 0);
        while let Some(page) = pages.next().await.map_err(call_failed("results"))? {
            results.extend(page);
        }
        Ok(Self {
            job,
            photos: photos.to_vec(),
            results,
        })
    }
}

impl Burst {
    /// Reads the results of all jobs from the cluster, for the audit.
    pub async fn acknowledged(&self, client: &Client) -> Result<Vec<Acknowledged>, Failure> {
        let mut all = Vec::new();
        for job in &self.jobs {
            all.push(Acknowledged::read(client, job.id, &job.photos).await?);
        }
        Ok(all)
    }
}

/// Submits all photos of `--burst`, kills servers and workers as the `--kill-*` options ask, and waits until all jobs
/// have ended.
pub async fn run(
    ctx: &mut Context,
    cluster: &mut LocalCluster,
    args: &DevArgs,
    photos: &[std::path::PathBuf],
) -> Result<BurstOutcome, Failure> {
    let client = cluster.client();
    let uris: Vec<String> = photos.iter().map(|path| file_uri(path)).collect();
    let wanted = (0..args.burst as usize)
        .map(|at| uris[at % uris.len()].clone())
        .collect::<Vec<_>>();
    let (stop, stopped) = watch::channel(false);
    let (progress, recorded) = watch::channel(0);
    // The probe measures how long a failover takes. If no leader is to be killed, do not start it.
    let probe = args.kill_leader.map(|percent| {
        let from = args.burst * u64::from(percent) * 3 / 400;
        tokio::spawn(probe::run(client.clone(), recorded.clone(), from, stopped))
    });
    let (notes, mut lines) = mpsc::unbounded_channel();
    let jobs = tokio::spawn(all_jobs(client, args.recogniser.clone(), wanted, progress));
    let telling = tokio::spawn(print_progress(recorded.clone(), args.burst, notes.clone()));
    let killed_notes = notes.clone();
    drop(notes);
    let said = move |killed: &kills::Killed| drop(killed_notes.send(describe_kill(killed)));
    let kills = kills::run(cluster, args, recorded.clone(), &stop, &said);
    tokio::pin!(kills);
    let mut done = None;
    let kills = loop {
        tokio::select! {
            Some(line) = lines.recv() => ctx.out.note(&line),
            kills = &mut kills => break kills,
        }
    };
    // If the burst has ended, its own error comes first: it is why the kills failed.
    let kills = match kills {
        Err(failure) if recorded.has_changed().is_ok() => return Err(failure),
        kills => kills,
    };
    let mut jobs = jobs;
    while done.is_none() {
        tokio::select! {
            Some(line) = lines.recv() => ctx.out.note(&line),
            ended = &mut jobs => done = Some(ended),
        }
    }
    telling.abort();
    let burst = done
        .expect("just set")
        .map_err(|error| Failure::failed(format!("the client ended early: {error}")))??;
    let kills = kills?;
    stop.send_replace(true);
    let probe = match probe {
        Some(probe) => probe
            .await
            .map_err(|error| Failure::failed(format!("the probe ended early: {error}")))?,
        None => probe::Answers::default(),
    };
    Ok(BurstOutcome { burst, probe, kills })
}

fn describe_kill(killed: &kills::Killed) -> String {
    format!(
        "SIGKILL for {}, a {:?}: {} results recorded; {} photos in recognisers, {} results in spools, {} entries proposed",
        killed.name,
        killed.who,
        killed.results_recorded,
        killed.photos_in_recognisers,
        killed.results_in_spools,
        killed.entries_proposed
    )
}

async fn print_progress(mut recorded: watch::Receiver<u64>, all: u64, notes: mpsc::UnboundedSender<String>) {
    let mut told = 0;
    while recorded.changed().await.is_ok() {
        let tenths = *recorded.borrow_and_update() * 10 / all.max(1);
        if tenths > told {
            told = tenths;
            let _ = notes.send(format!("{:>3} % of {all} photos", tenths * 10));
        }
    }
}

/// The job with this number in a burst.
pub(super) fn submission(number: usize, recogniser: &str, photos: Vec<String>) -> Submission {
    let is_slow = FOR_REPORTS.contains(&recogniser);
    Submission {
        spec: JobSpec {
            name: format!("visit {number}"),
            recogniser: recogniser.to_owned(),
            photo_timeout_us: if is_slow { PHOTO_TIMEOUT_US } else { 0 },
            ..JobSpec::default()
        },
        photos,
        key: Bytes::from(random_key()),
        trace_id: random_trace_id(),
    }
}

async fn all_jobs(
    client: Client,
    recogniser: String,
    photos: Vec<String>,
    progress: watch::Sender<u64>,
) -> Result<Burst, Failure> {
    let began = Instant::now();
    let room = Arc::new(Semaphore::new(SUBMITS_AT_ONCE));
    let progress = Arc::new(progress);
    let mut tasks = JoinSet::new();
    for (number, photos) in photos.chunks(PHOTOS_PER_JOB).enumerate() {
        let order = submission(number + 1, &recogniser, photos.to_vec());
        let (client, room, progress) = (client.clone(), room.clone(), progress.clone());
        tasks.spawn(async move { one_job(&client, order, &room, &progress).await });
    }
    let mut jobs = Vec::new();
    while let Some(job) = tasks.join_next().await {
        jobs.push(job.map_err(|error| Failure::failed(format!("a job's client ended early: {error}")))??);
    }
    jobs.sort_by_key(|job| job.id);
    let last = jobs.iter().map(|job| job.done).max().unwrap_or(began);
    Ok(Burst {
        jobs,
        wall: last - began,
    })
}

async fn one_job(
    client: &Client,
    order: Submission,
    room: &Semaphore,
    progress: &watch::Sender<u64>,
) -> Result<SubmittedJob, Failure> {
    let permit = room.acquire().await.expect("never closed");
    let asked_at = Instant::now();
    let submitted = submit(client, &order).await.map_err(call_failed("submit"))?;
    drop(permit);
    let mut one = SubmittedJob {
        id: submitted.job,
        photos: order.photos,
        asked: asked_at,
        done: asked_at,
        photo_ms: Vec::new(),
        succeeded: 0,
        failed: 0,
    };
    let mut changed = 0;
    loop {
        let job = client
            .watch(one.id, changed, WATCH)
            .await
            .map_err(call_failed("watch"))?;
        changed = job.changed;
        one.update(&job, progress);
        match job.state() {
            JobState::Done => return Ok(one),
            JobState::Cancelled => {
                return Err(Failure::failed(format!(
                    "job {} was cancelled by somebody",
                    clean(&job.id.to_string())
                )));
            }
            _ => {}
        }
    }
}

impl SubmittedJob {
    fn update(&mut self, job: &Job, progress: &watch::Sender<u64>) {
        self.done = Instant::now();
        let ended = job.succeeded + job.failed;
        let before = self.succeeded + self.failed;
        let took = (self.done - self.asked).as_secs_f64() * 1e3;
        self.photo_ms.extend((before..ended).map(|_| took));
        (self.succeeded, self.failed) = (job.succeeded, job.failed);
        progress.send_modify(|sum| *sum += ended.saturating_sub(before));
    }
}
