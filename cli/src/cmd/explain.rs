//! `rebound scale explain`: why machines were launched, and what a policy in mode `observe` would have launched,
//! started, stopped or released.

use rebound_api::decisions::{ExplanationView, explained};
use rebound_console::context::Context;
use rebound_console::exit::Failure;
use rebound_console::output::{counted, to_the_second};
use rebound_console::shown::reason_lines;
use rebound_proto::v1::ScaleStatusReply;

/// An entry in sentences.
fn lines(entry: &ExplanationView) -> Vec<String> {
    let (first, reason) = match entry {
        ExplanationView::Wish(one) => {
            let cost = if one.usd_per_hour > 0.0 {
                format!("; ${:.4} an hour", one.usd_per_hour)
            } else {
                String::new()
            };
            let still = if one.until == one.at {
                String::new()
            } else {
                format!("; wanted until {}", to_the_second(&one.until))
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
        ExplanationView::Launched(one) => (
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
    if let ExplanationView::Launched(one) = entry {
        all.extend(one.hindered.iter().map(|one| format!("  {one}")));
    }
    all.extend(reason.into_iter().flat_map(reason_lines));
    all
}

/// Prints the actions that an observing policy would have taken, and the launches that were made, with their reasons.
pub fn show(ctx: &mut Context, reply: &ScaleStatusReply) -> Result<(), Failure> {
    let shown = explained(reply);
    ctx.out.many(&shown, |out, shown| {
        shown.iter().flat_map(lines).try_for_each(|line| out.line(&line))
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
    use rebound_api::policy::DryRunTotalsView;
    use rebound_console::shown::would_words;
    use rebound_proto::v1::{Decision, LaunchReason, TrialTally, WouldHave};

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
        let lines: Vec<String> = all.iter().flat_map(lines).collect();
        assert!(lines[0].contains("would let go i-1: idle"), "{lines:?}");
        let launch = &lines[1];
        assert!(launch.contains("would launch 4 × c5.large"), "{lines:?}");
        assert!(
            launch.contains("$0.1360 an hour; wanted until 1970-01-01T00:01:00"),
            "{lines:?}"
        );
        assert!(lines[2].contains("300 of 500 photos"), "{lines:?}");
        let would = would_words(&DryRunTotalsView::of(&reply.would.expect("it observes")));
        assert!(would.starts_with("launched 4 machines since"), "{would}");
    }
}
