"""The harness itself: if these fail, other tests' machines are not what they seem."""

import catalogue
import pytest

SCRIPT = """#!/bin/sh
set -eu
token=$(curl -sSf -X PUT http://169.254.169.254/latest/api/token)
id=$(curl -sSf -H "X-aws-ec2-metadata-token: $token" http://169.254.169.254/latest/meta-data/instance-id)
aws ec2 attach-volume --region eu-west-1 --volume-id VOLUME --instance-id $id --device /dev/sdf
until test -b /dev/sdf; do sleep 0.1; done
blkid /dev/sdf || mkfs.ext4 -q /dev/sdf
mkdir /var/lib/notes && mount /dev/sdf /var/lib/notes
cat >/etc/systemd/system/notes.service <<END
[Service]
ExecStart=/bin/sh -c 'trap "echo $id stopped >>/var/lib/notes/all; exit" TERM; echo serving; sleep infinity & wait'
END
systemctl enable --now notes
"""


def test_an_account_records_its_calls(account):
    account.client("sqs", "us-east-1").list_queues()
    assert [(one["region"], one["action"]) for one in account.calls()] == [("us-east-1", "ListQueues")]


def test_an_account_records_credit_modes_and_refusals(account):
    ec2 = account.client("ec2")
    for name, more in {"unlimited": {}, "standard": {"CreditSpecification": {"CpuCredits": "standard"}}}.items():
        template = {"LaunchTemplateName": name, "Version": "1"}
        ec2.create_launch_template(LaunchTemplateName=name, LaunchTemplateData={"ImageId": "ami-12c6146b"} | more)
        made = ec2.run_instances(LaunchTemplate=template, InstanceType="t3.small", MinCount=1, MaxCount=1)
        told = ec2.describe_instance_credit_specifications(InstanceIds=[made["Instances"][0]["InstanceId"]])
        assert told["InstanceCreditSpecifications"][0]["CpuCredits"] == name
    ec2.create_fleet(
        Type="instant",
        LaunchTemplateConfigs=[{"LaunchTemplateSpecification": template, "Overrides": [{"InstanceType": "m1.small"}]}],
        TargetCapacitySpecification={"TotalTargetCapacity": 1, "DefaultTargetCapacityType": "spot"},
    )
    assert account.refusals() == ["m1.small InvalidParameterCombination"]


@pytest.mark.world
def test_a_volume_and_an_address_outlive_their_machine(world):
    ec2 = world.client("ec2")
    subnet = ec2.describe_subnets()["Subnets"][0]
    interface = ec2.create_network_interface(SubnetId=subnet["SubnetId"])["NetworkInterface"]
    volume = ec2.create_volume(AvailabilityZone=subnet["AvailabilityZone"], Size=1)["VolumeId"]

    def boot():
        ec2.run_instances(
            ImageId="ami-12c6146b",
            MinCount=1,
            MaxCount=1,
            Placement={"AvailabilityZone": subnet["AvailabilityZone"]},
            NetworkInterfaces=[{"DeviceIndex": 0, "NetworkInterfaceId": interface["NetworkInterfaceId"]}],
            UserData=SCRIPT.replace("VOLUME", volume),
        )
        (machine,) = world.machines()
        world.until("its service runs", lambda: "serving" in machine.log(), 90)
        return machine

    first = boot()
    first.terminate()
    second = boot()
    assert second.address == first.address == interface["PrivateIpAddress"]
    assert second.shell("cat /var/lib/notes/all") == f"{first.id} stopped\n"
    assert {one["key"] for one in world.calls() if one["action"] == "AttachVolume"} == {first.id, second.id}
    assert second.shell("cat /proc/meminfo") == catalogue.meminfo(second.record["InstanceType"])
    second.crash()
    world.until("its end", lambda: not second.is_up())
    assert "shutting down" not in second.log()
