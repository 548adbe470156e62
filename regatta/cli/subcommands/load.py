"""`regatta load`: stores the pairs that a file has."""

import argparse
import codecs
import os
import shlex
import signal
import stat
import sys
from collections import deque
from collections.abc import Generator, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, nullcontext
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO

from regatta.base.errors import StartError
from regatta.base.printable import printable
from regatta.cli.arguments.parser import Parser, number
from regatta.cli.client import target
from regatta.cli.client.connection import connected, explained
from regatta.cli.exits import SUCCESS, CommandError
from regatta.cli.formats.input_files import opened
from regatta.cli.importers.load_warnings import Notes
from regatta.cli.importers.reader import Pairs, compared
from regatta.cli.importers.table_layout import SEPARATORS
from regatta.cli.importers.text_stream import LINE_ENDS
from regatta.cli.importers.validation import FORMATS, Ambiguous, ImportOptions, Pair
from regatta.cli.output import progress_bar
from regatta.cli.output.text import counted, print_notice, print_text

if TYPE_CHECKING:
    from regatta.cli.client.bulk_writer import BulkWriter

USAGE = "TABLE [FILE | -] [flags]"
DESCRIPTION = """\
Store the pairs of a file, or of standard input. Other keys of the table stay as they are. It may be

  - lines of JSON such as {"key": "ada", "value": "1"}, as `regatta dump` prints them, or a list;
    what is no text is "key_base64" or "value_base64"
  - an object, {"ada": "1"}, as `redis-cli --json hgetall` prints it
  - what `consul kv export` and `etcdctl get "" --prefix -w json` print
  - CSV of a spreadsheet, with a header that has key and value

and compressed with gzip, bzip2 or xz. A pair with a field or column "ttl_ms" ends after so many
milliseconds from now on, or never if that is 0. A file is checked before its first pair is stored.
A file that can be read in two ways is refused, and the message names the flag that decides."""
FORMATS_HELP = "what it is, if that can't be seen: " + "; ".join(map(": ".join, FORMATS.items()))
shown_every = 256  # pairs


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
    options = parser().parse_args(arguments)
    wanted = wanted_by(options)
    if options.file is None and sys.stdin.isatty():
        say_what_is_awaited(options.table)
    with interrupted_by(signal.SIGTERM, signal.SIGHUP), opened(options.file or "-") as file:
        is_checked = size_of(file) is not None  # the others can be read only once
        if is_checked:
            check(file, wanted)
        notes = Notes()
        pairs = Pairs(file, wanted, Notes() if is_checked else notes)
        count = store(options, pairs if is_checked else compared(pairs, notes), file)
    tell(notes)
    print_text(f"{counted(count, 'pair')} stored")
    return SUCCESS


@contextmanager
def interrupted_by(*signals: signal.Signals) -> Iterator[None]:
    """Make signals interrupt a block as Ctrl-C does, and then end the process as they would."""
    received: list[int] = []
    handled = [one for one in signals if signal.getsignal(one) == signal.SIG_DFL]  # not if ignored

    def interrupt(number: int, _: object) -> None:
        # `timeout` sends its signal twice, and the second must not cut off the message.
        if not received:
            received.append(number)
            raise KeyboardInterrupt

    for one in handled:
        signal.signal(one, interrupt)
    try:
        yield
    finally:
        for one in handled:
            signal.signal(one, signal.SIG_DFL)
        if received:
            signal.raise_signal(received[0])


def wanted_by(options: argparse.Namespace) -> ImportOptions:
    """Return what the flags say about the file. Raises StartError if they contradict each other."""
    wanted = ImportOptions(
        form=options.format,
        columns=options.columns,
        encoding=options.encoding or "",
        separator=options.separator or "",
        header=options.header,
        quotes=options.quotes,
        spaces=options.spaces,
        line_end=options.line_end,
        drops_extra_cells=options.drop_extra_cells,
    )
    if wanted.is_table and wanted.form not in ("", "csv"):
        raise StartError(
            f"--format={wanted.form} is JSON, but a flag for tables is given",
            "Leave out --format, or --separator, --header, --quotes, --spaces, --line-end and "
            "--drop-extra-cells.",
            usage=True,
        )
    if wanted.columns and wanted.form in ("map", "redis"):
        problem = f"with --format={wanted.form} each field is a pair, so there are no columns"
        raise StartError(problem, "Leave out --format or --columns.", usage=True)
    return wanted


def check(file: BinaryIO, wanted: ImportOptions) -> None:
    """Read a file to its end, and go back. Raises StartError for what is wrong there."""
    begin, notes = file.tell(), Notes()
    pairs = compared(Pairs(file, wanted, notes), notes)
    try:
        with closing(shown(pairs, "checking", file)) as read:
            deque(read, maxlen=0)
    except StartError as error:
        raise StartError(
            str(error), f"{error.remedy} Nothing is stored.".strip(), usage=True
        ) from None
    except KeyboardInterrupt:
        print_notice("regatta: interrupted. Nothing is stored yet.")
        raise
    if not size_of(file):
        notes.say("The file is empty.")
    tell(notes)
    file.seek(begin)


def store(options: argparse.Namespace, pairs: Iterable[Pair], file: BinaryIO) -> int:
    """Store pairs, and return how many. Raises StartError, which says how to go on."""
    found = target.find(options)
    with connected(options, found) as client:
        from regatta.cli.client.bulk_writer import BulkWriter
        from regatta_client import RegattaError

        sender = BulkWriter(client.table(os.fsencode(options.table)))
        try:
            with closing(shown(islice(pairs, options.skip, None), "loading", file)) as read, sender:
                try:
                    for pair in read:
                        sender.put(*pair)
                except StartError as error:
                    if not isinstance(error.__cause__, Ambiguous):
                        sender.finish()
                    raise
        except KeyboardInterrupt:
            print_notice(f"regatta: interrupted. {stored(sender, options)}")
            raise
        except RegattaError as error:
            end = explained(error, options.table, found)
            remedy = f"{end.remedy} {stored(sender, options)}".strip()
            raise CommandError(str(end), remedy, exit_code=end.exit_code) from None
        except StartError as error:
            count = sender.stored + options.skip
            rest = f"Mend it, and go on with --skip={count}. All before it is stored."
            if isinstance(error.__cause__, Ambiguous):
                rest = (
                    f"{counted(count, 'pair')} from the beginning are stored, and may have been "
                    "misread: load everything again, without --skip."
                    if count
                    else "Nothing is stored."
                )
            elif not count:
                rest = ""
            remedy = f"{error.remedy} {rest}".strip()
            raise StartError(str(error), remedy, usage=True) from None
    return sender.stored


def stored(sender: "BulkWriter", options: argparse.Namespace) -> str:
    """Return how much is stored, and how to go on."""
    count = sender.stored + options.skip
    if not count:
        return "0 pairs are stored."
    return f"{counted(count, 'pair')} from the beginning are stored. Go on with --skip={count}."


def shown(pairs: Iterable[Pair], what: str, file: BinaryIO) -> Generator[Pair]:
    """Yield pairs, and show how far that is. Raises StartError for what can't be read."""
    size = size_of(file)
    with nullcontext() if file.isatty() else progress_bar.shown(what, size) as show:
        try:
            for count, pair in enumerate(pairs, 1):
                yield pair
                if show and not count % shown_every:
                    show(count, file.tell() if size else 0)
        except ValueError as error:
            raise StartError(str(error), getattr(error, "remedy", ""), usage=True) from error


def tell(notes: Notes) -> None:
    """Print what is to be known of what was read."""
    for line in notes.lines():
        print_notice(f"regatta: {printable(line)}")


def say_what_is_awaited(table: str) -> None:
    """Tell a person what the command waits for. Raises StartError if the table was forgotten."""
    if Path(table).is_file():
        line = shlex.join(["regatta", "load", "TABLE", table])
        remedy = f"Write `{line}`; or - behind the table, to type its pairs."
        raise StartError(f"{table} is a file, and no table is named", remedy, usage=True)
    print_notice(
        'Type pairs such as {"key": "ada", "value": "1"}, and end with Ctrl-D. '
        "`regatta load TABLE FILE` reads a file."
    )


def size_of(file: BinaryIO) -> int | None:
    """Return how many bytes a file has; None for a pipe."""
    found = os.fstat(file.fileno())
    return found.st_size if stat.S_ISREG(found.st_mode) else None


def columns(text: str) -> tuple[str, ...]:
    """Return the names of two columns. Raises ArgumentTypeError."""
    names = tuple(name.strip() for name in text.split(","))
    if len(names) != 2 or not all(names):
        raise argparse.ArgumentTypeError(f"{text!r} names no two columns, such as id,name")
    return names


def separator(text: str) -> str:
    """Return the character that separates cells. Raises ArgumentTypeError."""
    found = ({name: mark for mark, name in SEPARATORS.items()} | {r"\t": "\t"}).get(text, text)
    if len(found) != 1 or found in '"\r\n':
        names = ", ".join(SEPARATORS.values())
        raise argparse.ArgumentTypeError(
            f"{text!r} can't separate cells: give one character, or one of {names}"
        )
    return found


def encoding(text: str) -> str:
    """Return the standard name of a text encoding. Raises ArgumentTypeError."""
    try:
        "a".encode(text)
    except (LookupError, ValueError):
        raise argparse.ArgumentTypeError(
            f"{text!r} is not a text encoding, such as utf-8, cp1252 or utf-16-le"
        ) from None
    return codecs.lookup(text).name


def parser() -> Parser:
    """Return what reads the command line."""
    found = Parser("regatta load", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="its name")
    found.add_argument("file", nargs="?", metavar="FILE | -", help="default: -")
    found.add_argument("--format", choices=list(FORMATS), default="", help=FORMATS_HELP)
    found.add_argument(
        "--columns",
        type=columns,
        default=(),
        metavar="KEY,VALUE",
        help="columns or fields that have them, such as id,name; 1,2 if a table has no header",
    )
    found.add_argument(
        "--encoding",
        type=encoding,
        metavar="NAME",
        help="such as cp1252; default: UTF-8, or what a byte-order mark says",
    )
    found.add_argument(
        "--separator",
        type=separator,
        metavar="CHAR",
        help="between the cells of a table: a character, or tab, comma, semicolon or bar",
    )
    found.add_argument(
        "--header",
        type=number,
        default=0,
        metavar="LINE",
        help="the line of a table's header; the lines above it are left out",
    )
    found.add_argument(
        "--quotes",
        choices=["csv", "none"],
        default="",
        help="csv: double quotes enclose cells; none: they are data",
    )
    found.add_argument(
        "--spaces",
        choices=["keep", "trim"],
        default="",
        help="whether spaces around unquoted cells are data or padding",
    )
    found.add_argument(
        "--line-end",
        choices=list(LINE_ENDS),
        default="",
        help="what ends a row of a table; other line ends are data",
    )
    found.add_argument(
        "--drop-extra-cells",
        action="store_true",
        help="accept rows with more cells than the others, and leave those cells out",
    )
    found.add_argument(
        "--skip", type=number, default=0, metavar="N", help="leave out the first N pairs"
    )
    target.add_flags(found)
    return found
