"""`regatta rollback`: returns keys to their earlier values, after a preview."""

import argparse
import math
import os
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from typing import TYPE_CHECKING

from regatta.cli.arguments import moments, selection
from regatta.cli.arguments.parser import Parser, number
from regatta.cli.client import target
from regatta.cli.client.connection import connected
from regatta.cli.client.undo_guard import UNDO_HELP, UndoGuard
from regatta.cli.exits import CONDITION_FALSE, SUCCESS, CommandError
from regatta.cli.formats import encoding
from regatta.cli.formats.json_lines import to_json
from regatta.cli.output import differences, progress_bar, results
from regatta.cli.output.commands import with_connection
from regatta.cli.output.confirmation import add_yes_flag, is_confirmed
from regatta.cli.output.text import counted, print_notice, print_text

if TYPE_CHECKING:
    from regatta_client import Rollback, Table

USAGE = "TABLE [KEY | --prefix P] [--to REVISION|TIME] [--yes | --dry-run] [flags]"
DESCRIPTION = f"""\
Return a table, a key or a prefix to its state at an earlier revision or time: deleted keys come
back, changed keys get their earlier values, and newer keys are deleted. This happens in one step,
as a new revision, so it can be undone in turn.
{UNDO_HELP}
Without --to, it undoes the last change to these keys, such as `regatta load --replace`.
`regatta history` shows which --to undoes an earlier change.

The command shows what will change, and asks for confirmation; without a terminal, it requires
--yes. If a selected key changes after the preview, nothing is written, and the exit code is 4.
Expiry is no such change. If the writers cannot be stopped, add --force.

{moments.HELP}"""
STAGED = """\
regatta: this rollback is too large for one transaction. The node will copy the whole table, which
needs time, disk space and permissions on all keys, and then switch to the copy in one step.
Watchers of these keys and follower clusters will read them again, as after a restore."""
DROPS_HISTORY = """\
regatta: warning: assume that this rollback cannot be undone. --history.max-bytes guarantees no room
for the present values, and without room the table's history starts over. To keep the present state,
take a backup first."""
NOTHING_UNDONE = """\
regatta: the last change has left nothing that can be undone. `regatta history` shows which --to
undoes an earlier change."""
progress_poll_s = 0.25


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    if options.force and options.unchanged_since:
        parser().error("--force and --unchanged-since cannot be combined")
    keys = selection.chosen(options)
    subject = selection.described(keys, options.table)
    with connected(options) as client, conflict_explained():
        table = client.table(os.fsencode(options.table))
        preview = table.rollback(
            options.to,
            **keys,
            last_change=options.to is None,
            dry_run=True,
            force=options.force,
            unchanged_since=options.unchanged_since or 0,
            timeout_s=options.timeout or math.inf,
        )
        if options.dry_run or not changed_count(preview):
            print_result(preview, options.format)
            if options.to is None and not changed_count(preview):
                print_notice(with_connection(NOTHING_UNDONE))
            return SUCCESS
        print_notice("\n".join(preview_lines(preview)))
        print_warnings(preview)
        if options.yes or is_confirmed(f"Roll back {subject} to revision {preview.to_revision}?"):
            with progress_shown(table, preview) if preview.is_staged else nullcontext():
                result = applied(table, keys, preview, options)
            print_result(result, options.format)
        else:
            print_notice("regatta: nothing was written")
    return SUCCESS


@contextmanager
def conflict_explained() -> Iterator[None]:
    """Raise CommandError if the rollback fails because a selected key has changed, or none has."""
    from regatta_client import Aborted, FailedPrecondition, Reason

    try:
        yield
    except Aborted as error:
        remedy = "`regatta history` shows the new changes; --force rolls back in spite of them."
        raise CommandError(error.text, remedy, exit_code=CONDITION_FALSE) from None
    except FailedPrecondition as error:
        if error.reason != Reason.NO_CHANGE_TO_UNDO:
            raise
        remedy = "`regatta tables` shows how far the history reaches."
        raise CommandError("the history has no change to undo", remedy) from None


@contextmanager
def progress_shown(table: "Table", preview: "Rollback") -> Iterator[None]:
    """Show the progress of a staged rollback until the block exits."""
    from regatta_client import RegattaError

    total, has_ended = changed_count(preview), threading.Event()

    def poll(show: progress_bar.ProgressCallback) -> None:
        done = 0
        while not has_ended.is_set():
            show(done, done)
            with suppress(RegattaError):  # the rollback itself reports errors
                if not has_ended.wait(progress_poll_s):
                    done = max(done, int(total * (table.rollback_progress() or 0)))

    with progress_bar.shown("rolling back", total) as show:
        threading.Thread(target=poll, args=[show], daemon=True).start()
        try:
            yield
        finally:
            has_ended.set()


def applied(
    table: "Table", keys: selection.Selection, preview: "Rollback", options: argparse.Namespace
) -> "Rollback":
    """Write exactly what was previewed. Raises Aborted if the keys have changed since."""
    try:
        return UndoGuard(table, has_warned=preview.drops_history).write(
            lambda required: table.rollback(
                preview.to_revision or options.to,  # a time before the first write has no revision
                **keys,
                unchanged_since=0 if options.force else options.unchanged_since or preview.revision,
                force=options.force,
                timeout_s=options.timeout or math.inf,
                require_undo=required,
            ),
            keys.get("key") or keys.get("prefix"),
        )
    except KeyboardInterrupt:
        notice = "regatta: the rollback may still take effect; `regatta history` shows if so"
        print_notice(with_connection(notice))
        raise


def changed_count(rollback: "Rollback") -> int:
    """Return the number of keys that a rollback writes or deletes."""
    return rollback.created + rollback.changed + rollback.deleted


def preview_lines(preview: "Rollback") -> Iterator[str]:
    """Yield the first differences and the numbers of keys."""
    for difference in preview.differences:
        yield from differences.for_people(difference, keys_only=False)
    if (more_count := changed_count(preview) - len(preview.differences)) > 0:
        yield f"and {counted(more_count, 'more key')}"
    counts = counts_text(preview, "to create", "to change", "to delete")
    yield f"from revision {preview.revision} back to {preview.to_revision}: {counts}"


def counts_text(rollback: "Rollback", *verbs: str) -> str:
    """List the numbers of created, changed and deleted keys, using these three *verbs*."""
    counts = zip((rollback.created, rollback.changed, rollback.deleted), verbs, strict=True)
    found = ", ".join(f"{counted(count, 'key')} {verb}" for count, verb in counts if count)
    expired = f"; {counted(rollback.expired, 'expired key')} cannot come back"
    locks = f"; {counted(rollback.locks, 'key')} of etcd's locks left alone"
    notes = (expired if rollback.expired else "") + (locks if rollback.locks else "")
    return (found or "nothing to change") + notes


def print_result(rollback: "Rollback", form: str) -> None:
    """Print what a rollback has written, or else what it would write."""
    if form != "text":
        listed = [
            differences.difference_fields(difference, keys_only=False)
            for difference in rollback.differences
        ]
        print_text(to_json(rollback._asdict() | {"differences": listed, "locks": rollback.locks}))
    elif rollback.written_revision:
        revisions = f"revision {rollback.to_revision} as revision {rollback.written_revision}"
        counts = counts_text(rollback, "created", "changed", "deleted")
        print_text(f"rolled back to {revisions}: {counts}")
    else:
        differences.print_lines(preview_lines(rollback))
    if not rollback.written_revision:
        print_warnings(rollback)


def print_warnings(preview: "Rollback") -> None:
    """Print what a large rollback involves."""
    if preview.is_staged:
        print_notice(STAGED)
    if preview.drops_history:
        print_notice(DROPS_HISTORY)


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta rollback", USAGE, description=DESCRIPTION)
    selection.add_arguments(found)
    moments.add_flag(
        found, "--to", "the revision or time to return to (default: before the last change)"
    )
    add_yes_flag(found)
    found.add_argument("--dry-run", action="store_true", help="only show what would change")
    found.add_argument(
        "--force",
        action="store_true",
        help="roll back although the keys are being written; a write during the rollback may be "
        "kept or undone",
    )
    found.add_argument(
        "--unchanged-since",
        type=number,
        metavar="REVISION",
        help="fail if a selected key has changed after this revision, which an earlier --dry-run "
        "printed",
    )
    results.add_flag(found)
    encoding.add_flag(found)
    target.add_flags(found)
    return found
