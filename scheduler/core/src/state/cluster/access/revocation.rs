//! Revokes a worker or a single secret.

use serde::{Deserialize, Serialize};

use super::{Holder, Subject};
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::validate;

/// What to revoke. Add new variants only at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Revocation {
    /// The worker of this name. Its certificates and its session end. Only an invitation that is made afterwards lets
    /// the name join again.
    Worker(String),
    /// The invitation or token with this hash.
    Secret([u8; 32]),
}

/// The id by which people name an invitation or a token: the beginning of its hash, which reveals nothing of it. Audit
/// records have it, so it never changes.
pub fn secret_id(hash: &[u8; 32]) -> String {
    hex::encode(&hash[..6])
}

impl State {
    pub(crate) fn revoke(&mut self, context: &mut Context, what: &Revocation) -> Result<Reply, CommandError> {
        match what {
            Revocation::Worker(machine) => self.revoke_worker(context, machine)?,
            Revocation::Secret(hash) => self.access.delete(context.index, hash),
        }
        Ok(Reply::Done)
    }

    fn revoke_worker(&mut self, context: &mut Context, machine: &str) -> Result<(), CommandError> {
        let subject = Subject::Worker {
            machine: machine.to_owned(),
        };
        validate::subject(&subject)?;
        let session = self.workers.named(machine);
        if session.is_none() && self.access.holder(&subject).is_none() {
            return Err(CommandError::Missing {
                what: format!("worker {machine}"),
            });
        }
        self.check_holder_limit(&subject)?;
        self.access.forget(context.index, &subject);
        let holder = Holder {
            role: None,
            since: context.id,
            revoked: true,
            made: context.at,
            by: context.by.actor.clone(),
            until: None,
            person: Default::default(),
        };
        self.access.holders.insert(subject, holder);
        if let Some(worker) = session {
            self.lose(context, worker, "it was revoked");
        }
        Ok(())
    }

    /// Refuses a revoked worker, unless it presents a secret (`hash`) that was made after the revocation.
    pub(crate) fn check_not_revoked(
        &self,
        machine: &str,
        hash: Option<&[u8; 32]>,
    ) -> Result<(), CommandError> {
        let subject = Subject::Worker {
            machine: machine.to_owned(),
        };
        let secret = hash.and_then(|hash| self.access.secret(hash));
        match self.access.holder(&subject) {
            Some(holder) if holder.revoked && secret.is_none_or(|secret| secret.made <= holder.made) => {
                Err(CommandError::Invalid {
                    field: "machine",
                    why: format!(
                        "{subject} was revoked; it needs a new invitation from `rebound worker token create`"
                    ),
                })
            }
            _ => Ok(()),
        }
    }
}
