"""The Browse page: folders, search, and live updates."""

import re
from urllib.parse import quote, unquote

from playwright.sync_api import Browser, Route, expect

from regatta.pb.regatta_pb2 import (
    DeleteRangeRequest,
    DeleteTableRequest,
    DeleteTableResponse,
    PutRequest,
)
from testing.daemon import KV, Daemon, unary
from tests.integration.console.page_objects import fill, keep_picture, opened, wait_for

# Sample keys, and the separator that should be detected for them.
NAMES = {
    "paths": (["eu/1", "eu/2", "us/1"], "/"),
    "sessions": (["user:ada:1", "user:bob:1"], ":"),
    "settings": (["app.log.level", "app.log.size", "web.port", "web.host"], "."),
    "mails": (["ada@example.org", "bob@mail.example.org", "eve.x@example.org"], ""),
    "files": (["a.png", "b.png", "notes.txt"], ""),
    "addresses": (["10.0.0.1", "10.0.0.2"], ""),
    "times": (["2026-12-24T10:00:00", "2026-12-24T10:00:01"], ""),
    "cards": (["00:1a:2b:3c:4d:5e", "00:1a:2b:3c:4d:5f"], ""),
}


def test_separator_is_detected_from_key_names(browser: Browser, node: Daemon, kv: KV) -> None:
    for table, (names, _) in NAMES.items():
        fill(kv, table.encode(), dict.fromkeys(names, ""))
    fill(kv, b"large", {f"{place}/{number}": "" for place in "ab" for number in range(130)})
    with opened(browser, node, "browse") as page:
        for table, (_, separator) in NAMES.items():
            page.evaluate("(path) => { location.hash = path }", f"browse/{table}")
            expect(page.get_by_role("heading", name=table, exact=True)).to_be_visible()
            expect(page.get_by_label("Folder separator")).to_have_value(separator)
            expect(page.get_by_role("treeitem").first).to_be_visible()
        # A large folder shows the counting limit with a plus, not an arbitrary partial count.
        page.evaluate("location.hash = 'browse/large'")
        expect(page.get_by_role("treeitem")).to_have_text(["a/100+", "b/100+"])


def test_search_finds_keys_by_substring(browser: Browser, node: Daemon, kv: KV) -> None:
    fill(kv, b"words", {f"user/{number:05}": f"of {number}" for number in range(25_000)})
    with opened(browser, node, "browse/words") as page:
        state, words = page.locator(".searching"), page.get_by_label("Search key names")
        expect(page.get_by_role("treeitem").first).to_be_visible()
        words.fill("R/1777")
        found = page.get_by_role("listbox", name="Search results").get_by_role("option")
        expect(found).to_have_count(10)
        expect(state).to_contain_text("10 found in all 25,000 keys")
        found.first.click()
        expect(page.locator("pre").first).to_have_text("of 17770")
        keep_picture(page, "search")
        # A search can be stopped, shows its progress, and resumes where it stopped.
        held: list[Route] = []
        page.route("**/api/search", held.append)
        words.fill("9999")
        expect(page.get_by_role("button", name="Stop")).to_be_visible()
        wait_for(page, held, 1)
        held[0].continue_()
        expect(state).to_contain_text("1 found in 10,000 of 25,000")
        wait_for(page, held, 2)
        page.get_by_role("button", name="Stop").click()
        held[1].continue_()
        expect(state).to_contain_text("2 found in 20,000 of 25,000")
        page.unroute("**/api/search")
        page.get_by_role("button", name="Continue").click()
        expect(state).to_contain_text("2 found in all 25,000 keys")
        assert len(held) == 2
        words.fill("")
        expect(page.get_by_role("treeitem").first).to_have_text("user/100+")


def test_filter_finds_tables_by_substring(browser: Browser, node: Daemon, kv: KV) -> None:
    for number in range(12):
        kv.put(PutRequest(table=b"many_%02d" % number, key=b"k"))
    with opened(browser, node, "cluster") as page:
        links = page.get_by_role("cell").get_by_role("link")
        words = page.get_by_label("Filter tables")
        words.fill("NY_07")
        expect(links).to_have_text(["many_07"])
        words.fill("none like this")
        expect(page.get_by_text("No tables match the filter.")).to_be_visible()


def test_page_shows_current_data(browser: Browser, node: Daemon, kv: KV) -> None:
    fill(kv, b"live", {"a/1": "one", "a/2": "two", "b/1": "other"})
    with opened(browser, node, "browse/live/a%2F1", fails=("404",)) as page:
        rows = page.get_by_role("treeitem")
        expect(rows).to_have_text(["a/2", "1", "2", "b/1"])
        page.get_by_role("button", name="Hex").click()
        page.get_by_role("button", name="Hex").focus()
        fill(kv, b"live", {"a/0": "new", "a/1": "changed", "0": "before", "c/1": "behind"})
        kv.delete_range(DeleteRangeRequest(table=b"live", key=b"a/2"))
        expect(rows).to_have_text(["0", "a/2", "0", "1", "b/1", "c/1"])
        expect(page.get_by_role("treeitem", selected=True)).to_have_text("1")
        # The selected view and the focus are preserved.
        expect(page.locator("pre").first).to_contain_text("changed")
        expect(page.get_by_role("button", name="Hex")).to_be_focused()
        expect(page.locator(".row[role=option]", has_text="live")).to_have_text("live5")
        kv.delete_range(DeleteRangeRequest(table=b"live", key=b"a/1"))
        expect(page.get_by_role("alert")).to_have_text("key not found")
        with node.channel() as channel:
            delete = unary(channel, "regatta.v1.Tables", "Delete", DeleteTableResponse)
            delete(DeleteTableRequest(name="live"))
        expect(page.get_by_role("region", name="Keys")).to_contain_text("This table was deleted")
        expect(page.locator(".key")).to_have_count(0)


def test_long_list_keeps_scroll_position(browser: Browser, node: Daemon, kv: KV) -> None:
    fill(kv, b"long", {f"k{number:04}": "" for number in range(2_500)})
    with opened(browser, node, "browse/long") as page:
        tree = page.get_by_role("tree")
        expect(page.get_by_role("treeitem").first).to_be_visible()
        while not page.get_by_role("treeitem").filter(has_text="k1200").is_visible():
            tree.evaluate("(tree) => { tree.scrollTop = 1200 * 30 }")
            page.wait_for_timeout(50)
        for number in range(7):
            kv.put(PutRequest(table=b"long", key=b"k1100%d" % number))
        expect(page.get_by_role("treeitem").filter(has_text="k1200")).to_be_in_viewport()
        expect(tree).to_have_js_property("scrollTop", 1207 * 30)
        expect(page.get_by_role("treeitem").filter(has_text="k1200")).to_be_in_viewport()


def test_value_can_be_copied_and_saved(browser: Browser, node: Daemon, kv: KV) -> None:
    long = "\u00e9" * 500_000  # more than is shown
    fill(kv, b"taken", {"short": "soft\u00adhyphen"})
    kv.put(PutRequest(table=b"taken", key=b"eu/long", value=long.encode()))
    kv.put(PutRequest(table=b"taken", key=b"eu/image.png", value=bytes(range(256))))
    turned = "a\u202egnp.exe"  # is displayed as if it ended in exe.png
    fill(kv, b"taken", {turned: "MZ"})
    with opened(browser, node, "browse/taken/short") as page:
        page.context.grant_permissions(["clipboard-read", "clipboard-write"])
        copy = page.get_by_role("button", name="Copy", exact=True)
        for path, text in (("short", "soft\u00adhyphen"), ("eu%2Flong", long)):
            page.evaluate("(path) => { location.hash = path }", f"browse/taken/{path}")
            heading = page.get_by_role("region", name="Value").get_by_role("heading", level=2)
            expect(heading).to_contain_text(path.rpartition("F")[2])
            copy.click()
            expect(page.get_by_role("button", name="Copied")).to_be_focused()
            assert page.evaluate("navigator.clipboard.readText()") == text
        expect(page.locator(".facts")).to_contain_text(re.compile(r"changed\sat\srevision\s\d"))
        for path, name, data in (
            ("eu%2Flong", "long.txt", long.encode()),
            (quote(turned), "a_gnp.exe", b"MZ"),
            ("eu%2Fimage.png", "image.png", bytes(range(256))),
        ):
            page.evaluate("(path) => { location.hash = path }", f"browse/taken/{path}")
            expect(heading).to_contain_text(unquote(path).rpartition("/")[2])
            with page.expect_download() as download:
                page.get_by_role("button", name="Save").click()
            assert download.value.suggested_filename == name
            assert download.value.path().read_bytes() == data
        expect(copy).to_have_count(0)  # binary data cannot be copied as text
        # Browsers have no clipboard API on remote pages without TLS.
        page.evaluate("navigator.__defineGetter__('clipboard', () => undefined)")
        command = page.get_by_role("button", name="Copy command")
        command.click()
        line = page.locator("pre").last.inner_text()
        page.evaluate("delete navigator.clipboard")
        assert page.evaluate("navigator.clipboard.readText()") == line
