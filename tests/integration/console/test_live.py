"""Browse during concurrent writes: changes appear at once, without disturbing the reader."""

import re

from playwright.sync_api import Browser, Page, expect

from regatta.pb.regatta_pb2 import DeleteRangeRequest
from testing.daemon import KV, Certificate, Daemon
from tests.integration.console.page_objects import fill, keep_picture, opened

HIDE = """(isHidden) => {
  Object.defineProperty(document, "hidden", { value: isHidden, configurable: true });
  document.dispatchEvent(new Event("visibilitychange"));
}"""


class Calls:
    """Counts a page's requests for changes, both streams and polls."""

    def __init__(self, page: Page) -> None:
        self._page = page
        self.streams, self.begun, self.looks, self.ended = 0, 0, 0, 0
        page.on("request", lambda request: self._note(request.url))
        page.on("response", lambda response: self._note_begin(response.url, response.status))
        page.on("requestfailed", lambda request: self._note_end(request.url))

    def _note(self, url: str) -> None:
        self.streams += url.endswith("/api/changes")
        self.looks += url.endswith("/api/revision")

    def _note_begin(self, url: str, status: int) -> None:
        self.begun += url.endswith("/api/changes") and status == 200

    def _note_end(self, url: str) -> None:
        self.ended += url.endswith("/api/changes")

    def wait_until_live(self) -> None:
        """Wait until a stream is open and the page has stopped polling."""
        looks = -1
        while not self.begun or looks != self.looks:
            looks = self.looks
            self._page.wait_for_timeout(4000)
        self.begun = 0


def test_changes_appear_live(browser: Browser, node: Daemon, kv: KV) -> None:
    fill(kv, b"now", {f"eu/{number}": "old" for number in range(3)} | {"us/1": ""})
    with opened(browser, node, "browse/now/eu%2F1") as page:
        calls, rows = Calls(page), page.get_by_role("treeitem")
        page.reload()
        expect(rows).to_have_text(["eu/3", "0", "1", "2", "us/1"])
        calls.wait_until_live()
        fill(kv, b"now", {"eu/1": "new", "eu/15": ""})
        expect(rows).to_have_text(["eu/4", "0", "1", "15", "2", "us/1"])
        expect(page.locator(".changed")).to_have_text(["eu/4", "1", "15"])
        description = page.locator(".changed").last.get_attribute("aria-description")
        assert re.fullmatch(r"changed at [-\d]+\s[:.\d]{12}[-+]\d\d:\d\d", description or "")
        expect(page.locator("pre").first).to_have_text("new")
        expect(page.locator(".news")).to_contain_text("This key changed at")
        keep_picture(page, "changed")
        kv.delete_range(DeleteRangeRequest(table=b"now", key=b"eu/", range_end=b"eu/1"))
        expect(rows).to_have_text(["eu/3", "1", "15", "2", "us/1"])


def test_value_being_read_is_not_replaced(browser: Browser, node: Daemon, kv: KV) -> None:
    fill(kv, b"read", {"k": "first", **{f"k{number:03}": "" for number in range(100)}})
    with opened(browser, node, "browse/read/k") as page:
        value, news = page.locator("pre").first, page.locator(".news")
        expect(value).to_have_text("first")
        value.evaluate("(value) => getSelection().selectAllChildren(value)")
        fill(kv, b"read", {"k": "second"})
        expect(news).to_contain_text("This key changed")
        expect(value).to_have_text("first")
        keep_picture(page, "news")
        page.get_by_role("button", name="Show it").click()
        expect(value).to_have_text("second")
        # The editor also warns, before the user has typed much in vain.
        page.get_by_role("button", name="Edit").click()
        fill(kv, b"read", {"k": "third"})
        expect(page.get_by_role("alert")).to_contain_text("in the meantime")
        page.get_by_role("button", name="Cancel").click()
        # A hovered row stays under the pointer.
        row = page.get_by_role("treeitem").filter(has_text="k010")
        row.hover()
        before = row.bounding_box()
        fill(kv, b"read", {f"k00{number}+": "" for number in range(5)})
        expect(page.locator(".row.changed").filter(has_text="k004+")).to_be_visible()
        assert row.bounding_box() == before


def test_search_results_update_live(browser: Browser, node: Daemon, kv: KV) -> None:
    fill(kv, b"found", {"a/One": "", "b/two": "", "c/one": ""})
    with opened(browser, node, "browse/found") as page:
        calls = Calls(page)
        page.reload()
        page.get_by_label("Search key names").fill("ONE")
        found = page.get_by_role("listbox", name="Search results").get_by_role("option")
        expect(found).to_have_text(["a/One", "c/one"])
        calls.wait_until_live()
        fill(kv, b"found", {"b/one more": "", "b/three": "", "c/one": "written again"})
        expect(found).to_have_text(["a/One", "b/one more", "c/one"])
        expect(page.locator(".changed")).to_have_text(["b/one more", "c/one"])
        kv.delete_range(DeleteRangeRequest(table=b"found", key=b"a", range_end=b"c"))
        expect(found).to_have_text(["c/one"])


def test_page_polls_without_stream(browser: Browser, node: Daemon, kv: KV) -> None:
    fill(kv, b"asks", {"k1": ""})
    with opened(browser, node, "browse/asks", fails=("ERR_FAILED",)) as page:
        calls, rows = Calls(page), page.get_by_role("treeitem")
        page.route("**/api/changes", lambda route: route.abort())
        page.reload()
        expect(rows).to_have_text(["k1"])
        fill(kv, b"asks", {"k2": ""})
        expect(rows).to_have_text(["k1", "k2"])
        assert calls.looks > 0
        page.unroute("**/api/changes")
        calls.wait_until_live()


def test_hidden_pages_and_extra_windows_open_no_stream(
    browser: Browser, node: Daemon, kv: KV
) -> None:
    fill(kv, b"windows", {"k1": ""})
    with opened(browser, node, "browse/windows") as page:
        calls = Calls(page)
        page.reload()
        calls.wait_until_live()
        page.evaluate(HIDE, True)
        while not calls.ended:
            page.wait_for_timeout(20)
        count = calls.streams
        fill(kv, b"windows", {"k2": ""})
        page.wait_for_timeout(1000)
        assert calls.streams == count
        page.evaluate(HIDE, False)
        expect(page.get_by_role("treeitem")).to_have_text(["k1", "k2"])
        others = [page.context.new_page() for _ in range(5)]
        counts = [Calls(other) for other in others]
        for other in others:
            other.goto(page.url)
            expect(other.get_by_role("treeitem")).to_have_text(["k1", "k2"])
        # A browser allows six connections to a node: with more streams, no page could load.
        fill(kv, b"windows", {"k3": ""})
        for other in others:
            expect(other.get_by_role("treeitem")).to_have_text(["k1", "k2", "k3"])
        assert sum(count.streams > 0 for count in counts) == 2


def test_live_page_survives_node_restart(
    browser: Browser, stopped_daemon: Daemon, certificate: Certificate
) -> None:
    stopped_daemon.start()
    with stopped_daemon.channel() as channel:
        fill(KV(channel), b"t", {"k1": ""})
        with opened(browser, stopped_daemon, "browse/t", fails=("ERR_", "503")) as page:
            calls, rows = Calls(page), page.get_by_role("treeitem")
            page.reload()
            calls.wait_until_live()
            assert stopped_daemon.restart() == 0
            fill(KV(channel), b"t", {"k2": ""})
            expect(rows).to_have_text(["k1", "k2"])
            calls.wait_until_live()
