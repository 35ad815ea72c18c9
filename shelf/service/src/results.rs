//! Reads the photos of jobs, and what the recogniser saw on them.

use futures_util::future::try_join_all;
use rebound_core::limits::RESULTS_PAGE_MAX;
use rebound_core::query::{GetPhotos, GetResults, JobView};
use rebound_core::records::ResultRecord;
use rebound_core::types::JobId;
use rebound_service::backend::{NodeError, PhotoList, ResultsPage};
use rebound_service::documents::DocumentStore;
use rebound_shelf::seen::Recognised;
use rebound_shelf::visit::{Confirmed, Outcome, Photo};
use rebound_text::photo_uri;

/// How many jobs are read at once. Such reads share one question to the majority.
const JOBS_AT_ONCE: usize = 16;

/// Photos, each with its result if it has one. The results are not parsed yet.
type Photos = Vec<(Photo, Option<ResultRecord>)>;

/// The photos of all these jobs.
pub async fn photos_of(
    documents: &DocumentStore,
    environment: &str,
    jobs: &[JobView],
) -> Result<Photos, NodeError> {
    let mut all = Vec::new();
    for some in jobs.chunks(JOBS_AT_ONCE) {
        let reads = some.iter().map(|job| photos_of_job(documents, environment, job));
        all.extend(try_join_all(reads).await?.into_iter().flatten());
    }
    Ok(all)
}

async fn photos_of_job(
    documents: &DocumentStore,
    environment: &str,
    job: &JobView,
) -> Result<Photos, NodeError> {
    let (id, mut photos) = (job.id, Vec::new());
    let mut next = Some(0);
    while let Some(first) = next {
        let query = GetResults {
            job: id,
            first,
            limit: RESULTS_PAGE_MAX,
        };
        let ResultsPage { results, next: more } = documents.load(environment, query).await?;
        let read = |(task, uri, result): (u64, String, ResultRecord)| {
            (photo(id, task, &uri, Outcome::Waiting), Some(result))
        };
        photos.extend(results.into_iter().map(read));
        next = more.filter(|more| *more > first);
    }
    if photos.len() as u64 == job.job.tasks {
        return Ok(photos);
    }
    // Also add the photos without a result: as waiting if the job is still running, else as cancelled.
    let known: std::collections::BTreeSet<u64> = photos.iter().map(|(photo, _)| photo.task).collect();
    let mut task = 0;
    while task < job.job.tasks {
        let PhotoList { first, photos: list } =
            documents.load(environment, GetPhotos { job: id, task }).await?;
        let outcome = if job.job.phase.is_live() {
            Outcome::Waiting
        } else {
            Outcome::Failed("cancelled".to_owned())
        };
        let missing = (first..)
            .zip(list.iter())
            .filter(|(task, _)| !known.contains(task));
        photos.extend(missing.map(|(task, uri)| (photo(id, task, uri, outcome.clone()), None)));
        task = (first + list.len()).max(task + 1);
    }
    Ok(photos)
}

/// What the recogniser saw on a photo: nothing, if its result is deleted or unusable.
pub async fn seen(
    documents: &DocumentStore,
    environment: &str,
    job: u64,
    task: u64,
) -> Result<Recognised, NodeError> {
    let query = GetResults {
        job: JobId(job),
        first: task,
        limit: 1,
    };
    let found = match documents.load(environment, query).await {
        Err(why) if why.rejection().is_some() => None,
        page => page?.results.pop().filter(|(found, ..)| *found == task),
    };
    let seen = found.and_then(|(.., result)| Recognised::parse(&result.output.plain()).ok());
    Ok(seen.unwrap_or_default())
}

/// The URI of a pack's photo as it was submitted. If the job has expired, only the part before the query is known.
pub async fn whole_uri(
    documents: &DocumentStore,
    environment: &str,
    pack: &Confirmed,
) -> Result<String, NodeError> {
    let query = GetPhotos {
        job: JobId(pack.job),
        task: pack.task,
    };
    match documents.load(environment, query).await {
        Ok(PhotoList { first, photos }) => {
            let found = (first..).zip(photos.iter()).find(|(task, _)| *task == pack.task);
            Ok(found.map_or(pack.uri.as_str(), |(_, uri)| uri).to_owned())
        }
        Err(why) if why.rejection().is_some() => Ok(pack.uri.clone()),
        Err(refused) => Err(refused),
    }
}

/// The versions that have made these results, as `NAME@PREFIX`, sorted.
pub fn recognisers(photos: &Photos, jobs: &[JobView]) -> Vec<String> {
    let names = std::collections::BTreeMap::from_iter(jobs.iter().map(|job| (job.id.0, job.spec.name())));
    let label = |(photo, result): &(Photo, Option<ResultRecord>)| {
        let version = u32::from_be_bytes(result.as_ref()?.version?);
        Some(format!("{}@{version:08x}", names.get(&photo.job)?))
    };
    std::collections::BTreeSet::from_iter(photos.iter().filter_map(label))
        .into_iter()
        .collect()
}

/// Gives a photo the outcome that its result says, if it has one.
pub fn with_outcome((photo, result): (Photo, Option<ResultRecord>)) -> Photo {
    let Some(result) = result else { return photo };
    let output = result.output.plain();
    let outcome = match result.cause {
        None => {
            Recognised::parse(&output).map_or_else(|why| Outcome::Unusable(why.to_string()), Outcome::Seen)
        }
        Some(_) => Outcome::Failed(String::from_utf8_lossy(&output).into_owned()),
    };
    Photo { outcome, ..photo }
}

/// A photo of a visit, for its report. The URI's query string is removed, because it may contain a signature.
fn photo(job: JobId, task: u64, uri: &str, outcome: Outcome) -> Photo {
    Photo {
        job: job.0,
        task,
        uri: photo_uri(uri),
        outcome,
    }
}
