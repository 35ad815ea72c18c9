//! What the cluster remembers of EC2's capacity pools: whether they are banned, closed or overpriced, how launches
//! went, and how long machines took to be ready. Start with [`PoolRecord`].

use serde::{Deserialize, Serialize};

use super::machines::Charge;
use super::ready::{StartupTime, WarmUp};
use crate::limits::{POOLS_KEPT, READY_KEPT, TAKEN_KEPT};
use crate::records::table::Table;
use crate::types::{Pool, Time};

/// Appends a value and keeps only the newest [`READY_KEPT`] ones.
fn push<T>(all: &mut Vec<T>, one: T) {
    if all.len() >= READY_KEPT {
        all.remove(0);
    }
    all.push(one);
}

/// What the cluster remembers of a capacity pool.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolRecord {
    /// If a person banned the pool: until when, and why.
    pub banned: Option<(Time, String)>,
    /// How many times in a row the pool was closed because requested machines did not start. Closing the pool because
    /// EC2 took too many machines back also raises this to at least 1.
    pub refusals: u32,
    /// Until this time, nothing is bought in the pool, except from a capacity reservation. In the minute after this
    /// time, the cluster asks for only one machine, to test the pool.
    pub closed_until: Option<Time>,
    /// When this spot pool became overpriced; `None`: it is not overpriced.
    pub overpriced: Option<Time>,
    /// When the pool last became overpriced, or stopped being overpriced.
    pub flipped: Option<Time>,
    /// How many machines the pool has given.
    pub started: u64,
    /// How many times machines that were asked for did not start in the pool. Requests that the cloud refused do not
    /// count.
    pub lacked: u64,
    /// How many of the pool's machines EC2 took back, or gave notice for.
    pub reclaimed: u64,
    /// The times at which the cluster learnt that EC2 takes back a machine of the pool, the newest last; at most
    /// [`TAKEN_KEPT`].
    pub taken: Vec<Time>,
    /// The total time that the pool's machines ran, in µs. In the replicated state, this field, `paid` and `at_most`
    /// count each machine only up to the time when its cost was last booked in the ledger.
    pub ran: u64,
    /// What the pool's machines cost, in millionths of USD, stopped ones included.
    pub paid: u64,
    /// What the pool's machines would have cost at the highest possible price, in millionths of USD: for spot, the
    /// on-demand price.
    pub at_most: u64,
    /// For the pool's most recent new machines: the time from the launch until the agent joined, the newest last. This
    /// list, `restarted` and `warmed` have at most [`READY_KEPT`] elements each.
    pub ready: Vec<StartupTime>,
    /// How long the pool's stopped machines took from the entry that started them until their agent joined, in µs.
    pub restarted: Vec<u64>,
    /// For the pool's recent machines: how long each took to process its first photos, including loading the model.
    pub warmed: Vec<WarmUp>,
}

impl PoolRecord {
    /// True while the pool is closed: the time to try it again has not come.
    pub fn is_closed(&self, now: Time) -> bool {
        self.closed_until.is_some_and(|until| now < until)
    }

    /// True while a person's ban of the pool is in force.
    pub fn is_banned(&self, now: Time) -> bool {
        self.banned.as_ref().is_some_and(|(until, _)| now < *until)
    }

    /// How many of the pool's machines EC2 has taken back since `from`, or given notice for; at most [`TAKEN_KEPT`].
    pub fn reclaimed_since(&self, from: Time) -> u32 {
        let since = self.taken.iter().filter(|at| **at >= from);
        u32::try_from(since.count()).unwrap_or(u32::MAX)
    }

    /// Adds to the time that the pool's machines ran, and to their cost.
    pub(crate) fn count(&mut self, charge: &Charge) {
        self.ran = self.ran.saturating_add(charge.ran);
        self.paid = self.paid.saturating_add(charge.money);
        self.at_most = self.at_most.saturating_add(charge.at_most);
    }

    fn is_plain(&self, now: Time) -> bool {
        !self.is_closed(now) && !self.is_banned(now) && self.overpriced.is_none()
    }
}

/// All capacity pools that are remembered.
pub struct Pools {
    pub(crate) table: Table<Pool, PoolRecord>,
}

impl Pools {
    pub(crate) fn new(number: u8) -> Self {
        Pools {
            table: Table::new(number),
        }
    }

    /// The record of a pool, if it is remembered.
    pub fn get(&self, pool: &Pool) -> Option<&PoolRecord> {
        self.table.get(pool)
    }

    /// All pools that are remembered.
    pub fn iter(&self) -> impl Iterator<Item = (&Pool, &PoolRecord)> {
        self.table.iter()
    }

    /// Mutable access to a pool's record, which is created if it does not exist. If the table is full, a new record
    /// evicts another one. Of the pools that are not banned, closed or overpriced, the one that started the fewest
    /// machines is evicted. If there is no such pool, an arbitrary one is evicted.
    pub(crate) fn of(&mut self, pool: &Pool, now: Time) -> &mut PoolRecord {
        if self.table.get(pool).is_none() {
            if self.table.len() >= POOLS_KEPT {
                let plain = self.table.iter().filter(|(_, record)| record.is_plain(now));
                let least = plain
                    .min_by_key(|(_, record)| record.started)
                    .map(|(pool, _)| pool.clone());
                let any = || self.table.iter().next().map(|(pool, _)| pool.clone());
                if let Some(pool) = least.or_else(any) {
                    self.table.remove(&pool);
                }
            }
            self.table.insert(pool.clone(), PoolRecord::default());
        }
        self.table.get_mut(pool).expect("just made")
    }

    /// Records that EC2 takes a machine of the pool back.
    pub(crate) fn record_reclaim(&mut self, pool: &Pool, now: Time) {
        let record = self.of(pool, now);
        record.reclaimed += 1;
        if record.taken.len() >= TAKEN_KEPT {
            record.taken.remove(0);
        }
        record.taken.push(now);
    }

    /// Records how long the agent of a new machine took to join.
    pub(crate) fn record_ready(&mut self, pool: &Pool, ready: StartupTime, now: Time) {
        push(&mut self.of(pool, now).ready, ready);
    }

    /// Records how long the agent of a stopped machine took to join again, in µs.
    pub(crate) fn record_restart(&mut self, pool: &Pool, took: u64, now: Time) {
        push(&mut self.of(pool, now).restarted, took);
    }

    /// Records how long a machine took to process its first photos, including loading the model.
    pub(crate) fn record_warm_up(&mut self, pool: &Pool, up: WarmUp, now: Time) {
        push(&mut self.of(pool, now).warmed, up);
    }

    pub(crate) fn check(&self) {
        self.table.check();
        for (pool, record) in self.table.iter() {
            assert!(
                record.ready.len() <= READY_KEPT && record.taken.len() <= TAKEN_KEPT,
                "{pool:?}"
            );
            assert!(
                record.restarted.len() <= READY_KEPT && record.warmed.len() <= READY_KEPT,
                "{pool:?}"
            );
            assert!(record.taken.len() as u64 <= record.reclaimed, "{pool:?}");
            assert!(
                record.overpriced.is_none_or(|at| record.flipped == Some(at)),
                "{pool:?}"
            );
        }
        assert!(self.table.len() <= POOLS_KEPT);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_times_are_kept_and_so_is_what_is_in_force() {
        let mut pools = Pools::new(1);
        let pool = |n: u64| Pool {
            zone_id: format!("{n:05}"),
            ..Pool::default()
        };
        for took in 0..READY_KEPT as u64 + 3 {
            pools.record_restart(&pool(0), took, Time(1));
        }
        assert_eq!(pools.get(&pool(0)).unwrap().restarted.first(), Some(&3));
        pools.of(&pool(0), Time(1)).banned = Some((Time(9), "so".into()));
        for n in 1..=POOLS_KEPT as u64 + 9 {
            pools.of(&pool(n), Time(1));
        }
        assert_eq!(pools.table.len(), POOLS_KEPT);
        assert!(pools.get(&pool(0)).is_some());
    }
}
