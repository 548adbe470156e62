"""A node that requires client certificates, and many concurrent handshakes with it."""

import asyncio
import shutil
import ssl
import threading
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from regatta.pb.regatta_pb2 import PutRequest, RangeRequest
from testing.authority import Authority, Identified, client_context
from testing.daemon import KV, Daemon
from testing.waiting import TIMEOUT_S

LIST = (
    b"POST /v1/tables/list HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n"
    b"content-length: 2\r\n\r\n{}"
)


@pytest.fixture(scope="module")
def authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    made = Authority(tmp_path_factory.mktemp("authority"))
    made.node("localhost", "127.0.0.1")
    for name in ("alice", "mallory", "prometheus"):
        made.client(name)
    return made


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, authority: Authority) -> Iterator[Daemon]:
    """A node with reader processes that admits only alice and uses TLS on its admin port."""
    directory = tmp_path_factory.mktemp("node")
    files = directory / "tls"
    shutil.copytree(authority.directory / "localhost", files)
    identified = Identified(
        files / "server.crt", files / "server.key", authority.directory / "alice"
    )
    flags = (f"--api.ca-filename={files / 'ca.crt'}", "--api.allowed-cn=alice", "--api.workers=2")
    made = Daemon(directory, identified, *flags, f"--rest.ca-filename={files / 'ca.crt'}")
    made.flags += (f"--rest.address=https://127.0.0.1:{made.rest_port}",)
    made.start()
    for number in range(2):
        made.wait_for_line(f"worker {number} is serving")
    yield made
    made.kill_9()


async def outcome(port: int, context: ssl.SSLContext) -> str:
    """Return the HTTP status of a request on a new connection, or the TLS error."""
    try:
        reader, writer = await asyncio.open_connection("localhost", port, ssl=context)
        writer.write(LIST)
        response = await reader.read()
        writer.close()
        return response.split(b" ")[1].decode()
    except ssl.SSLError as error:
        return str(error.reason)


def longest_read_s(node: Daemon, done: threading.Event) -> float:
    """Read until *done* is set; runs outside the event loop, which is busy with handshakes."""
    longest_s = 0.0
    with node.channel() as channel:
        kv = KV(channel)
        kv.put(PutRequest(table=b"t", key=b"k", value=b"v"), timeout=TIMEOUT_S)
        while not done.wait(0.01):
            begin_s = time.monotonic()
            assert kv.range(RangeRequest(table=b"t", key=b"k"), timeout=TIMEOUT_S).count
            longest_s = max(longest_s, time.monotonic() - begin_s)
    return longest_s


def read_during_handshakes(node: Daemon, authority: Authority) -> float:
    """Check the results of many handshakes; return the highest latency of a concurrent read."""
    ca = authority.directory / "ca.crt"
    contexts = {
        "200": client_context(ca, authority.directory / "alice"),
        "403": client_context(ca, authority.directory / "mallory"),
        "TLSV13_ALERT_CERTIFICATE_REQUIRED": client_context(ca),
    }

    async def storm() -> None:
        for _ in range(3):
            asked = [
                (expected, outcome(node.port, context))
                for _ in range(50)
                for expected, context in contexts.items()
            ]
            found = await asyncio.gather(*[response for _, response in asked])
            assert Counter(found) == Counter(expected for expected, _ in asked)

    done = threading.Event()
    with ThreadPoolExecutor() as threads:
        reading = threads.submit(longest_read_s, node, done)
        try:
            asyncio.run(storm())
        finally:
            done.set()
        return reading.result()
