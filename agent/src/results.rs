//! Copies successful results to S3 for people and programs that read them there. The copy is in place before the
//! cluster records the result.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rebound_alarms::Alarms;
use rebound_aws::s3::Buckets;

use crate::machine::TaskKey;

/// Backoff after the first failed attempt to store a result in S3. It doubles with each failure, up to [`RETRY_MAX`].
const RETRY: Duration = Duration::from_millis(250);
/// Longest pause before a result is sent to S3 again.
const RETRY_MAX: Duration = Duration::from_secs(30);

/// The S3 bucket and key prefix under which the agent stores copies of results. Clones of this value share their
/// connections to S3.
#[derive(Clone)]
pub struct ResultCopier {
    bucket: String,
    prefix: String,
    buckets: Arc<Buckets>,
    alarms: Alarms,
}

impl ResultCopier {
    /// Stores results in a bucket, under keys that start with the given prefix.
    pub fn new((bucket, prefix): (String, String), buckets: Arc<Buckets>, alarms: Alarms) -> ResultCopier {
        ResultCopier {
            bucket,
            prefix,
            buckets,
            alarms,
        }
    }

    /// Stores the result of a photo as `CLUSTER/JOB/TASK`, and retries until S3 accepts it: a finished photo must not
    /// be processed again because S3 fails. Returns the result that S3 holds, for the cluster to record. If an earlier
    /// attempt at the task has already stored a result, returns that result.
    pub async fn store(&self, cluster: &str, task: TaskKey, output: &Bytes) -> Bytes {
        let key = format!("{}{cluster}/{}/{}", self.prefix, task.job, task.task);
        let mut wait = RETRY;
        loop {
            match self.buckets.put_once(&self.bucket, &key, output).await {
                Ok(first) => {
                    self.alarms.clear("results in S3");
                    return first.unwrap_or_else(|| output.clone());
                }
                Err(why) => {
                    let message = "a result cannot be stored in S3; it is tried again";
                    self.alarms.raise(
                        "results in S3",
                        message,
                        &format!("s3://{}/{key}: {why}", self.bucket),
                    );
                }
            }
            tokio::time::sleep(wait).await;
            wait = (wait * 2).min(RETRY_MAX);
        }
    }
}
