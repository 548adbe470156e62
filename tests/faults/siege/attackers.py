"""Hostile clients. Each repeats its attack in rounds, in a process of its own:

python -m tests.faults.siege.attackers NAME PORT CERTIFICATE SECONDS
"""

import http.client
import os
import random
import ssl
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from functools import partial
from itertools import cycle, islice
from pathlib import Path

import cramjam
from google.protobuf.message import Message

from regatta.pb.mvcc_pb2 import Compare, RequestOp
from regatta.pb.regatta_pb2 import DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest
from testing import h2peer, misbehaviours
from testing.hostile_http2 import Connection, Endpoint
from testing.http2_frames import WINDOW_MAX
from testing.misbehaviours import DELETE, ITERATE, PUT, RANGE, TXN, many_calls

TABLE = b"big"
PAIRS = 200_000
ROUND_S = 5.0
PATIENCE_S = 10.0  # An attacker that the daemon stalls for this long starts over.
HASH = b"/regatta.v1.Maintenance/Hash"
FOREVER = [(b"grpc-timeout", b"99999999H")]
ALL = {"table": TABLE, "key": b"\0", "range_end": b"\0"}

Attack = Callable[[Endpoint], None]
Chunk = Callable[[Connection], bytes]
ATTACKS: dict[str, Attack] = {}

hold = partial(misbehaviours.hold_unread, duration_s=ROUND_S)


def attack(function: Attack) -> Attack:
    """Register *function* as an attack under its name."""
    ATTACKS[function.__name__] = function
    return function


def key(number: int) -> bytes:
    return b"k%09d" % number


def body(request: Message) -> bytes:
    return h2peer.frame(request.SerializeToString())


def keep_busy(endpoint: Endpoint, path: bytes, data: bytes, count: int) -> None:
    """Keep *count* calls open for a round, replacing each one that ends."""
    deadline_s = time.monotonic() + ROUND_S
    with Connection(endpoint, WINDOW_MAX) as connection:
        while connection.listen(0.1) and time.monotonic() < deadline_s:
            if not connection.send(
                many_calls(connection, count - connection.open_streams, path, data)
            ):
                return


def spread(endpoint: Endpoint, times: int, chunk: Chunk) -> None:
    """Send *times* chunks on one connection, spread over a round."""
    with Connection(endpoint, WINDOW_MAX) as connection:
        for _ in range(times):
            if not (connection.send(chunk(connection)) and connection.listen(ROUND_S / times)):
                return


def spread_zstd(endpoint: Endpoint, path: bytes, compressed: bytes) -> None:
    """Send a compressed message 20 times in a round."""
    data, more = h2peer.frame(compressed, 1), [(b"grpc-encoding", b"zstd")]
    spread(endpoint, 20, lambda connection: connection.call(path, data, more=more))


def post(endpoint: Endpoint, path: str, data: bytes, headers: dict[str, str]) -> int:
    """Send an HTTP/1.1 request on a new connection, and return the status of the response."""
    connection = http.client.HTTPSConnection(
        "localhost", endpoint.port, timeout=2 * PATIENCE_S, context=endpoint.tls()
    )
    with closing(connection):
        connection.request("POST", path, data, headers)
        response = connection.getresponse()
        response.read()
        return response.status


@attack
def hashes(endpoint: Endpoint) -> None:
    """Keep 1,000 calls open that each read all tables."""
    keep_busy(endpoint, HASH, h2peer.frame(b""), 1000)


@attack
def counts(endpoint: Endpoint) -> None:
    """Keep 1,000 calls open that count all keys."""
    keep_busy(endpoint, RANGE, body(RangeRequest(**ALL, count_only=True)), 1000)


@attack
def reading_transactions(endpoint: Endpoint) -> None:
    """Send read-only transactions that read the whole table."""
    every = RequestOp.Range(key=b"\0", range_end=b"\0", count_only=True)
    request = TxnRequest(table=TABLE, success=[RequestOp(request_range=every)] * 5)
    keep_busy(endpoint, TXN, body(request), 900)


@attack
def unread_responses(endpoint: Endpoint) -> None:
    """Request large responses on connections that open no window."""
    hold(endpoint, 100, partial(many_calls, count=4, path=RANGE, body=body(RangeRequest(**ALL))))


@attack
def unread_streams(endpoint: Endpoint) -> None:
    """Open read snapshots with IterateRange, and never read the responses."""
    data = body(RangeRequest(**ALL))
    hold(endpoint, 20, partial(many_calls, count=20, path=ITERATE, body=data, more=FOREVER))


@attack
def header_lists(endpoint: Endpoint) -> None:
    """Refer to a large header field from each of 1,000 streams."""
    chunk = partial(misbehaviours.header_bomb, value_bytes=3900, references=16, end=False)
    hold(endpoint, 10, lambda connection: b"".join(chunk(connection) for _ in range(1000)))


@attack
def half_header_blocks(endpoint: Endpoint) -> None:
    """Send header blocks that never end."""
    chunk = partial(misbehaviours.endless_headers, value_bytes=900)
    hold(endpoint, 50, lambda connection: b"".join(chunk(connection) for _ in range(6)))


@attack
def half_requests(endpoint: Endpoint) -> None:
    """Send requests that stop before their end."""
    hold(endpoint, 10, lambda each: misbehaviours.truncated_calls(each, 300, 65_000, 16_000))


@attack
def endless_calls(endpoint: Endpoint) -> None:
    """Start calls whose request never ends, with a deadline in 10,000 years."""
    data = body(PutRequest(table=b"siege", key=b"k", value=b"v"))
    hold(endpoint, 5, partial(many_calls, count=900, path=PUT, body=data, more=FOREVER, end=False))


@attack
def half_http1(endpoint: Endpoint) -> None:
    """Send truncated HTTP/1.1 headers and bodies."""
    with ExitStack() as stack:
        for data in islice(cycle(misbehaviours.TRUNCATED_HTTP1), 200):
            with suppress(OSError):
                stack.enter_context(endpoint.connect("http/1.1")).sendall(data)
        time.sleep(ROUND_S)


@attack
def idle_connections(endpoint: Endpoint) -> None:
    """Open connections and make no call."""
    hold(endpoint, 300, lambda _: b"")


@attack
def hellos(endpoint: Endpoint) -> None:
    """Start many TLS handshakes at once, and finish none."""
    context, output = endpoint.tls("h2"), ssl.MemoryBIO()
    with suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), output, server_hostname="localhost").do_handshake()
    hello = output.read()
    for _ in range(5):
        with ExitStack() as stack:
            for each in [stack.enter_context(endpoint.connect_tcp()) for _ in range(250)]:
                each.sendall(hello)
            time.sleep(ROUND_S / 5)


@attack
def packed_bombs(endpoint: Endpoint) -> None:
    """Send a few hundred bytes that decompress to 550,000 operations."""
    read = RequestOp(request_range=RequestOp.Range(key=b"k"))
    plain = TxnRequest(table=TABLE, success=[read] * 100).SerializeToString()
    table, operations = plain[: 2 + len(TABLE)], plain[2 + len(TABLE) :]
    spread_zstd(endpoint, TXN, bytes(cramjam.zstd.compress(table + operations * 5_500, 19)))


@attack
def empty_frames(endpoint: Endpoint) -> None:
    """Send many empty zstd frames, each of which asks for a large window."""
    spread_zstd(endpoint, RANGE, (bytes.fromhex("28b52ffd") + bytes([0, 0x88, 1, 0, 0])) * 6_000)


@attack
def deep_json(endpoint: Endpoint) -> None:
    """Send megabytes of JSON that consist of empty arrays or objects."""
    for chunk in (b"[]", b"{}"):
        post(endpoint, "/v1/kv/range", b'{"x":[' + b",".join([chunk] * 1_000_000) + b"]}", {})
        time.sleep(0.5)


@attack
def comparisons(endpoint: Endpoint) -> None:
    """Send transactions that compare nearly every key of the table."""
    compare = Compare(result=Compare.NOT_EQUAL, key=b"\0", range_end=key(PAIRS - 1000), value=b"a")
    put = RequestOp(request_put=RequestOp.Put(key=b"zz", value=b"v"))
    keep_busy(endpoint, TXN, body(TxnRequest(table=TABLE, compare=[compare], success=[put])), 300)


@attack
def crowded_transactions(endpoint: Endpoint) -> None:
    """Send transactions of as many operations as fit into 56 KB, on 20 connections."""
    operation = RequestOp(request_delete_range=RequestOp.DeleteRange(key=b"k"))
    data = body(TxnRequest(table=TABLE, success=[operation] * 8_000))
    with ExitStack() as stack:
        connections = [stack.enter_context(Connection(endpoint, WINDOW_MAX)) for _ in range(20)]
        for _ in range(5):
            if not all(each.send(many_calls(each, 5, TXN, data)) for each in connections):
                return
            for each in connections:
                each.listen(ROUND_S / 100)


@attack
def nested_deletes(endpoint: Endpoint) -> None:
    """Send transactions that delete ranges, each on a different page."""

    def call(connection: Connection) -> bytes:
        first = key(random.randrange(PAIRS))
        delete = RequestOp.DeleteRange(key=first, range_end=first + b"\0")
        request = TxnRequest(table=TABLE, success=[RequestOp(request_delete_range=delete)] * 20)
        return connection.call(TXN, body(request))

    spread(endpoint, 50, lambda connection: b"".join(call(connection) for _ in range(50)))


@attack
def ranges_with_pairs(endpoint: Endpoint) -> None:
    """Fill a table and delete its keys repeatedly, with the deleted values in the response."""
    puts = [RequestOp(request_put=RequestOp.Put(key=key(n), value=bytes(50))) for n in range(1000)]
    fill = body(TxnRequest(table=b"siege", success=puts))
    delete = body(DeleteRangeRequest(table=b"siege", key=b"\0", range_end=b"\xff", prev_kv=True))
    spread(endpoint, 20, lambda each: each.call(TXN, fill) + each.call(DELETE, delete))


@attack
def new_tables(endpoint: Endpoint) -> None:
    """Write to tables that do not exist yet."""

    def call(connection: Connection) -> bytes:
        table = b"siege-" + os.urandom(8).hex().encode()
        return connection.call(PUT, body(PutRequest(table=table, key=b"k", value=b"v")))

    spread(endpoint, 20, lambda connection: b"".join(call(connection) for _ in range(100)))


@attack
def cross_site(endpoint: Endpoint) -> None:
    """Send a browser's cross-origin request that tries to empty every table."""
    foreign = {"Origin": "https://elsewhere.example", "Content-Type": "text/plain"}
    for _ in range(20):
        if post(endpoint, "/v1/maintenance/reset", b"{}", foreign) == 200:
            raise SystemExit("a cross-origin request emptied every table")
        time.sleep(ROUND_S / 20)


@attack
def resets(endpoint: Endpoint) -> None:
    """Start calls and reset them at once."""
    spread(endpoint, 100, partial(misbehaviours.reset_calls, count=50, end=True))


@attack
def garbage(endpoint: Endpoint) -> None:
    """Send random bytes after each TLS handshake, which is the expensive part for the daemon."""
    for _ in range(50):
        misbehaviours.send_junk(endpoint, "h2", os.urandom(100))
        time.sleep(ROUND_S / 50)


def main() -> int:
    """Repeat one attack until the time is over."""
    name, port, certificate, seconds = sys.argv[1:]
    os.nice(5)  # The attackers share the machine with the daemon, and must not starve it.
    endpoint = Endpoint(int(port), Path(certificate), PATIENCE_S)
    deadline_s = time.monotonic() + float(seconds)
    rounds = 0
    while time.monotonic() < deadline_s:
        # The daemon may close the connection, and usually should.
        with suppress(OSError):
            ATTACKS[name](endpoint)
        rounds += 1
        time.sleep(0.2)
    print(f"{name}: {rounds} rounds")
    return 0


if __name__ == "__main__":
    sys.exit(main())
