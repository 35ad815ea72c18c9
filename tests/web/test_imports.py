"""Imports share one budget of memory, read numbers as people write them, and say what they change."""

import io
import socket
import zipfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from harness import Cluster, clusters, until
from PIL import Image
from playwright.sync_api import Page, expect
from test_catalogues import PRODUCTS, files
from test_office import sign_in
from test_visits import ok

PREVIEW = "/v1/imports/preview"
RELATIONS = "http://schemas.openxmlformats.org/officeDocument/2006/relationships"


def zipped(parts: dict[str, str]) -> bytes:
    out = io.BytesIO()
    with zipfile.ZipFile(out, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, text in parts.items():
            archive.writestr(name, text)
    return out.getvalue()


def xlsx(sheets: int, rows: int, column: str, text: str = "x") -> bytes:
    """Each row has the same shared text in one column."""

    def relation(kind: str, target: str) -> str:
        return f'<Relationships><Relationship Id="a" Type="{RELATIONS}/{kind}" Target="{target}"/></Relationships>'

    names = "".join(f'<sheet name="s{at}" sheetId="{at + 1}" r:id="a"/>' for at in range(sheets))
    cells = "".join(f'<row r="{at}"><c r="{column}{at}" t="s"><v>0</v></c></row>' for at in range(1, rows + 1))
    parts = {
        "_rels/.rels": relation("officeDocument", "xl/workbook.xml"),
        "xl/_rels/workbook.xml.rels": relation("worksheet", "worksheets/sheet1.xml"),
        "xl/workbook.xml": f'<workbook xmlns:r="{RELATIONS}"><sheets>{names}</sheets></workbook>',
        "xl/sharedStrings.xml": f"<sst><si><t>{text}</t></si></sst>",
        "xl/worksheets/sheet1.xml": f"<worksheet><sheetData>{cells}</sheetData></worksheet>",
    }
    return zipped(parts)


def repeated_ods() -> bytes:
    cell = f'<table:table-cell table:number-columns-repeated="100"><text:p>{"x" * 4000}</text:p></table:table-cell>'
    row = f'<table:table-row table:number-rows-repeated="1000">{cell}</table:table-row>'
    return zipped({"content.xml": f"<table:table>{row}</table:table>" * 16})


def huge_jpeg() -> bytes:
    """Its header says that it has 252 million pixels."""
    out = io.BytesIO()
    Image.new("RGB", (64, 64)).save(out, "JPEG", progressive=True, subsampling=0)
    return out.getvalue().replace(b"\x08\0\x40\0\x40", b"\x08\x3e\0\x3e\0", 1)


@pytest.fixture(scope="module")
def small(pytestconfig: pytest.Config, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """One server that may allocate 2 GiB when it is started again."""
    with clusters(pytestconfig, tmp_path_factory) as start:
        cluster = start(servers=1, workers=0)
        cluster.servers[0].command[:0] = ["prlimit", f"--data={2 << 30}", "--core=0"]
        yield cluster


@pytest.mark.parametrize(
    ("name", "count", "make", "status"),
    [
        ("sheets.xlsx", 1, lambda: xlsx(16, 1200, "XFD"), 400),
        ("shared.xlsx", 1, lambda: xlsx(16, 12_000, "A", "x" * 32_000), 400),
        ("many.xlsx", 999, lambda: xlsx(1, 20, "XFD"), 400),
        ("repeats.ods", 1, repeated_ods, 400),
        ("1001.jpg", 1, huge_jpeg, 413),
    ],
)
def test_small_files_that_swell_are_refused(
    small: Cluster, name: str, count: int, make: Callable[[], bytes], status: int
) -> None:
    server = small.servers[0]
    server.kill()
    server.start()
    api = small.client("operator", server=server)
    answer = api.post(PREVIEW, files=files(products=PRODUCTS) + [("files", (name, make()))] * count)
    assert (answer.status_code, "MiB of memory" in answer.text) == (status, True), answer.text[:300]
    assert server.memory_mib("VmHWM") < 1024
    assert ok(api.post(PREVIEW, files=files(products=PRODUCTS)))["has_changes"]


def test_slow_imports_of_two_tenants_leave_room_for_a_third(cluster: Cluster) -> None:
    server, table = cluster.servers[0], files(products=PRODUCTS)
    own, second, third = (cluster.client("operator", cluster.new_environment(), server) for _ in range(3))
    with ExitStack() as held:
        for api in (own, second):
            head = (
                f"POST {PREVIEW} HTTP/1.1\r\nHost: {server.web}\r\nAuthorization: {api.headers['authorization']}\r\n"
                "Content-Type: multipart/form-data; boundary=a\r\nContent-Length: 99\r\nExpect: 100-continue\r\n\r\n"
            )
            for _ in range(2):
                slow = held.enter_context(socket.create_connection(server.ports[3].getsockname(), 30))
                slow.sendall(head.encode())
                assert b"100 Continue" in slow.recv(99)
            assert api.post(PREVIEW, files=table).status_code == 503
        ok(third.post(PREVIEW, files=table))
    until("those who left have no turn", lambda: own.post(PREVIEW, files=table).is_success)


def test_numbers_count_in_any_notation_and_placeholders_do_not(cluster: Cluster, environment: str) -> None:
    api = cluster.client("operator", environment)
    tables = files(products=PRODUCTS + "NaN,Rye,Greniva\n", prices="sku,price\n1001,1.19E+00\n1002,\uff12.\uff15\n")
    outcome = ok(api.post("/v1/imports?after=0&skip_bad_rows=true", files=tables))
    assert [one["problem"] for one in outcome["bad_rows"]] == ["`NaN` stands for a missing number"]
    prices = api.get("/v1/catalogues/1/files/prices.csv").text
    assert "1001,1.19," in prices
    assert "1002,2.50," in prices


def test_an_export_keeps_a_number_that_looks_like_a_placeholder(cluster: Cluster) -> None:
    tables = {"products": "sku,name\n'NONE,Rye\n", "stores": "store,name\n'NA,Napoli\n"}
    for _ in range(2):
        api = cluster.client("operator", cluster.new_environment())
        ok(api.post("/v1/imports?after=0", files=files(**tables)))
        assert [one["store"] for one in ok(api.get("/v1/stores"))["stores"]] == ["NA"]
        tables = {name: api.get(f"/v1/catalogues/1/files/{name}.csv").text for name in tables}


def test_a_preview_names_the_changed_fields(cluster: Cluster, environment: str, desktop: Page, tmp_path: Path) -> None:
    ok(cluster.client("operator", environment).post("/v1/imports?after=0", files=files(products=PRODUCTS)))
    changed, wanted = tmp_path / "products.csv", "name (2), brand (1)"
    changed.write_text(PRODUCTS.replace("Holmara", "Holm").replace("Rye", "Spelt"))
    assert wanted in cluster.run("catalogue", "import", changed, "--dry-run", "--in-environment", environment)
    sign_in(desktop, cluster, environment, "view=catalogue", "operator")
    desktop.get_by_role("button", name="Upload files").click()
    desktop.get_by_label("Choose files").set_input_files(changed)
    expect(desktop.locator(".changes [data-list=products]")).to_contain_text("Changed fields: brand (1), name (2)")


def test_a_store_is_known_in_any_spelling(cluster: Cluster, environment: str) -> None:
    api, rep = cluster.client("operator", environment), cluster.client("rep", environment)
    ok(rep.put("/v1/visits/early", json={"store": "42"}))
    stores = "Store,Name,Address,City\nS0001,Northmart,Quay 1,Turku\n0042,Northmart,Ring 2,Oulu\n"
    ok(api.post("/v1/imports?after=0", files=files(stores=stores)))
    found = ok(api.get("/v1/stores?search=turku"))["stores"]
    assert [(one["address"], one["city"]) for one in found] == [("Quay 1", "Turku")]
    for _ in range(2):
        assert ok(rep.put("/v1/visits/a", json={"store": "s0001"}))["store"] == "S0001"
    # A repeated call finds the visit that was opened before the catalogue came.
    assert ok(rep.put("/v1/visits/early", json={"store": "42"}))["store"] == "42"
    for store, visit in [("s0001", "a"), ("42", "early")]:
        assert [one["id"] for one in ok(api.get(f"/v1/visits?store={store}"))["visits"]] == [visit]
    assert ok(api.put("/v1/visits/a/store", json={"store": "42"}))["store"] == "0042"
    # A program's jobs join its visit under the spelling with which it has opened it.
    own = ok(api.put("/v1/visits/b", json={"store": "s0001"}))
    assert (own["store"], own["store_name"]) == ("s0001", "Northmart")
    job = ["submit", cluster.photos.add(b"photo"), "--recogniser", "digest", "--visit", "b", "--store", "s0001"]
    cluster.run("--in-environment", environment, *job)
    assert sorted(one["id"] for one in ok(api.get("/v1/visits"))["visits"]) == ["a", "b", "early"]
