//! Checks requests before they are proposed, so that what `apply` would reject anyway does not reach the log.

use super::Replica;
use crate::command::{Command, Open};
use crate::records::added;
use crate::reply::CommandError;
use crate::state::access::Subject;
use crate::state::work::documents::check_part;
use crate::types::WorkerId;
use crate::validate;
use crate::version::{ACCESS, AUDIT, DOCUMENTS, JOB_MINUTES, MINUTES, RESUME, VISITS};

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
            VISITS => "visits can be opened and closed",
            _ => "it takes this request",
        };
        self.must_run_at(command.since(), feature)?;
        self.must_run_at(added::since(command), NEW_FIELD)?;
        match command {
            Command::Document(part) => check_part(part),
            Command::Visit(command) => command.check(),
            _ if matches!(command.since(), ACCESS | AUDIT) => self.check_access(command),
            _ => Ok(()),
        }
    }

    /// Checks that the cluster's version knows all that a new job says.
    pub(super) fn check_version_of(&self, open: &Open) -> Result<(), CommandError> {
        if open.spec.minute.is_some() {
            self.must_run_at(JOB_MINUTES, "a job can say what time is worth")?;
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
            } => self
                .state
                .redeemer(self.state.now(), hash, subject.as_ref())
                .map(drop),
            Command::Enrol {
                hash: None,
                subject: Some(Subject::Worker { machine }),
            } => self.state.check_machine_enrolment(machine),
            _ => Ok(()),
        }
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
