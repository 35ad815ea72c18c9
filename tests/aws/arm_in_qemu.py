"""Runs the worker's archive for arm64 under qemu-user, in a cluster on x86-64. `make test-arm` runs this file.

The libraries are Debian's. It proves nothing about speed.
"""

import json
import os
import re
import shutil
import subprocess
from collections import Counter
from pathlib import Path

import crisps
from harness import ENVIRON, Cluster, Process, need, temporary_cluster, until

PHOTOS = 2
PHOTO_S = 900
# qemu is slow, so both workers get more time, and run the models on fewer pixels.
LIGHTER = {"side": 384, "shorter_side": 64, "longer_side": 480, "pack_letters": 30, "photo_timeout_ms": PHOTO_S * 1000}
# The agent starts itself again for each recogniser, so the kernel must know qemu. From Linux 6.7 on, a user namespace
# has such rules of its own. Bytes 18 and 19 of a program name its architecture.
EMULATED = r"""
mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
printf %s ":arm64:M:18:\xb7\x00::$(command -v qemu-aarch64):" >/proc/sys/fs/binfmt_misc/register
QEMU_CPU=neoverse-n1 exec "$@"
"""
ON_ARM = ["unshare", "--map-root-user", "--mount", "bash", "-ec", EMULATED, "-"]
# One processor of a Graviton2. qemu would show the host's, on which ONNX Runtime crashes.
CPU_INFO = """processor : {}
CPU implementer : 0x41
CPU architecture: 8
CPU variant : 0x3
CPU part : 0xd0c
CPU revision : 1

"""


def emulator(root: Path) -> list[str]:
    """The command that runs a program for arm64. qemu looks for each file in `root` first."""
    (root / "proc").mkdir(parents=True)
    (root / "proc/cpuinfo").write_text("".join(map(CPU_INFO.format, range(os.cpu_count() or 1))))
    (root / "lib").symlink_to("/usr/aarch64-linux-gnu/lib")
    return [*ON_ARM, "env", f"QEMU_LD_PREFIX={root}"]


def products(cluster: Cluster, photos: list[Path], worker: Process) -> list[Counter[str]]:
    """For each photo, how many packs are more likely this product than not."""
    job = cluster.run("submit", *photos, "--recogniser", "shelf", "--quiet").strip()

    def results() -> list[str]:
        worker.check_alive()
        lines = cluster.run("job", "results", job, "-o", "jsonl").splitlines()
        return lines if len(lines) == len(photos) else []

    named = []
    for result in map(json.loads, until("all photos are read", results, PHOTO_S * len(photos), pause=2)):
        assert result.get("output"), result
        candidates = [one for pack in result["output"]["objects"] for one in pack.get("candidates", [])]
        named.append(Counter(one["sku"] for one in candidates if one["score"] > 0.5))
    return named


def test_a_worker_on_arm64_names_the_same_products(tmp_path: Path) -> None:
    need("qemu", shutil.which("qemu-aarch64"), "run `deploy/setup.sh qemu`")
    need("namespaces", subprocess.call([*ON_ARM, "true"], env=ENVIRON) == 0, "use Linux 6.7 with user namespaces")
    photos, own = crisps.photos(PHOTOS), tmp_path / "opt/rebound"
    archive = max(Path(os.environ["REBOUND_PACKAGES"]).glob("worker-rebound-*-arm64.tar.gz"), key=os.path.getmtime)
    subprocess.run(["tar", "-xzf", archive, "-C", tmp_path], check=True)
    assert (own / "rebound-agent").read_bytes()[18:20] == b"\xb7\x00"
    manifest = own / "recognisers/shelf/manifest.toml"
    for key, value in LIGHTER.items():
        manifest.write_text(re.sub(f"(?m)^{key} = .*", f"{key} = {value}", manifest.read_text()))

    with temporary_cluster() as cluster:
        cluster.start(servers=1, workers=0)
        crisps.import_catalogue(cluster)
        # With the same recogniser, the second worker gets the first one's gallery, as in a mixed fleet.
        native = crisps.add_worker(cluster, "x86-64", recognisers=own / "recognisers")
        expected = products(cluster, photos, native)
        assert all(len(one) >= 3 for one in expected), expected
        native.kill()
        arm = crisps.add_worker(
            cluster, "arm64", [*emulator(tmp_path / "root"), own / "rebound-agent"], own / "recognisers"
        )
        assert products(cluster, photos, arm) == expected
        print(f"the same {sum(one.total() for one in expected)} packs of {len(set().union(*expected))} products")
