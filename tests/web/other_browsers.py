"""`make test-browsers`: one visit in WebKit and in Firefox, through WebDriver. It needs a display, such as Xvfb."""

import glob
import os
import shutil
from collections.abc import Iterator
from io import BytesIO
from pathlib import Path
from typing import Any

import pytest
from harness import CACHE, Cluster, until
from network import Network
from PIL import Image, ImageChops, ImageStat
from reps import Tenant, link
from selenium import webdriver
from selenium.common import StaleElementReferenceException
from selenium.webdriver.remote.webdriver import WebDriver
from selenium.webdriver.remote.webelement import WebElement
from selenium.webdriver.support.wait import WebDriverWait


@pytest.fixture(params=["webkit", "firefox", "firefox-resisting-fingerprints"])
def driver(request: pytest.FixtureRequest) -> Iterator[WebDriver]:
    options: Any
    started: WebDriver
    if request.param == "webkit":
        options = webdriver.WebKitGTKOptions()
        options.binary_location = glob.glob("/usr/lib/*/webkit2gtk-*/MiniBrowser")[0]
        options.add_argument("--automation")
        started = webdriver.WebKitGTK(options, webdriver.WebKitGTKService(shutil.which("WebKitWebDriver")))
    else:
        options = webdriver.FirefoxOptions()
        options.binary_location = shutil.which("firefox-esr") or shutil.which("firefox")
        options.set_preference("privacy.resistFingerprinting", request.param != "firefox")
        program = shutil.which("geckodriver") or str(CACHE / "browsers/bin/geckodriver")
        started = webdriver.Firefox(options, webdriver.FirefoxService(program))
    with started:
        started.set_window_size(500, 900)
        yield started
        if folder := os.environ.get("REBOUND_SCREENSHOTS"):
            started.save_screenshot(Path(folder, f"rep-{request.param}.png"))


def test_a_visit_with_a_dead_spot_and_a_reload(
    shelf_cluster: Cluster, north: Tenant, network: Network, driver: WebDriver, tmp_path: Path
) -> None:
    cluster, wait = (shelf_cluster, WebDriverWait(driver, 120, 0.1, [StaleElementReferenceException]))
    cluster.run("operator", "environment", "set", north.environment, "--recogniser", "shelf")
    cluster.run("photos", "render", "--visit", "--out", tmp_path, "--count", 1, "--seed", 7)
    cluster.run("--in-environment", north.environment, "catalogue", "import", *tmp_path.glob("*.csv"), "--yes")
    photos = sorted(tmp_path.glob("visit-0001/*.jpg"))

    def find(path: str) -> WebElement:
        return wait.until(lambda _: driver.find_element("xpath", path), path)

    def tap(words: str, within: str = "") -> None:
        path = f"{within}//*[self::a or self::button][not(@disabled)][contains(., '{words}')]"

        def click(_: object) -> bool:
            driver.find_element("xpath", path).click()
            return True

        wait.until(click, words)

    driver.get(link(cluster, north.environment, network.url))
    tap("Sign in")
    find("/html[@data-kept]")
    tap("New visit")
    tap("S0001")
    network.cut_at = 60_000
    find("//input[@multiple]").send_keys("\n".join(map(str, photos)))
    waiting = f"//p[contains(., '{len(photos)} photos are saved on this phone')]"
    find(waiting)
    # Firefox's driver would reload as Shift+F5 does, past the service worker.
    driver.execute_script("document.body.replaceWith(document.createElement('body')); location.reload()")
    find(waiting)
    tap("Done")
    network.heal()
    tap("Done", "//*[contains(@class, 'actions')]")

    [visit] = north.visits()
    url = f"/v1/visits/{visit}/report"
    until("the answer arrives", lambda: any("answer" in one for one in north.api.get(url).json()["actions"]))
    for taken, arrived in zip(photos, north.photos(visit), strict=True):
        small = [Image.open(one).convert("RGB").resize((64, 48)) for one in (taken, BytesIO(arrived))]
        assert max(ImageStat.Stat(ImageChops.difference(*small)).mean) < 4
