"""SeaweedFS, a real S3 server, for tests."""

import contextlib
import json
import os
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Self

import httpx
from harness import CACHE, Process, need, reserve_port, until

# The id and the secret of its only access key.
KEY = "local"


class SeaweedFS(Process):
    """Programs sign their requests with `KEY`. Tests need not sign theirs."""

    def __init__(self, folder: Path) -> None:
        program = shutil.which("weed", path=f"{CACHE / 's3'}{os.pathsep}{os.environ['PATH']}")
        need("seaweedfs", program, "run `deploy/setup.sh s3`")
        folder.mkdir(exist_ok=True)
        names = [f"{part}.port{kind}" for part in ("master", "volume", "filer", "s3") for kind in ("", ".grpc")]
        self.reserved = {name: reserve_port() for name in names}
        self.ports = {name: port.getsockname()[1] for name, port in self.reserved.items()}
        self.endpoint = f"http://127.0.0.1:{self.ports['s3.port']}"
        flags = ["-s3", "-ip=127.0.0.1", f"-dir={folder}", "-master.telemetry=false", "-master.volumeSizeLimitMB=16"]
        flags += ["-s3.port.iceberg=0", "-volume.max=64", *(f"-{name}={port}" for name, port in self.ports.items())]
        signer = {"name": "rebound", "credentials": [{"accessKey": KEY, "secretKey": KEY}]}
        identities = [one | {"actions": ["Admin", "Read", "Write", "List"]} for one in (signer, {"name": "anonymous"})]
        (folder / "s3.json").write_text(json.dumps({"identities": identities}))
        super().__init__([program, "server", *flags, f"-s3.config={folder / 's3.json'}"], folder / "seaweedfs.log")

    def environ(self) -> dict[str, str]:
        """The variables that make a program use this server as S3."""
        keys = {"AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": KEY}
        return keys | {"AWS_ENDPOINT_URL": self.endpoint, "AWS_EC2_METADATA_DISABLED": "true"}

    @contextlib.contextmanager
    def bucket(self, name: str) -> Iterator[httpx.Client]:
        """Waits until the server takes objects, and gives a client of a new bucket."""
        with httpx.Client(base_url=f"{self.endpoint}/{name}", trust_env=False, timeout=60) as client:

            def takes_objects() -> bool:
                self.check_alive()
                with contextlib.suppress(httpx.TransportError):
                    client.put("")
                    return client.put("probe", content=b"probe").is_success
                return False

            until("SeaweedFS starts", takes_objects, 120, pause=0.2)
            yield client

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()
        for port in self.ports.values():
            for left in Path("/tmp").glob(f"seaweedfs-*-{port}.sock"):
                left.unlink()
        for reserved in self.reserved.values():
            reserved.close()
