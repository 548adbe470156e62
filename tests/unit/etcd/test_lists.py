"""The native sorting and printing of lists, compared with the same in Python."""

from itertools import chain
from operator import attrgetter

from hypothesis import given, settings, strategies as st

from regatta.etcd._sorting import sort_pairs
from regatta.etcd.json_form import printed, printed_range
from regatta.etcd.pb.kv_pb2 import KeyValue
from regatta.etcd.pb.rpc_pb2 import RangeRequest, RangeResponse, ResponseHeader
from testing.selection import examples

FIELDS = {
    RangeRequest.KEY: "key",
    RangeRequest.VERSION: "version",
    RangeRequest.CREATE: "create_revision",
    RangeRequest.MOD: "mod_revision",
    RangeRequest.VALUE: "value",
}
numbers = st.sampled_from([0, 1, 2, 300, 2**63 - 1])
texts = st.sampled_from([b"", b"a", b"a\0", b"ab", b"\xff", b"[{}]", b"v" * 200])
pairs = st.builds(
    KeyValue,
    key=texts.filter(bool),
    value=texts,
    version=numbers,
    create_revision=numbers,
    mod_revision=numbers,
    lease=numbers | st.just(-5),
)


@settings(max_examples=examples(500))
@given(
    st.lists(st.lists(pairs, max_size=6), max_size=3),
    st.sampled_from(list(FIELDS)),
    st.booleans(),
    st.integers(0, 8),
    st.booleans(),
)
def test_pairs_are_sorted_stably(pages, target, is_descending, limit, keys_only) -> None:
    encoded = [RangeResponse(kvs=page).SerializeToString() for page in pages]
    found = sort_pairs(encoded, target, is_descending, limit, keys_only)
    expected = sorted(chain(*pages), key=attrgetter(FIELDS[target]), reverse=is_descending)
    response = RangeResponse(kvs=expected[: limit or None])
    for pair in response.kvs if keys_only else ():
        pair.ClearField("value")
    assert RangeResponse.FromString(found) == response


@settings(max_examples=examples(300))
@given(st.lists(pairs, max_size=4), numbers, st.booleans())
def test_range_is_printed_like_other_messages(kvs, count, more) -> None:
    response = RangeResponse(header=ResponseHeader(revision=7), kvs=kvs, count=count, more=more)
    assert printed_range(response.SerializeToString()) == printed(response)
