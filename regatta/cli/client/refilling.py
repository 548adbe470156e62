"""Refills tables from their Kafka topics, for `regatta tables refill`."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from regatta.cli.output.confirmation import is_confirmed
from regatta.cli.output.facts import print_facts
from regatta_client.errors import about

if TYPE_CHECKING:
    from regatta_client import Client


def refill(
    client: "Client", names: Sequence[str], form: str | None, *, is_sure: bool, force: bool
) -> None:
    """Ask for confirmation unless *is_sure*, refill the tables, and print their key counts."""
    question = f"Refill {', '.join(names)} from Kafka, and lose the keys that Kafka no longer has?"
    if not (is_sure or is_confirmed(question)):
        return
    rows = []
    for name in names:
        with about(name):
            rows.append({"name": name, **client.tables.refill(name, force=force)._asdict()})
    print_facts(rows, form or "table")
