"""`regatta touch`: extends the TTL of keys, or adds one."""

import argparse
import os
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from regatta.base.printable import printable
from regatta.cli.arguments import ranges
from regatta.cli.arguments.parser import Parser
from regatta.cli.arguments.times import ttl
from regatta.cli.client import target
from regatta.cli.client.connection import connected, may_count_keys
from regatta.cli.exits import NOT_FOUND, SUCCESS, UsageError
from regatta.cli.formats import encoding
from regatta.cli.output import results
from regatta.cli.output.text import print_notice

if TYPE_CHECKING:
    from regatta_client import Table

USAGE = "TABLE KEY... | --prefix P | --start KEY [--end KEY]  --ttl DURATION [flags]"
DESCRIPTION = """\
Extend the TTL of keys so that they live at least --ttl from now, and print how many were renewed.
Keys without a TTL are left unchanged unless --add-ttl is given. The exit code is 3 if no key was
renewed."""
explained_keys_max = 10


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    decode = encoding.decoder(options)
    keys, chosen = [decode(key) for key in options.keys], ranges.chosen(options, decode)
    if bool(keys) == any(chosen.values()):
        raise UsageError("give exactly one of: keys to renew, --prefix, or --start and --end")
    with connected(options) as client:
        from regatta_client.blocking.bulk import as_one_change, last_revision

        table = client.table(os.fsencode(options.table))
        if keys:
            table = as_one_change(table)
            count = touch_keys(table, keys, options)
        else:
            count = table.touch_range(**chosen, ttl_s=options.ttl, add_ttl=options.add_ttl)
            if not count and not may_count_keys(table, chosen):
                results.print_result(options, {"renewed": None, "revision": last_revision(table)})
                return SUCCESS
            if not count:
                print_notice(f"regatta: {range_reason(table, chosen, adds_ttl=options.add_ttl)}")
    results.print_result(options, {"renewed": count, "revision": last_revision(table)}, str(count))
    return SUCCESS if count else NOT_FOUND


def touch_keys(table: "Table", keys: list[bytes], options: argparse.Namespace) -> int:
    """Renew *keys*, report why any were skipped, and return the number renewed."""
    skipped = [
        (key, name)
        for key, name in zip(keys, options.keys, strict=True)
        if not table.touch(key, options.ttl, add_ttl=options.add_ttl)
    ]
    for key, name in skipped[:explained_keys_max]:
        reason = "does not exist" if options.add_ttl else key_reason(table, key)
        print_notice(f'regatta: key "{printable(name)}" {reason}')
    if len(skipped) > explained_keys_max:
        print_notice(f"regatta: and {len(skipped) - explained_keys_max} more were not renewed")
    return len(keys) - len(skipped)


def key_reason(table: "Table", key: bytes) -> str:
    """Return why a key was not renewed."""
    exists = finds(lambda: table.get(key, linearizable=True))
    if exists is None:
        return "does not exist, or has no TTL: --add-ttl gives it one"
    return "has no TTL: --add-ttl gives it one" if exists else "does not exist"


def range_reason(table: "Table", chosen: Mapping[str, Any], *, adds_ttl: bool) -> str:
    """Return why no key of a range was renewed."""
    scan = partial(table.scan, **chosen, limit=1, keys_only=True, linearizable=True)
    if adds_ttl or finds(lambda: list(scan())) is False:
        return "there are no keys in this range"
    return "no key in this range has a TTL: --add-ttl gives them one"


def finds(read: Callable[[], object]) -> bool | None:
    """Return whether *read* finds a key, or None if it fails, as it does without permission."""
    from regatta_client import NotFound, RegattaError

    try:
        return bool(read())
    except NotFound:
        return False
    except RegattaError:
        return None


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta touch", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="table name")
    found.add_argument("keys", nargs="*", metavar="KEY", help="keys to renew")
    ranges.add_flags(found)
    found.add_argument(
        "--ttl", type=ttl, required=True, metavar="DURATION", help="new TTL, such as 15s or 1h"
    )
    found.add_argument(
        "--add-ttl", action="store_true", help="also give this TTL to keys that have none"
    )
    results.add_flag(found)
    encoding.add_flag(found)
    target.add_flags(found)
    return found
