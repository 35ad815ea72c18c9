"""Two tenants take turns in one browser. Their people have the same names."""

import re

import pytest
from harness import until
from playwright.sync_api import expect
from reps import choose, link, open_visit, tiles, use_link

TRACES = """async () => {
  const result = (request) => new Promise((resolve) => (request.onsuccess = () => resolve(request.result)));
  const database = await result(indexedDB.open("rebound"));
  const copies = await result(database.transaction("copies").objectStore("copies").getAllKeys());
  database.close();
  return [...copies, ...Object.keys(localStorage).filter((key) => /session|stores/.test(key))];
}"""


def read_report(tenant, page):
    visit = tenant.begin_visit(page)
    choose(page, 400)
    tenant.receives(visit, 400)
    tenant.api.post(f"/v1/visits/{visit}/done").raise_for_status()
    expect(page.locator(".report")).to_be_visible()
    until("the report is on the phone", lambda: any("/report" in key for key in page.evaluate(TRACES)))
    return visit


@pytest.mark.parametrize("old_tab", ["stays open", "is closed"])
def test_queued_photos_wait_for_their_owner(north, south, network, phone, old_tab):
    north.sign_in(phone)
    phone.get_by_role("link", name="New visit").click()
    store = phone.get_by_role("button", name="Hyper Centre")
    expect(store).to_be_visible()
    network.cut()
    store.click()
    choose(phone, 400)
    tiles(phone, "saved", 1)
    visit, tab = phone.url.split("=")[-1], phone.context.new_page()

    # No page sees this sign-in, so only the server can notice it.
    secret = link(south.cluster, south.environment).split("#")[1]
    assert tab.request.post(f"{south.cluster.url}/v1/session", data={"secret": secret}).ok
    if old_tab == "is closed":
        phone.close()
        phone = tab.context.new_page()
        phone.goto(f"{network.url}/rep")
        expect(phone.get_by_text("Not sent yet")).to_be_visible()
    network.heal()
    until("the page tries", lambda: south.visits() or phone.get_by_text("somebody else has signed in").count())
    assert not south.visits()

    own = south.begin_visit(tab)
    choose(tab, 500)
    south.receives(own, 500)
    assert (list(south.visits()), north.visits()) == ([own], {})
    north.sign_in(tab)
    north.receives(visit, 400)


def test_an_old_tab_of_an_operator_changes_nothing_for_the_next_tenant(north, south, desktop):
    for tenant in (north, south):
        link(tenant.cluster, tenant.environment)
    north.sign_in(desktop, "boss", "operator")
    desktop.get_by_role("listitem").filter(has_text="rep-1").get_by_role("button", name="Change").click()
    desktop.get_by_role("button", name="Revoke").click()
    secret = link(south.cluster, south.environment, name="boss", role="operator").split("#")[1]
    assert desktop.request.post(f"{south.url}/v1/session", data={"secret": secret}).ok
    with desktop.expect_response(lambda response: response.request.method == "DELETE") as revoked:
        desktop.get_by_role("dialog").get_by_role("button", name="Revoke").click()
    assert revoked.value.status == 401
    expect(desktop.get_by_role("link", name="Go on as")).to_contain_text(south.environment)


def test_a_late_answer_does_not_sign_the_earlier_person_in_again(north, south, network, desktop):
    north.sign_in(desktop, "boss", "operator")
    with network.holding("/v1/session") as waits:
        desktop.reload()
        assert waits.wait(60)
        # Chromium lets equal requests wait for each other, unless a route turns its cache off.
        tab = desktop.context.new_page()
        tab.route("**/unused", lambda route: route.continue_())
        south.sign_in(tab, "boss", "operator")
    expect(desktop.locator(".bar small")).to_be_visible()
    assert desktop.request.get(f"{network.url}/v1/session").json()["environment"] == south.environment


def test_each_request_of_a_page_names_its_person(north, network, desktop):
    read_report(north, desktop)
    north.sign_in(desktop, "boss", "operator")
    desktop.goto(f"{network.url}/office#view=feed")
    expect(desktop.locator("img.photo")).to_have_js_property("naturalWidth", 160)
    unnamed = {
        path for _, path, person in network.requests if not person and "?person=" not in path and "&person=" not in path
    }
    assert {path for path in unnamed if path.startswith("/v1/")} == {"/v1/session"}


@pytest.mark.parametrize("end", ["revoked while open", "revoked while closed", "signs out offline"])
def test_the_end_of_access_leaves_no_report_on_the_phone(north, network, phone, end):
    visit = read_report(north, phone)
    copy = {"Authorization": f"Bearer {phone.context.cookies()[0]['value']}"}
    if end == "signs out offline":
        tab = phone.context.new_page()
        tab.on("dialog", lambda dialog: dialog.accept())
        tab.goto(f"{network.url}/rep")
        network.cut()
        tab.get_by_role("button", name="Sign out").click()
    else:
        if end == "revoked while closed":
            phone.goto("about:blank")
        north.api.delete("/v1/people/rep-1").raise_for_status()
        north.cluster.settle()
        if end == "revoked while closed":
            phone.goto(f"{network.url}/rep", wait_until="commit")
            phone.wait_for_url(re.compile("/signin"))
    expect(phone.locator(".report")).to_be_hidden()
    until("the traces are gone", lambda: not phone.evaluate(TRACES))

    network.cut()
    later = phone.context.new_page()
    later.goto(f"{network.url}/rep#visit={visit}")
    expect(later.get_by_role("alert")).to_have_text("No connection.")
    network.heal()
    expect(later.get_by_role("heading", name="Sign in")).to_be_visible()
    assert later.request.get(f"{network.url}/v1/visits").status == 401
    assert later.request.get(f"{network.url}/v1/visits", headers=copy).status == 401


def test_signing_out_at_the_desk_erases_the_copies_too(north, desktop):
    north.sign_in(desktop, "boss", "operator")
    desktop.get_by_role("navigation").get_by_role("link", name="Visits").click()
    open_visit(desktop, "101")
    desktop.goto(north.url)
    assert desktop.evaluate(TRACES)
    desktop.get_by_role("button", name="Sign out").click()
    desktop.get_by_role("dialog").get_by_role("button", name="Sign out").click()
    expect(desktop.get_by_role("heading", name="Sign in")).to_be_visible()
    assert desktop.evaluate(TRACES) == []


def test_a_deleted_visit_leaves_the_phone(north, phone):
    visit = read_report(north, phone)
    north.api.delete(f"/v1/visits/{visit}").raise_for_status()
    expect(phone.locator(".report")).to_be_hidden()
    until("its copies are gone", lambda: not any(visit in key for key in phone.evaluate(TRACES)))


def test_a_scanner_does_not_spend_a_link_and_a_late_rep_learns_whom_to_ask(north, new_page):
    url = north.api.post("/v1/people/rep-1/links", json={"role": "rep"}).json()["url"]
    scanner, rep = new_page(), new_page()
    scanner.goto(url, wait_until="networkidle")
    assert not scanner.context.cookies()
    use_link(rep, url)
    expect(rep.get_by_role("link", name="New visit")).to_be_visible()
    scanner.get_by_role("button", name="Sign in").click()
    expect(scanner.get_by_text("Ask test-operator for a new link.")).to_be_visible()
    north.api.delete("/v1/people/rep-1").raise_for_status()
    north.cluster.settle()
    rep.reload(wait_until="commit")
    expect(rep.get_by_text("Ask test-operator for a new link.")).to_be_visible()


def test_the_api_takes_the_whole_line_of_a_token(cluster, environment):
    line = cluster.run("user", "add", "app", "--environment", environment, "--role", "reader", "--token", "-q").strip()
    cluster.settle()
    assert "/" in line
    for server in cluster.servers:
        answer = cluster.client(None, server=server).get("/v1/visits", headers={"Authorization": f"Bearer {line}"})
        assert answer.status_code == 200


def test_signing_out_offline_holds_when_the_storage_is_full(north, network, phone):
    north.sign_in(phone)
    phone.evaluate("""() => {
      for (let size = 1 << 23; size; size >>= 1) {
        try { localStorage.filler = (localStorage.filler ?? "") + "x".repeat(size); } catch {}
      }
    }""")
    network.cut()
    phone.on("dialog", lambda dialog: dialog.accept())
    with phone.expect_navigation():
        phone.get_by_role("button", name="Sign out").click()
    network.heal()
    expect(phone.get_by_role("heading", name="Sign in")).to_be_visible()
