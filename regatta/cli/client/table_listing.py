"""Lists tables with their sizes and history, and the deleted tables that can be undeleted."""

import re
from typing import TYPE_CHECKING

from regatta.base.printable import printable
from regatta.cli.client.connection import table_exists
from regatta.cli.formats.json_lines import field
from regatta.cli.output.commands import command_line
from regatta.cli.output.facts import print_facts
from regatta.cli.output.status import size
from regatta.cli.output.text import duration_text, is_terminal, print_notice, time_text, write

if TYPE_CHECKING:
    from regatta_client import Client, TableHistory, TableSize

ESCAPED = re.compile(rb"\\x([89a-f][0-9a-f])")
JSON = ("json", "jsonl")
named_max = 5  # deleted tables named below the list

Row = dict[str, object]


def show(client: "Client", form: str | None) -> None:
    """Print all tables. A pipe receives the exact name bytes, for use in other commands."""
    tables = client.tables.list()
    if form in (None, "text") and not is_terminal():
        write(stored_name(client, table.name) + b"\n" for table in tables)
        return
    histories = [] if form == "text" else histories_of(client)
    sizes = {} if form == "text" else client.tables.sizes()
    existing = {history.name: history for history in histories if not history.deleted_time_ms}
    rows: list[Row] = [table._asdict() for table in tables]
    for row, table in zip(rows, tables, strict=True):
        history, measured = existing.get(table.name), sizes.get(table.name)
        if form in JSON:
            name = field("name", stored_name(client, table.name))
            row |= ({} if "name" in name else name) | (json_fields(history) if history else {})
            row |= measured._asdict() if measured else {}
        else:
            # Scripts read columns by position, so new columns go last.
            row |= (cells(history) if existing else {}) | (size_cells(measured) if sizes else {})
    print_facts(rows, form or ("table" if existing or sizes else None))
    deleted = [printable(history.name) for history in histories if history.deleted_time_ms]
    if deleted and form is None:
        names = ", ".join(deleted[:named_max]) + (", …" if deleted[named_max:] else "")
        listing = command_line("tables", flags=["--deleted"])
        print_notice(f"regatta: can be undeleted: {names}; see `{listing}`")


def show_deleted(client: "Client", form: str | None) -> None:
    """Print the deleted tables whose history remains. A pipe receives only their names."""
    tables = [table for table in client.history_status().tables if table.deleted_time_ms]
    if form in (None, "text") and not is_terminal():
        write(other.name.encode() + b"\n" for other in tables)
        return
    rows: list[Row] = [
        {"name": table.name, "deleted_time_ms": table.deleted_time_ms, **json_fields(table)}
        if form in JSON
        else {"name": table.name, "deleted": time_text(table.deleted_time_ms), **cells(table)}
        for table in tables
    ]
    print_facts(rows, form or "table")


def show_hidden(client: "Client", form: str | None) -> None:
    """Print the new tables that are still being filled. A pipe receives only their names."""
    tables = client.tables.list(hidden=True)
    if form in (None, "text") and not is_terminal():
        write(table.name.encode() + b"\n" for table in tables)
    else:
        print_facts([other._asdict() for other in tables], form or "table")


def histories_of(client: "Client") -> "list[TableHistory]":
    """Return the history of each table; none if the cluster cannot or may not report it."""
    from regatta_client import FailedPrecondition, PermissionDenied, Unauthenticated, Unimplemented

    try:
        return client.history_status().tables
    except (Unimplemented, FailedPrecondition, PermissionDenied, Unauthenticated):
        return []


def json_fields(history: "TableHistory") -> Row:
    """Return the JSON fields that describe a table's history."""
    return {
        "retention_ms": round(history.retention_s * 1000),
        "is_default_retention": history.is_default,
        "oldest_revision": history.oldest_revision,
        "oldest_time_ms": history.oldest_time_ms,
        "revision": history.revision,
        "history_bytes": history.used_bytes,
    }


def size_cells(measured: "TableSize | None") -> Row:
    """Return the columns that describe a table's size; they are empty if it is not known."""
    texts = "", "", ""
    if measured is not None:
        texts = f"{measured.key_count:,}", size(measured.logical_bytes), size(measured.stored_bytes)
    return dict(zip(("keys", "size", "stored"), texts, strict=True))


def cells(history: "TableHistory | None") -> Row:
    """Return the columns that describe a table's history; they are empty if it is not known."""
    texts = "", "", ""
    if history is not None:
        retention = duration_text(history.retention_s) if history.retention_s else "off"
        texts = (
            f"{retention} (default)" if history.is_default else retention,
            size(history.used_bytes),
            time_text(history.oldest_time_ms) if history.oldest_time_ms else "",
        )
    return dict(zip(("retention", "history", "since"), texts, strict=True))


def stored_name(client: "Client", listed: str) -> bytes:
    """Return the bytes of a table's name.

    Nodes list invalid UTF-8 bytes as backslash escapes, but a name may also contain such text.
    """
    text = listed.encode()
    data = ESCAPED.sub(lambda match: bytes([int(match[1], 16)]), text)
    if data.decode(errors="backslashreplace") != listed or data == text:
        return text
    return data if table_exists(client.table(data)) else text
