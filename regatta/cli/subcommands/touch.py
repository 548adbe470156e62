"""`regatta touch`: extends the TTL of keys, or adds one."""

import argparse
import os
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from regatta.base.printable import printable
from regatta.cli.arguments import ranges
from regatta.cli.arguments.parser import Parser
from regatta.cli.arguments.times import time_to_live
from regatta.cli.client import target
from regatta.cli.client.connection import connected, is_counted
from regatta.cli.exits import NOT_FOUND, SUCCESS, Misread
from regatta.cli.formats import encoding
from regatta.cli.output.text import print_notice, print_text

if TYPE_CHECKING:
    from regatta_client import Table

USAGE = "TABLE KEY... | --prefix P | --from A [--to B]  --ttl TIME [--add-ttl] [flags]"
DESCRIPTION = """\
Renew keys, and print how many were renewed. They live at least as long as --ttl says, from now on.
Keys without a TTL are left as they are, unless --add-ttl is given. The exit code is 3 if none was
renewed."""
explained_keys_max = 10


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
    options = parser().parse_args(arguments)
    decode = encoding.decoder(options)
    keys, chosen = [decode(key) for key in options.keys], ranges.chosen(options, decode)
    if bool(keys) == any(chosen.values()):
        raise Misread("name what is to be renewed: keys, or --prefix, or --from and --to")
    with connected(options) as client:
        table = client.table(os.fsencode(options.table))
        if keys:
            count = touch_keys(table, keys, options)
        else:
            count = table.touch_range(**chosen, ttl_s=options.ttl, add_ttl=options.add_ttl)
            if not count and not is_counted(table, chosen):
                return SUCCESS
            if not count:
                print_notice(f"regatta: {range_reason(table, chosen, adds_ttl=options.add_ttl)}")
    print_text(str(count))
    return SUCCESS if count else NOT_FOUND


def touch_keys(table: "Table", keys: list[bytes], options: argparse.Namespace) -> int:
    """Renew *keys*, say why any was not renewed, and return how many were."""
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
    """Return what reads the command line."""
    found = Parser("regatta touch", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="its name")
    found.add_argument("keys", nargs="*", metavar="KEY", help="one or several")
    ranges.add_flags(found)
    found.add_argument(
        "--ttl", type=time_to_live, required=True, metavar="TIME", help="such as 15s or 1h"
    )
    found.add_argument(
        "--add-ttl", action="store_true", help="also give this TTL to keys that have none"
    )
    encoding.add_flag(found)
    target.add_flags(found)
    return found
