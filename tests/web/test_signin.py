"""Sign-in links, sessions, shared reports, the roles rep and monitor, and an operator's people."""

import json
import shutil
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import httpx
import pytest
from harness import ENVIRON, PROGRAMS, Cluster, events, until
from test_uploads import png


def made(answer: httpx.Response) -> dict[str, Any]:
    assert answer.status_code == 201, answer.text
    return dict(answer.json())


def web(cluster: Cluster, *flags: str) -> dict[str, Any]:
    return dict(json.loads(cluster.run("web", *flags, "-o", "json")))


def signed_in(cluster: Cluster, link: dict[str, Any]) -> httpx.Client:
    """A client whose only credential is the cookie that the link gives."""
    browser = cluster.client(None)
    answer = browser.post("/v1/session", json={"secret": link["secret"]})
    assert answer.status_code == 200, answer.text
    cluster.settle()
    return browser


def bearer(cluster: Cluster, token: str) -> httpx.Client:
    cluster.settle()
    client = cluster.client(None)
    client.headers["Authorization"] = f"Bearer {token}"
    return client


def statuses(cluster: Cluster, client: httpx.Client) -> set[int]:
    """What the living servers answer to the client's credentials."""
    cluster.settle()
    return {client.get(f"{server.url}/v1/session").status_code for server in cluster.living()}


def rebound(cluster: Cluster, credentials: Path, *words: object) -> subprocess.CompletedProcess[str]:
    command = [PROGRAMS / "rebound", "--server", cluster.addresses(), "--credentials", credentials, *words]
    environ = ENVIRON | {"XDG_CONFIG_HOME": str(credentials.parent)}
    return subprocess.run(list(map(str, command)), check=False, capture_output=True, text=True, env=environ, timeout=60)


def test_a_link_works_once_and_its_cookie_on_every_server(cluster: Cluster, environment: str) -> None:
    link = web(cluster, "--user", "ada", "--role", "rep", "--environment", environment)
    assert link["url"] == f"{cluster.leader().url}/signin#{link['secret']}"
    browser = cluster.client(None, server=cluster.followers()[0])
    answer = browser.post("/v1/session", json={"secret": link["secret"]}, headers={"Cookie": "rebound=ended"})
    session = answer.json()
    assert [session[key] for key in ("name", "role", "environment", "login")] == ["ada", "rep", environment, "session"]
    assert {"HttpOnly", "SameSite=Lax", "Path=/"} <= set(answer.headers["set-cookie"].split("; "))
    assert statuses(cluster, browser) == {200}

    again, unknown = (browser.post("/v1/session", json={"secret": secret}) for secret in (link["secret"], "0"))
    assert (again.status_code, again.json()) == (401, unknown.json())

    renewed = browser.get("/v1/session")
    assert renewed.json()["expires_at"] > session["expires_at"]
    assert 29 * 86_400 < int(renewed.headers["set-cookie"].split("Max-Age=")[1].split(";")[0]) <= 30 * 86_400
    assert browser.delete("/v1/session").status_code == 204
    assert statuses(cluster, browser) == {401}


@pytest.mark.parametrize("flags", [(), ("--user", "ada", "--role", "rep")], ids=["first admin", "rep"])
def test_signing_out_ends_every_copy_of_that_session_alone(new_cluster, flags):
    cluster = new_cluster(workers=0)
    phone, laptop = (signed_in(cluster, web(cluster, *flags)) for _ in range(2))
    copy = bearer(cluster, phone.cookies["rebound"])
    renewed = bearer(cluster, phone.get("/v1/session").cookies["rebound"])
    phone.put("/v1/visits/v1", json={"store": "S1"}).raise_for_status()
    guest = bearer(cluster, made(phone.post("/v1/visits/v1/shares"))["secret"])

    assert phone.delete(f"{cluster.followers()[0].url}/v1/session").status_code == 204
    assert statuses(cluster, copy) == statuses(cluster, renewed) == {401}
    assert copy.delete("/v1/session").status_code == guest.delete("/v1/session").status_code == 204

    for server in cluster.servers:
        server.kill()
    for server in cluster.servers:
        server.start()
    assert statuses(cluster, laptop) == statuses(cluster, guest) == {200}
    assert statuses(cluster, copy) == {401}


def test_signing_out_without_a_leader_clears_the_cookie_and_claims_no_more(new_cluster):
    cluster = new_cluster(workers=0)
    phone = signed_in(cluster, web(cluster, "--user", "ada", "--role", "rep"))
    program = bearer(cluster, cluster.token())
    last, other = cluster.followers()
    cluster.leader().kill()
    other.kill()
    assert phone.delete(f"{last.url}/v1/session").status_code == 503
    assert not phone.cookies
    for without_session in (phone, program):
        assert without_session.delete(f"{last.url}/v1/session").status_code == 204


def test_a_link_is_no_token_and_a_token_no_link(cluster: Cluster, environment: str) -> None:
    link = web(cluster, "--user", "ada", "--role", "rep", "--environment", environment)
    assert statuses(cluster, bearer(cluster, link["secret"])) == {401}
    token = cluster.token("reader", environment)
    assert cluster.client(None).post("/v1/session", json={"secret": token}).status_code == 401


def test_a_session_ends_with_a_revocation_or_another_role(cluster: Cluster, environment: str) -> None:
    operator = cluster.client("operator", environment)
    first = signed_in(cluster, made(operator.post("/v1/people/ada/links", json={"role": "rep"})))
    unused = made(operator.post("/v1/people/ada/links"))
    second = signed_in(cluster, made(operator.post("/v1/people/ada/links", json={"role": "submitter"})))
    assert (statuses(cluster, first), statuses(cluster, second)) == ({401}, {200})
    assert cluster.client(None).post("/v1/session", json={"secret": unused["secret"]}).status_code == 401
    assert operator.delete("/v1/people/ada").status_code == 204
    assert statuses(cluster, second) == {401}
    made(operator.post("/v1/people/ada/links", json={"role": "submitter"}))
    assert statuses(cluster, second) == {401}


def test_an_own_link_does_not_outlast_the_token_that_made_it(cluster: Cluster, environment: str) -> None:
    admin = cluster.client("admin", environment)
    token = made(admin.post("/v1/people/ada/tokens", json={"role": "operator", "seconds": 600}))
    program = bearer(cluster, token["token"])
    first = signed_in(cluster, made(program.post("/v1/session/links")))
    second = signed_in(cluster, made(first.post("/v1/people/ada/links")))
    assert second.get("/v1/session").json()["expires_at"] == program.get("/v1/session").json()["expires_at"]
    for client in (program, first):
        assert client.post("/v1/people/ada/tokens", json={"role": "operator"}).status_code == 403
    assert admin.delete(f"/v1/tokens/{token['id']}").status_code == 204
    assert statuses(cluster, first) == statuses(cluster, second) == {401}


def test_an_admins_session_leads_to_no_certificate(cluster: Cluster, tmp_path: Path) -> None:
    browser = signed_in(cluster, web(cluster))
    assert browser.get("/v1/session").json()["name"] == "root"
    assert browser.post("/v1/people/other/tokens", json={"role": "admin"}).status_code == 403
    # The first admin's certificate must still work after her link.
    folder = tmp_path / "credentials"
    cluster.run("user", "add", "has-ca", "--role", "reader", "--token", "--save", folder)
    (folder / "token").write_text(browser.cookies["rebound"])
    for words in (
        ["user", "add", "other", "--role", "reader"],
        ["worker", "token", "create"],
        ["operator", "snapshot", "save", tmp_path / "backup"],
    ):
        done = rebound(cluster, folder, *words)
        assert done.returncode != 0
        assert "session" in done.stderr or "gives a certificate" in done.stderr, done.stderr


def test_a_rep_has_only_her_own_visits(cluster: Cluster, environment: str) -> None:
    ada, bob = (cluster.client("rep", environment, name=name) for name in ("ada", "bob"))
    missing = bob.get("/v1/visits/v1").json()
    assert ada.put("/v1/visits/v1", json={"store": "S1"}).json()["rep"] == "ada"
    for method, path, body in (
        ("GET", "", None),
        ("GET", "/report", None),
        ("GET", "/photos", None),
        ("POST", "/done", None),
        ("POST", "/shares", None),
        ("PUT", "/answers/a1", {"verdict": "done"}),
    ):
        assert bob.request(method, f"/v1/visits/v1{path}", json=body).json() == missing, path
    same, other = (bob.put("/v1/visits/v1", json={"store": store}) for store in ("S1", "S2"))
    assert (same.status_code, same.json()) == (409, other.json())
    assert bob.put("/v1/visits/v2", json={"store": "S1", "rep": "ada"}).status_code == 403
    assert bob.put("/v1/visits/v2", json={"store": "S1", "recogniser": "digest"}).status_code == 403
    bob.put("/v1/visits/v2", json={"store": "S1"}).raise_for_status()
    assert [visit["id"] for visit in bob.get("/v1/visits").json()["visits"]] == ["v2"]
    assert bob.get("/v1/visits", params={"rep": "ada"}).json()["visits"] == []
    assert bob.put("/v1/visits/v2/photos/1", json={"url": cluster.photos.add(b"x")}).status_code == 403
    for path in ("/v1/jobs", "/v1/map/frame", "/v1/people", "/v1/reports"):
        assert bob.get(path).status_code == 403, path


def test_a_shared_link_opens_one_report_until_it_expires(cluster: Cluster, environment: str) -> None:
    ada = cluster.client("rep", environment, name="ada")
    for visit in ("v1", "v2"):
        ada.put(f"/v1/visits/{visit}", json={"store": "S1"}).raise_for_status()
    link = made(ada.post("/v1/visits/v1/shares"))
    assert link["url"] == f"{cluster.url}/shared#{link['secret']}"
    assert "<svg" in link["qr_svg"]
    guest = bearer(cluster, link["secret"])
    session = guest.get("/v1/session")
    assert (session.json()["role"], session.json()["visit"]) == ("guest", "v1")
    assert "set-cookie" not in session.headers
    for path in ("", "/report", "/photos"):
        assert [guest.get(f"/v1/visits/{visit}{path}").status_code for visit in ("v1", "v2")] == [200, 404], path
    for path in ("/v1/visits", "/v1/jobs", "/v1/stores", "/v1/people", "/v1/map/frame"):
        assert guest.get(path).status_code == 403, path
    for path in ("/v1/visits/v1/done", "/v1/visits/v1/shares", "/v1/session/links"):
        assert guest.post(path).status_code == 403, path
    assert guest.get("/v1/visits/v1", headers={"Rebound-Environment": "default"}).status_code == 403

    assert ada.post("/v1/visits/v1/shares", json={"seconds": 31 * 86_400}).status_code == 400
    begun = time.monotonic()
    brief = bearer(cluster, made(ada.post("/v1/visits/v1/shares", json={"seconds": 1}))["secret"])
    until("the link expires", lambda: statuses(cluster, brief) == {401})
    assert time.monotonic() - begun >= 1
    cluster.run("user", "revoke", "ada", "--environment", environment)
    assert statuses(cluster, guest) == {401}


def test_only_its_rep_and_her_guests_get_a_photo(cluster: Cluster, environment: str) -> None:
    ada, bob = (cluster.client("rep", environment, name=name) for name in ("ada", "bob"))
    pictures = {"v1": png(), "v2": png()}
    for visit, picture in pictures.items():
        ada.put(f"/v1/visits/{visit}", json={"store": "S1"}).raise_for_status()
        made(ada.put(f"/v1/visits/{visit}/photos/1", content=picture))
    guest = bearer(cluster, made(ada.post("/v1/visits/v1/shares"))["secret"])
    path = "/v1/visits/v1/photos/1"
    assert ada.get(path).content == guest.get(path).content == pictures["v1"]
    assert guest.get("/v1/visits/v2/photos/1").status_code == 404
    for client, status in ((bob, 404), (guest, 403)):
        assert client.put(path, content=png()).status_code == client.delete(path).status_code == status
    assert bob.get(path).status_code == 404


@pytest.mark.parametrize("end", ["is revoked", "signs out"])
def test_a_stream_ends_with_its_session(cluster: Cluster, environment: str, end: str) -> None:
    ada = signed_in(cluster, web(cluster, "--user", "ada", "--role", "rep", "--environment", environment))
    ada.put("/v1/visits/v1", json={"store": "S1"}).raise_for_status()
    with ada.stream("GET", "/v1/visits/v1/events") as response:
        stream = events(response)
        assert next(stream)[0] == "state"
        if end == "signs out":
            ada.delete("/v1/session").raise_for_status()
        else:
            cluster.run("user", "revoke", "ada", "--environment", environment)
        name, problem = list(stream)[-1]
    assert (name, problem["status"]) == ("problem", 401)


def test_an_operator_manages_only_her_environments_people(cluster: Cluster, environment: str) -> None:
    operator = cluster.client("operator", environment, name="olga")
    admin = cluster.client("admin", environment, name="boss")
    cluster.token("monitor", environment, "watcher")
    cluster.token("rep", cluster.new_environment(), "ada")
    token = made(operator.post("/v1/people/ada/tokens", json={"role": "rep"}))
    page = operator.get("/v1/people", params={"limit": 1}).json()
    ada = page["people"][0]
    assert (ada["name"], ada["by"], [one["id"] for one in ada["secrets"]]) == ("ada", "olga", [token["id"]])
    rest = operator.get("/v1/people", params={"cursor": page["next"]}).json()
    assert ([one["name"] for one in rest["people"]], rest["next"]) == (["olga"], None)

    for name, role in (("new", "admin"), ("new", "monitor"), ("boss", "rep"), ("watcher", "rep")):
        for what in ("links", "tokens"):
            assert operator.post(f"/v1/people/{name}/{what}", json={"role": role}).status_code == 403, (name, role)
    assert operator.post("/v1/people/boss/links").status_code == 403
    assert operator.delete("/v1/people/boss").status_code == 403
    people = {one["name"]: one for one in admin.get("/v1/people").json()["people"]}
    assert list(people) == ["ada", "boss", "olga", "watcher"]
    assert operator.delete(f"/v1/tokens/{people['boss']['secrets'][0]['id']}").status_code == 404
    assert cluster.client("operator").post("/v1/people/root/links", json={"role": "rep"}).status_code == 403
    assert cluster.client("submitter", environment).post("/v1/people/ada/links").status_code == 403
    assert operator.post("/v1/people/nobody/links").status_code == 400

    assert [operator.post("/v1/people/ada/links").status_code for _ in range(20)] == [201] * 19 + [429]
    assert operator.delete(f"/v1/tokens/{token['id']}").status_code == 204
    assert statuses(cluster, bearer(cluster, token["token"])) == {401}


def test_an_operator_uses_the_command_line(cluster: Cluster, environment: str, tmp_path: Path) -> None:
    olga = tmp_path / "olga"
    cluster.run("user", "add", "olga", "--environment", environment, "--role", "operator", "--token", "--save", olga)
    cluster.token("rep", "default", "ada")
    done = rebound(cluster, olga, "web", "--user", "ada", "--role", "rep", "--url", "https://shelves.example.com/")
    assert done.stdout.startswith("https://shelves.example.com/signin#"), done.stderr
    assert "█" in done.stderr
    added = rebound(cluster, olga, "user", "add", "ada", "--role", "rep", "--token")
    assert added.returncode == 0
    assert "default" not in added.stderr
    listed = json.loads(rebound(cluster, olga, "user", "list", "-o", "json").stdout)
    assert {one["environment"] for one in listed} == {environment}
    assert sorted(one["kind"] for one in listed if one["name"] == "ada") == ["link", "token", "user"]
    assert "only admins" in rebound(cluster, olga, "user", "revoke", "ada", "--environment", "default").stderr
    assert rebound(cluster, olga, "user", "revoke", "ada").returncode == 0


def test_a_monitor_sees_the_cluster_and_changes_nothing(cluster: Cluster, environment: str, tmp_path: Path) -> None:
    folder = tmp_path / "monitor"
    cluster.run("user", "add", "eye", "--environment", environment, "--role", "monitor", "--token", "--save", folder)
    cluster.settle()
    for words in ("operator status", "operator members", "worker list", "scale status", "cost report"):
        done = rebound(cluster, folder, *words.split())
        assert done.returncode == 0, (words, done.stderr)
    browser = signed_in(cluster, json.loads(rebound(cluster, folder, "web", "-o", "json").stdout))
    assert len(browser.get("/v1/map/frame").json()["servers"]) == 3
    for path in ("/v1/jobs", "/v1/visits", "/v1/visits/v1/report", "/v1/people"):
        assert browser.get(path).status_code == 403, path
    assert browser.post("/v1/fleet/freeze", json={"why": "test"}).status_code == 403
    assert browser.post("/v1/people/ada/links", json={"role": "rep"}).status_code == 403


def test_the_audit_log_has_links_and_neither_it_nor_a_log_a_secret(cluster: Cluster, environment: str) -> None:
    operator = cluster.client("operator", environment, name="olga")
    link = made(operator.post("/v1/people/ada/links", json={"role": "rep"}))
    ada = signed_in(cluster, link)
    ada.put("/v1/visits/v1", json={"store": "S1"}).raise_for_status()
    shared = made(ada.post("/v1/visits/v1/shares"))
    handle = ada.get("/v1/session").json()["handle"]
    operator.delete("/v1/people/ada").raise_for_status()
    exported = cluster.run("audit", "export")
    records = [one for one in map(json.loads, exported.splitlines()) if one["environment"] == environment]
    assert [(one["actor"], one["action"]) for one in records] == [
        ("olga", "user.set"),
        ("olga", "link.add"),
        (handle, "link.redeem"),
        (handle, "visit.open"),
        (handle, "call"),
        ("olga", "user.revoke"),
    ]
    assert records[4]["what"].startswith("Access/ShareReport: visit v1")
    written = exported + "".join(server.log.read_text() for server in cluster.servers)
    assert not [secret for secret in (link["secret"], shared["secret"], ada.cookies["rebound"]) if secret in written]


def test_without_tls_a_session_survives_the_leader_and_restarts(new_cluster: Callable[..., Cluster]) -> None:
    cluster = new_cluster(config='tls.mode = "off"', workers=0)
    browser = signed_in(cluster, web(cluster))
    assert browser.get("/v1/session").json()["role"] == "admin"
    leader = cluster.leader()
    leader.kill()
    assert statuses(cluster, browser) == {200}
    assert browser.get(f"{cluster.living()[0].url}/v1/people").status_code == 200
    leader.start()
    assert statuses(cluster, browser) == {200}


def test_a_restore_ends_the_sessions_of_users_whom_it_loses(
    new_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    cluster = new_cluster(servers=1, config='tls.mode = "off"', workers=0)
    ada = signed_in(cluster, web(cluster, "--user", "ada", "--role", "rep", "--environment", "default"))
    cluster.run("operator", "snapshot", "save", tmp_path / "backup")
    bob = signed_in(cluster, web(cluster, "--user", "bob", "--role", "rep", "--environment", "default"))
    server = cluster.servers[0]
    server.kill()
    shutil.rmtree(server.data)
    cluster.run("operator", "snapshot", "restore", tmp_path / "backup", "--config", server.config)
    server.start()
    assert (statuses(cluster, ada), statuses(cluster, bob)) == ({200}, {401})


def test_a_backup_without_the_authority_has_another_key(new_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    cluster = new_cluster(servers=1, workers=0)
    ada = signed_in(cluster, web(cluster, "--user", "ada", "--role", "rep", "--environment", "default"))
    assert statuses(cluster, ada) == {200}
    cluster.run("operator", "snapshot", "save", tmp_path / "backup")
    server = cluster.servers[0]
    server.kill()
    shutil.rmtree(server.data)
    cluster.admin = []
    cluster.run("operator", "snapshot", "restore", tmp_path / "backup", "--config", server.config)
    server.spawn("--create-authority")
    cluster.leader()
    assert statuses(cluster, ada) == {401}


def test_over_https_the_cookie_is_bound_to_the_host(new_cluster: Callable[..., Cluster]) -> None:
    config = '[web]\nplain = false\npublic_url = "https://shelves.example.com"'
    cluster = new_cluster(servers=1, config=config, workers=0)
    link = web(cluster)
    assert link["url"].startswith("https://shelves.example.com/signin#")
    browser = cluster.client(None, server=cluster.servers[0])
    cookie = browser.post("/v1/session", json={"secret": link["secret"]}).headers["set-cookie"]
    assert cookie.startswith("__Host-rebound=")
    assert cookie.endswith("; Secure")
    assert browser.get("/v1/session").status_code == 200
