"""Real photos of shelves, their catalogue, and a worker for them. docs/internals/data.md says where they come from."""

import os
from collections.abc import Sequence
from pathlib import Path

from harness import PROGRAMS, RECOGNISERS, ROOT, Cluster, Process, need, until

FOLDER = Path(os.environ.get("REBOUND_SHARED_DATA") or ROOT.parent / "shared/data") / "shelves/crisps"


def photos(count: int) -> list[Path]:
    """Photos from all over the set: neighbours show the same shelf."""
    found = sorted(FOLDER.glob("photos/*.jpg"))
    need("data", found, "set REBOUND_SHARED_DATA")
    return found[:: len(found) // count][:count]


def import_catalogue(cluster: Cluster) -> None:
    products = cluster.folder / "products.csv"
    rows = [f"{one.stem},Crisps {one.stem},Crisps\n" for one in sorted(FOLDER.glob("packshots/*.jpg"))]
    products.write_text("".join(["sku,name,brand\n", *rows]))
    cluster.run("catalogue", "import", products, "--pictures", FOLDER / "packshots")


def add_worker(
    cluster: Cluster,
    name: str,
    agent: Sequence[object] = (PROGRAMS / "rebound-agent",),
    recognisers: Path = RECOGNISERS,
) -> Process:
    """Starts a worker with one slot by the command `agent`, and waits until it has joined."""
    invitation = cluster.folder / f"{name}.invitation"
    invitation.write_text(cluster.run("worker", "token", "create", "--quiet"))
    command = [*agent, "--name", name, "--invitation", invitation, "--data-dir", cluster.folder / name, "--slots=1"]
    worker = Process([*command, "--recognisers", recognisers, "--recogniser=shelf"], cluster.folder / f"{name}.log")
    cluster.workers.append(worker)
    worker.start()

    def has_joined() -> bool:
        worker.check_alive()
        return f'"{name}"' in cluster.run("worker", "list", "-o", "json")

    until(f"{name} joins", has_joined, 300, pause=0.5)
    return worker
