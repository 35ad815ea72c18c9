"""Reps of two tenants take turns on one phone, while its network fails and its tabs are closed.

A seed fixes the steps, but not how far each upload is at a step. REBOUND_SEEDS=FIRST:COUNT chooses the seeds.
"""

import os
import random
import re

import pytest
from harness import until
from playwright.sync_api import expect
from reps import choose, open_visit
from test_phones import WATCH_DATABASE

FIRST, COUNT = map(int, os.environ.get("REBOUND_SEEDS", "1:2").split(":"))


class Storm:
    def __init__(self, seed, tenants, network, page):
        self.dice, self.tenants, self.network, self.page = (random.Random(seed), tenants, network, page)
        # For each tenant and visit: the photos that a page has shown, and those whose tab was closed before that.
        self.shown, self.chosen = ({tenant: {} for tenant in tenants} for _ in range(2))
        self.done, self.visit, self.width = set(), None, 300
        page.context.add_init_script(WATCH_DATABASE)
        self.take_turns()

    def take_turns(self):
        """The other tenant's rep signs in. Old tabs stay open, and their changes get no answers until then."""
        self.network.loses_request = lambda path: bool(re.match("/v1/(visits/|uploads)", path))
        self.network.loses_answer = lambda method, path: False
        self.network.portal, self.network.cut_at, self.network.is_cut = None, float("inf"), False
        self.tenants.reverse()
        self.new_tab()
        self.tenants[0].sign_in(self.page)
        self.page.get_by_role("link", name="New visit").click()
        expect(self.page.get_by_role("button", name="Hyper Centre")).to_be_visible()
        self.visit = None
        self.network.heal()

    def hand_over_unsent_visit(self):
        """Only a visit that no server knows yet could be opened in the wrong account."""
        self.cut()
        self.visit = None
        self.photograph()
        self.take_turns()

    def new_tab(self):
        for old in self.page.context.pages[:-2]:
            old.close()
        self.page = self.page.context.new_page()

    def choose(self):
        if not self.visit:
            self.page.get_by_role("link", name="Visits").click()
            self.visit = open_visit(self.page, "101")
            self.shown[self.tenants[0]][self.visit] = []
        widths = range(self.width, self.width + self.dice.randint(1, 3))
        self.width = widths.stop
        self.chosen[self.tenants[0]].setdefault(self.visit, []).extend(widths)
        choose(self.page, *widths)
        return widths

    def photograph(self):
        widths = self.choose()
        images, measure = self.page.locator(".tiles img"), "images => images.map((image) => image.naturalWidth)"
        until(f"{widths} are shown", lambda: set(widths) <= set(images.evaluate_all(measure)))
        self.shown[self.tenants[0]][self.visit].extend(widths)

    def choose_and_close(self):
        self.choose()
        self.close_tab()

    def finish(self):
        self.photograph()
        self.page.get_by_role("button", name="Done").click()
        anyway = self.page.get_by_role("button", name="Finish anyway")
        finished = self.page.get_by_role("button", name="Add a photo")
        expect(anyway.or_(finished)).to_be_visible()
        if anyway.count():
            anyway.click()
        expect(finished).to_be_visible()
        self.done.add(self.visit)
        self.visit = None

    def second_tab(self):
        url = self.page.url
        self.new_tab()
        self.page.goto(url)
        self.page.wait_for_selector(".top")

    def close_tab(self):
        self.page.close()
        self.second_tab()

    def drop_database(self):
        self.page.evaluate("database.close()")

    def cut(self):
        self.network.cut()

    def cut_midway(self):
        self.network.heal()
        self.network.cut_at = self.network.sent + self.dice.randrange(150_000)

    def slow(self):
        self.network.heal()
        self.network.bytes_a_second = self.dice.choice([8_000, 100_000])

    def intercept(self):
        self.network.heal()
        self.network.portal = self.dice.choice([200, 302, 401, 403, 404, 511])

    def lose_answers(self):
        self.network.heal()
        dice, self.network.holds_events = random.Random(self.dice.random()), True
        self.network.loses_answer = lambda method, path: dice.random() < 0.4

    def check_next_tenant(self):
        self.take_turns()
        tenant = self.tenants[0]
        self.page.get_by_role("link", name="Visits").click()
        expect(self.page.locator("main > ul > li")).to_have_count(len(self.shown[tenant]))
        expect(self.page.get_by_text("Not sent yet")).to_have_count(0, timeout=120_000)
        named = {int(width) for width in re.findall(r"(\d+)\.jpg", self.page.inner_text("main"))}
        visits = tenant.visits()
        assert set(visits) == set(self.shown[tenant])
        for visit, shown in self.shown[tenant].items():
            arrived, chosen = tenant.widths(visit), set(self.chosen[tenant][visit])
            assert len(arrived) == len(set(arrived)), "a photo has arrived twice"
            assert set(shown) <= set(arrived) <= chosen
            assert chosen - set(arrived) == chosen & named, "the page must name exactly what is missing"
            assert (visits[visit]["state"] != "open") == (visit in self.done)
            print(f"{visit}: {len(shown)} shown, {len(arrived)} arrived, {len(chosen & named)} named as missing")


@pytest.mark.parametrize(
    "seed", [FIRST, *(pytest.param(FIRST + at, marks=pytest.mark.extra) for at in range(1, COUNT))]
)
def test_every_photo_that_was_shown_arrives_once_in_its_own_account(north, south, network, phone, seed):
    storm = Storm(seed, [north, south], network, phone)
    faults = [storm.cut, storm.cut_midway, storm.slow, storm.intercept, storm.lose_answers, storm.drop_database]
    tabs = [storm.close_tab, storm.second_tab, storm.choose_and_close, storm.take_turns, storm.hand_over_unsent_visit]
    steps = 2 * faults + 2 * tabs + 8 * [storm.photograph] + 2 * [storm.finish]
    storm.dice.shuffle(steps)
    for step in [*steps, storm.check_next_tenant, storm.check_next_tenant]:
        print(step.__name__)
        step()
