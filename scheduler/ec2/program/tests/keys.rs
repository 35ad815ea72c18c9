//! Tests the account check for volumes that are encrypted with the account's own KMS keys. The identity that launches
//! the machines must have permission to use those keys.

use crate::wire::{Answer, Wire, caller, ec2, refuses, said};
use rebound_ec2::driver::{Finding, Needs};

const KEY: &str = "arn:aws:kms:eu-west-1:123456789012:key/k-1";
/// An unencrypted snapshot, in EC2's format.
const PLAIN: &str = "<snapshotId>snap-9</snapshotId>";

fn zones() -> Answer {
    let one = "<item><zoneName>eu-west-1a</zoneName><zoneId>euw1-az1</zoneId></item>";
    said(
        "DescribeAvailabilityZones",
        &format!("<availabilityZoneInfo>{one}</availabilityZoneInfo>"),
    )
}

/// A launch template with one encrypted volume. `key` is the XML that names the volume's KMS key or snapshot. If `key`
/// is empty, the volume gets the key of the image's snapshot, or the account's default key.
fn template(key: &str) -> Answer {
    let disk =
        format!("<item><deviceName>/dev/xvda</deviceName><ebs><encrypted>true</encrypted>{key}</ebs></item>");
    let data = format!("<blockDeviceMappingSet>{disk}</blockDeviceMappingSet>");
    let version = format!(
        "<item><versionNumber>3</versionNumber><createdBy>arn:aws:iam::123456789012:root</createdBy>\
         <launchTemplateData>{data}</launchTemplateData></item>"
    );
    said(
        "DescribeLaunchTemplateVersions",
        &format!("<launchTemplateVersionSet>{version}</launchTemplateVersionSet>"),
    )
}

fn image(is_encrypted: bool) -> Answer {
    let disk = format!("<ebs><snapshotId>snap-1</snapshotId><encrypted>{is_encrypted}</encrypted></ebs>");
    let disks = format!("<item><deviceName>/dev/xvda</deviceName>{disk}</item>");
    let one = format!(
        "<item><imageId>ami-0a</imageId><architecture>x86_64</architecture><blockDeviceMapping>{disks}</blockDeviceMapping></item>"
    );
    said("DescribeImages", &format!("<imagesSet>{one}</imagesSet>"))
}

fn snapshot() -> Answer {
    let one = format!("<item><snapshotId>snap-1</snapshotId><kmsKeyId>{KEY}</kmsKeyId></item>");
    said("DescribeSnapshots", &format!("<snapshotSet>{one}</snapshotSet>"))
}

fn account_key() -> Answer {
    said("GetEbsDefaultKmsKeyId", &format!("<kmsKeyId>{KEY}</kmsKeyId>"))
}

fn json(text: &str) -> Answer {
    Answer::Says(200, text.to_owned())
}

fn denied(code: &str) -> Answer {
    Answer::Says(400, format!("{{\"__type\": \"{code}\"}}"))
}

fn key(manager: &str, state: &str) -> Answer {
    json(&format!(
        "{{\"KeyMetadata\": {{\"KeyId\": \"k-1\", \"Arn\": \"{KEY}\", \"KeyManager\": \"{manager}\", \"KeyState\": \"{state}\"}}}}"
    ))
}

fn grants(all: &str) -> Answer {
    json(&format!("{{\"Grants\": [{all}]}}"))
}

/// The answer with a key policy that allows everything to one principal.
fn policy(principal: &str) -> Answer {
    let statement = format!("{{\"Effect\": \"Allow\", \"Principal\": {{\"AWS\": \"{principal}\"}}}}");
    let policy = format!("{{\"Statement\": [{statement}]}}").replace('"', "\\\"");
    json(&format!("{{\"Policy\": \"{policy}\"}}"))
}

/// The answer with the policy that AWS gives a new key.
fn usual() -> Answer {
    policy("arn:aws:iam::123456789012:root")
}

fn grant() -> Answer {
    grants("{\"GrantId\": \"g-1\", \"Operations\": [\"Decrypt\", \"CreateGrant\"]}")
}

/// Runs the account check against prepared answers from AWS: `first` describes the launch template and its volumes, and
/// `then` answers the later requests about keys. Returns the findings about keys, and the requests that were made.
async fn keys(first: Vec<Answer>, then: Vec<Answer>) -> (Vec<Finding>, String) {
    let prices = said("DescribeSpotPriceHistory", "<spotPriceHistorySet/>");
    let answers = [caller(), zones(), prices].into_iter().chain(first).chain(then);
    // No answers are prepared for the checks that follow the key checks. Those later checks fail, which does not matter
    // here.
    let wire = Wire::start(answers).await;
    let found = ec2(&wire).await.check(None, &Needs::default()).await;
    let of_keys = found
        .into_iter()
        .filter(|one| one.of.starts_with("key") || one.of.starts_with("snapshot"));
    (of_keys.collect(), format!("{:?}", wire.asked()))
}

#[tokio::test]
async fn keys_are_found_wherever_volumes_have_them_from() {
    let good = || {
        vec![
            key("CUSTOMER", "Enabled"),
            usual(),
            grant(),
            denied("DryRunOperationException"),
        ]
    };
    let named = template(&format!("<kmsKeyId>{KEY}</kmsKeyId>"));
    let plain = said(
        "DescribeSnapshots",
        &format!("<snapshotSet><item>{PLAIN}</item></snapshotSet>"),
    );
    for first in [
        vec![named, image(false)],
        vec![template(""), image(true), snapshot()],
        vec![template(""), image(false), account_key()],
        vec![template(PLAIN), image(false), plain, account_key()],
    ] {
        let (found, asked) = keys(first, good()).await;
        let names: Vec<&str> = found.iter().map(|one| one.of.as_str()).collect();
        assert_eq!(names, ["key k-1 (spot)", "key k-1 (on-demand)"], "{asked}");
        assert!(found.iter().all(|one| one.says.is_ok()), "{found:?}");
        let role = "123456789012:role/aws-service-role/spot.amazonaws.com/AWSServiceRoleForEC2Spot";
        assert!(asked.contains(role), "{asked}");
    }
    let name = said("GetEbsDefaultKmsKeyId", "<kmsKeyId>alias/aws/ebs</kmsKeyId>");
    for amazons in [vec![name], vec![account_key(), key("AWS", "Enabled")]] {
        let (found, _) = keys(vec![template(""), image(false)], amazons).await;
        assert_eq!(found, [], "everybody may use Amazon's own");
    }
}

#[tokio::test]
async fn a_key_that_cannot_be_used_is_named_with_its_remedy() {
    let own = || key("CUSTOMER", "Enabled");
    let may = || denied("DryRunOperationException");
    let cases = [
        (
            vec![own(), usual(), grants(""), may()],
            "key k-1 (spot)",
            "aws kms create-grant --region eu-west-1 --key-id arn:aws:kms:eu-west-1:123456789012:key/k-1",
        ),
        (
            vec![
                own(),
                usual(),
                grants("{\"GrantId\": \"g-1\", \"Operations\": [\"Decrypt\"]}"),
                may(),
            ],
            "key k-1 (spot)",
            "--operations CreateGrant Decrypt",
        ),
        (
            vec![own(), usual(), denied("AccessDeniedException"), may()],
            "key k-1 (spot)",
            "kms:ListGrants",
        ),
        (
            vec![own(), usual(), grant(), denied("AccessDeniedException")],
            "key k-1 (on-demand)",
            "add it to `keys`",
        ),
        (
            vec![key("CUSTOMER", "PendingDeletion")],
            "key k-1",
            "is PendingDeletion",
        ),
        (
            vec![Answer::Lost],
            "key arn:aws:kms:eu-west-1:123456789012:key/k-1",
            "kms:DescribeKey",
        ),
        (
            vec![denied("AccessDeniedException")],
            "key arn:aws:kms:eu-west-1:123456789012:key/k-1",
            "kms:DescribeKey",
        ),
    ];
    for (then, of, remedy) in cases {
        let (found, _) = keys(vec![template(""), image(true), snapshot()], then).await;
        let missing: Vec<&Finding> = found.iter().filter(|one| one.says.is_err()).collect();
        let [Finding { of: named, says, .. }] = &missing[..] else {
            panic!("{of}: {found:?}");
        };
        assert_eq!(named, of);
        let says = says.as_ref().expect_err("it is missing");
        assert!(says.contains(remedy), "{of}: {says}");
    }
    let named = vec![own(), policy("AWSServiceRoleForEC2Spot"), may()];
    let (found, _) = keys(vec![template(""), image(true), snapshot()], named).await;
    assert!(found.iter().all(|one| one.says.is_ok()), "{found:?}");
    for (answer, of) in [
        (refuses(403, "UnauthorizedOperation"), "keys of volumes"),
        (said("DescribeSnapshots", "<snapshotSet/>"), "snapshot snap-1"),
    ] {
        let (found, _) = keys(vec![template(""), image(true), answer], vec![]).await;
        assert_eq!((found.len(), found[0].of.as_str()), (1, of));
        assert!(found[0].says.is_err(), "{found:?}");
    }
}
