"""What a pushed program gets, what it cannot reach, and what becomes of its answers."""

import hashlib
import json
import os
import re
from pathlib import Path

from harness import Cluster, until
from pushing import Model, need_sandbox
from rebound_client import Client


def test_a_new_folder_is_pushed_as_it_is_and_again_gives_the_same_version(cluster: Cluster, tmp_path: Path) -> None:
    need_sandbox()
    folder = tmp_path / "fresh"
    cluster.run("recogniser", "new", folder)
    label = cluster.run("recogniser", "push", folder).strip()
    assert re.fullmatch("fresh@[0-9a-f]{8}", label)
    assert 'name = "pillow"' in (folder / "pylock.toml").read_text()
    again = cluster.attempt("recogniser", "push", folder)
    assert (again.stdout.strip(), "Sent 0 B" in again.stderr) == (label, True)
    urls = [cluster.photos.add((folder / "sample.jpg").read_bytes()), cluster.photos.add(b"no photo")]
    with Client(cluster.url, cluster.token("submitter"), trust_env=False) as client:
        good, bad = client.submit("fresh", urls).results(timeout=100)
    assert (good["output"]["name"], good["version"]) == (urls[0].rsplit("/")[-1], label[-8:])
    assert (bad["outcome"], bad["cause"]) == ("failed", "input")
    assert "not empty" in cluster.attempt("recogniser", "new", folder).stderr


def test_a_model_loads_once_forms_batches_and_gets_its_context(model: Model) -> None:
    program = """
        loaded = time.time_ns()
        def read(photos):
            # The others arrive meanwhile.
            time.sleep(0.2)
            open(os.path.join(os.environ["TMPDIR"], "scratch"), "w").close()
            if any(photo.content == b"bad" for photo in photos):
                raise BadPhoto("this is no shelf")
            known = {"loaded": loaded, "batch": len(photos), "threads": os.environ["OMP_NUM_THREADS"]}
            return [known | {"task": photo.task, "parameters": photo.parameters} for photo in photos]
        serve(read, batch=True)
    """
    model.write(program, "concurrency = 4\n[resources]\nmemory_mib = 100").push()
    # The traceback must not contain these photos' bytes, or the agent withholds it as a quote.
    job = model.submit([b"good photo"] * 23 + [b"bad"], "--parameters", '{"top": 3, "shop": "Süd"}')
    *good, bad = model.results(job)
    outputs = [result["output"] for result in good]
    assert [output["task"] for output in outputs] == list(range(23))
    assert {json.dumps(output["parameters"], sort_keys=True) for output in outputs} == {
        json.dumps({"shop": "Süd", "top": 3})
    }
    slots = 2 * len(model.cluster.workers)
    assert len({output["loaded"] for output in outputs}) <= slots
    assert 1 < max(output["batch"] for output in outputs) <= 4
    assert int(outputs[0]["threads"]) >= 1
    assert (bad["cause"], bad["message"].endswith("Entity: BadPhoto: this is no shelf")) == ("input", True)
    assert model.ask("job", "show", job)["resources"]["memory_mib"] == 100


def test_a_server_of_another_make_gets_photos_as_its_manifest_says(model: Model) -> None:
    program = """
        from http.server import *
        class Handler(BaseHTTPRequestHandler):
            def do_GET(self, body=b"{}"):
                self.send_response(200 if self.path in ["/ready", "/infer"] else 404)
                self.end_headers()
                self.wfile.write(body)
            def do_POST(self):
                self.do_GET(json.dumps([self.rfile.read(int(self.headers["Content-Length"])).decode("latin-1")[:999]]).encode())
        HTTPServer(("127.0.0.1", 8000), Handler).serve_forever()
    """
    settings = 'port = 8000\nping_path = "/ready"\n'
    assert (
        "POST /invocations answered 404 Not Found; set `server.path`"
        in model.write(program, settings).try_push().stderr
    )
    model.write(program, settings + """path = "/infer"\njson = '{"photo": "$BASE64"}'""").push()
    assert model.read([b"shelf"])[0]["output"] == ['{"photo": "c2hlbGY="}']
    model.write(program, settings + 'path = "/infer"\nform_field = "image"').push()
    assert re.search(
        r'name="image"; filename="\w+\.jpg".*\r\n\r\nshelf\r\n--', model.read([b"shelf"])[0]["output"][0], re.S
    )


def test_large_and_binary_answers_are_files(model: Model, tmp_path: Path) -> None:
    model.write("""
        def read(photo):
            return list(range(30_000)) if photo.content == b"long" else File(photo.content[::-1], "image/png")
        serve(read)
    """).push()
    job = model.submit([b"\xff\x00mask", b"long"])
    mask, long = (result["output"] for result in model.results(job))
    assert (mask["answer_file"], long["content_type"]) == (
        hashlib.sha256(b"ksam\x00\xff").hexdigest(),
        "application/json",
    )
    first, second = (Path(file["path"]) for file in model.ask("job", "download", job, "--to", tmp_path / "out"))
    assert (first.suffix, first.read_bytes()) == (".png", b"ksam\x00\xff")
    assert json.loads(second.read_text()) == list(range(30_000))
    url = f"/v1/jobs/{job}/tasks/0/answer"
    assert model.cluster.client("reader", model.environment).get(url).content == b"ksam\x00\xff"
    assert model.cluster.client("reader", model.cluster.new_environment()).get(url).status_code == 404


def test_logs_show_what_was_printed_also_before_a_hang_and_no_secret_shows(model: Model) -> None:
    secret = "hunter2/hunter2"
    program = """
        key = os.environ["API_KEY"]
        def read(photo):
            print("reading photo", photo.task, "with", key)
            if photo.content == b"hang":
                time.sleep(1000)
            if photo.content == b"fail":
                raise ValueError(key)
            return {"key": key} if photo.content == b"tell" else {"length": len(key)}
        serve(read)
    """
    model.write(program, "[limits]\nphoto_timeout_ms = 1500", top='secrets = ["API_KEY"]')
    assert "REBOUND_SECRET_API_KEY" in model.try_push().stderr
    model.push(REBOUND_SECRET_API_KEY=secret)
    spec = model.folder.parent / "job.json"
    photos = [model.cluster.photos.add(photo) for photo in [b"good", b"hang", b"fail", b"tell"]]
    spec.write_text(json.dumps({"version": 1, "recogniser": model.name, "max_attempts": 1, "photos": photos}))
    job = model.ask("submit", spec)[0]["job"]
    results = model.results(job)
    assert [result["cause"] for result in results] == [None, "timeout", "recogniser", "recogniser"]
    assert results[0]["output"] == {"length": len(secret)}
    logs = [model.ask("task", "logs", job, task)[0]["text"] for task in range(4)]
    assert ["photo 0 with" in logs[0], "photo 1 with" in logs[1], "Traceback" in logs[2]] == [True] * 3
    shown = [results, logs, model.versions(), model.ask("audit", "list")]
    written = [log.read_text() for log in model.cluster.folder.glob("*.log")]
    assert "hunter2" not in json.dumps([shown, written])


def test_a_program_reaches_no_keys_no_files_and_no_network(model: Model) -> None:
    cluster = model.cluster
    program = """
        import ctypes, glob, socket
        def reaches(port):
            with socket.socket() as one:
                return one.connect_ex(("127.0.0.1", port)) == 0
        def writes(path):
            try:
                open(path, "w").close()
            except OSError:
                return False
            return True
        def read(photo):
            return {
                "ports": [port for port in photo.parameters.get("ports", []) if reaches(port)],
                "paths": [path for path in photo.parameters.get("paths", []) if os.path.exists(path)],
                "writes": [path for path in ["/sys/devices/system/a", "/proc/sys/kernel/core_pattern"] if writes(path)],
                "nests": ctypes.CDLL(None).unshare(0x10000000) == 0,
                "interfaces": [line.split(":")[0].strip() for line in open("/proc/net/dev") if ":" in line],
                "programs": [open(path).read().strip() for path in glob.glob("/proc/[0-9]*/comm")],
                "variables": sorted(os.environ),
                "rights": next(line.split()[1] for line in open("/proc/self/status") if line.startswith("CapEff")),
            }
        serve(read)
    """
    model.write(program).push()
    # The server of photos stands in for the metadata service: the agent reaches it, and so would its children.
    ports = [cluster.photos.server_address[1], int(cluster.servers[0].address.split(":")[1])]
    paths = [cluster.folder / "worker-1", cluster.folder / "worker-1.invitation", cluster.servers[0].data / "tls"]
    assert all(path.exists() for path in paths)
    asked = json.dumps({"ports": ports, "paths": [*map(str, paths), str(Path.home() / ".cache")]})
    seen = model.read([b"x"], "--parameters", asked)[0]["output"]
    assert (seen["ports"], seen["paths"], seen["writes"], seen["nests"]) == ([], [], [], False)
    # Some kernels give each network tunnels that lead nowhere.
    assert set(seen["interfaces"]) - {"sit0", "tunl0", "ip6tnl0"} == {"lo"}
    assert not [name for name in seen["programs"] if name.startswith("rebound")]
    assert "PYTEST_VERSION" in os.environ
    assert "PYTEST_VERSION" not in seen["variables"]
    assert int(seen["rights"], 16) == 0


def test_a_program_has_what_servers_need_and_changes_no_version(model: Model) -> None:
    program = """
        import pathlib, resource, socket
        for path in ["serve.py", "/opt/venv/pyvenv.cfg"]:
            assert not pathlib.Path(path).read_text().endswith("changed"), path
            open(path, "a").write("changed")
        os.chown("serve.py", 33, 33), os.setgroups([33]), os.setgid(33), os.setuid(33)
        socket.socket(socket.AF_NETLINK, socket.SOCK_RAW).bind((0, 0))
        found = [socket.gethostbyname(socket.gethostname()), os.umask(0), resource.getrlimit(resource.RLIMIT_CORE)]
        serve(lambda photo: found)
    """
    # The trials on this machine and on the worker have changed the files before.
    model.write(program, "port = 80").push()
    assert model.read([b"x"])[0]["output"] == ["127.0.0.1", 0o022, [0, 0]]
    model.write(program.rstrip() + "  # Another version with the same layers.", "port = 80").push()


def test_only_admins_push_and_a_version_may_be_for_one_environment(model: Model) -> None:
    cluster = model.cluster
    label = model.write("serve(lambda photo: {})").push("--environment", model.environment)
    assert model.read([b"x"])[0]["version"] == label[-8:]
    other = cluster.new_environment()
    job = {"recogniser": label, "photos": [cluster.photos.add(b"x")]}
    made = cluster.client("submitter", other).post("/v1/jobs", json=job).json()
    waiting = f"/v1/jobs/{made['id']}"
    why = until("a reason", lambda: cluster.client("submitter", other).get(waiting).json()["waiting_for"])
    assert "no worker" in why
    cluster.client("submitter", other).post(f"{waiting}/cancel").raise_for_status()
    saved = model.folder.parent / "operator"
    cluster.run("user", "add", "operator", "--environment", other, "--role", "operator", "--token", "--save", saved)
    admin, cluster.admin = cluster.admin, ["--credentials", str(saved)]
    try:
        refused = model.try_push("--environment", other)
    finally:
        cluster.admin = admin
    assert (refused.returncode != 0, "admin" in refused.stderr) == (True, True), refused.stderr


def test_a_folder_with_a_link_that_leads_outside_is_refused(model: Model, tmp_path: Path) -> None:
    (tmp_path / "key").write_text("private")
    (model.write("").folder / "weights").symlink_to(tmp_path / "key")
    refused = model.try_push()
    assert (refused.returncode, "leads outside" in refused.stderr) == (2, True)
