"""Signing in with a company's provider: a real browser, three servers and `oidc-provider`."""

import contextlib
import http.server
import json
import re
import shutil
import ssl
import subprocess
import threading
import time

import httpx
import pytest
import test_supervision
from harness import ROOT, Process, clusters, need, until
from playwright.sync_api import expect
from reps import Tenant, choose, link, open_visit, tiles

step = test_supervision.step
SIGN_IN = "Sign in with your company"


class Company(Tenant):
    """An environment with an issuer of its own, which knows the reps `a` and `b`."""

    def __init__(self, cluster, origin):
        super().__init__(cluster, cluster.url)
        self.issuer, self.page = f"{origin}/{self.environment}", f"{cluster.url}/signin/{self.environment}"
        self.accounts = {name: {"email": f"{name}@example.com", "groups": ["field"]} for name in "ab"}
        self.tell(rotate=True, redirects=[self.page])
        self.configure().raise_for_status()

    def configure(self, **changes):
        settings = {"issuer": self.issuer, "client_id": "rebound", "client_secret": "secret"}
        settings["roles"] = {"field": "rep", "office": "operator"}
        return self.api.put("/v1/environment/provider", json=settings | changes)

    def tell(self, **state):
        """Sends the provider the accounts, and perhaps `rotate`, `down`, `noIdToken` or a `forgery` of ID tokens."""
        httpx.put(self.issuer, json={"accounts": self.accounts} | state, trust_env=False, timeout=60).raise_for_status()

    def invite_operator(self, page):
        """She signs in by a link, and does not connect her account."""
        secret = link(self.cluster, self.environment, name="boss", role="operator").split("#")[1]
        self.cluster.settle()
        assert page.request.post(f"{self.url}/v1/session", data={"secret": secret}).ok
        page.goto(self.url)

    def go(self, page):
        page.goto(self.page)
        page.get_by_role("button", name=SIGN_IN).click()

    def enter(self, page, account="a"):
        self.go(page)
        log_in(page, account)
        return self.arrives(page)

    def arrives(self, page):
        expect(page.locator("html[data-kept] a[href='#new'], [role=alert]")).to_have_text("New visit")
        return self.session(page).json()

    def session(self, page):
        return page.request.get(f"{self.url}/v1/session")

    def people(self):
        return {person["name"]: person for person in self.api.get("/v1/people").json()["people"]}


def log_in(page, account):
    page.get_by_label("Account").fill(account)
    page.keyboard.press("Enter")


@pytest.fixture(scope="module")
def new_company(pytestconfig, tmp_path_factory):
    need("node", (ROOT / "node_modules/oidc-provider").exists(), "run `deploy/setup.sh node`")
    provider = Process(["node", ROOT / "tests/web/provider.js"], tmp_path_factory.mktemp("provider") / "provider.log")
    provider.start()
    try:
        port = until("the provider listens", lambda: re.search(r"port (\d+)\n", provider.log.read_text()))[1]
        with clusters(pytestconfig, tmp_path_factory) as start:
            cluster = start(config=f'[web]\nproviders = ["http://localhost:{port}/"]', workers=0)
            yield lambda: Company(cluster, f"http://localhost:{port}")
    finally:
        provider.kill()


@pytest.fixture
def company(new_company):
    return new_company()


def test_she_stays_one_person_through_a_new_address_a_new_key_and_a_new_leader(company, phone, step):
    first = company.enter(phone)
    assert (first["name"], first["role"], first["connected"]) == ("a@example.com", "rep", True)
    visit = open_visit(phone, "101")
    until("the visit is open", lambda: visit in company.visits())
    assert phone.request.post(f"{company.url}/v1/session/links").status == 403

    company.accounts["a"]["email"] = "New@example.com"
    company.tell(rotate=True)
    assert company.enter(phone)["id"] == first["id"]
    assert company.visits()[visit]["rep"] == "New@example.com"

    phone.goto(company.page)
    expect(phone.get_by_role("button", name=SIGN_IN)).to_be_visible()
    step(phone, "company")
    company.go(phone)
    expect(phone.get_by_label("Account")).to_be_visible()
    leader = company.cluster.leader()
    leader.kill()
    log_in(phone, "a")
    assert company.arrives(phone)["id"] == first["id"]
    leader.start()
    company.cluster.settle()
    assert "example.com" not in company.cluster.run("audit", "list", "-o", "json")


def test_a_provider_gives_nobody_a_name_that_looks_like_an_id(company, phone):
    company.accounts["a"]["email"] = "pid_3a9c41d2e0"
    company.tell()
    assert company.enter(phone)["name"] == "pid_3a9c41d2e0 (2)"

    company.enter(phone, "b")
    company.accounts["b"]["email"] = company.people()["pid_3a9c41d2e0 (2)"]["id"]
    company.tell()
    assert company.enter(phone, "b")["name"] == "b@example.com"
    logs = [server.log for server in company.cluster.servers]
    until("a server says why", lambda: any("the new name is reserved" in log.read_text() for log in logs))


def test_a_leaver_loses_access_but_neither_her_visit_nor_her_photos(company, phone, step):
    company.configure(check_seconds=5).raise_for_status()
    company.enter(phone)
    visit, account = open_visit(phone, "101"), company.accounts.pop("a")
    company.tell()
    until("she has no access", lambda: company.session(phone).status == 401, 20)
    assert company.people()["a@example.com"]["account"] == "refused"
    choose(phone, 400)
    tiles(phone, "", 1)
    phone.reload()
    expect(phone.get_by_text("sign in again after this visit")).to_be_visible()
    choose(phone, 401)
    tiles(phone, "", 2)
    step(phone, "company-ended")
    assert phone.url.endswith(visit)

    # Her address goes to a new colleague, who takes the same phone.
    company.accounts["b"] = account
    company.tell()
    assert company.enter(phone, "b")["name"] == "a@example.com"
    expect(phone.get_by_text("No visits in the last two weeks")).to_be_visible()
    company.accounts["a"] = account | {"email": "back@example.com"}
    company.tell()
    company.enter(phone)
    company.receives(visit, 400, 401)


def test_after_signing_out_the_next_person_must_log_in(company, phone):
    company.enter(phone)
    phone.once("dialog", lambda dialog: dialog.accept())
    phone.get_by_role("button", name="Sign out").click()
    phone.get_by_role("button", name=SIGN_IN).click()
    log_in(phone, "b")
    assert company.arrives(phone)["name"] == "b@example.com"


@pytest.mark.extra
def test_while_the_provider_is_down_sessions_last_for_the_grace_and_admins_get_in(company, phone, desktop):
    company.enter(phone)
    company.configure(check_seconds=5, grace_seconds=20).raise_for_status()
    ends = company.session(phone).json()["ends_at"]
    until("she is checked", lambda: company.session(phone).json()["ends_at"] < ends)
    company.tell(down=True)
    until("a check fails", lambda: company.api.get("/v1/environment/provider").json()["error"])
    assert company.session(phone).ok
    until("the grace ends", lambda: company.session(phone).status == 401)
    company.sign_in(desktop, "boss", "admin")
    company.tell(down=False)
    until("her session goes on", lambda: company.session(phone).ok)

    company.accounts["a"]["groups"] = ["office"]
    company.tell()
    until("her role follows", lambda: company.people()["a@example.com"]["role"] == "operator")
    company.accounts["a"] |= {"groups": [], "hasgroups": True}
    company.tell()
    until("the cause is named", lambda: "overage" in str(company.api.get("/v1/environment/provider").json()["error"]))
    until("she lapses", lambda: company.people()["a@example.com"]["account"] == "lapsed")
    company.api.delete("/v1/environment/provider").raise_for_status()
    until("she stays out", lambda: company.people()["a@example.com"]["account"] == "refused")


def test_a_link_connects_an_account_to_a_person(company, phone, desktop):
    invitation = link(company.cluster, company.environment, name="a@example.com")
    invited = company.people()["a@example.com"]["id"]
    assert company.enter(desktop)["name"] == "a@example.com (2)"
    phone.goto(invitation)
    phone.get_by_role("button", name="Sign in").click()
    phone.get_by_role("button", name="Connect your company account").click()
    log_in(phone, "b")
    assert (company.arrives(phone)["id"], company.people()["a@example.com"]["account"]) == (invited, "confirmed")

    company.api.delete(f"/v1/people/{invited}").raise_for_status()
    company.cluster.settle()
    company.go(phone)
    log_in(phone, "b")
    expect(phone.get_by_role("alert")).to_contain_text("revoked")
    company.api.delete("/v1/environment/provider").raise_for_status()
    until("the other account is disconnected", lambda: not company.session(desktop).json()["connected"])


def test_wrong_tokens_and_outsiders_are_refused(company, new_company, phone, desktop):
    other, now = new_company(), int(time.time())
    other.enter(desktop)
    company.accounts["b"]["groups"] = ["canteen"]
    for account, forgery, why in [
        ("a", {"copy": other.environment}, "Invalid issuer"),
        ("a", {"signer": other.environment}, "Signature"),
        ("a", {"aud": "another-app"}, "Invalid audiences"),
        ("a", {"nonce": "another"}, "Invalid nonce"),
        ("a", {"exp": now - 600}, "Expired"),
        ("a", {"auth_time": now - 600}, "just now"),
        ("b", None, "none of the groups"),
    ]:
        company.tell(forgery=forgery)
        company.go(phone)
        log_in(phone, account)
        expect(phone.get_by_role("alert")).to_contain_text(why)
        assert company.session(phone).status == 401
    assert list(company.people()) == ["test-operator"]

    answer = {
        "attempt": other.api.post(f"/v1/sign-in/{other.environment}", json={}).json()["attempt"],
        "code": "c",
        "state": "s",
    }
    assert "begun elsewhere" in other.api.put(f"/v1/sign-in/{company.environment}", json=answer).text
    assert "another sign-in" in other.api.put(f"/v1/sign-in/{other.environment}", json=answer).text
    company.tell(forgery={"exp": int(time.time()) - 60, "iat": now + 120})
    assert company.enter(phone)["role"] == "rep"


def test_an_operator_tests_and_sets_the_provider_on_her_page(company, desktop, phone, step):
    assert company.configure(roles={"it": "admin"}).json()["field"] == "roles"
    assert "[web] providers" in company.configure(issuer=company.cluster.photos.url).text
    company.api.delete("/v1/environment/provider").raise_for_status()
    company.sign_in(desktop, "boss", "operator")
    desktop.goto(f"{company.url}/settings")
    expect(desktop.get_by_label("redirect URI")).to_have_value(company.page)
    desktop.get_by_role("button", name="Set the provider").click()
    for label, text in {
        "Issuer": company.issuer,
        "Client ID": "rebound",
        "Client secret": "secret",
        "role rep": "x; field",
    }.items():
        desktop.get_by_label(label).fill(text)
    with desktop.context.expect_page() as opened:
        desktop.get_by_role("button", name="Test a sign-in").click()
    log_in(opened.value, "a")
    for found in ["a@example.com would get the role rep", "Leavers are noticed.", '["field"]']:
        expect(opened.value.get_by_text(found)).to_be_visible()
    step(opened.value, "sign-in-test")
    assert company.api.get("/v1/environment/provider").json()["provider"] is None
    assert (company.session(desktop).json()["name"], "a@example.com" in company.people()) == ("boss", False)
    step(desktop, "provider")
    desktop.get_by_role("button", name="Save").click()
    expect(desktop.get_by_text("within 60 minutes, or 24 hours")).to_be_visible()
    assert company.api.get("/v1/environment/provider").json()["provider"]["client_secret"] == ""
    assert company.enter(phone)["role"] == "rep"


def test_what_was_known_only_by_name_is_revoked_and_forgotten_too(company, phone):
    company.api.put("/v1/visits/v", json={"store": "101", "rep": "a@example.com"}).raise_for_status()
    company.api.post(f"/v1/people/{company.enter(phone)['id']}/forget").raise_for_status()
    assert company.visits()["v"]["rep"].startswith("(forgotten")
    assert (
        company.api.put("/v1/visits/w", json={"store": "101", "rep": "a@example.com"}).json()["rep"]
        == "a@example.com~2"
    )
    link(company.cluster, company.environment, name="b@example.com")
    company.api.delete("/v1/people/b@example.com").raise_for_status()
    company.go(phone)
    log_in(phone, "b")
    expect(phone.get_by_role("alert")).to_contain_text("revoked")


def test_a_mistyped_group_is_shown_first_raises_an_alarm_and_can_be_undone(company, phone, desktop, new_page, step):
    other = new_page()
    company.enter(phone)
    company.enter(other, "b")
    company.invite_operator(desktop)
    desktop.goto(f"{company.url}/settings")
    desktop.get_by_role("button", name="Set the provider").click()
    desktop.get_by_label("role rep").fill("Field")
    desktop.get_by_role("button", name="Save").click()
    warning = desktop.get_by_role("dialog", name="This concerns 2 people")
    expect(warning.get_by_role("listitem")).to_have_text([f"{name}@example.comloses access" for name in "ab"])
    step(desktop, "lock-out")
    assert company.session(phone).ok
    warning.get_by_role("button", name="Save anyway").click()

    until("both are out", lambda: [company.session(page).status for page in [phone, other]] == [401, 401])
    assert company.people()["a@example.com"]["account"] == "no-group"
    until("the alarm comes", lambda: "2 of 2 people have lost access" in company.cluster.attempt("check").stdout)
    company.go(other)
    log_in(other, "b")
    expect(other.get_by_role("alert")).to_contain_text("none of the groups")
    desktop.reload()
    expect(desktop.get_by_role("alert")).to_contain_text("2 are in none of the groups")
    desktop.get_by_text("Refused sign-ins (1)").click()
    expect(desktop.get_by_role("listitem").filter(has_text="b@example.com")).to_contain_text("Groups: field")
    step(desktop, "refusals")
    desktop.get_by_role("button", name="Undo the last change").click()
    desktop.get_by_role("button", name="Save").click()
    until("her session is back", lambda: company.session(phone).ok)


def test_an_operator_cannot_lock_herself_out(company, desktop):
    company.accounts["a"]["groups"] = ["office"]
    company.tell()
    company.go(desktop)
    log_in(desktop, "a")
    expect(desktop.get_by_role("heading", name="People", exact=True)).to_be_visible()
    settings = company.api.get("/v1/environment/provider").json()["provider"] | {"roles": {"Office": "operator"}}
    answer = desktop.request.put(f"{company.url}/v1/environment/provider", data=settings)
    assert "your own role" in answer.text()


def test_it_names_the_claim_and_audiences_and_a_check_needs_no_id_token(company, phone):
    company.accounts["a"] |= {"groups": [], "realm_access": {"roles": ["field"]}}
    company.tell(forgery={"aud": ["rebound", "project"], "azp": "rebound"})
    company.configure(role_claim="realm_access.roles", audiences=["project"], check_seconds=5).raise_for_status()
    assert company.enter(phone)["role"] == "rep"
    for group, role, state in [("office", "operator", {}), ("field", "rep", {"noIdToken": True})]:
        company.accounts["a"]["realm_access"]["roles"] = [group]
        company.tell(**state)
        until("her role follows", lambda role=role: company.people()["a@example.com"]["role"] == role)


@pytest.mark.parametrize("has_visited", [False, True])
def test_an_invited_person_and_her_account_are_joined(company, phone, desktop, has_visited):
    link(company.cluster, company.environment, name="a@example.com")
    if has_visited:
        company.api.put("/v1/visits/v", json={"store": "101", "rep": "a@example.com"}).raise_for_status()
    invited, connected = company.people()["a@example.com"]["id"], company.enter(phone)["id"]
    company.invite_operator(desktop)
    desktop.get_by_role("button", name="Same person as a@example.com? Join").click()
    desktop.get_by_role("dialog").get_by_role("button", name="Join").click()
    expect(desktop.get_by_role("listitem").filter(has_text="a@example.com")).to_have_count(1)
    her = company.enter(phone)
    assert (her["name"], her["id"]) == ("a@example.com", invited if has_visited else connected)


def test_a_colleagues_link_leads_through_the_sign_in_also_with_two_tabs(company, desktop, new_page):
    company.accounts["a"]["groups"] = ["office"]
    company.tell()
    company.go(desktop)
    log_in(desktop, "a")
    desktop.get_by_role("link", name="Head office").first.click()
    desktop.get_by_role("link", name="Prices").click()
    expect(desktop).to_have_url(re.compile("company=.*view=prices"))
    first = new_page()
    for tab in [first, first.context.new_page()]:
        tab.goto(desktop.url)
        tab.get_by_role("button", name=SIGN_IN).click()
        expect(tab.get_by_label("Account")).to_be_visible()
    log_in(first, "a")
    expect(first).to_have_url(desktop.url)


def test_a_forgotten_name_is_on_no_disk_in_no_new_backup_and_in_no_log(company, phone, desktop, tmp_path):
    cluster, names = company.cluster, [b"provided-7@example.com", b"subject-7", b"invited-7", b"renamed-7"]
    company.accounts["subject-7"] = {"email": "provided-7@example.com", "groups": ["field"]}
    company.tell()
    ids = [company.enter(phone, "subject-7")["id"]]
    company.sign_in(desktop, "invited-7", "rep")
    ids.append(company.session(desktop).json()["id"])
    for number, page in enumerate([phone, desktop]):
        assert page.request.put(f"{company.url}/v1/visits/v{number}", data={"store": "101"}).ok
    company.api.patch("/v1/people/invited-7", json={"name": "renamed-7"}).raise_for_status()
    # A restart moves what is in memory into the database's files.
    follower = next(server for server in cluster.servers if server is not cluster.leader())
    cluster.settle()
    follower.kill()
    follower.start()

    def found(*paths):
        files = [file for path in paths for file in [path, *path.rglob("*")]]
        contents = [content for file in files if (content := read(file))]
        return {name for name in names if any(name in content for content in contents)}

    def read(file):
        with contextlib.suppress(FileNotFoundError, IsADirectoryError):
            return file.read_bytes()

    def backup(name):
        cluster.run("operator", "snapshot", "save", tmp_path / name)
        return tmp_path / name

    assert found(follower.data) == set(names)
    assert found(backup("before")) == set(names) - {b"invited-7"}
    # It must catch up with what it has missed.
    follower.kill()
    for her in ids:
        company.api.post(f"/v1/people/{her}/forget").raise_for_status()
    follower.start()
    until("no disk has a name", lambda: not found(*(server.data for server in cluster.servers)))
    assert not found(backup("after"), *(server.log for server in cluster.servers))
    assert not any(name.decode() in cluster.run("audit", "export") for name in names)
    cluster.settle()


def test_a_private_authority_is_trusted_once_it_is_named(new_cluster, tmp_path):
    need("openssl", shutil.which("openssl"), "install the package openssl")
    make = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    for more in [
        "-subj /CN=authority -out authority.pem -keyout authority.key",
        "-subj /CN=provider -out server.pem -keyout server.key -CA authority.pem -CAkey authority.key"
        " -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1",
    ]:
        subprocess.run(f"{make} {more}".split(), cwd=tmp_path, check=True, capture_output=True)

    class Discovery(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            about = {"issuer": issuer, "authorization_endpoint": issuer, "jwks_uri": issuer, "keys": []}
            about |= {"response_types_supported": ["code"], "subject_types_supported": ["public"]}
            body = json.dumps(about | {"id_token_signing_alg_values_supported": ["RS256"]}).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "server.pem", tmp_path / "server.key")
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Discovery) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        issuer = f"https://127.0.0.1:{server.server_port}/"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        api = new_cluster(servers=1, workers=0, config=f'[web]\nproviders = ["{issuer}"]').client("operator")
        settings = {"issuer": issuer, "client_id": "rebound", "client_secret": "secret"}
        answers = [
            api.put("/v1/environment/provider", json=settings | {"authority": authority})
            for authority in ["", (tmp_path / "server.key").read_text(), (tmp_path / "authority.pem").read_text()]
        ]
        server.shutdown()
    assert [answer.json().get("field") for answer in answers] == ["issuer", "authority", None]
