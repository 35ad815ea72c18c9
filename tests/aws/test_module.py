"""deploy/aws by itself: its form, its messages, its options, and the upgrade from its earlier files."""

import base64
import hashlib
import json
import re
import subprocess
import sys
import time
import tomllib

import audit
import pytest
from account import HOME
from harness import ENVIRON, PROGRAMS, ROOT, need, until
from iam import decide
from module import PROGRAM, Module, tool

AWAY = "us-east-1"
FILES = ROOT / "deploy/aws"
OFFLINE = ENVIRON | {"CHECKPOINT_DISABLE": "1", "AWS_EC2_METADATA_DISABLED": "true"}
SERVERS = ["10.0.1.10:7401", "[fd00::10]:7401", "server-3.example.com:7402"]
PEERS = ["10.0.1.10:7411", "10.0.2.10:7411", "10.0.3.10:7411"]
AWKWARD = 'https://hooks.example.com/a":b$c/'
EVERY_OPTION = {
    "alarm_mail": ["ops@example.com"],
    "aws_backup_days": 35,
    "daily_mail": ["ops@example.com"],
    "daily_mail_environments": {"north": ["lead@example.com"]},
    "destroy_data": True,
    "domain": {"name": "shelves.example.com", "zone": "example.com"},
    "first_admins": ["arn:aws:iam::123456789012:role/ops"],
    "intake": {"deadline_s": 60},
    "metrics": True,
    "monitoring_networks": ["10.124.200.0/24"],
    "photo_days": 90,
    "read_from": ["data/2026/"],
    "regions": {AWAY: {}},
    "report_copies": "shelf-results/reports/",
    "restore": {"name": "may-14", "from": "s3://old-backups/", "region": AWAY, "at": "2026-05-14T09:00:00Z"},
    "results": "shelf-results/",
    "server_count": 3,
    "server_schedule": [{"cron": "0 6 * * 1", "time_zone": "Europe/Berlin", "lasts": "4d 14h", "type": "m5.large"}],
    "settings": {"reports": {"webhooks": [AWKWARD]}, "logging": {"json": True}},
    "sleep": {"wake": "0 7 * * 1-5", "sleep": "0 20 * * 1-5", "time_zone": "Europe/Berlin"},
    "write_to": ["data/results/"],
}


@pytest.fixture
def module(account, tmp_path):
    """No machine boots in this account, so any file will do for a release."""
    (tmp_path / "rebound.tar.gz").write_text("a release")
    made = Module(tmp_path / "module", account.environ)
    made.set(cluster="shelves", home=HOME, release=str(tmp_path / "rebound.tar.gz"))
    return made


def passes(*command):
    done = subprocess.run(command, cwd=FILES, env=OFFLINE, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def assert_told(told, *messages):
    assert [message for message in messages if not any(message in one for one in told)] == [], told


@pytest.mark.extra
def test_the_files_are_formatted_and_pass_tflint():
    passes(tool(PROGRAM), "fmt", "-check", "-recursive", "-diff")
    passes(tool("tflint"), "--recursive", "--call-module-type=none")


@pytest.mark.extra
def test_checkov_passes_and_each_exception_has_its_reason():
    flags = ["--directory=.", "--framework=terraform", "--skip-download", "--output=json"]
    report = json.loads(subprocess.run([tool("checkov"), *flags], cwd=FILES, env=OFFLINE, capture_output=True).stdout)
    assert {
        (one["check_id"], one["resource"], one["check_name"]) for one in report["results"]["failed_checks"]
    } == set()
    assert report["summary"]["passed"] > 100 and report["summary"]["parsing_errors"] == 0
    skips = [line for file in FILES.rglob("*.tf") for line in file.read_text().splitlines() if "checkov:skip" in line]
    assert [line for line in skips if not re.search(r"skip=\w+:\S+ .+\.$", line)] == []


def test_every_option_can_be_planned(account, module):
    account.client("route53").create_hosted_zone(Name="example.com", CallerReference="1")
    plan = module.plan(**EVERY_OPTION)
    assert {
        'aws_autoscaling_schedule.server["3 wake"]',
        'aws_backup_selection.own["us-east-1"]',
        'aws_cloudwatch_metric_alarm.own["disk-short"]',
        'aws_cloudwatch_metric_alarm.own["limit-reached"]',
        'aws_cloudwatch_metric_alarm.own["memory-short"]',
        'aws_cloudwatch_metric_alarm.own["needs-attention"]',
        'aws_iam_role_policy.own["controller no-commitments"]',
        'aws_iam_role_policy.own["worker no-commitments"]',
        'aws_launch_template.server["3 m5.large"]',
        'aws_lb_target_group_attachment.web["3"]',
    } <= set(plan)
    assert not [name for name in plan if "nat_gateway" in name]


@pytest.mark.extra
@pytest.mark.parametrize(("home", "days", "kind"), [(HOME, None, "t3a.small"), ("eu-north-1", 90, "t3.small")])
def test_the_server_fits_its_region_and_photos_expire_only_if_asked(module, home, days, kind):
    lifecycle = "module.photos_bucket[0].aws_s3_bucket_lifecycle_configuration.own"
    planned = module.planned("aws_launch_template.server", lifecycle, home=home, photo_days=days)
    assert planned['aws_launch_template.server["1 usual"]']["instance_type"] == kind
    rules = planned[lifecycle]["rule"]
    expiry = {
        rule["filter"][0]["prefix"]: one["days"] for rule in rules for one in rule["expiration"] if one.get("days")
    }
    assert expiry == ({"visits/": days} if days else {})


@pytest.mark.extra
def test_only_architectures_with_an_archive_get_an_image(account, module, tmp_path):
    def images():
        planned = json.loads(module.run("show", "-json", "plan"))["prior_state"]["values"]["root_module"]
        read = [one for child in planned["child_modules"] for one in child["resources"] if one["type"] == "aws_ami"]
        return {one["values"]["architecture"] for one in read}

    template, arm = f'module.region["{HOME}"].aws_launch_template.worker', tmp_path / "worker-arm64.tar.gz"
    arm.write_text("for arm64")
    module.planned(template)
    assert images() == {"x86_64"}
    assert_told(module.refusals(regions={HOME: {"images": {"arm64": "ami-0a"}}}), "has no archive")
    assert_told(module.refusals(worker_releases={"x86_64": str(arm)}), "for the other architecture")
    module.planned(template, worker_releases={"arm64": str(arm)})
    assert images() == {"x86_64", "arm64"}

    module.run("apply", "plan")
    ec2, s3 = account.client("ec2"), account.client("s3")
    (made,) = ec2.describe_launch_templates()["LaunchTemplates"]
    (version,) = ec2.describe_launch_template_versions(LaunchTemplateId=made["LaunchTemplateId"])[
        "LaunchTemplateVersions"
    ]
    script = base64.b64decode(version["LaunchTemplateData"]["UserData"]).decode()
    bucket, fetched = re.search("bucket='(.*?)'", script)[1], {}
    for machine, key, version, sha256 in map(str.split, re.search("archives='([^']*)'", script)[1].splitlines()):
        fetched[machine] = s3.get_object(Bucket=bucket, Key=key, VersionId=version)["Body"].read()
        assert hashlib.sha256(fetched[machine]).hexdigest() == sha256
    assert fetched == {"aarch64": b"for arm64", "x86_64": b"a release"}


@pytest.mark.extra
def test_visits_a_day_choose_the_servers_size(module):
    def size(**variables):
        planned = module.planned("aws_launch_template.server", **variables)
        kind = planned['aws_launch_template.server["1 usual"]']["instance_type"]
        return kind, planned['aws_ebs_volume.server["1"]']["size"]

    assert size() == ("t3a.small", 20)
    assert size(visits_a_day=30_000) == ("t3a.medium", 190)
    assert size(server_type="m5.large", server_disk_gib=50) == ("m5.large", 50)


@pytest.mark.extra
def test_each_size_of_the_servers_must_hold_their_slots(module):
    assert_told(module.refusals(server_slots=1), "2 vCPUs and 4 GiB, but t3a.small has 2 and 2 GiB")
    (told,) = module.refusals(server_slots=2, server_type="m5.xlarge", server_schedule=EVERY_OPTION["server_schedule"])
    assert "3 vCPUs and 6 GiB, but m5.large has 2 and 8 GiB" in told


@pytest.mark.extra
def test_a_role_that_may_read_everything_reads_no_secret(account, module):
    iam, s3 = account.client("iam"), account.client("s3")
    ops = iam.create_role(RoleName="ops", Path="/sso/", AssumeRolePolicyDocument="{}")["Role"]["Arn"]
    keys = account.client("sts").assume_role(RoleArn=ops, RoleSessionName="ada")["Credentials"]
    module.environ["AWS_ACCESS_KEY_ID"] = keys["AccessKeyId"]
    module.run("apply", "-auto-approve", "-target=module.home_bucket[0].aws_s3_bucket_policy.own")
    (bucket,) = [one["Name"] for one in s3.list_buckets()["Buckets"]]
    (server,) = [one["Arn"] for one in iam.list_roles()["Roles"] if one["RoleName"].endswith("-controller")]
    policy = json.loads(s3.get_bucket_policy(Bucket=bucket)["Policy"])
    assert {one.pop("Principal") for one in policy["Statement"]} == {"*"}
    policy["Statement"].append({"Effect": "Allow", "Action": "s3:Get*", "Resource": "*"})
    roles = {server, ops, "arn:aws:iam::123456789012:role/auditor"}
    for key, readers in {
        "cluster.json": {server},
        "admin-invitation": {server, ops},
        "worker-invitation": roles,
    }.items():
        for action in ("s3:GetObject", "s3:GetObjectVersion"):
            asked = ([policy], action, f"arn:aws:s3:::{bucket}/boot/{key}")
            assert {role for role in roles if decide(*asked, {"aws:PrincipalArn": role}) == "allowed"} == readers, key


def test_a_server_sends_the_figures_that_the_alarms_watch(account, tmp_path):
    (tmp_path / "journalctl").symlink_to("/bin/true")
    environ = account.environ | {"AWS_DEFAULT_REGION": HOME, "CLUSTER": "shelves", "STATE_DIRECTORY": str(tmp_path)}
    environ["PATH"] = f"{tmp_path}:{environ['PATH']}"
    cloudwatch = account.client("cloudwatch")
    with subprocess.Popen([sys.executable, FILES / "ship_logs.py"], env=environ) as shipper:
        try:
            until("figures come", lambda: cloudwatch.list_metrics(Namespace="Rebound")["Metrics"], 120, pause=0.5)
        finally:
            shipper.terminate()
    assert shipper.returncode == 0
    memory, disk = re.findall(r'name = "(Server\w+)"', (FILES / "alarms.tf").read_text())
    asked = {"Namespace": "Rebound", "Dimensions": [{"Name": "Cluster", "Value": "shelves"}], "Statistics": ["Maximum"]}
    asked |= {"StartTime": time.time() - 600, "EndTime": time.time() + 600, "Period": 1200}
    for name in (memory, disk):
        (point,) = cloudwatch.get_metric_statistics(MetricName=name, **asked)["Datapoints"]
        assert 0 < point["Maximum"] <= 100


@pytest.mark.world
def test_mistakes_get_their_messages(module):
    wrong = {
        "alarm_mail": ["ops"],
        "budget_usd": 0,
        "cluster": "Shelves",
        "domain": {"name": "https://shelves.example.com", "zone": "example.com"},
        "queue": {"name": "photos", "region": HOME},
        "read_from": ["s3://data/"],
        "release": "nowhere.tar.gz",
        "report_copies": "s3://shelf-results",
        "restore": {"name": "a", "from": "old-backups", "region": AWAY},
        "server_count": 2,
        "settings": {"members": []},
        "sleep": {"wake": "7:00", "sleep": "20:00", "time_zone": "UTC"},
    }
    assert_told(
        module.refusals(**wrong),
        *["Write mail addresses", "above 0", "1 to 20 of", "without https://", "queue's bucket in `photos`"],
        *["`make package`", "without s3://", "with s3://"],
        *["1 or 3", "are the module's", "five fields"],
    )
    # OpenTofu shows one message for each variable.
    for entry, message in [
        ({"subnets": ["subnet-1"]}, "name none"),
        ({"network": "10.1.0.0/24"}, "with 16 bits"),
        ({"public_addresses": False}, "need public addresses"),
    ]:
        assert_told(module.refusals(regions={AWAY: entry}), message)
    assert_told(module.refusals(restore=EVERY_OPTION["restore"] | {"at": "yesterday"}), "Write `at` as")
    assert_told(module.refusals(monitoring_networks=["0.0.0.0/0"]), "Write private networks")
    assert_told(
        module.refusals(server_type="t4g.small", regions={AWAY: {"network": "10.124.0.0/16"}}),
        *["t4g.small is none", "that no other region has"],
    )


@pytest.mark.world
def test_every_option_is_applied_and_taken_down(account, module, tmp_path):
    account.client("route53").create_hosted_zone(Name="example.com", CallerReference="1")
    before = {region: audit.contents(account, region) for region in (HOME, AWAY)}
    # moto has no selections of AWS Backup.
    outputs = module.apply(**EVERY_OPTION | {"aws_backup_days": None})
    name = f"rebound-{outputs['cluster']}"

    ec2 = account.client("ec2")
    versions = ec2.describe_launch_template_versions(LaunchTemplateName=f"{name}-server-2-m5.large")
    data = versions["LaunchTemplateVersions"][0]["LaunchTemplateData"]
    text = re.search(r"<<'END_OF_SETTINGS'\n(.*)^END_OF", base64.b64decode(data["UserData"]).decode(), re.S | re.M)[1]
    (tmp_path / "server.toml").write_text(text)
    passes(PROGRAMS / "rebound", "config", "check", tmp_path / "server.toml")
    settings = tomllib.loads(text)
    assert (data["InstanceType"], settings["server"]) == ("m5.large", 2)
    assert settings["reports"] == {"webhooks": [AWKWARD], "copy_to": "s3://shelf-results/reports/"}
    assert settings["web"]["public_url"] == outputs["web"] == "https://shelves.example.com"
    assert [one["name"] for one in settings["cloud"]["region"]] == [HOME, AWAY]
    assert [one["public_addresses"] for one in settings["cloud"]["region"]] == [False, True]
    assert settings["queue"][0]["deadline_s"] == 60

    elb = account.client("elbv2")
    by_check = {group["HealthCheckPath"]: group for group in elb.describe_target_groups()["TargetGroups"]}
    assert set(by_check) == {"/healthz", "/healthz?leader=true"}
    for group in by_check.values():
        targets = elb.describe_target_health(TargetGroupArn=group["TargetGroupArn"])["TargetHealthDescriptions"]
        assert sorted(f"{one['Target']['Id']}:7401" for one in targets) == outputs["servers"]
        assert settings["listen"]["web"] == f"0.0.0.0:{group['Port']}"
    (balancer,) = elb.describe_load_balancers()["LoadBalancers"]
    listeners = elb.describe_listeners(LoadBalancerArn=balancer["LoadBalancerArn"])["Listeners"]
    rules = [
        rule for listener in listeners for rule in elb.describe_rules(ListenerArn=listener["ListenerArn"])["Rules"]
    ]
    (uploads,) = (rule for rule in rules if "/v1/uploads/*" in json.dumps(rule["Conditions"]))
    assert uploads["Actions"][0]["TargetGroupArn"] == by_check["/healthz?leader=true"]["TargetGroupArn"]

    groups = account.client("autoscaling")
    actions = groups.describe_scheduled_actions(AutoScalingGroupName=f"{name}-server-1")["ScheduledUpdateGroupActions"]
    sizes = {one["Recurrence"]: one["DesiredCapacity"] for one in actions}
    assert sizes == {settings["sleep"]["wake"]: 1, settings["sleep"]["sleep"]: 0}

    inline, _ = audit.policies(account, f"{name}-controller")
    assert sum(len(json.dumps(one, separators=(",", ":"))) for one in inline) <= 10_240, "AWS would not take them"

    # An apply at night wakes nothing, and leaves the leader's choice of a template alone.
    larger = {"LaunchTemplateName": f"{name}-server-1-m5.large", "Version": "$Default"}
    asleep = {"MinSize": 0, "DesiredCapacity": 0, "LaunchTemplate": larger}
    groups.update_auto_scaling_group(AutoScalingGroupName=f"{name}-server-1", **asleep)
    assert module.plan() == {}
    assert {action["MinSize"] for action in actions} == {0}
    # Without `sleep`, nothing else would wake it.
    awake = module.planned("aws_autoscaling_group.server", sleep=None)
    assert awake['aws_autoscaling_group.server["1"]']["min_size"] == 1

    module.destroy()
    assert {region: audit.contents(account, region) - had for region, had in before.items()} == {
        HOME: set(),
        AWAY: set(),
    }


def own_network(account, region):
    """The variables for a VPC with two subnets, and an image."""
    ec2 = account.client("ec2", region)
    vpc = ec2.create_vpc(CidrBlock="10.0.0.0/16")["Vpc"]["VpcId"]
    subnets = [
        ec2.create_subnet(VpcId=vpc, CidrBlock=f"10.0.{at}.0/24", AvailabilityZone=region + zone)["Subnet"]["SubnetId"]
        for at, zone in enumerate("ab")
    ]
    filters = [{"Name": "architecture", "Values": ["x86_64"]}, {"Name": "root-device-type", "Values": ["ebs"]}]
    return {"images": {"x86_64": ec2.describe_images(Filters=filters)["Images"][0]["ImageId"]}, "subnets": subnets}


@pytest.mark.world
def test_the_earlier_files_are_upgraded_without_a_loss(account, tmp_path):
    # The last commit with regions.sh.
    log = ["git", "log", "-1", "--diff-filter=D", "--format=%H", "--", "regions.sh"]
    commit = subprocess.run(log, cwd=FILES, capture_output=True, text=True).stdout.strip()
    need("git", commit, "run in a git clone with its history")
    passes("sh", "-c", f"git archive {commit}^ | tar -x --one-top-level={tmp_path}/old")
    passes(tmp_path / "old/regions.sh", HOME, AWAY)
    module = Module(tmp_path / "module", account.environ, tmp_path / "old")
    old = module.apply(
        cluster="shelves",
        invitation=f"{','.join(SERVERS)}/{'0a' * 32}/ec2",
        members=PEERS,
        photos={"bucket": "shelf-photos", "prefix": "visits/"},
        queue={"name": "shelf-photos", "region": HOME},
        regions={region: own_network(account, region) for region in (HOME, AWAY)},
        results="shelf-results/",
        server_networks=["10.0.3.0/24"],
        servers=SERVERS,
    )

    module.install(FILES)
    plan = module.plan()
    assert set(plan.values()) == {"create", "move", "update"}, plan
    assert all(name.startswith("aws_iam_role_policy.") for name, action in plan.items() if action == "create"), plan
    new = module.apply(file_store="shelf-files/rebound/", report_copies="shelf-results/reports/")
    for name in ("cluster", "profiles", "security_groups"):
        assert new[name] == old[name]
    expected = tomllib.loads(old["cloud"].replace("version  = 1", "version  = 2\ndisk_gib = 20"))["cloud"]
    assert tomllib.loads(new["cloud"])["cloud"] == expected | {"identity": "/opt/rebound/amazon-identity.pem"}
    for role in new["profiles"].values():
        names = account.client("iam").list_role_policies(RoleName=role)["PolicyNames"]
        assert sorted(names) == ["copies", "figures", "files", "inventory", "no-commitments", "prices", "queue"]

    # The id that servers with these peer addresses give their cluster.
    assert new["cluster"] == "shelves-460d9488"

    wrong = {
        "bucket_keys": ["alias/photos"],
        "disk_gib": 0.5,
        "invitation": f"{SERVERS[0]}/{'0a' * 32}/s3cret",
        "photos": {"bucket": "shelf-photos", "prefix": "visits"},
    }
    messages = ["by their ARNs", "whole number of GiB", "It ends with /ec2", "End the prefix with a /"]
    assert_told(module.refusals(**wrong), *messages)
    assert_told(module.refusals(server_networks=[]), "into `server_networks`")
    for server, message in [
        (SERVERS[0], "More than once"),
        ("127.0.0.1:7401", "not 127.0.0.1"),
        ("10.0.1.256:7401", "no valid IP address"),
        ("10.0.1.11:0", "no valid port"),
    ]:
        assert_told(module.refusals(servers=[*SERVERS, server]), message)
    assert_told(module.refusals(disk_gib=1), f"an image of {AWAY} has a disk of")


@pytest.mark.world
def test_an_earlier_cluster_keeps_its_load_balancer_until_its_owner_says_otherwise(account, tmp_path):
    need("git", subprocess.call(["git", "cat-file", "-e", "68e158a1"], cwd=FILES) == 0, "run in a clone with history")
    passes("sh", "-c", f"git archive 68e158a1 | tar -x --one-top-level={tmp_path}/old")
    (tmp_path / "rebound.tar.gz").write_text("a release")
    route53, domain = account.client("route53"), EVERY_OPTION["domain"]
    zone = route53.create_hosted_zone(Name="example.com", CallerReference="1")["HostedZone"]["Id"]
    module = Module(tmp_path / "module", account.environ, tmp_path / "old")
    module.apply(cluster="shelves", home=HOME, release=str(tmp_path / "rebound.tar.gz"), server_count=3, domain=domain)

    module.install(FILES)
    plan = module.plan()
    assert set(plan.values()) <= {"create", "update", "read"}, plan

    plan = module.plan(domain=domain | {"load_balancer": False})
    ended = {name for name, action in plan.items() if action not in ("create", "update", "read")}
    assert [name for name in ended if not re.search(r"\.(web|leader|uploads|proof|https)\[", name)] == []
    module.apply()
    assert account.client("elbv2").describe_load_balancers()["LoadBalancers"] == []
    records = route53.list_resource_record_sets(HostedZoneId=zone)["ResourceRecordSets"]
    named = {record["ResourceRecords"][0]["Value"] for record in records if record["Type"] == "A"}
    assert named == {address["PublicIp"] for address in account.client("ec2").describe_addresses()["Addresses"]}
