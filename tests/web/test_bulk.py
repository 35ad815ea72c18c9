"""Tables and files from a bucket into a bucket, on the command line and in Python."""

import datetime
import json
import os
import re
import subprocess
import sys
import uuid
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

import duckdb
import pytest
import tables
from harness import ENVIRON, PROGRAMS, ROOT, Process, until
from pushing import Model, need_sandbox
from rebound_client import Client, File, NothingLeft, Problem
from tables import Site

SOUNDS = """
def hear(task):
    if task.content == b"noise":
        raise BadPhoto("no speech")
    clean = File(task.content[::-1], "audio/wav")
    return {"is_long": len(task.content) > 3, "who": task.row.get("who"), "clean": clean}
serve(hear)
"""


@pytest.fixture(scope="module")
def site() -> Iterator[Site]:
    with tables.site(servers=1, workers=1) as made, mock.patch.dict(os.environ, ENVIRON):
        for name, content in {"a.wav": b"abc", "b.wav": b"defg", "c.wav": b"noise", "notes.txt": b"-"}.items():
            made.bucket.put(f"calls/{name}", content=content).raise_for_status()
        yield made


@pytest.fixture(scope="module")
def sounds(site: Site) -> Model:
    model = Model(site.cluster, site.cluster.folder).write(SOUNDS, 'inputs = ["wav"]\nsample = "sample.wav"')
    (model.folder / "sample.wav").write_bytes(b"x")
    model.push()
    return model


@pytest.fixture(scope="module")
def echo(site: Site) -> Model:
    program = """
    def echo(task):
        for step in range(task.row.get("steps") or 0):
            print("step", step, flush=True)
            time.sleep(1)
        return task.row
    serve(echo)
    """
    model = Model(site.cluster, site.cluster.folder).write(program, "inputs = []\nsample_row = { steps = 0 }")
    model.push()
    return model


def test_each_row_arrives_once_whatever_is_killed_or_cancelled() -> None:
    with tables.site(servers=3, workers=2) as site:
        tables.double_with_mishaps(site, 60_000)


def test_files_of_a_table_give_files_beside_json_and_are_paid_once(site: Site, sounds: Model) -> None:
    site.bucket.put("calls/list.csv", content="who;call\nZoë;a.wav\n007;b.wav\n;c.wav\n".encode("utf-16"))
    submit = ["submit", "s3://data/calls/list.csv", "--recogniser", sounds.name, "--to", "s3://data/heard", "--wait"]
    (first,) = sounds.ask(*submit)
    assert (first["succeeded"], first["failed"], first["destination"]["complete"]) == (2, 1, True)
    found = site.query("heard/", "select who, output::json, error from results order by task")
    clean = f"files/{first['job']}/1-b.clean.wav"
    file = {"file": f"s3://data/heard/{clean}", "bytes": 4, "content_type": "audio/wav"}
    assert json.loads(found[1][1]) == {"is_long": True, "who": "007", "clean": file}
    assert found[0][0] == "Zoë" and found[2][:2] == (None, None) and "no speech" in found[2][2]
    assert site.bucket.get(f"heard/{clean}").content == b"gfed"

    site.bucket.put("calls/c.wav", content=b"words")
    try:
        (second,) = sounds.ask(*submit, "--skip-done")
        assert (second["tasks"], second["succeeded"]) == (1, 1)
        assert sounds.ask(*submit, "--skip-done") == []
    finally:
        site.bucket.put("calls/c.wav", content=b"noise")

    site.cluster.run("job", "download", first["job"], "--to", "s3://data/copies/")
    assert site.keys("copies/") == ["copies/0-a.clean.wav", "copies/1-b.clean.wav"]


def test_a_table_that_has_grown_is_paid_once_and_its_traps_are_told(site: Site, echo: Model, tmp_path: Path) -> None:
    def submit(text: str, *options: str) -> subprocess.CompletedProcess[str]:
        (tmp_path / "t.csv").write_text(text)
        return site.cluster.attempt("submit", tmp_path / "t.csv", "--recogniser", echo.name, *options)

    options = ["--to", "s3://data/grown/", "--skip-done", "--wait"]
    assert "Warning" not in submit("score,steps\n1,0\n2,0\n", *options).stderr
    said = submit("score,steps\n2.6,0\n1,0\n2,0\n", *options).stderr
    assert "results of 2 of 3" in said and "ids will appear twice" in said and "another type of `score`" in said
    assert site.query("grown/", "select count(*) from results") == [(3,)]
    assert submit("score\n1\n", "--to", "s3:/data/grown/").returncode == 2
    assert "lacks a slash" in site.cluster.attempt("submit", "s3:/data/items.csv", "--recogniser", "noop").stderr

    stopped = submit("steps\n25\n", "--to", "s3://data/stopped/", "--quiet").stdout.strip()
    site.cluster.run("job", "cancel", stopped)
    failed = submit("steps\nmany\n", "--to", "s3://data/stopped/", "--wait", "-o", "json")
    job = json.loads(failed.stdout)[0]["job"]
    assert f"the later job {job} has the same destination" in site.cluster.attempt("job", "resume", stopped).stderr
    site.cluster.run("job", "cancel", stopped)
    assert f"keeps the version {echo.name}@" in site.cluster.attempt("job", "retry", job).stderr
    assert "retried already" in site.cluster.attempt("job", "retry", job).stderr


def test_a_tenant_writes_only_where_an_admin_allows(site: Site, echo: Model) -> None:
    environment = site.cluster.new_environment()
    with Client(site.cluster.url, site.cluster.token("submitter", environment)) as client:
        site.cluster.run("operator", "environment", "set", environment, "--results", "s3://data/north/")
        for to in ("s3://data/north-east/", "s3://data/north/../south/", "file:///tmp/"):
            with pytest.raises(Problem, match=r"may not write|no `//`|s3://"):
                client.submit(echo.name, [{"id": 1}], to=to)
        with pytest.raises(Problem, match="only an admin"):
            client.submit(echo.name, [__file__])
        assert client.submit(echo.name, [{"id": 1}], to="s3://data/north/may/").wait()["succeeded"] == 1
    assert len(site.keys("north")) == 2


def test_python_takes_rows_and_gives_rows_back(site: Site, echo: Model, tmp_path: Path) -> None:
    day = datetime.datetime(2026, 11, 22, 8, tzinfo=datetime.UTC)
    rows = [{"n": n if n % 2 else n / 4, "at": day, "tags": [n], "error": None, "ok": False} for n in range(2500)]
    with Client(site.cluster.url, site.cluster.token()) as client:
        assert client.quote(echo.name, iter(rows))["as_asked"]["done_at"]
        back = list(client.submit(echo.name, iter(rows[:2100]), to=tmp_path).rows())
        assert [(row["id"], row["n"], row["output"]["ok"]) for row in back] == [
            (at + 1, row["n"], False) for at, row in enumerate(rows[:2100])
        ]
        assert client.submit(echo.name, rows, to=tmp_path, skip_done=True).wait()["photos"] == 400
        with pytest.raises(NothingLeft):
            client.submit(echo.name, rows, to=tmp_path, skip_done=True)
        with pytest.raises(ValueError, match="no prefix"):
            client.submit(echo.name, rows, to=Path("s3://data/results"))
        assert next(client.submit(echo.name, [{"key": uuid.UUID(int=1)}]).rows())["key"].endswith("-000000000001")
    query = f"select count(distinct id), count(*), epoch(max(\"at\")) from '{tmp_path}/*.parquet'"
    assert duckdb.sql(query).fetchall() == [(2500, 2500, day.timestamp())]


def test_python_takes_a_prefix_and_local_files(site: Site, sounds: Model, tmp_path: Path) -> None:
    (tmp_path / "a.wav").write_bytes(b"xy")
    with Client(site.cluster.url, site.cluster.token()) as client:
        with pytest.warns(UserWarning, match="left out"):
            rows = list(client.submit(sounds.name, "s3://data/calls/").rows())
        assert [row["uri"][-5:] for row in rows] == ["a.wav", "b.wav", "c.wav"] and "no speech" in rows[2]["error"]
        for options in ({}, {"upload_to": "s3://data/uploads/"}):
            (row,) = client.submit(sounds.name, tmp_path, **options).rows()
            assert row["output"]["clean"] == File(b"yx", "audio/wav")
            assert row["uri"].startswith(options.get("upload_to", "file://"))


def test_a_long_task_can_be_followed_and_its_time_limit_names_the_setting(site: Site, echo: Model) -> None:
    with Client(site.cluster.url, site.cluster.token()) as client:
        job = client.submit(echo.name, [{"steps": 5}])
        lines = job.logs()
        assert next(line for line in lines if "step" in line) == "step 0"
        assert client.call("GET", f"/v1/jobs/{job.id}")["state"] == "running"
        assert site.cluster.run("task", "logs", job.id, "--follow").split()[-2:] == ["step", "4"]
        assert list(lines) == [f"step {step}" for step in range(1, 5)]
        (row,) = client.submit(echo.name, [{"steps": 5}], photo_timeout_seconds=1, max_attempts=1).rows()
        assert "photo_timeout" in row["error"]


def test_the_tutorial_runs(tmp_path: Path) -> None:
    need_sandbox()
    blocks = re.findall(r"```(\w+)\n(.*?)```", (ROOT / "docs/start/FIRST-TABLE.md").read_text(), re.S)
    (_, start), *steps = [block for block in blocks if block[0] != "text"]
    # The program `duckdb` is not among the test tools, but its library is.
    shim = tmp_path / "duckdb"
    shim.write_text(f"#!{sys.executable}\nimport duckdb, sys\nprint(duckdb.execute(sys.argv[2]).fetchall())\n")
    shim.chmod(0o755)
    path = f"{tmp_path}:{PROGRAMS}:{Path(sys.executable).parent}:{ENVIRON['PATH']}"
    with mock.patch.dict(ENVIRON, PATH=path, XDG_CONFIG_HOME=str(tmp_path)):
        cloud = Process(["sh", "-c", f"cd {tmp_path} && exec {start}"], tmp_path / "dev.log")
        cloud.start()
        try:
            export = until(
                "the cluster runs", lambda: re.search("export REBOUND_SERVERS=.*", cloud.log.read_text()), 120
            )
            files = {"python": "mine/serve.py", "toml": "mine/manifest.toml"}
            lines = [text if kind == "sh" else f"cat >{files[kind]} <<'END'\n{text}END" for kind, text in steps]
            script = ["bash", "-ec", "\n".join([export[0], *lines])]
            done = subprocess.run(script, cwd=tmp_path, env=ENVIRON, capture_output=True, text=True, timeout=900)
        finally:
            assert cloud.process
            cloud.process.terminate()
            cloud.process.wait()
    said = done.stdout + done.stderr
    assert done.returncode == 0, said
    assert re.search(r"--soon: .* USD", said) and "has stopped at its --max-usd" in said, said
    assert "[('bad', 500), ('good', 1000)]" in said and "Nothing is left" in said, said
