"""The rep's page in Chromium with a phone's screen. REBOUND_SCREENSHOTS=FOLDER saves a picture of each step."""

import json
import re
from collections.abc import Callable
from io import BytesIO
from pathlib import Path

import pytest
from conftest import PHONE
from harness import Cluster, until
from PIL import Image, ImageFilter
from playwright.sync_api import Page, Route, expect
from reps import READ_MS, jpeg, link, open_visit, take, tiles, use_link

NewPage = Callable[..., Page]
MARKUP = '<img src=x onerror="throw 1">&amp;'


@pytest.mark.usefixtures("rendered_visit")
def test_a_visit_survives_a_dead_spot_a_reload_and_the_leaders_death(
    new_cluster: Callable[..., Cluster], new_page: NewPage, step: Callable[[Page, str], None], tmp_path: Path
) -> None:
    cluster = new_cluster(recogniser="shelf")
    photos = sorted(tmp_path.glob("visit-0001/*.jpg"))
    Image.open(photos[1]).filter(ImageFilter.GaussianBlur(9)).save(tmp_path / "blurred.jpg")
    cluster.run("catalogue", "import", *tmp_path.glob("*.csv"))
    page, api, urls = new_page(**PHONE), cluster.client(), set()
    page.on("request", lambda request: urls.add(request.url))

    use_link(page, link(cluster, "default"))
    expect(page.get_by_text("No visits in the last two weeks.")).to_be_visible()
    page.wait_for_selector("html[data-kept]")
    step(page, "1-visits")
    page.get_by_role("link", name="New visit").click()
    expect(page.get_by_role("button").filter(has_text="S0001")).to_be_visible()
    step(page, "2-stores")
    page.go_back()
    visit = open_visit(page, "S0001")
    step(page, "3-no-photos")

    # A bad photo comes back while she still takes photos.
    take(page, photos[0])
    take(page, tmp_path / "blurred.jpg")
    tiles(page, "good", 1)
    expect(page.locator(".sent-back")).to_contain_text("Photo 2: ", timeout=READ_MS)
    step(page, "4-sent-back")

    # The server takes a part of the next photo, but its answer is lost in a dead spot.
    def lose_answer(route: Route) -> None:
        assert route.fetch().status == 204
        page.context.set_offline(True)
        route.abort()

    page.context.route(re.compile("/v1/uploads/"), lose_answer, times=1)
    take(page, photos[1], "Take again")
    expect(page.get_by_text("1 photo is saved on this phone.")).to_be_visible()
    for photo in photos[2:]:
        take(page, photo)
    expect(page.get_by_text("3 photos are saved on this phone.")).to_be_visible()
    page.reload()
    expect(page.get_by_text("3 photos are saved on this phone.")).to_be_visible()
    tiles(page, "", 4)
    expect(page.locator(".tiles li").last).to_contain_text("On the phone")
    step(page, "5-dead-spot")

    page.get_by_role("button", name="Done").click()
    expect(page.get_by_text("photos read. The report follows.")).to_be_visible()
    with page.expect_response(lambda response: "/v1/uploads/" in response.url and response.ok):
        page.context.set_offline(False)
    cluster.leader().kill()
    expect(page.locator(".report")).to_be_visible(timeout=READ_MS)
    expect(page.locator(".actions svg image").first).to_be_visible()
    step(page, "6-report")

    states = [photo["state"] for photo in api.get(f"/v1/visits/{visit}/photos").json()["photos"]]
    assert states == ["good", "replaced", "good", "good", "good"]
    report = api.get(f"/v1/visits/{visit}/report").json()
    assert (report["rep"], report["photos"]["total"], report["photos"]["read"]) == ("rep-1", 4, 4)
    assert report["actions"]
    expect(page.locator(".actions .sentence")).to_have_text([action["text"] for action in report["actions"]])

    # Answers wait in the outbox too.
    page.locator(".actions .place-button").first.click()
    step(page, "7-whole-photo")
    page.get_by_role("button", name="Close").click()
    page.context.set_offline(True)
    page.locator(".actions").get_by_role("button", name="Done").first.click()
    expect(page.locator(".actions li .badge")).to_have_text("Done")
    page.reload()
    expect(page.locator(".actions li .badge")).to_have_text("Done")
    page.context.set_offline(False)
    expect(page.get_by_text("No connection.")).to_be_hidden(timeout=READ_MS)
    until(
        "the answer arrives",
        lambda: any("answer" in one for one in api.get(f"/v1/visits/{visit}/report").json()["actions"]),
    )
    step(page, "8-answered")

    page.get_by_role("button", name="Share").click()
    shared = page.get_by_role("textbox", name="Link").input_value()
    step(page, "9-share")
    guest = new_page(**PHONE, locale="de-DE", color_scheme="dark")
    guest.goto(shared)
    expect(guest.get_by_role("heading", name="Zu tun")).to_be_visible()
    expect(guest.locator(".actions svg image").first).to_be_visible()
    expect(guest.locator(".choices")).to_have_count(0)
    step(guest, "10-shared")
    assert not [url for url in urls if not url.startswith((cluster.url, f"blob:{cluster.url}", "data:"))]


@pytest.mark.usefixtures("rendered_visit")
def test_a_question_is_answered_with_a_tap_in_german_and_in_the_dark(
    shelf_cluster: Cluster, environment: str, new_page: NewPage, step: Callable[[Page, str], None], tmp_path: Path
) -> None:
    cluster, here = shelf_cluster, ["--in-environment", environment]
    # Must-stock products that look like one on the shelf: the photos cannot tell which of them is there.
    sku = json.loads((tmp_path / "visit-0001/truth.json").read_text())["facings"][0]["sku"]
    products, must_stock = tmp_path / "products.csv", tmp_path / "must_stock.csv"
    row = next(row for row in products.read_text().splitlines() if row.startswith(f"{sku},"))
    for twin in ("twin-1", "twin-2", "twin-3"):
        products.write_text(products.read_text() + f"{twin},,{row.split(',', 2)[2]}\n")
        must_stock.write_text(must_stock.read_text() + f"S0001,{twin},1,0,,\n")
    cluster.run(*here, "catalogue", "import", *tmp_path.glob("*.csv"))
    page = new_page(**PHONE, locale="de-DE", color_scheme="dark")
    use_link(page, link(cluster, environment))
    visit = open_visit(page, "S0001")
    page.locator("input[multiple]").set_input_files(sorted(tmp_path.glob("visit-0001/*.jpg"))[:2])
    tiles(page, "good", 2)
    step(page, "11-dunkel")
    page.get_by_role("button", name="Fertig").click()
    question = page.locator(".questions .task:has(.packs)").first
    expect(question).to_contain_text("Ist ")
    question.scroll_into_view_if_needed()
    expect(question.locator("svg image").first).to_be_visible()
    step(page, "12-frage")
    with page.expect_response(re.compile("/answers/")) as answered:
        question.get_by_role("button", name="Ja, an Stelle 1").click()
    assert answered.value.json() == {"learnt": None}
    assert [
        one["waiting"] for one in cluster.client("reader", environment).get("/v1/corrections").json()["authors"]
    ] == [1]
    questions = cluster.client("reader", environment).get(f"/v1/visits/{visit}/report").json()["questions"]
    assert [one["answer"]["verdict"] for one in questions if "answer" in one] == ["yes"]


def test_photos_are_shrunk_and_turned_and_other_files_are_explained(
    cluster: Cluster, environment: str, phone: Page, tmp_path: Path
) -> None:
    exif = Image.Exif()
    exif[0x0112], exif[0x010F] = 6, "a phone's maker"
    Image.effect_noise((4000, 3000), 30).save(tmp_path / "large.jpg", exif=exif)
    (tmp_path / "notes.jpg").write_text("no photo")
    use_link(phone, link(cluster, environment))
    visit = open_visit(phone, MARKUP, is_known=False)
    expect(phone.get_by_role("heading", level=1)).to_have_text(MARKUP)

    take(phone, tmp_path / "notes.jpg")
    expect(phone.get_by_role("alert")).to_contain_text("not a photo")
    take(phone, tmp_path / "large.jpg")
    api, url = cluster.client("reader", environment), f"/v1/visits/{visit}/photos"
    [photo] = until("the photo arrives", lambda: api.get(url).json().get("photos"), 60)
    stored = api.get(f"{url}/{photo['id']}").content
    assert Image.open(BytesIO(stored)).size == (1920, 2560)
    assert b"maker" not in stored

    phone.locator(".tiles button").click()
    with phone.expect_response(lambda response: response.request.method == "DELETE"):
        phone.get_by_role("button", name="Remove").click()
    listed = api.get(url).json()["photos"]
    assert [photo["state"] for photo in listed] == ["deleted"]


def test_a_refused_photo_holds_back_done_until_the_rep_decides(
    cluster: Cluster, environment: str, phone: Page, tmp_path: Path
) -> None:
    Image.effect_noise((640, 480), 30).save(tmp_path / "photo.jpg")
    use_link(phone, link(cluster, environment))
    visit = open_visit(phone, "S1", is_known=False)
    # Chromium may send a request past the route while the service worker takes the page over.
    phone.wait_for_function("() => navigator.serviceWorker.controller?.state === 'activated'")
    too_large = {"status": 413, "detail": "too large for this proxy"}
    phone.context.route(re.compile("/photos/"), lambda route: route.fulfill(status=413, json=too_large), times=1)
    take(phone, tmp_path / "photo.jpg")
    expect(phone.get_by_text("too large for this proxy")).to_be_visible()
    phone.get_by_role("button", name="Done").click()
    with phone.expect_response(re.compile("/photos/")):
        take(phone, tmp_path / "photo.jpg", "Add a photo")
    api = cluster.client("reader", environment)
    assert api.get(f"/v1/visits/{visit}").json()["state"] == "open"
    with phone.expect_response(re.compile("/done")):
        phone.get_by_role("button", name="Try again").click()
    assert len(api.get(f"/v1/visits/{visit}/photos").json()["photos"]) == 2


def test_an_operator_adds_a_rep_whose_link_works_once_and_revokes_her(
    cluster: Cluster, environment: str, new_page: NewPage, step: Callable[[Page, str], None]
) -> None:
    operator, rep, late = (new_page(**PHONE) for _ in range(3))
    words = ["--user", "boss", "--role", "operator", "--environment", environment, "--url", cluster.url]
    use_link(operator, json.loads(cluster.run("web", *words, "-o", "json"))["url"])
    operator.get_by_role("button", name="Add a person").click()
    operator.get_by_label("Name").fill("rep-2")
    operator.get_by_role("button", name="Make the link").click()
    url = operator.get_by_role("textbox", name="Link").input_value()
    operator.get_by_role("button", name="Close").click()
    person = operator.get_by_role("listitem").filter(has_text="rep-2")
    expect(person).to_be_visible()
    step(operator, "13-people")

    use_link(rep, url)
    expect(rep.get_by_role("link", name="New visit")).to_be_visible()
    late.goto(url)
    late.get_by_role("button", name="Sign in").click()
    expect(late.get_by_role("alert")).to_contain_text("used already")
    step(late, "14-link-used")

    person.get_by_role("button", name="Change").click()
    operator.get_by_role("button", name="Revoke").click()
    operator.get_by_role("dialog").get_by_role("button", name="Revoke").click()
    expect(person).to_be_hidden()
    cluster.settle()
    rep.reload()
    expect(rep.get_by_role("heading", name="Sign in")).to_be_visible()


def test_a_refused_photo_can_be_taken_again(north, phone: Page, tmp_path: Path) -> None:
    visit = north.begin_visit(phone)
    (tmp_path / "broken.jpg").write_bytes(jpeg(400)[:40])
    (tmp_path / "whole.jpg").write_bytes(jpeg(400))
    take(phone, tmp_path / "broken.jpg")
    phone.locator(".tiles [data-state=refused] button").click()
    take(phone, tmp_path / "whole.jpg", "Take again")
    north.receives(visit, 400)
    expect(phone.get_by_text("has refused a photo")).to_be_hidden()
