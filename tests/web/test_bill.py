"""The estimate of the bill, beside what S3 is really asked for."""

import hashlib
import http.client
import http.server
import json
import subprocess
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from harness import ENVIRON, PROGRAMS, Cluster, toml, until
from seaweedfs import SeaweedFS
from test_uploads import Visit, png, use

MONTH_DAYS = 730 / 24


class Handler(http.server.BaseHTTPRequestHandler):
    server: "CountingS3"
    protocol_version = "HTTP/1.1"

    def serve(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        is_signed = "X-Amz-Signature" in self.path
        self.server.count(self.command, self.path, len(body), is_signed)
        upstream = http.client.HTTPConnection(self.server.upstream, timeout=60)
        headers = {name: value for name, value in self.headers.items() if name.lower() != "expect"}
        upstream.request(self.command, self.path, body, headers)
        answer = upstream.getresponse()
        content = answer.read()
        upstream.close()
        if is_signed and self.server.damages:
            content = bytes(len(content))
        self.send_response(503 if is_signed and self.server.refuses else answer.status)
        for name, value in answer.getheaders():
            if name.lower() not in ("connection", "content-length", "transfer-encoding"):
                self.send_header(name, value)
        self.send_header("Content-Length", str(len(content) or answer.getheader("Content-Length", 0)))
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_HEAD = do_POST = do_PUT = do_DELETE = serve  # noqa: N815

    def log_message(self, *_: object) -> None:
        pass


class CountingS3(http.server.ThreadingHTTPServer):
    """Stands in front of an S3, and counts as AWS bills. It can refuse or damage downloads from signed addresses."""

    request_queue_size = 128

    def __init__(self, upstream: str) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.upstream, self.counted, self.lock = upstream, Counter[str](), threading.Lock()
        self.walked = Counter[str]()
        self.refuses = self.damages = False

    def count(self, method: str, path: str, length: int, is_signed: bool) -> None:
        is_write = method in ("PUT", "POST") or "list-type" in path
        folder = urlsplit(path).path.split("/")[2:3]
        with self.lock:
            # The walks over all folders of uploads come at a start and then daily, whatever the number of visits.
            if "list-type" in path and "uploads" in path:
                self.walked[path] += 1
                return
            self.counted["S3 writes" if is_write else "free" if method == "DELETE" else "S3 reads"] += 1
            self.counted[f"bytes to {''.join(folder)}"] += length
            self.counted["signed" if is_signed else "unsigned"] += method == "GET" and "uploads/" in path
            self.counted["backed up"] += method == "PUT" and folder == ["backups"] and length > 100_000


@pytest.fixture
def s3(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[CountingS3]:
    with SeaweedFS(tmp_path) as server, server.bucket("photos"):
        environ = server.environ()
        (endpoint,) = (name for name in environ if name.startswith("AWS_ENDPOINT_URL"))
        with CountingS3(urlsplit(environ[endpoint]).netloc) as front:
            threading.Thread(target=front.serve_forever, args=(0.05,), daemon=True).start()
            for name, value in (environ | {endpoint: f"http://127.0.0.1:{front.server_address[1]}"}).items():
                monkeypatch.setitem(ENVIRON, name, value)
            yield front
            front.shutdown()


def test_workers_read_uploads_from_s3_and_through_a_server_if_that_fails(
    s3: CountingS3, new_cluster: Callable[..., Cluster]
) -> None:
    cluster = new_cluster(servers=1, config='files.bucket = "s3://photos/files/"')
    use(cluster, "digest")
    visit = Visit(cluster.client("rep"))

    def read(photo: str) -> tuple[int, int]:
        """How often the photo is asked for with a signed address, and by the server."""
        picture, before = png(), s3.counted.copy()
        job = visit.put(photo, picture)["job"]
        visit.read(photo)
        assert hashlib.sha256(picture).hexdigest() in cluster.run("job", "results", job, "-o", "json")
        more = s3.counted - before
        return more["signed"], more["unsigned"]

    assert read("direct") == (1, 0)
    s3.damages = True
    assert read("damaged") == (1, 1)
    s3.damages, s3.refuses = False, True
    assert read("refused") == (1, 1)
    assert read("later") == (0, 1), "no photo waits for S3 again so soon"


@pytest.mark.extra
def test_a_hundred_visits_ask_of_s3_what_the_estimates_say(
    s3: CountingS3, new_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    key = tmp_path / "backup.key"
    subprocess.run(["age-keygen", "-o", key], check=True, capture_output=True)
    backups = {"key": str(key), "place": [{"url": "s3://photos/backups/", "region": "us-east-1"}]}
    cluster = new_cluster(config=f'files.bucket = "s3://photos/files/"\nbackups = {toml(backups)}\ndaily = {{}}')
    use(cluster, "digest")
    client, size = cluster.client("submitter"), len(png(450))
    today = ["daily", "today", "--all-environments", "-o", "json"]
    until("the daily report counts", lambda: cluster.attempt(*today).returncode == 0, pause=0.3)

    def upload(url: str, picture: bytes) -> None:
        """S3 fails a request now and then. The server answers 503, and a phone sends the photo again."""

        def is_taken() -> bool:
            answer = client.put(url, content=picture)
            assert answer.status_code in (201, 503), answer.text
            return answer.is_success

        until("the photo is taken", is_taken, pause=1)

    def visit(number: int) -> None:
        visit = Visit(client, f"visit-{number}")
        for photo in range(12):
            upload(visit.url(f"{photo:02}"), png(450))
        visit.report()

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(visit, range(100)))
    until("all photos are in the backups", lambda: s3.counted["backed up"] >= 1_200, 180)
    counted = s3.counted.copy()
    print(dict(counted), Counter(s3.walked.values()))

    words = (
        f"cost estimate --reps 25 --visits 4 --days 1 --photo-kb {size // 1000} --region us-east-1 --seeds 1 -o json"
    )
    planned = subprocess.run([PROGRAMS / "rebound", *words.split()], check=True, capture_output=True, env=ENVIRON)
    for bill in (
        json.loads(planned.stdout)["items"],
        json.loads(cluster.run("cost", "report", "-o", "json"))["bill"],
        json.loads(cluster.run(*today))["bill"],
    ):
        quantity = {item["name"]: item["quantity"] for item in bill}
        print(quantity)
        for name in ("S3 writes", "S3 reads"):
            assert quantity[name] * 1_000 == pytest.approx(counted[name], rel=0.1), name
        uploaded = quantity["S3: uploads"] * MONTH_DAYS / (7 + 1) * 1e9
        assert uploaded == pytest.approx(counted["bytes to files"], rel=0.1)
        assert uploaded == pytest.approx(counted["bytes to backups"], rel=0.1)
        assert [item["name"] for item in bill if item["capped"]] == ["workers"]
    assert counted["signed"] == 1_200
    assert max(s3.walked.values(), default=0) <= 3, "only the sweep, the scrub and the backups list a folder"
