"""`regatta lock`: runs a command while holding a lock."""

import argparse
import asyncio
import math
import os
import signal
from collections.abc import Sequence
from contextlib import closing, suppress
from typing import TYPE_CHECKING, NamedTuple

from regatta.cli.arguments.command_words import check_there, split
from regatta.cli.arguments.parser import Parser
from regatta.cli.arguments.times import ttl, waiting_time
from regatta.cli.client import target
from regatta.cli.client.connection import async_client_of, create_client, errors_explained
from regatta.cli.client.target import Target
from regatta.cli.exits import CONDITION_FALSE, INTERRUPTED, WRONG_USAGE, CommandError, UsageError
from regatta.cli.formats import encoding
from regatta.cli.output.text import print_notice
from regatta.cli.processes import control
from regatta.cli.processes.environment import inherited_variables
from regatta.cli.processes.signals import SignalForwarder, exit_by, handled
from regatta.cli.processes.supervised import Supervised

if TYPE_CHECKING:
    from regatta_client import AsyncLock

FORWARDED = (
    *control.TERMINATING,
    *(signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2, signal.SIGALRM, signal.SIGWINCH),
)
release_s_max = 5.0  # timeout for releasing the lock, which otherwise expires
lookup_s_max = 2.0  # timeout for looking up the holder after --max-wait has elapsed

USAGE = "NAME [--ttl DURATION] [--max-wait DURATION] [flags] -- COMMAND"
DESCRIPTION = """\
Wait for a lock, and hold it while a command and its background jobs run. Signals are forwarded to
the command, and its exit code is returned.

If the lock cannot be renewed, the command and all its descendants get SIGTERM, and then SIGKILL a
quarter of --ttl later, before the lock can expire. The exit code is then 1.

The command's environment contains REGATTA_LOCK_TOKEN, a fencing token that increases with each
holder. The protected resource should reject any token lower than the highest one it has seen."""


class Schedule(NamedTuple):
    """Timing parameters derived from a lock's TTL.

    A renewal is due when two thirds of the TTL remain. It has 38 % of the TTL to succeed, which is
    enough to give up on a hung node and try another one.
    """

    grace_s: float  # from SIGTERM until SIGKILL
    margin_s: float  # from SIGKILL until the lock can expire
    start_s_min: float  # minimum remaining TTL for starting the command
    poll_s: float  # interval between checks of the remaining TTL

    @classmethod
    def of(cls, ttl_s: float) -> "Schedule":
        """Return the schedule for a TTL."""
        return cls(ttl_s / 4, ttl_s / 30, ttl_s / 2, min(max(ttl_s / 150, 0.01), 1.0))


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    arguments, command = split(arguments)
    options = parser().parse_args(arguments)
    if not command or not command[0]:
        raise UsageError("missing command", "Put the command after --, as in: -- make test")
    if not options.name:
        raise CommandError("the lock name is empty", exit_code=WRONG_USAGE)
    check_there(command)
    found = target.find(options)
    with errors_explained(found, options.lock_table):
        code = asyncio.run(run_locked(found, options, command))
    return exit_by(-code) if code < 0 else code


async def run_locked(found: Target, options: argparse.Namespace, command: Sequence[str]) -> int:
    """Run the command under the lock; return its exit code, or the negated signal number."""
    async with create_client(async_client_of, found) as client:
        name = encoding.decoder(options)(options.name)
        lock = client.lock(name, table=os.fsencode(options.lock_table), ttl_s=options.ttl)
        return await Holder(lock, options).run(command)


class Holder:
    """Acquires a lock, runs a command, and releases the lock when the command's tree has exited."""

    def __init__(self, lock: "AsyncLock", options: argparse.Namespace) -> None:
        self._lock, self._name, self._wait_s = lock, options.name, options.max_wait
        self._schedule = Schedule.of(options.ttl)
        self._acquiring: asyncio.Task[None] | None = None
        self._forwarder: SignalForwarder | None = None  # set once the command starts
        self._interruption = 0  # a signal received before the command started

    async def run(self, command: Sequence[str]) -> int:
        """Return the command's exit code, or the negated signal number.

        Raises CommandError if the lock is not acquired, or is lost.
        """
        with handled(FORWARDED, self._receive):
            self._acquiring = asyncio.create_task(self._acquire())
            try:
                with suppress(asyncio.CancelledError):
                    await self._acquiring
                if self._interruption == signal.SIGINT:
                    return INTERRUPTED
                return -self._interruption or await self._supervise(command)
            finally:
                await self._release()

    def _receive(self, number: int) -> None:
        if self._forwarder is not None:
            self._forwarder.receive(number)
        elif self._acquiring is not None and number != signal.SIGWINCH and not self._interruption:
            self._interruption = number
            self._acquiring.cancel()

    async def _acquire(self) -> None:
        """Wait until the lock is held, with enough time left to start the command."""
        lock = self._lock
        if not await lock.acquire(self._wait_s):
            who = await self._describe_holder()
            raise CommandError(f"{who} the lock {self._name}", exit_code=CONDITION_FALSE)
        while (remaining_s := lock.remaining_s) < self._schedule.start_s_min:
            if not remaining_s:
                raise self._not_renewed("the command was not started")
            await asyncio.sleep(self._schedule.poll_s)

    async def _describe_holder(self) -> str:
        from regatta_client import RegattaError

        with suppress(RegattaError, TimeoutError):
            async with asyncio.timeout(lookup_s_max):
                holder = await self._lock.holder()
            return f"{encoding.readable(holder.value)} holds" if holder else "another client held"
        return "an unknown client holds"

    async def _supervise(self, command: Sequence[str]) -> int:
        variables = {**inherited_variables(), b"REGATTA_LOCK_TOKEN": b"%d" % self._lock.token}
        try:
            tree = Supervised(command, variables, awaits_jobs=True)
        except OSError as error:
            problem = f"cannot run {command[0]}: {error.strerror}"
            raise CommandError(problem, exit_code=control.CANNOT_EXECUTE) from None
        expiry_s = self._extend_deadline(tree, -math.inf)
        guards = [
            asyncio.create_task(self._follow_renewals(tree, expiry_s)),
            asyncio.create_task(self._stop_when_lost(tree)),
        ]
        with closing(SignalForwarder(tree.forward)) as self._forwarder:
            outcome, code = await tree.wait()
        for guard in guards:
            guard.cancel()
        if outcome == control.EXPIRED:
            raise self._not_renewed("the command was terminated")
        if outcome == control.STOPPED:
            raise CommandError(f"the lock {self._name} was lost: the command was terminated")
        return code

    def _extend_deadline(self, tree: Supervised, expiry_s: float) -> float:
        """Move the deadline if the lock was renewed beyond *expiry_s*; return the new expiry."""
        now_s = asyncio.get_running_loop().time()  # first, so a pause cannot extend the deadline
        renewed_s = now_s + self._lock.remaining_s
        if renewed_s < expiry_s + self._schedule.poll_s:
            return expiry_s
        kill_s = renewed_s - self._schedule.margin_s
        tree.set_deadline(kill_s - self._schedule.grace_s, kill_s)
        return renewed_s

    async def _follow_renewals(self, tree: Supervised, expiry_s: float) -> None:
        while self._lock.is_held:
            expiry_s = self._extend_deadline(tree, expiry_s)
            await asyncio.sleep(self._schedule.poll_s)

    async def _stop_when_lost(self, tree: Supervised) -> None:
        await self._lock.wait_until_lost()
        tree.stop(grace_s=min(self._schedule.grace_s, control.grace_s))

    async def _release(self) -> None:
        from regatta_client import RegattaError

        now = asyncio.get_running_loop().time
        expiry_s = now() + self._lock.remaining_s
        try:
            async with asyncio.timeout(release_s_max):
                await self._lock.release()
        except (RegattaError, TimeoutError):
            if now() < expiry_s:
                print_notice(f"regatta: could not release the lock {self._name}; it will expire")

    def _not_renewed(self, consequence: str) -> CommandError:
        return CommandError(
            f"the lock {self._name} was lost because it was not renewed in time: {consequence}",
            "Check the connection and the credentials. A longer --ttl tolerates longer outages.",
        )


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta lock", USAGE, description=DESCRIPTION)
    found.add_argument("name", metavar="NAME", help="lock name, used as the key")
    found.add_argument(
        "--ttl",
        type=ttl,
        default=15.0,
        metavar="DURATION",
        help="time until the lock of a failed holder expires (default 15s)",
    )
    found.add_argument(
        "--max-wait",
        type=waiting_time,
        default=math.inf,
        metavar="DURATION",
        help="give up after this time, with exit code 4; 0 means do not wait",
    )
    found.add_alias("--wait", "--max-wait")
    found.add_argument(
        "--table",
        dest="lock_table",
        default="locks",
        metavar="TABLE",
        help="table that stores the lock (default locks)",
    )
    encoding.add_flag(found)
    target.add_flags(found)
    return found
