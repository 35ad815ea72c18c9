"""The review of a random sample: over HTTP, against the manual's SQL, in commands and on the page."""

import csv
import json
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import duckdb
import httpx
import pytest
import test_supervision
from playwright.sync_api import Page, expect
from test_insight import manual
from test_office import sign_in
from test_supervision import AISLE, OURS, Team

shared, team, step = test_supervision.shared, test_supervision.team, test_supervision.step

MISTAKES = [
    {"verdict": "product", "sku": "rival"},
    {"verdict": "not-a-pack"},
    {"verdict": "brand", "brand": "Alpa"},
    {"verdict": "not-in-catalogue"},
    {"verdict": "cannot-tell"},
]


def visit(team: Team, name: str, stores: list[str]) -> None:
    for at, store in enumerate(stores):
        team.visit(f"{name}{at}", store, ([*OURS[at:], *AISLE[len(OURS) :]], None))
    team.view("share", "share", "store")


def review(api: httpx.Client, pages: int) -> None:
    """Finds fault with a quarter of the draws."""
    for _ in range(pages):
        draws = api.post("/v1/review/draws", json={"draw": True}).raise_for_status().json()["draws"]
        for at, draw in enumerate(draws[:20]):
            wrong = MISTAKES[at // 4] if draw["subject"] == "facing" else {"verdict": "absent"}
            answer = {"verdict": "product", "sku": draw["counted"]["sku"]} if at % 4 else wrong
            api.put(f"/v1/review/draws/{draw['id']}/answer", json=answer).raise_for_status()


def compare_with_sql(team: Team, api: httpx.Client, folder: Path) -> set[str]:
    """Returns the figures that have an estimate."""
    team.view("share", "share", "store")
    team.run("insight", "export", folder)
    db, sql = duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 1}), manual()
    db.execute(sql["Tables in DuckDB"].replace("=default/", f"={team.environment}/").replace("'facts/", f"'{folder}/"))
    db.execute(sql["Periods"] + sql["Reviewed draws"])
    fields, got = ["answers", "unclear", "value", "low", "high", "coverage"], {}
    for view in ["share", "availability", "accuracy"]:
        answer = api.get(f"/v1/insight/{view}?period=month&by=category,brand").json()
        for row in answer["rows"]:
            for name, figure in row["figures"].items():
                if "review" in figure and figure["review"]["status"] != "unchecked":
                    got[name, row["key"]["category"], row["key"]["brand"]] = [figure["review"].get(f) for f in fields]
    assert got == {row[1:4]: pytest.approx(row[4:], abs=2e-6) for row in db.sql(sql["Corrected figures"]).fetchall()}
    mistakes = [(one["product"], one["missed"], one["confused"], one["claimed"]) for one in answer["mistakes"]]
    assert mistakes == db.sql(sql["Products that are mistaken"]).fetchall() != []
    assert db.sql("select distinct reviewer from reviews where verdict is not null").fetchall() == [("checker",)]
    return {key[0] for key, one in got.items() if None not in one}


def test_corrected_figures_equal_the_sql_of_the_manual_and_change_no_report(team: Team, tmp_path: Path) -> None:
    api = team.cluster.client("operator", team.environment, name="checker")
    visit(team, "a", ["101", "102", "103", "101"])
    report = api.get("/v1/visits/a1/report").json()
    assert "unchecked" in team.run("insight", "share")
    review(api, 1)
    assert "too few answers" in team.run("insight", "share")
    visit(team, "b", ["104", "105", "106"])
    review(api, 6)
    names = {"share", "availability_at_least", "out_of_stock_at_most", "accuracy", "brand_accuracy", "brand_recall"}
    assert compare_with_sql(team, api, tmp_path) >= names | {"names_right", "packs_named"}
    assert api.get("/v1/visits/a1/report").json() == report
    assert "a picture" in team.run("insight", "accuracy")
    share = json.loads(team.run("insight", "share", "--period", "month", "-o", "json"))["rows"][0]["figures"]["share"]
    [file] = tmp_path.glob("corrected/share-*.csv")
    ours = next(csv.DictReader(file.read_text("utf-8-sig").splitlines()))
    assert [float(ours[name]) for name in ["share", "share_corrected"]] == [share["value"], share["review"]["value"]]

    draw = next(one for one in api.post("/v1/review/draws", json={}).json()["draws"] if one["subject"] == "facing")
    assert api.get(f"/v1/pictures/{draw['crops'][0]}").headers["content-type"] == "image/jpeg"
    assert team.cluster.client("rep", team.environment).get(f"/v1/pictures/{draw['crops'][0]}").status_code == 404
    path = f"/v1/review/draws/{draw['id']}/answer"
    for field, answer in [
        ("sku", {"verdict": "product"}),
        ("sku", {"verdict": "product", "sku": "none"}),
        ("brand", {"verdict": "brand", "brand": "none"}),
        ("verdict", {"verdict": "absent"}),
    ]:
        assert api.put(path, json=answer).json()["field"] == field
    assert team.cluster.client("operator").put(path, json=MISTAKES[1]).status_code == 404
    assert api.post("/v1/review/draws", json={"period": "year"}).json()["field"] == "period"

    api.delete("/v1/visits/a2/photos").raise_for_status()
    api.delete("/v1/visits/a3").raise_for_status()
    api.put("/v1/visits/b0/store", json={"store": "102"}).raise_for_status()
    api.get("/v1/visits/b0/report").raise_for_status()
    assert "share" in compare_with_sql(team, api, tmp_path)


def test_a_reviewer_answers_with_one_key_each(team: Team, desktop: Page, step: Callable[[Page, str], None]) -> None:
    page, sent = desktop, list[Any]()
    page.on("request", lambda one: sent.append(one.post_data_json) if one.url.endswith("/answer") else None)
    visit(team, "a", ["101", "102", "103"])
    sign_in(page, team.cluster, team.environment, role="operator")
    expect(page.locator("[data-figure=share] .value")).to_be_visible()
    expect(page.locator(".reviewed")).to_have_count(0)
    page.locator(".menu .review").click()
    page.get_by_role("button", name="Review packs").click()

    def press(key: str) -> None:
        shown = page.locator("[data-draw]").get_attribute("data-draw")
        page.keyboard.press(key)
        expect(page.locator(f"[data-draw]:not([data-draw='{shown}'])")).to_be_visible()

    for key in "y" * 40:
        press(key)
    if not page.get_by_role("button", name="Not a pack").is_visible():
        press("y")
    step(page, "draw")
    for key in "tuxu":
        press(key)
    page.keyboard.press("n")
    expect(page.get_by_role("searchbox")).to_be_focused()
    page.keyboard.type("green")
    expect(page.locator("dialog .likeliest button")).to_have_count(1)
    step(page, "draw-search")
    page.get_by_role("dialog").get_by_role("button", name="Unlisted product of Bero").click()
    page.get_by_role("button", name="Results").click()
    expect(page.locator("[data-figure=accuracy]")).to_contain_text(re.compile(r"9\d\.\d% \(.* to 100.0%\)"))
    assert sent[-5:] == [MISTAKES[4], None, MISTAKES[1], None, {"verdict": "brand", "brand": "Bero"}]
    expect(page.locator(".accuracy .badge")).to_have_text("Add a picture")
    step(page, "accuracy")
    page.locator(".menu .overview").click()
    expect(page.locator("[data-figure=share] .reviewed")).to_contain_text("Corrected")
    # It has too few answers.
    expect(page.locator("[data-figure=availability] .reviewed")).to_have_count(0)
    step(page, "corrected")
