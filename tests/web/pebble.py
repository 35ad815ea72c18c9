"""Pebble, the ACME server that Let's Encrypt makes for tests, and the DNS that it asks."""

import contextlib
import json
import random
import shutil
import socket
import socketserver
import ssl
import subprocess
import threading
from collections.abc import Callable
from pathlib import Path

import httpx
from harness import ENVIRON, need, until

NAME = "shelves.example.com"
TYPE_A = b"\0\1"


def free_port(host: str = "") -> int:
    """A port below Linux's range of ephemeral ones, so that no connection takes it before its server listens."""
    for port in random.sample(range(10_000, 32_768), 100):
        with contextlib.suppress(OSError), socket.create_server((host, port)):
            return port
    raise OSError(f"no free port at {host!r}")


class Dns(socketserver.BaseRequestHandler):
    """Answers each question for an address with what `resolve` gives."""

    resolve: Callable[[], str]

    def handle(self) -> None:
        asked, own = self.request
        end = asked.index(b"\0", 12) + 5
        is_address = asked[end - 4 : end - 2] == TYPE_A
        answer = asked[:2] + bytes([0x85, 0x80, 0, 1, 0, is_address, 0, 0, 0, 0]) + asked[12:end]
        if is_address:
            answer += b"\xc0\x0c" + TYPE_A + bytes([0, 1, 0, 0, 0, 0, 0, 4]) + socket.inet_aton(self.resolve())
        own.sendto(answer, self.client_address)


class Pebble(contextlib.ExitStack):
    """Servers must trust the file `authority` to reach `directory`. The issuer runs only after `start`."""

    def __init__(self, folder: Path, resolve: Callable[[], str], host: str = "127.0.0.1") -> None:
        super().__init__()
        need("pebble", shutil.which("pebble") and shutil.which("openssl"), "install the packages pebble and openssl")
        self.folder, self.authority, self.log = folder, folder / "authority.pem", folder / "pebble.log"
        self.address, self.management = (f"{host}:{free_port(host)}" for _ in range(2))
        self.directory = f"https://{self.address}/dir"
        handler = type("Handler", (Dns,), {"resolve": staticmethod(resolve)})
        self.dns = self.enter_context(socketserver.ThreadingUDPServer((host, 0), handler))
        threading.Thread(target=self.dns.serve_forever, args=(0.05,), daemon=True).start()
        self.callback(self.dns.shutdown)
        make = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
        for more in [
            "-subj /CN=authority -out authority.pem -keyout authority.key",
            "-subj /CN=pebble -out own.pem -keyout own.key -CA authority.pem -CAkey authority.key "
            f"-addext subjectAltName=IP:{host} -addext basicConstraints=CA:FALSE",
        ]:
            subprocess.run(f"{make} {more}".split(), cwd=folder, check=True, capture_output=True)
        self.dns_address = f"{host}:{self.dns.server_address[1]}"

    def start(self, port: int = 80, lasts_s: int = 90 * 86_400) -> None:
        """It tests each order's name at `port`. Its certificates last `lasts_s`."""
        config = {"listenAddress": self.address, "managementListenAddress": self.management, "httpPort": port}
        config |= {"certificate": "own.pem", "privateKey": "own.key", "certificateValidityPeriod": lasts_s}
        (self.folder / "pebble.json").write_text(json.dumps({"pebble": config}))
        # By default it waits up to 15 s before a test, and lets half of the orders go without one.
        environ = ENVIRON | {"PEBBLE_VA_NOSLEEP": "1", "PEBBLE_AUTHZREUSE": "0"}
        command = ["pebble", "-strict", "-config", "pebble.json", "-dnsserver", self.dns_address]
        log = self.enter_context(self.log.open("w"))
        process = self.enter_context(subprocess.Popen(command, cwd=self.folder, env=environ, stdout=log, stderr=log))
        self.callback(process.kill)

        def root() -> str:
            with contextlib.suppress(httpx.ConnectError):
                return httpx.get(f"https://{self.management}/roots/0", verify=False, trust_env=False).text
            return ""

        self.trust = ssl.create_default_context(cadata=until("pebble answers", root))

    def serial(self, address: str) -> str:
        """That of the certificate which a browser gets at this address; empty if the browser would refuse it."""
        host, port = address.split(":")
        with (
            contextlib.suppress(ssl.SSLCertVerificationError),
            socket.create_connection((host, int(port)), 30) as plain,
            self.trust.wrap_socket(plain, server_hostname=NAME) as secure,
        ):
            return str((secure.getpeercert() or {})["serialNumber"])
        return ""
