"""The manual's recipe for an EventSource, in a browser behind nginx."""

from pathlib import Path

import pytest
from playwright.sync_api import Browser

from regatta_client import Client
from testing.daemon import Certificate, Daemon
from testing.reverse_proxies import DOCUMENTED, Nginx
from testing.waiting import TIMEOUT_S

pytestmark = [pytest.mark.long, pytest.mark.skipif(Nginx.path() is None, reason="needs nginx")]
USE = """
var events = [], keys = [];
watch({table_text: "users", state: true, text: 1}, (name, data) => {
  events.push(name);
  keys.push(...(data.pairs ?? []).map(pair => pair.key_text));
  keys.push(...(data.changes ?? []).map(change => change.put.key_text));
});
"""


def test_documented_event_source_survives_502_without_losing_events(
    browser: Browser, certificate: Certificate, tmp_path: Path
) -> None:
    recipe = (DOCUMENTED.parents[1] / "docs/examples/event-source.js").read_text()
    with (
        Daemon(tmp_path, certificate) as node,
        Nginx(tmp_path, [node]) as proxy,
        Client(
            f"localhost:{node.port}", ca=certificate.certificate_path, timeout_s=TIMEOUT_S
        ) as db,
        browser.new_context(ignore_https_errors=True) as context,
    ):
        users, page = db.table("users"), context.new_page()
        page.set_default_timeout(TIMEOUT_S * 1000)
        page.route("**/page", lambda route: route.fulfill(content_type="text/html", body=""))
        users["a"] = "1"
        page.goto(f"{proxy.address}/page")
        page.add_script_tag(content=recipe + USE)
        page.wait_for_function("events.includes('complete')")
        users["b"] = "1"
        page.wait_for_function("keys.includes('b')")
        with page.expect_response(lambda response: response.status == 502):
            node.kill_9()
        proxy.kill_9()
        node.start()
        users["c"] = "1"  # while the page cannot reach the node
        proxy.start()
        page.wait_for_function("keys.includes('c')")
        assert page.evaluate("keys") == ["a", "b", "c"]
        assert page.evaluate("events").count("state") == 1
