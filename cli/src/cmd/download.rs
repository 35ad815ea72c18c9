//! `rebound job download`: writes the large and binary answers of a job into a folder.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use clap::Args;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use rebound_client::Client;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::counted;
use rebound_console::shown::photo_name;
use rebound_proto::answer_file;
use rebound_proto::v1::{Outcome, TaskResult};
use serde::Serialize;
use serde_json::Value;

/// How many answers are downloaded at once. Each is held in memory, and has up to 256 MiB.
const AT_ONCE: usize = 4;

/// Options of `rebound job download`.
#[derive(Debug, Args)]
pub struct DownloadArgs {
    /// The job's id
    pub job: u64,
    /// The folder for the files, which are named after each photo's index and name [default: job-ID]
    #[arg(long, value_name = "DIR")]
    to: Option<PathBuf>,
}

#[derive(Serialize)]
struct Downloaded {
    task: u64,
    path: PathBuf,
}

/// Runs `rebound job download`.
pub async fn run(ctx: &mut Context, args: &DownloadArgs) -> Result<Exit, Failure> {
    let (client, job) = (ctx.client(), args.job);
    let folder = args.to.clone().unwrap_or_else(|| format!("job-{job}").into());
    let (mut pages, mut files) = (client.all_results(job, 0), Vec::new());
    while let Some(page) = pages.next().await? {
        let answered = page
            .iter()
            .filter(|result| result.outcome() == Outcome::Succeeded);
        let stored =
            answered.filter_map(|result| Some(save(&client, result, answer_file(&result.output)?, &folder)));
        files.extend(
            stream::iter(stored)
                .buffered(AT_ONCE)
                .try_collect::<Vec<_>>()
                .await?,
        );
    }
    ctx.out.many(&files, |out, files| match files.len() {
        0 => out.line(&format!(
            "Job {job} has no answers in files. `rebound job results {job}` prints the others."
        )),
        count => out.line(&format!(
            "Wrote {} into {}.",
            counted(count as u64, "file"),
            folder.display()
        )),
    })?;
    Ok(Exit::Ok)
}

async fn save(
    client: &Client,
    result: &TaskResult,
    digest: &str,
    folder: &Path,
) -> Result<Downloaded, Failure> {
    let (content, path) = (client.file(digest).await?, folder.join(file_name(result)));
    let write = || {
        std::fs::create_dir_all(folder)?;
        // A file with its final name is whole.
        let partial = path.with_extension("part");
        std::fs::File::create(&partial)?.write_all(&content)?;
        std::fs::rename(partial, &path)
    };
    write().map_err(|error| Failure::failed(format!("cannot write {}: {error}", path.display())))?;
    Ok(Downloaded {
        task: result.task,
        path,
    })
}

/// `TASK-PHOTO.EXTENSION`. Others have chosen the photo's name and the content type, so only harmless signs stay.
fn file_name(result: &TaskResult) -> String {
    let described: Value = serde_json::from_slice(&result.output).unwrap_or_default();
    let kind = described["content_type"].as_str().unwrap_or_default();
    let extension = match kind
        .split([';', '/'])
        .nth(1)
        .map(|subtype| subtype.trim().trim_start_matches("x-"))
    {
        Some("jpeg") => "jpg",
        Some("plain") => "txt",
        Some(subtype)
            if (1..=8).contains(&subtype.len()) && subtype.chars().all(|c| c.is_ascii_alphanumeric()) =>
        {
            subtype
        }
        _ => "bin",
    };
    let name = photo_name(&result.uri);
    let stem = name
        .rsplit_once('.')
        .map_or(&*name, |(stem, _)| stem)
        .chars()
        .take(48);
    let stem = String::from_iter(stem.map(|c| if c.is_alphanumeric() || c == '-' { c } else { '_' }));
    format!("{}-{stem}.{extension}", result.task)
}
