"""The conditions, operations and results of transactions."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple, NoReturn

from regatta_client import pb
from regatta_client.arguments import Text, check_count, to_bytes, to_ttl_ms, wrong_type
from regatta_client.values import Pair, Range, chosen_range, key_range, to_pair

NOT_JOINED = (
    "a condition has no truth value, because only the node can evaluate it: instead of `and` or "
    '`"1" < Key("a") < "5"`, list the conditions, as in when=[Key("a") > "1", Key("a") < "5"]; '
    "for `or` and `in`, run one transaction per case; for `not`, put the operations into "
    "`otherwise`; for `if`, test `succeeded` in the result of txn()"
)
NOT_COMPARED = "unsupported comparison: use ==, !=, < or >, or exists()"


class Condition(NamedTuple):
    """A comparison of a key's value. It is always false for a missing key."""

    key: bytes
    how: str
    value: bytes | None

    def to_message(self) -> pb.Compare:
        """Return the protobuf message."""
        return pb.Compare(result=self.how, key=self.key, value=self.value)

    def __bool__(self) -> NoReturn:
        """Raise TypeError: `and` and `or` would silently keep only one of the conditions."""
        raise TypeError(NOT_JOINED)

    def __and__(self, other: object) -> NoReturn:
        """Raise TypeError for `&`, `|` and `~`, which users may expect from other libraries."""
        raise TypeError(NOT_JOINED)

    def __or__(self, other: object) -> NoReturn:
        raise TypeError(NOT_JOINED)

    def __invert__(self) -> NoReturn:
        raise TypeError(NOT_JOINED)


class RevisionCondition(Condition):
    """A comparison of a key's revision. The revisions of a missing key are 0."""

    target, revision = "MOD_REVISION", 0

    def to_message(self) -> pb.Compare:
        """Return the protobuf message."""
        if self.target == "MOD_REVISION":
            return pb.Compare(
                result=self.how, key=self.key, target=self.target, mod_revision=self.revision
            )
        return pb.Compare(
            result=self.how, key=self.key, target=self.target, create_revision=self.revision
        )


class Revision:
    """A revision of a key, to be compared: `Key("ada").mod_revision == 12`."""

    __hash__ = None  # type: ignore[assignment]

    def __init__(self, key: bytes, target: str) -> None:
        self._key, self._target = key, target

    def __eq__(self, revision: int) -> Condition:  # type: ignore[override]
        return self._compared("EQUAL", revision)

    def __ne__(self, revision: int) -> Condition:  # type: ignore[override]
        return self._compared("NOT_EQUAL", revision)

    def __lt__(self, revision: int) -> Condition:
        return self._compared("LESS", revision)

    def __gt__(self, revision: int) -> Condition:
        return self._compared("GREATER", revision)

    def __bool__(self) -> NoReturn:
        raise TypeError(NOT_JOINED)

    def _compared(self, how: str, revision: int) -> Condition:
        if not hasattr(revision, "__index__"):
            raise wrong_type("revision", "an integer", revision)
        condition = RevisionCondition(self._key, how, None)
        condition.target, condition.revision = self._target, int(revision)
        return condition


class Existence(Condition):
    """The condition that a key exists. Both `exists` and `exists()` are accepted."""

    __slots__ = ()

    def __call__(self) -> Condition:
        """Return the condition."""
        return self


class Key:
    """A key to compare: `Key("ada") == b"1"`, likewise !=, < and >, or `Key("ada").exists()`."""

    __hash__ = None  # type: ignore[assignment]

    def __init__(self, key: Text) -> None:
        self._key = to_bytes(key, "key")

    @property
    def exists(self) -> Existence:
        """The condition that the key exists, with any value."""
        return Existence(self._key, "EQUAL", None)

    @property
    def mod_revision(self) -> Revision:
        """The revision of the key's last write, 0 if it does not exist."""
        return Revision(self._key, "MOD_REVISION")

    @property
    def create_revision(self) -> Revision:
        """The revision that created the key, 0 if it does not exist."""
        return Revision(self._key, "CREATE_REVISION")

    def __eq__(self, value: Text) -> Condition:  # type: ignore[override]
        return self._compared("EQUAL", value)

    def __ne__(self, value: Text) -> Condition:  # type: ignore[override]
        return self._compared("NOT_EQUAL", value)

    def __lt__(self, value: Text) -> Condition:
        return self._compared("LESS", value)

    def __gt__(self, value: Text) -> Condition:
        return self._compared("GREATER", value)

    def __le__(self, value: Text) -> NoReturn:
        raise TypeError(NOT_COMPARED)

    __ge__ = __le__

    def __contains__(self, value: object) -> NoReturn:
        raise TypeError(NOT_COMPARED)

    def __bool__(self) -> NoReturn:
        raise TypeError(NOT_JOINED)

    def _compared(self, how: str, value: Text) -> Condition:
        if value is None:
            raise TypeError("`value` must be bytes or text, not None: use exists() to test a key")
        return Condition(self._key, how, to_bytes(value, "value"))


class Get:
    """Reads a key."""

    def __init__(self, key: Text) -> None:
        self._key = to_bytes(key, "key")

    def to_message(self) -> pb.RequestOp:
        """Return the protobuf message."""
        return pb.RequestOp(request_range=pb.RequestOp.Range(key=self._key))


class Scan:
    """Reads the keys with a prefix, or from *start* up to *end*; by default all keys."""

    def __init__(
        self,
        *,
        prefix: Text | None = None,
        start: Text | None = None,
        end: Text | None = None,
        limit: int = 0,
        keys_only: bool = False,
    ) -> None:
        check_count("limit", limit)
        self._range = key_range(prefix, start, end)
        self._limit, self._keys_only = limit, keys_only

    def to_message(self) -> pb.RequestOp:
        """Return the protobuf message."""
        key, end = self._range
        return pb.RequestOp(
            request_range=pb.RequestOp.Range(
                key=key, range_end=end, limit=self._limit, keys_only=self._keys_only
            )
        )


class Put:
    """Stores a key. With *previous*, the result includes the previous Pair.

    With *ttl_s*, the key expires after that many seconds unless it is renewed. With *keep_ttl*, it
    keeps its current expiry time.
    """

    def __init__(
        self,
        key: Text,
        value: Text,
        *,
        previous: bool = False,
        ttl_s: float | None = None,
        keep_ttl: bool = False,
    ) -> None:
        self._key, self._value = to_bytes(key, "key"), to_bytes(value, "value")
        self._previous, self._ttl_ms, self._keep_ttl = previous, to_ttl_ms(ttl_s), keep_ttl

    def to_message(self) -> pb.RequestOp:
        """Return the protobuf message."""
        return pb.RequestOp(
            request_put=pb.RequestOp.Put(
                key=self._key,
                value=self._value,
                prev_kv=self._previous,
                ttl_ms=self._ttl_ms,
                keep_ttl=self._keep_ttl,
            )
        )


class Delete:
    """Deletes a key. With *previous*, the result includes the deleted Pair."""

    def __init__(self, key: Text, *, previous: bool = False) -> None:
        self._range, self._previous = (to_bytes(key, "key"), b""), previous

    def to_message(self) -> pb.RequestOp:
        """Return the protobuf message."""
        key, end = self._range
        return pb.RequestOp(
            request_delete_range=pb.RequestOp.DeleteRange(
                key=key, range_end=end, prev_kv=self._previous, count=True
            )
        )


class DeleteRange(Delete):
    """Deletes keys that begin with a prefix, or from *start* up to *end*, or everything."""

    def __init__(
        self,
        *,
        prefix: Text | None = None,
        start: Text | None = None,
        end: Text | None = None,
        everything: bool = False,
        previous: bool = False,
    ) -> None:
        self._range = chosen_range(prefix, start, end, everything=everything)
        self._previous = previous


Operation = Get | Scan | Put | Delete


class Result(NamedTuple):
    """The result of an operation: the pairs that it read, overwrote or deleted."""

    pairs: tuple[Pair, ...]
    pair_count: int  # the number of keys read or deleted
    more: bool  # the range has more keys than the Scan returned

    @property
    def pair(self) -> Pair | None:
        """The first pair, or None."""
        return self.pairs[0] if self.pairs else None


class TxnResult(NamedTuple):
    """The result of a transaction, with a Result for each operation that was run."""

    succeeded: bool  # all conditions were true, so `then` was run instead of `otherwise`
    results: list[Result]
    revision: int  # 0 for a read-only transaction


def to_result(response: Any) -> Result:
    """Convert a ResponseOp message."""
    kind = response.WhichOneof("response")
    result = getattr(response, kind)
    if kind == "response_range":
        return Result(tuple(map(to_pair, result.kvs)), result.count, result.more)
    if kind == "response_put":
        pairs = (to_pair(result.prev_kv),) if result.HasField("prev_kv") else ()
        return Result(pairs, 0, more=False)
    return Result(tuple(map(to_pair, result.prev_kvs)), result.deleted, more=False)


def to_messages(operations: Operation | Iterable[Operation], name: str) -> list[pb.RequestOp]:
    """Convert the operations in the argument called *name* to protobuf messages."""
    taken = "a list of Get, Scan, Put, Delete and DeleteRange"
    return [item.to_message() for item in listed(operations, (Get, Scan, Put, Delete), name, taken)]


def to_compares(conditions: Condition | Iterable[Condition]) -> list[pb.Compare]:
    """Convert the conditions of a transaction to protobuf messages."""
    taken = 'a list of conditions such as Key("ada") == "1"'
    return [item.to_message() for item in listed(conditions, (Condition,), "when", taken)]


def listed(given: Any, kinds: tuple[type, ...], name: str, taken: str) -> list[Any]:
    """Return one or several instances of *kinds* as a list. Raises TypeError for other types."""
    if isinstance(given, kinds):
        return [given]
    if not isinstance(given, Iterable) or isinstance(given, str | bytes):
        raise wrong_type(name, taken, given)
    found = list(given)
    for item in found:
        if not isinstance(item, kinds):
            raise wrong_type(name, taken, item)
    return found


def written_ranges(request: Any, response: Any) -> Iterator[Range]:
    """Yield the ranges changed by a PutRequest, a DeleteRangeRequest or a TxnRequest."""
    if not hasattr(request, "compare"):
        if getattr(response, "deleted", 1):
            yield request.key, getattr(request, "range_end", b"")
        return
    operations = request.success if response.succeeded else request.failure
    for operation, result in zip(operations, response.responses, strict=True):
        if operation.HasField("request_put"):
            yield operation.request_put.key, b""
        elif result.response_delete_range.deleted:
            deleted = operation.request_delete_range
            yield deleted.key, deleted.range_end
