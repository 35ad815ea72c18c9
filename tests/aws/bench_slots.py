"""Times twelve real photos that arrive together at an idle server with one slot beside it. Run it after `make build`.

usage: PYTHONPATH=tests/web python tests/aws/bench_slots.py [MORE FLAGS OF THE AGENT]
"""

import os
import sys
import time
from pathlib import Path

import crisps
from harness import PROGRAMS, Cluster, Process, temporary_cluster, until

PHOTOS = 12


def cpu_seconds(pid: object) -> float:
    """Of a process and its children."""
    ticks = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]
    children = [one for file in Path(f"/proc/{pid}/task").glob("*/children") for one in file.read_text().split()]
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK") + sum(map(cpu_seconds, children))


def measure(cluster: Cluster, worker: Process, what: str) -> None:
    assert worker.process
    client, pid = cluster.client(server=cluster.servers[0]), worker.process.pid
    began, used = time.monotonic(), cpu_seconds(pid)
    job = cluster.run("submit", *crisps.photos(PHOTOS), "--recogniser", "shelf", "--quiet").strip()

    def time_to(count: int) -> str:
        until(f"{count} results", lambda: client.get(f"/v1/jobs/{job}").json()["succeeded"] >= count, 600, pause=0.1)
        return f"{time.monotonic() - began:.1f} s ({cpu_seconds(pid) - used:.1f} s of the worker's processor)"

    print(f"{what}: first {time_to(1)}, all {time_to(PHOTOS)}, load {os.getloadavg()[0]:.1f}", flush=True)


def main() -> None:
    with temporary_cluster() as cluster:
        cluster.start(servers=1, workers=0)
        crisps.import_catalogue(cluster)
        agent = [PROGRAMS / "rebound-agent", "--memory-mib=1536", *sys.argv[1:]]
        worker = crisps.add_worker(cluster, "first", agent)
        measure(cluster, worker, "after an import of pictures")
        measure(cluster, worker, "a later visit")
        worker.kill()
        until("it is lost", lambda: '"first"' not in cluster.run("worker", "list", "-o", "json"), 120, pause=1)
        measure(cluster, crisps.add_worker(cluster, "second", agent), "a new machine")


if __name__ == "__main__":
    main()
