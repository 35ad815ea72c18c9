"""Lets a build write data, and keeps the data with that build's answers for the test `old_data`.

usage: python3 tests/old-data/write.py PROGRAMS NAME

PROGRAMS is a folder with `rebound` and `rebound-agent`. The result is the folder NAME beside this file.
Needs the packages faketime and age.
"""

import json
import os
import socket
import struct
import subprocess
import sys
import tarfile
import tempfile
import time
import zlib
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import Any, TypeAlias

Json: TypeAlias = Any

DAY_S = 86_400
# The programs live this long ago, so that the test meets expired jobs and certificates from its first day on.
AGE_S = 400 * DAY_S
PATIENCE_S = 60
ADMIN = "--credentials data/tls/admin"

FILES = {
    "products.csv": "sku,name,brand,category,own,picture\n"
    "1,Oat milk,Acre,Drinks,yes,oat.png\n2,Rice milk,Acre,Drinks,yes,\n"
    "3,Müsli,Acre,Cereals,yes,\n4,Soy milk,Brook,Drinks,no,\n",
    "stores.csv": "store,name,chain\nS1,Harbour,Corner\nS2,Station,Corner\nS3,Park,Corner\nS4,Mill,Corner\n",
    "must-stock.csv": "chain,sku,min_facings\nCorner,1,2\nCorner,2,1\nCorner,3,1\n",
    "prices.csv": "chain,sku,price,currency\nCorner,1,1.99,EUR\n",
    "policy.toml": 'mode = "off"\nminute_usd = 0.02\n'
    '[[environment]]\nname = "north"\nwake = "0 7 * * 1-5"\nsleep = "0 19 * * 1-5"\ntime_zone = "Europe/Berlin"\n',
    # The photos hold their own results, so no model is needed. An empty photo fails.
    "recognisers/echo/manifest.toml": 'format = 1\nname = "echo"\nkind = "command"\n'
    '[command]\nprogram = ["/bin/sh", "-c", \'grep . "$0"\']\n',
    "empty.jpg": "",
}


def shelf(*packs: str) -> str:
    """The result for a photo of one shelf with these products or gaps."""
    objects = [
        {"class": name, "confidence": 0.9, "box": [100 * at + 50, 200, 100 * at + 140, 400]}
        for at, name in enumerate(packs)
    ]
    photo = {"width": 1000, "height": 600, "sharpness": 0.8, "brightness": 0.5, "glare": 0}
    return json.dumps({"kind": "objects", "objects": objects, "photo": photo})


def fixed_recogniser() -> str:
    """A manifest for uploads, which must be real pictures. Its one result is long enough to be compressed."""
    program = ["/bin/sh", "-c", 'echo "$0"', shelf(*"11122443")]
    return f'format = 1\nname = "fixed"\nkind = "command"\n[command]\nprogram = {json.dumps(program)}\n'


def picture(width: int, height: int, red: int = 200) -> bytes:
    """A striped PNG."""

    def chunk(body: bytes) -> bytes:
        return struct.pack(">I", len(body) - 4) + body + struct.pack(">I", zlib.crc32(body))

    rows = b"".join(b"\0" + bytes([red, y * 8 // height * 30, 40]) * width for y in range(height))
    head = b"IHDR" + struct.pack(">IIBBBBB", width, height, 8, 2, 0, 0, 0)
    return b"\x89PNG\r\n\x1a\n" + chunk(head) + chunk(b"IDAT" + zlib.compress(rows)) + chunk(b"IEND")


def wait_until(condition: Callable[[], bool], what: str) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(f"waited {PATIENCE_S} s for {what}")
        time.sleep(0.1)


class Browser:
    """An HTTP client that keeps its cookie."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.cookie = ""

    def send(self, line: str, body: bytes | dict[str, Json] | None = None) -> bytes:
        method, path = line.split()
        headers = {"Cookie": self.cookie, "Origin": f"http://{self.address}", "Prefer": "wait=30"}
        if isinstance(body, dict):
            body, headers["Content-Type"] = json.dumps(body).encode(), "application/json"
        with closing(HTTPConnection(self.address, timeout=PATIENCE_S)) as connection:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            if response.status >= 300:
                sys.exit(f"{line}: status {response.status}\n{response.read().decode()}")
            self.cookie = response.getheader("Set-Cookie", self.cookie).split(";")[0]
            return response.read()

    def visit(self, name: str, store: str, **red_by_scene: int) -> None:
        self.send(f"PUT /v1/visits/{name}", {"store": store})
        for scene, red in red_by_scene.items():
            self.send(f"PUT /v1/visits/{name}/photos/{scene}?scene={scene}", picture(1000, 600, red))
        self.send(f"POST /v1/visits/{name}/done", {})
        self.send(f"GET /v1/visits/{name}/report")


class Cluster:
    """One server with TLS in the current folder."""

    def __init__(self, programs: Path) -> None:
        self.programs = programs
        with ExitStack() as stack:
            held = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(4)]
            client, peer, self.http, self.web = (f"127.0.0.1:{one.getsockname()[1]}" for one in held)
        addresses = f'client = "{client}"\npeer = "{peer}"\n'
        Path("server.toml").write_text(
            f'cluster = "old"\nserver = 1\ndata_dir = "data"\n[listen]\n{addresses}http = "{self.http}"\n'
            f'web = "{self.web}"\n[web]\nplain = true\n[daily]\n'
            f'[backups]\nkey = "backups.key"\nkeep_days = 0\n[[backups.place]]\nurl = "{Path("backups").resolve()}"\n'
            f'[tls]\nmode = "required"\n[[members]]\nid = 1\n{addresses}'
        )
        self.env = {
            "PATH": os.environ["PATH"],
            "USER": "operator",
            "XDG_CONFIG_HOME": str(Path("config").resolve()),
            "REBOUND_SERVERS": client,
            "LD_PRELOAD": str(next(Path("/usr/lib").glob("*/faketime/libfaketime.so.1"))),
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        }

    def go_back(self, seconds: int) -> None:
        self.env["FAKETIME"] = f"-{seconds}"

    def attempt(self, line: str) -> subprocess.CompletedProcess[str]:
        command = [str(self.programs / "rebound"), *line.split()]
        return subprocess.run(command, env=self.env, capture_output=True, text=True, timeout=PATIENCE_S, check=False)

    def run(self, line: str, code: int = 0) -> str:
        done = self.attempt(line)
        if done.returncode != code:
            sys.exit(f"rebound {line}: exit code {done.returncode}\n{done.stdout}{done.stderr}")
        return done.stdout.strip()

    def ask(self, line: str) -> Json:
        return json.loads(self.run(f"{line} -o json"))

    @contextmanager
    def running(self, line: str) -> Iterator[None]:
        program, *arguments = line.split()
        with subprocess.Popen([self.programs / program, *arguments], env=self.env) as process:
            try:
                yield
            finally:
                process.terminate()

    @contextmanager
    def server(self, options: str = "") -> Iterator[None]:
        with self.running(f"rebound server --config server.toml {options}"):
            wait_until(lambda: self.attempt(f"operator ping {ADMIN}").returncode == 0, "the server")
            yield

    @contextmanager
    def agent(self) -> Iterator[None]:
        Path("invitation").write_text(self.run(f"worker token create {ADMIN}"))
        spool = tempfile.mkdtemp(dir=".")
        options = f"--invitation invitation --data-dir {spool} --recognisers recognisers --name worker --slots 1"
        with self.running(f"rebound-agent run {options}"):
            yield

    def visit(self, name: str, store: str, photos: str) -> None:
        self.run(f"submit {photos} --recogniser echo --visit {name} --store {store} --wait")
        self.run(f"report {name}@{store}")

    def sign_in(self, role: str) -> Browser:
        link = self.ask(f"web --user web-{role} --role {role}")["url"]
        browser = Browser(self.web)
        browser.send("POST /v1/session", {"secret": link.split("#")[1]})
        return browser


def first_week(cluster: Cluster) -> None:
    """Settings, users, a catalogue in two revisions, and a visit whose job will be deleted."""
    cluster.run(f"operator settings set lease=15s {ADMIN}")
    cluster.run(f"operator environment set north --weight 2 --recogniser fixed --photos {Path.cwd()}/ {ADMIN}")
    cluster.run(f"operator environment set north --visit-priority 80 --visit-deadline 20m {ADMIN}")
    cluster.run(f"policy apply policy.toml {ADMIN}")
    cluster.run("login " + cluster.run(f"user add north-operator --environment north --role operator -q {ADMIN}"))
    cluster.run(f"user add app --environment north --role submitter --token {ADMIN}")
    cluster.run(f"user add revoked --environment north --role reader --token {ADMIN}")
    cluster.run(f"user revoke revoked --environment north {ADMIN}")
    cluster.run(f"user add monitor --role monitor --token {ADMIN}")
    cluster.run(f"uploads set --quota-mib 100 --retention 30d --in-environment north {ADMIN}")
    cluster.run("catalogue import products.csv stores.csv must-stock.csv")
    cluster.run("catalogue import prices.csv")
    with cluster.agent():
        cluster.visit("expired", "S1", "gap.jpg")


def web_visits(cluster: Cluster) -> None:
    """A rep uploads photos, corrects a pack and signs out. An operator moves one visit and deletes another."""
    rep, office = cluster.sign_in("rep"), cluster.sign_in("operator")
    rep.visit("moved", "S1", main=1, cooler=2)
    rep.visit("deleted", "S2", main=3)
    rep.visit("corrected", "S3", main=1)
    place = cluster.ask("visit packs corrected")[0]["place"]
    rep.send("POST /v1/visits/corrected/corrections", {"label": "product", "sku": "2", "places": [place]})
    Path("config/cookies.json").write_text(json.dumps({"signed_in": office.cookie, "signed_out": rep.cookie}))
    rep.send("DELETE /v1/session")
    cluster.run("visit move moved --store S4")
    cluster.run("visit delete deleted --yes")
    correction = json.loads(office.send("GET /v1/visits/corrected/packs"))["corrections"][0]["id"]
    office.send(f"PUT /v1/visits/corrected/corrections/{correction}/approval")
    wait_until(lambda: cluster.attempt("report corrected --revision 2").returncode == 0, "the corrected report")


def second_week(cluster: Cluster) -> None:
    """Jobs that succeed, fail, wait and are cancelled, and visits with reports and an answer."""
    cluster.run(f"operator accept-clock {ADMIN}")
    # Time in which the cluster was off deletes nothing, so a short retention must delete the job.
    cluster.run(f"operator settings set retention=1s key_for=1s {ADMIN}")
    wait_until(lambda: not cluster.ask("job list"), "the first week's job to be deleted")
    cluster.run(f"operator settings set retention=7d key_for=1d {ADMIN}")
    with cluster.agent():
        cluster.visit("monday", "S1", "gap.jpg")
        cluster.run(f"visit answer monday {cluster.ask('report monday')['actions'][0]['id']} done")
        cluster.visit("tuesday", "S2", "full.jpg")
        cluster.visit("two-stores", "S1", "gap.jpg")
        cluster.visit("two-stores", "S2", "full.jpg")
        cluster.run("submit full.jpg empty.jpg --recogniser echo --name mixed --label kind=trial --wait", code=9)
        cluster.run(f"submit file:///unread.jpg --recogniser noop --minute-usd 0.05 --priority 70 --wait {ADMIN}")
        web_visits(cluster)
    # Exit code 3: accepted, but there is no worker.
    cluster.run("job cancel " + cluster.run("submit gap.jpg --recogniser echo -q", code=3))
    cluster.run("submit full.jpg --recogniser echo --visit waiting --store S2 --idempotency-key once", code=3)


def next_day(cluster: Cluster) -> None:
    """The visit `moved` follows `expired` to the disk, and an operator reviews the uploaded packs."""
    metrics = Browser(cluster.http)
    wait_until(lambda: b"\nrebound_past_visits 2\n" in metrics.send("GET /metrics"), "two past visits")
    wait_until(lambda: not cluster.ask("insight status")["waiting"], "the facts")
    office = cluster.sign_in("operator")
    period = {"day": cluster.ask("visit list --store S3")[0]["date"], "draw": True}
    while (queue := json.loads(office.send("POST /v1/review/draws", period)))["left"]:
        for draw in queue["draws"]:
            answer = {"verdict": "product", "sku": "1"} if draw["subject"] == "facing" else {"verdict": "absent"}
            office.send(f"PUT /v1/review/draws/{draw['id']}/answer", answer)


def answers(cluster: Cluster) -> dict[str, Json]:
    """What the build answers, by the command that an admin gives for it."""
    tenant = ["job list", "catalogue list", "catalogue pictures list", "report expired"]
    tenant += ["uploads show", "visit list --same-photos", "visit list --store S4", "visit list --rep web-rep"]
    tenant += ["visit packs corrected", "insight share --by visit,scene", "insight accuracy --by brand"]
    tenant += [f"insight {view}" for view in ("availability", "execution", "gaps")]
    tenant += [f"job results {job['job']}" for job in cluster.ask("job list")]
    for visit in ("monday", "tuesday", "two-stores@S1", "two-stores@S2", "moved", "corrected"):
        newest = cluster.ask(f"report {visit}")["revision"]
        tenant += [f"report {visit} --revision {revision}" for revision in range(1, newest)] + [f"report {visit}"]
    lines = [
        "job list",
        "user list",
        "operator environment list",
        "operator settings show",
        "policy show",
        "audit list --limit 1000",
    ]
    lines += [f"{line} --in-environment north" for line in tenant]
    answered = {line: cluster.ask(f"{line} {ADMIN}") for line in lines}
    # Only servers with TLS list the first admin, and the test's server runs without.
    answered["user list"] = [user for user in answered["user list"] if user["name"] != "root"]
    return answered


def anonymous(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
    # RocksDB's text logs describe the machine, and nothing reads them.
    if entry.name.startswith("data/LOG"):
        return None
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = ""
    return entry


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    programs, out = Path(sys.argv[1]).resolve(), Path(__file__).resolve().parent / sys.argv[2]
    if out.exists():
        sys.exit(f"{out} exists: data that a release wrote is never replaced")
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        photos = {"full.jpg": shelf("1", "1", "2", "4", "3"), "gap.jpg": shelf("1", "gap", "4", "4", "3")}
        for name, text in (FILES | photos | {"recognisers/fixed/manifest.toml": fixed_recogniser()}).items():
            Path(name).parent.mkdir(parents=True, exist_ok=True)
            Path(name).write_text(text, encoding="utf-8")
        Path("oat.png").write_bytes(picture(128, 128))
        Path("backups").mkdir()
        subprocess.run(["age-keygen", "-o", "backups.key"], check=True)

        cluster = Cluster(programs)
        cluster.go_back(AGE_S + 9 * DAY_S)
        with cluster.server("--init"):
            first_week(cluster)
        cluster.go_back(AGE_S + DAY_S)
        with cluster.server():
            second_week(cluster)
        cluster.go_back(AGE_S)
        with cluster.server():
            next_day(cluster)
            answered = answers(cluster)
            cluster.run(f"operator snapshot save backup {ADMIN}")
        # A server adds to its backups when it stops.
        answered["operator backup list backups"] = cluster.ask("operator backup list backups")
        kept = {"answers": answered, "written_at": int(time.time()) - AGE_S}

        out.mkdir()
        (out / "answers.json").write_text(json.dumps(kept, indent=1, ensure_ascii=False) + "\n", encoding="utf-8")
        with tarfile.open(out / "data.tar.gz", "w:gz") as archive:
            for name in ("data", "backup", "backups", "backups.key", "config"):
                archive.add(name, filter=anonymous)


if __name__ == "__main__":
    main()
