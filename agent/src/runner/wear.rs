//! Tells a worn process from a bad photo. A process that leaks memory or handles works for a while, and then fails on
//! every photo. Only a new process can show which it is. Start with [`Wear::record`].

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use rebound_proto::v1::Cause;

/// Two failures in a row mark a process as worn, if it has read photos. One is enough if the last process was worn.
const WORN_AFTER: u32 = 2;
/// A process that has read no photo ends after eight failures. Its photos are the likelier cause, and each new
/// process must load its model.
const ENDS_AFTER: u32 = 8;

/// What to do with a process after an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// It gets further photos.
    Keep,
    /// It ends, and the outcome stands.
    End,
    /// It ends, and a new process reads the photo before anything is reported.
    ReadAgain,
}

/// What one process has done so far.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wear {
    is_used: bool,
    has_read: bool,
    failures: u32,
}

impl Wear {
    /// Notes how an attempt has ended; `None`: it has succeeded. All processes of a recogniser share `wears_out`.
    pub fn record(&mut self, cause: Option<Cause>, wears_out: &AtomicBool) -> Remedy {
        let was_used = std::mem::replace(&mut self.is_used, true);
        match cause {
            None => (self.has_read, self.failures) = (true, 0),
            Some(Cause::Memory) if was_used => return Remedy::ReadAgain,
            Some(Cause::Memory) => return Remedy::End,
            Some(Cause::Recogniser) => {
                self.failures += 1;
                // A new process is not worn, so there are bad photos. Each would cost a load of the model.
                wears_out.fetch_and(was_used, Relaxed);
            }
            Some(_) => {}
        }
        let worn_after = if wears_out.load(Relaxed) { 1 } else { WORN_AFTER };
        if self.has_read && self.failures >= worn_after {
            wears_out.store(true, Relaxed);
            Remedy::ReadAgain
        } else if self.failures >= ENDS_AFTER {
            Remedy::End
        } else {
            Remedy::Keep
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn last(outcomes: &[Option<Cause>]) -> Option<Remedy> {
        let (mut wear, wears_out, mut last) = (Wear::default(), AtomicBool::default(), None);
        for cause in outcomes {
            if *last.insert(wear.record(*cause, &wears_out)) != Remedy::Keep {
                wear = Wear::default();
            }
        }
        last
    }

    #[test]
    fn only_a_used_process_takes_the_blame_from_a_photo() {
        let (fails, lacks) = (Some(Cause::Recogniser), Some(Cause::Memory));
        assert_eq!(last(&[None, fails, None, fails]), Some(Remedy::Keep));
        assert_eq!(last(&[None, fails, fails]), Some(Remedy::ReadAgain));
        assert_eq!(last(&[None, fails, fails, None, fails]), Some(Remedy::ReadAgain));
        assert_eq!(
            last(&[None, fails, fails, fails, None, fails]),
            Some(Remedy::Keep)
        );
        assert_eq!(last(&[fails; 7]), Some(Remedy::Keep));
        assert_eq!(last(&[fails; 8]), Some(Remedy::End));
        assert_eq!(last(&[None, lacks]), Some(Remedy::ReadAgain));
        assert_eq!(last(&[lacks]), Some(Remedy::End));
    }
}
