"""What goes wrong with backups and files in daily use. Either nothing is lost, or `rebound check` objects."""

import http.client
import http.server
import shutil
import subprocess
import threading

import pytest
import test_backups
from harness import ENVIRON, need, until
from seaweedfs import SeaweedFS
from test_backups import answer, import_picture, photos_of, rebound, restart, upload
from test_uploads import Visit

site = test_backups.site


def check(cluster):
    return rebound("check", "--server", cluster.addresses(), *cluster.admin).stdout


def says(cluster, words):
    until(f"the check says {words!r}", lambda: words in check(cluster), pause=0.3)


def stop(server, code=0):
    server.process.terminate()
    assert server.process.wait(60) == code
    server.kill()


def test_unread_damage_is_mended_in_the_store_and_in_the_backups(site):
    cluster = site.start(1, site.backups(scrub_every_s=1) + "files.scrub_every_s = 1")
    site.tested()
    upload(Visit(cluster.client("rep")), "01", "02")
    site.copied(cluster)
    stored, piece = min(cluster.servers[0].data.glob("files/~uploads/*/*/*")), site.pieces("~uploads/*/*/*")[1]
    whole, full = stored.read_bytes(), site.head()["full"]
    for path in (stored, piece, site.pieces("log/*")[-1]):
        path.write_bytes(b"rot")
    until("the store is mended", lambda: stored.read_bytes() == whole)
    until("the backups are mended", lambda: piece.read_bytes() != b"rot" and site.head()["full"] != full)
    site.copied(cluster)
    assert answer(*site.verify())["problems"] == []


@pytest.mark.parametrize("source", ["backups", "sender"])
def test_lost_files_are_put_back(site, source):
    cluster = site.start(1, site.backups() if source == "backups" else "")
    (server,), visit = cluster.servers, Visit(cluster.client("rep"))
    picture, photos = import_picture(cluster, "default"), upload(visit, "01")
    client = cluster.client("operator")
    shot = client.get(picture).content
    if source == "backups":
        site.copied(cluster)
    server.kill()
    shutil.rmtree(server.data / "files")
    server.start()
    cluster.leader()
    if source == "sender":
        says(cluster, "lost=2")
        visit.put("01", photos["01"], 200)
        files = [("files", ("products.csv", b"sku,name\n1001,Oat\n")), ("files", ("1001.png", shot))]
        client.post("/v1/imports?after=1", files=files).raise_for_status()
    until("the photo is back", lambda: photos_of(cluster, "monday") == photos)
    says(cluster, "lost=0")


def test_an_empty_mount_point_is_used_only_when_it_is_accepted(site):
    cluster = site.start(1, site.backups())
    (server,) = cluster.servers
    site.tested()
    server.kill()
    site.place.rename(site.folder / "unmounted")
    site.place.mkdir()
    server.start()
    says(cluster, "is empty, or is another one")
    assert not site.pieces("*") and "on the disk of the data" in server.log.read_text()
    site.accept(cluster)
    site.tested()
    says(cluster, "backup_failures=0")


@pytest.mark.parametrize("was_being_written", [None, "head.json"])
def test_no_file_lands_on_the_mount_point_after_an_unmount(site, was_being_written):
    cluster = site.start(1, site.backups(log_every_s=3600))
    site.tested()
    site.place.rename(site.folder / "unmounted")
    site.place.mkdir()
    if was_being_written:
        (path,) = site.folder.glob(f"unmounted/*/{was_being_written}")
        (site.place / path.parent.name).mkdir(exist_ok=True)
        shutil.copy(path, site.place / path.parent.name)
    upload(Visit(cluster.client("rep")), "01")
    says(cluster, "is empty, or is another one")
    assert not site.pieces("~uploads")


def test_backups_end_only_on_purpose(site):
    cluster = site.start(1, site.backups())
    site.tested()
    end = ["--server", cluster.addresses(), *cluster.admin, "operator", "backup", "end", site.place]
    assert rebound(*end).returncode != 0
    restart(cluster.servers[0], "")
    says(cluster, f"the settings of server 1 lack {site.place}")
    until("the metric", lambda: cluster.servers[0].metric("rebound_backup_failures") == 1)
    assert rebound(*end).returncode == 0
    until("the alarm ends", lambda: "backup_failures" not in check(cluster), pause=0.3)


def test_a_full_disk_is_freed(site):
    mounted = subprocess.run(["mount", "-t", "tmpfs", "-o", "size=2m", "none", site.place], check=False)
    need("namespaces", mounted.returncode == 0, "run as root")
    site.stack.callback(subprocess.run, ["umount", "--lazy", site.place], check=True)
    cluster = site.start(1, site.backups(full_every_s=1))
    site.tested()
    until("several full backups", lambda: len(site.pieces("full/*/*-last")) >= 6)
    cluster.servers[0].kill()
    with pytest.raises(OSError, match="No space"):
        (site.place / "other").write_bytes(bytes(2 << 20))
    first = site.pieces("full/*")[0]
    restart(cluster.servers[0], site.backups(full_every_s=1))
    until("a failure", lambda: "the full backup fails" in cluster.servers[0].log.read_text())
    # After this entry, a full backup is due as soon as the server starts.
    cluster.run("operator", "ping")
    restart(cluster.servers[0], site.backups(full_every_s=1, keep_days=0))
    until("the old ones go", lambda: not first.exists())
    site.copied(cluster)


@pytest.mark.parametrize(("servers", "leader_at"), [(1, 0), (3, 0), (3, 2)])
def test_a_clean_stop_loses_nothing(site, servers, leader_at):
    old = site.start(servers, site.backups(log_every_s=3600))
    site.tested()
    photos, picture = upload(Visit(old.client("rep")), "01", "02"), import_picture(old, "default")
    order = old.followers()
    order.insert(leader_at, old.leader())
    for server in order:
        stop(server)
    assert answer(*site.verify())["index"] == site.head()["files_index"]
    new = site.restore(old, 1, "", site.place, "--key", site.key)
    assert photos_of(new, "monday") == photos
    assert new.client("operator").get(picture).is_success


def test_a_stop_says_if_its_last_copy_fails(site):
    (server,) = site.start(1, site.backups()).servers
    site.tested()
    site.place.rename(site.folder / "unmounted")
    stop(server, 1)
    assert "the last copy to the backups has failed" in server.log.read_text()


def test_pieces_honour_the_group(site):
    site.place.chmod(0o2770)
    (server,) = site.start(1, site.backups()).servers
    site.tested()
    server.kill()
    assert {path.stat().st_mode & 0o7777 for path in site.place.rglob("[!.]*")} == {0o660, 0o2770}
    assert not any(path.stat().st_mode & 0o077 for path in server.data.iterdir())


class Gate(http.server.BaseHTTPRequestHandler):
    """Stands before S3, and refuses each request for which the server's `allows` is false."""

    def relay(self):
        body, key = self.rfile.read(int(self.headers.get("Content-Length", 0))), self.path.split("?")[0]
        if not self.server.allows(self.command, key):
            self.send_error(403)
            return
        s3 = http.client.HTTPConnection("127.0.0.1", self.server.s3_port)
        s3.request(self.command, self.path, body, dict(self.headers))
        reply = s3.getresponse()
        self.send_response_only(reply.status)
        for name, value in reply.getheaders():
            if name.lower() != "transfer-encoding":
                self.send_header(name, value)
        self.end_headers()
        self.wfile.write(reply.read())
        s3.close()

    do_GET = do_PUT = do_HEAD = do_DELETE = relay  # noqa: N815


def gated_bucket(site, monkeypatch, allows):
    """A place behind a gate. Commands reach it directly."""
    s3 = site.stack.enter_context(SeaweedFS(site.folder / "s3"))
    site.stack.enter_context(s3.bucket("vault"))
    for name, value in s3.environ().items():
        monkeypatch.setitem(ENVIRON, name, value)
    gate = site.stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Gate))
    gate.allows, gate.s3_port = allows, s3.ports["s3.port"]
    threading.Thread(target=gate.serve_forever, daemon=True).start()
    site.stack.callback(gate.shutdown)
    return {"url": "s3://vault/", "endpoint": f"http://127.0.0.1:{gate.server_port}"}


def reaches_the_bucket(cluster):
    applied = cluster.leader().health()["applied"]

    def has_arrived():
        return any((one["index"] or 0) >= applied for one in answer("list", "s3://vault/")["clusters"])

    until("the bucket catches up", has_arrived, 45, 0.5)


@pytest.mark.world
def test_a_request_that_hangs_is_given_up_soon(site, monkeypatch):
    hangs, is_over = threading.Semaphore(0), threading.Event()

    def allows(method, key):
        return not (method == "PUT" and "/log/" in key and hangs.acquire(blocking=False) and is_over.wait())

    cluster = site.start(1, site.backups(place=[gated_bucket(site, monkeypatch, allows)]))
    site.stack.callback(is_over.set)
    reaches_the_bucket(cluster)
    hangs.release()
    cluster.run("operator", "ping")
    reaches_the_bucket(cluster)
    assert not hangs.acquire(blocking=False)


@pytest.mark.world
def test_a_write_once_bucket_works(site, monkeypatch):
    written = []

    def allows(method, key):
        if method == "PUT":
            written.append(key)
            return written.count(key) == 1
        return method != "DELETE"

    backups = site.backups(place=[gated_bucket(site, monkeypatch, allows) | {"write_once": True}], keep_days=0)
    old = site.start(1, backups)
    visit = Visit(old.client("rep"))
    photos = upload(visit, "01")
    reaches_the_bucket(old)
    restart(old.servers[0], backups)
    old.leader()
    photos |= upload(visit, "02")
    reaches_the_bucket(old)
    says(old, "backup_failures=0")
    stop(old.servers[0])
    assert "old backups are not deleted" not in old.servers[0].log.read_text()
    assert photos_of(site.restore(old, 1, "", "s3://vault/", "--key", site.key), "monday") == photos
