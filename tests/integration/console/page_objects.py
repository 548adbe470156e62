"""Helpers that open console pages in a browser and save screenshots."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Literal
from urllib.parse import urlsplit

from playwright.sync_api import Browser, ConsoleMessage, Page, Route

from regatta.pb.mvcc_pb2 import RequestOp
from regatta.pb.regatta_pb2 import TxnRequest
from testing.daemon import KV, Daemon

PICTURES = Path(__file__).parents[3] / "build/console"
WIDTHS = {"desktop": (1280, 800), "phone": (360, 780)}
# A page that deletes the displayed key may be notified of the delete before it has navigated away.
NO_KEY = "404 (Not Found) /console/api/pair"
SCHEMES: tuple[Literal["light", "dark"], ...] = ("light", "dark")

# Returns the controls whose border has too little contrast: axe checks only the contrast of text.
FAINT = """() => {
  const rgb = (color) => color.match(/[\\d.]+/g).map(Number);
  const light = (color) => {
    const [r, g, b] = rgb(color).map((part) => part / 255)
      .map((part) => (part <= 0.04045 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4));
    return 0.2126 * r + 0.7152 * g + 0.0722 * b;
  };
  const ratio = (one, other) => {
    const [low, high] = [light(one), light(other)].sort((a, b) => a - b);
    return (high + 0.05) / (low + 0.05);
  };
  const isClear = (color) => rgb(color)[3] === 0;
  const behind = (element) => {
    const color = getComputedStyle(element).backgroundColor;
    return isClear(color) && element.parentElement ? behind(element.parentElement) : color;
  };
  const kinds = "input:not([type=checkbox]), select, textarea, button";
  const all = [...document.querySelectorAll(kinds)];
  return all.filter((element) => element.checkVisibility())
    .map((element) => [element.outerHTML, getComputedStyle(element).borderTopColor, element])
    .filter(([, edge, element]) => !isClear(edge) && ratio(edge, behind(element.parentElement)) < 3)
    .map(([html]) => html);
}"""


@contextmanager
def opened(
    browser: Browser,
    node: Daemon,
    path: str,
    width: str = "desktop",
    fails: tuple[str, ...] = (),
) -> Iterator[Page]:
    """Open a console page, and fail the test if the browser reports any problem.

    The browser logs failed requests. Messages that contain one of *fails* are expected.
    """
    size = WIDTHS[width]
    context = browser.new_context(
        viewport={"width": size[0], "height": size[1]},
        reduced_motion="reduce",
    )
    page, problems = context.new_page(), []
    page.on("console", lambda message: problems.append(f"{message.text} {place_of(message)}"))
    page.on("pageerror", lambda error: problems.append(str(error)))
    page.on("dialog", lambda dialog: problems.append(f"a dialog: {dialog.message}"))
    page.goto(f"http://127.0.0.1:{node.rest_port}/console#{path}")
    yield page
    context.close()
    unexpected = [text for text in problems if not any(fail in text for fail in fails)]
    assert not unexpected, unexpected


@contextmanager
def opened_as(
    token: str,
    browser: Browser,
    node: Daemon,
    path: str,
    width: str = "desktop",
    fails: tuple[str, ...] = (),
) -> Iterator[Page]:
    """Open a console page of a node with an ACL file, and enter a token."""
    with opened(browser, node, path, width, ("401", *fails)) as page:
        page.get_by_label("Token").fill(token)
        page.keyboard.press("Enter")
        yield page


def place_of(message: ConsoleMessage) -> str:
    """Return the path of the request or script that a browser message refers to."""
    return urlsplit(message.location["url"]).path


def wait_for(page: Page, held: list[Route], count: int) -> None:
    """Wait until *count* requests were intercepted; only the test's own timeout limits the wait."""
    while len(held) < count:
        page.wait_for_timeout(20)


def keep_picture(page: Page, name: str) -> None:
    """Save a screenshot in build/console."""
    PICTURES.mkdir(parents=True, exist_ok=True)
    page.screenshot(path=PICTURES / f"{name}.png")


def check(page: Page, axe: str, name: str) -> None:
    """Check a page's width, and its accessibility in both colour schemes; save screenshots."""
    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
    page.evaluate(axe)
    for scheme in SCHEMES:
        page.emulate_media(color_scheme=scheme)
        keep_picture(page, f"{name}-{scheme}")
        found = page.evaluate("axe.run()")["violations"]
        assert [(one["id"], [at["html"] for at in one["nodes"]]) for one in found] == []
        assert page.evaluate(FAINT) == []


def fill(kv: KV, table: bytes, pairs: Mapping[str, str]) -> None:
    """Store keys and values, a thousand per transaction."""
    puts = [RequestOp.Put(key=key.encode(), value=value.encode()) for key, value in pairs.items()]
    for begin in range(0, len(puts), 1_000):
        some = [RequestOp(request_put=put) for put in puts[begin : begin + 1_000]]
        kv.txn(TxnRequest(table=table, success=some))


class Work:
    """Counts executed blocks of the console's code: a machine-independent measure of cost."""

    def __init__(self, page: Page) -> None:
        self._page = page
        self._session = page.context.new_cdp_session(page)
        self._session.send("Profiler.enable")
        self._session.send("Profiler.startPreciseCoverage", {"callCount": True, "detailed": True})
        page.reload()  # only code compiled from now on is counted

    def of(self, script: str) -> int:
        """Run a script in the page; return the number of blocks executed."""
        self._session.send("Profiler.takePreciseCoverage")
        self._page.evaluate(script)
        files = self._session.send("Profiler.takePreciseCoverage")["result"]
        functions = [
            one for each in files if "/console" in each["url"] for one in each["functions"]
        ]
        return sum(block["count"] for function in functions for block in function["ranges"])
