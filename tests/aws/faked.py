"""Lets programs run at another time, through libfaketime."""

import time
from datetime import datetime
from pathlib import Path

from harness import need


def faked(now: datetime) -> dict[str, str]:
    """The variables with which a program's wall clock shows this time now."""
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
    need("faketime", library, "install the package faketime")
    offset = round(now.timestamp() - time.time())
    return {
        "LD_PRELOAD": str(library),
        "FAKETIME": f"{offset:+d}",
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        "PYTHONPATH": str(Path(__file__).resolve().with_name("faked_site")),
    }
