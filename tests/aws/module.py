"""Runs OpenTofu or Terraform on a copy of deploy/aws, against an imitated account."""

import json
import os
import shutil
import subprocess
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from account import TIED
from harness import CACHE, ROOT, need

# `deploy/setup.sh terraform` fills this folder.
TOOLS = Path(os.environ.get("REBOUND_TERRAFORM_TOOLS") or CACHE / "terraform")
# REBOUND_TERRAFORM=terraform takes that program, from the same folder or the PATH.
PROGRAM = os.environ.get("REBOUND_TERRAFORM", "tofu")


def tool(name: str) -> str:
    """The path of a program that the tests of the module need. Skips the test without it."""
    found = shutil.which(name, path=f"{TOOLS}/bin:{os.environ['PATH']}")
    need("terraform", found, "run `deploy/setup.sh terraform`")
    return str(found)


class Module:
    """A working folder with its state. It remembers the variables from one call to the next."""

    def __init__(self, folder: Path, environ: dict[str, str], source: Path = ROOT / "deploy/aws") -> None:
        self.folder, self.values = folder, folder / "terraform.tfvars.json"
        # Calls that moto does not know must fail soon. With GOGC, Go saves a quarter of its processor time.
        self.environ = environ | {"AWS_MAX_ATTEMPTS": "2", "GOGC": "400", "TF_IN_AUTOMATION": "1"}
        # S3 Control puts the account's number before the endpoint's host. As a proxy, moto gets those calls too.
        self.environ["HTTP_PROXY"] = environ["AWS_ENDPOINT_URL"]
        self.environ["NO_PROXY"] = urlsplit(environ["AWS_ENDPOINT_URL"]).hostname or ""
        self.environ["TF_CLI_CONFIG_FILE"] = str(folder / "cli.tfrc")
        self.install(source)

    def install(self, source: Path) -> None:
        """Copies the files over those that are there, as a user does for a new release."""
        ignored = shutil.ignore_patterns(".terraform*", "*.tfstate*", "*.tfvars*")
        shutil.copytree(source, self.folder, ignore=ignored, dirs_exist_ok=True)
        provider = next(TOOLS.glob("plugins/*/hashicorp/aws/*/*"), None)
        need("terraform", provider, "run `deploy/setup.sh terraform`")
        # This takes the provider as it lies there. After an `init`, each command would hash its 1.3 GB.
        override = f'dev_overrides {{ "hashicorp/aws" = "{provider}" }}'
        (self.folder / "cli.tfrc").write_text(f"provider_installation {{\n  {override}\n}}\n")
        self.run("get")

    def run(self, *arguments: str, expected: int = 0) -> str:
        command = [tool(PROGRAM), arguments[0], "-no-color", *arguments[1:]]
        log = self.folder / "commands.log"
        with log.open("a") as file:
            print("$", *command, file=file, flush=True)
            begin = file.tell()
            code = subprocess.call(
                [*TIED, *command], cwd=self.folder, env=self.environ, stdin=subprocess.DEVNULL, stdout=file, stderr=file
            )
        said = log.read_bytes()[begin:].decode()
        assert code == expected, f"{command}: {code}\n{said[-6000:]}"
        return said

    def variables(self) -> dict[str, Any]:
        return dict(json.loads(self.values.read_text())) if self.values.exists() else {}

    def set(self, **variables: object) -> None:
        """Changes these variables. `None` unsets one. `settings` adds its sections to the earlier ones."""
        before = self.variables()
        if isinstance(settings := variables.get("settings"), dict):
            variables["settings"] = before.get("settings", {}) | settings
        self.values.write_text(json.dumps({k: v for k, v in (before | variables).items() if v is not None}))

    def apply(self, **variables: object) -> dict[str, Any]:
        """Returns the outputs."""
        self.set(**variables)
        self.run("apply", "-auto-approve", "-parallelism=30")
        return self.outputs()

    def outputs(self) -> dict[str, Any]:
        state = json.loads((self.folder / "terraform.tfstate").read_text())
        return {name: output["value"] for name, output in state["outputs"].items()}

    def plan(self, **variables: object) -> dict[str, str]:
        """What an apply would change: the action for each resource."""
        self.set(**variables)
        lines = map(json.loads, self.run("plan", "-json", "-parallelism=30").splitlines())
        changes = [line["change"] for line in lines if line["type"] == "planned_change"]
        return {change["resource"]["addr"]: change["action"] for change in changes}

    def planned(self, *targets: str, **variables: object) -> dict[str, Any]:
        """The values that an apply would give these resources, and those that they need."""
        self.set(**variables)
        self.run("plan", "-out=plan", *(f"-target={target}" for target in targets))
        changes = json.loads(self.run("show", "-json", "plan"))["resource_changes"]
        return {one["address"]: one["change"]["after"] for one in changes}

    def refusals(self, **variables: object) -> list[str]:
        """The messages of a plan that must fail. The variables are not remembered."""
        (self.folder / "wrong.json").write_text(json.dumps(variables))
        lines = map(json.loads, self.run("plan", "-json", "-var-file=wrong.json", expected=1).splitlines())
        return [line["diagnostic"]["detail"] for line in lines if line["@level"] == "error"]

    def destroy(self) -> None:
        self.run("destroy", "-auto-approve", "-parallelism=30")
