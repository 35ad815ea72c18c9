"""An account whose machines run, each in namespaces of its own. README.md says what is real in it."""

import contextlib
import ctypes
import functools
import json
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from account import HOME, TIED, Account, start_amazon
from harness import PROGRAMS, ROOT, need, until
from module import Module

CLONE_NEWNET = 0x40000000
# How long to wait for what needs a machine to boot. Busy processors and unoptimised programs make that slow.
BOOT_S = 400
# The certificate by which servers believe the machines' identity documents, on each machine.
IDENTITY = "/run/world/identity.pem"


class Machine:
    """A machine as EC2 listed it. `record` is its part of DescribeInstances."""

    def __init__(self, world: "World", region: str, record: dict[str, Any]) -> None:
        self.world, self.region, self.record = world, region, record
        self.id: str = record["InstanceId"]
        self.address: str = record.get("PrivateIpAddress", "")
        self.tags: dict[str, str] = {tag["Key"]: tag["Value"] for tag in record.get("Tags", [])}
        self.folder = world.folder / "machines" / self.id

    def __repr__(self) -> str:
        return f"{self.id} at {self.address}"

    def pid(self) -> int:
        """Its first process. Waits until the machine boots."""
        file = self.folder / "pid"
        return int(until(f"{self} boots", lambda: file.exists() and file.read_text(), BOOT_S))

    def is_up(self) -> bool:
        return (self.folder / "pid").exists()

    def log(self) -> str:
        """Its console: all that its user data and its services wrote. It outlives the machine."""
        file = self.folder / "console.log"
        return file.read_text(errors="replace") if file.exists() else ""

    def path(self, path: str) -> Path:
        """Where the test finds a file of the machine."""
        return Path(f"/proc/{self.pid()}/root{path}")

    def shell(self, command: str, expected: int = 0) -> str:
        """Runs a command as root on the machine, as through Session Manager. Returns its stdout."""
        environ = self.path("/run/world/environment").read_text().splitlines()
        inside = ["nsenter", f"--target={self.pid()}", "--all", "--root", "--wd", "env", "-i", *environ]
        done = subprocess.run([*inside, "sh", "-c", command], capture_output=True, text=True, timeout=BOOT_S)
        assert done.returncode == expected, f"{command} on {self}: {done.returncode}\n{done.stdout}{done.stderr}"
        return done.stdout

    def tell(self, path: str, value: str) -> None:
        """Makes its metadata service give this value for a path such as `meta-data/spot/instance-action`."""
        file = self.folder / "metadata" / path
        file.parent.mkdir(parents=True, exist_ok=True)
        (self.folder / "told").write_text(value)
        (self.folder / "told").rename(file)

    def terminate(self) -> None:
        """Ends it through EC2. Its services get SIGTERM."""
        self.world.client("ec2", self.region).terminate_instances(InstanceIds=[self.id])

    def crash(self) -> None:
        """Ends it without warning. EC2 then notices."""
        os.kill(self.pid(), signal.SIGKILL)
        self.terminate()


class World(Account):
    """`module` is deploy/aws, with the variables of a small cluster, not applied yet."""

    @classmethod
    @contextlib.contextmanager
    def enter(cls, folder: Path, keep: bool = False) -> Iterator["World"]:
        """Moves this thread into the world's network, with the threads and processes that it starts from then on.

        With `keep`, the world goes on afterwards, and the next call with this folder finds it.
        """
        namespaces = ["unshare", "--net", "--mount"]
        may = os.geteuid() == 0 and shutil.which("ip") and subprocess.run([*namespaces, "true"]).returncode == 0
        need("namespaces", may, "run as root, with unshare and ip")
        with contextlib.ExitStack() as stack:
            if not (folder / "amazon.json").exists():
                process = start_amazon(folder, namespaces if keep else TIED + namespaces, "--machines")
                if not keep:
                    stack.callback(shutil.rmtree, folder / "release", ignore_errors=True)
                    stack.callback(process.wait)
                    stack.callback(process.kill)
            pid = json.loads((folder / "amazon.json").read_text())["pid"]
            command = Path(f"/proc/{pid}/cmdline")
            assert command.exists() and str(folder) in command.read_text(), f"this world has ended: delete {folder}"
            stack.callback(join, stack.enter_context(open("/proc/thread-self/ns/net")).fileno())
            join(stack.enter_context(open(f"/proc/{pid}/ns/net")).fileno())
            yield cls(folder)

    @functools.cached_property
    def module(self) -> Module:
        module = Module(self.folder / "module", self.environ)
        if not module.variables():
            settings = {"cloud": {"identity": IDENTITY}}
            module.set(cluster="shelves", home=HOME, release=str(self.release()), settings=settings)
        return module

    def release(self, programs: Path = PROGRAMS) -> Path:
        """Packs the programs as they are now. Returns the archive."""
        command: list[str | Path] = [ROOT / "deploy/package.sh", "--for-tests", programs, self.folder / "release"]
        return Path(subprocess.check_output(["bash", *command], text=True).split()[0])

    def break_image(self, image: str) -> None:
        """From now on EC2 lists machines of this image as running, but they never boot."""
        (self.folder / f"broken-{image}").touch()

    def delay_metadata(self, seconds: float) -> None:
        """From now on the metadata service takes this long for each answer."""
        (self.folder / "slow-metadata.part").write_text(str(seconds))
        (self.folder / "slow-metadata.part").replace(self.folder / "slow-metadata")

    def set_environment(self, **variables: str) -> None:
        """All processes of the machines that boot from now on get these variables, such as those of faketime."""
        (self.folder / "environment.json").write_text(json.dumps(variables))

    def machines(self, region: str = HOME) -> list[Machine]:
        """The machines that EC2 lists as running, by address."""
        found = self.client("ec2", region).describe_instances()["Reservations"]
        records = [one for group in found for one in group["Instances"] if one["State"]["Name"] == "running"]
        return sorted((Machine(self, region, record) for record in records), key=lambda one: one.address)

    def servers(self) -> list[Machine]:
        return [one for one in self.machines() if "aws:autoscaling:groupName" in one.tags]

    def workers(self, region: str = HOME) -> list[Machine]:
        return [one for one in self.machines(region) if "rebound-launch" in one.tags]

    def deploy(self, **variables: object) -> dict[str, Any]:
        """Applies the module, logs in as the first admin, and waits until all servers vote. Returns the outputs."""
        outputs = self.module.apply(**variables)
        if not (self.folder / ".config/rebound").exists():
            self.login()
        self.wait_for_servers()
        return outputs

    def login(self) -> None:
        s3, place = self.client("s3"), {"Bucket": self.module.outputs()["bucket"], "Prefix": "boot/admin-invitation"}
        self.until("the admin's invitation", lambda: s3.list_objects_v2(**place)["KeyCount"])
        invitation = s3.get_object(Bucket=place["Bucket"], Key=place["Prefix"])["Body"].read().decode()
        self.rebound("login", invitation.strip())

    def wait_for_servers(self) -> None:
        """Waits until each server that the module has made knows a leader, and is one of the cluster's voters."""
        wanted = set(self.module.outputs()["servers"])

        def all_vote() -> bool:
            done = self.call("operator", "members", "-o", "json")
            members = json.loads(done.stdout) if done.returncode == 0 else []
            is_whole = {one["client_address"] for one in members if one["role"] == "voter" and one["alive"]} == wanted
            return is_whole and all(self.call("operator", "ping", "--server", one).returncode == 0 for one in wanted)

        self.until("all servers vote", all_vote)

    def call(self, *words: object) -> subprocess.CompletedProcess[str]:
        """Runs `rebound` as the admin does on her own machine."""
        environ = self.environ | {"REBOUND_SERVERS": ",".join(self.module.outputs()["servers"])}
        command = [str(word) for word in (PROGRAMS / "rebound", *words)]
        return subprocess.run(command, env=environ, stdin=subprocess.DEVNULL, capture_output=True, text=True)

    def rebound(self, *words: object) -> str:
        """The same, for a command that must succeed. Returns its stdout."""
        done = self.call(*words)
        assert done.returncode == 0, f"rebound {words}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
        return done.stdout

    def json(self, *words: object) -> Any:
        return json.loads(self.rebound(*words, "-o", "json"))

    def until(self, what: str, check: Any, seconds: float = BOOT_S) -> Any:
        """Like `until`, with time for a boot. A failure shows the end of each machine's log."""
        try:
            return until(what, check, seconds, pause=1)
        except AssertionError as error:
            for machine in self.machines():
                error.add_note(f"---- {machine}\n{machine.log()[-2000:]}")
            raise


def join(namespace: int) -> None:
    if ctypes.CDLL(None, use_errno=True).setns(namespace, CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), "setns")
