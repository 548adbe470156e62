"""Builds the commands of a key space, and reads its keys with their versions and leases."""

from typing import Any

from regatta.etcd.pb.rpc_pb2 import TxnRequest
from regatta.pb.mvcc_pb2 import Command, KeyValue, RequestOp, StoredKeyValue
from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse
from regatta.storage import ReadSnapshot, leases


def etcd_txn(**fields: Any) -> Command:
    """Return the command for a TxnRequest with these fields."""
    return Command(type=Command.ETCD_TXN, etcd_txn=TxnRequest(**fields).SerializeToString())


def etcd_put(key: bytes, value: bytes = b"value", **fields: Any) -> Command:
    return etcd_txn(success=[{"request_put": {"key": key, "value": value, **fields}}])


def grant(lease: int, deadline_ms: int) -> Command:
    pair = KeyValue(key=leases.lease_key(lease), value=leases.ttl_value(60))
    pair.deadline_ms = deadline_ms
    return Command(type=Command.GRANT_LEASE, kv=pair)


def revoke(lease: int) -> Command:
    return Command(type=Command.REVOKE_LEASE, kv=KeyValue(key=leases.lease_key(lease)))


def compact(revision: int) -> Command:
    return Command(type=Command.COMPACT_KEY_SPACE, revision_floor=revision)


def as_key_value(pair: StoredKeyValue) -> KeyValue:
    """Return a KeyValue that has the version and the lease as unknown fields."""
    return KeyValue.FromString(pair.SerializeToString())


def put_with_lease(key: bytes, lease: int) -> RequestOp.Put:
    """Return a put of a rollback, whose lease has the same field as in a StoredKeyValue."""
    return RequestOp.Put.FromString(StoredKeyValue(key=key, lease=lease).SerializeToString())


def stored_pairs(
    snapshot: ReadSnapshot, table_id: int, *, with_leases: bool = True
) -> list[StoredKeyValue]:
    """Return all records of a table, by default including those of leases."""
    everything = RangeRequest(key=b"\0", range_end=b"\0")
    scan = snapshot.scan(table_id, everything, with_leases=with_leases)
    found: list[KeyValue] = []
    while not scan.exhausted:
        scan.finish_page()
        found += RangeResponse.FromString(scan.take_page()[0]).kvs
    return [StoredKeyValue.FromString(pair.SerializeToString()) for pair in found]
