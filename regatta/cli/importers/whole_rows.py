"""Formats the rows of a table as JSON objects, for --whole-row."""

from collections import Counter
from collections.abc import Iterable, Sequence
from json import JSONEncoder

from regatta.cli.formats.json_lines import to_json
from regatta.cli.importers.validation import Refused

as_string = JSONEncoder(ensure_ascii=False).encode


def labels_of(names: Sequence[str]) -> list[str]:
    """Return the JSON text that precedes each column's value; empty for a column without a name.

    Raises Refused for duplicate names.
    """
    for name, count in Counter(filter(None, names)).items():
        if count > 1:
            raise Refused(f"two columns are named {to_json(name):.100}", "Rename one of them.")
    first = next((column for column, name in enumerate(names) if name), 0)
    return [
        name and f"{'{' if column == first else ','}{as_string(name)}:"
        for column, name in enumerate(names)
    ]


def as_object(labels: Iterable[str], texts: Iterable[str]) -> str:
    """Return the object that has each JSON text under its label."""
    return "".join(label + text for label, text in zip(labels, texts, strict=False) if label) + "}"
