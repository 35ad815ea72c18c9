"""The client for Python, and a stock library of Standard Webhooks, against real servers."""

import http.server
import json
import queue
import re
import subprocess
import sys
import threading
from collections.abc import Callable
from pathlib import Path

import pytest
from harness import ENVIRON, ROOT, Cluster
from PIL import Image
from rebound_client import Client, Problem
from standardwebhooks import Webhook, WebhookVerificationError

CLIENT = ROOT / "clients/python"


def noise(file: Path) -> Path:
    Image.effect_noise((320, 240), 30).save(file)
    return file


def test_the_types_are_those_of_the_openapi_file(pytestconfig: pytest.Config, tmp_path: Path) -> None:
    committed = CLIENT / "rebound_client/types.py"
    made = committed if pytestconfig.getoption("--write-openapi") else tmp_path / "types.py"
    options = "--input-file-type openapi --output-model-type typing.TypedDict --target-python-version 3.11"
    options += " --disable-timestamp --use-schema-description --no-use-closed-typed-dict --formatters builtin"
    generate = [sys.executable, "-m", "datamodel_code_generator", *options.split()]
    subprocess.run([*generate, "--input", ROOT / "docs/openapi.json", "--output", made], check=True, cwd=tmp_path)
    assert made.read_text() == committed.read_text(), "run `make openapi`"


@pytest.mark.usefixtures("rendered_visit")
def test_the_ten_lines_of_the_readme_print_the_actions(
    shelf_cluster: Cluster, environment: str, tmp_path: Path
) -> None:
    cluster = shelf_cluster
    cluster.run("--in-environment", environment, "catalogue", "import", *tmp_path.glob("*.csv"))
    (tmp_path / "visit-0001").rename(tmp_path / "photos")
    [program] = re.findall("```python\n(.*?)```", (CLIENT / "README.md").read_text(), re.DOTALL)
    token = cluster.token("submitter", environment)
    environ = ENVIRON | {"REBOUND_URL": cluster.url, "REBOUND_TOKEN": token, "PYTHONPATH": str(CLIENT)}
    printed = subprocess.check_output([sys.executable, "-c", program], env=environ, cwd=tmp_path, text=True)

    with Client(cluster.url, token) as client:
        [visit] = client.visits(store="S0001")
        assert [report["visit"] for report in client.changed_reports()["reports"]] == [visit["id"]]
    report = json.loads(cluster.run("--in-environment", environment, "report", visit["id"], "-o", "json"))
    assert printed.splitlines() == [action["text"] for action in report["actions"]] != []


def test_calls_outlive_the_leader_and_errors_say_why(new_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    cluster = new_cluster()
    cluster.run("operator", "environment", "set", "default", "--recogniser", "digest")
    with Client(cluster.url, cluster.token("submitter")) as client:
        visit = client.open_visit("S1", id="Köln 1?")
        visit.upload(noise(tmp_path / "a b#.jpg"))
        with pytest.raises(TimeoutError, match="done"):
            visit.report(timeout=0)
        cluster.leader().kill()
        visit.upload(tmp_path / "a b#.jpg")
        visit.upload(noise(tmp_path / "other.png").read_bytes())
        visit.done()
        assert visit.report()["photos"]["total"] == len(visit.photos()) == 2

        with pytest.raises(Problem) as refused:
            client.open_visit("S2", id=visit.id)
        assert refused.value.status == 409
        with pytest.raises(Problem) as refused:
            visit.upload(b"no photo")
        assert refused.value.status == 415

    for server in cluster.servers:
        server.kill()
    with Client(cluster.servers[0].url, "any", patience=0.3) as client, pytest.raises(Problem, match="does not answer"):
        client.open_visit("S1")


def test_a_stock_library_verifies_the_webhook(new_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    calls: queue.Queue[tuple[bytes, dict[str, str]]] = queue.Queue()

    class Receiver(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            calls.put((self.rfile.read(int(self.headers["content-length"])), dict(self.headers)))
            self.send_response(204)
            self.end_headers()

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as receiver:
        threading.Thread(target=receiver.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{receiver.server_address[1]}/"
        cluster = new_cluster(servers=1, config=f'reports.webhooks = ["{url}"]')
        cluster.run("operator", "environment", "set", "default", "--recogniser", "digest")
        (tmp_path / "products.csv").write_text("sku,name\n1,One\n")
        cluster.run("catalogue", "import", tmp_path / "products.csv")
        key = json.loads(cluster.run("webhook", "set", url, "-o", "json"))["key"]
        with Client(cluster.url, cluster.token("submitter")) as client:
            visit = client.open_visit("S1", id="Köln")
            visit.upload(noise(tmp_path / "photo.jpg"))
            visit.done()
        body, headers = calls.get(timeout=60)
        receiver.shutdown()
    assert Webhook(key).verify(body, headers)["visit"] == "Köln"
    with pytest.raises(WebhookVerificationError):
        Webhook(key).verify(body + b" ", headers)
