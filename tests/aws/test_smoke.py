"""deploy/aws/smoke.sh on a new account: all of EC2's types, quotas of 5 vCPUs, and late notices."""

import contextlib
import json
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections import Counter
from pathlib import Path

import audit
import catalogue
import pytest
from account import HERE, HOME
from harness import ROOT, need
from module import PROGRAM, tool
from world import World

pytestmark = pytest.mark.world
SCRIPT = ROOT / "deploy/aws/smoke.sh"
QUOTA = 5


@pytest.fixture
def world(tmp_path, monkeypatch):
    prices = Path(os.environ.get("REBOUND_EC2_PRICES") or ROOT / "scenarios/prices")
    need("models", (ROOT / "agent/recognisers/shelf/det.onnx").exists(), "run `make models`")
    monkeypatch.setenv("REBOUND_EC2_PRICES", str(prices))
    with World.enter(tmp_path) as entered:
        entered.set_quotas(spot=QUOTA, on_demand=QUOTA)
        entered.delay_notices(30)
        install_tools(entered)
        yield entered


def install_tools(world):
    environ = world.module.environ | {"TF_VAR_settings": json.dumps(world.module.variables()["settings"])}
    tofu = shlex.join(["env", *map("=".join, environ.items()), tool(PROGRAM)])
    tools = {
        "aws": f'exec {sys.executable} {HERE}/laptop.py "$@"',
        "session-manager-plugin": "exit 1",
        # The provider is installed already, and no registry can be reached.
        "tofu": f'case $1 in init) set get ;; apply|destroy) set -- "$@" -parallelism=30 ;; esac\nexec {tofu} "$@"',
    }
    (world.folder / "bin").mkdir()
    for name, lines in tools.items():
        (world.folder / "bin" / name).write_text(f"#!/bin/sh\n{lines}\n")
        (world.folder / "bin" / name).chmod(0o755)
    world.environ |= {"PATH": f"{world.folder}/bin:{world.environ['PATH']}", "TMPDIR": str(world.folder)}


class Smoke(subprocess.Popen[str]):
    """A run of the script, in a process group as a terminal gives it."""

    def __init__(self, world, region=HOME, script=SCRIPT, options=()):
        self.world, self.said = world, ""
        command = ["env", "--default-signal", script, *options, region, world.module.variables()["release"]]
        # The caller's own settings must have no effect.
        environ = world.environ | {"REBOUND_CREDENTIALS": "/nowhere", "TF_VAR_server_count": "3"}
        super().__init__(
            command, env=environ, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, process_group=0
        )

    def __exit__(self, *_):
        self.terminate()
        self.end()

    def lines(self):
        for line in self.stdout or ():
            print(line, end="", flush=True)
            self.said += line
            yield line

    def reach(self, step):
        assert any(line.startswith("== ") and step in line for line in self.lines()), self.said

    def end(self):
        list(self.lines())
        return self.wait()

    def unproved(self):
        return self.said.partition("Not proved:")[2]

    @contextlib.contextmanager
    def held_after_the_manual(self):
        """Holds the script, and lends its cluster to the world."""
        self.reach("the report has")
        self.send_signal(signal.SIGSTOP)
        try:
            (folder,) = self.world.folder.glob("rebound-smoke-*/module")
            shutil.copy(folder / "terraform.tfstate", self.world.module.folder)
            shutil.copytree(folder / "rebound", self.world.folder / ".config/rebound")
            yield
        finally:
            self.send_signal(signal.SIGCONT)


@contextlib.contextmanager
def leaving_nothing(world, region=HOME):
    before = audit.contents(world, region)
    yield
    assert not world.machines(region) and audit.contents(world, region) == before
    # The tunnel is closed.
    socket.create_server(("127.0.0.1", 7401)).close()


def end_workers(world, region):
    world.rebound("scale", "set", "--instances", 0)
    world.until("no worker is left", lambda: not world.workers(region) and not world.json("scale", "status")["vcpus"])


def burst(world, region):
    """3 000 photos that are due soon fill both quotas before a machine has booted. Returns the job."""
    status = world.json("scale", "status")
    assert (status["instances_max"], status["day_usd_max"]) == (2, 1)
    end_workers(world, region)
    world.rebound("scale", "set", "--instances", 1000, "--hour-usd", 20, "--day-usd", 100)

    photos = [world.module.outputs()["photos"] + "S0001/monday/visit-0001-01.jpg"] * 3000
    began = time.monotonic()
    # On a fast host, the quotas are enough for the default deadline. For this one they never are.
    done = world.call("submit", *photos, "--recogniser", "shelf", "--deadline", "3m", "-o", "json")
    assert done.returncode in (0, 3), done.stderr

    def is_full():
        used: Counter[str] = Counter()
        for one in world.machines(region):
            used[one.record.get("InstanceLifecycle", "on-demand")] += one.record["CpuOptions"]["CoreCount"]
        # Few families have a size with one vCPU.
        return min(used["spot"], used["on-demand"]) >= QUOTA - 1 and used

    def serving():
        return [one["state"] == "serving" for one in world.json("scale", "status")["machines"]]

    try:
        used = world.until("the quotas are used", is_full, 90)
        print(f"{region}: {dict(used)} vCPUs after {time.monotonic() - began:.1f} s")
        assert not any(serving())
        world.until("all machines serve", lambda: all(serving()))
        print(f"all serve after {time.monotonic() - began:.1f} s")
    finally:
        print(text := world.rebound("scale", "status"), world.rebound("scale", "explain"), flush=True)
    assert f"request-service-quota-increase --region {region}" in text
    return json.loads(done.stdout)[0]["job"]


def check_roles(world, region):
    calls = audit.calls_of_machines(world, region)
    assert ("controller", "servicequotas:GetServiceQuota", "") in calls
    assert [call for call, is_allowed in calls.items() if not is_allowed] == []


def check_launches(world, region):
    """None was refused. Only servers live on processor credits, and they are never slowed down."""
    assert world.refusals() == []
    ec2 = world.client("ec2", region)
    for machine in (one for group in ec2.describe_instances()["Reservations"] for one in group["Instances"]):
        if any(tag["Key"] == "rebound-launch" for tag in machine["Tags"]):
            assert not catalogue.credit_mode(machine["InstanceType"])
        else:
            told = ec2.describe_instance_credit_specifications(InstanceIds=[machine["InstanceId"]])
            assert told["InstanceCreditSpecifications"][0]["CpuCredits"] == "unlimited"


def test_a_whole_run_with_a_burst(world):
    with leaving_nothing(world), Smoke(world) as smoke:
        with smoke.held_after_the_manual():
            world.rebound("job", "cancel", burst(world, HOME))
            end_workers(world, HOME)
            world.rebound("scale", "set", "--instances", 2, "--hour-usd", 1, "--day-usd", 1)
            check_roles(world, HOME)
        assert smoke.end() == 0
    check_launches(world, HOME)
    assert "Refused launches:\n  none" in smoke.said
    assert re.search(r"starts took:\n  \S+: boot [\d.]+ s, install .* result [\d.]+ s", smoke.said)
    upload = 'aws s3 cp --recursive visits/visit-0001 "$(tofu output -raw photos)S0001/monday/"'
    assert f" s  {upload} && rebound report monday --watch\n" in smoke.said
    assert smoke.unproved().startswith("\n  a domain")
    consoles = [one.read_text() for one in world.folder.glob("rebound-smoke-*/console-*.log")]
    assert sum("the server is started" in one for one in consoles) == 2


def test_a_run_with_a_gpu(world):
    with Smoke(world, options=["--gpu"]) as smoke:
        assert smoke.end() == 1 and "L-DB2E81BA --desired-value" in smoke.said
    world.set_quotas(spot=QUOTA, on_demand=QUOTA, others=QUOTA)
    with leaving_nothing(world), Smoke(world, options=["--gpu"]) as smoke:
        assert smoke.end() == 0
    assert "a pushed program opens a GPU" in smoke.said and "GPU" not in smoke.unproved()
    machines = [one for group in world.client("ec2").describe_instances()["Reservations"] for one in group["Instances"]]
    kinds = {(one["InstanceType"].startswith("g"), one["ImageId"] == catalogue.GPU_IMAGE) for one in machines}
    assert kinds == {(True, True), (False, False)}


def test_a_server_that_fails_in_a_burst(world):
    region = "eu-north-1"
    with leaving_nothing(world, region), Smoke(world, region) as smoke:
        with smoke.held_after_the_manual():
            burst(world, region)
            check_roles(world, region)
            (server,) = (one for one in world.machines(region) if "rebound-server" in one.tags)
            server.shell("systemctl stop rebound-server")
            assert world.workers(region)
        assert smoke.end() == 1
    check_launches(world, region)
    assert "FAILED" in smoke.said and "cloud check" in smoke.unproved() and "--watch" not in smoke.unproved()


def test_ctrl_c_in_the_apply_and_in_a_destroy_that_leaves_something(world):
    ec2 = world.client("ec2")
    with leaving_nothing(world), Smoke(world) as smoke:
        smoke.reach("tofu apply")
        world.until("the apply makes something", lambda: "CreateVpc" in [one["action"] for one in world.calls()])
        os.killpg(smoke.pid, signal.SIGINT)
        smoke.reach("destroying")
        tags = [{"Key": "rebound-cluster", "Value": world.servers()[0].tags["rebound-servers-of"]}]
        tagged = [{"ResourceType": "volume", "Tags": tags}]
        volume = ec2.create_volume(AvailabilityZone=f"{HOME}a", Size=1, TagSpecifications=tagged)["VolumeId"]
        world.until("the server has ended", lambda: not world.servers())
        os.killpg(smoke.pid, signal.SIGINT)
        assert smoke.end() == 3 and f"\n{volume}\nThese remain" in smoke.said and "tofu apply" in smoke.unproved()
        ec2.delete_volume(VolumeId=volume)
        subprocess.run(smoke.said.rpartition("Run: ")[2].split(), env=world.environ, check=True)


def test_a_run_that_cannot_work_makes_nothing(world):
    def refusal(script=SCRIPT):
        with Smoke(world, script=script) as smoke:
            assert smoke.end() == 1 and "Nothing was made" in smoke.said
        return smoke.said

    assert "belongs to a cluster" in refusal(world.module.folder / "smoke.sh")
    with socket.create_server(("127.0.0.1", 7401)):
        assert "Port 7401 is in use" in refusal()
    world.set_quotas(spot=0, on_demand=QUOTA)
    assert "request-service-quota-increase" in refusal()
    world.set_plan("FREE")
    assert "Free plan" in refusal()
    with Smoke(world) as smoke:
        smoke.reach("the account")
        os.killpg(smoke.pid, signal.SIGINT)
        assert smoke.end() == 130
    assert all(one["action"].startswith("Get") for one in world.calls())
