//! What `rebound submit` does for a bulk job: it asks what the cluster takes, and adds rows, destination and limit.

use std::time::Duration;

use clap::Args;
use rebound_client::{Client, ClientError, file_uri};
use rebound_console::exit::{Exit, Failure};
use rebound_core::limits::TASKS_PER_JOB_MAX;
use rebound_core::place;
use rebound_proto::v1::{Bulk, JobSpec, QuoteReply};
use rebound_tables::Schema;

use crate::spec::{self, Rows, Tasks, ValueError};

/// A job with this many tasks is a bulk job. Nobody waits for its single results.
const BULK_FROM: u64 = 1_000;
/// A dry run works without a cluster, so it waits only this long for one.
const DRY_RUN_WAITS: Duration = Duration::from_secs(4);
const TOO_OLD: &str = "the cluster's version is below 19";

/// The options of `rebound submit` for work in bulk.
#[derive(Debug, Default, Args)]
pub struct BulkArgs {
    /// The cluster writes the results here as Parquet while the job runs: `s3://BUCKET/PREFIX/`, or a folder
    #[arg(long, value_name = "PLACE", value_parser = destination, conflicts_with = "visit")]
    pub to: Option<String>,
    /// Leave out the tasks that have a result without an error there
    #[arg(long, requires = "to")]
    pub skip_done: bool,
    /// Stop the job when its tasks have cost this much. `rebound job resume` lets it go on
    #[arg(long, value_name = "USD", value_parser = max_usd, conflicts_with_all = ["visit", "batch"])]
    max_usd: Option<u64>,
}

fn destination(text: &str) -> Result<String, String> {
    if spec::has_scheme(text) {
        return place::destination(text);
    }
    let mut folder = std::path::PathBuf::new();
    for part in std::path::absolute(text)
        .map_err(|error| error.to_string())?
        .components()
    {
        match part {
            std::path::Component::ParentDir => drop(folder.pop()),
            name => folder.push(name),
        }
    }
    place::destination(&file_uri(&folder))
}

/// Where a job's results go, if anywhere.
pub fn destination_of(spec: &JobSpec) -> Option<&str> {
    Some(spec.bulk.as_ref()?.destination.as_str()).filter(|to| !to.is_empty())
}

/// Parses a limit on cost, and gives it in millionths of USD.
pub fn max_usd(text: &str) -> Result<u64, String> {
    match spec::dollars(text) {
        Ok(0) => Err("must be more than 0".to_owned()),
        parsed => parsed.map_err(|ValueError(why)| why),
    }
}

/// What the cluster takes for a job.
#[derive(Default)]
pub struct Terms {
    /// Empty if the cluster was not asked, or has not answered.
    pub reply: QuoteReply,
    /// Why the cluster has not answered. A mistake in the sources is told first.
    pub failure: Option<Failure>,
    /// Why the job cannot be a bulk job.
    no_bulk: Option<&'static str>,
}

impl Terms {
    /// The terms of a visit's photos. A rep's submission needs no further call.
    pub fn of_visit() -> Terms {
        Terms {
            no_bulk: Some("a visit's photos have no rows"),
            ..Terms::default()
        }
    }
}

impl BulkArgs {
    /// The destination's folder, if it is one.
    pub fn folder(&self) -> Option<std::path::PathBuf> {
        reqwest::Url::parse(self.to.as_deref()?)
            .ok()?
            .to_file_path()
            .ok()
            .filter(|_| self.to.iter().all(|to| to.starts_with("file:")))
    }

    /// Asks what a job of this recogniser may have. That tests the destination, before a large table is read.
    pub async fn ask(&self, client: &Client, recogniser: &str, is_dry_run: bool) -> Result<Terms, Failure> {
        let mut destination = self.to.clone();
        let new_folder = self.folder().filter(|folder| !folder.is_dir());
        match &new_folder {
            Some(_) if is_dry_run => destination = None,
            Some(folder) => std::fs::create_dir_all(folder)
                .map_err(|error| Failure::failed(format!("cannot make {}: {error}", folder.display())))?,
            None => {}
        }
        let spec = JobSpec {
            recogniser: recogniser.to_owned(),
            bulk: destination.map(|destination| Bulk {
                destination,
                ..Bulk::default()
            }),
            ..JobSpec::default()
        };
        let asked = client.quote(&spec, 0);
        let asked = if is_dry_run {
            tokio::time::timeout(DRY_RUN_WAITS, asked).await
        } else {
            Ok(asked.await)
        };
        let failure = match asked.map(|answer| answer.map_err(|error: ClientError| Failure::from(error))) {
            Ok(Ok(reply)) => {
                return Ok(Terms {
                    no_bulk: (!reply.takes_bulk).then_some(TOO_OLD),
                    reply,
                    failure: None,
                });
            }
            Ok(Err(failure)) => failure,
            Err(_) => Failure::timeout("the cluster does not answer"),
        };
        // If the folder cannot be removed, it is merely left over.
        let _ = new_folder.map(std::fs::remove_dir);
        if failure.exit == Exit::Usage {
            return Err(failure);
        }
        Ok(Terms {
            failure: Some(failure),
            ..Terms::default()
        })
    }

    /// What becomes of a table's columns. Refuses options that the job cannot have.
    pub fn rows(&self, terms: &Terms) -> Result<Rows, Failure> {
        match terms.no_bulk {
            Some(why) if self.to.is_some() || self.max_usd.is_some() => Err(Failure::usage(format!(
                "--to and --max-usd cannot be used: {why}"
            ))),
            Some(why) => Ok(Rows::Dropped(why)),
            None if self.to.is_some() => Ok(Rows::Needed),
            None => Ok(Rows::Kept),
        }
    }

    /// What makes the job a bulk job, if it is one.
    pub fn terms_for(&self, terms: &Terms, tasks: &Tasks, each_job: u64) -> Result<Option<Bulk>, Failure> {
        let is_asked = self.to.is_some() || self.max_usd.is_some() || !tasks.columns.is_empty();
        if terms.no_bulk.is_some() || !(is_asked || each_job >= BULK_FROM) {
            return Ok(None);
        }
        Schema::new(&tasks.columns)
            .map_err(|why| Failure::usage(format!("the tables together are one that {why}")))?;
        // Without an answer from the cluster, both are 0.
        let QuoteReply {
            tasks_max, bytes_max, ..
        } = terms.reply;
        if (1..each_job).contains(&tasks_max) {
            return Err(Failure::usage(format!(
                "{each_job} tasks; a job has at most {tasks_max}: make several jobs of them with --batch {}",
                tasks_max.min(TASKS_PER_JOB_MAX)
            )));
        } else if (1..tasks.bytes).contains(&bytes_max) {
            return Err(Failure::usage(format!(
                "the rows have {} MiB, and the cluster holds {} MiB at most (its setting `open_bytes_max`): submit them in parts, or \
                 put long values into files",
                tasks.bytes >> 20,
                bytes_max >> 20
            )));
        }
        Ok(Some(Bulk {
            total: each_job,
            columns: tasks.columns.clone(),
            row_bytes: tasks.row_bytes as u32,
            destination: self.to.clone().unwrap_or_default(),
            max_micro_usd: self.max_usd.unwrap_or(0),
        }))
    }
}
