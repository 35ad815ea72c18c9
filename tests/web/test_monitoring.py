"""Monitoring with the operator's own tools: promtool, Prometheus, grpcurl, and the Nagios plugins' Perl library.

`deploy/setup.sh monitoring` installs them. The tests need machines to be bought, so they use `rebound dev --market`.
"""

import json
import math
import os
import re
import shutil
import signal
import subprocess
import time
import tomllib
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

import httpx
import pytest
from harness import CACHE, PROGRAMS, ROOT, need, reserve_port, until

FILES = ROOT / "deploy/monitoring"
REBOUND = str(PROGRAMS / "rebound")
TOOLS = CACHE / "monitoring/bin"
T = TypeVar("T")


def tool(name: str) -> str:
    path = shutil.which(name, path=f"{TOOLS}{os.pathsep}{os.environ['PATH']}")
    need("monitoring", path, f"run `deploy/setup.sh monitoring` for {name}")
    return str(path)


def run(*command: str | Path, **options: Any) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False, **options)


def output(done: subprocess.CompletedProcess[str]) -> str:
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def eventually(what: str, probe: Callable[[], T | None], seconds: float = 90) -> T:
    """Like `until`, for programs that may not listen yet."""

    def check() -> T | None:
        with suppress(httpx.TransportError):
            return probe()
        return None

    return until(what, check, seconds, pause=0.2)


@contextmanager
def running(log: Path, *command: str | Path, env: dict[str, str] | None = None) -> Iterator[None]:
    """Runs a program, and at the end kills it with all its children."""
    with log.open("w") as file:
        process = subprocess.Popen(command, stdout=file, stderr=file, env=env, start_new_session=True)
    try:
        yield
    finally:
        process.send_signal(signal.SIGINT)
        try:
            process.wait(20)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()


class Market:
    """Three servers that buy machines on a local cloud, and a monitor's token."""

    def __init__(self, folder: Path, said: str, env: dict[str, str]) -> None:
        self.folder = folder
        self.pids = {int(n): int(pid) for n, pid in re.findall(r"server (\d): process (\d+)", said)}
        self.listen = {n: tomllib.loads(self.config(n).read_text())["listen"] for n in self.pids}
        self.env = env | {"REBOUND_SERVERS": ",".join(one["client"] for one in self.listen.values())}
        self.monitor = folder / "rebound"
        self.rebound("user", "add", "prometheus", "--role", "monitor", "--token", "--save", self.monitor)

    def config(self, server: int) -> Path:
        return self.folder / f"data/server-{server}.toml"

    def rebound(self, *args: str | Path) -> str:
        return output(run(REBOUND, *args, env=self.env))

    def leader(self) -> int:
        return eventually("a leader", lambda: next((n for n in self.pids if self.value(n, "rebound_leader")), None))

    def metrics(self, server: int) -> str:
        return httpx.get(f"http://{self.listen[server]['http']}/metrics", trust_env=False).raise_for_status().text

    def value(self, server: int, series: str) -> float:
        found = re.search(f"^{re.escape(series)} (.+)$", self.metrics(server), re.MULTILINE)
        return float(found[1]) if found else 0

    def kill(self, server: int) -> None:
        os.kill(self.pids.pop(server), signal.SIGKILL)

    def visit(self, name: str) -> None:
        photos = self.folder / "photos"
        if not photos.exists():
            self.rebound("photos", "render", "--out", photos, "--count", "2")
            # Without a catalogue, no report is due.
            (self.folder / "products.csv").write_text("sku,name\n1,One\n")
            self.rebound("catalogue", "import", self.folder / "products.csv")
        self.rebound("submit", photos, "--visit", name, "--recogniser", "noop", "--deadline", "15m", "--wait")

    def check(self, *args: str | Path) -> tuple[int, str]:
        credentials = () if "--credentials" in args else ("--credentials", self.monitor)
        done = run(REBOUND, "check", "--warning", "disk=off,memory=off", *credentials, *args, env=self.env)
        (line,) = done.stdout.splitlines()
        assert line.startswith(f"REBOUND {['OK', 'WARNING', 'CRITICAL', 'UNKNOWN'][done.returncode]} - ")
        return done.returncode, line

    def grpcurl(self, server: int, *args: str, token: bool = True) -> subprocess.CompletedProcess[str]:
        bearer = ["-H", f"authorization: Bearer {(self.monitor / 'token').read_text().strip()}"] if token else []
        tls = ["-cacert", str(self.monitor / "ca.pem"), "-authority", "rebound"]
        return run(tool("grpcurl"), *tls, *bearer, *args[:-1], self.listen[server]["client"], args[-1])

    def health(self, server: int, service: str = "") -> str:
        """Asks without credentials, as a load balancer does. Only reflection gets the token."""
        bearer = f"authorization: Bearer {(self.monitor / 'token').read_text().strip()}"
        request = ["-reflect-header", bearer, "-d", json.dumps({"service": service})]
        answer = self.grpcurl(server, *request, "grpc.health.v1.Health/Check", token=False)
        return str(json.loads(output(answer))["status"])


@contextmanager
def play(folder: Path) -> Iterator[Market]:
    log = folder / "dev.log"
    env = {name: value for name, value in os.environ.items() if not name.startswith("REBOUND_")}
    env["XDG_CONFIG_HOME"] = str(folder / "config")
    options = ["--market=generated:modern", "--load=steady", "--speedup=30", "--hours=0.01", "--loose", "--keep"]
    # Alerts and the dashboard compare the cluster's times with Prometheus's own clock.
    options += ["--from", time.strftime("%Y-%m-%dT%H:%M:00Z", time.gmtime())]
    with running(log, REBOUND, "dev", *options, "--data-dir", folder / "data", env=env):
        eventually(f"the cluster of {log}", lambda: "server 3: process" in log.read_text())
        yield Market(folder, log.read_text(), env)


@pytest.fixture(scope="module")
def market(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Market]:
    with play(tmp_path_factory.mktemp("market")) as started:
        yield started


def performance_data(line: str) -> dict[str, list[str]]:
    """Value, unit, and the two thresholds of each figure, as Monitoring::Plugin reads them."""
    has_library = run(tool("perl"), "-MMonitoring::Plugin::Performance", "-e1").returncode == 0
    need("monitoring", has_library, "run `deploy/setup.sh monitoring` for libmonitoring-plugin-perl")
    script = """print join(",", $_->label, $_->value, $_->uom // "",
            $_->threshold->warning, $_->threshold->critical), "\\n"
        for Monitoring::Plugin::Performance->parse_perfstring($ARGV[0])"""
    _, data = line.split(" | ")
    rows = output(run("perl", "-MMonitoring::Plugin::Performance", "-e", script, data)).splitlines()
    assert len(rows) == len(data.split())
    return {row.split(",")[0]: row.split(",")[1:] for row in rows}


def test_each_alert_fires_and_stays_quiet() -> None:
    output(run(tool("promtool"), "check", "rules", FILES / "alerts.yml"))
    output(run(tool("promtool"), "test", "rules", FILES / "alerts.test.yml"))


def test_prometheus_answers_each_query_of_the_dashboard(market: Market) -> None:
    targets = json.dumps([one["http"] for one in market.listen.values()])
    shipped = (FILES / "prometheus.yml").read_text()
    config = market.folder / "prometheus.yml"
    config.write_text(re.sub(r"targets: .*", f"targets: {targets}", shipped).replace("15s", "1s"))
    shutil.copy(FILES / "alerts.yml", market.folder)
    output(run(tool("promtool"), "check", "config", config))
    port = reserve_port()
    address = f"127.0.0.1:{port.getsockname()[1]}"

    def query(text: str) -> list[float]:
        for name, value in {"$cluster": "shelves", "$environment": ".*", "$__rate_interval": "5m"}.items():
            text = text.replace(name, value)
        answer = httpx.get(f"http://{address}/api/v1/query", params={"query": text}, trust_env=False)
        if answer.status_code == 503:
            return []
        values = [float(one["value"][1]) for one in answer.raise_for_status().json()["data"]["result"]]
        return [value for value in values if math.isfinite(value)]

    options = [f"--config.file={config}", f"--web.listen-address={address}"]
    storage = f"--storage.tsdb.path={market.folder / 'tsdb'}"
    with port, running(market.folder / "prometheus.log", tool("prometheus"), *options, storage):
        eventually("two scrapes of each server", lambda: query("count(count_over_time(rebound_leader[1m]) > 1)") == [3])
        market.visit("monday")
        market.rebound("operator", "snapshot", "save", market.folder / "backup")
        for panel in json.loads((FILES / "dashboard.json").read_text())["panels"]:
            for target in panel.get("targets", []):
                eventually(f"data for {target['expr']}", partial(query, target["expr"]), 30)
        assert query("max(rebound_machines_started_total)")[0] > 0
        # Each server counts results, but only the leader measures them.
        measured = (
            'sum(rebound_time_to_result_seconds_count) == max(rebound_results_recorded_total{outcome="succeeded"})'
        )
        eventually("each result to be measured once", lambda: query(measured))
        assert query("sum(rebound_time_to_report_seconds_count)") == [1]
    for server in market.pids:
        output(run(tool("promtool"), "check", "metrics", input=market.metrics(server)))


def test_grpcurl_lists_and_calls(market: Market) -> None:
    leader = market.leader()
    follower = leader % 3 + 1
    services = output(market.grpcurl(follower, "list")).split()
    assert {"rebound.v1.Jobs", "rebound.v1.Operator", "grpc.health.v1.Health"} <= set(services)
    assert "rebound.v1.Peers" not in services
    vitals = output(market.grpcurl(follower, "-H", "rebound-relay: leader", "rebound.v1.Operator/Vitals"))
    assert json.loads(vitals)["leader"] == str(leader)
    assert [market.health(follower), market.health(leader, "leader")] == ["SERVING", "SERVING"]
    assert market.health(follower, "leader") == "NOT_SERVING"


def test_check_follows_a_cluster_down_and_a_backup_is_remembered(tmp_path: Path) -> None:
    with play(tmp_path) as market:
        market.visit("monday")
        code, line = market.check()
        assert code == 0, line
        assert performance_data(line)["late"] == ["0", "", "0", "1000"]
        assert market.check("--credentials", tmp_path / "data/server-1/tls/admin")[0] == 0
        for wrong in (["--no-such"], ["-w", "soon=1"], ["--timeout", "x"], ["--credentials", "no-such"]):
            assert market.check(*wrong)[0] == 3, wrong
        market.rebound("user", "add", "ada", "--role", "reader", "--token", "--save", tmp_path / "ada")
        assert market.check("--credentials", tmp_path / "ada")[0] == 3

        assert market.check("-c", "backup=26h")[0] == 2
        market.rebound("operator", "snapshot", "save", tmp_path / "backup")
        eventually("the backup to be known", lambda: market.check("-c", "backup=26h")[0] == 0)

        first = market.leader()
        market.kill(first)
        eventually("a warning", lambda: f"server {first} does not answer" in market.check()[1])
        code, line = market.check("-c", "backup=26h")
        assert code == 1, line
        assert performance_data(line)["silent_servers"][0] == "1"
        second = market.leader()
        silent = f'rebound_server_silent{{server="{first}"}}'
        eventually("the leader's metrics to name the dead server", lambda: market.value(second, silent) == 1)
        eventually("the same verdict in the metrics", lambda: market.value(second, "rebound_alarm_level") == 1)

        market.kill(second)
        (last,) = market.pids
        eventually("the last server to miss its leader", lambda: market.health(last) == "NOT_SERVING")
        assert market.check("--timeout", "2s")[0] == 2

        with running(tmp_path / "again.log", REBOUND, "server", "--config", market.config(first), env=market.env):
            age = "rebound_backup_age_seconds"
            eventually("the restarted server to know the backup", lambda: 0 < market.value(first, age) < math.inf)
            eventually("a leader", lambda: market.check()[0] == 1)
            # It has applied the visit's results again, but not measured them again.
            assert market.value(first, 'rebound_time_to_result_seconds_count{environment="default"}') == 0
        market.kill(last)
        assert market.check("--timeout", "2s")[0] == 2
