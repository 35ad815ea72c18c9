"""A phone's network on real sockets, between a browser and the servers. A test cuts, slows and intercepts it."""

import contextlib
import gzip
import http.client
import http.server
import io
import itertools
import socket
import threading
import time
from collections.abc import Callable, Iterator
from urllib.parse import urlsplit

# Headers that describe one connection or one encoding.
OWN_HEADERS = {"connection", "content-encoding", "content-length", "transfer-encoding"}


class Network(http.server.ThreadingHTTPServer):
    """Gives each request to the next server, as a load balancer does. The attributes of `heal` are its faults."""

    daemon_threads = True
    request_queue_size = 128

    def __init__(self, urls: list[str]) -> None:
        super().__init__(("127.0.0.1", 0), Request)
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self.servers = itertools.cycle(urlsplit(url).netloc for url in urls)
        self.open: set[socket.socket] = set()
        # The bytes of all bodies that have gone to the servers, and each request's method, path and person.
        self.sent = 0
        self.requests: list[tuple[str, str, str | None]] = []
        self.heal()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def heal(self) -> None:
        self.is_cut = False
        # The network is cut when `sent` reaches this.
        self.cut_at = float("inf")
        self.bytes_a_second = self.answer_bytes_a_second = float("inf")
        # The status with which a portal answers everything.
        self.portal: int | None = None
        self.holds_events = False
        self.loses_request: Callable[[str], bool] = lambda path: False
        self.loses_answer: Callable[[str, str], bool] = lambda method, path: False
        self.change_path: Callable[[str], str] = lambda path: path
        self.change_body: Callable[[str, bytes], bytes] = lambda path, body: body

    @contextlib.contextmanager
    def holding(self, held: str) -> Iterator[threading.Event]:
        """Holds the next answer for this path back until the block ends. The event says that the answer waits."""
        waits, has_ended = threading.Event(), threading.Event()

        def hold(method: str, path: str) -> bool:
            if path == held and not waits.is_set():
                waits.set()
                has_ended.wait()
            return False

        self.loses_answer = hold
        try:
            yield waits
        finally:
            has_ended.set()

    def cut(self) -> None:
        self.is_cut = True
        for connection in list(self.open):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self.cut()
        self.shutdown()
        self.server_close()


class Request(http.server.BaseHTTPRequestHandler):
    server: Network

    def handle(self) -> None:
        self.server.open.add(self.connection)
        with contextlib.suppress(OSError, http.client.HTTPException):
            self.raw_requestline = self.rfile.readline()
            if self.parse_request() and not self.server.is_cut:
                self.server.requests.append((self.command, self.path, self.headers["Rebound-Person"]))
                self.route()
        self.server.open.discard(self.connection)

    def route(self) -> None:
        network, left = self.server, int(self.headers["Content-Length"] or 0)
        if network.loses_request(self.path):
            self.rfile.read(left)
            return None
        if portal := network.portal:
            self.rfile.read(left)
            return self.answer(portal, [("Content-Type", "text/html"), ("Location", "/portal")], b"<h1>Welcome</h1>")
        with contextlib.closing(http.client.HTTPConnection(next(network.servers))) as to:
            to.putrequest(self.command, network.change_path(self.path), skip_host=True, skip_accept_encoding=True)
            for name, value in self.headers.items():
                # The servers' tags do not cover what `change_body` does.
                if name.lower() != "if-none-match":
                    to.putheader(name, value)
            to.endheaders()
            while left:
                if network.is_cut or not (piece := self.rfile.read(min(left, 2048))):
                    return None
                time.sleep(len(piece) / network.bytes_a_second)
                to.send(piece)
                left, network.sent = left - len(piece), network.sent + len(piece)
                if network.sent >= network.cut_at:
                    network.cut()
            response = to.getresponse()
            return None if network.loses_answer(self.command, self.path) else self.pass_on(response)

    def pass_on(self, response: http.client.HTTPResponse) -> None:
        headers = [(name, value) for name, value in response.getheaders() if name.lower() not in OWN_HEADERS]
        if response.status == 307:
            # The server names the path that it was asked for, which `change_path` may have changed.
            headers = [(name, self.path if name == "location" else value) for name, value in headers]
        if response.getheader("Content-Type") != "text/event-stream":
            body = gzip.decompress(response.read()) if response.getheader("Content-Encoding") else response.read()
            return self.answer(response.status, headers, self.server.change_body(self.path, body))
        self.answer(response.status, headers, None)
        while (piece := response.read1()) and not self.server.is_cut:
            if not self.server.holds_events:
                self.wfile.write(piece)
        return None

    def answer(self, status: int, headers: list[tuple[str, str]], body: bytes | None) -> None:
        self.send_response_only(status)
        for name, value in headers if body is None else [*headers, ("Content-Length", str(len(body)))]:
            self.send_header(name, value)
        self.end_headers()
        content = io.BytesIO(body or b"")
        while piece := content.read(2048 if self.server.answer_bytes_a_second < float("inf") else None):
            time.sleep(len(piece) / self.server.answer_bytes_a_second)
            self.wfile.write(piece)
