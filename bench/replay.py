"""Replays recorded client bytes through a Session in memory, without sockets or TLS.

    python -m bench.replay --streams 32
    python -m bench.replay --call range100       # 100 keys from a random start; see CALLS
    python -m bench.replay --same-key            # the key stays in the CPU cache
    python -m bench.replay --snappy              # compressed, like the official clients
    python -m bench.replay --echo                # protocol only, using the tests' echo handler

It prints the CPU time per request in the protocol, codec and store. For responses larger than a
kilobyte, it also prints the time that copying their bytes would take. Requests arrive in batches of
--streams, as from a client that keeps that many in flight.
"""

import argparse
import atexit
import random
import shutil
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import cramjam
import ngh2

from regatta.base.http2 import NativeHandler, Session
from regatta.cluster.replica._leaders import Leaders
from regatta.pb.regatta_pb2 import RangeRequest
from regatta.storage import BatchReader
from regatta.tables.kv._read import ReadHandler
from testing import dataset

rounds = 7
CODING_HEADERS = (b"grpc-encoding", b"grpc-accept-encoding")
RANGE, ITERATE = b"/regatta.v1.KV/Range", b"/regatta.v1.KV/IterateRange"
# For each kind of request: the method, the number of keys up to range_end (0 for no range), and
# options. The table and the first key are added later.
CALLS: dict[str, tuple[bytes, int, dict[str, Any]]] = {
    "key": (RANGE, 0, {}),
    "key-linearizable": (RANGE, 0, {"linearizable": True}),
    "range10": (RANGE, 10, {}),
    "range100": (RANGE, 100, {}),
    "limit100": (RANGE, 1000, {"limit": 100}),
    "count100": (RANGE, 100, {"count_only": True}),
    "keys100": (RANGE, 100, {"keys_only": True}),
    "filter100": (RANGE, 100, {"min_mod_revision": 1}),
    "iterate100": (ITERATE, 100, {}),
}


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--echo", action="store_true", help="use the tests' echo handler")
    parser.add_argument("--call", default="key", choices=CALLS, help="request type (%(default)s)")
    parser.add_argument("--same-key", action="store_true", help="always read the same key")
    parser.add_argument("--snappy", action="store_true", help="compress the requests")
    parser.add_argument("--table", default="regatta")
    parser.add_argument("--key", default="key-%012d", help="key format (%(default)s)")
    parser.add_argument("--keys", type=int, default=100_000, help="number of keys")
    parser.add_argument("--value-bytes", type=int, default=100, help="value size")
    parser.add_argument("--streams", type=int, default=32, help="requests per batch")
    parser.add_argument("--batches", type=int, default=400)
    return parser.parse_args()


def make_target(
    arguments: argparse.Namespace,
) -> tuple[NativeHandler, bytes, Callable[[int], bytes]]:
    """Return the handler, the method's path, and a function that builds the request for key n."""
    if arguments.echo:
        sys.path.insert(0, str(Path(__file__).parents[1] / "tests/unit/base/http2"))
        from echo_handler import load_echo

        return load_echo().Echo(), b"/test/Echo", lambda n: (arguments.key % n).encode()

    keys = [(arguments.key % n).encode() for n in range(arguments.keys)]
    directory = Path(tempfile.mkdtemp(prefix="regatta-replay-"))
    atexit.register(shutil.rmtree, directory)
    environment = dataset.make(directory, arguments.table, keys, b"v" * arguments.value_bytes)
    handler = ReadHandler(BatchReader(environment), replica=1, leaders=Leaders())

    path, count, options = CALLS[arguments.call]

    def request(n: int) -> bytes:
        n = min(n, arguments.keys - count)
        message = RangeRequest(table=arguments.table.encode(), key=keys[n], **options)
        if count:
            message.range_end = (arguments.key % (n + count)).encode()
        return message.SerializeToString()

    return handler, path, request


def decline(call: object) -> None:
    sys.exit(f"the handler declined a request: {call}")


def make_session(handler: NativeHandler) -> Session:
    return Session(handler, decline, lambda: None)


def record(arguments: argparse.Namespace) -> tuple[NativeHandler, list[bytes], int]:
    """Return the handler, the client's bytes (one chunk per batch), and the total response size.

    Every request must succeed during the recording.
    """
    handler, path, request = make_target(arguments)
    session = make_session(handler)
    client = ngh2.Connection(ngh2.Role.CLIENT)
    client.initiate_connection({4: 1 << 20})
    headers = [
        (b":method", b"POST"),
        (b":scheme", b"https"),
        (b":authority", b"localhost:8443"),
        (b":path", path),
        (b"content-type", b"application/grpc"),
        (b"te", b"trailers"),
        *([(name, b"snappy") for name in CODING_HEADERS] if arguments.snappy else []),
    ]
    chunks: list[bytes] = []
    output_bytes = 0

    def exchange() -> int:
        nonlocal output_bytes
        responded = 0
        while chunk := client.data_to_send():  # repeat for the client's window updates
            chunks.append(chunk)
            session.receive(chunk)
            while output := session.output(1 << 20):
                output_bytes += len(output)
                client.receive_data(output)
            responded += sum(
                type(event) is ngh2.TrailersReceived and event.headers == ((b"grpc-status", b"0"),)
                for event in client.events()
            )
        return responded

    exchange()
    chance = random.Random(1)
    for _ in range(arguments.batches):
        for _ in range(arguments.streams):
            message = request(chance.randrange(arguments.keys) if not arguments.same_key else 0)
            if arguments.snappy:
                message = bytes(cramjam.snappy.compress(message))
            stream = client.send_request(headers)
            prefix = bytes([arguments.snappy]) + len(message).to_bytes(4, "big")
            client.send_data(stream, prefix + message, end_stream=True)
        responded = exchange()
        assert responded == arguments.streams, f"{responded} of {arguments.streams} succeeded"
    session.close()
    return handler, chunks, output_bytes


def replay(handler: NativeHandler, chunks: list[bytes], output_bytes: int) -> float:
    """Return the duration of one pass in seconds. The response size must match the recording."""
    session = make_session(handler)
    sent = 0
    start = time.perf_counter()
    for chunk in chunks:
        session.receive(chunk)
        while output := session.output(1 << 20):
            sent += len(output)
    elapsed = time.perf_counter() - start
    session.close()
    assert sent == output_bytes
    return elapsed


def copy(size: int) -> float:
    """Return the seconds needed to copy *size* bytes, from a different address each time."""
    source = memoryview(bytearray(64 << 20))
    target = memoryview(bytearray(size))
    places = [place * size for place in range(len(source) // size)]
    random.Random(1).shuffle(places)
    start = time.perf_counter()
    for place in places:
        target[:] = source[place : place + size]
    return (time.perf_counter() - start) / len(places)


def main() -> None:
    arguments = parse_arguments()
    handler, chunks, output_bytes = record(arguments)
    requests = arguments.batches * arguments.streams
    best = min(replay(handler, chunks, output_bytes) for _ in range(rounds)) / requests
    print(f"streams={arguments.streams}: {best * 1e9:.0f} ns/request, {1 / best:,.0f} requests/s")
    response_bytes = output_bytes // requests
    if response_bytes > 1024:
        copy_s = min(copy(response_bytes) for _ in range(rounds))
        print(
            f"  {response_bytes:,} bytes per response, {response_bytes / best / 1e9:.2f} GB/s; "
            f"copying them {copy_s * 1e9:,.0f} ns, {response_bytes / copy_s / 1e9:.2f} GB/s"
        )


if __name__ == "__main__":
    main()
