"""Starts the reader processes of a node, restarts those that die, and stops them with the node."""

import asyncio
import logging
import os
import signal
import socket
import sys
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from enum import Enum
from itertools import chain
from typing import NamedTuple

from regatta.base import limits
from regatta.base.measure import NativeCalls
from regatta.base.python_path import python_path
from regatta.base.waiting import Backoff
from regatta.server.net import Acceptor, Listener
from regatta.server.workers.child import Child
from regatta.server.workers.config import HEARTBEAT, WorkerConfig
from regatta.server.workers.shared_memory import SharedMemory
from regatta.storage import DiskWaits

RESTART_PAUSE_S = (0.1, 5.0)  # first and longest pause before a restart; it doubles
EXIT_TIMEOUT_S = 2.0  # for a process to exit after the grace period for its calls
STABLE_S = 30.0  # a process that has run longer resets the pause

log = logging.getLogger("server.worker")


class State(Enum):
    """The state of a reader process."""

    STARTING = "starting"  # the node accepts connections on its sockets meanwhile
    SERVING = "serving"
    GIVEN_UP = "given_up"  # its sockets are closed


class SharedPort(NamedTuple):
    """A port that the node shares with its reader processes."""

    listener: Listener  # the node's own
    relayed: Listener  # for the calls that the processes forward
    sockets: list[list[socket.socket]]  # of each process


class Share:
    """The listening sockets of one reader process, on which it or the node accepts connections."""

    def __init__(self, number: int, ports: Sequence[SharedPort]) -> None:
        self.number = number
        self.sockets = {port.listener: port.sockets[number] for port in ports}
        self.state = State.STARTING
        self.process: Child | None = None
        self._stand_ins: list[Acceptor] = []

    def stand_in(self) -> None:
        """Accept connections on these sockets in the node, while no reader process does."""
        self.state = State.STARTING
        if self._stand_ins:
            return
        try:
            for listener, sockets in self.sockets.items():
                for bound in sockets:
                    self._stand_ins.append(listener.accept(bound.dup()))
        except OSError as error:
            log.warning("the node cannot stand in for worker %d: %s", self.number, error.strerror)

    def leave_to_process(self) -> None:
        """Leave accepting connections to the reader process from now on."""
        self.state = State.SERVING
        self.stop_accepting()

    def stop_accepting(self) -> None:
        """Stop accepting connections in the node, which keeps those that it already has."""
        for server in self._stand_ins:
            server.close()
        self._stand_ins = []

    def close(self) -> None:
        """Close the sockets: the kernel then spreads connections over the remaining ones."""
        self.stop_accepting()
        for bound in chain(*self.sockets.values()):
            bound.close()

    def give_up(self) -> None:
        """Stop restarting this process."""
        self.state = State.GIVEN_UP
        self.close()


class WorkerSupervisor:
    """The reader processes of a node."""

    def __init__(
        self,
        module: str,
        config: WorkerConfig,
        memory: SharedMemory,
        ports: Sequence[SharedPort],
        on_death: Callable[[], object],
    ) -> None:
        """Each process runs *module* with *config*, and with its own number and sockets.

        *ports* are the node's API port, and its etcd port if it has one. *on_death* is
        called when a process has died, since it may have left an LMDB reader slot behind.
        """
        self._module = module
        self._config = config
        self._memory = memory
        self._ports = ports
        self._on_death = on_death
        self._stopping = asyncio.Event()
        self._shares = [Share(number, ports) for number in range(len(ports[0].sockets))]
        self._monitors: list[asyncio.Task[None]] = []

    @property
    def calls(self) -> list[dict[str, NativeCalls]]:
        """Return the counts of the calls that each process has served, by method path."""
        return [self._memory.calls(share.number) for share in self._shares]

    @property
    def rest_counts(self) -> list[memoryview]:
        """Return the memory in which each process counts the REST requests that it has served."""
        return [self._memory.rest_counts(share.number) for share in self._shares]

    @property
    def disk_waits(self) -> list[DiskWaits]:
        """Return how the reads of each process have waited for the disk."""
        return [DiskWaits(*self._memory.wait_counts(share.number)) for share in self._shares]

    @property
    def counts(self) -> dict[str, int]:
        """Return the number of processes in each state, by the state's name."""
        found = Counter(share.state for share in self._shares)
        return {state.value: found[state] for state in State}

    @property
    def notice(self) -> str:
        """Return a line that says how many processes are no longer restarted, or ""."""
        given_up = self.counts[State.GIVEN_UP.value]
        if not given_up:
            return ""
        return f"{given_up} of {len(self._shares)} reader processes failed to start: see the log"

    def start(self) -> None:
        """Start all processes, and restart those that die."""
        for share in self._shares:
            self._monitors.append(asyncio.create_task(self._monitor(share)))

    async def stop(self, grace_s: float) -> None:
        """Stop all processes, after letting them finish their calls in flight."""
        self._stopping.set()
        self._signal(signal.SIGTERM)
        # This refuses connections that nobody has accepted, so that their clients don't wait.
        for share in self._shares:
            share.close()
        _, late = await asyncio.wait(self._monitors, timeout=grace_s + EXIT_TIMEOUT_S)
        self._signal(signal.SIGKILL)
        if late:
            await asyncio.wait(late)
        for port in self._ports:
            await port.relayed.stop(0)

    def _signal(self, number: signal.Signals) -> None:
        for share in self._shares:
            if share.process is not None:
                share.process.send_signal(number)

    async def _monitor(self, share: Share) -> None:
        loop = asyncio.get_running_loop()
        backoff, failed_starts = Backoff(*RESTART_PAUSE_S), 0
        share.stand_in()
        while not self._stopping.is_set():
            begun_s = loop.time()
            end = await self._run(share)
            if self._stopping.is_set():
                share.close()
                return
            failed_starts = failed_starts + 1 if share.state is State.STARTING else 0
            self._on_death()
            if failed_starts >= limits.worker_start_failures_max:
                share.give_up()
                log.error(
                    "worker %d %s: giving up after %d failed starts. The node and its other reader "
                    "processes keep serving; restart the node once the cause is fixed.",
                    *(share.number, end, failed_starts),
                )
                return
            if loop.time() - begun_s > STABLE_S:
                backoff.reset()
            wait_s = backoff.next_s()
            log.warning("worker %d %s; restarting it in %.1f s", share.number, end, wait_s)
            share.stand_in()
            with suppress(TimeoutError):
                await asyncio.wait_for(self._stopping.wait(), wait_s)
                share.close()
                return

    async def _run(self, share: Share) -> str:
        """Run one process until it exits, and return how it ended, for the log."""
        try:
            code = await self._run_process(share)
        except TimeoutError:
            if share.state is State.SERVING:
                return "stopped sending heartbeats and was killed"
            return f"is not serving after {limits.worker_start_timeout_s:.0f} s"
        except OSError as error:
            return f"cannot be started: {error.strerror}"
        return f"died (signal {-code})" if code < 0 else f"died (exit code {code})"

    async def _run_process(self, share: Share) -> int:
        api, *others = (
            tuple(listener.fileno() for listener in bound) for bound in share.sockets.values()
        )
        etcd = tuple(chain(*others))
        config = replace(self._config, number=share.number, sockets=api, etcd_sockets=etcd)
        process = await Child.start(
            (sys.executable, "-P", "-m", self._module),
            (config.memory, *api, *etcd),
            {**os.environ, "PYTHONPATH": python_path()},
        )
        share.process = process
        try:
            process.send(config.encode())
            if self._stopping.is_set():
                process.send_signal(signal.SIGTERM)
            first_line = process.output.readline()
            if await asyncio.wait_for(first_line, limits.worker_start_timeout_s) == HEARTBEAT:
                share.leave_to_process()
                await read_heartbeats(process.output)
            return await process.wait()
        except TimeoutError:
            await process.kill()
            raise
        finally:
            share.process = None


async def read_heartbeats(output: asyncio.StreamReader) -> None:
    """Read the heartbeats of a process until it ends. Raises TimeoutError if they stop."""
    missed = 0  # in a row; one long timeout could expire because the node was paused
    while True:
        try:
            if not await asyncio.wait_for(output.readline(), limits.worker_heartbeat_interval_s):
                return
            missed = 0
        except TimeoutError:
            missed += 1
            if missed == limits.worker_heartbeats_missed_max:
                raise
