"""A connection to the node that the flags name; an error of the node ends the command."""

import argparse
import importlib
import re
import signal
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, TypeVar

from regatta.command.client import target
from regatta.command.client.lazy import import_lazily
from regatta.command.client.target import Target
from regatta.command.exits import DENIED
from regatta.command.exits import FAILED
from regatta.command.exits import NO_ANSWER
from regatta.command.exits import NOT_FOUND
from regatta.command.exits import WRONG_USAGE
from regatta.command.exits import CommandError
from regatta.command.formats.encoding import escape
from regatta.command.formats.encoding import from_text
from regatta.command.output.text import print_notice
from regatta.errors import TABLE_NOT_FOUND

if TYPE_CHECKING:
    from regatta_client import AsyncClient
    from regatta_client import Client
    from regatta_client import RegattaError
    from regatta_client import Table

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
    """Connect to the node that the flags name. Its errors are raised as CommandError.

    Pass *found* if the flags were read before: a token may come from a pipe, which is read once.
    A command that *only_gets* keys starts without protobuf.
    """
    found = found or target.find(options)
    # gRPC and its messages import these without using them, which takes as long as all else.
    import_lazily(*UNUSED)
    table = getattr(options, "table", "")
    if not only_gets:
        load_messages()
    with errors_explained(found, table), checked(client_of, found) as client:
        yield client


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
    """Return a client of the node that was *found*. Raises OSError or ValueError."""
    from regatta_client import Client

    return Client(found.address, **settings_of(found))


def async_client_of(found: Target) -> "AsyncClient":
    """Return a client for an event loop. Raises OSError or ValueError."""
    from regatta_client import AsyncClient

    load_messages()
    return AsyncClient(found.address, **settings_of(found))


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

    if isinstance(error, NoConnection) and found is not None:
        # Only errors need it, and it takes a while to load.
        from regatta.command.client.diagnosis import diagnose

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
    return CommandError(error.text, remedy, exit_code=EXIT_CODES.get(error.code, FAILED))


def is_counted(table: "Table", chosen: Mapping[str, Any]) -> bool:
    """Return whether the node counts the keys in a range for this caller; print a notice if not."""
    from regatta_client import PermissionDenied
    from regatta_client import RegattaError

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
    from regatta_client import NotFound
    from regatta_client import RegattaError

    try:
        table.get(b"\0")
    except NotFound:
        return False
    except RegattaError:
        pass
    return True


def as_flags(text: str) -> str:
    """Return a text of the client with the names of flags in place of those of its arguments."""
    text = text.removeprefix("since_revision: ").replace("since_revision", "--since")
    return re.sub(r"`(ca|cert|key|token)`", r"--\1", text.replace("state set", "--state"))
