"""Runs the machines that moto lists: boots each from its user data, attaches its volumes, and ends it with its record.

This is a part of amazon.py, whose network namespace routes between the machines and has no way out. It answers each
machine at the metadata service's address, by the address that asks. A machine's files are in FOLDER/machines/ID.
"""

import base64
import contextlib
import datetime
import json
import os
import shutil
import signal
import stat
import subprocess
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import catalogue
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from moto.core import DEFAULT_ACCOUNT_ID
from moto.ec2.models import ec2_backends

GATEWAY = "192.0.2.1"
METADATA = "169.254.169.254"
LOOK_EVERY_S = 0.2


def ip(*lines: str, namespace: str = "") -> None:
    inside = ["-n", namespace] if namespace else []
    subprocess.run(["ip", *inside, "-batch", "-"], input="\n".join(lines), text=True, check=True)


def make_network() -> None:
    for kind in ("net", "mnt"):
        own, parent = (os.readlink(f"/proc/{pid}/ns/{kind}") for pid in (os.getpid(), os.getppid()))
        assert own != parent, f"machines need a {kind} namespace of their own"
    subprocess.run(["mount", "-t", "tmpfs", "none", "/run"], check=True)
    ip("link set lo up", f"addr add {GATEWAY}/32 dev lo", f"addr add {METADATA}/32 dev lo")
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")


class Signer:
    """Signs identity documents as EC2 does, with a key of its own."""

    def __init__(self) -> None:
        self.key = rsa.generate_private_key(65537, 2048)
        name = x509.Name([x509.NameAttribute(x509.NameOID.ORGANIZATION_NAME, "Stands in for Amazon")])
        now = datetime.datetime.now(datetime.UTC)
        builder = x509.CertificateBuilder(name, name, self.key.public_key(), 1)
        builder = builder.not_valid_before(now).not_valid_after(now + datetime.timedelta(days=365))
        self.certificate = builder.sign(self.key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)

    def sign(self, document: str) -> str:
        return base64.encodebytes(self.key.sign(document.encode(), padding.PKCS1v15(), hashes.SHA256())).decode()


def metadata(record: Any, signer: Signer) -> dict[str, str]:
    """What the metadata service says about a machine, by path. Its access key is its id."""
    region, zone = record.ec2_backend.region_name, record.availability_zone
    document = {"accountId": record.owner_id, "availabilityZone": zone, "imageId": record.image_id}
    document |= {"instanceId": record.id, "instanceType": record.instance_type, "region": region}
    keys = {"Code": "Success", "Type": "AWS-HMAC", "AccessKeyId": record.id, "SecretAccessKey": "test", "Token": "test"}
    keys |= {"LastUpdated": "2026-01-01T00:00:00Z", "Expiration": "2099-01-01T00:00:00Z"}
    known = {
        "ami-id": record.image_id,
        "iam/security-credentials": "role",
        "iam/security-credentials/role": json.dumps(keys),
        "instance-id": record.id,
        "instance-life-cycle": record.lifecycle or "on-demand",
        "instance-type": record.instance_type,
        "local-ipv4": record.private_ip_address,
        "placement/availability-zone": zone,
        "placement/availability-zone-id": record.ec2_backend.get_zone_by_name(zone).zone_id,
        "placement/region": region,
    } | {f"tags/instance/{tag['key']}": tag["value"] for tag in record.get_tags()}
    return {f"meta-data/{path}": value for path, value in known.items()} | {
        "dynamic/instance-identity/document": json.dumps(document),
        "dynamic/instance-identity/signature": signer.sign(json.dumps(document)),
    }


class Guest:
    """A machine from its boot to its end. guest.py is its first process."""

    def __init__(self, record: Any, folder: Path, endpoint: str, signer: Signer) -> None:
        self.record, self.folder, self.address = record, folder, record.private_ip_address
        self.link, self.known = f"v{record.id[-12:]}", metadata(record, signer)
        self.volumes: set[str] = set()
        self.is_ending = False
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "user-data").write_bytes(base64.b64decode(str(record.user_data or "")))
        (folder / "identity.pem").write_bytes(signer.certificate)
        (folder / "meminfo").write_text(catalogue.meminfo(record.instance_type))
        if record.image_id == catalogue.GPU_IMAGE:
            (folder / "has-gpu").touch()
        ip(
            f"netns add {record.id}",
            f"link add {self.link} up type veth peer name eth0 netns {record.id}",
            f"route add {self.address} dev {self.link} src {GATEWAY}",
        )
        inside = ["link set lo up", "link set eth0 up", f"addr add {self.address}/32 dev eth0"]
        ip(*inside, f"route add default via {GATEWAY} dev eth0 onlink", namespace=record.id)
        command = ["nsenter", f"--net=/run/netns/{record.id}", "setpriv", "--pdeathsig", "KILL"]
        command += ["unshare", "--mount", "--uts", "--ipc", "--pid", "--fork", "--kill-child"]
        command += [sys.executable, str(Path(__file__).with_name("guest.py")), str(folder), endpoint]
        with (folder / "console.log").open("ab") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def pid(self) -> int | None:
        """The id of its first process, once that has made the machine's files."""
        with contextlib.suppress(FileNotFoundError, ValueError):
            return int((self.folder / "pid").read_text())
        return None

    def attach(self, volume: str, name: str, device: int) -> None:
        """Makes the device files that udev would."""
        devices, node = Path(f"/proc/{self.pid()}/root/dev"), f"nvme{len(self.volumes) + 1}n1"
        os.mknod(devices / node, stat.S_IFBLK | 0o660, device)
        (devices / Path(name).name).symlink_to(node)
        (devices / f"disk/by-id/nvme-Amazon_Elastic_Block_Store_{volume.replace('-', '')}").symlink_to(f"../../{node}")
        self.volumes.add(volume)

    def shut_down(self) -> None:
        if not self.is_ending and (pid := self.pid()):
            self.is_ending = True
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGTERM)

    def remove(self) -> None:
        ip(f"link del {self.link}", f"netns del {self.record.id}")
        (self.folder / "pid").unlink(missing_ok=True)
        if self.record.state != "stopped":
            shutil.rmtree(self.folder / "disk", ignore_errors=True)


class Hypervisor:
    def __init__(self, folder: Path, endpoint: str, lock: threading.Lock) -> None:
        self.folder, self.endpoint, self.lock = folder, endpoint, lock
        self.signer = Signer()
        # By address: a machine boots only when the one that had its address has ended.
        self.guests: dict[str, Guest] = {}
        self.booted: set[str] = set()
        self.devices: dict[str, int] = {}

    def run(self) -> None:
        guests, slow = self.guests, self.folder / "slow-metadata"

        class Metadata(BaseHTTPRequestHandler):
            def do_PUT(self) -> None:
                self.say(200, "token")

            def do_GET(self) -> None:
                guest, path = guests[self.client_address[0]], self.path.removeprefix("/latest/").rstrip("/")
                told = guest.folder / "metadata" / path
                value = told.read_text() if told.is_file() else guest.known.get(path)
                has_token = self.headers.get("X-aws-ec2-metadata-token") == "token"
                self.say(*((401, "") if not has_token else (404, "") if value is None else (200, value)))

            def say(self, status: int, text: str) -> None:
                if slow.exists():
                    time.sleep(float(slow.read_text()))
                self.send_response_only(status)
                self.send_header("X-aws-ec2-metadata-token-ttl-seconds", "21600")
                self.send_header("Content-Length", str(len(text.encode())))
                self.end_headers()
                self.wfile.write(text.encode())

        threading.Thread(target=ThreadingHTTPServer((METADATA, 80), Metadata).serve_forever, daemon=True).start()
        while True:
            with self.lock:
                self.follow()
            time.sleep(LOOK_EVERY_S)

    def follow(self) -> None:
        for address, guest in list(self.guests.items()):
            if guest.process.poll() is not None:
                self.guests.pop(address).remove()
            elif guest.record.state != "running":
                guest.shut_down()
            elif guest.pid():
                self.attach_volumes(guest)
        for backend in list(dict.values(ec2_backends[DEFAULT_ACCOUNT_ID])):
            for record in backend.all_instances():
                if record.state != "running":
                    self.booted.discard(record.id)
                elif record.user_data and record.id not in self.booted and record.private_ip_address not in self.guests:
                    self.booted.add(record.id)
                    self.boot(record)

    def boot(self, record: Any) -> None:
        if not (self.folder / f"broken-{record.image_id}").exists():
            guest = Guest(record, self.folder / "machines" / record.id, self.endpoint, self.signer)
            self.guests[guest.address] = guest

    def attach_volumes(self, guest: Guest) -> None:
        for name, mapped in guest.record.get_block_device_mapping:
            if not mapped.delete_on_termination and mapped.volume_id not in guest.volumes:
                # The machine may have ended this very moment.
                with contextlib.suppress(FileNotFoundError):
                    guest.attach(mapped.volume_id, name, self.device(mapped.volume_id, int(mapped.size)))

    def device(self, volume: str, gib: int) -> int:
        """The number of a volume's loop device. The kernel frees the device and its file when this process ends."""
        if volume not in self.devices:
            file = self.folder / volume
            with file.open("wb") as opened:
                opened.truncate(gib << 30)
            name = subprocess.check_output(["losetup", "--find", "--show", file], text=True).strip()
            self.devices[volume] = os.fstat(os.open(name, os.O_RDONLY)).st_rdev
            subprocess.run(["losetup", "--detach", name], check=True)
            file.unlink()
        return self.devices[volume]
