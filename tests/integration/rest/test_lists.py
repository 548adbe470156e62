"""Lists of keys in pages and as JSON Lines, multi-key reads, and transactions."""

import base64
import json
from typing import Any
from urllib.parse import quote

import pytest

from regatta.base.limits import MIB, key_bytes_max, list_limit_default
from regatta.server.api.rest_routes import LIST
from testing.daemon import Daemon
from testing.waiting import wait_until
from tests.integration.daemon.scrape import scrape
from tests.integration.rest.connections import Connection, connected

LONGEST = b"a" * key_bytes_max
WITH_A = [b"a", b"a\0", b"a b", b"a+b", b"a/1", b"a/2", b"a0", LONGEST, b"ab"]
KEYS = [b"\0", *WITH_A, b"b\xff", b"b\xff1", b"c", b"\xff", b"\xff" * key_bytes_max]


def key_of(pair: dict[str, str]) -> bytes:
    return pair["key_text"].encode() if "key_text" in pair else base64.b64decode(pair["key"])


def paged(http: Connection, url: str) -> list[list[bytes]]:
    pages, token = [], ""
    while token is not None:
        page = http.get(f"{url}&page_token={token}" if token else url).json
        pages.append([key_of(pair) for pair in page["kvs"]])
        token = page.get("next_page_token")
    return pages


def streamed(http: Connection, url: str) -> list[dict[str, str]]:
    response = http.get(f"{url}&format=jsonl")
    assert (response.status, response.headers["content-type"]) == (200, "application/jsonl")
    assert response.body.endswith(b"\n") or not response.body
    return [json.loads(line) for line in response.body.splitlines()]


def put_all(http: Connection, table: str, count: int) -> None:
    puts = [{"request_put": {"key_text": f"{at:05}", "value_text": "v"}} for at in range(count)]
    assert http.post("/v1/kv/txn", table_text=table, success=puts).json["succeeded"]


def test_pages_lines_and_counts_select_same_keys(http: Connection, keys: str) -> None:
    for key in KEYS:
        http.put(f"{keys}/{quote(key, safe='')}", b"v")
    for query, expected in {
        "prefix=": KEYS,
        "prefix=a/": [b"a/1", b"a/2"],
        "prefix=a+": [b"a b"],
        "prefix=a%2B": [b"a+b"],
        "prefix=b%FF": [b"b\xff", b"b\xff1"],
        "prefix=%FF": KEYS[-2:],
        "prefix=none": [],
        "start=ab&end=c": [b"ab", b"b\xff", b"b\xff1"],
        "prefix=a&start=a/2&end=z": [b"a/2", b"a0", LONGEST, b"ab"],
        "prefix=a&end=a+b": [b"a", b"a\0"],
        "start=c&end=a": [],
        "end=%00": [],
    }.items():
        for limit in (1, 2, 100):
            pages = paged(http, f"{keys}?{query}&limit={limit}")
            assert pages == (
                [expected[at : at + limit] for at in range(0, len(expected), limit)] or [[]]
            )
        assert [key_of(pair) for pair in streamed(http, f"{keys}?{query}")] == expected
        assert http.get(f"{keys}?{query}&count_only").json == {"count": str(len(expected))}


def test_only_pages_have_a_default_limit(http: Connection, table: str, keys: str) -> None:
    put_all(http, table, list_limit_default + 5)
    assert [len(page) for page in paged(http, f"{keys}?")] == [list_limit_default, 5]
    assert [len(page) for page in paged(http, f"{keys}?limit=0")] == [list_limit_default + 5]
    assert len(streamed(http, f"{keys}?")) == list_limit_default + 5
    assert len(streamed(http, f"{keys}?limit=7")) == 7


def test_options_choose_form_of_keys(http: Connection, keys: str) -> None:
    http.put(f"{keys}/a", b"line\n")
    revisions = {"create_revision", "mod_revision"}
    for query, fields in {
        "": {"key_text", "value_text"},
        "text=0": {"key", "value"},
        "keys_only=1": {"key_text"},
        "defaults=1&text=0": {"key", "value", "deadline_ms"},
    }.items():
        (pair,) = http.get(f"{keys}?{query}").json["kvs"]
        assert pair.keys() == fields | revisions
        assert streamed(http, f"{keys}?{query}") == [pair]
    accepted = http.get(keys, {"Accept": "application/x-ndjson"})
    assert accepted.headers["content-type"] == "application/x-ndjson"
    assert accepted.json["value_text"] == "line\n"


@pytest.mark.parametrize(
    ("accept", "kind"),
    [
        ("application/json, application/x-ndjson;q=0", "application/json"),
        ("application/json, application/jsonl", "application/json"),
        ("application/json;q=0.5, Application/JSONL", "application/jsonl"),
        ("application/jsonl;q=0", "application/json"),
        ("text/html,*/*;q=0.8", "application/json"),
    ],
)
@pytest.mark.quick_cases(2)
def test_accept_header_chooses_format(http: Connection, keys: str, accept: str, kind: str) -> None:
    assert http.get(keys, {"Accept": accept}).headers["content-type"] == kind


def test_no_line_contains_a_unicode_line_break(http: Connection, keys: str) -> None:
    text = "a\x85b\u2028c\u2029\r\n"
    http.put(f"{keys}/a", text.encode())
    for query in ("", "&key=a"):
        (line,) = http.get(f"{keys}?format=jsonl{query}").body.decode().splitlines()
        assert json.loads(line)["value_text"] == text


@pytest.mark.long
def test_large_values_span_pages_and_stream_is_one_revision(
    node: Daemon, http: Connection, keys: str
) -> None:
    names = [b"%02d" % at for at in range(20)]
    for name in names:
        http.put(f"{keys}/{name.decode()}", b"x" * MIB)
    pages = paged(http, f"{keys}?")
    assert len(pages) > 1
    assert [key for page in pages for key in page] == names
    count = scrape(node)("regatta_rest_requests_total", path=LIST, code="200")
    http.send("GET", f"{keys}?format=jsonl", b"", {})
    wait_until(lambda: scrape(node)("regatta_rest_requests_total", path=LIST, code="200") > count)
    with connected(node) as other:
        deleted = int(other.delete(f"{keys}/19").json["header"]["revision"])
    response = http.receive()
    assert int(response.headers["regatta-read-revision"]) < deleted
    lines = [json.loads(line) for line in response.body.splitlines()]
    assert [(key_of(pair), len(pair["value_text"])) for pair in lines] == [(n, MIB) for n in names]
    wait_until(lambda: scrape(node)("regatta_snapshots") == 0)


def test_invalid_list_names_cause(http: Connection, table: str, keys: str) -> None:
    put_all(http, table, 3)
    token = http.get(f"{keys}?limit=1").json["next_page_token"]
    for query, words in {
        f"page_token={token[:-2]}": "page_token must be",
        f"page_token={token}&prefix=1": "with the same prefix",
        "page_token=%FF": "page_token must be",
        "limit=-1": "limit must be a whole number",
        "keys_only=yes": "keys_only must be true or false",
        "prefx=a": "did you mean prefix?",
        "prefix=a&prefix=b": "prefix is given twice",
        "format=xml": "format must be json or jsonl",
        "key=a&limit=1": "key: cannot be combined with limit",
        "key=": "key must be set",
        "key=a&" * 501: "more than 500 parameters",
    }.items():
        status, text = http.get(f"{keys}?{query}").error
        assert status == 400
        assert words in text
    for query in ("", "format=jsonl", "key=a"):
        assert http.get(f"/v1/tables/absent/keys?{query}").error == (404, "table not found")


def test_several_keys_are_read_in_order_given(http: Connection, table: str, keys: str) -> None:
    put_all(http, table, 3)
    url = f"{keys}?key=00002&key=missing&key=00000&key=00002"
    found = http.get(url).json["kvs"]
    assert [(key_of(pair), pair["value_text"]) for pair in found] == [
        (b"00002", "v"),
        (b"00000", "v"),
    ]
    assert streamed(http, url) == found
    assert http.get(f"{keys}?key=missing").json == {"kvs": []}


def test_transaction_runs_one_branch(http: Connection, table: str, keys: str) -> None:
    def txn(query: str) -> Any:
        return http.post(
            f"/v1/kv/txn?{query}",
            table_text=table,
            compare=[{"key_text": "a", "target": "MOD_REVISION", "mod_revision": 0}],
            success=[
                {"request_put": {"key_text": "a", "value_text": "1"}},
                {"request_delete_range": {"key_text": "old", "prev_kv": True}},
            ],
            failure=[{"request_range": {"key_text": "a"}}, {"request_range": {"key_text": "old"}}],
        ).json

    old = http.put(f"{keys}/old", b"0").headers["regatta-revision"]
    first, second = txn("text=1"), txn("defaults=1")
    new = first.pop("header")["revision"]
    deleted = {"key_text": "old", "create_revision": old, "mod_revision": old, "value_text": "0"}
    assert first == {
        "succeeded": True,
        "responses": [
            {"response_put": {}},
            {"response_delete_range": {"deleted": "1", "prev_kvs": [deleted]}},
        ],
    }
    pair = {"key": "YQ==", "create_revision": new, "mod_revision": new, "value": "MQ=="}
    assert second["succeeded"] is False
    assert [one["response_range"] for one in second["responses"]] == [
        {"kvs": [pair | {"deadline_ms": "0"}], "more": False, "count": "1"},
        {"kvs": [], "more": False, "count": "0"},
    ]


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({"table_text": "t", "success": [{"request_put": {}}]}, "key must be set"),
        ({"table_text": "t", "sucess": []}, "did you mean success?"),
        ({"table_text": "t", "compare": [{"key": "YQ", "create_revision": 0}]}, "CREATE_REVISION"),
        ({"table_text": "t", "compare": [{"target": "MOD_REVISION", "value": ""}]}, '"VALUE"'),
        ({"table_text": "t", "failure": [{"request_increment": {}}]}, "failure[0]: set request_"),
        ({"table_text": "t", "success": [{"request_put": {"table_text": "u"}}]}, "one table"),
        ({"table": "test", "success": [{"request_put": {"key": "YQ"}}]}, "must be UTF-8"),
    ],
)
@pytest.mark.quick_cases(3)
def test_invalid_transaction_names_cause(
    http: Connection, fields: dict[str, Any], words: str
) -> None:
    status, text = http.post("/v1/kv/txn", **fields).error
    assert status == 400
    assert words in text
