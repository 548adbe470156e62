"""The checker rejects histories that are not linearizable, and accepts those that are."""

import math
import random
from dataclasses import replace

import pytest

from tests.faults.nemesis.linearizable import CheckerTimeoutError, Kind, Operation, is_linearizable


def put(value: bytes, begin_s: float, end_s: float) -> Operation:
    return Operation(Kind.PUT, begin_s, end_s, value)


def read(value: bytes | None, begin_s: float, end_s: float) -> Operation:
    return Operation(Kind.READ, begin_s, end_s, value)


def swap(old: bytes, new: bytes, begin_s: float, end_s: float) -> Operation:
    return Operation(Kind.SWAP, begin_s, end_s, new, old)


GOOD = {
    "sequential": [put(b"a", 0, 1), read(b"a", 2, 3), put(b"b", 4, 5), read(b"b", 6, 7)],
    "a read sees a write that has not ended": [put(b"a", 0, 9), read(b"a", 1, 2)],
    "a read during a write sees the old state": [put(b"a", 0, 9), read(None, 1, 2)],
    "two concurrent writes, in either order": [
        *(put(b"a", 0, 9), put(b"b", 0, 9)),
        *(read(b"b", 10, 11), read(b"b", 12, 13)),
    ],
    "an unknown write takes effect late": [
        put(b"a", 0, math.inf),
        *(read(None, 1, 2), read(None, 3, 4), read(b"a", 5, 6)),
    ],
    "an unknown write never takes effect": [put(b"a", 0, math.inf), read(None, 100, 101)],
    "a swap": [put(b"a", 0, 1), swap(b"a", b"b", 2, 3), read(b"b", 4, 5)],
    "an unknown swap": [put(b"a", 0, 1), swap(b"a", b"b", 2, math.inf), read(b"b", 4, 5)],
    "deletes with unknown outcomes": [
        *(Operation(Kind.DELETE, 0, math.inf) for _ in range(50)),
        *(put(b"%d" % n, 4 * n, 4 * n + 1) for n in range(50)),
        *(read(None, 4 * n + 2, 4 * n + 3) for n in range(50)),
    ],
    "deleted": [put(b"a", 0, 1), Operation(Kind.DELETE, 2, 3), read(None, 4, 5)],
}
BAD = {
    "a lost write": [put(b"a", 0, 1), read(None, 2, 3)],
    "a stale read": [put(b"a", 0, 1), put(b"b", 2, 3), read(b"a", 4, 5)],
    "reads go back in time": [
        *(put(b"a", 0, 1), put(b"b", 2, 9)),
        *(read(b"b", 3, 4), read(b"a", 5, 6)),
    ],
    "never written": [put(b"a", 0, 1), read(b"x", 2, 3)],
    "two swaps from the same value": [
        put(b"a", 0, 1),
        *(swap(b"a", b"b", 2, 9), swap(b"a", b"c", 2, 9)),
    ],
    "a swap from an overwritten value": [
        *(put(b"a", 0, 1), put(b"b", 2, 3), swap(b"a", b"c", 4, 5)),
    ],
    "one delete too few": [
        *(Operation(Kind.DELETE, 0, math.inf) for _ in range(8)),
        *(put(b"%d" % n, 4 * n, 4 * n + 1) for n in range(21)),
        *(read(None, 4 * n + 2, 4 * n + 3) for n in range(21)),
    ],
    "an unknown write takes effect before it begins": [
        *(read(b"a", 0, 1), put(b"a", 2, math.inf)),
    ],
    "a deleted value comes back": [
        *(put(b"a", 0, 1), Operation(Kind.DELETE, 2, 3)),
        *(read(None, 4, 5), read(b"a", 6, 7)),
    ],
}


@pytest.mark.parametrize("name", GOOD)
def test_linearizable_history_passes(name: str) -> None:
    assert is_linearizable(GOOD[name])


@pytest.mark.parametrize("name", BAD)
def test_non_linearizable_history_fails(name: str) -> None:
    assert not is_linearizable(BAD[name])


def true_history(seed: int, count: int) -> list[Operation]:
    """Return a random linearizable history."""
    draw = random.Random(seed)
    value: bytes | None = None
    history = []
    for number in range(count):
        # Each operation takes effect at time *number*, and its interval extends to both sides.
        begin_s, end_s = number - draw.uniform(0, 8), number + draw.uniform(0, 8)
        new = b"%d" % number
        kind = draw.choice([Kind.PUT, Kind.READ, Kind.READ, Kind.DELETE, Kind.SWAP])
        if kind is Kind.READ:
            history.append(read(value, begin_s, end_s))
        elif kind is Kind.SWAP:
            if value is None:
                continue
            history.append(swap(value, new, begin_s, end_s))
            value = new
        else:
            value = new if kind is Kind.PUT else None
            history.append(Operation(kind, begin_s, end_s, value))
        if kind is not Kind.READ and draw.random() < 0.1:
            history[-1] = replace(history[-1], end_s=math.inf)
    return history


@pytest.mark.parametrize("seed", range(8))
@pytest.mark.long
def test_long_histories_pass_until_one_read_is_changed(seed: int) -> None:
    history = true_history(seed, 250)
    assert is_linearizable(history, patience_s=30)
    ended = [one for one in history if one.kind is Kind.PUT and one.end_s < 100]
    late = next(n for n, one in enumerate(history) if one.kind is Kind.READ and one.begin_s > 180)
    # Values are unique, so a value written long ago has been overwritten since.
    history[late] = read(ended[0].value, history[late].begin_s, history[late].end_s)
    assert not is_linearizable(history, patience_s=30)


def test_checker_timeout_raises_error() -> None:
    everything_at_once = [put(b"%d" % n, 0, 100) for n in range(30)]
    impossible = [*everything_at_once, read(b"x", 50, 60)]
    with pytest.raises(CheckerTimeoutError):
        is_linearizable(impossible, patience_s=0.2)
