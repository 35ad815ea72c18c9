"""The page of the live map, in Chromium."""

import json
import re
import signal
import time
from collections.abc import Callable
from typing import Any
from urllib.parse import urlsplit

import pytest
from conftest import DESKTOP
from harness import ROOT, Cluster, until
from playwright.sync_api import Locator, Page, expect

POOL = "eu-west-1/c5.large@euw1-az1/spot"
# No worker has this recogniser, so such a job waits.
ABSENT = "absent"

# Keeps the text of every answer that the page reads, streams too.
RECORD_ANSWERS = """
window.answers = "";
const original = fetch;
window.fetch = async (...call) => {
  const response = await original(...call);
  const write = (text) => void (window.answers += text);
  response.clone().body?.pipeThrough(new TextDecoderStream()).pipeTo(new WritableStream({ write })).catch(() => {});
  return response;
};
"""

# Adds 10 000 machines in 100 pools to each live frame. A tenth of them changes its state in each second.
ADD_MACHINES = """
const parse = JSON.parse;
window.second = 0;
JSON.parse = (text) => {
  const frame = parse(text);
  if (!frame?.regions) return frame;
  const lost = ++second % 2 ? 10 : 20;
  frame.load.machines = 10000;
  frame.pools = Array.from({ length: 100 }, (_, n) => ({
    id: `eu-west-1/c${n}.large@euw1-az1/spot`, region: "eu-west-1", zone: "euw1-az1", instance_type: `c${n}.large`,
    market: "spot", machines: 100, states: { serving: 90 - lost, booting: 10, noticed: lost }, usd_per_hour: 3,
    price: 0.03, on_demand_price: 0.09, state: "open", why: null,
  }));
  return frame;
};
"""

# The share of a canvas that is painted.
PAINTED = """canvas => {
  const { data } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
  return data.filter((value, at) => at % 4 === 3 && value).length / (data.length / 4);
}"""


def open_map(page: Page, cluster: Cluster, role: str = "admin", environment: str = "default", view: str = "") -> None:
    """Signs in with a link, and waits until the map is live."""
    who = ["--user", f"map-{role}", "--role", role, "--environment", environment]
    secret = json.loads(cluster.run("web", *who, "--url", cluster.url, "-o", "json"))["secret"]
    assert page.request.post(f"{cluster.url}/v1/session", data={"secret": secret}).ok
    cluster.settle()
    page.goto(f"{cluster.url}/map{view}")
    expect(connection(page)).to_have_text("Live")


def connection(page: Page) -> Locator:
    return page.get_by_role("status", name="Connection")


def panel(page: Page, name: str) -> Locator:
    return page.get_by_role("region", name=name, exact=True)


def button(within: Page | Locator, name: str) -> Locator:
    return within.get_by_role("button", name=name, exact=True)


def confirm(page: Page, verb: str, why: str = "") -> None:
    """Presses an action's button, and answers its question."""
    button(page, verb).click()
    question = page.get_by_role("dialog", name=re.compile(r"\?$"))
    if why:
        question.get_by_label("Why?").fill(why)
    button(question, verb).click()
    expect(question).to_be_hidden()


def submit(cluster: Cluster, environment: str, photos: int | list[str], **job: object) -> str:
    """Returns the id of a new job."""
    urls = [f"s3://bucket/{n}.jpg" for n in range(photos)] if isinstance(photos, int) else photos
    body = {"recogniser": ABSENT, "photos": urls} | job
    return str(cluster.client("submitter", environment).post("/v1/jobs", json=body).raise_for_status().json()["id"])


def test_a_burst_a_freeze_the_past_and_a_killed_leader(new_cluster: Callable[..., Cluster], desktop: Page) -> None:
    cluster, page = new_cluster(workers=0), desktop
    # The page's own server is to be the leader, so that the page loses both at once.
    assert cluster.balancer
    leader = cluster.leader()
    cluster.balancer.urls.sort(key=lambda url: url != leader.url)
    open_map(page, cluster)
    in_time, why = panel(page, "Are we in time?"), panel(page, "Why did it do that?")
    expect(in_time).to_contain_text("Nothing waits")
    expect(page.get_by_text("There are no jobs.")).to_be_visible()
    boxes = "cards => cards.map(card => [card.offsetLeft, card.offsetTop, card.offsetWidth, card.offsetHeight])"
    idle = page.locator("main .card").evaluate_all(boxes)

    photo = cluster.photos.add(b"shelf")
    submit(cluster, "default", [photo] * 60, recogniser="digest", region="eu-west-1", deadline_seconds=600)
    expect(in_time).to_contain_text("In time60 waiting")
    expect(in_time).to_contain_text("of 10 min")
    expect(panel(page, "Regions").get_by_role("button", name="eu-west-1")).to_contain_text("60 wait")
    confirm(page, "Freeze", why="stocktaking")
    expect(why).to_contain_text(re.compile("Buying is frozen.*stocktaking"))
    assert page.locator("main .card").evaluate_all(boxes) == idle, "something has jumped"

    # The past has one sample a second. The freeze must last for some of them, whatever their phase.
    frozen_at = set()

    def has_lasted() -> bool:
        frozen_at.add(cluster.client().get("/v1/map/frame").json()["at"])
        return len(frozen_at) > 3

    until("several samples have the freeze", has_lasted)
    confirm(page, "Thaw")
    expect(panel(page, "Decisions").get_by_role("listitem")).to_contain_text(["Thawed", "Froze buying"])

    cluster.add_worker()
    expect(in_time).to_contain_text("Nothing waits")
    expect(page.get_by_role("table", name="jobs")).to_contain_text("done")
    expect(panel(page, "Machines").get_by_role("img", name="1 serving")).to_be_visible()
    expect(panel(page, "Photos").get_by_role("img")).to_have_accessible_name(re.compile("waiting: .*highest 60"))

    # The slider goes back, key by key, to when the photos waited and buying was frozen.
    def is_frozen() -> bool:
        with page.expect_response(re.compile("/v1/map/frame.*at=")) as answer:
            page.get_by_role("slider", name="Moment").press("ArrowLeft")
        return bool(page.request.get(answer.value.url).json().get("holds"))

    until("the slider reaches the freeze", is_frozen)
    for load in (lambda: None, page.reload):
        load()
        expect(connection(page)).to_have_text("Past")
        expect(in_time).to_contain_text("60 waiting")
        expect(why).to_contain_text("stocktaking")
    button(page, "Go live").click()
    expect(in_time).to_contain_text("Nothing waits")

    servers = panel(page, "Servers")
    expect(servers).to_contain_text(f"as server {leader.id} sees them")
    leader.kill()
    killed = time.monotonic()
    new_leader = servers.get_by_role("listitem").filter(has_text="leader", has_not_text=leader.address)
    # `expect` looks less and less often, and would add up to a second.
    until("the page is live", lambda: new_leader.count() and connection(page).inner_text() == "Live")
    seconds = time.monotonic() - killed
    print(f"live again, with a new leader, after {seconds:.2f} s")
    assert seconds < 3
    expect(servers.get_by_role("button", name=leader.address)).to_contain_text("silent")

    # A page without a server keeps what it knew, and does not call it live.
    for server in cluster.living():
        server.kill()
    expect(connection(page)).to_have_text("Reconnecting")
    expect(in_time).to_contain_text("Nothing waits")


def test_an_admin_drains_bans_cancels_and_retries(new_cluster: Callable[..., Cluster], desktop: Page) -> None:
    cluster, page = new_cluster(servers=1), desktop
    north = cluster.new_environment()
    failed = submit(cluster, north, [cluster.photos.add(b"")], recogniser="digest", max_attempts=1)
    waiting = submit(cluster, north, 2)
    ban = {"seconds": 600, "why": "bad disks"}
    for pool in [POOL, POOL.replace("c5", "m5")]:
        cluster.client().post("/v1/fleet/ban", json=ban | {"pool": pool}).raise_for_status()
    open_map(page, cluster)
    story, decisions = page.locator(".story > dialog"), panel(page, "Decisions")
    expect(decisions.get_by_text("c5.large")).to_be_hidden()
    decisions.get_by_text("1 more like it").click()
    expect(decisions.get_by_text("c5.large")).to_be_visible()

    button(page, waiting).click()
    expect(story).to_contain_text("no worker")
    button(story, "Cancel job").click()
    button(story, "Not now").click()
    assert cluster.client("reader", north).get(f"/v1/jobs/{waiting}").json()["state"] == "waiting"
    confirm(page, "Cancel job")
    expect(story).to_contain_text("cancelled")
    page.go_back()
    button(page, failed).click()
    confirm(page, "Retry")
    [retry] = cluster.client("reader", north).get("/v1/jobs?limit=1").json()["jobs"]
    assert retry["labels"]["retry-of"] == failed
    expect(story).to_contain_text(f"Job {retry['id']}")
    button(story, "Close").click()

    button(page, "Workers").click()
    button(page, "worker-1").click()
    # A worker without photos would end at once. A stopped one stays until its lease ends, after 10 s.
    expect(button(story, "Drain")).to_be_visible()
    agent = cluster.workers[0].process
    assert agent
    agent.send_signal(signal.SIGSTOP)
    confirm(page, "Drain")
    confirm(page, "Resume")
    agent.send_signal(signal.SIGCONT)
    expect(button(story, "Drain")).to_be_visible()
    button(story, "Close").click()

    button(panel(page, "Machines"), "c5.large").click()
    expect(story).to_contain_text("bad disks")
    confirm(page, "Lift the ban")
    expect(decisions).to_contain_text("Lifted a ban")


def test_a_tenant_gets_nothing_of_another(cluster: Cluster, environment: str, desktop: Page) -> None:
    other, page = cluster.new_environment(), desktop
    secret = submit(cluster, other, 77, name="secret-job", region="sa-east-1")
    own = submit(cluster, environment, 3, name="mine", region="eu-north-1", deadline_seconds=1)
    page.add_init_script(RECORD_ANSWERS)
    open_map(page, cluster, "submitter", environment)
    expect(page.get_by_role("heading", level=1)).to_have_text(environment)
    expect(panel(page, "Are we in time?")).to_contain_text("3 photos late3 waiting")
    button(page, own).click()
    expect(button(page, "Cancel job")).to_be_visible()
    page.keyboard.press("Escape")
    for table in ["workers", "pools"]:
        button(page, table.title()).click()
        expect(page.get_by_text(f"There are no {table}.")).to_be_visible()
    with page.expect_response(re.compile("/v1/map/frame")):
        page.get_by_role("slider").press("ArrowLeft")
    expect(panel(page, "Inventory")).to_have_count(0)
    page.goto(f"{cluster.url}/map#story=job:{secret}")
    expect(page.get_by_role("alert")).to_contain_text("is not known")

    seen = page.evaluate("answers") + page.content()
    assert all(word in seen for word in ["event: frame", '"mine"', "eu-north-1", '"oldest_seconds":['])
    secrets = [other, "secret-job", "sa-east-1", "worker-1", *(server.address for server in cluster.servers)]
    assert not [word for word in secrets if word in seen]
    page.goto(f"{cluster.url}/map#environment={other}")
    expect(page.get_by_role("alert")).to_be_visible()
    expect(page.locator("main .card")).to_have_count(0)


def test_the_inventory_shows_strays_and_says_what_it_does_not_know(
    cluster: Cluster, desktop: Page, check_accessibility: Callable[[Page], None]
) -> None:
    page, inventory = desktop, panel(desktop, "Inventory")
    open_map(page, cluster, "monitor")
    button(inventory, "Show").click()
    expect(inventory.get_by_role("row").filter(has_text="server-2")).to_contain_text("unknown")

    found = cluster.client().get("/v1/inventory").json()
    stray = found["items"][0] | {"kind": "volume", "id": "vol-1", "owner": None, "stray": True, "usd_per_month": 8}
    gap = {"own": True, "words": "eu-west-1 did not answer: timeout"}
    page.route(
        "**/v1/inventory", lambda call: call.fulfill(json=found | {"items": [*found["items"], stray], "gaps": [gap]})
    )
    page.reload()
    expect(inventory).to_contain_text(f"$8.00 a month, without {len(found['items'])} of unknown cost")
    expect(inventory).to_contain_text(gap["words"])
    button(inventory, "Nobody's 1").click()
    expect(inventory.get_by_role("row")).to_have_text([re.compile("Kind"), re.compile("vol-1.*nobody")])
    check_accessibility(page)


def test_a_monitor_sees_all_and_has_no_actions(cluster: Cluster, environment: str, desktop: Page) -> None:
    page, job = desktop, submit(cluster, environment, 5)
    open_map(page, cluster, "monitor")
    expect(panel(page, "Servers").get_by_role("listitem")).to_have_count(3)
    expect(page.locator("button.action")).to_have_count(0)
    for story, title in [(f"job:{job}", f"Job {job}"), ("worker:worker-1", "Worker worker-1")]:
        page.goto(f"{cluster.url}/map#story={story}")
        expect(page.get_by_role("dialog", name=title).locator("p").first).to_be_visible()
        expect(page.locator("button.action")).to_have_count(0)
    page.keyboard.press("Escape")
    button(page, f"Show only {environment}").click()
    expect(page.get_by_role("heading", level=1)).to_have_text(environment)
    expect(panel(page, "Are we in time?")).to_contain_text("5 waiting")


def test_each_servers_map_has_the_leaders_verdict(new_cluster: Callable[..., Cluster], desktop: Page) -> None:
    cluster, page = new_cluster(workers=0), desktop
    assert cluster.balancer
    leader = cluster.leader()
    cluster.balancer.urls.sort(key=lambda url: url == leader.url)
    open_map(page, cluster, "monitor")
    submit(cluster, "default", 1001, deadline_seconds=1)
    until("the verdict", lambda: "Late photos: 1001." in panel(page, "Health").inner_text())
    expect(panel(page, "Health")).to_contain_text("CRITICAL")
    expect(panel(page, "Avoided")).to_contain_text("No part of the cloud")


def test_a_table_works_by_keyboard(cluster: Cluster, environment: str, desktop: Page) -> None:
    page = desktop
    for photos in range(1, 13):
        submit(cluster, environment, photos, name=f"<b>shelf {photos:02}")
    held: list[Any] = []
    page.route("**/v1/map/jobs?*", lambda route: held.append(route))
    open_map(page, cluster, "reader", environment)
    expect(page.get_by_text("Loading jobs")).to_be_attached()
    expect(page.get_by_text("There are no jobs.")).to_be_hidden()
    page.unroute_all()

    def tab_to(target: Locator, key: str = "Tab") -> None:
        for _ in range(60):
            page.keyboard.press(key)
            if target.evaluate("element => element === document.activeElement"):
                return
        raise AssertionError(f"the keyboard does not reach {target}")

    names = page.locator("#tables td:nth-child(3)")
    expect(names.first).to_have_text("<b>shelf 12")
    tab_to(button(page, "Name"))
    page.keyboard.press("Enter")
    expect(names.first).to_have_text("<b>shelf 01")
    tab_to(button(page, "Next page"))
    page.keyboard.press("Enter")
    expect(names).to_have_text(["<b>shelf 11", "<b>shelf 12"])
    tab_to(page.get_by_role("searchbox"), "Shift+Tab")
    page.keyboard.type("shelf 07")
    expect(names).to_have_text(["<b>shelf 07"])
    link = page.locator("#tables tbody button")
    tab_to(link)
    page.keyboard.press("Enter")
    expect(page.get_by_role("dialog", name="shelf 07")).to_be_visible()
    page.keyboard.press("Escape")
    expect(link).to_be_focused()


@pytest.mark.parametrize(("width", "theme"), [(390, "light"), (1440, "dark"), (2560, "light")])
def test_the_page_is_accessible_small_and_self_contained(
    cluster: Cluster, new_page: Callable[..., Page], check_accessibility: Callable[[Page], None], width: int, theme: str
) -> None:
    job = submit(cluster, cluster.new_environment(), 4, region="us-west-2", deadline_seconds=1)
    page = new_page(viewport={"width": width, "height": 900}, color_scheme=theme)
    urls: set[str] = set()
    page.on("request", lambda request: urls.add(request.url))
    open_map(page, cluster)
    expect(panel(page, "Are we in time?")).to_contain_text("late")
    expect(page.locator(".skeleton")).to_have_count(0)
    assert page.evaluate("document.documentElement.scrollWidth") <= width
    check_accessibility(page)
    button(page, job).click()
    expect(button(page, "Cancel job")).to_be_visible()
    check_accessibility(page)

    assert all(url.startswith(f"{cluster.url}/") for url in urls)
    paths = [urlsplit(url).path for url in urls]
    files = {
        "map/index.html",
        *(re.sub(r"/assets/(@\w+/)?", "", path) for path in paths if path.startswith("/assets/")),
    }
    size = sum((ROOT / "web/pages" / file).stat().st_size for file in files)
    print(f"{len(files)} files of {size} bytes")
    assert {"map/land.svg", "vendor/uplot.js"} <= files
    assert size < 300_000


def test_ten_thousand_machines_leave_the_page_usable(cluster: Cluster, new_page: Callable[..., Page]) -> None:
    page = new_page(**DESKTOP)
    page.add_init_script(ADD_MACHINES)
    open_map(page, cluster)
    machines = panel(page, "Machines")
    marks = machines.get_by_role("img", name="10 booting")
    expect(marks).to_have_count(100)
    assert marks.last.evaluate(PAINTED) > 0.2

    # Processor time, unlike the time on the clock, does not depend on what else the machine does.
    browser = page.context.new_cdp_session(page)
    browser.send("Performance.enable", {"timeDomain": "threadTicks"})
    first = page.evaluate("second")
    for words in ["20 noticed", "10 noticed"] * 3:
        machines.locator(f"canvas[aria-label$='{words}']").first.wait_for()
    metrics = browser.send("Performance.getMetrics")["metrics"]
    # A slow test misses frames, so let the page count them.
    frames = page.evaluate("second") - first
    seconds = next(one["value"] for one in metrics if one["name"] == "TaskDuration") / frames
    print(f"a frame with 10 000 machines takes {seconds * 1000:.0f} ms")
    assert 0 < seconds < 0.2
    button(page, "Freeze").click()
    expect(page.get_by_role("dialog", name="Freeze buying?")).to_be_visible()
