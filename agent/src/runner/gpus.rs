//! Which GPU each recogniser process uses.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The machine's GPUs, each with the number of recogniser processes that use it.
#[derive(Clone)]
pub(super) struct Gpus(Arc<Mutex<Vec<usize>>>);

/// Counts one process as a user of a GPU, until this is dropped.
pub(super) struct Gpu {
    /// The GPU's number, as CUDA counts them.
    pub device: usize,
    all: Gpus,
}

impl Gpus {
    pub fn new(count: u32) -> Gpus {
        Gpus(Arc::new(Mutex::new(vec![0; count as usize])))
    }

    /// Assigns a process to the GPU that the fewest processes use; none if the machine has no GPU.
    pub fn take(&self) -> Option<Gpu> {
        let mut users = self.users();
        let device = (0..users.len()).min_by_key(|device| users[*device])?;
        users[device] += 1;
        let all = self.clone();
        Some(Gpu { device, all })
    }

    fn users(&self) -> MutexGuard<'_, Vec<usize>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Gpu {
    fn drop(&mut self) {
        self.all.users()[self.device] -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processes_spread_over_the_gpus() {
        let gpus = Gpus::new(2);
        let take = || gpus.take().unwrap();
        let (first, second) = (take(), take());
        assert_eq!((first.device, second.device), (0, 1));
        drop(second);
        assert_eq!(take().device, 1, "that one is free again");
        assert!(Gpus::new(0).take().is_none());
    }
}
