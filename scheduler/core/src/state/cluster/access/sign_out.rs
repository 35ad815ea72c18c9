//! Ends one session of a browser. Its signature stays valid, so the state must remember that it has ended.

use serde::{Deserialize, Serialize};

use super::Subject;
use crate::limits::{HOLDERS_MAX, USER_SIGN_OUTS_MAX};
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::Time;
use crate::validate;

/// The newest sessions of which a user has signed out, oldest first. Each is named by the time at which its link was
/// made: no two entries have the same time, and a renewal keeps it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignOuts(Vec<Time>);

impl SignOuts {
    /// True if this session has ended. A full list also ends all older sessions, so none comes back by leaving the list.
    pub fn has_ended(&self, session: Time) -> bool {
        let place = self.0.binary_search(&session);
        place.is_ok() || (place == Err(0) && self.0.len() == USER_SIGN_OUTS_MAX)
    }

    fn add(&mut self, session: Time) {
        if let Err(place) = self.0.binary_search(&session) {
            self.0.insert(place, session);
        }
        if self.0.len() > USER_SIGN_OUTS_MAX {
            self.0.remove(0);
        }
    }
}

impl State {
    /// The state need not know the user: the first admin has sessions too.
    pub(crate) fn sign_out(
        &mut self,
        context: &Context,
        user: &Subject,
        session: Time,
    ) -> Result<Reply, CommandError> {
        validate::subject(user)?;
        let table = &mut self.access.sign_outs;
        if table.get(user).is_none() && table.len() >= HOLDERS_MAX {
            return Err(CommandError::TooMany {
                field: "name",
                limit: HOLDERS_MAX as u64,
                what: "users who have signed out",
            });
        }
        let mut sign_outs = table.get(user).cloned().unwrap_or_default();
        sign_outs.add(session);
        table.insert(user.clone(), sign_outs);
        self.access.changed = context.index;
        Ok(Reply::Done)
    }

    pub(crate) fn check_sign_outs(&self) {
        self.access.sign_outs.check();
        for (user, SignOuts(sessions)) in self.access.sign_outs() {
            assert!(
                sessions.is_sorted() && sessions.len() <= USER_SIGN_OUTS_MAX,
                "{user}"
            );
        }
    }
}
