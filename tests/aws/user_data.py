"""Fills in the scripts of deploy/aws/user-data, as Terraform does."""

import platform
import re

from harness import ROOT


def rendered(script: str, **values: str) -> str:
    """By default a worker's only archive is the release, if there is one."""
    if "key" in values:
        line = " ".join([platform.machine(), values["key"], values["version"], values["sha256"]])
        values.setdefault("archives", line if values["key"] else "")
    return re.sub(r"\$\{(\w+)\}", lambda name: values[name[1]], (ROOT / "deploy/aws/user-data" / script).read_text())
