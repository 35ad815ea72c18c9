//! What goes wrong with the cloud: failing calls, pools without machines, machines that are taken back, and lost zones.

use rebound_core::limits::LAUNCH_VALID;
use rebound_pricer::pool::on_demand;
use rebound_sim::cloud::CloudFault;
use rebound_sim::play::market::NOTICE;

use super::*;

/// A lost zone loses its machines within this time, in µs.
const ZONE_WITHIN: u64 = 180 * SECOND;
/// Share of [`FaultKind::LostAnswer`] faults in which the cloud answers no call at all for a while (an outage), in ppm.
const ALL_LOST: u64 = 600_000;
/// Share of outages that begin with the next launch, in ppm. The cloud starts the machines of this launch, but the
/// cluster learns nothing of them for a while.
const AT_LAUNCH: u64 = 800_000;
/// Of the outages that begin with a launch, the share that lasts until the cluster may no longer retry the call for
/// this launch, in ppm.
const OUTLASTS: u64 = 800_000;
/// Share of [`FaultKind::Dry`] faults in which a zone's network has no free address, although its pools have machines,
/// in ppm.
const NO_ADDRESS: u64 = 400_000;
/// If a machine got an interruption notice before its agent started, the agent reads it within this many µs.
const READS_WITHIN: u64 = 5 * SECOND;
/// Share of interruption notices that come late, in ppm.
const LATE: u64 = 300_000;
/// Share of interruption notices that come twice, in ppm.
const TWICE: u64 = 250_000;

impl World {
    /// Starts a fault of this kind in the cloud.
    pub(crate) fn inject_cloud_fault(&mut self, kind: FaultKind) {
        self.count(kind.name());
        match kind {
            FaultKind::Dry => self.exhaust_capacity(),
            FaultKind::Reclaim => self.reclaim(),
            FaultKind::ZoneLost => self.lose_zone(),
            FaultKind::Prices => self.corrupt_prices(),
            FaultKind::LostAnswer if self.fault_rng(kind).chance(ALL_LOST) => {
                if self.fault_rng(kind).chance(AT_LAUNCH) {
                    self.will_be_cut();
                } else {
                    self.is_cut();
                }
            }
            _ => self.start_outage(kind, self.faults.ppm(kind)),
        }
    }

    /// Ends all faults of the cloud, with one exception: an outage continues if it is meant to last until the cluster
    /// may no longer retry a launch. If such outages ended here, few simulations would test a launch that expires.
    pub(crate) fn heal_cloud(&mut self) {
        if let Some(buying) = &mut self.buying {
            buying.cloud.heal();
            buying.cut_at_launch = false;
            buying
                .cloud
                .inject(CloudFault::LostAnswer, buying.cut_until, 1_000_000);
            buying.feed = Feed::default();
        }
    }

    fn start_outage(&mut self, kind: FaultKind, ppm: u64) {
        let (now, until) = (self.now, self.now + self.length(kind));
        if let Some(buying) = &mut self.buying {
            if let Some(trouble) = kind.cloud_fault() {
                buying.cloud.inject(trouble, until, ppm);
            }
            if kind == FaultKind::Throttle {
                buying.cloud.is_busy(now);
            }
        }
    }

    /// Cuts off the cloud for a while: no call to it gets an answer.
    fn is_cut(&mut self) {
        self.count("clouds cut");
        self.start_outage(FaultKind::LostAnswer, 1_000_000);
    }

    fn will_be_cut(&mut self) {
        if let Some(buying) = &mut self.buying {
            buying.cut_at_launch = true;
        }
    }

    /// Called for each launch. True when an outage begins now: the cloud carries out this launch, but answers neither
    /// this call nor later ones.
    pub(super) fn is_cut_at_launch(&mut self) -> bool {
        let waits = |buying: &mut Buying| std::mem::take(&mut buying.cut_at_launch);
        let cut = self.buying.as_mut().is_some_and(waits);
        if cut {
            self.is_cut();
            self.count("clouds cut at a launch");
            // Usually the outage lasts until the cluster may no longer retry the launch. The cluster can then find the
            // launched machines only by listing the cloud's machines.
            if self.fault_rng(FaultKind::LostAnswer).chance(OUTLASTS) {
                let until = self.now + LAUNCH_VALID + self.length(FaultKind::LostAnswer);
                if let Some(buying) = &mut self.buying {
                    buying.cut_until = until;
                    buying.cloud.inject(CloudFault::LostAnswer, until, 1_000_000);
                }
            }
        }
        cut
    }

    /// For a while, either a zone's network has no free address, or pools have no machines and launches get fewer than
    /// they asked for. When a spot pool runs out, the matching on-demand pool often runs out too.
    fn exhaust_capacity(&mut self) {
        let kind = FaultKind::Dry;
        let ppm = self.faults.ppm(kind);
        let until = self.now + self.length(kind);
        if self.fault_rng(kind).chance(NO_ADDRESS) {
            let zone = *self.fault_rng(kind).pick(&ZONES).expect("there are some");
            self.count("zones without an address");
            if let Some(buying) = &mut self.buying {
                buying.cloud.full.insert(zone.to_owned(), until);
            }
            return;
        }
        self.start_outage(kind, 0);
        for pool in pools().filter(|pool| pool.market == Market::Spot) {
            let dice = self.fault_rng(kind);
            let (dry, both) = (dice.chance(ppm), dice.chance(500_000));
            if dry && both {
                self.count("pools that ran dry on demand too");
                self.exhaust_pool(on_demand(&pool), until);
            }
            if dry {
                self.count("pools that ran dry");
                self.exhaust_pool(pool, until);
            }
        }
    }

    fn exhaust_pool(&mut self, pool: Pool, until: u64) {
        if let Some(buying) = &mut self.buying {
            let before = buying.cloud.dry.entry(pool).or_default();
            *before = until.max(*before);
        }
    }

    fn live_machines(&self, is: impl Fn(&Pool) -> bool) -> Vec<InstanceId> {
        let live = self.buying.iter().flat_map(|buying| buying.cloud.live());
        live.filter(|(_, one)| is(&one.pool))
            .map(|(id, _)| id.clone())
            .collect()
    }

    fn reclaim(&mut self) {
        let machines = self.live_machines(|pool| pool.market == Market::Spot);
        if let Some(machine) = self.fault_rng(FaultKind::Reclaim).pick(&machines).cloned() {
            self.schedule_reclaim(FaultKind::Reclaim, machine, self.now + NOTICE);
        }
    }

    /// Schedules that the cloud takes a machine back at the time `at`. The notice comes two minutes earlier, or now if
    /// less time is left. Some notices come late or twice. Some machines get none, and go after a second.
    fn schedule_reclaim(&mut self, kind: FaultKind, machine: InstanceId, at: u64) {
        let (now, ppm) = (self.now, self.faults.ppm(kind));
        let dice = self.fault_rng(kind);
        let mut told = at.saturating_sub(NOTICE).max(now);
        if dice.chance(LATE) {
            told = dice.within(told, at);
        }
        let again = dice.chance(TWICE).then(|| dice.within(told, at));
        // No notice.
        if dice.chance(ppm) {
            self.schedule_after(SECOND, SimEvent::Buying(Step::Taken(machine)));
            return;
        }
        for told in [Some(told), again].into_iter().flatten() {
            self.schedule_at(told, SimEvent::Buying(Step::Noticed(machine.clone(), at - told)));
        }
        self.schedule_at(at, SimEvent::Buying(Step::Taken(machine)));
    }

    /// A zone loses all its spot machines, in half of the cases the on-demand ones too, and can start no new ones for a
    /// while.
    fn lose_zone(&mut self) {
        let kind = FaultKind::ZoneLost;
        let until = self.now + self.length(kind);
        let dice = self.fault_rng(kind);
        let zone = *dice.pick(&ZONES).expect("there are some");
        let whole = dice.chance(500_000);
        self.count("zones lost");
        for pool in pools().filter(|pool| pool.zone_id == zone) {
            self.exhaust_pool(pool, until);
        }
        for machine in self.live_machines(|pool| pool.zone_id == zone && pool.market == Market::Spot) {
            let at = self.now + self.fault_rng(kind).within(0, ZONE_WITHIN);
            self.schedule_reclaim(kind, machine, at);
        }
        let others = self.live_machines(|pool| pool.zone_id == zone && pool.market != Market::Spot);
        for machine in others.into_iter().filter(|_| whole) {
            let at = self.now + self.fault_rng(kind).within(0, ZONE_WITHIN);
            self.schedule_at(at, SimEvent::Buying(Step::Taken(machine)));
        }
    }

    /// A machine gets an interruption notice: the cloud will take it back in `within` µs.
    pub(super) fn on_notice(&mut self, machine: &InstanceId, within: u64) {
        let Some(buying) = &mut self.buying else { return };
        let live = buying
            .cloud
            .instances
            .get(machine)
            .is_some_and(|one| one.is_live());
        let goes = self.now + within;
        let again = buying.noticed.insert(machine.clone(), goes).is_some();
        let agent = buying.agents.get(machine).copied();
        self.count(match (live, again) {
            (false, _) => "notices to ended machines",
            (true, true) => "notices twice",
            (true, false) => "notices",
        });
        if live && within < NOTICE {
            self.count("notices late");
        }
        if let Some(agent) = agent {
            self.watch_notice(machine, within);
            self.notify_agent(agent, within);
        }
    }

    /// Called when an agent starts on a machine. If the machine already got an interruption notice, the agent will soon
    /// read it.
    pub(in crate::world) fn schedule_notice_read(&mut self, agent: usize) {
        let machine = InstanceId(self.agents[agent].name.clone());
        let Some(buying) = &mut self.buying else { return };
        if buying.noticed.contains_key(&machine) {
            let wait = buying.rng.within(0, READS_WITHIN);
            self.buys(wait, Step::Reads(machine));
        }
    }

    pub(super) fn read_notice(&mut self, machine: &InstanceId) {
        let Some(buying) = &self.buying else { return };
        let goes = buying.noticed.get(machine).copied();
        let agent = buying.agents.get(machine).copied();
        if let (Some(goes), Some(agent)) = (goes.filter(|goes| *goes > self.now), agent) {
            self.count("notices read by an agent that starts");
            self.notify_agent(agent, goes - self.now);
        }
    }

    pub(super) fn on_reclaim(&mut self, machine: &InstanceId) {
        let now = self.now;
        let Some(buying) = &mut self.buying else { return };
        let Some(one) = buying.cloud.instances.get(machine).filter(|one| one.is_live()) else {
            return;
        };
        let spot = one.pool.market == Market::Spot;
        let told = buying.noticed.contains_key(machine);
        self.watch_loss(machine);
        let Some(buying) = &mut self.buying else { return };
        if spot {
            buying.cloud.reclaim(now, machine);
        } else {
            buying.cloud.fail_machine(now, machine);
        }
        self.count(if spot {
            "machines taken back"
        } else {
            "machines on demand lost"
        });
        if spot && !told {
            self.count("machines taken back without notice");
        }
        self.on_machine_end(machine);
    }
}
