"""Stops a node on signals and failures."""

import asyncio
import logging
import os
import signal
from collections.abc import Coroutine
from functools import partial

from regatta.base import limits
from regatta.node.service_manager import notify

STOPPED, FAILED = 0, 1


def has_terminal() -> bool:
    """Return whether this process belongs to a terminal, which sends SIGHUP when it is closed."""
    try:
        os.close(os.open("/dev/tty", os.O_RDONLY | os.O_NOCTTY))
    except OSError:
        return False
    return True


class Shutdown:
    """Requests a stop on the first signal, and exits at once on a second one.

    SIGHUP counts only if the process has a terminal, where it means that the terminal was closed.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, log: logging.Logger) -> None:
        self.exit_code = STOPPED
        self._log = log
        self._wanted = asyncio.Event()
        self._is_signalled = False
        for number in (signal.SIGINT, signal.SIGTERM):
            loop.add_signal_handler(number, self._on_signal, number)
        if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # nohup ignores it
            on_hangup = (
                partial(self._on_signal, signal.SIGHUP) if has_terminal() else self._ignore_hangup
            )
            loop.add_signal_handler(signal.SIGHUP, on_hangup)

    @property
    def failed(self) -> bool:
        """Whether the node is stopping because of a fatal error."""
        return self.exit_code == FAILED

    async def wait(self) -> None:
        """Wait until the node has a reason to stop."""
        await self._wanted.wait()

    async def finishes(self, work: Coroutine[None, None, None]) -> bool:
        """Run *work* and return True; cancel it and return False if the node has to stop first."""
        working, stopping = asyncio.create_task(work), asyncio.create_task(self.wait())
        await asyncio.wait([working, stopping], return_when=asyncio.FIRST_COMPLETED)
        stopping.cancel()
        if not working.done():
            working.cancel()
            return False
        await working  # propagates its exception
        return True

    def fail(self, problem: str) -> None:
        """Stop the node because of the fatal error *problem*."""
        self._log.error("stopping the node: %s", problem)
        self.exit_code = FAILED
        self._wanted.set()

    def retire(self, reason: str) -> None:
        """Stop the node permanently, without an error: it was removed from its cluster."""
        if not self._wanted.is_set():
            self._log.info("stopping the node permanently: %s", reason)
            notify("READY=1")  # systemd treats an exit before this as a failure, and restarts
            self._wanted.set()

    def _ignore_hangup(self) -> None:
        self._log.info(
            "SIGHUP: nothing to do: certificates are reloaded automatically, and all other "
            "settings need a restart"
        )

    def _on_signal(self, number: signal.Signals) -> None:
        name = signal.Signals(number).name
        if self._is_signalled:
            self._log.warning("%s again: exiting now", name)
            logging.shutdown()
            # Acknowledged writes are on disk, so exit without waiting for anything else.
            os._exit(FAILED)
        self._log.info(
            "%s: waiting up to %.0f s for calls in flight; repeat the signal to exit now",
            name,
            limits.stop_grace_s,
        )
        self._is_signalled = True
        self._wanted.set()
