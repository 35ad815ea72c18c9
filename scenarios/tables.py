#!/usr/bin/env python3
"""Plays the policies of scenarios, each model of another system with its best settings, and ours with parts of it taken
away or changed. Writes what came of it to docs/reference/TABLES.md, below its introduction.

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
WIDE = ":caps.instances=5000:caps.vcpus=20000:caps.hour_usd=10000:caps.day_usd=10000"
# The seeds for the table of parts.
PARTS_SEEDS = "3"
# Variants of our policy, by the scenario in which the changed part matters. They show what single parts are worth.
PARTS = {
    "trax-burst": {
        "default:spot=false": "without spot",
        "default:on_demand=false": "without on-demand",
        "default:share_percent=100": "without diversity",
        "default:keep_percent=100": "keeps idle machines for as long as new ones boot",
        "default:keep_percent=0": "ends idle machines at once",
        "without:influx=1": "without expecting a burst's next seconds",
    },
    "small-bursts": {
        "without:stream=1": "without expecting that photos keep coming",
        "without:resize=1": "without replacing machines that are too large",
    },
    "300-reps": {
        "without:visits=1": "without sizing for open visits",
        "without:cheaper=1": "without replacing machines by cheaper ones",
    },
    "m4-2016-day": {"without:cheaper=1": "without replacing machines by cheaper ones"},
    "new-cluster": {"default:try_percent=0": "without trying other families"},
    "slow-photos": {"without:running=1": "without learning from running photos"},
    "heavy-tail": {"without:stragglers=1": "without moving stragglers"},
    "large-fleet": {f"without:pacing=1{WIDE}": "without keeping to the rate limit"},
}
# Policies that the page leaves out: `threshold` decides as `default` does in nearly all scenarios, and `peak-hours` is
# late by design.
LEFT_OUT = ["threshold", "peak-hours"]
# The scenarios that the page has. Most others use the same markets in other weeks, with photos that come all day, or
# with more machines taken back.
SCENARIOS = [
    "300-reps",
    "small-bursts",
    "mixed-day",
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
    ("USD", "cost_usd", ".3f"),
    ("× least", "times_least", ".2f"),
    ("× plain", "times_plain_least", ".2f"),
    ("× whole", "times_whole", ".2f"),
    ("late %", "late_percent", ".3f"),
    ("late jobs %", "late_jobs_percent", ".2f"),
    ("p50 s", "p50_age_s", ".0f"),
    ("p95 s", "p95_age_s", ".0f"),
    ("p99 s", "p99_age_s", ".0f"),
    ("wait s", "wait_s", ".0f"),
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

| | a wave | USD | × least | × whole | late % | p50 s | cheapest other policy: USD, p50 | the peak all day, USD |
|---|---|---|---|---|---|---|---|---|
"""
# The page ends with this section, which deadlines.py writes.
DEADLINES_TITLE = "\n## Other deadlines, with and without caps\n"


def compare(rebound, *args, seeds=SEEDS):
    """Policies side by side, one after another."""
    command = [rebound, "sim", "compare", *args, "--seeds", seeds, "-o", "json"]
    # Run in the scenarios' folder, because paths in a scenario are relative to it.
    done = subprocess.run(command, stdout=subprocess.PIPE, check=True, cwd=HERE)
    return [line | {"wait_s": line["p95_wait_s"][0]} for line in json.loads(done.stdout)[0]["policies"]]


def cell(figure, form):
    """A figure in a table. A missing one leaves its cell empty."""
    return "" if figure is None else format(figure, form)


def rows(lines, has_waves=True):
    """Lines of a table, each a name and what is known of it."""
    yield "| | " + " | ".join(name for name, _, _ in COLUMNS) + " |"
    yield "|---" * (len(COLUMNS) + 1) + "|"
    for name, line in lines:
        # Leave the column `machines_a_wave` empty if photos arrive all day: each minute would count as a wave.
        shown = [line[key] if has_waves or key != "machines_a_wave" else None for _, key, _ in COLUMNS]
        cells = [cell(value, form) for value, (_, _, form) in zip(shown, COLUMNS)]
        yield f"| {name} | " + " | ".join(cells) + " |"


def play(rebound, path, scenario):
    """What the scenario's policies cost."""
    began = time.monotonic()
    policies = [name for name in scenario["policies"] if name not in LEFT_OUT]
    # Scenarios of single visits are short, and one seed says little about them.
    seeds = SEEDS if "load" in scenario else str(scenario["seeds"])
    lines = compare(rebound, str(path), "--tune", "--policies", ",".join(policies), seeds=seeds)
    print(f"{path.stem}: {time.monotonic() - began:.0f} s", file=sys.stderr)
    return lines


def ranked(lines):
    """The policies by cost, those with too many late photos last."""
    return sorted(lines, key=lambda line: (line["late_percent"] > IN_TIME, line["cost_usd"]))


def table(path, scenario, lines):
    named = [(f"`{line['policy']}`", line) for line in ranked(lines)]
    return "\n".join([f"\n## {path.stem}\n", scenario["about"], "", *rows(named, "load" in scenario)])


def parts(rebound):
    """The section with our policy and its variants."""
    shown = [column for column in COLUMNS if column[0] in ("USD", "late %", "p50 s", "p99 s", "wait s", "launches")]
    text = f"\n## Our policy without its parts\n\nEach figure is the mean of {PARTS_SEEDS} seeds.\n\n"
    text += "| scenario | policy | " + " | ".join(name for name, _, _ in shown) + " |\n" + "|---" * (len(shown) + 2) + "|\n"
    for name, variants in PARTS.items():
        print(f"{name} without parts", file=sys.stderr)
        path = HERE / f"{name}.toml"
        policies = [tomllib.loads(path.read_text())["policies"][0], *variants]
        lines = compare(rebound, str(path), "--no-bounds", "--policies", ",".join(policies), seeds=PARTS_SEEDS)
        for first, label, line in zip([name, *[""] * len(variants)], ["as it is", *variants.values()], lines):
            text += f"| {first} | {label} | " + " | ".join(format(line[key], form) for _, key, form in shown) + " |\n"
    return text


def kind(line):
    """A policy's name without its settings."""
    return line["policy"].split(":")[0]


def summary(played):
    """One line for each scenario."""
    text = SUMMARY
    for path, (scenario, lines) in played.items():
        by_name = {kind(line): line for line in lines}
        ours = by_name["default"]
        others = [line for line in ranked(lines) if line["policy"] != "default" and line["late_percent"] <= IN_TIME]
        other = f"`{kind(others[0])}`, {others[0]['cost_usd']:.2f}, {others[0]['p50_age_s']:.0f} s" if others else "none was in time"
        cells = [
            f"[{path.stem}](#{path.stem})",
            f"{ours['machines_a_wave']:.0f}" if "load" in scenario else "",
            f"{ours['cost_usd']:.2f}",
            cell(ours["times_least"], ".2f"),
            cell(ours["times_whole"], ".2f"),
            f"{ours['late_percent']:.3f}",
            f"{ours['p50_age_s']:.0f}",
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
    text = introduction + summary(played) + ("" if named else parts(rebound))
    text += "".join(table(path, *one) + "\n" for path, one in played.items())
    if named:
        print(text, end="")
    else:
        PAGE.write_text(text + deadlines)


if __name__ == "__main__":
    main()
