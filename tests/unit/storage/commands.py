"""Random commands of every kind, for a table with few keys."""

from hypothesis import strategies as st

from regatta.pb.mvcc_pb2 import Command, Compare, KeyValue, RequestOp, Txn
from tests.unit.storage.storage import delete, put

END = b"\0"

keys = st.binary(min_size=1, max_size=2).map(lambda key: bytes(b"abcd"[byte % 4] for byte in key))
values = st.binary(max_size=3)
range_ends = keys | st.just(END)


def txn_of(compares: list[Compare], success: list[RequestOp], failure: list[RequestOp]) -> Command:
    return Command(type=Command.TXN, txn=Txn(compare=compares, success=success, failure=failure))


def put_op(key: bytes, value: bytes) -> RequestOp:
    return RequestOp(request_put=RequestOp.Put(key=key, value=value))


def delete_op(key: bytes, range_end: bytes) -> RequestOp:
    return RequestOp(request_delete_range=RequestOp.DeleteRange(key=key, range_end=range_end))


operations = st.lists(
    st.builds(put_op, keys, values) | st.builds(delete_op, keys, range_ends | st.just(b"")),
    max_size=3,
)
deadlines = st.integers(-1, 5)
simple = st.one_of(
    st.builds(put, keys, values, prev_kvs=st.booleans()),
    st.builds(
        lambda key, deadline_ms: Command(kv=KeyValue(key=key, value=b"1", deadline_ms=deadline_ms)),
        *(keys, deadlines),
    ),
    st.builds(
        lambda key, end, deadline_ms, most: Command(
            type=Command.TOUCH,
            kv=KeyValue(key=key, deadline_ms=deadline_ms),
            range_end=end,
            pairs_max=most,
        ),
        *(keys, range_ends | st.none(), st.integers(1, 5), st.integers(0, 2)),
    ),
    st.builds(lambda key: Command(type=Command.INCREMENT, kv=KeyValue(key=key), by=1), keys),
    st.builds(delete, keys, range_ends | st.none(), count=st.booleans()),
    st.builds(
        lambda key, end, most: Command(
            type=Command.DELETE, kv=KeyValue(key=key), range_end=end, pairs_max=most
        ),
        *(keys, range_ends, st.integers(1, 3)),
    ),
    st.just(delete(END, END)),
    st.builds(
        txn_of,
        st.lists(st.builds(lambda key: Compare(key=key), keys), max_size=2),
        *(operations, operations),
    ),
    st.builds(
        lambda kind, pairs: Command(
            type=kind, batch=[KeyValue(key=key, value=value) for key, value in pairs]
        ),
        st.sampled_from([Command.PUT_BATCH, Command.DELETE_BATCH]),
        st.lists(st.tuples(keys | st.just(b""), values), max_size=4),
    ),
)


def with_source(command: Command, previous: int, count: int) -> Command:
    fed = Command()
    fed.CopyFrom(command)
    fed.source.CopyFrom(Command.Source(topic="topic", previous=previous, next=previous + count))
    return fed


fed = st.builds(with_source, simple, st.sampled_from([0, 0, 1, 2]), st.integers(1, 2))
sequences = st.recursive(
    simple | fed,
    lambda inner: st.lists(inner, max_size=4).map(
        lambda commands: Command(type=Command.SEQUENCE, sequence=commands)
    ),
    max_leaves=8,
)
