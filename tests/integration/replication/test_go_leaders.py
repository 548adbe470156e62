"""Following a Go Regatta leader cluster."""

import random
from contextlib import suppress

import cramjam
import pytest

from regatta.base.errors import DataLoss
from regatta.pb.mvcc_pb2 import Command
from regatta.replication.go_regatta.loading import SnapshotReader
from regatta.replication.go_regatta.txn_keys import SkippedKeys
from regatta_client import Client, FailedPrecondition, Key, Put
from testing.daemon import Daemon
from testing.waiting import wait_until
from tests.fuzz.mutation import mutate_bytes
from tests.integration.replication.clusters import Site, content, state_of, wait_for_state
from tests.integration.replication.go_regatta import GoRegattaLeader, packed


def put(key: bytes, value: bytes = b"1") -> Command:
    return Command(kv={"key": key, "value": value})


def any_command(draw: random.Random) -> Command:
    """Return a write to a small key set, so that comparisons depend on the preceding entries."""
    key, other, value = (b"%d" % draw.randrange(count) for count in (12, 12, 3))
    end = draw.choice([b"", b"", b"", key + b"~", b"\0"])
    compare = {"key": key, "range_end": end, "result": draw.randrange(4), "value": value}
    txn = {
        "compare": [compare, {"key": other}][: draw.randrange(3)],
        "success": [{"request_put": {"key": other, "value": value}}],
        "failure": [
            {"request_delete_range": {"key": other, "range_end": draw.choice([b"", other + b"~"])}},
            {"request_put": {"key": key, "value": value}},
        ],
    }
    deleted = Command(type=Command.DELETE, kv={"key": key}, range_end=end or None)
    return draw.choice([put(key, value), deleted, *[Command(type=Command.TXN, txn=txn)] * 3])


def follow(site: Site) -> tuple[GoRegattaLeader, Daemon, Client]:
    leader = GoRegattaLeader(site.stack)
    leader.write(put(b"first"))
    site.start(node := site.node("region", f"--replication.leader-address={leader.address}"))
    wait_for(leader, here := site.client(node))
    return leader, node, here


def wait_for(leader: GoRegattaLeader, here: Client) -> None:
    def is_equal() -> bool:
        storable = {key: value for key, value in leader.pairs.items() if 0 < len(key) <= 1024}
        return {pair.key: pair.value for pair in content(here, "table") or ()} == storable

    leader.write(put(b" written", b"%d" % len(leader.log)))
    wait_until(is_equal, "the leader cluster's keys")


@pytest.mark.long
def test_transactions_take_same_branch_on_all_follower_clusters(site: Site) -> None:
    leader, node, here = follow(site)
    site.start(edge := site.node("edge", leaders=(node,)))
    wait_for(leader, further := site.client(edge))
    draw, expected = random.Random(1), []
    with further.table("table").watch(prefix="", since=len(leader.log) - 1) as changes:
        with leader.lock:
            for _ in range(1500):
                expected.append((leader.write(any_command(draw)), dict(leader.pairs)))
        wait_for(leader, further)
        written = []
        for change in changes:
            if change.key == b" written":
                break
            written += [] if change.value is None else [change]
    after = dict(expected)
    assert len(written) > 1000
    assert all(after[one.revision].get(one.key) == one.value for one in written)
    assert leader.snapshot_count == 1
    assert here.replication().tables[0].revision == len(leader.log) - 1


@pytest.mark.long
def test_follower_resumes_after_crash_and_copies_table_if_log_was_compacted(site: Site) -> None:
    leader, node, here = follow(site)
    for is_compacted in False, True:
        node.kill_9()
        last = leader.write(*(put(b"%d" % number, bytes(9999)) for number in range(300)))
        leader.write(Command(type=Command.DELETE, kv={"key": b"1"}, range_end=b"2"))
        leader.compacted = last * is_compacted
        node.start()
        wait_for(leader, here)
        assert leader.snapshot_count == 1 + is_compacted


@pytest.mark.long
@pytest.mark.parametrize("length", [2, 9])
def test_table_is_kept_until_deleted_if_leader_log_restarts(site: Site, length: int) -> None:
    leader, _, here = follow(site)
    before = dict(leader.pairs)
    with leader.lock:
        leader.pairs, leader.log = {}, leader.log[:2]
        leader.write(*[put(b"other")] * (length - 1))
    wait_for_state(here, "table", "has changes that the leader has lost")
    assert dict(here.table("table").items()) == before
    here.tables.delete("table")
    wait_for(leader, here)


@pytest.mark.long
def test_writes_are_forwarded_unless_leader_would_ignore_a_field(site: Site) -> None:
    leader, _, here = follow(site)
    table = here.table("table")
    table.put("key", "1")
    assert table["key"] == b"1"
    for name, write in {
        "ttl_ms": lambda: table.put("key", "2", ttl_s=9),
        "success.request_put.ttl_ms": lambda: table.txn(then=[Put("key", "2", ttl_s=9)]),
        "compare.target": lambda: table.txn(when=Key("key").mod_revision == 1, then=[Put("a", "")]),
    }.items():
        with pytest.raises(FailedPrecondition, match=f"^{name}: .* would ignore"):
            write()
    assert leader.pairs[b"key"] == b"1"


@pytest.mark.long
def test_entries_that_each_fill_a_response_are_replicated(site: Site) -> None:
    leader, _, here = follow(site)
    leader.write(*(put(b"%d" % number, bytes(2 << 20)) for number in range(3)))
    wait_for(leader, here)
    leader.response_bytes_max = 1
    leader.write(put(b"a"), put(b"b"))
    wait_for(leader, here)
    assert leader.snapshot_count == 1


@pytest.mark.long
@pytest.mark.parametrize("cause", ["the leader's cache", "the size of a message"])
def test_undeliverable_entry_triggers_full_copy(site: Site, cause: str) -> None:
    leader, node, here = follow(site)
    if cause == "the leader's cache":
        leader.has_log_cache, leader.response_bytes_max = True, 1 << 20
        leader.write(put(b"large", bytes(2 << 20)))
    else:
        leader.response_bytes_max = 64 << 20
        leader.write(*[put(b"large", bytes(2 << 20))] * 17)
    wait_for(leader, here)
    node.wait_for_line("is too large for a response of the leader")
    wait_for(leader, here)
    assert leader.snapshot_count == 2


@pytest.mark.long
def test_unreadable_log_is_reported_and_retried(site: Site) -> None:
    leader, node, here = follow(site)
    leader.log_error = "shard not ready"
    wait_for_state(here, "table", "shard not ready")
    node.wait_for_line("table table: cannot read the leader's log")
    leader.log_error = ""
    wait_for(leader, here)
    wait_until(lambda: state_of(here, "table") == "", "the problem to clear")
    assert leader.snapshot_count == 1


@pytest.mark.long
def test_never_written_table_is_replicated(site: Site) -> None:
    leader = GoRegattaLeader(site.stack)
    site.start(node := site.node("region", f"--replication.leader-address={leader.address}"))
    here = site.client(node)
    wait_until(lambda: content(here, "table") == [], "the empty table")
    node.kill_9()
    node.start()
    wait_until(lambda: state_of(here, "table") == "", "the table after a restart")
    here.table("table").put("key", "1")
    assert here.table("table")["key"] == b"1"
    assert leader.snapshot_count == 1


@pytest.mark.long
def test_comparing_unstorable_key_triggers_full_copy_only_if_it_may_exist(site: Site) -> None:
    leader, node, here = follow(site)

    def run(number: int, **compare: bytes) -> None:
        then, otherwise = (
            [{"request_put": {"key": b"z%d" % number, "value": one}}] for one in (b"then", b"else")
        )
        txn = {"compare": [compare], "success": then, "failure": otherwise}
        leader.write(Command(type=Command.TXN, txn=txn))
        wait_for(leader, here)

    run(1, range_end=b"g")
    run(2, range_end=b" ")
    run(3, key=b"k" * 2000)
    assert leader.snapshot_count == 1
    leader.write(Command(type=Command.TXN, txn={"success": [{"request_put": {"value": b"1"}}]}))
    run(4, range_end=b" ")
    node.wait_for_line("depends on a key that cannot be stored here")
    run(5, value=b"1")  # snapshots omit the empty key
    assert leader.snapshot_count == 3
    assert [here.table("table")[f"z{n}"] for n in (1, 2, 3, 4, 5)] == [
        *(b"then", b"else", b"else", b"then", b"then")
    ]


def read(data: bytes) -> tuple[list[bytes], int | None]:
    reader, keys = SnapshotReader(SkippedKeys(b"table")), []
    reader.add(data)
    while (pairs := reader.take()) is not None:
        keys += [pair.key for pair in Command.FromString(pairs).batch]
    assert reader.key_count == len(keys)
    return keys, reader.index


def test_unstorable_snapshot_keys_are_skipped_with_warning(caplog) -> None:
    end = Command(type=Command.DUMMY, leader_index=7)
    assert read(packed([put(b""), put(b"a"), put(b"b" * 1025), end])) == ([b"a"], 7)
    assert "a key of 1025 bytes" in caplog.text
    for damaged in [put(b"b"), put(b"a")], [end, put(b"a")], [Command(type=Command.DELETE)]:
        with pytest.raises(DataLoss):
            read(packed(damaged))


def test_mutated_snapshot_yields_ascending_keys_or_is_rejected() -> None:
    records = b"".join(b"\x08" + bytes(7) + put(b"%d" % n).SerializeToString() for n in range(9))
    draw, read_count = random.Random(1), 0
    for _ in range(2000):
        with suppress(DataLoss):
            keys, _ = read(bytes(cramjam.snappy.compress(mutate_bytes(draw, records))))
            assert keys == sorted(set(keys))
            read_count += bool(keys)
    assert read_count > 100
