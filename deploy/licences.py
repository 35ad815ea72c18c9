"""Prints the licences of the crates that some of our packages link, and of the C libraries in those crates.

    python3 deploy/licences.py MACHINE PACKAGE…

MACHINE is x86_64 or aarch64. Each text is printed once, below the names of all files that have it.
"""

import json
import re
import subprocess
import sys
from collections import defaultdict
from pathlib import Path
from typing import Any, TypeAlias

Crate: TypeAlias = dict[str, Any]

ROOT = Path(__file__).resolve().parent.parent
NAME = re.compile(r"licen[cs]e|copying|copyright|notice|unlicense", re.IGNORECASE)
# Nothing in these folders of a crate is linked.
NOT_LINKED = {"contrib", "examples", "programs", "tests"}
RULE = "=" * 100


def cargo(*arguments: str) -> str:
    return subprocess.check_output(["cargo", *arguments, "--locked", "--quiet"], cwd=ROOT, encoding="utf-8")


def linked(target: str, packages: list[str]) -> list[Crate]:
    """Other people's crates in these packages, without those that only build or test them."""
    chosen = [f"--package={package}" for package in packages]
    tree = cargo("tree", f"--target={target}", "--edges=normal,no-proc-macro", "--prefix=none", *chosen)
    names = set(re.findall(r"^(\S+) v(\S+)", tree, re.MULTILINE))
    known = json.loads(cargo("metadata", "--format-version=1", f"--filter-platform={target}"))["packages"]
    return [crate for crate in known if crate["source"] and (crate["name"], crate["version"]) in names]


def texts(crate: Crate) -> dict[str, str]:
    """A crate's licence files by their paths. A crate that has none gets the standard text of its licence."""
    folder = Path(crate["manifest_path"]).parent
    paths = sorted(path.relative_to(folder) for path in folder.rglob("*") if NAME.match(path.name) and path.is_file())
    found = {str(path): (folder / path).read_text("utf-8") for path in paths if NOT_LINKED.isdisjoint(path.parts)}
    if found:
        return found
    choices = re.split(r" OR |/", crate["license"] or "")
    if "Apache-2.0" in choices:
        return {"standard text": (ROOT / "LICENSE-APACHE").read_text("utf-8")}
    if "MIT" in choices:
        ours = (ROOT / "LICENSE-MIT").read_text("utf-8")
        authors = ", ".join(crate["authors"]) or f"the authors of {crate['name']}"
        return {"standard text": f"Copyright (c) {authors}\n\n{ours[ours.index('Permission') :]}"}
    sys.exit(f"{crate['name']} has no licence file, and deploy/licences.py has no text for {crate['license']}")


def main() -> None:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    files_by_text: defaultdict[str, list[str]] = defaultdict(list)
    for crate in linked(f"{sys.argv[1]}-unknown-linux-gnu", sys.argv[2:]):
        for path, text in texts(crate).items():
            files_by_text[text.strip()].append(f"{crate['name']} {crate['version']} ({crate['license']}): {path}")
    print("Rebound's programs contain these crates. Where one offers a choice, Rebound takes a permissive licence.")
    for text, files in files_by_text.items():
        print("", RULE, *files, RULE, text, sep="\n")


if __name__ == "__main__":
    main()
