"""A connection to the nodes that the flags name; an error of a node ends the command."""

import argparse
import importlib
import re
import signal
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, TypeVar

from regatta.base.errors import TABLE_NOT_FOUND
from regatta.base.printable import printable
from regatta.cli.client import target
from regatta.cli.client.lazy import import_lazily
from regatta.cli.client.target import Target
from regatta.cli.exits import DENIED, FAILED, NO_ANSWER, NOT_FOUND, WRONG_USAGE, CommandError
from regatta.cli.formats.encoding import escape, from_text
from regatta.cli.output.text import print_notice

if TYPE_CHECKING:
    from regatta.cli.client.probes import Probes
    from regatta_client import AsyncClient, Client, RegattaError, Table

Made = TypeVar("Made")
UNUSED = ("asyncio", "google.protobuf.internal.python_message", "grpc.aio", "inspect")
EXIT_CODES = {
    "UNAVAILABLE": NO_ANSWER,
    "DEADLINE_EXCEEDED": NO_ANSWER,
    "UNAUTHENTICATED": DENIED,
    "PERMISSION_DENIED": DENIED,
}
IDENTITY = "--token or --cert and --key say who you are; see `regatta context` to keep them."
REMEDIES = {
    "DEADLINE_EXCEEDED": "--timeout gives it longer.",
    "UNAUTHENTICATED": IDENTITY,
    "PERMISSION_DENIED": "Ask for the right, or be somebody else with --token or --cert.",
    "UNIMPLEMENTED": "It is an older node, or one that was started without this service.",
}


@contextmanager
def connected(
    options: argparse.Namespace, found: Target | None = None, *, only_gets: bool = False
) -> Iterator["Client"]:
    """Connect to the nodes that the flags name. Their errors are raised as CommandError.

    Pass *found* if the flags were read before: a token may come from a pipe, which is read once.
    A command that *only_gets* keys starts without protobuf.
    """
    found = found or target.find(options)
    # gRPC and its messages import these without using them, which takes as long as all else.
    import_lazily(*UNUSED)
    table = getattr(options, "table", "")
    if not only_gets:
        load_messages()
    with errors_explained(found, table), checked(client_of, serving(found)) as client:
        yield client


def probes_of(found: Target) -> "Probes":
    """Start a health check of each node. Raises CommandError for wrong settings."""
    import_lazily(*UNUSED)
    from regatta.cli.client.probes import Probes  # a single node needs none

    clients = {address: checked(client_of, found.at(address)) for address in found.addresses}
    return Probes(clients, found.timeout_s)


def serving(found: Target) -> Target:
    """Return the nodes of a list that serve now. If none does, return all, to be retried."""
    if not found.others:
        return found
    return found.at(*(probes_of(found).prompt_nodes() or found.addresses))


def one_node(found: Target) -> Target:
    """Choose the node for a command that describes a single one, and print which it is.

    That is the first one in a list that responds. Raises CommandError if none does.
    """
    if not found.others:
        return found
    probes = probes_of(found)
    address = probes.first_node()
    if address is None:
        raise error_of_nodes(probes.faults(), found)
    print_notice(f"regatta: asking {printable(address)}")
    return found.at(address)


@contextmanager
def errors_explained(found: Target, table: str = "") -> Iterator[None]:
    """Raise errors of the node that was *found* as CommandError. Calls are about that *table*."""
    from regatta_client import RegattaError

    try:
        yield
    except RegattaError as error:
        raise explained(error, table, found) from None
    except UnicodeEncodeError as error:  # of what is sent as text, such as names of new tables
        problem = f"{escape(from_text(error.object))} is no UTF-8"
        raise CommandError(problem, exit_code=WRONG_USAGE) from None


def checked(make: "Callable[[Target], Made]", found: Target) -> "Made":
    """Return the client that is made for a node. Raises CommandError for wrong settings."""
    try:
        return make(found)
    except OSError as error:
        problem = f"can't read {error.filename}: {error.strerror}"
        raise CommandError(problem, exit_code=WRONG_USAGE) from None
    except ValueError as error:
        raise CommandError(as_flags(str(error)), exit_code=WRONG_USAGE) from None


def client_of(found: Target) -> "Client":
    """Return a client of the nodes that were *found*. Raises OSError or ValueError."""
    from regatta_client import Client

    return Client(found.addresses, **settings_of(found))


def async_client_of(found: Target) -> "AsyncClient":
    """Return a client for an event loop. Raises OSError or ValueError.

    It starts at a node that serves, but keeps all: a watch or a lock may outlast an outage.
    """
    from regatta_client import AsyncClient

    load_messages()
    addresses = dict.fromkeys([*serving(found).addresses, *found.addresses])
    return AsyncClient(list(addresses), **settings_of(found))


def settings_of(found: Target) -> dict[str, Any]:
    """Return what a client has to know of a node beside its address."""
    return {
        "ca": found.ca,
        "cert": found.cert,
        "key": found.key,
        "token": found.token or None,
        "timeout_s": found.timeout_s,
        "linearizable": not found.serializable,
        "insecure": found.insecure,
    }


def load_messages() -> None:
    """Import the client's messages, and defer Ctrl-C: protobuf crashes if that is interrupted."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT})
    try:
        importlib.import_module("regatta_client.pb.regatta_pb2")
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


def explained(error: "RegattaError", table: str = "", found: Target | None = None) -> CommandError:
    """Return the error of a command whose call to the node that was *found* has failed.

    *table* is the one that the call was about.
    """
    from regatta_client import NoConnection

    is_list = found is not None and bool(found.others)
    if found is not None and is_list and EXIT_CODES.get(error.code) == NO_ANSWER:
        faults = probes_of(found).faults()
        if not isinstance(error, NoConnection) or error.address not in faults:
            # This error comes first: it says whether a write may have taken effect.
            faults.pop(error.address, None)
            faults = {error.address: error, **faults}
        return error_of_nodes(faults, found)
    if isinstance(error, NoConnection) and found is not None:
        # Only errors need it, and it takes a while to load.
        from regatta.cli.client.diagnosis import diagnose

        error = diagnose(error, found)
    if error.text == TABLE_NOT_FOUND and table:
        remedy = "`regatta tables` lists them. The table stands before the key."
        return CommandError(f"{error.text}: {table}", remedy, exit_code=NOT_FOUND)
    if error.text.endswith(TABLE_NOT_FOUND):  # of several tables, it begins with the name
        return CommandError(error.text, exit_code=NOT_FOUND)
    if error.code == "OUT_OF_RANGE":
        problem, _, remedy = as_flags(error.text).rpartition(": ")
        return CommandError(problem, f"{remedy.capitalize()}.")
    remedy = as_flags(error.remedy) or REMEDIES.get(error.code, "")
    text = f"{error.text} (from {error.address})" if is_list and error.address else error.text
    return CommandError(text, remedy, exit_code=EXIT_CODES.get(error.code, FAILED))


def error_of_nodes(faults: "Mapping[str, RegattaError]", found: Target) -> CommandError:
    """Return one error that names what has failed at each address."""
    texts, remedies, exit_codes = [], [], []
    for address, fault in faults.items():
        error = explained(fault, found=found.at(address) if address else None)
        texts.append(str(error) if address in str(error) else f"{address}: {error}")
        remedies.append(error.remedy)
        exit_codes.append(error.exit_code)
    remedy = " ".join(filter(None, dict.fromkeys(remedies)))
    return CommandError("; ".join(texts), remedy, exit_code=exit_codes[0])


def is_counted(table: "Table", chosen: Mapping[str, Any]) -> bool:
    """Return whether the node counts the keys in a range for this caller; print a notice if not."""
    from regatta_client import PermissionDenied, RegattaError

    try:
        list(table.scan(**chosen, limit=1, keys_only=True))
    except PermissionDenied:
        print_notice("regatta: done, but keys are only counted for callers who may read them")
        return False
    except RegattaError:
        pass
    return True


def exists(table: "Table") -> bool:
    """Tell whether there is such a table, or this may not be known."""
    from regatta_client import NotFound, RegattaError

    try:
        table.get(b"\0")
    except NotFound:
        return False
    except RegattaError:
        pass
    return True


def refused_argument(error: Exception) -> CommandError | None:
    """Return the usage error for an argument that the client refused; None for other errors."""
    import traceback

    modules = (
        frame.f_globals.get("__name__", "") for frame, _ in traceback.walk_tb(error.__traceback__)
    )
    if not any(module.startswith("regatta_client.") for module in modules):
        return None
    remedy = "Is a variable of the shell empty?" if "empty" in str(error) else ""
    return CommandError(f"invalid argument: {as_flags(str(error))}", remedy, exit_code=WRONG_USAGE)


def as_flags(text: str) -> str:
    """Return a text of the client with the names of flags in place of those of its arguments."""
    text = text.removeprefix("since_revision: ").replace("since_revision", "--since")
    return re.sub(r"`(ca|cert|key|token)`", r"--\1", text.replace("state set", "--state"))
