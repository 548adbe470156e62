"""The native handler and Python give the same responses, and count them in the same way.

Two ports share one engine, and only one of them has a native handler.
"""

import asyncio
import random
import re
import socket
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

import pytest
import uvloop

from regatta.server.api._native_rest import NativeRest, counts_in
from regatta.server.api.kv import KV
from regatta.server.api.rest import Rest
from regatta.server.api.router import Router
from regatta.server.api.service import methods_of
from regatta.server.api.timeouts import TimerWheel
from regatta.server.auth.acl_file import AccessFile
from regatta.server.auth.authorizer import Authorizer
from regatta.server.net import Hosts, listen
from testing.waiting import TIMEOUT_S
from tests.integration.auth import files
from tests.integration.rest.connections import PROTOCOLS, Connection, Response
from tests.unit.cluster.replica import nodes

KEYS = "/v1/tables/orders/keys"
STORED = {
    "eu/a": b"text",
    "eu/b%20c": 'ä"\\\n\t€😀'.encode(),
    "eu/%FF": bytes(range(256)),
    "eu/empty": b"",
    "eu/ttl?ttl=1h": b"1",
    "us/a": b"x" * 70_000,
}
OPERATOR = {"Authorization": "Bearer operator"}
pytestmark = pytest.mark.parametrize("kind", PROTOCOLS)


class Request(NamedTuple):
    method: str
    url: str
    body: bytes = b""
    headers: dict[str, str] = {}  # noqa: RUF012 - never changed


def post(route: str, fields: str, **headers: str) -> Request:
    return Request(
        "POST", f"/v1/kv/{route}", f'{{"table_text":"orders",{fields}}}'.encode(), headers
    )


class Port(NamedTuple):
    http: Connection
    rest: Rest

    @property
    def native_count(self) -> int:
        return sum(count for _, count in counts_in(self.rest.native_counts[0]))


class Both(NamedTuple):
    native: Port
    python: Port

    def compare(self, request: Request, undo: Callable[[], object] = lambda: None) -> bool:
        """Check that the responses are the same; return whether the request was served natively.

        For a write, *undo* restores the keys, and revisions are masked.
        """
        before, found = self.native.native_count, []
        method, url, body, headers = request
        for port in self:
            undo()
            counts = Counter(port.rest.counts)
            response = port.http.ask(method, url, body, OPERATOR | headers)
            counted = Counter(port.rest.counts) - counts
            found.append((masked(response, is_write=method not in ("GET", "HEAD")), counted))
        assert found[0] == found[1], request
        return self.native.native_count == before + 1

    def fill(self) -> None:
        for key, value in STORED.items():
            assert self.python.http.put(f"{KEYS}/{key}", value, OPERATOR).status == 200


def masked(response: Response, *, is_write: bool) -> Response:
    """Remove the date, and the digits of a write's own revision."""
    pairs = response.undated.pairs
    written = re.search(rb'"revision":"([1-9][0-9]*)"', response.body) if is_write else None
    if written is None:
        return response._replace(pairs=pairs)
    revision = re.compile(rf"\b{written[1].decode()}\b")
    pairs = [(name, revision.sub("R", value)) for name, value in pairs]
    return Response(response.status, pairs, response.body.replace(written[0], b"R"))


def run(directory: Path, kind: type, test: Callable[[Both], None]) -> None:
    """Call *test* in a thread, with a node that has an ACL file and checks host names."""

    async def scenario() -> None:
        permissions = AccessFile(files.write_all(directory / "acl.yaml"))
        permissions.read()
        async with nodes.engine_in(directory / "node") as engine:
            methods = Authorizer(permissions.access, {}).guarded(methods_of([KV(engine)]))
            ports, opened = [], []
            for is_native in (True, False):
                wheel = TimerWheel()
                router = Router(methods, wheel, Rest(methods, wheel, engine.revision_of))
                handler = NativeRest(
                    engine.handler(access=permissions.access), router.rest.native_counts[0]
                )
                listener = await listen(
                    *("127.0.0.1", 0, None, handler if is_native else None, router.connection),
                    hosts=Hosts((), None),
                )
                connection = socket.create_connection(listener.addresses[0], TIMEOUT_S)
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                ports.append(Port(kind(connection), router.rest))
                opened.append((connection, listener, router))
            try:
                await asyncio.to_thread(prepared, Both(*ports), test)
            finally:
                for connection, listener, router in opened:
                    connection.close()
                    await listener.stop(1)
                    await router.close()

    uvloop.run(scenario())


def prepared(both: Both, test: Callable[[Both], None]) -> None:
    # Revisions of three digits or more keep their length, so that Content-Length stays the same.
    for _ in range(20):
        both.fill()
    both.native.http.get(KEYS)  # over HTTP/2, Python checks the host of the first request
    test(both)


def usual_reads(tag: str) -> Iterator[Request]:
    for method in ("GET", "HEAD"):
        for key in [*(key.partition("?")[0] for key in STORED), "missing", "eu/a?linearizable=1"]:
            yield Request(method, f"{KEYS}/{key}")
        for known in (tag, f"W/{tag}", '"other"'):
            yield Request(method, f"{KEYS}/eu/a", headers={"If-None-Match": known})
        for query in ("", "prefix=eu/&limit=2", "prefix=eu/b+&text=0", "keys_only=true&limit=0"):
            yield Request(method, f"{KEYS}?{query}")
        yield Request(method, f"{KEYS}?prefix=%FF%FF")
        yield Request(method, "/v1/tables/absent/keys/a")
    yield Request("GET", f"{KEYS}/eu/a", headers={"Authorization": "Bearer reader"})
    for query in ("", "?text=1", "?defaults=1", "?text=1&defaults=1"):
        for fields in (
            '"key":"ZXUvYQ=="',
            '"keyText":"eu/b c","linearizable":true',
            ' "key_text" : "eu\\/\\u0061" ,\r\n\t"keys_only":true ',
            '"key_text":"eu/empty","count_only":true',
            '"key_text":"missing","range_end":""',
            '"key_text":"eu/","range_end_text":"eu0"',
            '"key_text":"\\u0000","range_end":"AA","limit":"2","keys_only":false',
            '"key_text":"eu/","rangeEndText":"€","min_mod_revision":1,"count_only":true',
            '"key_text":"y","range_end_text":"z"',
        ):
            yield post(f"range{query}", fields)


def test_usual_reads_are_native_and_the_same(tmp_path: Path, kind: type) -> None:
    def test(both: Both) -> None:
        tag = both.python.http.get(f"{KEYS}/eu/a", OPERATOR).tag
        for request in usual_reads(tag):
            assert both.compare(request), request

    run(tmp_path, kind, test)


@pytest.mark.quick_cases(1)
def test_reads_of_the_past_are_the_same(tmp_path: Path, kind: type) -> None:
    def test(both: Both) -> None:
        old = both.python.http.get(f"{KEYS}/eu/a", OPERATOR)
        at = old.headers["regatta-read-revision"]
        both.fill()
        both.python.http.delete(f"{KEYS}/eu/empty", OPERATOR)
        for key in ("eu/a", "eu/empty", "missing"):
            for headers in ({}, {"If-None-Match": old.tag}):
                assert both.compare(Request("GET", f"{KEYS}/{key}?at={at}", headers=headers))
            assert both.compare(post("range", f'"key_text":"{key}","revision":{at}'))
        for other in ("0", "1", f"0{at}", f"{at}0", f"{at}&at={at}", "9" * 19):
            both.compare(Request("GET", f"{KEYS}/eu/a?at={other}"))
        for fields in (f'"revision":{at}', '"time_ms":1', '"hold":true', '"time_ms":-1'):
            both.compare(post("range", f'"key_text":"e","range_end_text":"f","limit":1,{fields}'))

    run(tmp_path, kind, test)


def test_usual_writes_are_native_and_the_same(tmp_path: Path, kind: type) -> None:
    url = f"{KEYS}/n"
    requests = [
        *(Request("PUT", url + query, b"\0\xff") for query in ("", "?ttl=2m", "?ttl=90000ms")),
        Request("PUT", url),
        Request("DELETE", url),
        Request("DELETE", f"{KEYS}/missing"),
    ]
    for query in ("", "?defaults=1"):
        requests += [
            post(f"put{query}", '"key_text":"n","value_text":"\\u00e4\\u20ac\\b\\f\\"😀"'),
            post(f"put{query}", '"key":"bg","value":"-_8","ttl_ms":"600000"'),
            post(f"put{query}", '"key_text":"n","keep_ttl":true'),
            post(f"deleterange{query}", '"key_text":"n","count":false'),
            post(f"touch{query}", '"key_text":"n","ttl_ms":7200000'),
            post(f"touch{query}", '"key_text":"missing","ttl_ms":1000'),
            post(f"increment{query}", '"key_text":"n","by":-12'),
            post(f"increment{query}", '"key_text":"n","by":"-5"'),
            post(f"increment{query}", '"key_text":"eu/a","by":1'),  # fails when it is applied
        ]

    def test(both: Both) -> None:
        results = []

        def undo() -> None:
            """Note the value and the TTL in minutes that a write has left, and replace them."""
            found = both.python.http.get(url, OPERATOR)
            both.python.http.put(f"{url}?ttl=1h", b"5", OPERATOR)
            now_ms = int(both.python.http.get(url, OPERATOR).headers["regatta-deadline-ms"])
            deadline_ms = int(found.headers.get("regatta-deadline-ms", 0))
            results.append((found.body, deadline_ms and round((deadline_ms - now_ms) / 30_000)))

        for request in requests:
            assert both.compare(request, undo), request
            undo()
            assert results[-1] == results[-2], request

    run(tmp_path, kind, test)


@pytest.mark.quick_cases(1)
def test_guards_and_limits_apply_to_both(tmp_path: Path, kind: type) -> None:
    reader, writer = {"Authorization": "Bearer reader"}, {"Authorization": "Bearer writer"}
    cases = [
        (Request("GET", f"{KEYS}/us/a", headers=reader), 403),
        (Request("GET", f"{KEYS}?prefix=e", headers=reader), 403),
        (Request("GET", f"{KEYS}/eu/a", headers=writer), 403),
        (Request("PUT", f"{KEYS}/eu/a", b"1", reader), 403),
        (Request("DELETE", f"{KEYS}/eu/a", headers=reader), 403),
        (post("increment", '"key_text":"n"', **writer), 403),
        (Request("GET", f"{KEYS}/eu/a", headers={"Authorization": "Bearer nobody"}), 401),
        (Request("GET", f"{KEYS}/eu/a", headers={"Authorization": ""}), 401),
        (Request("GET", f"{KEYS}/eu/a", headers={"Origin": "https://other.example"}), 403),
        (Request("PUT", f"{KEYS}/eu/a", b"1", {"Sec-Fetch-Site": "cross-site"}), 403),
        (Request("GET", f"{KEYS}/eu/a", headers={"Grpc-Timeout": "soon"}), 400),
        (Request("GET", f"{KEYS}/eu/a", headers={"Regatta-Max-Age": "x"}), 400),
        (Request("GET", f"{KEYS}/{'k' * 1025}"), 400),
        (Request("PUT", f"{KEYS}/eu/a", bytes((2 << 20) + 1)), 413),
        (Request("POST", "/v1/kv/range", b'{"table":"test","key":"YQ"}'), 404),
    ]
    if kind.protocol != "h2":
        cases.append((Request("GET", f"{KEYS}/eu/a", headers={"Host": "rebound.example"}), 403))

    def test(both: Both) -> None:
        for (method, url, body, headers), status in cases:
            assert not both.compare(Request(method, url, body, headers))
            assert both.native.http.ask(method, url, body, OPERATOR | headers).status == status

    run(tmp_path, kind, test)


def mutated(data: bytes, chunks: list[bytes], chance: random.Random, begin: int = 0) -> bytes:
    at = chance.randint(begin, len(data))
    return data[:at] + chance.choice([b"", *chunks]) + data[at + chance.choice((0, 0, 1, 2)) :]


@pytest.mark.parametrize("seed", range(5))
@pytest.mark.long
def test_mutated_reads_are_the_same(tmp_path: Path, kind: type, seed: int) -> None:
    in_json = rb'" , : { } \ \u00 \ud83d 0 1 - . e = null true A "limit":1, "key":"YQ",'.split()
    in_json += [b" ", b"\n", b"\x0c", b"\0", b"\x7f", b"\xc3", "ä".encode()]
    in_url = b"% %2F %0 + / ? & = 0 1 a limit=1& prefix=e& text=0& .. keys".split()
    in_tag = [b'"', b",", b"*", b"W/", b"0", b"-"]

    def test(both: Both) -> None:
        chance, native_count = random.Random(seed), 0
        tag = both.python.http.get(f"{KEYS}/eu/a", OPERATOR).tag
        requests = list(usual_reads(tag))
        for _ in range(1000):
            request = chance.choice(requests)
            if known := request.headers.get("If-None-Match"):
                known = mutated(known.encode(), in_tag, chance).decode()
                request = request._replace(headers={"If-None-Match": known})
            elif request.body and chance.random() < 0.9:
                request = request._replace(body=mutated(request.body, in_json, chance))
            else:
                url = mutated(request.url.encode(), in_url, chance, len("/v1/tables/"))
                request = request._replace(url=url.decode())
            native_count += both.compare(request)
        assert native_count > 100

    run(tmp_path, kind, test)
