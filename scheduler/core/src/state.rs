//! The replicated state. Start with [`State::apply`], which executes every entry of the log.
//!
//! `apply` is deterministic: its answer depends only on the state and the entry. A command that does not fit is
//! rejected or ignored. This file dispatches commands and implements the simplest. The submodules `work`, `fleet` and
//! `cluster` implement the others.

use serde::{Deserialize, Serialize};

use crate::command::{Command, Entry};
use crate::event::{Event, Fact};
use crate::records::Added;
use crate::records::table::Table;
use crate::reply::{CommandError, Reply};
use crate::types::{ClusterId, EntryId, EnvId, Index, JobId, ReplicaId, Time, TraceId};
use crate::version::Build;

mod bundles;
mod check;
pub(crate) mod cluster;
pub(crate) mod fleet;
mod number;
mod records;
pub(crate) mod sums;
pub(crate) mod work;

use cluster::environments::Environments;
use cluster::members::Members;
use cluster::places::OwnedPlace;
use fleet::control::Controls;
use fleet::decisions::Decisions;
use fleet::launches::Launches;
use fleet::machines::Machines;
use fleet::measures::Measures;
use fleet::policies::Policies;
use fleet::pools::Pools;
use fleet::profile::Profile;
use fleet::spend::Spend;
use work::documents::Documents;
use work::jobs::Jobs;
use work::keys::Keys;
use work::retries::Retries;
use work::runs::Runs;
use work::specs::Specs;
use work::uploads::Uploads;
use work::visits::Visits;
use work::workers::Workers;

pub use bundles::{BUNDLE_FORMAT, BundlesUnfit};
pub use cluster::access::{self, Access, Holder, Purpose, Secret, Subject};
pub use cluster::audit::{self, AuditRecord, AuditTrail};
pub use cluster::environments::{Counts, DEFAULT_RECOGNISER, Environment, Quota};
pub use cluster::limit_use::LimitUse;
pub use cluster::members::{Founder, Member, PeerRefusal, Role, Voters, admits};
pub use cluster::outages::Outages;
pub use cluster::places::PLACE_FIELD;
pub use cluster::restore::Restoration;
pub use cluster::rolls;
pub use cluster::settings::{Setting, Settings};
pub use cluster::shares::{DEFAULT_ENVIRONMENT, PROBE_ENVIRONMENT};
pub use cluster::sleep::{Closing, ClusterSleep, EnvSleep, Sleep, SleepChange};
pub use cluster::totals::Totals;
pub use fleet::buying::{Settled, Started};
pub use fleet::control::{Brake, Control, ShadowPolicy};
pub use fleet::decisions::DecisionKind;
pub use fleet::doubts::{Doubt, Doubts, Fault, Part};
pub use fleet::generations;
pub use fleet::launches::{Choice, ClosureReason, Launch, LaunchSpec, Outcome};
pub use fleet::ledger::Ledger;
pub use fleet::machines::{EndReason, Machine, Spare, Termination};
pub use fleet::observations::MachineObservation;
pub use fleet::ready::StartupTime;
pub use fleet::spend::hour_of;
pub use work::bulk;
pub use work::documents::{self, Document};
pub use work::jobs::{Job, Phase};
pub use work::memory::{LearntMemory, SetMemory};
pub use work::past;
pub use work::recognisers;
pub use work::resume::ResumeJob;
pub use work::runs::{Run, RunKey};
pub use work::uploads;
pub use work::visits;
pub use work::workers::{SessionState, Worker};

/// The error for a state whose cluster version this build does not know.
pub const NEWER: &str =
    "the cluster runs at a version that this build does not know: it is too old. Start a newer one";

/// The single record of values that exist once in a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Meta {
    /// The cluster's id; empty until the cluster has begun.
    pub cluster: ClusterId,
    /// The version of the cluster: `apply` behaves as this version defines.
    pub version: u16,
    /// Index of the last entry applied.
    pub applied: Index,
    /// Raft term of the last entry applied.
    pub applied_term: u64,
    /// The cluster's clock: the greatest time stamp applied, or a later time to which an operator set it.
    pub now: Time,
    /// The settings that operators may change, such as limits and waits.
    pub settings: Settings,
    /// How many reported results and failures did not count because they were stale.
    pub stale_refused: u64,
    /// The greatest id that a server of this cluster ever had. New ids are greater.
    pub last_member: ReplicaId,
    /// Index of the entry that last changed [`State::members`].
    pub members_changed: Index,
    /// The booked cost of machines that is charged to no environment, in millionths of USD; see [`Ledger::shared`].
    pub shared: i64,
    /// Whether all environments sleep, and whether the servers are about to end.
    #[serde(with = "Added::<10, 72>")]
    pub sleep: ClusterSleep,
    /// The totals of the machines that belong to no environment.
    #[serde(with = "Added::<10, 73>")]
    pub totals: Totals,
    /// When a server last sent a backup to its end; `None`: not since the cluster runs at version 9.
    #[serde(with = "Added::<9, 80>")]
    pub last_backup: Option<Time>,
    /// Signs sessions and shared links; `None` until the first link is made.
    #[serde(with = "Added::<9, 10>")]
    pub signing_key: Option<access::SigningKey>,
    /// The restore that made this cluster; `None`: it was founded, or restored below version 10.
    #[serde(with = "Added::<10, 60>")]
    pub restored: Option<Restoration>,
}

/// The result of applying one entry.
#[derive(Debug)]
pub struct Applied {
    /// The answer to the caller of the entry's command.
    pub reply: Result<Reply, CommandError>,
    /// The facts that follow from the entry.
    pub events: Vec<Event>,
    /// True if the retry backoff of some tasks had ended by the entry's time, so that they returned to the queue.
    pub backoffs_ended: bool,
    /// Kept records to write to disk, as keys and values. `apply` never reads them.
    pub kept: Vec<(Vec<u8>, Vec<u8>)>,
    /// Ranges of kept records to delete: from a key (inclusive) to another (exclusive).
    pub kept_gone: Vec<(Vec<u8>, Vec<u8>)>,
}

/// The whole replicated state.
pub struct State {
    meta: Table<(), Meta>,
    /// Environments (tenants), with their counts, limits and costs.
    pub environments: Environments,
    /// Specs of jobs, which many jobs may share.
    pub specs: Specs,
    /// Idempotency keys, and the job that was opened with each one.
    pub keys: Keys,
    /// Jobs and their tasks' outcomes.
    pub jobs: Jobs,
    /// What bulk jobs have beside their record.
    pub bulk: bulk::BulkJobs,
    /// Which worker holds which tasks.
    pub runs: Runs,
    /// Tasks that went from a worker back to the queue, or to another worker.
    pub retries: Retries,
    /// Live sessions of workers, and a limited number of ended ones.
    pub workers: Workers,
    /// Deleted jobs that still have records of appends or retries. Later entries delete those records.
    remains: Table<(EnvId, JobId), ()>,
    /// The servers of the cluster.
    pub members: Members,
    /// The times in which the cluster did not run, and nothing aged.
    pub outages: Outages,
    /// The build that each server last reported.
    builds: Table<ReplicaId, Build>,
    /// The last launches: committed intents to start machines.
    pub launches: Launches,
    /// The machines that the cluster has bought: those that exist, and the last that ended.
    pub machines: Machines,
    /// What the cluster remembers of EC2's capacity pools.
    pub pools: Pools,
    /// Money spent on machines, by the hour, for at least the last eight days.
    pub spend: Spend,
    /// The buying policy in force, the shadow policy, and what stops buying: a freeze or a brake.
    pub control: Controls,
    /// The load of past weeks, by quarter hour of the week.
    pub profile: Profile,
    /// Measured speeds of instance types.
    pub measures: Measures,
    /// The last decisions about machines, and their outcomes.
    pub decisions: Decisions,
    /// The last buying policies, the one in force included.
    pub policies: Policies,
    /// What workers are made from.
    pub generations: generations::Generations,
    /// The last rolls of the servers, and the leaders' load.
    pub rolls: rolls::Rolls,
    /// Who may use the cluster: users, workers with certificates, and hashes of secrets.
    access: Access,
    /// The audit log's summary of each day. The audit records themselves are only on disk.
    audit: AuditTrail,
    /// Documents of environments, such as catalogues and reports.
    pub documents: Documents,
    /// Visits to stores, and which jobs belong to them.
    pub visits: Visits,
    /// The photos of visits that have the client's own ids, and each environment's settings for uploads.
    pub uploads: Uploads,
    /// Pushed versions of recognisers, and what installed ones need.
    pub recognisers: recognisers::Recognisers,
    /// The jobs with results that stand for files of the file store.
    pub(crate) answer_jobs: Table<(EnvId, JobId), ()>,
    /// Sums over the visits that are only on disk.
    pub past: past::Past,
    /// The places of photos that belong to environments, by their keys.
    places: Table<String, OwnedPlace>,
    /// The time from which ids are counted, in µs since 1970. While this table is empty, ids are log indexes. See
    /// [`State::id_of`].
    ids_from: Table<(), u64>,
}

/// What the handlers of commands need besides the state: the entry's position, time and caller, and lists for their
/// output.
pub(crate) struct Context<'a> {
    index: Index,
    /// The entry's id, which users see instead of its log index; see [`State::id_of`].
    id: EntryId,
    at: Time,
    /// The entry's time by the clock that stands still in outages; see [`Outages::uptime`].
    uptime: Time,
    by: &'a crate::types::Caller,
    trace: TraceId,
    events: Vec<Event>,
    kept: Vec<(Vec<u8>, Vec<u8>)>,
    kept_gone: Vec<(Vec<u8>, Vec<u8>)>,
}

impl Context<'_> {
    fn emit(&mut self, env: EnvId, job: Option<JobId>, fact: Fact) {
        self.events.push(Event {
            index: self.index,
            at: self.at,
            env,
            job,
            trace: self.trace,
            fact,
        });
    }
}

impl Default for State {
    fn default() -> State {
        State::new()
    }
}

impl State {
    /// The state of a cluster before its first entry.
    pub fn new() -> State {
        let mut meta = Table::new(number::META);
        meta.insert((), Meta::default());
        State {
            meta,
            environments: Environments::new(number::ENVIRONMENTS),
            specs: Specs::new(number::SPECS),
            keys: Keys::new(number::KEYS),
            jobs: Jobs::new(number::JOBS, number::PAGES, number::APPENDS),
            bulk: bulk::BulkJobs::new(number::BULK),
            runs: Runs::new(number::RUNS),
            retries: Retries::new(number::RETRIES),
            workers: Workers::new(number::WORKERS),
            remains: Table::new(number::REMAINS),
            members: Members::new(number::MEMBERS),
            outages: Outages::new(number::OUTAGES),
            builds: Table::new(number::BUILDS),
            launches: Launches::new(number::LAUNCHES),
            machines: Machines::new(number::MACHINES),
            pools: Pools::new(number::POOLS),
            spend: Spend::new(number::SPEND),
            control: Controls::new(number::CONTROL),
            profile: Profile::new(number::PROFILE),
            measures: Measures::new(number::MEASURES),
            decisions: Decisions::new(number::DECISIONS),
            policies: Policies::new(number::POLICIES),
            generations: generations::Generations::new(number::GENERATIONS),
            rolls: rolls::Rolls::new(number::ROLLS, number::SERVER_LOAD),
            access: Access::new(number::HOLDERS, number::SECRETS, number::SIGN_OUTS),
            audit: AuditTrail::new(number::AUDIT),
            documents: Documents::new(number::DOCUMENTS, number::UPLOADS),
            visits: Visits::new(number::VISITS),
            uploads: Uploads::new(number::VISIT_PHOTOS, number::UPLOAD_SETTINGS),
            recognisers: recognisers::Recognisers::new([
                number::VERSIONS,
                number::VERSION_CONTENTS,
                number::CHOICES,
                number::INSTALLED,
            ]),
            answer_jobs: Table::new(number::ANSWER_JOBS),
            past: past::Past::new(number::PAST),
            places: Table::new(number::PLACES),
            ids_from: Table::new(number::IDS),
        }
    }

    /// The single [`Meta`] record: the values that exist once in a cluster.
    pub fn meta(&self) -> &Meta {
        self.meta.get(&()).expect("always there")
    }

    fn meta_mut(&mut self) -> &mut Meta {
        self.meta.get_mut(&()).expect("always there")
    }

    /// Index of the last entry applied.
    pub fn applied(&self) -> Index {
        self.meta().applied
    }

    /// What the cluster's clock showed at the last entry applied.
    pub fn now(&self) -> Time {
        self.meta().now
    }

    /// Applies the entry at `index`, which must follow the last one applied. `None` stands for raft's own empty entry.
    pub fn apply(&mut self, index: Index, term: u64, entry: Option<&Entry>) -> Applied {
        let meta = self.meta_mut();
        assert_eq!(index, meta.applied + 1, "entries are applied in order");
        assert!(term >= meta.applied_term);
        meta.applied = index;
        meta.applied_term = term;
        let Some(entry) = entry else {
            return Applied {
                reply: Ok(Reply::Done),
                events: Vec::new(),
                backoffs_ended: false,
                kept: Vec::new(),
                kept_gone: Vec::new(),
            };
        };
        let version = self.version();
        assert!(
            entry.version <= version && entry.command.since() <= entry.version,
            "an entry of version {} at {version}",
            entry.version
        );
        let at = self.time_of(entry.at);
        self.meta_mut().now = at;
        let backoffs_ended = self.end_backoffs(at);
        let (by, trace) = (&entry.by, entry.trace);
        let mut context = Context {
            index,
            id: self.id_of(index, at),
            at,
            uptime: self.outages.uptime(at),
            by,
            trace,
            events: Vec::new(),
            kept: Vec::new(),
            kept_gone: Vec::new(),
        };
        let reply = self.dispatch(&mut context, &entry.command);
        for worker in self.runs.take_emptied() {
            if let Some(worker) = self.workers.get_mut(worker) {
                worker.idle = at;
            }
        }
        // Give events about a job the job's trace id, whoever caused them, so that the job's client can find all of
        // them.
        for event in &mut context.events {
            if let Some(job) = event.job.and_then(|id| self.jobs.get_in(event.env, id)) {
                event.trace = job.trace;
            }
        }
        self.count_totals(&context.events);
        self.decisions.record(index, at, &by.actor, &context.events);
        self.record_audit(&mut context, entry, &reply);
        Applied {
            reply,
            events: context.events,
            backoffs_ended,
            kept: context.kept,
            kept_gone: context.kept_gone,
        }
    }

    fn dispatch(&mut self, context: &mut Context, command: &Command) -> Result<Reply, CommandError> {
        match command {
            Command::Begin {
                cluster,
                cluster_version,
                settings,
                founders,
            } => self.begin(context, cluster, *cluster_version, settings, founders),
            Command::Open(open) => self.open(context, open),
            Command::Append { job, offset, photos } => self.append(context, *job, *offset, photos),
            Command::Close { job, total, partial } => self.close(context, *job, *total, *partial),
            Command::CloseExpired { job } => self.close_expired(context, *job),
            Command::Cancel { job } => self.cancel(context, *job),
            Command::ResumeJob(resume) => self.resume_job(context, resume),
            Command::Bulk { job, step } => self.bulk_step(context, *job, step),
            Command::WorkerJoined(join) => self.worker_joined(context, join),
            Command::WorkerLost { worker } => self.worker_lost(context, *worker),
            Command::WorkerDrain { worker } => self.worker_drain(context, *worker),
            Command::WorkerResume { worker } => self.worker_resume(context, *worker),
            Command::WorkerLeft { worker } => self.worker_left(context, *worker),
            Command::ApplyPlan(plan) => self.apply_plan(context, plan),
            Command::RecordResults { worker, results } => self.record_results(context, *worker, results),
            Command::Ping => self.ping(context),
            Command::Settings(changes) => self.set_settings(context, changes),
            Command::AcceptClock { wall } => self.accept_clock(context, *wall),
            Command::Expire { keys, jobs } => self.expire(context, keys, jobs),
            Command::Environment(change) => self.set_quota(context, change),
            Command::MemberAdd { new, replaces } => self.member_add(context, new, *replaces),
            Command::MemberMet { server, incarnation } => self.member_met(context, *server, *incarnation),
            Command::MemberPromote { server } => self.member_promote(context, *server),
            Command::MemberRemove { server } => self.member_remove(context, *server),
            Command::MembersSettle => self.members_settle(context),
            Command::Overdue { appends } => self.overdue(context, appends),
            Command::Restore { cluster, founders } => self.restore(context, cluster, founders),
            Command::FinalizeUpgrade { to } => self.upgrade(context, *to),
            Command::MemberBuild { server, build } => self.member_build(context, *server, build),
            Command::Scale(plan) => self.scale(context, plan),
            Command::LaunchSettled(settled) => self.launch_settled(context, settled),
            Command::MachinesObserved(sightings) => self.machines_observed(context, sightings),
            Command::Prices(prices) => self.prices(context, prices),
            Command::Health(doubts) => self.record_health(context, doubts),
            Command::SetMemory(change) => self.set_memory(context, change),
            Command::NeverJoined(machines) => self.never_joined(context, machines),
            Command::SetPolicy { policy, check } => self.set_policy(context, policy, *check),
            Command::Freeze { why } => self.freeze(context, why.as_ref()),
            Command::Roll(command) => self.roll_command(context, command),
            Command::Thaw => self.thaw(context),
            Command::Ban { pool, until, why } => self.ban(context, pool, *until, why),
            Command::QuarterOver { begun, quarter, took } => {
                self.quarter_over(context, *begun, *quarter, took)
            }
            Command::Measured(speeds) => self.measured(context, speeds),
            Command::Billed(hours) => self.billed(context, hours),
            Command::Shadow { policy } => self.shadow(context, policy.as_deref()),
            Command::UserSet {
                environment,
                name,
                role,
            } => self.user_set(context, environment, name, *role),
            Command::UserRevoke { environment, name } => self.user_revoke(context, environment, name),
            Command::SecretAdd {
                hash,
                purpose,
                lasts,
                uses,
                authority,
            } => self.secret_add(context, hash, purpose, *lasts, *uses, authority),
            Command::Enrol { hash, subject, until } => {
                self.enrol(context, hash.as_ref(), subject.as_ref(), *until)
            }
            Command::Revoke { what } => self.revoke(context, what),
            Command::Delegated { command } => self.delegated(context, command),
            Command::SetSigningKey { key } => self.set_signing_key(context, *key),
            Command::SignIn { hash } => self.sign_in(context, hash),
            Command::SignOut { user, session } => self.sign_out(context, user, *session),
            Command::Person { user, change } => self.change_person(context, user, change),
            Command::SecretUsed { hash } => self.secret_used(context, hash),
            Command::AuditCalls(calls) => self.audit_calls(context, calls),
            Command::AuditFor { days } => self.audit_for(*days),
            Command::MemberMove { server, peer, client } => self.member_move(context, *server, peer, client),
            Command::Document(part) => self.write_part(context, part),
            Command::DocumentSent {
                environment,
                name,
                revision,
                sent,
            } => self.document_sent(context, environment, name, *revision, *sent),
            Command::Visit(command) => self.visit_command(context, command),
            Command::Upload(command) => self.upload_command(context, command),
            Command::Past(command) => self.past_command(command),
            Command::Sleep(change) => self.change_sleep(context, change),
            Command::Recogniser(command) => self.recogniser_command(context, command),
        }
    }

    /// Takes tasks back out of the queue if, by the state's clock, their retry backoff has not ended. This server may
    /// have queued such tasks while it led in an earlier term, because its clock then ran ahead of the last entry's
    /// time. A new leader's clock continues from that entry's time, so the tasks must wait again.
    pub fn restore_backoffs(&mut self) {
        for (env, job) in self.retries.restore_backoffs(self.now()) {
            self.requeue(env, job);
        }
    }

    /// Queues the tasks whose retry backoff has ended; returns true if there were any. Changes only the indexes in
    /// memory, no record.
    pub fn end_backoffs(&mut self, now: Time) -> bool {
        let jobs = self.retries.end_backoffs(now);
        for (env, job) in &jobs {
            self.requeue(*env, *job);
        }
        !jobs.is_empty()
    }

    fn requeue(&mut self, env: EnvId, job: JobId) {
        self.jobs
            .requeue(env, job, |from| self.retries.due_from(job, from));
    }

    fn begin(
        &mut self,
        context: &mut Context,
        cluster: &ClusterId,
        version: u16,
        settings: &Settings,
        founders: &[Founder],
    ) -> Result<Reply, CommandError> {
        let meta = self.meta_mut();
        if meta.cluster != ClusterId::default() {
            return Err(CommandError::AlreadyBegun);
        }
        meta.cluster = cluster.clone();
        meta.version = version;
        meta.settings = settings.clone();
        self.found(context, founders);
        self.begin_ids(context.id);
        // In the log of an earlier build, a job can come before this entry.
        if version >= crate::version::VISITS {
            self.record_visits();
        }
        context.emit(
            EnvId::default(),
            None,
            Fact::Began {
                cluster: cluster.clone(),
            },
        );
        Ok(Reply::Done)
    }

    fn ping(&mut self, context: &mut Context) -> Result<Reply, CommandError> {
        let env = self.environment(context)?;
        let count = self.environments.count_probe(env);
        Ok(Reply::Pinged {
            count,
            index: context.index,
        })
    }

    /// The caller's environment, created if it is new.
    fn environment(&mut self, context: &Context) -> Result<EnvId, CommandError> {
        let limit = crate::limits::ENVIRONMENTS_MAX as u64;
        let too_many = CommandError::TooMany {
            field: "environment",
            limit,
            what: "environments",
        };
        self.environments.named(&context.by.environment).ok_or(too_many)
    }

    /// Checks that a job belongs to the caller's environment, and returns the environment. A job of another environment
    /// is reported as not found.
    fn own_job(&self, context: &Context, job: JobId) -> Result<EnvId, CommandError> {
        let env = self.environments.find(&context.by.environment);
        env.filter(|env| self.jobs.get_in(*env, job).is_some())
            .ok_or(CommandError::NotFound {
                what: "job",
                id: job.0,
            })
    }
}
