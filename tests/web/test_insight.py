"""Head office's views: against DuckDB over the export, across a leader's death, and for those who may not see them."""

import csv
import dataclasses
import datetime
import http.server
import io
import json
import random
import re
import threading
import urllib.parse
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import duckdb
import harness
import pytest
from harness import Cluster, clusters, until

TODAY = datetime.datetime.now(datetime.UTC).date()
FIRST = TODAY - datetime.timedelta(days=45)
TABLES = ["visits", "products", "shares", "displays", "actions", "answers", "reviews"]
STORES = [str(number) for number in range(101, 109)]
# Its result is the photo itself, so a test writes what the detector has seen.
ECHO = """
format = 1
name = "digest"
kind = "command"
[limits]
photo_timeout_ms = 10000
[command]
program = ["/bin/cat"]
max_memory_mib = 64
"""


Database = duckdb.DuckDBPyConnection


@dataclasses.dataclass
class Office:
    """A cluster with the newest report of each visit, and each environment's export."""

    cluster: Cluster
    reports: dict[str, Any]
    databases: dict[str, Database]


@pytest.fixture(scope="module", autouse=True)
def echo() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(harness, "DIGEST", ECHO)
        yield


def import_catalogue(cluster: Cluster, dice: random.Random) -> None:
    """Two categories of six products, of which four are ours. Stores' regions and lists differ each time."""
    products = [
        [f"{category}{at}", f"=Pack {category}{at}", brand, category, "yes" if at < 4 else "no"]
        for category in ["tea", "jam"]
        for at, brand in enumerate(["Alpa", "Alpa", "Alpa", "Bero", "Corma", "Dunel"])
    ]
    own = [one[0] for one in products if one[4] == "yes"]
    lists: dict[str, list[Any]] = {
        "products": [["sku", "name", "brand", "category", "own"], *products],
        "stores": [["store", "name", "chain", "channel", "sales_region"]]
        + [
            [
                one,
                f"Shop {one}",
                ["Korbo", "Mila"][at % 2],
                ["super", "kiosk"][at // 4],
                dice.choice(["North", "South"]),
            ]
            for at, one in enumerate(STORES)
        ],
        "must-stock": [["store", "sku", "min_facings"]]
        + [[store, sku, 2] for store in STORES for sku in dice.sample(own, 6)],
        "prices": [["chain", "sku", "price", "currency"]]
        + [[chain, sku, "1.99", money] for chain, money in [("Korbo", "EUR"), ("Mila", "CHF")] for sku in own],
        "targets": [["category", "brand", "facing_share"]]
        + [["tea", "Alpa", f"{dice.randint(30, 60)}%"], ["tea", "Bero", "15%"], ["jam", "Alpa", "40%"]],
        "displays": [["chain", "displays"], ["Korbo", 1]],
    }
    for name, rows in lists.items():
        with (cluster.folder / f"{name}.csv").open("w", newline="") as file:
            csv.writer(file).writerows(rows)
    cluster.run("catalogue", "import", *(cluster.folder / f"{name}.csv" for name in lists))


def shelf(dice: random.Random, category: str) -> bytes:
    """What a detector sees on a shelf that lacks some of the category's products."""
    objects, words, left = [], [], 40
    for at in range(6):
        is_there, width = dice.random() < 0.8, 100 * dice.randint(1, 3)
        packs = [(f"{category}{at}", x, 95) for x in range(left, left + width, 100)]
        for name, x, wide in packs if is_there else [("gap", left, width - 5)]:
            objects.append({"class": name, "confidence": 0.95, "box": [x, 300, x + wide, 600]})
        objects.append({"class": "price-tag", "confidence": 0.95, "box": [left, 610, left + 90, 670]})
        corners = [[left + 5, 615], [left + 85, 615], [left + 85, 665], [left + 5, 665]]
        words.append({"text": dice.choice(["1.99", "1.99", "1.79", "2.29"]), "confidence": 0.99, "box": corners})
        left += width
    if dice.random() < 0.5:
        objects.append({"class": "display", "confidence": 0.9, "box": [50, 20, 400, 200]})
    if dice.random() < 0.3:
        words.append({**words[0], "text": "Offer", "box": [[45, 611], [70, 611], [70, 615], [45, 615]]})
    # A blurred photo leaves open what it lacks.
    sharpness = 0.1 if dice.random() < 0.15 else 0.8
    photo = {"width": 2000, "height": 1000, "sharpness": sharpness, "brightness": 0.5, "glare": 0}
    return json.dumps({"objects": objects, "words": words, "photo": photo, "finds_displays": True}).encode()


def submit(
    cluster: Cluster,
    dice: random.Random,
    visit: str,
    store: str,
    day: datetime.date,
    categories: list[str],
    *flags: str,
) -> None:
    listed = cluster.folder / "photos.txt"
    listed.write_text("".join(cluster.photos.add(shelf(dice, one)) + "\n" for one in categories))
    labels = [word for label in [f"visit={visit}", f"store={store}", f"date={day}"] for word in ["--label", label]]
    cluster.run("submit", listed, "--recogniser", "digest", "--detach", *labels, *flags)


def report(cluster: Cluster, visit: str, *flags: str) -> dict[str, Any]:
    def stored() -> dict[str, Any] | None:
        found = json.loads(cluster.run("report", visit, "-o", "json", *flags))
        return found if found["revision"] else None

    return until(f"the report of {visit}", stored)


def status(cluster: Cluster) -> dict[str, Any]:
    return dict(json.loads(cluster.run("insight", "status", "-o", "json")))


def exported(cluster: Cluster, folder: Path, *flags: str) -> Database:
    """A database with the export of all reports that are stored by now."""
    until("all reports are taken in", lambda: status(cluster)["waiting"] == 0, seconds=90)
    cluster.run("insight", "export", folder, *flags)
    db = duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 1})
    for table in TABLES:
        db.execute(
            f"create table {table} as from read_parquet('{folder}/{table}/*/*/*.parquet', hive_partitioning = 1)"
        )
    return db


@pytest.fixture(scope="module")
def office(pytestconfig: pytest.Config, tmp_path_factory: pytest.TempPathFactory, echo: None) -> Iterator[Office]:
    """One server. The default environment has random real visits, and another one has invented ones."""
    with clusters(pytestconfig, tmp_path_factory) as start:
        cluster, dice = start(servers=1), random.Random(62)
        visits: dict[str, tuple[str, datetime.date]] = {}
        reports: dict[str, Any] = {}
        for _ in range(3):
            import_catalogue(cluster, dice)
            for _ in range(20):
                day = FIRST + datetime.timedelta(days=dice.choice([0, 1, 1, 8, 9, 15, 33, 40, 40]))
                visit, store = f"v{len(visits)}", dice.choice([*STORES, "999"])
                visits[visit] = (store, day)
                submit(cluster, dice, visit, store, day, dice.sample(["tea", "jam"], dice.randint(1, 2)))
            reports |= {visit: report(cluster, visit) for visit in visits if visit not in reports}
            until("the first revisions are taken in", lambda: status(cluster)["waiting"] == 0)
        for visit in dice.sample(sorted(visits), 20):
            for action in reports[visit]["actions"][:2]:
                cluster.run("visit", "answer", visit, action["id"], dice.choice(["done", "not-possible", "wrong"]))
            if dice.random() < 0.5:
                scene = dice.choice(["main", "display", "cooler"])
                submit(cluster, dice, visit, *visits[visit], ["jam"], "--label", f"visit.scene={scene}")
            reports[visit] = report(cluster, visit, "--refresh")
        databases = {"default": exported(cluster, cluster.folder / "real")}
        invented = cluster.new_environment()
        cluster.run("insight", "invent", "--stores", 30, "--months", 2, "--in-environment", invented)
        databases[invented] = exported(cluster, cluster.folder / "invented", "--in-environment", invented)
        yield Office(cluster, reports, databases)


def test_the_export_has_the_newest_revision_of_each_report(office: Office) -> None:
    db, reports = office.databases["default"], office.reports
    rows = db.sql("select visit, revision, catalogue, region, day from visits").fetchall()
    assert sorted((*row[:4], str(row[4])) for row in rows) == sorted(
        (one["visit"], one["revision"], one["catalogue"], one.get("sales_region", ""), one["day"])
        for one in reports.values()
    )
    assert max(row[1] for row in rows) > 1
    assert len({row[2] for row in rows}) == 3
    for one in reports.values():
        query = "select status, count(*) from products where must_stock and visit = ? group by 1"
        counts, stock = dict(db.execute(query, [one["visit"]]).fetchall()), one["must_stock"]
        assert [counts.get(name, 0) for name in ["present", "missing", "not-checked"]] == [
            stock["present"],
            stock["missing"],
            stock["not_checked"] + stock["asked"],
        ]
    assert db.sql("select count(distinct status), count(distinct price) from products").fetchall()[0] == (4, 3)
    assert db.sql("select count(distinct scene) from shares").fetchall()[0][0] >= 3
    checks = "select bool_or(offer), bool_or(in_doubt), count(price_ok) filter (offer or price is null) from products"
    assert db.sql(checks).fetchall() == [(True, True, 0)]
    assert db.sql("select count(distinct answer) from actions").fetchall()[0] == (4,)


def expected(
    db: Database, view: str, period: str, by: list[str], filters: dict[str, str], pair: str = ""
) -> dict[tuple[Any, ...], Any]:
    """Each figure of each row as {(period, key, figure): (value, denominator)}, by the definitions of the manual.

    `pair` names two periods in SQL. Then only what both have of the same store counts.
    """
    start = f"date '{FIRST}'" if period == "all" else f"date_trunc('{period}', day)::date"
    within = f"where day between '{FIRST}' and '{TODAY}'" if period == "all" else ""
    keys = ", ".join(["period", *by])

    def rows(table: str) -> str:
        join = "" if table == "visits" else f"join {table} using (environment, day, visit, store)"
        return f"(from {paired(f'(select *, {start} as period from visits {within})', '')} {join})"

    def paired(source: str, each: str) -> str:
        both = f"qualify count(distinct period) over (partition by store {each}) = 2"
        return f"(from {source} where period in ({pair}) {both})" if pair else source

    def latest(table: str, where: str, each: str, looked: str = "store = store") -> str:
        order = f"order by ({looked}) desc, day desc, sequence desc, visit desc"
        source = paired(f"(from {rows(table)} where ({where}) and ({looked} or {not pair}))", each)
        return f"(from {source} qualify rank() over (partition by period, store {each} {order}) = 1)"

    def matching(wanted: dict[str, str]) -> str:
        return " and ".join(["true", *(f"{name} = '{value}'" for name, value in wanted.items())])

    def figure(source: str, value: str, of: str = "count(*)", having: str = "true") -> str:
        return f"select {keys}, {value}, {of} from {source} where {matching(filters)} group by {keys} having {having}"

    def share_of(source: str, condition: str, having: str = "true") -> str:
        return figure(source, f"avg(({condition})::int)", having=having)

    def ratio(count: str, of: str, still_open: str = "0") -> str:
        return figure(
            latest("visits", f"{of} > if(spot_check, {still_open}, 0)", ""), f"sum({count}) / sum({of})", f"sum({of})"
        )

    stock = latest("products", "(own or must_stock) and status != 'not-checked'", ", product")
    must, prices = f"(from {stock} where must_stock)", latest("products", "price is not null", ", product")
    listed = f"(from {rows('products')} where must_stock)"
    missing = "status = 'missing'"
    found = latest("products", "own or must_stock", ", product", "status != 'not-checked' or in_doubt")
    due = f"(from {found} where must_stock)"
    if view == "share":
        shelves = paired(
            latest("shares", "scene in ('main', 'cooler')", ", category, scene"), ", category, scene, series"
        )
        shelf_keys = ", ".join(["period", *(name for name in by if name not in ("brand", "product"))])
        places = matching({name: value for name, value in filters.items() if name not in ("brand", "product")})
        whose = matching(filters) + ("" if {"brand", "product"} & {*by, *filters} else " and own")
        once = (
            f"(from {shelves} where {places} qualify row_number() over (partition by day, visit, category, scene) = 1)"
        )
        totals = f"(select {shelf_keys}, sum(category_facings) as total, count(*) as seen from {once} group by all)"
        packs = shelves
        if "product" in by:
            sections = f"(select distinct day, visit, category, scene, uncertain from {shelves})"
            own = "case scene when 'display' then display_facings when 'cooler' then cooler_facings"
            own = f"coalesce({own} else facings - display_facings - cooler_facings end, 0) as facings"
            packs = f"(select * replace ({own}) from {rows('products')} join {sections} using (day, visit, category))"
        held = f"count(distinct (day, visit, category, scene)) filter (facings > 0 and {whose}) as held"
        facings = (
            f"(select {keys}, {held}, sum(facings * ({whose})::int) as n from {packs} where {places} group by all)"
        )
        if {"brand", "product"} & {*by}:
            facings = f"(select {keys}, {held}, sum(facings) as n from {packs} where {whose} group by all)"
        queries = {"share": f"select {keys}, n / total, total from {facings} join {totals} using ({shelf_keys})"}
        queries["presence"] = f"select {keys}, held / seen, seen from {facings} join {totals} using ({shelf_keys})"
        queries["uncertain"] = figure(
            f"(from {packs} where {whose})",
            "sum(facings * uncertain::int) / sum(facings)",
            "sum(facings)",
            "sum(facings) > 0",
        )
        if "product" not in by:
            known = f"(from {shelves} where doubtful is not null and {whose})"
            queries["doubtful"] = figure(known, "sum(doubtful) / sum(facings)", "sum(facings)", "sum(facings) > 0")
            agreed = f"(from {shelves} where target is not null and {whose})"
            queries["targets_met"] = share_of(agreed, "facings / category_facings >= target - 1e-9")
            sums = f"(select {keys}, (day, visit, category, scene) as s, sum(target) as t, max(category_facings) as n"
            queries["target"] = (
                f"select {keys}, sum(t * n) / sum(n), 0 from {sums} from {agreed} group by all) group by all"
            )
    elif view == "execution":
        answers = ["done", "not-possible", "wrong"]
        queries = {one.replace("-", "_"): share_of(rows("actions"), f"answer = '{one}'") for one in answers}
        if not {"category", "brand", "product", "task"} & {*by, *filters}:
            queries["score"] = figure(latest("visits", "score is not null", ""), "avg(score)")
            scored = latest("visits", "true", "", "not spot_check and (score is not null or unanswered > 0)")
            queries["score_at_least"] = figure(scored, "avg(coalesce(score_at_least, 0))")
            best = "coalesce(score_at_most, if(score_at_least = score, score, 1))"
            queries["score_at_most"] = figure(scored, f"avg({best})")
            queries["planogram"] = ratio("facings_as_planned", "facings_planned")
            queries["displays"] = ratio("displays_found", "displays_agreed")
            # Invented visits lack the newer columns, as those of earlier builds do.
            facings, displays = "coalesce(facings_open, 0)", "coalesce(displays_open, 0)"
            planned, agreed = f"facings_planned + {facings}", "coalesce(displays_due, displays_agreed)"
            queries["planogram_at_least"] = ratio("coalesce(facings_as_planned, 0)", planned, facings)
            there = f"{agreed} - {displays} - coalesce(displays_agreed - displays_found, 0)"
            queries["displays_at_least"] = ratio(there, agreed, displays)
    else:
        tags = latest("products", "price is not null or price_unread", ", product", "price is not null")
        queries = {
            "distribution": {
                "distribution": share_of(stock, "status = 'present'"),
                "must_stock": share_of(must, "status = 'present'"),
                "distribution_at_least": share_of(found, "status = 'present'"),
                "must_stock_at_least": share_of(due, "status = 'present'"),
            },
            "availability": {
                "availability": share_of(must, "status = 'present'"),
                "out_of_stock": share_of(must, missing),
                "availability_at_least": share_of(due, "status = 'present'"),
                "out_of_stock_at_most": share_of(due, "status != 'present'"),
                "checked": share_of(listed, "status != 'not-checked'"),
            },
            "prices": {
                "lowest": figure(prices, "min(price)"),
                "median": figure(prices, "median(price)"),
                "highest": figure(prices, "max(price)"),
                "compliance": share_of(f"(from {prices} where price_ok is not null)", "price_ok"),
                "compliance_at_least": share_of(
                    f"(from {tags} where price is null or price_ok is not null)", "price_ok is true"
                ),
            },
            "gaps": {"out_of_stock": share_of(must, missing, f"count_if({missing}) > 0")},
            "repeated": {
                "out_of_stock": share_of(
                    f"(from {listed} where status != 'not-checked')", missing, f"count_if({missing}) > 1"
                )
            },
        }[view]
    return {
        (str(row[0]), tuple(map(str, row[1:-2])), name): row[-2:]
        for name, query in queries.items()
        for row in db.sql(query).fetchall()
    }


GROUPS = [[], ["region"], ["chain", "channel"], ["store"], ["category"], ["brand"], ["product"], ["region", "brand"]]


@pytest.mark.parametrize("view", ["distribution", "availability", "share", "prices", "execution", "gaps", "repeated"])
def test_a_view_equals_duckdb_over_the_export(office: Office, view: str) -> None:
    is_list = view in ("gaps", "repeated")
    for environment, db in office.databases.items():
        client = office.cluster.client("reader", environment, name=f"reader-{environment}")
        category, brand = db.sql("select category, brand from products where own order by all limit 1").fetchall()[0]
        filters = [{}, {"region": "North"}, {"category": category, "chain": "Korbo"}, {"brand": brand}]
        groups = [["store", "product"]] if is_list else [*GROUPS, ["visit", "day", "store"]]
        # Each grouping comes without a filter, and with one of the others in turn.
        cases = [(by, one) for at, by in enumerate(groups) for one in [filters[0], filters[1 + at % 3]]]
        compared = 0
        for at, (by, wanted) in enumerate(cases):
            period = "all" if is_list else ["week", "month", "all"][(at + at // 6) % 3]
            first = FIRST if period == "all" else FIRST - datetime.timedelta(days=31)
            query: dict[str, Any] = {
                "period": period,
                "by": ",".join(by),
                "from": first,
                "to": TODAY,
                "limit": 10000,
                **wanted,
            }
            answer = client.get(f"/v1/insight/{view}", params=query).raise_for_status().json()
            assert answer["invented"] == (environment != "default")
            got: dict[tuple[Any, ...], Any] = {}
            for row in answer["rows"]:
                key = (row["period"], tuple(row["key"][name] for name in answer["by"]))
                for name, one in row["figures"].items():
                    got[*key, name] = (one["value"], one["of"])
                    if "target" in one:
                        got[*key, "target"] = (one["target"], 0)
            want = expected(db, view, period, by + ["currency"] * (view == "prices"), wanted)
            assert got.keys() == want.keys(), query
            assert not [(key, got[key], want[key]) for key in got if got[key] != pytest.approx(want[key], abs=1e-6)]
            compared += len(got)
        assert compared > 5


@pytest.mark.parametrize("view", ["distribution", "availability", "share", "prices", "execution"])
def test_a_change_in_the_same_stores_equals_duckdb_over_the_export(office: Office, view: str) -> None:
    now = FIRST + datetime.timedelta(days=8)
    now -= datetime.timedelta(days=now.weekday())
    before = now - datetime.timedelta(days=7)
    answer = office.cluster.client("reader").get(f"/v1/insight/{view}?by=chain&from={now}&to={now}").json()
    got = {
        (str(period), tuple(row["key"][name] for name in answer["by"]), figure): one["same_stores"][field]
        for row in answer["rows"]
        for figure, one in row["figures"].items()
        for period, field in [(now, "value"), (before, "before")]
        if "same_stores" in one
    }
    rows = expected(office.databases["default"], view, "week", answer["by"], {}, f"'{before}', '{now}'")
    both = [key for key in rows if key[2] != "target" and all((str(one), *key[1:]) in rows for one in [now, before])]
    assert got
    assert got == pytest.approx({key: rows[key][0] for key in both}, abs=1e-6)


def manual() -> dict[str, str]:
    """The SQL below each heading of the manual."""
    page = (harness.ROOT / "docs/shelves/SQL.md").read_text()
    return dict(re.findall(r"^## (.+?)\n.*?^```sql\n(.*?)^```", page, re.DOTALL | re.MULTILINE))


@pytest.mark.parametrize("period", ["month", "week"])
def test_the_sql_of_the_manual_gives_the_views(office: Office, period: str) -> None:
    sql = manual()
    queries = {title: query for title, query in sql.items() if " by " in title}
    assert len(queries) == 9
    for environment, folder in zip(office.databases, ["real", "invented"], strict=True):
        client = office.cluster.client("reader", environment, name=f"reader-{environment}")
        db = duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 1})
        tables = sql["Tables in DuckDB"].replace("=default/", f"={environment}/")
        db.execute(tables.replace("'facts/", f"'{office.cluster.folder / folder}/"))
        db.execute(sql["Periods"].replace("'month'", f"'{period}'"))
        for title, query in queries.items():
            view, by = title.lower().split(",")[0].replace(" and ", ",").split(" by ")
            asked = {"period": period, "by": by, "limit": "10000"}
            answer = client.get(f"/v1/insight/{view}", params=asked).raise_for_status().json()
            want = {
                (row["period"], *(row["key"][name] for name in answer["by"]), figure + ending): one[field]
                for row in answer["rows"]
                for figure, one in row["figures"].items()
                for field, ending in [("value", ""), ("open", "_open")]
                if field in one and ("open" in one) == ("open" in title)
            }
            result, keys = db.sql(query), 1 + len(answer["by"])
            got = {
                (*map(str, row[:keys]), figure): value
                for row in result.fetchall()
                for figure, value in zip(result.columns[keys:], row[keys:], strict=True)
                if value is not None
            }
            assert want, title
            assert got == pytest.approx(want, abs=1e-6), title
        changes = db.sql(sql["What changed"].replace("'1' MONTH", f"'1' {period}")).fetchall()
        day = min(row[0] for row in changes)
        rows = client.get(f"/v1/insight/availability?by=product&period={period}&from={day}&to={day}").json()["rows"]
        same = {
            row["key"]["product"]: row["figures"].get("availability_at_least", {}).get("same_stores") for row in rows
        }
        assert {sku: (one["before"], one["value"]) for sku, one in same.items() if one} == {
            row[1]: pytest.approx(row[2:], abs=1e-6) for row in changes if row[0] == day and None not in row
        }


def test_the_sql_of_the_manual_gives_the_stores_that_were_not_visited(office: Office, tmp_path: Path) -> None:
    office.cluster.run("catalogue", "export", tmp_path)
    query = re.sub(r"2026-12-\d\d", str(FIRST), manual()["Stores that were not visited"])
    want = office.databases["default"].sql(query.replace("'catalogue/", f"'{tmp_path}/")).fetchall()
    got = json.loads(office.cluster.run("insight", "unvisited", "--from", FIRST, "--to", FIRST, "-o", "json"))
    assert 0 < len(want) < len(STORES)
    assert [(one["store"],) for one in got] == want


def test_the_tables_for_athena_fit_the_exported_files(office: Office) -> None:
    types = {"VARCHAR": "string", "BIGINT": "bigint", "BOOLEAN": "boolean", "DOUBLE": "double"}
    pattern = r"TABLE (\w+) \(([^)]+)\)\nPARTITIONED BY \((\w+) date\) STORED AS PARQUET LOCATION '.+/insight/(.+)'"
    tables, export = (re.findall(pattern, manual()["Tables in Athena"]), office.cluster.folder / "real")
    assert sorted(table for table, *_ in tables) == sorted(folder.name for folder in export.iterdir())
    for table, columns, partition, location in tables:
        assert location.startswith(f"{table}/")
        [file] = (export / location / f"{partition}={FIRST}").iterdir()
        real = office.databases["default"].sql(f"describe from read_parquet('{file}', hive_partitioning = false)")
        assert [one.split() for one in columns.split(",")] == [[row[0], types[row[1]]] for row in real.fetchall()]


def test_each_row_is_compared_with_the_period_before(office: Office) -> None:
    invented = list(office.databases)[1]
    client = office.cluster.client("reader", invented, name=f"reader-{invented}")
    day = TODAY - datetime.timedelta(days=14)

    def ask(day: datetime.date) -> dict[str, Any]:
        return dict(client.get(f"/v1/insight/share?by=brand&from={day}&to={day}").json())

    now, before = ask(day), ask(day - datetime.timedelta(days=7))
    assert [row["figures"]["share"]["before"] for row in now["rows"]] == [
        row["figures"]["share"]["value"] for row in before["rows"]
    ]
    assert now["changes"]
    assert all(row in now["rows"] and row["figures"]["share"]["same_stores"]["change"] for row in now["changes"])


def test_commands_and_csv_say_the_same_and_formulas_stay_text(office: Office, tmp_path: Path) -> None:
    client, query = office.cluster.client("reader"), {"by": "product", "period": "all"}
    flags = ["insight", "prices", "--by", "product", "--period", "all"]
    answer = client.get("/v1/insight/prices", params=query).json()
    assert json.loads(office.cluster.run(*flags, "-o", "json")) == answer
    assert "median" in office.cluster.run(*flags)
    sheet = client.get("/v1/insight/prices/csv", params=query)
    assert office.cluster.run(*flags, "--csv") == sheet.text
    assert sheet.headers["rebound-total"] == str(answer["total"])
    office.cluster.run("insight", "export", tmp_path, "--csv")
    products = list(csv.DictReader(io.StringIO((tmp_path / "products.csv").read_text("utf-8-sig"))))
    assert len(products) == office.databases["default"].sql("select count(*) from products").fetchall()[0][0]
    for row in [*products, *csv.DictReader(io.StringIO(sheet.text))]:
        assert row["product_name"] == f"'=Pack {row['product']}"


def test_nobody_else_sees_anything(office: Office) -> None:
    assert office.cluster.client("reader").get("/v1/insight/share").json()["total"] > 0
    other = office.cluster.client("operator", office.cluster.new_environment())
    assert other.get("/v1/insight/share").json()["total"] == 0
    assert other.get("/v1/insight/share", headers={"Rebound-Environment": "default"}).status_code == 403
    for path in ["/v1/insight/share", "/v1/insight/share/csv"]:
        assert [office.cluster.client(role).get(path).status_code for role in ["rep", "monitor", None]] == [
            403,
            403,
            401,
        ]


def test_bad_queries_are_refused_and_real_visits_get_no_invented_ones(office: Office) -> None:
    client = office.cluster.client("reader")
    for query in ["by=colour", "limit=0", "from=2026-02-01&to=2026-01-01", "currency=EUR", "brnad=Alpa", "to=soon"]:
        assert client.get(f"/v1/insight/share?{query}").status_code == 400, query
    assert client.get("/v1/insight/weather").status_code == 400
    with pytest.raises(AssertionError, match="has real visits"):
        office.cluster.run("insight", "invent")


def test_rebuild_brings_back_facts_whose_files_are_lost_and_old_days_are_not_kept(
    new_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    cluster, dice = new_cluster(servers=1, config="[reports]\nfacts_days = 10"), random.Random(2)
    import_catalogue(cluster, dice)
    for visit, day in [("old", FIRST), ("new", TODAY)]:
        submit(cluster, dice, visit, STORES[0], day, ["tea"])
        report(cluster, visit)
    assert exported(cluster, tmp_path).sql("select visit from visits").fetchall() == [("new",)]
    client = cluster.client()
    before = client.get("/v1/insight/availability").json()
    for file in cluster.servers[0].data.glob("files/default/*"):
        file.unlink()
    assert "rebound insight rebuild" in client.get("/v1/insight/availability").json()["detail"]
    assert json.loads(cluster.run("insight", "rebuild", "-o", "json")) == {"reports": 2, "lost_days": [str(TODAY)]}
    until("all reports are taken in", lambda: status(cluster)["waiting"] == 0)
    assert client.get("/v1/insight/availability").json() == before


@dataclasses.dataclass
class Bucket:
    """A stand-in for S3. It refuses facts while `is_down`, and lists in `written` those that it takes."""

    port: int = 0
    is_down: bool = True
    written: list[tuple[str, bytes]] = dataclasses.field(default_factory=list)


@pytest.fixture
def bucket() -> Iterator[Bucket]:
    bucket = Bucket()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_PUT(self) -> None:
            content, path = self.rfile.read(int(self.headers["content-length"])), self.path.split("?")[0]
            is_facts, is_down = "/insight/" in path, bucket.is_down
            if is_facts and not is_down:
                bucket.written.append((urllib.parse.unquote(path), content))
            self.send_response(503 if is_facts and is_down else 200)
            self.send_header("content-length", "0")
            self.end_headers()

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        bucket.port = server.server_port
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield bucket
        server.shutdown()


def test_the_bucket_gets_each_day_that_has_ended_and_again_only_when_it_changes(
    new_cluster: Callable[..., Cluster], bucket: Bucket, tmp_path: Path
) -> None:
    config = f'[reports]\ncopy_to = "s3://results/"\n[cloud]\ndriver = "local"\naddress = "127.0.0.1:{bucket.port}"'
    cluster, dice = new_cluster(servers=1, config=config), random.Random(3)
    server, second = cluster.servers[0], FIRST + datetime.timedelta(days=1)
    import_catalogue(cluster, dice)

    def visit_and_restart(visits: dict[str, datetime.date]) -> None:
        """A new leader looks at all days at once."""
        for visit, day in visits.items():
            submit(cluster, dice, visit, STORES[0], day, ["tea"])
            report(cluster, visit)
        server.kill()
        server.start()

    visit_and_restart({"a": FIRST, "b": second, "c": TODAY + datetime.timedelta(days=1)})
    until("the failure is counted", lambda: "\nrebound_insight_failures_total" in server.metrics())
    bucket.is_down = False
    until("two days are copied", lambda: len(bucket.written) == 2 * len(TABLES))
    visit_and_restart({"d": second})
    until("one day is copied again", lambda: len(bucket.written) >= 3 * len(TABLES))
    days = [path.split("/day=")[1][:10] for path, _ in bucket.written]
    assert days == [str(day) for day in [FIRST, second, second] for _ in TABLES]
    cluster.run("insight", "export", tmp_path)
    for path, content in dict(bucket.written).items():
        assert content == (tmp_path / path.split("/insight/")[1]).read_bytes()
