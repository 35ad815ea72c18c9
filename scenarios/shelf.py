#!/usr/bin/env python3
"""Measures how fast this machine reads shelves, plays eu-west-1-2025.toml at that speed, and writes the results where
they stand: shelf.csv, the table in docs/reference/BENCHMARKS.md and the price of a thousand photos in README.md.

Usage: shelf.py REBOUND SECONDS PHOTOS PICTURES; rebound-agent lies beside REBOUND, and the last two are folders. It
measures shelf and shelf-large from REBOUND_RECOGNISERS, or else from agent/recognisers, for SECONDS each. Run it
on a machine that does nothing else. The scenario needs the price lists of docs/internals/data.md.
"""

import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent
SCENARIO = HERE / "eu-west-1-2025.toml"
NAMES = ["shelf", "shelf-large"]
HEADER = "| recogniser | slots | photos a second | processor time for a photo, s | memory, MiB | first result after, s |\n|---|---|---|---|---|---|\n"
# Stands below the table while its figures come from a machine that did other things too.
DISTURBED = r"(\nOther programs ran meanwhile.*\n)?"
OTHERS_MAX = 0.05


def asked(*command):
    done = subprocess.run([*command, "-o", "json"], stdout=subprocess.PIPE, check=True, cwd=HERE)
    return json.loads(done.stdout)


def replaced(path, pattern, text):
    """Replaces the one place in a document that matches."""
    before = path.read_text()
    after, count = re.subn(pattern, lambda _: text, before, flags=re.MULTILINE)
    if count != 1:
        sys.exit(f"{path} has {count} places for this, not one: {pattern}")
    path.write_text(after)


def price(rebound: Path, name: str) -> str:
    """What a thousand photos cost with this recogniser."""
    with tempfile.NamedTemporaryFile("w", suffix=".toml", dir=HERE) as scenario:
        scenario.write(SCENARIO.read_text().replace('recogniser = "shelf"', f'recogniser = "{name}"'))
        scenario.flush()
        run = asked(rebound, "sim", "run", scenario.name, "--as-is", "--policy", "default")["runs"][0]
    return f"{run['cost_usd'] * 1_000 / run['outcome']['photos']:.3f} USD"


def main():
    rebound, seconds = Path(sys.argv[1]).resolve(), sys.argv[2]
    recognisers = Path(os.environ.get("REBOUND_RECOGNISERS") or ROOT / "agent" / "recognisers").resolve()
    bench = [rebound.with_name("rebound-agent"), "bench", "--recognisers", recognisers]
    bench += ["--photos", Path(sys.argv[3]).resolve(), "--pictures", Path(sys.argv[4]).resolve()]
    speed = HERE / "shelf.csv.part"
    speed.unlink(missing_ok=True)
    rows = ""
    for name in NAMES:
        machine = asked(*bench, "--recogniser", name, "--seconds", seconds, "--out", speed)
        disturbed = max(row["others"] for row in machine["rows"])
        if disturbed > OTHERS_MAX:
            speed.unlink()
            sys.exit(f"Other programs used {disturbed:.0%} of the processors: nothing was written.")
        rows += "".join(
            f"| `{name}` | {row['slots']} | {row['photos_per_second']:.2f} | {row['cpu_seconds']:.2f} | {row['memory_mib']} "
            f"| {row['first_result_seconds']:.1f} |\n"
            for row in machine["rows"]
        )
    speed.replace(HERE / "shelf.csv")
    replaced(ROOT / "docs" / "reference" / "BENCHMARKS.md", re.escape(HEADER) + r"(\|.*\n)*" + DISTURBED, HEADER + rows)

    for name in NAMES:
        words, cost = f"A thousand photos with `{name}` cost", price(rebound, name)
        replaced(ROOT / "README.md", re.escape(words) + r" \[.*? USD\]", f"{words} [{cost}]")
        print(f"{words} {cost}.")
    print(rows, end="")


if __name__ == "__main__":
    main()
