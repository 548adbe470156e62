"""`regatta load`: imports keys and values from a file."""

import argparse
import codecs
import os
import signal
import stat
import sys
from collections import deque
from collections.abc import Generator, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, closing, contextmanager, nullcontext
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING

from regatta.base.errors import Outcome, Reason, StartError
from regatta.base.printable import printable
from regatta.cli.arguments.parser import Parser, number
from regatta.cli.arguments.percentages import percentage
from regatta.cli.client import target
from regatta.cli.client.connection import connected, explained
from regatta.cli.client.undo_guard import UndoGuard
from regatta.cli.exits import NOT_FOUND, SUCCESS, CommandError, exit_code_of
from regatta.cli.formats._puts import Puts
from regatta.cli.formats.input_files import opened
from regatta.cli.importers.load_warnings import Notes
from regatta.cli.importers.parquet_directory import PartDirectory
from regatta.cli.importers.read_file import Pairs, Source, compared, in_lists
from regatta.cli.importers.table_layout import SEPARATORS
from regatta.cli.importers.text_stream import LINE_ENDS
from regatta.cli.importers.validation import FORMATS, KEY, Ambiguous, ImportOptions
from regatta.cli.output import progress_bar, results
from regatta.cli.output.commands import command_line, quoted, with_connection
from regatta.cli.output.replacement import print_replacement
from regatta.cli.output.text import counted, print_notice

if TYPE_CHECKING:
    from regatta.cli.client.bulk_writer import BulkWriter
    from regatta_client import RegattaError, Replacement

USAGE = "TABLE [FILE | -] [flags]"
DESCRIPTION = """\
Import keys and values from a file or standard input. Other keys in the table are left unchanged,
unless --replace is given. Supported formats:
  - JSON lines such as {"key": "ada", "value": "1"}, as printed by `regatta dump`, or a JSON array
    of such objects; binary data uses "key_base64" or "value_base64"
  - a JSON object such as {"ada": "1"}, as printed by `redis-cli --json hgetall`
  - the output of `consul kv export` or `etcdctl get "" --prefix -w json`
  - CSV with a header that has the columns key and value
  - Parquet with the columns key and value, as a file or a directory of parts; this needs pyarrow

The input may be compressed with gzip, bzip2 or xz. A field or column "ttl_ms" makes the key expire
that many milliseconds from now; 0 means never. A file is validated before any key is stored. An
ambiguous file is rejected, and the error names the flag that resolves the ambiguity.

With --replace, the table gets exactly the keys of the input, in one step once all of it has been
read. An interrupted replacement changes nothing, and `regatta rollback` undoes a finished one."""
FORMATS_HELP = "input format (default: detect); " + "; ".join(map(": ".join, FORMATS.items()))
UNCHANGED = "Nothing was changed."
IN_DOUBT = "The table may have been replaced: `regatta history` shows if so. It is safe to repeat."
max_deleted = 0.5  # the default share of keys that a replacement may delete
shown_every = 256  # keys between progress updates


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    target.choose(options)
    wanted = wanted_by(options)
    check_replacement_flags(options)
    if options.file is None and sys.stdin.isatty():
        prompt_for_input(options.table)
    with interrupted_by(signal.SIGTERM, signal.SIGHUP), source_of(options.file or "-") as file:
        if options.replace:
            result, promise = replace(options, wanted, file)
            print_replacement(result, promise, options)
            return SUCCESS
        is_checked = size_of(file) is not None  # pipes and terminals can be read only once
        if is_checked:
            check(file, wanted)
        notes = Notes()
        pairs = Pairs(file, wanted, Notes() if is_checked else notes)
        count, revision = store(
            options, in_lists(pairs) if is_checked else compared(pairs, notes), file
        )
    print_notes(notes)
    text = f"{counted(count, 'key')} stored"
    results.print_result(options, {"key_count": count, "revision": revision}, text)
    return SUCCESS


def source_of(name: str) -> AbstractContextManager[Source]:
    """Open a file, or list a directory of Parquet files. Raises StartError."""
    return nullcontext(PartDirectory(name)) if name != "-" and os.path.isdir(name) else opened(name)


@contextmanager
def interrupted_by(*signals: signal.Signals) -> Iterator[None]:
    """Make signals interrupt the block like Ctrl-C, then re-raise them to end the process."""
    received: list[int] = []
    handled = [
        signal_number
        for signal_number in signals
        if signal.getsignal(signal_number) != signal.SIG_IGN
    ]

    def interrupt(number: int, _: object) -> None:
        # `timeout` sends its signal twice, and the second must not cut off the message.
        if not received:
            received.append(number)
            raise KeyboardInterrupt

    for signal_number in handled:
        signal.signal(signal_number, interrupt)
    try:
        yield
    finally:
        for handled_signal in handled:
            signal.signal(handled_signal, signal.SIG_DFL)
        if received:
            signal.raise_signal(received[0])


def wanted_by(options: argparse.Namespace) -> ImportOptions:
    """Return the import options given by the flags. Raises StartError if they conflict."""
    wanted = ImportOptions(
        form=options.input_format,
        columns=columns_of(options),
        encoding=options.encoding or "",
        separator=options.separator or "",
        header=options.header,
        quotes=options.quotes,
        spaces=options.spaces,
        line_end=options.line_end,
        drops_extra_cells=options.drop_extra_cells,
        is_whole_row=options.whole_row,
    )
    if wanted.is_table and wanted.form not in ("", "csv"):
        raise StartError(
            f"--format={wanted.form} is {'not CSV' if wanted.form == 'parquet' else 'JSON'}, but a "
            "CSV flag is given",
            "Omit --format, or omit --separator, --header, --quotes, --spaces, --line-end and "
            "--drop-extra-cells.",
            usage=True,
        )
    if wanted.is_whole_row and wanted.form not in ("", "json", "csv", "parquet"):
        problem = f"--whole-row does not apply to --format={wanted.form}"
        raise StartError(problem, "Omit --format or --whole-row.", usage=True)
    if wanted.columns and wanted.form in ("map", "redis"):
        problem = f"--columns does not apply to --format={wanted.form}, where each field is a key"
        raise StartError(problem, "Omit --format or --columns.", usage=True)
    return wanted


def columns_of(options: argparse.Namespace) -> tuple[str, ...]:
    """Return the key and value columns, if the flags name them. Raises StartError."""
    names: tuple[str, ...] = options.columns
    if options.whole_row and len(names) == 2:
        problem = "with --whole-row, --columns names only the key column"
        raise StartError(problem, f"Use --columns={quoted(names[0])}.", usage=True)
    if options.whole_row:
        return (names or (KEY,)) * 2
    if len(names) == 1:
        raise StartError(
            f"argument --columns: expected two columns such as id,name, not {names[0]!r}",
            "Name the value column too, or add --whole-row to store each row as JSON.",
            usage=True,
        )
    return names


def check_replacement_flags(options: argparse.Namespace) -> None:
    """Raise StartError if a flag needs --replace, or conflicts with it."""
    has_guard = options.max_deleted is not None
    given = {"--max-deleted": has_guard, "--force": options.force, "--dry-run": options.dry_run}
    for flag in (flag for flag in given if given[flag] and not options.replace):
        raise StartError(f"{flag} needs --replace", f"Add --replace, or omit {flag}.", usage=True)
    if options.force and has_guard:
        problem = "--force turns off the limit that --max-deleted sets"
        raise StartError(problem, "Omit one of them.", usage=True)
    if options.replace and options.skip:
        problem = "--skip cannot resume a replacement: it would delete the skipped keys"
        raise StartError(problem, "Omit --skip, and load the whole input.", usage=True)


def check(file: Source, wanted: ImportOptions) -> None:
    """Validate a whole file, then rewind it. Raises StartError if it is invalid."""
    begin, notes = file.tell(), Notes()
    pairs = compared(Pairs(file, wanted, notes), notes)
    try:
        with closing(with_progress(pairs, "checking", file)) as read:
            deque(read, maxlen=0)
    except StartError as error:
        raise StartError(
            str(error), f"{error.remedy} Nothing was stored.".strip(), usage=True
        ) from None
    except KeyboardInterrupt:
        print_notice("regatta: interrupted. Nothing was stored.")
        raise
    if not isinstance(file, PartDirectory):
        if not size_of(file):
            notes.say("The file is empty.")
        file.seek(begin)
    print_notes(notes)


def store(options: argparse.Namespace, pairs: Iterable[Puts], file: Source) -> tuple[int, int]:
    """Store the keys, and return their number and the last revision.

    Raises StartError, which says how to resume.
    """
    found = target.find(options)
    with connected(options, found) as client:
        from regatta.cli.client.bulk_writer import table_writer
        from regatta_client import RegattaError

        sender = table_writer(client.table(os.fsencode(options.table)))
        try:
            with (
                closing(with_progress(after(options.skip, pairs), "loading", file)) as read,
                sender,
            ):
                try:
                    for puts in read:
                        sender.write(puts)
                except StartError as error:
                    if not isinstance(error.__cause__, Ambiguous):
                        sender.finish()
                    raise
        except KeyboardInterrupt:
            print_notice(f"regatta: interrupted. {resume_hint(sender, options)}")
            raise
        except RegattaError as error:
            end = explained(error, options.table, found)
            if sender.stored or sender.stored_later or options.skip:
                end = partial_load_error(error, end, options.table)
            remedy = f"{end.remedy} {resume_hint(sender, options)}".strip()
            raise CommandError(str(end), remedy, exit_code=end.exit_code) from None
        except StartError as error:
            count = sender.stored + options.skip
            rest = f"All earlier keys were stored. Fix the input, and resume with --skip={count}."
            if isinstance(error.__cause__, Ambiguous):
                rest = (
                    f"{counted(count, 'key')} stored so far, which may have been "
                    "misread: load everything again, without --skip."
                    if count
                    else "Nothing was stored."
                )
            elif not count:
                rest = ""
            remedy = f"{error.remedy} {rest}".strip()
            raise StartError(str(error), remedy, usage=True) from None
    return sender.stored, sender.revision


def partial_load_error(error: "RegattaError", end: CommandError, table: str) -> CommandError:
    """Return *end* for a load that has stored keys: a node's message is about one request only."""
    if error.reason == Reason.QUOTA_EXCEEDED:
        remedy = (
            "Delete keys, or ask an administrator to raise the quota, which "
            f"`{command_line('tables quotas', table)}` shows."
        )
        return CommandError("the table would exceed its quota", remedy, exit_code=end.exit_code)
    if error.outcome is Outcome.NOT_APPLIED:
        return CommandError(f"one batch of keys failed: {end}", end.remedy, exit_code=end.exit_code)
    return end


def replace(
    options: argparse.Namespace, wanted: ImportOptions, file: Source
) -> tuple["Replacement", str]:
    """Replace the table with the input, which need not be validated first. Raises StartError."""
    found, notes = target.find(options), Notes()
    pairs = compared(Pairs(file, wanted, notes), notes)
    share = max_deleted if options.max_deleted is None else float(options.max_deleted)
    outcome = UNCHANGED
    try:
        with connected(options, found) as client:
            from regatta.cli.client.bulk_writer import staging_writer
            from regatta_client import RegattaError

            table = client.table(os.fsencode(options.table))
            try:
                with table.stage(dry_run=options.dry_run) as staging:
                    sender = staging_writer(staging)
                    with closing(with_progress(pairs, "loading", file)) as read, sender:
                        for puts in read:
                            sender.write(puts)
                    if not sender.stored:
                        notes.say("The input has no keys.")
                    print_notes(notes)
                    with progress_bar.shown("comparing", None) as show:
                        show(sender.stored, 0)
                        outcome = UNCHANGED if options.dry_run else IN_DOUBT
                        guard = UndoGuard(table)
                        return guard.write(
                            lambda required: staging.commit(
                                max_deleted=share,
                                force=options.force,
                                dry_run=options.dry_run,
                                require_undo=required,
                            )
                        ), guard.promise
            except RegattaError as error:
                if error.reason == Reason.QUOTA_EXCEEDED:
                    outcome = ""  # its message has it
                elif (
                    error.outcome is Outcome.NOT_APPLIED or error.reason == Reason.STAGING_DISCARDED
                ):
                    outcome = UNCHANGED
                if options.dry_run and error.code == "NOT_FOUND":
                    problem = f"table {options.table} not found"
                    remedy = "A dry run needs an existing table; a replacement would create it."
                    raise CommandError(problem, remedy, exit_code=NOT_FOUND) from None
                raise guard_error(error) or explained(error, options.table, found) from None
    except KeyboardInterrupt:
        print_notice(with_connection(f"regatta: interrupted. {outcome}"))
        raise
    except StartError as error:
        remedy = f"{error.remedy} {outcome}".strip()
        raise CommandError(str(error), remedy, exit_code=exit_code_of(error)) from None


def guard_error(error: "RegattaError") -> CommandError | None:
    """Return the error for a replacement that would delete too many keys; None for others."""
    remedy = "Check that the input is complete. If it is, add --force or raise --max-deleted."
    if error.reason != Reason.TOO_MANY_DELETES:
        return None
    return CommandError(error.metadata.get("problem", error.text), remedy)


def after(count: int, pairs: Iterable[Puts]) -> Iterator[Puts]:
    """Yield the records that follow the first *count*."""
    for puts in pairs:
        if not count:
            yield puts
        elif count < len(puts):
            yield from in_lists(islice(puts, count, None))
        count = max(count - len(puts), 0)


def resume_hint(sender: "BulkWriter", options: argparse.Namespace) -> str:
    """Describe how many keys were stored, and how to resume."""
    count = sender.stored + options.skip
    if later_count := sender.stored_later:
        resume = f"Resume with --skip={count}." if count else "Load the whole input again."
        later = f"at least {later_count:,} from later in the input"
        return f"{counted(count, 'key')} stored so far, and {later}. {resume}"
    if not count:
        return "0 keys stored."
    return f"{counted(count, 'key')} stored so far. Resume with --skip={count}."


def with_progress(pairs: Iterable[Puts], what: str, file: Source) -> Generator[Puts]:
    """Yield *pairs* while showing progress. Raises StartError for invalid input."""
    size, count, shown_count = size_of(file), 0, 0
    is_typed = not isinstance(file, PartDirectory) and file.isatty()
    with nullcontext() if is_typed else progress_bar.shown(what, size) as show:
        try:
            for puts in pairs:
                yield puts
                count += len(puts)
                if show and count >= shown_count + shown_every:
                    shown_count = count
                    show(count, file.tell() if size else 0)
        except ValueError as error:
            raise StartError(str(error), getattr(error, "remedy", ""), usage=True) from error


def print_notes(notes: Notes) -> None:
    """Print the notes collected while reading the input."""
    for line in notes.lines():
        print_notice(f"regatta: {printable(line)}")


def prompt_for_input(table: str) -> None:
    """Prompt for terminal input. Raises StartError if *table* is actually a file name."""
    if Path(table).is_file():
        line = command_line("load", "TABLE", table)
        remedy = f"Run `{line}`. To type the input instead, add - after the table name."
        raise StartError(f"missing table name: {table} is a file", remedy, usage=True)
    print_notice(
        'Type lines such as {"key": "ada", "value": "1"}, and finish with Ctrl-D. '
        f"`{command_line('load', table, 'FILE')}` reads a file."
    )


def size_of(file: Source) -> int | None:
    """Return the size of a regular file or a directory's parts in bytes, or None for a pipe."""
    if isinstance(file, PartDirectory):
        return file.size_bytes
    found = os.fstat(file.fileno())
    return found.st_size if stat.S_ISREG(found.st_mode) else None


def columns(text: str) -> tuple[str, ...]:
    """Parse one or two comma-separated column names. Raises ArgumentTypeError."""
    names = tuple(name.strip() for name in text.split(","))
    if len(names) > 2 or not all(names):
        raise argparse.ArgumentTypeError(f"expected two columns such as id,name, not {text!r}")
    return names


def separator(text: str) -> str:
    """Parse a cell separator. Raises ArgumentTypeError."""
    found = ({name: mark for mark, name in SEPARATORS.items()} | {r"\t": "\t"}).get(text, text)
    if len(found) != 1 or found in '"\r\n':
        names = ", ".join(SEPARATORS.values())
        raise argparse.ArgumentTypeError(
            f"invalid separator {text!r}: give one character, or one of {names}"
        )
    return found


def encoding(text: str) -> str:
    """Return the standard name of a text encoding. Raises ArgumentTypeError."""
    try:
        "a".encode(text)
    except (LookupError, ValueError):
        raise argparse.ArgumentTypeError(
            f"unknown text encoding {text!r}: use a name such as utf-8, cp1252 or utf-16-le"
        ) from None
    return codecs.lookup(text).name


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta load", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="table name")
    found.add_argument(
        "file",
        nargs="?",
        metavar="FILE | -",
        help="input file, or directory of Parquet files (default: standard input)",
    )
    found.add_argument(
        "--format", dest="input_format", choices=list(FORMATS), default="", help=FORMATS_HELP
    )
    found.add_argument(
        "--columns",
        type=columns,
        default=(),
        metavar="KEY,VALUE",
        help="columns or fields with the key and value, such as id,name; 1,2 if there is no header",
    )
    found.add_argument(
        "--whole-row",
        action="store_true",
        help="store each row as a JSON object; --columns names only the key, as in --columns=id",
    )
    found.add_argument(
        "--encoding",
        type=encoding,
        metavar="NAME",
        help="text encoding, such as cp1252 (default: from the byte-order mark, or else UTF-8)",
    )
    found.add_argument(
        "--separator",
        type=separator,
        metavar="CHAR",
        help="CSV cell separator: a character, or tab, comma, semicolon or bar",
    )
    found.add_argument(
        "--header",
        type=number,
        default=0,
        metavar="LINE",
        help="line number of the CSV header; the lines above it are skipped",
    )
    found.add_argument(
        "--quotes",
        choices=["csv", "none"],
        default="",
        help="csv: double quotes enclose cells; none: quotes are data",
    )
    found.add_argument(
        "--spaces",
        choices=["keep", "trim"],
        default="",
        help="keep or trim the spaces around unquoted cells",
    )
    found.add_argument(
        "--line-end",
        choices=list(LINE_ENDS),
        default="",
        help="line ending of CSV rows; other line endings are data",
    )
    found.add_argument(
        "--drop-extra-cells",
        action="store_true",
        help="accept rows with more cells than the others, and ignore the extra cells",
    )
    found.add_argument(
        "--skip", type=number, default=0, metavar="N", help="skip the first N keys of the input"
    )
    found.add_argument(
        "--replace",
        action="store_true",
        help="replace all keys of the table with those of the input, in one step",
    )
    found.add_argument(
        "--max-deleted",
        type=percentage,
        metavar="PERCENT",
        help="refuse a replacement that would delete more of the table's keys (default 50%%)",
    )
    found.add_argument(
        "--force", action="store_true", help="replace the table, however many keys that deletes"
    )
    found.add_argument(
        "--dry-run", action="store_true", help="only count what a replacement would change"
    )
    results.add_flag(found)
    target.add_flags(found)
    return found
