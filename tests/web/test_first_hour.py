"""What a new environment's operator and her reps do without a terminal."""

import re

import test_supervision
from harness import until
from playwright.sync_api import expect
from reps import Tenant, choose, jpeg, link, open_visit, tiles, use_link
from test_corrections import tap
from test_office import settle, sign_in
from test_privacy import correct
from test_supervision import AISLE

shared, team, step = test_supervision.shared, test_supervision.team, test_supervision.step


def download(page, name):
    with page.expect_download() as started:
        page.get_by_role("link", name=name).click()
    return started.value.path().read_bytes()


def test_the_first_steps_lead_from_empty_files_to_a_visit(cluster, environment, desktop, step):
    page = desktop
    use_link(page, link(cluster, environment, name="boss", role="operator"))
    products, stores, people = (download(page, f"{name}.csv") for name in ["products", "stores", "people"])
    step(page, "first-steps")
    for kind, name, content in [
        ("products", "products.csv", products + b"4711,Tea,Alpa,Tea,100 g,yes,\r\n"),
        ("pictures", "4711.jpg", jpeg(300)),
        ("stores", "stores.csv", stores + b"101,Quay,,,,,rep-1\r\n102,Ring,,,,,Boss\r\n"),
    ]:
        page.get_by_role("link", name=f"Upload {kind}").click()
        page.locator("dialog input[type=file]").first.set_input_files(
            {"name": name, "mimeType": "text/plain", "buffer": content}
        )
        if kind == "stores":
            expect(page.locator("dialog")).to_contain_text(re.compile("match nobody.*rep-1"))
            expect(page.locator("dialog")).not_to_contain_text("Boss")
        page.locator("dialog button.primary").click()
        page.get_by_role("link", name="Back to the first steps").click()
    tap(page, "All our products, in all stores")
    expect(page.locator(".steps .badge")).to_have_count(4)
    listed = cluster.client("reader", environment).get("/v1/catalogues/newest/files/must_stock.csv")
    assert "4711" in listed.text
    tap(page, "Invite people")
    page.get_by_label("Or a file").set_input_files(
        {"name": "people.csv", "mimeType": "text/csv", "buffer": people + b"rep-1,,\r\n"}
    )
    for button in ["Check the list", "Make 1 link", "Done", "Yes"]:
        tap(page, button)
    expect(page.locator(".steps .badge")).to_have_count(5)
    page.get_by_role("link", name="Begin a visit").click()
    with page.expect_response(lambda reply: reply.request.method == "PUT"):
        tap(page, "Ring")
    assert page.context.new_cdp_session(page).send("Page.getAppManifest")["errors"] == []
    page.goto(cluster.url, wait_until="networkidle")
    expect(page.get_by_role("heading", level=2).first).to_have_text("Head office")


def test_an_operator_changes_her_settings_on_a_page(new_cluster, cluster, desktop, step):
    # The shared cluster's server of photos takes no POST, so it is a receiver that refuses.
    own = new_cluster(servers=1, workers=0, config=f'[reports]\nwebhooks = ["{cluster.photos.url}"]')
    north, page = Tenant(own, own.url), desktop
    north.sign_in(page, "boss", "operator")
    page.goto(f"{own.url}/settings")

    def save(button, label, text):
        tap(page, button)
        page.get_by_role("dialog").get_by_label(label).fill(text)
        tap(page, "Save")
        expect(page.get_by_role("dialog")).to_have_count(0)

    tap(page, "Choose the recogniser")
    page.get_by_label("shelf-large").check()
    tap(page, "Save")
    expect(page.get_by_text("shelf-large reads the photos of new visits. No worker")).to_be_visible()
    assert north.api.put("/v1/visits/v", json={"store": "101"}).json()["recogniser"] == "shelf-large"
    assert north.api.put("/v1/environment/recogniser", json={"recogniser": "other"}).status_code == 400
    save("Change the retention", "Days", "3")
    assert north.api.get("/v1/environment/retention").json()["seconds"] == 3 * 86_400
    save("Make a token", "name", "crm")
    token = {"Authorization": f"Bearer {page.get_by_label('New token').input_value()}"}
    assert north.api.get("/v1/session", headers=token).json()["role"] == "reader"
    save("Set the webhook", "Address", f"{cluster.photos.url}hook")
    expect(page.get_by_label("Signing key")).to_have_value(re.compile(".{32}"))
    tap(page, "Send a test")
    expect(page.get_by_text("The test got")).to_contain_text("501")
    step(page, "settings")
    tap(page, "Revoke the token")
    tap(page, "Revoke")
    until("the token has ended", lambda: north.api.get("/v1/session", headers=token).status_code == 401)
    assert download(page, "visits.csv").decode("utf-8-sig").startswith("day,visit,store")


def test_the_photos_of_a_deleted_visit_go_to_a_new_one(north, phone, step):
    deleted = north.begin_visit(phone)
    phone.context.set_offline(True)
    choose(phone, 400, 401)
    tiles(phone, "", 2)
    tap(phone, "Done")
    north.api.delete(f"/v1/visits/{deleted}").raise_for_status()
    phone.context.set_offline(False)
    expect(phone.get_by_text("This visit was deleted")).to_be_visible()
    step(phone, "stranded")
    tap(phone, "Send to a new visit")
    tap(phone, "Mini Station")
    [visit] = until(
        "it is finished", lambda: [id for id, visit in north.visits().items() if visit["state"] == "complete"], 60
    )
    assert (north.widths(visit), north.visits()[visit]["store"]) == ([400, 401], "103")
    assert phone.request.post(f"{north.url}/v1/visits/{visit}/cancel").status == 403


def test_a_rep_cancels_a_visit_to_the_wrong_store_also_in_a_dead_spot(north, phone):
    wrong = north.begin_visit(phone)
    assert north.cluster.client("rep", north.environment).post(f"/v1/visits/{wrong}/cancel").status_code == 404
    phone.context.set_offline(True)
    choose(phone, 400)
    tiles(phone, "", 1)
    phone.once("dialog", lambda dialog: dialog.accept())
    tap(phone, "Cancel this visit")
    right = open_visit(phone, "103")
    phone.context.set_offline(False)
    until("only the right visit is left", lambda: list(north.visits()) == [right])


def test_head_office_approves_what_waits_at_once_and_reads_german(team, new_page, step):
    for visit in "ab":
        team.visit(visit, "101", (AISLE[2:], None))
        correct(team.cluster.client("rep", team.environment, name="page-rep"), visit)
    page, photos = new_page(), []
    page.on("request", lambda request: "/photos/" in request.url and photos.append(request.url))
    sign_in(page, team.cluster, team.environment, "view=corrections", "operator")
    expect(page.locator(".thumbnail img").first).to_have_js_property("naturalWidth", 160)
    step(page, "waiting")
    tap(page, "Approve these 2")
    expect(page.get_by_text("No correction waits")).to_be_visible()
    assert all("size=tiny&part=" in url for url in photos)
    team.view("share", "share", "store")
    page.locator(".menu .share").click()
    expect(page.locator(".breakdown tbody tr")).to_have_text([re.compile("Bero(?!Ours)"), re.compile("AlpaOurs")])
    tap(page, "Deutsch")
    expect(page.locator("html")).to_have_attribute("lang", "de")
    expect(page.locator("[data-figure=share] .value").first).to_have_text(re.compile(r"\d+,\d\s%"))
    for part in page.locator(".menu a").all():
        part.click()
        settle(page)
        assert page.evaluate("document.documentElement.scrollWidth") <= 360, part.inner_text()
