"""Cross-site requests from browsers are rejected, and other clients are not affected."""

import asyncio
import json
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any

import grpc
import pytest
import uvloop
from hypothesis import given, strategies

from regatta.base.printable import printable
from regatta.server.net import Hosts
from regatta.server.net.origin import Guard, is_same_host
from testing.waiting import TIMEOUT_S
from tests.unit.server.net.nodes import node

EVIL = "https://evil.example"
UNGUARDED = Guard()
NAMES = Hosts(["kv.test", "Other.Test."], None)
LOOPBACK = Guard(NAMES)


def run(scenario: Callable[[], Coroutine[Any, Any, None]]) -> None:
    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))


@pytest.mark.parametrize(
    ("host", "origin", "refused"),
    [
        ("kv.test:8443", "https://kv.test:8443", False),
        ("KV.test", "https://kv.test", False),
        ("kv.test", "https://kv.test:443", False),
        ("kv.test:80", "http://kv.test", False),
        ("kv.test", "http://kv.test", False),  # a proxy may terminate TLS
        ("[::1]:8443", "https://[::1]:8443", False),
        ("kv.test:8443", "https://kv.test", True),
        ("kv.test:8443", "https://kv.test:8444", True),
        ("kv.test", "https://evil.kv.test", True),
        ("kv.test", "https://kv.test.evil.example", True),
        ("kv.test", "null", True),
        ("kv.test", "", True),
        ("kv.test", "kv.test", True),
        ("", "https://", True),
        ("", EVIL, True),
    ],
)
def test_origin_must_match_requested_host(host: str, origin: str, refused: bool) -> None:
    problem = UNGUARDED.problem([host], [origin], [])
    assert bool(problem) == refused
    assert problem.startswith("Origin: ") == refused
    assert bool(UNGUARDED.problem([host], [f"https://{host}", origin], [])) >= refused


@pytest.mark.parametrize("site", ["cross-site", "same-site", "", "none, cross-site", "whatever"])
def test_cross_site_request_is_rejected(site: str) -> None:
    assert UNGUARDED.problem(["kv.test"], [], [site]).startswith("Sec-Fetch-Site: ")
    assert UNGUARDED.problem(["kv.test"], [], ["none", site])


@pytest.mark.parametrize("site", ["none", "same-origin", "Same-Origin "])
def test_same_origin_and_user_initiated_requests_are_accepted(site: str) -> None:
    assert UNGUARDED.problem(["kv.test"], ["https://kv.test"], [site]) == ""


@pytest.mark.parametrize(
    "host",
    [
        *(
            "localhost",
            "localhost:8443",
            "LOCALHOST.",
            "a.localhost:1",
            "127.0.0.1:8443",
            "10.1.2.3",
        ),
        *("127.1:8443", "2130706433", "0x7f.1"),  # older programs do not normalize addresses
        *("[::1]:8443", "[::1]", "kv.test", "KV.test.:8443", "other.test", ""),
    ],
)
def test_node_names_are_accepted_on_loopback(host: str) -> None:
    assert LOOPBACK.problem([host], [], []) == ""


@pytest.mark.parametrize(
    "host",
    [
        "evil.example",
        "evil.example:8443",
        "localhost.evil.example",
        "notlocalhost",
        "127.1.x",
        "1.cafe",
    ],
)
def test_unknown_host_name_is_rejected_only_on_loopback(host: str) -> None:
    problem = LOOPBACK.problem([host], [], [])
    assert problem.startswith(f"Host: {host} ")
    assert "--api.allowed-hosts" in problem
    assert LOOPBACK.problem(["localhost", host], [], [])
    assert UNGUARDED.problem([host], [], []) == ""


def test_names_in_certificate_are_accepted(certificate: tuple[Path, Path]) -> None:
    names = Hosts([], certificate[0])
    assert "localhost" in names
    assert "evil.example" not in names
    # A file that cannot be read, or is not a certificate, has no names.
    assert "evil.example" not in Hosts([], certificate[0].with_name("missing"))
    assert "evil.example" not in Hosts([], certificate[1])


@given(strategies.lists(strategies.text(), max_size=2), strategies.lists(strategies.text()))
def test_arbitrary_header_values_are_checked(hosts: list[str], origins: list[str]) -> None:
    problem = LOOPBACK.problem(hosts, origins, [])
    assert problem == printable(problem)
    known = all(any(is_same_host(origin, host) for host in hosts) for origin in origins)
    assert problem or (known and all(host in NAMES for host in hosts if host))


async def ask(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, head: str
) -> tuple[int, bytes]:
    """Send an HTTP/1.1 request with a body; return the response."""
    writer.write(f"POST /v1/x HTTP/1.1\r\n{head}Content-Length: 4\r\n\r\nbody".encode())
    response = await reader.readuntil(b"\r\n\r\n")
    length = response.lower().partition(b"content-length: ")[2].partition(b"\r")[0]
    return int(response.split()[1]), await reader.readexactly(int(length))


def test_rejected_http1_request_does_not_affect_the_others_of_its_connection() -> None:
    async def scenario() -> None:
        async with node(hosts=Hosts([], None)) as n:
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            for head in (
                f"Host: localhost\r\nOrigin: {EVIL}\r\n",
                "Host: localhost\r\nSec-Fetch-Site: cross-site\r\n",
                "Host: evil.example\r\n",
            ):
                status, body = await ask(reader, writer, head)
                assert status == 403
                said = json.loads(body)
                assert said["code"] == grpc.StatusCode.PERMISSION_DENIED.value[0]
                assert head.split("\r\n")[-2].partition(":")[0] in said["message"]
                assert await ask(reader, writer, "Host: localhost\r\n") == (200, b"h1:body")
            writer.close()

    run(scenario)


def test_grpc_calls_are_checked_too() -> None:
    """A rejected call does not affect the other calls of its connection."""

    async def scenario() -> None:
        async with (
            node(hosts=Hosts([], None)) as n,
            grpc.aio.insecure_channel(f"127.0.0.1:{n.port}") as channel,
        ):
            call = channel.unary_unary("/echo")
            assert await call(b"1") == b"1"
            for metadata in ((("origin", EVIL),), (("sec-fetch-site", "cross-site"),)):
                with pytest.raises(grpc.aio.AioRpcError) as caught:
                    await call(b"2", metadata=metadata)
                assert caught.value.code() is grpc.StatusCode.PERMISSION_DENIED
            assert await call(b"3", metadata=(("sec-fetch-site", "none"),)) == b"3"
            assert await call(b"4") == b"4"

    run(scenario)


@pytest.mark.parametrize(("hosts", "refused"), [([], True), (["evil.example"], False)])
def test_calls_for_unknown_host_are_rejected_on_loopback(hosts: list[str], refused: bool) -> None:
    async def scenario() -> None:
        options = (("grpc.default_authority", "evil.example:1"),)
        async with (
            node(hosts=Hosts(hosts, None)) as n,
            grpc.aio.insecure_channel(f"127.0.0.1:{n.port}", options) as channel,
        ):
            call = channel.unary_unary("/echo")
            for _ in range(2):
                if refused:
                    with pytest.raises(grpc.aio.AioRpcError, match=r"example:1 is not a name of"):
                        await call(b"message")
                else:
                    assert await call(b"message") == b"message"

    run(scenario)
