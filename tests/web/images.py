"""Makes container images without a builder."""

import hashlib
import io
import json
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tarfile
from collections.abc import Mapping
from pathlib import Path

import PIL
from harness import need

COLOUR_SERVER = b"""
import http.server, io, json
from PIL import Image

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()

    def do_POST(self):
        photo = Image.open(io.BytesIO(self.rfile.read(int(self.headers["Content-Length"]))))
        self.do_GET()
        self.wfile.write(json.dumps(photo.resize((1, 1)).getpixel((0, 0))).encode())

http.server.ThreadingHTTPServer(("", 8080), Handler).serve_forever()
"""


def archive(entries: Mapping[str, bytes | str | int]) -> bytes:
    """A text is the target of a link, and a number the length that a header states."""
    packed = io.BytesIO()
    for name, content in entries.items():
        entry, body = tarfile.TarInfo(name), content if isinstance(content, bytes) else b""
        entry.mode, entry.size = 0o755, content if isinstance(content, int) else len(body)
        if isinstance(content, str):
            entry.type, entry.linkname = tarfile.SYMTYPE, content
        packed.write(entry.tobuf() + body + bytes(-len(body) % 512))
    return packed.getvalue() + bytes(1024)


def saved_image(file: Path, layers: list[bytes], config: Mapping[str, object]) -> Path:
    """Writes what `docker save` would."""
    need("skopeo", shutil.which("skopeo"), "install the package skopeo")
    named = {f"{hashlib.sha256(layer).hexdigest()}.tar": layer for layer in layers}
    root = {"type": "layers", "diff_ids": [f"sha256:{name[:-4]}" for name in named]}
    arch = {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine]
    described = json.dumps({"architecture": arch, "os": "linux", "config": config, "rootfs": root})
    index = json.dumps([{"Config": "config.json", "RepoTags": ["shop/model:1"], "Layers": list(named)}])
    file.write_bytes(archive({**named, "config.json": described.encode(), "manifest.json": index.encode()}))
    return file


def with_libraries(*programs: Path) -> dict[str, bytes]:
    """The entries of a layer with these files of this machine, and the libraries that they load."""
    listed = subprocess.run(["ldd", *programs], capture_output=True, text=True).stdout
    paths = [*programs, *re.findall(r"(/\S+) \(0x", listed)]
    return {os.path.normpath(path)[1:]: Path(path).read_bytes() for path in paths}


def colour_server(file: Path, first: bytes = b"") -> Path:
    """Saves an image with this Python and Pillow. Its server runs `first`, and then gives mean colours."""
    python, pillow = Path(sys.executable).resolve(), Path(PIL.__file__).parent
    folders = (Path(sysconfig.get_path("stdlib")), pillow)
    files = [
        path
        for folder in folders
        for path in folder.rglob("*")
        if not {"site-packages", "test"} & set(path.relative_to(folder).parts)
    ]
    layer = with_libraries(python, *(path for path in files if path.suffix == ".so"))
    layer |= {str(path)[1:]: path.read_bytes() for path in files if path.suffix == ".py"}
    config = {"Entrypoint": [str(python), "/serve.py"], "Env": [f"PYTHONPATH={pillow.parent}"]}
    return saved_image(file, [archive(layer), archive({"serve.py": first + COLOUR_SERVER})], config)
