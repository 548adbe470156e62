"""Draws the picture of the console in the README: python -m tests.integration.console.screenshot"""

import json
import tempfile
from pathlib import Path

from playwright.sync_api import expect

from testing.browser import running_browser
from testing.daemon import Certificate, Daemon
from tests.integration.cli.watching import client_of
from tests.integration.console.page_objects import opened

PICTURE = Path(__file__).parents[3] / "docs/images/console.png"
FEATURES = {"one_click": True, "gift_cards": False, "rollout_percent": 25, "regions": ["eu", "us"]}
OTHER_KEYS = (
    *("checkout/limits", "checkout/payment", "maintenance"),
    *("search/ranking", "search/synonyms", "shipping/rates"),
)


def main() -> None:
    """Start a node with a few keys, and save a picture of one of them in Browse."""
    with tempfile.TemporaryDirectory() as name, running_browser() as browser:
        directory = Path(name)
        flags = "--memberlist.cluster-name=eu-west", "--console.write"
        with Daemon(directory, Certificate.make(directory), *flags) as node:
            with client_of(node) as client:
                client.table("config").put("checkout/features", json.dumps(FEATURES))
                for key in OTHER_KEYS:
                    client.table("config").put(key, "{}")
                client.tables.set_quota("config", max_keys=20)
                client.table("users").put("ada", "first programmer")
            with opened(browser, node, "browse/config/checkout%2Ffeatures") as page:
                page.set_viewport_size({"width": 1100, "height": 470})
                expect(page.get_by_role("treeitem", selected=True)).to_have_text("features")
                expect(page.locator("#node")).to_contain_text("Ready")
                expect(page.locator("pre").first).to_contain_text("one_click")
                page.screenshot(path=PICTURE)


if __name__ == "__main__":
    main()
