"""The shelf as one picture, parts of it, the rep's word, and promotional material: in real browsers."""

import csv
import datetime
import json
import random
import re
from io import BytesIO

import pytest
import test_supervision
from harness import need
from PIL import Image, ImageDraw, ImageFont, ImageOps
from playwright.sync_api import expect
from rebound_client import Visit
from test_corrections import CRISPS, open_as_rep, tap
from test_office import jpeg, sign_in, write
from test_supervision import AISLE, OURS, RIVALS, Team

shared, team, step = test_supervision.shared, test_supervision.team, test_supervision.step


def poster(seed, size=(450, 640)):
    """Draws promotional material."""
    dice = random.Random(seed)
    image = Image.new("RGB", size, tuple(dice.randbytes(3)))
    draw, font = ImageDraw.Draw(image), ImageFont.load_default(min(size) // 3)
    for word in dice.sample(["FRESH", "NEW", "SUMMER", "TASTE", "WIN", "CRUNCH", "SAVE"], 4):
        draw.circle([dice.randrange(side) for side in size], min(size) / 4, tuple(dice.randbytes(3)))
        draw.text([dice.randrange(side * 2 // 3) for side in size], word, tuple(dice.randbytes(3)), font)
    return image


def test_a_part_of_the_picture_is_marked_as_another_category_and_small_photos_come_first(team, desktop, step):
    team.visit("a", "101", (AISLE, None))
    photos = []
    desktop.on("response", lambda reply: photos.append(reply) if "/photos/" in reply.url else None)
    sign_in(desktop, team.cluster, team.environment, "view=share&visit=a", "operator")
    expect(desktop.locator(".panorama img")).to_have_count(1)
    expect(desktop.locator(".marks")).to_have_text("AlpaBero")
    assert [Image.open(BytesIO(desktop.request.get(reply.url).body())).size for reply in photos] == [(640, 427)]

    tap(desktop, "Mark another category")
    size = desktop.locator(".panorama").bounding_box()
    for x, y in [(0.5, 0.5), (0.99, 0.99)]:
        desktop.locator(".panorama").click(position={"x": x * size["width"], "y": y * size["height"]})
    tap(desktop, "Leave out 5 packs")
    expect(desktop.locator(".panorama .left-out")).to_have_count(5)
    assert Visit(team.client("rep"), "a").report()["shares"][0]["facings"]["of"] == 15
    with desktop.expect_response(photos[0].url.split("?")[0]):
        tap(desktop, "Larger")
    step(desktop, "other-category")


def test_a_brand_in_doubt_is_only_outlined(team, desktop, step):
    photo, seen = team.shelf(AISLE), json.loads(team.seen.read_text())
    for pack in seen["objects"][10:]:
        pack |= {"class": "product", "candidates": [{"sku": "rival", "score": 0.3}]}
    team.seen.write_text(json.dumps(seen))
    visit = team.client("rep").open_visit("101", id="a")
    visit.upload(photo)
    visit.done()
    visit.report()
    sign_in(desktop, team.cluster, team.environment, "view=share&visit=a", "operator")
    expect(desktop.locator(".panorama .branded")).to_have_count(10)
    expect(desktop.locator(".panorama .unsure")).to_have_count(10)
    expect(desktop.locator(".marks")).to_contain_text("Brand not sure")
    step(desktop, "brand-in-doubt")


def test_a_report_on_a_slow_line_is_shown_although_the_visit_has_changed_meanwhile(team, phone):
    first, held = team.visit("a", "101", (RIVALS, None)), []
    phone.context.route(re.compile(r"/report\?"), lambda route: held.append(route))
    with phone.expect_request(re.compile(r"/report\?")):
        open_as_rep(phone, team, "a")
    Visit(team.client("rep"), "a").upload(team.shelf(RIVALS, 60))
    expect(phone.locator(".tiles [data-state=good]")).to_have_count(2)
    [route] = held
    with phone.expect_request(re.compile(r"/report\?")):
        route.fulfill(json=first)
    expect(phone.locator(".report")).to_have_attribute("data-revision", "1")
    phone.context.unroute_all(behavior="ignoreErrors")


def test_what_her_photos_cover_is_shown_on_a_slow_line_although_the_visit_has_changed_meanwhile(team, phone):
    visit, held = team.client("rep").open_visit("101", id="a"), []
    visit.upload(team.shelf(RIVALS))
    phone.context.route(re.compile(r"/report\?"), lambda route: held.append(route))
    with phone.expect_request(re.compile(r"/report\?")):
        open_as_rep(phone, team, "a")
    visit.upload(team.shelf(RIVALS, 60))
    expect(phone.locator(".tiles [data-state=good]")).to_have_count(2)
    held[0].continue_()
    expect(phone.locator(".coverage")).to_be_attached()
    phone.context.unroute_all(behavior="ignoreErrors")


def test_her_word_and_unread_prices_stay_visible(team, desktop, tmp_path):
    prices = write(tmp_path / "prices.csv", [["sku", "price"], *([sku, "1.99"] for sku in OURS)])
    team.run("catalogue", "import", prices)
    visit = Visit(team.client("rep"), "a")
    for question in team.visit("a", "101", (RIVALS, None))["questions"]:
        visit.answer(question["id"], "yes")
    assert "2 found, 8 on the rep's word, of 10" in team.run("report", "a", "--refresh")
    figures = visit.report()["figures"]
    assert [figures[f"perfect_store{end}"] for end in ("", "_at_least", "_on_photos")] == [1, 0.5, 0.1]
    assert team.view("prices", "compliance_at_least", "store") == {"101": (0, 2)}
    sign_in(desktop, team.cluster, team.environment)
    expect(desktop.locator("[data-figure=availability]")).to_contain_text("2 found, 8 on the rep")
    expect(desktop.locator("[data-figure=score]")).to_contain_text("1 partly on the rep")
    desktop.get_by_role("link", name="Prices").click()
    expect(desktop.locator(".tile[data-figure=compliance]")).to_contain_text("0 right, 2 unread")
    desktop.get_by_role("link", name="Team visits").click()
    expect(desktop.locator("[data-visit=a] .badge.warn")).to_have_text("Finished")


def test_a_poster_is_asked_for_until_a_photo_shows_it(shelf_cluster, environment, phone, desktop, step, tmp_path):
    team = Team(shelf_cluster, tmp_path, environment)
    names = ["Summer", "Winter", "Spring"]
    for name in names:
        poster(name).save(tmp_path / f"{name}.png")
    rows = [["pos_material", "kind", "brand", "picture"], *([name, "Poster", "Alpa", f"{name}.png"] for name in names)]
    team.run("catalogue", "import", write(tmp_path / "material.csv", rows))
    visit = team.client("rep").open_visit("101", id="a")

    def hung(name):
        return jpeg(ImageOps.expand(poster(name), (90, 120, 160, 140), "grey").rotate(4, fillcolor="grey"))

    visit.upload(hung("Autumn"), scene="display")
    visit.done()
    open_as_rep(phone, team, "a")
    expect(phone.locator(".requests .product img")).to_have_count(3)
    step(phone, "requests")
    with phone.expect_file_chooser() as camera:
        phone.locator("[data-id='material:Summer']").get_by_role("button", name="Photograph it").click()
    camera.value.set_files({"name": "a.jpg", "mimeType": "image/jpeg", "buffer": hung("Summer")})
    expect(phone.locator(".requests li")).to_have_count(2)
    tap(phone, "It is there")
    tap(phone, "It is not there")
    expect(phone.locator(".promotions li").last.locator("small")).to_have_text("poster · 0 of 1")
    team.run("report", "a", "--refresh")
    seen = team.view("displays", "displays_at_least", "material")
    assert seen == {"Spring": (1, 1), "Summer": (1, 1), "Winter": (0, 1)}
    sign_in(desktop, team.cluster, environment, "view=displays")
    expect(desktop.locator(".tile[data-figure=displays]")).to_contain_text("1 found, 1 on the rep")
    step(desktop, "displays")


def wait_for_pictures(page):
    for panorama in page.locator("[data-scene=main] .panorama").all():
        expect(panorama.locator("img").last).to_have_js_property("complete", True)


@pytest.mark.extra
def test_four_bays_of_a_real_aisle_and_a_stand_change_no_share(
    shelf_cluster, environment, phone, desktop, step, tmp_path
):
    need("data", CRISPS.exists(), "set REBOUND_SHARED_DATA")
    team = Team(shelf_cluster, tmp_path, environment)
    rows = csv.DictReader((CRISPS / "snacks_catalog.csv").read_text().splitlines())
    products = [[row["PRODUCT ID"], row["Product Name"], row["Brand name"].strip(), "Crisps"] for row in rows]
    products = [[*row, "yes" if row[2] == "Estrella" else "no"] for row in products]
    ours = [[row[0], "3"] for row in products if row[-1] == "yes"]
    lists = [
        write(tmp_path / "products.csv", [["sku", "name", "brand", "category", "own"], *products]),
        write(tmp_path / "must-stock.csv", [["sku", "min_facings"], *ours]),
    ]
    team.run("catalogue", "import", *lists, "--pictures", CRISPS / "packshots")
    frames, rep = sorted(CRISPS.glob("photos/*.jpg")), team.client("rep")
    whole = rep.open_visit("101", id="whole", date=datetime.date.today() - datetime.timedelta(7))
    for frame in frames[:17]:
        whole.upload(frame)
    whole.done()
    assert len(whole.report()["panoramas"]) == 1

    # These frames are from a second pass, in the other direction.
    part = rep.open_visit("101", id="part")
    for frame in frames[19:25]:
        part.upload(frame, scene="main")
    part.upload(frames[-3], scene="display")
    open_as_rep(phone, team, "part")
    expect(phone.get_by_text("about 4 of 6 bays")).to_be_visible()
    expect(phone.locator(".panorama .missing")).to_have_count(2)
    phone.locator(".coverage").evaluate("(shelf) => shelf.scrollIntoView({block: 'center'})")
    wait_for_pictures(phone)
    step(phone, "part")
    part.done()
    assert [(check["brand"], check["found"]) for check in part.report()["promotions"]] == [("Lay's", 1)]
    assert list(team.view("share", "share", "visit")) == ["whole"]
    assert json.loads(team.run("insight", "share", "--by", "brand", "-o", "json"))["changes"] == []
    assert team.view("displays", "display_share", "brand") == {"Lay's": (1, 1)}
    sign_in(desktop, team.cluster, environment, "visit=part")
    expect(desktop.get_by_role("img", name="The last whole shelf").locator("img").first).to_be_visible()
    wait_for_pictures(desktop)
    step(desktop, "beside-the-last")
