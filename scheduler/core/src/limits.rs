//! Bounds of the core as named constants. Some are only default values: for
//! [`crate::state::cluster::settings::Settings`], which an operator can change for the whole cluster, and for
//! [`Limits`], which simulations vary.
//!
//! This file has the limits that clients and workers meet. The others are in `limits/`, by topic.

pub use rebound_proto::limits::{
    APPEND_BYTES_MAX, APPEND_PHOTOS_MAX, DOCUMENT_PART_BYTES_MAX, FRAME_BYTES, FRAME_BYTES_MAX, LIST_MAX,
    PEER_MESSAGE_BYTES_MAX, RESULT_BYTES_MAX, RESULTS_PAGE_MAX, ROW_BYTES_MAX, URI_BYTES_MAX,
};

use crate::types::{MILLISECOND, SECOND};

mod fleet;
mod past;
mod replica;
mod scheduling;
mod sleep;

pub use fleet::*;
pub use past::*;
pub use replica::*;
pub use scheduling::*;
pub use sleep::*;

/// Interval between a worker's heartbeats, in µs.
pub const WORKER_HEARTBEAT: u64 = SECOND;
/// Default silence after which a worker is lost, in µs. Time in which the leader's process was paused does not count.
pub const WORKER_LEASE: u64 = 10 * SECOND;
/// Default time added to a worker's lease while the worker has not yet spoken to a new leader, in µs.
pub const FAILOVER_GRACE: u64 = 60 * SECOND;
/// Shortest worker lease that can be set, in µs: two heartbeats of a worker.
pub const WORKER_LEASE_MIN: u64 = 2 * WORKER_HEARTBEAT;
/// How long a suspect photo (its recogniser crashed or timed out earlier) waits after its worker was lost, before
/// another worker gets it, in µs. This is both the default and the minimum. An agent that hears no leader stops such a
/// photo after 10 s. The other 20 s allow for messages in flight, clock differences, and the time that the recogniser's
/// process takes to exit.
pub const SUSPECT_WAIT: u64 = 30 * SECOND;
/// How long a job may stay open by default before the cluster closes it, in µs.
pub const OPEN_FOR: u64 = 15 * 60 * SECOND;
/// Default time for which an idempotency key is remembered, in µs.
pub const KEY_FOR: u64 = 24 * 3600 * SECOND;
/// Default time for which a job is kept after it ended, in µs.
pub const RETENTION: u64 = 7 * 24 * 3600 * SECOND;
/// Maximum number of photos that an environment may have in the queue by default, unless it has its own limit.
pub const WAITING_PER_ENVIRONMENT_MAX: u64 = 20_000_000;
/// Maximum number of photos of an environment that workers may hold at once by default, unless it has its own limit.
pub const ASSIGNED_PER_ENVIRONMENT_MAX: u64 = 10_000_000;
/// Maximum number of photos that may wait in the whole cluster by default.
pub const PHOTOS_WAITING_MAX: u64 = 20_000_000;
/// Default limit on the bytes that the whole cluster stores for jobs that have not ended.
pub const OPEN_BYTES_MAX: u64 = 4 * 1024 * 1024 * 1024;
/// How many bytes each job counts towards [`OPEN_BYTES_MAX`], besides its own text.
pub const JOB_BYTES: u64 = 512;
/// How many bytes each photo counts towards [`OPEN_BYTES_MAX`], besides its URI.
pub const PHOTO_BYTES: u64 = 16;
/// Default: an environment can count as overloaded once its waiting photos take longer than this to process, in µs.
pub const SHED_AFTER: u64 = 2 * SECOND;
/// Largest fair-share weight of an environment.
pub const WEIGHT_MAX: u32 = 1_000;
/// Maximum number of expired idempotency keys that one log entry deletes.
pub const EXPIRE_KEYS_MAX: usize = 1_024;
/// Maximum number of jobs that one entry deletes.
pub const EXPIRE_JOBS_MAX: usize = 512;
/// Maximum number of appends that one entry marks as past their deadline.
pub const OVERDUE_APPENDS_MAX: usize = 1_024;
/// Limits a log entry that marks appends (batches of photos added to a job) as past their deadline. The entry takes no
/// further append once its appends total this many photos. Later entries mark the rest.
pub const OVERDUE_TASKS_MAX: u64 = 16_384;
/// Default and maximum of the setting `expire_rows`, the approximate limit on records that one log entry removes. It
/// covers the records of deleted jobs and of expired secrets, workers and documents.
pub const EXPIRE_ROWS_MAX: usize = 2_048;
/// Maximum number of idempotency keys that are remembered for one environment at once, by default.
pub const KEYS_PER_ENVIRONMENT_MAX: u64 = 1_000_000;

/// Maximum number of photos in a job.
pub const TASKS_PER_JOB_MAX: u64 = 100_000;
/// Maximum number of appends to one job: enough for 100 000 photos with URIs of the greatest length.
pub const APPENDS_PER_JOB_MAX: u32 = 1_024;
/// Maximum number of tasks in a bulk job that states its total.
pub const BULK_TASKS_MAX: u64 = 20_000_000;
/// Maximum number of appends to such a job: enough for [`OPEN_BYTES_MAX`].
pub const BULK_APPENDS_MAX: u32 = 32_768;
/// Maximum number of ranges of tasks in one part of a job's results.
pub const PART_RANGES_MAX: usize = 8_192;
/// Maximum number of places below which one environment's jobs may have their destination.
pub const RESULT_PLACES_MAX: usize = 100;
/// Maximum number of endings of files that a recogniser names.
pub const INPUT_ENDINGS_MAX: usize = 64;
/// Longest log entry, in bytes.
pub const ENTRY_BYTES_MAX: usize = 1024 * 1024;
/// Longest result that workers may send while the cluster runs at a version below 5, in bytes. Older builds accept no
/// longer results.
pub const RESULT_BYTES_BEFORE: usize = 16 * 1024;
/// Longest failure message that a worker may report, in bytes.
pub const MESSAGE_BYTES_MAX: usize = 1_024;
/// Longest name of a job, environment, actor, worker, recogniser, zone and so on, in bytes.
pub const NAME_BYTES_MAX: usize = 64;
/// Longest idempotency key, in bytes.
pub const KEY_BYTES_MAX: usize = 256;
/// Maximum number of labels of a job.
pub const LABELS_MAX: usize = 16;
/// Highest priority of a job.
pub const PRIORITY_MAX: u32 = 100;
/// Priority of a job that sets none on the command line.
pub const PRIORITY_DEFAULT: u8 = 50;
/// Priority of a visit's photos, unless their environment or their caller sets another. `apply` depends on it.
pub const VISIT_PRIORITY: u8 = 70;
/// Deadline of a visit's photos in µs, unless their environment or their caller sets another. `apply` depends on it.
pub const VISIT_DEADLINE: u64 = 5 * 60 * SECOND;
/// Maximum number of attempts at one photo that a job's spec may ask for.
pub const ATTEMPTS_MAX: u32 = 10;
/// Longest time limit of one photo, in µs.
pub const PHOTO_TIMEOUT_MAX: u64 = rebound_proto::limits::TASK_TIMEOUT_MAX;
/// Furthest that a deadline may lie in the future, in µs.
pub const DEADLINE_MAX: u64 = 366 * 24 * 3600 * SECOND;

/// Maximum number of slots of a worker.
pub const SLOTS_MAX: u32 = 1_024;
/// Maximum number of recognisers a worker may name.
pub const RECOGNISERS_PER_WORKER_MAX: usize = 64;
/// Maximum number of workers with a live session at once.
pub const WORKERS_MAX: usize = 10_000;
/// Maximum number of ended worker sessions that are remembered.
pub const WORKERS_GONE_KEPT: usize = 1_000;
/// Maximum number of environments in a cluster.
pub const ENVIRONMENTS_MAX: usize = 1_000;
/// Maximum number of users plus workers with a certificate that the state remembers.
pub const HOLDERS_MAX: usize = 100_000;
/// Longest time for which the state remembers a worker after its last certificate was ordered, in µs. A worker that
/// renews its certificate later than this must enrol again.
pub const WORKER_KNOWN_FOR: u64 = 7 * 24 * 3600 * SECOND;
/// Maximum number of secrets (login codes, bearer tokens and workers' tokens) at once.
pub const SECRETS_MAX: usize = 10_000;
/// An environment with this many users, revoked ones included, gets more only from an admin.
pub const ENVIRONMENT_USERS_MAX: usize = 5_000;
/// An environment with this many secrets gets more only from an admin.
pub const ENVIRONMENT_SECRETS_MAX: usize = 1_000;
/// A user with this many secrets gets more only from an admin.
pub const USER_SECRETS_MAX: usize = 20;
/// A session ends once its user has signed out of this many later ones. The meaning of stored records depends on it.
pub const USER_SIGN_OUTS_MAX: usize = 100;
/// How many of [`HOLDERS_MAX`] and of [`SECRETS_MAX`] tenants cannot take, in percent. Admins and workers need them.
pub const ACCESS_RESERVE_PERCENT: usize = 20;
/// How much of each limit of the cluster is [reserved](crate::share::Share) for single environments, in percent.
pub const RESERVED_PERCENT: u64 = 10;
/// Maximum number of places of photos, in all environments together.
pub const PLACES_MAX: usize = 10_000;
/// Maximum number of places that one request adds or removes.
pub const PLACES_AT_ONCE_MAX: usize = 100;
/// Longest place of photos, in bytes.
pub const PLACE_BYTES_MAX: usize = 1_024;
/// Longest time for which a secret is valid, in µs: a year.
pub const SECRET_LASTS_MAX: u64 = 365 * 24 * 3600 * SECOND;
/// Longest name of a document, in bytes: enough for `report/` and the longest name of a visit.
pub const DOCUMENT_NAME_BYTES_MAX: usize = 128;
/// Longest note on a document's revision, in bytes. Lists show this note.
pub const DOCUMENT_NOTE_BYTES_MAX: usize = 2_048;
/// Largest document, in bytes.
pub const DOCUMENT_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Maximum number of revisions that are kept of a document. The oldest one is deleted first.
pub const DOCUMENT_REVISIONS_MAX: u64 = 20;
/// Once a cluster has this many revisions of documents, it accepts no new documents. It still accepts new revisions of
/// existing documents.
pub const DOCUMENTS_MAX: usize = 10_000_000;
/// [`DOCUMENTS_MAX`] below cluster version [`VISITS`](crate::version::VISITS).
pub const DOCUMENTS_MAX_BEFORE_VISITS: usize = 2_000_000;
/// Maximum number of visits in a cluster.
pub const VISITS_MAX: usize = 4_000_000;
/// Maximum number of photos with the client's own ids in a visit, with replaced and deleted ones.
pub const VISIT_PHOTOS_MAX: usize = 500;
/// How many bytes of uploaded photos an environment may keep by default.
pub const UPLOAD_QUOTA_BYTES: u64 = 5 << 30;
/// How long an uploaded photo is kept by default, in µs.
pub const UPLOAD_RETENTION: u64 = 7 * 24 * 3600 * SECOND;
/// Longest time that an environment may choose instead of [`UPLOAD_RETENTION`], in µs.
pub const UPLOAD_RETENTION_MAX: u64 = 366 * 24 * 3600 * SECOND;
/// A stored file must be added to its visit within this time, in µs. Otherwise it is deleted.
pub const UPLOAD_ADD_WITHIN: u64 = 600 * SECOND;
/// Maximum number of visits that one call for a list looks at.
pub const VISITS_SCANNED_MAX: usize = 20_000;
/// By default, an open visit closes as partial after this time without a new photo, in µs.
pub const VISIT_IDLE: u64 = 2 * 3600 * SECOND;
/// Longest time that a caller may choose instead of [`VISIT_IDLE`], in µs.
pub const VISIT_IDLE_MAX: u64 = 7 * 24 * 3600 * SECOND;
/// A worker is kept ready for an open visit for this time after it was opened or got its last photo, in µs.
pub const VISIT_ACTIVE: u64 = 10 * 60 * SECOND;
/// How many open visits a scaling round looks at, the most recently active first.
pub const ACTIVE_VISITS_SCANNED_MAX: usize = 2_000;
/// Maximum number of pairs of an environment and a recogniser for which a worker is kept ready.
pub const EXPECTED_MAX: usize = 32;
/// A job that names no date joins a closed visit of its name up to this many days after the visit's last job. It is
/// less than a week, so that next week's `monday` is another visit.
pub const VISIT_JOIN_DAYS: i32 = 5;
/// A rep's answers go into one revision of the report once she has given none for this time, in µs.
pub const ANSWERS_QUIET: u64 = 10 * 60 * SECOND;
/// How long a report is kept, in µs: 90 days.
pub const REPORT_LASTS: u64 = 90 * 24 * 3600 * SECOND;
/// How long a list of answers is kept, in µs: a day more than jobs by default. After that, the report has them.
pub const ANSWERS_LAST: u64 = RETENTION + 24 * 3600 * SECOND;
/// Longest lifetime that can be set for a revision, in µs: ten years. One without a lifetime never expires.
pub const DOCUMENT_LASTS_MAX: u64 = 3_660 * 24 * 3600 * SECOND;
/// How much longer an expired report is kept if the jobs of its visit are not deleted yet, in µs: 30 days.
pub const DOCUMENT_STAYS: u64 = 30 * 24 * 3600 * SECOND;
/// The parts of a document are deleted if its last part has not arrived within this time after its first part, in µs.
pub const UPLOAD_LASTS: u64 = 3600 * SECOND;
/// Maximum number of visits' reports that a leader has ordered and not yet received.
pub const REPORTS_AT_ONCE: usize = 64;
/// So many reports of each environment are ordered even beyond [`REPORTS_AT_ONCE`].
pub const REPORTS_RESERVED: usize = 2;
/// A leader orders a visit's report again if it has not been written within this time, in µs.
pub const REPORT_AGAIN: u64 = 30 * SECOND;
/// For how many days audit records are kept by default.
pub const AUDIT_DAYS: u32 = 365;
/// Shortest time for which audit records can be kept, in days, so that nobody can hide a recent action by deleting its
/// record.
pub const AUDIT_DAYS_MIN: u32 = 30;
/// Longest time for which audit records can be kept, in days: ten years.
pub const AUDIT_DAYS_MAX: u32 = 3_660;
/// Longest text in a field of an audit record, in bytes.
pub const AUDIT_WORDS_BYTES_MAX: usize = 512;
/// Maximum number of records in one answer from the audit log.
pub const AUDIT_PAGE_MAX: u32 = 1_000;
/// Maximum number of audit records in one log entry, for calls that a server refused or answered itself. Identical
/// calls share a record. The last record summarises the calls that do not fit.
pub const AUDITED_CALLS_MAX: usize = 16;
/// Maximum number of jobs in a cluster, ended ones included.
pub const JOBS_MAX: usize = 4_000_000;
/// Maximum number of job specs in a cluster. Equal specs of one environment count once.
pub const SPECS_MAX: usize = 10_000;
/// The state stores the outcomes of tasks in pages. One page is one record and covers this many consecutive tasks.
pub const PAGE_TASKS: u64 = 4_096;
/// Maximum number of results in one message of a worker.
pub const RESULTS_PER_REPORT_MAX: usize = 1_024;

/// Maximum number of jobs that one read looks through for those that match its filter. Looking through them takes some
/// milliseconds if they are packed.
pub const LIST_SOON_MAX: usize = 10_000;

/// Maximum number of pushed versions of recognisers.
pub const VERSIONS_MAX: usize = 1_000;
/// Maximum number of files of one version: 32 GiB in whole parts, and a short part for each layer.
pub const VERSION_PARTS_MAX: usize = 2_560;
/// Maximum number of bytes of a version's secrets, with their names.
pub const VERSION_SECRET_BYTES_MAX: usize = 68 * 1024;
/// Maximum number of photos that one process of a recogniser takes at a time.
pub const CONCURRENCY_MAX: u32 = 64;
/// The cluster remembers the manifests of this many installed recognisers: those that were offered last.
pub const INSTALLED_KEPT: usize = 1_024;
