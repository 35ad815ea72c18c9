"""What holds for every route: credentials, origins, errors, limits, certificates, and the files of the pages."""

import contextlib
import http.client
import json
import os
import shutil
import signal
import socket
import ssl
import subprocess
from collections.abc import Callable
from pathlib import Path

import httpx
import pytest
from harness import ENVIRON, PROGRAMS, ROOT, Cluster, Server, need, until

NewCluster = Callable[..., Cluster]
JOB = {"recogniser": "absent", "photos": ["s3://bucket/a.jpg"]}


def connect(server: Server) -> socket.socket:
    return socket.create_connection(("127.0.0.1", int(server.web.split(":")[1])), timeout=60)


def assert_problem(answer: httpx.Response, status: int) -> None:
    assert (answer.status_code, answer.headers["content-type"]) == (status, "application/problem+json"), answer.text
    assert answer.json()["status"] == status and answer.json()["detail"]
    assert "default-src 'self'" in answer.headers["content-security-policy"]


def test_the_committed_openapi_is_current(cluster: Cluster, pytestconfig: pytest.Config) -> None:
    served, file = cluster.client(None).get("/v1/openapi.json").raise_for_status(), ROOT / "docs/openapi.json"
    if pytestconfig.getoption("--write-openapi"):
        file.write_bytes(served.content)
    assert served.json()["openapi"].startswith("3.1")
    assert served.json() == json.loads(file.read_bytes()), "run `make openapi`"


@pytest.mark.parametrize("mode", ["off", "optional", "required"])
def test_loopback_is_never_trusted_and_tokens_work(new_cluster: NewCluster, mode: str) -> None:
    cluster = new_cluster(config=f'tls.mode = "{mode}"', workers=0)
    forged = {"rebound-caller": "127.0.0.1:1 plain", "rebound-actor": "admin", "x-forwarded-for": "127.0.0.1"}
    for server in cluster.servers:
        for credentials in ({}, {"Authorization": "Bearer wrong"}, {"Cookie": "rebound="}, {"Cookie": "rebound=x"}):
            answer = cluster.client(None, server=server).get("/v1/jobs", headers=forged | credentials)
            assert_problem(answer, 401)
            assert answer.headers["www-authenticate"] == "Bearer"
        assert cluster.client("submitter", server=server).post("/v1/jobs", json=JOB).status_code == 201


def test_a_page_of_another_origin_changes_nothing(cluster: Cluster, environment: str) -> None:
    client = cluster.client(None)
    cookie = {"Cookie": f"other=1; rebound={cluster.token('submitter', environment)}"}
    for foreign in (
        {"Sec-Fetch-Site": "cross-site"},
        {"Sec-Fetch-Site": "same-site", "Origin": cluster.url},
        {"Origin": "http://127.0.0.1:1"},
        {"Origin": "null"},
    ):
        assert_problem(client.post("/v1/jobs", json=JOB, headers=cookie | foreign), 403)
    assert client.get("/v1/jobs", headers=cookie).json()["jobs"] == []
    for own in ({"Sec-Fetch-Site": "same-origin"}, {"Origin": cluster.url}):
        assert client.post("/v1/jobs", json=JOB, headers=cookie | own).status_code == 201
    assert "access-control-allow-origin" not in client.options("/v1/jobs", headers={"Origin": "null"}).headers


def test_every_error_is_a_problem(cluster: Cluster) -> None:
    client, as_json = cluster.client("submitter"), {"Content-Type": "application/json"}
    for path in ("/v1/nothing", "/assets/nothing.js", "/assets/%2e%2e/Cargo.toml", "/v1/jobs/x"):
        assert_problem(client.get(path), 404)
    for path in ("/v1/jobs/1/tasks/x", "/v1/jobs/%ff", "/v1/jobs?limit=x"):
        assert_problem(client.get(path), 400)
    for body in (b"{", b"[]", b"\xff"):
        assert_problem(client.post("/v1/jobs", content=body, headers=as_json), 400)
    assert_problem(client.post("/v1/jobs", content=b" " * (2**20 + 1), headers=as_json), 413)
    assert_problem(client.post("/v1/jobs", content=json.dumps(JOB)), 415)
    answer = client.delete("/v1/jobs")
    assert_problem(answer, 405)
    assert set(answer.headers["allow"].split(",")) == {"GET", "HEAD", "POST"}


def test_a_request_that_is_refused_unread_gets_its_answer_and_keeps_the_connection(cluster: Cluster) -> None:
    with contextlib.closing(http.client.HTTPConnection(cluster.servers[0].web)) as connection:
        for size in (10, 16 * 2**20, 10):
            connection.request("POST", "/v1/jobs", b" " * size)
            answer = connection.getresponse()
            assert (json.load(answer)["status"], answer.will_close) == (401, False)


def test_files_are_compressed_typed_and_cached(cluster: Cluster) -> None:
    client = cluster.client(None, server=cluster.servers[0])
    for path, kind in [("/", "text/html"), ("/rep", "text/html"), ("/assets/rep/sw.js", "text/javascript")]:
        packed, plain = client.get(path), client.get(path, headers={"Accept-Encoding": "identity"})
        assert packed.headers["content-type"].startswith(kind)
        assert (packed.headers["content-encoding"], plain.headers.get("content-encoding")) == ("gzip", None)
        assert packed.content == plain.content != b""
        assert client.get(path, headers={"If-None-Match": packed.headers["etag"]}).status_code == 304


def test_requests_are_counted_by_route(cluster: Cluster) -> None:
    server = cluster.servers[0]
    cluster.client("reader", server=server).get("/v1/jobs/12345")
    assert 'rebound_web_requests_total{route="/v1/jobs/{id}",status="404"}' in server.metrics()


def test_slow_senders_disturb_nobody_and_are_sent_away(cluster: Cluster) -> None:
    server, token = cluster.leader(), cluster.token("submitter")
    head = f"POST /v1/jobs HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {token}\r\nContent-Type: application/json\r\n"
    with contextlib.ExitStack() as stack:
        silent, in_head, *in_body = (stack.enter_context(connect(server)) for _ in range(102))
        in_head.sendall(head.encode())
        for sender in in_body:
            sender.sendall(f"{head}Content-Length: 100\r\n\r\n{{".encode())
        answer = cluster.client("reader", server=server).get("/v1/jobs")
        assert answer.status_code == 200 and answer.elapsed.total_seconds() < 5
        assert silent.recv(100) == in_head.recv(100) == b""
        assert {sender.recv(12) for sender in in_body} == {b"HTTP/1.1 408"}


def test_one_address_has_a_limit_of_connections(new_cluster: NewCluster) -> None:
    server = new_cluster(servers=1, config="web.connections_per_address = 2", workers=0).servers[0]

    def is_served(source: str) -> bool:
        with contextlib.closing(http.client.HTTPConnection(server.web, source_address=(source, 0))) as connection:
            with contextlib.suppress(ConnectionError):
                connection.request("GET", "/healthz")
                return connection.getresponse().status == 200
        return False

    with connect(server), connect(server):
        assert not is_served("127.0.0.1")
        assert is_served("127.0.0.2")
    until("there is room again", lambda: is_served("127.0.0.1"))


@pytest.mark.parametrize(("proxies", "seen"), [("[]", "127.0.0.1"), ('["127.0.0.0/8"]', "192.0.2.7")])
def test_the_audit_log_believes_only_trusted_proxies(new_cluster: NewCluster, proxies: str, seen: str) -> None:
    cluster = new_cluster(config=f"web.trusted_proxies = {proxies}", workers=0)
    client = cluster.client("submitter", server=cluster.followers()[0])
    client.post("/v1/jobs", json=JOB, headers={"X-Forwarded-For": "192.0.2.1, 192.0.2.7"}).raise_for_status()
    records = map(json.loads, cluster.run("audit", "list", "-o", "jsonl").splitlines())
    assert [record["from"] for record in records if record["action"] == "job.open"] == [seen]


def test_a_server_that_must_stop_tells_the_load_balancer_and_works_on(new_cluster: NewCluster) -> None:
    cluster = new_cluster(servers=1, config="web.drain_s = 60", workers=0)
    client, process = cluster.client("submitter"), cluster.servers[0].process
    assert process and client.get("/healthz").status_code == 200
    process.terminate()
    until("the health check fails", lambda: client.get("/healthz").status_code == 503)
    client.post("/v1/jobs", json=JOB).raise_for_status()


def test_a_load_balancer_can_find_the_leader(cluster: Cluster) -> None:
    def status(server: Server) -> int:
        return cluster.client("reader", server=server).get("/healthz", params={"leader": "true"}).status_code

    assert [status(server) for server in (cluster.leader(), *cluster.followers())] == [200, 503, 503]


def test_without_a_leader_callers_are_told_to_come_back(new_cluster: NewCluster) -> None:
    cluster = new_cluster(workers=0)
    last, other = cluster.followers()
    client = cluster.client("reader", server=last)
    other.kill()
    cluster.leader().kill()
    until("the server misses its leader", lambda: client.get("/healthz").status_code == 503)
    answer = client.get("/v1/jobs")
    assert_problem(answer, 503)
    assert answer.headers["retry-after"] == "1"
    assert client.get("/v1/settings").json() == {"photo_pixels": 2560, "jpeg_quality": 0.85}


def test_the_clusters_certificate_serves_both_versions_of_http(new_cluster: NewCluster) -> None:
    cluster = new_cluster(servers=1, config="web.plain = false", workers=0)
    for http2, version in [(False, "HTTP/1.1"), (True, "HTTP/2")]:
        with httpx.Client(base_url=cluster.url, http2=http2, verify=False, trust_env=False) as client:
            answer = client.get("/v1/jobs", headers={"Cookie": f"__Host-rebound={cluster.token('reader')}"})
            assert (answer.status_code, answer.http_version) == (200, version)
            assert client.get("/v1/jobs", headers={"Cookie": f"rebound={cluster.token('reader')}"}).status_code == 401


def test_a_handshake_takes_one_hello(new_cluster: NewCluster) -> None:
    need("openssl", shutil.which("openssl"), "install the package openssl")
    server = new_cluster(servers=1, config="web.plain = false", workers=0).servers[0]
    # As a browser does, offer three curves, and send a key only for the first.
    command = ["openssl", "s_client", "-msg", "-groups", "X25519:P-256:P-384", "-connect", server.web]
    trace = subprocess.run(command, input="", check=True, capture_output=True, text=True, timeout=60).stdout
    assert trace.count("ClientHello") == 1, trace


def test_an_own_certificate_is_renewed_without_a_restart(new_cluster: NewCluster, tmp_path: Path) -> None:
    need("openssl", shutil.which("openssl"), "install the package openssl")
    certificate, key = tmp_path / "cert.pem", tmp_path / "key.pem"

    def renew() -> str:
        command = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=shelves.example".split()
        subprocess.run([*command, "-out", certificate, "-keyout", key], check=True, capture_output=True)
        return certificate.read_text()

    first = renew()
    config = f'[web]\nplain = false\ncertificate = "{certificate}"\nkey = "{key}"'
    server = new_cluster(servers=1, config=config, workers=0).servers[0]
    address = ("127.0.0.1", int(server.web.split(":")[1]))
    assert ssl.get_server_certificate(address) == first
    key.write_text("half a file")
    until("a warning", lambda: "keeps its old certificate" in server.log.read_text())
    assert ssl.get_server_certificate(address) == first
    second = renew()
    until("the new certificate", lambda: ssl.get_server_certificate(address) == second)


def test_the_address_of_rebound_dev_outlives_a_server() -> None:
    command = [str(PROGRAMS / "rebound"), *"dev --burst 0 --workers 1 -o json".split()]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env=ENVIRON) as dev:
        try:
            assert dev.stdout and dev.stderr
            access = json.loads(dev.stdout.readline())
            url, token = access["url"], {"Authorization": f"Bearer {access['token']}"}
            page, secret = access["link"].split("#")
            assert page == f"{url}/signin"
            assert httpx.post(f"{url}/v1/session", json={"secret": secret}, timeout=30).json()["role"] == "admin"
            os.kill(int(next(line for line in dev.stderr if "server 1: process" in line).split()[-1]), signal.SIGKILL)

            def answers() -> bool:
                with contextlib.suppress(httpx.TransportError):
                    return httpx.get(f"{url}/v1/jobs", headers=token, timeout=30).status_code == 200
                return False

            until("another server answers", answers)
        finally:
            dev.send_signal(signal.SIGINT)
            dev.communicate(timeout=60)
