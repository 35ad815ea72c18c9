"""A recogniser's weeks: new versions, broken ones, going back, and comparing."""

import shutil
import subprocess
import threading
from collections.abc import Callable
from pathlib import Path

from harness import Cluster, need, until
from pushing import Model
from rebound_client import Client, Job

# It says which version has made an answer.
SAYS = "serve(lambda photo: (time.sleep(0.02), {{'made_by': {}, 'photo': photo.content.hex()[:8]}})[1])"


def test_versions_change_under_load_while_leaders_are_killed(
    new_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    cluster = new_cluster(workers=2)
    model = Model(cluster, tmp_path)
    first = model.write(SAYS.format(1)).push()
    urls = [cluster.photos.add(bytes([number])) for number in range(20)]
    client = Client(cluster.url, cluster.token("submitter"), trust_env=False)
    jobs: list[Job] = []
    is_over = threading.Event()

    def load() -> None:
        while not is_over.is_set():
            jobs.append(client.submit(model.name, urls))
            # Two jobs are always in flight.
            jobs[max(len(jobs) - 3, 0)].wait()

    def means() -> str:
        """The version of a job that is opened after this call."""
        before = len(jobs)
        until("further jobs", lambda: len(jobs) > before + 1, seconds=100)
        return str(jobs[before + 1].wait()["recogniser"])

    def kill_leader() -> None:
        leader = cluster.leader()
        leader.kill()
        cluster.leader()
        leader.start()

    loader = threading.Thread(target=load)
    loader.start()
    try:
        assert means() == first
        second = model.write(SAYS.format(2)).push("--detach")
        kill_leader()
        until("the second is in use", lambda: model.versions()[second]["current_in"], seconds=100)
        assert means() == second
        third = model.write("import no_such_module").push("--detach", "--no-local-trial")
        kill_leader()
        until("the third is broken", lambda: model.versions()[third]["state"] == "broken", seconds=100)
        broken = model.try_push("--no-local-trial")
        assert (broken.returncode, broken.stdout) == (1, "")
        assert "Traceback" in broken.stderr
        assert "No module named 'no_such_module'" in broken.stderr
        assert means() == second
        cluster.run("recogniser", "use", model.name, "--back")
        kill_leader()
        assert means() == first
    finally:
        is_over.set()
        loader.join()
    for job in jobs:
        label = job.wait(timeout=100)["recogniser"]
        found = [(result["version"], result["output"]) for result in job.results()]
        made_by = {first: 1, second: 2}[label]
        assert found == [(label[-8:], {"made_by": made_by, "photo": f"{number:02x}"}) for number in range(20)]
    versions = model.versions()
    assert (versions[first]["photos"] + versions[second]["photos"], versions[third]["photos"]) == (20 * len(jobs), 0)
    assert "in use" in cluster.attempt("recogniser", "delete", first).stderr
    cluster.run("recogniser", "delete", second, third)
    assert list(model.versions()) == [first]


def test_a_rerun_reads_uploads_too_and_counts_the_answers_that_differ(
    cluster: Cluster, environment: str, tmp_path: Path
) -> None:
    model = Model(cluster, tmp_path, environment)
    program = "serve(lambda photo: {{'label': str(len(photo.content) > {}), 'p': {}}})"
    first = model.write(program.format(1, 0.5)).push()
    second = model.write(program.format(2, 0.6)).push("--keep-current")
    job = model.submit([b"a", b"ab", b"abc"])
    model.results(job)
    found = model.ask("job", "rerun", job, "--recogniser", second)
    assert (found["old"]["recognisers"], found["new"]["recognisers"]) == ([first], [second])
    assert (found["photos"], found["differ"], found["differ_beyond_scores"]) == (3, 3, 1)
    assert model.ask("job", "compare", job, job)["differ"] == 0

    cluster.run("operator", "environment", "set", environment, "--recogniser", model.name)
    with Client(cluster.url, cluster.token("submitter", environment), trust_env=False) as client:
        visit = client.open_visit("S1", id="monday")
        for name in ["grocery81", "shelf"]:
            visit.upload(Path(__file__).parents[2] / "agent/recognisers" / name / "self-test.jpg", id=name)
        visit.done()
        report = visit.report(timeout=100)
        found = model.ask("job", "rerun", "--label", "visit=monday", "--recogniser", second)
        assert (found["new"]["succeeded"], found["differ"]) == (2, 2)
        assert (report["recognisers"], visit.report()["revision"]) == ([first], report["revision"])


def test_a_server_is_told_before_its_worker_ends(new_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    cluster = new_cluster(servers=1)
    model = Model(cluster, tmp_path)
    model.write(
        """
        # Its name shows outside of the sandbox.
        def rename(name):
            open("/proc/self/comm", "w").write(name)
        signal.signal(signal.SIGTERM, lambda *_: rename(f"told-{os.environ['NAME']}"))
        serve(lambda photo: {})
    """,
        f'env.NAME = "{model.name}"',
    ).push()
    process = cluster.workers[0].process
    assert process
    process.terminate()

    def is_told(path: Path) -> bool:
        try:
            return path.read_text() == f"told-{model.name}\n"
        except OSError:
            return False

    until("the server is told", lambda: any(map(is_told, Path("/proc").glob("[0-9]*/comm"))))
    assert process.wait(timeout=40) == 0


def test_versions_and_their_answers_come_back_from_a_backup(
    new_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    need("age", shutil.which("age"), "install the package age")
    key, place = tmp_path / "backup.key", tmp_path / "backups"
    place.mkdir()
    subprocess.run(["age-keygen", "-o", key], check=True, capture_output=True)
    cluster = new_cluster(servers=1, config=f'backups = {{ key = "{key}", place = [{{ url = "{place}" }}] }}')
    model, (server,) = Model(cluster, tmp_path), cluster.servers
    model.write("serve(lambda photo: photo.content + os.environ['KEY'][:2].encode())", top='secrets = ["KEY"]')
    label = model.push(REBOUND_SECRET_KEY="12345678")
    before = model.submit([b"old"])
    model.results(before)
    stored = [path.name for path in (server.data / "files").rglob("*") if len(path.name) == 64]
    assert len(stored) > 2
    until("all files are copied", lambda: all(any(place.rglob(f"*{name}*")) for name in stored), seconds=100)
    assert server.process
    server.process.terminate()
    server.process.wait()
    cluster.workers[0].kill()
    # The admin's login outlives the disk.
    cluster.admin = ["--credentials", str(shutil.move(server.data / "tls/admin", tmp_path / "admin"))]
    shutil.rmtree(server.data)
    cluster.run("operator", "backup", "restore", place, "--config", server.config)
    server.start()
    cluster.leader()
    cluster.add_worker()
    after = model.submit([b"new"])
    assert model.results(after)[0]["version"] == label[-8:]
    for job, answer in [(before, b"old12"), (after, b"new12")]:
        (file,) = model.ask("job", "download", job, "--to", tmp_path / "answers")
        assert Path(file["path"]).read_bytes() == answer


def test_a_version_that_fits_no_disk_is_not_sent(new_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    cluster = new_cluster(servers=1)
    model = Model(cluster, tmp_path).write("serve(lambda photo: {})")
    need("namespaces", subprocess.call(["unshare", "--mount", "true"]) == 0, "run as root")
    (worker,), data = cluster.workers, cluster.folder / "worker-1"
    worker.kill()
    small = f"cp -a {data} {tmp_path}/kept; mount -t tmpfs -o size=30m none {data}; cp -a {tmp_path}/kept/. {data}"
    worker.command = ["unshare", "--mount", "sh", "-ec", f'{small}; exec "$@"', "sh", *worker.command]
    (before,) = model.ask("worker", "list")
    worker.start()
    until("it joins again", lambda: any(now["worker"] != before["worker"] for now in model.ask("worker", "list")))
    refused = model.try_push()
    assert refused.returncode == 2 and "of a worker's disk, and the largest has 29." in refused.stderr, refused.stderr
    assert not (cluster.servers[0].data / "files/_recognisers").exists()
    cluster.add_worker()
    model.push("--detach")
    assert (cluster.servers[0].data / "files/_recognisers").exists()
