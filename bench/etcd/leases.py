"""Measures the renewal of many leases, each with one key."""

import math
import time
from collections import deque
from functools import partial

from bench.etcd.options import Options
from bench.etcd.servers import RANGE, Store, calls_module, expect, started
from bench.etcd.turns import Turn, at_most, measure, report
from bench.load.pairs import Family
from regatta.etcd.pb import rpc_pb2 as pb

GRANT, KEEP_ALIVE = b"/etcdserverpb.Lease/LeaseGrant", b"/etcdserverpb.Lease/LeaseKeepAlive"
FIRST_ID = 1 << 60  # as large as the ids that etcd chooses
# A lease must survive the other server's turn, and the time in which its leases are granted.
TTL_PERIODS, TTL_S_MIN = 5, 8
EXPIRY_DELAY_S = 2.0


class Renewer:
    """Renews leases at even intervals, over one stream for each connection."""

    def __init__(self, store: Store, given: Options, ttl_s: int) -> None:
        """Grant the leases, and one more that is never renewed."""
        self._store, self._ttl_s = store, ttl_s
        self._count, self._period_s = given.leases, given.renewal_seconds
        self._family = Family(b"key-", self._count + 1, given.value_bytes)
        ids = range(FIRST_ID, FIRST_ID + self._family.pair_count)
        grants = (pb.LeaseGrantRequest(ID=lease, TTL=ttl_s) for lease in ids)
        store.call_all(GRANT, grants, self._check_grant)
        store.fill(self._family, ids.__getitem__)
        self._client = store.connect(given.lease_connections)
        self._streams = []
        for connection in self._client.connections:
            asked: deque[int] = deque()
            stream = calls_module().Call(KEEP_ALIVE, partial(self._check_renewal, asked), True)
            connection.start(stream)
            self._streams.append((stream, asked))

    def take_turn(self) -> int:
        """Renew every lease once, in the course of one period; return their number."""
        begun_s = time.monotonic()
        for number in range(self._count):
            due_s = begun_s + number * self._period_s / self._count
            # The timeouts of polling are too coarse for the pauses.
            if (pause_s := due_s - time.monotonic()) > 0:
                time.sleep(pause_s)
            stream, asked = self._streams[number % len(self._streams)]
            asked.append(FIRST_ID + number)
            stream.send(pb.LeaseKeepAliveRequest(ID=asked[-1]).SerializeToString())
            self._client.poll(0)
        self._client.run_until(lambda: not any(asked for _, asked in self._streams), "renewals")
        return self._count

    def check(self) -> None:
        """Check that the keys of the renewed leases exist, and that the other key has expired."""
        family = self._family
        request = pb.RangeRequest(key=family.key(0), range_end=family.key(family.pair_count))
        leases = [pair.lease for pair in self._store.call(RANGE, request, pb.RangeResponse).kvs]
        expect("number of keys with a lease", len(leases), self._count)
        expect("leases of the keys", leases, list(range(FIRST_ID, FIRST_ID + self._count)))

    def _check_grant(self, encoded: bytes) -> None:
        expect("TTL of a new lease", pb.LeaseGrantResponse.FromString(encoded).TTL, self._ttl_s)

    def _check_renewal(self, asked: deque[int], encoded: bytes) -> None:
        response = pb.LeaseKeepAliveResponse.FromString(encoded)
        expected = asked.popleft() if asked else None, self._ttl_s
        expect("id and TTL of a renewed lease", (response.ID, response.TTL), expected)


def leases(given: Options) -> None:
    """Compare the CPU time of renewals. Each turn is one period, and the run outlasts the TTL."""
    period_s = given.renewal_seconds
    ttl_s = max(math.ceil(TTL_PERIODS * period_s), TTL_S_MIN)
    with started(given) as stores:
        renewers = []
        for store in stores:
            renewers.append(Renewer(store, given, ttl_s))
            renewers[-1].take_turn()  # warms up
        rounds = math.ceil((ttl_s + EXPIRY_DELAY_S) / (2 * period_s))
        measured = measure(
            stores, [renewer.take_turn for renewer in renewers], rounds, warm_up=False
        )
        for renewer in renewers:
            renewer.check()

    def percent(turn: Turn) -> float:
        return turn.server_s / (turn.count / given.leases * period_s) * 100

    title = f"{given.leases:,} leases, renewed every {period_s:g} s"
    report(title, "% of a core", measured, percent, at_most(1))
