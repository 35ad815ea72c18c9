#!/usr/bin/env python3
"""Plays `default` and our models of other systems, each at its best, with several deadlines, with the caps of `default` and without caps.
Writes what each costs and how soon photos are done to docs/reference/TABLES.md.

Usage: deadlines.py REBOUND [SCENARIO.toml…]; where some are named, their tables are printed, and nothing is written.
The exit code is 1 if a policy beats `default`.
"""

import sys
import tempfile
from pathlib import Path

from tables import DEADLINES_TITLE, HERE, PAGE, compare

SCENARIOS = ["trax-burst", "m4-2016-waves", "m4-2016-day"]
# Scenarios that are played for fewer hours than their file says, to save time.
HOURS = {"trax-burst": 4, "m4-2016-waves": 8, "m4-2016-day": 4}
DEADLINES = ["2m", "3m", "5m", "15m", "30m"]
OTHERS = ["uniform-progress", "keda", "karpenter", "batch", "spot-hedge", "tracking-spot", "tracking", "peak-hours", "peak"]
POLICIES = ["default", *OTHERS]
# After a policy's name, this sets caps that are too high to matter.
NO_CAPS = ":caps.instances=10000:caps.vcpus=10000:caps.hour_usd=10000:caps.day_usd=100000"
COLUMNS = [("cost_usd", ".2f"), ("late_percent", ".2f"), ("p50_age_s", ".1f")]
INTRODUCTION = """
Each cell has the cost in USD, the percentage of late photos and the median age in seconds. A policy is marked with * if it beats `default`:
it is cheaper, has no more late photos, and no higher median age. Each model of another system has the best settings that a sweep
found for that deadline. *Either* means that caps changed no figure. `make deadlines` plays these tables anew.
"""


def with_deadline(path, deadline, folder):
    """A copy of the scenario with another deadline. Its paths become absolute."""
    lines = path.read_text().replace('"../', f'"{path.parent}/../').splitlines()
    lines = [f'deadline = "{deadline}"' if line.startswith("deadline") else line for line in lines]
    if path.stem in HOURS:
        lines = [f"hours = {HOURS[path.stem]}" if line.startswith("hours") else line for line in lines]
    copy = Path(folder) / path.name
    copy.write_text("\n".join(lines) + "\n")
    return copy


def play(rebound, path):
    """The results of all policies with caps, and without."""

    def results(names, *options):
        return compare(rebound, str(path), "--no-bounds", *options, "--policies", ",".join(names))

    with_caps = results(POLICIES, "--tune")
    # Other policies notice a cap only when they reach it. `default` also chooses machines by the room that caps leave.
    again = [line["policy"] for line in with_caps if line["capped"] or line["policy"] == "default"]
    without = dict(zip(again, results([name + NO_CAPS for name in again])))
    return with_caps, [without.get(line["policy"], line) for line in with_caps]


def beats(other, ours):
    return other["cost_usd"] < ours["cost_usd"] and all(other[key] <= ours[key] for key in ("late_percent", "p50_age_s"))


def cells(lines):
    """One cell for each policy. The first policy is `default`."""
    return [
        " / ".join(format(line[key], form) for key, form in COLUMNS) + (" *" if beats(line, lines[0]) else "")
        for line in lines
    ]


def table(rebound, path):
    """The lines of one scenario's table."""
    yield f"\n### {path.stem} by deadline\n"
    if path.stem in HOURS:
        yield f"The first {HOURS[path.stem]} hours.\n"
    yield "| deadline | caps | " + " | ".join(f"`{name}`" for name in POLICIES) + " |"
    yield "|---" * (2 + len(POLICIES)) + "|"
    for deadline in DEADLINES:
        print(f"{path.stem}, {deadline}", file=sys.stderr)
        with tempfile.TemporaryDirectory() as folder:
            with_caps, without = map(cells, play(rebound, with_deadline(path, deadline, folder)))
        rows = {"either": with_caps} if with_caps == without else {"yes": with_caps, "no": without}
        for caps, row in rows.items():
            yield f"| {deadline} | {caps} | " + " | ".join(row) + " |"


def main():
    rebound, *named = sys.argv[1:]
    rebound = str(Path(rebound).resolve())
    paths = [Path(one).resolve() for one in named] or [HERE / f"{name}.toml" for name in SCENARIOS]
    tables = "".join(line + "\n" for path in paths for line in table(rebound, path))
    if named:
        print(tables, end="")
    else:
        before = PAGE.read_text().partition(DEADLINES_TITLE)[0]
        PAGE.write_text(before + DEADLINES_TITLE + INTRODUCTION + tables)
    if "*" in tables:
        sys.exit("A policy beats `default`: see the cells with *.")


if __name__ == "__main__":
    main()
