"""GET, HEAD, PUT and DELETE of one key, conditions, and long polls."""

import time
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

import pytest
from ngh2 import Setting

from regatta.base.limits import value_bytes_max
from regatta.pb.regatta_pb2 import RangeRequest
from testing.daemon import KV, Daemon
from testing.hostile_http2 import Endpoint
from tests.integration.rest.connections import Connection, Http2, connected, wait_for_polls

ALL_BYTES = bytes(range(256))
OTHER_TAG = f'"{"0" * 32}-2"'


@pytest.mark.parametrize(
    ("written", "key"),
    [
        ("img/logo.png", b"img/logo.png"),
        ("a/../b", b"a/../b"),
        ("..", b".."),
        ("%2E%2e%2Fx", b"../x"),
        ("/a//b/", b"/a//b/"),
        ("a+b%20c", b"a+b c"),
        ("%252F", b"%2F"),
        ("keys/a;b=c", b"keys/a;b=c"),
        (quote(ALL_BYTES), ALL_BYTES),
    ],
    ids=range(9),
)
@pytest.mark.quick_cases(4)
def test_path_is_decoded_once_and_never_normalized(
    node: Daemon, http: Connection, table: str, keys: str, written: str, key: bytes
) -> None:
    assert http.put(f"{keys}/{written}", ALL_BYTES).status == 200
    with node.channel() as channel:
        found = KV(channel).range(RangeRequest(table=table.encode(), key=b"\0", range_end=b"\0"))
    assert [(pair.key, pair.value) for pair in found.kvs] == [(key, ALL_BYTES)]
    assert http.get(f"{keys}/{written}").body == ALL_BYTES
    assert http.delete(f"{keys}/{written}").json["deleted"] == "1"
    assert http.get(f"{keys}/{written}").error == (404, "key not found")
    assert "deleted" not in http.delete(f"{keys}/{written}").json


def test_value_is_never_served_as_a_page(http: Connection, keys: str) -> None:
    http.put(f"{keys}/a.html", b"<script>alert(1)</script>", {"Content-Type": "text/html"})
    headers = http.get(f"{keys}/a.html", {"Accept": "text/html"}).headers
    assert headers["content-type"] == "application/octet-stream"
    assert headers["x-content-type-options"] == "nosniff"
    assert headers["content-security-policy"] == "default-src 'none'; sandbox"
    assert headers["cache-control"] == "no-cache"


@pytest.mark.parametrize("size", [0, 5, value_bytes_max])
@pytest.mark.quick_cases(1)
def test_head_has_headers_of_get_and_no_body(http: Connection, keys: str, size: int) -> None:
    written = http.put(f"{keys}/a", b"x" * size)
    got, head = http.get(f"{keys}/a"), http.ask("HEAD", f"{keys}/a")
    assert (got.body, head.status, head.body) == (b"x" * size, 200, b"")
    assert head.headers["content-length"] == str(size)
    assert written.tag == got.tag == head.tag
    assert head.headers["regatta-revision"] == written.json["header"]["revision"]
    for url in (f"{keys}/missing", f"{keys}/a?bad", "/v1/kv/range", f"{keys}?format=jsonl"):
        assert http.ask("HEAD", url).body == b""
    assert http.get(f"{keys}/a").status == 200


@pytest.mark.parametrize("table_bytes", [0, 100, 400])
@pytest.mark.parametrize("window_bytes", [3, 65_535])
@pytest.mark.quick_cases(1)
def test_http2_settings_of_client_do_not_change_responses(
    node: Daemon, table_bytes: int, window_bytes: int
) -> None:
    keys = "/v1/tables/settings/keys"
    settings = {Setting.HEADER_TABLE_SIZE: table_bytes, Setting.INITIAL_WINDOW_SIZE: window_bytes}
    with connected(node, Http2) as usual, Endpoint.of(node).connect() as opened:
        http = Http2(opened, settings)
        usual.put(f"{keys}/a?ttl=1h", b"value")
        usual.put(f"{keys}/b", b"")
        for url in [f"{keys}/{key}" for key in "aabbcabc"] + [keys, "/"] * 2:
            assert http.get(url).undated == usual.get(url).undated


def test_ttl_is_set_kept_and_removed(http: Connection, keys: str) -> None:
    def expiry_after(query: str) -> int:
        assert http.put(f"{keys}/a{query}", b"1").status == 200
        return int(http.get(f"{keys}/a").headers.get("regatta-deadline-ms", 0))

    for query in ("?ttl=90m", "?ttl=1h30m", "?ttl=1.5h", "?ttl=5400s", "?ttl=5400000ms"):
        before_s, deadline_ms = time.time(), expiry_after(query)
        assert before_s - 5 < deadline_ms / 1000 - 5400 < time.time() + 5
    assert expiry_after("?keep_ttl=true") == deadline_ms
    assert expiry_after("") == 0


@pytest.mark.parametrize(
    ("method", "rest", "headers", "status", "words"),
    [
        ("PUT", "/a?ttl=60", {}, 400, "ttl must be a duration with a unit"),
        ("PUT", "/a?ttl=0s", {}, 400, "ttl must be from 1ms"),
        ("PUT", "/a?ttl=", {}, 400, "ttl must be a duration"),
        ("PUT", "/a?ttl=-1s", {}, 400, "ttl must be a duration"),
        ("PUT", "/a?ttl=900000h", {}, 400, "100 years"),
        ("PUT", "/a?ttl=1s&ttl=2s", {}, 400, "ttl is given twice"),
        ("PUT", "/a?ttl=1s&keep_ttl", {}, 400, "cannot be combined with keep_ttl"),
        ("PUT", "/a?TTL=1s", {}, 400, "did you mean ttl?"),
        ("PUT", "/a?cas=0", {}, 400, "unknown parameter cas"),
        ("PUT", "/a%", {}, 400, "key: % must be followed"),
        ("PUT", "/" + "k" * 1025, {}, 400, "key has 1025 bytes"),
        ("PUT", "/", {}, 400, "key must be set"),
        ("PUT", "/a", {"Content-Range": "bytes 0-2/9"}, 400, "Content-Range"),
        ("PUT", "/a", {"Content-Encoding": "gzip"}, 415, "Content-Encoding"),
        ("PUT", "/a", {"If-None-Match": "x," * 32 + "*"}, 400, "at most 32 ETags"),
        ("PUT", "", {}, 405, "use GET to list keys"),
        ("POST", "/a", {}, 405, "PUT to write it"),
        ("DELETE", "", {}, 405, "/v1/kv/deleterange"),
        ("DELETE", "/", {}, 400, "key must be set"),
        ("DELETE", "/a?recurse", {}, 400, "unknown parameter recurse"),
        ("GET", "/a?wait=soon", {}, 400, "wait must be a duration"),
    ],
    ids=range(21),
)
@pytest.mark.quick_cases(8)
def test_invalid_request_names_cause_and_changes_nothing(
    http: Connection,
    keys: str,
    method: str,
    rest: str,
    headers: dict[str, str],
    status: int,
    words: str,
) -> None:
    tag = http.put(f"{keys}/a", b"old").tag
    response = http.ask(method, keys + rest, b"" if method == "GET" else b"new", headers)
    assert response.status == status
    assert words in response.json["message"]
    assert ("allow" in response.headers) == (status == 405)
    assert (http.get(f"{keys}/a").tag, len(http.get(keys).json["kvs"])) == (tag, 1)


def test_oversized_value_gets_413(http: Connection, keys: str) -> None:
    status, text = http.put(f"{keys}/a", bytes(value_bytes_max + 1)).error
    assert status == 413
    assert f"at most {value_bytes_max}" in text


def test_conditional_get_returns_304_until_key_changes(http: Connection, keys: str) -> None:
    url = f"{keys}/a"
    tag = http.put(url, b"1").tag
    http.put(f"{keys}/b", b"1")
    for known in (tag, f"W/{tag}", tag.strip('"'), f"{OTHER_TAG}, {tag}", "*"):
        response = http.get(url, {"If-None-Match": known})
        assert (response.status, response.tag, response.body) == (304, tag, b"")
    assert http.get(url, {"If-Match": tag}).status == 200
    http.put(url, b"1")
    assert http.get(url, {"If-None-Match": tag}).body == b"1"
    assert http.get(url, {"If-Match": tag}).status == 412


@pytest.mark.parametrize("method", ["PUT", "DELETE"])
@pytest.mark.parametrize(
    ("headers", "if_present", "if_missing"),
    [
        ({"If-Match": "{new}"}, 200, 412),
        ({"If-Match": "{old}"}, 412, 412),
        ({"If-Match": "{old}, {new}"}, 200, 412),
        ({"If-Match": "{foreign}"}, 412, 412),
        ({"If-Match": "W/{new}"}, 412, 412),
        ({"If-Match": ""}, 412, 412),
        ({"If-Match": "*"}, 200, 412),
        ({"If-None-Match": "*"}, 412, 200),
        ({"If-None-Match": '"*"'}, 412, 200),
        ({"If-None-Match": "{new}"}, 412, 200),
        ({"If-None-Match": "{old}, {foreign}"}, 200, 200),
        ({"If-Match": "*", "If-None-Match": "{new}"}, 412, 412),
    ],
)
@pytest.mark.quick_cases(10)
def test_conditional_write_runs_only_if_conditions_hold(
    http: Connection,
    keys: str,
    method: str,
    headers: dict[str, str],
    if_present: int,
    if_missing: int,
) -> None:
    for key, expected in (("present", if_present), ("missing", if_missing)):
        url = f"{keys}/{key}"
        old, new = http.put(url, b"0").tag, http.put(url, b"1").tag
        if key == "missing":
            http.delete(url)
        tags = {"old": old, "new": new, "foreign": '"' + "0" * 32 + new[33:]}
        before = http.get(url).body
        sent = {name: value.format(**tags) for name, value in headers.items()}
        response = http.ask(method, url, b"2" if method == "PUT" else b"", sent)
        after = http.get(url)
        assert response.status == expected
        if expected == 412:
            assert response.json["message"].endswith("nothing was written")
            assert (response.json["reason"], response.json["outcome"]) == (
                "CONDITION_FAILED",
                "NOT_APPLIED",
            )
            assert after.body == before
        elif method == "PUT":
            assert (after.body, after.tag) == (b"2", response.tag)
        else:
            assert after.status == 404


def test_if_match_creates_no_table(http: Connection) -> None:
    for condition in ("*", OTHER_TAG):
        assert http.put("/v1/tables/absent/keys/a", b"1", {"If-Match": condition}).status == 412
    assert http.get("/v1/tables/absent/keys/a").error == (404, "table not found")


def test_tag_changes_with_incarnation_of_table(http: Connection, table: str, keys: str) -> None:
    incarnations = [http.put(f"{keys}/a", b"1").tag[:33]]
    for url, fields in (
        ("/v1/maintenance/reset", {"table_text": table}),
        ("/v1/tables/delete", {"name": table}),
    ):
        assert http.post(url, **fields).status == 200
        tag = http.put(f"{keys}/a", b"1").tag
        assert http.get(f"{keys}/a").tag == tag
        incarnations.append(tag[:33])
    assert len(set(incarnations)) == 3


@pytest.mark.quick_cases(1)
def test_concurrent_conditional_writes_lose_no_update(
    node: Daemon, http: Connection, keys: str
) -> None:
    def add(count: int) -> None:
        with connected(node, type(http)) as own:
            while count:
                read = own.get(f"{keys}/n")
                written = own.put(f"{keys}/n", b"%d" % (int(read.body) + 1), {"If-Match": read.tag})
                assert written.status in (200, 412)
                count -= written.status == 200

    http.put(f"{keys}/n", b"0")
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(add, [15] * 4))
    assert http.get(f"{keys}/n").body == b"60"


def test_long_poll_follows_creation_change_and_deletion(
    node: Daemon, http: Connection, keys: str
) -> None:
    url, known = f"{keys}/a", {}
    with connected(node) as writer:
        for value in (b"1", b"2", None):
            http.send("GET", f"{url}?wait=10m", b"", known)
            wait_for_polls(node, 1)
            writer.put(f"{keys}/ab", b"another key")
            written = writer.put(url, value) if value else writer.delete(url)
            response = http.receive()
            if value:
                assert (response.status, response.body, response.tag) == (200, value, written.tag)
                known = {"If-None-Match": response.tag}
    assert response.error == (404, "key not found")
    wait_for_polls(node, 0)


def test_long_poll_ends_with_state_of_key(http: Connection, keys: str) -> None:
    old, new = http.put(f"{keys}/a", b"1").tag, http.put(f"{keys}/a", b"2").tag
    assert http.get(f"{keys}/a?wait=10m", {"If-None-Match": old}).body == b"2"
    assert http.get(f"{keys}/a?wait=10m").body == b"2"
    unchanged = http.get(f"{keys}/a?wait=20ms", {"If-None-Match": new})
    assert (unchanged.status, unchanged.tag) == (304, new)
    assert http.get(f"{keys}/b?wait=20ms").error == (404, "key not found")


def test_long_poll_with_tag_that_never_existed_returns_value(http: Connection, keys: str) -> None:
    tag = http.put(f"{keys}/a", b"1").tag
    for unknown in (tag[:34] + '1000000"', OTHER_TAG[:34] + '1000000"'):
        assert http.get(f"{keys}/a?wait=10m", {"If-None-Match": unknown}).body == b"1"


def test_timeout_of_client_shortens_long_poll(http: Connection, keys: str) -> None:
    headers = {"If-None-Match": http.put(f"{keys}/a", b"1").tag, "Grpc-Timeout": "300m"}
    assert http.get(f"{keys}/a?wait=10m", headers).status == 304


def test_name_of_new_table_must_be_utf_8(http: Connection) -> None:
    for headers in ({}, {"If-None-Match": "*"}):
        status, text = http.put("/v1/tables/caf%E9/keys/a", b"1", headers).error
        assert (status, "must be UTF-8" in text) == (400, True)
    assert http.put("/v1/tables/caf%C3%A9/keys/a", b"1").status == 200


@pytest.mark.parametrize("url", ["/v1/maintenance/reset", "/v1/tables/delete"])
@pytest.mark.quick_cases(1)
def test_long_poll_notices_that_table_is_emptied(
    node: Daemon, http: Connection, table: str, keys: str, url: str
) -> None:
    http.send("GET", f"{keys}/a?wait=10m", b"", {"If-None-Match": http.put(f"{keys}/a", b"1").tag})
    wait_for_polls(node, 1)
    with connected(node) as other:
        assert other.post(url, **{"name" if "delete" in url else "table_text": table}).status == 200
    assert http.receive().status == 404


@pytest.mark.quick_cases(1)
def test_long_poll_ends_when_client_disconnects(node: Daemon, http: Connection, keys: str) -> None:
    with connected(node, type(http)) as leaving:
        leaving.send("GET", f"{keys}/a?wait=10m", b"", {})
        wait_for_polls(node, 1)
    wait_for_polls(node, 0)
