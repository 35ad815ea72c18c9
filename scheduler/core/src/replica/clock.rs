//! Estimates the cluster's clock for a new leader: the time of the last log entry, plus the time since this server
//! applied it. That misses the time before this server started, so the wall clock is used if a majority of the voters
//! agree on it. Start with [`ClockEstimator`].

use std::collections::BTreeMap;

use super::Replica;
use crate::command::Command;
use crate::limits::{CLOCK_LEAP_MAX, CLOCK_LEAP_MIN, CLOCK_OFF_MAX, CLOCK_WRITE_EVERY, SLEEP_MAX};
use crate::types::{Mono, ReplicaId, Time};
use crate::version::OUTAGES;

/// What this server needs to estimate the cluster's clock: the time stamp of the last entry applied here, when that
/// entry was applied, whether there has been a leader, and the other servers' wall clocks.
pub(super) struct ClockEstimator {
    /// The cluster's clock after the last entry that was applied here; `Time(0)` before the first one.
    last: Time,
    /// When `last` changed on this server most recently, or when the server started if it has not changed since.
    at: Mono,
    /// True once this server has had a leader since its start. Until then, the whole cluster may have been down for an
    /// unknown time, so the cluster's clock may jump far.
    led: bool,
    /// What other servers' wall clocks showed when they last connected, and when that was.
    walls: BTreeMap<ReplicaId, (Time, Mono)>,
}

impl ClockEstimator {
    /// The initial value for a server that starts at `now`. `last` is the cluster's clock in the state loaded from
    /// disk.
    pub fn new(last: Time, now: Mono) -> ClockEstimator {
        ClockEstimator {
            last,
            at: now,
            led: false,
            walls: BTreeMap::new(),
        }
    }

    /// Notes that an entry was applied. `clock`: the cluster's clock after it.
    pub fn applied(&mut self, clock: Time, now: Mono) {
        if self.last != clock {
            (self.last, self.at) = (clock, now);
        }
    }

    /// Records that the cluster has a leader. After that, [`Replica::clock`] makes only short jumps.
    pub fn led(&mut self) {
        self.led = true;
    }
}

impl Replica {
    /// Records another server's wall clock. `wall` is `Time(0)` if that server's build does not report it.
    pub(super) fn record_peer_wall(&mut self, id: ReplicaId, wall: Time) {
        if wall != Time(0) {
            self.clock_estimator.walls.insert(id, (wall, self.now.mono));
        }
    }

    /// The cluster's clock now: the time stamp of the last entry applied here, plus the time since. `Time(0)` before
    /// the first entry.
    ///
    /// After a restart, this sum lacks the time between that entry and the start. So the result is the wall clock if a
    /// majority of the voters agree on it, and it is at least [`CLOCK_LEAP_MIN`] ahead. In a running cluster it may be
    /// [`CLOCK_OFF_MAX`] ahead, which a leader would make up anyway. After all servers were down it may be
    /// [`CLOCK_LEAP_MAX`] ahead, or [`SLEEP_MAX`] if the cluster sleeps.
    pub(super) fn clock(&self) -> Time {
        let ClockEstimator { last, at, led, .. } = self.clock_estimator;
        if last == Time(0) {
            return last;
        }
        let rate = self.config.clock_rate;
        let passed = self.now.mono.0.saturating_sub(at.0).saturating_mul(rate);
        let clock = Time(last.0.saturating_add(passed));
        let behind = self.now.wall.0.saturating_sub(clock.0);
        let sleeps = self.config.hours.is_some() && self.state.version() >= OUTAGES;
        let leap_max = match (led, sleeps) {
            (true, _) => CLOCK_OFF_MAX,
            (false, true) => SLEEP_MAX,
            (false, false) => CLOCK_LEAP_MAX,
        };
        let may_leap = rate == 1 && (CLOCK_LEAP_MIN..=leap_max).contains(&behind);
        if may_leap && self.voters_share_wall(CLOCK_OFF_MAX.min(behind / 2)) {
            self.now.wall
        } else {
            clock
        }
    }

    /// Makes a new leader's first entry record the outage before it, if there was one. `clock` is the time with which
    /// the leader begins. A running cluster writes at least every [`CLOCK_WRITE_EVERY`] µs, so a much longer gap was
    /// an outage even if this server ran meanwhile.
    pub(super) fn record_outage(&mut self, clock: Time) {
        let led = self.clock_estimator.led;
        let shortest = if led { CLOCK_OFF_MAX } else { CLOCK_LEAP_MIN };
        let gap = clock.0.saturating_sub(self.state.now().0);
        if self.state.version() >= OUTAGES
            && gap >= shortest.saturating_mul(self.config.clock_rate)
            && let Some(leader) = &mut self.leader
        {
            (leader.ends_outage, leader.clock_written) = (true, clock);
            self.duty(Command::AcceptClock { wall: clock });
        }
    }

    /// A command that only writes the current time to the log. Returned only if no entry was written for
    /// [`CLOCK_WRITE_EVERY`] µs.
    pub(super) fn time_to_write(&mut self) -> Option<Command> {
        let (last, leader) = (self.state.now(), self.leader.as_mut()?);
        let now = leader.clock.peek(self.now);
        let due = last.max(leader.clock_written).0.saturating_add(CLOCK_WRITE_EVERY);
        (last != Time(0) && now.0 >= due).then(|| {
            leader.clock_written = now;
            Command::AcceptClock { wall: now }
        })
    }

    /// True if the wall clocks of a majority of the voters differ from this server's by at most `within` µs. Theirs
    /// go on by the monotonic clock, so they do not follow a jump of this server's wall clock.
    fn voters_share_wall(&self, within: u64) -> bool {
        let agrees = |(wall, at): &(Time, Mono)| {
            let theirs = wall.0.saturating_add(self.now.mono.0.saturating_sub(at.0));
            theirs.abs_diff(self.now.wall.0) <= within
        };
        let (voters, walls) = (self.state.members.voters(), &self.clock_estimator.walls);
        voters.has_majority(|id| id == self.config.id || walls.get(&id).is_some_and(agrees))
    }
}
