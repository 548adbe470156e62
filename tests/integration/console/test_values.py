"""Keys and values in the browser: they are displayed faithfully, and no input is lost."""

import re
import time
from urllib.parse import quote

from playwright.sync_api import Browser, expect

from regatta.pb.regatta_pb2 import PutRequest, RangeRequest, TouchRequest
from testing.daemon import KV, Daemon
from tests.integration.console.page_objects import NO_KEY, keep_picture, opened

# Texts, and the code points of their invisible characters.
TEXTS = {
    "\u0646\u0645\u06cc\u200c\u062e\u0648\u0627\u0647\u0645": ["200C"],  # Persian
    "\u4e16\u754c\u3000\u0939\u093f\u0928\u094d\u0926\u0940 \u05e9\u05dc\u05d5\u05dd": [],
    "\U0001f469\u200d\U0001f4bb \u2764\ufe0f 1\ufe0f\u20e3 \U0001f1f3\U0001f1f1": [],  # emoji
    "soft\u00adhyphen": ["00AD"],
    "12\u00a0kg": ["00A0"],
    "\u202etxt.exe": ["202E"],
    "pay\u200bpal\u2028\ufeff": ["200B", "2028", "FEFF"],
    "a\ufe0f\U000e0041": ["FE0F", "E0041"],  # characters that can hide a message in a text
}


def test_text_in_any_script_is_shown_as_text(browser: Browser, node: Daemon, kv: KV) -> None:
    for text in TEXTS:
        kv.put(PutRequest(table=b"texts", key=text.encode(), value=text.encode()))
    codes = "(one) => [...one.querySelectorAll('.mark')].map((mark) => mark.dataset.code)"
    with opened(browser, node, "browse/texts") as page:
        for text, unseen in TEXTS.items():
            page.evaluate("(path) => { location.hash = path }", f"browse/texts/{quote(text)}")
            heading = page.get_by_role("region", name="Value").get_by_role("heading", level=2)
            row = page.get_by_role("treeitem", selected=True)
            value = page.locator("pre").first
            expect(page.get_by_role("button", name="Text")).to_have_attribute(
                "aria-pressed", "true"
            )
            for place in (heading, row, value):
                expect(place).to_have_text(text, use_inner_text=False)
                assert place.text_content() == text
                assert place.evaluate(codes) == unseen
        keep_picture(page, "texts")
        # Binary data is shown as hex, even if it is valid UTF-8.
        kv.put(PutRequest(table=b"texts", key=b"binary", value=b"\n\x05hello"))
        page.evaluate("location.hash = 'browse/texts/binary'")
        expect(page.get_by_role("button", name="Hex")).to_have_attribute("aria-pressed", "true")


def test_editor_confirms_before_discarding_input(browser: Browser, node: Daemon, kv: KV) -> None:
    kv.put(PutRequest(table=b"typed", key=b"k", value=b"old"))
    with opened(browser, node, "browse/typed/k") as page:
        dialog, value = page.get_by_role("dialog"), page.get_by_role("textbox", name="Value")
        page.get_by_role("button", name="Edit").click()
        page.keyboard.press("Escape")  # nothing was typed
        expect(dialog).to_have_count(0)
        page.get_by_role("button", name="Edit").click()
        value.fill("new")
        for _ in range(3):
            page.keyboard.press("Escape")
        expect(value).to_have_value("new")
        expect(dialog.get_by_role("alert")).to_have_text("You have unsaved changes.")
        dialog.get_by_role("button", name="Discard").click()
        expect(dialog).to_have_count(0)
        expect(page.locator("pre").first).to_have_text("old")


def test_invalid_json_needs_confirmation(browser: Browser, node: Daemon, kv: KV) -> None:
    kv.put(PutRequest(table=b"typed", key=b"json", value=b'{"a": 1}'))
    with opened(browser, node, "browse/typed/json") as page:
        dialog, value = page.get_by_role("dialog"), page.get_by_role("textbox", name="Value")
        store = dialog.get_by_role("button", name="Store")
        page.get_by_role("button", name="Edit").click()
        value.fill('{"a": 1,}')
        store.click()
        expect(dialog.get_by_role("alert")).to_contain_text("The old value was JSON")
        keep_picture(page, "broken-json")
        value.press("End")  # editing the text requires a new confirmation
        page.keyboard.type(" ")
        expect(store).to_have_text("Store")
        store.click()
        expect(store).to_have_text("Store anyway")
        assert kv.range(RangeRequest(table=b"typed", key=b"json")).kvs[0].value == b'{"a": 1}'
        store.click()
        expect(page.locator("pre").first).to_have_text('{"a": 1,}')
        # A new value that starts like JSON also needs confirmation; other text does not.
        page.get_by_role("button", name="New key").click()
        page.get_by_label("Key", exact=True).fill("next")
        value.fill('{"a": ')
        store.click()
        expect(dialog.get_by_role("alert")).to_contain_text("This is not valid JSON")
        value.fill("{{name}}")
        store.click()
        expect(page.locator("pre").first).to_have_text("{{name}}")


def test_focus_is_preserved_after_edit_and_delete(browser: Browser, node: Daemon, kv: KV) -> None:
    kv.put(PutRequest(table=b"focus", key=b"k", value=b"old"))
    kv.put(PutRequest(table=b"focus", key=b"other", value=b"other"))
    with opened(browser, node, "browse/focus/k", fails=(NO_KEY,)) as page:
        page.get_by_role("button", name="Edit").press("Enter")
        page.get_by_role("textbox", name="Value").fill("new")
        page.get_by_role("button", name="Store").press("Enter")
        expect(page.locator("pre").first).to_have_text("new")
        expect(page.get_by_role("button", name="Edit")).to_be_focused()
        page.get_by_role("button", name="Delete").press("Enter")
        page.get_by_role("dialog").get_by_role("button", name="Delete").press("Enter")
        expect(page.get_by_text("Choose a key")).to_be_visible()
        expect(page.get_by_role("tree")).to_be_focused()


def test_key_with_ttl_shows_expiry_time(browser: Browser, node: Daemon, kv: KV) -> None:
    kv.put(PutRequest(table=b"ends", key=b"k", value=b"old", ttl_ms=3_600_000))
    kv.put(PutRequest(table=b"ends", key=b"stays", value=b"old"))
    with opened(browser, node, "browse/ends/k") as page:
        end = page.get_by_text("unless renewed")
        expect(end).to_have_text(
            re.compile(r"· expires\sat\s[-\d]+\s[:.\d]{12}[-+]\d\d:\d\d\sunless\srenewed$")
        )
        before = end.text_content()
        keep_picture(page, "ends")
        page.get_by_role("button", name="Edit").click()
        page.get_by_role("textbox", name="Value").fill("new")
        page.get_by_role("button", name="Store").click()
        expect(page.locator("pre").first).to_have_text("new")
        expect(end).to_have_text(before or "")
        page.get_by_role("treeitem", name="stays").click()
        expect(page.locator("pre").first).to_have_text("old")
        expect(end).to_have_count(0)
        keep_picture(page, "stays")


def test_renewed_key_shows_new_expiry_time(browser: Browser, node: Daemon, kv: KV) -> None:
    hour_ms = 3_600_000
    kv.put(PutRequest(table=b"ends", key=b"renewed", value=b"1", ttl_ms=hour_ms))
    with opened(browser, node, "browse/ends/renewed") as page:
        end = page.get_by_text("unless renewed")
        before = end.text_content()
        kv.touch(TouchRequest(table=b"ends", key=b"renewed", ttl_ms=3 * hour_ms))
        page.clock.set_fixed_time(time.time() + 1.1 * hour_ms / 1000)
        expect(end).not_to_have_text(before or "")
        expect(end).to_have_count(1)
