"""Clients that others have written: tus-js-client in an app of another origin, and a generated one."""

import importlib
import subprocess
import sys
from io import BytesIO

import pytest
from harness import ROOT, need
from reps import Tenant, jpeg

TUS = ROOT / "node_modules/tus-js-client/dist/tus.min.js"
UPLOAD = """([endpoint, headers, bytes]) => new Promise((resolve, onError) => {
  const onAfterResponse = (request) => request.getHeader("Upload-Offset") == 20000 && window.halfway();
  const options = { endpoint, headers, chunkSize: 20000, overridePatchMethod: true, metadata: { name: "a" } };
  const events = { onAfterResponse, onError, onSuccess: () => resolve(upload.url) };
  const upload = new tus.Upload(new Blob([new Uint8Array(bytes)]), { ...options, ...events });
  upload.start();
})"""


def test_a_listed_app_uploads_with_the_method_override_across_a_change_of_leader(cluster, new_cluster, desktop):
    need("node", TUS.exists(), "run `deploy/setup.sh node`")
    app = cluster.photos.url.rstrip("/")
    own = new_cluster(workers=0, config=f'[web]\norigins = ["{app}", "capacitor://localhost"]')
    north, leader, door = Tenant(own, own.url), own.leader(), own.followers()[0]
    api = north.api = own.client("operator", north.environment, door)
    origins = ["capacitor://localhost", "https://other.example"]
    answers = [api.put("/v1/visits/v", json={"store": "101"}, headers={"Origin": origin}) for origin in origins]
    assert [(it.status_code, it.headers.get("Access-Control-Allow-Origin")) for it in answers] == [
        (200, origins[0]),
        (403, None),
    ]
    cookie = {"Origin": app, "Cookie": f"rebound={own.token('operator', north.environment)}"}
    assert own.client(None).post("/v1/visits/v/done", headers=cookie).status_code == 401

    desktop.goto(app)
    desktop.add_script_tag(path=TUS)
    desktop.expose_function("halfway", lambda: leader.kill() or own.leader().id)
    endpoint, headers = f"{door.url}/v1/visits/v/photos/p/uploads", {"Authorization": api.headers["Authorization"]}
    upload = desktop.evaluate(UPLOAD, [endpoint, headers, list(jpeg(500))])
    assert (leader.process, north.widths("v"), api.head(upload).headers["Upload-Metadata"]) == (
        None,
        [500],
        "name YQ==",
    )


@pytest.mark.extra
def test_a_generated_client_uploads_bytes(north, tmp_path, monkeypatch):
    (tmp_path / "config.json").write_text('{"post_hooks": []}')
    words = [
        "--path",
        ROOT / "docs/openapi.json",
        "--meta",
        "none",
        "--config",
        "config.json",
        "--output-path",
        "generated",
    ]
    # It needs another httpx than the tests have.
    subprocess.run(
        [
            sys.executable,
            "-m",
            "uv",
            "tool",
            "run",
            "--python",
            sys.executable,
            "openapi-python-client==0.29.1",
            "generate",
            *words,
        ],
        cwd=tmp_path,
        check=True,
    )
    monkeypatch.syspath_prepend(tmp_path)
    route = importlib.import_module("generated.api.photos.put_photo")
    client = route.AuthenticatedClient(
        north.url, north.cluster.token("operator", north.environment), httpx_args={"trust_env": False}
    )
    north.api.put("/v1/visits/v", json={"store": "101"}).raise_for_status()
    assert route.sync("v", "p", client=client, body=route.File(BytesIO(jpeg(400)))).id == "p"
    assert north.widths("v") == [400]
