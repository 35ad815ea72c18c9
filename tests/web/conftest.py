"""Fixtures of the tests of HTTP and of the pages. tests/README.md says how to run them."""

import contextlib
import os
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from harness import ROOT, Cluster, clusters, need
from network import Network
from playwright.sync_api import Browser, ConsoleMessage, Page, expect, sync_playwright
from reps import Tenant

AXE = ROOT / "node_modules/axe-core/axe.min.js"
# Options of a browser context with the screen of a small phone, and with that of a laptop.
PHONE: dict[str, Any] = {
    "viewport": {"width": 360, "height": 740},
    "device_scale_factor": 2,
    "is_mobile": True,
    "has_touch": True,
}
DESKTOP: dict[str, Any] = {"viewport": {"width": 1440, "height": 900}}

# A wait ends as soon as its condition holds. So a long limit costs nothing, and lets a slow machine pass.
expect.set_options(timeout=60_000)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--pages-from-tree", action="store_true", help="cluster.url serves web/pages without a build")
    parser.addoption("--write-openapi", action="store_true", help="write docs/openapi.json anew")


@pytest.fixture(scope="session")
def cluster(pytestconfig: pytest.Config, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Three servers and a worker with `digest`. All tests share them, so kill nothing."""
    with clusters(pytestconfig, tmp_path_factory) as start:
        yield start()


@pytest.fixture(scope="session")
def shelf_cluster(cluster: Cluster) -> Cluster:
    """The shared cluster, with a further worker that has the real recogniser `shelf`."""
    cluster.add_worker("shelf")
    return cluster


@pytest.fixture
def new_cluster(
    pytestconfig: pytest.Config, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Callable[..., Cluster]]:
    """Starts clusters that end with the test. It takes the arguments of `Cluster.start`."""
    with clusters(pytestconfig, tmp_path_factory) as start:
        yield start


@pytest.fixture
def environment(cluster: Cluster) -> str:
    """The name of a new environment in the shared cluster."""
    return cluster.new_environment()


@pytest.fixture(scope="session")
def browser() -> Iterator[Browser]:
    program = shutil.which("chromium")
    need("chromium", program, "install the package chromium")
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=program)


@pytest.fixture
def new_page(browser: Browser) -> Iterator[Callable[..., Page]]:
    """Opens pages with cookies of their own and these options of a context. A script's error fails the test."""
    errors: list[str] = []

    def note_breach(line: ConsoleMessage) -> None:
        # Chromium counts an image that a closing tab draws as a connection. A blocked `fetch` logs a second line.
        if "Security Policy" in line.text and not line.text.startswith("Connecting to 'blob:"):
            errors.append(line.text)

    with contextlib.ExitStack() as stack:

        def open_page(**options: Any) -> Page:  # noqa: ANN401
            page = stack.enter_context(browser.new_context(**options)).new_page()
            page.context.on("weberror", lambda error: errors.append(str(error.error)))
            page.on("console", note_breach)
            return page

        yield open_page
    assert not errors


@pytest.fixture
def phone(new_page: Callable[..., Page]) -> Page:
    return new_page(**PHONE)


@pytest.fixture
def desktop(new_page: Callable[..., Page]) -> Page:
    return new_page(**DESKTOP)


@pytest.fixture
def check_accessibility() -> Callable[[Page], None]:
    """Gives a function that fails if axe-core finds a breach of WCAG 2.2 AA on a page as it is now."""
    need("node", AXE.exists(), "run `deploy/setup.sh node`")

    def check(page: Page) -> None:
        # Unlike a script element, this is not subject to the page's content security policy.
        page.evaluate(f"() => {{ {AXE.read_text()}\n }}")
        tags = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"]
        found = page.evaluate("tags => axe.run({runOnly: tags, preload: false})", tags)["violations"]
        assert not [(one["id"], node["html"], node["failureSummary"]) for one in found for node in one["nodes"]]

    return check


@pytest.fixture
def step(check_accessibility: Callable[[Page], None]) -> Callable[[Page, str], None]:
    """Checks a screen: it meets WCAG AA, and is no wider than the phone."""

    def check(page: Page, name: str) -> None:
        if folder := os.environ.get("REBOUND_SCREENSHOTS"):
            page.screenshot(path=Path(folder, f"rep-{name}.png"))
        check_accessibility(page)
        assert page.evaluate("document.documentElement.scrollWidth") <= PHONE["viewport"]["width"]

    return check


@pytest.fixture
def network(cluster: Cluster) -> Iterator[Network]:
    urls = [cluster.url] if cluster.pages_from_tree else [server.url for server in cluster.servers]
    with contextlib.closing(Network(urls)) as made:
        yield made


@pytest.fixture
def north(cluster: Cluster, network: Network) -> Tenant:
    return Tenant(cluster, network.url)


@pytest.fixture
def south(cluster: Cluster, network: Network) -> Tenant:
    return Tenant(cluster, network.url)
