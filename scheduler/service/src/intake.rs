//! What the readers of queues ask. They submit photos under the same rule and through the same functions as clients.

use rebound_core::query::GetPhotos;
use rebound_core::reply::{CommandError, Reply, RequestError};
use rebound_core::write::{Append, Close, ClosePartial};
use rebound_intake::batcher::{JobReply, JobRequest};

use crate::authz::SUBMIT;
use crate::backend::PhotoList;
use crate::context::CallContext;
use crate::jobs::{append_photos, open_job};
use crate::service::Service;

impl Service {
    /// Carries out a request of a queue's reader. The reader decides by the kind of a refusal whether to try again.
    pub async fn intake(&self, call: &CallContext, request: JobRequest) -> Result<JobReply, RequestError> {
        let checked = self.check(call, "Jobs/Open", SUBMIT);
        checked.map_err(|error| CommandError::Invalid {
            field: "caller",
            why: error.message,
        })?;
        let reply = match request {
            JobRequest::Open(open) => {
                let opened = open_job(self, call, 0, None, *open).await?;
                Reply::Opened {
                    job: opened.job,
                    phase: opened.phase,
                    next_offset: opened.next_offset,
                    trace: opened.trace,
                    repeated: opened.repeated,
                }
            }
            JobRequest::Append { job, offset, photos } => {
                let next_offset = append_photos(self, call, 0, Append { job, offset, photos }).await?;
                Reply::Appended { next_offset }
            }
            JobRequest::Close { job, total, partial } => {
                if partial {
                    self.write(call, 0, ClosePartial { job, total }).await?;
                } else {
                    self.write(call, 0, Close { job, total }).await?;
                }
                Reply::Done
            }
            JobRequest::List { job, task } => {
                let PhotoList { first, photos } = self.load(call, 0, GetPhotos { job, task }).await?;
                return Ok(JobReply::Listed { first, photos });
            }
        };
        Ok(JobReply::Applied(reply))
    }
}
