//! A warning for operators who turn buying off: machines that are running then stay on and keep costing money, since
//! only a policy in mode `act` releases them.

use rebound_api::policy::mode;
use rebound_console::context::Context;
use rebound_console::output::counted;
use rebound_core::policy::Mode;
use rebound_core::types::MicroUsd;
use rebound_proto::v1::ScaleStatusReply;

/// Warns that running machines will stay on, if the policy's mode changes to `then` and that mode releases no machines.
pub fn warn(ctx: &mut Context, now: &ScaleStatusReply, then: Mode) {
    if let Some(words) = runs_on(now, then) {
        ctx.out.note(&words);
    }
}

/// The text of the warning about machines that stay on. None if no machine runs, if the new mode is `act`, or if the
/// mode stays the same.
fn runs_on(now: &ScaleStatusReply, then: Mode) -> Option<String> {
    if then == Mode::Act || then == mode(now) {
        return None;
    }
    let on = now.machines.iter().filter(|one| one.state != "stopped");
    let (count, an_hour) = on.fold((0, 0u64), |(count, sum), one| {
        (count + 1, sum.saturating_add(one.price_micro_usd))
    });
    (count > 0).then(|| {
        format!(
            "Left running: {} for ${:.4} an hour. They are not released while the policy does not act.",
            counted(count, "machine"),
            MicroUsd(an_hour).dollars()
        )
    })
}

#[cfg(test)]
mod tests {
    use rebound_proto::v1::{Machine, Policy, ScalingMode};

    use super::*;

    #[test]
    fn whoever_stops_acting_is_told_what_runs_on() {
        let machine = |state: &str| Machine {
            state: state.into(),
            price_micro_usd: 34_000,
            ..Machine::default()
        };
        let mut policy = Policy::default();
        policy.set_mode(ScalingMode::Act);
        let mut now = ScaleStatusReply {
            policy: Some(policy),
            machines: ["serving", "ending", "stopped"].map(machine).to_vec(),
            ..ScaleStatusReply::default()
        };
        assert_eq!(runs_on(&now, Mode::Act), None);
        for then in [Mode::Observe, Mode::Off] {
            let said = runs_on(&now, then).expect("two run");
            assert!(
                said.starts_with("Left running: 2 machines for $0.0680 an hour"),
                "{said}"
            );
        }
        now.machines.clear();
        assert_eq!(runs_on(&now, Mode::Off), None);
    }
}
