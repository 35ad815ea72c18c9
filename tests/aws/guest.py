"""The first process of a machine, in namespaces of its own. It does what the image and cloud-init do on EC2.

usage: guest.py FOLDER ENDPOINT

The machine's disk is an overlay on this host's root, so it has the host's tools, and can change nothing of the host.
systemctl.py stands in for systemd. On SIGTERM the machine shuts down: its services get SIGTERM, and time to end.
"""

import contextlib
import gzip
import json
import os
import shutil
import signal
import socket
import stat
import subprocess
import sys
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
DEVICES = {"null": 3, "zero": 5, "full": 7, "random": 8, "urandom": 9}
# How long systemd waits for a service to end.
STOP_S = 90


def mount(*arguments: object) -> None:
    subprocess.run(["mount", *map(str, arguments)], check=True)


def make_root(folder: Path) -> Path:
    upper, work, root = (folder / "disk" / name for name in ("upper", "work", "root"))
    for one in (upper, work, root):
        one.mkdir(parents=True, exist_ok=True)
    mount("-t", "overlay", "none", "-o", f"lowerdir=/,upperdir={upper},workdir={work}", root)
    for kind, name in [("proc", "proc"), ("sysfs", "sys"), ("tmpfs", "dev"), ("tmpfs", "run"), ("tmpfs", "tmp")]:
        mount("-t", kind, "-o", "ro" if kind == "sysfs" else "rw", "none", root / name)
    mount("--bind", folder / "meminfo", root / "proc/meminfo")
    # Services of any user run `aws`, whose Python may be in root's home. This changes only the overlay.
    (root / "root").chmod(0o711)
    # These may be on other file systems than the root, which an overlay does not show.
    for needed in {Path(sys.base_prefix), Path(sys.prefix), HERE}:
        if not (place := root / needed.relative_to("/")).exists():
            place.mkdir(parents=True)
            mount("--bind", "-o", "ro", needed, place)
    for name, minor in DEVICES.items():
        os.mknod(root / "dev" / name, stat.S_IFCHR, os.makedev(1, minor))
        (root / "dev" / name).chmod(0o666)
    for name, target in {"fd": "", "stdin": "0", "stdout": "1", "stderr": "2", "console": "2"}.items():
        (root / "dev" / name).symlink_to(f"/proc/self/fd/{target}")
    (root / "dev/disk/by-id").mkdir(parents=True)
    os.mknod(root / "dev/tty", stat.S_IFCHR, os.makedev(5, 0))
    (root / "run/world").mkdir()
    # A sandbox gets a /proc of its own only if one is mounted that has no file covered.
    mount("--mkdir", "-t", "proc", "none", root / "run/proc")
    shutil.copy(folder / "identity.pem", root / "run/world")
    return root


def make_tools(environ: dict[str, str]) -> None:
    """Writes the stand-ins for the image's tools, and the environment of all that runs on the machine."""
    tools = {
        "aws": f'exec {sys.executable} -m awscli "$@"',
        "shutdown": 'echo "guest: stays up for inspection after: shutdown $*"',
        "systemctl": f'exec {sys.executable} {HERE}/systemctl.py "$@"',
    }
    Path("/run/world/bin").mkdir()
    for name, line in tools.items():
        Path("/run/world/bin", name).write_text(f"#!/bin/sh\n{line}\n")
        Path("/run/world/bin", name).chmod(0o755)
    os.environ.clear()
    os.environ["PATH"] = "/run/world/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
    os.environ |= {"HOME": "/run/world"} | environ
    Path("/run/world/environment").write_text("".join(f"{name}={value}\n" for name, value in os.environ.items()))


def make_gpu() -> None:
    """Writes stand-ins for NVIDIA's driver. Its library only opens the device."""
    os.mknod("/dev/nvidia0", stat.S_IFCHR, os.makedev(1, DEVICES["null"]))
    os.chmod("/dev/nvidia0", 0o666)
    for name in ("nvidia-smi", "nvidia-modprobe"):
        Path("/usr/bin", name).write_text("#!/bin/sh\necho GPU 0: imitated\n")
        Path("/usr/bin", name).chmod(0o755)
    library = """#include <fcntl.h>
        int cuInit(void) { return open("/dev/nvidia0", O_RDWR) < 0; }
        int cuDevicePrimaryCtxRetain(void) { return 0; }"""
    subprocess.run(["cc", "-shared", "-o", "/usr/lib64/libcuda.so.1", "-xc", "-"], input=library.encode(), check=True)


def shut_down(*_: object) -> None:
    print("guest: shutting down", flush=True)
    services = {int(file.read_text()) for file in Path("/run/world").glob("*.pid")}
    for service in services:
        with contextlib.suppress(ProcessLookupError):
            os.kill(service, signal.SIGTERM)
    deadline = time.monotonic() + STOP_S
    while any(Path("/run/world").glob("*.pid")) and time.monotonic() < deadline:
        time.sleep(0.05)
    os._exit(0)


def main(folder: Path, endpoint: str) -> None:
    assert os.getpid() == 1, "a machine needs namespaces of its own"
    pid, is_first = os.readlink("/proc/self"), not (folder / "disk").exists()
    script = (folder / "user-data").read_bytes()
    more = folder.parents[1] / "environment.json"
    environ = json.loads(more.read_text()) if more.exists() else {}
    has_gpu = (folder / "has-gpu").exists()
    socket.sethostname(folder.name)
    root = make_root(folder)
    with (folder / "pid").open("w") as told:
        # The kernel gives no user namespace to a process whose root is not that of its mounts.
        os.chdir(root)
        mount("--no-canonicalize", "--move", ".", "/")
        os.chroot(".")
        os.chdir("/")
        make_tools({"AWS_ENDPOINT_URL": endpoint} | environ)
        if has_gpu:
            make_gpu()
        signal.signal(signal.SIGTERM, shut_down)
        told.write(pid)
    if is_first:
        Path("/etc/fstab").write_text("")
        Path("/run/world/user-data").write_bytes(gzip.decompress(script) if script[:2] == b"\x1f\x8b" else script)
        Path("/run/world/user-data").chmod(0o700)
        print(f"guest: user data ended with {subprocess.call(['/run/world/user-data'])}", flush=True)
    else:
        subprocess.call("mount -a; systemctl default", shell=True)
    # The kernel reaps orphans from now on.
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    while True:
        signal.pause()


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
