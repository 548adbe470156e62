"""The largest command of each kind is applied; bench/latency/test_cpu_writer.py bounds its time."""

import pytest

from tests.unit.storage import largest
from tests.unit.storage.largest import Timed

pytestmark = pytest.mark.long

applier = largest.applier


def test_the_largest_put(applier: Timed) -> None:
    largest.largest_put(applier)
    largest.largest_put(applier)  # returns the first value


def test_a_transaction_of_the_most_operations(applier: Timed) -> None:
    largest.most_operations(applier)


def test_a_transaction_that_compares_the_most(applier: Timed) -> None:
    largest.most_compared(applier)


def test_a_transaction_that_counts_the_most(applier: Timed) -> None:
    largest.most_counted(applier)


def test_a_transaction_that_deletes_the_most(applier: Timed) -> None:
    largest.most_deleted(applier)


def test_a_delete_that_shows_what_it_deletes(applier: Timed) -> None:
    largest.delete_with_previous_pairs(applier)


def test_a_step_of_a_long_delete(applier: Timed) -> None:
    largest.delete_step(applier)
    largest.delete_step(applier, prev_kvs=True)


def test_what_is_refused(applier: Timed) -> None:
    largest.refused_comparison(applier)
    largest.refused_ranges(applier)
