"""One address in front of several servers, which outlives any of them.

It can also serve web/pages from the working tree, so that a change of a page needs no build:

    python3 tests/web/balancer.py http://127.0.0.1:PORT
"""

import contextlib
import mimetypes
import re
import socket
import socketserver
import sys
import threading
import urllib.request
from pathlib import Path
from urllib.parse import urlsplit

PAGES = Path(__file__).resolve().parents[2] / "web/pages"


class Balancer(socketserver.ThreadingTCPServer):
    """Gives each connection to the first server that takes it."""

    daemon_threads = True
    request_queue_size = 1024

    def __init__(self, urls: list[str], pages_from_tree: bool) -> None:
        super().__init__(("127.0.0.1", 0), Connection)
        self.urls = urls
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        # The servers' content security policy, if this balancer serves the pages itself.
        self.policy: str | None = None
        if pages_from_tree:
            with urllib.request.urlopen(f"{urls[0]}/v1/settings") as answer:
                self.policy = answer.headers["content-security-policy"]
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()


class Connection(socketserver.BaseRequestHandler):
    server: Balancer

    def handle(self) -> None:
        first = b""
        if self.server.policy:
            while b"\r\n" not in first:
                if not (more := self.request.recv(65536)):
                    return
                first += more
            if file := page_file(first.split()[1].decode()):
                return self.send_file(file)
            # The next request may be for a page, so it must come on a connection of its own.
            first = first.replace(b"\r\n", b"\r\nConnection: close\r\n", 1)
        for url in map(urlsplit, self.server.urls):
            with (
                contextlib.suppress(ConnectionRefusedError),
                socket.create_connection((url.hostname, url.port or 80)) as to,
            ):
                to.sendall(first)
                threading.Thread(target=copy, args=(self.request, to), daemon=True).start()
                return copy(to, self.request)

    def send_file(self, file: Path) -> None:
        content = file.read_bytes()
        if file.name in ("index.html", "sw.js"):
            content = content.replace(b'"/assets/', f'"/assets/@tree{last_change()}/'.encode())
        head = (
            f"HTTP/1.1 200 OK\r\nContent-Type: {mimetypes.guess_type(file)[0] or 'text/plain'}\r\n"
            f"Content-Length: {len(content)}\r\nContent-Security-Policy: {self.server.policy}\r\n"
            "Service-Worker-Allowed: /rep\r\nCache-Control: no-cache\r\nConnection: close\r\n\r\n"
        )
        self.request.sendall(head.encode() + content)


def last_change() -> int:
    """Stands for the hash by which a server names its release."""
    return max(file.stat().st_mtime_ns for file in PAGES.rglob("*"))


def page_file(target: str) -> Path | None:
    """The file in the working tree that a server would send for this path."""
    path = re.sub(r"@tree\d+/", "", urlsplit(target).path[1:])
    name = path.removeprefix("assets/") if path.startswith("assets/") else f"{path.split('/')[0] or 'home'}/index.html"
    file = (PAGES / name).resolve()
    return file if file.is_relative_to(PAGES) and file.is_file() else None


def copy(source: socket.socket, sink: socket.socket) -> None:
    with contextlib.suppress(OSError):
        sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while chunk := source.recv(65536):
            sink.sendall(chunk)
    with contextlib.suppress(OSError):
        sink.shutdown(socket.SHUT_WR)


if __name__ == "__main__":
    print(Balancer(sys.argv[1:], pages_from_tree=True).url, flush=True)
    threading.Event().wait()
