"""Measures reads and scans at an earlier revision."""

from collections.abc import Callable, Iterable
from functools import partial
from itertools import islice

import grpc

from bench.history.nodes import TIMEOUT_S, Node, Servers, family_of, items_of, shuffled
from bench.history.options import Options
from bench.history.turns import Comparison, Load, sending
from bench.load.pairs import Family
from regatta.pb.regatta_pb2 import PutResponse
from testing.daemon import Server
from testing.program import ProgramError

STEPS_BACK = (1, 2, 5, 10)
ETCD_BATCH_KEYS = 128  # etcd's limit for a transaction
CURRENT = "current"

# Puts keys and values, and returns the last revision.
Write = Callable[[Iterable[tuple[bytes, bytes]]], int]


def versions(given: Options) -> None:
    """Compare reads of earlier versions with current reads, and with the same reads in etcd."""
    family = family_of(given.scaled(50_000))
    comparison = Comparison(f"versions: reading one of {family.pair_count:,} keys")
    rows: list[tuple[str, str, float | None]] = [(back(n), CURRENT, 2) for n in STEPS_BACK]
    with Servers(given.shape) as servers:
        node = servers.regatta()
        loads = version_loads(servers, node.daemon, node.write, family)
        if given.etcd:
            etcd = servers.etcd(given.etcd)
            write = partial(write_to_etcd, servers.enter_context(etcd.channel()))
            for name, load in version_loads(servers, etcd, write, family).items():
                loads[f"etcd, {name}"] = load
                rows.append((name, f"etcd, {name}", None if name == CURRENT else 0.2))
        comparison.measure(loads, given.rounds)
    comparison.report(rows)


def back(steps: int) -> str:
    """Return the name of the load that reads *steps* versions back."""
    return f"{steps} back"


def version_loads(
    servers: Servers, server: Server, write: Write, family: Family
) -> dict[str, Load]:
    """Write all versions of all keys, and return the loads that read them."""
    count = family.pair_count
    # Each pass has its own order, so that the versions of neighboring keys are stored apart.
    passes = [write(items_of(family, shuffled(count, n))) for n in range(max(STEPS_BACK) + 1)]
    revisions = [*reversed(passes), 0]
    loads = {CURRENT: sending(server, servers.load(server, shuffled(count, 100)))}
    for steps in STEPS_BACK:
        numbers = shuffled(count, 100 + steps)
        revision, earlier = revisions[steps : steps + 2]
        client = servers.load(server, numbers, revision=revision, written_after=earlier)
        loads[back(steps)] = sending(server, client)
    return loads


def write_to_etcd(channel: grpc.Channel, items: Iterable[tuple[bytes, bytes]]) -> int:
    """Put keys and values in transactions; return the last revision."""
    txn: Callable[..., bytes] = channel.unary_unary("/etcdserverpb.KV/Txn")
    remaining, response = iter(items), b""
    while batch := list(islice(remaining, ETCD_BATCH_KEYS)):
        puts = (field(2, field(2, field(1, key) + field(2, value))) for key, value in batch)
        response = txn(b"".join(puts), timeout=TIMEOUT_S)
    return PutResponse.FromString(response).header.revision  # the headers are alike


def field(number: int, content: bytes) -> bytes:
    """Encode a protobuf field of fewer than 128 bytes."""
    assert len(content) < 128
    return bytes([number << 3 | 2, len(content)]) + content


def scan(given: Options) -> None:
    """Compare a current scan with one at a revision since which a tenth of the keys has changed."""
    family = family_of(given.scaled(1_000_000))
    comparison = Comparison(f"scan: one of {family.pair_count:,} keys, 10 % of them overwritten")

    def scan_once(node: Node, revision: int) -> int:
        count = sum(len(page.kvs) for page in node.pages(revision=revision))
        if count != family.pair_count:
            raise ProgramError(f"a scan at revision {revision} returned {count:,} keys")
        return count

    with Servers(given.shape) as servers:
        node = servers.regatta()
        revision = node.write(items_of(family))
        changed = shuffled(family.pair_count)[::10]
        node.write((family.key(number), bytes(family.value_bytes)) for number in changed)
        node.check(items_of(family), revision=revision)
        loads: dict[str, Load] = {
            CURRENT: (node.daemon, partial(scan_once, node, 0)),
            "at a revision": (node.daemon, partial(scan_once, node, revision)),
        }
        comparison.measure(loads, given.rounds)
    comparison.report([("at a revision", CURRENT, 1.5)])
