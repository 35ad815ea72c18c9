"""Limits, failures and unequal settings show in `rebound check`, the metrics and the log, whichever server has them."""

import shutil
import subprocess
from pathlib import Path

import pytest
from harness import ENVIRON, PROGRAMS, need, until
from test_uploads import Visit, png

OK, WARNING, CRITICAL = range(3)


def check_says(cluster, code, *words, off="disk=off,memory=off"):
    """Waits for this verdict. By default, this machine's own disk and memory do not count."""

    def check(*options):
        command = [PROGRAMS / "rebound", "check", "--server", cluster.addresses(), *cluster.admin, *options]
        return subprocess.run(command, capture_output=True, text=True, env=ENVIRON)

    for word in words:
        until(f"check says {word}", lambda word=word: word in check().stdout, 20, 0.2)
    until(f"check ends with {code}", lambda: check("--warning", off).returncode == code, 20, 0.2)
    return check().stdout


def restart(server, config):
    server.kill()
    server.config.write_text(config)
    server.start()


def restart_with_mounts(server, script):
    """Only the server sees what the script mounts."""
    need("namespaces", shutil.which("unshare") and subprocess.call(["unshare", "--mount", "true"]) == 0, "run as root")
    server.kill()
    server.command = ["unshare", "--mount", "sh", "-ec", f'{script}; exec "$@"', "sh", *server.command]
    server.start()


def test_settings_that_differ_are_named_without_their_values(new_cluster, tmp_path):
    cluster = new_cluster(workers=0)
    leader, odd = cluster.leader(), cluster.followers()[0]
    config = odd.config.read_text()
    (tmp_path / "key").write_text("hush")
    more = f'backups = {{key = "{tmp_path}/key", place = [{{url = "{tmp_path}"}}]}}\nfiles.quota_mib = 9\n'
    restart(odd, config + more + 'reports = {facts_days = 7, webhooks = ["http://127.0.0.1/hush/"]}')
    servers = {1: "1 against 2, 3", 2: "1, 3 against 2"}[odd.id]
    names = ["backups.place", "backups.key", "files.quota_mib", "reports.facts_days", "reports.webhooks"]
    line = check_says(cluster, WARNING, *(f"{name} differs: servers {servers}" for name in names))
    assert f'name="reports.facts_days",environment="",servers="{servers}"}} 1' in leader.metrics()
    until("the log", lambda: all("backups.place differs" in one.log.read_text() for one in cluster.servers))
    assert "hush" not in line + leader.metrics() + leader.log.read_text()
    # A default that is spelled out is no difference, nor is a setting for one server alone.
    restart(odd, config + "reports.facts_days = 1096\nstore.cache_mib = 32")
    check_says(cluster, OK)
    assert 'kind="settings"' not in leader.metrics()


@pytest.mark.parametrize("body", [bytes, lambda photo: iter([photo])], ids=["with length", "chunked"])
def test_a_quota_warns_and_is_critical_until_the_refused_photo_fits(new_cluster, body):
    cluster = new_cluster(servers=1, workers=0)
    (server,), visit = cluster.servers, Visit(cluster.client("rep"))
    cluster.run("uploads", "set", "--quota-mib", 1)
    visit.put("01", png(950))
    check_says(cluster, WARNING, "environment default: bytes of uploaded photos: 8")
    visit.put("02", body(png(600)), status=429)
    check_says(cluster, CRITICAL, "too little is left")
    assert 'rebound_alarm{kind="full",name="bytes of uploaded photos",environment="default"' in server.metrics()
    until("the log", lambda: "a limit is reached" in server.log.read_text())
    cluster.run("uploads", "set", "--quota-mib", 2)
    check_says(cluster, OK)
    cluster.run("operator", "environment", "set", "default", "--max-jobs", 1)
    check_says(cluster, CRITICAL, "jobs that have not ended: 1 of 1")


def test_a_file_store_that_refuses_is_critical_and_a_damaged_copy_is_named(new_cluster):
    cluster = new_cluster(servers=1, config="files.quota_mib = 2", workers=0)
    visit = Visit(cluster.client("rep"))
    visit.put("01", png(1000))
    visit.put("02", png(1100), status=429)
    check_says(cluster, CRITICAL, "server 1: bytes that files.quota_mib allows")
    visit.client.delete(visit.url("01")).raise_for_status()
    check_says(cluster, OK)
    visit.put("03", png())
    (server,) = cluster.servers
    server.kill()
    for copy in server.data.glob("files/~uploads/*/*/*"):
        copy.write_bytes(b"rot")
    server.start()
    cluster.leader()
    assert not visit.client.get(visit.url("03")).is_success
    check_says(cluster, CRITICAL, "server 1: damaged copies of files")


def test_backups_on_the_disk_of_the_data_are_named_and_warn_on_demand(new_cluster, tmp_path):
    need("age", shutil.which("age-keygen"), "install age")
    key, place = tmp_path / "key", tmp_path / "backups"
    subprocess.run(["age-keygen", "-o", key], check=True)
    place.mkdir()
    cluster = new_cluster(servers=1, config=f'backups = {{key = "{key}", place = [{{url = "{place}"}}]}}', workers=0)
    check_says(cluster, OK, f"backups in {place}: they are on the disk of the data")
    check_says(cluster, WARNING, off="disk=off,memory=off,risks=0")


def test_a_followers_disk_and_memory_count(new_cluster, tmp_path):
    cluster = new_cluster(workers=0)
    follower, memory = cluster.followers()[0], tmp_path / "meminfo"
    files = follower.data / "files"
    files.mkdir(exist_ok=True)
    memory.write_text("MemTotal: 1000000 kB\nMemAvailable: 150000 kB\n")
    # The store keeps 1 GiB free, so it may use 10 MiB of this disk.
    restart_with_mounts(follower, f"mount -t tmpfs -o size=1034m none {files}; mount --bind {memory} /proc/meminfo")
    check_says(cluster, WARNING, f"server {follower.id}: bytes of memory: 85 %", off="disk=off")
    ballast = Path(f"/proc/{follower.process.pid}/root{files}/.ballast")
    disk = f"server {follower.id}: bytes on the disk of the folder files"
    ballast.write_bytes(bytes(9 << 20))
    check_says(cluster, WARNING, f"{disk}: 90 %", off="memory=off")
    ballast.write_bytes(bytes(11 << 20))
    check_says(cluster, CRITICAL, disk)
    ballast.unlink()
    check_says(cluster, OK)
