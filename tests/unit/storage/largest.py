"""The largest command of each kind. Each case applies it once, and returns the CPU time it took."""

import os
import threading
import time
from collections.abc import Iterator

import pytest

from regatta.base import limits
from regatta.base.errors import Code
from regatta.pb.mvcc_pb2 import Command, CommandResult, Compare, KeyValue, RequestOp, Txn
from regatta.storage import StateMachine
from regatta.storage._env import Environment
from tests.unit.storage.storage import Applier, delete, put

PAIR_COUNT = 110_000
OPERATIONS = 10_000


class Timed(Applier):
    """An Applier that measures the data thread's CPU time."""

    def __init__(self, machine: StateMachine, thread: threading.Thread) -> None:
        super().__init__(machine)
        assert thread.ident is not None
        self._clock = time.pthread_getcpuclockid(thread.ident)
        self.result = CommandResult()  # of the last command that `cpu_s` has applied
        self.failure_branch = False

    def cpu_s(self, command: Command, expected: int = Code.OK) -> float:
        """Apply a command, check its result code, and return the data thread's CPU time for it."""
        before = time.clock_gettime(self._clock)
        ((code, self.failure_branch, payload),) = self.apply(command)
        after = time.clock_gettime(self._clock)
        assert code == expected, payload
        self.result = CommandResult.FromString(b"" if code else payload)
        return after - before

    def fill(self, count: int) -> None:
        """Write the first *count* keys of the table."""
        for begin in range(0, count, 10_000):
            self.apply(filling(begin, begin + 10_000))


@pytest.fixture(scope="module")
def applier(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Timed]:
    environment = Environment(tmp_path_factory.mktemp("data"), checkpointed=True)
    descriptor = os.eventfd(0)
    machine = StateMachine(environment, descriptor)
    thread = threading.Thread(target=machine.run, daemon=True)
    thread.start()
    made = Timed(machine, thread)
    made.fill(PAIR_COUNT)
    yield made
    machine.close()
    thread.join()
    environment.close()
    os.close(descriptor)


def key(number: int) -> bytes:
    return b"k%06d" % number


def filling(begin: int, end: int) -> Command:
    pairs = [KeyValue(key=key(number), value=bytes(100)) for number in range(begin, end)]
    return Command(type=Command.PUT_BATCH, batch=pairs)


def txn(*operations: RequestOp, compare: tuple[Compare, ...] = ()) -> Command:
    return Command(type=Command.TXN, txn=Txn(compare=compare, success=operations))


ONE_PUT = RequestOp(request_put=RequestOp.Put(key=b"one"))


def op_put(number: int) -> RequestOp:
    return RequestOp(request_put=RequestOp.Put(key=key(number), value=bytes(100), prev_kv=True))


def largest_put(applier: Timed) -> float:
    command = put(b"large", bytes(limits.value_bytes_max), prev_kvs=True)
    return applier.cpu_s(command)


def most_operations(applier: Timed) -> float:
    apart = [op_put(number * 7919 % PAIR_COUNT) for number in range(OPERATIONS)]
    return applier.cpu_s(txn(*apart))


def most_compared(applier: Timed) -> float:
    end = key(limits.txn_compare_pairs_max)
    compare = Compare(key=key(0), range_end=end, value=b"x", result=Compare.NOT_EQUAL)
    return applier.cpu_s(txn(ONE_PUT, compare=(compare,)))


def most_counted(applier: Timed) -> float:
    end = key(limits.txn_write_pairs_max - 10)
    count = RequestOp(request_range=RequestOp.Range(key=key(0), range_end=end, count_only=True))
    return applier.cpu_s(txn(ONE_PUT, count))


def most_deleted(applier: Timed) -> float:
    end = key(limits.txn_write_pairs_max - 10)
    deletion = RequestOp.DeleteRange(key=key(0), range_end=end, count=True)
    everything = RequestOp(request_delete_range=deletion)
    took_s = applier.cpu_s(txn(ONE_PUT, everything))
    applier.fill(PAIR_COUNT)
    return took_s


def delete_with_previous_pairs(applier: Timed) -> float:
    took_s = applier.cpu_s(delete(key(0), key(30_000), prev_kvs=True))
    applier.fill(30_000)
    return took_s


def delete_step(applier: Timed, *, prev_kvs: bool = False) -> float:
    step = delete(b"s", b"t", prev_kvs=prev_kvs)
    step.pairs_max = limits.delete_step_pairs_max
    for begin in range(0, limits.delete_step_pairs_max, 10_000):
        short = [KeyValue(key=b"s%06d" % i) for i in range(begin, begin + 10_000)]
        applier.apply(Command(type=Command.PUT_BATCH, batch=short))
    return applier.cpu_s(step)


def refused_comparison(applier: Timed) -> float:
    too_much = Compare(key=b"k", range_end=b"l", value=b"x", result=Compare.NOT_EQUAL)
    return applier.cpu_s(txn(ONE_PUT, compare=(too_much,)), Code.RESOURCE_EXHAUSTED)


def refused_ranges(applier: Timed) -> float:
    everything = RequestOp(request_range=RequestOp.Range(key=b"k", range_end=b"l"))
    puts = [op_put(number * 7919 % PAIR_COUNT) for number in range(5_000)]
    return applier.cpu_s(txn(*puts, *[everything] * 5), Code.RESOURCE_EXHAUSTED)
