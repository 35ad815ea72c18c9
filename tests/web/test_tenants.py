"""One tenant takes neither the room, the secrets nor the files of the others."""

import http.server
import json
import subprocess
import threading
from contextlib import ExitStack
from urllib.parse import quote, unquote

import httpx
import pytest
from harness import DIGEST, ENVIRON, PROGRAMS, until
from rebound_client.transport import path
from test_alarms import WARNING, check_says
from test_uploads import Visit, png

# A recogniser that reads no word on any photo.
BLANK = DIGEST.replace('test -s "$0" &&', r'exec echo "{\"width\": 32, \"height\": 32, \"words\": []}";')


def test_only_the_ids_of_a_visits_reports_take_answers(new_cluster, monkeypatch):
    monkeypatch.setattr("harness.DIGEST", BLANK)
    cluster = new_cluster(servers=1)
    cluster.run("operator", "environment", "set", "default", "--recogniser", "digest")
    app = cluster.client("rep")
    visit = Visit(app)
    visit.put("01", png())
    (retake,) = visit.report()["retakes"]
    visit.put("02", png(), replaces="01")
    until("a revision without the photo", lambda: [one["id"] for one in visit.report()["shelves"]] == ["02"])
    ids = [retake["id"], "missing:invented", "retake:upload:///monday/03", "x" * 30_000]
    answers = [app.put(f"{visit.path}/answers/{quote(one, safe='')}", json={"verdict": "done"}) for one in ids]
    assert [answer.status_code for answer in answers] == [200, 400, 400, 400]


@pytest.mark.parametrize("limit", ["jobs_max", "photos_waiting_max"])
def test_a_tenant_that_takes_all_it_can_leaves_room_for_another(new_cluster, limit):
    cluster = new_cluster(servers=1, workers=0)
    cluster.run("operator", "settings", "set", f"{limit}=30")
    north, south = (cluster.client("submitter", name) for name in ("north", "south"))
    job = {"recogniser": "digest", "photos": ["s3://bucket/a.jpg"]}
    taken = next(count for count in range(31) if not north.post("/v1/jobs", json=job).is_success)
    assert taken >= 27
    assert south.post("/v1/jobs", json=job).status_code == 201


def test_a_tenant_at_its_quota_is_a_warning_and_leaves_room_for_files(new_cluster):
    cluster = new_cluster(servers=1, config="files.quota_mib = 2", workers=0)
    north, south, west = (Visit(cluster.client("rep", name)) for name in ("north", "south", "west"))
    cluster.run("operator", "environment", "set", "west", "--max-jobs", 1)
    west.put("01", png())
    until("the alarm", lambda: "1 of 1, too little is left" in cluster.servers[0].log.read_text())
    assert any(north.client.put(north.url(str(n)), content=png(150)).status_code == 429 for n in range(80))
    south.put("01", png(150))
    check_says(cluster, WARNING, "environment west: jobs that have not ended: 1 of 1")


def test_a_tenants_streams_leave_connections_for_others(new_cluster):
    cluster = new_cluster(servers=1, config="web.connections = 40", workers=0)
    north, south = (Visit(cluster.client("submitter", name, cluster.servers[0])) for name in ("north", "south"))
    with ExitStack() as held:

        def follow(visit):
            return held.enter_context(visit.client.stream("GET", f"{visit.path}/events")).status_code

        assert [follow(north) for _ in range(33)] == [200] * 32 + [429]
        for url, headers in [("/v1/map/events", {}), (f"{north.path}/report", {"Prefer": "wait=1"})]:
            assert north.client.get(url, headers=headers).json()["field"] == "streams"
        assert (north.client.get(north.path).status_code, follow(south)) == (200, 200)
    until("closed streams make room", lambda: north.client.get(north.path, headers={"Prefer": "wait=1"}).is_success)


def test_a_replaced_url_is_named_as_in_the_report(cluster, environment):
    old, new = f"{cluster.photos.url}1.jpg", cluster.photos.add(png())
    secret = old.replace("//", "//shop:hush@") + "#hush"
    submit = ["--in-environment", environment, "submit", new, "--recogniser", "digest", "--visit", "v"]
    cluster.run(*submit, "--replaces", secret)
    cluster.run(*submit, "--name", "by-label", "--label", f"replaces={secret}")
    jobs = cluster.client("reader", environment).get("/v1/jobs").json()["jobs"]
    assert [job["labels"]["replaces"] for job in jobs] == [old, old]


def test_an_id_is_not_taken_for_a_url(cluster, environment):
    cluster.run("operator", "environment", "set", environment, "--recogniser", "digest")
    app = cluster.client("submitter", environment)
    visit = Visit(app)
    visit.put("why?.png", png())
    job = visit.put("02", png(), replaces="why?.png")["job"]
    assert app.get(f"/v1/jobs/{job}").json()["labels"]["replaces"] == "why?.png"
    assert httpx.URL("http://a.example" + path("visits", "v", "photos", "..")).raw_path.endswith(b"/photos/%2E%2E")


def test_a_copy_stays_in_its_folder_and_goes_beside_that_of_an_earlier_visit(new_cluster):
    written = {}

    class Bucket(http.server.BaseHTTPRequestHandler):
        """Has a first revision of every visit already."""

        def do_PUT(self):
            content, key = (self.rfile.read(int(self.headers["content-length"])), unquote(self.path.split("?")[0]))
            if key.endswith("/1.json"):
                return self.reply(412, b"<Error><Code>PreconditionFailed</Code></Error>")
            written[key] = content
            return self.reply(200, b"")

        def do_GET(self):
            self.reply(200, b"{}")

        def reply(self, status, body):
            self.send_response(status)
            self.send_header("content-length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Bucket) as bucket:
        threading.Thread(target=bucket.serve_forever, args=(0.05,), daemon=True).start()
        try:
            cloud = f'cloud = {{driver = "local", address = "127.0.0.1:{bucket.server_port}"}}'
            cluster = new_cluster(servers=1, config=f'reports.copy_to = "s3://results/"\n{cloud}')
            cluster.run("operator", "environment", "set", "default", "--recogniser", "digest")
            visit = Visit(cluster.client("rep"), "../south/v")
            visit.put("01", png())
            visit.report()
            (key,) = until("the copy", lambda: [key for key in list(written) if "/reports/" in key], 15)
        finally:
            bucket.shutdown()
    assert "/reports/default/..%2Fsouth%2Fv/1-" in key
    assert json.loads(written[key])["visit"] == "../south/v"


def test_a_worker_opens_nothing_that_rebound_stores(new_cluster):
    cluster = new_cluster(servers=1)
    (server,), folder = cluster.servers, cluster.folder
    cluster.add_worker().kill()
    cluster.run("worker", "revoke", "worker-2")
    Visit(cluster.client("rep", "south")).put("01", png())
    (upload,) = server.data.glob("files/~uploads/*/south/*")
    cluster.run(
        "user", "add", "app", "--role", "submitter", "--environment", "north", "--token", "--save", folder / "app"
    )
    cluster.run("operator", "snapshot", "save", folder / "saved.backup")
    (folder / "photo.png").write_bytes(png())
    (folder / "link.png").symlink_to(upload)
    names = ["photo.png", "link.png", upload, server.config, server.log, server.data / "tls/issuer.key"]
    names += ["app/token", "saved.backup", "worker-2/tls/key.pem", "worker-2.invitation"]
    (folder / "list.txt").write_text("".join(f"{(folder / name).as_uri()}\n" for name in names))

    def run(*words):
        command = [PROGRAMS / "rebound", "--server", cluster.addresses(), "--credentials", folder / "app", *words]
        return subprocess.run(command, capture_output=True, text=True, env=ENVIRON, timeout=60)

    submit = ["submit", folder / "list.txt", "--recogniser", "digest", "--shared-files", "--quiet"]
    without_places = run(*submit)
    cluster.run("operator", "environment", "set", "north", "--photos", folder)
    job = run(*submit).stdout.strip()
    run("job", "wait", job)
    outcomes = [one["outcome"] for one in json.loads(run("job", "results", job, "-o", "json").stdout)]
    assert outcomes == ["succeeded"] + ["failed"] * (len(names) - 1)
    assert "is in no place of environment north" in without_places.stderr
