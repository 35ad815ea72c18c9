//! The texts of audit records.
//!
//! The replicated state has hashes of these texts, so servers of different builds must write the same ones. Changing a
//! text or the name of a setting therefore needs a new cluster version. For the same reason nothing here uses the
//! `Display` or `Debug` of the core's own types. The tests named `…_words` check the wording of nearly all texts.

use super::AuditRecord;
use crate::command::{AuditedCall, Command, Part, SetQuota};
use crate::reply::{CommandError, Reply};
use crate::state::State;
use crate::state::bulk::BulkStep;
use crate::state::cluster::access::{PersonChange, Purpose, Revocation, Role, Subject, secret_id};
use crate::state::cluster::rolls::RollCommand;
use crate::state::work::uploads::UploadCommand;
use crate::state::work::visits::VisitCommand;
use crate::types::{Market, Pool};
use crate::version::AUDIT_DETAILS;

/// What a command did or asked for: a machine-readable action name, and a text for people. `None` for commands that
/// need no audit record.
pub(super) fn of(
    state: &State,
    command: &Command,
    reply: &Result<Reply, CommandError>,
) -> Option<(&'static str, String)> {
    let worker = |id| match state.workers.get(id) {
        Some(worker) => format!("worker {}", worker.join.name),
        None => format!("worker {}", id.0),
    };
    let has_details = state.version() >= AUDIT_DETAILS;
    Some(match command {
        Command::Open(open) => {
            let job = match reply {
                Ok(Reply::Opened { repeated: true, .. }) => return None,
                Ok(Reply::Opened { job, .. }) => format!("job {}", job.0),
                _ => "a job".to_owned(),
            };
            let photos = open.photos.len();
            let destination = open.bulk.as_ref().map(|bulk| &*bulk.destination);
            let to = destination
                .filter(|to| !to.is_empty())
                .map(|to| format!(", results to {to}"));
            let to = to.unwrap_or_default();
            (
                "job.open",
                format!("{job}, \"{}\", photos: {photos}{to}", open.name),
            )
        }
        Command::Append { job, offset, photos } => {
            let photos = photos.len();
            (
                "job.append",
                format!("job {}, photos: {photos}, from number {offset} on", job.0),
            )
        }
        Command::Close { job, total, .. } => ("job.close", format!("job {}, photos: {total}", job.0)),
        Command::Cancel { job } => ("job.cancel", format!("job {}", job.0)),
        Command::ResumeJob(resume) => ("job.resume", format!("job {}", resume.job.0)),
        Command::Bulk {
            job,
            step: BulkStep::StopAtLimit { .. },
        } => ("job.cancel", format!("job {}, at its limit on cost", job.0)),
        Command::Bulk { .. } => return None,
        Command::WorkerJoined(join) => ("worker.join", format!("worker {}", join.name)),
        Command::WorkerDrain { worker: id } => ("worker.drain", worker(*id)),
        Command::WorkerResume { worker: id } => ("worker.resume", worker(*id)),
        Command::Settings(changes) => {
            let changes = changes
                .iter()
                .map(|(setting, value)| format!("{} = {value}", setting.about().name));
            ("settings.set", changes.collect::<Vec<_>>().join(", "))
        }
        Command::AcceptClock { .. } => ("clock.accept", "the leader's time".to_owned()),
        Command::Environment(change) => ("environment.set", limits(change)),
        Command::MemberAdd { new, .. } => ("server.add", format!("server {} at {}", new.id.0, new.peer)),
        Command::MemberMet { server, .. } => ("server.join", format!("server {}", server.0)),
        Command::MemberMove { server, peer, .. } => ("server.move", format!("server {} to {peer}", server.0)),
        Command::MemberRemove { server } => ("server.remove", format!("server {}", server.0)),
        Command::FinalizeUpgrade { to } => ("cluster.upgrade", format!("to version {to}")),
        Command::SetPolicy { .. } => ("policy.set", "the buying policy".to_owned()),
        Command::Shadow { policy: None } => ("policy.try", "no policy".to_owned()),
        Command::Shadow { .. } => ("policy.try", "a policy, without buying".to_owned()),
        Command::Freeze { why: None } => ("launches.unfreeze", "launches and releases".to_owned()),
        Command::Freeze { why: Some(why) } => ("launches.freeze", format!("launches and releases: {why}")),
        Command::Roll(command) => match &**command {
            RollCommand::Begin { why, .. } => ("roll.begin", why.clone()),
            RollCommand::Step { why, .. } => ("roll.step", why.clone()),
            RollCommand::Generation { why, .. } => ("generation.change", why.clone()),
            RollCommand::Load(_) => return None,
        },
        Command::Thaw => ("launches.thaw", "the brake on launches".to_owned()),
        Command::Ban { pool, until, why } => match until {
            Some(_) => ("pool.ban", format!("{}: {why}", named(pool))),
            None => ("pool.allow", named(pool)),
        },
        Command::UserSet {
            environment,
            name,
            role,
        } => {
            let role = role_word(*role);
            (
                "user.set",
                format!("user {name} of environment {environment} as {role}"),
            )
        }
        Command::UserRevoke { environment, name } => {
            ("user.revoke", format!("user {name} of environment {environment}"))
        }
        Command::SecretAdd { hash, purpose, .. } => {
            let (action, mut what) = match purpose {
                Purpose::Login(user) => ("invitation.add", holder(user)),
                Purpose::Bearer(user) => ("token.add", holder(user)),
                Purpose::Link(link) => ("link.add", holder(&link.user)),
                Purpose::Workers => ("invitation.add", "workers".to_owned()),
            };
            if has_details {
                what = format!("{what}, id {}", secret_id(hash));
            }
            (action, what)
        }
        Command::Delegated { command } => return of(state, command, reply),
        Command::SignIn { hash } => ("link.redeem", format!("id {}", secret_id(hash))),
        Command::SignOut { user, .. } => ("session.end", holder(user)),
        // The audit log forgets nothing, so it gets no further names.
        Command::Person { user, change } => match &**change {
            PersonChange::Add { role, .. } => {
                ("user.set", format!("{} as {}", holder(user), role_word(*role)))
            }
            PersonChange::Rename(_) => ("user.rename", holder(user)),
            PersonChange::Forget => ("user.forget", holder(user)),
            PersonChange::Account { account: None, .. } => ("account.disconnect", holder(user)),
            PersonChange::Account {
                account: Some(account),
                ..
            } if account.until.is_none() => ("account.end", holder(user)),
            PersonChange::Account {
                after: None, role, ..
            } => (
                "account.sign-in",
                format!("{} as {}", holder(user), role_word(*role)),
            ),
            PersonChange::Account { role, .. }
                if state
                    .access()
                    .holder(user)
                    .is_some_and(|holder| holder.made == state.now()) =>
            {
                ("user.set", format!("{} as {}", holder(user), role_word(*role)))
            }
            PersonChange::Account { .. } => return None,
        },
        Command::Recogniser(command) => command.words(),
        Command::Revoke { what } => match what {
            Revocation::Worker(machine) => ("worker.revoke", format!("worker {machine}")),
            Revocation::Secret(hash) => ("token.revoke", format!("id {}", secret_id(hash))),
        },
        Command::Enrol { hash, subject, .. } => {
            let subject = match reply {
                Ok(Reply::Enrolled { subject, .. }) => Some(subject),
                _ => subject.as_ref(),
            };
            let action = if hash.is_some() {
                "login"
            } else {
                "certificate.renew"
            };
            (action, subject.map_or("unknown".to_owned(), holder))
        }
        Command::AuditFor { days } => ("audit.keep", format!("{days} days")),
        // Servers write reports and their facts themselves.
        Command::Document(part)
            if part.finish.is_some()
                && !part.name.starts_with("report/")
                && !part.name.starts_with("daily/")
                && !part.name.starts_with("worker-log/")
                && !part.name.starts_with("facts/") =>
        {
            let meaning = meaning(part).filter(|_| has_details).unwrap_or_default();
            (
                "document.write",
                format!("{}, revision {}{meaning}", part.name, part.after + 1),
            )
        }
        Command::Upload(UploadCommand::Delete { visit, photo }) => match photo {
            Some(photo) => ("photo.delete", format!("photo {photo} of visit {visit}")),
            None => ("photo.delete", format!("all photos of visit {visit}")),
        },
        Command::Upload(UploadCommand::Configure {
            quota_bytes,
            retention,
        }) => {
            let quota = quota_bytes.map(|bytes| format!("quota {bytes} bytes"));
            let retention = retention.map(|us| format!("retention {} s", us / 1_000_000));
            (
                "uploads.set",
                quota.into_iter().chain(retention).collect::<Vec<_>>().join(", "),
            )
        }
        Command::Visit(command) => match (&**command, reply) {
            (VisitCommand::Open(_), Ok(Reply::Visit { id })) => ("visit.open", format!("visit {id}")),
            (VisitCommand::Open(open), _) => ("visit.open", format!("visit {}", open.name)),
            (VisitCommand::Close { id }, _) => ("visit.close", format!("visit {id}")),
            (VisitCommand::Move { id, from, to }, _) => {
                ("visit.move", format!("visit {id} from store {from} to {to}"))
            }
            (VisitCommand::Delete { id, .. }, _) => ("visit.delete", format!("visit {id}")),
            _ => return None,
        },
        _ => return None,
    })
}

/// What the last part of a document changes, as the end of a sentence.
fn meaning(part: &Part) -> Option<String> {
    let note = &part.finish.as_ref()?.note;
    Some(match part.name.split_once('/').unwrap_or((&part.name, "")) {
        ("catalogue", _) => ": the catalogue is replaced".to_owned(),
        ("webhook" | "provider", _) => format!(": {note}"),
        ("answers", visit) => format!(": an answer to an action of visit {visit}"),
        ("asked", visit) => format!(": an answer to a question of visit {visit}"),
        ("learnt", _) => ": the pictures that answers have taught are changed".to_owned(),
        _ => return None,
    })
}

/// The audit record of a restore. Somebody with access to the servers' disks makes it, so there is no caller.
pub(super) fn restore(state: &State, cluster: &str) -> Option<AuditRecord> {
    (state.version() >= AUDIT_DETAILS).then(|| AuditRecord {
        actor: "restore".to_owned(),
        action: "cluster.restore".to_owned(),
        what: format!("a backup that ends here is restored as cluster {cluster}"),
        ..AuditRecord::default()
    })
}

/// Why a command was rejected. Never change these words: all servers write the same audit log, also during an upgrade.
pub(super) fn refusal(rejected: &CommandError) -> &'static str {
    match rejected {
        CommandError::NotFound { .. } | CommandError::NoSuchUser { .. } | CommandError::Missing { .. } => {
            "not found"
        }
        CommandError::Conflict { .. } | CommandError::Changed { .. } | CommandError::NameTaken => {
            "differs from an earlier request"
        }
        CommandError::Gap { .. } => "earlier photos are missing",
        CommandError::NotOpen { .. } => "the job takes no more photos",
        CommandError::WrongTotal { .. } => "the job has another number of photos",
        CommandError::TooMany { .. } => "a limit is reached",
        CommandError::Quota { .. } => "a limit of the environment is reached",
        CommandError::Full { .. } => "the cluster is full",
        CommandError::Invalid { .. } => "not valid",
        CommandError::ResultTooLarge { .. } => "too large",
        CommandError::AlreadyBegun => "the cluster has begun already",
    }
}

/// The audit record of a call that a server refused, or that it answered without writing a command to the log.
pub(super) fn audited_call(one: &AuditedCall) -> AuditRecord {
    let what = match one.times {
        1 => one.call.clone(),
        times => format!("{} ({times} times)", one.call),
    };
    AuditRecord {
        environment: one.environment.clone(),
        actor: one.actor.clone(),
        from: one.from.clone(),
        action: if one.why.is_empty() { "call" } else { "refused" }.to_owned(),
        what,
        refused: one.why.clone(),
        ..AuditRecord::default()
    }
}

fn role_word(role: Role) -> &'static str {
    match role {
        Role::Reader => "reader",
        Role::Submitter => "submitter",
        Role::Operator => "operator",
        Role::Admin => "admin",
        Role::Rep => "rep",
        Role::Monitor => "monitor",
    }
}

fn holder(subject: &Subject) -> String {
    match subject {
        Subject::User { environment, name } => format!("user {name} of environment {environment}"),
        Subject::Worker { machine } => format!("worker {machine}"),
    }
}

fn named(pool: &Pool) -> String {
    let market = match pool.market {
        Market::Spot => "spot",
        Market::OnDemand => "on-demand",
        Market::None => "none",
    };
    format!("{}@{}/{market}", pool.instance_type, pool.zone_id)
}

/// Describes a change of an environment's limits and places, for the audit log.
fn limits(change: &SetQuota) -> String {
    let SetQuota {
        name,
        weight,
        max_waiting,
        max_jobs,
        max_assigned,
        add_places,
        remove_places,
        recogniser,
        visit_priority,
        visit_deadline,
        add_results,
        remove_results,
    } = change;
    let changes = [
        ("weight", weight.map(u64::from)),
        ("waiting photos", *max_waiting),
        ("jobs", *max_jobs),
        ("photos with workers", *max_assigned),
        ("visit priority", visit_priority.map(u64::from)),
        (
            "visit deadline in seconds",
            visit_deadline.map(|us| us / 1_000_000),
        ),
    ];
    let changes = changes
        .iter()
        .filter_map(|(what, value)| Some(format!("{what} {}", (*value)?)))
        .chain(recogniser.iter().map(|name| format!("recogniser {name:?}")))
        .chain(add_places.iter().map(|place| format!("photos in {}", place.uri)))
        .chain(
            remove_places
                .iter()
                .map(|place| format!("no photos in {}", place.uri)),
        )
        .chain(add_results.iter().map(|place| format!("results in {place}")))
        .chain(
            remove_results
                .iter()
                .map(|place| format!("no results in {place}")),
        );
    format!("environment {name}: {}", changes.collect::<Vec<_>>().join(", "))
}
