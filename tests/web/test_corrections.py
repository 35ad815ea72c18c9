"""Names of packs and their corrections: over HTTP, in commands, on the pages, and with real photos."""

import csv
import json
import os
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import test_supervision
from harness import ROOT, Cluster, need, until
from playwright.sync_api import Page, expect
from rebound_client import Client, Problem, Visit
from test_office import sign_in, write
from test_supervision import AISLE, Team

shared, team, step = test_supervision.shared, test_supervision.team, test_supervision.step
Step = Callable[[Page, str], None]
CRISPS = Path(os.environ.get("REBOUND_SHARED_DATA") or ROOT.parent / "shared/data") / "shelves/crisps"


def facings(visit: Visit, sku: str) -> int:
    return sum(one["facings"] for one in visit.report()["assortment"] if one["sku"] == sku)


def tap(page: Page, name: str) -> None:
    """Taps the first button with this name in the topmost dialog."""
    page.locator("body, dialog[open]").last.get_by_role("button", name=name).first.click()


def open_as_rep(page: Page, team: Team, visit: str) -> None:
    secret = json.loads(
        team.cluster.run("web", "--user", "page-rep", "--role", "rep", "--environment", team.environment, "-o", "json")
    )["secret"]
    assert page.request.post(f"{team.cluster.url}/v1/session", data={"secret": secret}).ok
    page.goto(f"{team.cluster.url}/rep#visit={visit}")


def test_corrections_revise_report_and_facts_and_only_approved_ones_give_pictures(team: Team) -> None:
    before = team.visit("a", "101", (AISLE, None))
    rep, office = (Visit(team.client(role), "a") for role in ("rep", "operator"))
    places = [one["place"] for one in rep.packs()["packs"]]

    def learnt() -> int:
        return len(office.client.call("GET", "/v1/learnt-pictures")["pictures"])

    named = rep.correct("product", places[10:12], sku="our0")
    assert (named["by"], named["approved_by"], named["packs"]) == ("page-rep", None, 2)
    assert rep.correct("not-a-pack", places[12:13]) == rep.correct("not-a-pack", places[12:13])
    rep.correct("product", [{**places[0], "box": [1060, 100, 1150, 350]}], sku="our0", add=True)
    rep.answer("here:our1", "no")
    assert [facings(rep, sku) for sku in ("our0", "our1", "rival")] == [4, 0, 7]
    assert {one["sku"]: one["status"] for one in rep.report()["assortment"]}["our1"] == "missing"
    team.run("report", "a", "--refresh")
    assert team.view("availability", "availability_at_least", "store") == {"101": (9, 10)}
    assert office.client.corrections()["authors"] == [{"name": "page-rep", "corrections": 4, "waiting": 4}]
    assert learnt() == 0
    office.approve(named["id"])
    assert learnt() == 2

    for one in office.client.corrections("page-rep")["corrections"]:
        office.undo(one["id"])
    assert (rep.report()["shelves"], rep.report()["figures"]) == (before["shelves"], before["figures"])
    assert (learnt(), office.client.corrections()["authors"]) == (0, [])

    place = team.run("visit", "packs", "a").splitlines()[1].split()[0]
    theirs = json.loads(team.run("visit", "correct", "a", "product", place, "--sku", "rival", "-o", "json"))["id"]
    assert (facings(rep, "our0"), learnt()) == (0, 1)
    with pytest.raises(Problem, match="only its author"):
        rep.undo(theirs)
    team.run("visit", "undo", "a", theirs)
    assert (facings(rep, "our0"), learnt()) == (1, 0)

    office.correct("product", places[:1], sku="rival")
    assert learnt() == 1
    office.delete()
    assert learnt() == 0


def test_a_correction_names_only_real_packs_and_products_of_an_own_visit(team: Team) -> None:
    team.visit("a", "101", (AISLE, None))
    rep, other = (team.cluster.client("rep", team.environment, name=name) for name in ("page-rep", "rep-2"))
    place = rep.get("/v1/visits/a/packs").json()["packs"][0]["place"]
    good = {"label": "product", "sku": "rival", "places": [place]}
    faults: list[dict[str, Any]] = [
        {"label": "other"},
        {"label": "not-a-pack"},
        {"sku": "none"},
        {"label": "not-here", "sku": "none", "places": []},
        {"places": []},
        {"places": [place] * 101},
        {"places": [place | {"job": "1"}]},
        {"places": [place | {"box": [0, 0, 20, 20]}]},
        {"add": True},
        {"add": True, "places": [place | {"box": [1100, 0, 1201, 90]}]},
    ]
    for fault in faults:
        assert rep.post("/v1/visits/a/corrections", json=good | fault).status_code == 400, fault
    assert other.post("/v1/visits/a/corrections", json=good).status_code == 404
    assert other.get("/v1/visits/a/packs").status_code == 404
    assert rep.get("/v1/visits/a/packs").json()["corrections"] == []


def test_a_rep_corrects_on_her_photo_and_head_office_approves(
    team: Team, phone: Page, desktop: Page, step: Step
) -> None:
    team.visit("a", "101", (AISLE, None))
    open_as_rep(phone, team, "a")
    phone.get_by_role("button", name="How this is counted").first.click()
    expect(phone.get_by_text("Nobody has checked them")).to_be_visible()
    phone.keyboard.press("Escape")
    phone.route("**/corrections", lambda route: route.fulfill(status=503), times=1)
    phone.get_by_text("Photos (1)").click()
    tap(phone, "Photo 1")
    phone.locator(".named-photo").get_by_role("button", name="Green").first.press("Enter")
    phone.get_by_role("searchbox").fill("our7")
    step(phone, "chooser")
    tap(phone, "Tea our7")
    expect(phone.locator(".by-person")).to_have_count(1)
    step(phone, "names")
    tap(phone, "Also these 9")
    expect(phone.locator(".by-person")).to_have_count(10)
    tap(phone, "Add a pack")
    phone.get_by_label("Across").fill("1120")
    step(phone, "frame")
    tap(phone, "Name this pack")
    tap(phone, "Not in our catalogue")
    expect(phone.locator(".by-person")).to_have_count(11)
    tap(phone, "Undo")
    expect(phone.locator(".by-person")).to_have_count(10)

    sign_in(desktop, team.cluster, team.environment, "view=corrections", "operator")
    desktop.get_by_role("link", name="2 waiting").click()
    desktop.get_by_role("button", name="Approve", exact=True).first.click()
    expect(desktop.get_by_text("Approved by page-operator")).to_be_visible()
    step(desktop, "corrections")
    desktop.get_by_role("link", name="Visit", exact=True).first.click()
    desktop.get_by_role("heading", name="All named products").click()
    tap(desktop, "Tea our1")
    tap(desktop, "This product is not here")
    expect(desktop.get_by_text("1 missing, 9 found")).to_be_attached()


def test_the_buttons_stay_under_her_finger_when_a_corrected_pack_leaves_the_list(team, phone):
    team.visit("a", "101", (AISLE, None))
    open_as_rep(phone, team, "a")
    phone.get_by_role("heading", name="All named products").click()
    tap(phone, "Tea our1")
    expect(phone.get_by_role("button", name="This product is not here")).to_be_visible()
    # These requests wait until `unroute`.
    phone.route("**/packs", lambda _: None)
    tap(phone, "Pack 1")
    tap(phone, "Not in our catalogue")
    undo = phone.get_by_role("button", name="Undo")
    before = undo.bounding_box()["y"]
    phone.unroute("**/packs")
    expect(phone.locator("dialog .packs button")).to_have_count(0)
    assert undo.bounding_box()["y"] == pytest.approx(before, abs=1)


@pytest.mark.extra
def test_the_next_visit_does_not_repeat_a_corrected_mistake_on_real_shelves(
    shelf_cluster: Cluster, environment: str, phone: Page, tmp_path: Path
) -> None:
    need("data", CRISPS.exists(), "set REBOUND_SHARED_DATA")
    team = Team(shelf_cluster, tmp_path, environment)
    rows = csv.DictReader((CRISPS / "snacks_catalog.csv").read_text().splitlines())
    products = [[row["PRODUCT ID"], row["Product Name"], row["Brand name"].strip(), "Crisps"] for row in rows]
    products = [one for one in products if one[2] not in ("Lay's", "Pringles")]
    lists = [
        write(tmp_path / "products.csv", [["sku", "name", "brand", "category"], *products]),
        write(tmp_path / "must-stock.csv", [["sku", "min_facings"], *([one[0], "1"] for one in products)]),
    ]
    team.run("catalogue", "import", *lists, "--pictures", CRISPS / "packshots")
    # Model-labelled: two passes show blue bags of Lay's, which get this product's name. The third has the product.
    sku, first, second, real = "198652", "00571", "02092", "00099"
    rep, colleague, office = (team.client(role) for role in ("rep", "submitter", "operator"))

    def visit(client: Client, frame: str) -> Visit:
        # A store of its own keeps the last visit from weighing in.
        made = client.open_visit(os.urandom(4).hex())
        made.upload(CRISPS / f"photos/IMG_1866_chips_frame_{frame}.jpg")
        made.done()
        return made

    wrong = visit(rep, first)
    assert facings(wrong, sku) > 1
    open_as_rep(phone, team, wrong.id)
    phone.get_by_role("button", name="How this is counted").first.click()
    expect(phone.get_by_text("These figures may be too high")).to_be_visible()
    phone.keyboard.press("Escape")
    phone.get_by_role("heading", name="All named products").click()
    for name in [next(one[1] for one in products if one[0] == sku), "Pack 1", "Not in our catalogue", "Also these"]:
        tap(phone, name)
    expect(phone.locator(".saved")).to_contain_text(re.compile(r"\d packs: Not in our catalogue"))
    assert facings(wrong, sku) == 0
    assert facings(visit(rep, second), sku) == 0
    assert facings(visit(colleague, second), sku) > 0

    ids = [one["id"] for one in wrong.packs()["corrections"]]
    for one in ids:
        Visit(office, wrong.id).approve(one)
    until("the gallery has the packs", lambda: facings(visit(colleague, second), sku) == 0, 120)
    assert facings(visit(colleague, real), sku) > 0
    for one in ids:
        wrong.undo(one)
    assert facings(wrong, sku) > 1
    until("the gallery has lost them", lambda: facings(visit(rep, second), sku) > 0, 120)
    Visit(office, wrong.id).correct("not-here", sku=sku)
    assert facings(visit(colleague, second), sku) == 0
