"""Transfers on a slow line. Each takes longer than its limit, and ends since that is a limit on silence."""

import json
import os
import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import Cluster, rebound, until
from line import Line
from pushing import need_sandbox

MIB = 1 << 20


def script(folder: Path, answer: str, weights: int = 0) -> Path:
    """A recogniser that runs one line of the shell."""
    need_sandbox()
    folder.mkdir()
    (folder / "manifest.toml").write_text('format = 1\nname = "mine"\nkind = "command"\ncommand.program = ["./run"]\n')
    (folder / "run").write_text(f"#!/bin/sh\n{answer}\n")
    (folder / "run").chmod(0o755)
    (folder / "weights").write_bytes(os.urandom(weights))
    return folder


def over(line: Line, cluster: Cluster, *words: object) -> subprocess.CompletedProcess[str]:
    done = rebound(["--server", line.to(cluster.addresses()), *cluster.admin, *words], cluster.folder, {})
    assert done.returncode == 0, done.stderr
    return done


def test_a_push_survives_a_cut_and_sends_only_one_part_again(
    new_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    cluster, line = new_cluster(servers=1), Line(800_000, 0.1)
    folder = script(tmp_path / "mine", "echo {}", weights=48 * MIB)
    with ThreadPoolExecutor() as threads:
        pushed = threads.submit(over, line, cluster, "recogniser", "push", folder)
        # The first part takes 21 s.
        until("the second part is on its way", lambda: line.sent > 17 * MIB or pushed.done(), seconds=200)
        line.bytes_a_second = 20e6
        line.cut()
        assert pushed.result().stdout.startswith("mine@")
    assert 48 * MIB < line.sent < 55 * MIB


def test_results_come_although_they_take_longer_than_the_timeout(
    new_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    cluster = new_cluster(servers=1)
    noise = 'echo "{\\"noise\\": \\"$(head -c 40000 /dev/urandom | base64 -w0)\\"}"'
    cluster.run("recogniser", "push", script(tmp_path / "mine", noise))
    photos = [cluster.photos.add(bytes([number])) for number in range(12)]
    cluster.run("submit", *photos, "--recogniser", "mine", "--wait")
    job = json.loads(cluster.run("job", "list", "--limit", 1, "-o", "json"))[0]["job"]
    results = over(Line(80_000, 0.1), cluster, "--timeout", "3s", "job", "results", job, "-o", "json")
    assert len(json.loads(results.stdout)) == len(photos)


def test_a_command_works_although_a_handshake_takes_over_a_second(new_cluster: Callable[..., Cluster]) -> None:
    """The third try succeeds after 4.5 s. A second hello of TLS, or one limit for both round trips, takes 8.4 s."""
    cluster = new_cluster(servers=1, workers=0)
    assert over(Line(1e6, 1.2), cluster, "--timeout", "8s", "job", "list", "-o", "json").stdout.strip() == "[]"


def test_a_large_request_gets_the_time_in_which_it_lies_in_a_buffer(
    new_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    cluster, photos = new_cluster(servers=1), tmp_path / "photos.txt"
    photos.write_text("".join(f"https://photos.example/{number:0200}.jpg\n" for number in range(1100)))
    line = Line(55_000, 0.1)
    over(line, cluster, "submit", photos, "--recogniser", "digest")
    assert 230_000 < line.sent < 300_000
