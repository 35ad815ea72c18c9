"""The rules of AWS that the imitation adds to moto."""

import gzip
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import catalogue
import pytest
from account import HOME, Account
from botocore.exceptions import ClientError
from front import STOCK, small_account

LISTS = {
    "on-demand": "instance_type,region,usd_per_hour\nc5.large,eu-north-1,0.2\nm1.small,eu-west-1,1\nm5d,eu-north-1,6\n",
    "spot-advisor": "instance_type,region,savings_pct,vcpu,ram_gb\nc5.large,eu-north-1,75,2,4.0\n",
}


@pytest.fixture(scope="module")
def aws(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Account]:
    folder: Path = tmp_path_factory.mktemp("aws")
    for name, text in LISTS.items():
        (folder / f"ec2-{name}-linux-2025-01.csv.gz").write_bytes(gzip.compress(text.encode()))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("REBOUND_EC2_PRICES", str(folder))
        with small_account(folder) as account:
            template = {"LaunchTemplateName": "worker", "LaunchTemplateData": {"ImageId": STOCK}}
            account.client("ec2").create_launch_template(**template)
            yield account


def launch(ec2: Any, market: str, count: int, *kinds: str) -> tuple[list[str], dict[str, str]]:
    """The ids of the new machines, and the error of each type that was refused."""
    template = {"LaunchTemplateName": "worker", "Version": "1"}
    overrides = [{"InstanceType": kind} for kind in kinds]
    made = ec2.create_fleet(
        Type="instant",
        LaunchTemplateConfigs=[{"LaunchTemplateSpecification": template, "Overrides": overrides}],
        TargetCapacitySpecification={"TotalTargetCapacity": count, "DefaultTargetCapacityType": market},
    )
    errors = {
        one["LaunchTemplateAndOverrides"]["Overrides"]["InstanceType"]: one["ErrorCode"] for one in made["Errors"]
    }
    return [name for one in made["Instances"] for name in one["InstanceIds"]], errors


def test_each_region_has_the_prices_of_the_lists(aws: Account) -> None:
    region = [{"Type": "TERM_MATCH", "Field": "regionCode", "Value": "eu-north-1"}]
    (product,) = aws.client("pricing").get_products(ServiceCode="AmazonEC2", Filters=region)["PriceList"]
    assert '"c5.large"' in product and '"USD": "0.2"' in product
    history = aws.client("ec2", "eu-north-1").describe_spot_price_history()["SpotPriceHistory"]
    assert {(one["InstanceType"], float(one["SpotPrice"])) for one in history} == {("c5.large", 0.05)}


@pytest.mark.parametrize(
    ("market", "code", "error"),
    [("spot", "L-34B43A08", "MaxSpotInstanceCountExceeded"), ("on-demand", "L-1216C47A", "VcpuLimitExceeded")],
)
def test_a_new_account_gets_only_what_boots_and_fits_its_quota(
    aws: Account, market: str, code: str, error: str
) -> None:
    ec2 = aws.client("ec2")
    aws.set_quotas(spot=5, on_demand=5)
    assert aws.client("service-quotas").get_service_quota(ServiceCode="ec2", QuotaCode=code)["Quota"]["Value"] == 5
    (first, _), errors = launch(ec2, market, 3, "m1.small", "g4dn.xlarge", "m5.2xlarge", "c5.large")
    assert errors.pop("m1.small") == "InvalidParameterCombination"
    assert errors == dict.fromkeys(("g4dn.xlarge", "m5.2xlarge", "c5.large"), error)
    cpu = ec2.describe_instances(InstanceIds=[first])["Reservations"][0]["Instances"][0]["CpuOptions"]
    assert cpu["CoreCount"] * cpu["ThreadsPerCore"] == 2
    assert launch(ec2, market, 1, "m5.large") == ([], {"m5.large": error})

    ec2.stop_instances(InstanceIds=[first])
    assert launch(ec2, market, 1, "m5.large")[0]
    with pytest.raises(ClientError, match=error):
        ec2.start_instances(InstanceIds=[first])
    aws.set_quotas(spot=6, on_demand=6)
    ec2.start_instances(InstanceIds=[first])


def test_a_guest_has_less_memory_than_is_sold() -> None:
    assert int(catalogue.meminfo("t3a.small").split()[1]) // 1024 == 1904


def test_a_late_notice_is_overtaken_and_requests_are_counted(aws: Account) -> None:
    s3, sqs = aws.client("s3"), aws.client("sqs")
    queue = sqs.create_queue(QueueName="photos")["QueueUrl"]
    s3.create_bucket(Bucket="photos", CreateBucketConfiguration={"LocationConstraint": HOME})
    told = {"QueueArn": f"arn:aws:sqs:{HOME}:123456789012:photos", "Events": ["s3:ObjectCreated:*"]}
    s3.put_bucket_notification_configuration(Bucket="photos", NotificationConfiguration={"QueueConfigurations": [told]})
    sqs.purge_queue(QueueUrl=queue)
    before = aws.billed()
    for key, seconds in {"late": 900, "soon": 1}.items():
        aws.delay_notices(seconds)
        s3.put_object(Bucket="photos", Key=key)
    (message,) = sqs.receive_message(QueueUrl=queue, MaxNumberOfMessages=10, WaitTimeSeconds=20)["Messages"]
    assert json.loads(message["Body"])["Records"][0]["s3"]["object"]["key"] == "soon"
    s3.list_objects_v2(Bucket="photos")
    s3.head_object(Bucket="photos", Key="late")
    s3.delete_object(Bucket="photos", Key="late")
    assert aws.billed() - before == {"s3 write": 2, "s3 list": 1, "s3 read": 1, "sqs": 1}
