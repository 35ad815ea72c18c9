//! A failed download, and whether to try again.

use std::time::Duration;

use crate::machine::Failure;

/// Why one try to download a photo failed.
#[derive(Debug)]
pub struct Fault {
    /// What the cluster is told if the agent gives up.
    pub failure: Failure,
    /// Whether another try may succeed.
    pub outlook: Outlook,
}

/// What to expect of another try.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outlook {
    /// The same failure.
    Lasting,
    /// The source may answer better after this time, which is zero if it named none.
    Passing(Duration),
    /// The source may recover, but it lets each request wait until then.
    Hanging,
}

impl From<Failure> for Fault {
    fn from(failure: Failure) -> Fault {
        let outlook = Outlook::Lasting;
        Fault { failure, outlook }
    }
}
