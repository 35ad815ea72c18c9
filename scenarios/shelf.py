#!/usr/bin/env python3
"""Measures how fast this machine reads shelves, plays shelf-burst.toml at that speed, and writes the results where
they stand: shelf.csv, the table in docs/reference/BENCHMARKS.md and the price of a thousand photos in README.md.

Usage: shelf.py REBOUND SECONDS PHOTOS PICTURES; rebound-agent lies beside REBOUND, and the last two are folders. Run it
on a machine that does nothing else.
"""

import json
import re
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent
HEADER = "| slots | photos a second | processor time for a photo, s | memory, MiB | first result after, s |\n|---|---|---|---|---|\n"
PRICE = "| cost of a thousand photos of shelves, in a simulated day of waves |"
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


def main():
    rebound, seconds = Path(sys.argv[1]).resolve(), sys.argv[2]
    bench = [rebound.with_name("rebound-agent"), "bench", "--recognisers", ROOT / "agent" / "recognisers"]
    bench += ["--recogniser", "shelf", "--photos", Path(sys.argv[3]).resolve(), "--pictures", Path(sys.argv[4]).resolve()]
    speed = HERE / "shelf.csv.part"
    speed.unlink(missing_ok=True)
    machine = asked(*bench, "--seconds", seconds, "--out", speed)
    disturbed = max(row["others"] for row in machine["rows"])
    if disturbed > OTHERS_MAX:
        speed.unlink()
        sys.exit(f"Other programs used {disturbed:.0%} of the processors: nothing was written.")
    speed.replace(HERE / "shelf.csv")
    rows = "".join(
        f"| {row['slots']} | {row['photos_per_second']:.2f} | {row['cpu_seconds']:.2f} | {row['memory_mib']} "
        f"| {row['first_result_seconds']:.1f} |\n"
        for row in machine["rows"]
    )
    replaced(ROOT / "docs" / "reference" / "BENCHMARKS.md", re.escape(HEADER) + r"(\|.*\n)*" + DISTURBED, HEADER + rows)

    played = asked(rebound, "sim", "run", HERE / "shelf-burst.toml", "--as-is", "--policy", "default")
    run = played["runs"][0]
    thousand = run["cost_usd"] * 1_000 / run["outcome"]["photos"]
    figure = f"{PRICE} [{thousand:.3f} USD](docs/costs/PLANNING.md#what-a-thousand-photos-cost) |"
    replaced(ROOT / "README.md", "^" + re.escape(PRICE) + ".*$", figure)
    print(f"A thousand photos of shelves cost {thousand:.3f} USD.\n{rows}", end="")


if __name__ == "__main__":
    main()
