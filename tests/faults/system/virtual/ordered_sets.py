"""Gives a reproducible order to the server's sets of objects, which hash by address."""

import importlib
from collections.abc import Iterable, Iterator, MutableSet
from typing import Any, Self

from regatta.replication.followed_table import FollowedTable

MODULES = (
    "regatta.etcd.watch",
    "regatta.etcd.watch_hub",
    "regatta.server.api.router",
    "regatta.server.api.timeouts",
)


class OrderedSet(MutableSet):
    def __init__(self, items: Iterable[Any] = ()) -> None:
        self._items = dict.fromkeys(items)

    def __contains__(self, item: object) -> bool:
        return item in self._items

    def __iter__(self) -> Iterator[Any]:
        return iter(self._items)

    def __len__(self) -> int:
        return len(self._items)

    def add(self, value: Any) -> None:
        self._items[value] = None

    def discard(self, value: Any) -> None:
        self._items.pop(value, None)

    def update(self, items: Iterable[Any]) -> None:
        self._items.update(dict.fromkeys(items))

    def copy(self) -> Self:
        return type(self)(self._items)


def install() -> None:
    FollowedTable.__hash__ = lambda table: hash(table.name)
    for name in MODULES:
        importlib.import_module(name).set = OrderedSet
