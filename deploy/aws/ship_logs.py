#!/usr/bin/env python3
"""Sends a server's journal, and how full its memory and disks are, to CloudWatch. `rebound-logs.service` runs it.

It needs only what Amazon Linux 2023 has: Python 3.9, `journalctl` and `aws`. The environment names LOG_GROUP,
LOG_STREAM and STATE_DIRECTORY. A line is sent at least once: the place in the journal moves on after AWS has answered.
The figures are sent only if it also names CLUSTER.
"""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

EVERY_SECONDS = 30
# The alarms need a figure in every five minutes.
FIGURES_EVERY_SECONDS = 240
DISKS = ("/", "/var/lib/rebound")
# Limits of one PutLogEvents. It counts 26 bytes beside each message.
BATCH_BYTES_MAX = 1_000_000
BATCH_EVENTS_MAX = 10_000
BATCH_SPAN_MS_MAX = 23 * 3_600_000
EVENT_OVERHEAD_BYTES = 26
MESSAGE_BYTES_MAX = 64_000


def aws_logs(*arguments: str) -> subprocess.CompletedProcess[str]:
    stream = ["--log-group-name", os.environ["LOG_GROUP"], "--log-stream-name", os.environ["LOG_STREAM"]]
    return subprocess.run(["aws", "logs", *arguments, *stream], capture_output=True, text=True, check=False)


def journal(cursor: Path) -> Iterator[dict[str, Any]]:
    """The server's entries after the last one that was sent."""
    command = ["journalctl", "--unit=rebound-server", "--output=json", "--all", "--quiet"]
    if cursor.exists():
        command.append(f"--after-cursor={cursor.read_text()}")
    with subprocess.Popen(command, stdout=subprocess.PIPE) as reader:
        yield from map(json.loads, reader.stdout or [])


def next_batch(cursor: Path) -> tuple[list[dict[str, Any]], str]:
    """The events for one call, and the cursor of the last of them."""
    events: list[dict[str, Any]] = []
    size, last = 0, ""
    entries: Any = journal(cursor)
    with closing(entries):
        for entry in entries:
            # The journal gives text with control characters as a list of bytes.
            said = entry.get("MESSAGE") or " "
            message = (bytes(said) if isinstance(said, list) else said.encode())[:MESSAGE_BYTES_MAX]
            # AWS refuses events that are out of order, so ignore a clock that steps back.
            at = max(int(entry["__REALTIME_TIMESTAMP"]) // 1000, events[-1]["timestamp"] if events else 0)
            size += len(message) + EVENT_OVERHEAD_BYTES
            is_full = size > BATCH_BYTES_MAX or len(events) == BATCH_EVENTS_MAX
            if is_full or (events and at - events[0]["timestamp"] > BATCH_SPAN_MS_MAX):
                break
            events.append({"timestamp": at, "message": message.decode(errors="ignore") or " "})
            last = entry["__CURSOR"]
    return events, last


def send_all(cursor: Path) -> None:
    while True:
        events, last = next_batch(cursor)
        if not events:
            return
        with tempfile.NamedTemporaryFile("w") as file:
            json.dump(events, file)
            file.flush()
            put = ["put-log-events", "--log-events", f"file://{file.name}"]
            sent = aws_logs(*put)
            if "ResourceNotFoundException" in sent.stderr:
                created = aws_logs("create-log-stream")
                sent = created if created.returncode else aws_logs(*put)
        if sent.returncode:
            print(f"the server's log is not sent: {sent.stderr.strip()}", file=sys.stderr)
            return
        cursor.with_suffix(".new").write_text(last)
        cursor.with_suffix(".new").replace(cursor)


def send_figures(cluster: str) -> None:
    """All servers send to the same two metrics, whose maximum the alarms watch."""
    kib = {line.split(":")[0]: int(line.split()[1]) for line in Path("/proc/meminfo").read_text().splitlines()}
    disks = [shutil.disk_usage(path) for path in DISKS if Path(path).exists()]
    shares = {
        "ServerMemoryUsed": 1 - kib["MemAvailable"] / kib["MemTotal"],
        "ServerDiskUsed": max(disk.used / (disk.used + disk.free) for disk in disks),
    }
    common = {"Unit": "Percent", "Dimensions": [{"Name": "Cluster", "Value": cluster}]}
    data = [{"MetricName": name, "Value": round(100 * share, 1), **common} for name, share in shares.items()]
    command = ["aws", "cloudwatch", "put-metric-data", "--namespace", "Rebound", "--metric-data", json.dumps(data)]
    sent = subprocess.run(command, capture_output=True, text=True, check=False)
    if sent.returncode:
        print(f"the use of memory and disks is not sent: {sent.stderr.strip()}", file=sys.stderr)


def main() -> None:
    cursor = Path(os.environ["STATE_DIRECTORY"], "cursor")
    stopped = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopped.set())
    cluster, due = os.environ.get("CLUSTER"), time.monotonic()
    while not stopped.is_set():
        # Figures come first: on a full disk, sending the log fails.
        if cluster and time.monotonic() >= due:
            due = time.monotonic() + FIGURES_EVERY_SECONDS
            send_figures(cluster)
        send_all(cursor)
        stopped.wait(EVERY_SECONDS)
    send_all(cursor)


if __name__ == "__main__":
    main()
