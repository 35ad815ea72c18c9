//! Tests the readiness check of an AWS account, on a fully set-up account and on accounts that each lack one thing.

use crate::wire::{Answer, Fields, Wire, caller, ec2, refuses, said};
use rebound_ec2::driver::{Finding, Needs};

fn zones() -> Answer {
    let zone = |name, id| format!("<item><zoneName>{name}</zoneName><zoneId>{id}</zoneId></item>");
    let both = zone("eu-west-1a", "euw1-az1") + &zone("eu-west-1b", "euw1-az2");
    said(
        "DescribeAvailabilityZones",
        &format!("<availabilityZoneInfo>{both}</availabilityZoneInfo>"),
    )
}

fn template(profile: &str, tokens: &str) -> Answer {
    let data = format!(
        "{profile}<securityGroupIdSet><item>sg-1</item></securityGroupIdSet><metadataOptions><httpTokens>{tokens}</httpTokens>\
         <httpPutResponseHopLimit>1</httpPutResponseHopLimit></metadataOptions>"
    );
    let version = format!(
        "<item><versionNumber>3</versionNumber><launchTemplateData>{data}</launchTemplateData></item>"
    );
    said(
        "DescribeLaunchTemplateVersions",
        &format!("<launchTemplateVersionSet>{version}</launchTemplateVersionSet>"),
    )
}

fn image(architecture: &str) -> Answer {
    let one = format!("<item><imageId>ami-0a</imageId><architecture>{architecture}</architecture></item>");
    said("DescribeImages", &format!("<imagesSet>{one}</imagesSet>"))
}

fn subnet(zone: &str, free: u32) -> Answer {
    let one = format!(
        "<item><subnetId>subnet-in-{zone}</subnetId><mapPublicIpOnLaunch>true</mapPublicIpOnLaunch><vpcId>vpc-1</vpcId><availabilityZoneId>{zone}</availabilityZoneId><availableIpAddressCount>{free}</availableIpAddressCount></item>"
    );
    said("DescribeSubnets", &format!("<subnetSet>{one}</subnetSet>"))
}

fn endpoints(all: &str) -> Answer {
    said(
        "DescribeVpcEndpoints",
        &format!("<vpcEndpointSet>{all}</vpcEndpointSet>"),
    )
}

fn types(second: &str) -> Answer {
    let one =
        |kind, zone| format!("<item><instanceType>{kind}</instanceType><location>{zone}</location></item>");
    let both = one("c5.large", "euw1-az1") + &one(second, "euw1-az2");
    said(
        "DescribeInstanceTypeOfferings",
        &format!("<instanceTypeOfferingSet>{both}</instanceTypeOfferingSet>"),
    )
}

/// All answers that AWS gives for a fully set-up account, in the order of the check's requests.
fn whole() -> Vec<Answer> {
    vec![
        caller(),
        zones(),
        said("DescribeSpotPriceHistory", "<spotPriceHistorySet/>"),
        template(
            "<iamInstanceProfile><name>worker</name></iamInstanceProfile>",
            "required",
        ),
        image("x86_64"),
        subnet("euw1-az1", 200),
        subnet("euw1-az2", 200),
        endpoints("<item><vpcEndpointId>vpce-1</vpcEndpointId></item>"),
        types("c5.large"),
        refuses(412, "DryRunOperation"),
        refuses(412, "DryRunOperation"),
        refuses(412, "DryRunOperation"),
        refuses(412, "DryRunOperation"),
        said("DescribeInstances", "<reservationSet/>"),
        running("c5.large", 2),
        quota(5.0),
        quota(5.0),
        route_tables(""),
    ]
}

/// The VPC's main route table, which leads to the internet, and `more`.
fn route_tables(more: &str) -> Answer {
    let main = "<item><routeTableId>rtb-1</routeTableId><associationSet><item><main>true</main></item></associationSet>\
                <routeSet><item><destinationCidrBlock>0.0.0.0/0</destinationCidrBlock><gatewayId>igw-1</gatewayId></item>\
                </routeSet></item>";
    said(
        "DescribeRouteTables",
        &format!("<routeTableSet>{main}{more}</routeTableSet>"),
    )
}

fn free_plan() -> Answer {
    let error = "<Code>InvalidParameterCombination</Code><Message>The specified instance type is not eligible for Free Tier.</Message>";
    Answer::Says(
        400,
        format!("<Response><Errors><Error>{error}</Error></Errors></Response>"),
    )
}

/// AWS's answer that lists one running on-demand machine of the account. The machine need not belong to the cluster.
fn running(kind: &str, cores: u32) -> Answer {
    let cpu =
        format!("<cpuOptions><coreCount>{cores}</coreCount><threadsPerCore>2</threadsPerCore></cpuOptions>");
    let one = format!("<item><instanceId>i-1</instanceId><instanceType>{kind}</instanceType>{cpu}</item>");
    let all = format!("<item><instancesSet>{one}</instancesSet></item>");
    said(
        "DescribeInstances",
        &format!("<reservationSet>{all}</reservationSet>"),
    )
}

fn quota(vcpus: f64) -> Answer {
    Answer::Says(200, format!("{{\"Quota\": {{\"Value\": {vcpus:.1}}}}}"))
}

#[tokio::test]
async fn the_cluster_gets_what_other_machines_leave_of_a_quota() {
    let mut answers = vec![running("t3.small", 1)];
    answers.extend((0..9).map(|_| quota(5.0)));
    let wire = Wire::start(answers).await;
    let quotas = ec2(&wire)
        .await
        .read_quotas()
        .await
        .into_iter()
        .map(Result::unwrap);
    let standard = quotas.filter(|one| one.id.class.name() == "standard");
    let allowed = Vec::from_iter(standard.map(|one| (one.id.code(), one.allowed)));
    assert_eq!(allowed, [("L-34B43A08", 5), ("L-1216C47A", 3)]);
}

/// What the cluster may use of each quota that it can read before the answers end.
async fn allowed(wire: &Wire) -> Vec<(&'static str, u32)> {
    let quotas = ec2(wire).await.read_quotas().await.into_iter().flatten();
    quotas.map(|quota| (quota.id.code(), quota.allowed)).collect()
}

#[tokio::test]
async fn standard_quotas_come_first_and_outlast_throttling() {
    let throttled = Answer::Says(400, r#"{"__type": "TooManyRequestsException"}"#.to_owned());
    let wire = Wire::start([running("t3.small", 1), throttled, quota(5.0), quota(5.0)]).await;
    assert_eq!(allowed(&wire).await, [("L-34B43A08", 5), ("L-1216C47A", 3)]);
    assert_eq!(wire.asked()[0]["MaxResults"], "1000");
}

#[tokio::test]
async fn each_server_keeps_the_quota_for_its_largest_size_also_while_it_is_away() {
    let tag = |key: &str, value: &str| format!("<item><key>rebound-{key}</key><value>{value}</value></item>");
    let set = |name: &str, item: &str| format!("<{name}><item>{item}</item></{name}>");
    let server = format!(
        "<instanceType>c5.large</instanceType><tagSet>{}</tagSet>",
        tag("servers-of", "shelf")
    );
    let templates = ["1", "2"].map(|id| {
        let tags = ["group", "address", "size"].map(|key| tag(key, id)).concat();
        format!("<launchTemplateId>lt-{id}</launchTemplateId><tagSet>{tags}</tagSet>")
    });
    let mut answers = vec![
        said(
            "DescribeInstances",
            &set("reservationSet", &set("instancesSet", &server)),
        ),
        said(
            "DescribeLaunchTemplates",
            &set("launchTemplates", &templates.join("</item><item>")),
        ),
    ];
    for kind in ["c5.large", "c5.xlarge", "c5.large", "c5.large"] {
        let data = format!("<launchTemplateData><instanceType>{kind}</instanceType></launchTemplateData>");
        let version = format!("<versionNumber>1</versionNumber>{data}");
        answers.push(said(
            "DescribeLaunchTemplateVersions",
            &set("launchTemplateVersionSet", &version),
        ));
    }
    answers.extend([quota(16.0), quota(16.0)]);
    let wire = Wire::start(answers).await;
    assert_eq!(allowed(&wire).await, [("L-34B43A08", 16), ("L-1216C47A", 10)]);
}

/// The findings of a check for a policy that allows this many vCPUs.
async fn found(answers: Vec<Answer>, vcpus: u32) -> Vec<Finding> {
    let wire = Wire::start(answers).await;
    let needs = Needs {
        vcpus,
        ..Needs::default()
    };
    let found = ec2(&wire).await.check(None, &needs).await;
    let asked = wire.asked();
    let is_buying = |action: &String| action == "CreateFleet" || action == "RunInstances";
    let buys = |one: &&Fields| one.get("Action").is_some_and(is_buying);
    let dry = |one: &Fields| one.get("DryRun").is_some_and(|dry| dry == "true");
    assert!(asked.iter().filter(buys).all(dry), "it only asks whether it may");
    found
}

async fn missing(answers: Vec<Answer>) -> Vec<Finding> {
    let found = found(answers, 5).await.into_iter();
    found.filter(|one| one.says.is_err()).collect()
}

#[tokio::test]
async fn a_whole_account_lacks_nothing() {
    assert_eq!(missing(whole()).await, []);
    let mut no_way = whole();
    no_way[0] = Answer::Lost;
    assert_eq!(missing(no_way).await, [], "STS is not needed to buy");
}

#[tokio::test]
async fn types_that_this_build_does_not_know_are_named() {
    let mut answers = whole();
    answers[8] = types("c99z.large");
    let all = found(answers, 5).await;
    let unknown = all.iter().find(|one| one.of == "unknown types");
    assert!(
        unknown.is_some_and(|one| one.says.as_ref().is_ok_and(|says| says.ends_with("c99z"))),
        "{all:#?}"
    );
}

#[tokio::test]
async fn each_thing_that_is_missing_is_named_with_its_remedy() {
    let profile = "<iamInstanceProfile><name>worker</name></iamInstanceProfile>";
    let cases = [
        (1, Answer::Lost, "access", "is there such a region"),
        (
            1,
            refuses(403, "ExpiredToken"),
            "access",
            "renew this machine's credentials",
        ),
        (
            1,
            refuses(401, "AuthFailure"),
            "access",
            "this account has enabled the region",
        ),
        (
            1,
            refuses(403, "UnauthorizedOperation"),
            "access",
            "for arn:aws:iam::123456789012:role/servers",
        ),
        (
            2,
            refuses(403, "UnauthorizedOperation"),
            "ec2:DescribeSpotPriceHistory",
            "UnauthorizedOperation",
        ),
        (
            3,
            refuses(400, "InvalidLaunchTemplateId.NotFound"),
            "launch template",
            "NotFound",
        ),
        (
            3,
            template("", "required"),
            "launch template",
            "names no instance profile",
        ),
        (
            3,
            template(profile, "optional"),
            "launch template",
            "set HttpTokens to required",
        ),
        (
            4,
            image("arm64"),
            "image ami-0a",
            "has architecture arm64, but is configured for x86_64",
        ),
        (
            5,
            subnet("euw1-az3", 200),
            "subnet subnet-0a",
            "is in euw1-az3, but is configured for euw1-az1",
        ),
        (6, subnet("euw1-az2", 3), "subnet subnet-0b", "3 free addresses"),
        (
            7,
            endpoints(""),
            "way to S3",
            "has no gateway endpoint for S3: make one",
        ),
        (8, types("c7g.large"), "types in euw1-az2", "add an image"),
        (
            9,
            refuses(403, "UnauthorizedOperation"),
            "ec2:CreateFleet (spot)",
            "add it to the role",
        ),
        (
            9,
            refuses(403, "AuthFailure.ServiceLinkedRoleCreationNotPermitted"),
            "ec2:CreateFleet (spot)",
            "create-service-linked-role",
        ),
        (
            10,
            refuses(403, "UnauthorizedOperation"),
            "ec2:RunInstances (spot)",
            "add it to the role",
        ),
        (
            12,
            refuses(403, "UnauthorizedOperation"),
            "ec2:RunInstances (on-demand)",
            "add it to the role",
        ),
        (
            13,
            refuses(403, "UnauthorizedOperation"),
            "ec2:DescribeInstances",
            "UnauthorizedOperation",
        ),
        (
            14,
            running("m5.xlarge", 3),
            "quota, on-demand",
            "standard: 6 of 5 vCPUs used (L-1216C47A): all of it is in use. Ask for more",
        ),
        (
            15,
            quota(0.0),
            "quota, spot",
            "standard: 0 of 0 vCPUs used (L-34B43A08): the policy allows 5 vCPUs",
        ),
        (
            16,
            Answer::Says(400, "{\"__type\": \"AccessDeniedException\"}".to_owned()),
            "quota, on-demand",
            "servicequotas:GetServiceQuota",
        ),
        (
            12,
            free_plan(),
            "ec2:RunInstances (on-demand)",
            "move it to a paid plan",
        ),
        (
            17,
            route_tables(
                "<item><routeTableId>rtb-2</routeTableId><associationSet><item><subnetId>subnet-in-euw1-az2</subnetId>\
                 </item></associationSet></item>",
            ),
            "routes of subnet-in-euw1-az2",
            "no gateway endpoint names its route table",
        ),
    ];
    for (at, answer, of, remedy) in cases {
        let mut answers = whole();
        answers[at] = answer;
        let missing = missing(answers).await;
        let [Finding { of: named, says, .. }] = &missing[..] else {
            panic!("{of}: {missing:?}");
        };
        assert_eq!(named, of);
        let says = says.as_ref().expect_err("it is missing");
        assert!(says.contains(remedy), "{of}: {says}");
    }
}

/// The check's finding about one thing, such as `quota, spot`.
fn says(found: &[Finding], of: &str) -> Result<String, String> {
    let one = found.iter().find(|one| one.of == of);
    one.unwrap_or_else(|| panic!("{of}: {found:?}")).says.clone()
}

#[tokio::test]
async fn a_type_counts_only_if_it_is_allowed_and_has_a_price() {
    let (mut barred, mut unpriced) = (Needs::default(), Needs::default());
    barred.limits.not_types.push("c5.*".to_owned());
    unpriced
        .priced
        .insert("eu-west-1".to_owned(), ["m5.large".to_owned()].into());
    for (needs, good) in [(Needs::default(), true), (barred, false), (unpriced, false)] {
        let wire = Wire::start(whole()).await;
        let found = ec2(&wire).await.check(None, &needs).await;
        assert_eq!(
            says(&found, "types that may be bought").is_ok(),
            good,
            "{needs:?}"
        );
    }
}

#[tokio::test]
async fn an_older_type_gives_its_stored_console() {
    let stored = said("GetConsoleOutput", "<output>aGVsbG8=</output>");
    let wire = Wire::start([refuses(400, "UnsupportedOperation"), stored]).await;
    assert_eq!(
        ec2(&wire).await.console("eu-west-1", "i-1").await,
        Ok("hello".to_owned())
    );
}

#[tokio::test]
async fn a_quota_below_the_caps_is_named_with_the_request_for_more() {
    let found = found(whole(), 400).await;
    let spot = says(&found, "quota, spot").expect_err("5 are not 400");
    let ask = "aws service-quotas request-service-quota-increase --region eu-west-1 --service-code ec2 --quota-code L-34B43A08 --desired-value 400";
    assert!(spot.contains(ask), "{spot}");
    assert!(spot.contains("rebound scale set --vcpus 5"), "{spot}");
    assert!(says(&found, "quota, on-demand").is_err());
}

#[tokio::test]
async fn an_account_without_values_of_its_own_has_the_default_quotas() {
    let none = || Answer::Says(400, "{\"__type\": \"NoSuchResourceException\"}".to_owned());
    let mut answers = whole();
    answers.truncate(15);
    answers.extend([none(), quota(5.0), none(), none()]);
    let found = found(answers, 5).await;
    let spot = says(&found, "quota, spot");
    assert_eq!(spot, Ok("standard: 0 of 5 vCPUs used (L-34B43A08)".to_owned()));
    let on_demand = says(&found, "quota, on-demand").expect("an unknown value is not a fault");
    assert!(
        on_demand.starts_with("standard: not told (L-1216C47A"),
        "{on_demand}"
    );
}

#[tokio::test]
async fn p5_has_a_spot_quota_of_its_own_and_shares_that_on_demand() {
    let mut answers = whole();
    answers[8] = types("p5.48xlarge");
    answers[14] = running("p5.48xlarge", 2);
    answers.truncate(15);
    // The vCPU quotas for P5 instances and for standard instances: first both spot quotas, then both on-demand quotas.
    answers.extend([quota(0.0), quota(5.0), quota(192.0), quota(5.0)]);
    let found = found(answers, 5).await;
    let spot = says(&found, "quota, spot");
    let both = "P5: 0 of 0 vCPUs used (L-C4BD4855); standard: 0 of 5 vCPUs used (L-34B43A08)";
    assert_eq!(spot, Ok(both.to_owned()));
    let on_demand = says(&found, "quota, on-demand").expect("enough");
    assert!(
        on_demand.starts_with("P: 4 of 192 vCPUs used (L-417A185B)"),
        "{on_demand}"
    );
}

#[tokio::test]
async fn burstable_types_need_an_account_that_starts_them_in_standard_mode() {
    let credits = |mode: &str| {
        let own = format!("<instanceFamily>t3</instanceFamily><cpuCredits>{mode}</cpuCredits>");
        said(
            "GetDefaultCreditSpecification",
            &format!("<instanceFamilyCreditSpecification>{own}</instanceFamilyCreditSpecification>"),
        )
    };
    for (mode, good) in [("standard", true), ("unlimited", false)] {
        let mut answers = whole();
        answers[8] = types("t3.large");
        answers.insert(14, credits(mode));
        let wire = Wire::start(answers).await;
        let needs = Needs {
            burstable: true,
            ..Needs::default()
        };
        let found = ec2(&wire).await.check(None, &needs).await;
        let says = says(&found, "CPU credits of t3");
        assert_eq!(says.is_ok(), good, "{says:?}");
        let fix = "--instance-family t3 --cpu-credits standard";
        assert!(good || says.is_err_and(|why| why.contains(fix)), "{mode}");
    }
}

#[tokio::test]
async fn one_machine_is_asked_for_as_the_fleet_would() {
    let wire = Wire::start(whole()).await;
    ec2(&wire).await.check(None, &Needs::default()).await;
    let asked = wire.asked();
    let runs: Vec<&Fields> = asked
        .iter()
        .filter(|one| one.get("Action").is_some_and(|action| action == "RunInstances"))
        .collect();
    assert_eq!(runs.len(), 2);
    for (field, value) in [
        ("LaunchTemplate.LaunchTemplateId", "lt-0a"),
        ("LaunchTemplate.Version", "3"),
        ("ImageId", "ami-0a"),
        ("SubnetId", "subnet-0a"),
        ("InstanceType", "c5.large"),
        ("TagSpecification.1.ResourceType", "instance"),
        ("TagSpecification.1.Tag.1.Key", "rebound-cluster"),
        ("TagSpecification.1.Tag.1.Value", "shelf"),
    ] {
        assert!(
            runs.iter()
                .all(|run| run.get(field).is_some_and(|is| is == value)),
            "{field}: {runs:?}"
        );
    }
    let market = |run: &&Fields| run.get("InstanceMarketOptions.MarketType").cloned();
    let markets: Vec<Option<String>> = runs.iter().map(market).collect();
    assert_eq!(markets, [Some("spot".to_owned()), None]);
}
