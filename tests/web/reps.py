"""What a rep does on her page, and what her tenant sees of it."""

import random
import re
from io import BytesIO
from pathlib import Path
from typing import Any

from harness import Cluster, until
from PIL import Image
from playwright.sync_api import Page, expect

READ_MS = 120_000


def link(cluster: Cluster, environment: str, url: str = "", name: str = "rep-1", role: str = "rep") -> str:
    words = ["--user", name, "--role", role, "--environment", environment, "--url", url or cluster.url]
    return cluster.run("web", *words, "--quiet").strip()


def use_link(page: Page, url: str) -> None:
    page.goto(url)
    page.get_by_role("button", name=re.compile("Sign in|Anmelden")).click()
    page.wait_for_url(lambda url: "/signin" not in url)


def open_visit(page: Page, store: str, is_known: bool = True) -> str:
    """Chooses a store, and returns the id of the new visit."""
    page.locator("a[href='#new']").click()
    page.get_by_role("searchbox").fill(store)
    page.get_by_role("button").filter(has_text=store).first.click()
    if not is_known:
        page.get_by_role("button", name="Use this number").click()
    page.wait_for_url(re.compile("#visit="))
    return page.url.split("=")[-1]


def take(page: Page, photo: Path, button: str = "Take photo") -> None:
    with page.expect_file_chooser() as camera:
        page.get_by_role("button", name=button, exact=True).first.click()
    camera.value.set_files(photo)


def choose(page: Page, *widths: int, height: int = 300) -> None:
    """Picks photos of noise from the phone. A photo's width tells it from others, also after it is encoded anew."""
    files: Any = [{"name": f"{width}.jpg", "mimeType": "image/jpeg", "buffer": jpeg(width, height)} for width in widths]
    page.locator("input[multiple]").set_input_files(files)


def jpeg(width: int, height: int = 300) -> bytes:
    file = BytesIO()
    Image.frombytes("L", (width, height), random.Random(width).randbytes(width * height)).save(file, "JPEG")
    return file.getvalue()


def tiles(page: Page, state: str, count: int) -> None:
    expect(page.locator(f".tiles [data-state{state and '='}{state}]")).to_have_count(count, timeout=READ_MS)


class Tenant:
    """An environment with two stores, whose reps reach the cluster at `url`."""

    def __init__(self, cluster: Cluster, url: str) -> None:
        self.cluster, self.url, self.environment = (cluster, url, cluster.new_environment())
        cluster.run("operator", "environment", "set", self.environment, "--recogniser", "digest")
        self.api = cluster.client("operator", self.environment)
        self.import_stores("store,name\n101,Hyper Centre\n103,Mini Station\n", 0)

    def import_stores(self, table: str, after: int) -> None:
        self.api.post("/v1/imports", params={"after": after}, files={"files": ("stores.csv", table)}).raise_for_status()

    def sign_in(self, page: Page, name: str = "rep-1", role: str = "rep") -> None:
        url = link(self.cluster, self.environment, self.url, name, role)
        self.cluster.settle()
        if role == "rep" and page.url == "about:blank" and page.context.pages == [page] and not page.context.cookies():
            # A new phone has nothing that the page for signing in must erase. This saves two of three page loads.
            assert page.request.post(f"{self.url}/v1/session", data={"secret": url.split("#")[1]}).ok
            page.goto(f"{self.url}/rep")
        else:
            use_link(page, url)
        page.wait_for_selector("html[data-kept] a[href='#new']" if role == "rep" else ".bar small")

    def begin_visit(self, page: Page) -> str:
        self.sign_in(page)
        visit = open_visit(page, "101")
        until("the visit is open", lambda: visit in self.visits())
        return visit

    def visits(self) -> dict[str, Any]:
        return {visit["id"]: visit for visit in self.api.get("/v1/visits?limit=1000").json()["visits"]}

    def photos(self, visit: str) -> list[bytes]:
        url = f"/v1/visits/{visit}/photos"
        return [self.api.get(f"{url}/{one['id']}").content for one in self.api.get(url).json().get("photos", [])]

    def widths(self, visit: str) -> list[int]:
        """Those of the photos that have arrived. Each is decoded to its end."""
        return sorted(Image.open(BytesIO(photo)).convert("L").width for photo in self.photos(visit))

    def receives(self, visit: str, *widths: int) -> None:
        until(f"the photos {widths} arrive", lambda: len(self.photos(visit)) >= len(widths), 60, 0.2)
        assert self.widths(visit) == sorted(widths)
