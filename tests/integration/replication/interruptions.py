"""Interrupts a switchover at a chosen step."""

from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager

from testing.daemon import Daemon
from testing.network import Line, Network
from testing.waiting import wait_until
from tests.integration.replication.clusters import Site, wait_until_followed

HANDING_OVER = "handing the writes over"
TO_EU = 0, 2


class SlowLinks:
    """A hub and its follower, not yet started, that reach each other through proxies."""

    def __init__(self, site: Site) -> None:
        self._site, self._network = site, Network({})
        site.stack.callback(self._network.close)
        self.hub, self.eu = site.member("hub"), site.member("eu")
        for number, node in enumerate((self.eu, self.hub)):
            address = f"https://localhost:{self._network.add_line(number, 2, node.port, 0)}"
            node.flags += (f"--api.advertise-address={address}",)
        self.eu.flags += (f"--replication.leader-address={address}",)

    @contextmanager
    def checking_successor(self) -> Iterator[Future]:
        """Begin a switchover to eu, and hold back the hub's call to it during the block."""
        self._network.do(Line.block, TO_EU)
        with ThreadPoolExecutor() as pool:
            switching = pool.submit(self._site.client(self.eu).switchover)
            wait_until(lambda: self._network.lines[TO_EU].is_used, "the hub's call")
            yield switching
            self._network.heal()

    def kill_during_switchover(self, former: Daemon, successor: Daemon) -> None:
        wait_until_followed(self._site.client(successor), "table")  # or it is not ready
        count = former.stderr.count(HANDING_OVER)
        self._network.do(lambda line: setattr(line, "delay_s", 0.3))
        with ThreadPoolExecutor() as pool:
            switching = pool.submit(self._site.client(successor).switchover)
            wait_until(lambda: former.stderr.count(HANDING_OVER) > count, "the hand-over")
            self._network.do(Line.block)
            successor.kill_9()
        assert switching.exception()
        self._network.do(Line.cut)
        self._network.heal()
