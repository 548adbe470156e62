"""Runs lock and election clients, kills and pauses them, and checks the invariants."""

import json
import random
import signal
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from itertools import pairwise
from typing import NamedTuple

from testing.daemon import Daemon
from testing.waiting import wait_until
from tests.faults.availability.lock_client import ELECTION, LOCK, TTL_S
from tests.faults.availability.pulse import Pulse

FIGHTERS = 3
REST_S = 0.5, 4.0  # between two client faults
STOP_S = 0.3, 5.0
FREE_S_MAX = 10.0  # from a holder's last event to the takeover, not counting cluster pauses


class Sign(NamedTuple):
    """An event that a lock client printed."""

    at_s: float
    fighter: int
    name: str  # of the lock or the election
    what: str
    token: int
    revision: int = 0
    ttl_s: float = 0.0
    text: str = ""


class Contest:
    """Runs the lock clients and injects faults into them."""

    def __init__(self, nodes: Mapping[int, Daemon], seed: int) -> None:
        """Use *nodes*, which may change. A client only knows the nodes at its own start."""
        self._nodes, self._draw = nodes, random.Random(seed)
        self._signs: list[Sign] = []
        self._processes: dict[int, subprocess.Popen[str]] = {}
        self._readers: list[threading.Thread] = []

    @contextmanager
    def fighting(self) -> Iterator[None]:
        """Run the clients. On exit, check that the lock and the election get new holders."""
        stop = threading.Event()
        trouble = threading.Thread(target=self._trouble, args=(stop,))
        try:
            for fighter in range(FIGHTERS):
                self._start(fighter)
            trouble.start()
            yield
            stop.set()
            trouble.join()
            now_s = time.monotonic()
            wait_until(
                lambda: {sign.name for sign in self._held() if sign.at_s > now_s} == NAMES,
                "new holders of the lock and the election",
            )
        finally:
            stop.set()
            if trouble.ident:
                trouble.join()
            for process in self._processes.values():
                process.kill()
                process.wait()
            for reader in self._readers:
                reader.join()

    def _held(self) -> list[Sign]:
        return [sign for sign in self._signs.copy() if sign.what == "held"]

    def _start(self, fighter: int) -> None:
        nodes = list(self._nodes.values())
        process = subprocess.Popen(
            [
                *(sys.executable, "-m", "tests.faults.availability.lock_client"),
                *(f"fighter {fighter}", str(self._draw.random())),
                str(nodes[0].certificate.certificate_path),
                *(f"https://localhost:{node.port}" for node in nodes),
            ],
            stdout=subprocess.PIPE,
            text=True,
        )
        self._processes[fighter] = process
        self._readers.append(threading.Thread(target=self._listen, args=(fighter, process)))
        self._readers[-1].start()

    def _listen(self, fighter: int, process: "subprocess.Popen[str]") -> None:
        assert process.stdout is not None
        with process.stdout as lines:
            for line in lines:
                if line.endswith("\n"):  # otherwise the client was killed mid-line
                    self._signs.append(Sign(fighter=fighter, **json.loads(line)))

    def _trouble(self, stop: threading.Event) -> None:
        """Kill and pause clients, preferring the current holders."""
        while not stop.wait(self._draw.uniform(*REST_S)):
            held = self._held()[-2:]
            fighter = self._draw.choice([*range(FIGHTERS), *(sign.fighter for sign in held)])
            process = self._processes[fighter]
            if self._draw.random() < 0.4:
                process.kill()
                process.wait()
                self._start(fighter)
            else:
                process.send_signal(signal.SIGSTOP)
                stop.wait(self._draw.uniform(*STOP_S))
                process.send_signal(signal.SIGCONT)

    @property
    def outcomes(self) -> Counter[str]:
        """The number of events of each type."""
        return Counter(f"{sign.name}: {sign.what} {sign.text}".strip() for sign in self._signs)

    def text(self) -> str:
        """Describe the longest time for which the lock and the election had no holder."""
        found = {
            name: max(
                (held.at_s - last.at_s for last, held in gaps(self._signs_of(name))), default=0
            )
            for name in sorted(NAMES)
        }
        return ", ".join(
            f"the {name} had no holder for {gap_s:.1f} s" for name, gap_s in found.items()
        )

    def _signs_of(self, name: str) -> list[Sign]:
        return sorted(sign for sign in self._signs if sign.name == name)

    def judge(self) -> list[str]:
        """Return the violations of mutual exclusion, fencing and renewal."""
        problems = []
        for signs in map(self._signs_of, sorted(NAMES)):
            problems += [*judge_tokens(signs), *judge_writes(signs), *judge_losses(signs)]
        return problems

    def delays(self, pulse: Pulse) -> list[str]:
        """Return the slow takeovers. *pulse* knows when the lock table accepted writes."""
        return [gap for name in sorted(NAMES) for gap in judge_gaps(self._signs_of(name), pulse)]


NAMES = {LOCK, ELECTION}


def judge_tokens(signs: list[Sign]) -> Iterator[str]:
    """Yield an error for each shared token, and each holder that outlived a higher token."""
    newest = Sign(0.0, -1, "", "", 0)
    holders: dict[int, int] = {}
    for sign in signs:
        if sign.what == "held":
            if holders.setdefault(sign.token, sign.fighter) != sign.fighter:
                yield f"{sign}, with the same token as client {holders[sign.token]}"
            newest = max(newest, sign, key=lambda one: one.token)
        if sign.what == "sure" and sign.token < newest.token:
            yield f"{sign}, after {newest}"


def judge_writes(signs: list[Sign]) -> Iterator[str]:
    """Yield an error for each write that succeeded after a newer holder took over."""
    tokens = {sign.token for sign in signs}
    for sign in signs:
        if sign.what == "written" and any(sign.token < token < sign.revision for token in tokens):
            yield f"{sign}, after a newer holder"


def judge_losses(signs: list[Sign]) -> Iterator[str]:
    """Yield an error for each holder that lost its lock although it could write, and so renew.

    After a renewal is due, two thirds of the TTL remain, which is enough for two attempts.
    """
    held = {sign.token: sign for sign in signs if sign.what == "held"}
    for lost in signs:
        if lost.what == "lost":
            ttl_s = held[lost.token].ttl_s
            written = [
                sign.at_s
                for sign in signs
                if (sign.fighter, sign.token) == (lost.fighter, lost.token)
                and sign.what in ("held", "written")
                and sign.at_s > lost.at_s - 1.5 * ttl_s
            ]
            pauses_s = [after - before for before, after in pairwise([*written, lost.at_s])]
            if pauses_s and max(pauses_s) < ttl_s / 4 and written[0] < lost.at_s - ttl_s:
                yield f"{lost}, though no write took longer than {max(pauses_s):.2f} s"


def judge_gaps(signs: list[Sign], pulse: Pulse) -> Iterator[str]:
    """Yield an error for each takeover from a failed holder that took too long."""
    for last, held in gaps(signs):
        # Expiry times are extended by the time during which no renewal was possible.
        pauses_s = 3 * sum(pulse.overlapping_pauses_s("write", last.at_s - TTL_S[1], held.at_s))
        if held.at_s - last.at_s > FREE_S_MAX + pauses_s:
            yield f"{held}, {held.at_s - last.at_s:.1f} s after {last}"


def gaps(signs: list[Sign]) -> Iterator[tuple[Sign, Sign]]:
    """Yield the last event of each holder together with the first event of the next holder."""
    last = None
    for sign in signs:
        if sign.what == "held" and last is not None:
            yield last, sign
        if sign.what in ("held", "sure", "ends"):
            last = sign
