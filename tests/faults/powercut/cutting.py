"""Writes the files that survive each cut, and runs a check on them."""

import multiprocessing
import random
import shutil
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from multiprocessing.connection import Connection
from pathlib import Path
from types import TracebackType
from typing import Self

from testing.waiting import TIMEOUT_S

CHECKS_AT_ONCE = 2

# Each child is forked from a process that has imported everything and opened no environment.
processes = multiprocessing.get_context("forkserver")
processes.set_forkserver_preload(
    ["tests.faults.powercut.check", "tests.faults.powercut.cluster_check"]
)


def problem_in_child(check: Callable[..., None], *arguments: object) -> str:
    """Call *check* in a child process; return its error, or "" if it passes."""
    here, there = processes.Pipe(duplex=False)
    child = processes.Process(target=send_problem, args=(there, check, arguments))
    child.start()
    there.close()
    try:
        return str(here.recv()) if here.poll(TIMEOUT_S) else "startup hangs"
    except EOFError:
        child.join()
        return f"the process exited with {child.exitcode}"
    finally:
        child.kill()
        child.join()
        here.close()


def send_problem(
    outcome: Connection, check: Callable[..., None], arguments: tuple[object, ...]
) -> None:
    """Send "" if *check* passes, and its error otherwise."""
    try:
        check(*arguments)
    except BaseException as error:
        outcome.send(f"{type(error).__name__}: {error}")
    else:
        outcome.send("")


def lay_out(tree: dict[Path, bytes | None], root: Path, chance: random.Random) -> None:
    """Write the files that survived a cut to *root*."""
    for path, contents in tree.items():
        place = root / path
        if contents is None:
            place.mkdir()
            continue
        place.touch(mode=0o600)  # the mode that nodes use
        if path.name == "lock.mdb":
            # Written through a memory map, which the trace does not show: it may hold anything.
            place.write_bytes(chance.choice((b"", contents, chance.randbytes(len(contents)))))
        else:
            place.write_bytes(contents)


class Checks:
    """Runs the checks of cuts, a few at a time; leaving the context waits for all of them."""

    def __init__(self) -> None:
        self.problems: list[str] = []
        self._threads = ThreadPoolExecutor(CHECKS_AT_ONCE)
        self._waiting: deque[Future[None]] = deque()

    def add(self, name: str, root: Path, check: Callable[[], str]) -> None:
        """Schedule *check* for the files under *root*, which are removed afterwards."""
        self._waiting.append(self._threads.submit(self._run, name, root, check))
        if len(self._waiting) > CHECKS_AT_ONCE:
            self._waiting.popleft().result()

    def _run(self, name: str, root: Path, check: Callable[[], str]) -> None:
        if problem := check():
            self.problems.append(f"{name}: {problem}")
        shutil.rmtree(root)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._threads.shutdown()
        while self._waiting:
            self._waiting.popleft().result()
