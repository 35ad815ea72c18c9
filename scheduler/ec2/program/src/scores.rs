//! Reads spot placement scores: EC2's estimate of how likely a zone can provide a given number of spot machines.

use aws_sdk_ec2::Client;
use rebound_aws::Access;

use crate::RequestFailure;

/// Fewest instance types for a useful request. With fewer types, the score is always low:
/// <https://docs.aws.amazon.com/AWSEC2/latest/APIReference/API_GetSpotPlacementScores.html>.
pub const TYPES_MIN: usize = 3;

/// The zone ids of a region, each with its score (1 to 10) for this number of machines of any of these types. EC2
/// limits an account to a few different requests a day; a repeated request does not count towards this limit.
///
/// # Errors
///
/// Returns a readable error message if the request to EC2 fails.
pub async fn scores(
    region: &str,
    types: &[String],
    machines: u32,
    access: &Access,
) -> Result<Vec<(String, u64)>, String> {
    let client = Client::new(&access.load_with_retries(region).await);
    let asked = client
        .get_spot_placement_scores()
        .region_names(region)
        .set_instance_types(Some(types.to_vec()))
        .target_capacity(i32::try_from(machines).unwrap_or(i32::MAX))
        .single_availability_zone(true);
    let mut pages = asked.into_paginator().send();
    let mut all = Vec::new();
    while let Some(page) = pages.next().await {
        let page = page.map_err(|error| RequestFailure::of(&error).why)?;
        let scores = page.spot_placement_scores().iter();
        let whole = scores.filter_map(|one| {
            let score = u64::try_from(one.score()?).ok()?;
            Some((one.availability_zone_id()?.to_owned(), score))
        });
        all.extend(whole);
    }
    Ok(all)
}
