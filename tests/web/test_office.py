"""Head office's page in Chromium. REBOUND_SCREENSHOTS=FOLDER saves a picture of each step."""

import base64
import csv
import datetime
import json
import os
import random
import re
from collections.abc import Callable, Iterator
from decimal import ROUND_HALF_UP, Decimal
from io import BytesIO
from pathlib import Path
from typing import Any

import harness
import pytest
from harness import Cluster, clusters, until
from PIL import Image, ImageDraw
from playwright.sync_api import Locator, Page, Route, expect

Step = Callable[[Page, str], None]
MARKUP = '<img src=x onerror="throw 1">&amp;'
SEEN = "office-seen.json"
# Its result is the content of that file, so a test writes what the detector has seen.
DETECTOR = """
format = 1
name = "digest"
kind = "command"
[limits]
photo_timeout_ms = 10000
[command]
program = ["/bin/sh", "-c", 'cat "{seen}"']
max_memory_mib = 64
"""
LISTS = {
    "products": [
        ["sku", "name", "brand", "category"],
        *([f"tea{at}", f"Tea {at}", "Alpa", "Tea"] for at in range(3)),
        ["tea3", MARKUP, "Alpa", "Tea"],
        ["jam0", "Jam", "Bero", "Jam"],
        ["nut0", "Nuts", "Corma", "Nuts"],
    ],
    "stores": [["store", "name"], ["101", f"Shop {MARKUP}"]],
    "must-stock": [["store", "sku"], *(["101", sku] for sku in ["tea0", "tea1", "tea2", "tea3", "jam0"])],
}


def jpeg(image: Image.Image) -> bytes:
    file = BytesIO()
    image.save(file, "JPEG")
    return file.getvalue()


def shelf(*classes: str) -> tuple[bytes, str]:
    """A photo of a shelf with one of each, and what a detector sees on it."""
    image, objects = Image.new("RGB", (1200, 800), "lightgrey"), []
    for at, name in enumerate(classes):
        box = [50 + 200 * at, 200, 245 + 200 * at, 500]
        objects.append({"class": name, "confidence": 0.95, "box": box})
        if "product" in classes:
            # Only a recogniser that compares packs has facings without a name.
            objects[-1] |= {"group": at, "candidates": [] if name == "product" else [{"sku": name, "score": 0.99}]}
        ImageDraw.Draw(image).rectangle(box, "grey" if name == "gap" else f"hsl({at * 60}, 60%, 50%)")
    photo = {"width": 1200, "height": 800, "sharpness": 0.8, "brightness": 0.5, "glare": 0}
    return jpeg(image), json.dumps({"objects": objects, "words": [], "photo": photo})


def write(file: Path, rows: list[list[str]]) -> Path:
    with file.open("w", newline="") as lines:
        csv.writer(lines).writerows(rows)
    return file


@pytest.fixture(scope="module")
def office(pytestconfig: pytest.Config, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """The environment `invented` has invented months. `default` has one visit, which saw no jam and lacks one tea."""
    with pytest.MonkeyPatch.context() as patch, clusters(pytestconfig, tmp_path_factory) as start:
        seen = tmp_path_factory.getbasetemp() / SEEN
        patch.setattr(harness, "DIGEST", DETECTOR.format(seen=seen))
        cluster = start(servers=1)
        cluster.run("catalogue", "import", *(write(cluster.folder / f"{name}.csv", LISTS[name]) for name in LISTS))
        api, today = cluster.client(), str(datetime.datetime.now(datetime.UTC).date())
        api.put("/v1/visits/monday", json={"store": "101", "date": today, "recogniser": "digest"}).raise_for_status()
        photos = "/v1/visits/monday/photos"
        for name, classes in [("1", ["tea0", "tea1", "gap", "tea2", "tea2"]), ("2", ["nut0", "nut0", "product"])]:
            photo, result = shelf(*classes)
            seen.write_text(result)
            api.put(f"{photos}/{name}", content=photo, headers={"Content-Type": "image/jpeg"}).raise_for_status()
            until("the photo is read", lambda: api.get(photos).json()["photos"][-1]["state"] == "good")
        api.post("/v1/visits/monday/done").raise_for_status()
        cluster.run("operator", "environment", "set", "invented", "--weight", 1)
        cluster.run("insight", "invent", "--stores", 40, "--months", 3, "--in-environment", "invented")
        yield cluster


@pytest.fixture
def step(check_accessibility: Callable[[Page], None]) -> Step:
    """Waits until a screen has loaded, and checks it: it meets WCAG AA, has no error, and fits the window."""

    def check(page: Page, name: str) -> None:
        settle(page)
        if folder := os.environ.get("REBOUND_SCREENSHOTS"):
            page.screenshot(path=Path(folder, f"office-{name}.png"), full_page=not page.locator("dialog").count())
        check_accessibility(page)
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
        expect(page.locator("img[src=x]")).to_have_count(0)

    return check


def settle(page: Page) -> None:
    expect(page.locator(".skeleton, [aria-busy=true]")).to_have_count(0)


def sign_in(page: Page, cluster: Cluster, environment: str, address: str = "", role: str = "reader") -> None:
    words = ["web", "--user", f"page-{role}", "--role", role, "--environment", environment, "-o", "json"]
    assert page.request.post(f"{cluster.url}/v1/session", data={"secret": json.loads(cluster.run(*words))["secret"]}).ok
    page.goto(f"{cluster.url}/office#{address}")
    expect(page.get_by_role("heading", level=1)).to_be_visible()


def newest(cluster: Cluster, view: str, **query: str) -> list[dict[str, Any]]:
    """The API's rows of the newest period of the invented months."""
    answer = cluster.client("reader", "invented").get(f"/v1/insight/{view}", params={"period": "month"} | query)
    rows = answer.raise_for_status().json()["rows"]
    return [row for row in rows if row["period"] == rows[0]["period"]]


def check_figures(place: Locator, row: dict[str, Any]) -> None:
    """The place shows each figure of the row with its denominator."""
    assert row["figures"]
    # A bound takes the place of its plain figure.
    figures = {name: figure for name, figure in sorted(row["figures"].items()) if name != "score_at_most"}
    for name, figure in {name.split("_at_")[0]: figure for name, figure in figures.items()}.items():
        if name == "uncertain":
            continue
        value, of, unknown = Decimal(str(figure["value"])), figure["of"], figure.get("open", 0)
        if name in ["median", "lowest", "highest"]:
            shown = f"{value.quantize(Decimal('0.01'), ROUND_HALF_UP)} {row['key']['currency']}"
        else:
            shown = f"{(value * 100).quantize(Decimal('0.1'), ROUND_HALF_UP)}%"
        basis = f"^{figure['count']:,} of {of:,} " if "count" in figure else f"^from {of:,} "
        if unknown:
            good = of - figure["count"] if name == "out_of_stock" else figure["count"]
            basis = rf"\b{good:,} [a-z ]+, {unknown:,} \w+$"
            other = value + Decimal(-unknown if name == "out_of_stock" else unknown) / of
            ends = dict.fromkeys(str((end * 100).quantize(1, ROUND_HALF_UP)) for end in sorted([value, other]))
            shown = "–".join(ends) + "%" if unknown < of else re.compile("^No")
        expect(place.locator(f"[data-figure={name}] :is(.value, .absent)").last).to_have_text(shown)
        expect(place.locator(f"[data-figure={name}] .basis")).to_have_text(re.compile(basis))


def test_it_begins_with_what_changed_most_and_each_view_has_the_apis_figures(
    office: Cluster, desktop: Page, step: Step
) -> None:
    page = desktop
    sign_in(page, office, "invented", "period=month")
    step(page, "overview")
    expect(page.get_by_text("include invented visits")).to_be_visible()
    changes = (
        office.client("reader", "invented")
        .get("/v1/insight/availability?period=month&by=product,region")
        .json()["changes"]
    )
    title = f"{changes[0]['names']['product']} · {changes[0]['key']['region']}"
    expect(page.get_by_role("list", name="Largest changes").get_by_role("link", name=title)).to_be_visible()

    for view, by in [
        ("distribution", "product"),
        ("availability", "store"),
        ("share", "brand"),
        ("prices", "product"),
        ("execution", "chain"),
    ]:
        page.locator(f".menu .{view}").click()
        expect(page.locator(f".menu .{view}")).to_have_attribute("aria-current", "page")
        step(page, view)
        currency = {"currency": "EUR"} if view == "prices" else {}
        check_figures(page.locator(".tiles"), newest(office, view, **currency)[0])
        page.get_by_label("By", exact=True).select_option(by)
        expect(page.locator(".breakdown th").first).to_have_text(by.title())
        rows = newest(office, view, by=by, sort={"share": "highest", "prices": "key"}.get(view, "lowest"), **currency)
        for at, row in enumerate(rows[:3]):
            shown = page.locator(".breakdown tbody tr").nth(at)
            expect(shown).to_contain_text(row["key"][by])
            check_figures(shown, row)


def test_filters_are_in_the_address_and_the_visits_add_up_to_their_figure(
    office: Cluster, desktop: Page, step: Step
) -> None:
    page = desktop
    sign_in(page, office, "invented", "view=availability&by=chain")
    page.get_by_role("button", name="Region").press("Enter")
    page.get_by_role("dialog").get_by_role("button", name="North").wait_for()
    page.keyboard.type("sou")
    expect(page.locator(".options button")).to_have_text(["South"])
    page.keyboard.press("Tab")
    page.keyboard.press("Enter")
    page.wait_for_url(re.compile("region=South"))
    page.reload()
    total = newest(office, "availability", region="South")[0]
    check_figures(page.locator(".tiles"), total)

    with page.expect_download() as saved:
        page.locator(".breakdown").get_by_role("button", name="Download CSV").click()
    assert saved.value.suggested_filename == f"invented-availability-{total['period']}.csv"
    lines = csv.DictReader(saved.value.path().read_text("utf-8-sig").splitlines())
    figure = total["figures"]["availability_at_least"]
    assert sum(int(line["availability_at_least_of"] or 0) for line in lines) == figure["of"]

    page.locator(".tiles [data-figure=availability] a").press("Enter")
    dialog = page.get_by_role("dialog")
    counted: list[list[int]] = []
    dialog.wait_for()
    step(page, "visits")
    while True:
        expect(dialog.locator(".pager small")).to_contain_text(f"{len(counted) + 1}–")
        expect(dialog.locator("tbody tr").first).to_be_visible()
        first = dialog.locator("tbody tr").first.inner_text()
        counted += [[int(text.split()[at]) for at in [0, -2]] for text in dialog.locator(".basis").all_inner_texts()]
        if not dialog.get_by_label("Next page").is_enabled():
            break
        dialog.get_by_label("Next page").click()
        expect(dialog.locator("tbody tr").first).not_to_have_text(first, use_inner_text=True)
    assert [sum(column) for column in zip(*counted, strict=True)] == [figure["count"], figure["of"]]
    dialog.locator("tbody a").first.click()
    expect(page.get_by_text("This visit is invented")).to_be_visible()
    for left in [1, 0]:
        page.keyboard.press("Escape")
        expect(dialog).to_have_count(left)
    expect(page.locator(".tiles [data-figure=availability] a")).to_be_focused()

    repeated = page.locator(".further tbody .basis").first
    checks = repeated.inner_text().split()[2]
    repeated.click()
    expect(dialog).to_contain_text(f"{checks} visits counted")
    page.go_back()

    page.get_by_role("link", name="Week", exact=True).click()
    page.get_by_label("Previous week").click()
    page.wait_for_url(re.compile("at="))
    day = page.url.split("at=")[1][:10]
    check_figures(page.locator(".tiles"), newest(office, "availability", period="week", region="South", to=day)[0])


def test_it_fits_a_phone_in_the_dark_and_loading_is_not_empty(
    office: Cluster, new_page: Callable[..., Page], step: Step
) -> None:
    page = new_page(viewport={"width": 390, "height": 844}, color_scheme="dark")
    held: list[Route] = []
    page.route("**/v1/insight/share?*", lambda route: held.append(route), times=1)
    sign_in(page, office, "invented", "view=share&region=nowhere")
    until("the page asks", lambda: page.locator(".skeleton").count() and held)
    expect(page.locator(".empty")).to_have_count(0)
    held[0].continue_()
    expect(page.locator(".empty")).to_contain_text("No visit with these filters")
    page.get_by_label("Remove the filter Region").click()
    page.locator(".breakdown").wait_for()
    step(page, "share-narrow")
    page.locator(".menu .overview").click()
    page.locator(".movers").wait_for()
    step(page, "overview-narrow")


def test_a_pack_without_a_look_is_named_and_the_name_taken_back(office: Cluster, desktop: Page, step: Step) -> None:
    page, api = desktop, office.client()
    pack = until("the report", lambda: api.get("/v1/unknown-packs").json()["packs"], seconds=10)[0]
    sign_in(page, office, "default", "view=packs", "operator")
    page.get_by_role("button", name="By group").click()
    expect(page.locator(".samples .thumbnail img")).to_have_js_property("naturalWidth", 160)
    step(page, "packs")
    page.get_by_role("button", name="Search the catalogue").click()
    page.get_by_role("button", name="Name the group").click()
    expect(page.get_by_role("alert")).to_have_text("Choose a product first.")
    page.get_by_role("searchbox").fill("nuts")
    expect(page.get_by_role("radio")).to_have_count(1)
    page.get_by_role("radio").check()
    step(page, "naming")
    page.get_by_role("button", name="Name the group").click()
    expect(page.get_by_label("Your answers")).to_contain_text("Nuts")
    assert [(one["sku"], one["visit"]) for one in api.get("/v1/learnt-pictures").json()["pictures"]] == [
        ("nut0", "monday")
    ]
    assert api.get("/v1/unknown-packs").json()["packs"] == []

    page.get_by_role("button", name="Undo").click()
    page.get_by_role("button", name="Take it back").click()
    expect(page.get_by_role("button", name="Search the catalogue")).to_be_visible()
    assert api.get("/v1/unknown-packs").json()["packs"] == [pack]


def visit_designs(cluster: Cluster, environment: str, visit: int, designs: list[int]) -> None:
    """Reports a visit with one photo of unknown packs. Each design looks a little different in each visit."""
    photo, result = shelf(*["product"] * len(designs))
    seen, api, url = json.loads(result), cluster.client("admin", environment), f"/v1/visits/v{visit}"
    for pack, design in zip(seen["objects"], designs, strict=True):
        look = base64.b64encode(bytes([1, visit]) + random.Random(design).randbytes(63)).decode().rstrip("=")
        candidates = [{"sku": "tea3", "score": 0.2}, {"sku": "jam0", "score": 0.1}] if design == 1 else []
        pack.update(group=design, look=look, candidates=candidates)
    (cluster.folder.parent / SEEN).write_text(json.dumps(seen))
    api.put(url, json={"store": "101", "recogniser": "digest"}).raise_for_status()
    api.put(f"{url}/photos/1", content=photo, headers={"Content-Type": "image/jpeg"}).raise_for_status()
    api.post(f"{url}/done").raise_for_status()
    assert api.get(f"{url}/report", headers={"Prefer": "wait=60"}).json()["revision"] == 1


def test_one_answer_teaches_a_group_of_packs(office: Cluster, desktop: Page, step: Step) -> None:
    page, environment = desktop, office.new_environment()
    api, catalogue = office.client("admin", environment), ["--in-environment", environment, "catalogue"]
    office.run(*catalogue, "import", office.folder / "products.csv")
    for visit in range(6):
        visit_designs(office, environment, visit, [1, 1, 1, 2] if visit else [1, 1, 3, 3])

    def learnt() -> list[tuple[str, str]]:
        return sorted((one["sku"], one["visit"]) for one in api.get("/v1/learnt-pictures").json()["pictures"])

    groups = [[one["place"] for one in group["samples"]] for group in api.get("/v1/pack-groups").json()["groups"]]
    sign_in(page, office, environment, "view=packs", "operator")
    cards, sizes = page.locator(".pack-group"), ["17 packs in 6 visits", "5 packs in 5 visits", "2 packs in 1 visit"]
    expect(cards.locator("h2")).to_have_text(sizes)
    expect(cards.locator(".likeliest b")).to_have_text([MARKUP, "Jam"])
    cards.first.get_by_label("Learn pack 5").uncheck()
    step(page, "groups")
    cards.first.get_by_role("button", name="Jam").click()
    expect(page.get_by_text("12 packs in 3 groups")).to_be_visible()
    expect(page.locator(".reached")).to_contain_text("12 of 24 packs")
    assert learnt() == sorted(("jam0", place["visit"]) for place in groups[0][:4])

    cards.filter(has_text=sizes[1]).get_by_role("button", name="Not in our catalogue").click()
    expect(page.get_by_text("7 packs in 2 groups")).to_be_visible()
    assert office.run(*catalogue, "pictures", "list", "--not-in-catalogue").count("visit v") == 5
    page.get_by_role("button", name="Undo").last.click()
    page.get_by_role("button", name="Take it back").click()
    expect(cards.locator("h2")).to_have_text([sizes[0], sizes[2]])
    assert [sku for sku, _ in learnt()] == [""] * 5
    page.set_viewport_size({"width": 390, "height": 800})
    step(page, "groups-narrow")

    api.delete("/v1/visits/v0/photos/1").raise_for_status()
    cards.last.get_by_role("button", name="Not in our catalogue").click()
    expect(page.get_by_role("alert")).to_contain_text("whose photo is deleted")
    page.reload()
    expect(cards.locator("h2")).to_have_text(["15 packs in 5 visits"])
    expect(page.get_by_text("Not shown: 4 packs")).to_be_visible()
    for places, sku, is_stranger in [(0, "jam0", False), (13, "", True), (1, "", False), (1, "jam0", True)]:
        bad = {"places": groups[1][:1] * places, "sku": sku, "not_in_catalogue": is_stranger}
        assert api.post("/v1/pack-groups/answers", json=bad).status_code == 400


def test_a_figure_leads_to_its_visit_report_and_photos(office: Cluster, desktop: Page, step: Step) -> None:
    page, api = desktop, office.client()
    until("the visit's facts", lambda: api.get("/v1/insight/availability").json()["rows"], seconds=60)
    sign_in(page, office, "default", "view=availability")
    expect(page.locator(".tiles [data-figure=out_of_stock] a")).to_have_text("1 missing, 3 found, 1 open")
    expect(page.locator(".tiles [data-figure=checked]")).to_contain_text("1 not checked")
    jam = page.locator(".breakdown tr", has_text="jam0")
    expect(jam.locator("[data-figure=out_of_stock]")).to_contain_text("0 found, 1 open")
    step(page, "one-visit")

    page.locator(".breakdown tr", has_text=MARKUP).locator("[data-figure=out_of_stock] a").click()
    page.get_by_role("dialog").get_by_role("link", name=f"Shop {MARKUP}").click()
    report = page.get_by_role("dialog", name=f"Shop {MARKUP}")
    expect(report.locator(".actions")).to_contain_text(MARKUP)
    report.get_by_text("Photos (2)").click()
    expect(report.locator(".gallery svg image")).to_have_count(2)
    step(page, "report")

    api.delete("/v1/visits/monday/photos/1").raise_for_status()
    page.reload()
    expect(report).to_contain_text("1 photo of this visit is no longer kept.")
    # The servers answer the same for a visit that they have deleted and for one that never was.
    page.goto(f"{office.url}/office#visit=sunday")
    expect(page.get_by_role("dialog")).to_contain_text("The report and the photos of this visit are no longer kept.")


def test_an_operator_previews_and_confirms_a_catalogue(
    office: Cluster, desktop: Page, new_page: Callable[..., Page], step: Step, tmp_path: Path
) -> None:
    page, environment = desktop, office.new_environment()
    api = office.client("reader", environment)
    sign_in(page, office, environment, "view=catalogue", "operator")
    expect(page.get_by_text("There is no catalogue yet")).to_be_visible()
    page.get_by_role("button", name="Upload files").click()
    chooser, save = page.get_by_label("Choose files"), page.get_by_role("button", name="Save these changes")

    chooser.set_input_files(write(tmp_path / "notes.csv", [["some", "thing"], ["else", "again"]]))
    expect(page.get_by_role("alert")).to_contain_text("notes.csv")
    expect(page.get_by_role("alert")).to_contain_text("the option “Kind of list”")
    page.get_by_label("Remove notes.csv").click()
    chooser.set_input_files(write(tmp_path / "products.csv", [["sku", "name"], ["a", "Kefir 1 l"], ["b", "Kefir 2 l"]]))
    expect(page.get_by_role("table", name="families").locator("tbody tr")).to_contain_text(["a; b"])
    page.get_by_label("Remove products.csv").click()
    (tmp_path / "tea0.jpg").write_bytes(jpeg(Image.radial_gradient("L")))
    prices = write(tmp_path / "prices.csv", [["sku", "price"], ["tea0", "1.99"], ["tea1", "cheap"], ["tea9", "2.49"]])
    chooser.set_input_files([write(tmp_path / "products.csv", LISTS["products"]), prices, tmp_path / "tea0.jpg"])
    expect(page.locator("[data-list=products]")).to_contain_text("6 added")
    expect(page.locator("[data-list=pictures]")).to_contain_text("1 new")
    expect(page.get_by_role("table", name="errors").locator("tbody tr")).to_contain_text(["cheap"])
    expect(page.locator(".warnings")).to_contain_text("tea9")
    step(page, "preview")

    save.click()
    expect(page.get_by_label("Leave out 1 row with errors")).to_be_focused()
    assert api.get("/v1/catalogues").json()["catalogues"] == []
    # Somebody else is quicker, and the file is edited after its preview.
    office.run("catalogue", "import", write(tmp_path / "stores.csv", LISTS["stores"]), "--in-environment", environment)
    write(prices, [["sku", "price"]])
    page.get_by_label("Leave out 1 row with errors").check()
    save.click()
    expect(page.get_by_role("alert")).to_contain_text("Somebody has changed the catalogue")
    settle(page)
    page.get_by_label("Leave out 1 row with errors").check()
    save.click()
    expect(page.get_by_text("The catalogue is saved")).to_be_visible()
    saved = api.get("/v1/catalogues/newest").json()
    assert [saved[one] for one in ["revision", "products", "stores", "prices", "pictures"]] == [2, 6, 1, 2, 1]

    reader = new_page(viewport={"width": 390, "height": 844}, color_scheme="dark")
    sign_in(reader, office, environment, "view=catalogue")
    products = reader.get_by_role("list", name="Products")
    expect(products.locator("b")).to_have_text(["Jam", "Nuts", "Tea 0", "Tea 1", "Tea 2", MARKUP])
    products.locator("img").scroll_into_view_if_needed()
    expect(products.locator("img")).to_have_js_property("naturalWidth", 160)
    expect(reader.get_by_role("button", name="Upload files")).to_have_count(0)
    step(reader, "catalogue-narrow")
