"""What a transaction compares and does."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple, NoReturn

from regatta_client import pb
from regatta_client.arguments import Text, check_count, to_bytes, to_ttl_ms, wrong_type
from regatta_client.values import Pair, Range, chosen_range, key_range, to_pair

NOT_JOINED = (
    "Python asks whether a condition is true, which only the node can tell: list conditions that "
    'must all be true, as in when=[Key("a") > "1", Key("a") < "5"], in place of `and` and '
    '`"1" < Key("a") < "5"`; for `or` and `in` run a transaction for each; for `not` put the '
    "operations into `otherwise`; for `if` test `succeeded` of what txn() returns"
)
NOT_COMPARED = "a key is compared with ==, !=, < or >, or tested with exists()"


class Condition(NamedTuple):
    """How the value of a key must compare; a key that is not there never does."""

    key: bytes
    how: str
    value: bytes | None

    def to_message(self) -> pb.Compare:
        """Return what is sent."""
        return pb.Compare(result=self.how, key=self.key, value=self.value)

    def __bool__(self) -> NoReturn:
        """Python would take one of several conditions, and drop the others without a word."""
        raise TypeError(NOT_JOINED)

    def __and__(self, other: object) -> NoReturn:
        """People know `&`, `|` and `~` from other libraries."""
        raise TypeError(NOT_JOINED)

    def __or__(self, other: object) -> NoReturn:
        raise TypeError(NOT_JOINED)

    def __invert__(self) -> NoReturn:
        raise TypeError(NOT_JOINED)


class RevisionCondition(Condition):
    """How a revision of a key must compare; that of a key that is not there is 0."""

    target, revision = "MOD_REVISION", 0

    def to_message(self) -> pb.Compare:
        """Return what is sent."""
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
            raise wrong_type("revision", "a whole number", revision)
        condition = RevisionCondition(self._key, how, None)
        condition.target, condition.revision = self._target, int(revision)
        return condition


class Existence(Condition):
    """That a key is there. It may be called, too."""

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
        """The key is there, whatever its value is."""
        return Existence(self._key, "EQUAL", None)

    @property
    def mod_revision(self) -> Revision:
        """The revision of its last write, 0 if the key is not there."""
        return Revision(self._key, "MOD_REVISION")

    @property
    def create_revision(self) -> Revision:
        """The revision that made the key, 0 if it is not there."""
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
            raise TypeError("`value` takes bytes or text, and not None: exists() tests for a key")
        return Condition(self._key, how, to_bytes(value, "value"))


class Get:
    """Reads a key."""

    def __init__(self, key: Text) -> None:
        self._key = to_bytes(key, "key")

    def to_message(self) -> pb.RequestOp:
        """Return what is sent."""
        return pb.RequestOp(request_range=pb.RequestOp.Range(key=self._key))


class Scan:
    """Reads keys that begin with a prefix, or from *start* up to *end*; all without any of them."""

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
        """Return what is sent."""
        key, end = self._range
        return pb.RequestOp(
            request_range=pb.RequestOp.Range(
                key=key, range_end=end, limit=self._limit, keys_only=self._keys_only
            )
        )


class Put:
    """Writes a pair; its result has the one before if *previous* is true.

    It is deleted after *ttl_s* seconds unless it is renewed. With *keep_ttl*, it keeps the time
    that it has left.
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
        """Return what is sent."""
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
    """Deletes a key; its result has the pair if *previous* is true."""

    def __init__(self, key: Text, *, previous: bool = False) -> None:
        self._range, self._previous = (to_bytes(key, "key"), b""), previous

    def to_message(self) -> pb.RequestOp:
        """Return what is sent."""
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
    """What came of an operation: the pairs that it read, or that were there before it."""

    pairs: tuple[Pair, ...]
    pair_count: int  # that were read or deleted
    more: bool  # there are further pairs than a Scan has read

    @property
    def pair(self) -> Pair | None:
        """The only pair, or the first one."""
        return self.pairs[0] if self.pairs else None


class TxnResult(NamedTuple):
    """What came of a transaction, with a result for each operation that was run."""

    succeeded: bool  # all conditions were true, so that `then` was run, and not `otherwise`
    results: list[Result]
    revision: int  # 0 if it has only read


def to_result(response: Any) -> Result:
    """Return what a message of type ResponseOp has."""
    kind = response.WhichOneof("response")
    answer = getattr(response, kind)
    if kind == "response_range":
        return Result(tuple(map(to_pair, answer.kvs)), answer.count, answer.more)
    if kind == "response_put":
        pairs = (to_pair(answer.prev_kv),) if answer.HasField("prev_kv") else ()
        return Result(pairs, 0, more=False)
    return Result(tuple(map(to_pair, answer.prev_kvs)), answer.deleted, more=False)


def to_messages(operations: Operation | Iterable[Operation], name: str) -> list[pb.RequestOp]:
    """Return what is sent of the operations that the argument called *name* has."""
    taken = "a list of Get, Scan, Put, Delete and DeleteRange"
    return [one.to_message() for one in listed(operations, (Get, Scan, Put, Delete), name, taken)]


def to_compares(conditions: Condition | Iterable[Condition]) -> list[pb.Compare]:
    """Return what is sent of the conditions of a transaction."""
    taken = 'a list of conditions such as Key("ada") == "1"'
    return [one.to_message() for one in listed(conditions, (Condition,), "when", taken)]


def listed(given: Any, kinds: tuple[type, ...], name: str, taken: str) -> list[Any]:
    """Return what was given for an argument, one or several. Raises TypeError for other kinds."""
    if isinstance(given, kinds):
        return [given]
    if not isinstance(given, Iterable) or isinstance(given, str | bytes):
        raise wrong_type(name, taken, given)
    found = list(given)
    for one in found:
        if not isinstance(one, kinds):
            raise wrong_type(name, taken, one)
    return found


def written_ranges(request: Any, answer: Any) -> Iterator[Range]:
    """Yield what a write has changed: a PutRequest, a DeleteRangeRequest or a TxnRequest."""
    if not hasattr(request, "compare"):
        if getattr(answer, "deleted", 1):
            yield request.key, getattr(request, "range_end", b"")
        return
    operations = request.success if answer.succeeded else request.failure
    for operation, response in zip(operations, answer.responses, strict=True):
        if operation.HasField("request_put"):
            yield operation.request_put.key, b""
        elif response.response_delete_range.deleted:
            deleted = operation.request_delete_range
            yield deleted.key, deleted.range_end
