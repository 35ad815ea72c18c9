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
from pushing import Model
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
# The longest files, which run first. So no process of xdist is left alone with one at the end.
LONG = ["bulk", "phones", "insight", "uploads", "shared_phones", "rep", "door", "map", "office", "monitoring"]
LONG += ["phone_storms", "company", "recognisers", "trials", "versions", "slow_lines", "images"]

# A wait ends as soon as its condition holds. So a long limit costs nothing, and lets a slow machine pass.
expect.set_options(timeout=60_000)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--pages-from-tree", action="store_true", help="cluster.url serves web/pages without a build")
    parser.addoption("--write-openapi", action="store_true", help="write docs/openapi.json anew")


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    places = {f"test_{name}": place for place, name in enumerate(LONG)}
    items.sort(key=lambda item: places.get(item.path.stem, len(LONG)))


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


@pytest.fixture(scope="session")
def first_rendering(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("rendered")
    cluster.run("photos", "render", "--visit", "--out", folder, "--count", 1, "--seed", 7)
    return folder


@pytest.fixture
def rendered_visit(first_rendering: Path, tmp_path: Path) -> None:
    """Puts a customer's files into `tmp_path`, and the photos of a visit into its folder `visit-0001`."""
    shutil.copytree(first_rendering, tmp_path, dirs_exist_ok=True)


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


@pytest.fixture
def model(cluster: Cluster, environment: str, tmp_path: Path) -> Model:
    return Model(cluster, tmp_path, environment)


@pytest.fixture(scope="session")
def browser() -> Iterator[Browser]:
    # The shell is Chromium without its windows and services, and takes much less processor time.
    program = shutil.which("chromium-headless-shell") or shutil.which("chromium")
    need("chromium", program, "install the package chromium-headless-shell")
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
        if not page.evaluate("'axe' in window"):
            # Unlike a script element, this is not subject to the page's content security policy.
            page.evaluate(f"() => {{ {AXE.read_text()}\n }}")
        tags = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"]
        # Describing and copying each element that passes would take longer than the check.
        options = {"runOnly": tags, "preload": False, "resultTypes": ["violations"]}
        found = page.evaluate("async (options) => (await axe.run(options)).violations", options)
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
