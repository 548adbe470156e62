"""Known attacks on HTTP/2 servers. Each function runs one and describes the daemon's reaction."""

import socket
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from regatta.base.limits import MIB
from testing import h2peer, http2_frames as frames, misbehaviours
from testing.daemon import Daemon
from testing.hostile_http2 import Connection, Endpoint, drain
from testing.misbehaviours import RANGE, many_calls
from testing.waiting import TIMEOUT_S
from tests.faults.abuse.watch import LARGE_READ, Watch

DURATION_S = 1.5  # of an attack that the daemon tolerates
LARGE = h2peer.frame(LARGE_READ.SerializeToString())

# An attacker does not acknowledge the daemon's SETTINGS, and so never agrees to its limits.
connect = partial(Connection, acknowledges=False)


@dataclass(frozen=True)
class Attack:
    """An attack with its display name, expected outcome and memory limit."""

    name: str
    run: Callable[[Endpoint], str]
    expected: str  # a substring of the outcome
    growth_bytes_max: int


def flood(
    connection: Connection,
    chunk: Callable[[Connection], bytes],
    *,
    reads: bool = True,
    duration_s: float = TIMEOUT_S,
) -> str:
    """Send chunks until the daemon closes the connection or *duration_s* has passed."""
    deadline_s = time.monotonic() + duration_s
    count = 0
    with connection:
        while time.monotonic() < deadline_s and connection.send(chunk(connection), reads=reads):
            count += 1
        connection.listen(0.3)
    return f"{connection.state} after {count:,}"


def rapid_reset(endpoint: Endpoint) -> str:
    chunk = partial(misbehaviours.reset_calls, count=100, end=False)
    return flood(connect(endpoint), chunk) + " x 100 streams"


def continuation_flood(endpoint: Endpoint) -> str:
    chunk = partial(misbehaviours.endless_headers, value_bytes=1000)
    return flood(connect(endpoint), chunk) + " frames"


def ping_flood(endpoint: Endpoint) -> str:
    chunk = frames.frame(frames.PING, 0, bytes(8)) * 1000
    return flood(connect(endpoint), lambda _: chunk, reads=False) + " x 1,000 frames"


def settings_flood(endpoint: Endpoint) -> str:
    chunk = frames.initial_window(1 << 16) * 1000
    return flood(connect(endpoint), lambda _: chunk, reads=False) + " x 1,000 frames"


def empty_data_flood(endpoint: Endpoint) -> str:
    connection = connect(endpoint)
    connection.send(connection.call(RANGE, end=False))
    chunk = frames.frame(frames.DATA, connection.last_stream) * 100
    return flood(connection, lambda _: chunk) + " x 100 frames"


def header_bomb(endpoint: Endpoint) -> str:
    chunk = partial(misbehaviours.header_bomb, value_bytes=4000, references=4000, end=True)
    return flood(connect(endpoint), chunk) + " header lists of 16 MB"


def too_many_streams(endpoint: Endpoint) -> str:
    with connect(endpoint) as connection:
        for _ in range(3000):
            connection.send(connection.call(RANGE, end=False))
        connection.listen(TIMEOUT_S, until=lambda: connection.resets >= 2000)
        connection.listen(0.5)  # No further stream may be refused.
    return f"{connection.resets:,} of 3,000 streams refused; connection {connection.state}"


def slow_readers(endpoint: Endpoint) -> str:
    opening = partial(many_calls, count=100, path=RANGE, body=LARGE)
    count = misbehaviours.hold_unread(endpoint, 10, opening, DURATION_S, frames.WINDOW_MAX)
    return f"{count} connections asked for 200 MiB each; held back"


def zero_window(endpoint: Endpoint) -> str:
    with connect(endpoint, 0) as connection:
        connection.send(many_calls(connection, 900, RANGE, LARGE))
        connection.listen(DURATION_S)
    return f"900 responses of 2 MiB requested, {connection.data_bytes} bytes sent; held back"


def tiny_window_updates(endpoint: Endpoint) -> str:
    connection = connect(endpoint, 0)
    connection.send(many_calls(connection, 100, RANGE, LARGE))
    chunk = b"".join(frames.window_update(stream, 1) for stream in range(1, 200, 2))
    outcome = flood(connection, lambda _: chunk, duration_s=DURATION_S)
    return f"{outcome} x 100 updates; {connection.data_bytes:,} bytes sent"


def reset_large_responses(endpoint: Endpoint) -> str:
    def chunk(connection: Connection) -> bytes:
        call = connection.call(RANGE, LARGE)
        earlier = connection.last_stream - 16
        return call + frames.reset(earlier) if earlier > 0 else call

    outcome = flood(connect(endpoint, frames.WINDOW_MAX), chunk, duration_s=DURATION_S)
    return f"{outcome} responses of 2 MiB"


def slow_senders(endpoint: Endpoint) -> str:
    with connect(endpoint) as connection:
        for _ in range(900):
            connection.send(misbehaviours.truncated_calls(connection, 1, 4 * MIB, 64_000))
        connection.listen(DURATION_S)
    return f"900 requests of 4 MiB stall after 63 KiB; connection {connection.state}"


def open_silent(endpoint: Endpoint) -> list[socket.socket]:
    """Open connections that send nothing: 300 without a TLS handshake, and 100 after it."""
    return [endpoint.connect_tcp() if number < 300 else endpoint.connect() for number in range(400)]


def count_closed(connections: Sequence[socket.socket], duration_s: float) -> int:
    """Return how many of *connections* the daemon closes within *duration_s*, and close all."""
    deadline_s = time.monotonic() + duration_s
    closed = 0
    for connection in connections:
        with connection:
            closed += drain(connection, deadline_s - time.monotonic())
    return closed


def silent_connections(endpoint: Endpoint) -> str:
    connections, start_s = open_silent(endpoint), time.monotonic()
    closed = count_closed(connections, TIMEOUT_S)
    return f"{closed} of 400 closed by {time.monotonic() - start_s:.0f} s"


ATTACKS = [
    Attack("rapid reset", rapid_reset, "GOAWAY 2", 16 * MIB),
    Attack("CONTINUATION flood", continuation_flood, "closed", 16 * MIB),
    Attack("PING flood, unread", ping_flood, "closed", 16 * MIB),
    Attack("SETTINGS flood, unread", settings_flood, "closed", 16 * MIB),
    Attack("empty DATA flood", empty_data_flood, "GOAWAY 11", 16 * MIB),
    Attack("header lists of 16 MB", header_bomb, "GOAWAY 11", 32 * MIB),
    Attack("3,000 streams at once", too_many_streams, "2,000 of 3,000 streams refused", 32 * MIB),
    Attack("window of zero", zero_window, " 0 bytes sent", 32 * MIB),
    Attack("window updates of 1 byte", tiny_window_updates, "stays open", 32 * MIB),
    # The resets exceed the limit that closes a connection on a fast machine, but not on a slow one.
    Attack("reset of large responses", reset_large_responses, "responses of 2 MiB", 48 * MIB),
    Attack("slow readers", slow_readers, "10 connections asked", 10 * 16 * MIB),
    Attack("slow senders", slow_senders, "stays open", 96 * MIB),
    Attack("silent connections", silent_connections, "400 of 400 closed", 64 * MIB),
]


def watch(daemon: Daemon, attack: Attack) -> tuple[str, Watch]:
    """Run one attack alongside a normal client; return the outcome and the measurements."""
    with Watch(daemon) as watched:
        outcome = attack.run(Endpoint.of(daemon))
    return outcome, watched
