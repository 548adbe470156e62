"""The limit on comparisons and operations per transaction applies on every request path."""

from pathlib import Path

import grpc
import pytest

from regatta.pb.mvcc_pb2 import Compare
from regatta.pb.regatta_pb2 import TxnRequest
from testing.daemon import KV, Certificate, Daemon
from tests.integration.daemon.tables import op_put, refusal

pytestmark = pytest.mark.long
PUT = op_put(b"k", b"v")


@pytest.mark.parametrize("flags", [(), ("--api.workers=1",)], ids=["node", "reader process"])
def test_transaction_over_max_operations_is_rejected(
    tmp_path: Path, certificate: Certificate, flags: tuple[str, ...]
) -> None:
    with (
        Daemon(tmp_path, certificate, "--txn.max-operations=3", *flags) as daemon,
        daemon.channel() as channel,
    ):
        txn = KV(channel).txn
        some = TxnRequest(table=b"t", compare=[Compare(key=b"k")], success=[PUT], failure=[PUT])
        assert not txn(some).succeeded
        some.failure.append(PUT)
        for compression in (grpc.Compression.NoCompression, grpc.Compression.Gzip):
            assert refusal(txn, some, compression=compression) == (
                "INVALID_ARGUMENT",
                "failure: the transaction has more comparisons and operations than "
                "--txn.max-operations allows (3)",
            )


def test_message_filled_with_operations_is_rejected(daemon: Daemon) -> None:
    one = TxnRequest(success=[PUT]).SerializeToString()
    with daemon.channel() as channel:
        code, text = refusal(channel.unary_unary("/regatta.v1.KV/Txn"), one * 300_000)
    assert code == "INVALID_ARGUMENT"
    assert text.startswith("success: the transaction has more")
