"""Measures what a pushed model costs beyond the model itself. Each figure is a ratio within one run.

`photo` compares processor time with a plain loop and with Ray, and `weights` times a new version. Both push the
ResNet-18 of docs/apps/MODELS.md, so they download PyTorch and need 25 GB of disk. `fetch` times a new worker with a
version of 1 GB, and watches the servers' memory while 20 workers fetch it.
"""

import argparse
import json
import os
import re
import shutil
import statistics
import subprocess
import sys
import time
from collections import defaultdict
from pathlib import Path

import harness
from harness import ENVIRON, ROOT, Cluster, temporary_cluster, until
from pushing import Model

ROUNDS = 3
SETTINGS = 'env.OMP_NUM_THREADS = "1"\n[resources]\nmemory_mib = 1500'
UV = str(Path(sys.executable).with_name("uv"))
SERVE = re.findall(r"```python\n(.*?)```", (ROOT / "docs/apps/MODELS.md").read_text(), re.S)[0]
# Its weights come from the folder, so that a benchmark can change them.
SERVE = SERVE.replace('"resnet18.a1_in1k", pretrained=True', '"resnet18", checkpoint_path="model.safetensors"')
# Without micromamba, the version has the same PyTorch as the peers.
ENVIRON["PATH"] = os.defpath
# The first push packs and tries 3 GB, which takes minutes.
harness.COMMAND_TIMEOUT_S = 1800

# Both peers load the model, read one photo, and then read all photos for each line on stdin.
PEER = """
import sys, types
def load():
    sys.modules["rebound_client"], names = types.SimpleNamespace(serve=lambda function: None), {}
    exec(open("serve.py").read(), names)
    return lambda path: names["recognise"](types.SimpleNamespace(file=path))["top"][0]["label"]
if sys.argv[1] == "ray":
    import ray
    from ray.util import ActorPool
    ray.init(num_cpus=1, include_dashboard=False, log_to_driver=False)
    @ray.remote
    class Reader:
        def __init__(self): self.function = load()
        def read(self, path): return self.function(path)
    pool = ActorPool([Reader.remote()])
    read_all = lambda paths: list(pool.map(lambda reader, path: reader.read.remote(path), paths))
else:
    read = load()
    read_all = lambda paths: [read(path) for path in paths]
print(*read_all(sys.argv[2:3]), flush=True)
for _ in sys.stdin:
    print(*read_all(sys.argv[2:]), flush=True)
"""


def processor_seconds(roots: list[int]) -> float:
    """Of these processes and all below them, also of those that have ended."""
    stats = {}
    for path in Path("/proc").glob("[0-9]*/stat"):
        try:
            stats[int(path.parent.name)] = path.read_text().rpartition(")")[2].split()
        except OSError:
            continue
    family = set(roots)
    while children := {pid for pid, stat in stats.items() if int(stat[1]) in family} - family:
        family |= children
    return sum(int(ticks) for pid in family for ticks in stats[pid][11:15]) / os.sysconf("SC_CLK_TCK")


def resnet(cluster: Cluster) -> Model:
    model = Model(cluster, cluster.folder).write("", SETTINGS)
    (model.folder / "serve.py").write_text(SERVE)
    download = [
        "tool",
        "run",
        "hf",
        "download",
        "timm/resnet18.a1_in1k",
        "model.safetensors",
        "--local-dir",
        str(model.folder),
    ]
    subprocess.run([UV, *download], check=True, stdout=subprocess.DEVNULL)
    began = time.monotonic()
    version = model.push()
    size = model.versions()[version]["bytes"] / 1e9
    print(f"the first push, of {size:.1f} GB compressed, took {time.monotonic() - began:.0f} s with its trial")
    return model


def answer(peer: subprocess.Popen[str]) -> list[str]:
    assert peer.stdout
    return peer.stdout.readline().split()


def start_peer(model: Model, name: str, photos: list[Path]) -> subprocess.Popen[str]:
    venv = model.cluster.folder / "venv"
    if not venv.exists():
        subprocess.run([UV, "venv", "--quiet", venv], check=True)
        install = [UV, "pip", "install", "--quiet", "--compile-bytecode", "--python", str(venv)]
        subprocess.run([*install, "--requirements", model.folder / "pylock.toml"], check=True)
        subprocess.run([*install, "ray"], check=True)
    environ = os.environ | {"OMP_NUM_THREADS": "1", "RAY_USAGE_STATS_ENABLED": "0"}
    command = [str(venv / "bin/python"), "-c", PEER, name, *map(str, photos)]
    peer = subprocess.Popen(command, cwd=model.folder, env=environ, stdin=-1, stdout=-1, text=True)
    assert answer(peer)
    return peer


def photo(cluster: Cluster, photos: list[Path]) -> None:
    model = resnet(cluster)
    (single,) = model.versions()
    # The model still reads photo by photo, but their results reach the servers together.
    together = SERVE.replace("serve(recognise)", "serve(lambda photos: map(recognise, photos), batch=True)")
    (model.write("", f"concurrency = 8\n{SETTINGS}").folder / "serve.py").write_text(together)
    versions = {"rebound": single, "rebound, 8 at a time": model.push()}
    (model.folder / "serve.py").write_text(SERVE)
    times: dict[str, list[float]] = defaultdict(list)
    listed = cluster.folder / "photos.txt"
    listed.write_text("\n".join(cluster.photos.add(path.read_bytes()) for path in photos))
    ours = [one.process.pid for one in [*cluster.servers, *cluster.workers] if one.process]
    for _ in range(ROUNDS):
        labels = {}
        for name in ["plain", "ray"]:
            with start_peer(model, name, photos) as peer:
                before = processor_seconds([peer.pid])
                print(file=peer.stdin, flush=True)
                labels[name] = answer(peer)
                times[name].append(processor_seconds([peer.pid]) - before)
        for name, version in versions.items():
            cluster.run("recogniser", "use", version)
            model.read([photos[0].read_bytes()])
            of_servers = processor_seconds(ours[:-1])
            before = processor_seconds(ours) + sum(os.times()[2:4])
            job = model.ask("submit", listed, "--recogniser", model.name, "--wait")[0]["job"]
            results = model.ask("job", "results", job)
            times[name].append(processor_seconds(ours) + sum(os.times()[2:4]) - before)
            times[f"{name}, of it the servers"].append(processor_seconds(ours[:-1]) - of_servers)
            assert [result["output"]["top"][0]["label"] for result in results] == labels["plain"] == labels["ray"]
    for name, seconds in times.items():
        ratios = sorted(round(own / plain, 3) for own, plain in zip(seconds, times["plain"], strict=True))
        print(
            f"{name}: {1000 * statistics.median(seconds) / len(photos):.1f} ms a photo; of the plain loop's: {ratios}"
        )


def weights(cluster: Cluster, photos: list[Path]) -> None:
    model = resnet(cluster)
    start_peer(model, "plain", photos[:1]).communicate()
    for _ in range(ROUNDS):
        began = time.monotonic()
        with start_peer(model, "plain", photos[:1]):
            load = time.monotonic() - began
        # Change the lowest byte of each 1 000th number, so that all parts are new.
        content = bytearray((model.folder / "model.safetensors").read_bytes())
        content[100_000::4000] = os.urandom(len(content[100_000::4000]))
        (model.folder / "model.safetensors").write_bytes(content)
        began = time.monotonic()
        version = model.push("--no-local-trial")
        (result,) = model.read([photos[0].read_bytes()])
        assert (result["outcome"], result["version"]) == ("succeeded", version[-8:])
        print(f"from push to the first result: {time.monotonic() - began:.1f} s; a plain load: {load:.1f} s")


def fetch(cluster: Cluster, _photos: list[Path]) -> None:
    load = "weights = open('weights', 'rb').read()\n"
    model = Model(cluster, cluster.folder).write(
        load + "del weights\nserve(lambda photo: time.sleep(len(photo.content) == 2))"
    )
    # Of each number in real weights, about one byte can be compressed.
    with (model.folder / "weights").open("wb") as file:
        for _ in range(100):
            numbers = bytearray(os.urandom(10_000_000))
            numbers[3::4] = bytes(numbers[3::4]).translate(bytes(60 + byte % 4 for byte in range(256)))
            file.write(numbers)
    model.push()
    cluster.workers[0].kill()
    cluster.run("worker", "drain", "worker-1")
    subprocess.run(["tar", "--zstd", "-cf", cluster.photos.folder / "plain", "-C", model.folder, "."], check=True)
    for _ in range(ROUNDS):
        into = cluster.folder / "plain"
        into.mkdir()
        began = time.monotonic()
        script = f'curl -sf --noproxy "*" {cluster.photos.url}plain | tar --zstd -x && {sys.executable} -c "{load}"'
        subprocess.run(script, shell=True, check=True, cwd=into)
        plain = time.monotonic() - began
        shutil.rmtree(into)
        job, began = model.submit([b"x"]), time.monotonic()
        worker = cluster.add_worker()
        assert model.results(job)[0]["outcome"] == "succeeded"
        took = time.monotonic() - began
        print(f"a new worker's first result: {took:.1f} s; plainly: {plain:.1f} s; ratio {took / plain:.2f}")
        assert worker.process
        worker.process.terminate()
        worker.process.wait()
        shutil.rmtree(cluster.folder / worker.log.stem)
    workers = [cluster.add_worker() for _ in range(20)]
    before = [server.memory_mib("VmRSS") for server in cluster.servers]
    for server in cluster.servers:
        assert server.process
        Path(f"/proc/{server.process.pid}/clear_refs").write_text("5")
    model.submit([b"xx"] * 400)
    until("all have it", lambda: all("version is fetched" in one.log.read_text() for one in workers), 900, pause=1)
    added = [round(server.memory_mib("VmHWM") - old) for server, old in zip(cluster.servers, before, strict=True)]
    print(f"added memory of each server while 20 workers fetch, in MiB: {json.dumps(added)}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("what", choices=["photo", "weights", "fetch"])
    parser.add_argument("--photos", type=Path, default=ROOT / "agent/assets/shelves", help="a folder with JPEGs")
    parser.add_argument("--count", type=int, default=360, help="how many photos each round reads")
    parser.add_argument("--servers", type=int, default=3)
    args = parser.parse_args()
    found = sorted(args.photos.resolve().glob("*.jpg"))
    with temporary_cluster() as cluster:
        cluster.start(args.servers, workers=0).add_worker("digest", slots=1)
        globals()[args.what](cluster, (found * args.count)[: args.count])


if __name__ == "__main__":
    main()
