"""Gaps as tasks, few questions, close-ups, and teaching product by product: in real browsers."""

import csv

import pytest
import test_office
from harness import need
from PIL import Image
from playwright.sync_api import expect
from test_corrections import CRISPS, open_as_rep, tap
from test_office import jpeg, sign_in, visit_designs, write
from test_supervision import Team

office, step = test_office.office, test_office.step


def test_groups_are_put_aside_and_a_product_is_taught_from_its_grid(office, desktop, step):
    environment = office.new_environment()
    office.run("--in-environment", environment, "catalogue", "import", office.folder / "products.csv")
    for visit in range(3):
        visit_designs(office, environment, visit, [1, 1, 2, 3])
    sign_in(desktop, office, environment, "view=packs", "operator")
    cards = desktop.locator(".pack-group")
    tap(desktop, "By product")
    jam = cards.filter(has=desktop.get_by_role("button", name="Jam"))
    jam.get_by_label("Learn pack 1").check()
    step(desktop, "products")
    jam.get_by_role("button", name="Jam").click()
    expect(desktop.locator(".reached")).to_contain_text("2 of 12 packs")
    tap(desktop, "By group")
    cards.first.get_by_role("button", name="Skip").click()
    expect(cards.locator("h2")).to_have_text(["3 packs in 3 visits"] * 2 + ["4 packs in 2 visits"])
    cards.first.get_by_role("button", name="Not a pack").click()
    expect(desktop.get_by_text("7 packs in 2 groups")).to_be_visible()
    assert len(office.client("admin", environment).get("/v1/learnt-pictures").json()["pictures"]) == 1


@pytest.mark.extra
def test_real_gaps_come_first_and_a_close_up_answers_a_question(shelf_cluster, environment, phone, step, tmp_path):
    need("data", CRISPS.exists(), "set REBOUND_SHARED_DATA")
    team = Team(shelf_cluster, tmp_path, environment)
    rows = csv.DictReader((CRISPS / "snacks_catalog.csv").read_text().splitlines())
    products = [[row["PRODUCT ID"], row["Product Name"], row["Brand name"].strip(), "Crisps"] for row in rows]
    wanted = [[row[0], "1"] for row in products if row[2] in ("Taffel", "Lay's")]
    lists = [
        write(tmp_path / "products.csv", [["sku", "name", "brand", "category"], *products]),
        write(tmp_path / "must-stock.csv", [["sku", "min_facings"], *wanted]),
    ]
    team.run("catalogue", "import", *lists, "--pictures", CRISPS / "packshots")
    frames, visit = sorted(CRISPS.glob("photos/*.jpg")), team.client("rep").open_visit("101", id="a")
    for frame in frames[:2]:
        visit.upload(frame)
    visit.done()
    before = visit.report()
    open_as_rep(phone, team, "a")
    expect(phone.locator(".gaps svg.photo").first).to_be_in_viewport()
    expect(phone.locator(".questions > ol > li")).to_have_count(5)
    step(phone, "gaps")
    with phone.expect_response(lambda reply: "/answers/" in reply.url):
        tap(phone, "Out of stock")
    assert visit.report()["gaps"][-1]["answer"]["verdict"] == "not-possible"

    tap(phone, "More questions")
    balls = phone.locator(".questions .task").filter(has_text="Corn balls")
    with phone.expect_file_chooser() as camera:
        balls.get_by_role("button", name="Close-up").click()
    near = Image.open(frames[4]).crop((380, 800, 740, 1220)).resize((1440, 1680))
    camera.value.set_files({"name": "a.jpg", "mimeType": "image/jpeg", "buffer": jpeg(near)})
    expect(balls).to_have_count(0)
    assert visit.report()["shares"] == before["shares"]
