"""The worker on the server's machine, in a cluster that buys nothing. boot_in_qemu.py tests its sandbox."""

from datetime import UTC, datetime, timedelta

import audit
import pytest
from faked import faked
from test_sleep import PHOTO, WEEKEND, run_scheduled, upload_visit, wait_for_photos
from world import World


def it_reads_with_the_keys_of_a_worker(world: World) -> None:
    upload_visit(world, "first")
    wait_for_photos(world, 2)
    assert "server-1" in world.rebound("worker", "list")
    (key,) = {one["key"] for one in world.calls() if one["action"] == "GET" and one["path"].endswith(".jpg")}
    assert key != world.servers()[0].id
    assert world.client("s3").list_objects_v2(Bucket="shelf-results")["KeyCount"] == 2
    assert audit.calls_of_machines(world)["controller", "sts:AssumeRole", ""]
    assert world.servers()[0].shell("curl -so /dev/null -w %{http_code} http://127.0.0.1:7431/") == "403"

    role = world.client("iam").get_role(RoleName=f"rebound-{world.module.outputs()['cluster']}-worker")["Role"]
    (trust,) = [one for one in role["AssumeRolePolicyDocument"]["Statement"] if "AWS" in one["Principal"]]
    assert trust["Condition"] == {"ArnEquals": {"aws:PrincipalArn": role["Arn"].replace("-worker", "-controller")}}


def it_reads_an_upload(world: World) -> None:
    token = world.json("user", "add", "app", "--role", "submitter", "--token")["secret"]
    (server,) = world.servers()
    server.path("/tmp/photo").write_bytes(PHOTO.read_bytes())
    put = f"curl -sS --fail-with-body -X PUT -H 'Authorization: Bearer {token}' http://127.0.0.1:7480/v1/visits/sent"
    server.shell(put + """ --json '{"store": "S1"}'""")
    server.shell(f"{put}/photos/1 -H 'Content-Type: image/jpeg' --data-binary @/tmp/photo")
    wait_for_photos(world, 3)


@pytest.mark.world
def test_it_works_and_comes_back_after_a_crash_and_a_sleep(world: World) -> None:
    evening = datetime.now(UTC).replace(second=0, microsecond=0) + timedelta(hours=2)
    hours = {"sleep": f"{evening:%-M %-H} * * *", "wake": f"{evening + WEEKEND:%-M %-H * * %w}", "time_zone": "UTC"}
    world.client("s3", "us-east-1").create_bucket(Bucket="shelf-results")
    world.deploy(server_slots=1, server_type="t3a.medium", sleep=hours, results="shelf-results/")
    it_reads_with_the_keys_of_a_worker(world)
    it_reads_an_upload(world)

    world.servers()[0].crash()
    upload_visit(world, "after-a-crash")
    world.wait_for_servers()
    wait_for_photos(world, 5)

    run_scheduled(world, "sleep")
    world.until("nothing runs", lambda: not world.machines())
    upload_visit(world, "at-night")
    world.set_environment(**faked(evening + WEEKEND))
    run_scheduled(world, "wake")
    world.wait_for_servers()
    wait_for_photos(world, 7)
    assert not world.workers()
