"""Measures what a pushed model costs beyond the model itself. Each figure is a ratio within one run.

`photo` compares processor time from a bucket into Parquet with a plain loop and with Ray Data, and `weights` times a
new version. Both push the ResNet-18 of docs/apps/MODELS.md, so they download PyTorch and need 25 GB of disk. `tiny`
gives the processor time for small files and an empty model; REBOUND_BIN chooses the build. `fetch` times a new worker
with a version of 1 GB, and watches the servers' memory while 20 workers fetch it.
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
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor, wait
from functools import partial
from pathlib import Path

import harness
from harness import ENVIRON, ROOT, Cluster, Process, until
from pushing import Model
from tables import Site, site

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

# A peer answers each line on stdin with a line. The plain loop reads the files that the line names, and prints their
# labels. For Ray Data, the line has a prefix of photos and one for the results.
PEER = """
import os, sys, types
def load():
    sys.modules["rebound_client"], names = types.SimpleNamespace(serve=lambda function: None), {}
    exec(open(os.environ["SERVE"]).read(), names)
    return lambda file: names["recognise"](types.SimpleNamespace(file=file))["top"][0]["label"]
if sys.argv[1] == "ray":
    import io, pyarrow.fs, ray
    ray.init(include_dashboard=False, log_to_driver=False)
    ray.data.DataContext.get_current().enable_progress_bars = False
    s3 = pyarrow.fs.S3FileSystem(endpoint_override=os.environ["AWS_ENDPOINT_URL"], region="us-east-1")
    class Reader:
        def __init__(self): self.read = load()
        def __call__(self, batch):
            return {"id": batch["path"], "label": [self.read(io.BytesIO(photo)) for photo in batch["bytes"]]}
    def read_all(photos, results):
        files = ray.data.read_binary_files(photos, filesystem=s3, include_paths=True)
        labels = files.map_batches(Reader, batch_size=32, compute=ray.data.ActorPoolStrategy(size=1))
        labels.write_parquet(results, filesystem=s3)
        return []
else:
    read = load()
    read_all = lambda *paths: [read(path) for path in paths]
for line in sys.stdin:
    print("done", *read_all(*line.split()), flush=True)
"""


def ticks_below(root: int) -> dict[int, int]:
    """The processor time of a process and of each one below it."""
    stats = {}
    for path in Path("/proc").glob("[0-9]*/stat"):
        try:
            stats[int(path.parent.name)] = path.read_text().rpartition(")")[2].split()
        except OSError:
            continue
    family = {root}
    while children := {pid for pid, stat in stats.items() if int(stat[1]) in family} - family:
        family |= children
    return {pid: int(stats[pid][11]) + int(stats[pid][12]) for pid in family}


def processor_seconds(roots: dict[str, list[int]], work: Callable[[], object]) -> dict[str, float]:
    """What each group of processes, with all below them, and the commands of `work` use while that runs.

    Ray's ended processes add nothing to their parents' times, so this looks five times a second.
    """

    def look() -> dict[tuple[str, int], int]:
        families = [(name, ticks_below(root)) for name, pids in roots.items() for root in pids]
        return {(name, pid): ticks for name, family in families for pid, ticks in family.items()}

    before, commands = look(), sum(os.times()[2:4])
    after = dict(before)
    with ThreadPoolExecutor() as pool:
        working = pool.submit(work)
        while wait([working], 0.2).not_done:
            after |= look()
        working.result()
    seconds = dict.fromkeys(roots, 0.0) | {"commands": sum(os.times()[2:4]) - commands}
    for (name, pid), ticks in (after | look()).items():
        seconds[name] += (ticks - before.get((name, pid), 0)) / os.sysconf("SC_CLK_TCK")
    return seconds


def pids(processes: Iterable[Process]) -> list[int]:
    return [member.process.pid for member in processes if member.process]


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


def ask(peer: subprocess.Popen[str], *words: object) -> list[str]:
    assert peer.stdout
    print(*words, file=peer.stdin, flush=True)
    return next(line for line in peer.stdout if line.startswith("done")).split()[1:]


def start_peer(model: Model, name: str) -> subprocess.Popen[str]:
    venv = model.cluster.folder / "venv"
    if not venv.exists():
        subprocess.run([UV, "venv", "--quiet", venv], check=True)
        install = [UV, "pip", "install", "--quiet", "--compile-bytecode", "--python", str(venv)]
        subprocess.run([*install, "--requirements", model.folder / "pylock.toml"], check=True)
        subprocess.run([*install, "ray[data]"], check=True)
    environ = ENVIRON | {"OMP_NUM_THREADS": "1", "RAY_USAGE_STATS_ENABLED": "0", "SERVE": f"{model.folder}/serve.py"}
    command = [str(venv / "bin/python"), "-c", PEER, name]
    return subprocess.Popen(command, cwd=model.folder, env=environ, stdin=-1, stdout=-1, text=True)


def photo(here: Site, photos: list[Path]) -> None:
    cluster, model = here.cluster, resnet(here.cluster)
    for number, path in enumerate(photos):
        here.bucket.put(f"photos/{number:06}.jpg", content=path.read_bytes()).raise_for_status()
    here.bucket.put("first/0.jpg", content=photos[0].read_bytes()).raise_for_status()
    times: dict[str, list[float]] = defaultdict(list)

    def of_peer(peer: subprocess.Popen[str], *words: object) -> float:
        return processor_seconds({"peer": [peer.pid]}, partial(ask, peer, *words))["peer"]

    for turn in range(ROUNDS):
        with start_peer(model, "plain") as peer:
            labels = ask(peer, *photos[:20])
            times["plain"].append(of_peer(peer, *photos))
        with start_peer(model, "ray") as peer:
            # Ray Data loads the model for each dataset. That would not matter in a long job, so take it off.
            _, start = (of_peer(peer, "data/first/", "data/unused/") for _ in range(2))
            times["Ray Data"].append(of_peer(peer, "data/photos/", f"data/ray-{turn}/") - start)
        model.read([photos[0].read_bytes()])
        submit = ["submit", "s3://data/photos/", "--recogniser", model.name, "--to", f"s3://data/{turn}/", "--wait"]
        ours = {"servers": pids(cluster.servers), "worker": pids(cluster.workers)}
        seconds = processor_seconds(ours, partial(cluster.run, *submit))
        times["Rebound"].append(sum(seconds.values()))
        for name, spent in seconds.items():
            times[f"  its {name}"].append(spent)
        found = here.query(f"{turn}/", "select output ->> '$.top[0].label' from results order by id")
        assert (len(found), [label for (label,) in found[:20]]) == (len(photos), labels)
    for name, rounds in times.items():
        ratios = sorted(round(own / plain, 3) for own, plain in zip(rounds, times["plain"], strict=True))
        print(f"{name}: {1000 * statistics.median(rounds) / len(photos):.1f} ms a photo; of the plain loop's: {ratios}")


def tiny(here: Site, photos: list[Path]) -> None:
    """Only counts `photos`. Its files have four bytes."""
    cluster, model = here.cluster, Model(here.cluster, here.cluster.folder).write("serve(lambda photo: {})")
    model.push()
    for number in range(len(photos)):
        here.bucket.put(f"tiny/{number:06}.jpg", content=b"tiny").raise_for_status()
    model.read([b"tiny"])
    (agent,) = pids(cluster.workers)
    programs = [pid for pid in ticks_below(agent) if b"serve.py" in Path(f"/proc/{pid}/cmdline").read_bytes()]
    ours = {"servers": pids(cluster.servers), "worker": [agent], "model": [max(programs)]}
    submit = ["submit", "s3://data/tiny/", "--recogniser", model.name, "--deadline", "6h", "--wait"]
    for _ in range(ROUNDS):
        seconds = processor_seconds(ours, partial(cluster.run, *submit))
        seconds["agent"] = seconds.pop("worker") - seconds["model"]
        seconds["servers and agent"] = seconds["servers"] + seconds["agent"]
        print("ms a file:", ", ".join(f"{name} {1000 * spent / len(photos):.3f}" for name, spent in seconds.items()))


def weights(here: Site, photos: list[Path]) -> None:
    model = resnet(here.cluster)
    start_peer(model, "plain").communicate()
    for _ in range(ROUNDS):
        began = time.monotonic()
        with start_peer(model, "plain") as peer:
            ask(peer, photos[0])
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


def fetch(here: Site, _photos: list[Path]) -> None:
    cluster, load = here.cluster, "weights = open('weights', 'rb').read()\n"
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
    parser.add_argument("what", choices=["photo", "tiny", "weights", "fetch"])
    parser.add_argument("--photos", type=Path, default=ROOT / "agent/assets/shelves", help="a folder with JPEGs")
    parser.add_argument("--count", type=int, default=360, help="how many photos each round reads")
    parser.add_argument("--servers", type=int, default=3)
    args = parser.parse_args()
    found = sorted(args.photos.resolve().glob("*.jpg"))
    with site(args.servers, workers=1) as here:
        globals()[args.what](here, (found * args.count)[: args.count])


if __name__ == "__main__":
    main()
