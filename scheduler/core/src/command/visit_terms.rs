//! The priority and the deadline that the jobs of visits get from their environment.

use serde::{Deserialize, Serialize};

use super::{Deadline, Open};
use crate::limits::{VISIT_DEADLINE, VISIT_PRIORITY};

/// What an environment gives the jobs of its visits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VisitTerms {
    /// 0 to 100, higher first.
    pub priority: u8,
    /// In µs from a photo's arrival; 0: none.
    pub deadline: u64,
}

impl Default for VisitTerms {
    fn default() -> VisitTerms {
        VisitTerms {
            priority: VISIT_PRIORITY,
            deadline: VISIT_DEADLINE,
        }
    }
}

/// Which of the [`VisitTerms`] a job takes, because it belongs to a visit and its caller has not chosen them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inherit {
    /// In place of [`Open::priority`].
    pub priority: bool,
    /// In place of [`Open::deadline`].
    pub deadline: bool,
}

impl VisitTerms {
    /// The priority and the deadline of the job that a request opens.
    pub fn resolve(self, open: &Open) -> (u8, Deadline) {
        let (mut priority, mut deadline) = (open.priority, open.deadline);
        if open.inherit.priority {
            priority = self.priority;
        }
        if open.inherit.deadline && self.deadline > 0 {
            deadline = Deadline::In(self.deadline);
        }
        (priority, deadline)
    }
}
