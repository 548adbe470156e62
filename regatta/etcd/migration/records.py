"""Converts the keys and leases of etcd to the records of a backup."""

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any

from regatta.base import limits
from regatta.etcd.migration.errors import MigrationError, about_key, reject_key
from regatta.etcd.migration.paging import read_pages
from regatta.etcd.migration.source import EtcdSource
from regatta.etcd.migration.verification import ContentHash
from regatta.etcd.pb.kv_pb2 import Event, KeyValue
from regatta.pb.mvcc_pb2 import Command, StoredKeyValue
from regatta.storage import leases
from regatta.storage.revision_floors import now_ms
from regatta.tables.backups.restored_revisions import revision_record

lease_key_overhead_bytes = 8  # what a lease stores for each of its keys, besides the key
key_overhead_bytes = 21  # the most that a quota charges for a key, besides it and its value
lease_record_bytes = len(leases.lease_key(0) + leases.ttl_value(0))
leases_per_block = 1000
put_overhead_bytes = 32  # of the request that puts a key, besides the key and its value


class EtcdCopy:
    """The contents of etcd at one revision. Its methods raise MigrationError."""

    def __init__(self, source: EtcdSource, on_misfit: Callable[[str], None] = reject_key) -> None:
        """Choose the newest revision, and read the leases before more of them can expire.

        Call *on_misfit* for each key that a table cannot store.
        """
        self._source, self._on_misfit = source, on_misfit
        counted = source.range(key=b"\0", range_end=b"\0", count_only=True)
        self.revision, self.key_count = counted.header.revision, counted.count
        if self.revision >= limits.raised_revision_max:
            raise MigrationError(f"etcd's revision {self.revision} is too high for a table")
        self.taken_ms = now_ms()
        # The granted TTL by lease ID; 0 for a lease that has ended.
        self._ttls_s = source.granted_ttls_s(source.lease_ids())
        # These are known after the last block.
        self.omitted_count = 0  # keys whose lease has ended
        self.content = ContentHash()
        # The keys whose requests exceed etcd's default limit, with the sizes of these requests.
        self.large_puts: dict[bytes, int] = {}

    @property
    def lease_count(self) -> int:
        """The number of leases in the copy."""
        return sum(map(bool, self._ttls_s.values()))

    @property
    def record_count(self) -> int:
        """The number of keys and leases in the copy. It is final after the last block."""
        return self.key_count - self.omitted_count + self.lease_count

    @property
    def charged_bytes(self) -> int:
        """The most that the copy counts against a byte quota. It is final after the last block."""
        overhead = self.record_count * key_overhead_bytes + self.lease_count * lease_record_bytes
        return self.content.byte_count + overhead

    def revision_floor(self, newest: int) -> int:
        """Return a revision above all that etcd reaches from *newest* once nobody writes to it.

        Each lease still takes one when it expires. A watch that resumes after the last of them must
        be below the floor, too.
        """
        return newest + len(self._ttls_s) + 2

    def blocks(self, progress: Callable[[int], None]) -> Iterator[bytes]:
        """Yield all records, several at a time, and report the number of keys read so far."""
        listed = [lease for lease, ttl_s in self._ttls_s.items() if ttl_s]
        for at in range(0, len(listed), leases_per_block):
            yield b"".join(map(self._lease_record, listed[at : at + leases_per_block]))
        sent = set(listed)
        lease_bytes: Counter[int] = Counter()
        read_count = omitted_count = 0
        self.content = ContentHash()
        for page in read_pages(self._source, self.revision, self.key_count, self._on_misfit):
            records = []
            for pair in page:
                if lease := pair.lease:
                    if not self._ttl_s(lease):
                        omitted_count += 1
                        continue
                    if lease not in sent:
                        sent.add(lease)
                        records.append(self._lease_record(lease))
                    before = lease_bytes[lease]
                    lease_bytes[lease] += len(pair.key) + lease_key_overhead_bytes
                    if before <= limits.lease_keys_bytes_max < lease_bytes[lease]:
                        self._on_misfit(lease_problem(pair))
                records.append(self._key_record(pair))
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

    def final_record(self) -> bytes:
        """Return the record that raises the floor above the revisions since the copy began."""
        return revision_record(self.revision_floor(self._source.revision()))

    def _key_record(self, pair: KeyValue) -> bytes:
        key, value = pair.key, pair.value
        for problem in problems_of(key, value):
            self._on_misfit(about_key(key, problem))
        size = len(key) + len(value) + put_overhead_bytes
        if size > limits.etcd_request_bytes_default and len(value) <= limits.value_bytes_max:
            self.large_puts[key] = size
        self.content.add(key, value, pair.create_revision, pair.mod_revision)
        return put_record(
            key=key,
            value=value,
            create_revision=pair.create_revision,
            mod_revision=pair.mod_revision,
            version=pair.version,
            lease=pair.lease,
        )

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


def lease_problem(pair: KeyValue) -> str:
    """Describe the first key with which its lease exceeds the limit."""
    problem = (
        f"does not fit in its lease {pair.lease:x}: the names of a lease's keys may take "
        f"{limits.lease_keys_bytes_max:,} bytes"
    )
    return about_key(pair.key, problem)


def problems_of(key: bytes, value: bytes) -> Iterator[str]:
    """Yield the reasons why a table cannot store a key."""
    if len(key) > limits.key_bytes_max:
        yield f"has {len(key):,} bytes, but the limit is {limits.key_bytes_max:,}"
    if len(value) > limits.value_bytes_max:
        yield f"has a value of {len(value):,} bytes, but the limit is {limits.value_bytes_max:,}"
    if key.startswith(leases.PREFIX):
        yield "begins with the prefix that is reserved for leases"


def put_record(**fields: Any) -> bytes:
    """Return the record that stores a StoredKeyValue with *fields*."""
    command = Command(type=Command.PUT)
    command.kv.MergeFromString(StoredKeyValue(**fields).SerializeToString())  # keeps all fields
    encoded = command.SerializeToString()
    return len(encoded).to_bytes(8, "little") + encoded
