"""Stands in for `aws` on the admin's machine. It opens Session Manager's sessions, and passes all else on."""

import ctypes
import os
import re
import select
import socket
import subprocess
import sys
import threading
from contextlib import suppress
from pathlib import Path

CLONE_NEWNET = 0x40000000


def copy(source: socket.socket, sink: socket.socket) -> None:
    with suppress(OSError):
        while data := source.recv(65536):
            sink.sendall(data)
        sink.shutdown(socket.SHUT_WR)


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
    # A session ends with its machine.
    ended = os.pidfd_open(int(pid))
    while ended not in select.select([listener.fileno(), ended], [], [])[0]:
        near, _ = listener.accept()
        try:
            far = socket.create_connection(("127.0.0.1", int(found[2])))
        except OSError:
            near.close()
            continue
        for ends in ((near, far), (far, near)):
            threading.Thread(target=copy, args=ends, daemon=True).start()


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
