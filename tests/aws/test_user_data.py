"""What the user data does when something is wrong or unusual. The archive here has stand-ins for the programs."""

import hashlib
import io
import tarfile
import tomllib

import pytest
from account import HOME
from harness import ROOT
from user_data import rendered

pytestmark = pytest.mark.world

PROGRAM = b'#!/bin/sh\n[ "$1" = config ] || { echo "started with $*"; exec sleep infinity; }\n'
OLD_CURL = """#!/bin/bash
curl() { case "$*" in *aws-sigv4*) return 2 ;; esac; command curl "$@"; }
"""
WORKER = {"servers": '["10.0.0.5:7401"]', "photos": '["s3://photos/"]', "results": "", "invitation": ""}
WORKER |= {"give_up_minutes": "30"}


@pytest.fixture(scope="module")
def release(world):
    files = {f"opt/rebound/{name}": PROGRAM for name in ("rebound", "rebound-agent", "libonnxruntime.so")}
    files |= {f"opt/rebound/{name}/none": b"" for name in ("recognisers", "licenses")}
    files |= {f"usr/lib/systemd/system/{unit.name}": unit.read_bytes() for unit in (ROOT / "deploy/systemd").iterdir()}
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o755
            archive.addfile(entry, io.BytesIO(content))
    s3 = world.client("s3")
    s3.create_bucket(Bucket="home", CreateBucketConfiguration={"LocationConstraint": HOME})
    s3.put_bucket_versioning(Bucket="home", VersioningConfiguration={"Status": "Enabled"})
    version = s3.put_object(Bucket="home", Key="release", Body=packed.getvalue())["VersionId"]
    s3.put_object(Bucket="home", Key="release", Body=b"a later release")
    sha256 = hashlib.sha256(packed.getvalue()).hexdigest()
    return {"region": HOME, "bucket": "home", "key": "release", "version": version, "sha256": sha256}


def boot(world, script, words):
    """Starts a machine, and waits until its console has these words."""
    made = world.client("ec2").run_instances(
        ImageId="ami-12c6146b", MinCount=1, MaxCount=1, Placement={"AvailabilityZone": f"{HOME}a"}, UserData=script
    )
    (machine,) = [one for one in world.machines() if one.id == made["Instances"][0]["InstanceId"]]
    world.until(f"the console says {words!r}", lambda: words in machine.log(), 120)
    return machine


def test_an_archive_with_another_checksum_is_not_installed(world, release):
    script = rendered("worker.sh", **release | {"sha256": "0" * 64}, **WORKER)
    machine = boot(world, script, "rebound: the boot has failed")
    assert "did NOT match" in machine.log() and not machine.path("/opt/rebound/rebound-agent").exists()


def test_the_aws_cli_fetches_what_curl_cannot(world, release):
    world.client("s3").put_object(Bucket="home", Key="boot/invitation", Body=b"come in")
    script = rendered("worker.sh", **release, **WORKER | {"invitation": "s3://home/boot/invitation"})
    for before in ["", OLD_CURL]:
        machine = boot(world, before + script, "started with")
        assert machine.path("/etc/rebound/invitation").read_text() == "come in"
        assert machine.log().count("the AWS CLI fetches") == (2 if before else 0)


@pytest.mark.parametrize("role", ["server", "worker"])
def test_a_machine_boots_although_its_metadata_is_slow(world, release, role, request):
    volume = world.client("ec2").create_volume(AvailabilityZone=f"{HOME}a", Size=1)["VolumeId"]
    script = rendered(f"{role}.sh", **release, **WORKER, volume=volume, config="", log_group="", cluster="")
    request.addfinalizer(lambda: world.delay_metadata(0))
    world.delay_metadata(1.5)
    assert "user data ended with 0" in boot(world, OLD_CURL + script, "user data ended with").log()


def test_an_image_with_the_archive_installs_nothing(world, release):
    script = rendered("worker.sh", **release, **WORKER)
    twice = f"#!/bin/bash\n(\n{script}\n) && (\n{script}\n) && echo both have ended"
    assert boot(world, twice, "both have ended").log().count("rebound: installing") == 1


def test_a_worker_takes_only_the_archive_of_its_architecture(world, release):
    graviton = "#!/bin/bash\nuname() { echo aarch64; }\n"
    other, own = "x86_64 missing 1 0", "aarch64 {key} {version} {sha256}".format(**release)
    boot(world, graviton + rendered("worker.sh", **release, **WORKER, archives=f"{other}\n{own}"), "started with")
    machine = boot(world, graviton + rendered("worker.sh", **release, **WORKER, archives=other), "boot has failed")
    assert "there is no archive for aarch64" in machine.log()


def test_a_worker_offers_its_gpus_and_opens_their_devices(world, release):
    driver = """#!/bin/bash
printf '#!/bin/sh\\necho GPU 0: L4; echo GPU 1: L4' >/run/world/bin/nvidia-smi
printf '#!/bin/sh\\nmknod /dev/nvidia-uvm c 1 3' >/run/world/bin/nvidia-modprobe
chmod +x /run/world/bin/nvidia-*; mknod /dev/nvidia0 c 1 3
"""
    machine = boot(world, driver + rendered("worker.sh", **release, **WORKER), "started with --config")
    assert tomllib.loads(machine.path("/etc/rebound/agent.toml").read_text())["gpus"] == 2
    opened = set(machine.shell("cat /etc/systemd/system/rebound-agent.service.d/*").splitlines())
    assert {"PrivateDevices=no", "DeviceAllow=/dev/nvidia0 rw", "DeviceAllow=/dev/nvidia-uvm rw"} <= opened


def test_a_volume_is_formatted_only_while_it_is_blank(world, release):
    volume = world.client("ec2").create_volume(AvailabilityZone=f"{HOME}a", Size=1)["VolumeId"]
    script = rendered("server.sh", **release, volume=volume, config="", log_group="", cluster="")
    first = boot(world, script, "--boot")
    first.shell("echo kept >/var/lib/rebound/note")
    second = boot(world, script, "VolumeInUse")
    first.terminate()
    world.until("the second machine's server starts", lambda: "--boot" in second.log())
    assert second.shell("cat /var/lib/rebound/note") == "kept\n"

    second.shell("umount /var/lib/rebound && dd if=/dev/zero of=/dev/sdf bs=4k count=1 conv=fsync")
    second.terminate()
    third = boot(world, script, "rebound: the boot has failed")
    assert f"the file system on {volume} is damaged" in third.log()
    world.until("the machine plans its end", lambda: "shutdown -h +10" in third.log())
