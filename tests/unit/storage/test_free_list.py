"""Counting the runs of contiguous pages in LMDB's free list."""

import random
from mmap import PAGESIZE

import pytest

from regatta.storage import StateMachine
from testing.waiting import wait_until
from tests.unit.storage.storage import Applier, checkpointing, delete, put, running

VALUE_COUNT = 200


@pytest.mark.parametrize(("value_pages", "run_class"), [(1, 0), (5, 2), (70, 6)])
def test_deleted_values_become_runs_at_a_checkpoint(tmp_path, value_pages, run_class):
    def checkpoint():
        applier.apply(put(b"other"))
        checkpointer.ask(at_once=True)
        wait_until(lambda: checkpointer.durable == machine.committed)

    value = random.Random(0).randbytes(value_pages * PAGESIZE - 100)
    with (
        running(StateMachine, tmp_path / "data") as machine,
        checkpointing(machine) as checkpointer,
    ):
        machine.limit_history(0)
        applier, environment = Applier(machine), machine.environment
        applier.apply(*[put(b"%d/%03d" % (n % 2, n), value) for n in range(VALUE_COUNT)])
        applier.apply(delete(b"0/", b"1/"))
        checkpoint()
        runs = environment.free_run_pages(1 << 20)
        assert sum(runs) == environment.free_page_count()
        assert runs[run_class] >= 0.9 * value_pages * VALUE_COUNT / 2
        assert sum(environment.free_run_pages(10)) == 10

        applier.apply(delete(b"1/", b"2/"))
        checkpoint()
        runs = environment.free_run_pages(1 << 20)
        assert sum(runs) == environment.free_page_count()
        assert sum(runs[run_class + 3 :]) >= 0.8 * value_pages * VALUE_COUNT
