"""Measures requests for single keys: Range, Put, and the update that Kubernetes sends."""

import random
from functools import partial
from itertools import islice
from typing import Any

from bench.etcd.options import Options
from bench.etcd.servers import RANGE, TXN, Store, calls_module, expect, started
from bench.etcd.turns import Turn, at_least, at_most, cpu_us, measure, rate, report
from bench.history.nodes import shuffled
from bench.load.drive import RESPONSE_TIMEOUT_S
from bench.load.pairs import Family
from regatta.etcd.pb import rpc_pb2 as pb
from testing.program import ProgramError

DISTINCT_VALUES = 10_007  # far more than a dictionary holds


def send(client: Any, seconds: float) -> int:
    """Run a load client for one turn; return the number of requests."""
    client.forget()
    client.run(seconds)
    client.finish(RESPONSE_TIMEOUT_S)
    return int(client.responded)


def measure_simple(given: Options, *, puts: bool) -> list[list[Turn]]:
    """Read or overwrite keys in random order."""
    family, numbers = Family(b"key-", given.keys, given.value_bytes), shuffled(given.keys)
    with started(given) as stores:
        for store in stores:
            store.fill(family)
        clients = [store.load(family, numbers, given.shape, puts=puts) for store in stores]
        loads = [partial(send, client, given.turn_seconds) for client in clients]
        measured = measure(stores, loads, given.rounds)
        for store, turns in zip(stores, measured, strict=True):
            pairs = read_all(store, family)
            expect(
                "values", [pair.value for pair in pairs], [*map(family.value, range(given.keys))]
            )
            writes = sum(pair.version - 1 for pair in pairs)
            if puts and writes < Turn.total(turns).count:
                raise ProgramError(f"{store.name} has applied only {writes} of the Puts")
    return measured


def read_all(store: Store, family: Family) -> list[Any]:
    """Return the pairs of *family*."""
    pairs: list[Any] = []
    for first in range(0, family.pair_count, 500):
        request = pb.RangeRequest(key=family.key(first), range_end=family.key(first + 500))
        pairs += store.call(RANGE, request, pb.RangeResponse).kvs
    return pairs


def single_range(given: Options) -> None:
    """Compare linearizable reads of one key."""
    measured = measure_simple(given, puts=False)
    report("Range of one key", "CPU µs", measured, cpu_us, at_most(1 / 8))
    report("Range of one key", "requests/s", measured, rate)


def put(given: Options) -> None:
    """Compare synced Puts."""
    measured = measure_simple(given, puts=True)
    report("Put", "requests/s", measured, rate)
    report("Put", "CPU µs", measured, cpu_us)


def check_updates(store: Store, family: Family, updates: Any) -> None:
    """Check the final state of every key, and that an outdated update fails."""
    expect("distinct revisions", len(set(updates.acknowledged)), len(updates.acknowledged))
    key, outdated = family.key(0), updates.revisions[0] - 1
    request = pb.TxnRequest(
        compare=[pb.Compare(target=pb.Compare.MOD, key=key, mod_revision=outdated)],
        success=[pb.RequestOp(request_put=pb.PutRequest(key=key))],
        failure=[pb.RequestOp(request_range=pb.RangeRequest(key=key))],
    )
    refusal = store.call(TXN, request, pb.TxnResponse)
    expect("success of an outdated update", refusal.succeeded, False)
    pairs = read_all(store, family)
    read = [list(response.response_range.kvs) for response in refusal.responses]
    expect("response to an outdated update", read, [pairs[:1]])
    expect("number of keys", len(pairs), family.pair_count)
    for number, pair in enumerate(pairs):
        version = updates.versions[number]
        expect(
            f"revision, version and value of key {number}",
            (pair.mod_revision, pair.version, pair.value),
            (updates.revisions[number], version, family.value(number + version - 1)),
        )


def update(given: Options) -> None:
    """Compare synced updates of Kubernetes' objects, with values that shrink more or less."""
    size, chance = given.object_bytes, random.Random(1)
    kinds = {
        "repeated digits": (),
        "half random": tuple(half_random(chance, size) for _ in range(DISTINCT_VALUES)),
        "random": tuple(chance.randbytes(size) for _ in range(DISTINCT_VALUES)),
    }
    for kind, values in kinds.items():
        measure_updates(given, kind, Family(b"key-", given.keys, size, values))


def half_random(chance: random.Random, size: int) -> bytes:
    """Return a value that shrinks to about half: fixed field names alternate with random bytes."""
    fields = (
        b"\n\x0efield-%04d\x12\x10\x1a\x0e%b" % (n, chance.randbytes(16)) for n in range(size)
    )
    return b"".join(islice(fields, size // 32 + 1))[:size]


def measure_updates(given: Options, kind: str, family: Family) -> None:
    """Compare the updates of one family."""
    with started(given) as stores:
        connections, streams = given.shape
        states, loads = [], []
        for store in stores:
            store.fill(family)
            revisions = [pair.mod_revision for pair in read_all(store, family)]
            updates = calls_module().Updates(family, revisions, shuffled(len(revisions)))
            states.append(updates)
            loads.append(
                partial(updates.run, store.connect(connections), streams, given.turn_seconds)
            )
        measured = measure(stores, loads, given.rounds)
        for store, updates in zip(stores, states, strict=True):
            check_updates(store, family, updates)
    title = f"update of {given.object_bytes:,} bytes, {kind}"
    report(title, "requests/s", measured, rate, at_least(4))
    report(title, "CPU µs", measured, cpu_us)
