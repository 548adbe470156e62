"""The page of a deleted table gives the command that undeletes it, if that can succeed."""

import os
import subprocess
import sys
from pathlib import Path
from urllib.parse import quote

import pytest
from playwright.sync_api import Browser, expect

from regatta.pb.regatta_pb2 import (
    CompactRequest,
    CompactResponse,
    SetRetentionRequest,
    SetRetentionResponse,
)
from testing.daemon import Daemon, unary
from testing.waiting import TIMEOUT_S
from tests.integration.cli.watching import client_of
from tests.integration.console.page_objects import WIDTHS, check, opened
from tests.integration.console.requests import ask

pytestmark = pytest.mark.long
TABLES = "regatta.v1.Tables"
COMMAND = ".deletion pre:visible"


@pytest.mark.parametrize(
    "name",
    ["plain", 'it\'s `a` $HOME \\ "b" *', "-h", "\u2013x", "<img src=x>", "~", "a\u0085\u202eb"],
)
def test_command_undeletes_the_table(browser: Browser, node: Daemon, name: str) -> None:
    variables = os.environ | {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    with client_of(node) as client:
        client.table(name).put("kept", "v")
        client.tables.delete(name)
    with opened(browser, node, f"browse/{quote(name)}", fails=("404",)) as page:
        command = page.locator(COMMAND).text_content()
        expect(page.get_by_role("button", name="New key")).to_be_hidden()
        subprocess.run(["sh", "-c", command], env=variables, check=True, timeout=TIMEOUT_S)
        expect(page.get_by_role("treeitem")).to_have_text(["kept"])
        expect(page.locator(".deletion")).to_have_count(0)
        expect(page.get_by_role("button", name="New key")).to_be_visible()


@pytest.mark.parametrize("width", WIDTHS)
def test_open_key_points_to_undelete(browser: Browser, node: Daemon, axe: str, width: str) -> None:
    name = f"open-{width}"
    with client_of(node) as client:
        client.table(name).put("k", "v")
        with opened(browser, node, f"browse/{name}/k", width, ("404",)) as page:
            expect(page.locator("pre").first).to_have_text("v")
            client.tables.delete(name)
            expect(page.locator(COMMAND)).to_contain_text("regatta tables undelete")
            check(page, axe, f"deleted-{width}")


def test_table_without_history_is_not_found(browser: Browser, node: Daemon) -> None:
    with client_of(node) as client, node.channel() as channel:
        for name in "compacted", "off":
            client.table(name).put("k", "v")
        set_retention = unary(channel, TABLES, "SetRetention", SetRetentionResponse)
        set_retention(SetRetentionRequest(name="off", off=True))
        for name in "compacted", "off":
            client.tables.delete(name)
        assert ask(node, "table", table=b"compacted").fields["deletion"]["can_undelete"]
        unary(channel, TABLES, "Compact", CompactResponse)(CompactRequest(name="compacted"))
    for name in "compacted", "off", "never":
        with opened(browser, node, f"browse/{name}", fails=("404",)) as page:
            expect(page.get_by_role("alert")).to_have_text("table not found")
            expect(page.locator(".deletion")).to_have_count(0)
