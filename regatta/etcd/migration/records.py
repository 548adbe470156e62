"""Converts the keys and leases of etcd to the records of a backup."""

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any

from regatta.base import limits
from regatta.etcd.migration.errors import MigrationError, key_error
from regatta.etcd.migration.paging import read_pages
from regatta.etcd.migration.source import EtcdSource
from regatta.etcd.pb.kv_pb2 import Event, KeyValue
from regatta.pb.mvcc_pb2 import Command, StoredKeyValue
from regatta.storage import leases
from regatta.storage.revision_floors import clock_revision

lease_key_overhead_bytes = 8  # what a lease stores for each of its keys, besides the key
leases_per_block = 1000


class EtcdCopy:
    """The contents of etcd at one revision. Its methods raise MigrationError."""

    def __init__(self, source: EtcdSource) -> None:
        """Choose the newest revision, and read the leases before more of them can expire."""
        self._source = source
        counted = source.range(key=b"\0", range_end=b"\0", count_only=True)
        self.revision, self.key_count = counted.header.revision, counted.count
        if self.revision >= limits.raised_revision_max:
            raise MigrationError(f"etcd's revision {self.revision} is too high for a table")
        self.taken_ms = clock_revision() // 1000
        # The granted TTL by lease ID; 0 for a lease that has ended.
        self._ttls_s = {lease: source.granted_ttl_s(lease) for lease in source.lease_ids()}
        self.omitted_count = 0  # keys whose lease has ended; known after the last block

    @property
    def lease_count(self) -> int:
        """The number of leases in the copy."""
        return sum(map(bool, self._ttls_s.values()))

    @property
    def record_count(self) -> int:
        """The number of keys and leases in the copy. It is final after the last block."""
        return self.key_count - self.omitted_count + self.lease_count

    def blocks(self, progress: Callable[[int], None]) -> Iterator[bytes]:
        """Yield all records, several at a time, and report the number of keys read so far."""
        listed = [lease for lease, ttl_s in self._ttls_s.items() if ttl_s]
        for at in range(0, len(listed), leases_per_block):
            yield b"".join(map(self._lease_record, listed[at : at + leases_per_block]))
        sent = set(listed)
        lease_bytes: Counter[int] = Counter()
        read_count = omitted_count = 0
        for page in read_pages(self._source, self.revision, self.key_count):
            records = []
            for pair in page:
                if lease := pair.lease:
                    if not self._ttl_s(lease):
                        omitted_count += 1
                        continue
                    if lease not in sent:
                        sent.add(lease)
                        records.append(self._lease_record(lease))
                    lease_bytes[lease] += len(pair.key) + lease_key_overhead_bytes
                    check_lease(pair, lease_bytes[lease])
                records.append(key_record(pair))
            yield b"".join(records)
            read_count += len(page)
            progress(read_count)
        self.omitted_count = omitted_count

    def later_revision(self) -> int:
        """Return etcd's revision if the copy lacks a write, otherwise 0.

        The end of a lease is not a write: leases expire in etcd once their clients are stopped, and
        they will expire in the table, too.
        """
        newest = self._source.revision()
        if newest == self.revision:
            return 0
        ended = set()
        with closing(self._source.events(self.revision + 1)) as events:
            for event in events:
                lease = event.prev_kv.lease
                if event.type != Event.DELETE or not lease:
                    break
                if lease not in ended and self._source.granted_ttl_s(lease):
                    break
                ended.add(lease)
                # A revision that ends a lease has no other changes.
                if event.kv.mod_revision >= newest:
                    return 0
        return newest

    def _ttl_s(self, lease: int) -> int:
        # Behind a load balancer, the list of leases may have come from a member that was lagging.
        if lease not in self._ttls_s:
            self._ttls_s[lease] = self._source.granted_ttl_s(lease)
        return self._ttls_s[lease]

    def _lease_record(self, lease: int) -> bytes:
        # The restore shifts expiry times by the time since taken_ms, so the whole TTL remains.
        ttl_s = self._ttls_s[lease]
        return put_record(
            key=leases.lease_key(lease),
            value=leases.ttl_value(ttl_s),
            deadline_ms=self.taken_ms + 1000 * ttl_s,
        )


def check_lease(pair: KeyValue, lease_bytes: int) -> None:
    """Raise MigrationError if *pair* brings the keys of its lease to more than a lease may hold."""
    if lease_bytes > limits.lease_keys_bytes_max:
        raise key_error(
            pair.key,
            f"does not fit in its lease {pair.lease:x}: the names of a lease's keys may take "
            f"{limits.lease_keys_bytes_max:,} bytes",
        )


def key_record(pair: KeyValue) -> bytes:
    """Return the record for a key of etcd. Raises MigrationError if a table cannot store it."""
    key, value = pair.key, pair.value
    if len(key) > limits.key_bytes_max:
        raise key_error(key, f"has {len(key):,} bytes, but the limit is {limits.key_bytes_max:,}")
    if len(value) > limits.value_bytes_max:
        limit = limits.value_bytes_max
        raise key_error(key, f"has a value of {len(value):,} bytes, but the limit is {limit:,}")
    if key.startswith(leases.PREFIX):
        raise key_error(key, "begins with the prefix that is reserved for leases")
    return put_record(
        key=key,
        value=value,
        create_revision=pair.create_revision,
        mod_revision=pair.mod_revision,
        version=pair.version,
        lease=pair.lease,
    )


def put_record(**fields: Any) -> bytes:
    """Return the record that stores a StoredKeyValue with *fields*."""
    command = Command(type=Command.PUT)
    command.kv.MergeFromString(StoredKeyValue(**fields).SerializeToString())  # keeps all fields
    encoded = command.SerializeToString()
    return len(encoded).to_bytes(8, "little") + encoded
