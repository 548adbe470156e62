"""Prints the difference of a sync, its summary, and the command that undoes it."""

import argparse
import itertools

from regatta.base.printable import printable
from regatta.cli.formats.json_lines import field, to_json
from regatta.cli.output import differences
from regatta.cli.output.commands import command_line
from regatta.cli.output.pairs import as_list
from regatta.cli.output.text import counted, discard, print_notice, write
from regatta.cli.syncing.attempts import Sync
from regatta_client import Difference

COUNTS = ("created", "changed", "deleted")


def report(sync: Sync, options: argparse.Namespace) -> None:
    """Print the difference on standard output, and the rest on standard error."""
    undo = undo_command(sync, options) if sync.steps else None
    try:
        print_differences(sync, options, undo)
    except BrokenPipeError:
        discard()  # the exit code still matters
    finally:
        print_notice(summary(sync, options.table))
        if undo:
            sync.undo.print_promise()
            print_notice(f"to undo: {undo}")


def print_differences(sync: Sync, options: argparse.Namespace, undo: str | None) -> None:
    """Print the differences in the format that the flags select."""
    found = itertools.chain.from_iterable(plan.differences() for plan in sync.plans)
    objects = (json_fields(difference, keys_only=options.keys) for difference in found)
    if options.format == "text":
        differences.print_lines(differences.text_lines(found, keys_only=options.keys))
    elif options.format == "jsonl":
        differences.print_objects(objects, options.format)
    else:
        head = to_json(result_fields(sync) | {"undo": undo, "differences": None})
        listed = as_list(to_json(item).encode() + b"\n" for item in objects)
        write(itertools.chain([head.removesuffix("null}").encode()], listed, [b"}\n"]))


def json_fields(difference: Difference, *, keys_only: bool) -> dict[str, object]:
    """Return the JSON fields of a difference. A file has no revisions."""
    found = differences.difference_fields(difference, keys_only=keys_only)
    if difference.after is not None:
        found["after"] = {} if keys_only else field("value", difference.after.value)
    return found


def counts_of(sync: Sync) -> dict[str, int]:
    """Return the numbers of created, changed and deleted keys."""
    return {name: sum(getattr(plan, name) for plan in sync.plans) for name in COUNTS}


def result_fields(sync: Sync) -> dict[str, object]:
    """Return the JSON fields of the summary."""
    return {
        "revision": sync.plans[0].revision,
        "written_revision": sync.steps[-1].revision if sync.steps else 0,
        **counts_of(sync),
        "unchanged": sync.plans[0].unchanged,
        "is_staged": any(step.is_staged for step in sync.steps),
    }


def summary(sync: Sync, table_name: str) -> str:
    """Describe what was written, or else what would be."""
    plan, name = sync.plans[0], printable(table_name)
    verbs = COUNTS if sync.steps else ("to create", "to change", "to delete")
    counts = zip(counts_of(sync).values(), verbs, strict=True)
    parts = [f"{counted(count, 'key')} {verb}" for count, verb in counts if count]
    listed = ", ".join([*(parts or ["nothing to change"]), f"{plan.unchanged:,} unchanged"])
    if sync.steps:
        new = "" if plan.has_table else "the new table "
        return f"synced {new}{name} as revision {sync.steps[-1].revision}: {listed}"
    if not plan.has_table:
        return f"the table {name} does not exist: {listed}"
    return f"compared with revision {plan.revision} of {name}: {listed}"


def undo_command(sync: Sync, options: argparse.Namespace) -> str | None:
    """Return the shell command that undoes a sync, or None if the history cannot."""
    plan, to = sync.plans[0], sync.steps[0].previous_revision
    name, prefix = options.table, plan.scope.prefix
    if not (plan.has_table and to):  # there is no earlier revision, and there were no keys
        return command_line("del", name, prefix=prefix, flags=[] if prefix else ["--all"])
    if not sync.undo.is_protected:
        return None
    return command_line("rollback", name, prefix=prefix, flags=[f"--to={to}"])
