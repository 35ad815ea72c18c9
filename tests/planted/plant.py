#!/usr/bin/env python3
"""Plants the bugs of bugs/*.md in a copy of the source; README.md says how they are written.

usage: plant.py [DIR]     checks that each place is still in the source, and makes or renews the copy in DIR
"""
import filecmp
import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
# The file in the copy that lists all bugs.
BUGS = "lib/workspace-hack/src/bugs.rs"


class Place:
    """Lines of a file that a bug changes: each begins with a space, `-` or `+`, as in a diff."""

    def __init__(self, bug, file, where, lines):
        self.bug, self.file, self.where, self.lines = bug, file, where, lines
        self.old = [line[1:].strip() for line in lines if line[:1] != "+"]

    def find(self, source):
        """Where the source has the old lines: the numbers of their first lines, from 0. Indentation does not matter."""
        return [at for at in range(len(source)) if source[at : at + len(self.old)] == self.old]

    def misfit(self, source):
        """What is wrong with this place, if the source does not have the old lines exactly once."""
        found = self.find(source)
        if len(found) == 1:
            return None
        has = f"has these lines {len(found)} times, not once" if found else "no longer has these lines"
        whose = f"the planted bug {self.bug} needs" if self.bug else "all planted bugs need"
        old = "".join(f"\n    {line}" for line in self.old)
        return f"{self.file} {has}; {whose} them ({self.where}):{old}"


def read():
    """All bugs, as names with descriptions, and all places."""
    bugs, places = {}, []
    for path in sorted((HERE / "bugs").glob("*.md")):
        bug, file, lines = None, None, None
        for number, line in enumerate(path.read_text().splitlines(), 1):
            if lines is not None:
                if line != "```":
                    lines.append(line)
                    continue
                places.append(Place(bug, file, where, lines))
                lines = None
            elif line.startswith("## "):
                bug, file = line[3:], None
                if bug in bugs:
                    sys.exit(f"{path.relative_to(ROOT)}:{number}: {bug} is there twice")
                bugs[bug] = ""
            elif line == "```diff":
                lines, where = [], f"{path.relative_to(ROOT)}:{number}"
            elif named := re.fullmatch(r"`(\S+)`", line):
                file = named[1]
            elif bug and not file:
                bugs[bug] = f"{bugs[bug]} {line}".strip()
    for bug in bugs.keys() - {place.bug for place in places}:
        sys.exit(f"the planted bug {bug} has no place")
    return bugs, places + dependencies(places)


def dependencies(places: list[Place]) -> list[Place]:
    """Makes each package with a bug depend on workspace-hack, which says whether the bug is switched on."""
    manifests = set()
    for place in places:
        if any(re.search(r"\bBUG\b|workspace_hack::", line) for line in place.lines):
            above = (folder / "Cargo.toml" for folder in Path(place.file).parents)
            manifests.add(next(path for path in above if (ROOT / path).exists()))
    lacks = lambda path: "workspace-hack" not in tomllib.loads((ROOT / path).read_text())["dependencies"]
    lines = [" [dependencies]", "+workspace-hack.workspace = true"]
    return [Place(None, str(path), "plant.py", lines) for path in filter(lacks, manifests)]


def plant(lines, places, number):
    """The lines of a file with all bugs of these places. `number` gives each bug's number."""
    source = [line.strip() for line in lines]
    before, instead = {}, {}
    for place in places:
        at = place.find(source)[0]
        new = before.setdefault(at, [])
        for line in place.lines:
            if line[:1] == "+":
                asks = f"workspace_hack::is_planted({number.get(place.bug)} /* {place.bug} */)"
                new.append(re.sub(r"\bBUG\b", asks, line[1:]))
                continue
            if line[:1] == "-":
                if at in instead:
                    sys.exit(f"{place.where}: another bug already replaces line {at + 1} of {place.file}")
                new = instead[at] = []
            else:
                new = before.setdefault(at + 1, [])
            at += 1
    planted = []
    for at in range(len(lines) + 1):
        planted += before.get(at, [])
        planted += instead.get(at, lines[at : at + 1])
    return "\n".join(planted) + "\n"


def copy(to, planted, bugs):
    """Makes the copy, or brings it up to date. Files keep their time stamps, so that cargo compiles only what changed."""
    listed = ["git", "-c", "safe.directory=*", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    names = subprocess.run(listed, cwd=ROOT, check=True, capture_output=True, text=True).stdout.split("\0")
    # Without this file, the copy would compile RocksDB.
    names.append(".cache/rocksdb.toml")
    files = {name: ROOT / name for name in names if name and (ROOT / name).is_file()}
    files |= {str(path.relative_to(HERE / "files")): path for path in (HERE / "files").rglob("*") if path.is_file()}
    entries = "".join(f"    ({quoted(bug)}, {quoted(what)}),\n" for bug, what in bugs.items())
    planted[BUGS] = f"pub const BUGS: &[(&str, &str)] = &[\n{entries}];\n"
    if to.exists() and not any((to / path).exists() for path in (BUGS, BUGS.removeprefix("lib/"))):
        sys.exit(f"{to} is not a copy of the source: name a new folder")
    for old in [path for path in to.rglob("*") if path.is_file()]:
        if str(old.relative_to(to)) not in files.keys() | planted.keys():
            old.unlink()
    for file in files.keys() | planted.keys():
        new = to / file
        before = new.stat().st_mtime if new.exists() else 0
        new.parent.mkdir(parents=True, exist_ok=True)
        if file in planted:
            if not before or new.read_text() != planted[file]:
                new.write_text(planted[file])
        elif not before or not filecmp.cmp(files[file], new):
            shutil.copy2(files[file], new)
            if new.stat().st_mtime < before:
                new.touch()


def quoted(text):
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'


def main():
    bugs, places = read()
    number = {bug: at for at, bug in enumerate(bugs)}
    planted, misfits = {}, []
    for file in sorted({place.file for place in places}):
        here = [place for place in places if place.file == file]
        lines = (ROOT / file).read_text().splitlines() if (ROOT / file).exists() else []
        source = [line.strip() for line in lines]
        wrong = [misfit for place in here if (misfit := place.misfit(source))]
        misfits += wrong
        planted[file] = "" if wrong else plant(lines, here, number)
        if file.endswith(".toml"):
            try:
                tomllib.loads(planted[file])
            except tomllib.TOMLDecodeError as error:
                misfits.append(f"{file} is no valid TOML with the lines of {here[0].where}: {error}")
    if misfits:
        how = "Write the lines down as they are in the source now, with one more beside them if there are several such places"
        sys.exit("\n".join(misfits) + f"\n{how}: see tests/planted/README.md.")
    if len(sys.argv) > 1:
        if sys.argv[1].startswith("-"):
            sys.exit(__doc__)
        copy(Path(sys.argv[1]), planted, bugs)


if __name__ == "__main__":
    main()
