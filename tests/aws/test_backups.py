"""Automatic backups with real processes: in folders, on SeaweedFS, and on moto with KMS."""

import contextlib
import datetime
import functools
import itertools
import json
import os
import shutil
import subprocess
import threading
import time
import tomllib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest
from account import Account
from balancer import Balancer
from harness import ENVIRON, PROGRAMS, Cluster, Server, need, toml, until
from seaweedfs import SeaweedFS
from test_uploads import Visit, png, use

Json = dict[str, Any]
# How long anything may take on a busy machine, in seconds.
PATIENCE = 180


def rebound(*words: object) -> subprocess.CompletedProcess[str]:
    command = [str(word) for word in (PROGRAMS / "rebound", *words)]
    return subprocess.run(command, check=False, capture_output=True, text=True, env=ENVIRON, timeout=600)


def answer(*words: object) -> Json:
    """The JSON of a `rebound operator backup` command, which must succeed."""
    done = rebound("operator", "backup", *words, "-o", "json")
    assert done.returncode == 0, done.stderr
    return dict(json.loads(done.stdout))


def refusal(*words: object) -> str:
    """The message of a `rebound operator backup` command, which must fail."""
    done = rebound("operator", "backup", *words)
    assert done.returncode == 1, done
    return done.stderr


def now() -> str:
    return datetime.datetime.now(datetime.UTC).isoformat()


class Site:
    """Starts and restores clusters. `place` is a folder for their backups, and `key` opens them."""

    def __init__(self, folder: Path, stack: contextlib.ExitStack) -> None:
        self.folder, self.stack, self.numbers = folder, stack, itertools.count(1)
        self.place, self.key = folder / "place", folder / "backup.key"
        self.place.mkdir()
        subprocess.run(["age-keygen", "-o", self.key], check=True, capture_output=True)

    def backups(self, **settings: object) -> str:
        """The section `backups`; by default with the folder, and a copy of the log each second."""
        defaults = {"key": str(self.key), "log_every_s": 1, "place": [{"url": str(self.place)}]}
        chosen = {name: value for name, value in (defaults | settings).items() if value is not None}
        return f"backups = {toml(chosen)}\n"

    def new(self) -> Cluster:
        folder = self.folder / f"cluster-{next(self.numbers)}"
        folder.mkdir()
        cluster = Cluster(folder)
        self.stack.callback(cluster.stop)
        return cluster

    def start(self, servers: int, config: str) -> Cluster:
        cluster = self.new().start(servers, config, workers=0)
        use(cluster, "digest")
        return cluster

    def configure(self, servers: int, config: str) -> Cluster:
        """A cluster at new addresses, whose servers have nothing but their settings."""
        cluster = self.new()
        cluster.servers = [Server(number, cluster.folder) for number in range(1, servers + 1)]
        members = [{"id": one.id, "peer": one.peer, "client": one.address} for one in cluster.servers]
        for one in cluster.servers:
            listen = {"client": one.address, "peer": one.peer, "http": one.http, "web": one.web}
            own = {"cluster": "test", "server": one.id, "data_dir": str(one.data), "listen": listen}
            own |= {"members": members, "tls": {"mode": "optional"}, "web": {"plain": True}}
            one.config.write_text("".join(f"{key} = {toml(value)}\n" for key, value in own.items()) + config)
        return cluster

    def restore(self, old: Cluster, servers: int, config: str, place: object, *options: object) -> Cluster:
        """Restores as the manual says, and starts the servers. The old cluster's users keep their tokens."""
        cluster = self.configure(servers, config)
        first, *others = cluster.servers
        done = answer("restore", place, "--config", first.config, *options)
        print("restored:", done)
        for one in others:
            same = ["--cluster", done["from"], "--index", done["index"], "--token", done["token"]]
            assert answer("restore", place, "--config", one.config, *same)["cluster"] == done["cluster"]
        for one in cluster.servers:
            one.start()
        cluster.leader()
        cluster.balancer = Balancer([one.url for one in cluster.servers], False)
        cluster.url, cluster.admin, cluster.tokens = (cluster.balancer.url, old.admin, dict(old.tokens))
        return cluster

    def head(self) -> Json:
        """The head of the only history in the folder; empty while there is none."""
        return next((dict(json.loads(path.read_text())) for path in self.place.glob("*/head.json")), {})

    def copied(self, cluster: Cluster) -> None:
        """Waits until the folder has all that the cluster has by now."""
        applied = cluster.leader().health()["applied"]
        until("the backups catch up", lambda: self.head().get("files_index", 0) >= applied, PATIENCE)

    def accept(self, cluster: Cluster) -> None:
        """Lets the backups begin anew in the emptied folder."""
        until("the alarm", lambda: "backup accept" in cluster.leader().log.read_text(), PATIENCE)
        cluster.run("operator", "backup", "accept", self.place)

    def tested(self) -> None:
        until("a test restore", lambda: (self.head().get("test") or {}).get("outcome") == "passed", PATIENCE)

    def pieces(self, pattern: str) -> list[Path]:
        return sorted(path for path in self.place.glob(f"*/{pattern}") if not path.name.startswith("."))

    def verify(self, *options: object) -> list[object]:
        return ["verify", self.place, "--key", self.key, *options]


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    need("age", shutil.which("age"), "install the package age")
    monkeypatch.setitem(ENVIRON, "AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setitem(ENVIRON, "XDG_CONFIG_HOME", str(tmp_path))
    with contextlib.ExitStack() as stack:
        yield Site(tmp_path, stack)


def import_picture(cluster: Cluster, environment: str) -> str:
    """Imports a catalogue with one picture, and returns the picture's path in the API."""
    client = cluster.client("operator", environment)
    files = [("files", ("products.csv", b"sku,name\n1001,Oat\n")), ("files", ("1001.png", png(128)))]
    client.post("/v1/imports?after=0", files=files).raise_for_status()
    (digest,) = client.get("/v1/products?search=1001").json()["products"][0]["pictures"]
    return f"/v1/pictures/{digest}"


def photos_of(cluster: Cluster, visit: str) -> dict[str, bytes]:
    """The content of each photo of a visit."""
    client, path = cluster.client("rep"), f"/v1/visits/{visit}/photos"
    listed = client.get(path)
    photos = [] if listed.status_code == 404 else listed.raise_for_status().json()["photos"]
    fetched = {one["id"]: client.get(f"{path}/{one['id']}") for one in photos}
    return {name: got.raise_for_status().content for name, got in fetched.items() if got.status_code != 404}


def upload(visit: Visit, *names: str) -> dict[str, bytes]:
    photos = {name: png() for name in names}
    for name, content in photos.items():
        visit.put(name, content)
    return photos


class Load(threading.Thread):
    """Uploads photos until the cluster is gone. `acknowledged` has the time, visit, id and content of each."""

    def __init__(self, client: httpx.Client) -> None:
        super().__init__(daemon=True)
        self.client, self.is_over = client, threading.Event()
        self.acknowledged: list[tuple[float, str, str, bytes]] = []

    def run(self) -> None:
        for number in itertools.count():
            visit, photo, content = (f"visit-{number // 20}", f"{number % 20:02}", png(256))
            while not self.try_to_upload(visit, photo, content):
                if self.is_over.wait(0.1):
                    return
            self.acknowledged.append((time.monotonic(), visit, photo, content))
            if self.is_over.wait(0.1):
                return

    def try_to_upload(self, visit: str, photo: str, content: bytes) -> bool:
        with contextlib.suppress(httpx.TransportError):
            self.client.put(f"/v1/visits/{visit}", json={"store": "S0001"})
            return self.client.put(f"/v1/visits/{visit}/photos/{photo}", content=content).is_success
        return False


@pytest.mark.parametrize("every", [2, pytest.param(None, marks=pytest.mark.world, id="default")])
def test_a_cluster_comes_back_in_another_region(site: Site, every: int | None, monkeypatch: pytest.MonkeyPatch) -> None:
    home, abroad = (site.stack.enter_context(SeaweedFS(site.folder / name)) for name in ("home", "abroad"))
    site.stack.enter_context(home.bucket("home"))
    bucket = site.stack.enter_context(abroad.bucket("abroad"))
    for name, value in home.environ().items():
        monkeypatch.setitem(ENVIRON, name, value)
    places = [{"url": "s3://home/backups/"}, {"url": "s3://abroad/", "endpoint": abroad.endpoint}]
    old = site.start(3, site.backups(log_every_s=every, place=places) + 'files.bucket = "s3://home/files/"')
    old.add_worker()
    # This environment is newer than the settings of the backups.
    north = old.new_environment()
    picture = import_picture(old, north)
    shown = old.client("operator", north).get(picture).raise_for_status().content
    load = Load(old.client("rep"))
    load.start()
    site.stack.callback(load.is_over.set)

    def clusters() -> list[Json]:
        return list(answer("list", "s3://abroad/", "--endpoint", abroad.endpoint)["clusters"])

    def tested(ancestor: str | None) -> list[str]:
        return [one["cluster"] for one in clusters() if one["restored_from"] == ancestor and one["test"] == "passed"]

    (history,) = until("a test restore", lambda: tested(None), PATIENCE, 1)
    until("some load", lambda: len(load.acknowledged) >= 20, PATIENCE)

    def as_of() -> int:
        return int(bucket.get(f"{history}/head.json").raise_for_status().json()["as_of"])

    before = time.time() * 1e6
    until("a copy of the log", lambda: as_of() > before, PATIENCE, 0.2)
    # The worst moment is right before the next copy.
    worst = as_of() / 1e6 + (every or 50) - 0.3
    until("the worst moment", lambda: time.time() >= worst, PATIENCE, 0.01)
    for process in [*old.servers, *old.workers, home]:
        process.kill()
    destroyed = time.monotonic()
    load.is_over.set()
    load.join()
    # The admin's login is on a laptop, and survives.
    old.admin = ["--credentials", str(shutil.copytree(old.admin[1], site.folder / "laptop"))]
    for folder in [*(one.data for one in old.servers), site.folder / "home"]:
        shutil.rmtree(folder)

    begun = time.monotonic()
    monkeypatch.setitem(ENVIRON, "AWS_ENDPOINT_URL", abroad.endpoint)
    config = site.backups(log_every_s=every, place=places[1:]) + 'files.bucket = "s3://abroad/files/"'
    new = site.restore(old, 3, config, "s3://abroad/")
    new.run("operator", "ping")
    took = time.monotonic() - begun

    visits = {visit: photos_of(new, visit) for visit in {visit for _, visit, _, _ in load.acknowledged}}
    kept = [visits[visit].get(photo) == content for _, visit, photo, content in load.acknowledged]
    count = sum(kept)
    assert count >= 20 and all(kept[:count]), "only the newest work is lost"
    lost = destroyed - load.acknowledged[count][0] if count < len(kept) else 0
    print(f"lost {lost:.1f} s of acknowledged work, {len(kept) - count} of {len(kept)} photos; back in {took:.1f} s")
    if every is None:
        assert lost <= 60 and took <= 300
    assert new.client("operator", north).get(picture).content == shown

    # The new cluster works, and saves backups of its own beside its ancestor's.
    (ancestor,) = (one for one in clusters() if one["cluster"] == history)
    new.add_worker()
    visit = Visit(new.client("rep"), "after")
    upload(visit, "01")
    assert visit.read("01")["state"] != "failed"
    (own,) = until("its test restore", lambda: tested(history), PATIENCE, 1)
    assert ancestor in clusters()
    assert answer("verify", "s3://abroad/", "--key", site.key, "--files", 5)["from"] == own


@contextlib.contextmanager
def spoilt(piece: Path, change: Callable[[bytes], bytes | None]) -> Iterator[None]:
    """Changes a piece for a while, or deletes it if `change` gives None."""
    whole = piece.read_bytes()
    changed = change(whole)
    if changed is None:
        piece.unlink()
    else:
        piece.write_bytes(changed)
    try:
        yield
    finally:
        piece.write_bytes(whole)


DAMAGES: list[Callable[[bytes], bytes | None]] = [
    lambda _: None,
    lambda whole: whole[: len(whole) // 2],
    lambda whole: whole[:-1] + bytes([whole[-1] ^ 1]),
]


def test_any_time_can_be_restored_and_no_damage_goes_unnoticed(site: Site) -> None:
    old = site.start(1, site.backups())
    site.tested()
    import_picture(old, "default")
    visit = Visit(old.client("rep"))
    first = upload(visit, "01")
    site.copied(old)
    first |= upload(visit, "02")
    between = now()
    visit.client.delete(visit.url("01")).raise_for_status()
    for name in ("03", "04"):
        upload(visit, name)
        site.copied(old)
    old.servers[0].kill()
    assert answer(*site.verify())["digests_compared"] >= 3
    plain = [path for path in site.place.rglob("[!.]*") if path.is_file() and not path.read_bytes().startswith(b"age-")]
    assert {path.parent.name if path.name != "head.json" else "" for path in plain} == {"", "lists"}

    assert photos_of(site.restore(old, 1, "", site.place, "--key", site.key, "--at", between), "monday") == first
    assert "the backups end at" in refusal(*site.verify("--at", "2200-01-01T00:00:00Z"))
    assert "--at: the backups have no state" in refusal(*site.verify("--at", "2001-01-01T00:00:00Z"))
    assert "--key FILE" in refusal("verify", site.place)

    index = site.head()["index"]
    log = [path for path in site.pieces("log/*") if int(path.name.split("-")[1]) <= index]
    photo = max(site.pieces("~uploads/*/*/*"), key=lambda path: path.name)
    others = [site.pieces(pattern)[0] for pattern in ("full/*/*", "files/*/*", "authority", "head.json", "lists/files")]
    for piece, damage in itertools.product([log[1], log[-1], photo, *others], DAMAGES):
        with spoilt(piece, damage):
            said = refusal(*site.verify())
            assert piece.name.removesuffix("-last") in said or f"lacks entry {int(piece.name[:20])}" in said, piece
    with spoilt(log[-1], lambda _: log[1].read_bytes()):
        assert log[-1].name in refusal(*site.verify())
    with spoilt(photo, lambda _: others[1].read_bytes()):
        assert photo.name in refusal(*site.verify())

    # A piece that cannot be read may be whole, so nobody is told to give it up.
    aside = log[-1].rename(site.folder / "aside")
    log[-1].symlink_to(site.folder)
    said = refusal(*site.verify())
    assert log[-1].name in said and "--index" not in said and "is damaged" not in said
    aside.replace(log[-1])

    # A hole in the log stops a restore, until the operator asks for what comes before it. A lost photo only warns.
    (server,) = site.configure(1, "").servers
    restore = ["restore", site.place, "--key", site.key, "--config", server.config]
    before = int(log[-1].name[:20]) - 1
    with spoilt(log[-1], DAMAGES[0]):
        assert f"add --index {before}" in refusal(*restore)
        assert not server.data.exists()
        assert answer(*site.verify("--index", before))["index"] == before
    with spoilt(photo, DAMAGES[0]):
        assert photo.name in answer(*restore)["problems"][0]


def test_a_new_leader_catches_up_with_a_place_that_was_away(site: Site) -> None:
    cluster = site.start(3, site.backups() + "log.keep = 16")
    site.tested()
    away = site.place.rename(site.folder / "unmounted")
    photos = upload(Visit(cluster.client("rep")), *(f"{number:02}" for number in range(40)))
    leader = cluster.leader()
    until("a warning", lambda: "the log is not copied to the backups" in leader.log.read_text(), PATIENCE)
    assert f'rebound_backup_lag_seconds{{place="{site.place}"}}' in leader.metrics()
    cluster.settle()
    leader.kill()
    away.rename(site.place)
    site.copied(cluster)
    assert len(site.pieces("full/*")) == 1, "the servers kept the entries that they had cut from their logs"
    assert photos_of(site.restore(cluster, 1, "", site.place, "--key", site.key), "monday") == photos


def restart(server: Server, backups: str) -> None:
    """Restarts a server with another section `backups`."""
    server.kill()
    settings = {key: value for key, value in tomllib.loads(server.config.read_text()).items() if key != "backups"}
    server.config.write_text("".join(f"{key} = {toml(value)}\n" for key, value in settings.items()) + backups)
    server.start()


@pytest.mark.world
def test_backups_go_on_after_a_hole_and_after_their_deletion(site: Site) -> None:
    cluster = site.start(1, site.backups() + "log.keep = 16")
    site.tested()
    restart(cluster.servers[0], "")
    cluster.leader()
    visit = Visit(cluster.client("rep"))
    # Ask the cluster for the time: after a restart, its clock may be behind by more than these uploads take.
    in_the_hole = visit.put("a", png())["added_at"]
    upload(visit, *(f"{number:02}" for number in range(30)))
    restart(cluster.servers[0], site.backups())
    site.copied(cluster)
    assert len(site.pieces("full/*")) == 2 and answer(*site.verify())["files"] == 31
    assert "--at: the backups have no state" in refusal(*site.verify("--at", in_the_hole))

    (history,) = site.place.iterdir()
    full = site.head()["full"]
    history.rename(site.folder / "deleted")
    site.accept(cluster)
    until("a new full backup", lambda: site.head().get("full", full) != full, PATIENCE)
    site.tested()
    site.copied(cluster)
    assert answer(*site.verify())["files"] == 31


def test_a_failed_test_restore_raises_an_alarm_and_the_backups_are_mended(site: Site) -> None:
    cluster = site.start(1, site.backups())
    (server,) = cluster.servers
    site.tested()
    upload(Visit(cluster.client("rep")), "01")
    site.copied(cluster)
    (photo,), (authority,) = site.pieces("~uploads/*/*/*"), site.pieces("authority")
    photo.write_bytes(b"rot")

    def check() -> subprocess.CompletedProcess[str]:
        return rebound("check", "--server", server.address, *cluster.admin)

    assert "backup_failures=0" in check().stdout
    # The test is due by its new period. So is the next one, after that period.
    head = site.head()
    server.kill()
    head["test"]["at"] -= 3600 * 10**6
    del head["checksum"]
    site.pieces("head.json")[0].write_text(json.dumps(head))
    restart(server, site.backups(test_every_s=3600))
    until("the alarm", lambda: "the test restore has failed" in server.log.read_text(), PATIENCE)
    until("a new full backup", lambda: site.head()["full"] != head["full"], PATIENCE)
    until("a new copy of the photo", lambda: photo.read_bytes() != b"rot", PATIENCE)
    authority.write_bytes(b"rot")
    until("a new copy of the authority", lambda: authority.read_bytes() != b"rot", PATIENCE)
    restart(server, site.backups(test_every_s=3600))
    until("the alarm outlasts a restart", lambda: photo.name in check().stdout, PATIENCE, 0.3)
    assert check().returncode == 2
    until("the metric", lambda: f'rebound_backup_failures{{place="{site.place}"}} 1' in server.metrics(), PATIENCE)

    restart(server, site.backups(test_every_s=1))
    site.tested()
    assert "backup_failures=0" in check().stdout


@pytest.mark.world
def test_old_backups_expire_and_an_older_one_stands_in_for_a_damaged_one(site: Site) -> None:
    old = site.start(1, site.backups(full_every_s=2))
    visit = Visit(old.client("rep"))
    kept = upload(visit, "kept")
    upload(visit, "deleted")
    site.copied(old)
    visit.client.delete(visit.url("deleted")).raise_for_status()
    until("several full backups", lambda: len(site.pieces("full/*/*-last")) >= 3, PATIENCE)
    site.copied(old)
    old.servers[0].kill()
    assert len(site.pieces("~uploads/*/*/*")) == 2
    with spoilt(site.pieces("full/*/*-last")[-1], DAMAGES[2]):
        (server,) = site.configure(1, "").servers
        done = answer("restore", site.place, "--key", site.key, "--config", server.config)
        assert done["index"] >= site.head()["index"] and "is damaged" in done["problems"][0]

    first = site.pieces("full/*")[0]
    restart(old.servers[0], site.backups(full_every_s=1, keep_days=0))
    until("the old ones go", lambda: not first.exists() and len(site.pieces("~uploads/*/*/*")) == 1, PATIENCE)
    restart(old.servers[0], site.backups())
    site.copied(old)
    old.servers[0].kill()
    (ancestor,) = site.place.iterdir()
    (ancestor / ".tmp-of-an-interrupted-write").touch()
    new = site.restore(old, 1, site.backups(keep_days=0, test_every_s=2), site.place)
    assert photos_of(new, "monday") == kept
    until("the ancestor's backups go", lambda: not ancestor.exists(), PATIENCE)
    assert answer(*site.verify())["files"] == 1


@pytest.mark.world
def test_a_large_state_and_a_long_log_go_in_several_pieces(site: Site) -> None:
    need("zstd", shutil.which("zstd"), "install the package zstd")
    old = site.start(1, site.backups())
    site.tested()
    away = site.place.rename(site.folder / "unmounted")
    photos = site.folder / "photos.txt"
    for _ in range(2):
        photos.write_text("".join(f"https://photos.example/{os.urandom(2000).hex()}.jpg\n" for _ in range(5_000)))
        done = rebound("--server", old.addresses(), *old.admin, "submit", "--recogniser", "digest", photos, "--detach")
        # 3 says that no worker can run the job now.
        assert done.returncode in (0, 3), done.stderr
    away.rename(site.place)
    site.copied(old)
    assert len([path for path in site.pieces("log/*") if path.stat().st_size > 1 << 20]) >= 3
    assert answer(*site.verify())["full_index"] == site.head()["full"]["index"]
    site.place.rename(site.folder / "emptied")
    site.place.mkdir(exist_ok=True)
    site.accept(old)
    until("a new full backup", lambda: site.pieces("full/*/*-last"), PATIENCE)
    site.tested()
    old.servers[0].kill()
    parts = site.pieces("full/*/*")
    assert len(parts) >= 3
    with spoilt(parts[1], DAMAGES[0]):
        assert f"{parts[1].name} is missing" in refusal(*site.verify())

    # The parts are one backup file, which needs only age and zstd.
    joined = 'for part; do age -d -i "$0" "$part" | zstd -d; done >joined'
    subprocess.run(["sh", "-c", joined, site.key, *parts], check=True, cwd=site.folder)
    assert rebound("operator", "snapshot", "verify", site.folder / "joined").returncode == 0


@pytest.mark.world
def test_a_cluster_that_is_founded_anew_leaves_the_backups_alone(site: Site) -> None:
    cluster = site.start(2, site.backups())
    site.tested()
    (history,) = site.place.iterdir()
    for server in cluster.servers:
        server.kill()
    pieces = {path: path.read_bytes() for path in history.rglob("*") if path.is_file()}
    # With the same name and addresses, the new cluster has the same id.
    for server in cluster.servers:
        for path in server.data.iterdir():
            if path.is_file():
                path.unlink()
            elif path.name != "tls":
                shutil.rmtree(path)
        server.spawn("--init")
    until("its own backups", lambda: len(site.pieces("head.json")) == 2, PATIENCE)
    assert len({path.name.split("_")[0] for path in site.place.iterdir()}) == 1
    assert pieces == {path: path.read_bytes() for path in pieces}
    assert "Choose one with --cluster" in refusal(*site.verify())
    assert answer(*site.verify("--cluster", history.name))["from"] == history.name


@pytest.mark.world
def test_on_aws_each_region_has_its_own_key(site: Site, account: Account, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in account.environ.items():
        monkeypatch.setitem(ENVIRON, name, value)
    places = []
    for region in ("eu-west-1", "us-west-2"):
        bucket = {"Bucket": region, "CreateBucketConfiguration": {"LocationConstraint": region}}
        account.client("s3", region).create_bucket(**bucket)
        kms_key = account.client("kms", region).create_key()["KeyMetadata"]["Arn"]
        places.append({"url": f"s3://{region}/", "region": region, "kms_key": kms_key})
    public = subprocess.run(["age-keygen", "-y", site.key], check=True, capture_output=True, text=True).stdout.strip()
    site.start(1, site.backups(key=None, place=places, recipients=[public]) + 'cloudwatch.region = "eu-west-1"')

    def has_passed(source: list[str]) -> bool:
        return any(one["test"] == "passed" for one in answer("list", *source)["clusters"])

    keys = set()
    for place in places:
        source = [place["url"], "--region", place["region"]]
        until("a test restore", functools.partial(has_passed, source), PATIENCE, 0.5)
        key = account.client("s3", place["region"]).get_object(Bucket=place["region"], Key="key")
        assert key["SSEKMSKeyId"] == place["kms_key"]
        keys.add(key["Body"].read())
        assert answer("verify", *source)["from"] == answer("verify", *source, "--key", site.key)["from"]
    assert len(keys) == 2

    def metrics() -> set[str]:
        return {one["MetricName"] for one in account.client("cloudwatch", "eu-west-1").list_metrics()["Metrics"]}

    until("the metrics", lambda: {"BackupLag", "BackupFailures"} <= metrics(), PATIENCE, 0.5)
