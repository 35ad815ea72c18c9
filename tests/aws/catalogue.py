"""The instance types of the imitated AWS: their sizes, prices and classes of quota."""

import csv
import functools
import gzip
import os
import re
from pathlib import Path

from moto.ec2.models.instance_types import INSTANCE_TYPES

# Invented on-demand prices, in USD an hour, for all regions. Spot costs 40 % of them.
PRICES = {"c5.large": 0.096, "m5.large": 0.107, "m6i.large": 0.107, "t3a.small": 0.0204, "t3a.medium": 0.0408}
# These families cannot start an HVM image, such as Amazon Linux 2023.
PARAVIRTUAL = ("c1.", "m1.", "m2.", "t1.")
# The only image that has a driver for GPUs.
GPU_IMAGE = "ami-0d1a3100000000000"
# The share of its memory that a machine's kernel offers.
USABLE = 0.93
# For each class: how its types begin, and the codes of its quotas. The first that fits counts.
CLASSES = {
    "standard": ("(?!dl|hpc|inf|mac|trn)[acdhimrtz]", {"on-demand": "L-1216C47A", "spot": "L-34B43A08"}),
    "G": ("g|vt", {"on-demand": "L-DB2E81BA", "spot": "L-3819A6DF"}),
    "P5": ("p5", {"on-demand": "L-417A185B", "spot": "L-C4BD4855"}),
    "P": ("p", {"on-demand": "L-417A185B", "spot": "L-7212CCBC"}),
    "X": ("x", {"on-demand": "L-7295265B", "spot": "L-E3A00192"}),
}


@functools.cache
def rows(name: str) -> list[dict[str, str]]:
    """The newest list of this name in the folder REBOUND_EC2_PRICES. Empty without that variable."""
    if not (folder := os.environ.get("REBOUND_EC2_PRICES")):
        return []
    files = sorted(Path(folder).glob(f"ec2-{name}-linux-*.csv.gz"))
    assert files, f"REBOUND_EC2_PRICES: {folder} has no ec2-{name}-linux-*.csv.gz"
    with gzip.open(files[-1], "rt") as file:
        return list(csv.DictReader(file))


@functools.cache
def on_demand(region: str) -> dict[str, float]:
    if not rows("on-demand"):
        return PRICES
    # The list also has retired types and whole hosts, whose sizes are not known.
    known = {*INSTANCE_TYPES, *(row["instance_type"] for row in rows("spot-advisor"))}
    here = [row for row in rows("on-demand") if row["region"] == region and row["instance_type"] in known]
    return {row["instance_type"]: float(row["usd_per_hour"]) for row in here}


@functools.cache
def spot(region: str) -> dict[str, float]:
    if not rows("spot-advisor"):
        return {kind: price * 0.4 for kind, price in PRICES.items()}
    saved = {row["instance_type"]: int(row["savings_pct"]) for row in rows("spot-advisor") if row["region"] == region}
    return {kind: price * (1 - saved[kind] / 100) for kind, price in on_demand(region).items() if kind in saved}


@functools.cache
def size(kind: str) -> tuple[int, int]:
    """The vCPUs and MiB with which a type is sold."""
    for row in rows("spot-advisor"):
        if row["instance_type"] == kind:
            return int(row["vcpu"]), int(float(row["ram_gb"]) * 1024)
    return INSTANCE_TYPES[kind]["VCpuInfo"]["DefaultVCpus"], INSTANCE_TYPES[kind]["MemoryInfo"]["SizeInMiB"]


def meminfo(kind: str) -> str:
    """The /proc/meminfo of an idle machine."""
    kib = int(size(kind)[1] * 1024 * USABLE)
    return "".join(f"{name}: {kib} kB\n" for name in ("MemTotal", "MemFree", "MemAvailable"))


def credit_mode(kind: str) -> str | None:
    """How a new account starts a burstable type. Without credits, `standard` is slow and `unlimited` costs extra."""
    return {"t2": "standard", "t3": "unlimited", "t3a": "unlimited", "t4g": "unlimited"}.get(kind.partition(".")[0])


def quota_code(kind: str, market: str) -> str:
    """Types of other classes share one invented quota in each market."""
    return next((codes[market] for begins, codes in CLASSES.values() if re.match(begins, kind)), market)
