"""Whatever a rep answers reaches head office's views and exports."""

import csv
import json
import random
from collections import Counter
from urllib.parse import quote

import pytest
import test_supervision
from harness import until
from playwright.sync_api import expect
from reps import link, use_link
from test_office import sign_in, write
from test_supervision import OURS

shared, team, step = test_supervision.shared, test_supervision.team, test_supervision.step

TASKS = ["done", "not-possible", "wrong"]
WORK = {"refill", "place", "more-facings", "gap", "win-space"}


def photograph(team, rep, visit, skus, **photo):
    """Adds a photo on which `gap` is an empty place."""
    content = team.shelf(skus, 50 + len(rep.get(f"/v1/visits/{visit}/photos").json()["photos"]))
    seen = json.loads(team.seen.read_text())
    team.seen.write_text(json.dumps(seen | {"photo": seen["photo"] | photo}))
    rep.put(f"/v1/visits/{visit}/photos/{len(skus)}", content=content).raise_for_status()
    until("it is read", lambda: all(one["state"] in ["good", "retake"] for one in photos(rep, visit)))


def photos(rep, visit):
    return rep.get(f"/v1/visits/{visit}/photos").json()["photos"]


def visit_with_gaps(team, rep, visit, store, *more):
    rep.put(f"/v1/visits/{visit}", json={"store": store}).raise_for_status()
    row = [OURS[0], "gap", OURS[0], OURS[1], "gap", OURS[1], "rival", "gap", "rival", OURS[2]]
    photograph(team, rep, visit, row)
    for skus in more:
        photograph(team, rep, visit, skus, sharpness=0.01)
    rep.post(f"/v1/visits/{visit}/done").raise_for_status()
    return rep.get(f"/v1/visits/{visit}/report", headers={"Prefer": "wait=60"}).json()


def choices(report, chance):
    """For each task and question: the id of an answer, its possible verdicts, its kind and its product."""
    for action in report["actions"]:
        yield action["id"], TASKS, action["task"], action["sku"]
    for gap in report["gaps"]:
        sku = "" if gap["competitor"] else chance.choice(["", gap["proposals"][0]["sku"], OURS[2]])
        yield f"{gap['id']}:{sku}".rstrip(":"), TASKS, "win-space" if gap["competitor"] else "gap", sku
    for question in report["questions"]:
        yield question["id"], ["yes", "no"], "question", question["sku"]
    for retake in report["retakes"]:
        yield retake["id"], TASKS[:2], "retake", ""
    for request in report["requests"]:
        yield request["id"], TASKS[:2], request["subject"], ""


@pytest.mark.parametrize("seed", [1, pytest.param(2, marks=pytest.mark.extra)])
def test_every_random_answer_is_in_the_exports_and_the_views(team, tmp_path, seed):
    chance, said = random.Random(seed), Counter()
    lists = {
        "displays": [["store", "brand", "displays"], ["all", "Alpa", "1"]],
        "must-stock": [["sku", "min_facings"], *([sku, "3"] for sku in OURS)],
    }
    team.run("catalogue", "import", "--yes", *(write(tmp_path / f"{name}.csv", lists[name]) for name in lists))
    rep, office = (team.cluster.client(role, team.environment) for role in ["rep", "operator"])
    for visit, store, more in [("a", "101", []), ("b", "102", [["rival"] * 3]), ("c", "103", [])]:
        for id, verdicts, task, sku in choices(visit_with_gaps(team, rep, visit, store, *more), chance):
            # She may change her mind.
            for verdict in chance.choices(verdicts, k=chance.randint(1, 2)):
                rep.put(f"/v1/visits/{visit}/answers/{quote(id, '')}", json={"verdict": verdict}).raise_for_status()
            said[visit, task, sku, verdict] += 1
        team.run("report", visit, "--refresh")
    assert {task for _, task, _, _ in said} >= {"gap", "win-space", "question", "retake", "display"}

    def exported(table):
        rows = csv.DictReader(office.get(f"/v1/exports/{table}.csv").content.decode("utf-8-sig").splitlines())
        return Counter((row["visit"], row["task"], row["product"], row["answer"]) for row in rows if row["answer"])

    until("the facts have all answers", lambda: exported("answers").total() >= said.total())
    assert exported("answers") == said
    assert exported("actions") == Counter({key: times for key, times in said.items() if key[1] in WORK})
    for verdict in TASKS:
        counted = team.view("execution", verdict.replace("-", "_"), "task")
        wanted = Counter(task for _, task, _, given in said.elements() if given == verdict and task in WORK)
        assert {task: count for task, (count, _) in counted.items() if count} == wanted
    missing = team.view("availability", "out_of_stock", "product")
    denied = Counter(sku for _, task, sku, verdict in said if (task, verdict) == ("question", "no"))
    assert {sku: missing[sku][0] for sku in denied} == denied


def test_she_searches_for_a_gaps_product_and_head_office_sees_that_it_is_out_of_stock(team, phone, desktop, step):
    api = team.cluster.client("rep", team.environment, name="page-rep")
    gap = visit_with_gaps(team, api, "a", "102")["gaps"][0]["id"]
    unknown = api.put(f"/v1/visits/a/answers/{quote(gap + ':nothing', '')}", json={"verdict": "done"})
    assert "no product of the catalogue" in unknown.text
    use_link(phone, link(team.cluster, team.environment, name="page-rep"))
    phone.locator("main li a").click()
    chance = phone.get_by_role("listitem").filter(has_text="Green has left a gap")
    expect(chance.locator(".choices button")).to_have_text(["No gap", "Not possible", "Won it"])
    step(phone, "gaps")
    card = phone.locator(f"[data-id='{gap}']")
    card.get_by_role("button", name="It is for another product").click()
    phone.get_by_role("searchbox").fill("our2")
    phone.get_by_role("dialog").get_by_role("button", name="Tea our2").click()
    with phone.expect_response(lambda reply: "/answers/" in reply.url):
        card.get_by_role("button", name="Out of stock").click()
    expect(card).to_contain_text("Tea our2")
    team.run("report", "a", "--refresh")
    until("it is a fact", lambda: team.view("execution", "not_possible", "product").get("our2") == (1, 1))
    sign_in(desktop, team.cluster, team.environment)
    expect(desktop.get_by_role("heading", level=1)).to_have_text("This week")
    expect(desktop.locator(".missing li")).to_have_text(["Tea our21 storeNorthmart"])
    expect(desktop.locator(".newest img")).to_have_count(1)
    step(desktop, "this-week")
