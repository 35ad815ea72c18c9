//! The entries of the log. [`Command`] lists everything that can change the replicated state.

use bytes::Bytes;
use rebound_proto::agent::Steps;
use serde::{Deserialize, Serialize};

use crate::event::Cause;
use crate::place::Place;
use crate::policy::BuyingPolicy;
use crate::records::Added;
use crate::records::photos::Photos;
use crate::records::rows::Rows;
use crate::state::cluster::access::{Purpose, Revocation, Role, SigningKey, Subject};
use crate::state::cluster::members::Founder;
use crate::state::cluster::settings::{Setting, Settings};
use crate::state::fleet::buying::Settled;
use crate::state::fleet::observations::MachineObservation;
use crate::state::work::bulk::{BulkStep, BulkTerms};
use crate::state::work::resume::ResumeJob;
use crate::state::work::uploads::{NewPhoto, UploadCommand};
use crate::state::work::visits::VisitCommand;
use crate::types::{
    Caller, ClusterId, EntryId, Fence, Index, InstanceId, JobId, MicroUsd, Pool, ReplicaId, Time, TraceId,
    WorkerId,
};
use crate::version::{self, Build};

mod deadline;
mod plan;
mod scale;
mod spec;
mod stored_spec;
mod visit_terms;

pub use deadline::Deadline;
pub use plan::{Assign, AssignReason, Plan, Reassign};
pub use scale::*;
pub use spec::{Join, Pushed, Spec};
pub use visit_terms::{Inherit, VisitTerms};

/// The oldest cluster version. Every build can read entries with this version.
pub const ENTRY_VERSION: u16 = crate::version::FIRST;

/// One entry of the log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// The cluster version that the leader's applied state had when this entry was proposed. It is the first field, so
    /// that a build that does not know this version can stop before it decodes the rest.
    pub version: u16,
    /// The time stamp that the leader gave this entry.
    pub at: Time,
    /// Who asked for the command.
    pub by: Caller,
    /// The trace id of the client's request; zeros if no client asked for the command.
    pub trace: TraceId,
    /// The command to apply.
    pub command: Command,
}

/// Every command. Add new variants only at the end, because a variant is encoded by its position.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Command {
    /// Begins a new cluster.
    Begin {
        cluster: ClusterId,
        cluster_version: u16,
        settings: Box<Settings>,
        /// The cluster's first servers, all voters.
        founders: Vec<Founder>,
    },
    /// Opens a job, with none, some or all of its photos.
    Open(Box<Open>),
    /// Adds photos to an open job.
    Append { job: JobId, offset: u64, photos: Photos },
    /// Closes a job: it takes no more photos. `total` is how many photos the job must have.
    Close {
        job: JobId,
        total: u64,
        /// True if the job's visit is known to lack photos.
        #[serde(with = "Added::<8, 110>")]
        partial: bool,
    },
    /// Closes a job that was open for too long.
    CloseExpired { job: JobId },
    /// Cancels a job. It keeps the results that it has.
    Cancel { job: JobId },
    /// A worker joins, and its session begins. An earlier session under the same name ends, unless it belongs to the
    /// same agent process: then that session continues instead.
    WorkerJoined(Box<Join>),
    /// A worker was silent for its whole lease: its session ends.
    WorkerLost { worker: WorkerId },
    /// Drains a worker: it gets no new work.
    WorkerDrain { worker: WorkerId },
    /// A worker has announced that it leaves: its session ends.
    WorkerLeft { worker: WorkerId },
    /// A plan: which worker gets which tasks.
    ApplyPlan(Plan),
    /// Results and failures that a worker reports.
    RecordResults {
        worker: WorkerId,
        results: Vec<TaskResults>,
    },
    /// Adds one to the environment's probe counter. Clients use this to test whether the cluster accepts writes.
    Ping,
    /// Changes settings of the cluster.
    Settings(Vec<(Setting, u64)>),
    /// Sets the cluster's clock forward to the wall clock at once. In an idle cluster, the leader also writes this
    /// command so that the state's clock keeps advancing.
    AcceptClock { wall: Time },
    /// Deletes expired idempotency keys (`keys`: the jobs that were opened with them) and expired jobs (`jobs`). Also
    /// deletes expired secrets, documents and records of workers' certificates, and handles the timers of visits.
    Expire { keys: Vec<JobId>, jobs: Vec<JobId> },
    /// Changes an environment's weight and limits. Creates the environment if it is new.
    Environment(Box<SetQuota>),
    /// Adds a server as a learner. If it is to replace a voter, that voter leaves when the learner is promoted.
    MemberAdd {
        new: Founder,
        replaces: Option<ReplicaId>,
    },
    /// A server has connected for the first time, with the data directory that `incarnation` identifies. If it later
    /// connects with another directory, the other servers ignore the server, because it may have lost votes and
    /// entries.
    MemberMet { server: ReplicaId, incarnation: u64 },
    /// Makes a learner a voter: a joint configuration begins.
    MemberPromote { server: ReplicaId },
    /// Removes a server: a learner at once, a voter through a joint configuration, which begins here.
    MemberRemove { server: ReplicaId },
    /// Ends the joint configuration: from then on, only the new voters count.
    MembersSettle,
    /// The deadlines of these batches of photos have passed. A batch is what one call added to a job; it is identified
    /// by the job and the index of its first photo.
    Overdue { appends: Vec<(JobId, u64)> },
    /// Turns the state of a backup into a new cluster. It is the first entry after those that were backed up, and only
    /// a restore writes it.
    Restore {
        cluster: ClusterId,
        /// The servers of the new cluster, all voters.
        founders: Vec<Founder>,
    },
    /// Raises the cluster's version, from the next entry on.
    FinalizeUpgrade { to: u16 },
    /// A server reports that it runs this build.
    MemberBuild { server: ReplicaId, build: Build },
    /// A plan for machines: which to launch, start, stop and release.
    Scale(Box<Scale>),
    /// The result of calling the cloud for a launch.
    LaunchSettled(Box<Settled>),
    /// Observations of machines, such as that one runs or has ended.
    MachinesObserved(Vec<MachineObservation>),
    /// New spot prices, each with the time from which it applies. A pool is included only if one of the cluster's
    /// machines runs there, or ended there at most [`REPRICED_WITHIN`](crate::limits::REPRICED_WITHIN) ago. The prices
    /// of one pool are sorted by time.
    Prices(Vec<(Pool, MicroUsd, Time)>),
    /// Terminates these machines, because their agents did not join in time.
    NeverJoined(Vec<InstanceId>),
    /// Puts a buying policy in force. `check` makes this a compare-and-set: the command is refused if the present
    /// policy was not set by the entry at this index.
    SetPolicy {
        policy: Box<BuyingPolicy>,
        check: Option<Index>,
    },
    /// Begins a freeze, with `why` as the operator's reason. During a freeze no machine is launched, and none is
    /// released only to save money. `None` ends the freeze.
    Freeze { why: Option<String> },
    /// Releases the brake that stops launches.
    Thaw,
    /// Bans launches in a pool until this time; `None` lifts the ban, and opens the pool if it is closed.
    Ban {
        pool: Pool,
        until: Option<Time>,
        why: String,
    },
    /// Records the load of a quarter hour that has ended. `begun`: when it began. `quarter`: its number in the week.
    /// `took`: for each recogniser, the rate that was needed to do all photos in time, in photos per 10^12 µs.
    QuarterOver {
        begun: Time,
        quarter: u16,
        took: Vec<(String, u64)>,
    },
    /// Measured speeds: recogniser, instance type, and the mean time in µs between two completed photos on one machine
    /// of that type with all slots busy.
    Measured(Vec<(String, String, u64)>),
    /// What single hours cost according to the cloud's bill: the hour's number since 1970, and its cost in millionths
    /// of USD.
    Billed(Vec<(u64, u64)>),
    /// Tries a buying policy beside the one in force, without buying anything; `None` ends that.
    Shadow { policy: Option<Box<BuyingPolicy>> },
    /// Undoes the drain of a worker: the worker gets work again. Refused for workers on machines that the cluster
    /// bought.
    WorkerResume { worker: WorkerId },
    /// Creates a user, changes the user's role, or makes a revoked user valid again. Creates no environment.
    UserSet {
        environment: String,
        name: String,
        role: Role,
    },
    /// Revokes a user: the user's certificates are no longer accepted, and the user's secrets are deleted.
    UserRevoke { environment: String, name: String },
    /// Adds a secret that is valid for `lasts` µs. `uses`: how often it can be redeemed; bearer tokens have no such
    /// limit. The log has only the secret's sha256.
    SecretAdd {
        hash: [u8; 32],
        purpose: Purpose,
        lasts: u64,
        uses: u32,
        /// The fingerprint of the authority that the secret's invitation names; empty: not known.
        #[serde(with = "Added::<8, 50>")]
        authority: String,
    },
    /// Authorises a certificate, whose serial number is this entry's id. If `hash` is set, the secret with this hash is
    /// redeemed. Otherwise the server that received the request has already authenticated the caller: either the holder
    /// of a certificate who renews it, or a machine whose identity the cloud has confirmed.
    Enrol {
        hash: Option<[u8; 32]>,
        subject: Option<Subject>,
        /// When the certificate expires, by the wall clock.
        #[serde(with = "Added::<8, 51>")]
        until: Option<Time>,
    },
    /// Records that a bearer token was used. Servers write this about once an hour while a token is in use.
    SecretUsed { hash: [u8; 32] },
    /// Adds API calls to the audit log that no other command records: refused calls, and calls that a server answers
    /// without writing a log entry.
    AuditCalls(Vec<AuditedCall>),
    /// Sets how many days audit records are kept.
    AuditFor { days: u32 },
    /// Changes the addresses of a server.
    MemberMove {
        server: ReplicaId,
        peer: String,
        client: String,
    },
    /// Writes a part of a document of the caller's environment.
    Document(Box<Part>),
    /// Records that a revision of a document was sent to its receiver, or that sending it was abandoned.
    DocumentSent {
        environment: String,
        name: String,
        revision: u64,
        sent: Sent,
    },
    /// Opens, closes or summarises a visit.
    Visit(Box<VisitCommand>),
    /// Revokes a worker or a secret.
    Revoke { what: Revocation },
    /// A `UserSet`, `UserRevoke` or `SecretAdd` of a caller who is no admin. It is refused if it concerns another
    /// environment, an admin or a monitor, or exceeds the environment's quota.
    Delegated { command: Box<Command> },
    /// Sets the key that signs sessions and shared links, unless the cluster has one.
    SetSigningKey { key: SigningKey },
    /// Redeems the link with this hash.
    SignIn { hash: [u8; 32] },
    /// Deletes photos of a visit, or changes an environment's settings for uploads.
    Upload(UploadCommand),
    /// Environments go to sleep or wake, or the cluster prepares for the end of its servers.
    Sleep(Box<crate::state::SleepChange>),
    /// A step of a roll of the servers, or a change of the generations of workers.
    Roll(Box<crate::state::rolls::RollCommand>),
    /// Moves visits between memory and disk.
    Past(crate::state::past::PastCommand),
    /// Ends the user's session whose link was made at this time.
    SignOut { user: Subject, session: Time },
    /// Records the parts of the cloud that the leader doubts. Also releases a brake that need not wait for a person.
    Health(crate::state::Doubts),
    /// Pushes, chooses or deletes a version of a recogniser.
    Recogniser(Box<crate::state::recognisers::RecogniserCommand>),
    /// Adds, renames or forgets a person, or changes her account at a provider.
    Person {
        user: Subject,
        change: Box<crate::state::access::PersonChange>,
    },
    /// Records how much memory a recogniser turns out to need.
    SetMemory(crate::state::SetMemory),
    /// Lets a cancelled job go on.
    ResumeJob(Box<ResumeJob>),
    /// Stops a bulk job at its limit, or records a step of writing its results.
    Bulk { job: JobId, step: BulkStep },
}

/// A part of a new revision of a document. A small document has a single part, which is both first and last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The document's name, such as `catalogue`.
    pub name: String,
    /// The newest revision that the writer knows; 0: none. The command is rejected if the document's newest revision is
    /// a different one, unless the command is a retry of the part that completed that revision.
    pub after: u64,
    /// Identifies the upload to which this part belongs: the id of the log entry with its first part. 0 in the first
    /// part itself.
    pub upload: EntryId,
    /// The number of this part, from 0.
    pub number: u32,
    /// This part of the content.
    pub content: Bytes,
    /// Set in the last part, which makes the revision visible.
    pub finish: Option<Finish>,
}

impl Part {
    /// Splits a document's content into parts; see [`rebound_proto::document_parts`].
    pub fn split(content: &Bytes) -> impl Iterator<Item = (u32, Bytes, bool)> + '_ {
        rebound_proto::document_parts(content)
    }
}

/// Metadata of a whole revision of a document, sent with the revision's last part.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finish {
    /// The revision's content reflects all changes of the replicated state up to this log entry. 0: the content does
    /// not depend on the state.
    pub basis: EntryId,
    /// What lists show of the revision.
    pub note: String,
    /// After how many µs the revision expires; 0: never. An expired revision is deleted, unless the visit that it
    /// belongs to still needs it. Regardless of expiry, a document keeps only its newest revisions.
    pub lasts: u64,
    /// True if the revision must be sent to a receiver outside the cluster.
    pub send: bool,
}

/// Whether a revision was sent to its receiver outside the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Sent {
    /// The revision must still be sent.
    NotYet,
    /// The receiver has confirmed the revision.
    Delivered,
    /// Sending was abandoned, because the receiver did not accept the revision in time.
    GivenUp,
}

/// An API call to record in the audit log. A server refused it, or answered it without writing a log entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AuditedCall {
    /// The caller's environment; empty if the caller was not authenticated.
    pub environment: String,
    /// The caller's name; empty if the caller was not authenticated.
    pub actor: String,
    /// The IP address from which the call came; empty if it is not known.
    pub from: String,
    /// The call, such as `Jobs/Cancel`.
    pub call: String,
    /// Why the call was refused, as the caller was told; empty: it was answered.
    pub why: String,
    /// How many calls this stands for.
    pub times: u32,
}

impl Command {
    /// Estimated size of the command in the log, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        /// Allowance in bytes for all fields that are not counted below.
        const HEAD: usize = 128;
        HEAD + match self {
            Command::Open(open) => {
                let bulk = open.bulk.as_ref().map_or(0, |bulk| bulk.bytes());
                open.photos.packed().len() + open.key.len() + open.spec.parameters.len() + bulk
            }
            Command::Bulk {
                step: BulkStep::BeginPart { tasks, .. },
                ..
            } => tasks.len() * 10,
            Command::Append { photos, .. } => photos.packed().len(),
            Command::RecordResults { results, .. } => results.iter().map(|report| report.bytes() + 32).sum(),
            Command::ApplyPlan(plan) => (plan.assign.len() + plan.reassign.len()) * 32,
            Command::Settings(changes) => changes.len() * 12,
            Command::Expire { keys, jobs } => (keys.len() + jobs.len()) * 10,
            Command::Overdue { appends } => appends.len() * 20,
            Command::UserSet {
                environment, name, ..
            }
            | Command::UserRevoke { environment, name } => environment.len() + name.len(),
            Command::SecretAdd { hash, purpose, .. } => {
                hash.len() + purpose.subject().map_or(0, Subject::bytes)
            }
            Command::Enrol { hash, subject, .. } => {
                hash.map_or(0, |hash| hash.len()) + subject.as_ref().map_or(0, Subject::bytes)
            }
            Command::SecretUsed { hash } => hash.len(),
            Command::SignOut { user, .. } => user.bytes(),
            Command::Person { user, change } => user.bytes() + change.bytes(),
            Command::Health(doubts) => doubts.0.values().map(|doubt| doubt.words.len() + 128).sum(),
            Command::Delegated { command } => command.bytes(),
            Command::Environment(change) => change
                .places()
                .map(|place| place.uri.len() + place.key.len())
                .sum(),
            Command::Past(command) => command.bytes(),
            Command::Recogniser(command) => command.bytes(),
            Command::Document(part) => part.content.len() + part.name.len(),
            _ => 0,
        }
    }

    /// The cluster version that introduced this command. Do not propose the command while the cluster runs at a lower
    /// version.
    pub fn since(&self) -> u16 {
        match self {
            Command::MemberBuild { .. } => version::BUILDS,
            Command::WorkerResume { .. } => version::RESUME,
            Command::UserSet {
                role: Role::Rep | Role::Monitor,
                ..
            } => version::WEB,
            Command::SecretAdd {
                purpose: Purpose::Link(_),
                ..
            }
            | Command::SetSigningKey { .. }
            | Command::SignIn { .. } => version::WEB,
            Command::UserSet { .. }
            | Command::UserRevoke { .. }
            | Command::SecretAdd { .. }
            | Command::Enrol { .. }
            | Command::SecretUsed { .. } => version::ACCESS,
            Command::AuditCalls(_) | Command::AuditFor { .. } => version::AUDIT,
            Command::MemberMove { .. } => version::MOVE,
            Command::Past(_) => version::PAST_VISITS,
            Command::SignOut { .. } => version::SIGN_OUT,
            Command::Delegated { command } => command.since().max(version::WEB),
            Command::Person { .. } => version::PEOPLE,
            Command::Health(_) => version::HEALTH,
            Command::SetMemory(_) => version::BLAME,
            Command::ResumeJob(_) | Command::Bulk { .. } => version::BULK,
            Command::Recogniser(_) => version::PUSH,
            Command::Roll(command) if command.revokes() => version::HEALTH,
            Command::Roll(_) => version::ROLLS,
            Command::Document(_) | Command::DocumentSent { .. } => version::DOCUMENTS,
            Command::Visit(command) => command.since(),
            Command::Upload(_) => version::WEB,
            Command::Sleep(_) => version::SLEEP,
            Command::Revoke { .. } => version::REVOCATION,
            Command::Environment(change) if change.places().next().is_some() => version::PLACES,
            Command::Settings(changes)
                if changes.iter().any(|(one, _)| *one == Setting::RequirePhotoPlaces) =>
            {
                version::PLACES
            }
            Command::SetPolicy { policy, .. } | Command::Shadow { policy: Some(policy) }
                if policy.has_minutes() =>
            {
                version::MINUTES
            }
            Command::Open(open) if open.spec.minute.is_some() => version::JOB_MINUTES,
            _ => version::FIRST,
        }
    }
}

/// Changes to an environment's weight, limits and places. Fields that are `None` stay as they are.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetQuota {
    /// The environment's name.
    pub name: String,
    /// The environment's fair-share weight, 1 to [`crate::limits::WEIGHT_MAX`]: its share of the workers while other
    /// environments have work too.
    pub weight: Option<u32>,
    /// Maximum number of the environment's photos in the queue; 0: the setting `waiting_max` applies.
    pub max_waiting: Option<u64>,
    /// Maximum number of the environment's jobs that have not ended; 0: the setting `live_jobs_max` applies.
    pub max_jobs: Option<u64>,
    /// Maximum number of the environment's photos that workers may hold at once; 0: the setting `given_max` applies.
    pub max_assigned: Option<u64>,
    /// Places of photos that the environment gets.
    #[serde(with = "Added::<8, 52>")]
    pub add_places: Vec<Place>,
    /// Places of photos that the environment loses.
    #[serde(with = "Added::<8, 53>")]
    pub remove_places: Vec<Place>,
    /// The recogniser of visits that name none; empty: the default.
    #[serde(with = "Added::<9, 50>")]
    pub recogniser: Option<String>,
    /// See [`VisitTerms::priority`].
    #[serde(with = "Added::<15, 31>")]
    pub visit_priority: Option<u8>,
    /// See [`VisitTerms::deadline`].
    #[serde(with = "Added::<15, 32>")]
    pub visit_deadline: Option<u64>,
    /// Places below which the environment's jobs may have their destination from now on.
    #[serde(with = "Added::<19, 8>")]
    pub add_results: Vec<String>,
    /// Such places that the environment loses.
    #[serde(with = "Added::<19, 9>")]
    pub remove_results: Vec<String>,
}

impl SetQuota {
    /// The places that are added or removed.
    pub(crate) fn places(&self) -> impl Iterator<Item = &Place> {
        self.add_places.iter().chain(&self.remove_places)
    }
}

/// A job to open.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Open {
    /// The caller's idempotency key; empty: none.
    pub key: Vec<u8>,
    /// The job's name, shown to people.
    pub name: String,
    /// The job's labels: keys and values, sorted by key, each key once.
    pub labels: Vec<(String, String)>,
    /// The job's priority, 0 to 100. In an environment, jobs with a higher priority come first.
    pub priority: u8,
    /// When all photos of the job should be done.
    pub deadline: Deadline,
    /// Which recogniser runs the job's photos, and how.
    pub spec: Spec,
    /// The job's first photos, or all of them.
    pub photos: Photos,
    /// True if `photos` has all photos of the job: the job is closed at once.
    pub close: bool,
    /// Set if the job's only photo has the client's own id in a visit. The id then makes the request safe to repeat.
    #[serde(with = "Added::<9, 30>")]
    pub photo: Option<Box<NewPhoto>>,
    /// What the job takes from its environment's [`VisitTerms`].
    #[serde(with = "Added::<15, 30>")]
    pub inherit: Inherit,
    /// Set for a bulk job.
    #[serde(with = "Added::<19, 10>")]
    pub bulk: Option<Box<BulkTerms>>,
}

/// Attempts of consecutive tasks that ended in the same way, reported together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskResults {
    /// The job that the tasks belong to.
    pub job: JobId,
    /// Index in the job of the first task that is reported.
    pub first: u64,
    /// The fence of the attempts: the index of the entry that gave the tasks to the worker.
    pub fence: Fence,
    /// Why the attempts gave no result; `None`: they succeeded.
    pub cause: Option<Cause>,
    /// The results or error messages, one for each task, in the order of the tasks.
    pub rows: Rows,
    /// The first bytes of the digest of the recogniser that made the attempts, if one did.
    #[serde(with = "Added::<16, 4>")]
    pub version: Option<[u8; 4]>,
    /// What it printed during each attempt. Empty if it printed nothing during any.
    #[serde(with = "Added::<16, 5>")]
    pub logs: Vec<Bytes>,
    /// True if the leader does not blame the photos for the failure. They wait again, and use up no attempt.
    #[serde(with = "Added::<18, 1>")]
    pub is_excused: bool,
    /// The steps of each attempt, counted back from its end. Empty if the worker has timed none.
    #[serde(with = "Added::<18, 2>")]
    pub steps: Vec<Steps>,
}

impl TaskResults {
    /// Size of its rows, logs and steps, in bytes.
    pub fn bytes(&self) -> usize {
        let logs: usize = self.logs.iter().map(|log| log.len() + 2).sum();
        self.rows.bytes() + logs + size_of_val(&self.steps[..])
    }

    /// The index after the last reported task. On overflow it saturates at `u64::MAX`, which is no task's index.
    pub fn end(&self) -> u64 {
        self.first.saturating_add(self.rows.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_of_a_document_are_all_of_it() {
        const MOST: usize = crate::limits::DOCUMENT_PART_BYTES_MAX;
        for (bytes, parts) in [(0, 1), (1, 1), (MOST, 1), (MOST + 1, 2)] {
            let content = Bytes::from(vec![7; bytes]);
            let split: Vec<_> = Part::split(&content).collect();
            let numbers: Vec<_> = split.iter().map(|(number, _, last)| (*number, *last)).collect();
            let expected: Vec<_> = (0..parts).map(|number| (number, number + 1 == parts)).collect();
            assert_eq!(numbers, expected);
            let pieces: Vec<&[u8]> = split.iter().map(|(_, piece, _)| &piece[..]).collect();
            assert_eq!(pieces.concat(), content);
        }
    }
}
