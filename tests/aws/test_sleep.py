"""A cluster that Terraform has made goes to sleep, and wakes after a long weekend.

moto keeps scheduled actions but runs none, so the test does what they say. Machines boot with a false clock.
"""

import re
from datetime import UTC, datetime, timedelta

import pytest
from faked import faked
from harness import ROOT
from inbox import Inbox
from world import World

PHOTO = ROOT / "agent/assets/shelves/shelf-0001.jpg"
WEEKEND = timedelta(hours=86)
POLICY = """
mode = "act"
caps = { instances = 1 }

[[schedule]]
name = "always one"
cron = "0 * * * *"
time_zone = "UTC"
lasts = "1h"
recogniser = "grocery81"
at_least = 1
"""


def run_scheduled(world: World, name: str) -> None:
    scaling = world.client("autoscaling")
    actions = scaling.describe_scheduled_actions()["ScheduledUpdateGroupActions"]
    for action in (one for one in actions if one["ScheduledActionName"].startswith(name)):
        assert action["Recurrence"] == world.module.variables()["sleep"][name]
        sizes = {key: action[key] for key in ("AutoScalingGroupName", "MinSize", "MaxSize", "DesiredCapacity")}
        scaling.update_auto_scaling_group(**sizes)


def upload_visit(world: World, visit: str) -> None:
    bucket, prefix = world.module.outputs()["photos"].removeprefix("s3://").split("/", 1)
    for name in ("1.jpg", "2.jpg", "complete.2"):
        world.client("s3").put_object(Bucket=bucket, Key=f"{prefix}S1/{visit}/{name}", Body=PHOTO.read_bytes())


def wait_for_photos(world: World, count: int) -> None:
    world.until(f"{count} results", lambda: sum(job["succeeded"] for job in world.json("job", "list")) == count)


def a_day_of_work(world: World, evening: datetime) -> None:
    hours = {"sleep": f"{evening:%-M %-H} * * *", "wake": f"{evening + WEEKEND:%-M %-H * * %w}", "time_zone": "UTC"}
    intake = {"recogniser": "grocery81", "deadline_s": 1800}
    # It is noon in this zone, so no day ends before the sleep.
    settings = {"daily": {"time_zone": f"Etc/GMT{evening.hour - 12:+d}"}}
    world.deploy(sleep=hours, intake=intake, settings=settings, daily_mail=["admin@example.com"])
    (world.folder / "policy.toml").write_text(POLICY)
    world.rebound("policy", "apply", world.folder / "policy.toml")
    upload_visit(world, "by-day")
    wait_for_photos(world, 2)
    assert world.workers()


def workers_end_before_the_servers(world: World, evening: datetime) -> None:
    # In a freeze no machine is ended for being idle.
    world.rebound("scale", "freeze", "--why", "only sleep may end it")
    world.set_environment(**faked(evening - timedelta(minutes=6)))
    world.servers()[0].terminate()
    world.wait_for_servers()
    world.until("it closes", lambda: "the cluster will soon sleep" in world.servers()[0].log())
    bucket = world.module.outputs()["photos"]
    told = world.call("submit", f"{bucket}S1/by-day/1.jpg", "--recogniser", "grocery81", "--deadline", "30m")
    assert "sleeps until" in told.stderr
    world.until("the workers end", lambda: not world.workers())
    world.until("their cost is final", lambda: not world.json("scale", "status")["instances"])
    assert re.search("so all (workers drain|machines end)", world.servers()[0].log())
    world.rebound("scale", "thaw")


def it_wakes_with_no_command(world: World, evening: datetime) -> None:
    costs = world.json("cost", "report")
    (topic,) = (one for one in world.client("sns").list_topics()["Topics"] if one["TopicArn"].endswith("-daily"))
    inbox = Inbox(world, topic["TopicArn"])
    run_scheduled(world, "sleep")
    world.until("nothing runs", lambda: not world.machines())
    upload_visit(world, "at-night")

    world.set_environment(**faked(evening + WEEKEND))
    run_scheduled(world, "wake")
    world.wait_for_servers()
    wait_for_photos(world, 5)
    assert not any(job["late"] for job in world.json("job", "list"))
    print(world.rebound("check", "--warning", "backup=off,disk=off,memory=off"))

    mail = world.until("the daily report", inbox.mails)[0]["Message"]
    print(mail)
    assert mail == world.rebound("daily", "--all-environments").strip()
    report = world.json("daily", "--all-environments")
    assert (report["photos"], report["usd"]) == (costs["photos"], costs["ever_usd"])
    assert report["asleep_s"] > WEEKEND.total_seconds()
    assert 0 < report["spot_saved_usd"] == pytest.approx(costs["on_demand_usd"] - costs["usd"])
    own = next(one["usd"] for one in costs["environments"] if one["environment"] == "default")
    assert world.json("daily")["usd"] == report["environments"]["default"]["usd"] == own


@pytest.mark.world
def test_a_cluster_sleeps_and_wakes(world: World) -> None:
    # A worker's certificate lasts an hour, so the clock must leap by less while it runs.
    evening = datetime.now(UTC).replace(second=0, microsecond=0) + timedelta(minutes=50)
    a_day_of_work(world, evening)
    workers_end_before_the_servers(world, evening)
    it_wakes_with_no_command(world, evening)
