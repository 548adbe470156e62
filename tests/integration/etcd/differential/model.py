"""A model of etcd 3.7's keys and leases, which keeps a copy of all pairs for each revision.

It follows what etcd does, also where that is surprising. Its methods are named as the client's.
"""

import operator
from collections.abc import Iterable
from dataclasses import dataclass

from grpc import StatusCode

from regatta.etcd.pb import rpc_pb2 as rpc
from regatta.etcd.pb.kv_pb2 import Event, KeyValue
from tests.integration.etcd.differential.differences import leave_out

OPERATIONS_MAX = 128
REQUEST_BYTES_MAX = 1536 * 1024
TTL_MIN_S = 2
TTL_MAX_S = 9_000_000_000
CHOSEN_LEASE_IDS = range(1 << 40, 1 << 41)
OPEN_END = b"\0"

Pairs = dict[bytes, KeyValue]
# For each key that a sorted range could return: the value that it is sorted by, and the pair.
Ranks = dict[bytes, tuple[object, KeyValue]]

SORT_FIELDS = ("key", "version", "create_revision", "mod_revision", "value")
COMPARE_FIELDS = ("version", "create_revision", "mod_revision", "value", "lease")
RELATIONS = (operator.eq, operator.gt, operator.lt, operator.ne)


@dataclass
class Refusal(Exception):
    """The status of a call that has failed."""

    code: StatusCode
    text: str

    def __str__(self) -> str:
        return f"{self.code.name}: {self.text}"


def invalid(text: str) -> Refusal:
    """Return etcd's error for an invalid argument."""
    return Refusal(StatusCode.INVALID_ARGUMENT, f"etcdserver: {text}")


def unreadable(state: str) -> Refusal:
    """Return etcd's error for a revision that is compacted or in the future."""
    return Refusal(StatusCode.OUT_OF_RANGE, f"etcdserver: mvcc: required revision {state}")


def unknown_lease() -> Refusal:
    """Return etcd's error for a lease that does not exist."""
    return Refusal(StatusCode.NOT_FOUND, "etcdserver: requested lease not found")


def covers(request, key: bytes) -> bool:
    """Return whether *key* is in the range of a message with a key and a range_end."""
    return bool(select(request, [key]))


def select(request, keys: Iterable[bytes]) -> list[bytes]:
    """Return those *keys* that are in the range of *request*, in ascending order."""
    start, end = request.key or b"\0", request.range_end
    if not end:
        return [start] if start in keys else []
    return sorted(key for key in keys if start <= key and (end == OPEN_END or key < end))


def has_filters(request: rpc.RangeRequest) -> bool:
    """Return whether a range restricts the revisions of its pairs."""
    modified = request.min_mod_revision or request.max_mod_revision
    return bool(modified or request.min_create_revision or request.max_create_revision)


def has_custom_order(request: rpc.RangeRequest) -> bool:
    """Return whether a range names an order, and another one than ascending keys."""
    ascends_by_key = (request.sort_target, request.sort_order) == (request.KEY, request.ASCEND)
    return request.sort_order != request.NONE and not ascends_by_key


def unwrap(operation: rpc.RequestOp):
    """Return the request in an operation of a transaction, or None if it is empty."""
    name = operation.WhichOneof("request")
    return getattr(operation, name) if name else None


def validate(request, operations_max: int = OPERATIONS_MAX) -> None:
    """Refuse a request that is invalid whatever the store holds."""
    if request is None:
        raise invalid("key not found")
    if isinstance(request, rpc.TxnRequest):
        count = max(len(request.compare), len(request.success), len(request.failure))
        if count > operations_max:
            raise invalid("too many operations in txn request")
        for part in (*request.compare, *map(unwrap, (*request.success, *request.failure))):
            validate(part, operations_max - count)
    elif not request.key:
        raise invalid("key is not provided")
    elif isinstance(request, rpc.RangeRequest):
        if request.sort_order not in range(3) or request.sort_target not in range(5):
            raise invalid("invalid sort option")
    elif isinstance(request, rpc.PutRequest):
        if request.ignore_value and request.value:
            raise invalid("value is provided")
        if request.ignore_lease and request.lease:
            raise invalid("lease is provided")


def check_duplicates(branch) -> tuple[set[bytes], list[rpc.DeleteRangeRequest]]:
    """Refuse a branch that changes a key twice; return the keys it puts, and its deletes.

    etcd overlooks two cases: a delete with an open end, and a delete in a nested transaction that
    follows the nested transaction with the put.
    """
    requests = [unwrap(operation) for operation in branch]
    deletes = [each for each in requests if isinstance(each, rpc.DeleteRangeRequest)]
    puts: set[bytes] = set()

    def add(keys: set[bytes]) -> None:
        closed = (each for each in deletes if each.range_end != OPEN_END)
        if keys & puts or any(select(each, keys) for each in closed):
            raise invalid("duplicate key given in txn request")
        puts.update(keys)

    for nested in requests:
        if isinstance(nested, rpc.TxnRequest):
            success_puts, success_deletes = check_duplicates(nested.success)
            failure_puts, failure_deletes = check_duplicates(nested.failure)
            add(success_puts | failure_puts)
            inner = success_deletes + failure_deletes
            if len(inner) > 1 and any(each.range_end == OPEN_END for each in inner):
                leave_out("open-ended delete in a nested transaction")
            deletes += inner
    for put in requests:
        if isinstance(put, rpc.PutRequest):
            add({put.key})
    return puts, deletes


class Model:
    """The state of an etcd with one member."""

    def __init__(self) -> None:
        self.revision = 1
        self.compacted = -1
        self.states: dict[int, Pairs] = {1: {}}
        self.events: dict[int, list[Event]] = {1: []}  # all with prev_kv, if there was a pair
        self.leases: dict[int, int] = {}  # the granted TTL by ID
        self.ranks: list[Ranks] = []  # one for each range that the last call has executed
        self._chosen_ids = iter(CHOSEN_LEASE_IDS)

    @property
    def pairs(self) -> Pairs:
        """The newest state."""
        return self.states[self.revision]

    def header(self) -> rpc.ResponseHeader:
        """Return a header with the newest revision."""
        return rpc.ResponseHeader(revision=self.revision)

    def call(self, method: str, request):
        """Return the response to a request, or its Refusal. Raises LeftOut."""
        self.ranks = []
        try:
            return getattr(self, method)(request)
        except Refusal as refusal:
            return refusal

    def range(self, request: rpc.RangeRequest) -> rpc.RangeResponse:
        """Serve Range."""
        validate(request)
        if request.revision > 0:
            self.check_readable(request.revision)
        return Transaction(self).range(request)

    def range_stream(self, request: rpc.RangeRequest) -> rpc.RangeResponse:
        """Serve RangeStream, and return all chunks as one."""
        validate(request)
        for is_used, what in (
            (has_custom_order(request), "custom sort orders"),
            (has_filters(request), "revision filters"),
        ):
            if is_used:
                raise Refusal(StatusCode.UNIMPLEMENTED, f"RangeStream does not support {what}")
        if request.sort_target != request.KEY:
            leave_out("RangeStream with a sort target but no order")
        return self.range(request)

    def put(self, request: rpc.PutRequest) -> rpc.PutResponse:
        """Serve Put."""
        return self._write(request)

    def delete_range(self, request: rpc.DeleteRangeRequest) -> rpc.DeleteRangeResponse:
        """Serve DeleteRange."""
        return self._write(request)

    def txn(self, request: rpc.TxnRequest) -> rpc.TxnResponse:
        """Serve Txn."""
        response = self._write(request)
        response.header.revision = self.revision
        return response

    def _write(self, request):
        validate(request)
        if isinstance(request, rpc.TxnRequest):
            check_duplicates(request.success)
            check_duplicates(request.failure)
        if request.ByteSize() > REQUEST_BYTES_MAX:
            raise invalid("request is too large")
        transaction = Transaction(self)
        transaction.check(request)
        response = transaction.execute(request)
        transaction.commit()
        return response

    def check_readable(self, revision: int) -> None:
        """Refuse a revision whose state is not known."""
        if revision > self.revision:
            raise unreadable("is a future revision")
        if revision < self.compacted:
            raise unreadable("has been compacted")

    def compact(self, request: rpc.CompactionRequest) -> rpc.CompactionResponse:
        """Serve Compact."""
        if request.revision <= self.compacted:
            raise unreadable("has been compacted")
        self.check_readable(request.revision)
        events = self.events.get(request.revision, [])
        if len({event.kv.key for event in events}) < len(events):
            leave_out("compaction at a key's double change")
        self.compacted = request.revision
        for revision in [each for each in self.states if each < self.compacted]:
            del self.states[revision], self.events[revision]
        for event in events:
            event.ClearField("prev_kv")
        return rpc.CompactionResponse(header=self.header())

    def lease_grant(self, request: rpc.LeaseGrantRequest) -> rpc.LeaseGrantResponse:
        """Serve LeaseGrant."""
        if request.TTL > TTL_MAX_S:
            raise Refusal(StatusCode.OUT_OF_RANGE, "etcdserver: too large lease TTL")
        if request.ID in self.leases:
            raise Refusal(StatusCode.FAILED_PRECONDITION, "etcdserver: lease already exists")
        lease_id = request.ID or next(self._chosen_ids)
        self.leases[lease_id] = max(request.TTL, TTL_MIN_S)
        return rpc.LeaseGrantResponse(header=self.header(), ID=lease_id, TTL=self.leases[lease_id])

    def lease_revoke(self, request: rpc.LeaseRevokeRequest) -> rpc.LeaseRevokeResponse:
        """Serve LeaseRevoke."""
        if self.leases.pop(request.ID, None) is None:
            raise unknown_lease()
        transaction = Transaction(self)
        for key in self._keys_of(request.ID):
            transaction.execute(rpc.DeleteRangeRequest(key=key))
        transaction.commit()
        return rpc.LeaseRevokeResponse(header=self.header())

    def lease_keep_alive(self, request: rpc.LeaseKeepAliveRequest) -> rpc.LeaseKeepAliveResponse:
        """Serve one request of LeaseKeepAlive."""
        ttl_s = self.leases.get(request.ID, 0)
        return rpc.LeaseKeepAliveResponse(header=self.header(), ID=request.ID, TTL=ttl_s)

    def lease_time_to_live(
        self, request: rpc.LeaseTimeToLiveRequest
    ) -> rpc.LeaseTimeToLiveResponse:
        """Serve LeaseTimeToLive, as if no time had passed."""
        response = rpc.LeaseTimeToLiveResponse(header=self.header(), ID=request.ID, TTL=-1)
        if request.ID in self.leases:
            response.TTL = response.grantedTTL = self.leases[request.ID]
            response.keys.extend(self._keys_of(request.ID) if request.keys else ())
        return response

    def lease_leases(self, _: rpc.LeaseLeasesRequest) -> rpc.LeaseLeasesResponse:
        """Serve LeaseLeases."""
        leases = [rpc.LeaseStatus(ID=each) for each in sorted(self.leases)]
        return rpc.LeaseLeasesResponse(header=self.header(), leases=leases)

    def _keys_of(self, lease_id: int) -> list[bytes]:
        return sorted(key for key, pair in self.pairs.items() if pair.lease == lease_id)


class Transaction:
    """The operations of one call. The model does not change until commit()."""

    def __init__(self, model: Model) -> None:
        self._model = model
        self._pairs = dict(model.pairs)
        self._events: list[Event] = []

    def commit(self) -> None:
        """Make the changes a new revision, if there are any."""
        if self._events:
            model = self._model
            model.revision += 1
            model.states[model.revision] = self._pairs
            model.events[model.revision] = self._events

    def check(self, request) -> None:
        """Refuse a request that cannot run on the state before the transaction."""
        model = self._model
        if isinstance(request, rpc.TxnRequest):
            for operation in request.success if self._succeeds(request) else request.failure:
                self.check(unwrap(operation))
        elif isinstance(request, rpc.RangeRequest) and request.revision:
            if request.revision < min(model.compacted, 0):
                leave_out("negative revision in a transaction")
            model.check_readable(request.revision)
        elif isinstance(request, rpc.PutRequest):
            if request.lease and request.lease not in model.leases:
                raise unknown_lease()
            if (request.ignore_value or request.ignore_lease) and request.key not in model.pairs:
                raise invalid("key not found")

    def execute(self, request):
        """Run a request that has passed check(), and return its response."""
        if isinstance(request, rpc.RangeRequest):
            return self.range(request)
        if isinstance(request, rpc.PutRequest):
            return self._put(request)
        if isinstance(request, rpc.DeleteRangeRequest):
            return self._delete(request)
        response = rpc.TxnResponse(header={}, succeeded=self._succeeds(request))
        for operation in request.success if response.succeeded else request.failure:
            name = operation.WhichOneof("request").replace("request", "response")
            response.responses.add(**{name: self.execute(unwrap(operation))})
        return response

    def _header(self) -> rpc.ResponseHeader:
        return rpc.ResponseHeader(revision=self._model.revision + bool(self._events))

    def _succeeds(self, request: rpc.TxnRequest) -> bool:
        return all(map(self._holds, request.compare))

    def _holds(self, compare: rpc.Compare) -> bool:
        before = self._model.pairs
        pairs = [before[key] for key in select(compare, before)]
        if not pairs and compare.target == compare.VALUE:
            return False
        if compare.result not in range(len(RELATIONS)):
            return True
        relation = RELATIONS[compare.result]
        if compare.target not in range(len(COMPARE_FIELDS)):
            return relation(0, 0)
        field = COMPARE_FIELDS[compare.target]
        wanted = getattr(compare, field)
        found = [getattr(pair, field) for pair in pairs or [KeyValue()]]
        if field == "lease" and relation in (operator.gt, operator.lt):
            for lease_id in found:
                low, high = sorted((lease_id, wanted))
                if 0 < low < high and (low in CHOSEN_LEASE_IDS or high in CHOSEN_LEASE_IDS):
                    leave_out("order of chosen lease IDs")
        return all(relation(each, wanted) for each in found)

    def range(self, request: rpc.RangeRequest) -> rpc.RangeResponse:
        """Read a range at a readable revision."""
        state = self._model.states[request.revision] if request.revision > 0 else self._pairs
        keys = select(request, state)
        response = rpc.RangeResponse(header=self._header(), count=len(keys))
        if request.count_only:
            keys = []
        lacks_order = request.sort_target != request.KEY and request.sort_order == request.NONE
        if lacks_order and not has_filters(request) and 0 < request.limit < len(keys) - 1:
            leave_out("limit with a sort target but no order")
        pairs = [state[key] for key in keys if _passes_filters(request, state[key])]
        rank = operator.attrgetter(SORT_FIELDS[request.sort_target])
        pairs.sort(key=rank, reverse=request.sort_order == request.DESCEND)
        ranks = {pair.key: (rank(pair), _as_returned(request, pair)) for pair in pairs}
        self._model.ranks.append(ranks)
        response.more = 0 < request.limit < len(pairs)
        returned = [pair for _, pair in ranks.values()]
        response.kvs.extend(returned[: request.limit] if response.more else returned)
        return response

    def _put(self, request: rpc.PutRequest) -> rpc.PutResponse:
        old = self._pairs.get(request.key)
        if old is None and (request.ignore_value or request.ignore_lease):
            leave_out("keeping part of a deleted pair")
        revision = self._model.revision + 1
        self._pairs[request.key] = new = KeyValue(
            key=request.key,
            create_revision=old.create_revision if old else revision,
            mod_revision=revision,
            version=old.version + 1 if old else 1,
            value=old.value if request.ignore_value else request.value,
            lease=old.lease if request.ignore_lease else request.lease,
        )
        self._events.append(Event(kv=new, prev_kv=old))
        return rpc.PutResponse(header=self._header(), prev_kv=old if request.prev_kv else None)

    def _delete(self, request: rpc.DeleteRangeRequest) -> rpc.DeleteRangeResponse:
        deleted = [self._pairs.pop(key) for key in select(request, self._pairs)]
        for pair in deleted:
            tombstone = KeyValue(key=pair.key, mod_revision=self._model.revision + 1)
            before = self._model.pairs.get(pair.key)
            self._events.append(Event(type=Event.DELETE, kv=tombstone, prev_kv=before))
        previous = deleted if request.prev_kv else ()
        return rpc.DeleteRangeResponse(
            header=self._header(), deleted=len(deleted), prev_kvs=previous
        )


def _passes_filters(request: rpc.RangeRequest, pair: KeyValue) -> bool:
    bounds = (
        (request.min_mod_revision, pair.mod_revision, request.max_mod_revision),
        (request.min_create_revision, pair.create_revision, request.max_create_revision),
    )
    return all(low <= revision <= (high or revision) for low, revision, high in bounds)


def _as_returned(request: rpc.RangeRequest, pair: KeyValue) -> KeyValue:
    if not request.keys_only:
        return pair
    return KeyValue(
        key=pair.key,
        create_revision=pair.create_revision,
        mod_revision=pair.mod_revision,
        version=pair.version,
        # etcd serves keys from its index, which has no leases, unless it has to sort by value.
        lease=pair.lease if request.sort_target == request.VALUE else 0,
    )
