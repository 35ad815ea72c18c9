"""A model on its author's machine: `recogniser try`, what a first load downloads, and what a version takes along."""

import http.server
import json
import shutil
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness import need
from pushing import Model

TOKEN = "hf_0123456789abcdef"

# It keeps what it has fetched as Hugging Face's libraries do, and leaves its token lying around.
BY_NAME = """
    import pathlib, urllib.request
    cache = pathlib.Path.home() / ".cache/hub"
    def fetch(name):
        if not (cache / name).exists():
            token = os.environ.get("HF_TOKEN", "")
            asked = urllib.request.Request("{url}" + name, headers={{"Authorization": token}})
            (cache / "blobs").mkdir(parents=True, exist_ok=True)
            (cache / "blobs" / name).write_bytes(urllib.request.urlopen(asked).read())
            (cache / name).symlink_to("blobs/" + name)
            (cache / "session.json").write_text(json.dumps({{"bearer": token}}))
        return (cache / name).read_text()
    weights = fetch("{name}")
    serve(lambda photo: {{"weights": weights, "cache": sorted(os.listdir(cache)), "token": os.environ.get("HF_TOKEN")}})
"""


class Hub(http.server.ThreadingHTTPServer):
    """Gives each name's weights to who has the token, and notes the names."""

    def __init__(self) -> None:
        self.asked: list[str] = []
        asked = self.asked

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                asked.append(self.path[1:])
                self.send_response(200 if self.headers["Authorization"] == TOKEN else 401)
                self.end_headers()
                self.wfile.write(f"of {self.path[1:]}".encode())

        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_address[1]}/"
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()


@pytest.fixture
def hub() -> Iterator[Hub]:
    with Hub() as made:
        yield made
        made.shutdown()


def test_a_trial_needs_no_cluster_and_shows_answer_time_and_memory(model: Model, tmp_path: Path) -> None:
    (tmp_path / "a b.wav").write_bytes(b"sound")
    model.write("""
        weights = b"x" * (200 << 20)
        time.sleep(0.3)
        serve(lambda photo: (time.sleep(0.1), print("heard"), [photo.name, photo.content.decode()])[2])
    """)
    done = model.try_here(tmp_path / "a b.wav", "-o", "json")
    assert done.returncode == 0, done.stderr
    measured = json.loads(done.stdout)
    assert (measured["output"], measured["log"]) == (["a b.wav", "sound"], "heard")
    assert (measured["load_ms"] >= 300, measured["photo_ms"] >= 100) == (True, True)
    assert 200 < measured["memory_mib"] < 300


def test_a_mistake_or_a_low_limit_costs_no_upload(model: Model) -> None:
    heavy = "weights = b'x' * (200 << 20)\nserve(lambda photo: time.sleep(0.2))"
    for program, settings, words in [
        ("serve(recognize)", "", ["Traceback", "NameError: name 'recognize'"]),
        ("import no_such_module", "", ["under `dependencies`"]),
        (heavy, "[resources]\nmemory_mib = 100", ["its manifest states 100", "`memory_mib = 384`"]),
        (heavy, "[limits]\nphoto_timeout_ms = 100", ["its limit is 100", "`photo_timeout_ms = "]),
    ]:
        refused = model.write(program, settings).try_push()
        assert (refused.returncode, refused.stdout) == (1, ""), refused.stderr
        assert all(word in refused.stderr for word in words), refused.stderr
        assert not {"Sent", "network."} & set(refused.stderr.split()), refused.stderr
    assert model.versions() == {}


def test_memory_that_the_manifest_leaves_out_is_measured(model: Model) -> None:
    model.write("weights = b'x' * (900 << 20)\nserve(lambda photo: {})").push("--detach")
    (version,) = model.versions().values()
    assert version["resources"]["memory_mib"] in (1152, 1280)


def test_a_first_load_downloads_once_and_its_token_stays_here(model: Model, hub: Hub, tmp_path: Path) -> None:
    model.write(BY_NAME.format(url=hub.url, name="small"))
    assert "HTTP Error 401" in model.try_here(HF_HOME=str(tmp_path)).stderr
    (tmp_path / "token").write_text(TOKEN + "\n")
    tried = model.try_here(HF_HOME=str(tmp_path))
    expected = {"weights": "of small", "cache": ["blobs", "small"], "token": None}
    assert json.loads(tried.stdout) == expected, tried.stderr
    assert "session.json has a token" in tried.stderr
    label = model.push(HF_TOKEN=TOKEN)
    assert (model.read([b"x"])[0]["output"], model.push()) == (expected, label)
    # An error of the program does not repeat the download. Another name does, and the old weights go.
    model.write(BY_NAME.format(url=hub.url, name="small").replace("serve(", "raise ValueError("))
    assert "ValueError" in model.try_here(HF_TOKEN=TOKEN).stderr
    model.write(BY_NAME.format(url=hub.url, name="large"))
    assert json.loads(model.try_here(HF_TOKEN=TOKEN).stdout)["cache"] == ["blobs", "large"]
    assert hub.asked == ["small", "small", "large"]


def test_a_program_that_always_needs_the_network_is_refused(model: Model, hub: Hub) -> None:
    program = f"""
        from urllib.request import *
        urlopen(Request("{hub.url}weights", headers={{"Authorization": "{TOKEN}"}})).read()
        serve(lambda photo: {{}})
    """
    refused = model.write(program).try_push()
    assert (refused.returncode, "Workers have no network" in refused.stderr) == (1, True), refused.stderr


def test_ignored_files_stay_here_and_large_ones_are_named(model: Model) -> None:
    model.write("import glob\nserve(lambda photo: sorted(glob.glob('**/*.*', recursive=True)))", 'sample = "a.jpg"')
    files = {"a.jpg": 1, "key.json": 1, "best.pt": 2 << 20, "data/1.csv": 1 << 20, "data/2.csv": 1 << 20}
    for name, size in files.items():
        (model.folder / name).parent.mkdir(exist_ok=True)
        (model.folder / name).write_bytes(bytes(size))
    (model.folder / ".gitignore").write_text("*.jpg\n*.pt\r\n/data/\nkey.json\n")
    tried = model.try_here()
    assert json.loads(tried.stdout) == ["a.jpg", "manifest.toml", "serve.py"], tried.stderr
    assert ["lacks best.pt, of 2.00 MiB" in tried.stderr, "lacks data, of 2.00 MiB" in tried.stderr] == [True] * 2
    (model.folder / ".reboundignore").write_text("!best.pt\n")
    assert json.loads(model.try_here().stdout) == ["a.jpg", "best.pt", "manifest.toml", "serve.py"]


def test_a_local_package_is_packed_with_its_edits(model: Model, tmp_path: Path) -> None:
    code = tmp_path / "mylib/src/mylib/__init__.py"
    code.parent.mkdir(parents=True)
    build = '[build-system]\nrequires = ["uv_build"]\nbuild-backend = "uv_build"\n'
    (tmp_path / "mylib/pyproject.toml").write_text(f'[project]\nname = "mylib"\nversion = "1"\n{build}')
    (model.write("import mylib\nserve(lambda photo: [mylib.SAYS])").folder / "requirements.txt").write_text(
        "-e ../mylib"
    )
    for says in (1, 2):
        code.write_text(f"SAYS = {says}")
        tried = model.try_here()
        assert tried.stdout == f"[{says}]\n", tried.stderr


@pytest.mark.extra
def test_system_packages_come_along(model: Model) -> None:
    need("micromamba", shutil.which("micromamba"), "install it")
    manifest = f'format = 1\nname = "{model.name}"\nkind = "command"\nsystem = ["jq"]\ncommand.program = ["./run"]\n'
    (model.folder / "manifest.toml").write_text(manifest)
    (model.folder / "run").write_text('#!/usr/bin/env bash\nwc -c <"$1" | jq --arg at "$(type -p jq)" "[., \\$at]"\n')
    (model.folder / "run").chmod(0o755)
    model.push()
    assert model.read([b"12345"])[0]["output"] == [5, "/opt/conda/bin/jq"]


def test_a_cog_server_runs_unchanged_and_its_errors_are_errors(model: Model) -> None:
    settings = 'program = ["python", "-m", "cog.server.http"]\nenv.COG_PREDICT_TYPE_STUB = "predict.py:Predictor"\n'
    (model.folder / "manifest.toml").write_text(
        f'format = 1\nname = "{model.name}"\nkind = "server"\n[server]\n{settings}'
    )
    (model.folder / "requirements.txt").write_text("cog==0.23.1\n")
    program = """
import time
from cog import BasePredictor, Input, Path

class Predictor(BasePredictor):
    def setup(self):
        time.sleep(SETUP)

    def predict(self, image: Path = Input(), scale: int = Input(default=1)) -> dict:
        return {"ratio": scale * 6 // (len(image.read_bytes()) - 1)}
"""
    (model.folder / "predict.py").write_text(program)
    assert "name 'SETUP' is not defined" in model.try_push().stderr
    (model.folder / "predict.py").write_text(program.replace("SETUP", "1"))
    model.push()
    good, bad = model.read([b"abc", b"\x01"], "--parameters", '{"scale": 10}')
    assert (good["output"], bad["outcome"]) == ({"ratio": 30}, "failed")
    assert "ZeroDivisionError" in bad["message"]


def test_a_traceback_that_follows_its_answer_is_kept(model: Model) -> None:
    program = """
        from http.server import *
        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                self.wfile.write(b"HTTP/1.0 200 OK\\r\\n\\r\\n")
            def do_POST(self):
                self.rfile.read(int(self.headers["Content-Length"]))
                self.wfile.write(b"HTTP/1.0 500 No\\r\\nContent-Length: 21\\r\\n\\r\\nInternal Server Error")
                time.sleep(0.02)
                print("KeyError: 'boxes'")
        HTTPServer(("127.0.0.1", 8080), Handler).serve_forever()
    """
    assert model.write(program).try_here().stderr.endswith("500 Internal Server Error: KeyError: 'boxes'\n")
