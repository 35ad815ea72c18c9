//! Options and helpers of the commands that query AWS: regions, endpoint and output folder.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use rebound_aws::Access;
use rebound_console::exit::Failure;
use rebound_pricer::feed::time_text;
use tokio::runtime::{Builder, Runtime};

/// Options shared by the commands that query AWS.
#[derive(Debug, Args)]
pub struct AwsArgs {
    /// A region, as eu-west-1; may be repeated
    #[arg(long = "region", value_name = "REGION", required = true)]
    pub regions: Vec<String>,
    /// Folder to write the files to
    #[arg(long, value_name = "DIR")]
    pub dir: PathBuf,
    /// Address to query instead of AWS, as 127.0.0.1:5000
    #[arg(long, value_name = "ADDRESS")]
    address: Option<SocketAddr>,
}

impl AwsArgs {
    /// The AWS endpoint and credentials to use.
    pub fn access(&self) -> Access {
        Access::or_local(self.address)
    }

    /// Path of an output file whose name is the prefix `what` plus today's date, for example `scores-2026-11-23.csv`.
    pub fn today(&self, what: &str) -> PathBuf {
        let now = time_text(crate::now());
        let day = now.split('T').next().unwrap_or_default();
        self.dir.join(format!("{what}-{day}.csv"))
    }
}

/// Creates the async runtime that the AWS client needs.
///
/// # Errors
///
/// If the system cannot provide a runtime.
pub fn runtime() -> Result<Runtime, Failure> {
    let built = Builder::new_current_thread().enable_all().build();
    built.map_err(|error| Failure::failed(format!("cannot prepare calls to AWS: {error}")))
}
