//! `rebound scale explain`: why machines were launched, and what a policy in mode `observe` would have launched,
//! started, stopped or released.

use rebound_console::context::Context;
use rebound_console::exit::Failure;
use rebound_console::output::{clean, counted, time, to_the_second};
use rebound_console::shown::pool_text;
use rebound_console::shown::{ReasonView, reason, reason_lines};
use rebound_proto::v1::{Launch, LaunchReason, ScaleStatusReply};
use serde::Serialize;

/// One entry in the output of `rebound scale explain`.
#[derive(Serialize)]
#[serde(untagged)]
enum Explained {
    Wish(Wish),
    Launched(Launched),
}

/// An action on machines, such as a launch, that a policy in mode `observe` would have taken in mode `act`.
#[derive(Serialize)]
struct Wish {
    would: String,
    at: String,
    /// When the policy last wanted this action.
    until: String,
    words: String,
    usd_per_hour: f64,
    reason: Option<ReasonView>,
}

/// A launch that the cluster made.
#[derive(Serialize)]
struct Launched {
    launch: u64,
    at: String,
    pools: Vec<String>,
    machines: u32,
    got: u32,
    outcome: String,
    /// What hindered the launch: pools without machines, calls that failed.
    hindered: Vec<String>,
    #[serde(flatten)]
    reason: ReasonView,
}

fn launched(one: &Launch) -> Explained {
    Explained::Launched(Launched {
        launch: one.id,
        at: time(one.at_us),
        pools: one.pools.iter().map(pool_text).collect(),
        machines: one.count,
        got: one.got,
        outcome: clean(&one.outcome).to_string(),
        hindered: one.hindered.iter().map(|one| clean(one).to_string()).collect(),
        reason: reason(one.because.as_ref().unwrap_or(&LaunchReason::default())),
    })
}

fn wish(wire: &rebound_proto::v1::Wish) -> Explained {
    let decision = wire.decision.clone().unwrap_or_default();
    Explained::Wish(Wish {
        would: clean(&decision.what).replace('-', " "),
        at: time(decision.at_us),
        until: time(wire.until_us),
        words: clean(&decision.words).to_string(),
        usd_per_hour: wire.an_hour_micro_usd as f64 / 1e6,
        reason: decision.because.as_ref().map(reason),
    })
}

impl Explained {
    fn lines(&self) -> Vec<String> {
        let (first, reason) = match self {
            Explained::Wish(one) => {
                let cost = match one.usd_per_hour > 0.0 {
                    true => format!("; ${:.4} an hour", one.usd_per_hour),
                    false => String::new(),
                };
                let still = match one.until == one.at {
                    true => String::new(),
                    false => format!("; wanted until {}", to_the_second(&one.until)),
                };
                (
                    format!(
                        "{} would {} {}{cost}{still}",
                        to_the_second(&one.at),
                        one.would,
                        one.words
                    ),
                    one.reason.as_ref(),
                )
            }
            Explained::Launched(one) => (
                format!(
                    "{} launch {}: {} of {}; {} came, {}",
                    to_the_second(&one.at),
                    one.launch,
                    counted(u64::from(one.machines), "machine"),
                    one.pools.join(", "),
                    one.got,
                    one.outcome
                ),
                Some(&one.reason),
            ),
        };
        let mut all = vec![first];
        if let Explained::Launched(one) = self {
            all.extend(one.hindered.iter().map(|one| format!("  {one}")));
        }
        all.extend(reason.into_iter().flat_map(reason_lines));
        all
    }
}

/// The entries to show. The actions that a policy in mode `observe` would have taken come first, then the real
/// launches. Each group is sorted newest first.
fn explained(reply: &ScaleStatusReply) -> Vec<Explained> {
    let wishes = reply.would.iter().flat_map(|would| &would.last);
    wishes
        .map(wish)
        .chain(reply.launches.iter().map(launched))
        .collect()
}

/// Prints the actions that an observing policy would have taken, and the launches that were made, with their reasons.
pub fn show(ctx: &mut Context, reply: &ScaleStatusReply) -> Result<(), Failure> {
    let shown = explained(reply);
    ctx.out.many(&shown, |out, shown| {
        let mut lines = shown.iter().flat_map(Explained::lines);
        lines.try_for_each(|line| out.line(&line))
    })?;
    if let Some(capped) = super::scale::without_caps(reply) {
        ctx.out.note(&format!("Now {capped}."));
    }
    match &reply.would {
        Some(would) if would.last.is_empty() => ctx
            .out
            .note("The policy only observes, and so far it would have launched nothing."),
        Some(_) => ctx
            .out
            .note("The policy only observes: nothing is launched, stopped or ended until it acts."),
        None if shown.is_empty() => ctx.out.note("Nothing was launched yet."),
        None => {}
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use rebound_console::shown::WouldView;
    use rebound_proto::v1::{Decision, TrialTally, WouldHave};

    use super::*;

    #[test]
    fn what_would_be_done_says_its_numbers() {
        let because = LaunchReason {
            photos: 500,
            missing: 300,
            machines: 4,
            ..LaunchReason::default()
        };
        let wish = |what: &str, words: &str, because, an_hour_micro_usd| rebound_proto::v1::Wish {
            decision: Some(Decision {
                what: what.into(),
                words: words.into(),
                because,
                ..Decision::default()
            }),
            until_us: 60_000_000,
            an_hour_micro_usd,
        };
        let reply = ScaleStatusReply {
            would: Some(WouldHave {
                counted_from_us: 1,
                looks: 9,
                asked: Some(TrialTally {
                    machines: 4,
                    an_hour_micro_usd: 136_000,
                    ..TrialTally::default()
                }),
                last: vec![
                    wish("let-go", "i-1: idle", None, 0),
                    wish("launch", "4 × c5.large@euw1-az1/spot", Some(because), 136_000),
                ],
            }),
            ..ScaleStatusReply::default()
        };
        let all = explained(&reply);
        let lines: Vec<String> = all.iter().flat_map(Explained::lines).collect();
        assert!(lines[0].contains("would let go i-1: idle"), "{lines:?}");
        let launch = &lines[1];
        assert!(launch.contains("would launch 4 × c5.large"), "{lines:?}");
        assert!(
            launch.contains("$0.1360 an hour; wanted until 1970-01-01T00:01:00"),
            "{lines:?}"
        );
        assert!(lines[2].contains("300 of 500 photos"), "{lines:?}");
        let would = WouldView::of(&reply.would.expect("it observes")).words();
        assert!(would.starts_with("launched 4 machines since"), "{would}");
    }
}
