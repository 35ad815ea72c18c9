//! The checks of `rebound cloud check` that concern the running cluster: whether it buys, and whom it lets join.

use std::path::Path;

use rebound_api::policy::mode_name;
use rebound_aws::Access;
use rebound_aws::s3::{self, Buckets};
use rebound_client::{Client, ClientError};
use rebound_ec2::driver::Joining;
use rebound_ec2::identity::{Certificates, covers};
use rebound_ec2::region::{PreviousTemplate, Region};
use rebound_proto::v1;
use rebound_scheduler::Config;
use tokio::io::AsyncReadExt as _;

/// What one check found: what is there, or what is missing and how to fix it.
pub type Says = Result<String, String>;

/// Longest invitation that is read, in bytes.
const INVITATION_BYTES_MAX: u64 = 16 << 10;

/// Whether the policy in force would buy a machine now.
pub fn buys(status: &Result<v1::ScaleStatusReply, ClientError>) -> Says {
    let status = status.as_ref().map_err(unasked)?;
    let caps = status.policy.as_ref().and_then(|policy| policy.caps.as_ref());
    match mode_name(status) {
        _ if !status.frozen_by.is_empty() => Err(format!(
            "{} has frozen launches: run `rebound scale thaw`",
            status.frozen_by
        )),
        _ if !status.brake.is_empty() => Err(format!(
            "a brake stops launches ({}): remove its cause, and run `rebound scale thaw`",
            status.brake
        )),
        "act" if caps.is_some_and(allow_nothing) => {
            Err("its caps allow no machine: raise them with `rebound scale set`".to_owned())
        }
        "act" => Ok("it acts".to_owned()),
        mode => Err(format!(
            "its mode is {mode}, so nothing is bought: run `rebound scale set --mode act`"
        )),
    }
}

fn allow_nothing(caps: &v1::SpendCaps) -> bool {
    caps.instances == 0 || caps.vcpus == 0 || caps.hour_micro_usd == 0 || caps.day_micro_usd == 0
}

/// Adds the generation in force to the regions that the file names, as their `before`. So the check looks at the launch
/// template and the images that launches use, also after a roll or a weekly image.
pub fn add_generation(regions: &mut [Region], generation: &v1::Generation) {
    for region in regions {
        let Some(source) = generation.sources.iter().find(|one| one.region == region.name) else {
            continue;
        };
        let mut images = region.images.clone();
        for (arch, image) in &mut images {
            let own = source
                .archs
                .iter()
                .zip(&source.images)
                .find(|(name, _)| *name == arch.name());
            *image = own.map_or(&*image, |(_, own)| own).clone();
        }
        let is_same = source.version == region.version && images == region.images;
        // The file's own `generation` no longer decides.
        region.generation = None;
        region.before = (!is_same).then_some(PreviousTemplate {
            generation: generation.number,
            version: source.version,
            images,
        });
    }
}

fn unasked(error: &ClientError) -> String {
    format!("not checked: {error}. Start the servers, and run this with an admin's login or --credentials")
}

/// Asks the servers what new machines need to join.
pub async fn joining(config: &Config, client: &Client) -> Result<Joining, String> {
    // With `ec2` set, `add_token` creates no secret.
    let ask = v1::AddTokenRequest {
        ec2: true,
        ..v1::AddTokenRequest::default()
    };
    let invitation = client.add_token(ask).await.map_err(|error| unasked(&error))?;
    Ok(Joining {
        fingerprint: invitation.fingerprint,
        servers: invitation.servers,
        knows_machines: config.cloud.identity.is_some(),
        published_at: config.boot.as_ref().map(|boot| boot.worker_invitation()),
    })
}

/// Whether the invitation at `url` is for the authority with this fingerprint.
pub async fn published(config: &Config, url: &str, fingerprint: &str) -> Says {
    const FIX: &str = "restart a server, which writes it again";
    let (bucket, key) = s3::parse(url).ok_or_else(|| format!("{url} is not in S3"))?;
    let buckets = Buckets::new(config.cloud.home(), Access::or_local(config.cloud.socket()));
    let content = buckets
        .download(bucket, key)
        .await
        .map_err(|why| format!("{url}: {why}"))?;
    let content = content.ok_or_else(|| format!("{url} is not there: {FIX}"))?;
    let mut text = String::new();
    let read = content.take(INVITATION_BYTES_MAX).read_to_string(&mut text).await;
    read.map_err(|why| format!("{url}: {why}"))?;
    if text.contains(fingerprint) {
        Ok(url.to_owned())
    } else {
        Err(format!("{url} is for another authority: {FIX}"))
    }
}

/// Whether servers can verify the machines of a region. `is_asked`: the invitation in the user data is checked too.
pub fn identity(file: Option<&Path>, region: &str, is_asked: bool) -> Says {
    let Some(path) = file else {
        return if is_asked {
            Ok("cloud.identity names no file, so machines need an invitation with a secret".to_owned())
        } else {
            Err(
                "cloud.identity names no file: write identity = \"/opt/rebound/amazon-identity.pem\""
                    .to_owned(),
            )
        };
    };
    let fault = |why: String| format!("cloud.identity: {}: {why}", path.display());
    let text = std::fs::read(path).map_err(|error| fault(error.to_string()))?;
    Certificates::parse(&text).map_err(fault)?;
    if covers(&String::from_utf8_lossy(&text), region) {
        Ok("the file in cloud.identity has Amazon's certificates".to_owned())
    } else {
        Err(fault(format!(
            "has no certificate for {region}: name a copy with that region's RSA certificate from the EC2 user guide, and \
             the line \"# regions: {region}\""
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_policy_that_acts_unhindered_passes() {
        let says = |change: fn(&mut v1::ScaleStatusReply)| {
            let mut policy = v1::Policy::default();
            policy.set_mode(v1::ScalingMode::Act);
            let mut status = v1::ScaleStatusReply {
                policy: Some(policy),
                ..v1::ScaleStatusReply::default()
            };
            change(&mut status);
            buys(&Ok(status))
        };
        assert!(says(|_| {}).is_ok());
        assert!(says(|now| now.policy = None).unwrap_err().contains("--mode act"));
        assert!(
            says(|now| now.frozen_by = "ada".into())
                .unwrap_err()
                .contains("ada has frozen")
        );
        assert!(
            says(|now| now.brake = "600 launches".into())
                .unwrap_err()
                .contains("600 launches")
        );
        let none = says(|now| now.policy.as_mut().unwrap().caps = Some(v1::SpendCaps::default()));
        assert!(none.unwrap_err().contains("allow no machine"));
        let no_money = says(|now| {
            let caps = now.policy.as_mut().unwrap().caps.insert(v1::SpendCaps::default());
            (caps.instances, caps.vcpus, caps.hour_micro_usd) = (1, 2, 1_000_000);
        });
        assert!(no_money.unwrap_err().contains("allow no machine"));
    }

    #[test]
    fn the_certificates_that_ship_count_for_their_regions_only() {
        let shipped = Path::new("../deploy/aws/amazon-identity.pem");
        for region in ["us-east-1", "eu-west-1", "ap-east-1"] {
            assert!(identity(Some(shipped), region, true).is_ok(), "{region}");
        }
        let why = identity(Some(shipped), "xx-north-9", true).unwrap_err();
        assert!(why.contains("no certificate for xx-north-9"), "{why}");
        assert!(
            identity(None, "eu-west-1", false)
                .unwrap_err()
                .contains("amazon-identity.pem")
        );
    }
}
