"""The states that a client may see after a crash, given its acknowledged writes. No I/O.

Each client writes to its own key space, one operation at a time, so a crash leaves just one
question: did the in-flight operation take effect? Either outcome is valid; a partial one is not.
Values are never reused, so a partly applied operation cannot be mistaken for an unapplied one.
"""

import random
from collections.abc import Sequence
from dataclasses import dataclass, field

State = dict[bytes, bytes]

GROUP_COUNT = 8
KEYS_PER_GROUP = 10


@dataclass(frozen=True)
class Put:
    """Set one key."""

    key: bytes
    value: bytes

    def apply(self, state: State) -> State:
        """Return the state after this operation on *state*."""
        return {**state, self.key: self.value}


@dataclass(frozen=True)
class DeleteRange:
    """Delete all keys in [start, end)."""

    start: bytes
    end: bytes

    def apply(self, state: State) -> State:
        """Return the state after this operation on *state*."""
        return {key: value for key, value in state.items() if not self.start <= key < self.end}


@dataclass(frozen=True)
class Txn:
    """Set and delete several keys atomically, provided that *guard* has its expected value."""

    guard: bytes
    guard_value: bytes | None  # None: the key should not exist, and nothing is compared
    steps: Sequence[Put | DeleteRange]

    def apply(self, state: State) -> State:
        """Return the state after this operation on *state*, assuming that the guard holds."""
        for step in self.steps:
            state = step.apply(state)
        return state


Operation = Put | DeleteRange | Txn


class HistoryError(AssertionError):
    """The server's state is inconsistent with the client's history."""


@dataclass
class History:
    """One client's writes: the acknowledged state and the in-flight operation."""

    prefix: bytes
    acknowledged: State = field(default_factory=dict)
    in_flight: Operation | None = None
    revision: int = 0  # of the latest acknowledged write

    def begin(self, operation: Operation) -> None:
        """Record that *operation* is being sent."""
        if self.in_flight is not None:
            raise ValueError("a client can have only one operation in flight")
        self.in_flight = operation

    def acknowledge(self, revision: int) -> None:
        """Record that the in-flight operation succeeded.

        Raises HistoryError if *revision* is not higher than the revision of the previous write.
        """
        if self.in_flight is None:
            raise ValueError("no operation is in flight")
        if revision <= self.revision:
            raise HistoryError(f"revision {revision} was returned after {self.revision}")
        self.revision = revision
        self.acknowledged = self.in_flight.apply(self.acknowledged)
        self.in_flight = None

    def settle(self, found: State) -> bool:
        """Check and adopt *found*, the keys with the client's prefix that exist after a crash.

        Return whether the in-flight operation took effect. Raises HistoryError if *found* is
        neither the acknowledged state nor that state with the whole operation applied.
        """
        candidates = [(False, self.acknowledged)]
        if self.in_flight is not None:
            candidates.append((True, self.in_flight.apply(self.acknowledged)))
        for took_effect, expected in candidates:
            if found == expected:
                self.acknowledged, self.in_flight = expected, None
                return took_effect
        raise HistoryError("; or: ".join(difference(expected, found) for _, expected in candidates))


def difference(expected: State, found: State) -> str:
    """Return one line that lists the missing, unexpected and changed keys in *found*."""
    missing = sorted(expected.keys() - found.keys())
    surplus = sorted(found.keys() - expected.keys())
    changed = sorted(key for key in expected.keys() & found.keys() if expected[key] != found[key])
    return f"missing {missing}, unexpected {surplus}, wrong value {changed}"


class Workload:
    """Generates a client's operations from a seed: puts, transactions and deletes of ten keys."""

    def __init__(self, history: History, seed: str) -> None:
        self._history = history
        self._chance = random.Random(seed)
        self._value_count = 0

    def next_operation(self) -> Operation:
        """Return an operation that is consistent with the acknowledged state."""
        kind = self._chance.choices(("put", "txn", "delete"), weights=(6, 3, 1))[0]
        if kind == "put" or not self._history.revision:  # only a put creates the table
            return self._put(self._key(self._group(), self._chance.randrange(KEYS_PER_GROUP)))
        if kind == "delete":
            return self._delete(self._group(), 0, KEYS_PER_GROUP)
        return self._txn()

    def _txn(self) -> Txn:
        # Delete half of one group, set its other half, and set half of another group. The keys
        # alone then show whether the whole transaction was applied.
        first, second = self._chance.sample(range(GROUP_COUNT), 2)
        half = KEYS_PER_GROUP // 2
        steps: list[Put | DeleteRange] = [self._delete(first, 0, half)]
        steps += [self._put(self._key(first, number)) for number in range(half, KEYS_PER_GROUP)]
        steps += [self._put(self._key(second, number)) for number in range(half)]
        guard = self._key(self._group(), self._chance.randrange(KEYS_PER_GROUP))
        return Txn(guard, self._history.acknowledged.get(guard), steps)

    def _group(self) -> int:
        return self._chance.randrange(GROUP_COUNT)

    def _key(self, group: int, number: int) -> bytes:
        # A number past the group's last key is a valid range end, as it sorts after that key.
        return self._history.prefix + b"%02d/%02d" % (group, number)

    def _put(self, key: bytes) -> Put:
        self._value_count += 1
        padding = b"." * self._chance.randrange(200)
        return Put(key, b"%d:%016x:" % (self._value_count, self._chance.getrandbits(64)) + padding)

    def _delete(self, group: int, first: int, end: int) -> DeleteRange:
        return DeleteRange(self._key(group, first), self._key(group, end))
