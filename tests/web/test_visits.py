"""Visits over HTTP: opening, closing, reports, answers, lists, the feed and events."""

import json
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from urllib.parse import quote

import httpx
from harness import Cluster, events, until

WAIT = {"Prefer": "wait=60"}
# Seconds that a stream may be silent. Keep-alives come less often, so an event that never comes fails the test.
SILENCE = 14
LISTS = [
    ("files", ("products.csv", "sku,name,brand\n1001,Holmara Oat,Holmara\n")),
    (
        "files",
        ("stores.csv", "store,name,chain\nS1,North,Eastgate\nS2,South,Eastgate\n"),
    ),
]


def ok(response: httpx.Response) -> Any:
    assert response.is_success, f"{response.status_code} {response.text}"
    return response.json()


def shop(cluster: Cluster, environment: str) -> httpx.Client:
    """An operator of an environment that has a catalogue, and whose visits use the recogniser `digest`."""
    cluster.run("operator", "environment", "set", environment, "--recogniser", "digest")
    client = cluster.client("operator", environment)
    ok(client.post("/v1/imports", params={"after": 0}, files=LISTS))
    return client


def open_visit(client: httpx.Client, visit: str, store: str = "S1", **more: str) -> Any:
    return ok(client.put(f"/v1/visits/{visit}", json={"store": store, **more}))


def add_photo(cluster: Cluster, client: httpx.Client, visit: str, photo: str) -> None:
    """`digest` sees no shelf, so the report asks for this photo again."""
    ok(
        client.put(
            f"/v1/visits/{visit}/photos/{photo}",
            json={"url": cluster.photos.add(photo.encode())},
        )
    )


def finish(client: httpx.Client, visit: str) -> Any:
    ok(client.post(f"/v1/visits/{visit}/done"))
    return ok(client.get(f"/v1/visits/{visit}/report", headers=WAIT))


def state_where(stream: Iterator[tuple[str, Any]], is_wanted: Callable[[Any], bool]) -> Any:
    for name, state in stream:
        assert name == "state", state
        if is_wanted(state):
            return state
    raise AssertionError("the stream has ended")


def test_a_visit_is_opened_once_and_for_one_store(cluster: Cluster, environment: str) -> None:
    client = cluster.client("submitter", environment, cluster.followers()[0])
    assert client.get("/v1/visits/a1").status_code == 404
    opened = open_visit(client, "a1", date="2026-12-28")
    wanted = {
        "id": "a1",
        "store": "S1",
        "date": "2026-12-28",
        "state": "open",
        "recogniser": "shelf",
        "report": None,
    }
    assert opened | wanted == opened
    assert open_visit(client, "a1") == opened == ok(client.get("/v1/visits/a1"))
    assert client.put("/v1/visits/a1", json={"store": "S2"}).status_code == 409
    assert client.put("/v1/visits/a2", json={"store": "S1", "date": "soon"}).json()["field"] == "date"
    assert client.put("/v1/visits/a2", json={"store": "S1", "dat": "2026-12-28"}).status_code == 400

    assert open_visit(client, "a2", recogniser="own")["recogniser"] == "own"
    cluster.run("operator", "environment", "set", environment, "--recogniser", "digest")
    assert [ok(client.get(f"/v1/visits/{id_}"))["recogniser"] for id_ in ("a1", "a2")] == ["digest", "own"]


def test_a_visit_is_not_closed_short(cluster: Cluster, environment: str) -> None:
    client = shop(cluster, environment)
    assert open_visit(client, "a1", "S9")["unknown_store"]
    add_photo(cluster, client, "a1", "1")
    short = client.post("/v1/visits/a1/done", json={"photos": 2})
    assert (short.status_code, short.json()["field"]) == (409, "photos")
    assert ok(client.get("/v1/visits/a1"))["state"] == "open"
    add_photo(cluster, client, "a1", "2")
    for _ in range(2):
        assert ok(client.post("/v1/visits/a1/done", json={"photos": 2}))["state"] != "open"
    assert ok(client.get("/v1/visits/a1/report", headers=WAIT))["photos"]["total"] == 2


def test_a_waiting_reader_gets_the_report_right_after_done(cluster: Cluster, environment: str) -> None:
    client = shop(cluster, environment)
    reader = cluster.client("reader", environment, cluster.followers()[0])
    open_visit(client, "a1")
    add_photo(cluster, client, "a1", "1")
    with ThreadPoolExecutor() as pool:
        waiting = [pool.submit(reader.get, "/v1/visits/a1/report", headers=WAIT) for _ in range(3)]
        early = reader.get("/v1/visits/a1/report", headers={"Prefer": "wait=1"})
        assert (ok(early)["revision"], ok(early)["complete"]) == (0, False)
        assert early.elapsed.total_seconds() >= 1
        assert not any(one.done() for one in waiting)
        done = time.monotonic()
        ok(client.post("/v1/visits/a1/done"))
        assert [ok(one.result())["revision"] for one in waiting] == [1, 1, 1]
        # A watch that nothing wakes would take nine more seconds.
        assert time.monotonic() - done < 5
    assert reader.get("/v1/visits/a1/report?revision=2").status_code == 404
    assert reader.get("/v1/visits/a2/report", headers=WAIT).status_code == 404


def test_a_report_speaks_the_readers_language_and_takes_answers(cluster: Cluster, environment: str) -> None:
    client = shop(cluster, environment)
    open_visit(client, "a1")
    add_photo(cluster, client, "a1", "1")
    english = finish(client, "a1")
    url, accept = (
        "/v1/visits/a1/report",
        {"Accept-Language": "fr, de-AT;q=0.8, en;q=0.5"},
    )
    german = ok(client.get(url, headers=accept))
    assert (english["language"], german["language"]) == ("en", "de")
    assert "Foto" in german["retakes"][0]["text"]
    assert german == ok(client.get(url, params={"language": "de", "revision": 1}))
    assert english == ok(client.get(url, params={"language": "en"}, headers=accept))
    assert client.get(url, params={"language": "fr"}).json()["field"] == "language"

    answer = f"/v1/visits/a1/answers/{quote(english['retakes'][0]['id'], safe='')}"
    assert client.put(answer, json={"verdict": "maybe"}).json()["field"] == "verdict"
    assert ok(client.put(answer, json={"verdict": "not-possible", "note": "closed"})) == {"learnt": None}
    assert ok(client.get(url))["retakes"][0]["answer"]["note"] == "closed"
    assert ok(client.get(url, params={"revision": 1})) == english


def test_a_report_is_compressed_for_a_reader_who_takes_gzip(cluster: Cluster, environment: str) -> None:
    client = shop(cluster, environment)
    open_visit(client, "a1")
    add_photo(cluster, client, "a1", "1")
    report = finish(client, "a1")
    plain, packed = (client.get("/v1/visits/a1/report", headers={"Accept-Encoding": way}) for way in ("", "br, gzip"))
    assert ok(plain) == ok(packed) == report
    assert (plain.headers.get("Content-Encoding"), packed.headers["Content-Encoding"]) == (None, "gzip")
    assert packed.num_bytes_downloaded < plain.num_bytes_downloaded


def test_visits_are_listed_by_store_rep_state_and_day(cluster: Cluster, environment: str) -> None:
    client = cluster.client("submitter", environment)
    for visit, store, name, day in [
        ("a", "S1", "ada", "01"),
        ("b", "S2", "ada", "02"),
        ("c", "S1", "bo", "02"),
    ]:
        open_visit(client, visit, store, rep=name, date=f"2026-03-{day}")
    ok(client.post("/v1/visits/c/done"))

    def listed(query: str, by: httpx.Client = client) -> str:
        return "".join(visit["id"] for visit in ok(by.get(f"/v1/visits?{query}"))["visits"])

    queries = [
        "",
        "store=S1",
        "rep=ada",
        "state=complete",
        "day=2026-03-02",
        "to=2026-03-01",
        "store=S2&rep=bo",
    ]
    assert [listed(query) for query in queries] == [
        "abc",
        "ac",
        "ab",
        "c",
        "bc",
        "a",
        "",
    ]
    assert listed("cursor=" + ok(client.get("/v1/visits?limit=2"))["next"]) == "c"
    assert client.get("/v1/visits?state=late").status_code == 400

    rep = cluster.client("rep", environment, name="bo")
    assert listed("", rep) == "c"
    assert rep.get("/v1/visits/a/events").status_code == 404
    assert rep.get("/v1/reports").status_code == 403
    assert rep.put("/v1/visits/d", json={"store": "S1", "recogniser": "own"}).status_code == 403


def test_events_show_each_change(cluster: Cluster, environment: str) -> None:
    client = shop(cluster, environment)
    open_visit(client, "a1")
    follower = cluster.client("reader", environment, cluster.followers()[0])
    with follower.stream("GET", "/v1/visits/a1/events?language=de", timeout=SILENCE) as response:
        stream = events(response)
        first = state_where(stream, lambda _: True)
        assert (first["visit"]["state"], first["photos"]) == ("open", [])
        add_photo(cluster, client, "a1", "1")
        read = state_where(stream, lambda state: state["visit"]["photos"] and not state["visit"]["live_jobs"])
        assert (read["photos"][0]["state"], read["photos"][0]["faults"]) == ("retake", ["no-shelf"])
        assert read["version"] != first["version"]
        deleted = time.monotonic()
        assert client.delete("/v1/visits/a1/photos/1").status_code == 204
        state_where(stream, lambda state: state["photos"][0]["state"] == "deleted")
        assert time.monotonic() - deleted < 5
        ok(client.post("/v1/visits/a1/done"))
        assert state_where(stream, lambda state: state["visit"]["report"] == 1)["visit"]["state"] == "complete"


def test_waits_events_and_the_feed_go_on_after_a_failover(
    new_cluster: Callable[..., Cluster],
) -> None:
    cluster = new_cluster()
    other = shop(cluster, "south")
    shop(cluster, "north")
    client = cluster.client("submitter", "north", cluster.followers()[0])
    for by, visit in [(client, "b"), (other, "x")]:
        open_visit(by, visit)
        finish(by, visit)
    page = ok(client.get("/v1/reports"))
    assert [(one["visit"], one["revision"]) for one in page["reports"]] == [("b", 1)]
    assert ok(client.get("/v1/reports", params={"cursor": page["cursor"]})) == page | {"reports": []}

    open_visit(client, "a")
    with (
        ThreadPoolExecutor() as pool,
        client.stream("GET", "/v1/visits/a/events", timeout=SILENCE) as response,
    ):
        waiting = pool.submit(client.get, "/v1/visits/a/report", headers=WAIT)
        stream = events(response)
        next(stream)
        cluster.leader().kill()
        until(
            "a new leader closes the visit",
            lambda: client.post("/v1/visits/a/done").is_success,
        )
        assert ok(waiting.result())["revision"] == 1
        state_where(stream, lambda state: state["visit"]["report"] == 1)
    later = ok(client.get("/v1/reports", params={"cursor": page["cursor"]}))
    assert [one["visit"] for one in later["reports"]] == ["a"]
    assert ok(client.get("/v1/reports?limit=1")) == page | {"more": True}


def test_the_description_has_the_reports_schema(cluster: Cluster) -> None:
    schemas = ok(cluster.client(None).get("/v1/openapi.json"))["components"]["schemas"]
    assert schemas["Report"]["properties"]["actions"]["items"] == {"$ref": "#/components/schemas/ReportAction"}
    assert "#/$defs/" not in json.dumps(schemas)


def test_each_door_gives_a_visit_the_terms_of_its_environment(cluster: Cluster, environment: str) -> None:
    client = shop(cluster, environment)
    cluster.run("operator", "environment", "set", environment, "--visit-priority", "80", "--visit-deadline", "2m")
    open_visit(client, "v")
    add_photo(cluster, client, "v", "p")
    url = cluster.photos.add(b"photo")
    job = {"recogniser": "digest", "photos": [url], "labels": {"visit": "v"}}
    ok(client.post("/v1/jobs", json=job))
    ok(client.post("/v1/jobs", json={**job, "priority": 0}))
    submit = ["--in-environment", environment, "submit", url, "--recogniser", "digest", "--visit", "v"]
    cluster.run(*submit)
    cluster.run(*submit, "--priority", "50")
    jobs = ok(client.get("/v1/jobs"))["jobs"]
    assert sorted(found["priority"] for found in jobs) == [0, 50, 80, 80, 80]
    assert all(found["deadline_at"] for found in jobs)
