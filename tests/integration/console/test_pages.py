"""The console pages in a real browser: their content and accessibility."""

import json
import os
import re
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import quote

import pytest
from playwright.sync_api import Browser, Route, expect

from regatta.pb.regatta_pb2 import PutRequest, RangeRequest
from testing.daemon import KV, Certificate, Daemon
from testing.prerequisites import grpcurl_path, needs_curl
from testing.waiting import TIMEOUT_S
from tests.integration.auth import files
from tests.integration.console.page_objects import (
    NO_KEY,
    WIDTHS,
    Work,
    check,
    fill,
    keep_picture,
    opened,
    wait_for,
)
from tests.integration.console.requests import ask, b64
from tests.integration.daemon.scrape import fetch

ROOT = Path(__file__).parents[3]
SCRIPT = "<script>alert(1)</script>"
IMAGE = "<img src=x onerror=alert(1)>"
ORDER = {
    "id": 9007199254740993,  # too large for a browser's JSON parser to represent exactly
    "customer": {"name": "Ada", "country": "NL"},
    "lines": [{"sku": "A-1", "count": 2, "price": 12.25}],
    "is_paid": True,
}

# Scrolls through a list of keys in small steps.
STEPS = """() => {
  const list = document.querySelector("[role=tree]");
  for (let step = 0; step < 150; step++) {
    list.scrollTop = step * 15;
    list.dispatchEvent(new Event("scroll"));
  }
}"""

# Each page's path, and a selector that matches once the page has loaded.
PAGES = {
    "overview": ("overview", ".chart"),
    "tables": ("browse", "[role=option]"),
    "keys": ("browse/orders", "[role=treeitem][aria-expanded]"),
    "value": (f"browse/orders/{quote('eu/2026/0003', safe='')}", "pre .literal"),
    "history": ("browse/sessions/session_0/history", "ins"),
    "changes": ("browse/sessions//history", "a.change"),
    "cluster": ("cluster", "text=Last entry"),
    "replication": ("replication", "text=--replication.leader-address"),
    "kafka": ("kafka", "text=--kafka.topics"),
    "configuration": ("configuration", "text=--console.write"),
}


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Daemon]:
    """A node with --console.write and a variety of tables."""
    directory = tmp_path_factory.mktemp("node")
    with Daemon(directory, certificate, "--console.write") as node, node.channel() as channel:
        kv = KV(channel)
        fill(
            kv,
            b"orders",
            {
                f"{place}/2026/{number:04}": json.dumps(ORDER)
                for place in ("eu", "us")
                for number in range(40)
            },
        )
        fill(kv, b"many", {f"key_{number:05}": str(number) for number in range(10_000)})
        fill(kv, b"sessions", {f"session_{number}": "x" * 200 for number in range(30)})
        for is_paid in (False, True):
            fill(kv, b"sessions", {"session_0": json.dumps(ORDER | {"is_paid": is_paid})})
        fill(kv, IMAGE.encode(), {SCRIPT: IMAGE, "other": "\u202etxt.exe"})
        yield node


@pytest.mark.parametrize("width", WIDTHS)
@pytest.mark.parametrize("name", PAGES)
def test_every_page_is_accessible(
    browser: Browser, node: Daemon, axe: str, name: str, width: str
) -> None:
    path, complete = PAGES[name]
    with opened(browser, node, path, width) as page:
        expect(page.locator(complete).first).to_be_visible()
        check(page, axe, f"{name}-{width}")


@pytest.mark.parametrize("width", WIDTHS)
def test_editor_is_accessible(browser: Browser, node: Daemon, axe: str, width: str) -> None:
    with opened(browser, node, PAGES["value"][0], width) as page:
        page.get_by_role("button", name="Edit").click()
        page.get_by_role("textbox", name="Value").fill("{")
        page.get_by_role("button", name="Store").click()
        expect(page.get_by_role("alert")).to_be_visible()
        check(page, axe, f"editor-{width}")


@pytest.mark.parametrize("width", WIDTHS)
def test_restore_dialog_is_accessible(browser: Browser, node: Daemon, axe: str, width: str) -> None:
    with opened(browser, node, PAGES["history"][0], width) as page:
        page.get_by_role("list", name="Versions").get_by_role("button").last.click()
        page.get_by_role("button", name="Restore this version").click()
        expect(page.get_by_role("dialog")).to_be_visible()
        check(page, axe, f"restore-{width}")


@pytest.mark.long
def test_overview_shows_current_rates(browser: Browser, node: Daemon) -> None:
    is_over = threading.Event()

    def call() -> None:
        with node.channel() as channel:
            kv, number = KV(channel), 0
            while not is_over.wait(0.005):
                number += 1
                kv.range(RangeRequest(table=b"many", key=b"key_00001"))
                if number % 10 == 0:
                    kv.put(PutRequest(table=b"sessions", key=b"session_0", value=b"%d" % number))

    caller = threading.Thread(target=call)
    caller.start()
    try:
        with opened(browser, node, "overview") as page:
            for number in range(2):  # reads and writes
                tile = page.locator(".tile").nth(number)
                expect(tile.locator(".figure")).to_have_text(re.compile(r"^\d+\.?\d* / s$"))
                expect(tile).to_contain_text(re.compile(r"last minute, 99\s%\swithin\s.*\sms"))
            # The node stores the last hour, so a reopened page keeps its charts.
            expect(page.locator("polyline")).to_have_count(4)
            page.get_by_role("link", name="Browse").click()
            page.get_by_role("link", name="Overview", exact=True).click()
            expect(page.locator("polyline")).to_have_count(4)
            expect(page.get_by_role("img").first).to_have_accessible_name(
                re.compile("Reads in the last hour: .* to ")
            )
            keep_picture(page, "rates")
            row = page.get_by_role("row").filter(has_text="KV/Txn")  # used to fill the tables
            page.get_by_role("button", name="Since startup").click()
            expect(row).to_be_visible()
    finally:
        is_over.set()
        caller.join()


def test_names_and_values_are_not_interpreted_as_markup(browser: Browser, node: Daemon) -> None:
    with opened(browser, node, "browse") as page:
        page.get_by_role("option").filter(has_text=IMAGE).click()
        page.get_by_label("Folder separator").select_option("")
        page.get_by_role("treeitem").filter(has_text=SCRIPT).click()
        expect(page.get_by_role("heading", name=SCRIPT)).to_be_visible()
        expect(page.locator("pre").first).to_have_text(IMAGE)
        assert page.locator("main script, main img").count() == 0


def test_list_of_ten_thousand_keys_scrolls_efficiently(browser: Browser, node: Daemon) -> None:
    with opened(browser, node, "browse/many") as page:
        work = Work(page)
        tree = page.get_by_role("tree")
        expect(page.get_by_role("treeitem").filter(has_text="key_00000")).to_be_visible()
        tree.focus()
        last = page.get_by_role("treeitem").filter(has_text="key_09999")
        while not last.is_visible():  # limited by the test's own timeout
            page.keyboard.press("End")
            page.wait_for_timeout(50)
        assert page.get_by_role("treeitem").count() < 100
        # A scroll step processes only nearby rows, not all keys.
        assert 0 < work.of(STEPS) < 150 * 4000


def test_keys_can_be_browsed_by_keyboard(browser: Browser, node: Daemon) -> None:
    with opened(browser, node, "browse") as page:
        expect(page.get_by_role("option").first).to_be_visible()
        page.get_by_label("Filter tables").focus()
        page.keyboard.type("orders")
        page.keyboard.press("Tab")
        page.keyboard.press("ArrowDown")
        page.keyboard.press("Enter")
        expect(page.get_by_role("treeitem").first).to_have_text("eu/40")
        page.get_by_label("Search key names").focus()
        page.keyboard.press("Tab")
        page.keyboard.press("ArrowDown")
        page.keyboard.press("ArrowRight")
        expect(page.get_by_role("treeitem").filter(has_text="2026/")).to_be_visible()
        page.keyboard.press("ArrowRight")
        page.keyboard.press("ArrowRight")
        expect(page.get_by_role("treeitem").filter(has_text="0000")).to_be_visible()
        page.keyboard.press("ArrowRight")
        page.keyboard.press("ArrowDown")
        expect(page.get_by_role("heading", name="eu/2026/0001")).to_be_visible()
        # Large numbers keep every digit.
        expect(page.locator("pre").first).to_contain_text('"id": 9007199254740993')
        page.keyboard.press("ArrowLeft")
        page.keyboard.press("ArrowLeft")
        expect(page.get_by_role("treeitem").filter(has_text="0000")).to_have_count(0)


def test_key_url_selects_and_reveals_key(browser: Browser, node: Daemon) -> None:
    with node.channel() as channel:
        for number in range(40):  # more than fit in the window
            KV(channel).put(PutRequest(table=b"a_%02d" % number, key=b"k"))
    with opened(browser, node, f"browse/orders/{quote('us/2026/0039', safe='')}") as page:
        for role, text in (("option", "orders"), ("treeitem", "0039")):
            selected = page.locator(f".row[role={role}][aria-selected=true]")
            expect(selected).to_contain_text(text)
            expect(selected).to_be_in_viewport(ratio=1)
        page.get_by_label("Filter tables").fill("ORD")
        expect(page.locator(".row[role=option]")).to_have_text(["orders80"])
        page.get_by_label("Filter tables").fill("none like this")
        expect(page.get_by_text("No tables match the filter.")).to_be_visible()


def test_loading_rows_does_not_move_selection(browser: Browser, node: Daemon) -> None:
    with opened(browser, node, "browse/orders") as page:
        page.get_by_role("treeitem").filter(has_text="eu/").click()
        page.get_by_role("treeitem").filter(has_text="2026/").wait_for()
        # Open a folder, and move past it before its keys have loaded.
        page.get_by_role("tree").evaluate("""(tree) => {
          for (const key of ["ArrowDown", "ArrowRight", "ArrowDown", "ArrowDown"])
            tree.dispatchEvent(new KeyboardEvent("keydown", { key }));
        }""")
        expect(page.get_by_role("treeitem").filter(has_text="0000")).to_be_visible()
        page.get_by_role("tree").press("ArrowUp")
        expect(page.get_by_role("treeitem", selected=True)).to_have_text("0039")


@pytest.mark.parametrize(
    ("value", "view", "can_edit"),
    [
        (b"", "Text", True),
        (b"[" * 20_000 + b"]" * 20_000, "Text", True),  # indenting it would exhaust memory
        (b"[" + b"0," * 100_000 + b"0]", "Text", True),  # laying out its lines would take seconds
        (b"\xc3\xa9" * 200_000, "Text", False),
        (b"x" + b"\xc3\xa9" * 200_000, "Text", False),  # truncated within a character
        (bytes(range(256)) * 2_000, "Hex", False),
        (b"a\r\nb\nc", "Text", False),  # a browser would normalize the line endings
    ],
    ids=["empty", "deep", "many-lines", "long", "long-odd", "long-binary", "mixed-lines"],
)
def test_value_is_shown_in_suitable_view(
    browser: Browser, node: Daemon, value: bytes, view: str, can_edit: bool
) -> None:
    key = b"a/" * 512
    with node.channel() as channel:
        KV(channel).put(PutRequest(table=b"kinds", key=key, value=value))
    with opened(browser, node, f"browse/kinds/{quote(key, safe='')}") as page:
        first = page.get_by_role("group", name="Value as").get_by_role("button").first
        expect(first).to_have_text(view)
        expect(page.get_by_role("button", name="Edit")).to_have_count(int(can_edit))
        expect(page.get_by_role("button", name="Delete")).to_be_in_viewport(ratio=1)
        pane = page.get_by_role("region", name="Value")
        assert pane.evaluate("(pane) => pane.scrollWidth <= pane.clientWidth")


def test_edit_preserves_line_endings(browser: Browser, node: Daemon) -> None:
    with node.channel() as channel:
        kv = KV(channel)
        kv.put(PutRequest(table=b"kinds", key=b"lines", value=b"a\r\nb\r\n"))
        with opened(browser, node, "browse/kinds/lines") as page:
            page.get_by_role("button", name="Edit").click()
            page.get_by_role("textbox", name="Value").press("Control+End")
            page.keyboard.type("c\n")
            page.get_by_role("button", name="Store").click()
            expect(page.locator("pre").first).to_contain_text("c")
        (pair,) = kv.range(RangeRequest(table=b"kinds", key=b"lines")).kvs
        assert pair.value == b"a\r\nb\r\nc\r\n"


def test_skip_link_bypasses_header(browser: Browser, node: Daemon) -> None:
    with opened(browser, node, "browse/orders") as page:
        expect(page.get_by_role("treeitem").first).to_be_visible()
        address = page.url
        page.keyboard.press("Tab")
        page.keyboard.press("Enter")
        page.keyboard.press("Tab")
        expect(page.get_by_role("button", name="New table")).to_be_focused()
        assert page.url == address


@needs_curl
@pytest.mark.parametrize(
    "key",
    [
        *(b"eu/2026/0003", b'-it\'s "$HOME"', b"\0\xff", b"..", b".", b"/a/.././/b/"),
        b"{a,b}[1-2]?c=%2F&d+e#f!",
    ],
)
def test_example_commands_read_key(
    browser: Browser, node: Daemon, tmp_path: Path, key: bytes
) -> None:
    with node.channel() as channel:
        KV(channel).put(PutRequest(table=b"copied", key=key, value=b"the value"))
    (tmp_path / "grpcurl").symlink_to(grpcurl_path())
    (tmp_path / "regatta").write_text(f'#!/bin/sh\nexec {sys.executable} -m regatta "$@"\n')
    (tmp_path / "regatta").chmod(0o755)
    environment = os.environ | {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    in_json = b64(b"the value")
    with opened(browser, node, f"browse/copied/{quote(key, safe='')}") as page:
        for name, expected in (
            ("curl", "the value"),
            ("grpcurl", f'"value": "{in_json}"'),
            ("regatta get", "the value"),
        ):
            page.get_by_role("button", name=name, exact=True).click()
            line = page.locator("pre").last.inner_text()
            assert line.startswith(name)
            done = subprocess.run(
                ["bash", "-c", line],
                cwd=ROOT,
                env=environment,
                capture_output=True,
                text=True,
                timeout=TIMEOUT_S,
            )
            assert expected in done.stdout, done.stderr
        page.context.grant_permissions(["clipboard-read", "clipboard-write"])
        page.get_by_role("button", name="Copy command").click()
        expect(page.get_by_role("button", name="Copied")).to_be_visible()
        assert page.evaluate("navigator.clipboard.readText()") == line


def test_key_is_created_edited_and_deleted(browser: Browser, node: Daemon) -> None:
    with (
        opened(browser, node, "browse/sessions", fails=("409", NO_KEY)) as page,
        node.channel() as channel,
    ):
        kv = KV(channel)
        page.get_by_role("button", name="New key").click()
        page.get_by_label("Key", exact=True).fill("a new one")
        page.get_by_role("textbox", name="Value").fill("first")
        held: list[Route] = []
        page.route("**/api/put", held.append)
        page.get_by_role("button", name="Store").click()
        expect(page.get_by_role("button", name="Store")).to_be_disabled()
        wait_for(page, held, 1)  # the button is disabled before the request is sent
        held[0].continue_()
        page.unroute("**/api/put")
        expect(page.locator("pre").first).to_have_text("first")
        expect(page.get_by_role("treeitem").filter(has_text="a new one")).to_be_visible()

        page.get_by_role("button", name="Edit").click()
        kv.put(PutRequest(table=b"sessions", key=b"a new one", value=b"of somebody else"))
        page.get_by_role("textbox", name="Value").fill("second")
        with page.expect_response("**/api/put") as response:
            page.get_by_role("button", name="Store").click()
        assert response.value.status == 409
        assert "another client" in response.value.json()["message"]
        # The error and the change notice may arrive in either order; both contain this text.
        expect(page.get_by_role("alert")).to_contain_text("reload it")
        keep_picture(page, "editor")
        page.get_by_role("button", name="Cancel").click()
        page.get_by_role("button", name="Discard").click()
        page.reload()
        page.get_by_role("treeitem").filter(has_text="a new one").click()
        page.get_by_role("button", name="Edit").click()
        page.get_by_role("textbox", name="Value").fill("second")
        page.get_by_role("button", name="Store").click()
        expect(page.locator("pre").first).to_have_text("second")
        request = RangeRequest(table=b"sessions", key=b"a new one")
        assert kv.range(request).kvs[0].value == b"second"

        page.get_by_role("button", name="Delete").click()
        page.get_by_role("dialog").get_by_role("button", name="Delete").click()
        expect(page.get_by_role("treeitem").filter(has_text="a new one")).to_have_count(0)
        assert kv.range(request).count == 0


def test_table_is_created_on_empty_node(browser: Browser, stopped_daemon: Daemon) -> None:
    stopped_daemon.flags = ("--console.write",)
    stopped_daemon.start()
    with opened(browser, stopped_daemon, "browse", fails=("ERR_",)) as page:
        expect(page.get_by_text("There are no tables yet.")).to_be_visible()
        page.get_by_role("button", name="New table").click()
        page.get_by_role("textbox", name="Table").fill("first")
        page.get_by_role("textbox", name="Key").fill("a/1")
        page.get_by_role("textbox", name="Value").fill("one")
        page.get_by_role("button", name="Store").click()
        expect(page.locator("pre").first).to_have_text("one")
        expect(page.locator(".row[role=option][aria-selected=true]")).to_have_text("first1")
        expect(page.get_by_role("treeitem", selected=True)).to_have_text("1")

        stopped_daemon.kill_9()
        page.get_by_label("Key prefix").fill("a")
        expect(page.get_by_role("alert").first).to_contain_text("is unreachable")
        page.get_by_role("link", name="Configuration").click()
        expect(page.locator("main").get_by_role("alert")).to_contain_text("is unreachable")
        keep_picture(page, "gone")
        expect(page.get_by_role("button", name="Try again")).to_be_visible()
        stopped_daemon.start()
        # The page recovers without user action.
        expect(page.get_by_text("--console.write").first).to_be_visible()


def test_token_grants_access_according_to_acl(
    browser: Browser, tmp_path: Path, certificate: Certificate
) -> None:
    permissions = files.write_all(tmp_path / "access.yaml")
    with (
        Daemon(tmp_path, certificate, f"--api.access-filename={permissions}") as node,
        node.channel() as channel,
    ):
        for table in (b"orders", b"others"):
            request = PutRequest(table=table, key=b"eu/1", value=b"one")
            KV(channel).put(request, metadata=[("authorization", "Bearer operator")])
        with opened(browser, node, "browse", fails=("401",)) as page:
            dialog = page.get_by_role("dialog")
            dialog.get_by_label("Token").fill("wrong")
            page.keyboard.press("Enter")
            expect(dialog).to_contain_text("Invalid token")
            keep_picture(page, "token")
            dialog.get_by_label("Token").fill("operator")
            page.keyboard.press("Enter")
            expect(page.get_by_role("option")).to_have_text(["orders1", "others1"])
            page.get_by_role("button", name="Forget token").click()
            dialog.get_by_label("Token").fill("reader")
            page.keyboard.press("Enter")
            # A grant on a prefix doesn't show the number of keys.
            expect(page.get_by_role("option")).to_have_text(["orders"])


def test_new_table_button_is_hidden_without_auto_create(
    browser: Browser, stopped_daemon: Daemon
) -> None:
    stopped_daemon.flags = ("--console.write", "--tables.auto-create=false")
    stopped_daemon.start()
    with opened(browser, stopped_daemon, "browse") as page:
        expect(page.get_by_text("Use `regatta tables create --address=")).to_be_visible()
        expect(page.get_by_role("button", name="New table")).to_have_count(0)


def test_maintenance_token_reveals_member_details(browser: Browser, stopped_daemon: Daemon) -> None:
    stopped_daemon.flags = ("--maintenance.token=secret",)
    stopped_daemon.start()
    with opened(browser, stopped_daemon, "cluster") as page:
        page.get_by_role("button", name="Enter a token").click()
        page.keyboard.press("Escape")
        page.get_by_role("button", name="Enter a token").click()
        page.get_by_label("Token").fill("secret")
        page.keyboard.press("Enter")
        expect(page.get_by_role("cell", name="voter")).to_be_visible()
        expect(page.get_by_role("button", name="Enter a token")).to_be_hidden()


def test_disabled_console_explains_how_to_enable_it(
    browser: Browser, stopped_daemon: Daemon
) -> None:
    stopped_daemon.flags = (f"--rest.address=http://0.0.0.0:{stopped_daemon.rest_port}",)
    stopped_daemon.start()
    with opened(browser, stopped_daemon, "overview", fails=("403",)) as page:
        expect(page.get_by_role("alert")).to_contain_text("--api.access-filename")
        keep_picture(page, "closed")


def test_outdated_page_asks_for_reload(browser: Browser, node: Daemon) -> None:
    def respond(route: Route) -> None:
        found = route.fetch()
        route.fulfill(response=found, json=found.json() | {"version": "99.0"})

    with opened(browser, node, "kafka") as page:
        expect(page.locator("#node")).to_contain_text("Ready")
        page.route("**/api/health", respond)
        expect(page.locator("#contact")).to_contain_text("99.0: reload this page")


GONE = re.compile(
    r"^This node is unreachable\. The data shown is from [-\d]+\s[:.\d]{12}[-+]\d\d:\d\d\.$"
)


@pytest.mark.long
def test_page_reports_lost_contact_and_recovers(browser: Browser, stopped_daemon: Daemon) -> None:
    stopped_daemon.start()
    with opened(browser, stopped_daemon, "overview", fails=("ERR_CONNECTION",)) as page:
        expect(page.locator(".badge")).to_have_text(["Ready", "Ready"])
        os.kill(stopped_daemon.process_id, signal.SIGSTOP)
        expect(page.get_by_role("alert")).to_contain_text("is not responding")
        os.kill(stopped_daemon.process_id, signal.SIGCONT)
        expect(page.get_by_role("alert")).to_have_count(0)
        stopped_daemon.kill_9()
        expect(page.get_by_role("alert")).to_have_text(GONE)
        expect(page.locator(".badge")).to_have_text(["No contact", "No contact"])
        keep_picture(page, "no-contact")
        page.get_by_role("link", name="Browse").click()
        expect(page.get_by_role("alert").first).to_have_text(GONE)
        page.get_by_role("link", name="Overview", exact=True).click()
        stopped_daemon.start()
        expect(page.get_by_role("alert")).to_have_count(0)
        expect(page.locator(".badge")).to_have_text(["Ready", "Ready"])


def test_cross_site_pages_cannot_change_data(browser: Browser, node: Daemon) -> None:
    """Covers requests that a browser sends without a preflight, and those that need one."""
    place = {"table": b"sessions", "key": b"session_1"}
    before = ask(node, "pair", **place)
    body = json.dumps({name: b64(data) for name, data in place.items()})
    with opened(browser, node, "overview", fails=("400",)) as own:
        sent = own.evaluate(ATTEMPTS, [f"http://127.0.0.1:{node.rest_port}", body, "same-origin"])
        assert sent[0] == 400  # plain text is rejected even from the same origin
    with serving_page() as url:
        context = browser.new_context()
        page = context.new_page()
        page.goto(url)
        for host in ("127.0.0.1", "localhost"):
            origin = f"http://{host}:{node.rest_port}"
            seen = page.evaluate(ATTEMPTS, [origin, body, "cors"])
            assert seen == ["TypeError"] * len(seen)
        page.set_content(f"<iframe src='{origin}/console'></iframe>")
        expect(page.frame_locator("iframe").get_by_role("link", name="Overview")).to_have_count(0)
        assert page.evaluate(INCLUDED, f"{origin}/console/main.js") == "error"
        page.set_content(
            f"<form method=post enctype=text/plain action='{origin}/console/api/delete'>"
            f"<input name='{body[:-1]},\"a\":\"' value='\"}}'><button>go</button></form>"
        )
        page.get_by_role("button").click()
        expect(page.locator("body")).to_contain_text("cross-site request")
        context.close()
    assert ask(node, "pair", **place) == before


def test_links_from_other_sites_open_console(browser: Browser, node: Daemon) -> None:
    with serving_page() as url:
        context = browser.new_context()
        page = context.new_page()
        page.goto(url)
        address = f"http://127.0.0.1:{node.rest_port}/console#browse/sessions/session_1"
        page.set_content(f"<a href='{address}'>in a chat</a>")
        page.get_by_role("link").click()
        expect(page.get_by_role("heading", name="session_1")).to_be_visible()
        context.close()
    # Under an unknown host name the page still loads, so that it can show the API's error.
    assert fetch(node, "/console", Host="other.example").status == 200
    assert ask(node, "tables", headers={"Host": "other.example"}).status == 403


# Adds a script from another site to the page, and returns whether it loaded.
INCLUDED = """(src) => new Promise((resolve) => {
  const script = document.createElement("script");
  script.onload = script.onerror = (event) => resolve(event.type);
  script.src = src;
  document.body.append(script);
})"""

# Posts a body to the delete route with two content types, and returns each outcome.
ATTEMPTS = """async ([origin, body, mode]) => {
  const found = [];
  for (const type of ["text/plain", "application/json"].slice(0, mode === "cors" ? 2 : 1)) {
    const request = { method: "POST", mode, body, headers: { "Content-Type": type } };
    const answer = fetch(`${origin}/console/api/delete`, request);
    found.push(await answer.then((one) => one.status, (error) => error.name));
  }
  return found;
}"""


class EmptyPage(BaseHTTPRequestHandler):
    """A site with one empty page."""

    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()

    def log_message(self, *arguments: object) -> None:
        """Suppress the request log."""


@contextmanager
def serving_page() -> Iterator[str]:
    """Serve another site on this machine, and yield its address."""
    with ThreadingHTTPServer(("127.0.0.1", 0), EmptyPage) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/"
        server.shutdown()
