"""The native read path, compared with how the protobuf library decodes the same bytes."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from google.protobuf.message import DecodeError
from hypothesis import given, settings, strategies as st

from regatta.base import clock
from regatta.base.errors import Code
from regatta.cluster.replica._leaders import Leaders
from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse
from regatta.storage import META_GROUP, BatchReader, StateMachine
from regatta.tables.kv._read import ReadHandler
from testing.h2peer import Peer, frame, peer, request_headers
from testing.selection import examples
from tests.unit.storage.storage import GROUP, Applier, put, running

PATH = b"/regatta.v1.KV/Range"
PAIRS = {b"a": b"1", b"empty": b"", b"k" * 1024: b"v" * 300}
REVISIONS = dict(zip(PAIRS, (1, 2, 3), strict=True))


@pytest.fixture(scope="module")
def applier(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Applier]:
    with running(StateMachine, tmp_path_factory.mktemp("range") / "data") as machine:
        applier = Applier(machine)
        applier.apply(*[put(*pair) for pair in PAIRS.items()])
        yield applier


def ask(applier: Applier, message: bytes) -> Peer:
    """Send one Range. If it falls back to the router, it is in the peer's `calls`."""
    leaders = Leaders()
    leaders.set(META_GROUP, 3, 8)
    leaders.set(GROUP, 3, 8)
    handler = ReadHandler(BatchReader(applier.machine.environment), 7, leaders)
    with peer(handler) as made:
        made.ask(frame(message), request_headers(PATH))
        return made


numbers = st.sampled_from([0, 1, 5, 2**63 - 1, -1])
requests = st.builds(
    RangeRequest,
    table=st.sampled_from([b"table", b"table", b"table", b"", b"other", b"t" * 300]),
    key=st.sampled_from([*PAIRS, *PAIRS, b"missing", b"", b"k" * 1025]),
    range_end=st.sampled_from([b"", b"", b"z", b"\0"]),
    limit=numbers,
    linearizable=st.booleans(),
    keys_only=st.booleans(),
    count_only=st.booleans(),
    min_mod_revision=st.sampled_from([0, 0, 0, 2]),
    max_create_revision=st.sampled_from([0, 0, 0, 2]),
)
# Repeated and reordered fields, explicit defaults, unknown fields, groups.
extras = st.sampled_from(
    [
        b"",
        b"\x1a\x00",
        b"\x1a\x01z",
        b"\x20\x00",
        b"\x20\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
        b"\x30\x00",
        b"\x40\x00",
        b"\x40\x05",
        b"\xfa\x07\x03abc",
        b"\xf8\x07\x01",
        b"\xf9\x07" + bytes(8),
        b"\xfd\x07" + bytes(4),
        b"\xfb\x07\x08\x01\xfc\x07",
        b"\xfb\x07\x08\x01",
        b"\x12\x05",
        b"\x07",
        b"\x00\x00",
    ]
)


def served(request: RangeRequest) -> bool:
    """Return whether the native read path should serve a request."""
    return (
        bool(request.table)
        and 1 <= len(request.key) <= 1024
        and len(request.range_end) <= 1024
        and request.limit >= 0
        and not (request.keys_only and request.count_only)
        and min(
            request.min_mod_revision,
            request.max_mod_revision,
            request.min_create_revision,
            request.max_create_revision,
        )
        >= 0
    )


@settings(max_examples=examples(400))
@given(requests, st.lists(extras, max_size=3), st.integers(0, 20))
def test_request_is_decoded_as_protobuf_decodes_it(
    applier: Applier, request: RangeRequest, more: list[bytes], cut: int
) -> None:
    message = b"".join([*more[:1], request.SerializeToString(), *more[1:]])
    if cut < 5:
        message = message[: len(message) - cut]
    made = ask(applier, message)
    try:
        request = RangeRequest.FromString(message)
    except DecodeError:
        assert made.calls
        return
    if made.calls:
        # A field that is set and then unset may cause a fallback; the router decodes it correctly.
        assert not served(request) or more
        return
    assert served(request)
    (response,) = made.responses.values()
    if request.table != b"table":
        assert (response.status, response.message) == (Code.NOT_FOUND, b"table not found")
        return
    assert response.status == 0
    check_response(request, RangeResponse.FromString(response.messages[0]))


def selected(request: RangeRequest) -> list[bytes]:
    """Return the keys that a request selects, ignoring its limit."""
    end = request.range_end or request.key + b"\0"
    lowest = max(request.min_mod_revision, request.min_create_revision)
    highest = min(request.max_mod_revision or 2**63, request.max_create_revision or 2**63)
    return [
        key
        for key in sorted(PAIRS)
        if request.key <= key
        and (key < end or end == b"\0")
        and lowest <= REVISIONS[key] <= highest
    ]


def check_response(request: RangeRequest, response: RangeResponse) -> None:
    header = response.header
    assert (header.shard_id, header.replica_id) == (GROUP, 7)
    assert (header.raft_term, header.raft_leader_id) == (3, 8)
    found = selected(request)
    taken = found[: request.limit or None]
    assert response.count == len(taken)
    assert response.more == (len(taken) < len(found))
    assert [kv.key for kv in response.kvs] == ([] if request.count_only else taken)
    for kv in response.kvs:
        assert kv.value == (b"" if request.keys_only else PAIRS[kv.key])
        assert kv.create_revision == kv.mod_revision == REVISIONS[kv.key]


def test_empty_range_end_does_not_hide_other_fields(applier: Applier) -> None:
    message = RangeRequest(table=b"table", key=b"a").SerializeToString()
    (response,) = ask(applier, message + b"\x40\x05\x1a\x00").responses.values()
    assert not RangeResponse.FromString(response.messages[0]).kvs
    assert ask(applier, message + b"\x20" + b"\xff" * 9 + b"\x01\x1a\x00").calls


def test_header_has_current_term_and_leader(applier: Applier) -> None:
    leaders = Leaders()
    message = RangeRequest(table=b"table", key=b"missing").SerializeToString()
    with peer(ReadHandler(BatchReader(applier.machine.environment), 7, leaders)) as made:
        for term, leader in ((0, 0), (2, 7), (2**40, 2**60)):
            leaders.set(GROUP, term, leader)
            response = made.ask(frame(message), request_headers(PATH))
            header = RangeResponse.FromString(response.messages[0]).header
            assert (header.raft_term, header.raft_leader_id) == (term, leader)


def test_each_batch_sees_latest_writes(tmp_path: Path) -> None:
    with running(StateMachine, tmp_path / "data") as machine:
        applier = Applier(machine)
        request = RangeRequest(table=b"table", key=b"key").SerializeToString()
        with peer(ReadHandler(BatchReader(machine.environment), 1, Leaders())) as made:
            for i in range(20):
                applier.apply(put(b"key", b"%d" % i))
                response = made.ask(frame(request), request_headers(PATH))
                assert RangeResponse.FromString(response.messages[0]).kvs[0].value == b"%d" % i


def test_linearizable_read_falls_back_if_there_are_other_voters(
    applier: Applier,
) -> None:
    message = RangeRequest(table=b"table", key=b"a", linearizable=True).SerializeToString()
    local = RangeRequest(table=b"table", key=b"a").SerializeToString()
    leaders = Leaders()
    handler = ReadHandler(BatchReader(applier.machine.environment), 7, leaders)

    def declined(body: bytes) -> int:
        with peer(handler) as made:
            made.ask(frame(body), request_headers(PATH))
            return len(made.calls)

    assert (declined(local), declined(message)) == (0, 1)  # the group's leader is not known yet
    leaders.set(META_GROUP, 3, 8)
    leaders.set(GROUP, 3, 8)
    assert (declined(local), declined(message)) == (0, 0)
    leaders.set(GROUP, 3, 8, True)
    assert (declined(local), declined(message)) == (0, 1)


@pytest.mark.usefixtures("frozen_time")
def test_stale_reads_fall_back_and_confirmation_is_renewed_early(applier: Applier) -> None:
    age_s = clock.boottime_ns() / 1e9 / 2  # keeps all timestamps after the boot
    message = RangeRequest(table=b"table", key=b"a").SerializeToString()
    leaders, kept = Leaders(), []
    leaders.set(GROUP, 3, 8, True)
    leaders.bound_age(age_s)

    def level_for(seconds: float) -> None:
        leaders.note_current(GROUP, clock.boottime_ns() - int(seconds * 1e9))

    def declined() -> int:
        view = BatchReader(applier.machine.environment)
        handler = ReadHandler(view, 7, leaders, confirm=lambda *asked: kept.append(asked))
        with peer(handler) as made:
            for _ in range(3):
                made.ask(frame(message), request_headers(PATH))
            return len(made.calls)

    level_for(age_s * 1.001)
    assert declined() == 3
    level_for(age_s * 0.55)
    assert declined() == 0
    ((group, question),) = kept  # one confirmation for all three reads
    assert (group, question.message, question.is_wanted) == (GROUP, message, False)
    question.begin()  # the leader has responded
    assert declined() == 0
    assert len(kept) == 1
