"""The history of keys and tables in the console, and the restoring of a version."""

import json
from base64 import b64decode
from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser, Page, expect

from regatta.pb.regatta_pb2 import (
    CompactRequest,
    CompactResponse,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    SetRetentionRequest,
    SetRetentionResponse,
)
from regatta.server.console.versions import changes_max
from testing.daemon import KV, Certificate, Daemon, unary
from testing.waiting import wait_until
from tests.integration.auth import files
from tests.integration.cli.watching import client_of
from tests.integration.console.page_objects import opened
from tests.integration.console.requests import ask

pytestmark = pytest.mark.long
RESTORE = "Restore this version"
TABLES = "regatta.v1.Tables"

# Checks that the lines of random texts are rebuilt from their comparison, with the fewest changes.
COMPARISONS = """async () => {
  const { compareLines } = await import("/console/diff.js");
  let seed = 1;
  const random = (below) => (seed = (seed * 48271) % 2147483647) % below;
  const lines = () => Array.from({ length: random(8) }, () => "abc"[random(3)]);
  const common = ([a, ...one], [b, ...other]) =>
    !a || !b ? 0 : a === b ? 1 + common(one, other)
      : Math.max(common([a, ...one], other), common(one, [b, ...other]));
  for (let round = 0; round < 500; round++) {
    const [before, after] = [lines(), lines()];
    const found = compareLines(before, after);
    const side = (hidden) => found.filter(({ kind }) => kind !== hidden).map(({ text }) => text);
    const kept = found.filter(({ kind }) => kind === "same").length;
    if (`${side("added")}` !== `${before}` || `${side("removed")}` !== `${after}`
        || kept !== common(before, after)) return [before, after];
  }
}"""


def put(kv: KV, table: bytes, key: bytes, value: bytes, ttl_ms: int = 0) -> int:
    return int(kv.put(PutRequest(table=table, key=key, value=value, ttl_ms=ttl_ms)).header.revision)


def stored(kv: KV, table: bytes, key: bytes) -> bytes | None:
    pairs = kv.range(RangeRequest(table=table, key=key)).kvs
    return pairs[0].value if pairs else None


def choose(page: Page, revision: int) -> None:
    page.get_by_role("button", name=f"Revision {revision} ").click()


def expect_diff(page: Page, removed: list[str], added: list[str], within: str = "main") -> None:
    expect(page.locator(f"{within} del")).to_have_text(removed)
    expect(page.locator(f"{within} ins")).to_have_text(added)


def test_versions_are_compared_and_restored(browser: Browser, node: Daemon, kv: KV) -> None:
    values = [json.dumps({"host": "db", "pool": size}).encode() for size in (1, 2, 3)]
    first, second, _ = (put(kv, b"versions", b"db", value) for value in values)
    with opened(browser, node, "browse/versions/db") as page:
        page.get_by_role("link", name="History").click()
        expect_diff(page, ['"pool": 2'], ['"pool": 3'])
        expect(page.get_by_role("list", name="Versions").get_by_role("button")).to_have_count(3)
        expect(page.get_by_role("button", name=RESTORE)).to_have_count(0)
        page.get_by_label("Compare with").select_option(f"revision {first}")
        expect_diff(page, ['"pool": 1'], ['"pool": 3'])
        choose(page, second)
        expect_diff(page, ['"pool": 1'], ['"pool": 2'])
        page.get_by_role("button", name=RESTORE).click()
        expect_diff(page, ['"pool": 3'], ['"pool": 2'], "dialog")
        page.get_by_role("button", name="Cancel").click()
        assert stored(kv, b"versions", b"db") == values[2]
        page.get_by_role("button", name=RESTORE).click()
        page.get_by_role("button", name="Restore", exact=True).click()
        expect(page.locator("pre .literal")).to_have_text("2")
    assert stored(kv, b"versions", b"db") == values[1]


@pytest.mark.parametrize("width", ["desktop", "phone"])
def test_deleted_key_is_found_and_restored(
    browser: Browser, node: Daemon, kv: KV, width: str
) -> None:
    table, key = f"deleted-{width}".encode(), b"a/<img src=x>"
    put(kv, table, b"other", b"1")
    put(kv, table, key, b"<script>alert(1)</script>")
    kv.delete_range(DeleteRangeRequest(table=table, key=key))
    with opened(browser, node, f"browse/{table.decode()}", width) as page:
        page.get_by_role("link", name="Recent changes").click()
        page.get_by_role("link", name=f"deleted {key.decode()}").click()
        page.get_by_role("button", name=RESTORE).click()
        expect(page.get_by_role("dialog")).to_contain_text("creates the key again")
        page.get_by_role("button", name="Restore", exact=True).click()
        expect(page.get_by_role("button", name="Edit")).to_be_visible()
    assert stored(kv, table, key) == b"<script>alert(1)</script>"


def test_restore_does_not_overwrite_a_later_change(browser: Browser, node: Daemon, kv: KV) -> None:
    first = put(kv, b"raced", b"k", b"one")
    put(kv, b"raced", b"k", b"two")
    with opened(browser, node, "browse/raced/k/history", fails=("409",)) as page:
        choose(page, first)
        page.get_by_role("button", name=RESTORE).click()
        expect_diff(page, ["two"], ["one"], "dialog")
        put(kv, b"raced", b"k", b"three")
        page.get_by_role("button", name="Restore", exact=True).click()
        expect(page.get_by_role("alert")).to_contain_text("changed by another client")
        assert stored(kv, b"raced", b"k") == b"three"
        page.get_by_role("button", name="Cancel").click()
        page.get_by_role("button", name="Show them").click()
        expect_diff(page, ["two"], ["three"])


def test_added_ttl_is_shown_and_undone(browser: Browser, node: Daemon, kv: KV) -> None:
    first = put(kv, b"touched", b"k", b"lasting")
    with client_of(node) as client:
        table = client.table("touched")
        table.touch("k", 600, add_ttl=True)
        with opened(browser, node, "browse/touched/k/history") as page:
            expect(page.get_by_role("button", name="TTL added")).to_be_visible()
            choose(page, first)
            page.get_by_role("button", name=RESTORE).click()
            page.get_by_role("button", name="Restore", exact=True).click()
            expect(page.get_by_role("button", name="Edit")).to_be_visible()
        assert table.get("k").deadline_ms == 0


def test_reason_replaces_button_that_would_fail(browser: Browser, node: Daemon, kv: KV) -> None:
    expired = put(kv, b"reasons", b"k", b"brief", ttl_ms=1)
    wait_until(lambda: stored(kv, b"reasons", b"k") is None, "the expiry")
    same = put(kv, b"reasons", b"k", b"lasting")
    put(kv, b"reasons", b"k", b"lasting")
    with opened(browser, node, "browse/reasons/k/history") as page:
        for revision, reason in {expired: "expiry time has passed", same: "already has"}.items():
            choose(page, revision)
            expect(page.get_by_text(reason)).to_be_visible()
            expect(page.get_by_role("button", name=RESTORE)).to_have_count(0)


def test_value_from_before_the_history_can_be_restored(
    browser: Browser, node: Daemon, kv: KV
) -> None:
    old = put(kv, b"compacted", b"k", b"\0old")
    put(kv, b"compacted", b"other", b"")
    with node.channel() as channel:
        unary(channel, TABLES, "Compact", CompactResponse)(CompactRequest(name="compacted"))
    with opened(browser, node, "browse/compacted/k/history") as page:
        expect(page.get_by_text("This key has no changes")).to_be_visible()
        put(kv, b"compacted", b"k", b"\0new")
        page.get_by_role("button", name="Show them").click()
        expect(page.locator("del")).to_contain_text("00 6f 6c 64")
        choose(page, old)
        page.get_by_role("button", name=RESTORE).click()
        page.get_by_role("button", name="Restore", exact=True).click()
        expect(page.get_by_role("link", name="History")).to_be_visible()
    assert stored(kv, b"compacted", b"k") == b"\0old"


def test_recent_changes_have_pages_and_follow_the_prefix(
    browser: Browser, node: Daemon, kv: KV
) -> None:
    put(kv, b"paged", b"eu/1", b"")
    for number in range(changes_max + 5):
        put(kv, b"paged", b"us/%d" % number, b"")
    with opened(browser, node, "browse/paged//history") as page:
        rows = page.get_by_role("list", name="Changes").get_by_role("link")
        expect(rows).to_have_count(changes_max)
        page.get_by_role("button", name="Show older changes").click()
        expect(rows).to_have_count(changes_max + 6)
        page.get_by_label("Key prefix").fill("eu/")
        expect(rows).to_have_count(1)
        put(kv, b"paged", b"eu/2", b"")
        page.get_by_role("button", name="Show them").click()
        expect(rows).to_contain_text(["eu/2", "eu/1"])


def test_page_says_that_history_is_off(browser: Browser, node: Daemon, kv: KV) -> None:
    put(kv, b"off", b"k", b"1")
    with node.channel() as channel:
        set_retention = unary(channel, TABLES, "SetRetention", SetRetentionResponse)
        set_retention(SetRetentionRequest(name="off", off=True))
    with opened(browser, node, "browse/off/k/history") as page:
        expect(page.get_by_text("history is off")).to_contain_text(
            "set-retention off --retention=1d"
        )


def test_comparison_keeps_most_common_lines(browser: Browser, node: Daemon) -> None:
    with opened(browser, node, "kafka") as page:
        assert page.evaluate(COMPARISONS) is None


def test_large_and_subtle_differences_are_shown(browser: Browser, node: Daemon, kv: KV) -> None:
    lines = b"".join(b"%d\n" % number for number in range(100_000))
    cases = {
        "spaces": (b'{"a":1}', b'{"a": 1}', "ins"),
        "hidden": (b"admin", "ad\u200bmin".encode(), "ins .mark"),
        "long": (lines, lines.replace(b"\n500\n", b"\nx\n"), "text=497 unchanged lines"),
        "reversed": (lines, lines[::-1], "text=more lines"),
        "end": (lines, lines + b"x", "text=Only the first 256 KiB are compared"),
    }
    for key, (before, after, selector) in cases.items():
        put(kv, b"subtle", key.encode(), before)
        put(kv, b"subtle", key.encode(), after)
        with opened(browser, node, f"browse/subtle/{key}/history") as page:
            expect(page.locator(selector)).to_be_attached()


def test_restore_needs_a_key_and_both_revisions(node: Daemon, kv: KV) -> None:
    at, newest = put(kv, b"checked", b"k", b"old"), put(kv, b"checked", b"k", b"new")
    valid = {"table": b"checked", "key": b"k", "at": at, "revision": newest}
    for name in ("key", "at", "revision"):
        response = ask(node, "restore", **{one: valid[one] for one in valid if one != name})
        assert (response.status, response.problem.split()[0]) == (400, name)
    for after in (5, "\ud800", "nonsense"):
        assert ask(node, "history", table=b"checked", after=after).status == 400
    assert stored(kv, b"checked", b"k") == b"new"


@pytest.fixture(scope="module")
def guarded(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Daemon]:
    """A node with the subjects of tests.integration.auth.files."""
    directory = tmp_path_factory.mktemp("guarded")
    permissions = f"--api.access-filename={files.write_all(directory / 'access.yaml')}"
    with Daemon(directory, certificate, permissions, "--console.write") as node:
        yield node


def test_history_has_the_permissions_of_the_api(guarded: Daemon) -> None:
    eu, us = ({"table": b"orders", "key": key} for key in (b"eu/1", b"us/1"))
    ask(guarded, "put", "operator", **us, value=b"secret", revision=0)
    at = ask(guarded, "put", "operator", **eu, value=b"old", revision=0).fields["revision"]
    newest = ask(guarded, "put", "operator", **eu, value=b"new", revision=at).fields["revision"]
    changes = ask(guarded, "history", "reader", table=b"orders", prefix=b"eu/").fields["changes"]
    assert [change["author"] for change in changes] == ["operator"] * 2
    assert b64decode(ask(guarded, "version", "reader", **eu, at=at).fields["value"]) == b"old"
    assert ask(guarded, "history", "reader", table=b"orders").status == 403
    for route in ("history", "version"):
        assert ask(guarded, route, "reader", **us, at=at).status == 403
        assert ask(guarded, route, "writer", **eu, at=at).status == 403
    for token in ("reader", "writer"):
        preview = ask(guarded, "preview", token, **eu, at=at).fields
        assert (list(preview), "may not" in preview["obstacle"]) == (["obstacle"], True)
        assert ask(guarded, "restore", token, **eu, at=at, revision=newest).status == 403
    assert ask(guarded, "restore", "operator", **eu, at=at, revision=newest).status == 200
    changes = ask(guarded, "history", "reader", **eu).fields["changes"]
    assert [other["author"] for other in changes] == ["operator"] * 3


def test_read_only_console_does_not_restore(browser: Browser, stopped_daemon: Daemon) -> None:
    stopped_daemon.start()
    with stopped_daemon.channel() as channel:
        at, newest = (put(KV(channel), b"t", b"k", value) for value in (b"old", b"new"))
    fields = {"table": b"t", "key": b"k", "at": at, "revision": newest}
    assert ask(stopped_daemon, "restore", **fields).status == 403
    with opened(browser, stopped_daemon, "browse/t/k/history") as page:
        choose(page, at)
        expect(page.get_by_text("Cannot be restored: read-only")).to_be_visible()
