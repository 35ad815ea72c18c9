"""The README's way from a bucket into a bucket, with one that the module did not make."""

import audit
import duckdb
import pytest
from test_story import SMALL

pytestmark = pytest.mark.world

MODEL = "from rebound_client import serve\nserve(lambda task: [task.row.get('colour'), len(task.content)])\n"


def test_a_table_in_a_foreign_bucket_becomes_a_table_there(world, tmp_path):
    s3, table, folder = world.client("s3"), tmp_path / "items.parquet", world.folder / "mine"
    s3.create_bucket(Bucket="data", CreateBucketConfiguration={"LocationConstraint": s3.meta.region_name})
    for size in range(1, 6):
        s3.put_object(Bucket="data", Key=f"2026/files/{size}.jpg", Body=b"x" * size)
    rows = "select i as id, 'red' as colour, 'files/' || (i % 5 + 1) || '.jpg' as file from range(200) t(i)"
    duckdb.sql(rows).write_parquet(str(table))
    s3.upload_file(str(table), "data", "2026/items.parquet")
    world.deploy(read_from=["data/2026/"], write_to=["data/results/"], destroy_data=True)
    world.rebound("policy", "apply", "default")
    world.rebound(*SMALL)
    world.rebound("recogniser", "new", folder)
    (folder / "serve.py").write_text(MODEL)
    world.rebound("recogniser", "push", folder)

    submit = ["submit", "s3://data/2026/items.parquet", "--recogniser", "mine", "--to", "s3://data/results/"]
    quote = world.json(*submit, "--deadline", "6h", "--dry-run")["quote"]
    assert quote["cheap"]["done_at"] >= quote["soon"]["done_at"], quote
    (job,) = world.json(*submit, "--deadline", "6h", "--max-usd", "8", "--wait")

    keys = [found["Key"] for found in s3.list_objects_v2(Bucket="data", Prefix="results/")["Contents"]]
    assert f"results/_SUCCESS-{job['job']}" in keys and job["usd"] > 0
    for key in keys:
        s3.download_file("data", key, str(tmp_path / key.replace("/", "-")))
    found = duckdb.sql(f"select id, output from '{tmp_path}/results-*.parquet' order by id").fetchall()
    assert found == [(id, f'["red",{id % 5 + 1}]') for id in range(200)]
    assert [call for call, is_allowed in audit.calls_of_machines(world).items() if not is_allowed] == []
