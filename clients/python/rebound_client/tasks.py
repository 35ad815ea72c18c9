"""Turns URLs, files, prefixes and rows into tasks. They wait in a temporary file, so memory does not grow with them."""

# A row's values have any type.
# ruff: noqa: ANN401

import base64
import datetime
import decimal
import hashlib
import json
import math
import os
import re
import tempfile
import uuid
import warnings
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cache
from pathlib import Path
from typing import IO, Any, Self

from . import places

# A prefix, a folder or a file; or many of those, or rows; or a table of pandas, Polars or Arrow.
Source = str | os.PathLike[str] | Iterable[Any]

# What one request takes. Each task counts 12 bytes more than its URL and its row.
PART_TASKS_MAX, PART_BYTES_MAX = 2000, 256 * 1024
ROW_BYTES_MAX = 64 * 1024
# The columns that name a row's file, as for `rebound submit`.
FILE_COLUMNS = ("photo", "photos", "uri", "url", "path", "file", "filename", "file_name", "image")
PHOTO_ENDINGS = ["jpg", "jpeg", "jfif", "png", "webp"]
TABLE = re.compile(r"\.(csv|tsv|jsonl|ndjson|parquet|pq)$", re.IGNORECASE)

_to_json = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False, allow_nan=False).encode


def name_in_part(name: str) -> str:
    """The name that a column has beside those of the result."""
    is_taken = re.fullmatch("(input_)*(output|error|version|uri|job|task)", name.lower())
    return f"input_{name}" if is_taken else name


class Tasks:
    """The tasks of one job. `endings` asks which files the recogniser takes; `None` means photos."""

    def __init__(self, source: Source, endings: Callable[[], list[str] | None], upload_to: str | None) -> None:
        self.count, self.row_bytes, self.has_local = 0, 0, False
        # Each column's kind. It is empty as long as no row has a value.
        self._kinds: dict[str, str] = {}
        self._is_numbered = False
        self._endings, self._upload_to = cache(endings), upload_to
        self._spool: IO[bytes] = tempfile.SpooledTemporaryFile(4 << 20)  # noqa: SIM115
        skipped = 0
        for item in _items(source):
            if isinstance(item, Mapping):
                self._add_row(item)
            elif (found := _listed(item)) is None:
                self._add(self._url(item), "")
            else:
                is_spelt_out = "*" in str(item) and not str(item).endswith(("*", "/"))
                for file in found:
                    is_taken = (is_spelt_out and not TABLE.search(str(file))) or self._takes(str(file))
                    skipped += not is_taken
                    if is_taken:
                        self._add(self._url(file), "")
        if skipped:
            warnings.warn(f"{skipped} files are left out, since the recogniser does not take them", stacklevel=5)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._spool.close()

    @property
    def columns(self) -> dict[str, str]:
        """Each column's kind."""
        return {name: kind or "text" for name, kind in self._kinds.items()}

    def _takes(self, name: str) -> bool:
        endings = self._endings()
        if endings is None:
            # Apps often store photos under a bare id.
            return Path(name).suffix.lower() in ("", *(f".{ending}" for ending in PHOTO_ENDINGS))
        return any(ending == "*" or name.lower().endswith(f".{ending}") for ending in endings)

    def _url(self, file: Any) -> str:
        if TABLE.search(str(file)) and not self._takes(str(file)):
            raise ValueError(f"{file} is a table: give its rows, or use `rebound submit`")
        if isinstance(file, str) and "://" in file:
            return file
        local = Path(file).resolve(strict=True)
        if self._upload_to:
            return places.upload(local, self._upload_to)
        self.has_local = True
        return local.as_uri()

    def _add_row(self, given: Mapping[Any, Any]) -> None:
        row, names = {}, {str(name).lower().replace(" ", "_"): name for name in given}
        file = next((names[name] for name in FILE_COLUMNS if name in names and self._endings() != []), None)
        # A result must lead back to its row, also when a later job has only some of the rows.
        if self.count == 0:
            self._is_numbered = file is None and "id" not in names
        for name, value in (({"id": self.count + 1} if self._is_numbered else {}) | dict(given)).items():
            kind, row[str(name)] = _plain(_hide_signature(value) if name == file and isinstance(value, str) else value)
            kinds = {kind, self._kinds.get(str(name), "")} - {""}
            self._kinds[str(name)] = (
                "float" if kinds == {"integer", "float"} else "json" if len(kinds) > 1 else "".join(kinds)
            )
        self._add(self._url(given[file]) if file is not None and row[str(file)] else "", _to_json(row))

    def _add(self, url: str, row: str) -> None:
        encoded = row.encode()
        if len(encoded) > ROW_BYTES_MAX:
            raise ValueError(f"row {self.count + 1} has {len(encoded)} bytes; at most {ROW_BYTES_MAX} are allowed")
        self._spool.write(b"%s\t%s\n" % (_to_json(url).encode(), encoded))
        self.count, self.row_bytes = self.count + 1, max(self.row_bytes, len(encoded))

    def _lines(self) -> Iterator[list[bytes]]:
        """Each task's URL and row, both as JSON."""
        self._spool.seek(0)
        return (line[:-1].split(b"\t") for line in self._spool)

    def parts(self) -> Iterator[tuple[str, int]]:
        """For each request, the members `photos` and `rows` as JSON, and the number of its tasks."""
        urls: list[bytes] = []
        rows: list[bytes] = []
        size, has_rows = 0, bool(self._kinds)

        def part() -> tuple[str, int]:
            members = b'"photos":[%s]' % b",".join(urls) + (b',"rows":[%s]' % b",".join(rows) if has_rows else b"")
            return members.decode(), len(urls)

        for url, row in self._lines():
            more = len(url) + len(row) + 12
            if len(urls) == PART_TASKS_MAX or size + more > PART_BYTES_MAX:
                yield part()
                urls, rows, size = [], [], 0
            urls.append(url)
            rows.append(row or b"{}")
            size += more
        yield part()

    def skip(self, results: Iterable[Mapping[str, Any]]) -> None:
        """Leaves out each task for which a result without an error has the same file and the same columns."""
        own = list(self.columns.items())[self._is_numbered :]

        def key(url: str | None, values: Iterable[Any]) -> bytes:
            pairs = zip(own, values, strict=True)
            alike = [float(value) if kind == "float" and value is not None else value for (_, kind), value in pairs]
            return hashlib.blake2b(_to_json([url or "", alike]).encode(), digest_size=16).digest()

        def stored(result: Mapping[str, Any], name: str, kind: str) -> Any:
            if name_in_part(name) not in result:
                raise ValueError(f"the destination has no column {name}, so it belongs to another table")
            value = result[name_in_part(name)]
            return json.loads(value) if kind == "json" and isinstance(value, str) else _plain(value)[1]

        good = (result for result in results if result["error"] is None)
        done = Counter(key(result["uri"], [stored(result, *column) for column in own]) for result in good)
        lines, old = self._lines(), self._spool
        with old:
            self._spool, self.count = tempfile.SpooledTemporaryFile(4 << 20), 0  # noqa: SIM115
            for url, row in ((json.loads(url), row.decode()) for url, row in lines):
                values = json.loads(row or "{}")
                found = key(_hide_signature(url), [values.get(name) for name, _ in own])
                if done[found] > 0:
                    done[found] -= 1
                else:
                    self._add(url, row)


def _items(source: Any) -> Iterable[Any]:
    if isinstance(source, str | os.PathLike):
        return [source]
    if isinstance(source, Mapping):
        raise TypeError("give a list of rows, and not one dictionary")
    if hasattr(source, "to_batches"):
        return (row for batch in source.to_batches(PART_TASKS_MAX) for row in batch.to_pylist())
    if hasattr(source, "iter_rows"):
        return (row for row in source.iter_rows(named=True))
    if hasattr(source, "itertuples"):
        return (dict(zip(source.columns, row, strict=True)) for row in source.itertuples(index=False, name=None))
    return (item for item in source)


def _listed(item: Any) -> Iterable[str | Path] | None:
    """The files that a prefix, a pattern in S3 or a folder stands for; `None` for anything else."""
    if isinstance(item, str) and item.startswith("s3://"):
        return places.objects(item) if item.endswith("/") or "*" in item or item.count("/") == 2 else None
    return places.files(Path(item)) if "://" not in str(item) and Path(item).is_dir() else None


def _hide_signature(url: str) -> str:
    """A URL as results show it."""
    if not url.startswith(("http://", "https://")):
        return url
    return re.sub(r"^(https?://)[^/]*@", r"\1", re.split("[?#]", url)[0])


def _plain(value: Any) -> tuple[str, Any]:
    """A value's kind, which is empty for a missing value, and the value in JSON's types."""
    match value:
        case str():
            return "text", value
        case bool():
            return "boolean", value
        case int():
            return "integer" if -(2**63) <= value < 2**63 else "json", value
        # pandas has three ways to say that a value is missing.
        case _ if value is None or type(value).__name__ in ("NAType", "NaTType"):
            return "", None
        case float():
            return ("", None) if math.isnan(value) else ("float", value)
        case datetime.datetime() if value.tzinfo:
            return "timestamp", value.astimezone(datetime.UTC).isoformat().replace("+00:00", "Z")
        case datetime.date():
            return "local_time" if isinstance(value, datetime.datetime) else "date", value.isoformat()
        case bytes():
            return "bytes", base64.b64encode(value).decode()
        case Mapping():
            return "json", {str(name): _plain(member)[1] for name, member in value.items()}
        case list() | tuple():
            return "json", [_plain(element)[1] for element in value]
        case _ if hasattr(value, "tolist"):
            return _plain(value.tolist())
        case decimal.Decimal() | os.PathLike() | datetime.time() | uuid.UUID():
            return "text", str(value)
    raise TypeError(f"a row cannot hold a {type(value).__name__}")
