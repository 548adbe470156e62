"""Runs a function in a process of its own, which has nothing of what other tests left in this one.

A fork of this process would have it: clients of gRPC and Kafka whose threads are gone, for which it
waits for ever when it cleans up.
"""

import multiprocessing
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from typing import TypeVar

T = TypeVar("T")

fresh = multiprocessing.get_context("spawn")


def run_apart(work: Callable[..., T], *arguments: object) -> T:
    """Return what *work* returns, a function of a module."""
    with ProcessPoolExecutor(1, fresh) as pool:
        return pool.submit(work, *arguments).result()
