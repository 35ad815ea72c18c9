"""Catalogues over HTTP: imports, searches, pictures, and naming packs."""

import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import pytest
from harness import Cluster, until
from test_visits import WAIT, ok

Files = list[tuple[str, tuple[str, bytes]]]
PRODUCTS = "sku,name,brand\n1001,Holmara Oat,Holmara\n1002,Greniva Rye,Greniva\n"


def files(**tables: str) -> Files:
    return [("files", (f"{name}.csv", table.encode())) for name, table in tables.items()]


def newest(client: httpx.Client) -> int:
    return max(
        (one["revision"] for one in ok(client.get("/v1/catalogues"))["catalogues"]),
        default=0,
    )


@pytest.fixture(scope="module")
def customer(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A rendered customer's files and pack shots, and the photos of one visit."""
    folder = tmp_path_factory.mktemp("customer")
    cluster.run("photos", "render", "--visit", "--out", folder, "--count", 1, "--seed", 1)
    return folder


def test_a_preview_changes_nothing_and_its_confirmation_needs_the_same_catalogue(
    cluster: Cluster, environment: str
) -> None:
    client = cluster.client("operator", environment, cluster.followers()[0])
    preview = ok(client.post("/v1/imports/preview", files=files(products=PRODUCTS)))
    assert (
        preview["after"],
        preview["revision"],
        preview["has_changes"],
        newest(client),
    ) == (0, None, True, 0)
    assert [(one["list"], one["added"]["count"]) for one in preview["changes"]] == [("products", 2)]
    assert client.get("/v1/catalogues/newest").status_code == 404
    for _ in range(2):
        assert ok(client.post("/v1/imports?after=0", files=files(products=PRODUCTS))) == preview | {"revision": 1}

    stores = files(stores="store,name,chain\nS1,North,Eastgate\n")
    assert [client.post(f"/v1/imports?after={after}", files=stores).status_code for after in (0, 7)] == [409, 409]
    assert ok(client.post("/v1/imports?after=1&language=de", files=stores))["revision"] == 2
    read = ok(client.get("/v1/catalogues/newest"))
    assert [read[key] for key in ("revision", "products", "stores", "language")] == [
        2,
        2,
        1,
        "de",
    ]
    assert ok(client.get("/v1/catalogues/1"))["stores"] == 0

    exported = [("files", (name, client.get(f"/v1/catalogues/2/files/{name}").content)) for name in read["files"]]
    again = ok(client.post("/v1/imports?after=2", files=exported))
    assert (again["has_changes"], again["revision"], newest(client)) == (False, None, 2)


def test_an_import_of_products_lists_the_proposed_families(cluster: Cluster, environment: str) -> None:
    client = cluster.client("operator", environment)
    products = files(products=PRODUCTS + "1003,Holmara Oat 500 g,Holmara\n")
    families = [{"family": "Holmara Oat", "skus": ["1001", "1003"]}]
    assert ok(client.post("/v1/imports?after=0", files=products))["families"] == families
    assert ok(client.post("/v1/imports/preview", files=files(prices="sku,price\n1001,1.99\n")))["families"] == []


def test_bad_files_are_named_and_bad_rows_are_skipped_on_request(cluster: Cluster, environment: str) -> None:
    client = cluster.client("operator", environment)
    both = files(products=PRODUCTS, prices="sku,price\n1001,1.99\n1002,-3.00\n")
    preview = ok(client.post("/v1/imports/preview", files=both))
    assert [(row["file"], row["line"]) for row in preview["bad_rows"]] == [("prices.csv", 3)]
    assert "prices.csv:3" in client.post("/v1/imports?after=0", files=both).json()["detail"]
    broken = client.post("/v1/imports/preview", files=[("files", ("a.xlsx", b"PK\x03\x04 cut off"))])
    assert broken.status_code == 400
    assert "a.xlsx" in broken.json()["detail"]
    assert client.post("/v1/imports/preview", data={"language": "de"}, files=both).status_code == 400
    assert client.post("/v1/imports/preview?dates=sometimes", files=both).status_code == 400
    assert cluster.client("submitter", environment).post("/v1/imports/preview", files=both).status_code == 403
    assert newest(client) == 0
    ok(client.post("/v1/imports?after=0&skip_bad_rows=true", files=both))
    assert ok(client.get("/v1/catalogues/1"))["prices"] == 1


def test_a_rep_finds_her_store_among_five_thousand(cluster: Cluster, environment: str) -> None:
    rows = "".join(f"S{n:04},Markt {'Süd' if n % 1000 == 7 else 'Nord'} {n},Eastgate\n" for n in range(5000))
    operator, rep = (
        cluster.client("operator", environment),
        cluster.client("rep", environment),
    )
    assert ok(rep.get("/v1/stores")) == {"stores": [], "next": None}
    ok(
        operator.post(
            "/v1/imports?after=0",
            files=files(products=PRODUCTS, stores="store,name,chain\n" + rows),
        )
    )
    query = {"search": "SÜD east", "limit": "3"}
    first = ok(rep.get("/v1/stores", params=query))
    last = ok(rep.get("/v1/stores", params=query | {"cursor": first["next"]}))
    assert [one["store"] for one in first["stores"] + last["stores"]] == [f"S{n}007" for n in range(5)]
    assert last["next"] is None
    assert [one["sku"] for one in ok(operator.get("/v1/products?search=rye"))["products"]] == ["1002"]


def test_pictures_come_from_uploads_only(cluster: Cluster, environment: str, customer: Path) -> None:
    client = cluster.client("operator", environment, cluster.followers()[0])
    shots = sorted((customer / "pictures").iterdir())[:3]
    names = ["", "shots/rye.png", shots[2], cluster.photos.add(shots[2].read_bytes())]
    table = "sku,name,picture\n" + "".join(f"{1001 + at},Pack {at},{name}\n" for at, name in enumerate(names))
    sent = files(products=table)
    for name, shot in [
        ("1001.png", shots[0]),
        ("rye.png", shots[1]),
        ("logo.png", shots[1]),
    ]:
        sent.append(("files", (name, shot.read_bytes())))
    preview = ok(client.post("/v1/imports/preview", files=sent))["pictures"]
    assert (preview["new"], preview["unmatched"], preview["without"]) == (
        2,
        ["logo.png"],
        ["1003", "1004"],
    )
    assert [one["sku"] for one in preview["problems"]] == ["1003", "1004"]
    assert ok(client.post("/v1/imports?after=0", files=sent))["pictures"] == preview

    (digest,) = ok(client.get("/v1/products?search=1001"))["products"][0]["pictures"]
    picture = cluster.client("rep", environment).get(f"/v1/pictures/{digest}")
    assert (picture.status_code, picture.headers["content-type"][:6]) == (200, "image/")
    assert cluster.client("operator").get(f"/v1/pictures/{digest}").status_code == 404

    for _ in range(2):
        put = ok(client.put("/v1/products/1003/picture", content=shots[0].read_bytes()))
        assert put == {"picture": digest, "revision": 2}
    assert client.put("/v1/products/1003/picture", content=b"no picture").status_code == 400
    assert client.put("/v1/products/9/picture", content=shots[0].read_bytes()).status_code == 404


def test_http_and_the_command_line_import_the_same(cluster: Cluster, environment: str, customer: Path) -> None:
    client = cluster.client("operator", environment)
    lists = sorted(customer.glob("*.csv"))
    sent = [("files", (file.name, file.read_bytes())) for file in [*lists, *(customer / "pictures").iterdir()]]
    assert ok(client.post("/v1/imports?after=0", files=sent))["pictures"]["problems"] == []
    again = cluster.run("--in-environment", environment, "catalogue", "import", *lists, "-o", "json")
    assert [json.loads(again)[key] for key in ("revision", "changes")] == [None, []]


def test_an_unknown_pack_is_named_and_learnt(shelf_cluster: Cluster, environment: str, customer: Path) -> None:
    client = shelf_cluster.client("operator", environment)
    shot = next((customer / "pictures").iterdir()).read_bytes()
    products = files(products="sku,name,brand\n1001,Zzyx Oat,Zzyx\n1002,Qwop Rye,Qwop\n")
    ok(client.post("/v1/imports?after=0", files=[*products, ("files", ("1001.png", shot))]))
    photo = min((customer / "visit-0001").glob("*.jpg")).read_bytes()

    def visit(name: str) -> None:
        ok(client.put(f"/v1/visits/{name}", json={"store": "S0001"}))
        ok(
            client.put(
                f"/v1/visits/{name}/photos/p1",
                content=photo,
                headers={"Content-Type": "image/jpeg"},
            )
        )
        ok(client.post(f"/v1/visits/{name}/done"))
        assert ok(client.get(f"/v1/visits/{name}/report", headers=WAIT))["revision"] == 1

    visit("a1")
    pack = ok(client.get("/v1/unknown-packs"))["packs"][0]
    assert client.get(pack["photo_url"]).headers["content-type"] == "image/jpeg"

    def name(sku: str, **place: object) -> httpx.Response:
        return client.post("/v1/learnt-pictures", json={"place": pack["place"] | place, "sku": sku})

    assert (name("9").status_code, name("1001", box=[0, 0, 1, 1]).status_code) == (
        400,
        404,
    )
    ok(name("1001"))
    learnt = ok(name("1002"))["id"]
    assert ok(name("1002"))["id"] == learnt
    assert [(one["id"], one["sku"]) for one in ok(client.get("/v1/learnt-pictures"))["pictures"]] == [(learnt, "1002")]
    assert pack not in ok(client.get("/v1/unknown-packs"))["packs"]

    visit("a2")
    digest = until(
        "it is cut out",
        lambda: ok(client.get("/v1/learnt-pictures"))["pictures"][0]["picture"],
    )
    assert client.get(f"/v1/pictures/{digest}").status_code == 200
    assert client.delete(f"/v1/learnt-pictures/{learnt}").status_code == 204
    assert pack in ok(client.get("/v1/unknown-packs"))["packs"]


def test_a_taught_pack_is_a_small_layer_on_the_gallery(
    shelf_cluster: Cluster, environment: str, customer: Path
) -> None:
    client = shelf_cluster.client("operator", environment)
    ok(client.post("/v1/imports?after=0", files=files(products="sku,name\n1001,Zzyx Oat\n")))
    photo = min((customer / "visit-0001").glob("*.jpg")).read_bytes()

    def visit(name: str) -> set[str | None]:
        ok(client.put(f"/v1/visits/{name}", json={"store": "S0001"}))
        ok(client.put(f"/v1/visits/{name}/photos/p1", content=photo, headers={"Content-Type": "image/jpeg"}))
        ok(client.post(f"/v1/visits/{name}/done"))
        report = ok(client.get(f"/v1/visits/{name}/report", headers=WAIT))
        return {facing.get("sku") for facing in report["shelves"][0]["shelf"]["facings"]}

    def galleries() -> dict[bytes, int]:
        contents = (file.read_bytes() for file in (shelf_cluster.leader().data / "files" / environment).iterdir())
        return {content[:8]: len(content) for content in contents if content.startswith(b"RBGALL")}

    def learn() -> None:
        until("the leader has it learnt", lambda: not ok(client.get("/v1/pack-groups"))["progress"]["is_learning"], 120)

    assert visit("a1") == {None}
    places = [group["samples"][0]["place"] for group in ok(client.get("/v1/pack-groups"))["groups"]]
    ok(client.post("/v1/pack-groups/answers", json={"places": places[-3:], "not_in_catalogue": True}))
    learn()
    ok(client.post("/v1/pack-groups/answers", json={"places": places[:1], "sku": "1001"}))
    assert visit("a2") == {None}, "a visit does not wait for the lesson"
    learn()
    assert visit("a3") == {None, "1001"}
    assert galleries()[b"RBGALL02"] < galleries()[b"RBGALL01"] / 2


def test_many_exports_at_once_all_get_their_turn(cluster: Cluster, environment: str) -> None:
    ok(cluster.client("operator", environment).post("/v1/imports?after=0", files=files(products=PRODUCTS)))
    rep = cluster.client("rep", environment)
    paths = ["newest", "newest/files/products.csv", "7", "newest/files/none.csv"] * 6
    with ThreadPoolExecutor(len(paths)) as threads:
        found = list(threads.map(lambda path: rep.get(f"/v1/catalogues/{path}").status_code, paths))
    assert found == [200, 200, 404, 404] * 6
