"""Ids and names of people, forgetting one, and deleting a photo."""

import json
import zipfile
from io import BytesIO

import duckdb
import test_supervision
from harness import ROOT
from playwright.sync_api import expect
from reps import choose, tiles
from test_corrections import tap
from test_office import sign_in
from test_review import review
from test_roles import answer
from test_supervision import AISLE

shared, team, step = test_supervision.shared, test_supervision.team, test_supervision.step


def people(api):
    return {person["name"]: person for person in api.get("/v1/people").json()["people"]}


def correct(api, visit):
    place = api.get(f"/v1/visits/{visit}/packs").json()["packs"][0]["place"]
    return (
        api.post(f"/v1/visits/{visit}/corrections", json={"label": "not-a-pack", "places": [place]})
        .raise_for_status()
        .json()
    )


def test_a_renamed_rep_keeps_her_token_her_visits_and_her_stores(team, desktop, step):
    team.visit("a", "102", (AISLE, None))
    api, rep = (team.cluster.client(role, team.environment, name=f"page-{role}") for role in ["operator", "rep"])
    her = people(api)["page-rep"]["id"]
    sign_in(desktop, team.cluster, team.environment, role="operator")
    desktop.goto(team.cluster.url)
    desktop.get_by_role("listitem").filter(has_text="page-rep").get_by_role("button", name="Change").click()
    tap(desktop, "Rename")
    desktop.get_by_label("New name").fill('Süd "1"')
    tap(desktop, "Rename")
    expect(desktop.get_by_role("listitem").filter(has_text='Süd "1"')).to_be_visible()
    step(desktop, "people")
    for name in [her, 'Süd "1"', "page-rep"]:
        assert [
            (visit["rep"], visit["rep_id"]) for visit in rep.get("/v1/visits", params={"rep": name}).json()["visits"]
        ] == [('Süd "1"', her)]
        assert [store["store"] for store in rep.get("/v1/stores", params={"rep": name}).json()["stores"]] == ["102"]
    assert team.visit("b", "101", (AISLE[1:], None))["rep"] == 'Süd "1"'
    assert list(team.view("share", "share", "rep")) == ['Süd "1"']
    assert api.get("/v1/exports/visits.csv").text.count('"Süd ""1"""') == 2
    for name in ["page-operator", "page-\u200boperator", "(forgotten 1)", " ", "x" * 65]:
        assert api.patch(f"/v1/people/{her}", json={"name": name}).status_code == 400, name


def test_a_namesake_gets_neither_the_leavers_visits_nor_her_queue(north, network, phone):
    visit, leaver = north.begin_visit(phone), people(north.api)["rep-1"]["id"]
    north.api.delete("/v1/people/rep-1").raise_for_status()
    north.cluster.settle()
    choose(phone, 400)
    tiles(phone, "", 1)
    north.sign_in(phone)
    expect(phone.get_by_text("No visits in the last two weeks")).to_be_visible()
    assert phone.request.get(f"{north.url}/v1/visits/{visit}").status == 404
    assert (people(north.api)["rep-1 (former 1)"]["id"], north.photos(visit)) == (leaver, [])
    north.api.patch("/v1/people/rep-1", json={"name": "rep-2"}).raise_for_status()
    assert north.api.put("/v1/visits/v", json={"store": "101", "rep": "rep-1"}).json()["rep"] == "rep-2"
    assert "nobody has this id" in north.api.post(f"/v1/people/{leaver}000/links", json={"role": "rep"}).text
    assert north.api.post("/v1/people/pid_north/links", json={"role": "rep"}).is_success
    north.sign_in(phone, leaver)
    north.receives(visit, 400)


def all_answers(team, api, folder):
    """The answer of each route that reads, with each value of its parameters, and each table of two exports."""
    values = {
        "id": ["a", "b"],
        "photo": [api.get("/v1/visits/a/photos").json()["photos"][0]["id"]],
        "task": ["0"],
        "revision": ["1", "2", "newest"],
        "name": api.get("/v1/catalogues/1").json()["files"],
        "view": ["share", "availability", "execution"],
        "digest": api.post("/v1/review/draws", json={}).json()["draws"][0]["crops"],
        "file": ["visits.csv", "reviews.csv"],
    }
    jobs = [job["id"] for job in api.get("/v1/jobs").json()["jobs"]]
    queries = {
        "/v1/corrections": [{"author": author["name"]} for author in api.get("/v1/corrections").json()["authors"]],
        "/v1/visits/{id}/report": [{}, {"revision": 1}, {"language": "de"}],
        "/v1/insight/{view}": [{"by": "rep"}],
        "/v1/insight/{view}/csv": [{"by": "rep"}],
        "/v1/map/story": [{"kind": "job", "id": job} for job in jobs],
        "/v1/unvisited-stores": [{"from": "2020-01-01", "to": "2020-01-02"}],
    }
    found = {}
    for path, methods in json.loads((ROOT / "docs/openapi.json").read_text())["paths"].items():
        urls = {path} if "get" in methods else set()
        for name, choices in (values | ({"id": jobs} if "/jobs/" in path else {})).items():
            urls = {url.replace(f"{{{name}}}", choice) for url in urls for choice in choices}
        answers = [answer(api, "GET", url, params=query) for url in urls for query in queries.get(path, [{}])]
        assert not urls or path.endswith("/answer") or 200 in dict(answers), (path, answers)
        found[path] = str(answers)
    zipfile.ZipFile(BytesIO(api.get("/v1/exports/parquet.zip").content)).extractall(folder / "page")
    team.run("insight", "export", folder / "command")
    for file in folder.rglob("*.parquet"):
        found["/".join(file.relative_to(folder).parts[:2])] = str(duckdb.read_parquet(str(file)).fetchall())
    found["/v1/review/draws"] = api.post("/v1/review/draws", json={}).text
    for command in ["user list", "job list", "audit list"]:
        listed = team.run(*command.split(), "-o", "jsonl").splitlines()
        found[command] = str([line for line in listed if team.environment in line])
    return found


def test_a_forgotten_name_stays_only_in_the_audit_log(team, desktop, tmp_path):
    cluster, names = team.cluster, ["page-rep", "second-name", "checker", "app-only"]
    api, rep, checker = (
        cluster.client(role, team.environment, name=name)
        for role, name in [("admin", "boss"), ("rep", names[0]), ("operator", names[2])]
    )
    team.visit("a", "102", (AISLE, None))
    api.put("/v1/visits/b", json={"store": "101", "rep": "app-only"}).raise_for_status()
    api.put("/v1/visits/b/photos/1", content=team.shelf(AISLE[1:])).raise_for_status()
    api.post("/v1/visits/b/done").raise_for_status()
    api.get("/v1/visits/b/report", headers={"Prefer": "wait=60"}).raise_for_status()
    figures = team.view("share", "share", "store")["101"]
    review(checker, 1)
    checker.put(f"/v1/visits/a/corrections/{correct(rep, 'a')['id']}/approval").raise_for_status()
    team.run("user", "rename", "page-rep", "second-name")
    checker.post(
        "/v1/imports?after=1", files={"files": ("s.csv", "store,name,rep\n101,A,Second-Name\n102,B,app-only\n")}
    ).raise_for_status()
    checker.post("/v1/people/new/links", json={"role": "rep"}).raise_for_status()
    checker.post(
        "/v1/jobs", json={"recogniser": "none", "photos": ["s3://b/a.jpg"], "labels": {"rep": "second-name"}}
    ).raise_for_status()

    def places(folder):
        return {
            place
            for place, text in all_answers(team, api, tmp_path / folder).items()
            if any(name in text.lower() for name in names)
        }

    assert places("before") >= {
        "/v1/people",
        "/v1/stores",
        "/v1/jobs",
        "/v1/corrections",
        "/v1/learnt-pictures",
        "/v1/catalogues",
        "page/visits",
        "command/reviews",
    }
    sign_in(desktop, cluster, team.environment, role="operator")
    desktop.goto(cluster.url)
    desktop.get_by_label("Search people").fill("second")
    tap(desktop, "Change")
    tap(desktop, "Forget")
    tap(desktop, "Forget")
    expect(desktop.get_by_text("Nobody matches")).to_be_visible()
    team.run("user", "forget", "checker", "--yes")
    assert [api.post("/v1/people/app-only/forget", json={"unlisted": it}).status_code for it in [False, True]] == [
        404,
        204,
    ]
    assert places("after") == {"audit list"}
    assert (rep.get("/v1/session").status_code, api.get("/v1/visits?rep=page-rep").json()["visits"]) == (401, [])
    team.run("insight", "rebuild")
    assert team.view("share", "share", "store")["101"] == figures
    assert places("rebuilt") == {"audit list"}


def test_a_leavers_stores_are_handed_over_and_a_store_is_edited(team, desktop, step):
    api = team.cluster.client("operator", team.environment)
    for name in ["page-rep", "successor"]:
        api.post(f"/v1/people/{name}/links", json={"role": "rep"}).raise_for_status()
    api.delete("/v1/people/page-rep").raise_for_status()
    sign_in(desktop, team.cluster, team.environment, role="operator")
    desktop.goto(team.cluster.url)
    desktop.get_by_label("Show those who have left").check()
    tap(desktop, "Change")
    step(desktop, "person")
    tap(desktop, "Hand over her stores")
    desktop.get_by_label("Their new rep").select_option("successor")
    expect(desktop.get_by_label("102 Northmart")).to_be_checked()
    step(desktop, "hand-over")
    tap(desktop, "Hand over")
    expect(desktop.get_by_role("dialog")).to_have_count(0)
    desktop.goto(f"{team.cluster.url}/office#view=overview&store=102")
    tap(desktop, "Edit store 102")
    desktop.get_by_label("City").fill("Bonn")
    step(desktop, "edit-store")
    tap(desktop, "Save")
    expect(desktop.get_by_text("Mill Lane 7 · Bonn")).to_be_visible()
    stores = api.get("/v1/stores").json()["stores"]
    assert [(store["rep"], store["city"]) for store in stores] == [("rep-2", "Ulm"), ("successor", "Bonn"), ("", "")]
    assert api.patch("/v1/stores", json={"stores": ["101", "999"], "city": "Jena"}).status_code == 404
    assert api.get("/v1/stores").json()["stores"] == stores


def test_head_office_deletes_one_photo_with_what_it_has_taught(team, desktop, step):
    team.visit("a", "101", (AISLE, None), (AISLE[5:], "cooler"))
    api = team.cluster.client("operator", team.environment)
    correct(api, "a")
    rep = team.cluster.client("rep", team.environment, name="page-rep")
    assert rep.delete("/v1/visits/a/photos").status_code == 403
    shares = api.get("/v1/visits/a/report").json()["shares"]
    [learnt] = api.get("/v1/learnt-pictures").json()["pictures"]
    sign_in(desktop, team.cluster, team.environment, "view=feed&visit=a", "operator")
    for number, left in [(2, [learnt]), (1, [])]:
        tap(desktop, "Delete a photo")
        desktop.get_by_role("radio", name=f"Photo {number}").check()
        step(desktop, "delete-photo")
        tap(desktop, "Delete")
        expect(desktop.get_by_text("no longer kept")).to_contain_text(str(3 - number))
        assert api.get("/v1/learnt-pictures").json()["pictures"] == left
    assert api.get("/v1/visits/a/report").json()["shares"] == shares
