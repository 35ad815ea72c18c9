//! Tests the lower bound against random plans. A plan's machines run at arbitrary times, and photos are generated so
//! that exactly these machines can process them. The bound for these photos must not exceed the plan's cost.

use std::ops::Range;

use rebound_core::policy::bill;

use super::*;

/// A machine of a plan. Times are in seconds.
#[derive(Clone, Debug)]
struct Machine {
    pool: usize,
    starts: u64,
    /// How long the machine works once it is ready.
    works: u64,
    /// Whether the machine runs at the beginning.
    there: bool,
}

#[derive(Clone, Debug)]
struct Plan {
    pools: Vec<PoolCase>,
    machines: Vec<Machine>,
    /// When photos arrive, on a scale from 0 (as early as their deadline allows) to 1000 (when their processing
    /// begins). The values are used in turn.
    waits: Vec<u64>,
    deadline: u64,
    /// One in this many waves of photos is late.
    late: usize,
    tight: bool,
    step: u64,
}

fn plan() -> impl Strategy<Value = Plan> {
    let pool = (some_pool(), 0u32..9).prop_map(|(pool, paid)| PoolCase {
        paid: u32::from(paid == 0),
        ..pool
    });
    let machine = (0usize..3, 0u64..600, 30u64..400, 0u32..5);
    let machine = machine.prop_map(|(pool, starts, works, there)| Machine {
        pool,
        starts,
        works,
        there: there == 0,
    });
    let pools = prop::collection::vec(pool, 3);
    let machines = prop::collection::vec(machine, 1..6);
    let waits = prop::collection::vec(0u64..1_000, 1..20);
    let shape = (
        30u64..600,
        2usize..40,
        any::<bool>(),
        prop::sample::select(vec![1, 5, 20]),
    );
    let all = (pools, machines, waits, shape);
    all.prop_map(|(pools, machines, waits, (deadline, late, tight, step))| Plan {
        pools,
        machines,
        waits,
        deadline,
        late,
        tight,
        step,
    })
}

impl Plan {
    /// The period in which a machine runs, and the time from which it processes photos, in seconds.
    fn runs(&self, one: &Machine) -> (Range<u64>, u64) {
        let ready = one.starts + self.pools[one.pool].boot_us / SECOND;
        if one.there {
            (0..one.works.max(60), 0)
        } else {
            (one.starts..ready + one.works, ready)
        }
    }

    /// The peak use of a resource by all machines together. Use rises only when a machine starts, so only those times
    /// are checked.
    fn most(&self, of: impl Fn(&Machine) -> u32) -> u32 {
        let at = |second: u64| {
            let on = self
                .machines
                .iter()
                .filter(|one| self.runs(one).0.contains(&second));
            on.map(&of).sum()
        };
        let starts = self.machines.iter().map(|one| at(self.runs(one).0.start));
        starts.max().unwrap_or(0)
    }

    /// Generates photos that keep all slots of a machine busy. Also returns how many of them are late.
    fn photos(&self, one: &Machine, waits: &mut impl Iterator<Item = u64>) -> (Vec<Wave>, u64) {
        let pool = &self.pools[one.pool];
        let (runs, ready) = self.runs(one);
        let takes = pool.photo_us / SECOND;
        let (mut waves, mut late) = (Vec::new(), 0);
        for begins in (ready..=runs.end.saturating_sub(takes)).step_by(takes as usize) {
            // The earliest time at which the photos may arrive and still be finished by their deadline.
            let first = (begins + takes).saturating_sub(self.deadline);
            let is_late = first > 0 && (waves.len() + 1).is_multiple_of(self.late);
            late += u64::from(is_late) * u64::from(pool.slots);
            let comes = if is_late {
                first - 1
            } else {
                first + (begins - first) * waits.next().unwrap_or(0) / 1_000
            };
            waves.push(Wave {
                at: at(comes),
                photos: u64::from(pool.slots),
                over: 0,
                work: 0,
            });
        }
        (waves, late)
    }

    fn case(&self) -> Case {
        let mut waits = self.waits.iter().copied().cycle();
        let photos = self.machines.iter().map(|one| self.photos(one, &mut waits));
        let (waves, late): (Vec<Vec<Wave>>, Vec<u64>) = photos.unzip();
        let mut pools = self.pools.clone();
        for (at_pool, pool) in pools.iter_mut().enumerate() {
            let own = self.machines.iter().filter(|one| one.pool == at_pool);
            pool.there = own.filter(|one| one.there).count() as u32;
            if self.tight {
                pool.room = vec![(at(0), self.most(|one| u32::from(one.pool == at_pool)))];
            }
        }
        let limit = |max: u32| if self.tight { max } else { 1_000 };
        Case {
            pools,
            waves: waves.into_iter().flatten().collect(),
            late: late.iter().sum(),
            machines: limit(self.most(|_| 1)),
            vcpus: limit(self.most(|one| self.pools[one.pool].vcpus)),
            deadline_us: self.deadline * SECOND,
            step_us: self.step * SECOND,
            ..case(0)
        }
    }

    /// Cost of the plan in millionths of USD, minus the price of reserved machines, which are already paid for.
    fn micro_usd(&self) -> u64 {
        let each = (0..self.pools.len()).map(|pool| self.micro_usd_in(pool));
        each.sum()
    }

    fn micro_usd_in(&self, pool: usize) -> u64 {
        let machines = self.machines.iter().filter(|one| one.pool == pool);
        let runs: Vec<Range<u64>> = machines.map(|one| self.runs(one).0).collect();
        let pool = &self.pools[pool];
        let mut prices = pool.prices.clone();
        prices
            .iter_mut()
            .for_each(|step| step.price = step.price.min(pool.max));
        let cost =
            |run: &Range<u64>| bill(&Terms::default(), &prices, at(run.start), at(run.end), false).total();
        let all: u64 = runs.iter().map(cost).sum();
        // Add up what the reserved machines save. Do so second by second, since prices change.
        let mut saved = 0;
        for second in (0..2_400).filter(|_| pool.paid > 0) {
            let is_billed = |run: &&Range<u64>| run.start <= second && second < run.end.max(run.start + 60);
            let free = runs.iter().filter(is_billed).count().min(pool.paid as usize) as u64;
            let behind = prices.partition_point(|step| step.at <= at(second));
            saved += free * prices[behind.saturating_sub(1)].price.0 * SECOND;
        }
        all - saved / HOUR
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_plan_costs_less_than_the_bound(plan in plan()) {
        let case = plan.case();
        let bound = of(&case);
        let paid = plan.micro_usd();
        prop_assert!(bound.boot_aware_micro_usd <= paid, "{bound:?} {paid}");
        prop_assert!(bound.gap() < 1e-3, "what was found was not proven: {bound:?}");
    }
}
