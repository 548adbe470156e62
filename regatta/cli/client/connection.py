"""Connects to the nodes given by the flags, and converts client errors to command errors."""

import argparse
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, TypeVar

from regatta.base.errors import TABLE_NOT_FOUND, Reason
from regatta.base.printable import printable
from regatta.cli.client import target
from regatta.cli.client.factory import client_of, load_messages, settings_of
from regatta.cli.client.lazy import import_lazily
from regatta.cli.client.target import Target
from regatta.cli.exits import DENIED, FAILED, NO_RESPONSE, NOT_FOUND, WRONG_USAGE, CommandError
from regatta.cli.formats.encoding import escape, from_text
from regatta.cli.output.text import print_notice, time_text

if TYPE_CHECKING:
    from regatta.cli.client.probes import Probes
    from regatta_client import AsyncClient, Client, RegattaError, Table

ClientType = TypeVar("ClientType")
UNUSED = ("asyncio", "google.protobuf.internal.python_message", "grpc.aio", "inspect")
EXIT_CODES = {
    "UNAVAILABLE": NO_RESPONSE,
    "DEADLINE_EXCEEDED": NO_RESPONSE,
    "UNAUTHENTICATED": DENIED,
    "PERMISSION_DENIED": DENIED,
}
IDENTITY = "Authenticate with --token, or with --cert and --key; `regatta context` can save them."
REMEDIES = {
    "DEADLINE_EXCEEDED": "Increase --timeout to wait longer.",
    "UNAUTHENTICATED": IDENTITY,
    "PERMISSION_DENIED": "Ask an administrator for permission, or use another --token or --cert.",
    "UNIMPLEMENTED": "The node runs an older version, or does not offer this service on this port.",
}
# Fields and client arguments in error messages, and the flags that set them.
FLAGS_OF = {
    "time (at)": "time (--at, --revision-file)",
    "watch (previous, every_key)": "watch (--previous, --every-key)",
    "age (end_to_end)": "age (--end-to-end)",
    "raise regatta-max-age": "raise --max-age",
    "prev_kv: the table's history": "--previous: the table's history",
    "every_key: the table's history": "--every-key: the table's history",
}


@contextmanager
def connected(
    options: argparse.Namespace, found: Target | None = None, *, only_gets: bool = False
) -> Iterator["Client"]:
    """Connect to the nodes given by the flags, and raise their errors as CommandError.

    Pass *found* if the flags were already resolved: a token may come from a pipe, which can be read
    only once. With *only_gets*, protobuf is not loaded, so that the command starts faster.
    """
    found = found or target.find(options)
    # gRPC and protobuf import these modules without using them, which doubles the startup time.
    import_lazily(*UNUSED)
    table = getattr(options, "table", "")
    if not only_gets:
        load_messages()
    with errors_explained(found, table), create_client(client_of, serving(found)) as client:
        yield client


def probes_of(found: Target) -> "Probes":
    """Start a health check of each node. Raises CommandError for invalid settings."""
    import_lazily(*UNUSED)
    from regatta.cli.client.probes import Probes  # not needed for a single node

    clients = {address: create_client(client_of, found.at(address)) for address in found.addresses}
    return Probes(clients, found.timeout_s)


def serving(found: Target) -> Target:
    """Return the listed nodes that are serving, or all of them for a retry if none is."""
    if not found.others:
        return found
    return found.at(*(probes_of(found).responsive_nodes() or found.addresses))


def one_node(found: Target) -> Target:
    """Choose the node for a single-node command, and print its address.

    The first listed node that responds is chosen. Raises CommandError if none responds.
    """
    if not found.others:
        return found
    probes = probes_of(found)
    address = probes.first_node()
    if address is None:
        raise error_of_nodes(probes.faults(), found)
    print_notice(f"regatta: using node {printable(address)}")
    return found.at(address)


@contextmanager
def errors_explained(found: Target, table: str = "") -> Iterator[None]:
    """Convert client errors to CommandError; *found* and *table* are used in the message."""
    from regatta_client import RegattaError

    try:
        yield
    except RegattaError as error:
        raise explained(error, table, found) from None
    except UnicodeEncodeError as error:  # from fields sent as text, such as new table names
        problem = f"{escape(from_text(error.object))} is not valid UTF-8"
        raise CommandError(problem, exit_code=WRONG_USAGE) from None


def create_client(make: "Callable[[Target], ClientType]", found: Target) -> "ClientType":
    """Create a client with *make*. Raises CommandError for invalid settings."""
    try:
        return make(found)
    except OSError as error:
        problem = f"cannot read {error.filename}: {error.strerror}"
        raise CommandError(problem, exit_code=WRONG_USAGE) from None
    except ValueError as error:
        raise CommandError(as_flags(str(error)), exit_code=WRONG_USAGE) from None


def async_client_of(found: Target) -> "AsyncClient":
    """Create an asyncio client for the target nodes. Raises OSError or ValueError.

    Serving nodes come first, but all are kept: a watch or a lock may outlast an outage.
    """
    from regatta_client import AsyncClient

    load_messages()
    addresses = dict.fromkeys([*serving(found).addresses, *found.addresses])
    return AsyncClient(list(addresses), **settings_of(found))


def explained(error: "RegattaError", table: str = "", found: Target | None = None) -> CommandError:
    """Convert the error of a failed request to a CommandError.

    *table* and *found* are the table and the nodes that the request was sent to.
    """
    from regatta_client.errors import NoConnection

    is_list = found is not None and bool(found.others)
    if found is not None and is_list and EXIT_CODES.get(error.code) == NO_RESPONSE:
        faults = probes_of(found).faults()
        if not isinstance(error, NoConnection) or error.address not in faults:
            # This error comes first: it says whether a write may have taken effect.
            faults.pop(error.address, None)
            faults = {error.address: error, **faults}
        return error_of_nodes(faults, found)
    if isinstance(error, NoConnection) and found is not None:
        # Imported lazily: it is slow to load and needed only after an error.
        from regatta.cli.client.diagnosis import diagnose

        error = diagnose(error, found)
    # Scripts expect FAILED from `replication hold` and `rewind`, whose errors name the table.
    is_missing = error.reason == Reason.TABLE_NOT_FOUND and "table" not in error.metadata
    if is_missing and table:
        remedy = "Run `regatta tables` to list the tables. The table name comes before the key."
        return CommandError(f"{error.text}: {table}", remedy, exit_code=NOT_FOUND)
    if error.reason == Reason.TABLE_DELETED:
        problem = f"{TABLE_NOT_FOUND}: {table} was deleted" if table else error.text
        remedy = "Run `regatta tables undelete` to bring it back." if table else ""
        return CommandError(problem, remedy, exit_code=NOT_FOUND)
    if is_missing or error.reason == Reason.TABLE_NOT_IN_HISTORY:
        return CommandError(error.text, exit_code=NOT_FOUND)
    if error.code == "OUT_OF_RANGE":
        if error.reason in (Reason.REVISION_COMPACTED, Reason.FUTURE_REVISION):
            remedy = "`regatta history` shows the revisions and times that can be read."
            return CommandError(with_local_time(as_flags(error.text)), remedy)
        problem, _, remedy = as_flags(error.text).rpartition(": ")
        if not problem:
            return CommandError(remedy)
        return CommandError(problem, f"{remedy.capitalize()}.")
    text, remedy = error.text, as_flags(error.remedy) or REMEDIES.get(error.code, "")
    for names, flags in FLAGS_OF.items():
        text = text.replace(names, flags)
    if is_list and error.address:
        text = f"{text} (from {error.address})"
    return CommandError(text, remedy, exit_code=EXIT_CODES.get(error.code, FAILED))


def with_local_time(text: str) -> str:
    """Replace the Unix milliseconds in a node's message about a time with a local time."""
    return re.sub(r"\btime ([0-9]{1,15})\b", lambda found: time_text(int(found[1])), text)


def error_of_nodes(faults: "Mapping[str, RegattaError]", found: Target) -> CommandError:
    """Combine the errors of several nodes into one that names each address."""
    texts, remedies, exit_codes = [], [], []
    for address, fault in faults.items():
        error = explained(fault, found=found.at(address) if address else None)
        texts.append(str(error) if address in str(error) else f"{address}: {error}")
        remedies.append(error.remedy)
        exit_codes.append(error.exit_code)
    remedy = " ".join(filter(None, dict.fromkeys(remedies)))
    return CommandError("; ".join(texts), remedy, exit_code=exit_codes[0])


def may_count_keys(table: "Table", chosen: Mapping[str, Any]) -> bool:
    """Return whether the caller may see key counts for a range; print a notice if not."""
    from regatta_client import PermissionDenied, RegattaError

    try:
        list(table.scan(**chosen, limit=1, keys_only=True))
    except PermissionDenied:
        print_notice("regatta: done; the key count is not shown because it needs read permission")
        return False
    except RegattaError:
        pass
    return True


def table_exists(table: "Table") -> bool:
    """Return whether a table exists; assume that it does if the check fails."""
    from regatta_client import NotFound, RegattaError

    try:
        table.get(b"\0")
    except NotFound:
        return False
    except RegattaError:
        pass
    return True


def refused_argument(error: Exception) -> CommandError | None:
    """Return a usage error if the client library rejected an argument, otherwise None."""
    import traceback

    from regatta_client.errors import EmptyArgument

    modules = (
        frame.f_globals.get("__name__", "") for frame, _ in traceback.walk_tb(error.__traceback__)
    )
    if not any(module.startswith("regatta_client.") for module in modules):
        return None
    remedy = "Is a shell variable empty?" if isinstance(error, EmptyArgument) else ""
    return CommandError(f"invalid argument: {as_flags(str(error))}", remedy, exit_code=WRONG_USAGE)


def as_flags(text: str) -> str:
    """Replace API argument names in an error message with the corresponding flags."""
    text = text.removeprefix("since_revision: ").replace("since_revision", "--since")
    return re.sub(r"`(ca|cert|key|token)`", r"--\1", text.replace("state set", "--state"))
