"""Native range responses match those of the Python handlers, byte for byte."""

import pytest
from hypothesis import given, settings, strategies as st

from regatta.base import limits
from regatta.base.errors import Code, RegattaError
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse
from testing.h2peer import Response, frame, peer, request_headers
from testing.selection import examples
from tests.unit.cluster.replica import nodes
from tests.unit.tables.kv import native_node
from tests.unit.tables.kv.native_node import RANGE, Node, keys, tables

node = native_node.node
ITERATE = "/regatta.v1.KV/IterateRange"
EVERYTHING = {"key": b"\0", "range_end": b"\0"}


def native(node: Node, path: str, request: RangeRequest) -> Response | None:
    """Return the native response, or None if the request fell back to the router."""
    made = node.ask((path, request))
    (response,) = made.responses.values()
    return None if made.calls else response


revisions = st.sampled_from([0, 0, 0, 2, 3, 4, 2**62, -1])
requests = st.builds(
    RangeRequest,
    key=st.one_of(keys, keys, st.sampled_from([b"", b"k" * 1025])),
    range_end=st.one_of(keys, st.sampled_from([b"", b"\0", b"\0", b"k" * 1025])),
    limit=st.sampled_from([0, 0, 0, 1, 2, 3, 8, 2**62, -1]),
    linearizable=st.booleans(),
    keys_only=st.sampled_from([False, False, True]),
    count_only=st.sampled_from([False, False, True]),
    min_mod_revision=revisions,
    max_mod_revision=revisions,
    min_create_revision=revisions,
    max_create_revision=revisions,
)


@settings(max_examples=examples(120))
@given(tables, st.lists(requests, min_size=5, max_size=25), st.booleans())
def test_native_responses_match_python_handlers(
    node: Node, batches: list[dict[bytes, bytes]], asked: list[RangeRequest], known: bool
) -> None:
    name = node.fill(*batches) if known else b"missing"
    for request in asked:
        request.table = name
    calls = [(path, request) for request in asked for path in (RANGE, ITERATE)]
    made = node.ask(*calls)
    for (path, request), response in zip(calls, made.responses.values(), strict=True):
        declined = (path, request.SerializeToString()) in node.declined
        expected = node.handled_or_error(path, request)
        if isinstance(expected, RegattaError):
            # NOT_FOUND is the only native error, and it must not replace another error.
            assert declined or expected.code is Code.NOT_FOUND
            assert declined or (response.status, response.message) == (
                Code.NOT_FOUND,
                str(expected).encode(),
            )
            continue
        assert not declined
        assert response.status == 0
        assert response.messages == expected


@settings(max_examples=examples(20))
@given(requests)
def test_invalid_requests_fall_back_to_router(node: Node, request: RangeRequest) -> None:
    request.table = b"missing"
    response = native(node, RANGE, request)
    error = node.handled_or_error(RANGE, request)
    assert isinstance(error, RegattaError)
    assert error.code in (Code.NOT_FOUND, Code.INVALID_ARGUMENT)
    too_long = max(len(request.key), len(request.range_end)) > limits.key_bytes_max
    assert (response is None) == (error.code is Code.INVALID_ARGUMENT or too_long)


def numbered(count: int, value: bytes = b"value") -> dict[bytes, bytes]:
    return {b"%06d" % number: value for number in range(count)}


@pytest.fixture(scope="module")
def thousand(node: Node) -> bytes:
    return node.fill(numbered(limits.slice_pairs_max))


@pytest.fixture(scope="module")
def many(node: Node) -> bytes:
    return node.fill(numbered(limits.slice_pairs_max + 1))


@pytest.mark.parametrize("path", [RANGE, ITERATE])
@pytest.mark.parametrize("options", [{}, {"keys_only": True}, {"count_only": True}])
def test_range_of_one_slice_plus_one_key_is_native(
    node: Node, thousand: bytes, many: bytes, path: str, options: dict[str, bool]
) -> None:
    everything = RangeRequest(table=thousand, **EVERYTHING, **options)
    response = native(node, path, everything)
    assert response is not None
    assert response.messages == node.handled(path, everything)
    everything.table = many
    response = native(node, path, everything)
    expected = RangeResponse.FromString(node.handled(path, everything)[0])
    assert expected.count == limits.slice_pairs_max + 1
    # One extra key is read, so that `more` can be set when the limit is reached.
    assert response is not None
    everything.limit = limits.slice_pairs_max
    response = native(node, path, everything)
    assert response is not None
    assert RangeResponse.FromString(response.messages[0]).more == (path == RANGE)
    assert response.messages == node.handled(path, everything)


def test_filtered_keys_count_towards_budget(node: Node) -> None:
    name = node.fill(numbered(limits.slice_pairs_max + 2))
    request = RangeRequest(table=name, **EVERYTHING, min_mod_revision=2**60)
    assert native(node, RANGE, request) is None
    assert native(node, RANGE, RangeRequest(table=name, **EVERYTHING)) is None
    assert native(node, RANGE, RangeRequest(table=name, **EVERYTHING, count_only=True)) is None


@pytest.mark.parametrize("options", [{}, {"keys_only": True}, {"max_mod_revision": 1}])
def test_range_over_byte_limit_falls_back_to_router(node: Node, options: dict[str, int]) -> None:
    size = limits.native_call_bytes_max // 4
    for pairs, is_native in ((3, True), (5, False)):
        name = node.fill(numbered(pairs, bytes(size)))
        request = RangeRequest(table=name, **EVERYTHING, **options)
        response = native(node, RANGE, request)
        assert (response is not None) == is_native
        if response is not None:
            assert response.messages == node.handled(RANGE, request)
        # Counting reads no values.
        request = RangeRequest(table=name, **EVERYTHING, count_only=True)
        assert native(node, RANGE, request) is not None
        request = RangeRequest(table=name, **EVERYTHING, limit=1)
        assert native(node, RANGE, request) is not None


@pytest.mark.parametrize("path", [RANGE, ITERATE])
def test_key_budget_is_renewed_for_each_batch(node: Node, thousand: bytes, path: str) -> None:
    request = RangeRequest(table=thousand, **EVERYTHING)
    fitting = limits.native_batch_pairs_max // limits.slice_pairs_max
    for _ in range(2):
        assert not node.ask(*[(path, request)] * fitting).calls
        assert len(node.ask(*[(path, request)] * (fitting + 3)).calls) == 3


def test_byte_budget_limits_ranges_but_not_single_keys(node: Node) -> None:
    size = limits.native_call_bytes_max // 4
    name = node.fill(numbered(3, bytes(size)))
    request = (RANGE, RangeRequest(table=name, **EVERYTHING))
    single = (RANGE, RangeRequest(table=name, key=b"%06d" % 1))
    fitting = limits.native_batch_bytes_max // (3 * (size + 20))
    made = node.ask(*[request] * (fitting + 5), single, single)
    assert 4 <= len(made.calls) <= 5
    assert [response.status for response in list(made.responses.values())[-2:]] == [0, 0]


def test_byte_budget_counts_returned_keys(node: Node) -> None:
    pairs = {b"%01024d" % number: b"" for number in range(100)}
    request = (RANGE, RangeRequest(table=node.fill(pairs), **EVERYTHING, keys_only=True))
    made = node.ask(*[request] * 40)
    put_out = sum(len(response.body) for response in made.responses.values())
    assert limits.native_batch_bytes_max * 0.9 < put_out < limits.native_batch_bytes_max * 1.1


def test_cursor_is_reusable_across_snapshots(node: Node) -> None:
    """Ranges in one batch share a cursor, and the next batch sees the writes in between."""
    name = node.fill({b"a": b"1", b"b": b"2"})
    request = RangeRequest(table=name, **EVERYTHING)
    for number in range(50):
        made = node.ask(*[(RANGE, request)] * 3)
        for response in made.responses.values():
            kvs = RangeResponse.FromString(response.messages[0]).kvs
            assert len(kvs) == 2 + number
        node.runner.run(nodes.write(node.engine, nodes.put(b"k%03d" % number), table=name))


def test_batch_may_exceed_number_of_interleaved_lookups(node: Node) -> None:
    pairs = {b"%04d" % number * (1 + number % 40): b"%d" % number for number in range(400)}
    name = node.fill(pairs | {b"large": b"v" * 10_000})
    asked = [*pairs, b"none", *[key + b"0" for key in pairs], b"large"]
    with peer(node.handler) as made:
        made.exchange()  # so that the client learns the limit on concurrent streams
        for key in asked:
            body = frame(RangeRequest(table=name, key=key).SerializeToString())
            made.send(body, request_headers(RANGE.encode()))
        made.session.receive(made.client.data_to_send())
        made.exchange()
    for key, response in zip(asked, made.responses.values(), strict=True):
        [message] = response.messages
        expected = [pairs[key]] if key in pairs else [b"v" * 10_000] if key == b"large" else []
        assert [pair.value for pair in RangeResponse.FromString(message).kvs] == expected


def test_requests_are_counted_by_method_and_code(node: Node) -> None:
    name = node.fill({b"a": b"1"})
    before = {path: calls.handled for path, calls in node.handler.calls.items()}
    good, missing = RangeRequest(table=name, **EVERYTHING), RangeRequest(table=b"no", key=b"a")
    node.ask((RANGE, good), (ITERATE, good), (ITERATE, missing), (ITERATE, good))
    node.ask((RANGE, RangeRequest(table=name, key=b"a", limit=-1)))
    grown = {
        path: [now - then for now, then in zip(calls.handled, before[path], strict=True)]
        for path, calls in node.handler.calls.items()
    }
    assert (grown[RANGE][Code.OK], sum(grown[RANGE])) == (1, 1)
    assert (grown[ITERATE][Code.OK], grown[ITERATE][Code.NOT_FOUND]) == (2, 1)
    assert sum(grown[ITERATE]) == 3
    for calls in node.handler.calls.values():
        assert calls.time.cumulated()[-1] == sum(calls.handled)


def test_table_that_is_being_deleted_reports_its_last_revision(node: Node) -> None:
    """The next table of the name has other contents at the later revisions."""
    request = RangeRequest(table=node.fill({b"a": b"1"}), key=b"a")
    engine, before = node.engine, node.handled(RANGE, request)
    revision = engine.revision_of(request.table)

    async def begin_deletion() -> None:
        replica = engine.tables.intact[request.table]
        await engine.change(replica, Command(type=Command.CLOSE_TABLE))
        with pytest.raises(RegattaError):
            await engine.change(replica, nodes.put(b"rejected"))

    node.runner.run(begin_deletion())
    assert RangeResponse.FromString(before[0]).revision == revision[0] > 0
    assert engine.revision_of(request.table) == revision
    assert node.handled(RANGE, request) == native(node, RANGE, request).messages == before
