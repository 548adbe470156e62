"""Reads numbers in the form in which the commands print them, such as 1,204."""

import re

GROUPED = re.compile(r"[1-9][0-9]{0,2}(,[0-9]{3})+")


def ungrouped(text: str) -> str:
    """Remove the commas from a number with groups of three digits; keep any other text."""
    return text.replace(",", "") if GROUPED.fullmatch(text) else text
