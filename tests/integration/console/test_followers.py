"""The console of follower clusters: the tree, the banner, the marks, and the actions on offer."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Locator, Page, expect

from regatta.base import limits
from regatta.replication.reports import Line
from regatta.server.console.endpoints import as_json
from regatta_client import FailedPrecondition
from testing.daemon import Certificate, Daemon
from testing.waiting import wait_until
from tests.integration.auth import files
from tests.integration.console.page_objects import WIDTHS, check, keep_picture, opened
from tests.integration.console.requests import ask
from tests.integration.replication.clusters import (
    Site,
    sites,
    wait_for_state,
    wait_until_equal,
    wait_until_followed,
)

pytestmark = pytest.mark.long

WRITE = "--console.write"
MARKUP = "<img/src=x/onerror=alert(1)>"
LONG_NAME = "a_table_with_a_name_that_is_much_too_long_for_the_screen_of_a_phone"
LAG = r"lag\s[\d.]+\ss"
PAGES = "Overview", "Browse", "Cluster", "Replication", "Kafka", "Configuration"
# Returns the name of each cluster in the tree, with the name of the cluster that it follows.
LEADERS = """() => Object.fromEntries([...document.querySelectorAll(".card")].map((card) => {
  const above = card.parentElement.parentElement.closest("li");
  return [card, above].map((one) => one?.querySelector("b").textContent ?? "");
}))"""
# Returns the lags and states that can be seen only by scrolling sideways.
CUT_OFF = """() => [...document.querySelectorAll("#role, .badge, :is(.lag, .reason):not(th)")]
  .filter((one) => one.getBoundingClientRect().right > innerWidth)
  .map((one) => one.outerHTML)"""


class Tree:
    """A hub with a relay that holds a table and a delayed region, each with an edge."""

    def __init__(self, site: Site) -> None:
        self.hub = site.member("hub", WRITE)
        self.eu = site.member("eu", WRITE, "--replication.local-tables=notes", leaders=(self.hub,))
        delay = "--replication.delay=1s", "--replication.undelayed-tables=stock"
        self.us = site.member("us", WRITE, *delay, leaders=(self.hub,))
        self.paris = site.member("paris", WRITE, leaders=(self.eu,))
        own = f"--memberlist.cluster-name={MARKUP}", "--replication.tables=prices"
        self.shop = site.node("shop", WRITE, *own, leaders=(self.us,))
        site.start(self.hub)
        self.there = site.client(self.hub)
        for name in "prices", "stock", LONG_NAME:
            for number in range(30):  # so that the revisions differ from a follower's log indexes
                self.there.table(name).put("apple", str(number))
        site.start(self.eu, self.us, self.paris, self.shop)
        for node in self.eu, self.us, self.paris:
            wait_until_followed(site.client(node), "prices", "stock", LONG_NAME)
        wait_until_followed(site.client(self.shop), "prices")
        self.revision = self.there.table("prices").put("apple", "last").revision
        wait_until_equal(self.there, site.client(self.paris), "prices")
        site.client(self.eu).hold("prices")
        self.there.table("prices").put("apple", "kept out")
        wait_for_state(site.client(self.paris), "prices", "held in cluster eu")


@pytest.fixture(scope="module")
def tree(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Tree]:
    """Five clusters, shared by the tests that change no role or state."""
    for site in sites(tmp_path_factory.mktemp("tree"), certificate):
        yield Tree(site)


@pytest.fixture
def site(tmp_path: Path, certificate: Certificate) -> Iterator[Site]:
    """Create the nodes of one test, and kill them afterwards."""
    yield from sites(tmp_path, certificate)


def start_pair(site: Site) -> tuple[Daemon, Daemon]:
    """Start a hub and a follower, and wait until both have two versions of a key."""
    hub = site.member("hub", WRITE)
    site.start(hub, eu := site.member("eu", WRITE, leaders=(hub,)))
    for value in "1", "2":
        site.client(hub).table("prices").put("apple", value)
        wait_until_followed(site.client(eu), "prices")
    return hub, eu


def banner(page: Page) -> Locator:
    """Return the line that shows the cluster's role."""
    return page.locator("#role")


def card(page: Page, name: str) -> Locator:
    """Return a cluster's card in the tree."""
    return page.locator(".card").filter(has=page.locator("b").get_by_text(name, exact=True))


def button(page: Page, name: str) -> Locator:
    """Return the visible buttons with a name."""
    return page.get_by_role("button", name=name, exact=True)


def status(page: Page) -> Locator:
    """Return the replication state that Browse shows for the selected table."""
    return page.locator(".table-status:visible")


def expect_edits(page: Page, *, are_offered: bool) -> None:
    """Wait until Browse shows a key with all buttons that write, or with none of them."""
    expect(page.get_by_text("changed at revision")).to_be_visible()
    for name in "New key", "Edit", "Delete":
        expect(button(page, name)).to_have_count(int(are_offered))


def store(page: Page, value: str) -> None:
    """Edit the displayed key."""
    button(page, "Edit").click()
    page.get_by_role("textbox", name="Value").fill(value)
    button(page, "Store").click()
    expect(page.get_by_role("dialog")).to_have_count(0)


@pytest.mark.parametrize("width", WIDTHS)
def test_hub_draws_all_clusters(browser: Browser, tree: Tree, axe: str, width: str) -> None:
    with opened(browser, tree.hub, "replication", width) as page:
        expected = {
            "hub": "accepts writes · this cluster",
            "eu": f"relay 1 table held {LAG}",
            "paris": f"edge 1 table stalled {LAG}",
            "us": f"relay following delayed by 1 s {LAG}",
            MARKUP: f"edge · selected tables following delayed by 1 s {LAG}",
        }
        for name, text in expected.items():
            expect(card(page, name)).to_contain_text(re.compile(text))
        leaders = {"hub": "", "eu": "hub", "paris": "eu", "us": "hub", MARKUP: "us"}
        assert page.evaluate(LEADERS) == leaders
        expect(page.locator("main img")).to_have_count(0)
        expect(banner(page)).to_be_hidden()
        assert page.evaluate(CUT_OFF) == []
        check(page, axe, f"tree-{width}")


def test_tree_shows_worst_node_and_fits_a_phone(browser: Browser, tree: Tree) -> None:
    def line(name: str, depth: int, **fields: object) -> dict[str, object]:
        own = Line(name=name, cluster=name, depth=depth, role="relay", client=MARKUP, **fields)
        return as_json(own)

    lines = [
        line("mixed", 1, node=1, lag_ms=400),
        line("mixed", 1, node=2, lag_ms=90_001, silent_ms=30_000),
        line("restarted", 1, lag_ms=limits.unknown_lag_ms),
        line("broken", 1, stopped_count=3, held_count=1, delay_ms=600_000),
        *(line(f"level {depth}", depth) for depth in range(1, 13)),
        line("x" * 64, 13),
    ]
    found = ask(tree.hub, "replication").fields | {"followers": lines, "unreachable_nodes": [3]}
    with opened(browser, tree.hub, "kafka", "phone") as page:
        page.route("**/api/replication", lambda route: route.fulfill(json=found))
        page.get_by_role("link", name="Replication").click()
        expect(card(page, "mixed")).to_contain_text("1 node silent lag 90.1 s")
        expect(card(page, "mixed")).to_contain_text(f"node 2 · {MARKUP} no report for 30 s")
        expect(card(page, "restarted")).to_contain_text("not caught up lag unknown")
        expect(card(page, "broken")).to_contain_text(
            "2 tables stopped 1 table held delayed by 10 min"
        )
        expect(page.locator("main .warning")).to_contain_text("No response from node-3")
        assert page.evaluate(LEADERS)["x" * 64] == "level 12"
        assert page.evaluate(CUT_OFF) == []
        keep_picture(page, "deep-tree")


@pytest.mark.parametrize("width", WIDTHS)
def test_relay_shows_its_place_and_tables(
    browser: Browser, tree: Tree, axe: str, width: str
) -> None:
    with opened(browser, tree.eu, "replication", width) as page:
        expect(card(page, "paris")).to_be_visible()
        assert page.evaluate(LEADERS) == {"hub": "", "eu": "hub", "paris": "eu"}
        expect(card(page, "eu")).to_contain_text("relay · this cluster 1 table held")
        rows = page.get_by_role("region", name="Tables of the leader cluster").locator("tbody tr")
        expect(rows.locator(".badge")).to_have_text(["held", "followed", "followed"])
        expect(rows.first.locator(".revision")).to_have_text(str(tree.revision))
        expect(rows.first.locator(".leader-revision")).to_have_text(str(tree.revision + 1))
        assert page.evaluate(CUT_OFF) == []
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
        check(page, axe, f"relay-{width}")


@pytest.mark.parametrize("width", WIDTHS)
def test_every_page_names_the_leader(browser: Browser, tree: Tree, width: str) -> None:
    with opened(browser, tree.paris, "overview", width) as page:
        for title in PAGES:
            page.get_by_role("navigation").get_by_role("link", name=title).click()
            expect(page).to_have_title(re.compile(f"^{title}"))
            expect(page.get_by_role("heading", level=1)).to_be_attached()
            expect(page.locator("#cluster-name")).to_have_text("Cluster paris")
            expect(banner(page)).to_contain_text(re.compile(r"Follower of eu lag\s\d"))
            expect(banner(page)).to_be_in_viewport(ratio=1)
            assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
            keep_picture(page, f"follower-{title.lower()}-{width}")


@pytest.mark.parametrize(
    ("cluster", "mark", "reason"),
    [
        ("eu", "held", "the table is held"),
        ("paris", "stalled", "it is held in cluster eu"),
        ("us", "delayed", "the table is delayed"),
        ("shop", "delayed", "the table is delayed"),
    ],
)
def test_table_that_rejects_writes_is_marked_and_read_only(
    browser: Browser, tree: Tree, cluster: str, mark: str, reason: str
) -> None:
    with opened(browser, getattr(tree, cluster), "browse/prices/apple") as page:
        expect(status(page)).to_contain_text(f"Read-only: {reason}.")
        expect_edits(page, are_offered=False)
        expect(page.get_by_role("option", name="prices").locator(".badge")).to_have_text(mark)
        keep_picture(page, f"{mark}-table")
        for title in "Overview", "Cluster":
            page.get_by_role("navigation").get_by_role("link", name=title).click()
            expect(page.get_by_role("heading", level=1)).not_to_have_text("Browse")
            expect(page.get_by_role("row", name="prices").locator(".badge")).to_have_text(mark)


def test_phone_shows_state_above_value(browser: Browser, tree: Tree, axe: str) -> None:
    with opened(browser, tree.eu, "browse/prices/apple", "phone") as page:
        expect(status(page)).to_contain_text(re.compile(r"^held lag\s\d"))
        expect(status(page)).to_be_in_viewport(ratio=1)
        check(page, axe, "held-value-phone")


def test_revisions_are_those_of_the_leader(browser: Browser, tree: Tree) -> None:
    revision = tree.revision
    assert ask(tree.paris, "revision", table=b"prices").fields["applied"] != revision
    with opened(browser, tree.paris, "browse/prices/apple") as page:
        facts = page.get_by_role("region", name="Value").locator(".facts")
        expect(facts).to_contain_text(f"changed at revision {revision} ")
        expect(facts).to_contain_text(re.compile(rf"the\stable\sis\sat\s{revision}$"))
        page.get_by_role("link", name="History").click()
        versions = page.get_by_role("list", name="Versions").get_by_role("button")
        expect(versions.first).to_contain_text(str(revision))
        page.get_by_role("link", name="Cluster", exact=True).click()
        cells = page.get_by_role("row", name="prices").get_by_role("cell")
        expect(cells.nth(1)).to_have_text(str(revision))


def test_undelayed_table_is_edited_through_the_leader(browser: Browser, tree: Tree) -> None:
    with opened(browser, tree.us, "browse/stock/apple") as page:
        expect(status(page)).to_contain_text("Writes are forwarded to the leader cluster.")
        expect(button(page, "New table")).to_have_count(0)
        store(page, "edited")
        assert tree.there.table("stock")["apple"] == b"edited"


def test_follower_creates_only_its_local_tables(browser: Browser, tree: Tree) -> None:
    with opened(browser, tree.eu, "browse") as page:
        button(page, "New table").click()
        expect(page.get_by_role("dialog").locator("option")).to_have_text(["notes"])
        page.get_by_role("textbox", name="Key", exact=True).fill("first")
        button(page, "Store").click()
        expect(status(page)).to_contain_text("This table exists only in this cluster.")
        expect_edits(page, are_offered=True)
        expect(button(page, "New table")).to_have_count(0)


def test_open_page_follows_hold_and_release(browser: Browser, site: Site) -> None:
    hub, eu = start_pair(site)
    here = site.client(eu)
    with opened(browser, eu, "browse/prices/apple") as page:
        expect_edits(page, are_offered=True)
        here.hold("prices")
        expect_edits(page, are_offered=False)
        expect(page.get_by_role("option", name="prices")).to_contain_text("held")
        page.get_by_role("link", name="History").click()
        page.get_by_role("list", name="Versions").get_by_role("button").last.click()
        expect(page.get_by_text("Cannot be restored: the table is held.")).to_be_visible()
        here.release("prices")
        button(page, "Restore this version").click()
        expect(page.get_by_role("dialog")).to_contain_text("forwarded to the leader cluster")
        button(page, "Restore").click()
        expect(page.get_by_role("dialog")).to_have_count(0)
        assert site.client(hub).table("prices")["apple"] == b"1"


def test_open_pages_follow_a_switchover(browser: Browser, site: Site) -> None:
    hub, eu = start_pair(site)
    with (
        opened(browser, hub, "browse/prices/apple") as former,
        opened(browser, eu, "browse/prices/apple") as successor,
    ):
        expect(button(former, "New table")).to_be_visible()
        expect(banner(successor)).to_contain_text("Follower of hub")
        site.client(eu).switchover()
        expect(banner(former)).to_contain_text("Follower of eu")
        expect(button(former, "New table")).to_have_count(0)
        expect(status(former)).to_contain_text("Writes are forwarded")
        expect(banner(successor)).to_be_hidden()
        expect(button(successor, "New table")).to_be_visible()
        expect(status(successor)).to_have_count(0)
        store(former, "3")
        revision = site.client(eu).table("prices").put("apple", "4").revision
        for page in former, successor:
            facts = page.get_by_role("region", name="Value").locator(".facts")
            expect(facts).to_contain_text(re.compile(rf"the\stable\sis\sat\s{revision}$"))
            page.get_by_role("link", name="Replication").click()
            expect(card(page, "hub")).to_contain_text("following")
            assert page.evaluate(LEADERS) == {"eu": "", "hub": "eu"}


def test_lag_is_unknown_after_restart_without_leader(browser: Browser, site: Site) -> None:
    hub, eu = start_pair(site)
    hub.kill_9()
    eu.kill_9()
    eu.start()
    assert ask(eu, "replication").fields["lag_ms"] == limits.unknown_lag_ms
    with opened(browser, eu, "replication", "phone") as page:
        expect(banner(page)).to_contain_text("not connected lag unknown")
        expect(card(page, "eu")).to_contain_text("not connected lag unknown")
        expect(page.locator("td.lag")).to_have_text("unknown")
        assert page.evaluate(CUT_OFF) == []
        keep_picture(page, "unknown-lag")
    with opened(browser, eu, "browse/prices/apple") as page:
        expect(status(page)).to_contain_text("lag unknown Read-only: this node is not connected")
        expect_edits(page, are_offered=False)
        site.client(eu).promote()
        expect(banner(page)).to_be_hidden()
        expect_edits(page, are_offered=True)
        store(page, "3")
        [pair] = site.client(eu).table("prices").scan()
        expect(page.get_by_text(f"the table is at {pair.mod_revision:,}")).to_be_visible()


def test_replaced_leader_is_read_only_until_rewound(browser: Browser, site: Site) -> None:
    hub, eu = start_pair(site)
    eu.kill_9()
    site.client(hub).table("prices").put("apple", "lost")
    hub.kill_9()
    eu.start()
    site.client(eu).promote()
    hub.start()
    there = site.client(hub)
    wait_for_state(there, "prices", "regatta replication rewind")
    with opened(browser, hub, "replication") as page:
        expect(card(page, "hub")).to_contain_text("replaced")
        expect(page.get_by_role("row", name="prices").locator(".badge")).to_have_text("diverged")
        keep_picture(page, "replaced")
    with opened(browser, hub, "browse/prices/apple") as page:
        expect(banner(page)).to_contain_text(re.compile("^Replaced.*Follower of eu"))
        expect(status(page)).to_contain_text("diverged")
        expect_edits(page, are_offered=False)
        value = page.get_by_role("region", name="Value").locator("pre").first
        expect(value).to_have_text("lost")
        there.rewind("prices")
        expect(value).to_have_text("2")
        expect(banner(page)).not_to_contain_text("Replaced")
        expect_edits(page, are_offered=True)


def test_reader_sees_no_followers_or_other_tables(site: Site, tmp_path: Path) -> None:
    hub = site.member("hub")
    access = f"--api.access-filename={files.write_all(tmp_path / 'access.yaml')}"
    eu = site.member("eu", access, "--replication.local-tables=notes", leaders=(hub,))
    site.start(hub, eu)
    for name in "orders", "secret":
        site.client(hub).table(name).put("eu/1", "1")
    operator = site.client(eu, token="operator")
    wait_until_followed(operator, "orders", "secret")
    operator.hold("secret")
    wait_until(lambda: ask(eu, "replication", "operator").fields["held_count"] == 1, "the hold")
    found = ask(eu, "replication", "reader").fields
    assert [one["name"] for one in found["tables"]] == ["orders"]
    assert (found["held_count"], found["may_see_followers"]) == (0, False)
    assert ask(eu, "health", "reader").fields["follower"]["missing_local_tables"] == []
    assert ask(eu, "table", "reader", table=b"orders").status == 200
    assert ask(eu, "table", "reader", table=b"secret").status == 404


def test_unnamed_follower_has_the_label_that_its_leader_shows(browser: Browser, site: Site) -> None:
    site.start(leader := site.node("leader"))
    with opened(browser, leader, "overview") as page:
        expect(page.locator("#cluster-name")).to_have_text("Cluster default")
        expect(page.locator("#subject")).to_be_hidden()
    site.start(follower := site.node("follower", leaders=(leader,)))
    there = site.client(leader)
    wait_until(lambda: there.replication().followers, "the follower's report")
    label = there.replication().followers[0].cluster
    with opened(browser, follower, "replication") as page:
        expect(page.locator("#cluster-name")).to_have_text(f"Cluster {label}")
        expect(card(page, label)).to_contain_text("this cluster")


@pytest.mark.parametrize("width", WIDTHS)
def test_follower_shows_the_leaders_quota(
    browser: Browser, site: Site, axe: str, width: str
) -> None:
    hub, eu = start_pair(site)
    site.client(hub).tables.set_quota("prices", max_keys=1)
    with opened(browser, eu, "browse/prices", width) as page:
        expect(page.locator(".quotas")).to_contain_text("1 of 1 key")
        expect(page.locator("#node")).to_contain_text("Needs attention")
        check(page, axe, f"follower-quota-{width}")


def test_follower_offers_to_undelete_only_local_tables(browser: Browser, site: Site) -> None:
    hub = site.member("hub")
    site.start(hub, eu := site.member("eu", "--replication.local-tables=notes", leaders=(hub,)))
    there, here = site.client(hub), site.client(eu)
    there.table("prices").put("apple", "1")
    wait_until_followed(here, "prices")
    here.table("notes").put("k", "v")
    there.tables.delete("prices")
    wait_until(lambda: ask(eu, "table", table=b"prices").fields["following"]["state"], "the stop")
    for name, command_count in {"prices": 0, "notes": 1}.items():
        here.tables.delete(name)
        with opened(browser, eu, f"browse/{name}", fails=("404",)) as page:
            expect(page.get_by_text("This table was deleted")).to_be_visible()
            expect(page.get_by_text("regatta tables undelete")).to_have_count(command_count)
    assert here.undelete_table(b"notes").key_count == 1
    with pytest.raises(FailedPrecondition):
        here.undelete_table(b"prices")
