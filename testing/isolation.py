"""Runs a function in a new process that inherits no state from earlier tests.

A fork would inherit gRPC and Kafka clients without their threads, and would wait for those
threads forever during cleanup.
"""

import multiprocessing
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from typing import TypeVar

T = TypeVar("T")

fresh = multiprocessing.get_context("spawn")


def run_apart(work: Callable[..., T], *arguments: object) -> T:
    """Run *work*, a module-level function, in a new process and return its result."""
    with ProcessPoolExecutor(1, fresh) as pool:
        return pool.submit(work, *arguments).result()
