"""Signing in with a company's provider: a real browser, three servers and `oidc-provider`."""

import re
import time

import httpx
import pytest
from harness import ROOT, Process, clusters, need, until
from playwright.sync_api import expect
from reps import Tenant, choose, link, open_visit, tiles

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
        """Sends the provider the accounts, and perhaps `rotate`, `down` or a `forgery` of its ID tokens."""
        httpx.put(self.issuer, json={"accounts": self.accounts} | state, trust_env=False, timeout=60).raise_for_status()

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


def test_only_a_link_connects_an_account_to_a_person(company, phone, desktop):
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


def test_an_operator_sets_the_provider_on_her_page(company, desktop, phone):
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
