"""Rolls of three servers, their sizes, and generations of workers. The tests are one story, in this order."""

import base64
import gzip
import hashlib
import io
import re
import tarfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from world import BOOT_S, Machine, World

pytestmark = pytest.mark.world

ROLL = {"steady": "3s", "timeout": f"{BOOT_S // 2}s", "images_every": "5s"}
LARGE = "m6a.large"
# One worker is always there. `join_within` follows.
POLICY = """
mode = "act"
[caps]
instances = 3
[[schedule]]
name = "always"
cron = "* * * * *"
time_zone = "UTC"
lasts = "1h"
recogniser = "noop"
at_least = 1
[brakes]
"""


class Load:
    """Submits one job after the other, as an admin with the default time limit."""

    def __init__(self, world: World) -> None:
        self.world, self.is_over = world, threading.Event()
        self.accepted, self.slowest = 0, 0.0
        self.refused: list[str] = []
        # `noop` does not read it.
        self.photo = f"{world.module.outputs()['photos']}load.jpg"
        self.jobs_before = len(self.jobs())
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def jobs(self) -> list[dict[str, Any]]:
        return list(self.world.json("job", "list", "--limit", 10_000))

    def run(self) -> None:
        while not self.is_over.wait(1):
            began = time.monotonic()
            done = self.world.call("submit", self.photo, "--recogniser", "noop")
            self.slowest = max(self.slowest, time.monotonic() - began)
            # With 3, the job is accepted and waits for a worker.
            if done.returncode in (0, 3):
                self.accepted += 1
            else:
                self.refused.append(done.stderr)

    def stop(self) -> None:
        self.is_over.set()
        self.thread.join()

    def check(self) -> None:
        """No call was refused, and each job is there once and gets done."""
        self.stop()
        print(f"{self.accepted} calls accepted, {len(self.refused)} refused; the slowest took {self.slowest:.1f} s")
        assert self.accepted > 0 and self.refused == []
        assert len(self.jobs()) - self.jobs_before == self.accepted
        self.world.until("all jobs are done", lambda: all(one["succeeded"] == 1 for one in self.jobs()))


@pytest.fixture(scope="module")
def cluster(world: World) -> World:
    if not (world.folder / "policy.toml").exists():
        world.deploy(server_count=3, settings={"roll": ROLL})
        apply_policy(world, f"{BOOT_S}s")
    world.until("a worker joins", lambda: world.json("worker", "list"))
    return world


@pytest.fixture
def load(cluster: World) -> Iterator[Load]:
    started = Load(cluster)
    yield started
    started.stop()


def apply_policy(world: World, join_within: str) -> None:
    (world.folder / "policy.toml").write_text(f'{POLICY}join_within = "{join_within}"\n')
    world.rebound("policy", "apply", world.folder / "policy.toml")


def status(world: World) -> Any:
    return world.json("operator", "roll", "--status")


def steps(roll: dict[str, Any]) -> list[str]:
    return [one["step"] for one in roll["steps"]]


def ended_by(world: World) -> dict[str, str]:
    """For each machine that a roll ended, the machine of the leader that logged this step."""
    return {
        ended: log.parent.name
        for log in world.folder.glob("machines/*/console.log")
        for ended in re.findall(r"(i-\w+) of server \d+ at \S+ ends;", log.read_text(errors="replace"))
    }


def wait_for_roll(world: World, goal: str) -> Any:
    """The last roll, once it has this goal and has ended."""

    def ended() -> Any:
        rolls = status(world)["rolls"]
        return rolls and rolls[-1]["goal"] == goal and steps(rolls[-1])[-1] == "end" and rolls[-1]

    return world.until(f"a roll for the {goal} ends", ended, 4 * BOOT_S)


def has_release(machine: Machine, archive: Path) -> bool:
    ec2 = machine.world.client("ec2")
    script = base64.b64decode(
        ec2.describe_instance_attribute(InstanceId=machine.id, Attribute="userData")["UserData"]["Value"]
    )
    script = gzip.decompress(script) if script.startswith(b"\x1f\x8b") else script
    return hashlib.sha256(archive.read_bytes()).hexdigest().encode() in script


def publish(world: World, owner: str) -> str:
    """A new image with the name of a stock image. mends.py gives it its owner."""
    ec2 = world.client("ec2")
    [present] = ec2.describe_images(ImageIds=[world.servers()[0].record["ImageId"]])["Images"]
    name = f"al2023-ami-2023.99.{time.time_ns()}.0-kernel-{present['Name'].partition('-kernel-')[2]}"
    return str(ec2.register_image(Name=name, Description=owner)["ImageId"])


def generation_of(world: World, image: str, state: str) -> Any:
    """Waits until the generation of this image has this state."""

    def found() -> Any:
        own = [one for one in status(world)["generations"] if one["sources"][0]["images"] == [image]]
        return own and own[-1]["state"] == state and own[-1]

    return world.until(f"{image} is {state}", found)


def test_without_an_apply_there_is_nothing_to_do(cluster: World) -> None:
    assert "Nothing to do" in cluster.rebound("operator", "roll")
    refused = cluster.call("operator", "roll", "--back")
    assert refused.returncode == 2 and "none of the rolls on record" in refused.stderr


def test_a_release_and_then_a_scheduled_size_arrive_with_no_call_refused(cluster: World, load: Load) -> None:
    release = cluster.folder / "next.tar.gz"
    release.write_bytes(Path(cluster.module.variables()["release"]).read_bytes() + gzip.compress(b""))
    schedule = {"cron": "* * * * *", "time_zone": "Europe/Berlin", "lasts": "1h", "type": LARGE}
    before = [one.id for one in cluster.servers()]
    cluster.module.apply(release=str(release), server_schedule=[schedule])
    assert [one.id for one in cluster.servers()] == before

    print(cluster.rebound("operator", "roll"))
    wait_for_roll(cluster, "size")

    done = status(cluster)
    assert [(one["goal"], one["state"]) for one in done["rolls"]] == [("release", "done"), ("size", "done")]
    for roll in done["rolls"]:
        each_server = ["select", "replace", "caught_up"]
        assert [one for one in steps(roll) if one != "hand_over"] == ["begin", *each_server * 3, "end"]
        assert all(one["why"] for one in roll["steps"])
    # No leader ends its own machine. It hands over first, unless a stalled disk has caused an election by then.
    leaders = ended_by(cluster)
    assert leaders and all(ended != leader for ended, leader in leaders.items()), leaders
    assert [(has_release(one, release), one.record["InstanceType"]) for one in cluster.servers()] == [(True, LARGE)] * 3
    generations = [(one["kind"], one["state"]) for one in done["generations"]]
    assert generations == [("configuration", "good"), ("release", "good")]
    cluster.until(
        "only new workers are left", lambda: {has_release(one, release) for one in cluster.workers()} == {True}
    )
    load.check()
    assert "Nothing to do" in cluster.rebound("operator", "roll")


def test_a_new_stock_image_becomes_a_generation(cluster: World) -> None:
    image, lookalike = publish(cluster, "Amazon"), publish(cluster, "a stranger")
    generation = generation_of(cluster, image, "good")
    assert generation["in_force"] and generation["kind"] == "image"
    cluster.until("all workers have it", lambda: {one.record["ImageId"] for one in cluster.workers()} == {image})
    assert lookalike not in str(status(cluster))
    assert f"image {image}" in cluster.servers()[0].shell("rebound-admin cloud check /etc/rebound/server.toml || true")


def test_an_image_that_does_not_join_is_given_up(cluster: World) -> None:
    cluster.until("the worker has joined", lambda: cluster.json("worker", "list"))
    good = next(one for one in status(cluster)["generations"] if one["in_force"])
    # A freeze holds the canary up until the image is broken.
    cluster.rebound("scale", "freeze", "--why", "a test")
    image = publish(cluster, "Amazon")
    cluster.break_image(image)
    apply_policy(cluster, "20s")
    cluster.rebound("scale", "thaw")

    assert "did not join" in generation_of(cluster, image, "given_up")["verdict"]

    apply_policy(cluster, f"{BOOT_S}s")
    assert [one for one in status(cluster)["generations"] if one["in_force"]] == [good]
    cluster.until("the canary ends", lambda: image not in {one.record["ImageId"] for one in cluster.workers()})
    assert cluster.json("scale", "status")["brake"] is None and cluster.json("worker", "list")


def test_a_bad_release_is_rolled_back_also_if_the_leader_is_lost(cluster: World) -> None:
    good, bad = Path(cluster.module.variables()["release"]), cluster.folder / "bad.tar.gz"
    with tarfile.open(good, "r|gz") as source, tarfile.open(bad, "w:gz") as target:
        for member in source:
            content = source.extractfile(member) if member.isfile() else None
            if member.size > 1 << 20:
                script = b"#!/bin/sh\n[ $1 = config ] && exit\necho 'this release does not start'\nexit 2\n"
                member.size, content = len(script), io.BytesIO(script)
            target.addfile(member, content)
    before, generations = {one.id for one in cluster.servers()}, status(cluster)["generations"]
    cluster.module.apply(release=str(bad))
    cluster.rebound("operator", "roll", "--no-wait")
    cluster.until("the bad release runs", lambda: any("does not start" in one.log() for one in cluster.servers()))
    leader = next(one for one in cluster.json("operator", "members") if one["leader"])
    machine = next(one for one in cluster.servers() if leader["peer_address"].startswith(f"{one.address}:"))
    machine.shell("kill -9 $(pidof rebound)")
    cluster.until("a leader is back", lambda: cluster.call("operator", "ping").returncode == 0)

    done = cluster.call("operator", "roll")

    assert done.returncode == 1 and "rolled back" in done.stdout and "has not caught up" in done.stdout
    one_server = ["select", "replace"]
    assert steps(status(cluster)["rolls"][-1]) == ["begin", *one_server, "go_back", *one_server, "caught_up", "end"]
    assert len(before & {one.id for one in cluster.servers()}) == 2
    assert [has_release(one, good) for one in cluster.servers()] == [True] * 3
    assert status(cluster)["generations"] == generations


def test_the_status_advises_a_size_from_the_measured_load(cluster: World) -> None:
    present = cluster.servers()[0].record["InstanceType"]

    def advice() -> Any:
        size = cluster.json("scale", "status")["server_size"]
        return size and size["present"] == present and size

    size = cluster.until("the leader has measured a minute", advice)
    assert size["peak_cpus"] > 0 and size["memory_mib"] > 0
    assert size["advised"] in cluster.rebound("scale", "status")


def test_a_plan_after_these_rolls_is_empty(cluster: World) -> None:
    assert cluster.module.plan() == {}
    assert "CreateLaunchTemplateVersion" not in {one["action"] for one in cluster.calls() if one["key"] != "test"}
