"""Submits and quotes jobs, and reads their results. Start with `Job`."""

# JSON has any shape.
# ruff: noqa: ANN401

from __future__ import annotations

import json
import math
import time
from collections.abc import Callable, Iterator
from functools import cache, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from . import types
from .places import read_parts
from .server import File
from .tasks import Source, Tasks, name_in_part
from .transport import WAIT_SECONDS_MAX, Problem, path

if TYPE_CHECKING:
    from .client import Client


class NothingLeft(Exception):
    """The destination has a result for every task, so no job is needed."""


class Job:
    """Tasks for one recogniser. `Job(client, id)` refers to one that exists."""

    def __init__(self, client: Client, id: str | int) -> None:
        self.client, self.id = client, str(id)

    def wait(self, *, timeout: float | None = None) -> types.Job:
        """Waits until the job has ended, and returns it. Raises `TimeoutError` after `timeout` seconds."""
        end = time.monotonic() + (math.inf if timeout is None else timeout)
        while True:
            wait = round(min(max(end - time.monotonic(), 0), WAIT_SECONDS_MAX))
            job: types.Job = self.client.call("GET", path("jobs", self.id), headers={"Prefer": f"wait={wait}"})
            if job["state"] in ("done", "cancelled"):
                return job
            if wait == 0:
                raise TimeoutError(f"job {self.id} has not ended: {job.get('waiting_for') or job['state']}")

    def results(self, *, timeout: float | None = None) -> Iterator[types.TaskResult]:
        """Waits like `wait`, and then gives the result of each photo in order, also of those that have failed."""
        self.wait(timeout=timeout)
        return self.client.pages(path("jobs", self.id, "results"), "results", {})

    def rows(self, *, timeout: float | None = None) -> Iterator[dict[str, Any]]:
        """Like `results`, but gives each task's row with `output`, `error`, `version` and `uri`. Files are `File`s."""
        for result in self.results(timeout=timeout):
            row = {name_in_part(name): value for name, value in (result.get("row") or {}).items()}
            error = f"{result['cause']}: {result['message']}" if result["outcome"] == "failed" else None
            output = _with_files(result["output"], cache(partial(self.answer, result["task"])))
            yield row | {"output": output, "error": error, "version": result["version"], "uri": result["url"] or None}

    def logs(self, task: int = 0) -> Iterator[str]:
        """The lines that the recogniser prints for a task, as they come, until the task has ended."""
        attempt, printed = None, 0
        while True:
            found: types.Task = self.client.call("GET", path("jobs", self.id, "tasks", str(task)))
            if log := found.get("running_log"):
                text = log["text"].encode()
                first = max(printed - log["start"], 0) if log["attempt"] == attempt else 0
                yield from text[first:].decode().splitlines()
                attempt, printed = log["attempt"], log["start"] + len(text)
            if found["state"] not in ("waiting", "running"):
                if attempt is None:
                    yield from "\n".join(found["logs"]).splitlines()
                return
            # Agents send new lines once a second.
            time.sleep(1)

    def answer(self, task: int) -> bytes:
        """The large or binary answer for a photo, whose `output` has `answer_file`."""
        return self.client.download(path("jobs", self.id, "tasks", str(task), "answer"))

    def cancel(self) -> None:
        """Cancels the photos that have not ended."""
        self.client.call("POST", path("jobs", self.id, "cancel"))

    def resume(self, **changes: Any) -> None:
        """Lets a cancelled job go on. `changes` has fields of `types.Resumption`, such as `max_usd`."""
        self.client.call("POST", path("jobs", self.id, "resume"), json=changes)


def _with_files(value: Any, download: Callable[[], bytes]) -> Any:
    """An answer with the content of each of its files."""
    if isinstance(value, dict) and {"answer_file", "bytes", "content_type"} <= value.keys():
        content = download()[value.get("offset", 0) :][: value["bytes"]]
        is_long_json = value["content_type"].startswith("application/json") and "offset" not in value
        return json.loads(content) if is_long_json else File(content, value["content_type"])
    if isinstance(value, dict):
        return {name: _with_files(member, download) for name, member in value.items()}
    return [_with_files(element, download) for element in value] if isinstance(value, list) else value


def quote(client: Client, job: dict[str, Any], source: Source, skip_done: bool) -> types.Quote:
    """See `Client.quote`."""
    with _gather(client, job, source, skip_done) as tasks:
        quoted: types.Quote = client.call("POST", path("quotes"), json={**job, "total": tasks.count})
        return quoted


def submit(
    client: Client, job: dict[str, Any], source: Source, key: str | None, skip_done: bool, upload_to: str | None
) -> Job:
    """See `Client.submit`."""
    with _gather(client, job, source, skip_done, upload_to) as tasks:
        if tasks.count == 0:
            raise NothingLeft(f"{job['to']} has all results") if skip_done else ValueError("there are no tasks")
        if tasks.has_local and (client.is_local or job.get("shared_files")):
            job["shared_files"] = True
        elif tasks.has_local:
            raise ValueError("workers on other machines cannot read local files: name an S3 prefix as upload_to")
        parts = tasks.parts()
        first, offset = next(parts)
        if tasks.columns:
            job |= {"columns": [{"name": name, "kind": kind} for name, kind in tasks.columns.items()]}
            job |= {"row_bytes": tasks.row_bytes}
        if offset < tasks.count:
            job["total"] = tasks.count
        made = _post(client, path("jobs"), job, first, {"Idempotency-Key": key} if key else {})
        for part, count in parts if made["state"] == "open" else ():
            more = {"offset": offset, "is_last": offset + count == tasks.count}
            _post(client, path("jobs", made["id"], "tasks"), more | {"shared_files": tasks.has_local}, part, {})
            offset += count
        return Job(client, made["id"])


def _post(client: Client, url: str, fields: dict[str, Any], part: str, headers: dict[str, str]) -> Any:
    """Sends the fields with the members in `part`, which are JSON already."""
    body = f"{json.dumps(fields)[:-1]},{part}}}".encode()
    return client.call("POST", url, content=body, headers={"Content-Type": "application/json", **headers})


def _gather(
    client: Client, job: dict[str, Any], source: Source, skip_done: bool, upload_to: str | None = None
) -> Tasks:
    """Reads the tasks, and makes a URL of the job's destination."""
    if job.get("to") and "://" not in str(job["to"]):
        if str(job["to"]).lower().startswith("s3:"):
            raise ValueError(f"{job['to']} is no prefix: write s3://BUCKET/PREFIX/ as a string")
        if not client.is_local and not job.get("shared_files"):
            raise ValueError("servers on other machines cannot write to a local folder: name an S3 prefix")
        Path(job["to"]).mkdir(parents=True, exist_ok=True)
        job |= {"to": Path(job["to"]).resolve().as_uri(), "shared_files": True}
    if skip_done and not job.get("to"):
        raise ValueError("skip_done needs a destination: give `to`")

    @cache
    def terms() -> types.Quote:
        quoted: types.Quote = client.call("POST", path("quotes"), json=job)
        return quoted

    tasks = Tasks(source, lambda: terms()["inputs"], upload_to)
    if skip_done:
        for writer in terms()["writers"]:
            _wait_until_written(client, writer)
        tasks.skip(read_parts(job["to"]))
    return tasks


def _wait_until_written(client: Client, id: str) -> None:
    """Waits until an ended job has written its last results. Refuses a job that runs."""
    while not (job := client.call("GET", path("jobs", id)))["destination"]["complete"]:
        if job["state"] not in ("done", "cancelled") or job["destination"]["error"]:
            raise Problem(409, f"job {id} still writes to {job['destination']['uri']}; wait for it, or cancel it")
        time.sleep(0.2)
