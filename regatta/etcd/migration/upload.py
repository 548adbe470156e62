"""Replaces a table with a copy of etcd, by sending the copy to the Restore method as a backup."""

from collections.abc import Callable, Iterator
from contextlib import suppress

from regatta.base import limits
from regatta.base.numbers import parse_size
from regatta.etcd.migration.errors import MigrationError
from regatta.etcd.migration.records import EtcdCopy
from regatta.storage.revision_floors import LONG_CLOCK
from regatta.tables.backups import snappy_frames
from regatta_client import Client, RegattaError
from regatta_client.blocking.nodes import Nodes
from regatta_client.blocking.restore import METHOD
from regatta_client.pb.maintenance_pb2 import RestoreInfo, RestoreMessage, RestoreResponse
from regatta_client.pb.regatta_pb2 import StatusRequest, StatusResponse
from regatta_client.pb.replication_pb2 import SnapshotChunk
from regatta_client.settings import no_timeout_s

STATUS = "/regatta.v1.Cluster/Status"
short_timeout_s = 5.0  # for a call without records


class CountChanged(MigrationError):
    """The copy has another number of keys and leases than was announced to the node."""


class EtcdUpload:
    """A Restore call that reads etcd as it goes.

    It announces the number of keys and leases, and the node swaps only if it has stored that many.
    """

    def __init__(
        self, client: Client, table: bytes, copy: EtcdCopy, blocks: Callable[[], Iterator[bytes]]
    ) -> None:
        """Prepare to send the records of *copy* that *blocks* yields."""
        self._nodes, self._table, self._copy, self._blocks = client._nodes, table, copy, blocks
        self._failure: Exception | None = None
        self.is_sent = False  # until then, the table cannot have been replaced

    def run(self) -> int:
        """Replace the table, and return its new revision.

        Raises RegattaError, MigrationError, or the error of *blocks*.
        """
        check_support(self._nodes)
        try:
            return self._upload()
        except CountChanged:  # only reading the keys reveals those of leases that have ended
            return self._upload()

    def _upload(self) -> int:
        self._failure = None
        try:
            response = self._nodes.upload(
                METHOD, self._messages, RestoreResponse, timeout_s=no_timeout_s
            )
        except KeyboardInterrupt:
            self._discard()
            raise
        except RegattaError:
            if self._failure is None:
                raise
            self._discard()
            raise self._failure from None
        return response.index

    def _messages(self) -> Iterator[RestoreMessage]:
        """Yield the requests, in a thread of gRPC. An exception cancels the call."""
        copy = self._copy
        lead = max(copy.revision - LONG_CLOCK.at(copy.taken_ms), 0)  # for nodes of version 0.8
        info = RestoreInfo(table=self._table, taken_ms=copy.taken_ms, revision_lead=lead)
        info.key_count, info.source_revision = copy.record_count, copy.revision_floor(copy.revision)
        yield RestoreMessage(info=info)
        yield chunk_message(snappy_frames.stream_identifier)
        try:
            for block in joined(self._blocks(), limits.backup_frame_bytes):
                yield from map(chunk_message, snappy_frames.pack(block, limits.backup_frame_bytes))
            if copy.record_count != info.key_count:
                raise CountChanged("etcd's leases changed during the copy", "Try again.")
        except Exception as error:
            self._failure = error
            raise
        self.is_sent = True

    def _discard(self) -> None:
        """Free the disk space of the keys that were uploaded, if a node responds."""
        message = RestoreMessage(info=RestoreInfo(table=self._table, gives_up=True))
        with suppress(RegattaError):
            self._nodes.upload(
                METHOD, lambda: iter([message]), RestoreResponse, timeout_s=short_timeout_s
            )


def check_support(nodes: Nodes) -> None:
    """Reject a node that predates etcd's API: it would silently drop versions and leases."""
    status = nodes.call(STATUS, StatusRequest(config=True), StatusResponse, is_read=True)
    if status.config.fields and "etcd.table" not in status.config.fields:
        problem = f"node {status.id} does not support etcd's API"
        raise MigrationError(problem, "Upgrade all nodes of the cluster.")


def write_bytes_max(nodes: Nodes) -> int:
    """Return a node's --etcd.max-request-bytes, or the default if it does not tell."""
    status = nodes.call(STATUS, StatusRequest(config=True), StatusResponse, is_read=True)
    flag = status.config.fields.get("etcd.max-request-bytes")
    return parse_size(flag.string_value) if flag else limits.etcd_request_bytes_default


def joined(blocks: Iterator[bytes], bytes_min: int) -> Iterator[bytes]:
    """Join small blocks, since a node waits for a log write after each message."""
    waiting = b""
    for block in blocks:
        waiting += block
        if len(waiting) >= bytes_min:
            yield waiting
            waiting = b""
    if waiting:
        yield waiting


def chunk_message(data: bytes) -> RestoreMessage:
    """Return the request for a part of the stream."""
    return RestoreMessage(chunk=SnapshotChunk(data=data, len=len(data)))
