"""Draws the request rates in docs/performance.md as bars, and prints the SVG."""

from html import escape
from pathlib import Path

PAGE = Path(__file__).parents[1] / "docs/performance.md"
TABLE = "| requests per second |"  # begins the table; its other columns are the stores
COLUMNS = ("read", "write")
ROWS = {
    "8x32": "8 connections, 32 requests each",
    "64x1": "64 connections, 1 request each",
    "1x1": "1 connection, 1 request",
}
PANEL_WIDTH, PANEL_HEIGHT, MARGIN, TITLE_HEIGHT = 400, 106, 16, 34
NAME_WIDTH, BAR_WIDTH, BAR_HEIGHT, BAR_STEP = 84, 230, 16, 22
OWN_COLOUR, PEER_COLOUR = "#0b62d6", "#9aa4b0"


def request_rates(page: str) -> dict[str, dict[str, int]]:
    """Return the requests per second of each store, by the name of the load."""
    lines = page[page.index(TABLE) :].partition("\n\n")[0].splitlines()
    head, _, *rows = ([cell.strip() for cell in line.strip("|").split("|")] for line in lines)
    return {
        load: {
            store: int(rate.replace(",", "")) for store, rate in zip(head[1:], rates, strict=True)
        }
        for load, *rates in rows
    }


def text(x: float, y: float, content: str, attributes: str = "") -> str:
    """Return an element with *content* on the baseline *y*."""
    return f'<text x="{x:.0f}" y="{y:.0f}"{attributes}>{escape(content)}</text>'


def panel(x: int, y: int, title: str, rates: dict[str, int]) -> list[str]:
    """Return the elements of one load. Its longest bar has the full width."""
    elements = [text(x, y + 14, title, ' font-weight="bold"')]
    for number, (store, rate) in enumerate(rates.items()):
        top, width = y + 24 + number * BAR_STEP, BAR_WIDTH * rate / max(rates.values())
        colour = PEER_COLOUR if number else OWN_COLOUR
        elements += [
            text(x, top + 13, store),
            f'<rect x="{x + NAME_WIDTH}" y="{top}" width="{width:.1f}" height="{BAR_HEIGHT}" '
            f'fill="{colour}"/>',
            text(x + NAME_WIDTH + width + 6, top + 13, f"{rate:,}"),
        ]
    return elements


def chart(page: str) -> str:
    """Return the SVG for the text of the page."""
    rates = request_rates(page)
    width = 2 * MARGIN + len(COLUMNS) * PANEL_WIDTH
    height = MARGIN + TITLE_HEIGHT + len(ROWS) * PANEL_HEIGHT
    title = "Requests per second of one node on one core, with TLS. Each panel has its own scale."
    elements = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" width="{width}" '
        'font-family="sans-serif" font-size="13" fill="#1c2430">',
        f'<rect width="{width}" height="{height}" fill="white"/>',
        text(MARGIN, MARGIN + 12, title, ' font-size="15"'),
    ]
    for row, (shape, description) in enumerate(ROWS.items()):
        for column, load in enumerate(COLUMNS):
            x, y = MARGIN + column * PANEL_WIDTH, MARGIN + TITLE_HEIGHT + row * PANEL_HEIGHT
            name = f"{load.capitalize()}s: {description}"
            elements += panel(x, y, name, rates[f"{load}, {shape}"])
    return "\n".join([*elements, "</svg>"])


if __name__ == "__main__":
    print(chart(PAGE.read_text()))
