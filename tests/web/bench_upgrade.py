"""Upgrades three servers with a long history under load, and prints the longest pause of each step.

Then a follower stays away until the log is cut, and catches up. No visit may change or be lost.
"""

import argparse
import contextlib
import itertools
import os
import re
import shutil
import subprocess
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import httpx
from harness import ENVIRON, PROGRAMS, Cluster, Process, Server, temporary_cluster, until

LOG_KEEP = 5000
SENDERS = 4
PHOTOS = 12


def run(*command: object) -> bool:
    return subprocess.run(list(map(str, command)), env=ENVIRON, stdout=subprocess.DEVNULL).returncode == 0


def write_history(backup: Path, visits: int, version: int) -> None:
    """Makes a backup with six days of visits, so that none expires."""
    rebound, data = PROGRAMS / "rebound", backup.with_suffix(".data")
    size = ["--visits", -(-visits // 6), "--days", 6, "--cluster-version", version]
    assert run(rebound, "bench", "visits", *size, "--data-dir", data)
    (config,) = data.glob("*.toml")
    address = re.findall(r'client = "(.*)"', config.read_text())[0]
    server = Process([rebound, "server", "--config", config], backup.with_suffix(".log"))
    server.start()
    try:
        save = ["operator", "snapshot", "save", backup, "--require-current"]
        until("a backup", lambda: run(rebound, "--server", address, *save), 600, 1)
    finally:
        server.kill()
    shutil.rmtree(data)


def start(server: Server, programs: Path) -> None:
    server.command[0] = str(programs / "rebound")
    server.spawn()
    until(f"server {server.id} answers", server.health, 300)


def stop(server: Server) -> None:
    assert server.process
    server.process.terminate()
    server.process.wait()
    server.process = None


def all_visits(client: httpx.Client) -> dict[str, dict[str, Any]]:
    found: dict[str, dict[str, Any]] = {}
    cursor: dict[str, str] = {}
    while True:
        page = client.get("/v1/visits", params={"limit": 1000, **cursor}).raise_for_status().json()
        found |= {visit["id"]: visit for visit in page["visits"]}
        if not page.get("next"):
            return found
        cursor = {"cursor": page["next"]}


class Load:
    """Each sender makes visits one after another. After a failure it repeats its request at the next server."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.ending = cluster, threading.Event()
        self.clients = [cluster.client("operator", server=server) for server in cluster.servers]
        self.answered: list[float] = []

    def write(self, method: str, path: str, body: object) -> None:
        began = time.monotonic()
        for client in itertools.cycle(self.clients):
            with contextlib.suppress(httpx.TransportError):
                if (answer := client.request(method, path, json=body)).status_code != 503:
                    assert answer.is_success, answer.text
                    return self.answered.append(time.monotonic())
            assert time.monotonic() < began + 60, f"no server takes {path}"

    def send(self) -> list[str]:
        closed = []
        while not self.ending.is_set():
            visit = os.urandom(8).hex()
            self.write("PUT", f"/v1/visits/{visit}", {"store": "S1", "recogniser": "noop"})
            for photo in range(PHOTOS):
                self.write("PUT", f"/v1/visits/{visit}/photos/{photo}", {"url": f"{self.cluster.photos.url}{photo}"})
                self.ending.wait(0.1)
            self.write("POST", f"/v1/visits/{visit}/done", None)
            closed.append(visit)
        return closed

    @contextlib.contextmanager
    def step(self, what: str) -> Iterator[None]:
        first = until("a write", lambda: len(self.answered))
        yield
        last = len(self.answered)
        until("another write", lambda: len(self.answered) > last)
        times = sorted(self.answered[first - 1 :])
        pause = max(later - earlier for earlier, later in itertools.pairwise(times))
        print(f"{what}: {times[-1] - times[0]:.0f} s, {len(times)} writes, longest pause {pause:.2f} s", flush=True)


def upgrade(cluster: Cluster, load: Load, visits: int) -> None:
    for server in [*cluster.followers(), cluster.leader()]:
        with load.step(f"server {server.id} gets the new build"):
            stop(server)
            start(server, PROGRAMS)
            cluster.settle()
    with load.step("the upgrade is finalized, and the visits leave memory"):
        cluster.run("operator", "upgrade", "finalize")
        # Those of the last hour or two may stay.
        until("visits retire", lambda: cluster.leader().metric("rebound_past_visits") > 0.98 * visits, 3600, 1)
    away, leader = cluster.followers()[0], cluster.leader()
    away.kill()
    cut = leader.health()["applied"] + LOG_KEEP
    until("the log is cut", lambda: leader.health()["applied"] > cut, 600, 1)
    with load.step("a killed follower starts and catches up"):
        start(away, PROGRAMS)
        until("it has caught up", lambda: away.health().get("applied", 0) > cut, 600)
    print("snapshots:", sum(one.log.read_text().count("sending a snapshot") for one in cluster.servers))
    print(f"memory: leader {leader.memory_mib('VmRSS'):.0f} MiB, that follower {away.memory_mib('VmRSS'):.0f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("old", type=Path, help="the folder with the older build's `rebound`")
    parser.add_argument("backup", type=Path, help="a file for the history; it is written unless it exists")
    parser.add_argument("--visits", type=int, default=100_000)
    parser.add_argument("--cluster-version", type=int, default=10, help="one that the older build knows")
    args = parser.parse_args()
    if not args.backup.exists():
        write_history(args.backup, args.visits, args.cluster_version)
    with temporary_cluster() as cluster, ThreadPoolExecutor(SENDERS) as senders:
        cluster.start(config=f"tls.mode = 'off'\nlog.keep = {LOG_KEEP}", workers=0)

        def restore(server: Server) -> bool:
            server.kill()
            shutil.rmtree(server.data)
            words = ["operator", "snapshot", "restore", args.backup, "--config", server.config, "--token", "bench"]
            return run(args.old / "rebound", *words)

        assert all(senders.map(restore, cluster.servers))
        list(senders.map(lambda server: start(server, args.old), cluster.servers))
        cluster.add_worker()
        load, client = Load(cluster), cluster.client("operator")
        before = all_visits(client)
        sent = [senders.submit(load.send) for _ in range(SENDERS)]
        try:
            upgrade(cluster, load, len(before))
        finally:
            load.ending.set()
            closed = [visit for sender in sent for visit in sender.result()]
        after = all_visits(client)
        assert all(old.items() <= after[visit].items() for visit, old in before.items())
        for visit in closed:
            photos = client.get(f"/v1/visits/{visit}/photos").raise_for_status().json()["photos"]
            assert len(photos) == PHOTOS and after[visit]["state"] != "open"
        print(f"{len(before)} old visits are listed as before, and {len(closed)} new ones have all their photos")


if __name__ == "__main__":
    main()
