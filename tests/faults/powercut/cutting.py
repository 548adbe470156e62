"""What is done with every cut: its files are laid out, and somebody looks at them."""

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

# Each child is a fork of a process that has imported everything and opened nothing.
processes = multiprocessing.get_context("forkserver")
processes.set_forkserver_preload(
    ["tests.faults.powercut.check", "tests.faults.powercut.cluster_check"]
)


def problem_in_child(check: Callable[..., None], *arguments: object) -> str:
    """Call *check* in a process of its own; return what is wrong, or ""."""
    here, there = processes.Pipe(duplex=False)
    child = processes.Process(target=send_problem, args=(there, check, arguments))
    child.start()
    there.close()
    try:
        return str(here.recv()) if here.poll(TIMEOUT_S) else "the start hangs"
    except EOFError:
        child.join()
        return f"the process ended with {child.exitcode}"
    finally:
        child.kill()
        child.join()
        here.close()


def send_problem(
    outcome: Connection, check: Callable[..., None], arguments: tuple[object, ...]
) -> None:
    """Send "" if *check* finds all well, else what is wrong."""
    try:
        check(*arguments)
    except BaseException as error:
        outcome.send(f"{type(error).__name__}: {error}")
    else:
        outcome.send("")


def lay_out(tree: dict[Path, bytes | None], root: Path, chance: random.Random) -> None:
    """Write what a cut left to *root*."""
    for path, contents in tree.items():
        place = root / path
        if contents is None:
            place.mkdir()
            continue
        place.touch(mode=0o600)  # as nodes have it
        if path.name == "lock.mdb":
            # Written through a mapping, which no trace shows: it may hold anything.
            place.write_bytes(chance.choice((b"", contents, chance.randbytes(len(contents)))))
        else:
            place.write_bytes(contents)


class Checks:
    """Checks what cuts have left, a few at a time; all are done when the context ends."""

    def __init__(self) -> None:
        self.problems: list[str] = []
        self._threads = ThreadPoolExecutor(CHECKS_AT_ONCE)
        self._waiting: deque[Future[None]] = deque()

    def add(self, name: str, root: Path, check: Callable[[], str]) -> None:
        """Have *check* tell what is wrong under *root*, which is removed then."""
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
