//! Mails what is wrong. CloudWatch's own mail can only say that a number is too high. Start with [`send`].

use std::sync::Arc;
use std::time::{Duration, Instant};

use rebound_aws::{Access, sns};
use rebound_core::verdict::State;

use crate::drivers::peers::roster::Roster;
use crate::node::Handle;

const LOOK_EVERY: Duration = Duration::from_secs(10);
/// The same verdict is mailed again only after the cluster has been well for this long.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(30 * 60);

/// Which verdicts are worth a mail.
#[derive(Default)]
struct Mails {
    /// Since when the verdict has been at least WARNING, and CRITICAL.
    since: [Option<Instant>; 2],
    /// The worst state that was mailed, and when the cluster last was not well.
    sent: Option<(State, Instant)>,
}

impl Mails {
    /// Notes the present state. Returns true if it has lasted, and is worse than the last that was mailed.
    fn is_due(&mut self, state: State, now: Instant) -> bool {
        let mut has_lasted = false;
        for (since, (least, minutes)) in self
            .since
            .iter_mut()
            .zip([(State::Warning, 10), (State::Critical, 1)])
        {
            *since = (state >= least).then(|| since.unwrap_or(now));
            has_lasted |=
                state == least && since.is_some_and(|since| now - since >= Duration::from_secs(60 * minutes));
        }
        self.sent = match self.sent {
            Some((worst, _)) if state > State::Ok => Some((worst, now)),
            sent => sent.filter(|(_, at)| now - *at < FORGOTTEN_AFTER),
        };
        has_lasted && self.sent.is_none_or(|(worst, _)| state > worst)
    }
}

/// Publishes the leader's verdict to an SNS topic when it gets worse, until the server stops.
pub async fn send(topic: String, access: Access, cluster: String, node: Handle, roster: Arc<Roster>) {
    let (standing, mut mails, mut fails) = (
        node.watch(),
        Mails::default(),
        rebound_alarms::Reminder::default(),
    );
    while standing.has_changed().is_ok() {
        tokio::time::sleep(LOOK_EVERY).await;
        let verdict = roster.conditions().verdict(roster.own()).unwrap_or_default();
        let state = State::of_level(verdict.level);
        if mails.is_due(state, Instant::now()) {
            let subject = format!("Rebound {cluster} is {}", state.name());
            let text = format!(
                "{}\n\n`rebound check` shows the present state.\n",
                verdict.reasons.join("\n")
            );
            match sns::publish(&access, &topic, &subject, &text).await {
                Ok(()) => mails.sent = Some((state, Instant::now())),
                Err(why) if fails.is_due() => tracing::warn!(%why, "an alarm cannot be mailed"),
                Err(_) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_verdict_is_mailed_once_it_has_lasted_and_again_when_it_is_worse() {
        let (mut mails, begun) = (Mails::default(), Instant::now());
        let state_at = |minute| match minute {
            0..15 => State::Warning,
            15..20 | 30..35 | 70.. => State::Critical,
            _ => State::Ok,
        };
        let mailed = (0..80).filter(|minute| {
            let (state, now) = (state_at(*minute), begun + Duration::from_secs(60 * minute));
            mails
                .is_due(state, now)
                .then(|| mails.sent = Some((state, now)))
                .is_some()
        });
        assert_eq!(Vec::from_iter(mailed), [10, 16, 71]);
    }
}
