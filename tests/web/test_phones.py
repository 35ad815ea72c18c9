"""The rep's page on phones whose storage, camera, clock or network goes wrong."""

import contextlib
import datetime
import re
from collections import Counter
from io import BytesIO

import pytest
from conftest import PHONE
from harness import until
from PIL import Image
from playwright.sync_api import Error, expect
from reps import choose, jpeg, link, open_visit, take, tiles, use_link
from test_shared_phones import TRACES

WATCH_DATABASE = """const open = IDBFactory.prototype.open;
IDBFactory.prototype.open = function (...given) {
  if (window.isBroken) throw new DOMException("lost", "UnknownError");
  const request = open.apply(this, given);
  request.addEventListener("success", () => (window.database = request.result));
  return request;
};"""
FILL_PHONE = """() => {
  IDBObjectStore.prototype.put = IDBObjectStore.prototype.add = () => {
    throw new DOMException("full", "QuotaExceededError");
  };
}"""
DELETE_DATABASE = """() => new Promise((resolve) => {
  window.database?.close();
  indexedDB.deleteDatabase("rebound").onsuccess = () => resolve();
})"""


@pytest.mark.parametrize("drop", ["database.close()", DELETE_DATABASE], ids=["closed", "deleted"])
def test_a_dropped_database_is_opened_again(north, network, phone, drop):
    phone.add_init_script(WATCH_DATABASE)
    visit = north.begin_visit(phone)
    network.cut()
    choose(phone, 400)
    tiles(phone, "saved", 1)
    phone.evaluate(drop)
    choose(phone, 401)
    tiles(phone, "saved", 2)
    phone.reload()
    network.heal()
    north.receives(visit, 400, 401)


@pytest.mark.parametrize(
    ("fault", "cause"),
    [("isBroken = true; database.close()", "does not let this page save"), (FILL_PHONE, "The phone is full")],
    ids=["broken", "full"],
)
def test_a_photo_that_cannot_be_saved_is_sent_directly(north, network, phone, step, fault, cause):
    phone.add_init_script(WATCH_DATABASE)
    visit = north.begin_visit(phone)
    network.cut()
    phone.evaluate(fault)
    choose(phone, 400)
    expect(phone.get_by_text(cause)).to_be_visible()
    tiles(phone, "unsaved", 1)
    step(phone, "unsaved")
    network.heal()
    north.receives(visit, 400)
    expect(phone.get_by_text(cause)).to_be_hidden()


def test_photos_that_went_with_the_database_are_named(north, network, phone, step):
    north.begin_visit(phone)
    network.loses_answer = lambda method, path: method != "GET"
    choose(phone, 400, 401)
    tiles(phone, "saved", 2)
    phone.goto(f"{network.url}/healthz")
    phone.evaluate(DELETE_DATABASE)
    phone.goto(f"{network.url}/rep")
    expect(phone.get_by_role("alert")).to_contain_text(re.compile("2 photos are missing.*400.jpg.*401.jpg"))
    step(phone, "missing")
    phone.get_by_role("button", name="Understood").click()
    expect(phone.get_by_role("alert")).to_be_hidden()


def test_a_reload_at_the_first_tile_keeps_all_eight_photos(north, phone):
    visit = north.begin_visit(phone)
    with phone.expect_navigation():
        phone.evaluate("""() => new MutationObserver((_, observer) => {
          if (document.querySelector(".tiles [data-state]")) location.reload(observer.disconnect());
        }).observe(document.body, {childList: true, subtree: true})""")
        choose(phone, *range(2000, 2008), height=1000)
    north.receives(visit, *range(2000, 2008))


def test_what_an_earlier_release_has_queued_arrives(north, network, phone):
    north.sign_in(phone)
    phone.goto(f"{network.url}/healthz")
    # That release wrote her name, which is the handle of everybody whom it knew.
    handle = phone.evaluate("async () => (await (await fetch('/v1/session')).json()).handle")
    phone.evaluate(
        """([owner, bytes]) => new Promise((resolve) => (indexedDB.open("rebound", 1).onsuccess = ({target}) => {
          const outbox = target.result.transaction("outbox", "readwrite").objectStore("outbox");
          const all = {owner: JSON.stringify(owner), visit: "v", method: "PUT"};
          const jpeg = new Uint8Array(bytes).buffer;
          outbox.add({...all, kind: "open", url: "/v1/visits/v", json: {store: "101", date: "2026-01-05"}});
          outbox.add({...all, kind: "photo", url: "/v1/visits/v/photos/p", subject: "p", jpeg});
          outbox.add({...all, kind: "done", url: "/v1/visits/v/done", method: "POST"});
          outbox.transaction.oncomplete = () => resolve();
        }))""",
        [[north.environment, handle], list(jpeg(40))],
    )
    phone.goto(f"{network.url}/rep")
    until("the visit is complete", lambda: north.visits().get("v", {}).get("state") == "complete")
    assert north.widths("v") == [40]


def test_a_slow_upload_shows_progress_and_goes_on_where_it_broke_off(north, network, phone, step):
    visit = north.begin_visit(phone)
    network.bytes_a_second, network.cut_at = 64_000 / 8, 70_000
    choose(phone, 500)
    expect(phone.locator(".tiles")).to_contain_text(re.compile(r"Sending \d+%"))
    step(phone, "progress")
    tiles(phone, "saved", 1)
    phone.reload()
    network.heal()
    north.receives(visit, 500)
    assert 70_000 < network.sent < len(north.photos(visit)[0]) + 10_000


def test_a_slow_answer_is_read_to_its_end_and_a_silent_one_is_given_up(network, phone):
    size = len(phone.request.get(f"{network.url}/v1/openapi.json").body())
    phone.goto(f"{network.url}/healthz")
    phone.evaluate("import('/assets/common/api.js').then(({call}) => void (window.call = call))")
    ask = "call('/v1/openapi.json', {silenceMs: 3000}).then((api) => api.info.title, (problem) => problem.message)"
    network.answer_bytes_a_second = size / 4
    assert phone.evaluate(ask) == "Rebound"
    network.answer_bytes_a_second = 100
    assert phone.evaluate(ask) == "The server cannot be reached."


def test_a_server_without_tus_gets_the_whole_photo(north, network, phone):
    visit = north.begin_visit(phone)
    network.change_path = lambda path: path.replace("/uploads", "/unknown")
    choose(phone, 400)
    north.receives(visit, 400)


def test_a_firewall_that_refuses_patch_gets_the_whole_photo(north, phone):
    visit = north.begin_visit(phone)
    phone.route(
        "**/v1/uploads/*", lambda one: one.fulfill(status=405) if one.request.method == "PATCH" else one.fallback()
    )
    choose(phone, 400)
    expect(phone.locator(".tiles")).to_contain_text(re.compile("Received|Read|Take again"))
    north.receives(visit, 400)


def test_a_portal_neither_refuses_nor_confirms_a_photo_nor_signs_her_out(north, network, phone):
    visit, statuses = north.begin_visit(phone), [403, 401, 404, 200, 302, 511]
    for count, status in enumerate(statuses, 1):
        network.portal = status
        choose(phone, status)
        expect(phone.get_by_text("This Wi-Fi may want a sign-in")).to_be_visible()
        tiles(phone, "saved", 1)
        network.heal()
        north.receives(visit, *statuses[:count])


def test_her_stores_are_found_offline_and_an_unknown_one_takes_a_second_tap(north, network, phone, step):
    rows = "".join(f"A{number:04},Market {number},\n" for number in range(5100))
    north.import_stores(f"store,name,rep\n{rows}Z1,Café Zuid,rep-1\n", 1)
    north.sign_in(phone)
    phone.wait_for_load_state("networkidle")
    network.cut()
    phone.reload()
    phone.get_by_role("link", name="New visit").click()
    expect(phone.get_by_text("There are more stores.")).to_be_visible()
    for typed, found in [("cafe", "Café Zuid"), ("market 4321", "A4321"), ("Nowhere", "not listed")]:
        phone.get_by_role("searchbox").fill(typed)
        expect(phone.locator(".stores button")).to_have_text([re.compile(found)])
    phone.locator(".stores button").click()
    expect(phone.get_by_role("dialog")).to_contain_text("knows no store “Nowhere”")
    step(phone, "unknown-store")
    phone.get_by_role("button", name="Use this number").click()
    network.heal()
    assert [visit["store"] for visit in until("the visit arrives", north.visits).values()] == ["Nowhere"]


def test_the_phone_and_the_server_find_a_store_however_she_types_it(north, network, phone):
    north.import_stores("store,name,city\n101,Baker's,Leeds\n202,Markt,Gießen\n303,Sklep,Łódź\n", 1)
    north.sign_in(phone)
    phone.get_by_role("link", name="New visit").click()
    expect(phone.locator(".stores button")).to_have_count(3)
    until("the stores are on the phone", lambda: "stores" in phone.evaluate(TRACES))
    network.cut()
    for typed, found in [
        ("baker\u2019s", "101"),
        ("giessen", "202"),
        ("lodz", "303"),
        ("0202", "202"),
        ("bakers", "101"),
    ]:
        phone.get_by_role("searchbox").fill(typed)
        expect(phone.locator(".stores button")).to_have_text([re.compile(rf"(?<!0){found}")])
        assert [one["store"] for one in north.api.get("/v1/stores", params={"search": typed}).json()["stores"]] == [
            found
        ]
    phone.get_by_role("searchbox").fill("10")
    expect(phone.locator(".stores button")).to_contain_text(["Baker's", "not listed"])


def test_her_list_reads_all_its_pages(north, network, phone):
    for visit in "abc":
        north.api.put(f"/v1/visits/{visit}", json={"store": "101", "rep": "rep-1"}).raise_for_status()
    network.change_path = lambda path: path.replace("limit=500", "limit=2")
    north.sign_in(phone)
    expect(phone.locator("main li")).to_have_count(3)


def publish_release(network, name):
    """The servers now have only a release in which two modules have changed together."""

    def change(path, body):
        for old, new in [
            ("StorePicker", f"Picker{name}"),
            ('"New visit"', f'"{name}"'),
            ("/assets/@", f"/assets/@{name}"),
        ]:
            body = body.replace(old.encode(), new.encode())
        return body

    network.change_body = change
    network.change_path = lambda path: path.replace("/@", "/@gone").replace(f"/@gone{name}", "/@")


def wake_until(phone, what, condition):
    """The page looks for a release whenever the phone gets a network."""

    def holds():
        # The page may be reloading.
        with contextlib.suppress(Error):
            return phone.evaluate("dispatchEvent(new Event('online'))") and condition()

    until(what, holds, 90, 0.5)


def test_a_release_arrives_whole(north, network, phone):
    north.sign_in(phone)
    lost = []
    network.loses_answer = lambda method, path: path.endswith("/stores.js") and not lost.append(path)
    publish_release(network, "Second")
    wake_until(phone, "one file of the release is lost", lambda: lost)
    phone.reload()
    expect(phone.get_by_role("link", name="New visit")).to_be_visible()

    network.loses_answer = lambda method, path: False
    for name in ("Second", "Third"):
        publish_release(network, name)
        wake_until(phone, "the open tab has the new release", phone.get_by_role("link", name=name).count)
    network.cut()
    phone.reload()
    expect(phone.get_by_role("link", name="Third")).to_be_visible()
    until("two releases are kept", lambda: sum("@" in name for name in phone.evaluate("caches.keys()")) == 2)


def saves_release(phone, is_second):
    newest = "caches.match('/rep/newest', {ignoreVary: true}).then((page) => page.text())"
    wake_until(phone, "the release is saved", lambda: ("@Second" in phone.evaluate(newest)) == is_second)


def test_an_open_tab_keeps_its_worker_through_a_release_and_a_rollback(north, network, phone):
    """Chromium may lose a reload that meets a change of workers."""
    north.begin_visit(phone)
    phone.evaluate("void (window.first = navigator.serviceWorker.controller)")
    for is_second in (True, False, True):
        publish_release(network, "Second") if is_second else network.heal()
        saves_release(phone, is_second)
    assert phone.evaluate("first.state") == "activated"
    network.cut()
    phone.get_by_role("link", name="Visits").click()
    expect(phone.get_by_role("link", name="Second")).to_be_visible()


def test_a_worker_that_has_saved_no_newest_page_is_replaced_in_an_open_tab(north, network, phone):
    north.begin_visit(phone)
    phone.evaluate("window.first = navigator.serviceWorker.controller; caches.delete('/rep/newest')")
    publish_release(network, "Second")
    saves_release(phone, True)
    browser = phone.context.new_cdp_session(phone)
    browser.send("ServiceWorker.enable")

    def has_taken_over():
        # Chromium keeps an old worker for minutes if requests reach it at this moment.
        browser.send("ServiceWorker.stopAllWorkers")
        return phone.evaluate("first.state") == "redundant"

    until("the new worker takes over, although the tab stays open", has_taken_over, 60, 0.5)


def test_a_release_waits_for_the_end_of_a_visit_but_not_for_a_busy_worker(north, network, phone):
    north.begin_visit(phone)
    other = phone.context.new_page()
    other.goto(phone.url)
    with network.holding("/assets/slow"):
        other.evaluate("void fetch('/assets/slow').catch(() => {})")
        phone.evaluate("window.isFirstLoad = true")
        publish_release(network, "Second")
        waits = "navigator.serviceWorker.getRegistration().then((one) => Boolean(one.waiting))"
        wake_until(phone, "the new worker waits for the old one", lambda: phone.evaluate(waits))
        assert phone.evaluate("window.isFirstLoad")
        phone.get_by_role("link", name="Visits").click()
        expect(phone.get_by_role("link", name="Second")).to_be_visible()


def test_a_page_with_a_lost_file_says_so_and_loads_again(network, desktop):
    network.loses_answer = lambda method, path: path.endswith("/ui.js")
    desktop.goto(f"{network.url}/signin")
    expect(desktop.get_by_role("alert")).to_contain_text("has not arrived whole")
    network.heal()
    expect(desktop.get_by_role("heading", name="Sign in")).to_be_visible()


def test_a_page_loads_while_two_of_three_servers_have_another_release(network, desktop):
    asked = Counter()

    def to_next_server(path):
        asked[path] += 1
        return path.replace("/@", "/@other-") if asked[path] < 3 else path

    network.change_path = to_next_server
    desktop.goto(f"{network.url}/signin")
    expect(desktop.get_by_role("heading", name="Sign in")).to_be_visible()
    assert (asked["/signin"], {count for path, count in asked.items() if path.endswith(".js")}) == (1, {3})


def test_report_and_map_show_behind_a_proxy_that_holds_events_back(north, network, phone, desktop):
    network.holds_events = True
    visit = north.begin_visit(phone)
    choose(phone, 400)
    north.receives(visit, 400)
    north.api.post(f"/v1/visits/{visit}/done").raise_for_status()
    expect(phone.locator(".report")).to_be_visible()
    expect(phone.get_by_text("No connection.")).to_be_hidden()
    north.sign_in(desktop, "boss", "operator")
    desktop.goto(f"{network.url}/map")
    expect(desktop.locator(".answer strong").first).to_be_visible()


def test_done_scrolls_to_the_progress(north, network, phone):
    north.begin_visit(phone)
    network.cut()
    choose(phone, *range(40, 56))
    tiles(phone, "", 16)
    phone.locator(".tiles li").last.scroll_into_view_if_needed()
    phone.get_by_role("button", name="Done").click()
    expect(phone.get_by_text("The report follows.")).to_be_in_viewport()


def test_a_scrambled_canvas_sends_the_photo_as_it_was_taken(north, phone):
    phone.add_init_script("""const toBlob = HTMLCanvasElement.prototype.toBlob;
    HTMLCanvasElement.prototype.toBlob = function (...given) {
      const context = this.getContext("2d");
      context.fillStyle = "green";
      for (let left = 0; left < this.width; left += 8) context.fillRect(left, 0, 4, this.height);
      toBlob.apply(this, given);
    };""")
    visit = north.begin_visit(phone)
    choose(phone, 400)
    north.receives(visit, 400)
    assert Image.open(BytesIO(north.photos(visit)[0])).tobytes() == Image.open(BytesIO(jpeg(400))).tobytes()


def test_heic_gets_advice(north, phone, step):
    north.begin_visit(phone)
    heic = b"\0\0\0\x18ftypheic\0\0\0\0mif1heic" + bytes(100)
    phone.locator("input[multiple]").set_input_files({"name": "a.jpg", "mimeType": "image/jpeg", "buffer": heic})
    expect(phone.get_by_role("alert")).to_contain_text(re.compile("a.jpg: .*HEIC.*set the camera to JPEG"))
    step(phone, "heic")


def today():
    return datetime.datetime.now(datetime.UTC).date().isoformat()


@pytest.mark.parametrize("days", [3 * 365, 1, -3 * 365])
def test_a_wrong_clock_does_not_date_the_visit(north, new_page, days):
    phone, before = new_page(**PHONE, timezone_id="UTC"), today()
    phone.clock.set_system_time(datetime.datetime.now(datetime.UTC) + datetime.timedelta(days))
    visit = north.begin_visit(phone)
    assert north.visits()[visit]["date"] in (before, today())
    phone.get_by_role("link", name="Visits").click()
    phone.reload()
    expect(phone.locator("main li")).to_have_count(1)


def test_no_client_dates_a_visit_in_the_future(north, cluster):
    before, here = today(), ["--in-environment", north.environment]
    north.api.put("/v1/visits/app", json={"store": "101", "date": "9999-12-31"}).raise_for_status()
    for label in ("date", "visit.today"):
        labels = {"visit": label, label: "2099-01-01"}
        job = {"recogniser": "digest", "photos": [cluster.photos.add(b"x")], "labels": labels}
        north.api.post("/v1/jobs", json=job).raise_for_status()
    assert [visit["date"] in (before, today()) for visit in north.visits().values()] == [True] * 3
    with pytest.raises(AssertionError, match="cannot be in the future"):
        cluster.run(*here, "visit", "open", "typed", "--store", "101", "--date", "2099-01-01")


@pytest.mark.parametrize(("first", "then"), [(0, -1000), (-1000, 0)], ids=["reset", "put right"])
def test_a_clock_that_changes_offline_does_not_date_the_visit(north, network, new_page, first, then):
    phone, now = new_page(**PHONE, timezone_id="UTC"), datetime.datetime.now(datetime.UTC)
    phone.clock.set_system_time(now + datetime.timedelta(first))
    north.begin_visit(phone)
    network.cut()
    phone.clock.set_system_time(now + datetime.timedelta(then))
    phone.goto(f"{network.url}/rep")
    visit = open_visit(phone, "101")
    expect(phone.locator(".top small")).to_contain_text(re.compile(f"{now.year}|{today()[:4]}"))
    network.heal()
    assert until("it arrives", lambda: north.visits().get(visit))["date"] in (now.date().isoformat(), today())


def test_a_visit_that_always_fails_holds_back_no_other(north, phone):
    failing = north.begin_visit(phone)
    phone.route(f"**/{failing}/photos/**", lambda route: route.fulfill(status=503))
    choose(phone, 400)
    tiles(phone, "saved", 1)
    phone.get_by_role("link", name="Visits").click()
    other = open_visit(phone, "103")
    choose(phone, 401)
    expect(phone.locator(".tiles")).to_contain_text(re.compile("Received|Read|Take again"))
    phone.unroute_all()
    north.receives(other, 401)
    north.receives(failing, 400)


def test_a_photo_that_another_tab_sends_first_does_not_stop_this_tab(north, phone):
    visit, tab = north.begin_visit(phone), phone.context.new_page()
    phone.evaluate("""() => {
      const read = Blob.prototype.arrayBuffer, held = new Promise((resolve) => (window.goOn = resolve));
      let count = 0;
      Blob.prototype.arrayBuffer = async function () {
        if (!(this instanceof File) && ++count === 2) await held;
        return read.call(this);
      };
      new BroadcastChannel("outbox").onmessage = () => (window.hasHeard = true);
    }""")
    choose(phone, 400, 401)
    tab.goto(phone.url)
    until("the other tab has sent the first", lambda: phone.evaluate("window.hasHeard"))
    tab.close()
    phone.evaluate("goOn()")
    north.receives(visit, 400, 401)


@pytest.mark.parametrize("fault", ["hangs", "ends the tab"])
def test_a_photo_that_the_browser_never_decodes_goes_as_it_was_taken(north, phone, fault):
    phone.add_init_script("createImageBitmap = () => new Promise(() => (window.isDecoding = true))")
    phone.clock.install()
    visit = north.begin_visit(phone)
    choose(phone, 400)
    for _ in range(3):
        until("the page decodes", lambda: phone.evaluate("window.isDecoding && delete window.isDecoding"))
        phone.clock.fast_forward(30_000) if fault == "hangs" else phone.reload()
    north.receives(visit, 400)


def test_a_silent_database_is_waited_for_only_once(north, phone):
    phone.clock.install()
    visit = north.begin_visit(phone)
    phone.evaluate("""() => {
      IDBDatabase.prototype.transaction = () => ({objectStore: () => new Proxy({}, {get: () => () => ({})})});
    }""")
    choose(phone, 400)
    until("the photo shows", lambda: phone.clock.fast_forward(4000) or phone.locator(".tiles [data-state]").count())
    choose(phone, 401)
    expect(phone.locator(".tiles [data-state]")).to_have_count(2, timeout=12_000)
    north.receives(visit, 400, 401)


def test_photos_in_a_database_that_does_not_open_are_not_called_missing(north, network, phone):
    visit = north.begin_visit(phone)
    network.cut()
    choose(phone, 400)
    tiles(phone, "saved", 1)
    phone.add_init_script(f"{WATCH_DATABASE} window.isBroken = true;")
    phone.reload()
    expect(phone.get_by_role("alert")).to_contain_text(re.compile("may still be on this phone.*400.jpg"))
    phone.evaluate("isBroken = false")
    network.heal()
    north.receives(visit, 400)
    expect(phone.get_by_role("alert")).to_be_hidden()


def test_a_photo_that_has_arrived_unconfirmed_is_not_called_missing(north, network, phone):
    visit = north.begin_visit(phone)
    network.loses_answer = lambda method, path: method in ("PATCH", "HEAD")
    choose(phone, 40, 41)
    north.receives(visit, 40)
    phone.goto(f"{network.url}/healthz")
    phone.evaluate(DELETE_DATABASE)
    phone.goto(f"{network.url}/rep")
    expect(phone.get_by_role("alert")).to_contain_text(re.compile("1 photo is missing.*41.jpg"))


@pytest.mark.parametrize("answer", [{"status": 204}, {"json": {"captive": True}}], ids=["empty", "JSON"])
def test_a_portal_without_a_page_does_not_confirm_a_visit(north, phone, answer):
    north.sign_in(phone)
    phone.route("**/v1/visits/*", lambda route: route.fulfill(**answer), times=1)
    visit = open_visit(phone, "101")
    choose(phone, 400)
    tiles(phone, "", 1)
    north.receives(visit, 400)


def test_the_page_is_saved_for_dead_spots_after_a_first_attempt_broke_off(north, network, phone):
    lost = []
    network.loses_answer = lambda method, path: path.endswith("/index.html") and not lost.append(path)
    use_link(phone, link(north.cluster, north.environment, network.url))
    until("the attempt breaks off", lambda: phone.wait_for_selector(".top") and lost)
    until("it is given up", lambda: phone.evaluate("navigator.serviceWorker.getRegistration().then((one) => !one)"))
    network.heal()
    expect(phone.locator("html[data-kept]")).to_be_attached()


def test_a_browser_that_blocks_storage_gets_advice(network, browser):
    with browser.new_context() as context:
        page = context.new_page()
        page.add_init_script("Object.defineProperty(window, 'localStorage', {get() { throw new Error('denied'); }})")
        page.goto(f"{network.url}/signin")
        expect(page.get_by_role("alert")).to_contain_text("Allow cookies and site data")


def test_photos_that_she_removed_or_took_again_offline_may_be_refused(north, network, phone, tmp_path):
    visit, refused = north.begin_visit(phone), set()

    def refuse_two(route):
        if network.is_cut:
            route.abort()
        elif len(refused) < 2:
            refused.add(route.request.url)
            route.fulfill(status=413)
        else:
            route.fallback()

    # The route comes before the first photo. It would miss an attempt that is on its way already.
    phone.route("**/uploads", refuse_two)
    network.cut()
    choose(phone, 400, 401)
    phone.locator(".tiles button").first.click()
    phone.get_by_role("button", name="Remove").click()
    tiles(phone, "saved", 1)
    phone.locator(".tiles button").click()
    (tmp_path / "again.jpg").write_bytes(jpeg(402))
    take(phone, tmp_path / "again.jpg", "Take again")
    expect(phone.locator(".tiles img")).to_have_js_property("naturalWidth", 402)
    network.heal()
    expect(phone.locator(".tiles")).to_contain_text(re.compile("Received|Read|Take again"))
    north.receives(visit, 402)
    expect(phone.get_by_role("button", name="Discard")).to_be_hidden()


def test_a_photo_may_be_refused_while_the_phone_stores_its_retake(north, network, phone, tmp_path):
    visit = north.begin_visit(phone)
    (tmp_path / "broken.jpg").write_bytes(jpeg(400)[:40])
    (tmp_path / "again.jpg").write_bytes(jpeg(401))
    network.cut()
    take(phone, tmp_path / "broken.jpg")
    tiles(phone, "saved", 1)
    phone.evaluate("""() => {
      const held = new Promise((resolve) => (window.goOn = resolve));
      File.prototype.arrayBuffer = function () {
        return held.then(() => Blob.prototype.arrayBuffer.call(this));
      };
    }""")
    phone.locator(".tiles button").click()
    take(phone, tmp_path / "again.jpg", "Take again")
    expect(phone.locator(".tiles .skeleton")).to_be_attached()
    network.heal()
    tiles(phone, "refused", 1)
    phone.evaluate("goOn()")
    expect(phone.get_by_text("has refused a photo")).to_be_hidden()
    north.receives(visit, 401)
