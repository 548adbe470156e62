"""Changes of a mirror that its readers do not see yet."""

from collections import deque
from collections.abc import Iterator
from operator import attrgetter

from regatta_client.pb.regatta_pb2 import WatchResponse
from regatta_client.sorted_keys import SortedKeys

KEY_AND_VALUE = attrgetter("key", "value")
steps_at_once = 1000  # before yielding to other threads and tasks

Changes = deque[tuple[bytes, bytes | None]]  # keys with their new values, or None


class Draft:
    """The difference between *base*, which is not modified, and a later state of the table."""

    def __init__(self, base: dict[bytes, bytes], keys: SortedKeys, *, lists_changes: bool) -> None:
        """*keys* are the sorted keys of *base*, and are updated immediately."""
        self.keys = keys
        self.written: dict[bytes, bytes] = {}
        self.deleted: set[bytes] = set()  # keys of base
        self.changes: Changes = deque(maxlen=None if lists_changes else 0)
        self._base = base

    def add(self, response: WatchResponse) -> Iterator[None]:
        """Add the changes and keys of a response. Yield periodically, to let others run."""
        base, written, deleted = self._base, self.written, self.deleted
        for number, change in enumerate(response.changes, 1):
            put = change.put
            if key := put.key:  # empty in a delete
                if key in deleted:
                    deleted.remove(key)
                    self.keys.add(key)
                elif key not in base and key not in written:
                    self.keys.add(key)
                written[key] = value = put.value
                self.changes.append((key, value))
            else:
                for keys in self.keys.delete(change.deleted, change.range_end):
                    self._delete(keys)
                    if change.range_end:
                        yield
            if number % steps_at_once == 0:
                yield
        if response.pairs:  # part of a state, in key order
            pairs = dict(map(KEY_AND_VALUE, response.pairs))
            self.keys.extend(list(pairs))
            written.update(pairs)

    def _delete(self, keys: list[bytes]) -> None:
        for key in keys:
            self.written.pop(key, None)
            if key in self._base:
                self.deleted.add(key)
            self.changes.append((key, None))


def list_differences(
    old: dict[bytes, bytes], new: dict[bytes, bytes], changes: Changes
) -> Iterator[None]:
    """Append the differences between *old* and *new* to *changes*. Yield like Draft.add()."""
    for number, key in enumerate(old, 1):
        if key not in new:
            changes.append((key, None))
        if number % steps_at_once == 0:
            yield
    for number, (key, value) in enumerate(new.items(), 1):
        if old.get(key) != value:
            changes.append((key, value))
        if number % steps_at_once == 0:
            yield
