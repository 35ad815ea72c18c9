//! Checks that RocksDB's readers return the same photos, results and earlier attempts as the simulated disk's records.

use std::ops::RangeInclusive;
use std::sync::Arc;

use rebound_core::query::{FetchPhotos, FetchResults, TaskView};
use rebound_core::records::Photos;
use rebound_core::records::table::decode;
use rebound_core::records::{AttemptRecord, ResultRecord, result_of};
use rebound_core::records::{KeptTable, kept_prefix, kept_task, photos_key, result_key};
use rebound_core::replica::DesiredRun;
use rebound_core::state::State;
use rebound_core::types::{EnvId, Fence, JobId, SpecId, TraceId};
use rebound_scheduler::drivers::store::Disk;
use rebound_scheduler::drivers::store::photos::Reader;
use rebound_service::backend::{KeptRecords as _, PhotoList, TaskRecords};
use rebound_world::disk::Image;

/// Results per page that the readers return.
const PAGE: u32 = 3;

/// Reads all data of these jobs from RocksDB and from the simulated disk, and compares them.
pub fn compare(disk: &Arc<Disk>, image: &Image, state: &State, jobs: &[JobId]) {
    let reader = Reader::new(disk.clone(), 2);
    for job in jobs {
        let Some((env, record)) = state.jobs.get(*job) else {
            continue;
        };
        let expected: Vec<_> = (0..record.tasks)
            .filter_map(|task| Some((task, uri(image, env, *job, task), result(image, env, *job, task)?)))
            .collect();
        assert_eq!(
            results(&reader, env, *job, record.tasks),
            expected,
            "results of {job}"
        );
        let uris: Vec<String> = (0..record.tasks)
            .map(|task| uri(image, env, *job, task))
            .collect();
        assert_eq!(photos(&reader, env, *job, record.tasks), uris, "photos of {job}");
        for task in 0..record.tasks {
            compare_task(&reader, image, env, *job, task);
            compare_runs(&reader, image, env, *job, [0..=task, task..=record.tasks - 1]);
        }
    }
}

/// Compares what a worker would receive for these runs (photos that follow each other in a job). A run's photos may
/// come from several appends.
fn compare_runs(reader: &Reader, image: &Image, env: EnvId, job: JobId, runs: [RangeInclusive<u64>; 2]) {
    for tasks in runs {
        let run = DesiredRun {
            env,
            job,
            first: *tasks.start(),
            last: *tasks.end(),
            fence: Fence(1),
            spec: SpecId(1),
            trace: TraceId::default(),
            alone: false,
        };
        let told = reader.uris(&run).expect("they are on disk");
        let expected: Vec<String> = tasks.map(|task| uri(image, env, job, task)).collect();
        let lengths: Vec<usize> = expected.iter().map(String::len).collect();
        assert_eq!(told.uris, expected.concat(), "photos of {run:?}");
        assert!(told.lengths.iter().map(|length| *length as usize).eq(lengths));
    }
}

fn uri(image: &Image, env: EnvId, job: JobId, task: u64) -> String {
    let (key, value) = image
        .at_or_before(&photos_key(env, job, task))
        .expect("a photo list");
    let first = kept_task(key).expect("a photo list's key");
    let photos: Photos = decode(value).expect("a photo list");
    let mut uris = photos.iter().skip((task - first) as usize);
    uris.next().expect("its photo").to_owned()
}

fn result(image: &Image, env: EnvId, job: JobId, task: u64) -> Option<ResultRecord> {
    let (key, value) = image.at_or_before(&result_key(env, job, task))?;
    result_of(key, value, env, job, task).expect("a record of results")
}

/// All results of a job in RocksDB, read page by page.
fn results(reader: &Reader, env: EnvId, job: JobId, tasks: u64) -> Vec<(u64, String, ResultRecord)> {
    let (mut all, mut next) = (Vec::new(), Some(0));
    while let Some(first) = next {
        let fetch = FetchResults {
            env,
            job,
            first,
            limit: PAGE,
            tasks,
        };
        let page = reader.results(fetch).expect("readable");
        all.extend(page.results);
        next = page.next;
    }
    all
}

/// The URIs of all photos of a job in RocksDB, read append by append.
fn photos(reader: &Reader, env: EnvId, job: JobId, tasks: u64) -> Vec<String> {
    let mut all = Vec::new();
    while (all.len() as u64) < tasks {
        let task = all.len() as u64;
        let fetch = FetchPhotos {
            env,
            job,
            task,
            tasks,
        };
        let PhotoList { first, photos } = reader.photos(fetch).expect("readable");
        assert_eq!(first, task, "an append begins where the one before ended");
        all.extend(photos.iter().map(str::to_owned));
    }
    all
}

fn compare_task(reader: &Reader, image: &Image, env: EnvId, job: JobId, task: u64) {
    let view = TaskView {
        env,
        job,
        task,
        state: rebound_core::query::TaskState::Waiting,
        assignment: None,
        attempts: 0,
        losses: 0,
        deaths: 0,
        not_before: None,
        arrived: Default::default(),
        underway: None,
    };
    let TaskRecords {
        uri: found,
        record,
        attempts,
        ..
    } = reader.task(view).expect("readable");
    let mut prefix = kept_prefix(KeptTable::Attempts, env, job);
    prefix.extend_from_slice(&task.to_be_bytes());
    let lost = image
        .kept
        .range(prefix.clone()..)
        .take_while(|(key, _)| key.starts_with(&prefix));
    let lost: Vec<AttemptRecord> = lost
        .map(|(_, value)| decode(value).expect("an attempt"))
        .collect();
    assert_eq!(found, uri(image, env, job, task));
    assert_eq!(record, result(image, env, job, task), "task {job}/{task}");
    assert_eq!(attempts, lost, "attempts of {job}/{task}");
}
