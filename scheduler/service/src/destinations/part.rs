//! Makes one part of a job's results, and copies the files that its answers have. Start with [`make`].

use std::ops::Range;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use rebound_api::answers::{StoredAnswer, file_stem, output_value};
use rebound_api::jobs::cause;
use rebound_core::codec::client;
use rebound_core::query::GetResultRange;
use rebound_core::state::bulk::BulkTerms;
use rebound_core::types::JobId;
use rebound_proto::v1::{self, TaskResult};
use rebound_tables::{Outcome, Part, Schema};
use rebound_text::hide_signature;
use serde_json::json;
use serde_json::value::RawValue;
use tokio::sync::Semaphore;

use super::{DeliveryError, Destinations};
use crate::backend::{FileError, Name, compute};

/// A part ends once it takes so many bytes of memory.
const PART_BYTES: usize = 24 << 20;
/// It also ends at so many answers with files, because a failed write repeats all their copies.
const STORED_ANSWERS_MAX: usize = 2_000;
/// A JSON answer of up to so many bytes goes into the part, although it was too long for a result.
const INLINE_BYTES_MAX: usize = 4 << 20;
/// How many answers' files are copied at a time, and how many MiB these may have together. A larger one goes alone.
const COPIES: (usize, u32) = (16, 64);
/// How many results are read from the disk at a time.
const PAGE_ROWS: u64 = 4_096;

/// Reads the results of `tasks` into a Parquet file. Returns it with the tasks that it has: all if `is_fixed`, else the
/// first that fit.
pub(super) async fn make(
    writer: &Destinations,
    (environment, job): (&str, JobId),
    terms: &BulkTerms,
    tasks: &[Range<u64>],
    is_fixed: bool,
) -> Result<(Vec<u8>, Vec<Range<u64>>), DeliveryError> {
    let unfit = |error: &dyn std::fmt::Display| DeliveryError::Part(error.to_string());
    let mut part = Part::new(Schema::new(&client::columns_out(terms)).map_err(|error| unfit(&error))?);
    let copier = Copier {
        writer,
        environment,
        job,
        destination: &terms.destination,
        room: Semaphore::new(COPIES.1 as usize),
    };
    let (mut taken, mut stored_answers) = (Vec::new(), 0);
    for range in tasks {
        let mut next = range.start;
        while next < range.end
            && (is_fixed || (part.bytes() < PART_BYTES && stored_answers < STORED_ANSWERS_MAX))
        {
            let tasks = next..range.end.min(next + PAGE_ROWS);
            let page = writer
                .documents
                .load(environment, GetResultRange { job, tasks })
                .await?;
            let (mut results, mut inlined) = (Vec::new(), 0);
            for (task, input, record) in page.results {
                if task != next || inlined >= PART_BYTES {
                    break;
                }
                let result = client::result(task, input, record, false);
                let stored =
                    StoredAnswer::of(&result.output).filter(|_| result.outcome() == v1::Outcome::Succeeded);
                stored_answers += usize::from(stored.is_some());
                inlined += stored
                    .as_ref()
                    .filter(|stored| is_inlined(stored))
                    .map_or(0, StoredAnswer::bytes);
                results.push((result, stored));
                next += 1;
            }
            if results.is_empty() {
                return Err(unfit(&format!("the result of task {next} is missing")));
            }
            let copies = Vec::from_iter(
                results
                    .iter_mut()
                    .filter_map(|(result, stored)| Some(copier.copy(stored.take()?, result))),
            );
            stream::iter(copies)
                .buffer_unordered(COPIES.0)
                .try_collect::<()>()
                .await?;
            let add = move || {
                results
                    .iter()
                    .try_for_each(|(result, _)| push(&mut part, job, result))
                    .map(|()| part)
            };
            part = compute(&*writer.host, add)
                .await?
                .map_err(|error| unfit(&error))?;
        }
        taken.extend((next > range.start).then_some(range.start..next));
    }
    let content = compute(&*writer.host, move || part.finish()).await?;
    Ok((content.map_err(|error| unfit(&error))?, taken))
}

fn is_inlined(stored: &StoredAnswer) -> bool {
    stored.is_json() && stored.bytes() <= INLINE_BYTES_MAX
}

fn push(part: &mut Part, job: JobId, result: &TaskResult) -> Result<(), rebound_tables::RowError> {
    let text = String::from_utf8_lossy(&result.output);
    let output = match cause(result.cause()) {
        Some(cause) => Err(format!("{cause}: {text}")),
        None if text.starts_with(['{', '[']) && serde_json::from_str::<&RawValue>(&text).is_ok() => Ok(text),
        None => Ok(output_value(&result.output).to_string().into()),
    };
    part.push(Outcome {
        job: job.0,
        task: result.task,
        uri: &hide_signature(&result.uri),
        row: &result.row,
        output: output.as_deref().map_err(|error: &String| &**error),
        version: Some(&*result.version).filter(|version| !version.is_empty()),
    })
}

/// Copies the files of answers from the file store to a destination.
struct Copier<'a> {
    writer: &'a Destinations,
    environment: &'a str,
    job: JobId,
    destination: &'a str,
    /// The MiB that further copies may hold.
    room: Semaphore,
}

impl Copier<'_> {
    /// Changes the result, so that it names the copies or has the whole answer.
    async fn copy(&self, stored: StoredAnswer, result: &mut TaskResult) -> Result<(), DeliveryError> {
        let mib = u32::try_from(stored.bytes() >> 20).map_or(COPIES.1, |mib| mib.clamp(1, COPIES.1));
        let _room = self.room.acquire_many(mib).await;
        let content = match self.read(&stored).await {
            // One lost file must not keep all other results from their destination.
            Err(error @ FileError::Missing(_)) => {
                result.set_cause(v1::Cause::Store);
                result.output = format!("the file of its answer is lost: {error}").into();
                return Ok(());
            }
            content => content?,
        };
        if is_inlined(&stored) && serde_json::from_slice::<&RawValue>(&content).is_ok() {
            result.output = content.slice_ref(content.trim_ascii());
            return Ok(());
        }
        let (stem, mut files) = (file_stem(result.task, &result.uri, &result.row), Vec::new());
        let output = stored.with_files(&stem, |file| {
            let path = format!("files/{}/{}", self.job, file.name);
            let content = content.slice_ref(content.get(file.bytes).unwrap_or_default());
            let uri = format!("{}{path}", self.destination);
            let described = json!({"file": uri, "bytes": content.len(), "content_type": file.content_type});
            files.push((path, content));
            described
        });
        for (path, content) in files {
            let written = self
                .writer
                .receivers
                .write(self.destination, &path, content)
                .await;
            written.map_err(DeliveryError::Destination)?;
        }
        result.output = output.to_string().into();
        Ok(())
    }

    async fn read(&self, stored: &StoredAnswer) -> Result<Bytes, FileError> {
        let name = Name::new(self.environment, stored.digest.parse()?)?;
        let mut content = Vec::new();
        let mut parts = self.writer.files.get(&name).await?;
        while let Some(part) = parts.try_next().await? {
            content.extend_from_slice(&part);
        }
        Ok(content.into())
    }
}
