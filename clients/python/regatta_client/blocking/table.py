# Generated from aio/table.py by `make python-client`. Do not edit.
"""Reads, writes and watches the keys of one table."""

from __future__ import annotations

import math
from collections.abc import Generator, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, TypeVar, overload

from google.protobuf.message import Message

from regatta_client import clock, compiled, features, pb
from regatta_client.arguments import (
    Text,
    check_count,
    check_seconds,
    to_bytes,
    to_keys,
    to_milliseconds,
    to_ttl_ms,
)
from regatta_client.blocking.batch import Batch
from regatta_client.blocking.bulk import as_one_change, scan_pages
from regatta_client.blocking.history import Past
from regatta_client.blocking.nodes import Nodes
from regatta_client.blocking.staging import Replaceable
from regatta_client.errors import (
    Aborted,
    DeadlineExceeded,
    KeyNotFound,
    NotFound,
    PermissionDenied,
    RegattaError,
    RevisionMissing,
    Unimplemented,
)
from regatta_client.features import Feature
from regatta_client.freshness import (
    MAX_AGE,
    MIN_REVISION,
    end_to_end_age,
    feature_of,
    unmet_by_linearizable,
)
from regatta_client.messages import decode
from regatta_client.operations import (
    Condition,
    Delete,
    Get,
    Key,
    Operation,
    Put,
    TxnResult,
    to_compares,
    to_messages,
    to_result,
    written_ranges,
)
from regatta_client.reasons import Outcome, Reason
from regatta_client.revisions import Revisions
from regatta_client.settings import Metadata, Settings, response_bytes_max
from regatta_client.snapshot import At, Snapshot, to_snapshot
from regatta_client.tries import Affinity
from regatta_client.values import (
    ZERO,
    Pair,
    Pairs,
    Write,
    Written,
    behind,
    chosen_range,
    each_of,
    key_range,
    previous_of,
    to_pair,
    watched_range,
)

if TYPE_CHECKING:
    from regatta_client.blocking.mirror import Mirror
    from regatta_client.blocking.watch import Watch
    from regatta_client.changes import Position
    from regatta_client.mirrored import Listener

Response = TypeVar(
    "Response", "pb.PutResponse", "pb.DeleteRangeResponse", "pb.TxnResponse", "pb.IncrementResponse"
)
Default = TypeVar("Default")

READ, TXN = "/regatta.v1.KV/Range", "/regatta.v1.KV/Txn"
# Appended to an encoded request, these make it linearizable, since a field's last value wins.
LINEARIZABLE = {READ: b"\x28\x01", TXN: b"\xa0\x06\x00"}
REVISION_FIELD = {READ: 100, TXN: 101}
PUT = "/regatta.v1.KV/Put"
# Tells nodes that a transaction that writes may return more than gRPC's default of 4 MiB.
LARGE_RESPONSES = (("regatta-max-response-bytes", str(response_bytes_max)),)
MISSING = object()  # no default
page_pairs = 4096
# Shares of a read's timeout: to wait for a revision, and to check whether it still exists.
waiting_share, looking_share = 0.7, 0.15
mirror_timeout_s = 600.0  # for the initial contents
delete_timeout_s = 60.0  # for delete_range()
unguarded_s = 600.0  # until a guard is tried again on a table where it was denied
progress_s = 10.0  # between the progress reports of a watch


class Table(Past, Replaceable):
    """A handle for a table. The first put creates the table if it does not exist."""

    _write_timeout_s: float | None = None  # overrides the client's timeout
    _change_id: int | None = None  # see bulk.as_one_change(); 0 until the first write
    _last_step = 0  # see bulk.last_revision()

    def __init__(self, nodes: Nodes, settings: Settings, name: bytes, revisions: Revisions) -> None:
        self._nodes = nodes
        self._settings = settings
        self._revisions = revisions
        self.name = name

    @property
    def revision(self) -> int:
        """The newest revision that this client has written to the table, 0 before the first one."""
        return self._revisions.newest(self.name)

    # Reads. *linearizable* defaults to the client's setting. With *max_age_s* it defaults to false,
    # and the read may miss writes of the last *max_age_s* seconds, but no older ones. At a follower
    # cluster, writes count from their arrival there, unless *end_to_end* is set. *at* is a
    # revision, a datetime or a Snapshot: the read sees the table as it was then.

    @overload
    def get(
        self,
        key: Text,
        default: None = None,
        *,
        at: At | None = None,
        linearizable: bool | None = None,
        max_age_s: float | None = None,
        end_to_end: bool = False,
    ) -> Pair | None: ...

    @overload
    def get(
        self,
        key: Text,
        default: Default,
        *,
        at: At | None = None,
        linearizable: bool | None = None,
        max_age_s: float | None = None,
        end_to_end: bool = False,
    ) -> Pair | Default: ...

    def get(
        self,
        key: Text,
        default: object = None,
        *,
        at: At | None = None,
        linearizable: bool | None = None,
        max_age_s: float | None = None,
        end_to_end: bool = False,
    ) -> object:
        """Return the Pair of a key, or *default* if the key does not exist."""
        key, codec = to_bytes(key, "key"), compiled.codec
        linearizable, needs = self._recency(linearizable, max_age_s, end_to_end)
        request = codec.encode_get(self.name, key, linearizable)
        if needs or at is not None:
            response = self._read(READ, request, key, needs, at)
        else:  # fast path for the most frequent request
            response = self._nodes.exchange(READ, request, is_read=True)
        return codec.decode_pair(response) or default

    def get_many(
        self,
        keys: Iterable[Text],
        *,
        at: At | None = None,
        linearizable: bool | None = None,
        max_age_s: float | None = None,
        end_to_end: bool = False,
    ) -> list[Pair | None]:
        """Return the Pair of each key, or None for a missing key, all from one snapshot.

        This is a single request, subject to the limits of a transaction.
        """
        listed, codec = to_keys(keys), compiled.codec
        linearizable, needs = self._recency(linearizable, max_age_s, end_to_end)
        if not listed:
            return []
        request = codec.encode_gets(self.name, listed, linearizable)
        return codec.decode_pairs(self._read(TXN, request, listed[0], needs, at))

    def __getitem__(self, key: Text) -> bytes:
        """Return the value of a key. Raises KeyNotFound, which is a KeyError."""
        pair = self.get(key)
        if pair is None:
            raise not_found(key)
        return pair.value

    def exists(self, key: Text, *, at: At | None = None) -> bool:
        """Return whether a key exists."""
        response = self._range(pb.RangeRequest(key=to_bytes(key, "key"), count_only=True), at)
        return response.count > 0

    def count(
        self,
        *,
        prefix: Text | None = None,
        start: Text | None = None,
        end: Text | None = None,
        at: At | None = None,
        linearizable: bool | None = None,
        max_age_s: float | None = None,
        end_to_end: bool = False,
    ) -> int:
        """Count the keys with *prefix*, or from *start* up to *end*; by default all keys."""
        key, range_end = key_range(prefix, start, end)
        request = pb.RangeRequest(key=key, range_end=range_end, count_only=True)
        found = self._range(request, at, linearizable, max_age_s, end_to_end=end_to_end)
        return found.count

    def scan(
        self,
        *,
        prefix: Text | None = None,
        start: Text | None = None,
        end: Text | None = None,
        limit: int = 0,
        keys_only: bool = False,
        at: At | None = None,
        linearizable: bool | None = None,
        max_age_s: float | None = None,
        end_to_end: bool = False,
        timeout_s: float = math.inf,
    ) -> Generator[Pair, None]:
        """Yield key-value pairs in key order, all from one snapshot.

        Select keys by *prefix*, or from *start* up to but not including *end*; the default is all
        keys. A *limit* of 0 means no limit. If its node fails, the scan resumes at another.
        """
        check_count("limit", limit)
        check_seconds("timeout_s", timeout_s)
        snapshot = None if at is None else to_snapshot(at, self.name)
        key, range_end = key_range(prefix, start, end)
        request = pb.RangeRequest(
            table=self.name, key=key, range_end=range_end, limit=limit, keys_only=keys_only
        )
        recency = linearizable, max_age_s, end_to_end
        for page in scan_pages(self, request, snapshot, recency, timeout_s):
            for pair in page.kvs:
                yield to_pair(pair)

    def watch(
        self,
        key: Text | None = None,
        *,
        prefix: Text | None = None,
        start: Text | None = None,
        end: Text | None = None,
        since: int | str | Position | None = None,
        state: bool = False,
        newest_only: bool = False,
        keys_only: bool = False,
        previous: bool = False,
        every_key: bool = False,
        linearizable: bool | None = None,
        progress_s: float = progress_s,
    ) -> Watch:
        """Return a stream of the future changes of a key, or of a range selected as in scan().

        With *since*, a revision or the position of a change, the stream starts after that point.
        With *state*, the current keys come first. With both, the current keys come only if the
        changes after *since* are no longer known, which otherwise raises OutOfRange. *newest_only*
        omits changes that were overwritten before they could be sent. While nothing changes,
        updates() reports progress every *progress_s* seconds.

        With *previous*, a change has the key's previous Pair. With *every_key*, a large range
        delete is reported key by key. Both need the table's history.
        """
        from regatta_client.blocking.watch import Watch  # it loads protobuf
        from regatta_client.changes import resume_from, to_position

        position = to_position(since)
        if since is not None and not position.revision and not state:
            raise ValueError("since: must be a revision above 0, unless state=True")
        settings = self._settings
        if linearizable is None:
            linearizable = settings.linearizable or settings.read_your_writes
        first, range_end = watched_range(key, prefix, start, end)
        request = pb.WatchRequest(
            table=self.name,
            key=first,
            range_end=range_end,
            linearizable=linearizable,
            keys_only=keys_only,
            state=state,
            newest_only=newest_only,
            prev_kv=previous,
            every_key=every_key,
            progress_interval_ms=to_milliseconds("progress_s", progress_s),
        )
        resume_from(request, position)
        return Watch(self._nodes, request, settings.timeout_s)

    def mirror(
        self,
        *,
        prefix: Text | None = None,
        start: Text | None = None,
        end: Text | None = None,
        on_change: Listener | None = None,
        required: bool = True,
        timeout_s: float = mirror_timeout_s,
    ) -> Mirror:
        """Return a continuously updated copy of the table, or of a range selected as in scan().

        It is a read-only mapping in memory, and complete when it is returned. *on_change* is called
        with the key and the new value for each change after that, or with None for a delete.

        Unless the table is *required*, a missing table, unreachable nodes and the end of
        *timeout_s* are not errors: the mirror is empty until `is_loaded`, and *on_change* is called
        for the initial contents as well.
        """
        from regatta_client.blocking.mirror import Mirror  # it loads protobuf

        check_seconds("timeout_s", timeout_s)
        first, range_end = key_range(prefix, start, end)
        request = pb.WatchRequest(
            table=self.name,
            key=first,
            range_end=range_end,
            linearizable=True,
            state=True,
            verify_written=True,
            newest_only=True,
        )
        mirror = Mirror(self._nodes, request, on_change, self._settings)
        mirror.start(timeout_s, required=required)
        self._revisions.add_mirror(mirror)
        return mirror

    def keys(self, *, at: At | None = None) -> Iterator[bytes]:
        """Yield all keys in order, page by page.

        The caller may take any amount of time, and may write to the table meanwhile. Each page is
        read at its own time, unless *at* is set: a new Snapshot keeps the first page's revision.
        """
        for pair in self._pages(at, keys_only=True):
            yield pair.key

    def values(self, *, at: At | None = None) -> Iterator[bytes]:
        """Yield all values, as keys() does."""
        for pair in self._pages(at):
            yield pair.value

    def items(self, *, at: At | None = None) -> Iterator[tuple[bytes, bytes]]:
        """Yield all keys with their values, as keys() does."""
        for pair in self._pages(at):
            yield pair.key, pair.value

    def _pages(self, at: At | None, *, keys_only: bool = False) -> Iterator[Pair]:
        request = pb.RangeRequest(
            key=ZERO, range_end=ZERO, limit=page_pairs, keys_only=keys_only, hold=at is not None
        )
        affinity = None if at is None else Affinity()
        while True:
            response = self._range(request, at, affinity=affinity)
            for pair in response.kvs:
                yield to_pair(pair)
            if not response.more or (start := behind(response.kvs[-1].key)) == ZERO:
                return
            request.key, at = start, None if at is None else response.revision

    def _fresh_node(self, key: bytes) -> Affinity:
        affinity = Affinity()
        if self._settings.linearizable or self._settings.read_your_writes:
            with suppress(NotFound):  # a deleted table has a history, too
                self._range(pb.RangeRequest(key=key, count_only=True), affinity=affinity)
        return affinity

    def _range(
        self,
        request: pb.RangeRequest,
        at: At | None = None,
        linearizable: bool | None = None,
        max_age_s: float | None = None,
        *,
        end_to_end: bool = False,
        affinity: Affinity | None = None,
    ) -> pb.RangeResponse:
        request.table = self.name
        request.linearizable, needs = self._recency(linearizable, max_age_s, end_to_end)
        response = self._read(READ, request.SerializeToString(), request.key, needs, at, affinity)
        return decode(response, pb.RangeResponse)

    def _read(
        self,
        path: str,
        request: bytes,
        key: bytes,
        needs: Metadata,
        at: At | None,
        affinity: Affinity | None = None,
    ) -> bytes:
        """Return the response to a read that starts at *key*."""
        if at is None:
            return self._read_fresh(path, request, key, needs, affinity, needs_revision=False)
        snapshot = to_snapshot(at, self.name)
        while True:
            moment = snapshot._moment
            dated = request + moment.encode(REVISION_FIELD[path])
            response = self._read_fresh(path, dated, key, needs, affinity, needs_revision=True)
            if snapshot._settle(moment.revision, compiled.codec.decode_revision(response)):
                return response

    def _read_fresh(
        self,
        path: str,
        request: bytes,
        key: bytes,
        needs: Metadata,
        affinity: Affinity | None,
        *,
        needs_revision: bool,
    ) -> bytes:
        """Return the response of a node that meets the freshness requirements in *needs*."""
        feature = feature_of(needs)
        call = partial(
            self._nodes.exchange,
            path,
            is_read=True,
            needs_revision=needs_revision or feature is features.END_TO_END_READS,
            affinity=affinity,
        )
        if not needs:
            return call(request)
        has_revision = needs[0][0] == MIN_REVISION
        timeout_s = self._settings.timeout_s
        until_s = clock.monotonic() + timeout_s
        try:
            first_s = timeout_s * waiting_share if has_revision else None
            return call(request, needs=needs, feature=feature, timeout_s=first_s)
        except (RevisionMissing, DeadlineExceeded) as error:
            if not has_revision:
                raise
            self._look_for_revision(key, error)
        except Unimplemented:  # a linearizable read meets any age within its cluster
            if feature is not features.MAX_AGE_READS:
                raise
        request, needs = request + LINEARIZABLE[path], unmet_by_linearizable(needs)
        left_s = until_s - clock.monotonic()
        return call(request, needs=needs, feature=feature_of(needs), timeout_s=left_s)

    def _look_for_revision(self, key: bytes, error: RegattaError) -> None:
        """Find out why nodes lack this client's last write, before a read is made linearizable.

        Forget that write if it is gone, as after a restore. Raises *error* if the check fails.
        """
        revision = self.revision
        question = pb.RangeRequest(table=self.name, key=key, count_only=True, linearizable=True)
        try:
            self._nodes.call(
                *(READ, question, pb.RangeResponse),
                is_read=True,
                needs=[(MIN_REVISION, str(revision))],
                timeout_s=self._settings.timeout_s * looking_share,
            )
        except RevisionMissing:  # even an up-to-date node lacks the revision
            self._revisions.forget(self.name, revision)
        except RegattaError:
            raise error from None

    def _recency(
        self, linearizable: bool | None, max_age_s: float | None, end_to_end: bool
    ) -> tuple[bool, Metadata]:
        """Return whether a read is linearizable, and metadata with its freshness requirements."""
        settings = self._settings
        if linearizable is None:
            linearizable = settings.linearizable and max_age_s is None
        if linearizable:  # it sees all writes that its cluster has
            return True, [end_to_end_age(max_age_s)] if end_to_end else ()
        needs = []
        if settings.read_your_writes and self.revision:
            needs.append((MIN_REVISION, str(self.revision)))
        if end_to_end:
            needs.append(end_to_end_age(max_age_s))
        elif max_age_s is not None:
            check_seconds("max_age_s", max_age_s)
            needs.append((MAX_AGE, f"{max_age_s:f}"))
        return False, needs

    # Writes. Only TTL renewals are ever sent twice.

    def put(
        self,
        key: Text,
        value: Text,
        *,
        previous: bool = False,
        ttl_s: float | None = None,
        keep_ttl: bool = False,
        if_revision: int | None = None,
    ) -> Written:
        """Store a key. With *previous*, the result includes the previous Pair.

        With *ttl_s*, the key expires after that many seconds unless it is renewed. With *keep_ttl*,
        it keeps its current expiry time. With neither, it never expires. Raises Aborted if the
        key's mod_revision differs from *if_revision*; use 0 for a key that must not exist.
        """
        if if_revision is not None:
            write = Put(key, value, previous=previous, ttl_s=ttl_s, keep_ttl=keep_ttl)
            done = self.txn(when=Key(key).mod_revision == if_revision, then=write)
            if not done.succeeded:
                raise Aborted(
                    f"revision mismatch for {to_bytes(key, 'key')!r:.100}: nothing was written",
                    reason=Reason.CONDITION_FAILED,
                    outcome=Outcome.NOT_APPLIED,
                )
            return Written(done.revision, done.results[0].pair)
        request = pb.PutRequest(
            table=self.name,
            key=to_bytes(key, "key"),
            value=to_bytes(value, "value"),
            prev_kv=previous,
            ttl_ms=to_ttl_ms(ttl_s),
            keep_ttl=keep_ttl,
        )
        if ttl_s is not None or keep_ttl:
            return self._put_with_ttl(request)
        response = self._write(PUT, request, pb.PutResponse)
        return Written(response.header.revision, previous_of(response))

    def _put_with_ttl(self, request: pb.PutRequest) -> Written:
        """Store a key with a TTL, in a transaction if possible: a Put cannot have a guard."""
        put = pb.RequestOp.Put(
            key=request.key,
            value=request.value,
            prev_kv=request.prev_kv,
            ttl_ms=request.ttl_ms,
            keep_ttl=request.keep_ttl,
        )
        txn = pb.TxnRequest(table=self.name, success=[pb.RequestOp(request_put=put)])
        feature = features.KEEP_TTL if put.keep_ttl else features.TTL
        if (done := self._write_guarded(txn, put.key, feature)) is not None:
            return Written(done.header.revision, to_result(done.responses[0]).pair)
        response = self._write(PUT, request, pb.PutResponse, feature=feature)
        return Written(response.header.revision, previous_of(response))

    def put_many(self, pairs: Pairs) -> int:
        """Store several keys atomically, and return the revision, or 0 if *pairs* is empty.

        This is a single request, subject to the limits of a transaction. update() has no limit.
        """
        writes = [(to_bytes(key, "key"), to_bytes(value, "value")) for key, value in each_of(pairs)]
        return (self._write_many(writes)).header.revision

    def put_if_absent(self, key: Text, value: Text, *, ttl_s: float | None = None) -> bool:
        """Store a key unless it exists, and return whether it was stored."""
        done = self.txn(when=Key(key).exists(), otherwise=Put(key, value, ttl_s=ttl_s))
        return not done.succeeded

    def touch(self, key: Text, ttl_s: float, *, add_ttl: bool = False) -> bool:
        """Keep a key for at least *ttl_s* seconds from now on, and return whether it was renewed.

        A key without a TTL is left as it is, unless *add_ttl* is set: then it expires, too. A touch
        never shortens a TTL, and changes no revision.
        """
        return self._touch(to_bytes(key, "key"), b"", ttl_s, add_ttl=add_ttl) > 0

    def renew(
        self, key: Text, ttl_s: float, create_revision: int, *, timeout_s: float | None = None
    ) -> bool:
        """Like touch(), but only if the key was created at *create_revision*."""
        key = to_bytes(key, "key")
        return self._touch(key, b"", ttl_s, create_revision, timeout_s) > 0

    def touch_range(
        self,
        *,
        ttl_s: float,
        prefix: Text | None = None,
        start: Text | None = None,
        end: Text | None = None,
        add_ttl: bool = False,
        everything: bool = False,
    ) -> int:
        """Touch the keys that begin with *prefix*, or from *start* up to *end*, or all of them.

        Return how many were renewed. *add_ttl* applies to all keys only if *everything* is set.
        """
        if add_ttl or everything:
            key, range_end = chosen_range(prefix, start, end, everything=everything)
        else:
            key, range_end = key_range(prefix, start, end)
        return self._touch(key, range_end, ttl_s, add_ttl=add_ttl)

    def _touch(
        self,
        key: bytes,
        range_end: bytes,
        ttl_s: float,
        create_revision: int = 0,
        timeout_s: float | None = None,
        *,
        add_ttl: bool = False,
    ) -> int:
        request = pb.TouchRequest(
            table=self.name,
            key=key,
            range_end=range_end,
            ttl_ms=to_ttl_ms(ttl_s),
            create_revision=create_revision,
            change_id=self._change_id,
        )
        feature = None
        if add_ttl and request.ttl_ms:
            request.ttl_ms, request.add_ttl_ms, feature = 0, request.ttl_ms, features.ADDED_TTL
        response = self._nodes.call(
            *("/regatta.v1.KV/Touch", request, pb.TouchResponse),
            is_renewal=not add_ttl,  # a late duplicate could add a TTL to the key's next value
            feature=feature,
            timeout_s=timeout_s,
        )
        self._note_step(response.header.revision)
        return response.touched

    def increment(self, key: Text, by: int = 1, *, ttl_s: float | None = None) -> int:
        """Add to a counter, and return its new value. A missing key counts as 0.

        With *ttl_s*, a counter that is new or has no TTL expires after that many seconds, and an
        expired one starts over; any other keeps its expiry time. Raises FailedPrecondition if the
        value is not an integer, or if the sum needs more than 64 bits.
        """
        check_count("by", by)
        if by is not None and not -(1 << 63) <= by < 1 << 63:
            raise ValueError("by: must be between -2**63 and 2**63 - 1")
        request = pb.IncrementRequest(
            table=self.name, key=to_bytes(key, "key"), by=by, ttl_ms=to_ttl_ms(ttl_s)
        )
        path, feature = "/regatta.v1.KV/Increment", None
        if request.ttl_ms:
            path, feature = "/regatta.v1.KV/IncrementWithTtl", features.COUNTER_TTL
        return (self._write(path, request, pb.IncrementResponse, feature=feature)).value

    def setdefault(self, key: Text, value: Text) -> bytes:
        """Store a key unless it exists, and return its resulting value."""
        done = self.txn(when=Key(key).exists(), then=Get(key), otherwise=Put(key, value))
        found = done.results[0].pair
        return to_bytes(value, "value") if found is None else found.value

    def update(self, pairs: Pairs) -> None:
        """Store any number of keys through a batch, which may use several transactions."""
        with self.batch() as batch:
            for key, value in each_of(pairs):
                batch.put(key, value)

    @overload
    def pop(self, key: Text) -> bytes: ...

    @overload
    def pop(self, key: Text, default: Default) -> bytes | Default: ...

    def pop(self, key: Text, default: object = MISSING) -> object:
        """Delete a key and return its value, or *default* if it is missing.

        Raises KeyNotFound if the key is missing and there is no *default*.
        """
        (deleted,) = (self.txn(then=Delete(key, previous=True))).results
        if deleted.pair is None and default is MISSING:
            raise not_found(key)
        return default if deleted.pair is None else deleted.pair.value

    def delete(self, key: Text) -> bool:
        """Delete a key, and return whether it existed."""
        return self._delete(to_bytes(key, "key"), b"", self._settings.timeout_s) > 0

    def delete_many(self, keys: Iterable[Text]) -> int:
        """Delete keys atomically, and return how many existed."""
        response = self._write_many([(key, None) for key in to_keys(keys)])
        return sum(result.response_delete_range.deleted for result in response.responses)

    def _remove(self, key: Text) -> None:
        if not self.delete(key):
            raise not_found(key)

    def delete_range(
        self,
        *,
        prefix: Text | None = None,
        start: Text | None = None,
        end: Text | None = None,
        everything: bool = False,
        timeout_s: float = delete_timeout_s,
    ) -> int:
        """Delete keys that begin with *prefix*, or from *start* up to *end*; return how many."""
        key, range_end = chosen_range(prefix, start, end, everything=everything)
        return self._delete(key, range_end, timeout_s)

    def _delete(self, key: bytes, range_end: bytes, timeout_s: float) -> int:
        request = pb.DeleteRangeRequest(table=self.name, key=key, range_end=range_end, count=True)
        response = self._write(
            "/regatta.v1.KV/DeleteRange", request, pb.DeleteRangeResponse, timeout_s=timeout_s
        )
        return response.deleted

    def txn(
        self,
        *,
        when: Condition | Iterable[Condition] = (),
        then: Operation | Iterable[Operation] = (),
        otherwise: Operation | Iterable[Operation] = (),
        at: At | None = None,
    ) -> TxnResult:
        """Run the operations in *then* if all conditions are true, else those in *otherwise*.

        The transaction is atomic: readers see the table either before or after it. Only a
        transaction without writes can run *at* a revision, a datetime or a Snapshot.
        """
        request = pb.TxnRequest(
            table=self.name,
            compare=to_compares(when),
            success=to_messages(then, "then"),
            failure=to_messages(otherwise, "otherwise"),
        )
        operations = [*request.success, *request.failure]
        is_read = all(operation.HasField("request_range") for operation in operations)
        if at is None:
            response = self._txn(request, is_read=is_read)
        elif is_read:
            response = self._txn_at(request, to_snapshot(at, self.name))
        else:
            raise ValueError("at: the transaction must have only Get and Scan operations")
        results = [to_result(result) for result in response.responses]
        return TxnResult(response.succeeded, results, response.header.revision)

    def _txn_at(self, request: pb.TxnRequest, snapshot: Snapshot) -> pb.TxnResponse:
        """Run a read-only transaction at a node that reads the snapshot's revision."""
        is_guarded = features.compares_revisions(request)
        while True:
            request.revision, request.time_ms = snapshot._moment
            response = self._nodes.call(
                *(TXN, request, pb.TxnResponse),
                is_read=True,
                needs=LARGE_RESPONSES,
                feature=features.guarded(features.REVISIONS) if is_guarded else None,
                needs_revision=True,
            )
            if snapshot._settle(request.revision, response.revision):
                return response

    def _txn(self, request: pb.TxnRequest, *, is_read: bool) -> pb.TxnResponse:
        """Run a transaction at a node that supports all its fields."""
        feature = None
        if put := features.first_ttl_put(request):
            feature = features.KEEP_TTL if put.keep_ttl else features.TTL
        if features.compares_revisions(request):
            feature = features.guarded(feature or features.REVISIONS)
        elif put and feature:
            # Prefer a compared key for the guard: the caller has permission to read it.
            key = request.compare[0].key if request.compare else put.key
            if (response := self._write_guarded(request, key, feature)) is not None:
                return response
        return self._write(
            TXN, request, pb.TxnResponse, is_read=is_read, needs=LARGE_RESPONSES, feature=feature
        )

    def _write_guarded(
        self, request: pb.TxnRequest, key: bytes, feature: Feature
    ) -> pb.TxnResponse | None:
        """Run a transaction with a guard on *key*, so that no old node can apply it.

        Return None if nothing was written and the write has to be sent without a guard.
        """
        unreadable = self._nodes.unreadable_until_s
        if clock.monotonic() < unreadable.get(self.name, 0.0):
            return None
        if request.ByteSize() > features.guarded_bytes_max:
            return None
        try:
            return self._write(
                *(TXN, features.with_guard(request, key), pb.TxnResponse),
                needs=LARGE_RESPONSES,
                feature=features.guarded(feature),
            )
        except RegattaError as error:
            if not features.may_be_due_to_guard(error):
                raise
            if isinstance(error, PermissionDenied):  # nodes log each denial
                unreadable[self.name] = clock.monotonic() + unguarded_s
            return None

    def _write_many(self, writes: Sequence[Write]) -> pb.TxnResponse:
        if not writes:
            return pb.TxnResponse()
        request = decode(compiled.codec.encode_writes(self.name, writes), pb.TxnRequest)
        return self._write(TXN, request, pb.TxnResponse)

    def _write(
        self,
        path: str,
        request: Message,
        response: type[Response],
        *,
        is_read: bool = False,
        needs: Metadata = (),
        feature: Feature | None = None,
        timeout_s: float | None = None,
    ) -> Response:
        known = self.revision
        if self._change_id and isinstance(request, pb.TxnRequest | pb.DeleteRangeRequest):
            request.change_id = self._change_id
        found = self._nodes.call(
            path,
            request,
            response,
            is_read=is_read,
            needs=needs,
            feature=feature,
            timeout_s=self._write_timeout_s if timeout_s is None else timeout_s,
        )
        revision = found.header.revision
        self._note_step(revision)
        self._revisions.note(self.name, revision, known)
        if self._settings.read_your_writes and revision:
            for mirror in self._revisions.mirrors(self.name):
                mirror.wait_for_write(written_ranges(request, found), revision)
        return found

    def _note_step(self, revision: int) -> None:
        self._last_step = revision
        if self._change_id == 0:
            self._change_id = revision

    def _without_mirrors(self) -> Table:
        """Return a handle whose writes do not wait for mirrors, which could outlast a TTL."""
        settings = self._settings._replace(read_your_writes=False, linearizable=True)
        return Table(self._nodes, settings, self.name, self._revisions)

    def _with_timeout(self, timeout_s: float) -> Table:
        """Return a handle with a shorter timeout for transactions, which the caller retries."""
        table = Table(self._nodes, self._settings, self.name, self._revisions)
        table._write_timeout_s = min(timeout_s, self._settings.timeout_s)
        return table

    def _wait_for_mirrors(self, key: bytes, revision: int) -> None:
        """Do the wait that _without_mirrors() skipped, once the key is being renewed."""
        if self._settings.read_your_writes:
            for mirror in self._revisions.mirrors(self.name):
                mirror.wait_for_write([(key, b"")], revision)

    def batch(self, *, max_pending: int = 256) -> Batch:
        """Return a batch that collects writes and sends up to *max_pending* of them at once."""
        return Batch(as_one_change(self), max_pending)

    # The operators of a dict.
    __iter__ = keys
    __contains__ = exists
    __len__ = count
    __setitem__ = put
    __delitem__ = _remove
    __reversed__ = None

    def __bool__(self) -> bool:
        """Return true even for an empty table: checking for keys would take a request."""
        return True


def not_found(key: Text) -> KeyNotFound:
    """Return the error for a missing key."""
    return KeyNotFound(f"key not found: {to_bytes(key, 'key')!r:.100}")
