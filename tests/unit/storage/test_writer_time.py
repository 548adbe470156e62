"""Applies the largest command of each kind; bench/latency/test_cpu_writer.py limits their time."""

import pytest

from tests.unit.storage import largest
from tests.unit.storage.largest import Timed

pytestmark = pytest.mark.long

applier = largest.applier


def test_largest_put_is_applied(applier: Timed) -> None:
    largest.largest_put(applier)
    largest.largest_put(applier)  # returns the first value


def test_transaction_with_most_operations_is_applied(applier: Timed) -> None:
    largest.most_operations(applier)


def test_transaction_with_largest_comparison_is_applied(applier: Timed) -> None:
    largest.most_compared(applier)


def test_transaction_with_largest_count_is_applied(applier: Timed) -> None:
    largest.most_counted(applier)


def test_transaction_with_largest_delete_is_applied(applier: Timed) -> None:
    largest.most_deleted(applier)


def test_large_delete_with_previous_values_is_applied(applier: Timed) -> None:
    largest.delete_with_previous_pairs(applier)


def test_full_step_of_range_delete_is_applied(applier: Timed) -> None:
    largest.delete_step(applier)
    largest.delete_step(applier, prev_kvs=True)


def test_oversized_transactions_are_rejected(applier: Timed) -> None:
    largest.refused_comparison(applier)
    largest.refused_ranges(applier)
