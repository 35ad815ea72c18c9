//! Checks the files in `deploy/`: what each role may do in an AWS account, whether all names in the Terraform files
//! exist, and how the system services are sandboxed.

use std::fs;
use std::path::Path;
use std::process::Command;

use rebound_needs::Need;
use rebound_tests::moto::python;
use rebound_tests::tree;
use serde_json::{Value, json};

#[path = "../support/iam.rs"]
mod iam;

use iam::{Decision, Request, decide};

/// The values that Terraform fills into the policies, for one region.
const FILLED: [(&str, &str); 12] = [
    ("${account}", "123456789012"),
    ("${bucket}", "shelf-photos"),
    ("${cluster}", "shelves-1a2b3c4d"),
    ("${key}", "arn:aws:kms:eu-west-1:123456789012:key/k-own"),
    ("${partition}", "aws"),
    ("${prefix}", "visits/"),
    ("${queue}", "shelf-photos"),
    ("${region}", "eu-west-1"),
    ("${results}", "shelf-results/2026/"),
    ("${security_group}", "sg-own"),
    ("${template_id}", "lt-own"),
    ("${worker_role}", "rebound-worker"),
];
const POLICIES: [&str; 10] = [
    "controller",
    "figures",
    "key",
    "messages",
    "objects",
    "observe",
    "prices",
    "queue",
    "results",
    "worker",
];
/// Maximum number of characters that AWS accepts in one managed policy, not counting spaces.
const POLICY_MAX: usize = 6_144;

/// A test case: policy, action, resource, the condition values that AWS provides, and whether the policy must allow the
/// request. A resource that is not a full ARN means an EC2 resource in the test's account and region.
type Row = (&'static str, &'static str, &'static str, &'static [Said], bool);
type Said = (&'static str, &'static str);

const TAGGED: Said = ("aws:RequestTag/rebound-cluster", "shelves-1a2b3c4d");
const TAGGED_OTHER: Said = ("aws:RequestTag/rebound-cluster", "shelves-99999999");
const OWN: Said = ("aws:ResourceTag/rebound-cluster", "shelves-1a2b3c4d");
const OTHERS: Said = ("aws:ResourceTag/rebound-cluster", "shelves-99999999");
const BY_OWN: Said = (
    "ec2:LaunchTemplate",
    "arn:aws:ec2:eu-west-1:123456789012:launch-template/lt-own",
);
const BY_OTHER: Said = (
    "ec2:LaunchTemplate",
    "arn:aws:ec2:eu-west-1:123456789012:launch-template/lt-other",
);
const TOKENS: Said = ("ec2:MetadataHttpTokens", "required");
const NO_TOKENS: Said = ("ec2:MetadataHttpTokens", "optional");
const BY_FLEET: Said = ("ec2:CreateAction", "CreateFleet");
const BY_LAUNCH: Said = ("ec2:CreateAction", "RunInstances");
const TO_EC2: Said = ("iam:PassedToService", "ec2.amazonaws.com");
const TO_LAMBDA: Said = ("iam:PassedToService", "lambda.amazonaws.com");
const ELSEWHERE: Said = ("aws:RequestedRegion", "us-east-1");

const FAR_MACHINE: &str = "arn:aws:ec2:us-east-1:123456789012:instance/i-1";
const FAR_TEMPLATE: &str = "arn:aws:ec2:us-east-1:123456789012:launch-template/lt-1";
const QUEUE: &str = "arn:aws:sqs:eu-west-1:123456789012:shelf-photos";
const DEAD: &str = "arn:aws:sqs:eu-west-1:123456789012:shelf-photos-dead";
const NOTICES: &str = "arn:aws:sqs:eu-west-1:123456789012:rebound-shelves-1a2b3c4d-notices";
const ORDERS: &str = "arn:aws:sqs:eu-west-1:123456789012:orders";
const KEY: &str = "arn:aws:kms:eu-west-1:123456789012:key/k-own";
const OTHER_KEY: &str = "arn:aws:kms:eu-west-1:123456789012:key/k-payroll";
const BY_EC2: Said = ("kms:ViaService", "ec2.eu-west-1.amazonaws.com");
const BY_S3: Said = ("kms:ViaService", "s3.eu-west-1.amazonaws.com");
const BY_SQS: Said = ("kms:ViaService", "sqs.eu-west-1.amazonaws.com");
const SHARED_SUBNET: &str = "arn:aws:ec2:eu-west-1:999999999999:subnet/subnet-1";
const FOR_AWS: Said = ("kms:GrantIsForAWSResource", "true");
const FIGURES: Said = ("cloudwatch:namespace", "Rebound");
const ROLE: &str = "arn:aws:iam::123456789012:role/rebound-worker";
const ADMIN: &str = "arn:aws:iam::123456789012:role/admin";

#[rustfmt::skip]
const ROWS: &[Row] = &[
    // A server may do all that a launch needs: first the fleet's own request, then the requests that EC2 makes in the
    // server's name.
    ("controller", "ec2:CreateFleet", "fleet/*", &[], true),
    ("controller", "ec2:CreateFleet", "launch-template/lt-own", &[OWN], true),
    ("controller", "ec2:CreateFleet", "instance/*", &[TAGGED], true),
    ("controller", "ec2:CreateFleet", "subnet/subnet-1", &[], true),
    ("controller", "ec2:CreateFleet", "arn:aws:ec2:eu-west-1::image/ami-1", &[], true),
    ("controller", "ec2:RunInstances", "instance/*", &[TAGGED, BY_OWN, TOKENS], true),
    ("controller", "ec2:RunInstances", "launch-template/lt-own", &[BY_OWN], true),
    ("controller", "ec2:RunInstances", "arn:aws:ec2:eu-west-1::image/ami-1", &[BY_OWN], true),
    ("controller", "ec2:RunInstances", "arn:aws:ec2:eu-west-1::snapshot/snap-1", &[BY_OWN], true),
    ("controller", "ec2:RunInstances", "network-interface/*", &[BY_OWN], true),
    ("controller", "ec2:RunInstances", "security-group/sg-own", &[BY_OWN], true),
    ("controller", "ec2:RunInstances", "spot-instances-request/*", &[], true),
    ("controller", "ec2:RunInstances", "subnet/subnet-1", &[BY_OWN], true),
    ("controller", "ec2:RunInstances", "volume/*", &[BY_OWN], true),
    ("controller", "ec2:CreateTags", "instance/*", &[BY_FLEET], true),
    ("controller", "ec2:CreateTags", "instance/*", &[BY_LAUNCH], true),
    ("controller", "ec2:CreateTags", "volume/*", &[BY_LAUNCH], true),
    ("controller", "ec2:CreateTags", "volume/*", &[BY_FLEET], true),
    ("controller", "ec2:CreateTags", "network-interface/*", &[BY_FLEET], true),
    ("controller", "ec2:CreateFleet", SHARED_SUBNET, &[], true),
    ("controller", "ec2:RunInstances", SHARED_SUBNET, &[BY_OWN], true),
    ("controller", "iam:PassRole", ROLE, &[TO_EC2], true),
    // A server may not launch machines that lack its cluster's tag or that differ from its cluster's launch template.
    ("controller", "ec2:CreateFleet", "launch-template/lt-other", &[OTHERS], false),
    ("controller", "ec2:CreateFleet", "launch-template/lt-other", &[], false),
    ("controller", "ec2:CreateFleet", FAR_TEMPLATE, &[OWN, ELSEWHERE], false),
    ("controller", "ec2:CreateFleet", FAR_MACHINE, &[TAGGED, ELSEWHERE], false),
    ("controller", "ec2:CreateFleet", "instance/*", &[TAGGED_OTHER], false),
    ("controller", "ec2:CreateFleet", "instance/*", &[], false),
    ("controller", "ec2:RunInstances", "instance/*", &[BY_OWN, TOKENS], false),
    ("controller", "ec2:RunInstances", "instance/*", &[TAGGED_OTHER, BY_OWN, TOKENS], false),
    ("controller", "ec2:RunInstances", "instance/*", &[TAGGED, BY_OTHER, TOKENS], false),
    ("controller", "ec2:RunInstances", "instance/*", &[TAGGED, TOKENS], false),
    ("controller", "ec2:RunInstances", "instance/*", &[TAGGED, BY_OWN, NO_TOKENS], false),
    ("controller", "ec2:RunInstances", FAR_MACHINE, &[TAGGED, BY_OWN, TOKENS, ELSEWHERE], false),
    ("controller", "ec2:RunInstances", "launch-template/lt-other", &[BY_OTHER], false),
    ("controller", "ec2:RunInstances", "security-group/sg-open", &[BY_OWN], false),
    ("controller", "iam:PassRole", ADMIN, &[TO_EC2], false),
    ("controller", "iam:PassRole", ROLE, &[TO_LAMBDA], false),
    // A server may not tag another cluster's machine: with its own cluster's tag on it, it could terminate the machine.
    ("controller", "ec2:CreateTags", "instance/i-1", &[OTHERS], false),
    ("controller", "ec2:CreateTags", "instance/i-1", &[OWN], false),
    ("controller", "ec2:CreateTags", "arn:aws:ec2:us-east-1:123456789012:volume/*", &[BY_LAUNCH, ELSEWHERE], false),
    ("controller", "ec2:DeleteTags", "instance/i-1", &[], false),
    // A server may look at the machines and prices of its region, but stop, start and end only its own cluster's
    // machines.
    ("controller", "ec2:DescribeInstances", "*", &[], true),
    ("controller", "ec2:DescribeSpotPriceHistory", "*", &[], true),
    ("controller", "ec2:DescribeInstances", "*", &[ELSEWHERE], false),
    ("controller", "ec2:TerminateInstances", "instance/i-1", &[OWN], true),
    ("controller", "ec2:StopInstances", "instance/i-1", &[OWN], true),
    ("controller", "ec2:StartInstances", "instance/i-1", &[OWN], true),
    ("controller", "ec2:TerminateInstances", "instance/i-1", &[OTHERS], false),
    ("controller", "ec2:TerminateInstances", "instance/i-1", &[], false),
    ("controller", "ec2:StopInstances", "instance/i-1", &[OTHERS], false),
    ("controller", "ec2:TerminateInstances", FAR_MACHINE, &[OWN, ELSEWHERE], false),
    // A server may not get around the limits on launching and ending machines, for example by changing the template.
    ("controller", "ec2:CreateLaunchTemplateVersion", "launch-template/lt-own", &[], false),
    ("controller", "ec2:AuthorizeSecurityGroupIngress", "security-group/sg-own", &[], false),
    ("controller", "ec2:RequestSpotFleet", "*", &[], false),
    ("controller", "iam:PutRolePolicy", ROLE, &[], false),
    ("controller", "ec2:GetSpotPlacementScores", "*", &[], true),
    ("observe", "ec2:GetSpotPlacementScores", "*", &[], true),
    ("observe", "ec2:DescribeInstances", "*", &[], true),
    ("observe", "ec2:DescribeSpotPriceHistory", "*", &[], true),
    ("observe", "ec2:DescribeInstances", "*", &[ELSEWHERE], false),
    ("observe", "ec2:GetEbsDefaultKmsKeyId", "*", &[], true),
    ("observe", "ec2:GetPasswordData", "instance/i-1", &[], false),
    ("observe", "ec2:CreateFleet", "fleet/*", &[], false),
    ("observe", "ec2:TerminateInstances", "instance/i-1", &[OWN], false),
    ("controller", "sqs:ReceiveMessage", NOTICES, &[], true),
    ("controller", "sqs:DeleteMessage", NOTICES, &[], true),
    ("controller", "sqs:GetQueueAttributes", NOTICES, &[], true),
    ("controller", "sqs:ReceiveMessage", ORDERS, &[], false),
    ("controller", "servicequotas:GetServiceQuota", "*", &[], true),
    ("controller", "servicequotas:GetAWSDefaultServiceQuota", "*", &[], true),
    ("controller", "ec2:GetDefaultCreditSpecification", "*", &[], true),
    ("controller", "ec2:ModifyDefaultCreditSpecification", "*", &[], false),
    ("controller", "servicequotas:RequestServiceQuotaIncrease", "*", &[], false),
    ("observe", "sqs:ReceiveMessage", NOTICES, &[], true),
    ("observe", "sqs:DeleteMessage", NOTICES, &[], true),
    ("observe", "sqs:ReceiveMessage", ORDERS, &[], false),
    ("observe", "servicequotas:GetServiceQuota", "*", &[], true),
    ("observe", "servicequotas:GetAWSDefaultServiceQuota", "*", &[], true),
    ("observe", "ec2:GetDefaultCreditSpecification", "*", &[], true),
    ("observe", "ec2:ModifyDefaultCreditSpecification", "*", &[], false),
    ("observe", "servicequotas:RequestServiceQuotaIncrease", "*", &[], false),
    ("worker", "s3:GetObject", "arn:aws:s3:::shelf-photos/visits/4711/a.jpg", &[], true),
    ("worker", "s3:GetObjectVersion", "arn:aws:s3:::shelf-photos/visits/4711/a.jpg", &[], true),
    ("worker", "s3:GetObject", "arn:aws:s3:::shelf-photos/payroll/a.pdf", &[], false),
    ("worker", "s3:GetObject", "arn:aws:s3:::other-photos/visits/a.jpg", &[], false),
    ("worker", "s3:PutObject", "arn:aws:s3:::shelf-photos/visits/4711/a.jpg", &[], false),
    ("results", "s3:PutObject", "arn:aws:s3:::shelf-results/2026/shelves/7/1", &[], true),
    ("results", "s3:PutObject", "arn:aws:s3:::shelf-results/2025/shelves/7/1", &[], false),
    ("results", "s3:GetObject", "arn:aws:s3:::shelf-results/2026/shelves/7/1", &[], true),
    ("results", "s3:DeleteObject", "arn:aws:s3:::shelf-results/2026/shelves/7/1", &[], false),
    ("worker", "s3:ListBucket", "arn:aws:s3:::shelf-photos", &[], false),
    ("worker", "ec2:DescribeInstances", "*", &[], false),
    ("queue", "sqs:ReceiveMessage", QUEUE, &[], true),
    ("queue", "sqs:DeleteMessage", QUEUE, &[], true),
    ("queue", "sqs:GetQueueAttributes", QUEUE, &[], true),
    ("queue", "sqs:SetQueueAttributes", QUEUE, &[], false),
    ("queue", "sqs:ChangeMessageVisibility", QUEUE, &[], true),
    ("queue", "sqs:SendMessage", DEAD, &[], true),
    ("queue", "sqs:ReceiveMessage", ORDERS, &[], false),
    ("queue", "sqs:SendMessage", ORDERS, &[], false),
    ("queue", "sqs:SendMessage", QUEUE, &[], false),
    ("queue", "sqs:PurgeQueue", QUEUE, &[], false),
    ("controller", "kms:DescribeKey", KEY, &[], true),
    ("controller", "kms:Decrypt", KEY, &[BY_EC2], false),
    ("observe", "kms:DescribeKey", KEY, &[], true),
    ("key", "kms:ListGrants", KEY, &[], true),
    ("key", "kms:ListGrants", OTHER_KEY, &[], false),
    ("key", "kms:GenerateDataKey", KEY, &[], false),
    ("key", "kms:Decrypt", KEY, &[BY_EC2], true),
    ("key", "kms:Decrypt", KEY, &[BY_S3], false),
    ("key", "kms:Decrypt", KEY, &[], false),
    ("key", "kms:Decrypt", OTHER_KEY, &[BY_EC2], false),
    ("key", "kms:CreateGrant", KEY, &[FOR_AWS], true),
    ("key", "kms:CreateGrant", KEY, &[], false),
    ("key", "kms:CreateGrant", OTHER_KEY, &[FOR_AWS], false),
    ("key", "kms:ScheduleKeyDeletion", KEY, &[], false),
    ("messages", "kms:Decrypt", KEY, &[BY_SQS], true),
    ("messages", "kms:GenerateDataKey", KEY, &[BY_SQS], true),
    ("messages", "kms:Decrypt", KEY, &[BY_S3], false),
    ("messages", "kms:Decrypt", OTHER_KEY, &[BY_SQS], false),
    ("objects", "kms:Decrypt", KEY, &[BY_S3], true),
    ("objects", "kms:GenerateDataKey", KEY, &[BY_S3], true),
    ("objects", "kms:Decrypt", KEY, &[BY_EC2], false),
    ("objects", "kms:Decrypt", KEY, &[], false),
    ("objects", "kms:Decrypt", OTHER_KEY, &[BY_S3], false),
    ("objects", "kms:CreateGrant", KEY, &[BY_S3], false),
    ("prices", "pricing:GetProducts", "*", &[], true),
    ("prices", "ec2:DescribeInstances", "*", &[], false),
    ("figures", "cloudwatch:PutMetricData", "*", &[FIGURES], true),
    ("figures", "cloudwatch:PutMetricData", "*", &[("cloudwatch:namespace", "Billing")], false),
    ("figures", "cloudwatch:DeleteAlarms", "*", &[], false),
];

/// The policy of this name from `deploy/aws/policies`, with Terraform's values filled in.
fn policy(who: &str) -> Value {
    let path = tree::root().join(format!("deploy/aws/policies/{who}.json"));
    let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let text = FILLED
        .iter()
        .fold(text, |text, (name, value)| text.replace(name, value));
    assert!(!text.contains("${"), "{who}: a name that is not filled in");
    serde_json::from_str(&text).unwrap_or_else(|error| panic!("{who}: {error}"))
}

fn asked(policies: &[&Value], (_, action, resource, said, _): &Row) -> Decision {
    let resource = if resource.starts_with("arn:") || *resource == "*" {
        (*resource).to_owned()
    } else {
        format!("arn:aws:ec2:eu-west-1:123456789012:{resource}")
    };
    let mut context = said.to_vec();
    if !said.contains(&ELSEWHERE) {
        context.push(("aws:RequestedRegion", "eu-west-1"));
    }
    if action.starts_with("ec2:") {
        context.push((
            "ec2:Region",
            if said.contains(&ELSEWHERE) {
                "us-east-1"
            } else {
                "eu-west-1"
            },
        ));
    }
    let request = Request {
        action,
        resource: &resource,
        context,
    };
    decide(policies, &request).unwrap_or_else(|error| panic!("{request:?}: {error}"))
}

/// The rows of [`ROWS`] for which the policy gives another answer than expected.
fn wrong(who: &str, policy: &Value) -> Vec<&'static Row> {
    let own = ROWS.iter().filter(|row| row.0 == who);
    own.filter(|row| (asked(&[policy], row) == Decision::Allowed) != row.4)
        .collect()
}

#[test]
fn each_role_may_do_its_work_and_nothing_else() {
    for who in POLICIES {
        let policy = policy(who);
        let wrong = wrong(who, &policy);
        assert!(wrong.is_empty(), "{wrong:#?}");
        assert_eq!(
            iam::ineffective_conditions(&policy),
            Ok(Vec::new()),
            "{who}: it could never launch"
        );
        assert!(
            policy.to_string().len() <= POLICY_MAX,
            "{who}: AWS would not take it"
        );
    }
}

/// Variants of a policy that are too permissive, each with a name. In each variant, one condition is removed or one
/// statement is widened to all resources.
fn loosened(policy: &Value) -> Vec<(String, Value)> {
    let mut all = Vec::new();
    let statements = policy["Statement"].as_array().expect("a list");
    for (at, statement) in statements.iter().enumerate() {
        if statement["Effect"] == "Deny" {
            continue;
        }
        let name = &statement["Sid"];
        if statement["Resource"] != "*" {
            let mut wide = policy.clone();
            wide["Statement"][at]["Resource"] = json!("*");
            all.push((format!("{name} on all"), wide));
        }
        let Some(operators) = statement.get("Condition").and_then(Value::as_object) else {
            continue;
        };
        for (operator, keys) in operators {
            for key in keys.as_object().expect("keys").keys() {
                let mut free = policy.clone();
                let left = free["Statement"][at]["Condition"][operator].as_object_mut();
                left.expect("it was there").remove(key);
                all.push((format!("{name} without {key}"), free));
            }
        }
    }
    all
}

#[test]
fn a_policy_that_allows_more_is_noticed() {
    let mut count = 0;
    for who in POLICIES {
        for (change, policy) in loosened(&policy(who)) {
            assert!(!wrong(who, &policy).is_empty(), "no row notices {who}: {change}");
            count += 1;
        }
    }
    assert!(count > 15, "{count} changes: the policies are read wrongly");
}

#[test]
fn who_observes_changes_nothing_whatever_else_it_is_allowed() {
    let all = json!({
        "Version": "2012-10-17",
        "Statement": [{ "Effect": "Allow", "Action": "*", "Resource": "*" }],
    });
    let observe = policy("observe");
    let asked = |action, resource| asked(&[&all, &observe], &("observe", action, resource, &[], true));
    for action in [
        "ec2:TerminateInstances",
        "ec2:RunInstances",
        "ec2:CreateTags",
        "ec2:ModifyInstanceAttribute",
    ] {
        assert_eq!(asked(action, "instance/i-1"), Decision::Refused, "{action}");
    }
    assert_eq!(asked("ec2:DescribeVolumes", "*"), Decision::Allowed);
    assert_eq!(
        asked("s3:PutObject", "arn:aws:s3:::logs/a"),
        Decision::Allowed,
        "it is of EC2 alone"
    );
}

#[test]
fn what_is_not_known_of_a_policy_is_an_error() {
    let with = |field: &str, value: Value| {
        let mut policy = policy("worker");
        policy["Statement"][0][field] = value;
        let request = Request {
            action: "ec2:RunInstances",
            resource: "*",
            context: Vec::new(),
        };
        decide(&[&policy], &request)
    };
    assert_eq!(with("Sid", json!("a")), Ok(Decision::NotAllowed));
    for (field, value) in [
        ("NotResource", json!("*")),
        ("Effect", json!("allow")),
        (
            "Condition",
            json!({ "StringLike": { "aws:RequestedRegion": "eu-*" } }),
        ),
        (
            "Condition",
            json!({ "StringEquals": { "aws:SourceIp": "10.0.0.1" } }),
        ),
    ] {
        assert!(with(field, value.clone()).is_err(), "{field}: {value}");
    }
}

#[test]
fn terraform_names_nothing_that_is_not_there() {
    let Some(python) = python() else { return };
    let check = |folder: &Path| {
        let script = tree::root().join("tests/reference/terraform.py");
        let done = Command::new(&python).arg(script).arg(folder).output();
        let done = done.expect("Python is there");
        String::from_utf8_lossy(&done.stdout).into_owned() + &String::from_utf8_lossy(&done.stderr)
    };
    for folder in ["deploy/aws", "deploy/aws/region"] {
        assert_eq!(check(&tree::root().join(folder)), "", "{folder}");
    }
    let other = tempfile::tempdir().expect("a folder");
    let wrong = "locals { a = var.none }\nvariable \"idle\" {}\noutput \"b\" {\n  value = aws_sqs_queue.gone[local.a].arn\n}\n";
    fs::write(other.path().join("main.tf"), wrong).expect("it is written");
    let said = check(other.path());
    for fault in [
        "main.tf: var.none is not declared",
        "main.tf: aws_sqs_queue.gone is not declared",
        "variable idle is not used",
    ] {
        assert!(said.contains(fault), "{fault}: {said}");
    }
    fs::write(other.path().join("main.tf"), "locals {").expect("it is written");
    assert!(check(other.path()).contains("main.tf: "), "it cannot be read");
}

#[test]
fn services_are_shut_in() {
    // The highest acceptable exposure of each service, on the scale of `systemd-analyze security --threshold`: from 0
    // (best) to 100.
    for (unit, worst) in [("rebound-server", 20), ("rebound-agent", 25)] {
        let file = tree::root().join(format!("deploy/systemd/{unit}.service"));
        assert!(file.is_file(), "{} is not there", file.display());
        let asked = Command::new("systemd-analyze")
            .args(["security", "--no-pager", "--offline=true"])
            .arg(format!("--threshold={worst}"))
            .arg(&file)
            .output();
        let Some(done) = Need::SYSTEMD.found(asked.ok()) else {
            return;
        };
        let said = String::from_utf8_lossy(&done.stdout);
        let why = String::from_utf8_lossy(&done.stderr);
        if why.contains("unrecognized option") {
            Need::SYSTEMD.skip(&why);
            return;
        }
        assert!(
            done.status.success(),
            "{unit} is open wider than {worst} tenths:\n{said}{why}"
        );
    }
}

#[test]
fn no_worker_ends_its_own_machine() {
    // If EC2 takes a spot machine back within its first hour, that hour is free. If the machine shuts itself down, EC2
    // charges for it. So no script on a worker may shut its machine down.
    for file in ["deploy/aws/user-data.sh", "deploy/systemd/rebound-agent.service"] {
        let text = fs::read_to_string(tree::root().join(file)).expect("it is there");
        for way in [
            "poweroff",
            "shutdown",
            "halt",
            "reboot",
            "SuccessAction",
            "FailureAction",
        ] {
            assert!(!text.contains(way), "{file}: {way}");
        }
    }
}
