//! Checks requests before they are proposed, so that what `apply` would reject anyway does not reach the log.

use super::Replica;
use crate::command::{Command, Open};
use crate::limits::SECRET_LASTS_MAX;
use crate::records::added;
use crate::reply::CommandError;
use crate::state::access::Subject;
use crate::state::work::documents::check_part;
use crate::types::{SECOND, WorkerId};
use crate::validate;
use crate::version::{
    ACCESS, AUDIT, BULK, DOCUMENTS, JOB_MINUTES, MINUTES, PUSH, RESUME, REVOCATION, VISITS,
};

/// Ends the sentence "the cluster runs at version 7, and …" for something that needs a newer version.
const NEW_FIELD: &str = "it knows all fields of this request";

impl Replica {
    /// Checks a command that a client proposes as it is.
    pub(super) fn check_command(&self, command: &Command) -> Result<(), CommandError> {
        let feature = match command.since() {
            ACCESS => "it knows users and secrets",
            AUDIT => "it has an audit log",
            DOCUMENTS => "it keeps catalogues and reports",
            MINUTES => "a policy can say what time is worth",
            _ if matches!(command, Command::Revoke { .. }) => "workers and tokens can be revoked",
            _ if matches!(command, Command::UserSet { .. }) => "it knows the roles rep and monitor",
            _ if matches!(command, Command::Delegated { .. }) => "others than admins manage people and links",
            _ if matches!(command, Command::SetSigningKey { .. }) => "it has links for browsers",
            _ if matches!(command, Command::Roll(_)) => "it can roll its servers",
            PUSH => "recognisers can be pushed",
            BULK => "a cancelled job can go on",
            VISITS => "visits can be opened and closed",
            _ if matches!(command, Command::Visit(_)) => "visits can be moved and deleted",
            _ => "it takes this request",
        };
        self.must_run_at(command.since(), feature)?;
        self.must_run_at(added::since(command), NEW_FIELD)?;
        match command {
            Command::Document(part) => check_part(part),
            Command::ResumeJob(resume) => validate::resume(resume, self.clock_now()),
            Command::Person { user, change } => change.check(user),
            Command::Visit(command) => command.check(),
            Command::Recogniser(command) => command.check(),
            Command::UserSet { .. } | Command::SecretAdd { .. } | Command::Delegated { .. } => {
                self.check_access(command)
            }
            _ if matches!(command.since(), ACCESS | AUDIT) => self.check_access(command),
            _ => Ok(()),
        }
    }

    /// Refuses a change of settings or of an environment that the cluster's version does not know.
    pub(super) fn known_to_all(&self, command: Command) -> Result<Command, CommandError> {
        self.must_run_at(command.since(), "it knows this change")?;
        self.must_run_at(added::since(&command), NEW_FIELD)?;
        Ok(command)
    }

    /// Makes a new secret expire by the wall clock: adds the whole seconds by which the cluster's clock lags, as it does
    /// after a long outage.
    pub(super) fn in_real_time(&self, mut command: Command) -> Result<Command, CommandError> {
        let inner = match &mut command {
            Command::Delegated { command } => &mut **command,
            other => other,
        };
        if let Command::SecretAdd { lasts, .. } = inner {
            let lag = self.now.wall.0.saturating_sub(self.clock_now().0) / SECOND * SECOND;
            *lasts = lasts.saturating_add(lag);
            if lag >= SECRET_LASTS_MAX {
                self.must_run_at(
                    REVOCATION,
                    "it makes invitations while its clock is a year behind",
                )?;
            }
            if self.state.version() < REVOCATION {
                *lasts = SECRET_LASTS_MAX.min(*lasts);
            }
        }
        Ok(command)
    }

    /// Checks that the cluster's version knows all that a new job says.
    pub(super) fn check_version_of(&self, open: &Open) -> Result<(), CommandError> {
        if open.spec.minute.is_some() {
            self.must_run_at(JOB_MINUTES, "a job can say what time is worth")?;
        }
        if open.bulk.is_some() {
            self.must_run_at(BULK, "a job can have rows, a destination and a limit on cost")?;
        }
        self.must_run_at(added::since(open), NEW_FIELD)
    }

    /// Checks a command about users, secrets or the audit log. A secret that cannot be redeemed is refused here too, so
    /// that guesses are not written to the log.
    fn check_access(&self, command: &Command) -> Result<(), CommandError> {
        validate::access(command)?;
        match command {
            Command::Enrol {
                hash: Some(hash),
                subject,
                ..
            } => self.check_redemption(hash, subject.as_ref()),
            Command::Enrol {
                hash: None,
                subject: Some(Subject::Worker { machine }),
                ..
            } => {
                self.state.check_not_revoked(machine, None)?;
                self.state.check_machine_enrolment(machine)
            }
            _ => Ok(()),
        }
    }

    /// Checks an invitation against the state, and against what only the leader knows: the real time, and which workers
    /// run.
    fn check_redemption(&self, hash: &[u8; 32], asked: Option<&Subject>) -> Result<(), CommandError> {
        let (state, access) = (&self.state, self.state.access());
        let subject = state.redeemer(state.now().max(self.now.wall), hash, asked)?;
        let Subject::Worker { machine } = &subject else {
            let both = access.holder(&subject).zip(access.secret(hash));
            if both.is_some_and(|(user, secret)| !user.accepts_secret(secret)) {
                return Err(CommandError::Invalid {
                    field: "secret",
                    why: "its user has got another role since; ask an admin for a new one".to_owned(),
                });
            }
            return Ok(());
        };
        state.check_not_revoked(machine, Some(hash))?;
        // A new certificate would end that of the running worker.
        let namesake = state.workers.named(machine).zip(self.leader.as_ref());
        if namesake.is_some_and(|(worker, leader)| leader.may_be_running(worker, self.elapsed)) {
            return Err(CommandError::NameTaken);
        }
        Ok(())
    }

    pub(super) fn drain_target(&self, worker: WorkerId, name: &str) -> Result<WorkerId, CommandError> {
        let found = if worker.0 == 0 {
            self.state.workers.named(name)
        } else {
            Some(worker)
        };
        let unknown = CommandError::NotFound {
            what: "worker",
            id: worker.0,
        };
        found
            .filter(|id| self.state.workers.live(*id).is_some())
            .ok_or(unknown)
    }

    /// Finds the worker whose drain a request wants to cancel. Refuses the request if the worker's agent is shutting
    /// down for a reason other than the drain.
    pub(super) fn resume_target(&self, worker: WorkerId, name: &str) -> Result<WorkerId, CommandError> {
        self.must_run_at(RESUME, "a drain can be taken back")?;
        let worker = self.drain_target(worker, name)?;
        let heard = self.leader.as_ref().and_then(|leader| leader.heard.get(&worker));
        if heard.is_some_and(|heard| heard.leaving) {
            Err(CommandError::Invalid {
                field: "worker",
                why: "its agent was told to end, and cannot stay".to_owned(),
            })
        } else {
            Ok(worker)
        }
    }
}
