"""The services Lock and Election."""

from collections.abc import Iterator

import pytest

from regatta.etcd.pb import lock_pb2
from regatta.etcd.pb.election_pb2 import LeaderKey
from testing.daemon import unary
from testing.etcd import Client
from testing.waiting import wait_until
from tests.integration.etcd.calls import (
    LEASE_NOT_FOUND,
    SHORT_TTL_S,
    get,
    grant,
    once_available,
    op_put,
    refusal,
    under,
)
from tests.integration.etcd.nodes import EtcdSite
from tests.integration.etcd.queues import Queue


@pytest.fixture
def queue(etcd: Client, prefix: bytes) -> Queue:
    return Queue(etcd, prefix + b"name")


def test_lock_is_granted_in_order_of_arrival(etcd: Client, queue: Queue) -> None:
    leases = sorted((grant(etcd) for _ in range(4)), reverse=True)
    waiters, released = [queue.join("Lock", lease) for lease in leases], 0
    for number, lease in enumerate(leases):
        held = waiters[number].result()
        assert (held.key, get(etcd, held.key).lease) == (queue.key_of(lease), lease)
        assert held.header.revision >= released
        assert not any(waiter.done() for waiter in waiters[number + 1 :])
        released = queue.call("Unlock", key=held.key).header.revision
    assert etcd.range(**under(queue.name)).count == 0


def test_holder_gets_its_lock_again(etcd: Client, queue: Queue) -> None:
    lease = grant(etcd)
    key = queue.join("Lock", lease).result().key
    before, waiter = get(etcd, key), queue.join("Lock", grant(etcd))
    assert queue.join("Lock", lease).result().key == key
    assert get(etcd, key) == before
    assert not waiter.done()


def test_lock_without_lease_gets_one(etcd: Client, queue: Queue) -> None:
    key = queue.call("Lock", name=queue.name).key
    assert etcd.lease_time_to_live(ID=get(etcd, key).lease).grantedTTL == 60
    etcd.lease_revoke(ID=get(etcd, key).lease)


def test_lock_with_unknown_lease_fails(queue: Queue) -> None:
    assert refusal(queue.call, "Lock", name=queue.name, lease=404)[1] == LEASE_NOT_FOUND[1]


@pytest.mark.parametrize("method", ["Lock", "Campaign"])
def test_cancelled_waiter_leaves_the_queue(etcd: Client, queue: Queue, method: str) -> None:
    leases = [grant(etcd) for _ in range(3)]
    _, cancelled, last = (queue.join(method, lease) for lease in leases)
    cancelled.cancel()
    wait_until(lambda: get(etcd, queue.key_of(leases[1])) is None, "the waiter to leave")
    released = etcd.lease_revoke(ID=leases[0]).header.revision
    assert last.result().header.revision >= released


def test_waiter_whose_lease_has_ended_does_not_get_the_lock(etcd: Client, queue: Queue) -> None:
    leases = [grant(etcd) for _ in range(3)]
    _, ended, last = (queue.join("Lock", lease) for lease in leases)
    etcd.lease_revoke(ID=leases[1])
    released = etcd.lease_revoke(ID=leases[0]).header.revision
    assert refusal(ended.result) == ("UNKNOWN", "mutex: session is expired")
    assert last.result().header.revision >= released


@pytest.mark.long
def test_lock_passes_on_when_its_lease_expires(etcd: Client, queue: Queue) -> None:
    key = queue.join("Lock", grant(etcd, ttl_s=SHORT_TTL_S)).result().key
    held = queue.join("Lock", grant(etcd)).result()
    assert get(etcd, key, revision=held.header.revision) is None


@pytest.mark.long
def test_waiter_whose_deadline_passes_leaves_the_queue(etcd: Client, queue: Queue) -> None:
    queue.join("Lock", grant(etcd)).result()
    request = lock_pb2.LockRequest(name=queue.name, lease=grant(etcd))
    lock = unary(etcd.channel, "v3lockpb.Lock", "Lock", lock_pb2.LockResponse)
    assert refusal(lock, request, timeout=1)[0] == "DEADLINE_EXCEEDED"
    wait_until(lambda: get(etcd, queue.key_of(request.lease)) is None, "the waiter to leave")


def test_election_has_one_leader_at_a_time(etcd: Client, queue: Queue) -> None:
    assert refusal(queue.call, "Leader", name=queue.name) == ("UNKNOWN", "election: no leader")
    lease = grant(etcd)
    first = queue.join("Campaign", lease, value=b"first").result().leader
    waiter = queue.join("Campaign", grant(etcd), value=b"second")
    pair = queue.call("Leader", name=queue.name).kv
    assert first == LeaderKey(name=queue.name, key=pair.key, rev=pair.create_revision, lease=lease)
    queue.call("Proclaim", leader=first, value=b"changed")
    pair = queue.call("Leader", name=queue.name).kv
    assert (pair.value, pair.lease, waiter.done()) == (b"changed", lease, False)
    queue.call("Resign", leader=first)
    assert waiter.result().leader.rev > first.rev
    assert refusal(queue.call, "Proclaim", leader=first) == ("UNKNOWN", "election: not leader")
    queue.call("Resign", leader=first)
    assert queue.call("Leader", name=queue.name).kv.value == b"second"


@pytest.mark.parametrize("method", ["Proclaim", "Resign"])
def test_request_without_leader_key_is_rejected(queue: Queue, method: str) -> None:
    assert refusal(queue.call, method) == ("UNKNOWN", '"leader" field must be provided')


def test_observer_sees_leaders_but_not_candidates(etcd: Client, queue: Queue) -> None:
    observer = queue.observe()
    values: Iterator[bytes] = (response.kv.value for response in observer)
    first = queue.join("Campaign", grant(etcd), value=b"1").result().leader
    assert next(values) == b"1"
    waiter = queue.join("Campaign", grant(etcd), value=b"3")
    queue.call("Proclaim", leader=first, value=b"2")
    assert next(values) == b"2"
    etcd.lease_revoke(ID=first.lease)
    assert next(values) == b"3"
    queue.call("Resign", leader=waiter.result().leader)
    queue.join("Campaign", grant(etcd), value=b"4")
    assert next(values) == b"4"
    observer.cancel()


@pytest.mark.long
def test_waiter_keeps_its_place_across_a_restart(site: EtcdSite) -> None:
    node = site.started("node")
    queue = Queue(site.etcd(node), b"name")
    leases = [grant(queue.client) for _ in range(3)]
    waiters = [queue.join("Lock", lease) for lease in leases]
    assert node.restart() == 0
    assert refusal(waiters[1].result)[0] == "UNAVAILABLE"
    queue = Queue(site.etcd(node), b"name")
    last, second = (queue.join("Lock", lease) for lease in (leases[2], leases[1]))
    queue.call("Unlock", key=waiters[0].result().key)
    assert second.result().key == queue.key_of(leases[1])
    assert not last.done()


@pytest.mark.long
def test_restore_keeps_holder_and_order_of_waiters(site: EtcdSite) -> None:
    node = site.started("node")
    queue, operator = Queue(site.etcd(node), b"name"), site.client(node)
    leases = sorted((grant(queue.client) for _ in range(4)), reverse=True)
    for number, lease in enumerate(leases):
        queue.client.put(key=queue.key_of(lease), lease=lease)
        if number % 2:
            operator.backup(site.directory, incremental=number > 1)
    operator.restore(site.directory)
    once_available(queue.client.range, key=b"name")
    waiters, released = [queue.join("Lock", lease) for lease in leases], 0
    for waiter in waiters:
        held = waiter.result()
        assert held.header.revision >= released
        assert queue.call("Leader", name=queue.name).kv.key == held.key
        released = queue.call("Unlock", key=held.key).header.revision


@pytest.mark.long
@pytest.mark.parametrize("flags", [(), ("--etcd.local-reads",)], ids=["default", "local reads"])
def test_lock_excludes_across_clusters(site: EtcdSite, flags: tuple[str, ...]) -> None:
    core = site.started("core")
    region = site.started("region", *flags, leaders=(core,))
    there, here = (Queue(site.etcd(node), b"name") for node in (core, region))
    once_available(here.client.put, key=b"key")
    held = there.join("Lock", grant(there.client)).result()
    for holder, other in (there, here), (here, there), (there, here):
        waiter = other.join("Lock", grant(other.client))
        released = holder.call("Unlock", key=held.key).header.revision
        held = waiter.result()
        assert held.header.revision >= released


def test_keys_of_one_revision_hold_lock_in_turn(etcd: Client, prefix: bytes) -> None:
    queue = Queue(etcd, prefix + b"lock")
    *tied, holder = sorted((grant(etcd) for _ in range(4)), key=queue.key_of)
    queue.join("Lock", holder).result()
    etcd.txn(success=[op_put(queue.key_of(lease), lease=lease) for lease in tied])
    waiters = {lease: queue.join("Lock", lease) for lease in tied}
    for lease, waiter in waiters.items():
        released = etcd.lease_revoke(ID=holder).header.revision
        assert waiter.result().header.revision >= released
        assert queue.call("Leader", name=queue.name).kv.lease == lease
        holder = lease
