//! Decides which running machines are covered by commitments, that is, paid for in advance.

use std::collections::{BTreeMap, BTreeSet};

use rebound_core::policy::Commitment;
use rebound_core::types::{Pool, Time};

/// A period in which a machine runs, or is covered by a commitment.
type Span = (Time, Time);

/// For each machine, the periods in which a commitment covers it. If more machines run than a commitment pays for, it
/// covers those that started earliest. Zonal reservations are used before regional ones.
pub(super) fn free(commitments: &[Commitment], machines: &[(&Pool, Vec<Span>)]) -> Vec<Vec<Span>> {
    let mut all = vec![Vec::new(); machines.len()];
    let (of_zones, of_regions): (Vec<_>, Vec<_>) =
        commitments.iter().partition(|one| !one.zone_id.is_empty());
    for one in of_zones.into_iter().chain(of_regions) {
        let own = machines
            .iter()
            .enumerate()
            .filter(|(_, (pool, _))| one.covers(pool));
        let spans = own.flat_map(|(machine, (_, spans))| {
            let left = spans.iter().flat_map(|span| but(*span, &all[machine]));
            left.map(move |span| (machine, span)).collect::<Vec<_>>()
        });
        let spans = spans.collect();
        places(one.machines as usize, spans, &mut all);
        all.iter_mut().for_each(|spans| spans.sort_unstable());
    }
    all
}

/// The parts of a span that `others` do not cover. `others` must be sorted and must not overlap.
fn but((begins, ends): Span, others: &[Span]) -> Vec<Span> {
    let (mut left, mut from) = (Vec::new(), begins);
    for (taken, free) in others
        .iter()
        .filter(|(taken, free)| *taken < ends && *free > begins)
    {
        if from < *taken {
            left.push((from, *taken));
        }
        from = *free;
    }
    left.extend((from < ends).then_some((from, ends)));
    left
}

fn places(count: usize, spans: Vec<(usize, Span)>, free: &mut [Vec<Span>]) {
    // Of events at the same time, process ends before starts, so that a commitment passes from a machine that ends to
    // one that starts at that moment.
    let mut events: Vec<(Time, bool, Time, usize)> = Vec::with_capacity(spans.len() * 2);
    for (machine, (from, to)) in spans {
        events.extend([(from, true, from, machine), (to, false, from, machine)]);
    }
    events.sort_unstable();
    let mut running: BTreeSet<(Time, usize)> = BTreeSet::new();
    let mut placed: BTreeMap<usize, Time> = BTreeMap::new();
    for (now, begins, since, machine) in events {
        if begins {
            running.insert((since, machine));
        } else {
            running.remove(&(since, machine));
        }
        let first: BTreeSet<usize> = running.iter().take(count).map(|(_, machine)| *machine).collect();
        placed.retain(|machine, since| {
            let stays = first.contains(machine);
            if !stays && *since < now {
                free[*machine].push((*since, now));
            }
            stays
        });
        for machine in first {
            placed.entry(machine).or_insert(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use rebound_core::types::Market;

    use super::*;

    #[test]
    fn as_many_run_for_nothing_as_were_paid_for() {
        let pool = Pool {
            region: "r".into(),
            instance_type: "t".into(),
            market: Market::OnDemand,
            ..Pool::default()
        };
        let spot = Pool {
            market: Market::Spot,
            ..pool.clone()
        };
        let one = Commitment {
            region: "r".into(),
            zone_id: String::new(),
            instance_type: "t".into(),
            machines: 1,
        };
        let span = |from, to| (Time(from), Time(to));
        // The second machine runs alongside the first, and alone after the first has ended.
        let machines = [
            (&pool, vec![span(0, 24)]),
            (&pool, vec![span(2, 30), span(40, 50)]),
            (&spot, vec![span(0, 99)]),
        ];
        let found = free(std::slice::from_ref(&one), &machines);
        assert_eq!(
            found,
            [vec![span(0, 24)], vec![span(24, 30), span(40, 50)], vec![]]
        );
        let two = Commitment {
            machines: 2,
            ..one.clone()
        };
        assert_eq!(free(&[two], &machines)[1], machines[1].1);
        // A regional and a zonal commitment cover two machines.
        let here = Commitment {
            zone_id: "z".into(),
            ..one.clone()
        };
        let there = Pool {
            zone_id: "z".into(),
            ..pool.clone()
        };
        let machines = [(&there, vec![span(0, 24)]), (&there, vec![span(2, 30)])];
        let both = free(&[one, here], &machines);
        assert_eq!(both, [vec![span(0, 24)], vec![span(2, 24), span(24, 30)]]);
    }
}
