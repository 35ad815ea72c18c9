"""Follows the manual on a machine with the package. test_package.py runs it in namespaces of its own.

usage: installed.py FOLDER ARCHIVE

Services get what their units say of users, capabilities, credentials and folders. They get no filter of system calls.
"""

import os
import re
import shlex
import shutil
import subprocess
import sys
import time
from pathlib import Path

import guest
import systemctl

MANUAL = Path("/opt/rebound/docs/operate")
SERVER, AGENT = "rebound-server.service", "rebound-agent.service"
CONFIG = Path("/etc/rebound/server.toml")


def block(page: str, word: str) -> str:
    """The page's first block of code that has this word."""
    found = [one for one in re.findall(r"```\w+\n(.*?)```", (MANUAL / page).read_text(), re.S) if word in one]
    assert found, f"{page} has no lines with {word}"
    return str(found[0])


def shell(lines: str) -> None:
    subprocess.run(["bash", "-ec", lines], check=True)


def wait_for(condition: str) -> None:
    deadline = time.monotonic() + 60
    while subprocess.run(["bash", "-c", condition], capture_output=True).returncode:
        assert time.monotonic() < deadline, f"{condition}\n{Path('log').read_text()[-3000:]}"
        time.sleep(0.2)


def edit(unit: str, lines: str) -> None:
    folder = Path(f"/etc/systemd/system/{unit}.d")
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / "override.conf").open("a") as file:
        file.write(lines)


def start(unit: str) -> subprocess.Popen[bytes]:
    systemctl.run_required(unit)
    says = {name: " ".join(values).split() for name, values in systemctl.read(unit).items()}
    assert says["ProtectSystem"] + says["ProtectHome"] + says["PrivateTmp"] == ["strict", "yes", "yes"]
    user, state = (says.get("User", ["61234"])[-1], f"/var/lib/{says['StateDirectory'][0]}")
    lines = [f"install -d -m 0700 -o {user} -g {user} {state}"]
    for name, file in (one.split(":") for one in says.get("LoadCredential", [])):
        lines += [f"install -D -m 0400 -o {user} {file} /run/credentials/{unit}/{name}"]
    for named in [state, *says.get("ReadWritePaths", [])]:
        lines += ["mount --rbind {0} {0}".format(named.lstrip("-")) + (" || true" if named[0] == "-" else "")]
    # Unlike a release, the quick build may load RocksDB from a cache in the home folder.
    cache = re.findall(r"(/\S+)/librocksdb", subprocess.check_output(["ldd", says["ExecStart"][0]], text=True))
    lines += [f"mount --mkdir --bind {folder} /mnt/rocksdb" for folder in cache]
    lines += [f"mount -t tmpfs none {hidden}" for hidden in ("/tmp", "/var/tmp", "/home", "/root")]
    lines += [f"mount --mkdir --bind /mnt/rocksdb {folder}" for folder in cache]
    lines += ["mount -o remount,bind,ro /", "cd /", f"umask {says['UMask'][-1]}"]
    # In a user namespace, a capability is worth nothing on the host's network.
    allowed = says["CapabilityBoundingSet"] if says["PrivateUsers"][-1] == "no" else []
    caps = "-all" + "".join(f",+{one[4:].lower()}" for one in says.get("AmbientCapabilities", []) if one in allowed)
    rights = f"--reuid {user} --regid {user} --clear-groups --no-new-privs --inh-caps={caps} --ambient-caps={caps}"
    lines += [f"exec setpriv {rights} env {shlex.join(says.get('Environment', []) + says['ExecStart'])}"]
    with Path("log").open("a") as log:
        return subprocess.Popen(["unshare", "--mount", "bash", "-ec", "\n".join(lines)], stderr=log)


def stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    process.wait()


def install(folder: Path, archive: str) -> None:
    assert os.getpid() == 1, "a machine needs namespaces of its own"
    shutil.copy("/proc/meminfo", folder)
    (folder / "identity.pem").touch()
    root = guest.make_root(folder)
    subprocess.run(["tar", "-xzf", archive, "-C", root], check=True)
    os.chroot(root)
    os.chdir("/tmp")
    os.environ.clear()
    os.environ |= {"PATH": "/opt/rebound:/usr/sbin:/usr/bin:/sbin:/bin", "REBOUND_SERVERS": "127.0.0.1:7401"}
    shell("ip link set lo up; mkdir -p /mnt/backups")


def follow_the_manual() -> None:
    first = block("SERVERS.md", "[[members]]").replace("[listen]", '[listen]\nweb = "127.0.0.1:443"')
    first += '[tls]\nmode = "required"\n'
    Path("server-1.toml").write_text(first.replace("web =", "# web ="))
    *lines, init, enable = block("SERVERS.md", "useradd").splitlines()
    assert enable == "systemctl enable --now rebound-server"
    shell("\n".join(lines))
    founder = subprocess.Popen(["bash", "-c", f"exec 2>log {init}"])
    wait_for("grep -q 'server started' log")
    stop(founder)

    # The second place is a bucket.
    backups = block("BACKUPS.md", "[backups]").rpartition("[[backups.place]]")[0]
    shell(block("SERVERS.md", "age-keygen"))
    edit(SERVER, block("WEB.md", "[Service]"))
    CONFIG.write_text(first + backups)
    server = start(SERVER)
    wait_for("rebound operator backup list /mnt/backups/shelves | grep -q passed")
    shell(": </dev/tcp/127.0.0.1/443")

    os.environ["REBOUND_CREDENTIALS"] = "/var/lib/rebound/server-1/tls/admin"
    shell("umask 077; rebound worker token create --quiet >/etc/rebound/invitation")
    edit(AGENT, handed := block("SERVERS.md", "LoadCredential"))
    settings = block("SERVERS.md", "recognisers =") + re.findall(r"invitation = .*", handed)[0]
    Path("/etc/rebound/agent.toml").write_text(settings + '\nname = "installed"\nrecogniser = ["noop"]\nslots = 1')
    start(AGENT)
    wait_for("rebound worker list | grep -q installed")

    shell("install -d -o rebound /srv/backups")
    CONFIG.write_text(first + backups + '[[backups.place]]\nurl = "/srv/backups"')
    stop(server)
    server = start(SERVER)
    wait_for("rebound check | grep -q '/srv/backups: Read-only.*ReadWritePaths='")
    stop(server)
    edit(SERVER, block("SERVERS.md", "ReadWritePaths"))
    start(SERVER)
    wait_for("rebound operator backup list /srv/backups | grep -q passed")


if __name__ == "__main__":
    install(Path(sys.argv[1]), sys.argv[2])
    follow_the_manual()
