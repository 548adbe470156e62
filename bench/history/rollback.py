"""Measures large rollbacks, and how much they delay the requests to another table."""

import time
from collections.abc import Iterator
from typing import Any

from bench.history.nodes import TIMEOUT_S, Node, Servers, family_of, items_of, shuffled
from bench.history.options import Options
from bench.history.turns import verdict
from bench.load.drive import RESPONSE_TIMEOUT_S
from bench.load.pairs import Family
from regatta.pb.regatta_pb2 import RollbackRequest
from testing import processes
from testing.program import ProgramError

TABLE = b"rolled-back"
RATE_PER_S = 1000.0  # of the requests to the other table
CALM_S = 4.0  # how long their latency is measured before a rollback
POLL_S = 0.1
HEAD = (
    "| keys | staged | seconds | µs per key | CPU µs per key | other table | p99 ms before "
    "| p99 ms during | longest ms | ratio | goal |\n|--:|---|--:|--:|--:|---|--:|--:|--:|--:|---|"
)


def rollback(given: Options) -> None:
    """Roll back a table in which every key has changed, beside reads; then undo it, beside Puts."""
    print(f"rollback: beside {RATE_PER_S:,.0f} requests per second to another table\n\n{HEAD}")
    other = family_of(given.scaled(10_000))
    for count in map(given.scaled, (100_000, 1_000_000)):
        family = family_of(count)
        # With many streams, the requests keep to their schedule while the server stalls.
        with Servers((8, 64)) as servers:
            node = servers.regatta()
            node.write(items_of(other))
            first = node.write(items_of(family), TABLE)
            second = node.write(changed(family), TABLE)
            steps = ((False, first, items_of(family)), (True, second, changed(family)))
            for puts, revision, expected in steps:
                numbers = shuffled(other.pair_count)
                client = servers.load(node.daemon, numbers, puts=puts, rate=RATE_PER_S)
                client.run(POLL_S)
                client.forget()
                client.run(max(CALM_S * min(given.scale, 1), POLL_S))
                print(roll_back(node, revision, count, client, "Puts" if puts else "reads"))
                node.check(expected, TABLE)


def changed(family: Family) -> Iterator[tuple[bytes, bytes]]:
    """Return all keys with other values."""
    return ((key, b"!" + value[1:]) for key, value in items_of(family))


def roll_back(node: Node, revision: int, count: int, client: Any, load_name: str) -> str:
    """Roll back *count* keys while *client* continues its load; return a row of the table."""
    client.finish(RESPONSE_TIMEOUT_S)
    before_s = client.latency_s(0.99)
    client.forget()
    cpu_s, begun_s = processes.tree_cpu_s(node.daemon.process_id), time.monotonic()
    ended_s: list[float] = []
    request = RollbackRequest(table=TABLE, to_revision=revision)
    call = node.rollback.future(request, timeout=TIMEOUT_S)
    call.add_done_callback(lambda _: ended_s.append(time.monotonic()))
    client.run(POLL_S)
    while not ended_s:
        client.run(POLL_S)
    client.finish(RESPONSE_TIMEOUT_S)
    cpu_s = processes.tree_cpu_s(node.daemon.process_id) - cpu_s
    response, took_s, during_s = call.result(), ended_s[0] - begun_s, client.latency_s(0.99)
    if response.changed != count:
        raise ProgramError(f"the rollback changed {response.changed:,} of {count:,} keys")
    return (
        f"| {count:,} | {'yes' if response.is_staged else 'no'} | {took_s:.2f} "
        f"| {took_s / count * 1e6:.1f} | {cpu_s / count * 1e6:.1f} | {load_name} "
        f"| {before_s * 1e3:.2f} | {during_s * 1e3:.2f} | {client.latency_max_s * 1e3:.0f} "
        f"| {during_s / before_s:.1f} | {verdict(2, during_s / before_s)} |"
    )
