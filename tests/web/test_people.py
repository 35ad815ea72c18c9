"""Long lists of people, and their invitations."""

import csv
import datetime
import io
import json
import subprocess
from collections.abc import Callable
from pathlib import Path

from harness import ENVIRON, PROGRAMS, Cluster
from playwright.sync_api import Page, expect
from test_map import button
from test_office import sign_in


def open_people(page: Page, cluster: Cluster, environment: str) -> None:
    sign_in(page, cluster, environment, role="operator")
    page.goto(cluster.url)


def hours_left(expires_at: str) -> int:
    left = datetime.datetime.fromisoformat(expires_at) - datetime.datetime.now(datetime.UTC)
    return round(left.total_seconds() / 3600)


def test_the_last_of_130_reps_can_be_found_and_revoked(new_cluster: Callable[..., Cluster], desktop: Page) -> None:
    cluster, page = new_cluster(servers=1, workers=0), desktop
    operator = cluster.client("operator")
    for number in range(130):
        operator.post(f"/v1/people/rep-{number:03}/links", json={"role": "rep"}).raise_for_status()
    page.route("**/v1/people?*", lambda route: route.continue_(url=route.request.url.replace("=1000", "=60")))
    open_people(page, cluster, "default")
    button(page, "Show more").click()
    expect(page.get_by_text("100 of 132")).to_be_visible()
    page.get_by_role("searchbox").fill("REP 129")
    expect(page.locator("main ul > li")).to_have_count(1)
    button(page, "Change").click()
    button(page, "Revoke").click()
    button(page.get_by_role("dialog"), "Revoke").click()
    expect(page.get_by_text("Nobody matches.")).to_be_visible()


def test_adding_a_person_changes_no_role_and_her_link_lasts_as_chosen(
    cluster: Cluster, environment: str, desktop: Page
) -> None:
    operator, page = cluster.client("operator", environment), desktop
    operator.post("/v1/people/desk/links", json={"role": "reader"}).raise_for_status()
    open_people(page, cluster, environment)
    button(page, "Add a person").click()
    page.get_by_label("Name").fill("desk")
    button(page, "Make the link").click()
    expect(page.get_by_role("alert")).to_contain_text("desk exists already, with the role reader")
    button(page, "Not now").click()
    button(page.get_by_role("listitem").filter(has_text="desk"), "New link").click()
    page.get_by_label("Valid for").select_option("3 days")
    page.get_by_label("End earlier links").check()
    button(page, "Make the link").click()
    expect(page.get_by_text("It is valid until")).to_be_visible()
    desk = operator.get("/v1/people").json()["people"][0]
    assert (desk["role"], [hours_left(one["expires_at"]) for one in desk["secrets"]]) == ("reader", [72])


def test_only_a_link_from_a_named_other_has_the_inviter(cluster: Cluster, environment: str) -> None:
    operator = cluster.client("operator", environment, name="Süd")
    secret = operator.post("/v1/people/rep-1/links", json={"role": "rep"}).json()["secret"]
    random, _, inviter = secret.partition(".")
    assert inviter == "U8O8ZA"
    tries = [cluster.client(None).post("/v1/session", json={"secret": one}) for one in (random, secret)]
    assert [one.status_code for one in tries] == [401, 200]
    of_root = json.loads(cluster.run("web", "--user", "rep-1", "--environment", environment, "-o", "json"))
    assert "." not in of_root["secret"] + operator.post("/v1/session/links").json()["secret"]


LIST = f"Name\tE-Mail\nSüd 1\ts@example.com\nsüd 1\t\npage-operator\t\n{'x' * 65}\t\nNord, 2\t\n"


def check_links(cluster: Cluster, text: str) -> None:
    rows = list(csv.DictReader(io.StringIO(text.removeprefix("\ufeff"))))
    assert [(row["name"], row["email"]) for row in rows] == [("Süd 1", "s@example.com"), ("Nord, 2", "")]
    for row in rows:
        session = cluster.client(None).post("/v1/session", json={"secret": row["url"].split("#")[1]}).json()
        assert (session["name"], session["role"], hours_left(row["expires_at"])) == (row["name"], "rep", 168)


def test_a_pasted_list_gives_codes_to_print_and_a_csv(
    cluster: Cluster, environment: str, phone: Page, check_accessibility: Callable[[Page], None]
) -> None:
    page = phone
    open_people(page, cluster, environment)
    button(page, "Invite a list").click()
    page.get_by_label("One person a line").fill(LIST)
    button(page, "Check the list").click()
    button(page, "Make 3 links").click()
    expect(page.get_by_role("alert").get_by_role("listitem")).to_contain_text(["line 2 too", "role operator", "64"])
    check_accessibility(page)
    with page.expect_download() as download:
        page.get_by_role("link", name="Download CSV").click()
    check_links(cluster, download.value.path().read_text())
    page.emulate_media(media="print")
    expect(page.get_by_role("listitem")).to_contain_text(["Süd 1", "Nord, 2"])
    assert (page.get_by_role("img", name="QR").count(), page.get_by_role("button").count()) == (2, 0)


def test_the_command_invites_a_list(cluster: Cluster, environment: str, tmp_path: Path) -> None:
    cluster.token("operator", environment, "page-operator")
    words = ["web", "--users", "-", "--environment", environment, "--ttl", "7d", "--csv"]
    command = [str(PROGRAMS / "rebound"), "--server", cluster.addresses(), *cluster.admin, *words]
    environ = ENVIRON | {"XDG_CONFIG_HOME": str(tmp_path)}
    done = subprocess.run(command, input=LIST.encode("utf-16"), capture_output=True, env=environ, timeout=60)
    assert [line[:4] for line in done.stderr.decode().splitlines()] == ["-:3:", "-:4:", "-:5:", "2 of"], done.stderr
    assert done.returncode == 2
    check_links(cluster, done.stdout.decode())
    again = subprocess.run(command, input="Süd 1", capture_output=True, text=True, env=environ, timeout=60)
    assert "-:1: `Süd 1` exists already" in again.stderr
