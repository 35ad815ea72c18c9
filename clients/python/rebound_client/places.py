"""Lists, uploads and reads files in folders and in S3. S3 needs boto3, and Parquet needs pyarrow."""

# Neither library has types.
# ruff: noqa: ANN401

import hashlib
import importlib
import io
from collections.abc import Iterator
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path
from typing import Any
from urllib.parse import unquote


def _library(name: str) -> Any:
    try:
        return importlib.import_module(name)
    except ImportError as error:
        raise ImportError(f"this needs {name}: pip install 'rebound-client[bulk]'") from error


@cache
def _s3() -> Any:
    return _library("boto3").client("s3")


def _split(url: str) -> tuple[str, str]:
    bucket, _, key = url.removeprefix("s3://").partition("/")
    return bucket, key


def objects(source: str) -> Iterator[str]:
    """The URLs below a prefix, or those that match a pattern with `*`. Leaves out what is hidden."""
    bucket, wanted = _split(source)
    prefix = wanted.partition("*")[0]
    pattern = wanted.replace("[", "[[]").replace("?", "[?]") + ("*" if wanted[-1:] in ("", "/") else "")
    for page in _s3().get_paginator("list_objects_v2").paginate(Bucket=bucket, Prefix=prefix):
        for key in (found["Key"] for found in page.get("Contents", [])):
            below = key.split("/")[prefix.count("/") :]
            is_as_deep = "**" in wanted or wanted[-1:] in ("", "/") or key.count("/") == wanted.count("/")
            if is_as_deep and fnmatchcase(key, pattern) and all(name[:1] not in ("", ".") for name in below):
                yield f"s3://{bucket}/{key}"


def files(folder: Path) -> Iterator[Path]:
    """The files below a folder. Leaves out what is hidden."""
    for found in sorted(folder.rglob("*")):
        if found.is_file() and not any(name.startswith(".") for name in found.relative_to(folder).parts):
            yield found


def upload(file: Path, prefix: str) -> str:
    """Copies a file below a prefix, and returns its URL. The same content and name give the same URL."""
    with file.open("rb") as content:
        url = f"{prefix.rstrip('/')}/{hashlib.file_digest(content, 'sha256').hexdigest()[:16]}/{file.name}"
    _s3().upload_file(str(file), *_split(url))
    return url


def read_parts(destination: str) -> Iterator[dict[str, Any]]:
    """The rows of all parts at a destination, without their answers."""
    if destination.startswith("s3://"):
        urls = map(_split, objects(f"{destination.rstrip('/')}/part-*.parquet"))
        contents = (_s3().get_object(Bucket=bucket, Key=key)["Body"].read() for bucket, key in urls)
    else:
        folder = Path(unquote(destination.removeprefix("file://")))
        contents = (part.read_bytes() for part in folder.glob("part-*.parquet"))
    for content in contents:
        yield from _library("pyarrow.parquet").read_table(io.BytesIO(content)).drop_columns("output").to_pylist()
