"""Open questions, scenes, the feed of visits, moving and deleting: over HTTP, in commands and on the pages."""

import dataclasses
import json
import os
import re
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import harness
import pytest
from harness import Cluster, clusters, until
from PIL import Image, ImageDraw
from playwright.sync_api import Page, Route, expect
from rebound_client import Client, Visit
from rebound_client.client import Scene
from reps import use_link
from test_office import DETECTOR, MARKUP, jpeg, settle, sign_in, write

OURS = [f"our{at}" for at in range(10)]
LISTS = {
    "products": [["sku", "name", "brand", "category", "own"]]
    + [[sku, f"Tea {sku}", "Alpa", "Tea", "yes"] for sku in OURS]
    + [["rival", "Green", "Bero", "Tea", "no"]],
    "stores": [
        ["store", "name", "Sales rep", "Address", "City"],
        ["101", "Northmart", "rep-2", "Quay 1", "Ulm"],
        ["102", "Northmart", "Page-Rep", "Mill Lane 7", "Kiel"],
        ["103", MARKUP, "", "", ""],
    ],
    "must-stock": [["sku", "min_facings"], *([sku, "1"] for sku in OURS)],
}
AISLE, RIVALS = [*OURS, *["rival"] * 10], [*OURS[:2], *["rival"] * 6]


@dataclasses.dataclass
class Team:
    """An environment whose detector sees what the file `seen` says."""

    cluster: Cluster
    seen: Path
    environment: str = "default"

    def run(self, *words: object) -> str:
        return self.cluster.run(*words, "--in-environment", self.environment)

    def client(self, role: str) -> Client:
        return Client(self.cluster.url, self.cluster.token(role, self.environment, f"page-{role}"), trust_env=False)

    def shelf(self, skus: list[str], left: int = 50) -> bytes:
        """Returns a photo, and tells the detector what is on it."""
        image = Image.new("RGB", (1200, 800), "lightgrey")
        corners = [(left + 100 * (at % 10), 100 + 350 * (at // 10)) for at in range(len(skus))]
        boxes = [[x, y, x + 95, y + 250] for x, y in corners]
        for at, box in enumerate(boxes):
            ImageDraw.Draw(image).rectangle(box, f"hsl({at * 40}, 60%, 50%)")
        objects = [{"class": sku, "confidence": 0.95, "box": box} for sku, box in zip(skus, boxes, strict=True)]
        photo = {"width": 1200, "height": 800, "sharpness": 0.8, "brightness": 0.5}
        self.seen.write_text(json.dumps({"objects": objects, "photo": photo}))
        return jpeg(image)

    def visit(self, name: str, store: str, *photos: tuple[list[str], Scene | None]) -> Any:  # noqa: ANN401
        with self.client("rep") as rep:
            visit = rep.open_visit(store, id=name)
            for at, (skus, scene) in enumerate(photos):
                assert visit.upload(self.shelf(skus, 50 + at), scene=scene)["scene"] == scene
                until("the photo is read", lambda: visit.photos()[-1]["state"] == "good")
            visit.done()
            return visit.report()

    def view(self, name: str, figure: str, by: str) -> dict[str, tuple[int, int]]:
        until("the facts follow", lambda: json.loads(self.run("insight", "status", "-o", "json"))["waiting"] == 0)
        rows = json.loads(self.run("insight", name, "--by", by, "--period", "all", "-o", "json"))["rows"]
        return {row["key"][by]: (row["figures"][figure]["count"], row["figures"][figure]["of"]) for row in rows}


@pytest.fixture(scope="module")
def shared(pytestconfig: pytest.Config, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Team]:
    with pytest.MonkeyPatch.context() as patch, clusters(pytestconfig, tmp_path_factory) as start:
        seen = tmp_path_factory.mktemp("team") / "seen.json"
        patch.setattr(harness, "DIGEST", DETECTOR.format(seen=seen))
        yield Team(start(servers=1), seen)


@pytest.fixture
def team(shared: Team, tmp_path: Path) -> Team:
    team = dataclasses.replace(shared, environment=shared.cluster.new_environment())
    team.cluster.run("operator", "environment", "set", team.environment, "--recogniser", "digest")
    team.run("catalogue", "import", *(write(tmp_path / f"{name}.csv", LISTS[name]) for name in LISTS))
    return team


@pytest.fixture
def step(check_accessibility: Callable[[Page], None]) -> Callable[[Page, str], None]:
    """Checks a screen at a desktop's size and a phone's. REBOUND_SCREENSHOTS=FOLDER saves both."""

    def check(page: Page, name: str) -> None:
        settle(page)
        for width in [1280, 360]:
            page.set_viewport_size({"width": width, "height": 800})
            if folder := os.environ.get("REBOUND_SCREENSHOTS"):
                page.screenshot(path=Path(folder, f"team-{name}-{width}.png"))
            assert page.evaluate("document.documentElement.scrollWidth") <= width
        check_accessibility(page)

    return check


def test_open_questions_show_everywhere_until_they_are_answered(
    team: Team, new_page: Callable[..., Page], step: Callable[[Page, str], None]
) -> None:
    report, counts = team.visit("a", "102", (RIVALS, None)), "2 found, 8 open"
    assert (report["figures"]["availability"]["share"], len(report["questions"])) == (1, 8)
    assert team.view("availability", "availability_at_least", "store") == {"102": (2, 10)}
    for command in ["report a", "visit list", "insight availability", "insight distribution --no-compare"]:
        printed = team.run(*command.split())
        assert f"{counts}, of 10" in printed
        assert "100" not in re.sub("20–100%|at most .*", "", printed)
    office, rep = new_page(), new_page()
    # An older leader refuses this parameter.
    refusal = {"status": 400, "body": "{}", "content_type": "application/problem+json"}
    office.route(re.compile("compare=false"), lambda route: route.fulfill(**refusal))
    sign_in(office, team.cluster, team.environment)
    expect(office.locator("[data-figure=availability]")).to_contain_text(re.compile(f"2 found20–100%.*{counts}"))
    expect(office.locator("[data-figure=score]")).to_contain_text("20–100%")
    step(office, "overview")

    words = ["web", "--user", "page-rep", "--role", "rep", "--environment", team.environment, "-o", "json"]
    use_link(rep, json.loads(team.cluster.run(*words, "--url", team.cluster.url))["url"])
    expect(rep.locator("main li")).to_contain_text(re.compile(f"Northmart.*{counts}"))
    expect(rep.locator(".badge.warn")).to_have_text("8 to answer")
    step(rep, "rep-list")
    rep.locator("main li a").click()
    expect(rep.locator(".figures")).to_have_text(f"On the shelf{counts}Perfect store20–100% Our share25% 2 of 8")
    rep.locator(".figures").scroll_into_view_if_needed()
    step(rep, "rep-report")
    with team.client("rep") as client:
        for question in report["questions"]:
            Visit(client, "a").answer(question["id"], "no")
    rep.go_back()
    expect(rep.locator("main li")).to_contain_text("8 missing, 2 found")

    # Her own store comes first, and her choice of the scene reaches the server and outlasts a reload.
    rep.get_by_role("link", name="New visit").click()
    expect(rep.locator(".stores li")).to_contain_text(["Mill Lane 7, Kiel", "Quay 1, Ulm", "103"])
    step(rep, "rep-stores")

    def move_before_the_repeat(route: Route) -> None:
        with team.client("rep") as client:
            client.open_visit("101", id=route.request.url.rsplit("/", 1)[1])
        route.continue_()

    rep.context.route(re.compile(r"/v1/visits/[^/?]+$"), move_before_the_repeat, times=1)
    rep.locator(".stores button").first.click()
    rep.get_by_role("button", name="Cooler").click()
    rep.locator("input[multiple]").set_input_files({"name": "a", "mimeType": "image/jpeg", "buffer": team.shelf(AISLE)})
    expect(rep.locator("[data-state=good] .scene")).to_have_text("Cooler")
    rep.reload()
    expect(rep.get_by_role("button", pressed=True)).to_have_text("Cooler")
    step(rep, "rep-scene")


def test_photos_merge_and_replace_only_within_their_scene(team: Team) -> None:
    assert team.visit("a", "101", (AISLE, None), (AISLE, "main"))["shares"][0]["facings"]["of"] == 20
    both = team.visit("b", "101", (AISLE, None), (AISLE, "display"))
    assert [part["shares"][0]["facings"]["of"] for part in [both, *both["sections"]["photographed"]]] == [20] * 3
    assert not team.visit("c", "101", (RIVALS, "display"))["questions"]
    assert team.visit("d", "101", (RIVALS[1:], None))["sections"]["photographed"][0]["scene"] == "other"
    assert "Photograph the rest" in team.run("report", "d")
    assert team.view("share", "share", "scene") == {"main": (10, 20), "display": (2, 8)}
    assert team.view("availability", "availability_at_least", "store") == {"101": (10, 10)}
    api, photo = team.cluster.client("submitter", team.environment), team.shelf(AISLE)
    assert api.put("/v1/visits/c/photos/2?scene=roof", content=photo).json()["field"] == "scene"
    first = api.get("/v1/visits/c/photos").json()["photos"][0]["id"]
    assert api.put(f"/v1/visits/c/photos/2?replaces={first}", content=photo).json()["scene"] == "display"


def test_a_moved_or_deleted_visit_leaves_no_section_at_its_store(team: Team) -> None:
    for store, command in [("101", "move a101 --store 103"), ("102", "delete a102 --yes")]:
        team.visit(f"a{store}", store, (AISLE, None))
        assert team.visit(f"b{store}", store, (RIVALS, "display"))["sections"]["left_out"][0]["visit"] == f"a{store}"
        team.run("visit", *command.split())
        assert team.visit(f"c{store}", store, (RIVALS, "display"))["sections"]["left_out"] == []


def test_a_supervisor_sees_a_photo_of_two_visits_and_moves_and_deletes_them(
    team: Team, desktop: Page, step: Callable[[Page, str], None]
) -> None:
    page, api = desktop, team.cluster.client("operator", team.environment)
    for name, store, skus in [("a", "101", AISLE), ("b", "Mini", AISLE), ("c", "103", RIVALS)]:
        team.visit(name, store, (skus, None))
    api.put("/v1/visits/d", json={"store": "102"}).raise_for_status()
    for role in ["rep", "submitter"]:
        other = team.cluster.client(role, team.environment, name=f"page-{role}")
        assert other.delete("/v1/visits/a").status_code == 403
        assert other.put("/v1/visits/a/store", json={"store": "102"}).status_code == 403
        assert other.get("/v1/visits?same_photos=true").status_code == (403 if role == "rep" else 200)
    assert team.cluster.client("operator").delete("/v1/visits/a").status_code == 404
    assert api.put("/v1/visits/a/store", json={"store": "999"}).json()["field"] == "store"
    assert api.get("/v1/unvisited-stores?from=2020-01-01").json()["field"] == "from"
    assert "Visit a shares a photo with b." in team.run("visit", "list", "--same-photos")
    assert list(team.view("share", "share", "store")) == ["101", "103", "Mini"]

    sign_in(page, team.cluster, team.environment, "view=unvisited", "operator")
    expect(page.locator("ul.feed li")).to_contain_text(["Mill Lane 7"])
    expect(page.get_by_text("1 of 3 stores")).to_be_visible()
    step(page, "unvisited")
    page.locator(".menu .feed").click()
    expect(page.locator("[data-visit] .badge")).to_have_text(["Open", "8 to answer", "Finished", "Finished"])
    expect(page.locator(".feed .notice")).to_have_text(["Same photo as in visit a", "Same photo as in visit b"])
    expect(page.locator(".strip img")).to_have_count(3)
    step(page, "feed")
    page.locator("[data-visit=b]").get_by_role("button", name="Move").click()
    page.get_by_label("Kiel").check()
    step(page, "move")
    page.get_by_role("dialog").get_by_role("button", name="Move").click()
    expect(page.locator("[data-visit=b]")).to_contain_text("102")
    page.locator("[data-visit=a]").get_by_role("button", name="Delete").click()
    page.get_by_role("dialog").get_by_role("button", name="Delete").click()
    expect(page.locator(".feed .notice, [data-visit=a]")).to_have_count(0)
    assert api.get("/v1/visits/b/report").json()["warnings"] == []
    assert list(team.view("share", "share", "store")) == ["102", "103"]

    with team.client("operator") as client:
        assert [one["store"] for one in client.unvisited_stores(rep="REP-2")] == ["101"]
        Visit(client, "a").delete()
        Visit(client, "d").move("101")
        team.run("visit", "move", "b", "--store", "103")
        team.run("visit", "delete", "c", "--yes")
        assert [(one["id"], one["store"]) for one in client.visits()] == [("b", "103"), ("d", "101")]
    audit = team.cluster.run("audit", "list", "-o", "json")
    assert "visit b from store Mini to 102" in audit
    assert "visit.delete" in audit
