//! Records that are only on disk. The core's answer to a query names them, and [`Load`] reads them.

use rebound_core::query::{FetchAudit, FetchDocument, FetchPhotos, FetchResults, TaskView};
use rebound_core::records::{AttemptRecord, LogRecord, Photos, ResultRecord};
use rebound_core::state::Document;
use rebound_core::state::audit::{AuditRecord, Span};
use rebound_core::types::JobId;

/// A page of a job's results.
#[derive(Debug)]
pub struct ResultsPage {
    /// Each result with its task and its photo's URI.
    pub results: Vec<(u64, String, ResultRecord)>,
    /// The first task of the next page, if there is one.
    pub next: Option<u64>,
}

/// Photos of consecutive tasks.
#[derive(Debug)]
pub struct PhotoList {
    /// The task of the first photo.
    pub first: u64,
    pub photos: Photos,
}

/// Everything that is known about one task.
#[derive(Debug)]
pub struct TaskRecords {
    pub view: TaskView,
    pub uri: String,
    pub record: Option<ResultRecord>,
    pub attempts: Vec<AttemptRecord>,
    pub logs: Vec<LogRecord>,
}

/// Audit records, and where the audit log begins and ends.
#[derive(Debug)]
pub struct AuditPage {
    pub records: Vec<AuditRecord>,
    pub span: Span,
}

/// A document's revision with its content, or with a part of it.
#[derive(Debug)]
pub struct Revision {
    pub revision: u64,
    pub document: Document,
    pub content: Vec<u8>,
}

/// Why records were not read.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The job was deleted between the query and the read from disk.
    #[error("job {0} was deleted")]
    JobGone(JobId),
    /// A record that must exist is missing or damaged.
    #[error("{0}")]
    Unreadable(String),
}

/// The store's reader. Its methods block.
pub trait KeptRecords {
    fn results(&self, fetch: FetchResults) -> Result<ResultsPage, LoadError>;
    fn photos(&self, fetch: FetchPhotos) -> Result<PhotoList, LoadError>;
    fn task(&self, view: TaskView) -> Result<TaskRecords, LoadError>;
    fn audit(&self, fetch: FetchAudit) -> Result<AuditPage, LoadError>;
    fn document(&self, fetch: FetchDocument) -> Result<Revision, LoadError>;
}

/// A query's output that names records on disk.
pub trait Load {
    type Loaded: Send + 'static;

    /// Reads the records.
    fn load(self, records: &dyn KeptRecords) -> Result<Self::Loaded, LoadError>;
}

macro_rules! loads {
    ($($output:ty => $method:ident -> $loaded:ty;)*) => {$(
        impl Load for $output {
            type Loaded = $loaded;

            fn load(self, records: &dyn KeptRecords) -> Result<$loaded, LoadError> {
                records.$method(self)
            }
        }
    )*};
}

loads! {
    FetchResults => results -> ResultsPage;
    FetchPhotos => photos -> PhotoList;
    TaskView => task -> TaskRecords;
    FetchAudit => audit -> AuditPage;
    FetchDocument => document -> Revision;
}
