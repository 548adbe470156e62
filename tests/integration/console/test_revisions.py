"""Recent changes are grouped by revision, and a large revision costs no more than a small one."""

import asyncio
import random
from base64 import b64decode
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import groupby

import pytest
from playwright.sync_api import Browser, expect

from regatta.pb.mvcc_pb2 import RequestOp
from regatta.pb.regatta_pb2 import ChangesRequest, ChangesResponse, TxnRequest
from regatta.server.console import revision_groups
from regatta.server.console.fields import Json
from regatta.server.console.revision_groups import named_changes_max, read_changes
from regatta.server.console.versions import change_reads_max, changes_max
from testing.daemon import KV, Daemon, unary
from tests.integration.cli.watching import client_of
from tests.integration.console.page_objects import WIDTHS, check, opened
from tests.integration.console.requests import ask

pytestmark = pytest.mark.long


def write(kv: KV, table: bytes, keys: list[bytes]) -> int:
    """Write keys in one transaction, and return its revision."""
    puts = [RequestOp(request_put=RequestOp.Put(key=key)) for key in keys]
    return int(kv.txn(TxnRequest(table=table, success=puts)).header.revision)


def items(node: Daemon, route: str, field: str, **fields: object) -> Iterator[Json]:
    """Yield the items of all pages of a route."""
    after = ""
    while True:
        page = ask(node, route, after=after, **fields).fields
        yield from page[field]
        if not (after := page["after"]):
            return


@pytest.mark.parametrize("width", WIDTHS)
def test_large_revision_is_one_row_that_opens_by_keyboard(
    browser: Browser, node: Daemon, kv: KV, axe: str, width: str
) -> None:
    table = f"grouped-{width}".encode()
    write(kv, table, [b"first"])
    write(kv, table, [b"<b>a</b>", b"b"])
    large = write(kv, table, [b"user/%04d" % number for number in range(5_000)])
    write(kv, table, [b"first"])
    with opened(browser, node, f"browse/{table.decode()}//history", width) as page:
        rows = page.locator(".changes > li")
        expect(rows).to_contain_text(
            [
                "changed first",
                f"100+ keys user/0000, user/0001, user/0002, … revision {large} ",
                "2 keys <b>a</b>, b revision",
                "created first",
            ]
        )
        expect(rows).to_have_count(4)
        rows.first.get_by_role("link").focus()
        for key in "Tab", "Tab", "Enter":
            page.keyboard.press(key)
        expect(rows.nth(2).get_by_role("link")).to_have_text(["created <b>a</b>", "created b"])
        check(page, axe, f"revisions-{width}")
        for key in "Shift+Tab", "Enter":
            page.keyboard.press(key)
        keys = rows.nth(1).get_by_role("link")
        expect(keys).to_have_count(changes_max)
        page.get_by_role("button", name="Show more keys").press("Enter")
        expect(keys).to_have_count(2 * changes_max)
        expect(keys.nth(changes_max)).to_be_focused()
        check(page, axe, f"revisions-open-{width}")
        page.keyboard.press("Enter")
        expect(page.get_by_role("heading", name=f"user/{changes_max:04}")).to_be_visible()


@pytest.mark.parametrize("prefix", [b"", b"a/"])
def test_groups_agree_with_the_history(node: Daemon, kv: KV, prefix: bytes) -> None:
    chance, name = random.Random(4711), f"random-{len(prefix)}"
    table = name.encode()
    sizes = [1] * 70 + [2, 30, read_changes - 1, read_changes, read_changes + 1, 250] * 8
    chance.shuffle(sizes)
    with client_of(node) as client:
        for place, size in enumerate(sizes):
            folder = chance.choice((b"a/", b"a/", b"b/"))
            write(kv, table, [folder + b"%03d" % number for number in range(size)])
            if place == len(sizes) // 2:
                client.tables.delete(name)
        client.tables.delete(name)
        changes = list(client.table(name).history(prefix=prefix or None))
    expected = {
        revision: [change.key for change in group]
        for revision, group in groupby(changes, lambda change: change.revision)
    }
    groups = list(items(node, "revisions", "revisions", table=table, prefix=prefix))
    assert len(groups) > revision_groups.revisions_max
    for group, (revision, keys) in zip(groups, expected.items(), strict=True):
        assert {change["revision"] for change in group["changes"]} == {revision}
        assert [b64decode(change["key"]) for change in group["changes"]] == keys[:named_changes_max]
        assert group["count"] == min(len(keys), read_changes)
        assert group["has_more"] == (len(keys) > read_changes)
        listed = items(node, "history", "changes", table=table, prefix=prefix, at=revision)
        assert [b64decode(change["key"]) for change in listed] == keys


def test_page_reads_only_the_beginning_of_large_revisions(node: Daemon, kv: KV) -> None:
    for _ in range(change_reads_max + 1):
        write(kv, b"large", [b"%04d" % number for number in range(1_000)])
    read_counts = []
    with node.channel() as channel:
        changes = unary(channel, "regatta.v1.History", "Changes", ChangesResponse)

        async def read(request: ChangesRequest) -> ChangesResponse:
            response = changes(request)
            read_counts.append(len(response.changes))
            return response

        # Playwright occupies the event loop of this thread.
        with ThreadPoolExecutor(1) as pool:
            reading = revision_groups.page(read, ChangesRequest(table=b"large"))
            page = pool.submit(asyncio.run, reading).result()
    assert read_counts == [read_changes] * change_reads_max
    assert (len(page["revisions"]), bool(page["after"])) == (change_reads_max, True)
