"""An AWS account that moto imitates, as tests see it. amazon.py is the process behind it."""

import contextlib
import json
import os
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import boto3
from botocore.config import Config
from harness import until

HERE = Path(__file__).resolve().parent
HOME = "eu-west-1"
# With this before a command, its process ends when the tests do, however they end.
TIED = ["setpriv", "--pdeathsig", "KILL"]


class Account:
    """`endpoint` answers for all services and regions. Programs that get `environ` call it, and nothing else."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.endpoint: str = json.loads((folder / "amazon.json").read_text())["endpoint"]
        self.environ = {
            "AWS_ACCESS_KEY_ID": "test",
            "AWS_SECRET_ACCESS_KEY": "test",
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_ENDPOINT_URL": self.endpoint,
            "AWS_REGION": HOME,
            "CHECKPOINT_DISABLE": "1",
            "HOME": str(folder),
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        }
        self.clients: dict[tuple[str, str], Any] = {}

    @classmethod
    @contextlib.contextmanager
    def open(cls, folder: Path) -> Iterator["Account"]:
        process = start_amazon(folder, TIED)
        try:
            yield cls(folder)
        finally:
            process.kill()
            process.wait()

    def client(self, service: str, region: str = HOME) -> Any:
        """A client of boto3."""
        if (service, region) not in self.clients:
            session = boto3.Session("test", "test", region_name=region)
            config = Config(retries={"total_max_attempts": 1}, proxies={})
            self.clients[service, region] = session.client(service, endpoint_url=self.endpoint, config=config)
        return self.clients[service, region]

    def calls(self) -> list[dict[str, str]]:
        """Each call so far, with `key` (a machine's is its id), `region`, `service`, `action`, `path` and `query`."""
        return [json.loads(line) for line in (self.folder / "calls.jsonl").read_text().split("\n")[:-1]]

    def billed(self) -> Counter[str]:
        """How many requests so far were of a kind that AWS bills. Subtract an earlier count for a span of time."""
        return Counter(filter(None, map(billed_as, self.calls())))

    def set_quotas(self, *, spot: int, on_demand: int, others: int = 0) -> None:
        """The vCPUs in each region for standard types, and for each other class. A new account has 5, 5 and 0."""
        self._set("quotas", {"spot": spot, "on-demand": on_demand, "others": others})

    def refusals(self) -> list[str]:
        """The type and the error of each pool that `CreateFleet` has refused so far."""
        file = self.folder / "refusals.txt"
        return file.read_text().splitlines() if file.exists() else []

    def set_plan(self, plan: str) -> None:
        """What `GetAccountPlanState` says: FREE or PAID."""
        self._set("plan", plan)

    def delay_notices(self, seconds: float) -> None:
        """From now on, S3 announces each object this much later."""
        self._set("notice-delay", seconds)

    def _set(self, name: str, value: object) -> None:
        (self.folder / f"{name}.new").write_text(json.dumps(value))
        (self.folder / f"{name}.new").rename(self.folder / f"{name}.json")


def billed_as(call: dict[str, str]) -> str | None:
    if call["service"] != "s3":
        return call["service"] if call["service"] in ("kms", "monitoring", "sns", "sqs") else None
    asked = {part.partition("=")[0] for part in call["query"].split("&")}
    if call["action"] == "DELETE" or "delete" in asked:
        return None
    if call["action"] in ("POST", "PUT"):
        return "s3 write"
    return "s3 list" if asked & {"list-type", "uploads", "versions"} else "s3 read"


def start_amazon(folder: Path, before: Sequence[str], *flags: str) -> subprocess.Popen[bytes]:
    """Starts amazon.py without the caller's environment, and waits until it answers."""
    folder.mkdir(parents=True, exist_ok=True)
    environ = {"PATH": os.environ["PATH"], "HOME": str(folder), "AWS_EC2_METADATA_DISABLED": "true"}
    environ["REBOUND_EC2_PRICES"] = os.environ.get("REBOUND_EC2_PRICES", "")
    with (folder / "amazon.log").open("wb") as log:
        process = subprocess.Popen(
            [*before, sys.executable, HERE / "amazon.py", folder, *flags],
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            env=environ,
            start_new_session=True,
        )

    def answers() -> bool:
        assert process.poll() is None, (folder / "amazon.log").read_text()
        return (folder / "amazon.json").exists()

    until("moto answers", answers, seconds=180)
    return process
