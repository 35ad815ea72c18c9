//! Compares the quote for a job with what the same job then costs and takes.

use rebound_core::command::{Deadline, Spec};
use rebound_core::plan::{Estimate, estimate};
use rebound_core::policy::{HOUR, MINUTE_CHEAP, MINUTE_SOON};
use rebound_core::query::{AnyQuery, GetQuote, QuoteView};

use super::*;
use crate::play::tests::{market, scenario, wave};
use crate::play::{Era, Wave, play};

impl Simulation<'_> {
    /// Asks the cluster, as `rebound submit --dry-run` does. Returns the time of that too.
    fn quote(&mut self, tasks: u64) -> (Time, Estimate) {
        let work = &self.scenario.works[0];
        let query = GetQuote {
            spec: Spec {
                recogniser: work.recogniser.clone(),
                resources: self.takes[0],
                minute: work.minute,
                ..Spec::default()
            },
            deadline: Deadline::In(self.scenario.deadline),
            destination: String::new(),
            tasks,
        };
        self.send_prices();
        self.handle();
        self.request(
            Requester::Operator,
            Request::Query {
                query: AnyQuery::new(query),
                stale: true,
            },
        );
        let now = Now {
            mono: Mono((self.now - self.begun) / self.scenario.rate()),
            wall: Time(self.now),
        };
        let mut out = self
            .replica
            .handle(now, &mut std::mem::take(&mut self.inputs).into_iter());
        let Some((_, Ok(Answer::Output { output, .. }))) = out.replies.pop() else {
            panic!("no quote")
        };
        self.carry_out(out);
        let view = output.take::<QuoteView>().unwrap();
        (view.start, estimate(view.start, &view.fleet.unwrap().0).unwrap())
    }
}

/// Plays a small job, and half an hour later a large one. Returns the large one's cost and time, divided by its quote's.
fn ratios(seed: u64) -> [f64; 2] {
    let mut rng = Rng::new(seed);
    let (first, tasks) = (wave(200, 0), rng.scaled(3_000, 60_000));
    let large = Wave {
        at: Time(first.at.0 + HOUR / 2),
        ..wave(tasks, 0)
    };
    let mut both = Scenario {
        seed,
        photo: rng.scaled(SECOND / 2, 10 * SECOND),
        deadline: *rng.pick(&[HOUR / 4, HOUR, 3 * HOUR]).unwrap(),
        photos_per_job: 2_000,
        ..scenario(market(Era::Modern), vec![first, large])
    };
    both.works[0].minute = *rng.pick(&[None, Some(MINUTE_CHEAP), Some(MINUTE_SOON)]).unwrap();
    let mut simulation = Simulation::new(&both).unwrap();
    simulation.run_until(large.at.0 - HOUR / 4);
    let (asked, quoted) = simulation.quote(tasks);
    simulation.run_until(u64::MAX);
    let took = simulation.wave_ends[1].1 - large.at.0;
    let cost = simulation.sum_up().unwrap().micro_usd;
    both.waves.pop();
    let cost = cost - play(&both).unwrap().micro_usd;
    [
        cost as f64 / quoted.cost.0 as f64,
        took as f64 / (quoted.done.0 - asked.0) as f64,
    ]
}

#[test]
fn nine_quotes_of_ten_are_right_within_a_fifth() {
    let all = Vec::from_iter((1..=10).map(ratios));
    println!("played by quoted, for cost and time: {all:.2?}");
    let right = all
        .iter()
        .filter(|ratios| ratios.iter().all(|ratio| (ratio - 1.0).abs() <= 0.2));
    assert!(right.count() >= 9, "{all:.2?}");
}
