"""The `regatta` command: dispatches to a subcommand and converts errors to exit codes."""

import gc
import os
import sys
from collections.abc import Sequence
from contextlib import suppress
from contextvars import Context
from io import TextIOWrapper
from typing import NoReturn

from regatta.base.printable import printable
from regatta.base.start_error import StartError
from regatta.cli.exits import FAILED, INTERRUPTED, SUCCESS, UsageError, exit_code_of
from regatta.cli.registry import COMMANDS, module_of


def entry() -> NoReturn:
    """Run the command in sys.argv, then exit the process."""
    if os.getpid() == 1:
        exit_on_sigterm()
    with suppress(ImportError):  # a command that needs the client explains that it is missing
        from regatta_client import failure_log

        failure_log.is_enabled = False  # commands report failures in their own words
    code = main()
    if logging := sys.modules.get("logging"):  # most commands never import it, to start faster
        logging.shutdown()
    for stream in (sys.stdout, sys.stderr):
        with suppress(OSError):
            stream.flush()
    # exit() would unload OpenSSL, which can crash a librdkafka thread that is connecting to a
    # broker, and gRPC, which takes 20 ms.
    os._exit(code)


def exit_on_sigterm() -> None:
    """Let SIGTERM end a container's first process, which ignores signals without a handler."""
    import signal  # slow to import

    signal.signal(signal.SIGTERM, lambda number, _: os._exit(128 + number))


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the command and return its exit code. Errors are printed in at most two lines."""
    open_standard_streams()
    # The context limits what `regatta.cli.output.commands` records to this command.
    return Context().run(run_and_report, sys.argv[1:] if arguments is None else arguments)


def run_and_report(arguments: Sequence[str]) -> int:
    """Run the command, print its error if it fails, and return its exit code."""
    try:
        return run(arguments)
    except UsageError as error:
        from regatta.cli.arguments.suggestion import suggested  # slow, and rarely needed
        from regatta.cli.client.target import choose_for_hint

        error.remedy = suggested(arguments) or error.remedy
        choose_for_hint(arguments, error.remedy)
        print_error(error)
        return exit_code_of(error)
    except StartError as error:
        print_error(error)
        return exit_code_of(error)
    except ModuleNotFoundError as error:
        from regatta.cli.installation import explained

        print_error(explained(error))
        return FAILED
    except KeyboardInterrupt:
        return SUCCESS  # interrupted before the node had started


def run(arguments: Sequence[str]) -> int:
    """Run the subcommand in *arguments* and return its exit code. Raises StartError."""
    if len(arguments) > 1 and arguments[0] == "help" and arguments[1] in COMMANDS:
        arguments = [*arguments[1:3], "--help"]
    if arguments and arguments[0] in COMMANDS:
        return command(arguments[0], arguments[1:])
    from regatta.cli.subcommands import start  # takes longer to import than most commands to run

    return start.run(arguments)


def command(name: str, arguments: Sequence[str]) -> int:
    """Import the module of a subcommand and run it."""
    gc.set_threshold(100_000)  # imports create only long-lived objects
    try:
        code: int = module_of(name).run(arguments)
        sys.stdout.flush()
    except KeyboardInterrupt:
        return INTERRUPTED  # the command did not finish
    except BrokenPipeError:  # the reader has closed the pipe
        from regatta.cli.output.text import discard

        discard()
        return SUCCESS
    except (ValueError, OverflowError) as error:
        from regatta.cli.client.connection import refused_argument

        if refusal := refused_argument(error):
            raise refusal from None
        raise
    return code


def print_error(error: StartError) -> None:
    """Print an error and, if it has one, its remedy on standard error."""
    from regatta.cli.output.commands import with_connection  # a node starts without it

    lines = [f"regatta: {error}", error.remedy]
    try:
        text = (printable(with_connection(line), lines=True) for line in filter(None, lines))
        print("\n".join(text), file=sys.stderr, flush=True)
    except OSError:
        return  # standard error is closed: only the exit code can report the error


def open_standard_streams() -> None:
    """Open whichever of the three standard descriptors was closed by the caller.

    Otherwise a database file or a socket would get its number, and a message meant for standard
    error would be written into it.
    """
    while (descriptor := os.open(os.devnull, os.O_RDWR)) <= 2:
        os.set_inheritable(descriptor, True)
    os.close(descriptor)
    # Python sets a stream to None if its descriptor was closed at the start.
    sys.stdin = sys.stdin or os.fdopen(0)
    sys.stdout = sys.stdout or os.fdopen(1, "w")
    sys.stderr = sys.stderr or os.fdopen(2, "w")
    if isinstance(sys.stdout, TextIOWrapper):  # the locale may lack characters used in the help
        sys.stdout.reconfigure(errors="backslashreplace")
