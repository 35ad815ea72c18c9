#!/usr/bin/env python3
"""Plays the policies of scenarios, and ours with parts of it taken away or changed, and writes what came of it to
docs/reference/TABLES.md, below its introduction.

Usage: tables.py REBOUND [SCENARIO.toml…]; where some are named, their tables are printed, and nothing is written.
"""

import json
import subprocess
import sys
import time
import tomllib
from pathlib import Path

HERE = Path(__file__).resolve().parent
SEEDS = "1"
# Variants of our policy. They show what single parts of it are worth, how long idle machines should stay, and how much
# it helps to know in advance when photos come.
CHANGED = {
    "default:spot=false": "`default` without spot",
    "default:on_demand=false": "`default` without on-demand",
    "default:share_percent=100": "`default` without diversity",
    "default:keep_percent=100": "`default` that keeps idle machines for as long as new ones boot",
    "default:keep_percent=0": "`default` that ends idle machines at once",
    "floor:machines=1": "`default` and a machine all day",
}
# The scenarios in which the variants are played.
VARIED = ["trax-burst"]
# Policies that the page leaves out: `threshold` decides as `default` does in nearly all scenarios, and `peak-hours` is
# late by design.
LEFT_OUT = ["threshold", "peak-hours"]
# The scenarios that the page has. Most others use the same markets in other weeks, with photos that come all day, or
# with more machines taken back.
SCENARIOS = [
    "eu-west-1-2025",
    "eu-north-1-2025",
    "trax-burst",
    "c5-2024-waves",
    "m4-2016-waves",
    "g2-2015-waves",
    "g4dn-bamboo-waves",
    "p3-2023-waves",
    "c5-2024-day",
]
IN_TIME = 1.0  # percent of photos that may be late
COLUMNS = [
    ("USD", "cost_usd", ".2f"),
    ("× least", "times_least", ".2f"),
    ("× plain", "times_plain_least", ".2f"),
    ("× whole", "times_whole", ".2f"),
    ("late %", "late_percent", ".3f"),
    ("late jobs %", "late_jobs_percent", ".2f"),
    ("p50 s", "p50_age_s", ".0f"),
    ("p95 s", "p95_age_s", ".0f"),
    ("p99 s", "p99_age_s", ".0f"),
    ("boot %", "boot_percent", ".0f"),
    ("idle %", "idle_percent", ".0f"),
    ("slack", "slack", ".1f"),
    ("a wave", "machines_a_wave", ".1f"),
    ("launches", "launches", ".0f"),
    ("taken back", "interruptions", ".0f"),
]
PAGE = HERE.parent / "docs" / "reference" / "TABLES.md"
SUMMARY = """
## Our policy and the next best

`default`, the cheapest other policy with at least 99 % of photos in time, and machines for the peak all day.

| | a wave | USD | × least | × whole | late % | cheapest other policy | the peak all day, USD |
|---|---|---|---|---|---|---|---|
"""
# The page ends with this section, which deadlines.py writes.
DEADLINES_TITLE = "\n## Other deadlines, with and without caps\n"


def compare(rebound, *args):
    """Policies side by side, one after another."""
    command = [rebound, "sim", "compare", *args, "--seeds", SEEDS, "-o", "json"]
    # Run in the scenarios' folder, because paths in a scenario are relative to it.
    done = subprocess.run(command, stdout=subprocess.PIPE, check=True, cwd=HERE)
    return json.loads(done.stdout)[0]["policies"]


def rows(lines, has_waves=True):
    """Lines of a table, each a name and what is known of it."""
    yield "| | " + " | ".join(name for name, _, _ in COLUMNS) + " |"
    yield "|---" * (len(COLUMNS) + 1) + "|"
    for name, line in lines:
        # Leave the column `machines_a_wave` empty if photos arrive all day: each minute would count as a wave.
        shown = [line[key] if has_waves or key != "machines_a_wave" else None for _, key, _ in COLUMNS]
        cells = ["" if value is None else format(value, form) for value, (_, _, form) in zip(shown, COLUMNS)]
        yield f"| {name} | " + " | ".join(cells) + " |"


def play(rebound, path, scenario):
    """What the scenario's policies cost, then our variants."""
    began = time.monotonic()
    policies = [name for name in scenario["policies"] if name not in LEFT_OUT]
    variants = CHANGED if path.stem in VARIED else {}
    lines = compare(rebound, str(path), "--policies", ",".join([*policies, *variants]))
    print(f"{path.stem}: {time.monotonic() - began:.0f} s", file=sys.stderr)
    return lines


def ranked(lines):
    """The policies without our variants: by cost, those with too many late photos last."""
    whole = [line for line in lines if line["policy"] not in CHANGED]
    return sorted(whole, key=lambda line: (line["late_percent"] > IN_TIME, line["cost_usd"]))


def table(path, scenario, lines):
    named = [(f"`{line['policy']}`", line) for line in ranked(lines)]
    named += [(CHANGED[line["policy"]], line) for line in lines if line["policy"] in CHANGED]
    return "\n".join([f"\n## {path.stem}\n", scenario["about"], "", *rows(named, "load" in scenario)])


def summary(played):
    """One line for each scenario."""
    text = SUMMARY
    for path, (scenario, lines) in played.items():
        by_name = {line["policy"]: line for line in lines}
        ours = by_name["default"]
        others = [line for line in ranked(lines) if line["policy"] != "default" and line["late_percent"] <= IN_TIME]
        other = f"`{others[0]['policy']}`, {others[0]['cost_usd']:.2f}" if others else "none was in time"
        cells = [
            f"[{path.stem}](#{path.stem})",
            f"{ours['machines_a_wave']:.0f}" if "load" in scenario else "",
            f"{ours['cost_usd']:.2f}",
            f"{ours['times_least']:.2f}",
            f"{ours['times_whole']:.2f}" if ours["times_whole"] is not None else "",
            f"{ours['late_percent']:.3f}",
            other,
            f"{by_name['peak']['cost_usd']:.2f}" if "peak" in by_name else "",
        ]
        text += "| " + " | ".join(cells) + " |\n"
    return text


def kept():
    """What stays of the page: the introduction, which is written by hand, and the last section."""
    page = PAGE.read_text()
    before, title, deadlines = page.partition(DEADLINES_TITLE)
    return before.split("\n## ", 1)[0], title + deadlines


def main():
    rebound, *named = sys.argv[1:]
    paths = [Path(one).resolve() for one in named]
    paths = paths or [HERE / f"{name}.toml" for name in SCENARIOS]
    scenarios = {path: tomllib.loads(path.read_text()) for path in paths}
    rebound = str(Path(rebound).resolve())
    introduction, deadlines = kept()
    played = {path: (scenario, play(rebound, path, scenario)) for path, scenario in scenarios.items()}
    text = introduction + summary(played)
    text += "".join(table(path, *one) + "\n" for path, one in played.items())
    if named:
        print(text, end="")
    else:
        PAGE.write_text(text + deadlines)


if __name__ == "__main__":
    main()
