//! The load of a simulation: how long faults strike, how many servers and agents there are, and how much work.

use std::fmt;

use rebound_core::types::{MILLISECOND, SECOND};
use rebound_sim::rng::Rng;

use super::seconds;
use super::tenants::Tenant;

/// All jobs of a burst arrive within this time, in µs.
const BURST: u64 = 10 * SECOND;

/// The size of a simulated cluster and its work. Times in µs.
#[derive(Clone, Debug, Default)]
pub struct Load {
    /// Length of the storm: the part of a simulation in which faults strike.
    pub storm: u64,
    /// Number of servers at the beginning.
    pub servers: u64,
    /// Number of agents at the beginning. A cluster that buys machines gets more.
    pub agents: u64,
    /// Number of slots of each agent.
    pub slots: u32,
    /// Number of jobs that clients submit during the storm. Some faults add more.
    pub jobs: u64,
    /// Number of bursts in which jobs arrive; 0: jobs arrive at any time.
    pub bursts: u64,
    /// Mean time between two reads of jobs by callers other than the jobs' clients.
    pub read_every: u64,
    /// Mean time between two cancels of jobs by callers other than the jobs' clients.
    pub cancel_every: u64,
    /// Time between two writes that test whether the cluster accepts them; 0: there are no such tests.
    pub probe_every: u64,
    /// Longest time for which a server gathers inputs before it handles them together; 0: it handles each input at
    /// once.
    pub gather_max: u64,
    /// Longest time that a disk sync takes. A sync may take longer if it installs a snapshot, or if a fault slows the
    /// disk down.
    pub sync_max: u64,
    /// Longest time that the policy takes for a plan.
    pub plan_max: u64,
    /// Number of applied log entries that a server keeps. Some faults lower it; see [`super::Faults::log_keep`].
    pub log_keep: u64,
    /// Maximum number of results in an agent's spool.
    pub spool: u64,
    /// If true, and faults make servers crash or lose records, all servers keep only a short log. Some servers then
    /// need snapshots to catch up, which tests snapshots as well.
    pub short_log: bool,
    /// The environments that submit the jobs.
    pub tenants: Vec<Tenant>,
}

impl Load {
    /// Draws the load of a simulation.
    pub fn draw(rng: &mut Rng) -> Load {
        let some = |rng: &mut Rng, from, to| {
            if rng.chance(500_000) {
                rng.scaled(from, to)
            } else {
                0
            }
        };
        Load {
            storm: rng.within(150, 500) * SECOND,
            servers: *rng.pick(&[1, 3, 3, 3, 3, 3, 3, 3, 5, 5]).expect("not empty"),
            agents: rng.within(1, 5),
            slots: rng.within(1, 4) as u32,
            jobs: rng.within(20, 80),
            bursts: 0,
            read_every: rng.scaled(SECOND / 5, 4 * SECOND),
            cancel_every: rng.scaled(5 * SECOND, 60 * SECOND),
            probe_every: some(rng, 50 * MILLISECOND, 2 * SECOND),
            gather_max: some(rng, MILLISECOND / 10, 20 * MILLISECOND),
            sync_max: rng.scaled(MILLISECOND, 200 * MILLISECOND),
            plan_max: rng.scaled(MILLISECOND, 3 * SECOND),
            log_keep: *rng.pick(&[50, 200, 1_000, 100_000]).expect("not empty"),
            spool: *rng.pick(&[4, 16, 256]).expect("not empty"),
            short_log: rng.chance(600_000),
            tenants: Tenant::draw_all(&mut rng.branch("tenants")),
        }
    }

    /// Draws when a job is submitted, in µs since the simulation began.
    pub fn begins(&self, rng: &mut Rng) -> u64 {
        let any = rng.within(SECOND, self.storm);
        match self.storm.checked_div(self.bursts) {
            None => any,
            Some(apart) => (any / apart * apart + any % apart % BURST + SECOND).min(self.storm),
        }
    }
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} of storm, {} servers, {} agents × {} slots, {} jobs{}; read each {}, cancel each {}, probe each {}; gather \
             to {}, sync to {}, plan to {}; log keeps {}, spool takes {}",
            seconds(self.storm),
            self.servers,
            self.agents,
            self.slots,
            self.jobs,
            match self.bursts {
                0 => String::new(),
                bursts => format!(" in {bursts} bursts"),
            },
            seconds(self.read_every),
            seconds(self.cancel_every),
            seconds(self.probe_every),
            seconds(self.gather_max),
            seconds(self.sync_max),
            seconds(self.plan_max),
            self.log_keep,
            self.spool,
        )?;
        self.tenants.iter().try_for_each(|tenant| write!(f, "; {tenant}"))
    }
}
