"""Quotas in the console: in the lists of tables, on a table's page, and in the node's state."""

import re

import pytest
from playwright.sync_api import Browser, expect

from regatta.server.console.quotas import warnings_max
from regatta_client import ResourceExhausted
from testing.daemon import Daemon
from testing.waiting import wait_until
from tests.integration.cli.watching import client_of
from tests.integration.console.page_objects import WIDTHS, check, opened
from tests.integration.console.requests import ask, b64

pytestmark = pytest.mark.long
MARKUP = "<img src=x onerror=alert(1)>"


@pytest.mark.parametrize("width", WIDTHS)
def test_full_table_needs_attention_until_it_has_space(
    browser: Browser, stopped_daemon: Daemon, axe: str, width: str
) -> None:
    stopped_daemon.start()
    with client_of(stopped_daemon) as client:
        for name in MARKUP, "carts", "plain":
            for key in "ada", "bob":
                client.table(name).put(key, "x" * 430)
        client.tables.set_quota(MARKUP, max_keys=2, max_bytes=2 << 30)
        client.tables.set_quota("carts", max_bytes=1024)
        for name in MARKUP, "carts":  # few tables fill a quota of bytes exactly
            with pytest.raises(ResourceExhausted):
                client.table(name).put("cy", "x" * 430)
        with opened(browser, stopped_daemon, "overview", width) as page:
            expect(page.locator("#node")).to_contain_text("Needs attention")
            expect(page.locator(".state .warning")).to_contain_text(
                [
                    f"Table {MARKUP} has reached its quota (2 of 2 keys)",
                    "Table carts uses 88 % of its quota (904 B of 1.0 KiB)",
                ]
            )
            expect(page.locator("td .badge")).to_have_text(["full", "88 % full"])
            check(page, axe, f"quota-overview-{width}")
            page.get_by_role("link", name="Browse").click()
            rows = page.locator(".row[role=option]")
            expect(rows).to_have_text([f"{MARKUP} full2", "carts 88 % full2", "plain2"])
            check(page, axe, f"quota-tables-{width}")
            rows.first.click()
            lines = page.locator(".quotas small")
            expect(lines).to_have_text(["Quota: 2 of 2 keys", "Quota: 904 B of 2.0 GiB"])
            expect(page.get_by_role("meter", name="Quota of keys")).to_have_attribute("value", "2")
            expect(page.get_by_text("exceed the quota are rejected")).to_be_visible()
            check(page, axe, f"quota-keys-{width}")
            client.table(MARKUP).delete("bob")
            client.tables.set_quota("carts", max_bytes=0)
            expect(lines.first).to_have_text("Quota: 1 of 2 keys")
            expect(page.get_by_text("exceed the quota are rejected")).to_have_count(0)
            expect(page.locator("#node")).to_have_text(re.compile("Ready$"))


def test_health_names_only_the_fullest_tables(browser: Browser, node: Daemon) -> None:
    names = [f"full-{number}" for number in range(warnings_max + 2)]
    with client_of(node) as client:
        for name in names:
            client.table(name).put("k", "v")
            client.tables.set_quota(name, max_keys=1)
        client.table(names[-1]).put("k", "x" * 1000)
        client.tables.set_quota(names[-1], max_bytes=100)
    fullest = [b64(name.encode()) for name in (names[-1], *names[: warnings_max - 1])]

    def named() -> list[str]:
        return [table["name"] for table in ask(node, "health").fields["quota_warnings"]["tables"]]

    wait_until(lambda: named() == fullest, named)
    with opened(browser, node, "overview") as page:
        expect(page.locator(".state .warning").last).to_contain_text("2 more tables at or near")
