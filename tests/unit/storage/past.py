"""Reads a table at an earlier revision, without a server."""

from regatta.pb.mvcc_pb2 import KeyValue
from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse
from regatta.storage import ReadSnapshot
from regatta.tables.history.timeline import Moment, Timeline


def records_at(snapshot: ReadSnapshot, name: bytes, revision: int = 0) -> list[KeyValue]:
    """Return a table's records at *revision*. Raises OutOfRange if that is compacted."""
    view = Timeline(snapshot, name).view(Moment(revision))
    scan = snapshot.scan(view.table_id, RangeRequest(key=b"\0", range_end=b"\0"), 3, view.past)
    found: list[KeyValue] = []
    while not scan.exhausted:
        scan.finish_page()
        found += RangeResponse.FromString(scan.take_page()[0]).kvs
    return found


def pairs_at(snapshot: ReadSnapshot, name: bytes, revision: int = 0) -> dict[bytes, bytes]:
    """Return a table's keys and values at *revision*."""
    return {record.key: record.value for record in records_at(snapshot, name, revision)}
