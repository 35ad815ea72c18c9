//! The files with large or binary answers of recognisers. Each stays for as long as its job.

use std::collections::BTreeMap;

use rebound_core::limits::RESULTS_PAGE_MAX;
use rebound_core::query::{GetResults, ListAnswerJobs};
use rebound_core::records::StoredOutput;
use rebound_core::types::JobId;
use rebound_proto::answer_file;

use super::FileService;
use crate::backend::{Digest, NodeError};

/// The files that an environment's results stand for. It reads the results of an ended job only once.
pub(super) async fn used(service: &FileService, environment: &str) -> Result<Vec<Digest>, NodeError> {
    let known = service.answer_files.get(environment, 0).unwrap_or_default();
    let (mut ended, mut all) = (BTreeMap::new(), Vec::new());
    for (job, results) in service.documents.read(environment, ListAnswerJobs).await? {
        let key = results.map(|results| (job.0, results));
        let files = match key.and_then(|key| known.get(&key)).cloned() {
            Some(files) => files,
            None => of_job(service, environment, job).await?,
        };
        all.extend(&files);
        ended.extend(key.map(|key| (key, files)));
    }
    service
        .answer_files
        .replace(environment, 0, ended, size_of_val(all.as_slice()));
    Ok(all)
}

async fn of_job(service: &FileService, environment: &str, job: JobId) -> Result<Vec<Digest>, NodeError> {
    let (mut files, mut next, limit) = (Vec::new(), Some(0), RESULTS_PAGE_MAX);
    while let Some(first) = next {
        let page = match service
            .documents
            .load(environment, GetResults { job, first, limit })
            .await
        {
            // The job was deleted meanwhile.
            Err(why) if why.rejection().is_some() => break,
            page => page?,
        };
        for (.., result) in page.results {
            if let (None, StoredOutput::Plain(output)) = (result.cause, &result.output) {
                files.extend(answer_file(output).and_then(|digest| digest.parse::<Digest>().ok()));
            }
        }
        next = page.next.filter(|more| *more > first);
    }
    Ok(files)
}
