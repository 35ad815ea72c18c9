"""Visits with their photos and reports, and plain jobs with their results."""

# Options go to httpx as they are, and JSON has any shape.
# ruff: noqa: ANN401

from __future__ import annotations

import datetime
import hashlib
import os
import time
import uuid
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Literal, Self

import httpx

from . import jobs, types
from .jobs import Job
from .tasks import Source
from .transport import WAIT_SECONDS_MAX, path, request

Verdict = Literal["done", "not-possible", "wrong", "yes", "no"]
Label = Literal["product", "not-in-catalogue", "not-a-pack", "not-here", "other-category"]
Scene = Literal["main", "display", "cooler", "close-up"]


class Client:
    """A connection to a cluster. Threads may share it.

    `url` and `token` default to `REBOUND_URL` and `REBOUND_TOKEN`. A call that fails for a temporary reason, such as
    the loss of the leader, is repeated for `patience` seconds. `options` go to `httpx.Client`, for example `verify`.
    """

    def __init__(
        self, url: str | None = None, token: str | None = None, *, patience: float = 60, **options: Any
    ) -> None:
        url, token = url or os.environ.get("REBOUND_URL"), token or os.environ.get("REBOUND_TOKEN")
        if not url or not token:
            raise ValueError("give a URL and a token, or set REBOUND_URL and REBOUND_TOKEN")
        options.setdefault("timeout", httpx.Timeout(WAIT_SECONDS_MAX + 15, connect=5))
        self._http = httpx.Client(base_url=url, **options)
        self._http.headers["Authorization"] = f"Bearer {token}"
        self._patience = patience
        # Only a cluster on this machine can read its files.
        self.is_local = self._http.base_url.host in ("localhost", "127.0.0.1", "::1")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._http.close()

    def call(self, method: str, url: str, **options: Any) -> Any:
        """Makes any call of the API, and returns its JSON. A POST gets an `Idempotency-Key`, so it can be repeated."""
        if method.upper() == "POST":
            options["headers"] = {"Idempotency-Key": uuid.uuid4().hex, **options.get("headers", {})}
        if "params" in options:
            options["params"] = {name: value for name, value in options["params"].items() if value is not None}
        response = request(self._http, self._patience, method, url, **options)
        return response.json() if response.content else None

    def download(self, url: str) -> bytes:
        """Like `call`, for a route that answers `GET` with a file."""
        return request(self._http, self._patience, "GET", url).content

    def open_visit(self, store: str, *, id: str | None = None, date: datetime.date | None = None) -> Visit:
        """Opens a visit, today by default. With an `id` of your own, a program that is run again goes on with it."""
        visit = Visit(self, id or uuid.uuid4().hex)
        day = date or datetime.datetime.now().astimezone().date()
        self.call("PUT", path("visits", visit.id), json={"store": store, "date": day.isoformat()})
        return visit

    def visits(
        self, *, store: str | None = None, day: datetime.date | None = None, same_photos: bool = False
    ) -> Iterator[types.Visit]:
        """All visits that match. With `same_photos`, each names the others that have one of its photos."""
        return self.pages(path("visits"), "visits", {"store": store, "day": day, "same_photos": same_photos or None})

    def unvisited_stores(
        self, first: datetime.date | None = None, last: datetime.date | None = None, *, rep: str | None = None
    ) -> Iterator[types.Store]:
        """The stores without a finished visit on these days, by default in this month."""
        return self.pages(path("unvisited-stores"), "stores", {"from": first, "to": last, "rep": rep})

    def submit(
        self,
        recogniser: str,
        photos: Source,
        *,
        key: str | None = None,
        skip_done: bool = False,
        upload_to: str | None = None,
        **job: Any,
    ) -> Job:
        """Submits one job with a task for each URL, local file or row. `photos` may also be a folder or an S3 prefix.

        `job` has further fields of `types.NewJob`, such as `parameters`, `to` and `max_usd`. With a `key` of your own,
        a program that is run again gets the same job. `skip_done` leaves out what has a result at `to`, and raises
        `NothingLeft` if that is all. For a cluster on other machines, local files go below the S3 prefix `upload_to`.
        """
        return jobs.submit(self, {"recogniser": recogniser, **job}, photos, key, skip_done, upload_to)

    def quote(self, recogniser: str, photos: Source, *, skip_done: bool = False, **job: Any) -> types.Quote:
        """Says what `submit` would cost, and when the job would end."""
        return jobs.quote(self, {"recogniser": recogniser, **job}, photos, skip_done)

    def pages(self, url: str, items: str, params: dict[str, Any]) -> Iterator[Any]:
        """The `items` of all pages of any list of the API."""
        while True:
            page = self.call("GET", url, params=params)
            yield from page[items]
            if not page["next"]:
                return
            params["cursor"] = page["next"]

    def corrections(self, author: str | None = None) -> types.CorrectionList:
        """All who have made corrections, and the latest corrections of `author`."""
        found: types.CorrectionList = self.call("GET", path("corrections"), params={"author": author})
        return found

    def changed_reports(self, cursor: str | None = None) -> types.FeedPage:
        """The next page of reports that are new or have changed. Store its `cursor`, and pass it the next time."""
        page: types.FeedPage = self.call("GET", path("reports"), params={"cursor": cursor})
        return page


class Visit:
    """A visit to a store. `Visit(client, id)` refers to one that exists."""

    def __init__(self, client: Client, id: str) -> None:
        self.client, self.id = client, id

    def upload(
        self,
        photo: str | Path | bytes,
        *,
        id: str | None = None,
        replaces: str | None = None,
        scene: Scene | None = None,
    ) -> types.VisitPhoto:
        """Adds a photo from a file, or from its bytes. When this returns, the photo survives the loss of a server.

        The id defaults to the file's name. For bytes, or a name above 64 bytes, it is a hash of the content.
        """
        name, content = ("", photo) if isinstance(photo, bytes) else (Path(photo).name, Path(photo).read_bytes())
        id = id or (name if 0 < len(os.fsencode(name)) <= 64 else hashlib.sha256(content).hexdigest()[:32])
        return self._put_photo(
            id, replaces, scene, content=content, headers={"Content-Type": "application/octet-stream"}
        )

    def add_url(
        self, url: str, *, id: str, replaces: str | None = None, scene: Scene | None = None
    ) -> types.VisitPhoto:
        """Adds a photo that workers fetch from `https://` or `s3://`."""
        return self._put_photo(id, replaces, scene, json={"url": url})

    def _put_photo(self, id: str, replaces: str | None, scene: Scene | None, **body: Any) -> types.VisitPhoto:
        url = path("visits", self.id, "photos", id)
        photo: types.VisitPhoto = self.client.call("PUT", url, params={"replaces": replaces, "scene": scene}, **body)
        return photo

    def photos(self) -> list[types.VisitPhoto]:
        """The state of each photo. One that must be taken again says why."""
        photos: list[types.VisitPhoto] = self.client.call("GET", path("visits", self.id, "photos"))["photos"]
        return photos

    def done(self) -> None:
        """Says that the visit has all its photos."""
        self.client.call("POST", path("visits", self.id, "done"))

    def report(self, *, timeout: float = 600, language: Literal["en", "de"] | None = None) -> types.Report:
        """Waits until the report is final, and returns it. Raises `TimeoutError` after `timeout` seconds."""
        end = time.monotonic() + timeout
        while True:
            wait = min(max(round(end - time.monotonic()), 0), WAIT_SECONDS_MAX)
            url, headers = path("visits", self.id, "report"), {"Prefer": f"wait={wait}"}
            report: types.Report = self.client.call("GET", url, params={"language": language}, headers=headers)
            if report["revision"] > 0:
                return report
            if wait == 0:
                read = f"{report['photos']['read']} of {report['photos']['total']} photos are read"
                raise TimeoutError(f"visit {self.id} has no final report: {read}. Was done() called?")

    def answer(self, action: str, verdict: Verdict, *, note: str = "", place: int | None = None) -> None:
        """Answers the action, question or retake with this id. `place` counts a question's places from 1."""
        body = {"verdict": verdict, "note": note, **({"place": place} if place else {})}
        self.client.call("PUT", path("visits", self.id, "answers", action), json=body)

    def packs(self) -> types.VisitPackList:
        """Every pack with its name and its `place`, and the visit's corrections."""
        found: types.VisitPackList = self.client.call("GET", path("visits", self.id, "packs"))
        return found

    def correct(
        self, label: Label, places: Sequence[types.PackBox] = (), *, sku: str | None = None, add: bool = False
    ) -> types.Correction:
        """Says what the packs at these places are. `not-here` takes only a `sku`, and `add` one missed pack."""
        body = {"label": label, "places": list(places), "sku": sku, "add": add}
        made: types.Correction = self.client.call("POST", path("visits", self.id, "corrections"), json=body)
        return made

    def undo(self, correction: str) -> None:
        """Takes back the correction with this id, and what it has taught."""
        self.client.call("DELETE", path("visits", self.id, "corrections", correction))

    def approve(self, correction: str) -> None:
        """Lets a correction teach the visits of all reps. Needs the role `operator`."""
        self.client.call("PUT", path("visits", self.id, "corrections", correction, "approval"))

    def move(self, store: str) -> None:
        """Gives the visit another store. Its report and head office's facts follow. Needs the role `operator`."""
        self.client.call("PUT", path("visits", self.id, "store"), json={"store": store})

    def delete(self) -> None:
        """Deletes the visit with its photos, reports, answers and facts. Needs the role `operator`."""
        self.client.call("DELETE", path("visits", self.id))
