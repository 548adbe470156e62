"""`regatta get`: prints the values of keys."""

import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain, islice
from typing import TYPE_CHECKING, Any

from regatta.cli.arguments import moments, past_reads
from regatta.cli.arguments.parser import Parser
from regatta.cli.client import target
from regatta.cli.client.connection import connected
from regatta.cli.exits import NOT_FOUND, SUCCESS, CommandError
from regatta.cli.formats import encoding
from regatta.cli.output.pairs import PAIRS, VALUE, add_format_flag, print_pairs

if TYPE_CHECKING:
    from regatta_client import Pair, Snapshot, Table

USAGE = "TABLE KEY... | TABLE --keys-from=FILE [flags]"
DESCRIPTION = """\
Print the value of a key. In a pipe, the output is exactly the stored bytes. For several keys, print
one line per key with the key and its value. Up to 1,000 keys are read in one request. With --at or
--revision-file, all requests read the same revision."""
batch_keys_max = 1000  # keys per request
shown_max = 10  # missing keys named in the error


class Reader:
    """Reads keys in batches, and records the missing ones."""

    def __init__(self, table: "Table", at: "Snapshot | None", max_age: Mapping[str, Any]) -> None:
        self._table, self._at, self._max_age = table, at, max_age
        self._batch_keys_max = batch_keys_max
        self.missing: list[str] = []  # at most `shown_max` of them
        self.missing_count = 0

    def pairs(self, keys: Iterable[bytes]) -> "Iterator[Pair]":
        """Yield the key-value pair of each key that exists."""
        left = iter(keys)
        while batch := list(islice(left, self._batch_keys_max)):
            found = self._read(batch)
            if found is None:
                self._batch_keys_max = len(batch) // 2
                yield from self.pairs(batch)
                continue
            yield from filter(None, found)
            missing = [key for key, pair in zip(batch, found, strict=True) if pair is None]
            self.missing += map(encoding.readable, missing[: shown_max - len(self.missing)])
            self.missing_count += len(missing)

    def _read(self, keys: list[bytes]) -> "list[Pair | None] | None":
        """Read a batch of keys; return None if it must be split into smaller batches."""
        from regatta_client import InvalidArgument, PermissionDenied, ResourceExhausted

        if len(keys) == 1:
            return [self._table.get(keys[0], at=self._at, **self._max_age)]
        try:
            return self._table.get_many(keys, at=self._at, **self._max_age)
        except (InvalidArgument, PermissionDenied, ResourceExhausted):
            return None  # stay within transaction limits, and print the keys before a denied one


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    reads = parser()
    options = reads.parse_args(arguments)
    if not options.keys and options.keys_from is None:
        reads.error("the following arguments are required: KEY")
    decode, max_age = encoding.decoder(options), target.max_age_of(options)
    keys: Iterable[bytes] = [decode(key) for key in options.keys]
    if options.keys_from is not None:
        from regatta.cli.formats.input_files import words_in

        keys = chain(keys, map(decode, words_in(options.keys_from)))
    is_one = len(options.keys) == 1 and options.keys_from is None
    with connected(options, only_gets=True) as client, past_reads.snapshot_of(options) as at:
        reader = Reader(client.table(os.fsencode(options.table)), at, max_age)
        print_pairs(reader.pairs(keys), options.format, VALUE if is_one else PAIRS)
    if reader.missing:
        more = reader.missing_count - len(reader.missing)
        shown = ", ".join(reader.missing) + (f" and {more} more" if more else "")
        remedy = "--keys-from=- reads keys from standard input." if shown == "-" else ""
        problem = f"key {shown} not found in {options.table}"
        if options.at is not None:
            problem += f" at {moments.moment_text(options.at)}"
        raise CommandError(problem, remedy, exit_code=NOT_FOUND)
    return SUCCESS


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta get", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="table name")
    found.add_argument("keys", nargs="*", metavar="KEY", help="keys to read")
    found.add_argument(
        "--keys-from", metavar="FILE", help="read keys from FILE, one per line; - is standard input"
    )
    past_reads.add_flags(found)
    target.add_max_age(found)
    add_format_flag(found)
    encoding.add_flag(found)
    target.add_flags(found, reads=True)
    return found
