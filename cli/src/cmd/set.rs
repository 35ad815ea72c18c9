//! `rebound scale set`: changes a few fields of the policy in force, without a file.

use clap::{Args, ValueEnum};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_core::policy::{BuyingPolicy, Mode};
use rebound_core::types::MicroUsd;
use serde::Serialize;

use super::running_machines;

/// Options of `rebound scale set`.
#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
pub struct SetArgs {
    /// Whether the cluster buys machines
    #[arg(long, value_enum)]
    mode: Option<ModeName>,
    /// Maximum number of machines at the same time
    #[arg(long, value_name = "COUNT")]
    instances: Option<u32>,
    /// Maximum number of vCPUs at the same time
    #[arg(long, value_name = "COUNT")]
    vcpus: Option<u32>,
    /// Maximum cost of machines in one clock hour
    #[arg(long, value_name = "USD")]
    hour_usd: Option<f64>,
    /// Maximum cost of machines in one day (UTC)
    #[arg(long, value_name = "USD")]
    day_usd: Option<f64>,
    /// Generation of the machine images to start machines from
    #[arg(long, value_name = "GENERATION")]
    template: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ModeName {
    /// Buy nothing and decide nothing
    Off,
    /// Decide and explain everything, but change nothing in the cloud
    Observe,
    /// Buy and release machines
    Act,
}

#[derive(Serialize)]
struct Done {
    before: u64,
    since: u64,
}

impl SetArgs {
    fn change(&self, own: &mut BuyingPolicy) -> Result<(), Failure> {
        let usd = |field: &'static str, value: Option<f64>, before: u64| match value {
            None => Ok(before),
            Some(value) if (0.0..=1e9).contains(&value) => Ok(MicroUsd::from_dollars(value).0),
            Some(value) => Err(Failure::usage(format!("is {value}: write dollars, 0 or more")).at(field)),
        };
        own.mode = match self.mode {
            None => own.mode,
            Some(ModeName::Off) => Mode::Off,
            Some(ModeName::Observe) => Mode::Observe,
            Some(ModeName::Act) => Mode::Act,
        };
        own.template = self.template.unwrap_or(own.template);
        own.caps.instances = self.instances.unwrap_or(own.caps.instances);
        own.caps.vcpus = self.vcpus.unwrap_or(own.caps.vcpus);
        own.caps.hour = usd("--hour-usd", self.hour_usd, own.caps.hour)?;
        own.caps.day = usd("--day-usd", self.day_usd, own.caps.day)?;
        Ok(())
    }
}

/// Runs `rebound scale set`. Fails if somebody else changes the policy meanwhile.
pub async fn run(ctx: &mut Context, args: &SetArgs) -> Result<Exit, Failure> {
    let client = ctx.client();
    let now = client.scale_status().await?;
    let failed = |rejected: rebound_core::reply::CommandError| Failure::failed(rejected.to_string());
    let mut own = rebound_core::codec::policy::policy_in(now.policy.as_ref()).map_err(failed)?;
    if now.since == 0 {
        // No policy was applied yet, so the cluster reports a built-in one. That policy keeps the defaults of Rebound's
        // first version, because servers of all versions must agree on it. Start from this build's defaults instead.
        own = BuyingPolicy {
            mode: own.mode,
            ..BuyingPolicy::default()
        };
    }
    args.change(&mut own)?;
    own.check()
        .map_err(|rejected| Failure::usage(rejected.to_string()))?;
    let wire = rebound_core::codec::policy::policy_out(&own);
    let reply = client.apply_policy(wire, Some(now.since)).await?;
    let done = Done {
        before: now.since,
        since: reply.since,
    };
    ctx.out.one(&done, |out, done| {
        out.line(&format!(
            "The policy is that of index {} with these changes, as of index {}.",
            done.before, done.since
        ))
    })?;
    running_machines::warn(ctx, &now, own.mode);
    match done.before {
        0 if own.mode == Mode::Off => {}
        // No policy was applied before, so there is none to roll back to.
        0 => ctx.out.note("To undo this: rebound scale set --mode off"),
        before => ctx
            .out
            .note(&format!("To undo this: rebound policy rollback {before}")),
    }
    Ok(Exit::Ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_named_changes() {
        let args = SetArgs {
            mode: Some(ModeName::Observe),
            instances: None,
            vcpus: Some(12),
            hour_usd: Some(1.5),
            day_usd: None,
            template: None,
        };
        let mut own = BuyingPolicy::default();
        args.change(&mut own).unwrap();
        let mut expected = BuyingPolicy {
            mode: Mode::Observe,
            ..BuyingPolicy::default()
        };
        (expected.caps.vcpus, expected.caps.hour) = (12, 1_500_000);
        assert_eq!(own, expected);
        let args = SetArgs {
            day_usd: Some(-1.0),
            ..args
        };
        assert_eq!(args.change(&mut own).unwrap_err().exit, Exit::Usage);
    }
}
