//! Tests of the cluster's accounts: what counts towards caps, which environment pays, and whether the sums match the
//! cloud's bill. The tests apply log entries one by one.

use rebound_core::command::*;
use rebound_core::policy::EnvRule;
use rebound_core::policy::{HOUR, Step, Terms, bill};
use rebound_core::state::Brake;
use rebound_core::state::EndReason;
use rebound_core::state::Ledger;
use rebound_core::state::MachineObservation;
use rebound_core::types::*;
use rebound_core::version::UNLISTED_COST;

use crate::harness::*;

fn costs(run: &Run) -> Vec<(String, u64)> {
    run.state.ledger(run.at).environments
}

/// The total cost, computed in two ways: summed over the hours, and summed over the environments plus the cost that is
/// charged to no environment.
fn sums(ledger: &Ledger) -> (i64, i64) {
    let hours: u64 = ledger.hours.iter().map(|(_, hour)| hour.money).sum();
    let own: u64 = ledger.environments.iter().map(|(_, cost)| cost).sum();
    (hours as i64, own as i64 + ledger.shared)
}

#[test]
fn caps_count_of_machines_that_run_for_long_what_belongs_to_the_hour_and_the_day() {
    let mut run = Run::new(|_| {});
    run.market = Market::OnDemand;
    let ids = run.machines(5);
    // The machines run from 16:00 to 22:15 at a constant price, and no bill arrives.
    run.pass(6 * HOUR + HOUR / 4);
    let an_hour = 5 * PRICE;
    assert_eq!(run.state.spent(run.at), (an_hour / 4, 6 * an_hour + an_hour / 4));
    assert!(run.buy(1), "there is room in this hour");
    run.pass(2 * HOUR);
    assert_eq!(
        run.state.spent(run.at),
        (an_hour / 4, an_hour / 4),
        "a day has begun"
    );
    ids.iter().for_each(|id| run.gone(id, false));
    let hours: Vec<u64> = run.state.spend.hours().map(|(_, one)| one.money).collect();
    let whole = [an_hour; 8].into_iter().chain([an_hour / 4]);
    assert_eq!(hours, whole.collect::<Vec<_>>(), "each hour has its own");
    assert_eq!(run.state.spent(run.at), (an_hour / 4, an_hour / 4));
}

#[test]
fn the_time_of_slots_is_that_of_their_photos_and_all_other_time_that_of_who_wanted_the_machine() {
    let mut run = Run::new(|_| {});
    let of = |run: &Run, name: &str| {
        let own = costs(run);
        own.iter()
            .find(|(one, _)| one == name)
            .map_or(0, |(_, cost)| *cost)
    };
    // Complete a job in the environment `shops` first: only that creates the environment.
    let stock = run.machines(1).remove(0);
    run.done(&stock, 1);
    run.gone(&stock, false);
    let before = run.state.ledger(run.at).shared;
    run.env = run.state.environments.find("shops").unwrap();
    let id = run.machines(1).remove(0);
    run.pass(HOUR);
    run.environment = "depots";
    // The job uses one of the machine's two slots for half an hour, so it pays a quarter of the hourly price. A
    // measured speed of the instance type could raise this charge, but this test records none.
    let job = run.done_in(&id, 1, HOUR / 2);
    let depots = run.state.environments.find("depots").unwrap();
    assert_eq!(run.state.jobs.get_in(depots, job).unwrap().cost, PRICE / 4);
    assert_eq!(
        (of(&run, "depots"), of(&run, "shops")),
        (PRICE / 4, PRICE * 3 / 4)
    );
    run.pass(HOUR);
    assert_eq!(
        (of(&run, "depots"), of(&run, "shops")),
        (PRICE / 4, PRICE * 7 / 4)
    );
    run.gone(&id, false);
    run.pass(HOUR);
    assert_eq!(
        (of(&run, "depots"), of(&run, "shops")),
        (PRICE / 4, PRICE * 7 / 4)
    );
    let books = run.state.ledger(run.at);
    assert_eq!(
        books.shared, before,
        "that of the first machine, which was for nobody"
    );
    assert_eq!(sums(&books).0, sums(&books).1);
    // Whatever times an agent reports, its photos never cost more than the machine.
    let id = run.machines(1).remove(0);
    run.pass(HOUR / 2);
    run.done_in(&id, 3, 9 * HOUR);
    assert_eq!(of(&run, "depots"), PRICE / 4 + PRICE / 2);
}

#[test]
fn what_machines_for_an_environment_cost_idle_is_held_against_its_day() {
    let mut run = Run::new(|policy| {
        policy.environments = vec![EnvRule {
            name: "shops".into(),
            day: 2 * PRICE,
            ..EnvRule::default()
        }];
    });
    let stock = run.machines(1).remove(0);
    run.done(&stock, 1);
    run.env = run.state.environments.find("shops").unwrap();
    run.machines(1);
    run.pass(HOUR);
    assert!(run.buy(1), "half of it is left");
    run.pass(HOUR * 3 / 4);
    assert!(!run.buy(1), "what is left is less than it may come to");
    // Go on to 00:30 of the next day.
    run.pass(6 * HOUR + HOUR * 3 / 4);
    assert!(run.buy(1));
}

#[test]
fn what_runs_is_in_both_sums_of_a_report() {
    let mut run = Run::new(|_| {});
    run.machines(2);
    run.pass(HOUR + HOUR / 2);
    let books = run.state.ledger(run.at);
    let hours: Vec<(u64, u64)> = books
        .hours
        .iter()
        .map(|(_, one)| (one.money, one.at_most))
        .collect();
    assert_eq!(hours, [(2 * PRICE, 4 * PRICE), (PRICE, 2 * PRICE)]);
    let pools: Vec<(u64, u64, u64)> = books
        .pools
        .iter()
        .map(|(_, one)| (one.ran, one.paid, one.at_most))
        .collect();
    assert_eq!(pools, [(3 * HOUR, 3 * PRICE, 6 * PRICE)]);
}

#[test]
fn the_ledger_says_what_the_bill_does() {
    let terms = Terms {
        first_hour_free: true,
        hourly: false,
        volume: MicroUsd(1_000),
        address: MicroUsd(5_000),
    };
    // For each case: how long the machine ran, and whether the cloud reclaimed it.
    let table = [
        (20 * SECOND, false),
        (20 * SECOND, true),
        (50 * MINUTE, false),
        (50 * MINUTE, true),
        (HOUR, true),
        (3 * HOUR, true),
    ];
    for (ran, reclaimed) in table {
        let mut run = Run::new(|policy| policy.billing = terms);
        let (id, from) = (run.machines(1).remove(0), run.at);
        let dear = Time(from.0 + 10 * SECOND);
        run.pass(10 * SECOND);
        run.apply(Command::Prices(vec![(pool(), MicroUsd(3 * PRICE / 2), dear)]));
        run.pass(ran - 10 * SECOND);
        let running = run.state.ledger(run.at);
        run.gone(&id, reclaimed);
        let steps = [(from, PRICE), (dear, 3 * PRICE / 2)].map(|(at, price)| Step {
            at,
            price: MicroUsd(price),
        });
        let expected = bill(&terms, &steps, from, run.at, reclaimed).total();
        let paid = run.state.machines.get(&id).unwrap().paid;
        assert!(
            paid.abs_diff(expected) <= 6,
            "{ran} {reclaimed}: {paid} {expected}"
        );
        let books = run.state.ledger(run.at);
        assert_eq!(sums(&books), (paid as i64, paid as i64));
        assert_eq!(books.pools[0].1.paid, paid);
        let is_free = reclaimed && ran < HOUR;
        assert!(is_free || sums(&books).0 >= sums(&running).0);
        // If the cloud reports a price only after the machine's end, the machine's cost is corrected, unless it was
        // free.
        run.apply(Command::Prices(vec![(pool(), MicroUsd(PRICE), dear)]));
        let later = run.state.machines.get(&id).unwrap().paid;
        assert!(
            if is_free { later == paid } else { later < paid },
            "{ran} {reclaimed}"
        );
    }
}

#[test]
fn the_ledger_fixes_prices_by_the_hour_where_the_bill_does() {
    let terms = Terms {
        hourly: true,
        ..Terms::default()
    };
    let mut run = Run::new(|policy| policy.billing = terms);
    let (id, from) = (run.machines(1).remove(0), run.at);
    let mut steps = vec![(from, PRICE)];
    for (after, price) in [
        (HOUR / 2, 3 * PRICE / 2),
        (HOUR / 4, 5 * PRICE / 4),
        (HOUR, PRICE),
    ] {
        run.pass(after);
        steps.push((run.at, price));
        run.apply(Command::Prices(vec![(pool(), MicroUsd(price), run.at)]));
    }
    run.pass(HOUR);
    run.gone(&id, false);
    let steps: Vec<Step> = steps
        .into_iter()
        .map(|(at, price)| Step {
            at,
            price: MicroUsd(price),
        })
        .collect();
    let expected = bill(&terms, &steps, from, run.at, false).total();
    // One hour at the first price, one hour at the third, and three quarters of an hour at the last.
    assert_eq!(expected, PRICE + 5 * PRICE / 4 + PRICE * 3 / 4);
    let paid = run.state.machines.get(&id).unwrap().paid;
    assert!(paid.abs_diff(expected) <= 6, "{paid} {expected}");
}

#[test]
fn terms_that_change_hold_from_then_on() {
    let mut run = Run::new(|_| {});
    run.machines(1);
    run.pass(HOUR);
    let mut policy = run.state.control.get().policy;
    policy.billing.address = MicroUsd(PRICE);
    run.steer(policy);
    assert_eq!(sums(&run.state.ledger(run.at)).0 as u64, PRICE);
    run.pass(HOUR);
    assert_eq!(sums(&run.state.ledger(run.at)).0 as u64, 3 * PRICE);
}

#[test]
fn what_was_paid_beyond_an_end_that_was_told_late_comes_back() {
    let mut run = Run::new(|_| {});
    let id = run.machines(1).remove(0);
    run.pass(2 * HOUR);
    let ended = Time(run.at.0 - HOUR / 2);
    // The bill arrives before the news of the machine's end. It makes the cluster book the machine's cost up to now,
    // which is half an hour too much.
    run.apply(Command::Billed(Vec::new()));
    assert_eq!(run.state.machines.get(&id).unwrap().paid, 2 * PRICE);
    run.apply(Command::MachinesObserved(vec![MachineObservation::Gone {
        machine: id.clone(),
        at: ended,
        reclaimed: false,
    }]));
    let books = run.state.ledger(run.at);
    assert_eq!(run.state.machines.get(&id).unwrap().paid, PRICE * 3 / 2);
    let hours: Vec<(u64, u64)> = books
        .hours
        .iter()
        .map(|(_, one)| (one.money, one.at_most))
        .collect();
    assert_eq!(hours, [(PRICE, 2 * PRICE), (PRICE / 2, PRICE)]);
    assert_eq!(sums(&books).0, sums(&books).1);
    assert_eq!(books.pools[0].1.ran, HOUR + HOUR / 2);
}

#[test]
fn machines_that_end_before_their_agent_comes_are_counted_like_those_that_never_join() {
    let brake = Some(Brake::NeverJoined {
        template: 1,
        machines: 3,
    });
    let mut run = Run::new(|_| {});
    for id in run.booting(3) {
        assert_eq!(run.brake(), None);
        run.gone(&id, false);
    }
    assert_eq!(run.brake(), brake);
    run.apply(Command::Thaw);
    // If the cloud takes a booting machine back, the counter `never_joined` does not rise: given more time, the
    // machine's agent might have joined.
    for id in run.booting(2) {
        run.gone(&id, true);
    }
    let ids = run.booting(3);
    run.notice(&ids[0]);
    run.apply(Command::NeverJoined(vec![ids[1].clone()]));
    ids.iter().for_each(|id| run.gone(id, false));
    assert_eq!(
        run.brake(),
        None,
        "one was counted before it ended, and one after"
    );
    assert_eq!(run.state.control.get().never_joined, 2);
    run.machines(1);
    assert_eq!(run.state.control.get().never_joined, 0);
    // With a faulty machine image, an on-demand machine may stop instead of terminating. It then counts as a machine
    // whose agent never joined, too.
    run.market = Market::OnDemand;
    for id in run.booting(3) {
        let at = run.at;
        run.apply(Command::MachinesObserved(vec![MachineObservation::Stopped {
            machine: id.clone(),
            at,
        }]));
        let machine = run.state.machines.get(&id).unwrap();
        assert_eq!(machine.ending.map(|(why, _)| why), Some(EndReason::NeverJoined));
    }
    assert_eq!(run.brake(), brake);
}

#[test]
fn a_job_pays_for_a_machine_that_the_cloud_lists_late() {
    // One of two slots costs a hundredth of the hourly price in this time.
    let took = HOUR / 50;
    for (version, reported, cost) in [
        (UNLISTED_COST, took, PRICE / 100),
        // An agent that reports too much cannot charge more than the whole machine.
        (UNLISTED_COST, HOUR, PRICE / 50),
        (UNLISTED_COST - 1, took, 0),
    ] {
        let mut run = Run::new(|_| {});
        run.apply(Command::FinalizeUpgrade { to: version }).unwrap();
        assert!(run.buy(1));
        let (id, since) = (run.deliver_unlisted(1).remove(0), run.at);
        run.join(&id);
        run.pass(took);
        let job = run.done_in(&id, 1, reported);
        let shops = run.state.environments.find("shops").unwrap();
        assert_eq!(run.state.jobs.get_in(shops, job).unwrap().cost, cost);
        assert_eq!(sums(&run.state.ledger(run.at)), (0, 0));

        run.list_running(&id, since);
        run.gone(&id, false);
        let (ledger, bill) = (run.state.ledger(run.at), PRICE as i64 / 50);
        assert_eq!(sums(&ledger), (bill, bill));
        assert_eq!(ledger.shared, bill - cost as i64);
    }
}
