"""What a page or a report says first must hold for the whole: the day, the visit, the list."""

import re
from collections.abc import Callable
from pathlib import Path

import test_supervision
from harness import Cluster, until
from playwright.sync_api import Page, expect
from rebound_client import Visit
from test_map import button, open_map, panel, submit
from test_office import sign_in, write
from test_supervision import AISLE, OURS, RIVALS, Team

shared, team = test_supervision.shared, test_supervision.team


def test_the_map_counts_waiting_reps_and_remembers_a_late_wave(
    new_cluster: Callable[..., Cluster], desktop: Page
) -> None:
    cluster = new_cluster(servers=1, workers=0)
    open_map(desktop, cluster)
    in_time, photo = panel(desktop, "Are we in time?"), cluster.photos.add(b"shelf")
    submit(cluster, "default", [photo] * 3, recogniser="digest", deadline_seconds=1)
    cluster.run("operator", "environment", "set", "default", "--recogniser", "digest")
    rep = cluster.client("rep")
    for visit in "ab":
        rep.put(f"/v1/visits/{visit}", json={"store": "1"}).raise_for_status()
        cluster.client("submitter").put(f"/v1/visits/{visit}/photos/1", json={"url": photo}).raise_for_status()
    expect(in_time).to_contain_text("3 photos late")
    expect(in_time).to_contain_text("1 rep waiting")
    cluster.add_worker()
    expect(in_time).to_contain_text("0 reps waiting")
    expect(in_time.locator("strong.warn")).to_have_text("3 late today")

    cluster.servers[0].kill()
    cluster.servers[0].start()
    own, other = cluster.client("reader"), cluster.client("reader", cluster.new_environment())
    until("the count is back", lambda: own.get("/v1/map/frame").json()["delays"]["late_today"] == 3)
    assert other.get("/v1/map/frame").json()["delays"]["late_today"] == 0


def test_a_no_ends_with_a_photo_of_the_refill(team: Team) -> None:
    team.visit("a", "101", (RIVALS, None))
    visit = Visit(team.client("rep"), "a")

    def statuses() -> list[str]:
        found = {one["sku"]: one["status"] for one in visit.report()["assortment"]}
        return [found["our5"], found["our1"]]

    # The first was asked about. The second was recognised, and may be mistaken again.
    visit.answer("here:our5", "no")
    visit.answer("here:our1", "no")
    assert statuses() == ["missing", "missing"]
    visit.upload(team.shelf(["our5", "our5", "our1", "our5"]))
    visit.done()
    assert statuses() == ["present", "missing"]
    visit.answer("missing:our1", "done")
    assert statuses() == ["present", "present"]


def test_a_missed_target_is_not_rounded_up_to_it(team: Team, desktop: Page, tmp_path: Path) -> None:
    brand = test_supervision.LISTS["products"][1][2]
    targets = [["category", "brand", "facing_share"], ["Tea", brand, "66.7%"]]
    team.run("catalogue", "import", write(tmp_path / "targets.csv", targets))
    team.visit("a", "101", ([*OURS, *["rival"] * 5], None))
    sign_in(desktop, team.cluster, team.environment, "visit=a")
    expect(desktop.get_by_role("dialog")).to_contain_text(re.compile(r"66\.6%\s*10 of 15, target 66\.7%"))


def test_a_filter_offers_the_values_of_all_pages(team: Team, desktop: Page) -> None:
    for store in ["101", "102"]:
        team.visit(store, store, (AISLE, None))
    assert len(team.view("availability", "availability_at_least", "store")) == 2
    desktop.route("**/v1/insight/**", lambda route: route.continue_(url=route.request.url.replace("=10000", "=1")))
    sign_in(desktop, team.cluster, team.environment, "view=availability&by=chain")
    button(desktop, "Store").click()
    expect(desktop.locator(".options button")).to_have_count(2)
