"""Uploads, from the route to the worker."""

import contextlib
import hashlib
import json
import os
import signal
import socket
import struct
import zlib
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from urllib.parse import quote

import httpx
import pytest
from harness import ENVIRON, Cluster, Server, clusters, until
from seaweedfs import SeaweedFS

Json = dict[str, Any]

PLACE = b"52.5200N 13.4050E"
MIB = 1 << 20


def chunk(kind: bytes, body: bytes) -> bytes:
    return struct.pack(">I", len(body)) + kind + body + struct.pack(">I", zlib.crc32(kind + body))


def png(side: int = 32, pixels: Callable[[int], bytes] = os.urandom) -> bytes:
    """A grey picture without metadata: new noise, unless `pixels` makes its rows."""
    rows = b"".join(b"\0" + pixels(side) for _ in range(side))
    header = chunk(b"IHDR", struct.pack(">IIBBBBB", side, side, 8, 0, 0, 0, 0))
    return b"\x89PNG\r\n\x1a\n" + header + chunk(b"IDAT", zlib.compress(rows, 1)) + chunk(b"IEND", b"")


def with_metadata(picture: bytes) -> bytes:
    return picture[:33] + chunk(b"tEXt", b"Location\0" + PLACE) + picture[33:] + PLACE


class Visit:
    """An open visit, as one client sees it."""

    def __init__(self, client: httpx.Client, name: str = "monday") -> None:
        self.client, self.name, self.path = client, name, f"/v1/visits/{quote(name, safe='')}"
        client.put(self.path, json={"store": "S0001"}).raise_for_status()

    def url(self, photo: str) -> str:
        return f"{self.path}/photos/{quote(photo, safe='')}"

    def put(self, photo: str, content: bytes | Iterator[bytes], status: int = 201, **params: str) -> Json:
        answer = self.client.put(self.url(photo), content=content, params=params)
        assert answer.status_code == status, answer.text
        return answer.json()

    def photos(self, **params: str) -> dict[str, Json]:
        listed = self.client.get(f"{self.path}/photos", params=params).raise_for_status()
        return {photo["id"]: photo for photo in listed.json()["photos"]}

    def read(self, photo: str) -> Json:
        """Waits until a worker is done with the photo."""
        until(f"{photo} is read", lambda: self.photos()[photo]["state"] not in ("waiting", "reading"), 90)
        return self.photos()[photo]

    def report(self) -> Json:
        self.client.post(f"{self.path}/done").raise_for_status()
        return self.client.get(f"{self.path}/report", headers={"Prefer": "wait=60"}).raise_for_status().json()


def stored(server: Server, environment: str) -> list[str]:
    return sorted(path.name for path in server.data.glob(f"files/~uploads/*/{environment}/*"))


@pytest.fixture(scope="module")
def cluster(pytestconfig: pytest.Config, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """These tests count arriving uploads. The shared cluster keeps the unfinished ones of other tests for an hour."""
    with clusters(pytestconfig, tmp_path_factory) as start:
        yield start()


def arriving(server: Server) -> int:
    """Uploads may wait in memory, and other servers' copies count only as files."""
    return max(int(server.metric("rebound_uploads_arriving")), len(list(server.data.glob("files/.incoming/*"))))


def usage(cluster: Cluster, environment: str, *change: object) -> Json:
    words = ["set", *change] if change else ["show"]
    return json.loads(cluster.run("--in-environment", environment, "uploads", *words, "-o", "json"))


def begin_upload(server: Server, token: str, path: str, length: int | None, *headers: str) -> socket.socket:
    """A connection on which the head of an upload is sent. Without a length, the body must come in chunks."""
    host, port = server.web.split(":")
    connection = socket.create_connection((host, int(port)), timeout=60)
    size = f"Content-Length: {length}" if length else "Transfer-Encoding: chunked"
    lines = [f"PUT {path} HTTP/1.1", f"Host: {server.web}", f"Authorization: Bearer {token}", size, *headers]
    connection.sendall("\r\n".join([*lines, "", ""]).encode())
    return connection


def status_of(connection: socket.socket) -> int:
    with connection.makefile("rb") as answer:
        return int(answer.readline().split()[1])


def use(cluster: Cluster, recogniser: str, environment: str = "default") -> str:
    """Chooses an environment's recogniser, which a rep cannot. Returns the environment."""
    cluster.run("operator", "environment", "set", environment, "--recogniser", recogniser)
    return environment


@pytest.fixture
def environment(cluster: Cluster, environment: str) -> str:
    return use(cluster, "digest", environment)


@pytest.fixture
def visit(cluster: Cluster, environment: str) -> Visit:
    return Visit(cluster.client("rep", environment))


def test_a_photo_loses_its_metadata_and_counts_once_through_any_server(
    cluster: Cluster, environment: str, visit: Visit
) -> None:
    picture = png(512)
    sent = with_metadata(picture)
    clients = [cluster.client("rep", environment, server) for server in cluster.servers] * 2
    with ThreadPoolExecutor(len(clients)) as senders:
        answers = list(senders.map(lambda client: client.put(visit.url("01"), content=sent), clients))
    assert sorted(answer.status_code for answer in answers) == [200] * 5 + [201]
    assert len({answer.json()["job"] for answer in answers}) == 1
    visit.put("01", sent + b"more", status=409)
    for client in clients[:3]:
        got = client.get(visit.url("01"))
        assert (got.headers["content-type"], got.content) == ("image/png", picture)
    job = visit.read("01")["job"]
    results = cluster.run("--in-environment", environment, "job", "results", job, "-o", "json")
    assert hashlib.sha256(picture).hexdigest() in results
    assert [(photo["id"], photo["uri"]) for photo in visit.report()["shelves"]] == [("01", "upload:///monday/01")]
    assert visit.put("01", sent, status=200)["job"] == job
    assert usage(cluster, environment)["bytes"] == len(picture)
    until("one copy on each server", lambda: all(len(stored(one, environment)) == 1 for one in cluster.servers))


def test_a_copy_that_arrives_after_its_deletion_does_not_stay(cluster: Cluster, environment: str) -> None:
    visit = Visit(cluster.client("rep", environment, cluster.leader()))
    visit.put("01", png())
    slow, picture = cluster.followers()[0], png(2048)
    slow.process.send_signal(signal.SIGSTOP)
    try:
        with ThreadPoolExecutor(3) as senders:
            answers = list(senders.map(lambda _: visit.client.put(visit.url("02"), content=picture), range(3)))
    finally:
        slow.process.send_signal(signal.SIGCONT)
    assert sorted(answer.status_code for answer in answers) == [200, 200, 201]
    until("the copies have arrived", lambda: len(stored(slow, environment)) >= 2 and not arriving(slow))
    until("only two photos stay", lambda: all(len(stored(one, environment)) == 2 for one in cluster.servers))


def test_a_photo_belongs_to_its_rep_and_its_environment(cluster: Cluster, environment: str, visit: Visit) -> None:
    picture = png()
    visit.put("01", picture)
    elsewhere = cluster.new_environment()
    for other in [cluster.client("rep", environment, name="other"), cluster.client("operator", elsewhere)]:
        answers = [other.get(visit.url("01")), other.get(f"{visit.path}/photos"), other.delete(visit.url("01"))]
        answers += [other.put(visit.url("02"), content=picture), other.delete(f"{visit.path}/photos")]
        assert [answer.status_code for answer in answers] == [404] * 5
    reader = cluster.client("reader", environment)
    assert reader.get(visit.url("01")).content == picture
    assert reader.delete(visit.url("01")).status_code == 403
    assert reader.get(f"/v1/pictures/{hashlib.sha256(picture).hexdigest()}").status_code == 404
    token = visit.client.post(f"{visit.path}/shares", json={}).raise_for_status().json()["secret"]
    guest = {"Authorization": f"Bearer {token}"}
    cluster.settle()
    assert reader.get(visit.url("01"), headers=guest).content == picture
    assert reader.put(visit.url("02"), content=picture, headers=guest).status_code == 403
    uris = cluster.folder / f"{environment}.txt"
    uris.write_text("upload:///monday/01\n")
    with pytest.raises(AssertionError, match="upload"):
        cluster.run("--in-environment", elsewhere, "submit", uris, "--recogniser", "digest")


def test_a_photo_may_be_given_by_its_url(cluster: Cluster, environment: str) -> None:
    visit = Visit(cluster.client("submitter", environment))
    url = cluster.photos.add(png())

    def put(photo: str, body: object) -> int:
        return visit.client.put(visit.url(photo), json=body).status_code

    assert [put("01", {"url": f"{url}?sign={n}"}) for n in (1, 2)] == [201, 200]
    assert put("01", {"url": cluster.photos.add(png())}) == 409
    for bad in [{"url": "file:///photos/a.jpg"}, {"url": "upload:///monday/01"}, {"url": ""}, {"uri": url}, []]:
        assert put("02", bad) == 400, bad
    assert visit.client.get(visit.url("01")).status_code == 404
    assert [(photo["id"], photo["uri"]) for photo in visit.report()["shelves"]] == [("01", url)]


def test_bad_uploads_get_clear_answers_and_leave_nothing(cluster: Cluster, environment: str, visit: Visit) -> None:
    server, token, large = cluster.followers()[0], cluster.token("rep", environment), png(2048)
    heic = b"\0\0\0\x18ftypheic" + bytes(4 * MIB)
    assert "Most Compatible" in visit.put("a", heic, status=415)["detail"]
    for other in [b"", b"<html>", b"GIF89a" + bytes(100)]:
        assert "JPEG, PNG or WebP" in visit.put("a", other, status=415)["detail"]
    assert "cut short" in visit.put("a", large[:-100], status=400)["detail"]
    assert visit.put("a", png(), status=400, replaces="nothing")["field"] == "replaces"
    assert "32 MiB" in visit.put("a", large + bytes(29 * MIB), status=413)["detail"]
    assert "32 MiB" in visit.put("a", iter([large, *[bytes(MIB)] * 29]), status=413)["detail"]

    # A client that waits for leave to send gets the refusal instead.
    refused = [(token, visit.url("a"), 33 * MIB, 413), (token, "/v1/visits/none/photos/a", 9, 404)]
    refused.append((cluster.token("reader", environment), visit.url("a"), 9, 403))
    for bearer, path, announced, status in refused:
        with begin_upload(server, bearer, path, announced, "Expect: 100-continue") as connection:
            assert status_of(connection) == status

    # All of the picture has come, but not all that was announced.
    for length, body in [(len(large) + 1, large), (None, b"%x\r\n%s\r\n" % (len(large), large))]:
        with begin_upload(server, token, visit.url("a"), length) as connection:
            connection.sendall(body)
            until("the bytes arrive", lambda: arriving(server))
        until("they are deleted", lambda: not arriving(server))
    assert visit.photos() == {}
    assert not any(stored(one, environment) or arriving(one) for one in cluster.servers)
    visit.put("a", large)


def test_a_hundred_slow_senders_disturb_nobody(cluster: Cluster, environment: str, visit: Visit) -> None:
    server, token = cluster.leader(), cluster.token("rep", environment)
    pictures = [png() for _ in range(100)]
    with contextlib.ExitStack() as stack:
        slow = []
        for number, picture in enumerate(pictures):
            slow.append(stack.enter_context(begin_upload(server, token, visit.url(f"{number:03}"), len(picture))))
            slow[-1].sendall(picture[:500])
        until("all have begun", lambda: arriving(server) == 100)
        quick = Visit(cluster.client("rep", environment, server), "quick")
        quick.put("01", png(512))
        quick.read("01")
        assert arriving(server) == 100
        for connection, picture in zip(slow[1:], pictures[1:], strict=True):
            connection.sendall(picture[500:])
        assert [status_of(connection) for connection in slow] == [408] + [201] * 99
    assert len(visit.photos()) == 99
    assert not arriving(server)


def test_names_stay_text(cluster: Cluster, environment: str) -> None:
    name = "<img src=x onerror=alert(1)> ü%20?#&'\"\\"
    visit = Visit(cluster.client("rep", environment), name)
    picture = png()
    assert visit.put(name, picture)["id"] == name
    assert visit.client.get(visit.url(name)).content == picture
    for bad in ["a\nb", "a\0", "\x1b[31m", "a/b", "../x", "x" * 65]:
        assert visit.put(bad, picture, status=400)["field"] == "photo"
        assert visit.client.delete(visit.url(bad)).status_code == 400
        assert visit.client.get(visit.url(bad)).status_code == 404
    assert [photo["id"] for photo in visit.report()["shelves"]] == [name]
    results = cluster.run("--in-environment", environment, "job", "results", visit.read(name)["job"], "-o", "json")
    assert hashlib.sha256(picture).hexdigest() in results
    page = cluster.folder / f"{environment}.html"
    cluster.run("--in-environment", environment, "report", name, "--page", page)
    assert "<img src=x" not in page.read_text()


def test_quota_deletion_and_retention(cluster: Cluster, environment: str, visit: Visit) -> None:
    usage(cluster, environment, "--quota-mib", 1)
    first, second = png(800), png(800)
    visit.put("01", first)
    assert "over its limit" in visit.put("02", second, status=429)["detail"]
    assert "over its limit" in visit.put("02", iter([second]), status=429)["detail"]
    visit.put("01", first, status=200)
    for _ in range(2):
        assert visit.client.delete(visit.url("01")).status_code == 204
    assert visit.client.get(visit.url("01")).status_code == 404
    assert visit.put("01", first, status=200)["state"] == "deleted"
    until("nothing is left", lambda: not any(stored(one, environment) for one in cluster.servers))
    visit.put("02", second)
    assert [photo["id"] for photo in visit.report()["shelves"]] == ["02"]
    assert usage(cluster, environment, "--retention", "1s")["retention_seconds"] == 1
    until("the photo expires", lambda: visit.photos()["02"]["state"] == "deleted")
    until("its bytes are gone", lambda: not any(stored(one, environment) for one in cluster.servers), 60)
    assert usage(cluster, environment)["photos"] == 0
    assert [photo["id"] for photo in visit.report()["shelves"]] == ["02"]


def test_a_full_store_refuses_uploads_until_photos_are_deleted(new_cluster: Callable[..., Cluster]) -> None:
    cluster = new_cluster(servers=1, config="[files]\nenvironment_quota_mib = 2", workers=0)
    visit = Visit(cluster.client("rep"))
    first = png(900)
    visit.put("01", first)
    assert "files.environment_quota_mib" in visit.put("02", png(1200), status=429)["detail"]
    visit.put("01", first, status=200)
    assert visit.client.delete(f"{visit.path}/photos").status_code == 204
    visit.put("02", png(900))


def test_a_bad_photo_is_sent_back_while_the_visit_is_open(cluster: Cluster, environment: str, tmp_path: Path) -> None:
    cluster.add_worker("shelf")
    cluster.run("photos", "render", "--out", tmp_path / "shelves", "--count", 1, "--seed", 7)
    good = next((tmp_path / "shelves").rglob("*.jpg")).read_bytes()
    visit = Visit(cluster.client("rep", use(cluster, "shelf", environment)))
    visit.put("01", png(640, bytes))
    visit.put("02", good[: len(good) // 2])
    dark, half = visit.read("01"), visit.read("02")
    assert (dark["state"], half["state"]) == ("retake", "failed")
    assert "dark" in dark["faults"] and "too dark" in dark["reason"] and "cut short" in half["error"]
    assert "dunkel" in visit.photos(language="de")["01"]["reason"]
    visit.client.delete(visit.url("02")).raise_for_status()
    visit.put("03", good, replaces="01")
    assert visit.read("03")["state"] == "good"
    assert [photo["state"] for photo in visit.photos().values()] == ["replaced", "deleted", "good"]
    report = visit.report()
    assert ([photo["id"] for photo in report["shelves"]], report["retakes"]) == (["03"], [])
    cluster.run("--in-environment", environment, "report", visit.name, "--page", tmp_path / "page.html")
    assert "data:image/jpeg;base64," in (tmp_path / "page.html").read_text()


@pytest.fixture
def bucket(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[httpx.Client]:
    """A client of an empty bucket named `photos` in SeaweedFS. Programs that start later use it as S3."""
    with SeaweedFS(tmp_path) as server, server.bucket("photos") as client:
        for name, value in server.environ().items():
            monkeypatch.setitem(ENVIRON, name, value)
        yield client


@pytest.mark.parametrize("store", ["folder", "s3"])
def test_a_confirmed_photo_survives_the_server_that_took_it(
    store: str, request: pytest.FixtureRequest, new_cluster: Callable[..., Cluster]
) -> None:
    config, bucket = "", None
    if store == "s3":
        bucket = request.getfixturevalue("bucket")
        config = 'files.bucket = "s3://photos/rebound/"'
    cluster = new_cluster(config=config, workers=0)
    use(cluster, "digest")

    def copies() -> list[int]:
        if bucket:
            return [bucket.get("", params={"list-type": 2, "prefix": "rebound/~uploads/"}).text.count("<Key>")]
        return [len(stored(server, "default")) for server in cluster.living()]

    taker = cluster.leader()
    pictures = {"01": png(512), "02": png(512)}
    visit = Visit(cluster.client("rep", server=taker))
    jobs = {photo: visit.put(photo, picture)["job"] for photo, picture in pictures.items()}
    taker.kill()

    visit.client = cluster.client("rep", server=cluster.followers()[0])
    cluster.add_worker()
    for photo, picture in pictures.items():
        assert visit.put(photo, picture, status=200)["job"] == jobs[photo]
        assert visit.client.get(visit.url(photo)).content == picture
        visit.read(photo)
        assert hashlib.sha256(picture).hexdigest() in cluster.run("job", "results", jobs[photo], "-o", "json")

    # The server that is down misses one upload and one deletion, and catches up with both.
    visit.put("03", png())
    visit.client.delete(visit.url("01")).raise_for_status()
    until("two photos are left", lambda: set(copies()) == {2})
    taker.start()
    until("all servers agree", lambda: len({tuple(stored(one, "default")) for one in cluster.servers}) == 1, 60)
    assert set(copies()) == {2}
    assert [photo["id"] for photo in visit.report()["shelves"]] == ["02", "03"]
    assert visit.client.delete(f"{visit.path}/photos").status_code == 403, "she has finished the visit"
    cluster.client("operator").delete(f"{visit.path}/photos").raise_for_status()
    until("nothing is left", lambda: set(copies()) == {0})
