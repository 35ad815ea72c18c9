//! `rebound job download`: writes the large and binary answers of a job into a folder or a bucket.

use std::fs;
use std::path::PathBuf;

use bytes::Bytes;
use clap::Args;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use rebound_api::answers::{StoredAnswer, file_stem};
use rebound_aws::s3::{self, Buckets};
use rebound_client::Client;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::counted;
use rebound_core::place;
use rebound_proto::v1::{Outcome, TaskResult};
use serde::Serialize;
use serde_json::Value;

use crate::spec;

/// How many answers are downloaded at once. Each is held in memory, and has up to 256 MiB.
const AT_ONCE: usize = 4;

/// Options of `rebound job download`.
#[derive(Debug, Args)]
pub struct DownloadArgs {
    /// The job's id
    pub job: u64,
    /// The folder or S3 prefix for the files, which are named after each photo's index and name [default: job-ID]
    #[arg(long, value_name = "DIR")]
    to: Option<String>,
}

#[derive(Serialize)]
struct Downloaded {
    task: u64,
    path: String,
}

/// Where the files go.
enum Place {
    Folder(PathBuf),
    /// A bucket, and a prefix that is empty or ends with `/`.
    Prefix(Buckets, String, String),
}

impl Place {
    fn new(to: &str) -> Result<Place, Failure> {
        if !crate::spec::has_scheme(to) {
            return Ok(Place::Folder(to.into()));
        }
        let whole = place::destination(to).ok();
        match whole.as_deref().and_then(s3::parse) {
            Some((bucket, prefix)) => Ok(Place::Prefix(
                spec::buckets(),
                bucket.to_owned(),
                prefix.to_owned(),
            )),
            None => Err(
                Failure::usage("--to must be a folder, or a prefix such as s3://data/results/").at("--to"),
            ),
        }
    }

    /// Writes a file, and returns its path or URI. A file with its final name is whole.
    async fn write(&self, name: &str, content: Bytes) -> Result<String, Failure> {
        let (path, written) = match self {
            Place::Folder(folder) => {
                let (path, partial) = (folder.join(name), folder.join(format!("{name}.part")));
                let written = fs::create_dir_all(folder).and_then(|()| fs::write(&partial, content));
                let written = written.and_then(|()| fs::rename(partial, &path));
                (
                    path.display().to_string(),
                    written.map_err(|error| error.to_string()),
                )
            }
            Place::Prefix(buckets, bucket, prefix) => {
                let written = buckets.write(bucket, &format!("{prefix}{name}"), content).await;
                (
                    format!("s3://{bucket}/{prefix}{name}"),
                    written.map_err(|error| error.to_string()),
                )
            }
        };
        written.map_err(|error| Failure::failed(format!("cannot write {path}: {error}")))?;
        Ok(path)
    }
}

/// Runs `rebound job download`.
pub async fn run(ctx: &mut Context, args: &DownloadArgs) -> Result<Exit, Failure> {
    let (client, job) = (ctx.client(), args.job);
    let to = args.to.clone().unwrap_or_else(|| format!("job-{job}"));
    let (place, mut pages, mut files) = (Place::new(&to)?, client.all_results(job, 0), Vec::new());
    while let Some(page) = pages.next().await? {
        let answered = page
            .iter()
            .filter(|result| result.outcome() == Outcome::Succeeded);
        let stored = answered
            .filter_map(|result| Some(save(&client, result, StoredAnswer::of(&result.output)?, &place)));
        files.extend(stream::iter(stored).buffered(AT_ONCE).try_concat().await?);
    }
    ctx.out.many(&files, |out, files| match files.len() {
        0 => out.line(&format!(
            "Job {job} has no answers in files. `rebound job results {job}` prints the others."
        )),
        count => out.line(&format!("Wrote {} into {to}.", counted(count as u64, "file"))),
    })?;
    Ok(Exit::Ok)
}

async fn save(
    client: &Client,
    result: &TaskResult,
    answer: StoredAnswer,
    place: &Place,
) -> Result<Vec<Downloaded>, Failure> {
    let (content, task) = (client.file(&answer.digest).await?, result.task);
    let (mut files, mut saved) = (Vec::new(), Vec::new());
    answer.with_files(&file_stem(task, &result.uri, &result.row), |file| {
        files.push((file.name, file.bytes));
        Value::Null
    });
    for (name, bytes) in files {
        let beyond = || Failure::failed(format!("{name} lies beyond the end of the answer of task {task}"));
        let path = place
            .write(&name, content.slice_ref(content.get(bytes).ok_or_else(beyond)?))
            .await?;
        saved.push(Downloaded { task, path });
    }
    Ok(saved)
}
