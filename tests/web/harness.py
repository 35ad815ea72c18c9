"""Clusters of real processes for the tests of HTTP and of the pages. conftest.py makes fixtures of them."""

import contextlib
import functools
import http.client
import http.server
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
import tomllib
import uuid
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, TypeVar

import httpx
import pytest
from balancer import Balancer

ROOT = Path(__file__).resolve().parents[2]
PROGRAMS = Path(os.environ.get("REBOUND_BIN") or ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "release")
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "rebound"
RECOGNISERS = Path(os.environ.get("REBOUND_RECOGNISERS") or ROOT / "agent/recognisers")
# The programs must see none of the caller's own clusters, logins and settings.
ENVIRON = {name: value for name, value in os.environ.items() if not name.startswith("REBOUND_")}
COMMAND_TIMEOUT_S = 300

# A recogniser that costs nothing. It finds no words, answers the "sha256" of the photo, and fails on an empty file.
DIGEST = r"""
format = 1
name = "digest"
kind = "command"
[limits]
photo_timeout_ms = 10000
[command]
program = ["/bin/sh", "-c", 'test -s "$0" && printf "{\"words\": [], \"sha256\": \"%.64s\"}" "$(sha256sum <"$0")"']
max_memory_mib = 64
"""

T = TypeVar("T")


def until(what: str, check: Callable[[], T | None], seconds: float = 30, pause: float = 0.05) -> T:
    """Polls `check` until it gives something true, and returns that. A long wait polls less often."""
    begun = time.monotonic()
    while not (found := check()):
        waited = time.monotonic() - begun
        assert waited < seconds, f"not within {seconds} s: {what}"
        time.sleep(max(pause, min(waited / 10, 0.5, seconds - waited)))
    return found


def rebound(words: Sequence[object], config: Path, variables: dict[str, str]) -> subprocess.CompletedProcess[str]:
    """Runs a command with the user's settings in the folder `config`."""
    # uv lies beside this Python.
    path = f"{Path(sys.executable).parent}:{ENVIRON['PATH']}"
    environ = ENVIRON | {"XDG_CONFIG_HOME": str(config), "PATH": path} | variables
    command = [str(word) for word in [PROGRAMS / "rebound", *words]]
    return subprocess.run(command, capture_output=True, text=True, env=environ, timeout=COMMAND_TIMEOUT_S)


def need(name: str, is_met: object, remedy: str) -> None:
    """Skips the test if the machine lacks something, unless REBOUND_REQUIRE names it. See tests/README.md."""
    if is_met:
        return
    reason = f"{name}: not found; {remedy}"
    if {name, "all"} & set(os.environ.get("REBOUND_REQUIRE", "").replace(",", " ").split()):
        pytest.fail(f"REBOUND_REQUIRE forbids this skip: {reason}")
    pytest.skip(reason)


def events(response: httpx.Response) -> Iterator[tuple[str, Any]]:
    """The name and the JSON of each server-sent event of `with client.stream(…) as response`."""
    name = ""
    for line in response.iter_lines():
        if line.startswith("event:"):
            name = line[6:].strip()
        elif line.startswith("data:"):
            yield name, json.loads(line[5:])


def toml(value: object) -> str:
    """A value as inline TOML."""
    if isinstance(value, dict):
        return "{" + ", ".join(f"{json.dumps(key)} = {toml(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(toml, value)) + "]"
    return json.dumps(value)


def reserve_port() -> socket.socket:
    """Keeps a port on loopback for a program, also while that is down. Close the socket after the program has ended.

    The socket never listens, so the program can bind the port by its number. Linux gives it to no other test.
    """
    port = socket.socket()
    port.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    port.bind(("127.0.0.1", 0))
    return port


class Process:
    """A program that logs into a file, and that can be killed and started again."""

    def __init__(self, command: Sequence[object], log: Path) -> None:
        self.command, self.log = [str(word) for word in command], log
        self.process: subprocess.Popen[bytes] | None = None

    def spawn(self, *flags: object) -> None:
        with self.log.open("ab") as log:
            self.process = subprocess.Popen([*self.command, *map(str, flags)], stdout=log, stderr=log, env=ENVIRON)

    def start(self) -> None:
        self.spawn()

    def kill(self) -> None:
        """Ends the process with SIGKILL."""
        if self.process:
            self.process.kill()
            self.process.wait()
        self.process = None

    def memory_mib(self, field: str) -> float:
        """A line of the process's status: `VmRSS` is its memory now, and `VmHWM` its peak."""
        assert self.process
        lines = Path(f"/proc/{self.process.pid}/status").read_text().splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith(field)) / 1024

    def check_alive(self) -> None:
        has_ended = self.process and self.process.poll() is not None
        assert not has_ended, f"{self.log.stem} has ended by itself:\n{self.log.read_text()[-3000:]}"


class Server(Process):
    """One server. `url` is its web listener, `address` is for gRPC, and `http` has /metrics."""

    def __init__(self, number: int, folder: Path) -> None:
        self.id, self.data = number, folder / f"server-{number}"
        self.config = self.data.with_suffix(".toml")
        super().__init__([PROGRAMS / "rebound", "server", "--config", self.config], self.data.with_suffix(".log"))
        self.ports = [reserve_port() for _ in range(4)]
        self.address, self.peer, self.http, self.web = (f"127.0.0.1:{port.getsockname()[1]}" for port in self.ports)
        self.url = f"http://{self.web}"

    def start(self) -> None:
        """Starts the server again, and waits until it answers."""
        self.spawn()
        until(f"server {self.id} answers", self.health)

    def health(self) -> dict[str, Any]:
        """Role, leader and log indexes; empty while the server does not answer."""
        self.check_alive()
        try:
            return dict(json.loads(self.get("/healthz")))
        except OSError:
            return {}

    def metric(self, name: str) -> float:
        """The sum over all labels."""
        return sum(map(float, re.findall(rf"^{name}(?:{{.*}})? (\S+)$", self.metrics(), re.M)))

    def metrics(self) -> str:
        return self.get("/metrics")

    def get(self, path: str) -> str:
        connection = http.client.HTTPConnection(self.http, timeout=5)
        try:
            connection.request("GET", path)
            return connection.getresponse().read().decode()
        finally:
            connection.close()


class Photos(http.server.ThreadingHTTPServer):
    """A web server from which the cluster's workers may fetch photos."""

    def __init__(self, folder: Path) -> None:
        folder.mkdir()
        super().__init__(("127.0.0.1", 0), functools.partial(http.server.SimpleHTTPRequestHandler, directory=folder))
        self.folder, self.url = folder, f"http://127.0.0.1:{self.server_address[1]}/"
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def add(self, content: bytes) -> str:
        """Returns the URL of a new photo with this content."""
        name = f"{uuid.uuid4().hex}.jpg"
        (self.folder / name).write_bytes(content)
        return self.url + name


class Cluster:
    """Servers and workers. `url` reaches the first server that lives."""

    def __init__(self, folder: Path, pages_from_tree: bool = False) -> None:
        self.folder, self.pages_from_tree = folder, pages_from_tree
        self.servers: list[Server] = []
        self.workers: list[Process] = []
        self.clients: list[httpx.Client] = []
        self.tokens: dict[tuple[str, str, str], str] = {}
        self.balancer: Balancer | None = None
        self.photos = Photos(folder / "photos")
        self.url = ""
        self.admin: list[str] = []

    def start(self, servers: int = 3, config: str = "", workers: int = 1, recogniser: str = "digest") -> "Cluster":
        """`config` is TOML for each server. Its tables add to the defaults, `tls.mode = "optional"` and `web.plain`."""
        self.servers = [Server(number, self.folder) for number in range(1, servers + 1)]
        settings: dict[str, Any] = {"cluster": "test", "tls": {"mode": "optional"}, "web": {"plain": True}}
        settings["members"] = [{"id": one.id, "peer": one.peer, "client": one.address} for one in self.servers]
        for key, value in tomllib.loads(config).items():
            settings[key] = settings.get(key, {}) | value if isinstance(value, dict) else value
        secrets, has_tls = self.servers[0].data / "tls", settings["tls"]["mode"] != "off"
        for server in self.servers:
            listen = {"client": server.address, "peer": server.peer, "http": server.http, "web": server.web}
            listen |= {name: address.format(id=server.id) for name, address in settings.get("listen", {}).items()}
            own = settings | {"server": server.id, "data_dir": str(server.data), "listen": listen}
            server.config.write_text("".join(f"{key} = {toml(value)}\n" for key, value in own.items()))
            if not settings["web"]["plain"]:
                server.url = f"https://{server.web}"
            invitation = ["--invitation", secrets / f"invitation-{server.id}"] if has_tls and server.id > 1 else []
            server.spawn("--init", *invitation)
            until(f"server {server.id} answers", server.health)
        self.admin = ["--credentials", str(secrets / "admin")] if has_tls else []
        self.leader()
        self.settle()
        self.balancer = Balancer([one.url for one in self.servers], self.pages_from_tree and settings["web"]["plain"])
        self.url = self.balancer.url if settings["web"]["plain"] else self.balancer.url.replace("http", "https")
        for _ in range(workers):
            self.add_worker(recogniser)
        return self

    def add_worker(self, recogniser: str = "digest", *flags: str, slots: int = 2) -> Process:
        """Starts a worker with `digest`, or with a recogniser that ships, and waits until it has joined."""
        name, folder = f"worker-{len(self.workers) + 1}", RECOGNISERS
        if recogniser == "digest":
            folder = self.folder / "recognisers"
            (folder / "digest").mkdir(parents=True, exist_ok=True)
            (folder / "digest/manifest.toml").write_text(DIGEST)
        else:
            need("onnx-runtime", (CACHE / "onnxruntime/libonnxruntime.so").exists(), "run `make runtime`")
            need("models", (folder / "shelf/det.onnx").exists(), "run `make models`")
        command = [PROGRAMS / "rebound-agent", "run", "--server", self.addresses(), "--name", name, "--slots", slots]
        command += ["--data-dir", self.folder / name, "--recognisers", folder, "--recogniser", recogniser]
        command += ["--allow-url", self.photos.url, *flags]
        if self.admin:
            invitation = self.folder / f"{name}.invitation"
            invitation.write_text(self.run("worker", "token", "create", "--quiet"))
            invitation.chmod(0o600)
            command += ["--invitation", invitation]
        worker = Process(command, self.folder / f"{name}.log")
        self.workers.append(worker)
        worker.start()

        def has_joined() -> bool:
            worker.check_alive()
            return f'"{name}"' in self.run("worker", "list", "-o", "json")

        until(f"{name} joins", has_joined, seconds=120)
        return worker

    def addresses(self) -> str:
        return ",".join(server.address for server in self.servers)

    def run(self, *words: object) -> str:
        """Runs `rebound` as the cluster's admin, and returns its stdout. It must succeed."""
        done = self.attempt(*words)
        assert done.returncode == 0, f"rebound {words}: exit code {done.returncode}\n{done.stderr}"
        return done.stdout

    def attempt(self, *words: object, **variables: str) -> subprocess.CompletedProcess[str]:
        """Like `run`, for a command that may fail, or that needs further environment variables."""
        return rebound(["--server", self.addresses(), *self.admin, *words], self.folder, variables)

    def living(self) -> list[Server]:
        return [server for server in self.servers if server.process]

    def leader(self) -> Server:
        """Waits until a leader takes calls."""
        return until("a leader", lambda: next((one for one in self.living() if one.health().get("ready")), None))

    def followers(self) -> list[Server]:
        leader = self.leader()
        return [server for server in self.living() if server is not leader]

    def settle(self) -> None:
        """Waits until every living server has applied what the leader has by now."""
        applied = self.leader().health()["applied"]
        until("all servers catch up", lambda: all(one.health().get("applied", 0) >= applied for one in self.living()))

    def new_environment(self) -> str:
        name = f"e{uuid.uuid4().hex[:12]}"
        self.run("operator", "environment", "set", name, "--weight", 1)
        return name

    def token(self, role: str = "admin", environment: str = "default", name: str | None = None) -> str:
        """The token of a user, whose name is `test-ROLE` by default. The same arguments give the same token."""
        user = (role, environment, name or f"test-{role}")
        if user not in self.tokens:
            added = self.run(
                "user", "add", user[2], "--environment", environment, "--role", role, "--token", "-o", "json"
            )
            self.tokens[user] = json.loads(added)["secret"]
            self.settle()
        return self.tokens[user]

    def client(
        self,
        role: str | None = "admin",
        environment: str = "default",
        server: Server | None = None,
        name: str | None = None,
    ) -> httpx.Client:
        """A client with such a user's token; with the role None, without credentials. It checks no certificate."""
        headers = {"Authorization": f"Bearer {self.token(role, environment, name)}"} if role else {}
        url = server.url if server else self.url
        client = httpx.Client(base_url=url, headers=headers, timeout=90, verify=False, trust_env=False)
        self.clients.append(client)
        return client

    def stop(self) -> None:
        """Ends everything. Fails if a server has ended by itself."""
        try:
            for server in self.servers:
                server.check_alive()
        finally:
            for client in self.clients:
                client.close()
            for process in [*self.workers, *self.servers]:
                process.kill()
            if self.balancer:
                self.balancer.close()
            self.photos.shutdown()
            self.photos.server_close()
            for server in self.servers:
                shutil.rmtree(server.data, ignore_errors=True)
                for port in server.ports:
                    port.close()


@contextlib.contextmanager
def temporary_cluster() -> Iterator[Cluster]:
    """A cluster that is not started yet, for benchmarks. It is stopped and deleted at the end."""
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(Path(folder))
        try:
            yield cluster
        finally:
            cluster.stop()


@contextlib.contextmanager
def clusters(options: pytest.Config, folders: pytest.TempPathFactory) -> Iterator[Callable[..., Cluster]]:
    """Gives a function with the arguments of `Cluster.start`, and stops its clusters at the end."""
    assert (PROGRAMS / "rebound").exists(), f"{PROGRAMS} has no programs: run `make quick`, or set REBOUND_BIN"
    with contextlib.ExitStack() as stack:

        def start(servers: int = 3, config: str = "", workers: int = 1, recogniser: str = "digest") -> Cluster:
            made = Cluster(folders.mktemp("cluster"), options.getoption("--pages-from-tree"))
            stack.callback(made.stop)
            return made.start(servers, config, workers, recogniser)

        yield start
