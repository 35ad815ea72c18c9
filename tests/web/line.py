"""A slow line for TCP, such as Session Manager's tunnel."""

import contextlib
import queue
import socket
import threading
import time

PIECE_BYTES = 16 * 1024
# A tunnel takes so much from a sender at once, and hides from her how slow it is.
BUFFER_BYTES = 4 * 1024 * 1024


class Line:
    """All its connections share one speed in each direction. `sent` counts the bytes towards the far end."""

    def __init__(self, bytes_a_second: float, round_trip_s: float) -> None:
        self.bytes_a_second, self.round_trip_s = bytes_a_second, round_trip_s
        self.sent = 0
        self.free_at = {True: 0.0, False: 0.0}
        self.lock = threading.Lock()
        self.open: list[socket.socket] = []

    def to(self, address: str) -> str:
        """Returns an address that leads to this one over the line."""
        listener = socket.create_server(("127.0.0.1", 0))
        host, port = address.split(":")

        def accept() -> None:
            while True:
                near, _ = listener.accept()
                with contextlib.suppress(OSError):
                    self.join(near, socket.create_connection((host, int(port))))

        threading.Thread(target=accept, daemon=True).start()
        return f"127.0.0.1:{listener.getsockname()[1]}"

    def join(self, near: socket.socket, far: socket.socket) -> None:
        self.open += [near, far]
        for source, sink in ((near, far), (far, near)):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            pieces: queue.Queue[tuple[float, bytes]] = queue.Queue(BUFFER_BYTES // PIECE_BYTES)
            threading.Thread(target=self.take, args=(source, pieces, sink is far), daemon=True).start()
            threading.Thread(target=self.give, args=(pieces, sink, sink is far), daemon=True).start()

    def cut(self) -> None:
        """Breaks the connections that are open. What they had waiting is lost."""
        for connection in self.open:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)
        self.free_at = {True: 0.0, False: 0.0}

    def take(self, source: socket.socket, pieces: queue.Queue[tuple[float, bytes]], is_out: bool) -> None:
        with contextlib.suppress(OSError):
            while piece := source.recv(PIECE_BYTES):
                with self.lock:
                    self.free_at[is_out] = max(self.free_at[is_out], time.monotonic())
                    self.free_at[is_out] += len(piece) / self.bytes_a_second
                    due = self.free_at[is_out] + self.round_trip_s / 2
                pieces.put((due, piece))
        pieces.put((0, b""))

    def give(self, pieces: queue.Queue[tuple[float, bytes]], sink: socket.socket, is_out: bool) -> None:
        with contextlib.suppress(OSError):
            for due, piece in iter(pieces.get, (0, b"")):
                time.sleep(max(0, due - time.monotonic()))
                sink.sendall(piece)
                self.sent += len(piece) * is_out
            sink.shutdown(socket.SHUT_WR)
