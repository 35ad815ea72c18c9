"""Measures what a rep waits for, and how many uploads three servers take. Run it after `make build`.

`done` times twelve photos from the tap on Done to the report on the screen, in Chromium, with a warm worker that has
read the photos meanwhile. `uploads` sends photos from many senders at once, and watches the servers' memory.
"""

import argparse
import asyncio
import io
import os
import re
import shutil
import statistics
import time
from urllib.parse import urlsplit

from harness import temporary_cluster
from PIL import Image
from playwright.sync_api import expect, sync_playwright
from reps import use_link

PHOTOS = 12

# Presses Done, and returns the milliseconds until the browser has painted a final report.
TIME_DONE = """button => new Promise(resolve => {
    const began = performance.now();
    const look = () => document.querySelector('.report:not([data-revision="0"])')
        ? requestAnimationFrame(() => resolve(performance.now() - began)) : requestAnimationFrame(look);
    button.click();
    look();
})"""


def done(visits: int) -> None:
    """The last visit is closed right after its last photo, so that photo is still on its way."""
    with temporary_cluster() as cluster, sync_playwright() as playwright:
        cluster.start(recogniser="shelf")
        rendered = cluster.folder / "rendered"
        cluster.run("photos", "render", "--visit", "--out", rendered, "--count", 3, "--seed", 7)
        cluster.run("catalogue", "import", *rendered.glob("*.csv"))
        photos = sorted(rendered.glob("visit-*/*.jpg"))[:PHOTOS]
        assert len(photos) == PHOTOS
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        page = browser.new_page(viewport={"width": 360, "height": 740})
        use_link(page, cluster.run("web", "--user", "rep", "--role", "rep", "--url", cluster.url, "--quiet").strip())
        for number in range(visits):
            page.get_by_role("link", name="New visit").click()
            page.get_by_role("button").filter(has_text="S0001").click()
            unread = int(number == visits - 1)
            page.locator("input[multiple]").set_input_files(photos[: PHOTOS - unread])
            read = page.locator(".tiles :is([data-state=good], [data-state=retake])")
            expect(read).to_have_count(PHOTOS - unread, timeout=300_000)
            if unread:
                page.locator("input[multiple]").set_input_files(photos[-1])
                expect(page.locator(".tiles [data-state]")).to_have_count(PHOTOS)
            button = page.get_by_role("button", name="Done")
            expect(button).to_be_enabled()
            print(f"Done to the report, {unread} of {PHOTOS} photos not read yet: {button.evaluate(TIME_DONE):.0f} ms")
            page.get_by_role("link", name="Visits").click()


async def send(url: str, token: str, visit: str, jpeg: bytes, count: int, refusals: list[bytes]) -> list[float]:
    """Uploads photos one after another on one connection. Returns the seconds that each took, with repetitions."""
    address = urlsplit(url)
    reader, writer = await asyncio.open_connection(address.hostname, address.port)

    async def put(path: str, kind: str, *parts: bytes) -> None:
        head = f"PUT {path} HTTP/1.1\r\nHost: {address.netloc}\r\nAuthorization: Bearer {token}\r\n"
        head += f"Content-Type: {kind}\r\nContent-Length: {sum(map(len, parts))}\r\n\r\n"
        writer.writelines([head.encode(), *parts])
        answer = (await reader.readuntil(b"\r\n\r\n")).decode()
        body = await reader.readexactly(int(re.findall(r"content-length: (\d+)", answer)[0]))
        if answer.split()[1] == "503":
            refusals.append(body)
            await asyncio.sleep(int(re.findall(r"retry-after: (\d+)", answer)[0]))
            return await put(path, kind, *parts)
        assert answer.split()[1] in ("200", "201"), answer + body.decode()

    await put(f"/v1/visits/{visit}", "application/json", b'{"store": "S1"}')
    seconds = []
    for photo in range(count):
        began = time.monotonic()
        # Other last bytes of the picture's data make each photo a file of its own.
        await put(
            f"/v1/visits/{visit}/photos/{photo}", "image/jpeg", jpeg[:-18], os.urandom(8).hex().encode(), jpeg[-2:]
        )
        seconds.append(time.monotonic() - began)
    writer.close()
    return seconds


def uploads(senders: int, total: int, tls: str) -> None:
    """No worker runs, so the figures are those of the servers. The senders share the machine with them."""
    file = io.BytesIO()
    Image.effect_noise((2560, 1920), 4).save(file, "JPEG", quality=85)
    jpeg = file.getvalue()
    with temporary_cluster() as cluster:
        cluster.start(workers=0, config=f"tls.mode = '{tls}'")
        token, servers = cluster.token("submitter"), cluster.servers
        refusals: list[bytes] = []
        before = max(server.memory_mib("VmRSS") for server in servers)

        async def send_all() -> list[list[float]]:
            sends = (
                send(servers[n % len(servers)].url, token, f"v{n}", jpeg, total // senders, refusals)
                for n in range(senders)
            )
            return await asyncio.gather(*sends)

        began = time.monotonic()
        seconds = [one for sender in asyncio.run(send_all()) for one in sender]
        rate, peak = len(seconds) / (time.monotonic() - began), max(server.memory_mib("VmHWM") for server in servers)
        print(
            f"{senders} senders, {len(seconds)} photos of {len(jpeg) / 1e6:.2f} MB: {rate:.0f} a second, "
            f"median {statistics.median(seconds):.2f} s, {len(refusals)} requests repeated after a 503; "
            f"largest server {before:.0f} MiB before, {peak:.0f} MiB at most"
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("what", choices=["done", "uploads"])
    parser.add_argument("--visits", type=int, default=4)
    parser.add_argument("--photos", type=int, default=1500, help="how many photos all senders upload together")
    parser.add_argument("--tls", choices=["optional", "off"], default="optional", help="between the servers")
    args = parser.parse_args()
    if args.what == "done":
        done(args.visits)
    else:
        for senders in (50, 500):
            uploads(senders, args.photos, args.tls)


if __name__ == "__main__":
    main()
