"""Serves a function as a recogniser of the kind `server`. Start with `serve`.

`rebound recogniser push` puts this file into each Python version, so it may import only the standard library.
"""

# A function's answer is JSON of any shape.
# ruff: noqa: ANN401

from __future__ import annotations

import base64
import io
import json
import os
import selectors
import socket
import sys
import traceback
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, NamedTuple
from urllib.parse import unquote

__all__ = ["BadPhoto", "File", "Photo", "serve"]

# The content type of JSON with files in it.
_WITH_FILES = "application/vnd.rebound.files+json"


@dataclass(frozen=True)
class Photo:
    """The input of a task: its file with that file's name, its row of a table, or both."""

    content: bytes = field(repr=False)
    name: str = ""
    parameters: dict[str, Any] = field(default_factory=dict)
    job: int = 0
    task: int = 0
    row: dict[str, Any] = field(default_factory=dict)

    @property
    def file(self) -> io.BytesIO:
        """The content as an open file, for example for `PIL.Image.open`."""
        return io.BytesIO(self.content)


class File(NamedTuple):
    """A file, such as a mask. It can be the whole answer, or stand anywhere in its dictionaries and lists."""

    content: bytes
    content_type: str = "application/octet-stream"


class BadPhoto(Exception):
    """Raise this for a photo that no further attempt could read."""


def serve(function: Callable[[Any], Any], *, batch: bool = False) -> None:
    """Calls `function` with each `Photo`, on this thread, until the process ends. Load the model before.

    The function returns JSON's types, arrays, `bytes` or a `File`. With `batch` it gets a list of all photos that wait,
    at most the manifest's `concurrency`, and returns a list of as many answers.
    """
    listener = socket.create_server(("127.0.0.1", int(os.environ.get("PORT", "8080"))), backlog=1024)
    selector = selectors.DefaultSelector()
    selector.register(listener, selectors.EVENT_READ)
    while True:
        taken: list[tuple[_Connection, Photo]] = []
        # Once a photo is there, only look for others that wait.
        while (batch or not taken) and (ready := selector.select(0 if taken else None)):
            for key, _ in ready:
                if key.fileobj is listener:
                    _Connection(listener.accept()[0], selector)
                elif photo := key.data.read():
                    taken.append((key.data, photo))
        for group in [taken] if batch else [[pair] for pair in taken]:
            photos = [photo for _, photo in group]
            replies = _replies(function if batch else lambda photos: [function(photos[0])], photos)
            for (connection, _), reply in zip(group, replies):  # noqa: B905, since Python 3.9 has no `strict`
                connection.send(*reply)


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
    files: list[File] = []
    text = json.dumps(_with_files(answer, files), allow_nan=False, default=_as_list)
    return File(text.encode(), _WITH_FILES if files else "application/json")


def _with_files(value: Any, files: list[File]) -> Any:
    """The value with each file as JSON. Adds those to `files`."""
    if isinstance(value, (File, bytes)):
        file = value if isinstance(value, File) else File(value)
        files.append(file)
        return {"$file": base64.b64encode(file.content).decode(), "content_type": file.content_type}
    if isinstance(value, dict):
        return {name: _with_files(member, files) for name, member in value.items()}
    # A list that begins with a number is a vector, and may be long.
    if isinstance(value, (list, tuple)) and not (len(value) > 16 and isinstance(value[0], (int, float))):
        return [_with_files(element, files) for element in value]
    return value


def _as_list(array: Any) -> Any:
    if not hasattr(array, "tolist"):
        raise TypeError(f"an answer cannot hold a {type(array).__name__}")
    return array.tolist()


class _Connection:
    """Speaks as much HTTP as the agent does. `http.server` costs several times as much as a small model."""

    def __init__(self, accepted: socket.socket, selector: selectors.BaseSelector) -> None:
        accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._socket, self._file, self._selector = accepted, accepted.makefile("rb"), selector
        self._is_last = False
        selector.register(accepted, selectors.EVENT_READ, self)

    def read(self) -> Photo | None:
        """Reads one request. Answers it at once, unless it has a photo."""
        try:
            method, target, version = self._file.readline().split()
            headers = {}
            while line := self._file.readline().strip():
                name, _, value = line.partition(b":")
                headers[name.lower()] = value.strip()
            self._is_last = version != b"HTTP/1.1" or headers.get(b"connection") == b"close"
            if method == b"POST":
                return _photo(headers, self._file.read(int(headers.get(b"content-length", 0))))
        except (OSError, ValueError):
            self._close()
            return None
        self.send(200 if target == b"/ping" else 404, File(b""))
        return None

    def send(self, status: int, body: File) -> None:
        content_type = " ".join(body.content_type.split())
        head = f"HTTP/1.1 {status} \r\nContent-Type: {content_type}\r\nContent-Length: {len(body.content)}\r\n"
        # The agent may have given up on this photo.
        with suppress(OSError):
            self._socket.sendall(f"{head}Rebound-Keeps-Connections: yes\r\n\r\n".encode() + body.content)
        if self._is_last:
            self._close()

    def _close(self) -> None:
        if self._socket.fileno() >= 0:
            self._selector.unregister(self._socket)
            self._file.close()
            self._socket.close()


def _photo(headers: dict[bytes, bytes], body: bytes) -> Photo:
    name, row = headers.get(b"rebound-photo-name"), headers.get(b"rebound-row")
    # Without a file, the row is the body.
    if name is None and headers.get(b"content-type") == b"application/json":
        row, body = body, b""
    parameters = headers.get(b"rebound-parameters", b"{}")
    return Photo(
        body,
        unquote(name.decode()) if name else "",
        {} if parameters in (b"", b"{}") else json.loads(parameters),
        int(headers.get(b"rebound-job", 0)),
        int(headers.get(b"rebound-task", 0)),
        json.loads(row) if row else {},
    )
