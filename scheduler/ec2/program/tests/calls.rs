//! Calls to EC2 over HTTP, with answers in the format that Amazon documents.

use std::assert_matches;
use std::collections::BTreeMap;

use rebound_aws::Access;
use rebound_core::cloud::{CloudCall, CloudOutcome, Labels};
use rebound_core::state::{Choice, ClosureReason, LaunchSpec};
use rebound_core::types::{InstanceId, LaunchId, Market, MicroUsd, Time};
use rebound_ec2_program::prices::History;

use crate::wire::{Answer, REGION, Wire, ec2, refuses, said};

pub fn launch(zones: &[&str]) -> CloudCall {
    let choice = |zone: &&str| Choice {
        zone_id: (*zone).to_owned(),
        instance_type: "c5.large".to_owned(),
        vcpus: 2,
        price: MicroUsd(30_000),
        bound: MicroUsd(96_000),
    };
    CloudCall::Launch {
        launch: LaunchId(7),
        token: "token-7".to_owned(),
        wanted: LaunchSpec {
            region: REGION.to_owned(),
            market: Market::Spot,
            choices: zones.iter().map(choice).collect(),
            count: 3,
            template: 0,
            is_private: false,
        },
        labels: Labels {
            environment: "shop #1".to_owned(),
            policy: 12,
        },
        not_after: Time(u64::MAX),
        source: None,
    }
}

fn of(subnet: &str) -> String {
    format!(
        "<launchTemplateAndOverrides><launchTemplateSpecification><launchTemplateId>lt-0a</launchTemplateId><version>3</version>\
         </launchTemplateSpecification><overrides><instanceType>c5.large</instanceType><subnetId>{subnet}</subnetId></overrides>\
         </launchTemplateAndOverrides><lifecycle>spot</lifecycle>"
    )
}

pub fn fleet(errors: &str, instances: &str) -> Answer {
    said(
        "CreateFleet",
        &format!(
            "<requestId>1</requestId><fleetId>fleet-1</fleetId><errorSet>{errors}</errorSet><fleetInstanceSet>{instances}</fleetInstanceSet>"
        ),
    )
}

fn lacks(code: &str, subnet: &str) -> String {
    format!(
        "<item>{}<errorCode>{code}</errorCode><errorMessage>none</errorMessage></item>",
        of(subnet)
    )
}

fn started(outcome: &CloudOutcome) -> Vec<(&str, &str)> {
    let CloudOutcome::Launched { started, .. } = outcome else {
        panic!("{outcome:?}");
    };
    started
        .iter()
        .map(|one| (one.id.0.as_str(), one.zone_id.as_str()))
        .collect()
}

#[tokio::test]
async fn a_launch_is_one_request_that_says_all_and_its_answer_is_read_whole() {
    let came = format!(
        "<item>{}<instanceIds><item>i-1</item><item>i-2</item></instanceIds><instanceType>c5.large</instanceType></item>",
        of("subnet-0a")
    );
    let wire = Wire::start([fleet(&lacks("InsufficientInstanceCapacity", "subnet-0b"), &came)]).await;
    let outcome = ec2(&wire).await.call(&launch(&["euw1-az1", "euw1-az2"])).await;
    assert_eq!(started(&outcome), [("i-1", "euw1-az1"), ("i-2", "euw1-az1")]);
    let CloudOutcome::Launched { lacked, .. } = outcome else {
        unreachable!("read above")
    };
    assert_eq!(
        lacked,
        [(
            "euw1-az2".to_owned(),
            "c5.large".to_owned(),
            ClosureReason::Capacity
        )]
    );

    let asked = wire.asked();
    assert_eq!(asked.len(), 1, "{asked:?}");
    for (field, value) in [
        ("Action", "CreateFleet"),
        ("Type", "instant"),
        ("ClientToken", "token-7"),
        ("TargetCapacitySpecification.TotalTargetCapacity", "3"),
        ("TargetCapacitySpecification.DefaultTargetCapacityType", "spot"),
        ("SpotOptions.AllocationStrategy", "price-capacity-optimized"),
        (
            "LaunchTemplateConfigs.1.LaunchTemplateSpecification.LaunchTemplateId",
            "lt-0a",
        ),
        ("LaunchTemplateConfigs.1.LaunchTemplateSpecification.Version", "3"),
        ("LaunchTemplateConfigs.1.Overrides.1.SubnetId", "subnet-0a"),
        ("LaunchTemplateConfigs.1.Overrides.1.ImageId", "ami-0a"),
        ("LaunchTemplateConfigs.1.Overrides.2.SubnetId", "subnet-0b"),
        ("LaunchTemplateConfigs.1.Overrides.2.InstanceType", "c5.large"),
        ("TagSpecification.1.ResourceType", "instance"),
        ("TagSpecification.1.Tag.1.Key", "rebound-cluster"),
        ("TagSpecification.1.Tag.1.Value", "shelf"),
        ("TagSpecification.1.Tag.2.Value", "7"),
        ("TagSpecification.1.Tag.3.Key", "rebound-environment"),
        ("TagSpecification.1.Tag.3.Value", "shop _1"),
        ("TagSpecification.1.Tag.4.Key", "rebound-policy"),
        ("TagSpecification.1.Tag.4.Value", "12"),
        ("TagSpecification.2.ResourceType", "volume"),
        ("TagSpecification.2.Tag.3.Value", "shop _1"),
        ("TagSpecification.3.ResourceType", "network-interface"),
    ] {
        assert_eq!(
            asked[0].get(field).map(String::as_str),
            Some(value),
            "{field} of {:#?}",
            asked[0]
        );
    }
    assert!(asked[0].keys().all(|field| !field.contains("MaxPrice")));
}

#[tokio::test]
async fn what_ec2_says_of_a_launch_that_failed_is_told_apart() {
    let invalid = |message| lacks("InvalidFleetConfiguration", "subnet-0a").replace("none", message);
    let not_offered = "Your requested instance type (c5.large) is not supported in your requested Availability Zone (eu-west-1a).";
    let cases = [
        (
            fleet(&invalid(not_offered), ""),
            "(\"euw1-az1\", \"c5.large\", Capacity)",
        ),
        (fleet(&invalid("The image does not exist."), ""), "Refused"),
        (fleet("", ""), "Failed"),
        (
            fleet(&lacks("MaxSpotInstanceCountExceeded", "subnet-0a"), ""),
            "Quota",
        ),
        (
            fleet(&lacks("UnauthorizedOperation", "subnet-0a"), ""),
            "Refused { why: \"UnauthorizedOperation: none\" }",
        ),
        // EC2 throttled the launch, which does not mean that the pool lacks machines. The launch is not retried,
        // because a request with the same idempotency token would get the same answer.
        (
            fleet(&lacks("RequestLimitExceeded", "subnet-0a"), ""),
            "Launched { started: [], lacked: [] }",
        ),
        (
            fleet(&lacks("InsufficientInstanceCapacity", "subnet-0c"), ""),
            "Failed",
        ),
        (
            refuses(500, "InsufficientInstanceCapacity"),
            "(\"euw1-az1\", \"c5.large\", Capacity)",
        ),
        (refuses(503, "RequestLimitExceeded"), "Retry { after: 1000000 }"),
        (refuses(403, "UnauthorizedOperation"), "Refused"),
        (refuses(400, "InvalidLaunchTemplateId.NotFound"), "Refused"),
        (refuses(400, "IdempotentInstanceTerminated"), "Failed"),
        (refuses(400, "IdempotentParameterMismatch"), "Failed"),
        (refuses(500, "InternalError"), "Failed { why: \"InternalError: "),
        // A refusal counts also if it names no known subnet.
        (
            fleet(&lacks("Blocked", "subnet-0c"), ""),
            "Refused { why: \"Blocked: none\" }",
        ),
        (Answer::Says(200, "<what".to_owned()), "Failed"),
        (Answer::Says(403, "<html>a proxy</html>".to_owned()), "Failed"),
        (Answer::Lost, "Failed"),
    ];
    let (answers, expected): (Vec<_>, Vec<_>) = cases.into_iter().unzip();
    let wire = Wire::start(answers).await;
    let ec2 = ec2(&wire).await;
    for (case, expected) in expected.iter().enumerate() {
        let outcome = format!("{:?}", ec2.call(&launch(&["euw1-az1"])).await);
        assert!(
            outcome.contains(expected),
            "case {case}: {outcome}, not {expected}"
        );
    }
    assert_eq!(wire.asked().len(), expected.len(), "nothing is asked twice");
}

#[tokio::test]
async fn what_is_not_in_the_table_is_never_asked_for() {
    let wire = Wire::start([]).await;
    let ec2 = ec2(&wire).await;
    let mut arm = launch(&["euw1-az1"]);
    if let CloudCall::Launch { wanted, .. } = &mut arm {
        wanted.choices[0].instance_type = "c7g.large".to_owned();
    }
    // This server's configuration has no subnet for this zone. The outcome is still unknown, because an earlier leader
    // with another configuration may already have made the launch.
    for (call, lack) in [(launch(&["euw1-az3"]), "no subnet"), (arm, "no image")] {
        let outcome = ec2.call(&call).await;
        assert_matches!(&outcome, CloudOutcome::Failed { why } if why.contains(lack));
    }
    let elsewhere = CloudCall::List {
        region: "us-east-1".to_owned(),
        known: BTreeMap::new(),
    };
    let outcome = ec2.call(&elsewhere).await;
    assert_matches!(&outcome, CloudOutcome::Refused { why } if why.contains("[[cloud.region]]"));
    assert_eq!(wire.asked().len(), 0);
}

#[tokio::test]
async fn each_code_that_ec2_documents_means_what_it_says() {
    let lacks = |lack: &str| format!("\"c5.large\", {lack})");
    let (capacity, quota, addresses) = (lacks("Capacity"), lacks("Quota"), lacks("Addresses"));
    let (throttled, later, refused) = ("Retry { after: 1000000 }", "Retry { after: 0 }", "Refused");
    let cases: [(&str, &[&str]); 7] = [
        (
            &capacity,
            &[
                "InsufficientInstanceCapacity",
                "InsufficientHostCapacity",
                "InsufficientReservedInstanceCapacity",
                "InsufficientCapacity",
                "InsufficientCapacityOnHost",
                "ReservationCapacityExceeded",
                "UnfulfillableCapacity",
                "Unsupported",
                "SpotMaxPriceTooLow",
            ],
        ),
        (
            &quota,
            &[
                "InstanceLimitExceeded",
                "VcpuLimitExceeded",
                "MaxSpotInstanceCountExceeded",
                "MaxSpotFleetRequestCountExceeded",
                "VolumeLimitExceeded",
                "MaxIOPSLimitExceeded",
                "NetworkInterfaceLimitExceeded",
                "ResourceLimitExceeded",
            ],
        ),
        (
            &addresses,
            &["InsufficientFreeAddressesInSubnet", "InsufficientAddressCapacity"],
        ),
        (
            throttled,
            &[
                "RequestLimitExceeded",
                "EC2ThrottledException",
                "Throttling",
                "ThrottlingException",
                "RequestThrottled",
                "SlowDown",
            ],
        ),
        (
            later,
            &[
                "RequestExpired",
                "ExpiredToken",
                "IncorrectInstanceState",
                "InvalidInstanceID.NotFound",
                "OperationNotPermitted",
            ],
        ),
        (
            refused,
            &["AuthFailure", "Blocked", "OptInRequired", "InvalidAMIID.NotFound"],
        ),
        (
            "Failed",
            &[
                "IdempotentInstanceTerminated",
                "IdempotentParameterMismatch",
                "InternalError",
                "InternalFailure",
                "ServiceUnavailable",
                "Unavailable",
            ],
        ),
    ];
    for (means, codes) in cases {
        let wire = Wire::start(codes.iter().map(|code| refuses(400, code))).await;
        let ec2 = ec2(&wire).await;
        for code in codes {
            let outcome = format!("{:?}", ec2.call(&launch(&["euw1-az1"])).await);
            assert!(outcome.contains(means), "{code}: {outcome}, not {means}");
        }
    }
}

#[tokio::test]
async fn what_is_refused_of_all_machines_is_not_asked_of_each() {
    let wire = Wire::start((0..200).map(|_| refuses(403, "UnauthorizedOperation"))).await;
    let end = CloudCall::Terminate {
        region: REGION.to_owned(),
        machines: (0..100).map(|at| InstanceId(format!("i-{at}"))).collect(),
    };
    let outcome = ec2(&wire).await.call(&end).await;
    assert_matches!(outcome, CloudOutcome::Refused { .. });
    assert!(wire.asked().len() < 20, "{}", wire.asked().len());
}

#[tokio::test]
async fn one_machine_that_may_not_be_ended_keeps_no_others_running() {
    // The last of a hundred machines has termination protection. The driver keeps splitting the batch in halves. EC2
    // refuses each half that contains this machine, and terminates the other halves.
    let (mut answers, mut part) = (Vec::new(), 100);
    while part > 1 {
        answers.push(refuses(403, "UnauthorizedOperation"));
        part -= part / 2;
    }
    let asked = answers.len();
    answers.push(refuses(403, "UnauthorizedOperation"));
    answers.extend((0..asked).map(|_| said("TerminateInstances", "<instancesSet/>")));
    let wire = Wire::start(answers).await;
    let end = CloudCall::Terminate {
        region: REGION.to_owned(),
        machines: (100..200).map(|at| InstanceId(format!("i-{at}"))).collect(),
    };
    let outcome = ec2(&wire).await.call(&end).await;
    assert_matches!(outcome, CloudOutcome::Refused { .. });
    let ended = wire.asked().split_off(asked + 1);
    let machines = ended
        .iter()
        .flat_map(|one| one.keys().filter(|key| key.starts_with("InstanceId.")));
    assert_eq!(machines.count(), 99);
}

#[tokio::test]
async fn machines_that_ec2_will_not_end_keep_no_others_running() {
    let done = || said("TerminateInstances", "<instancesSet/>");
    let unknown = || refuses(400, "InvalidInstanceID.NotFound");
    let wire = Wire::start([unknown(), done(), unknown(), done()]).await;
    let ec2 = ec2(&wire).await;
    let end = CloudCall::Terminate {
        region: REGION.to_owned(),
        machines: ["i-1", "i-2"].map(|id| InstanceId(id.to_owned())).into(),
    };
    assert_eq!(ec2.call(&end).await, CloudOutcome::Retry { after: 0 });
    let asked = wire.asked();
    let ids = asked.iter().map(|one| {
        (
            one.get("InstanceId.1").map(String::as_str),
            one.contains_key("InstanceId.2"),
        )
    });
    let each = [(Some("i-1"), true), (Some("i-2"), false), (Some("i-1"), false)];
    assert_eq!(ids.collect::<Vec<_>>(), each, "{asked:?}");
    assert_eq!(ec2.call(&end).await, CloudOutcome::Terminating);
}

fn instance(id: &str, state: &str, tags: &[(&str, &str)], more: &str) -> String {
    let tag = |(key, value): &(&str, &str)| format!("<item><key>{key}</key><value>{value}</value></item>");
    let tags: String = tags.iter().map(tag).collect();
    format!(
        "<item><instancesSet><item><instanceId>{id}</instanceId><instanceState><code>0</code><name>{state}</name></instanceState>\
         <instanceType>c5.large</instanceType><launchTime>2026-02-03T00:00:00.000Z</launchTime><tagSet>{tags}</tagSet>{more}\
         </item></instancesSet></item>"
    )
}

fn instances(next: &str, all: &str) -> Answer {
    let next = match next {
        "" => String::new(),
        next => format!("<nextToken>{next}</nextToken>"),
    };
    said(
        "DescribeInstances",
        &format!("<reservationSet>{all}</reservationSet>{next}"),
    )
}

#[tokio::test]
async fn a_list_has_all_pages_and_says_what_became_of_each_machine() {
    let own = [("rebound-cluster", "shelf"), ("rebound-launch", "7")];
    let there = "<subnetId>subnet-0b</subnetId><instanceLifecycle>spot</instanceLifecycle>";
    let taken = "<placement><availabilityZoneId>euw1-az1</availabilityZoneId></placement><instanceLifecycle>spot</instanceLifecycle>\
         <reason>Server.SpotInstanceTermination (2026-02-03 00:01:00 GMT)</reason>\
         <stateReason><code>Server.SpotInstanceTermination</code><message>taken</message></stateReason>";
    let first = instance("i-1", "running", &own, there) + &instance("i-2", "pending", &own, there);
    let second = instance("i-3", "terminated", &own, taken) + &instance("i-4", "running", &[], there);
    let wire = Wire::start([instances("more", &first), instances("", &second)]).await;
    let list = CloudCall::List {
        region: REGION.to_owned(),
        known: BTreeMap::new(),
    };
    let CloudOutcome::Listed(found) = ec2(&wire).await.call(&list).await else {
        panic!("no list");
    };
    let day = 1_770_076_800_000_000;
    let listed = found
        .iter()
        .map(|one| (one.started.id.0.as_str(), one.running, one.ended));
    assert_eq!(
        listed.collect::<Vec<_>>(),
        [
            ("i-1", Some(Time(day)), None),
            ("i-2", None, None),
            ("i-3", None, Some((Time(day + 60_000_000), true)))
        ]
    );
    assert!(
        found
            .iter()
            .all(|one| one.launch == LaunchId(7) && one.pool.market == Market::Spot)
    );
    assert_eq!(found[2].pool.zone_id, "euw1-az1");
    let asked = wire.asked();
    assert_eq!(
        asked[0].get("Filter.1.Name").map(String::as_str),
        Some("tag:rebound-cluster")
    );
    assert_eq!(asked[1].get("NextToken").map(String::as_str), Some("more"));
}

#[tokio::test]
async fn while_a_zone_is_disrupted_the_machines_of_the_others_are_listed_by_their_ids() {
    let own = [("rebound-cluster", "shelf"), ("rebound-launch", "7")];
    let healthy = instance("i-2", "running", &own, "<subnetId>subnet-0b</subnetId>");
    let down = || refuses(503, "Unavailable");
    let wire = Wire::start([down(), down(), instances("", &healthy)]).await;
    let known = [("euw1-az1", "i-1"), ("euw1-az2", "i-2")];
    let list = CloudCall::List {
        region: REGION.to_owned(),
        known: known
            .map(|(zone, id)| (zone.to_owned(), vec![InstanceId(id.to_owned())]))
            .into(),
    };
    let outcome = ec2(&wire).await.call(&list).await;
    let CloudOutcome::PartlyListed(found) = &outcome else {
        panic!("{outcome:?}");
    };
    assert!(
        matches!(&found[..], [one] if one.started.id.0 == "i-2"),
        "{found:?}"
    );
    let asked = wire.asked();
    let ids = asked
        .iter()
        .map(|one| one.get("InstanceId.1").map(String::as_str));
    assert_eq!(ids.collect::<Vec<_>>(), [None, Some("i-1"), Some("i-2")]);
}

#[tokio::test]
async fn ec2s_words_about_machines_are_passed_on() {
    let ended = |code: &str| {
        let more = format!(
            "<subnetId>subnet-0b</subnetId><stateReason><code>{code}</code><message>a key</message></stateReason>"
        );
        instance("i-1", "terminated", &[("rebound-launch", "7")], &more)
    };
    let both = ended("Client.InvalidKMSKey.InvalidState") + &ended("Client.UserInitiatedShutdown");
    let down = || refuses(503, "Unavailable");
    let wire = Wire::start([
        instances("", &both),
        down(),
        down(),
        refuses(400, "OperationNotPermitted"),
    ])
    .await;
    let ec2 = ec2(&wire).await;
    let (region, machines) = (REGION.to_owned(), vec![InstanceId("i-1".to_owned())]);
    let list = CloudCall::List {
        region: region.clone(),
        known: [("euw1-az2".to_owned(), machines.clone())].into(),
    };
    let CloudOutcome::Listed(found) = ec2.call(&list).await else {
        panic!("no list");
    };
    assert_eq!([&found[0].reason, &found[1].reason], ["a key", ""]);
    for (call, expected) in [
        (list, "Failed { why: \"Unavailable: "),
        (
            CloudCall::Terminate { region, machines },
            "Refused { why: \"OperationNotPermitted: ",
        ),
    ] {
        let outcome = format!("{:?}", ec2.call(&call).await);
        assert!(outcome.starts_with(expected), "{outcome}");
    }
}

fn prices(next: &str, rows: &[(&str, &str, &str)]) -> Answer {
    let row = |(zone, price, at): &(&str, &str, &str)| {
        format!(
            "<item><availabilityZone>{zone}</availabilityZone><instanceType>c5.large</instanceType><productDescription>Linux/UNIX\
             </productDescription><spotPrice>{price}</spotPrice><timestamp>2026-02-03T{at}.000Z</timestamp></item>"
        )
    };
    let rows: String = rows.iter().map(row).collect();
    said(
        "DescribeSpotPriceHistory",
        &format!("<spotPriceHistorySet>{rows}</spotPriceHistorySet><nextToken>{next}</nextToken>"),
    )
}

#[tokio::test]
async fn prices_are_of_zones_ids_and_what_was_not_told_is_asked_for_again() {
    let zone = "<item><zoneName>eu-west-1a</zoneName><zoneId>euw1-az2</zoneId></item>";
    let wire = Wire::start([
        said(
            "DescribeAvailabilityZones",
            &format!("<availabilityZoneInfo>{zone}</availabilityZoneInfo>"),
        ),
        prices("more", &[("eu-west-1a", "0.031500", "00:02:00")]),
        prices("", &[("eu-west-1a", "0.03", "00:01:00")]),
        Answer::Lost,
        prices("", &[]),
    ])
    .await;
    let ec2 = ec2(&wire).await;
    let told = ec2.prices(Time(0)).await.expect("heard");
    let listed = told.iter().map(|one| (one.pool.zone_id.as_str(), one.micros));
    assert_eq!(
        listed.collect::<Vec<_>>(),
        [("euw1-az2", 30_000), ("euw1-az2", 31_500)]
    );
    let minute = 60_000_000;
    let heard = Time(1_770_076_800_000_000 + 2 * minute);
    assert!(ec2.prices(heard).await.is_err(), "nobody answers");
    assert_eq!(
        ec2.prices(Time(heard.0 + minute)).await.map(|told| told.len()),
        Ok(0)
    );
    let asked = wire.asked();
    let since = |at: usize| asked[at].get("StartTime").cloned().unwrap_or_default();
    assert_eq!(since(4), "2026-02-03T00:02:00Z", "{asked:?}");
}

#[tokio::test]
async fn a_region_that_no_table_knows_has_prices() {
    let zone = "<item><zoneName>xx-west-9a</zoneName><zoneId>xxw9-az2</zoneId></item>";
    let zones = said(
        "DescribeAvailabilityZones",
        &format!("<availabilityZoneInfo>{zone}</availabilityZoneInfo>"),
    );
    let wire = Wire::start([zones, prices("", &[("xx-west-9a", "0.03", "00:01:00")])]).await;
    let history = History::new("xx-west-9", &Access::local(wire.address)).await;
    let all = history.between(Time(0), Time(1)).await.expect("heard");
    let pools = all
        .iter()
        .map(|one| (one.pool.region.as_str(), one.pool.zone_id.as_str()));
    assert_eq!(pools.collect::<Vec<_>>(), [("xx-west-9", "xxw9-az2")]);
}
