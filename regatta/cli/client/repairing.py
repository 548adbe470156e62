"""`regatta members repair`: has a node replace its replica of a table, and reports the result."""

import argparse
import math
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING

from regatta.base.errors import Outcome, Reason
from regatta.base.printable import listed, table_name
from regatta.cli.client.connection import EXIT_CODES, errors_explained
from regatta.cli.client.target import Target
from regatta.cli.exits import NO_RESPONSE, WRONG_USAGE, CommandError
from regatta.cli.output import results
from regatta.cli.output.commands import command_line
from regatta.cli.output.text import print_notice, print_text

if TYPE_CHECKING:
    from regatta_client import Client, RegattaError, Repaired

DESCRIPTION = """\
Replace a node's replica of a table if it differs from that of a majority of the voters. The table
stays in use, and the command can be sent to any node.

The nodes compare their replicas first. Nothing is changed if the node agrees with the majority, or
if there is no majority. Otherwise the node fetches a snapshot from that majority, and the nodes
compare their replicas again. The node's history of the table then starts over, including states
that are protected for an undo; the other nodes keep theirs.

The command waits until the repair ends, unless --timeout is given. Interrupting it is safe: the
repair continues, and the same command waits for it again."""
INTERRUPTED = (
    "An interrupted repair is safe, and continues while its node runs. Run the command again to "
    "finish it."
)


def repair(client: "Client", found: Target, options: argparse.Namespace) -> None:
    """Repair the tables in turn, and print the result. Raises CommandError."""
    if not all(options.tables):
        remedy = "Is a shell variable empty?"
        raise CommandError("a table name is empty", remedy, exit_code=WRONG_USAGE)
    fields: list[results.Fields] = []
    for position, name in enumerate(options.tables):
        table = os.fsencode(name)
        with others_named(options.tables, position), errors_explained(found, name):
            repaired = repair_table(client, options.id, table, options.timeout or math.inf)
        if not results.is_json(options):
            print_text(f"{table_name(table)}: {result_text(options.id, repaired)}")
        listed_name = table.decode(errors="backslashreplace")
        fields.append({"name": listed_name, "id": options.id, **repaired._asdict()})
    results.print_result(options, fields)


@contextmanager
def others_named(names: Sequence[str], position: int) -> Iterator[None]:
    """Add to the error about one table what has happened to the other tables."""
    try:
        yield
    except CommandError as error:
        sentences = [error.remedy]
        for label, others in ("Finished", names[:position]), ("Not tried", names[position + 1 :]):
            if shown := [table_name(os.fsencode(name)) for name in others]:
                sentences.append(f"{label}: {', '.join(shown)}.")
        error.remedy = " ".join(filter(None, sentences))
        raise


def repair_table(client: "Client", node: int, table: bytes, timeout_s: float) -> "Repaired":
    """Repair one replica. Raises CommandError or RegattaError."""
    from regatta_client import RegattaError

    try:
        return client.membership.repair(node, table, timeout_s=timeout_s)
    except KeyboardInterrupt:
        print_notice(f"regatta: {INTERRUPTED}")
        raise
    except RegattaError as error:
        raise explained(error, node, table) or error from None


def explained(error: "RegattaError", node: int, table: bytes) -> CommandError | None:
    """Return the error of the command, or None if the usual one says what to do."""
    from regatta_client.errors import NoConnection

    name = table_name(table)
    error.text = error.metadata.get("problem", error.text)  # without the words about a write
    if error.reason == Reason.OTHER_REPLICA_DIFFERS:
        other = error.metadata["node"]
        line = command_line("members repair", other, os.fsdecode(table))
        return CommandError(
            f"node {node} agrees with the majority on {name}, but node {other} differs",
            f"The table was not changed. Run `{line}`.",
        )
    if error.reason == Reason.MEMBER_NOT_FOUND:
        return CommandError(error.text, "`regatta members list` shows the IDs.")
    if EXIT_CODES.get(error.code) != NO_RESPONSE or isinstance(error, NoConnection):
        return None
    problem = error.text
    if error.code == "DEADLINE_EXCEEDED":
        problem = f"the repair of {name} has not ended within --timeout"
    remedy = "" if error.outcome == Outcome.NOT_APPLIED else INTERRUPTED
    return CommandError(problem, remedy, exit_code=NO_RESPONSE)


def result_text(node: int, repaired: "Repaired") -> str:
    """Describe what a repair has done."""
    others = f"node{'s' if len(repaired.equal_to) > 1 else ''} {listed(repaired.equal_to)}"
    if repaired.is_replaced:
        return (
            f"node {node} has a new snapshot, equal to {others}; its history of the table starts "
            "over"
        )
    return f"node {node} is equal to {others}; nothing was changed"
