"""A program that contends for a lock and an election, and prints its events as JSON lines.

python -m tests.faults.availability.lock_client NAME SEED CA ADDRESS...
"""

import json
import math
import random
import sys
import threading
import time
from collections.abc import Callable
from functools import partial

from regatta_client import Client, Key, Lock, Put, RegattaError, Table

TABLE = "locks"
LOCK, ELECTION = "lock", "election"
TTL_S = 1.0, 3.0  # minimum and maximum
HOLD_S = 0.1, 5.0
WAITS_S = 0.0, 0.5, math.inf, math.inf  # finite waits make waiters leave the queue
WRITE_PAUSE_S = 0.05
ERROR_PAUSE_S = 0.2


class Fighter:
    """Acquires one lock repeatedly, and writes with its fencing token while it holds it."""

    def __init__(self, name: str, table: Table, make: Callable[[float], Lock], seed: str) -> None:
        """Contend for the lock or election that *make* returns for a given TTL."""
        self._name, self._table, self._make = name, table, make
        self._draw = random.Random(seed)
        self._count = 0

    def run(self) -> None:
        """Contend until the process is killed."""
        while True:
            ttl_s = self._draw.uniform(*TTL_S)
            lock = self._make(ttl_s)
            try:
                if not lock.acquire(self._draw.choice(WAITS_S)):
                    continue
                self._say("held", lock.token, ttl_s=ttl_s)
                self._hold(lock)
                self._say("ends", lock.token)
                lock.release()
            except RegattaError as error:
                self._say("error", lock.token, text=type(error).__name__)
                time.sleep(ERROR_PAUSE_S)

    def _hold(self, lock: Lock) -> None:
        end_s = time.monotonic() + self._draw.uniform(*HOLD_S)
        while (now_s := time.monotonic()) < end_s:
            if not lock.is_held:
                self._say("lost", lock.token)
                self._write(lock.token)  # like a program that has not noticed the loss
                return
            self._say("sure", lock.token, at_s=now_s)
            self._write(lock.token)
            lock.wait_until_lost(WRITE_PAUSE_S)

    def _write(self, token: int) -> None:
        """Write only if *token* is still the lock's fencing token."""
        self._count += 1
        mine = Key(self._name).create_revision == token
        put = Put(f"{self._name} result", f"{token}")
        try:
            done = self._table.txn(when=mine, then=put)
        except RegattaError:
            return  # the write may still take effect
        self._say("written" if done.succeeded else "refused", token, revision=done.revision)

    def _say(self, what: str, token: int, **more: object) -> None:
        reported = {"name": self._name, "what": what, "token": token, "at_s": time.monotonic()}
        sys.stdout.write(json.dumps(reported | more) + "\n")
        sys.stdout.flush()


def main(name: str, seed: str, ca: str, *addresses: str) -> None:
    """Contend for the lock and the election concurrently."""
    client = Client(addresses, ca=ca)
    table = client.table(TABLE)
    election = partial(client.election, ELECTION, table=TABLE)
    makers: dict[str, Callable[[float], Lock]] = {
        LOCK: lambda ttl_s: client.lock(LOCK, table=TABLE, ttl_s=ttl_s, value=name),
        ELECTION: lambda ttl_s: election(ttl_s=ttl_s).campaign(name),
    }
    for wanted, make in makers.items():
        fighter = Fighter(wanted, table, make, f"{seed} {wanted}")
        threading.Thread(target=fighter.run).start()


if __name__ == "__main__":
    main(*sys.argv[1:])
