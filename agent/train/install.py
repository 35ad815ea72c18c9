"""Copies trained models into the recogniser `shelf`, and writes their digests into its manifest."""

import hashlib
import re
import sys
from pathlib import Path

RECOGNISER = Path(__file__).resolve().parent.parent / "recognisers/shelf"


def install(folder: Path) -> None:
    """Takes `finder.onnx`, `describer.onnx` and `prices.onnx` from the folder. The last is built into the agent."""
    (RECOGNISER / "../../assets/prices.onnx").write_bytes((folder / "prices.onnx").read_bytes())
    manifest = RECOGNISER / "manifest.toml"
    text = manifest.read_text()
    for name, model in [(name, (folder / name).read_bytes()) for name in ("finder.onnx", "describer.onnx")]:
        (RECOGNISER / name).write_bytes(model)
        digest = hashlib.sha256(model).hexdigest()
        text = re.sub(f'(name = "{name}"\nsha256 = )".*"', f'\\1"{digest}"', text)
    manifest.write_text(text)


if __name__ == "__main__":
    install(Path(sys.argv[1]))
