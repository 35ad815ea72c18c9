//! Asks EC2 whether it would take a launch of this server: see [`Ec2::dry_run`].

use rebound_core::cloud::Labels;
use rebound_core::state::{Choice, LaunchSpec};
use rebound_core::types::{LaunchId, Market, MicroUsd};

use crate::errors::ErrorClass;
use crate::{Ec2, RequestFailure};

/// A type for each architecture. Permissions do not depend on it.
const TYPES: [&str; 2] = ["c6i.large", "c6g.large"];
/// The codes with which EC2 refuses the caller, whatever it asks for.
const OF_CALLER: [&str; 8] = [
    "AuthFailure",
    "Blocked",
    "ExpiredToken",
    "InvalidClientTokenId",
    "OptInRequired",
    "RequestExpired",
    "SignatureDoesNotMatch",
    "UnauthorizedOperation",
];

impl Ec2 {
    /// Makes a dry run of a launch of no machines.
    ///
    /// # Errors
    ///
    /// If EC2 refuses the caller or does not answer. `rebound cloud check` finds what else is wrong with launches.
    pub async fn dry_run(&self, region: &str) -> Result<(), String> {
        let Some(own) = self.regions.get(region) else {
            return Ok(());
        };
        let request = TYPES.iter().find_map(|instance_type| {
            let choice = Choice {
                zone_id: own.region.subnets.keys().next()?.clone(),
                instance_type: (*instance_type).to_owned(),
                vcpus: 0,
                price: MicroUsd(0),
                bound: MicroUsd(0),
            };
            let wanted = LaunchSpec {
                region: region.to_owned(),
                market: Market::OnDemand,
                choices: vec![choice],
                count: 0,
                template: 0,
                is_private: false,
            };
            self.fleet(own, LaunchId(0), "self-test", &wanted, &Labels::default())
                .ok()
        });
        let Some(request) = request else { return Ok(()) };
        match request
            .dry_run(true)
            .send()
            .await
            .map_err(|error| RequestFailure::of(&error))
        {
            Err(RequestFailure { meaning, why })
                if meaning == ErrorClass::Unknown || OF_CALLER.iter().any(|code| why.starts_with(code)) =>
            {
                Err(why)
            }
            _ => Ok(()),
        }
    }
}
