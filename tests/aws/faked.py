"""Lets programs run at another time, through libfaketime."""

import shutil
import subprocess
import time
from datetime import datetime
from pathlib import Path

from harness import need


def faked(now: datetime) -> dict[str, str]:
    """The variables with which a program's wall clock shows this time now."""
    need("faketime", shutil.which("faketime"), "install the package faketime")
    library = subprocess.check_output(["faketime", "-m", "-f", "+0", "printenv", "LD_PRELOAD"], text=True).strip()
    offset = round(now.timestamp() - time.time())
    return {
        "LD_PRELOAD": library,
        "FAKETIME": f"{offset:+d}",
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        "PYTHONPATH": str(Path(__file__).resolve().with_name("faked_site")),
    }
