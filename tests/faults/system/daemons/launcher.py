"""Runs `regatta` with other limits, and reports to the test what happens inside.

It also runs with the package `regatta` of a release, so it can only use what both versions have.
"""

import ctypes
import faulthandler
import json
import logging
import os
import pickle
import signal
import socket
import sys
import threading
import traceback
from contextlib import suppress
from functools import partial

from regatta.base import limits
from regatta.cli.processes.tree import PR_SET_PDEATHSIG, prctl

DUMP_STACKS = signal.SIGPROF  # also ends the process


def die_with_parent(parent: int) -> None:
    prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    if os.getppid() != parent:
        os._exit(1)


class Reporter(logging.Handler):
    """Sends messages to the test. A log line with a stack trace counts as a crash."""

    def __init__(self, channel: socket.socket) -> None:
        super().__init__(logging.INFO)
        self.channel = channel

    def send(self, kind: str, content: object = None) -> None:
        self.channel.send(pickle.dumps((kind, content)), socket.MSG_NOSIGNAL)

    def crash(self, error: BaseException | None) -> None:
        self.send("crash", "".join(traceback.format_exception(error)))

    def emit(self, record: logging.LogRecord) -> None:
        self.send("log", f"{record.levelname} {record.getMessage()}")
        if record.exc_info:
            self.crash(record.exc_info[1])


class DataWatcher:
    """Looks at a node's tables after each log entry, and whenever the test asks.

    The data thread runs no Python, but writes to a descriptor after each batch. That is a broken
    pipe here, so the thread runs the handler of SIGPIPE before it begins the next batch.
    """

    def __init__(self, reporter: Reporter) -> None:
        self._reporter, self._lock = reporter, threading.Lock()
        self._observer = None
        self._handler = ctypes.CFUNCTYPE(None, ctypes.c_int)(self._after_batch)
        threading.Thread(target=self._serve, daemon=True).start()

    def state_machine(self, environment, wake: int):
        """Return a state machine whose batches have a single entry."""
        from regatta.storage._state_machine import StateMachine
        from tests.faults.system.observer import Observer

        self._wake = wake
        self._observer = Observer(environment, partial(self._reporter.send, "sighting"))
        self._look()
        reader, writer = os.pipe()
        os.close(reader)
        ctypes.CDLL(None).signal(signal.SIGPIPE, self._handler)
        usual_s, limits.commit_batch_fill_s_max = limits.commit_batch_fill_s_max, 1e-9
        machine = StateMachine(environment, writer)
        limits.commit_batch_fill_s_max = usual_s
        return machine

    def close(self) -> None:
        """Call it before the node closes its files."""
        with self._lock:
            self._observer = None

    def _after_batch(self, _signal: int) -> None:
        if threading.current_thread().name == "regatta-data":  # sockets raise the signal, too
            try:
                self._look()
            except Exception as error:
                self._reporter.crash(error)
            os.eventfd_write(self._wake, 1)

    def _serve(self) -> None:
        with suppress(ConnectionError):
            while self._reporter.channel.recv(1):
                self._look()
                self._reporter.send("looked")

    def _look(self) -> None:
        with self._lock:
            if self._observer:
                self._observer.look()


def instrument_node(reporter: Reporter) -> None:
    from regatta.base import logs
    from regatta.server.net import listener
    from regatta.storage import threads

    watcher = DataWatcher(reporter)
    bind_one, close_threads = listener.bind_one, threads.StorageThreads.close

    def bind(family, address, **options):
        bound = bind_one(family, address, **options)
        reporter.send("listening", address[1])
        return bound

    async def close(storage) -> bool:
        has_ended = await close_threads(storage)
        watcher.close()
        return has_ended

    listener.bind_one, logs.LineHandler = bind, lambda _: reporter
    threads.StateMachine, threads.StorageThreads.close = watcher.state_machine, close


def main(parent: str, descriptor: str, new_limits: str, misses: str, *arguments: str) -> None:
    die_with_parent(int(parent))
    faulthandler.register(DUMP_STACKS, chain=True)
    vars(limits).update(json.loads(new_limits))  # before the compiled modules read them
    with suppress(ImportError):  # releases lack it
        from regatta.storage._page_cache import simulate_misses

        simulate_misses(float(misses), os.getpid())
    reporter = Reporter(socket.socket(fileno=int(descriptor)))
    reporter.channel.set_inheritable(False)
    sys.excepthook = lambda _kind, error, _trace: reporter.crash(error)
    threading.excepthook = lambda raised: reporter.crash(raised.exc_value)
    if arguments[0].startswith("--"):
        instrument_node(reporter)
    elif arguments[0] == "recover":
        from tests.faults.system.observer import observe_recoveries

        observe_recoveries(partial(reporter.send, "sighting"))
    from regatta.cli.main import entry

    sys.argv = ["regatta", *arguments]
    entry()
