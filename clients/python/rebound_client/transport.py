"""Makes calls, and repeats those that fail for a while."""

# Options go to httpx as they are, and JSON has any shape.
# ruff: noqa: ANN401

import random
import time
from typing import Any
from urllib.parse import quote

import httpx

# Statuses with which a server, or a proxy before it, says "not now". 429 counts only with `Retry-After`.
TEMPORARY = {408, 502, 503, 504}
PAUSE_SECONDS_MAX = 5.0
# The longest that a server holds a call.
WAIT_SECONDS_MAX = 60


class Problem(Exception):
    """A call failed. `status` is that of HTTP, or 0 if no answer came. `field` names the wrong part of a request."""

    def __init__(self, status: int, detail: str, field: str | None = None) -> None:
        super().__init__(f"{status}: {detail}" if status else detail)
        self.status, self.detail, self.field = status, detail, field

    @classmethod
    def of(cls, response: httpx.Response) -> "Problem":
        """Reads an error of RFC 9457. A proxy's error page is none, and has only its status."""
        if response.headers.get("content-type", "").startswith("application/problem+json"):
            problem = response.json()
            return cls(response.status_code, problem["detail"], problem.get("field"))
        return cls(response.status_code, response.reason_phrase)


def path(*segments: str) -> str:
    """The path under `/v1` with these segments. They may contain anything."""
    # Unless they are escaped, these two name the folder and its parent.
    dots = {".": "%2E", "..": "%2E%2E"}
    return "/v1/" + "/".join(dots.get(segment) or quote(segment, safe="") for segment in segments)


def request(http: httpx.Client, patience: float, method: str, url: str, **options: Any) -> httpx.Response:
    """Makes a call that is safe to repeat, and repeats it for up to `patience` seconds while its fault is temporary."""
    end, pause = time.monotonic() + patience, 0.1
    while True:
        asked = ""
        try:
            response = http.request(method, url, **options)
        except httpx.UnsupportedProtocol as error:
            raise Problem(0, f"{http.base_url}: {error}") from error
        except httpx.TransportError as error:
            problem = Problem(0, f"{http.base_url} does not answer: {error!r}")
        else:
            if response.is_success:
                return response
            problem, asked = Problem.of(response), response.headers.get("retry-after", "")
            if problem.status not in TEMPORARY and not asked:
                raise problem
        wait = float(asked) if asked.isdecimal() else pause * random.uniform(0.5, 1.5)
        if time.monotonic() + wait > end:
            raise problem
        time.sleep(wait)
        pause = min(pause * 2, PAUSE_SECONDS_MAX)
