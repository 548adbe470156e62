"""Runs transactions. A Put or a DeleteRange is a transaction with one operation.

Replicas run a transaction from its log entry alone: they cannot read the history, which differs
between them, and watchers need each value in the entry. So the node that proposes it reads earlier
revisions and kept values beforehand. It also sorts ranges, afterwards.
"""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from copy import copy
from functools import partial
from typing import TypeVar

from regatta.base import limits
from regatta.base.errors import Aborted, InvalidArgument, OutOfRange, Reason, ResourceExhausted
from regatta.etcd import errors
from regatta.etcd._reads import EtcdReadTxn
from regatta.etcd.callers import Caller
from regatta.etcd.key_space import KeySpace
from regatta.etcd.lease_keys import require_use
from regatta.etcd.pb.rpc_pb2 import (
    Compare,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    RangeResponse,
    RequestOp,
    TxnRequest,
    TxnResponse,
)
from regatta.etcd.ranges import TOO_MUCH_TO_HOLD, Ranges, needs_sorting, sort_response, unsorted
from regatta.etcd.request_limits import RequestLimits
from regatta.etcd.validation import NOTHING, check_request, make_storable, parts_of, request_of
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.tables.engine import ReadSnapshot

T = TypeVar("T")
Place = tuple[int, ...]  # of an operation: for each level, its branch and its index

inline_bytes_max = 4 * limits.KIB  # larger messages are walked in a thread


class Plan:
    """A validated request, rewritten to the form that replicas run."""

    def __init__(self, request: TxnRequest, caller: Caller, allowed: RequestLimits) -> None:
        """Raise InvalidArgument or PermissionDenied. Thread-safe."""
        check_request(request, allowed.txn_operations)
        caller.check(request)
        self.request = copy(request)
        self.request.DiscardUnknownFields()
        self.writes = self.adds_data = self.has_ranges = False
        self.is_serializable = True
        self.value_bytes = 0  # of the largest value
        # The ranges that are completed here, as they were requested.
        self.sorted: dict[Place, RangeRequest] = {}
        self.earlier: dict[Place, tuple[RangeRequest, RangeRequest]] = {}  # and in the request
        self.kept_values: list[PutRequest] = []
        self.leases: set[int] = set()
        for part in parts_of(self.request):
            self._note(part)
        for place, read in ranges_in(self.request):
            self._rewrite(place, read)

    def _note(self, part: Compare | RangeRequest | PutRequest | DeleteRangeRequest) -> None:
        if isinstance(part, PutRequest):
            self.writes = self.adds_data = True
            self.value_bytes = max(self.value_bytes, len(part.value))
            if part.lease:
                self.leases.add(part.lease)
            if part.ignore_value:
                self.kept_values.append(part)
            return
        make_storable(part)
        self.has_ranges |= bool(part.range_end)
        self.writes |= isinstance(part, DeleteRangeRequest)
        self.is_serializable &= not isinstance(part, RangeRequest) or part.serializable

    def _rewrite(self, place: Place, read: RangeRequest) -> None:
        if read.revision > 0:
            self.earlier[place] = copy(read), read
            read.key, read.range_end = NOTHING
        elif needs_sorting(read):
            self.sorted[place] = copy(read)
            read.CopyFrom(unsorted(read))
        read.revision = 0


class Transactions:
    """Runs the transactions of a key space."""

    def __init__(self, space: KeySpace, ranges: Ranges) -> None:
        self._space, self._ranges = space, ranges

    async def run(self, request: TxnRequest, caller: Caller) -> TxnResponse:
        """Return the response to a request."""
        size, allowed = request.ByteSize(), self._space.request_limits
        plan = await sized(size, lambda: Plan(request, caller, allowed))
        if plan.writes and size > allowed.write_bytes:
            raise InvalidArgument(errors.REQUEST_TOO_LARGE)
        if plan.value_bytes > limits.value_bytes_max:
            raise InvalidArgument(
                f"value has {plan.value_bytes} bytes, but Regatta stores at most "
                f"{limits.value_bytes_max}: divide it among several keys"
            )
        if plan.leases:
            await require_use(self._space, plan.leases, caller)
        if plan.writes:
            local = partial(self._run_here, plan, caller)
            return await self._space.write("Txn", request, TxnResponse, caller, local)
        # As in etcd, a nested transaction is always linearizable.
        is_flat = all(
            operation.HasField("request_range")
            for operation in (*request.success, *request.failure)
        )
        await self._space.catch_up(serializable=plan.is_serializable and is_flat)
        return await self._run_here(plan, caller)

    async def _run_here(self, plan: Plan, caller: Caller) -> TxnResponse:
        if plan.writes and plan.earlier:
            await self._space.catch_up()
        if not plan.earlier:
            try:
                return await self._run(plan, caller, limits.etcd_small_bytes_max)
            except ResourceExhausted as error:
                if error.reason != Reason.RESPONSE_TOO_LARGE:
                    raise
        async with caller.reserve(limits.txn_response_bytes_max):
            return await self._run(plan, caller, limits.txn_response_bytes_max)

    async def _run(self, plan: Plan, caller: Caller, size_max: int) -> TxnResponse:
        earlier = await self._read_earlier(plan, caller)
        run = self._write if plan.writes else self._read
        revision, encoded = await run(plan, caller, size_max)
        response = TxnResponse.FromString(encoded)
        if plan.sorted or earlier:
            await sized(len(encoded), lambda: complete(response, (), plan.sorted, earlier))
        response.header.CopyFrom(self._space.header(revision))
        return response

    async def _read_earlier(self, plan: Plan, caller: Caller) -> dict[Place, RangeResponse]:
        """Read the ranges at earlier revisions. One that cannot be read fails if it is reached."""
        found, size = {}, 0
        for place, (asked, logged) in plan.earlier.items():
            try:
                found[place] = await self._ranges.whole(asked, caller)
            except OutOfRange as error:
                logged.revision = -1 if error.reason == Reason.REVISION_COMPACTED else 1
                continue
            if (size := size + found[place].ByteSize()) > limits.etcd_held_bytes_max:
                raise ResourceExhausted(TOO_MUCH_TO_HOLD)
            await asyncio.sleep(0)
        return found

    async def _read(self, plan: Plan, caller: Caller, size_max: int) -> tuple[int, bytes]:
        encoded = plan.request.SerializeToString()

        def start(snapshot: ReadSnapshot) -> tuple[int, EtcdReadTxn]:
            table = self._space.state(snapshot)
            changed = table.meta.key_space.changed
            return changed, EtcdReadTxn(snapshot, table.table_id, changed, encoded, size_max)

        def read_short(snapshot: ReadSnapshot) -> tuple[int, bytes]:
            changed, read = start(snapshot)
            read.work(0)
            return changed, read.result()

        engine, parts = self._space.engine, plan.request
        is_short = len(encoded) <= inline_bytes_max and size_max <= limits.etcd_small_bytes_max
        is_short &= not (plan.has_ranges or parts.compare)  # a compared value may be large
        if is_short and (found := await engine.loader.read(read_short, caller.client)):
            return found
        async with engine.reading(caller.client) as reading:
            changed, read = await reading.begin(start)
            return changed, read.result()

    async def _write(self, plan: Plan, caller: Caller, size_max: int) -> tuple[int, bytes]:
        spare_bytes = limits.value_bytes_max
        if plan.kept_values:
            spare_bytes += self._space.request_limits.write_bytes - plan.request.ByteSize()
        while True:
            command = Command(type=Command.ETCD_TXN, answer_bytes_max=size_max)
            command.pairs_max = limits.delete_step_pairs_max if plan.has_ranges else 0
            command.batch.extend(await self._supply_values(plan.kept_values, spare_bytes, caller))
            command.etcd_txn = plan.request.SerializeToString()
            with suppress(Aborted):  # a kept value has changed
                result = await self._space.propose(command, caller, adds_data=plan.adds_data)
                return result.number, result.etcd_response

    async def _supply_values(
        self, puts: Sequence[PutRequest], spare_bytes: int, caller: Caller
    ) -> list[KeyValue]:
        """Give puts the current values of their keys; return the revisions that must still hold."""
        guards, size = [], 0
        for put in puts:
            found = (await self._ranges.whole(RangeRequest(key=put.key), caller)).kvs
            put.ignore_value, put.value = not found, found[0].value if found else b""
            guards.append(KeyValue(key=put.key, mod_revision=found[0].mod_revision if found else 0))
            if (size := size + len(put.value)) > spare_bytes:
                raise InvalidArgument(errors.REQUEST_TOO_LARGE)
            await asyncio.sleep(0)
        return guards


async def sized(size: int, work: Callable[[], T]) -> T:
    """Run *work* on a message of *size* bytes: in a thread if that may take long."""
    return work() if size <= inline_bytes_max else await asyncio.to_thread(work)


def ranges_in(txn: TxnRequest, above: Place = ()) -> Iterator[tuple[Place, RangeRequest]]:
    """Yield the ranges of both branches, including those of nested transactions."""
    branches: list[tuple[bool, Sequence[RequestOp]]] = [(True, txn.success), (False, txn.failure)]
    for succeeded, branch in branches:
        for index, operation in enumerate(branch):
            request, place = request_of(operation), (*above, succeeded, index)
            if isinstance(request, TxnRequest):
                yield from ranges_in(request, place)
            elif isinstance(request, RangeRequest):
                yield place, request


def complete(
    response: TxnResponse,
    above: Place,
    to_sort: dict[Place, RangeRequest],
    earlier: dict[Place, RangeResponse],
) -> None:
    """Sort the ranges of a response, and fill in those at earlier revisions."""
    for index, operation in enumerate(response.responses):
        place, read = (*above, response.succeeded, index), operation.response_range
        if operation.HasField("response_txn"):
            complete(operation.response_txn, place, to_sort, earlier)
        elif place in to_sort:
            sort_response(read, to_sort[place])
        elif place in earlier:
            earlier[place].ClearField("header")
            read.MergeFrom(earlier[place])
