"""Stands in for `aws` on the admin's machine. It opens Session Manager's sessions, and passes all else on."""

import ctypes
import os
import re
import select
import socket
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).parents[1] / "web"))
from line import Line

CLONE_NEWNET = 0x40000000


def forward(command: str) -> None:
    """Leads a port here to one on the machine's loopback. The world's folder is HOME."""
    found = re.search(
        r"--target (i-\w+) .*ForwardingSession --parameters portNumber=(\d+),localPortNumber=(\d+)", command
    )
    assert found, command
    pid = (Path.home() / "machines" / found[1] / "pid").read_text()
    listener = socket.create_server(("127.0.0.1", int(found[3])))
    with open(f"/proc/{pid}/ns/net") as namespace:
        assert ctypes.CDLL(None).setns(namespace.fileno(), CLONE_NEWNET) == 0
    # Users of Session Manager measure 0.6 to 0.8 MB a second: https://github.com/aws/amazon-ssm-agent/issues/664
    tunnel = Line(bytes_a_second=800_000, round_trip_s=0.1)
    # A session ends with its machine.
    ended = os.pidfd_open(int(pid))
    while ended not in select.select([listener.fileno(), ended], [], [])[0]:
        near, _ = listener.accept()
        try:
            far = socket.create_connection(("127.0.0.1", int(found[2])))
        except OSError:
            near.close()
            continue
        tunnel.join(near, far)


def run(machine: str, command: str) -> None:
    """Runs a command as root on the machine. As on AWS, its exit code is lost."""
    pid = (Path.home() / "machines" / machine / "pid").read_text()
    environ = Path(f"/proc/{pid}/root/run/world/environment").read_text().splitlines()
    subprocess.call(
        ["nsenter", f"--target={pid}", "--all", "--root", "--wd", "env", "-i", *environ, "sh", "-c", command]
    )


if __name__ == "__main__":
    if "AWS-StartInteractiveCommand" in sys.argv:
        run(sys.argv[sys.argv.index("--target") + 1], sys.argv[-1].removeprefix("command=sudo "))
    elif sys.argv[1:3] == ["ssm", "start-session"]:
        forward(" ".join(sys.argv))
    else:
        os.execv(sys.executable, [sys.executable, "-m", "awscli", *sys.argv[1:]])
