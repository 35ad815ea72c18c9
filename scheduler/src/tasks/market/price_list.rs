//! Fetches AWS's on-demand prices with `rebound-pricer list`, so that nobody has to install a list.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use rebound_alarms::Reminder;
use rebound_pricer::feed::{Parsed, parse};
use rebound_pricer::file::{bytes, name};
use rebound_pricer::on_demand::OnDemand;
use rebound_pricer::pool::ZoneNames;
use tokio::sync::watch;

use crate::config::{CloudConfig, Config};
use crate::drivers::child;

/// The program that asks AWS. It lies beside this one.
const PROGRAM: &str = "rebound-pricer";
/// The folder in the data directory that has the last list.
const FOLDER: &str = "prices";
/// How often the list is fetched.
const EVERY: Duration = Duration::from_secs(86_400);
/// Pause after a failure.
const RETRY_AFTER: Duration = Duration::from_secs(30);
/// Time limit for the prices of all regions.
const FETCH_TIMEOUT: Duration = Duration::from_secs(600);

/// Sends the last stored list at once, and then each new one. The prices of `files` win over both.
pub async fn keep_fresh(config: Config, files: OnDemand, prices: watch::Sender<OnDemand>) {
    let folder = config.data_dir.join(FOLDER);
    let publish = |mut listed: OnDemand| {
        listed.merge(files.clone())?;
        prices.send_replace(listed);
        Ok::<(), String>(())
    };
    if let Err(cause) = stored(&folder).and_then(publish) {
        tracing::debug!(cause, "no on-demand prices are stored");
    }
    let mut fails = Reminder::default();
    loop {
        let pause = match fetch(&config.cloud, &folder).await.and_then(publish) {
            Ok(()) => {
                fails.end();
                tracing::info!("fetched the on-demand prices");
                EVERY
            }
            Err(cause) => {
                if fails.is_due() {
                    tracing::warn!(
                        cause,
                        "no on-demand prices were fetched: a region without earlier ones buys nothing"
                    );
                }
                RETRY_AFTER
            }
        };
        tokio::time::sleep(pause).await;
    }
}

/// The on-demand prices that this server has now. Blocks.
///
/// # Errors
///
/// Why a file of `market.files` cannot be used.
pub fn current(config: &Config) -> Result<OnDemand, String> {
    let files = super::load(&config.market, &config.cloud.region).map_err(|error| error.to_string())?;
    let mut listed = stored(&config.data_dir.join(FOLDER)).unwrap_or_default();
    listed.merge(files.on_demand)?;
    Ok(listed)
}

/// Fetches the prices of all regions into `folder`, where they replace the earlier list.
///
/// # Errors
///
/// Why there is no new list. The earlier one stays.
pub async fn fetch(cloud: &CloudConfig, folder: &Path) -> Result<OnDemand, String> {
    let here = std::env::current_exe().map_err(|error| format!("cannot find this program: {error}"))?;
    let program = here.with_file_name(PROGRAM);
    std::fs::create_dir_all(folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    let mut command = child::command(&program);
    command.arg("list").arg("--dir").arg(folder);
    for region in &cloud.region {
        command.args(["--region", &region.name]);
    }
    if !cloud.address.is_empty() {
        command.args(["--address", &cloud.address]);
    }
    let ended = command.stdin(Stdio::null()).output();
    let ended = tokio::time::timeout(FETCH_TIMEOUT, ended).await;
    let ended = ended.map_err(|_| format!("{PROGRAM} did not end within {FETCH_TIMEOUT:?}"))?;
    let ended = ended.map_err(|error| format!("cannot run {}: {error}", program.display()))?;
    if !ended.status.success() {
        let said = String::from_utf8_lossy(&ended.stderr);
        return Err(format!("{PROGRAM}: {}", said.trim()));
    }
    for old in lists(folder).iter().rev().skip(1) {
        std::fs::remove_file(old).map_err(|error| format!("{}: {error}", old.display()))?;
    }
    stored(folder)
}

/// The lists in a folder, oldest first: their names end with the date.
fn lists(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let is_list = |path: &PathBuf| path.extension().is_some_and(|ending| ending == "csv");
    let mut all: Vec<PathBuf> = entries.map(|entry| entry.path()).filter(is_list).collect();
    all.sort();
    all
}

fn stored(folder: &Path) -> Result<OnDemand, String> {
    let path = lists(folder).pop().ok_or("there is no list")?;
    let parsed = bytes(&path).and_then(|bytes| parse(&name(&path), bytes, &ZoneNames::new(), None));
    match parsed.map_err(|error| error.to_string())? {
        (_, Parsed::OnDemand(listed)) => Ok(listed),
        _ => Err(format!("{} is no list of on-demand prices", path.display())),
    }
}
