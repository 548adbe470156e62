"""The console's JSON API over HTTP: responses, limits and errors."""

import json
import random
import re
import socket
import subprocess
import sys
import time
from base64 import b64decode
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from regatta.pb.regatta_pb2 import PutRequest
from regatta.server.console.endpoints import Endpoints
from regatta.server.console.key_browser import read_keys
from regatta.server.console.site import body_bytes_max
from regatta.server.console.versions import value_bytes_max
from testing.daemon import KV, Certificate, Daemon
from testing.processes import peak_bytes
from testing.waiting import TIMEOUT_S
from tests.integration.console.page_objects import fill
from tests.integration.console.requests import Response, ask, b64, names
from tests.integration.daemon.scrape import fetch

ROOT = Path(__file__).parents[3]


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Daemon]:
    """A node with --console.write."""
    directory = tmp_path_factory.mktemp("node")
    with Daemon(directory, certificate, "--console.write", "--maintenance.token=secret") as node:
        yield node


@pytest.mark.long
def test_overview_reports_health_requests_and_tables(node: Daemon, kv: KV) -> None:
    kv.put(PutRequest(table=b"shown", key=b"k", value=b"v" * 100))
    health = ask(node, "health").fields
    assert (health["node"], health["problem"], health["warnings"]) == (1, "", [])
    found = ask(node, "overview").fields
    assert found["can_write"]
    counts = {}
    for period in ("minute", "start"):
        calls = found["calls"][period]["calls"]
        puts = next(call for call in calls if call["name"] == "regatta.v1.KV/Put")
        counts[period] = puts["count"]
    assert 1 <= counts["minute"] <= counts["start"]
    assert puts["cumulated"][-1] == puts["count"]
    assert len(puts["cumulated"]) == len(found["bounds_s"]) + 1
    (table,) = ask(node, "tables", after=b"showm", limit=1).fields["tables"]
    assert (table["name"], table["key_count"], table["leader"]) == (b64(b"shown"), 1, 1)
    assert names(ask(node, "tables", text="HOW")) == [b"shown"]


@pytest.mark.long
def test_settings_show_sources_and_hide_secrets(node: Daemon) -> None:
    found = ask(node, "settings").fields
    flags = {flag["name"]: flag for group in found["groups"] for flag in group["flags"]}
    assert flags["console.write"]["place"] == "--console.write"
    assert (flags["txn.max-operations"]["value"], flags["txn.max-operations"]["place"]) == (
        "10000",
        "",
    )
    assert flags["maintenance.token"]["value"] == "*" * 10
    assert "secret" not in str(found).replace("kafka.secret", "")


@pytest.mark.long
def test_member_details_need_maintenance_token(node: Daemon) -> None:
    (without,) = ask(node, "members").fields["members"]
    assert "led_count" not in without
    (member,) = ask(node, "members", "secret").fields["members"]
    assert (member["id"], member["role"], member["is_there"]) == (1, "voter", True)


@pytest.mark.smoke
def test_key_is_written_read_and_deleted(node: Daemon) -> None:
    place = {"table": b"pairs", "key": b"\0\xff"}
    revision = ask(node, "put", **place, value=b"value", revision=0).fields["revision"]
    pair = ask(node, "pair", **place).fields
    assert pair == {
        "value": b64(b"value"),
        "size": 5,
        "create_revision": revision,
        "mod_revision": revision,
        "table_revision": revision,
        "deadline_ms": 0,
    }
    for known in (0, revision + 1, None):  # as if another client had written first
        assert ask(node, "put", **place, value=b"new", revision=known).status == 409
        assert ask(node, "delete", **place, revision=known).status == 409
    assert "already" in ask(node, "put", **place, revision=0).problem
    revision = ask(node, "put", **place, value=b"", revision=revision).fields["revision"]
    assert ask(node, "delete", **place, revision=revision).status == 200
    assert ask(node, "delete", **place, revision=revision).status == 404
    assert ask(node, "pair", **place) == Response(
        404,
        {
            "error": "key not found",
            "code": 5,
            "message": "key not found",
            "reason": "KEY_NOT_FOUND",
            "outcome": "NOT_APPLIED",
        },
    )


@pytest.mark.long
def test_edited_key_keeps_expiry_time(node: Daemon, kv: KV) -> None:
    place = {"table": b"pairs", "key": b"ends"}
    kv.put(PutRequest(**place, value=b"old", ttl_ms=3_600_000))
    before = ask(node, "pair", **place).fields
    assert before["deadline_ms"] > time.time() * 1000
    revision = before["mod_revision"]
    assert ask(node, "put", **place, value=b"new", revision=revision).status == 200
    after = ask(node, "pair", **place).fields
    assert (after["value"], after["deadline_ms"]) == (b64(b"new"), before["deadline_ms"])


@pytest.mark.long
def test_long_value_is_returned_in_chunks(node: Daemon, kv: KV) -> None:
    kv.put(PutRequest(table=b"long", key=b"k", value=b"x" * (2 << 20)))
    pair = ask(node, "pair", table=b"long", key=b"k").fields
    assert (pair["value"], pair["size"]) == (b64(b"x" * value_bytes_max), 2 << 20)
    rest = ask(node, "pair", table=b"long", key=b"k", offset=(2 << 20) - 2).fields
    assert rest["value"] == b64(b"xx")


@pytest.mark.long
def test_concurrent_requests_use_bounded_memory(node: Daemon, kv: KV) -> None:
    kv.put(PutRequest(table=b"long", key=b"k", value=b"x" * (2 << 20)))
    before_bytes = peak_bytes(node.process_id)
    body = json.dumps({"table": b64(b"long"), "key": b64(b"k")})
    head = f"Host: localhost\r\nContent-Type: application/json\r\nContent-Length: {len(body)}"
    request = f"POST /console/api/pair HTTP/1.1\r\n{head}\r\n\r\n{body}".encode()
    with ExitStack() as stack:
        connections = [
            stack.enter_context(socket.create_connection(("127.0.0.1", node.rest_port), TIMEOUT_S))
            for _ in range(200)
        ]
        for connection in connections:
            connection.sendall(request)
        assert {connection.recv(12) for connection in connections} == {b"HTTP/1.1 200"}
    assert peak_bytes(node.process_id) - before_bytes < 200 << 20


@pytest.mark.long
@pytest.mark.parametrize("separator", [b"", b"/", b"::"])
def test_tree_lists_every_key_once(node: Daemon, kv: KV, separator: bytes) -> None:
    chance, table = random.Random(4711), b"tree" + separator.replace(b"/", b"-")
    parts = (b"a", b"b", b"\xff", b"/", b"::", b":", b"\0", b"c" * 30)
    keys = {b"".join(chance.choices(parts, k=chance.randint(1, 7))) for _ in range(300)}
    # A folder with more keys than one read returns.
    keys |= {b"deep" + (separator or b"/") + b"%04d" % number for number in range(250)}
    keys |= {b"z" * 1_023, b"z" * 1_024, b"z" * 1_023 + b"\xff", b"\xff" * 1_024}  # maximum length
    for key in keys:
        kv.put(PutRequest(table=table, key=key))

    def walk(prefix: bytes) -> Iterator[bytes]:
        after, limit = "", chance.randint(1, 20)
        while True:
            page = ask(
                *(node, "keys"), table=table, prefix=prefix, separator=separator, after=after,
                limit=limit,
            )  # fmt: skip
            for name, (_, revision, key_count, has_more) in zip(
                names(page, "entries"), page.fields["entries"], strict=True
            ):
                assert name.startswith(prefix)
                if revision:
                    yield name
                    continue
                inner = list(walk(name))
                # The count is exact, or is the counting limit with has_more set.
                assert key_count == (read_keys if has_more else len(inner))
                assert key_count <= len(inner)
                yield from inner
            after = page.fields["after"]
            if not after:
                return

    assert list(walk(b"")) == sorted(keys)


@pytest.mark.long
def test_search_continues_across_pages(node: Daemon, kv: KV) -> None:
    pairs = {f"user/{number:05}": "" for number in range(12_000)}
    fill(kv, b"searched", pairs | {"cafe\u0301": "", "user/Zo\u00eb": "", "z": ""})

    def find(text: str, **fields: object) -> tuple[list[bytes], list[int]]:
        after, found, counts = "", [], []
        while True:
            page = ask(node, "search", table=b"searched", text=text, after=after, **fields)
            found += [b64decode(key) for key in page.fields["keys"]]
            counts.append(page.fields["searched_count"])
            after = page.fields["after"]
            if not after:
                return found, counts

    assert find("9999") == ([b"user/09999"], [10_000, 2_003])
    assert find("zo\u00cb")[0] == ["user/Zo\u00eb".encode()]  # case is ignored
    assert find("CAF\u00c9")[0] == ["cafe\u0301".encode()]  # accents are normalized
    assert find("z", prefix=b"user/")[0] == ["user/Zo\u00eb".encode()]
    found, counts = find("user")
    assert (len(found), sum(counts)) == (12_001, 12_003)
    assert max(counts) <= 2_000  # a page ends soon after a thousand matches


@pytest.mark.long
def test_page_size_is_limited(node: Daemon, kv: KV) -> None:
    for number in range(1_100):
        kv.put(PutRequest(table=b"pages", key=b"%01000d" % number))
    page = ask(node, "keys", table=b"pages", limit=10**9)
    assert 250 <= len(page.fields["entries"]) <= 270
    assert len(ask(node, "tables", limit=10**9).fields["tables"]) <= 1_000


@pytest.mark.long
@pytest.mark.parametrize(
    ("route", "fields", "status", "problem"),
    [
        ("keys", {"table": "?"}, 400, "table must be base64"),
        ("keys", {"table": 1}, 400, "table must be base64"),
        ("keys", {"table": b"none"}, 404, "table not found"),
        ("keys", {"table": b"none", "limit": 0}, 400, "limit must be an integer of at least 1"),
        ("keys", {"table": b"none", "limit": True}, 400, "limit must be an integer of at least 1"),
        ("keys", {}, 400, "table must be set"),
        ("tables", {"order": "best"}, 400, "order must be one of name, size, trouble"),
        ("tables", {"order": []}, 400, "order must be one of name, size, trouble"),
        ("search", {"table": b"none", "text": ""}, 400, "text must be a non-empty string"),
        ("search", {"table": b"none", "text": 1}, 400, "text must be a non-empty string"),
        ("revision", {"table": b"none"}, 404, "table not found"),
        ("table", {"table": b"none"}, 404, "table not found"),
        ("table", {"table": b"\xff"}, 404, "table not found"),
        ("table", {}, 404, "table not found"),
        ("revisions", {"table": b"none"}, 404, "table not found"),
        ("revisions", {"table": b"none", "after": "?"}, 400, "page_token must be"),
        ("history", {"table": b"none", "at": 0}, 400, "at must be an integer of at least 1"),
        ("pair", {"table": b"none", "key": b"k", "offset": -1}, 400, "offset must be an integer"),
        ("identify", {}, 404, "no such path; valid paths are health, overview"),
        ("put", {"table": b"a/b", "key": b"k", "revision": 0}, 400, "table must not contain '/'"),
    ],
)
def test_invalid_request_returns_descriptive_error(
    node: Daemon, route: str, fields: dict[str, object], status: int, problem: str
) -> None:
    response = ask(node, route, **fields)
    assert response.status == status
    assert response.problem.startswith(problem)


@pytest.mark.long
def test_body_must_be_small_json_object(node: Daemon) -> None:
    response = ask(node, "put", value="x" * body_bytes_max)
    assert (response.status, "regatta put" in response.problem) == (429, True)
    for content_type in ("text/plain", "application/x-www-form-urlencoded", ""):
        response = ask(node, "overview", headers={"Content-Type": content_type})
        assert (response.status, response.problem.partition(",")[0]) == (400, "use POST")
    assert fetch(node, "/console/api/overview").status == 400


@pytest.mark.long
def test_static_files_are_compressed_and_cacheable(node: Daemon) -> None:
    page = fetch(node, "/console")
    assert (page.status, page.headers["content-type"]) == (200, "text/html; charset=utf-8")
    assert page.body == fetch(node, "/console/").body
    policy = page.headers["content-security-policy"]
    assert "default-src 'none'" in policy
    assert "unsafe" not in policy
    for name in re.findall(r'(?:src|href)="(/console/[^"]+)"', page.text):
        plain = fetch(node, name, Accept_Encoding="gzip;q=0")
        packed = fetch(node, name, Accept_Encoding="gzip, br")
        assert (plain.status, packed.headers["content-encoding"]) == (200, "gzip")
        assert plain.body == packed.text.encode()
        again = fetch(node, name, If_None_Match=plain.headers["etag"])
        assert (again.status, again.body) == (304, b"")
    assert fetch(node, "/console/../port.py").status == 404
    assert fetch(node, "/consoles").status == 404
    assert fetch(node, "/console", "POST").status == 405


@pytest.mark.long
def test_writes_are_rejected_without_console_write_flag(stopped_daemon: Daemon) -> None:
    stopped_daemon.start()
    for route in ("put", "delete"):
        response = ask(stopped_daemon, route, table=b"t", key=b"k")
        assert (response.status, "--console.write" in response.problem) == (403, True)
    assert names(ask(stopped_daemon, "tables")) == []


@pytest.mark.long
def test_console_is_not_imported_at_startup() -> None:
    code = (
        "import sys, regatta.node.serve, regatta.server.admin.port\n"
        "sys.exit(any(name.startswith('regatta.server.console') for name in sys.modules))"
    )
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0


def test_manual_lists_every_route() -> None:
    text = (ROOT / "docs/internals/console.md").read_text()
    assert re.findall(r"^\| `/console/api/(\w+)` \|", text, re.MULTILINE) == list(Endpoints.routes)


@pytest.mark.long
def test_package_includes_pages(tmp_path: Path) -> None:
    subprocess.run(
        [sys.executable, "setup.py", "-q", "build_py", f"--build-lib={tmp_path}"],
        cwd=ROOT,
        env={"REGATTA_BUILD": "none"},
        check=True,
    )
    pages = Path("regatta/server/console/pages")
    assert sorted((tmp_path / pages).iterdir()) == [
        tmp_path / pages / path.name for path in sorted((ROOT / pages).iterdir())
    ]


@pytest.mark.long
def test_truncated_body_is_not_logged_as_server_error(node: Daemon) -> None:
    head = "POST /console/api/tables HTTP/1.1\r\nHost: localhost\r\nContent-Length: 10\r\n"
    for _ in range(3):
        with socket.create_connection(("127.0.0.1", node.rest_port), TIMEOUT_S) as connection:
            connection.sendall(f"{head}Content-Type: application/json\r\n\r\n{{".encode())
    assert ask(node, "tables").status == 200
    assert "request failed unexpectedly" not in node.stderr
