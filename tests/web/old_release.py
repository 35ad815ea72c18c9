"""A rolling upgrade from the programs in the folder `REBOUND_OLD_BIN`, as people and their phones live through it."""

import os
from collections.abc import Callable
from pathlib import Path

import harness
import pytest
from bench_upgrade import start, stop
from harness import PROGRAMS, Cluster, until
from playwright.sync_api import Page, expect
from reps import Tenant, choose, link, open_visit, tiles, use_link


def test_people_sessions_and_queued_photos_survive(
    new_cluster: Callable[..., Cluster], new_page: Callable[..., Page]
) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(harness, "PROGRAMS", Path(os.environ["REBOUND_OLD_BIN"]))
        cluster = new_cluster()
        north = Tenant(cluster, cluster.url)
        unused_link = link(cluster, north.environment, name="late")
        leaver = cluster.client("rep", north.environment, name="leaver")
        north.api.delete("/v1/people/leaver").raise_for_status()
        phones = []
        for number in range(4):
            phone = new_page()
            north.sign_in(phone, f"rep-{number}")
            with phone.expect_response(lambda reply: reply.request.method == "PUT"):
                visit = open_visit(phone, "101")
            phone.context.set_offline(True)
            choose(phone, 400, 401)
            tiles(phone, "", 2)
            phones.append((phone, visit))

    def people() -> set[tuple[str, str, bool]]:
        listed = north.api.get("/v1/people").json()["people"]
        return {(person["name"], person["role"], person["revoked"]) for person in listed}

    before = people()
    # After each server, one phone comes back with the old page.
    for server, (phone, visit) in zip([*cluster.followers(), cluster.leader()], phones, strict=False):
        stop(server)
        start(server, PROGRAMS)
        cluster.settle()
        assert north.photos(visit) == []
        phone.context.set_offline(False)
        north.receives(visit, 400, 401)
        assert people() == before
    cluster.run("operator", "upgrade", "finalize")
    assert (people(), leaver.get("/v1/session").status_code) == (before, 401)

    # The last phone gets the new page before it can send, and its rep has another name by then.
    phone, visit = phones[-1]
    north.api.patch("/v1/people/rep-3", json={"name": "renamed"}).raise_for_status()
    phone.context.route("**/v1/visits/**", lambda route: route.abort())
    phone.context.set_offline(False)

    def has_new_page() -> bool:
        phone.reload()
        return str(phone.locator("script[type=module]").get_attribute("src")) in north.api.get("/rep").text

    until("the phone has the new page", has_new_page, 60, 1)
    assert north.photos(visit) == []
    phone.context.unroute_all()
    north.receives(visit, 400, 401)
    assert [north.visits()[visit]["rep"] for _, visit in phones] == ["rep-0", "rep-1", "rep-2", "renamed"]
    assert all(phone.request.get(f"{cluster.url}/v1/session").ok for phone, _ in phones)
    use_link(late := new_page(), unused_link)
    expect(late.get_by_role("link", name="New visit")).to_be_visible()
