"""Many streams on one connection, streamed bodies of the gateway, and the size of responses."""

import asyncio
import json
import os
import time
from collections import Counter
from contextlib import ExitStack, closing
from pathlib import Path

import grpc
import pytest

from regatta.base import limits
from regatta.etcd.pb.rpc_pb2 import (
    LeaseKeepAliveRequest,
    PutRequest,
    RangeRequest,
    WatchCreateRequest,
    WatchRequest,
    WatchResponse,
)
from testing.daemon import CHANNEL_OPTIONS, FIXED_WINDOWS, Daemon
from testing.etcd import Client, etcd_address, etcd_client
from testing.waiting import TIMEOUT_S
from tests.integration.etcd.calls import grant, next_events, op_put, under, watching
from tests.integration.etcd.gateway import OpenBody, Protocol, check_open_body, connect, connected
from tests.integration.etcd.nodes import EtcdSite
from tests.integration.etcd.situations import client_of, empty_store, wait_for_readers
from tests.integration.rest.connections import PROTOCOLS, Http1


async def watch_many(node: Daemon, count: int) -> Counter[str]:
    """Open a stream for each watch on one connection, write, and count what the streams get."""
    create = WatchRequest(create_request=WatchCreateRequest(key=b"key")).SerializeToString()
    outcomes, created = Counter[str](), []
    async with grpc.aio.insecure_channel(etcd_address(node), CHANNEL_OPTIONS) as channel:

        async def call(method: str, request) -> None:
            path = f"/etcdserverpb.KV/{method}"
            await channel.unary_unary(path)(request.SerializeToString(), timeout=TIMEOUT_S)

        async def watch() -> None:
            stream = channel.stream_stream("/etcdserverpb.Watch/Watch")(iter([create]))
            try:
                await stream.read()
                created.append(stream)
            except grpc.RpcError as error:
                outcomes[error.code().name] += 1

        await call("Range", RangeRequest(key=b"key"))
        for begin in range(0, count, 500):
            await asyncio.gather(*(watch() for _ in range(min(count - begin, 500))))
        await call(
            "Range", RangeRequest(key=b"key", sort_order=RangeRequest.DESCEND, range_end=b"l")
        )
        if outcomes:  # a stream that sends nothing gets the status, and not a failed write
            extra = channel.stream_stream("/etcdserverpb.Watch/Watch")(iter([]))
            assert await extra.code() == grpc.StatusCode.RESOURCE_EXHAUSTED
        await call("Put", PutRequest(key=b"key"))
        for stream in created:
            outcomes["events"] += len(WatchResponse.FromString(await stream.read()).events)
    return outcomes


@pytest.mark.long
@pytest.mark.parametrize("workers", [0, 3])
def test_one_connection_has_thousands_of_streams(site: EtcdSite, workers: int) -> None:
    node = site.started("node", f"--api.workers={workers}")
    if workers:
        wait_for_readers(node)
    assert asyncio.run(watch_many(node, 10_000)) == {"events": 10_000}


@pytest.mark.long
def test_streams_beyond_the_memory_are_refused_and_reads_continue(site: EtcdSite) -> None:
    node = site.started("node", f"--memory.max-bytes={limits.memory_bytes_min}")
    fitting = limits.memory_bytes_min // limits.etcd_stream_bytes
    for _ in range(2):
        outcomes = asyncio.run(watch_many(node, fitting + 100))
        assert outcomes.total() == fitting + 100
        assert 0 < outcomes["events"] <= fitting


@pytest.mark.long
@pytest.mark.parametrize("situation", ["new", "readers"])
@pytest.mark.parametrize(("count", "size"), [(600, 1000), (6, 500_000)])
def test_unread_streams_delay_nothing_else_on_their_connection(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, situation: str, count: int, size: int
) -> None:
    monkeypatch.setattr("testing.etcd.CHANNEL_OPTIONS", FIXED_WINDOWS)
    with empty_store(tmp_path, situation) as node, ExitStack() as stack:
        client, writer = map(stack.enter_context, (client_of(node), etcd_client(node)))
        unread = [stack.enter_context(watching(client, key=b"a")) for _ in range(30)]
        other = stack.enter_context(watching(client, key=b"b"))
        for _ in range(count):
            writer.put(key=b"a", value=os.urandom(size))
        with watching(client, key=b"b") as later, client.lease_keep_alive() as renewals:
            assert renewals.renew(grant(client, b"b", ttl_s=60)).TTL == 60
            assert client.range(key=b"b").count == 1
            assert next_events(other) == next_events(later)
        for stream in unread:
            assert len(next_events(stream, count)) == count


@pytest.mark.parametrize("kind", PROTOCOLS)
def test_requests_of_an_open_body_are_served_as_they_arrive(
    shared_daemon: Daemon, etcd: Client, prefix: bytes, kind: Protocol
) -> None:
    with closing(connect(shared_daemon, kind)) as opened:
        check_open_body(opened, kind, etcd, prefix)


@pytest.mark.parametrize("kind", PROTOCOLS)
def test_renewals_of_an_open_body_end_with_it(
    shared_daemon: Daemon, etcd: Client, kind: Protocol
) -> None:
    request = json.dumps({"ID": grant(etcd, ttl_s=60)}).encode()
    with closing(connect(shared_daemon, kind)) as opened:
        body = OpenBody(opened, kind, "/v3/lease/keepalive")
        for count in 1, 1, 5000:
            body.send(request * count)
            assert {body.receive()["result"]["TTL"] for _ in range(count)} == {"60"}
        body.end()
        assert body.receive() is None
        if kind is Http1:
            assert kind(opened).get("/version").status == 200


def test_endless_request_in_an_open_body_is_refused(shared_daemon: Daemon) -> None:
    with closing(connect(shared_daemon, Http1)) as opened:
        body = OpenBody(opened, Http1, "/v3/watch")
        body.send(b'{"create_request": {"key": "' + b"A" * 200_000)
        assert body.receive()["message"] == "etcdserver: request is too large"


def test_websocket_is_refused(shared_daemon: Daemon) -> None:
    with connected(shared_daemon) as http:
        response = http.get("/v3/watch", {"Connection": "Upgrade", "Upgrade": "WebSocket"})
    assert (response.status, "WebSockets" in response.json["message"]) == (501, True)


@pytest.mark.long
def test_leases_that_expire_together_end_in_small_responses(site: EtcdSite) -> None:
    node, count = site.started("node"), 2000
    client = site.etcd(node)
    leases: list[int] = []

    def renew_all() -> None:
        """Leases that are renewed together have one expiry time."""
        for begin in range(0, len(leases), 1000):
            batch = leases[begin : begin + 1000]
            with client.lease_keep_alive() as stream:
                for lease in batch:
                    stream.send(LeaseKeepAliveRequest(ID=lease))
                assert all(stream.receive().TTL for _ in batch)

    renewed_s = time.monotonic()
    while len(leases) < count:
        if time.monotonic() > renewed_s + 2:  # on a busy machine, these writes outlast the TTL
            renew_all()
            renewed_s = time.monotonic()
        leases.append(lease := grant(client, ttl_s=15))
        client.txn(success=[op_put(b"k/%d/%d" % (lease, n), bytes(12_000), lease) for n in (1, 2)])
    start = client.range(key=b"k").header.revision + 1
    renew_all()
    for _ in "as they happen", "from the log":
        revisions = Counter[int]()
        with watching(client, **under(b"k/"), start_revision=start, prev_kv=True) as stream:
            while revisions.total() < 2 * count:
                response = stream.receive()
                assert response.ByteSize() <= limits.etcd_request_bytes_default
                assert response.header.revision == response.events[-1].kv.mod_revision
                revisions.update(event.kv.mod_revision for event in response.events)
                assert set(revisions.values()) == {2}
