"""Transactions of single-key reads: native responses match those of the Python handler."""

import pytest
from hypothesis import given, settings, strategies as st

from regatta.base import limits
from regatta.base.errors import Code
from regatta.cluster.replica._leaders import Leaders
from regatta.pb.regatta_pb2 import TxnRequest
from regatta.server.api.call_context import Context
from regatta.storage import BatchReader
from regatta.tables.engine import TxnBytes
from regatta.tables.kv._read import ReadHandler
from testing.h2peer import frame, peer, request_headers
from testing.selection import examples
from tests.unit.tables.kv import native_node
from tests.unit.tables.kv.native_node import Node, keys, tables

TXN = "/regatta.v1.KV/Txn"
node = native_node.node


def native(handler: ReadHandler, *requests: TxnRequest) -> list[bytes | None]:
    """Return the responses to one batch, with None for each request that falls back."""
    with peer(handler) as made:
        for request in requests:
            made.send(frame(request.SerializeToString()), request_headers(TXN.encode()))
        made.exchange()
        return [next(iter(response.messages), None) for response in made.responses.values()]


def reads(table: bytes, *ranges: dict, **more: object) -> TxnRequest:
    return TxnRequest(
        table=table, success=[{"request_range": key_range} for key_range in ranges], **more
    )


options = st.sampled_from([{}, {}, {"keys_only": True}, {"count_only": True}, {"limit": 1}])


@settings(max_examples=examples(40), deadline=None)
@given(tables, st.lists(st.tuples(keys, options), min_size=1, max_size=20), st.booleans())
def test_responses_match_python_handler(node: Node, batches: list, asked: list, is_serializable):
    ranges = [{"key": key, **more} for key, more in asked]
    request = reads(node.fill(*batches), *ranges, serializable=is_serializable)
    handled = node.kv.txn(TxnBytes(request.SerializeToString()), Context([], "", None))
    before = node.handler.calls[TXN].handled[Code.OK]
    assert native(node.handler, request) == [node.runner.run(handled)]
    assert node.handler.calls[TXN].handled[Code.OK] == before + 1


@pytest.mark.parametrize(
    "more",
    [
        {"compare": [{"key": b"a"}]},
        {"failure": [{"request_put": {"key": b"a"}}]},
        {"success": [{"request_put": {"key": b"a"}}]},
        {"success": [{"request_range": {"key": b"a", "range_end": b"b"}}]},
        {"success": [{"request_range": {"key": b""}}]},
        {"success": [{"request_range": {"key": bytes(limits.key_bytes_max + 1)}}]},
        {"success": [{"request_range": {"key": b"a", "limit": -1}}]},
        {"success": [{"request_range": {"key": b"a", "keys_only": True, "count_only": True}}]},
        {"success": [{"request_range": {"key": b"a"}}] * (limits.slice_pairs_max + 1)},
        {"success": [{"request_range": {"key": b"large"}}] * 3},
        {"success": [{}]},
        {"table": b"none"},
    ],
)
def test_other_transactions_fall_back(node: Node, more: dict) -> None:
    table = node.fill({b"a": b"1", b"large": bytes(limits.native_call_bytes_max // 3 + 1)})
    plain, other = reads(table, {"key": b"a"}), reads(table, {"key": b"a"})
    other.MergeFrom(TxnRequest(**more))
    assert [bool(one) for one in native(node.handler, other, plain)] == [False, True]


def test_batch_stays_within_read_budget(node: Node) -> None:
    request = reads(node.fill({b"a": b"1"}), *[{"key": b"a"}] * limits.slice_pairs_max)
    count = limits.native_batch_pairs_max // limits.slice_pairs_max
    with peer(node.handler) as made:
        made.exchange()
        for _ in range(count + 1):
            made.send(frame(request.SerializeToString()), request_headers(TXN.encode()))
        made.session.receive(b"".join(iter(made.client.data_to_send, b"")))
        assert len(made.calls) == 1


def test_possibly_lagging_node_serves_only_serializable_reads(node: Node) -> None:
    table, leaders = node.fill({b"a": b"1"}), Leaders()  # no leader is known
    asked = [reads(table, *[{"key": b"a"}] * count, serializable=True) for count in (2, 3)]
    asked.append(reads(table, {"key": b"a"}))

    def responded() -> list[bool]:
        handler = ReadHandler(BatchReader(node.engine.data), 1, leaders, txn_keys_max=2)
        return [bool(one) for one in native(handler, *asked)]

    assert responded() == [True, False, False]
    leaders.bound_age(5.0)
    assert responded() == [False, False, False]
