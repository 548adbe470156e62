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
    lines = [f"node {status.id}, version {status.version}"]
    table_errors = set(status.table_errors)
    for error in status.errors:
        label = "DAMAGED" if error in table_errors else "UNHEALTHY"
        lines.append(f"{label}: {printable(with_connection(error))}")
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
