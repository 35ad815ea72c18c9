//! Why work on a place has failed, and so what may follow from it.

use std::io::{self, ErrorKind};

use rebound_aws::AwsError;

/// Each variant has a message for people.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlaceError {
    /// The place has answered, and a piece is missing or wrong. Only this justifies giving up data.
    #[error("{0}")]
    Damaged(String),
    /// No answer came, or the place is busy. This may pass, and says nothing about the backups.
    #[error("{0}")]
    Unreachable(String),
    /// The place refuses the request, for example for lack of a permission or of room.
    #[error("{0}")]
    Refused(String),
    /// The cause is on this side: in an option, a key, a program or the disk.
    #[error("{0}")]
    Local(String),
}

impl PlaceError {
    pub fn is_damage(&self) -> bool {
        matches!(self, PlaceError::Damaged(_))
    }

    pub fn may_pass(&self) -> bool {
        matches!(self, PlaceError::Unreachable(_))
    }

    /// Changes the message, and keeps the kind.
    pub(super) fn reword(mut self, change: impl FnOnce(&str) -> String) -> PlaceError {
        let (Self::Damaged(why) | Self::Unreachable(why) | Self::Refused(why) | Self::Local(why)) = &mut self;
        *why = change(why);
        self
    }

    /// Changes the message only if this is damage.
    pub(super) fn reword_damage(self, change: impl FnOnce(&str) -> String) -> PlaceError {
        if self.is_damage() {
            self.reword(change)
        } else {
            self
        }
    }

    /// An error of a place that is a folder, perhaps on another machine.
    pub(super) fn of_folder(error: io::Error) -> PlaceError {
        match error.kind() {
            ErrorKind::TimedOut
            | ErrorKind::HostUnreachable
            | ErrorKind::NetworkUnreachable
            | ErrorKind::StaleNetworkFileHandle => PlaceError::Unreachable(error.to_string()),
            _ => PlaceError::Refused(error.to_string()),
        }
    }
}

/// What was read; `None` if it is missing or damaged.
pub fn if_whole<T>(read: Result<T, PlaceError>) -> Result<Option<T>, PlaceError> {
    match read {
        Err(PlaceError::Damaged(_)) => Ok(None),
        read => read.map(Some),
    }
}

impl From<AwsError> for PlaceError {
    fn from(error: AwsError) -> PlaceError {
        match error {
            AwsError::Unreachable(why) => PlaceError::Unreachable(why),
            AwsError::Refused(why) => PlaceError::Refused(why),
        }
    }
}

impl From<String> for PlaceError {
    fn from(why: String) -> PlaceError {
        PlaceError::Local(why)
    }
}

impl From<&str> for PlaceError {
    fn from(why: &str) -> PlaceError {
        PlaceError::Local(why.to_owned())
    }
}
