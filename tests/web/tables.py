"""A cluster beside a real S3 server, and the story of a large table, for the tests and the benchmark of bulk jobs."""

import contextlib
import json
import re
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import duckdb
import httpx
from harness import ENVIRON, Cluster, temporary_cluster, until
from pushing import Model
from seaweedfs import SeaweedFS


class Site:
    """A cluster whose workers may read the bucket `data`."""

    def __init__(self, cluster: Cluster, bucket: httpx.Client) -> None:
        self.cluster, self.bucket = cluster, bucket

    def put_table(self, key: str, query: str) -> str:
        """Stores the rows of a query as Parquet, and returns their URI."""
        with tempfile.NamedTemporaryFile() as file:
            duckdb.execute(f"copy ({query}) to '{file.name}' (format parquet, use_tmp_file false)")
            self.bucket.put(key, content=Path(file.name).read_bytes()).raise_for_status()
        return f"s3://data/{key}"

    def keys(self, prefix: str) -> list[str]:
        listed = self.bucket.get("", params={"list-type": 2, "prefix": prefix}).raise_for_status()
        return re.findall("<Key>(.*?)</Key>", listed.text)

    def query(self, prefix: str, query: str) -> list[tuple[Any, ...]]:
        """Asks DuckDB about the table `results`, which has all parts below a prefix."""
        with tempfile.TemporaryDirectory() as folder, duckdb.connect() as database:
            for key in self.keys(f"{prefix}part-"):
                Path(folder, Path(key).name).write_bytes(self.bucket.get(key).raise_for_status().content)
            database.sql(f"create view results as from '{folder}/*.parquet'")
            return database.sql(query).fetchall()

    def job(self, job: int) -> dict[str, Any]:
        return dict(json.loads(self.cluster.run("job", "show", job, "-o", "json")))


@contextlib.contextmanager
def site(servers: int, workers: int) -> Iterator[Site]:
    with (
        tempfile.TemporaryDirectory() as folder,
        SeaweedFS(Path(folder)) as s3,
        s3.bucket("data") as bucket,
        mock.patch.dict(ENVIRON, s3.environ()),
        temporary_cluster() as cluster,
    ):
        cluster.start(servers, workers=0)
        for _ in range(workers):
            cluster.add_worker("digest", "--allow-url", "s3://data/", slots=1)
        yield Site(cluster, bucket)


def double_with_mishaps(site: Site, rows: int, tell: Callable[[str], None] = lambda _: None) -> None:
    """Runs a table while the leader and a worker are killed, and the job is cancelled and resumed with another version.

    `tell` hears of each step.
    """
    cluster, model = site.cluster, Model(site.cluster, site.cluster.folder)
    settings = "inputs = []\nsample_row = { n = 1 }\nconcurrency = 16"
    model.write("serve(lambda task: task.row['n'] * 2)", settings).push()
    second = model.write("serve(lambda task: 2 * task.row['n'])", settings).push("--keep-current")
    table = site.put_table("items.parquet", f"select 'item-' || n as id, n from range({rows}) t(n)")
    tell("the table is in its bucket")
    job = int(cluster.run("submit", table, "--recogniser", model.name, "--to", "s3://data/results/", "--quiet"))
    tell("submitted")

    def reach(share: float) -> None:
        until(f"{share} of the rows", lambda: site.job(job)["succeeded"] >= share * rows, 60 + rows / 500, 0.2)

    reach(0.1)
    leader = cluster.leader()
    tell("killing the leader")
    leader.kill()
    cluster.leader()
    leader.start()
    reach(0.2)
    tell("killing a worker")
    cluster.workers[0].kill()
    cluster.workers[0].start()
    reach(0.3)
    cluster.run("job", "cancel", job)
    until("the cancelled job's results are there", lambda: site.job(job)["destination"]["complete"], 120)
    kept = site.job(job)["succeeded"]
    assert kept < rows and site.query("results/", "select count(*) from results") == [(kept,)]
    assert site.keys("results/_") == []
    tell("resuming")
    cluster.run("job", "resume", job, "--recogniser", second)
    until("the job is done", lambda: site.job(job)["state"] == "done", 120 + rows / 500, 0.2)
    tell("done")

    right = "id = 'item-' || n and output::bigint = 2 * n"
    counts = f"count(*), count(distinct id), count_if({right}), count_if(version = '{second[-8:]}')"
    assert site.query("results/", f"select {counts} from results") == [(rows, rows, rows, rows - kept)]
    assert json.loads(site.bucket.get(f"results/_SUCCESS-{job}").text)["rows"] == rows
