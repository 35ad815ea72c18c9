//! Checks the KMS keys that encrypt the machines' volumes. If a volume cannot be decrypted, the machine ends at once
//! with hardly any explanation. Whoever starts a machine needs permission to use the keys, and spot machines are
//! started by a service-linked role of Amazon.
//!
//! Source: "Grant access to customer managed keys for use with encrypted AMIs and EBS snapshots", under "Service-linked
//! role for Spot Instance requests" in the EC2 user guide.

use std::collections::{BTreeMap, BTreeSet};

use aws_sdk_ec2::types::{Filter, Image, LaunchTemplateBlockDeviceMapping, LaunchTemplateVersion, Snapshot};
use aws_sdk_kms::Client;
use aws_sdk_kms::error::ProvideErrorMetadata as _;
use aws_sdk_kms::types::{DataKeySpec, GrantOperation, KeyManagerType, KeyState};
use rebound_aws::chain;
use serde_json::Value;

use crate::check::Findings;
use crate::{RegionClient, RequestFailure};

/// The service-linked role that starts spot machines.
const SPOT_ROLE: &str = "AWSServiceRoleForEC2Spot";
/// EC2's name for Amazon's default key for volumes, which every account may use.
const AMAZONS: &str = "alias/aws/ebs";
/// The KMS operations that [`SPOT_ROLE`] needs. If it may not use a key, the check proposes a grant of these
/// operations.
const OPERATIONS: &str = "CreateGrant Decrypt DescribeKey Encrypt GenerateDataKey GenerateDataKeyWithoutPlaintext ReEncryptFrom ReEncryptTo";

/// A volume that new machines will have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Volume {
    /// The KMS key that the launch template names for the volume.
    key: Option<String>,
    /// The snapshot from which the volume is created: the one that the launch template names, or else the image's
    /// snapshot if that is encrypted.
    snapshot: Option<String>,
    /// True if the launch template asks for encryption. If `key` is not set and the snapshot has no key, the account's
    /// default key is used.
    is_encrypted: bool,
}

/// The volumes of machines with these images. The launch template overrides some of the images' volumes, and adds
/// others.
fn volumes(images: &[Image], template: &[LaunchTemplateBlockDeviceMapping]) -> Vec<Volume> {
    let mut all = Vec::new();
    for image in images {
        let mut devices: BTreeMap<&str, Volume> = BTreeMap::new();
        for one in image.block_device_mappings() {
            let (Some(device), Some(disk)) = (one.device_name(), one.ebs()) else {
                continue;
            };
            let volume = devices.entry(device).or_default();
            let snapshot = disk.snapshot_id().filter(|_| disk.encrypted() == Some(true));
            volume.snapshot = snapshot.map(str::to_owned);
        }
        for one in template {
            let (Some(device), Some(disk)) = (one.device_name(), one.ebs()) else {
                continue;
            };
            let volume = devices.entry(device).or_default();
            volume.is_encrypted = disk.encrypted() == Some(true);
            volume.key = disk.kms_key_id().map(str::to_owned);
            volume.snapshot = disk.snapshot_id().map(str::to_owned).or(volume.snapshot.take());
        }
        all.extend(devices.into_values());
    }
    all
}

impl RegionClient {
    /// Checks whether the KMS keys of these images' and the template's volumes may be used. Keys managed by Amazon need
    /// no check.
    pub(crate) async fn check_keys(
        &self,
        images: &[Image],
        template: Option<&LaunchTemplateVersion>,
        report: &mut Findings<'_>,
    ) {
        let data = template.and_then(|one| one.launch_template_data());
        let disks = data.map(|data| data.block_device_mappings()).unwrap_or_default();
        let keys = match self.keys(&volumes(images, disks), report).await {
            Ok(keys) => keys,
            Err(failed) => return report.add("keys of volumes", Err(failed.why)),
        };
        // A launch template belongs to the account that uses it, so the ARN of its creator reveals the account.
        let role = template.and_then(|one| one.created_by()).and_then(spot_role);
        let client = Client::new(&self.config);
        for key in keys {
            let found = match client.describe_key().key_id(&key).send().await {
                Ok(answer) => answer.key_metadata,
                Err(error) => {
                    let why = format!("kms:DescribeKey: {}", chain(&error));
                    report.add(&format!("key {key}"), Err(why));
                    continue;
                }
            };
            let Some(found) = found.filter(|found| found.key_manager() != Some(&KeyManagerType::Aws)) else {
                continue;
            };
            let of = |market: &str| format!("key {} ({market})", found.key_id());
            let arn = found.arn().unwrap_or(found.key_id());
            if let Some(state) = found.key_state().filter(|state| **state != KeyState::Enabled) {
                let why = format!("is {}: enable it, or take another one", state.as_str());
                report.add(&format!("key {}", found.key_id()), Err(why));
                continue;
            }
            // If the key's policy cannot be read, for example because the key is another account's, look only at the
            // key's grants.
            let policy = client
                .get_key_policy()
                .key_id(arn)
                .policy_name("default")
                .send()
                .await;
            let policy = policy.ok().and_then(|answer| answer.policy).unwrap_or_default();
            let open = key_policy_allows(&policy);
            if let Some(role) = &role {
                let says = match open {
                    Some(open) => Ok(open.to_owned()),
                    None => self.has_grant(&client, arn, role).await,
                };
                report.add(&of("spot"), says);
            }
            let says = match open {
                Some(TO_ALL) => Ok(TO_ALL.to_owned()),
                _ => permitted(&client, arn).await,
            };
            report.add(&of("on-demand"), says);
        }
    }

    /// The KMS keys that these volumes are encrypted with.
    async fn keys(
        &self,
        volumes: &[Volume],
        report: &mut Findings<'_>,
    ) -> Result<BTreeSet<String>, RequestFailure> {
        let mut keys: BTreeSet<String> = volumes.iter().filter_map(|one| one.key.clone()).collect();
        let snapshots: BTreeSet<&String> = volumes.iter().filter_map(|one| one.snapshot.as_ref()).collect();
        let told = if snapshots.is_empty() {
            BTreeMap::new()
        } else {
            self.keys_of(&snapshots).await?
        };
        keys.extend(told.values().flatten().cloned());
        for id in snapshots.into_iter().filter(|id| !told.contains_key(*id)) {
            let why = format!(
                "is not visible to this account: ask its owner to share it and, if it is encrypted, its key with a grant to {SPOT_ROLE}; or copy the image"
            );
            report.add(&format!("snapshot {id}"), Err(why));
        }
        let is_plain = |one: &&Volume| {
            let from = one.snapshot.as_ref();
            one.key.is_none() && from.is_none_or(|id| told.get(id) == Some(&None))
        };
        let plain: Vec<&Volume> = volumes.iter().filter(is_plain).collect();
        if !plain.is_empty() && (plain.iter().any(|one| one.is_encrypted) || self.encrypts_all().await?) {
            let asked = self.client.get_ebs_default_kms_key_id().send().await;
            let answer = asked.map_err(|error| RequestFailure::of(&error))?;
            keys.extend(answer.kms_key_id.filter(|key| !key.ends_with(AMAZONS)));
        }
        Ok(keys)
    }

    /// The KMS key of each snapshot, or `None` for an unencrypted one. Snapshots that this account cannot see are
    /// missing from the map.
    async fn keys_of(
        &self,
        snapshots: &BTreeSet<&String>,
    ) -> Result<BTreeMap<String, Option<String>>, RequestFailure> {
        // Use a filter: a request that names the snapshots' ids would fail if this account cannot see one of them.
        let ids = Filter::builder().name("snapshot-id");
        let ids = ids.set_values(Some(snapshots.iter().copied().cloned().collect()));
        let asked = self.client.describe_snapshots().filters(ids.build());
        let answer = asked.send().await.map_err(|error| RequestFailure::of(&error))?;
        let told = answer.snapshots.unwrap_or_default().into_iter();
        let of = |one: Snapshot| Some((one.snapshot_id?, one.kms_key_id));
        Ok(told.filter_map(of).collect())
    }

    /// Whether the account encrypts all new volumes by default.
    async fn encrypts_all(&self) -> Result<bool, RequestFailure> {
        let asked = self.client.get_ebs_encryption_by_default().send().await;
        let answer = asked.map_err(|error| RequestFailure::of(&error))?;
        Ok(answer.ebs_encryption_by_default() == Some(true))
    }

    /// Whether a grant lets the role that starts spot machines use the KMS key.
    async fn has_grant(&self, client: &Client, arn: &str, role: &str) -> Result<String, String> {
        let asked = client.list_grants().key_id(arn).grantee_principal(role);
        let grants = asked.send().await;
        let grants = grants.map_err(|error| format!("kms:ListGrants: {}", chain(&error)))?;
        let needs = [GrantOperation::CreateGrant, GrantOperation::Decrypt];
        let is_enough = |operations: &[GrantOperation]| needs.iter().all(|one| operations.contains(one));
        if grants.grants().iter().any(|grant| is_enough(grant.operations())) {
            return Ok(format!("lent to {SPOT_ROLE}"));
        }
        Err(format!(
            "spot machines would end at once: `aws kms create-grant --region {} --key-id {arn} --grantee-principal {role} --operations {OPERATIONS}`",
            self.region.name
        ))
    }
}

/// ARN of the role that starts spot machines, in the account that the ARN `somebody` belongs to.
fn spot_role(somebody: &str) -> Option<String> {
    let mut parts = somebody.split(':').skip(1);
    let (partition, account) = (parts.next()?, parts.nth(2)?);
    Some(format!(
        "arn:{partition}:iam::{account}:role/aws-service-role/spot.amazonaws.com/{SPOT_ROLE}"
    ))
}

const TO_ROLE: &str = "its policy allows it to the role that starts spot machines";
const TO_ALL: &str = "its policy allows every caller that uses it through EC2";

/// If a KMS key's policy lets EC2 use the key to start machines, returns a text that says how. `None` if the policy
/// does not show such a permission.
fn key_policy_allows(policy: &str) -> Option<&'static str> {
    let policy: Value = serde_json::from_str(policy).ok()?;
    let statements = policy["Statement"].as_array()?;
    let allows = |of: &str, what: &str| {
        let mut all = statements.iter().filter(|one| one["Effect"] == "Allow");
        all.any(|one| {
            one["Principal"].to_string().contains(of) && one["Condition"].to_string().contains(what)
        })
    };
    if allows("\"*\"", "\"kms:ViaService\":\"ec2.") {
        return Some(TO_ALL);
    }
    allows(SPOT_ROLE, "").then_some(TO_ROLE)
}

/// Whether this server may use a KMS key: on-demand machines are started with the server's permissions.
async fn permitted(client: &Client, arn: &str) -> Result<String, String> {
    let asked = client
        .generate_data_key_without_plaintext()
        .key_id(arn)
        .key_spec(DataKeySpec::Aes256)
        .dry_run(true);
    match asked.send().await {
        Ok(_) => Ok("data keys are permitted".to_owned()),
        Err(error) => match error.code() {
            Some("DryRunOperationException") => Ok("data keys are permitted".to_owned()),
            Some("AccessDeniedException") => {
                Err("not permitted: add it to `keys` of deploy/aws, or to the role of this server".to_owned())
            }
            _ => Err(format!("kms:GenerateDataKeyWithoutPlaintext: {}", chain(&error))),
        },
    }
}

#[cfg(test)]
mod tests {
    use aws_sdk_ec2::types::{BlockDeviceMapping, EbsBlockDevice, LaunchTemplateEbsBlockDevice};

    use super::*;

    fn image(device: &str, snapshot: &str, is_encrypted: bool) -> Image {
        let disk = EbsBlockDevice::builder()
            .snapshot_id(snapshot)
            .encrypted(is_encrypted);
        let one = BlockDeviceMapping::builder()
            .device_name(device)
            .ebs(disk.build());
        Image::builder().block_device_mappings(one.build()).build()
    }

    fn disk(device: &str, key: Option<&str>) -> LaunchTemplateBlockDeviceMapping {
        let disk = LaunchTemplateEbsBlockDevice::builder()
            .encrypted(true)
            .set_kms_key_id(key.map(str::to_owned));
        LaunchTemplateBlockDeviceMapping::builder()
            .device_name(device)
            .ebs(disk.build())
            .build()
    }

    #[test]
    fn a_template_changes_the_volumes_that_it_names_and_adds_others() {
        let of = |key: Option<&str>, snapshot: Option<&str>, is_encrypted| Volume {
            key: key.map(str::to_owned),
            snapshot: snapshot.map(str::to_owned),
            is_encrypted,
        };
        let plain = image("/dev/xvda", "snap-1", false);
        let own = image("/dev/xvda", "snap-2", true);
        assert_eq!(
            volumes(std::slice::from_ref(&plain), &[]),
            [of(None, None, false)]
        );
        assert_eq!(
            volumes(std::slice::from_ref(&own), &[]),
            [of(None, Some("snap-2"), false)]
        );
        let template = [disk("/dev/xvda", None), disk("/dev/xvdb", Some("key-1"))];
        let second = of(Some("key-1"), None, true);
        assert_eq!(
            volumes(&[plain, own], &template),
            [
                of(None, None, true),
                second.clone(),
                of(None, Some("snap-2"), true),
                second
            ]
        );
    }

    #[test]
    fn the_role_is_of_the_account_that_made_the_template() {
        let role = "role/aws-service-role/spot.amazonaws.com/AWSServiceRoleForEC2Spot";
        for (creator, start) in [
            ("arn:aws:iam::123456789012:root", "arn:aws:iam::123456789012:"),
            (
                "arn:aws-cn:sts::123456789012:assumed-role/admin/me",
                "arn:aws-cn:iam::123456789012:",
            ),
        ] {
            assert_eq!(spot_role(creator), Some(format!("{start}{role}")), "{creator}");
        }
        assert_eq!(spot_role("somebody"), None);
    }

    #[test]
    fn a_policy_opens_its_key_to_the_role_or_to_all_who_come_through_ec2() {
        let of = |effect: &str, principal: &str, condition: &str| {
            let principal = format!("{{\"AWS\": \"{principal}\"}}");
            key_policy_allows(&format!(
                "{{\"Statement\": [{{\"Effect\": \"{effect}\", \"Principal\": {principal}, \"Condition\": {{{condition}}}}}]}}"
            ))
        };
        let through = "\"StringEquals\": {\"kms:ViaService\": \"ec2.eu-west-1.amazonaws.com\"}";
        let role =
            "arn:aws:iam::123456789012:role/aws-service-role/spot.amazonaws.com/AWSServiceRoleForEC2Spot";
        assert_eq!(of("Allow", "*", through), Some(TO_ALL));
        assert_eq!(of("Allow", role, ""), Some(TO_ROLE));
        assert_eq!(of("Deny", role, ""), None);
        assert_eq!(of("Allow", "*", ""), None, "whatever its other conditions say");
        assert_eq!(of("Allow", "arn:aws:iam::123456789012:root", ""), None);
        assert_eq!(key_policy_allows("no policy"), None);
    }
}
