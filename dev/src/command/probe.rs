//! The probe is a client that measures how long the cluster accepts no writes. Every 10 ms it sends a write to all
//! servers, without waiting for earlier answers. The write increments a counter in a separate environment, and times
//! out after 200 ms. The result is the time from the last answer before the leader is killed to the first answer to a
//! write sent after the kill.

use std::time::Duration;

use rebound_client::Client;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval};

/// Interval at which the probe sends a write to the servers.
const EVERY: Duration = Duration::from_millis(10);
/// Timeout of one write of the probe.
const WITHIN: Duration = Duration::from_millis(200);

/// A write of the probe that a server committed and answered.
#[derive(Clone, Copy)]
pub struct Answer {
    /// When the probe sent the write.
    pub asked: Instant,
    /// When the server's answer arrived.
    pub at: Instant,
}

/// All writes of the probe that a server answered.
#[derive(Default)]
pub struct Answers {
    /// The answered writes, in the order in which their answers arrived.
    pub answered: Vec<Answer>,
    /// How many rounds of writes the probe sent. Each round goes to all servers.
    pub asked: u64,
}

impl Answers {
    /// Time in milliseconds from the last answer before `moment` to the first answer to a write sent after `moment`.
    /// Writes sent earlier cannot end this gap: a leader killed at `moment` may have answered them already, with the
    /// answer still in transit.
    pub fn gap_ms(&self, moment: Instant) -> Option<f64> {
        let before = self.answered.iter().rev().find(|one| one.at <= moment)?;
        let after = self.answered.iter().find(|one| one.asked > moment)?;
        Some((after.at - before.at).as_secs_f64() * 1e3)
    }
}

/// Runs the probe until `stop` is set. It starts once the number of recorded results reaches `from`: only the time
/// around the leader's death matters, and the probe uses much of the processor time of a small machine.
pub async fn run(
    client: Client,
    mut recorded: watch::Receiver<u64>,
    from: u64,
    mut stop: watch::Receiver<bool>,
) -> Answers {
    let mut answers = Answers::default();
    if recorded.wait_for(|recorded| *recorded >= from).await.is_err() {
        return answers;
    }
    let mut ticks = interval(EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut open = JoinSet::new();
    loop {
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => break,
            _ = ticks.tick() => {
                answers.asked += 1;
                for address in client.servers().to_vec() {
                    let client = client.clone();
                    let asked = Instant::now();
                    open.spawn(async move {
                        client.ping_at(&address, WITHIN).await.ok().map(|_| Answer { asked, at: Instant::now() })
                    });
                }
            }
            Some(answer) = open.join_next() => answers.answered.extend(answer.ok().flatten()),
        }
    }
    while let Some(answer) = open.join_next().await {
        answers.answered.extend(answer.ok().flatten());
    }
    answers.answered.sort_by_key(|one| one.at);
    answers
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[tokio::test]
    async fn an_answer_to_what_was_asked_before_the_death_ends_no_gap() {
        let start = Instant::now();
        let one = |asked, at| Answer {
            asked: start + ms(asked),
            at: start + ms(at),
        };
        let answers = Answers {
            answered: vec![one(0, 5), one(8, 14), one(11, 600), one(20, 610)],
            asked: 4,
        };
        assert_eq!(answers.gap_ms(start + ms(10)), Some(595.0));
        assert_eq!(
            answers.gap_ms(start + ms(30)),
            None,
            "nothing asked later was answered"
        );
    }
}
