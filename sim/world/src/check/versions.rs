//! Checks invariant O1: no server proposes a command that is newer than the version at which the cluster runs.

use rebound_core::command::{
    AheadReason, Buy, Capped, Command, Entry, NotChosen, ReleaseGrounds, Scale, ShortageCause, TaskResults,
};
use rebound_core::event::Cause;
use rebound_core::state::Fault;
use rebound_core::state::access::{Purpose, Role};
use rebound_core::state::recognisers::RecogniserCommand;
use rebound_core::state::visits::VisitCommand;

fn names_quota(scale: &Scale) -> bool {
    let names = |Buy { reason, .. }: &Buy| {
        reason.capped == Some(Capped::Quota) || matches!(reason.instead_of, Some((.., NotChosen::Quota)))
    };
    let why = scale.shortage.flatten().map(|shortage| shortage.why);
    why == Some(ShortageCause::Capped(Capped::Quota)) || scale.buy.iter().any(names)
}

fn is_for_real_work(scale: &Scale) -> bool {
    let names = |Buy { reason, .. }: &Buy| {
        reason.ahead == Some(AheadReason::Try) || reason.capped == Some(Capped::Rate)
    };
    let why = scale.shortage.flatten().map(|shortage| shortage.why);
    let mut grounds = scale.release.iter().map(|release| release.grounds);
    why == Some(ShortageCause::Capped(Capped::Rate))
        || scale.buy.iter().any(names)
        || grounds.any(|grounds| matches!(grounds, ReleaseGrounds::Stragglers { .. }))
}

/// The cluster version that introduced a command. The core has a list of its own; this one is separate, so that a
/// mistake in either shows.
fn brought_by(command: &Command) -> u16 {
    let is_of_blame = |run: &TaskResults| {
        run.is_excused || !run.steps.is_empty() || run.cause.is_some_and(|cause| cause > Cause::Dropped)
    };
    match command {
        Command::ResumeJob(_) | Command::Bulk { .. } => 19,
        Command::Open(open) if open.bulk.is_some() => 19,
        Command::SetMemory(_) => 18,
        Command::RecordResults { results, .. } if results.iter().any(is_of_blame) => 18,
        Command::Health(doubts) if doubts.0.values().any(|doubt| doubt.fault == Fault::Taken) => 18,
        Command::Recogniser(one) if matches!(&**one, RecogniserCommand::Push(new) if new.photo_us > 0) => 17,
        Command::WorkerJoined(join) if join.platform.is_some_and(|platform| platform.disk_mib > 0) => 17,
        Command::Measured(speeds) if speeds.iter().any(|(name, ..)| name.contains('@')) => 17,
        Command::Recogniser(_) => 16,
        Command::Open(open) if !open.spec.parameters.is_empty() => 16,
        Command::WorkerJoined(join) if join.platform.is_some() => 16,
        Command::RecordResults { results, .. } if results.iter().any(|run| run.version.is_some()) => 16,
        Command::Scale(scale) if is_for_real_work(scale) => 16,
        Command::Health(_) => 15,
        Command::Scale(scale) if names_quota(scale) => 11,
        Command::SetPolicy { policy, .. } if policy.has_minutes() => 6,
        Command::Shadow { policy: Some(policy) } if policy.has_minutes() => 6,
        Command::Open(open) if open.spec.minute.is_some() => 7,
        Command::MemberBuild { .. } | Command::WorkerResume { .. } => 2,
        Command::UserSet {
            role: Role::Rep | Role::Monitor,
            ..
        } => 9,
        Command::SecretAdd {
            purpose: Purpose::Link(_),
            ..
        }
        | Command::Delegated { .. }
        | Command::SetSigningKey { .. }
        | Command::SignIn { .. } => 9,
        Command::UserSet { .. }
        | Command::UserRevoke { .. }
        | Command::SecretAdd { .. }
        | Command::Enrol { .. }
        | Command::SecretUsed { .. } => 3,
        Command::AuditCalls(_) | Command::AuditFor { .. } | Command::MemberMove { .. } => 4,
        Command::Document(_) | Command::DocumentSent { .. } => 5,
        Command::Visit(one) if matches!(**one, VisitCommand::Move { .. } | VisitCommand::Delete { .. }) => 13,
        Command::Visit(_) | Command::Revoke { .. } => 8,
        Command::Environment(change) if change.add_places.len() + change.remove_places.len() > 0 => 8,
        Command::Person { .. } => 16,
        Command::SignOut { .. } => 14,
        Command::Past(_) => 12,
        Command::Roll(_) => 10,
        Command::Upload(_) => 9,
        Command::Sleep(_) => 10,
        Command::Begin { .. }
        | Command::Open(_)
        | Command::Append { .. }
        | Command::Close { .. }
        | Command::CloseExpired { .. }
        | Command::Cancel { .. }
        | Command::WorkerJoined(_)
        | Command::WorkerLost { .. }
        | Command::WorkerDrain { .. }
        | Command::WorkerLeft { .. }
        | Command::ApplyPlan(_)
        | Command::RecordResults { .. }
        | Command::Ping
        | Command::Settings(_)
        | Command::AcceptClock { .. }
        | Command::Expire { .. }
        | Command::Environment(_)
        | Command::MemberAdd { .. }
        | Command::MemberMet { .. }
        | Command::MemberPromote { .. }
        | Command::MemberRemove { .. }
        | Command::MembersSettle
        | Command::Overdue { .. }
        | Command::Restore { .. }
        | Command::FinalizeUpgrade { .. }
        | Command::Scale(_)
        | Command::LaunchSettled(_)
        | Command::MachinesObserved(_)
        | Command::Prices(_)
        | Command::NeverJoined(_)
        | Command::SetPolicy { .. }
        | Command::Freeze { .. }
        | Command::Thaw
        | Command::Ban { .. }
        | Command::QuarterOver { .. }
        | Command::Measured(_)
        | Command::Billed(_)
        | Command::Shadow { .. } => 1,
    }
}

/// Follows the cluster's version through the log.
pub struct Versions {
    /// The version at which the cluster runs.
    runs: u16,
}

impl Default for Versions {
    fn default() -> Versions {
        Versions { runs: 1 }
    }
}

impl Versions {
    /// Checks the next log entry. The error says what is wrong with it.
    pub fn check(&mut self, entry: &Entry) -> Result<(), String> {
        let (says, needs, runs) = (entry.version, brought_by(&entry.command), self.runs);
        match &entry.command {
            Command::Begin { cluster_version, .. } => self.runs = *cluster_version,
            Command::FinalizeUpgrade { to } => self.runs = runs.max(*to),
            _ => {}
        }
        if says > runs || needs > says {
            Err(format!(
                "it is of version {says} and needs {needs}; the cluster ran at {runs}"
            ))
        } else {
            Ok(())
        }
    }
}
