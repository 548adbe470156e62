"""A malformed command of a key space is rejected, and changes nothing."""

from pathlib import Path

import pytest

from regatta.base.errors import Code
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.storage import StateMachine
from regatta.storage.table_meta import KeySpaceState
from tests.unit.storage.key_spaces import etcd_put, etcd_txn
from tests.unit.storage.storage import Applier, running

PUT = {"request_put": {"key": b"key"}}
MALFORMED = {
    "truncated field": Command(type=Command.ETCD_TXN, etcd_txn=etcd_put(b"a").etcd_txn + b"\x12\7"),
    "empty operation": etcd_txn(success=[PUT, {}]),
    "long key": etcd_txn(success=[PUT, {"request_put": {"key": bytes(1025)}}]),
    "nested comparison without key": etcd_txn(success=[PUT, {"request_txn": {"compare": [{}]}}]),
    "within a sequence": Command(type=Command.SEQUENCE, sequence=[etcd_put(b"key")]),
    "grant of another key": Command(type=Command.GRANT_LEASE, kv=KeyValue(key=b"key")),
    "revocation of another key": Command(type=Command.REVOKE_LEASE, kv=KeyValue(key=b"key")),
}


@pytest.mark.parametrize("name", MALFORMED)
def test_malformed_command_changes_nothing(tmp_path: Path, name: str) -> None:
    with running(StateMachine, tmp_path / "data") as machine:
        applier = Applier(machine)
        ((code, _, text),) = applier.apply(MALFORMED[name])
        assert code == Code.INTERNAL
        assert text.startswith(b"malformed")
        assert applier.state().key_count == 0
        assert applier.state().meta.key_space == KeySpaceState()
