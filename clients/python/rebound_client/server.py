"""Serves a function as a recogniser of the kind `server`. Start with `serve`.

`rebound recogniser push` puts this file into each Python version, so it may import only the standard library.
"""

# A function's answer is JSON of any shape.
# ruff: noqa: ANN401

from __future__ import annotations

import io
import json
import os
import queue
import socketserver
import sys
import threading
import traceback
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler
from typing import Any, NamedTuple
from urllib.parse import unquote

__all__ = ["BadPhoto", "File", "Photo", "serve"]


@dataclass(frozen=True)
class Photo:
    """A photo, with its file name and the parameters of its job."""

    content: bytes = field(repr=False)
    name: str = ""
    parameters: dict[str, Any] = field(default_factory=dict)
    job: int = 0
    task: int = 0

    @property
    def file(self) -> io.BytesIO:
        """The content as an open file, for example for `PIL.Image.open`."""
        return io.BytesIO(self.content)


class File(NamedTuple):
    """An answer that goes to the file store, such as a mask."""

    content: bytes
    content_type: str = "application/octet-stream"


class BadPhoto(Exception):
    """Raise this for a photo that no further attempt could read."""


def serve(function: Callable[[Any], Any], *, batch: bool = False) -> None:
    """Calls `function` with each `Photo`, on this thread, until the process ends. Load the model before.

    The function returns JSON's types, arrays, `bytes` or a `File`. With `batch` it gets a list of all photos that wait,
    at most the manifest's `concurrency`, and returns a list of as many answers.
    """
    server = _Server(("127.0.0.1", int(os.environ.get("PORT", "8080"))), _Handler)
    server.waiting = queue.SimpleQueue()
    threading.Thread(target=server.serve_forever, args=(None,), daemon=True).start()
    while True:
        taken = [server.waiting.get()]
        while batch and not server.waiting.empty():
            taken.append(server.waiting.get())
        photos = [photo for photo, _ in taken]
        replies = _replies(function if batch else lambda photos: [function(photos[0])], photos)
        for (_, future), reply in zip(taken, replies):  # noqa: B905, since Python 3.9 has no `strict`
            future.set_result(reply)


def _replies(function: Callable[[list[Photo]], Any], photos: list[Photo]) -> list[tuple[int, File]]:
    """The status and the body for each photo."""
    try:
        answers = list(function(photos))
        if len(answers) != len(photos):
            raise ValueError(f"the function has returned {len(answers)} answers for {len(photos)} photos")
        return [(200, _encode(answer)) for answer in answers]
    except Exception as error:
        if len(photos) > 1:
            # One bad photo must not fail the others.
            print(f"a batch has failed, so each of its photos runs alone: {error!r}", file=sys.stderr)
            return [_replies(function, [photo])[0] for photo in photos]
        traceback.print_exc()
        # The second is Pillow's.
        is_bad = isinstance(error, BadPhoto) or type(error).__name__ == "UnidentifiedImageError"
        return [(422 if is_bad else 500, File(f"{type(error).__name__}: {error}".encode(), "text/plain"))]


def _encode(answer: Any) -> File:
    if isinstance(answer, File):
        return answer
    if isinstance(answer, bytes):
        return File(answer)
    return File(json.dumps(answer, allow_nan=False, default=_as_list).encode(), "application/json")


def _as_list(array: Any) -> Any:
    if not hasattr(array, "tolist"):
        raise TypeError(f"an answer cannot hold a {type(array).__name__}")
    return array.tolist()


class _Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 128
    waiting: queue.SimpleQueue[tuple[Photo, Future[tuple[int, File]]]]


class _Handler(BaseHTTPRequestHandler):
    server: _Server
    # Head and body leave together.
    wbufsize = -1

    def do_GET(self) -> None:
        self._send(200 if self.path == "/ping" else 404, File(b""))

    def do_POST(self) -> None:
        header = self.headers.get
        photo = Photo(
            self.rfile.read(int(header("Content-Length", "0"))),
            unquote(header("Rebound-Photo-Name", "")),
            json.loads(header("Rebound-Parameters") or "{}"),
            int(header("Rebound-Job", "0")),
            int(header("Rebound-Task", "0")),
        )
        future: Future[tuple[int, File]] = Future()
        self.server.waiting.put((photo, future))
        self._send(*future.result())

    def _send(self, status: int, body: File) -> None:
        self.send_response_only(status)
        self.send_header("Content-Type", body.content_type)
        self.send_header("Content-Length", str(len(body.content)))
        self.end_headers()
        self.wfile.write(body.content)
