//! Loads the buying policy for `rebound dev --market`, and applies it to the cluster.

use rebound_client::Client;
use rebound_console::exit::Failure;
use rebound_core::codec::policy::policy_out;
use rebound_core::policy::{BuyingPolicy, Mode};

use crate::local::call_failed;

/// Loads a buying policy from a file, or by the name of one that ships with the program. A file without a mode gets the
/// mode `act`, since `rebound dev --market` is meant to buy machines.
pub fn load(name: &str) -> Result<BuyingPolicy, Failure> {
    let policy = rebound_console::policy::load(name).map_err(|failure| failure.at("--policy"))?;
    Ok(policy.or(Mode::Act))
}

/// Puts the buying policy in force.
pub async fn apply(client: &Client, policy: &BuyingPolicy) -> Result<(), Failure> {
    client
        .apply_policy(policy_out(policy), None)
        .await
        .map_err(call_failed("the policy"))?;
    Ok(())
}

/// Applies `policy` again without its spare machines (idle machines kept for bursts), so that the cluster releases all
/// machines. `rebound dev --market` calls this at its end. Does nothing if the policy keeps no spares.
pub async fn release_spares(client: &Client, policy: &BuyingPolicy) -> Result<(), Failure> {
    if policy.spares.is_none() {
        return Ok(());
    }
    let policy = BuyingPolicy {
        spares: None,
        ..policy.clone()
    };
    apply(client, &policy).await
}
