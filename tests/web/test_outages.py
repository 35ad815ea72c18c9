"""What an operator sees and does while something that photos need is broken, and afterwards."""

import json
import signal
import tarfile
from collections.abc import Callable
from pathlib import Path

import pytest
from harness import ENVIRON, Cluster, until
from seaweedfs import KEY, SeaweedFS
from test_uploads import Visit, png, use


def test_an_idle_cluster_names_a_dead_file_store_and_its_bundle_has_no_secret(
    new_cluster: Callable[..., Cluster], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with SeaweedFS(tmp_path) as store, store.bucket("photos"):
        for name, value in store.environ().items():
            monkeypatch.setitem(ENVIRON, name, value)
        config = 'files.bucket = "s3://photos/rebound/"\nreports.webhooks = ["https://hooks.example/T0/s3cret/"]'
        cluster = new_cluster(config=config, workers=0)
        token, leader = cluster.token(), cluster.leader()
        assert store.process
        store.process.send_signal(signal.SIGSTOP)
        until("check names the store", lambda: "the file store fails" in cluster.attempt("check").stdout, 120, 1)
        verdict = cluster.attempt("check")
        assert verdict.returncode == 2 and "S3" in verdict.stdout, verdict.stdout

        cluster.run("operator", "bundle", tmp_path / "help.tar.gz")
        with tarfile.open(tmp_path / "help.tar.gz") as bundle:
            files = {Path(file.name).name: bundle.extractfile(file).read().decode() for file in bundle}
        assert "the file store fails" in files["check.txt"]
        assert "a way out of this server is broken" in files[f"server-{leader.id}.log"]
        assert all("s3://photos" in files[f"server-{server.id}.toml"] for server in cluster.servers)
        for name, text in files.items():
            assert not text.startswith("error"), f"{name}: {text}"
            assert token not in text and "PRIVATE KEY" not in text and "s3cret" not in text, name

        store.process.send_signal(signal.SIGCONT)
        until("the alarm ends", lambda: "the file store" not in cluster.attempt("check").stdout, 60, 1)


def test_new_keys_are_used_without_a_restart(
    new_cluster: Callable[..., Cluster], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    keys = tmp_path / "credentials"
    keys.write_text("[default]\naws_access_key_id = expired\naws_secret_access_key = expired\n")
    with SeaweedFS(tmp_path) as store, store.bucket("photos"):
        for name, value in (store.environ() | {"AWS_SHARED_CREDENTIALS_FILE": str(keys)}).items():
            monkeypatch.setitem(ENVIRON, name, "" if value == KEY else value)
        cluster = new_cluster(servers=1, config='files.bucket = "s3://photos/rebound/"', workers=0)
        until("check quotes S3", lambda: "InvalidAccessKeyId" in cluster.attempt("check").stdout, 60, 1)
        keys.write_text(keys.read_text().replace("expired", KEY))
        until("the alarm ends", lambda: "the file store" not in cluster.attempt("check").stdout, 120, 1)


def test_a_failed_upload_is_retried_and_its_report_is_revised(new_cluster: Callable[..., Cluster]) -> None:
    cluster = new_cluster(servers=1, workers=0)
    use(cluster, "digest")
    cluster.run("operator", "settings", "set", "max_attempts=1")
    worker = cluster.add_worker()
    manifest = cluster.folder / "recognisers/digest/manifest.toml"
    worker.kill()
    manifest.write_text(manifest.read_text().replace("test -s", "test -d"))
    worker.start()

    visit = Visit(cluster.client("rep"))
    job = visit.put("01", png())["job"]
    assert visit.read("01")["state"] == "failed"
    first = visit.report()
    timeline = json.loads(cluster.run("task", "show", job, 0, "-o", "json"))["timeline"]
    assert [step["step"] for step in timeline[-5:]] == ["assigned", "fetching", "fetched", "reading", "failed"]
    assert timeline[-1]["cause"] == "recogniser"

    worker.kill()
    cluster.add_worker()
    assert len(json.loads(cluster.run("job", "retry", "--since", "1h", "--cause", "recogniser", "-o", "json"))) == 1
    assert visit.read("01")["state"] == "retake"  # It was read, and shows no shelf.
    until(
        "the report is revised", lambda: visit.client.get(f"{visit.path}/report").json()["revision"] > first["revision"]
    )
    assert json.loads(cluster.run("job", "retry", "--since", "1h", "-o", "json")) == []
