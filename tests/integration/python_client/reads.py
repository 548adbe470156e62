"""Each kind of read, as a function of a table and of the argument `at`."""

from collections.abc import Callable
from typing import Any

from regatta_client import Get, Scan, Table

Read = Callable[[Table, Any], object]
READS: dict[str, Read] = {
    "get": lambda table, at: table.get("a", at=at),
    "get with max_age_s": lambda table, at: table.get("ab", at=at, max_age_s=600),
    "get_many": lambda table, at: table.get_many(["a", "ab", "c"], at=at),
    "exists": lambda table, at: table.exists("ab", at=at),
    "count": lambda table, at: table.count(at=at),
    "scan": lambda table, at: list(table.scan(at=at)),
    "scan with max_age_s": lambda table, at: list(table.scan(at=at, max_age_s=600)),
    "keys": lambda table, at: list(table.keys(at=at)),
    "values": lambda table, at: list(table.values(at=at)),
    "items": lambda table, at: list(table.items(at=at)),
    "txn": lambda table, at: table.txn(then=[Get("a"), Scan()], at=at),
}
