"""The actions of `regatta tables` that set and list quotas."""

import argparse
from collections.abc import Iterable
from contextlib import suppress
from typing import TYPE_CHECKING

from regatta.base import limits
from regatta.base.errors import StartError
from regatta.base.numbers import OFF
from regatta.cli.arguments.parser import number
from regatta.cli.arguments.sizes import byte_count
from regatta.cli.output.facts import print_facts
from regatta.cli.output.status import size
from regatta_client.errors import about

if TYPE_CHECKING:
    from regatta_client import Client, Quota

SET, LIST = "set-quota", "quotas"
NONE = "none"


def add_flags(parser: argparse.ArgumentParser) -> None:
    """Add the flags of set-quota."""
    parser.add_argument(
        "--max-bytes",
        type=byte_limit,
        metavar="SIZE",
        help="a size such as 500MB or 2GiB, or none",
    )
    parser.add_argument("--max-keys", type=key_limit, metavar="N", help="a number of keys, or none")


def check(options: argparse.Namespace) -> None:
    """Raise StartError unless set-quota is given a limit."""
    if options.max_bytes is None and options.max_keys is None:
        raise StartError(
            "set-quota must be used together with --max-bytes or --max-keys",
            "For example: `regatta tables set-quota users --max-bytes=2GiB`",
            usage=True,
        )


def run(client: "Client", options: argparse.Namespace) -> None:
    """Set or look up the quotas of the named tables, or else of all tables, and print them."""
    found = [] if options.names else client.tables.quotas()
    for name in options.names:
        with about(name):
            if options.action == SET:
                limit = {"max_bytes": options.max_bytes, "max_keys": options.max_keys}
                found.append(client.tables.set_quota(name, **limit))
            else:
                found += client.tables.quotas(name)
    show(found, options.format or "table")


def show(quotas: Iterable["Quota"], form: str) -> None:
    """Print quotas: for people with units, and for programs as numbers."""
    rows: list[dict[str, object]] = [
        {
            "name": quota.name,
            "size": size(quota.used_bytes),
            "max size": size(quota.max_bytes) if quota.max_bytes else NONE,
            "keys": quota.used_keys,
            "max keys": quota.max_keys or NONE,
        }
        if form == "table"
        else quota._asdict()
        for quota in quotas
    ]
    print_facts(rows, form)


def byte_limit(text: str) -> int:
    """Parse a limit on bytes; 0 stands for none. Raises ArgumentTypeError."""
    if text in (NONE, *OFF):
        return 0
    with suppress(argparse.ArgumentTypeError):
        return byte_count(text, limits.quota_bytes_max)
    raise argparse.ArgumentTypeError(f"{text!r} is not none, or a size such as 500MB or 2GiB")


def key_limit(text: str) -> int:
    """Parse a limit on keys; 0 stands for none. Raises ArgumentTypeError."""
    if text in (NONE, *OFF):
        return 0
    if found := number(text, limits.quota_keys_max):
        return found
    raise argparse.ArgumentTypeError("must be at least 1, or none to remove the limit")
