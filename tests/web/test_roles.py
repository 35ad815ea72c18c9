"""Every route in every role, for the own and another environment, through the leader and through a follower."""

import json
import re
from dataclasses import dataclass, field
from io import BytesIO
from typing import Any
from urllib.parse import quote

import httpx
import pytest
from harness import ROOT, Cluster
from PIL import Image

ROLES = ["rep", "reader", "submitter", "operator", "monitor", "admin"]
ADMIN = {"admin"}
OPERATE = ADMIN | {"operator"}
SUBMIT = OPERATE | {"submitter"}
READ = SUBMIT | {"reader"}
VISIT = SUBMIT | {"rep"}
READ_VISIT = READ | {"rep"}
READ_REPORT = READ_VISIT | {"guest"}
OVERVIEW = READ | {"monitor"}
USERS = set(ROLES)
ANYBODY = USERS | {"guest", "stranger"}

# Everything that the environment owns has this in its name.
SECRET = "hush"


def picture() -> bytes:
    file = BytesIO()
    Image.effect_noise((200, 200), 60).save(file, "PNG")
    return file.getvalue()


PICTURE = picture()
PRODUCTS = {"files": {"files": ("products.csv", f"sku,name\n{SECRET}-sku,{SECRET}-product\n")}}
STORES = {"files": {"files": ("stores.csv", f"store,name\nS1,{SECRET}-store\n")}}


@dataclass
class Case:
    """Who may call a route, and what they get. A change that would spoil the other cases names something missing."""

    roles: set[str]
    statuses: tuple[int, ...] = (200,)
    request: dict[str, Any] = field(default_factory=dict)
    names: dict[str, str] = field(default_factory=dict)


PLACE = {"visit": "v", "job": "1", "task": 0, "box": [0, 0, 9, 9]}
POOL = "eu-west-1/c5.large@euw1-az1/spot"
CASES = {
    "GET /healthz": Case(ANYBODY),
    "GET /v1/settings": Case(ANYBODY),
    "GET /v1/openapi.json": Case(ANYBODY),
    "POST /v1/session": Case(set(), request={"json": {"secret": "no link"}}),
    "DELETE /v1/session": Case(ANYBODY, (204,)),
    "GET /v1/session": Case(USERS | {"guest"}),
    "POST /v1/session/links": Case(USERS, (201,)),
    "GET /v1/people": Case(OPERATE),
    "POST /v1/people/{name}/links": Case(OPERATE, (201,), {"json": {"role": "rep"}}),
    "POST /v1/imports/people/preview": Case(OPERATE, request={"content": b"rep-1"}),
    "POST /v1/people/{name}/tokens": Case(OPERATE, (201,), {"json": {"role": "rep"}}),
    "DELETE /v1/people/{name}": Case(OPERATE, (404,), names={"name": "nobody"}),
    "DELETE /v1/tokens/{id}": Case(OPERATE, (404,), names={"id": "0123456789abcdef"}),
    "PATCH /v1/people/{name}": Case(OPERATE, (404,), {"json": {"name": "new"}}, {"name": "nobody"}),
    "POST /v1/people/{name}/forget": Case(OPERATE, (404,), names={"name": "nobody"}),
    "POST /v1/sign-in/{environment}": Case(ANYBODY, (404,), {"json": {}}, {"environment": "none"}),
    "PUT /v1/sign-in/{environment}": Case(
        ANYBODY, (404,), {"json": {"attempt": "", "code": "", "state": ""}}, {"environment": "none"}
    ),
    "POST /v1/people/{name}/join": Case(OPERATE, (404,), {"json": {"account": "b"}}, names={"name": "nobody"}),
    "PUT /v1/sign-in/{environment}/test": Case(
        ANYBODY, (404,), {"json": {"attempt": "", "code": "", "state": ""}}, {"environment": "none"}
    ),
    "GET /v1/environment/provider": Case(READ_VISIT),
    "PUT /v1/environment/provider": Case(OPERATE, (400,), {"json": {"issuer": "", "client_id": ""}}),
    "DELETE /v1/environment/provider": Case(OPERATE, (204,)),
    "GET /v1/environment/recogniser": Case(OPERATE),
    "PUT /v1/environment/recogniser": Case(OPERATE, (400,), {"json": {"recogniser": "none"}}),
    "GET /v1/environment/retention": Case(READ),
    "PUT /v1/environment/retention": Case(OPERATE, request={"json": {"seconds": 86_400}}),
    "GET /v1/environment/webhook": Case(READ),
    "PUT /v1/environment/webhook": Case(OPERATE, (400,), {"json": {"url": "no address"}}),
    "DELETE /v1/environment/webhook": Case(OPERATE, (204,)),
    "POST /v1/environment/webhook/tests": Case(OPERATE, (404,)),
    "GET /v1/exports/{file}": Case(READ, names={"file": "visits.csv"}),
    "POST /v1/visits/{id}/cancel": Case(VISIT, (404,), names={"id": "missing"}),
    "GET /v1/visits": Case(READ_VISIT),
    "PUT /v1/visits/{id}": Case(VISIT, request={"json": {"store": "S1"}}, names={"id": "new-{caller}"}),
    "GET /v1/visits/{id}": Case(READ_REPORT),
    "POST /v1/visits/{id}/done": Case(VISIT),
    "GET /v1/visits/{id}/report": Case(READ_REPORT),
    "GET /v1/visits/{id}/state": Case(READ_REPORT),
    "GET /v1/visits/{id}/events": Case(READ_REPORT),
    "POST /v1/visits/{id}/shares": Case(VISIT, (201,)),
    "PUT /v1/visits/{id}/answers/{action}": Case(VISIT, request={"json": {"verdict": "not-possible"}}),
    "GET /v1/visits/{id}/photos": Case(READ_REPORT),
    "PUT /v1/visits/{id}/photos/{photo}": Case(VISIT, request={"content": PICTURE}),
    "OPTIONS /v1/visits/{id}/photos/{photo}/uploads": Case(ANYBODY, (204,)),
    "POST /v1/visits/{id}/photos/{photo}/uploads": Case(VISIT, (201,), {"headers": {"Upload-Length": "9"}}),
    "HEAD /v1/uploads/{upload}": Case(VISIT, (404,), names={"upload": "missing"}),
    "PATCH /v1/uploads/{upload}": Case(VISIT, (404,), {"headers": {"Upload-Offset": "0"}}, {"upload": "missing"}),
    "GET /v1/visits/{id}/photos/{photo}": Case(READ_REPORT),
    "DELETE /v1/visits/{id}/photos/{photo}": Case(VISIT, (204, 404), names={"id": "empty", "photo": "missing"}),
    "DELETE /v1/visits/{id}/photos": Case(VISIT, (204,), names={"id": "empty"}),
    "PUT /v1/visits/{id}/store": Case(OPERATE, request={"json": {"store": "S1"}}),
    "DELETE /v1/visits/{id}": Case(OPERATE, (404,), names={"id": "missing"}),
    "GET /v1/unvisited-stores": Case(READ),
    "GET /v1/reports": Case(READ),
    "GET /v1/stores": Case(READ_VISIT),
    "GET /v1/products": Case(READ_VISIT),
    "GET /v1/visits/{id}/packs": Case(READ_VISIT),
    "POST /v1/visits/{id}/corrections": Case(VISIT, (400,), {"json": {"label": "not-here", "sku": "none"}}),
    "DELETE /v1/visits/{id}/corrections/{correction}": Case(VISIT, (404,), names={"id": "missing", "correction": "c"}),
    "PUT /v1/visits/{id}/corrections/{correction}/approval": Case(OPERATE, (404,), names={"correction": "c"}),
    "GET /v1/corrections": Case(READ),
    "GET /v1/pictures/{digest}": Case(READ_REPORT),
    "PUT /v1/products/{sku}/picture": Case(OPERATE, request={"content": PICTURE}),
    "PATCH /v1/stores": Case(OPERATE, request={"json": {"stores": []}}),
    "GET /v1/catalogues": Case(READ_VISIT),
    "GET /v1/catalogues/{revision}": Case(READ_VISIT),
    "GET /v1/catalogues/{revision}/files/{name}": Case(READ_VISIT, names={"name": "products.csv"}),
    "POST /v1/imports/preview": Case(OPERATE, request={"files": {"files": ("products.csv", "sku,name\n1,One\n")}}),
    "POST /v1/imports": Case(OPERATE, (409,), PRODUCTS | {"params": {"after": 999}}),
    "GET /v1/unknown-packs": Case(READ),
    "GET /v1/pack-groups": Case(READ),
    "POST /v1/pack-groups/answers": Case(OPERATE, (400, 404), {"json": {"places": [PLACE], "sku": "none"}}),
    "GET /v1/learnt-pictures": Case(READ),
    "POST /v1/learnt-pictures": Case(OPERATE, (400, 404), {"json": {"place": PLACE, "sku": "none"}}),
    "DELETE /v1/learnt-pictures/{id}": Case(OPERATE, (204,), names={"id": "missing"}),
    "GET /v1/insight/{view}": Case(READ),
    "GET /v1/insight/{view}/csv": Case(READ),
    "POST /v1/review/draws": Case(OPERATE, request={"json": {}}),
    "PUT /v1/review/draws/{id}/answer": Case(OPERATE, (404,), {"json": {"verdict": "absent"}}, {"id": "missing"}),
    "DELETE /v1/review/draws/{id}/answer": Case(OPERATE, (404,), names={"id": "missing"}),
    "GET /v1/jobs": Case(READ),
    "POST /v1/jobs": Case(SUBMIT, (201,), {"json": {"recogniser": "none", "photos": ["s3://bucket/a.jpg"]}}),
    "GET /v1/jobs/{id}": Case(READ),
    "GET /v1/jobs/{id}/events": Case(READ),
    "GET /v1/jobs/{id}/results": Case(READ),
    "GET /v1/jobs/{id}/tasks/{task}": Case(READ),
    "GET /v1/jobs/{id}/tasks/{task}/answer": Case(READ, (404,)),
    "POST /v1/jobs/{id}/cancel": Case(SUBMIT, (200, 409)),
    "POST /v1/jobs/{id}/tasks": Case(SUBMIT, (400, 409), {"json": {"offset": 9, "photos": ["s3://bucket/a.jpg"]}}),
    "POST /v1/jobs/{id}/resume": Case(SUBMIT, (400, 409), {"json": {"max_usd": 1}}),
    "POST /v1/quotes": Case(SUBMIT, request={"json": {"recogniser": "digest"}}),
    "POST /v1/jobs/{id}/retry": Case(SUBMIT, (200, 201), names={"id": "{failed}"}),
    **{f"GET /v1/map/{name}": Case(OVERVIEW) for name in "frame series decisions jobs workers pools events".split()},
    "GET /v1/map/story": Case(OVERVIEW, request={"params": {"kind": "job", "id": "{job}"}}),
    "GET /v1/inventory": Case(ADMIN | {"monitor"}),
    "POST /v1/fleet/freeze": Case(ADMIN, (204,), {"json": {"why": "a test"}}),
    "POST /v1/fleet/thaw": Case(ADMIN, (204,)),
    "POST /v1/fleet/drain": Case(ADMIN, (404,), {"json": {"worker": "missing"}}),
    "POST /v1/fleet/resume": Case(ADMIN, (404,), {"json": {"worker": "missing"}}),
    "POST /v1/fleet/ban": Case(ADMIN, (204,), {"json": {"pool": POOL, "seconds": 1, "why": "a test"}}),
    "POST /v1/fleet/unban": Case(ADMIN, (204,), {"json": {"pool": POOL}}),
}


class World:
    """An environment with a catalogue and a visit of its rep, and an empty one."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.own, self.other = cluster, cluster.new_environment(), cluster.new_environment()
        cluster.run("operator", "environment", "set", self.own, "--recogniser", "digest")
        self.tokens = {
            (role, environment): cluster.token(
                role, environment, f"{SECRET if environment == self.own else 'x'}-{role}"
            )
            for role in ROLES
            for environment in (self.own, self.other)
        }
        operator, rep = (cluster.client(role, self.own, name=f"{SECRET}-{role}") for role in ("operator", "rep"))
        for after, files in enumerate((PRODUCTS, STORES)):
            operator.post("/v1/imports", params={"after": after}, **files).raise_for_status()
        operator.put(f"/v1/products/{SECRET}-sku/picture", content=PICTURE).raise_for_status()
        for visit in ("empty", "v"):
            rep.put(f"/v1/visits/{visit}", json={"store": "S1"}).raise_for_status()
        job = rep.put(f"/v1/visits/v/photos/{SECRET}", content=PICTURE).raise_for_status().json()["job"]
        rep.post("/v1/visits/v/done").raise_for_status()
        report = rep.get("/v1/visits/v/report", headers={"Prefer": "wait=60"}).raise_for_status().json()
        self.tokens["guest", self.own] = rep.post("/v1/visits/v/shares").raise_for_status().json()["secret"]
        self.names = {
            "job": job,
            "photo": SECRET,
            "action": quote(report["retakes"][0]["id"], safe=""),
            "sku": f"{SECRET}-sku",
        }
        self.names |= {"digest": operator.get("/v1/products").json()["products"][0]["pictures"][0], "task": "0"}
        self.names |= {"revision": "newest", "view": "execution", "name": "newcomer"}
        failing = {"recogniser": "digest", "photos": [cluster.photos.add(b"")]}
        failed = self.names["failed"] = operator.post("/v1/jobs", json=failing).raise_for_status().json()["id"]
        operator.get(f"/v1/jobs/{failed}", headers={"Prefer": "wait=60"}).raise_for_status()
        cluster.settle()
        self.clients = [cluster.client(None, server=one) for one in (cluster.leader(), cluster.followers()[0])]

    def call(self, route: str, role: str, environment: str, **headers: str) -> list[tuple[int, str]]:
        """The status and the beginning of the answer, from the leader and from a follower."""
        (method, path), case = route.split(), CASES[route]
        names = self.names | {"id": self.names["job"] if "/jobs/" in path else "v"} | case.names
        url = path.format(**names).format(caller=role, **self.names)
        request = dict(case.request)
        request["params"] = {name: str(value).format(**names) for name, value in request.get("params", {}).items()}
        headers |= request.pop("headers", {})
        if token := self.tokens.get((role, environment)):
            headers["Authorization"] = f"Bearer {token}"
        return [answer(client, method, url, headers=headers, **request) for client in self.clients]


def answer(client: httpx.Client, method: str, url: str, **request: Any) -> tuple[int, str]:
    with client.stream(method, url, **request) as response:
        if response.headers.get("content-type") == "text/event-stream":
            return response.status_code, next(line for line in response.iter_lines() if line.startswith("data:"))
        return response.status_code, response.read().decode(errors="replace")


@pytest.fixture(scope="module")
def world(cluster: Cluster) -> World:
    return World(cluster)


def test_every_route_has_a_case() -> None:
    paths = json.loads((ROOT / "docs/openapi.json").read_text())["paths"]
    assert {f"{method.upper()} {path}" for path in paths for method in paths[path]} | {"GET /v1/openapi.json"} == set(
        CASES
    )


@pytest.mark.parametrize("route", CASES)
def test_a_route_serves_its_roles_and_no_other_environment(world: World, route: str) -> None:
    case, wrong = CASES[route], []
    is_public = case.roles in (ANYBODY, set())

    def check(who: str, answers: list[tuple[int, str]], statuses: tuple[int, ...], may_see: bool) -> None:
        for server, (status, text) in zip(("leader", "follower"), answers, strict=True):
            # An error may repeat a name that the caller has sent.
            leaks = not may_see and re.search(f"{SECRET}-(?!sku)|{world.own}", text) and status < 400
            if status not in statuses or leaks:
                wrong.append(f"{who} at the {server}: {status} {text[:200]}")

    for role in sorted(ANYBODY):
        refusal = (401,) if role == "stranger" or is_public else (403,)
        check(
            role,
            world.call(route, role, world.own),
            case.statuses if role in case.roles else refusal,
            role in case.roles,
        )

    for role in ROLES:
        sees_all, may_call = role in ("admin", "monitor"), role in case.roles
        refusal = (401,) if is_public else (403,)
        if not sees_all:
            # Ids are per environment, so what the other environment owns is simply not there.
            names_a_thing = re.search(r"/(visits|jobs|pictures|catalogues|products)/\{|story", route)
            missing = (404,) if names_a_thing and not is_public and route != "PUT /v1/visits/{id}" else ()
            statuses = (missing or case.statuses) if may_call else refusal + missing
            check(f"a foreign {role}", world.call(route, role, world.other), statuses, False)
        if (role, route) == ("monitor", "POST /v1/session/links"):
            # A monitor may look at every environment, but gets no link into another one.
            may_call, refusal = False, (400,)
        named = world.call(route, role, world.other, **{"Rebound-Environment": world.own})
        is_served = may_call and (sees_all or is_public)
        check(f"a foreign {role} who names it", named, case.statuses if is_served else refusal, sees_all)
    assert not wrong, "\n".join(wrong)


@pytest.mark.parametrize("route", [route for route in CASES if not route.startswith(("GET", "HEAD", "OPTIONS"))])
def test_a_page_of_another_origin_changes_nothing(world: World, route: str) -> None:
    cookie = f"rebound={world.tokens['admin', world.own]}"
    for foreign in ({"Sec-Fetch-Site": "cross-site"}, {"Origin": "http://127.0.0.1:1"}):
        answers = world.call(route, "stranger", world.own, Cookie=cookie, **foreign)
        assert [status for status, _ in answers] == [403, 403]


def test_no_route_serves_a_request_that_names_somebody_else(world: World) -> None:
    for route in (route for route, case in CASES.items() if case.roles != ANYBODY):
        for person in (f"{world.other}/{SECRET}-admin", f"{world.own}/{SECRET}-rep"):
            answers = world.call(route, "admin", world.own, **{"Rebound-Person": person})
            assert [status for status, _ in answers] == [401, 401], route
