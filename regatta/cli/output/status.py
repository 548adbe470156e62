"""Formats the status of a node and its tables as text."""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from regatta.base.printable import printable
from regatta.cli.output.columns import aligned
from regatta.cli.output.commands import with_connection

if TYPE_CHECKING:
    from regatta_client import Status


def as_text(status: "Status") -> str:
    """Format a node's status as human-readable lines."""
    head = f"node {status.id}, version {status.version}"
    errors = map(with_connection, status.errors)
    lines = [head, *(f"{label_of(error)}: {printable(error)}" for error in errors)]
    for problem in status.topic_problems:
        text = printable(
            with_connection(f"topic {problem.topic}: {problem.message}", problem.table)
        )
        lines.append(f"{'BLOCKED' if problem.is_blocked else 'WARNING'}: {text}")
    return "\n".join([*lines, *aligned(rows(status))])


def rows(status: "Status") -> Iterator[Sequence[str]]:
    """Yield the header, then a row for each table."""
    yield "TABLE", "LEADER", "DATA", "LOG", "ENTRIES", "TO APPLY"
    for name, table in sorted(status.tables.items()):
        late = table.committed_index - table.applied_index
        leader = "none" if table.leader == "0" else table.leader
        sizes = size(table.data_bytes), size(table.log_bytes)
        yield printable(name), leader, *sizes, f"{table.applied_index:,}", f"{late:,}"


def size(count: int) -> str:
    """Format a byte count with a binary unit."""
    for unit in ("B", "KiB", "MiB", "GiB"):
        if count < 10_000:
            return f"{count:,} {unit}"
        count >>= 10
    return f"{count:,} TiB"


def label_of(error: str) -> str:
    """Return the word that introduces an error: all are about damage or about a promotion."""
    return "UNHEALTHY" if " was promoted " in error else "DAMAGED"
