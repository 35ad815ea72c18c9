"""Corrections of moto, where it differs from AWS in a way that matters here. Each says what AWS does."""

import base64
import copy
import datetime
import functools
import json
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import catalogue
from moto.autoscaling.models import AutoScalingBackend
from moto.autoscaling.responses import AutoScalingResponse
from moto.budgets.models import budgets_backends
from moto.budgets.responses import BudgetsResponse
from moto.core.responses import ActionResult
from moto.core.types import Base64EncodedString
from moto.ec2.exceptions import EC2ClientError
from moto.ec2.models import ec2_backends
from moto.ec2.models.amis import AmiBackend
from moto.ec2.models.elastic_block_store import EBSBackend
from moto.ec2.models.fleets import Fleet
from moto.ec2.models.instances import Instance, InstanceBackend
from moto.ec2.models.launch_templates import LaunchTemplate, LaunchTemplateBackend
from moto.ec2.models.security_groups import SecurityGroupRule
from moto.ec2.responses.fleets import Fleets
from moto.ec2.responses.general import General
from moto.ec2.responses.instances import InstanceResponse
from moto.ec2.responses.settings import Settings
from moto.ec2.responses.spot_instances import SpotInstances
from moto.iam.access_control import PermissionResult
from moto.s3 import notifications
from moto.s3.models import FakeBucket
from moto.s3.responses import S3Response
from moto.sqs.models import Queue
from moto.ssm.models import SimpleSystemManagerBackend

Json = dict[str, Any]
MENDS: list[tuple[object, str, Callable[..., Any]]] = []


def mend(owner: object, name: str) -> Callable[[Callable[..., Any]], None]:
    """Puts a function in place of moto's method. It gets that method before its arguments."""
    return lambda function: MENDS.append((owner, name, function))


def apply() -> None:
    # A rule that names another group has a description too.
    SecurityGroupRule.description = property(lambda rule: (rule.ip_range or rule.source_group).get("Description"))
    # A machine's description has its vCPUs.
    Instance.cpu_options = property(lambda one: {"CoreCount": vcpus(one.instance_type), "ThreadsPerCore": 1})

    def wrapped(function: Callable[..., Any], original: object) -> Callable[..., Any]:
        return lambda *arguments, **named: function(original, *arguments, **named)

    for owner, name, function in MENDS:
        setattr(owner, name, wrapped(function, getattr(owner, name, None)))


@mend(LaunchTemplateBackend, "create_launch_template")
def _(original: Any, backend: Any, name: str, description: str, data: Json, tags: Json) -> Any:
    """A template's own tags are not among those for its machines."""
    kept = [one for one in data.get("TagSpecifications", []) if one["ResourceType"] != "launch-template"]
    return original(backend, name, description, data | {"TagSpecifications": kept}, tags)


@mend(LaunchTemplate, "create_version")
def _(original: Any, template: Any, data: Json, description: str) -> Any:
    """The user data of a later version can start a machine too."""
    if isinstance(data.get("UserData"), str):
        data["UserData"] = Base64EncodedString(data["UserData"])
    return original(template, data, description)


@mend(InstanceBackend, "run_instances")
def _(original: Any, backend: Any, *arguments: Any, **named: Any) -> Any:
    """A machine gets the network interface and the credit mode that its template names."""
    template = backend._get_template_from_args(named["launch_template"]).data if named.get("launch_template") else {}
    if template and not named.get("nics"):
        named["nics"] = template.get("NetworkInterfaces", [])
    reservation = original(backend, *arguments, **named)
    for machine in reservation.instances:
        machine._subnet_id = machine.nics[0].subnet.id
        machine.credits = template.get("CreditSpecification", {}).get("CpuCredits")
    return reservation


@mend(InstanceResponse, "describe_instance_credit_specifications")
def _(_original: Any, call: Any) -> ActionResult:
    """A machine whose template names no credit mode has that of its family."""
    machines = map(call.ec2_backend.get_instance, call._get_param("InstanceIds", []))
    modes = {one.id: one.credits or catalogue.credit_mode(one.instance_type) or "standard" for one in machines}
    rows = [{"InstanceId": machine, "CpuCredits": mode} for machine, mode in modes.items()]
    return ActionResult({"InstanceCreditSpecifications": rows})


@mend(Instance, "terminate")
def _(original: Any, machine: Any) -> Any:
    """An interface that EC2 made for a machine ends with it. Any other is free again."""
    state = original(machine)
    for interface in machine.nics.values():
        if interface.instance is machine:
            interface.instance = interface.attachment_id = None
            interface.status = "available"
            if interface.description == "Primary network interface":
                machine.ec2_backend.enis.pop(interface.id, None)
    return state


@mend(AmiBackend, "register_image")
def _(original: Any, backend: Any, name: str, description: str) -> Any:
    """Amazon publishes new stock images. Here that is one with the description `Amazon`."""
    image = original(backend, name, description)
    if description == "Amazon":
        image.owner_id, image.owner_alias = "137112412989", "amazon"
    return image


@mend(SimpleSystemManagerBackend, "get_parameter")
def _(original: Any, backend: Any, name: str) -> Any:
    """Amazon publishes an image with NVIDIA's driver. Machines of it get the stand-in of guest.py."""
    if not name.startswith("/aws/service/deeplearning/"):
        return original(backend, name)
    found = copy.copy(original(backend, "/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-default-x86_64"))
    ec2 = ec2_backends[backend.account_id][backend.region_name]
    image = copy.copy(ec2.amis[found.value])
    image.id, image.name = catalogue.GPU_IMAGE, "Deep Learning Base OSS Nvidia Driver GPU AMI (Amazon Linux 2023)"
    ec2.amis[image.id] = image
    found.name, found.value = name, image.id
    return found


@mend(EBSBackend, "attach_volume")
def _(original: Any, backend: Any, volume_id: str, instance_id: str, *arguments: Any, **named: Any) -> Any:
    """A volume has one machine at a time, in its own zone."""
    volume = backend.get_volume(volume_id)
    if volume.attachment:
        raise EC2ClientError("VolumeInUse", f"{volume_id} is already attached to an instance")
    if volume.zone.name != backend.get_instance(instance_id).availability_zone:
        raise EC2ClientError("InvalidVolume.ZoneMismatch", f"{volume_id} is not in the zone of {instance_id}")
    return original(backend, volume_id, instance_id, *arguments, **named)


@mend(Settings, "get_ebs_default_kms_key_id")
def _(_original: Any, _call: Any) -> ActionResult:
    """A new account encrypts volumes with Amazon's key."""
    return ActionResult({"KmsKeyId": "alias/aws/ebs"})


@mend(General, "get_console_output")
def _(_original: Any, call: Any) -> ActionResult:
    """A console has what its machine wrote. The first argument of amazon.py is the world's folder."""
    machine = call._get_param("InstanceId")
    log = Path(sys.argv[1], "machines", machine, "console.log")
    output = log.read_bytes()[-64_000:] if log.exists() else b""
    return ActionResult({"InstanceId": machine, "Output": base64.b64encode(output).decode()})


@mend(SpotInstances, "describe_spot_price_history")
def _(_original: Any, call: Any) -> ActionResult:
    """Spot costs a plausible share of on demand."""
    since = datetime.datetime.now(datetime.UTC).replace(minute=0, second=0, microsecond=0)
    rows = [
        {"InstanceType": kind, "SpotPrice": f"{price:.4f}", "AvailabilityZone": zone.name}
        | {"ProductDescription": "Linux/UNIX", "Timestamp": since}
        for kind, price in catalogue.spot(call.region).items()
        for zone in call.ec2_backend.describe_availability_zones()
    ]
    return ActionResult({"SpotPriceHistory": rows})


@mend(FakeBucket, "get_permission")
def _(*_arguments: Any) -> Any:
    """A statement of a bucket's policy applies only if its condition holds. Here, none applies."""
    return PermissionResult.NEUTRAL


@mend(S3Response, "_bucket_response_put")
def _(original: Any, call: Any, *arguments: Any) -> Any:
    """A bucket keeps the tags that it was made with, and all fields of its lifecycle rules."""
    answer = original(call, *arguments)
    if "CreateBucketConfiguration" in str(call.body):
        tags = ElementTree.fromstring(call.body).findall(".//{*}Tag")
        named = {tag.findtext("{*}Key"): tag.findtext("{*}Value") for tag in tags}
        call.backend.put_bucket_tagging(call.bucket_name, named)
    if "lifecycle" in call.querystring:
        call.backend.get_bucket(call.bucket_name).lifecycle = call.body
    return answer


@mend(S3Response, "get_bucket_lifecycle")
def _(original: Any, call: Any) -> Any:
    status, headers, _ = original(call)
    return status, headers, call.backend.get_bucket(call.bucket_name).lifecycle


@mend(Queue, "url")
def _(_original: Any, queue: Any, _request_url: Any) -> str:
    """A queue's URL names Amazon's host, whichever endpoint was asked."""
    return f"https://sqs.{queue.region}.amazonaws.com/{queue.account_id}/{queue.name}"


@mend(AutoScalingResponse, "create_auto_scaling_group")
def _(original: Any, call: Any) -> Any:
    """A group keeps its maintenance policy."""
    answer = original(call)
    group = call.autoscaling_backend.autoscaling_groups[call._get_param("AutoScalingGroupName")]
    group.instance_maintenance_policy = call._get_param("InstanceMaintenancePolicy")
    return answer


@mend(AutoScalingBackend, "put_scheduled_update_group_action")
def _(original: Any, backend: Any, *arguments: Any, **named: Any) -> Any:
    """A scheduled action's name is unique only within its group."""
    action = original(backend, *arguments, **named)
    name = action.scheduled_action_name
    backend.scheduled_actions[action.auto_scaling_group_name, name] = backend.scheduled_actions.pop(name)
    return action


@mend(AutoScalingBackend, "delete_scheduled_action")
def _(_original: Any, backend: Any, auto_scaling_group_name: str, scheduled_action_name: str) -> None:
    backend.scheduled_actions.pop((auto_scaling_group_name, scheduled_action_name), None)


def price_list(request: Json) -> Json:
    def product(kind: str, price: float) -> str:
        term = {"priceDimensions": {"A.B.C": {"unit": "Hrs", "pricePerUnit": {"USD": str(price)}}}}
        return json.dumps({"product": {"attributes": {"instanceType": kind}}, "terms": {"OnDemand": {"A.B": term}}})

    region = next(one["Value"] for one in request["Filters"] if one["Field"] == "regionCode")
    return {"FormatVersion": "aws_v1", "PriceList": [product(*row) for row in catalogue.on_demand(region).items()]}


def setting(name: str, default: Any) -> Any:
    """What a test has set through its `Account`."""
    file = Path(sys.argv[1], f"{name}.json")
    return json.loads(file.read_text()) if file.exists() else default


@mend(notifications, "_send_sqs_message")
def _(original: Any, *arguments: Any) -> None:
    """A notice of S3 may come late."""
    if seconds := setting("notice-delay", 0):
        threading.Timer(seconds, original, arguments).start()
    else:
        original(*arguments)


def vcpus(kind: str) -> int:
    return catalogue.size(kind)[0]


def vcpus_allowed(code: str) -> float:
    standard = {one: market for market, one in catalogue.CLASSES["standard"][1].items()}
    return float(setting("quotas", {}).get(standard.get(code, "others"), 2048))


def quota(request: Json) -> Json:
    return {"Quota": request | {"Value": vcpus_allowed(request["QuotaCode"])}}


def refusal(backend: Any, kind: str, market: str) -> tuple[str, str] | None:
    """The code and the message with which EC2 would refuse one more such machine."""
    if kind.startswith(catalogue.PARAVIRTUAL):
        return "InvalidParameterCombination", "The virtualization type 'hvm' is not supported for this instance type."
    code = catalogue.quota_code(kind, market)
    used = sum(
        vcpus(one.instance_type)
        for one in backend.all_instances()
        if one.state in ("pending", "running")
        and catalogue.quota_code(one.instance_type, one.lifecycle or "on-demand") == code
    )
    if used + vcpus(kind) <= vcpus_allowed(code):
        return None
    if market == "spot":
        return "MaxSpotInstanceCountExceeded", "Max spot instance count exceeded"
    return "VcpuLimitExceeded", "You have requested more vCPU capacity than your current vCPU limit allows."


def fill(market: str, original: Any, fleet: Any, count: float) -> None:
    """A fleet takes from each of its pools in turn, until it is full or the pool is refused."""
    pools, wanted, fleet.errors = fleet.launch_specs, fleet.fulfilled_capacity + count, []
    for pool in pools:
        fleet.launch_specs = [pool]
        while fleet.fulfilled_capacity < wanted:
            if refused := refusal(fleet.ec2_backend, pool.instance_type, market):
                where = {"LaunchTemplateSpecification": pool.launch_template_spec, "Overrides": pool.overrides}
                error = {"ErrorCode": refused[0], "ErrorMessage": refused[1], "Lifecycle": market}
                fleet.errors.append({"LaunchTemplateAndOverrides": where, **error})
                with Path(sys.argv[1], "refusals.txt").open("a") as file:
                    print(pool.instance_type, refused[0], file=file)
                break
            original(fleet, pool.weighted_capacity)
    fleet.launch_specs = pools


mend(Fleet, "create_spot_requests")(functools.partial(fill, "spot"))
mend(Fleet, "create_on_demand_requests")(functools.partial(fill, "on-demand"))


@mend(Fleets, "create_fleet")
def _(original: Any, call: Any) -> ActionResult:
    """The call succeeds, and lists the pools that were refused."""
    made = original(call).result
    return ActionResult(made | {"Errors": getattr(call.ec2_backend.get_fleet(made["FleetId"]), "errors", [])})


@mend(Instance, "start")
def _(original: Any, machine: Any) -> Any:
    """A stopped machine starts only within its quota."""
    market = machine.lifecycle or "on-demand"
    if machine.state == "stopped" and (refused := refusal(machine.ec2_backend, machine.instance_type, market)):
        raise EC2ClientError(*refused)
    return original(machine)


# The request that made each budget, by its name.
BUDGETS: dict[str, Json] = {}


@mend(BudgetsResponse, "create_budget")
def _(original: Any, call: Any) -> Any:
    """A budget keeps its tags."""
    BUDGETS[call._get_param("Budget")["BudgetName"]] = json.loads(call.body)
    return original(call)


def budget_tags(request: Json) -> Json:
    return {"ResourceTags": BUDGETS[request["ResourceARN"].rpartition("/")[2]]["ResourceTags"]}


def budget_subscribers(request: Json) -> Json:
    budget = budgets_backends[request["AccountId"]]["aws"].budgets[request["AccountId"]][request["BudgetName"]]
    return {"Subscribers": budget.notifications[0].subscribers}


# Answers to calls that moto lacks, by service and action. These services speak JSON.
ANSWERS: dict[tuple[str, str], Callable[[Json], Json]] = {
    ("budgets", "DescribeSubscribersForNotification"): budget_subscribers,
    ("budgets", "ListTagsForResource"): budget_tags,
    ("freetier", "GetAccountPlanState"): lambda _: {"accountPlanType": setting("plan", "PAID")},
    ("pricing", "GetProducts"): price_list,
    ("servicequotas", "GetAWSDefaultServiceQuota"): quota,
    ("servicequotas", "GetServiceQuota"): quota,
}
