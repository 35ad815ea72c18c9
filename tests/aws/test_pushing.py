"""`recogniser push` to a cluster whose file store is a real S3 server."""

import shutil
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness import ENVIRON, Cluster, need, rebound, temporary_cluster, until
from line import Line
from seaweedfs import SeaweedFS
from test_slow_lines import MIB, script


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Cluster]:
    key, place = tmp_path / "backup.key", tmp_path / "backups"
    place.mkdir()
    need("age", shutil.which("age"), "install the package age")
    subprocess.run(["age-keygen", "-o", key], check=True, capture_output=True)
    with SeaweedFS(tmp_path / "s3") as s3, s3.bucket("home"), temporary_cluster() as cluster:
        for name, value in s3.environ().items():
            monkeypatch.setitem(ENVIRON, name, value)
        backups = f'backups = {{ key = "{key}", place = [{{ url = "{place}" }}] }}'
        yield cluster.start(1, f'files.bucket = "s3://home/files/"\n{backups}')


def test_parts_go_straight_to_s3_and_else_through_the_server(cluster: Cluster, tmp_path: Path) -> None:
    def push(name: str, **variables: str) -> tuple[int, str]:
        """Returns the MiB that went to the server, and what the command said."""
        line, folder = Line(1e9, 0), script(tmp_path / name, "echo {}", weights=20 * MIB)
        words = ["--server", line.to(cluster.addresses()), *cluster.admin, "recogniser", "push", folder]
        # The pusher has no rights at AWS.
        done = rebound(words, tmp_path, {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""} | variables)
        assert done.returncode == 0, done.stderr
        return line.sent // MIB, done.stderr

    def backed_up() -> int:
        return sum(file.stat().st_size for file in (tmp_path / "backups").rglob("*") if file.is_file())

    assert push("first")[0] == 0
    until("the backups have the version", lambda: backed_up() > 20 * MIB, seconds=100)
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        proxy = f"http://127.0.0.1:{closed.getsockname()[1]}"
        sent, said = push("second", HTTP_PROXY=proxy, http_proxy=proxy, NO_PROXY="", no_proxy="")
    assert sent == 20 and said.count("The parts go through the server") == 1, said
