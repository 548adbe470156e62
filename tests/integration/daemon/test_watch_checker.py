"""The watch checker detects incorrect responses and accepts correct ones."""

import random
from collections.abc import Callable, Iterator
from itertools import groupby

import pytest

from regatta.pb import regatta_pb2 as pb
from regatta.pb.mvcc_pb2 import KeyValue
from tests.integration.daemon.watch_checker import Follower, judge
from tests.integration.daemon.write_log import (
    EVERYTHING,
    Change,
    Log,
    Pair,
    Reported,
    Selection,
    Write,
    Written,
    revision_of,
)

LAST = 300
BREAKS = 0, 100, 200, LAST  # revisions at which connections break
INCARNATION = bytes(16)
KEYS = Selection(b"key ", b"key!")

Responses = list[pb.WatchResponse]
Plant = Callable[[Responses], None]


def followers() -> list[Follower]:
    """Return one watch of each kind. The first receives all changes since the first revision."""
    return [
        Follower("everything", EVERYTHING, since_revision=1),
        Follower("everything, with its state", EVERYTHING, state=True),
        Follower("newest only", EVERYTHING, newest_only=True, since_revision=1),
        Follower("a prefix", KEYS),
        Follower("a prefix, newest and with its state", KEYS, state=True, newest_only=True),
        Follower("a key", Selection(b"key 1", b"")),
        Follower("a key, with its state", Selection(b"key 2", b""), state=True),
    ]


def write_table() -> tuple[Written, Log]:
    """Return the writes as the writers know them, and the complete log of the table."""
    draw, known, all_of_it = random.Random(1), Written(), Written()
    for revision in range(2, LAST + 1):
        value = b"%d" % revision
        write: Write = (Change(b"key %d" % draw.randrange(4), value),)
        if draw.random() < 0.2:
            write = (write[0]._replace(value=None),)
        elif draw.random() < 0.3:
            gone = Change(b"key 1", None, b"key 3")
            write = (Change(b"key 2", value), gone, Change(b"key 3", value), Change(b"l", value))
        all_of_it.note(revision, *write)
        if draw.random() < 0.1:
            known.in_doubt += [write, (Change(b"key 1", b"never " + value),)]
        else:
            known.note(revision, *write)
    return known, Log([all_of_it])


def encoded(reported: Reported) -> pb.Change:
    """Return a change as a node sends it."""
    revision, change, created = reported
    if change.value is None:
        return pb.Change(deleted=change.key, revision=revision)
    return pb.Change(put=pair_of(change.key, Pair(change.value, created, revision)))


def pair_of(key: bytes, pair: Pair) -> KeyValue:
    return KeyValue(
        key=key, value=pair.value, create_revision=pair.create_revision, mod_revision=pair.revision
    )


def watch(log: Log, follower: Follower, last: int) -> Iterator[pb.WatchResponse]:
    """Yield the responses to the next watch, like a node that has revisions up to *last*."""
    request, selection = follower.next_request(last - 20), follower.selection
    since = request.since_revision
    if request.state and not since:
        yield pb.WatchResponse(state_begin=True, incarnation=INCARNATION)
        since = last - 20
        pairs = [pair_of(key, pair) for key, pair in sorted(log.state(selection, since).items())]
        yield pb.WatchResponse(revision=since, pairs=pairs[:1])
        yield pb.WatchResponse(revision=since, pairs=pairs[1:], state_end=True)
    else:
        since = since or last
        yield pb.WatchResponse(revision=since, incarnation=INCARNATION)
    left_out = log.superseded(selection) if request.newest_only else set()
    changes = [change for change in log.changes(selection, since, last) if change not in left_out]
    for revision, group in groupby(changes, revision_of):
        found = [encoded(one) for one in group]
        if len(found) > 2:
            yield pb.WatchResponse(revision=revision, changes=found[:2], more=True)
            del found[:2]
        yield pb.WatchResponse(revision=revision, changes=found)
    yield pb.WatchResponse(revision=last, lag_ms=0)


def follow(log: Log, follower: Follower, plant: Plant | None = None) -> None:
    """Run a watch over several connections. *plant* injects a fault into the third."""
    for number, last in enumerate(BREAKS[1:]):
        responses = list(watch(log, follower, last))
        if plant is not None and number == 2:
            plant(responses)
        # A broken connection loses its last responses, possibly in the middle of a revision.
        for response in responses[: None if last == LAST else max(1, len(responses) - 3)]:
            follower.take(response)


def test_correct_responses_pass() -> None:
    known, log = write_table()
    crew = followers()
    for follower in crew:
        follow(log, follower)
    assert judge(Log([known]), crew) == []
    assert min(follower.end for follower in crew) == LAST
    assert sum(len(span.changes) for follower in crew for span in follower.spans) > 1000


def with_changes(responses: Responses) -> Responses:
    return [response for response in responses if response.changes and not response.more]


def drop(responses: Responses) -> None:
    responses.remove(with_changes(responses)[4])


def begin_late(responses: Responses) -> None:
    responses.remove(with_changes(responses)[0])


def begin_early(responses: Responses) -> None:
    """Resend revisions that the client already received from another node."""
    responses[0].revision -= 5


def double(responses: Responses) -> None:
    one = with_changes(responses)[4]
    responses.insert(responses.index(one), one)


def send_later(responses: Responses) -> None:
    one = with_changes(responses)[4]
    responses.remove(one)
    responses.insert(responses.index(with_changes(responses)[4]) + 1, one)


def overtake(responses: Responses) -> None:
    """Report progress before sending the changes up to that revision."""
    one = with_changes(responses)[4]
    responses.insert(responses.index(one), pb.WatchResponse(revision=one.revision, lag_ms=0))


def swap_values(responses: Responses) -> None:
    one, other = [
        change.changes[0].put for change in with_changes(responses) if change.changes[0].put.key
    ][4:6]
    one.value, other.value = other.value, one.value


def create_anew(responses: Responses) -> None:
    pairs = [change.changes[0].put for change in with_changes(responses)]
    next(pair for pair in pairs if pair.create_revision < pair.mod_revision).create_revision += 1


def lose_incarnation(responses: Responses) -> None:
    responses[0].incarnation = bytes(15) + b"1"


@pytest.mark.parametrize(
    "plant",
    [
        *(drop, begin_late, begin_early, double, send_later, overtake, swap_values, create_anew),
        lose_incarnation,
    ],
)
@pytest.mark.parametrize("number", [0, 1, 3, 5, 6])
def test_injected_fault_is_detected(number: int, plant: Plant) -> None:
    known, log = write_table()
    good, bad = followers()[0], followers()[number]
    follow(log, good)
    follow(log, bad, plant)
    faults = judge(Log([known]), [good, bad])
    assert faults
    assert all(fault.startswith(f"{bad.name}: ") for fault in faults)


def test_newest_only_watch_must_deliver_last_change_of_each_key() -> None:
    known, log = write_table()
    crew = followers()

    def drop_last(responses: Responses) -> None:
        responses.remove(with_changes(responses)[-1])

    for follower in crew:
        follow(log, follower, drop_last if follower is crew[2] else None)
    assert [fault.partition(":")[0] for fault in judge(Log([known]), crew)] == [crew[2].name]


def test_key_missing_from_initial_state_is_detected() -> None:
    known, log = write_table()
    follower = Follower("one", followers()[1].selection, state=True)
    for response in watch(log, follower, LAST):
        if response.state_end:
            del response.pairs[-1]
        follower.take(response)
    assert judge(Log([known]), [followers()[0], follower])


def test_changes_after_gap_are_still_checked() -> None:
    known, log = write_table()
    everything, one = followers()[0], followers()[3]
    follow(log, everything)
    for last in BREAKS[1:]:
        if last == 200:
            one.skip()
        for response in watch(log, one, last):
            one.take(response)
    assert [(span.begin, span.end) for span in one.spans] == [(100, 100), (200, LAST)]
    assert judge(Log([known]), [everything, one]) == []


def test_duplicated_write_is_detected() -> None:
    known, log = write_table()
    again = next(write for write in log.writes.values() if write[0].value)
    log.writes[LAST] = again
    crew = followers()
    follow(log, crew[0])
    assert judge(Log([known]), crew[:1])


def test_two_writes_with_same_revision_are_detected() -> None:
    one, other = Written(), Written()
    one.note(7, Change(b"key", b"1"))
    other.note(7, Change(b"key", b"2"))
    assert "two writes have revision 7" in judge(Log([one, other]), followers())[0]
