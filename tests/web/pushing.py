"""Folders of recognisers, and the commands around them, for the tests of pushed versions."""

import json
import subprocess
import textwrap
import uuid
from pathlib import Path
from typing import Any

from harness import PROGRAMS, Cluster, need, rebound

# A recogniser's function, with `serve` from the Python client.
PROGRAM = "import json, os, signal, sys, time\nfrom rebound_client import *\n"


def need_sandbox() -> None:
    tried = subprocess.run([PROGRAMS / "rebound-agent", "check-sandbox"], capture_output=True, text=True)
    need("sandbox", tried.returncode == 0, tried.stderr.strip())


class Model:
    """A folder in Python with a name of its own. `write` changes it, and `push` makes a version of it."""

    def __init__(self, cluster: Cluster, parent: Path, environment: str = "default") -> None:
        need_sandbox()
        self.cluster, self.environment, self.name = cluster, environment, f"m{uuid.uuid4().hex[:8]}"
        self.folder = parent / self.name
        self.folder.mkdir()

    def write(self, program: str, server: str = "", top: str = "") -> "Model":
        """`server` adds to the section [server], and may begin further sections. `top` comes before it."""
        manifest = f'format = 1\nname = "{self.name}"\nkind = "server"\n{top}\n[server]\n'
        (self.folder / "manifest.toml").write_text(manifest + f'program = ["python", "serve.py"]\n{server}\n')
        (self.folder / "serve.py").write_text(PROGRAM + textwrap.dedent(program))
        return self

    def try_here(self, *options: object, **variables: str) -> subprocess.CompletedProcess[str]:
        """Runs `recogniser try`, which is told of no cluster."""
        return rebound(["recogniser", "try", self.folder, *options], self.folder.parent, variables)

    def try_push(self, *options: object, **variables: str) -> subprocess.CompletedProcess[str]:
        return self.cluster.attempt("recogniser", "push", self.folder, *options, **variables)

    def push(self, *options: object, **variables: str) -> str:
        """Returns the version as NAME@PREFIX."""
        done = self.try_push(*options, **variables)
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def ask(self, *words: object) -> Any:  # noqa: ANN401
        """The JSON that a command prints in the model's environment, whatever its exit code is."""
        done = self.cluster.attempt("--in-environment", self.environment, *words, "-o", "json")
        assert done.stdout, done.stderr
        return json.loads(done.stdout)

    def submit(self, photos: list[bytes], *options: object, version: str | None = None) -> int:
        urls = [self.cluster.photos.add(photo) for photo in photos]
        return int(self.ask("submit", *urls, "--recogniser", version or self.name, *options)[0]["job"])

    def results(self, job: int) -> list[dict[str, Any]]:
        self.ask("job", "wait", job, "--wait-timeout", "200s")
        return list(self.ask("job", "results", job))

    def read(self, photos: list[bytes], *options: object) -> list[dict[str, Any]]:
        return self.results(self.submit(photos, *options))

    def versions(self) -> dict[str, dict[str, Any]]:
        return {version["recogniser"]: version for version in self.ask("recogniser", "list", self.name)}
