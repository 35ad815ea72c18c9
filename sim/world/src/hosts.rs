//! Simulated servers: each is a replica with its disk and clocks. While a server is down, it has no replica.

use std::collections::BTreeMap;

use rebound_core::replica::{Config, RecoverError, Replica};
use rebound_core::replica::{Input, Output};
use rebound_core::state::Voters;
use rebound_core::types::{Index, Mono, Now, ReplicaId, Time};

use crate::disk::{Damage, Disk, Image};

/// Wall clocks begin at this time, in µs: on 2026-01-01, two and a half minutes before the end of an hour. In most
/// seeds, faults strike for longer than that, so these seeds also test the reset of the hourly spending cap.
pub(crate) const EPOCH: i64 = 1_767_225_600_000_000 + 3_450_000_000;
/// One million: a whole, in ppm.
const MILLION: i128 = 1_000_000;

/// A server's clocks: their speed and their error.
#[derive(Clone, Copy, Debug, Default)]
pub struct Clocks {
    /// How much faster the server's clocks run than simulated time, in ppm; negative: slower.
    pub drift_ppm: i64,
    /// How far the server's wall clock is ahead of the correct time, in µs; negative: behind.
    pub ahead: i64,
}

impl Clocks {
    /// What the server's clocks show at the simulated time `at`, in µs.
    pub fn now(&self, at: u64) -> Now {
        let mono = (i128::from(at) * (MILLION + i128::from(self.drift_ppm)) / MILLION) as u64;
        let wall = EPOCH.saturating_add_unsigned(mono).saturating_add(self.ahead);
        Now {
            mono: Mono(mono),
            wall: Time(wall.max(0) as u64),
        }
    }

    /// The first simulated time, in µs, at which the server's monotonic clock has reached `mono`.
    pub fn when(&self, mono: Mono) -> u64 {
        let rate = MILLION + i128::from(self.drift_ppm);
        let mut at = (i128::from(mono.0) * MILLION / rate) as u64;
        while self.now(at).mono < mono {
            at += 1;
        }
        at
    }
}

/// Why a server cannot start.
pub enum StartError {
    /// A record that the server reads at its start is damaged.
    Damage(Damage),
    /// The server's build is too old for its cluster's version.
    Outgrown,
}

/// One simulated server.
pub struct Server {
    /// How the server's replica is configured.
    pub config: Config,
    /// The server's replica; `None` while the server is down.
    pub replica: Option<Replica>,
    /// Rises whenever the server starts, stops or crashes. Events that were scheduled with an earlier value are
    /// ignored.
    pub epoch: u64,
    /// Inputs for the replica, which gather until they are handled together.
    pub inbox: Vec<Input>,
    /// The server's disk.
    pub disk: Disk,
    /// When the disk will have finished all writes so far, in µs. The next write waits until then.
    pub disk_free_at: u64,
    /// Writes to the disk fail until this time, in µs.
    pub broken_until: u64,
    /// Syncs of the disk fail until this time, in µs, but writes succeed.
    pub unsyncable_until: u64,
    /// The disk is full until this time, in µs.
    pub full_until: u64,
    /// The disk is slow until this time, in µs: a sync takes seconds.
    pub slow_until: u64,
    /// The server's process is paused until this time, in µs.
    pub paused_until: u64,
    /// The server stays down until this time, in µs, while its disk is restored.
    pub shelved_until: u64,
    /// The server's clocks.
    pub clocks: Clocks,
    /// Snapshots that the server has received but not yet installed, by index.
    pub received: BTreeMap<Index, Image>,
    /// Number of snapshots that the server is sending.
    pub sending: u64,
    /// When the server last received a snapshot, in µs.
    pub received_at: Option<u64>,
    /// When the replica's timer fires next, in µs; `u64::MAX`: it is not set.
    pub wake_at: u64,
    /// The backlog before the last call of the replica: unfinished photos plus unapplied log entries. The check of
    /// invariant O5 uses it: a server must not refuse a job for its deadline while no work waits.
    pub waited: u64,
    /// The voters that the replica knew after its last call, and the log entry that set them.
    pub voters: (Index, Voters),
    /// The operator wants to add the server to the cluster, and has not started it yet.
    pub absent: bool,
    /// The server was removed from the cluster, knows that, and is about to stop.
    pub leaving: bool,
    /// The server has stopped for good.
    pub gone: bool,
    /// Set if the server lost its disk and now has a new one: the last log index that was durable on the lost disk.
    pub lost: Option<Index>,
}

impl Server {
    /// Creates a server that is down and has an empty disk.
    pub fn new(config: Config, clocks: Clocks) -> Server {
        let incoming = config.founders.iter().map(|founder| founder.id).collect();
        let voters = Voters {
            incoming,
            ..Voters::default()
        };
        Server {
            disk: Disk::default(),
            config,
            replica: None,
            epoch: 0,
            inbox: Vec::new(),
            disk_free_at: 0,
            broken_until: 0,
            unsyncable_until: 0,
            full_until: 0,
            slow_until: 0,
            paused_until: 0,
            shelved_until: 0,
            clocks,
            received: BTreeMap::new(),
            sending: 0,
            received_at: None,
            wake_at: u64::MAX,
            voters: (0, voters),
            absent: false,
            leaving: false,
            gone: false,
            lost: None,
            waited: 0,
        }
    }

    /// The server's id.
    pub fn id(&self) -> ReplicaId {
        self.config.id
    }

    /// True when the server has been started and has not stopped for good.
    pub fn is_present(&self) -> bool {
        !self.absent && !self.gone
    }

    /// Starts the server from its disk, unless a record that it reads is damaged or its build is too old for the
    /// cluster's version.
    pub fn start(&mut self, at: u64) -> Result<(), StartError> {
        assert!(self.replica.is_none());
        let recovered = self.disk.recover().map_err(StartError::Damage)?;
        let replica = Replica::recover(self.config.clone(), recovered, self.clocks.now(at));
        self.replica = match replica {
            Ok(replica) => Some(replica),
            Err(RecoverError::OtherVersion(_)) => return Err(StartError::Outgrown),
            Err(error) => panic!("a disk of its own is good: {error}"),
        };
        self.epoch += 1;
        self.disk_free_at = at;
        self.received.clear();
        self.sending = 0;
        self.inbox.clear();
        self.wake_at = u64::MAX;
        Ok(())
    }

    /// Hands inputs to the replica and returns its output. Returns `None` while the server is down.
    pub fn handle(&mut self, at: u64, inputs: Vec<Input>) -> Option<Output> {
        let now = self.clocks.now(at);
        self.waited = self.backlog();
        Some(self.replica.as_mut()?.handle(now, &mut inputs.into_iter()))
    }

    /// Number of unfinished photos plus number of unapplied log entries; 0 while the server is down.
    pub fn backlog(&self) -> u64 {
        self.replica.as_ref().map_or(0, |replica| {
            let (status, environments) = (replica.status(), &replica.state().environments);
            environments.waiting() + environments.assigned() + (status.last - status.applied)
        })
    }

    /// True when the server leads and is ready to answer.
    pub fn leads(&self) -> bool {
        self.replica
            .as_ref()
            .is_some_and(|replica| replica.status().ready)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moment_is_the_first_at_which_the_clock_has_come_there() {
        for drift_ppm in [-50_000, -1, 0, 3, 50_000] {
            let clocks = Clocks { drift_ppm, ahead: 0 };
            for mono in [0, 1, 999_999, 1_000_003, 77_777_777_777] {
                let at = clocks.when(Mono(mono));
                assert!(clocks.now(at).mono >= Mono(mono));
                assert!(at == 0 || clocks.now(at - 1).mono < Mono(mono));
            }
        }
    }
}
