"""Reads at an earlier revision, the revision that a read reports, and the routes of the history."""

import json
from datetime import UTC, datetime, timedelta, timezone
from typing import Any
from urllib.parse import quote

import pytest

from regatta.base import clock
from regatta.base.limits import MIB, list_limit_default
from testing.daemon import Daemon
from testing.waiting import wait_until
from tests.integration.rest.connections import Connection, Response, connected, events_of

LISTS = ("", "format=jsonl", "key=a&key=b", "key=a&key=b&format=jsonl", "limit=5&hold")


def put(http: Connection, url: str, value: str) -> int:
    return int(http.put(url, value.encode()).headers["regatta-revision"])


def seen(response: Response) -> int:
    return int(response.headers["regatta-read-revision"])


def values(response: Response) -> dict[str, str]:
    assert response.status == 200, response.body
    is_page = response.headers["content-type"] == "application/json"
    pairs = response.json["kvs"] if is_page else map(json.loads, response.body.splitlines())
    return {pair["key_text"]: pair["value_text"] for pair in pairs}


def call(http: Connection, route: str, **fields: Any) -> Any:
    response = http.post(f"/v1/{route}?text=1", **fields)
    assert response.status == 200, response.body
    return response.json


def test_key_is_read_at_each_revision(http: Connection, keys: str) -> None:
    before = put(http, f"{keys}/other", "1")
    first = http.put(f"{keys}/a", b"one")
    one, two = int(first.headers["regatta-revision"]), put(http, f"{keys}/a", "two")
    deleted = int(http.delete(f"{keys}/a").json["header"]["revision"])
    for at, status in {before: 404, one: 200, two: 200, deleted: 404}.items():
        for method in ("GET", "HEAD"):
            response = http.ask(method, f"{keys}/a?at={at}")
            assert (response.status, seen(response)) == (status, at)
    old = http.get(f"{keys}/a?at={one}&linearizable")
    assert (old.body, old.tag, old.headers["regatta-revision"]) == (b"one", first.tag, str(one))
    assert http.get(f"{keys}/a?at={one}", {"If-None-Match": first.tag}).status == 304
    assert http.get(f"{keys}/a?at={two}", {"If-None-Match": first.tag}).body == b"two"


def test_lists_are_read_at_a_revision(http: Connection, keys: str) -> None:
    put(http, f"{keys}/a", "1")
    at = put(http, f"{keys}/b", "2")
    http.delete(f"{keys}/a")
    put(http, f"{keys}/b", "3")
    for query in LISTS:
        response = http.get(f"{keys}?{query}&at={at}")
        assert (values(response), seen(response)) == ({"a": "1", "b": "2"}, at)
    count = http.get(f"{keys}?count_only&at={at}")
    assert (count.json, seen(count)) == ({"count": "2"}, at)


def test_every_read_reports_its_revision(http: Connection, table: str, keys: str) -> None:
    tag = http.put(f"{keys}/a", b"1").tag
    newest = put(http, f"{keys}/z", "1")
    for url in (
        *("/a", "/missing", "/a?wait=1s", "?count_only", "?prefix=x&format=jsonl", "?key=missing"),
        *(f"?{query}" for query in LISTS),
    ):
        for method in ("GET", "HEAD"):
            assert seen(http.ask(method, keys + url)) == newest, url
    assert seen(http.get(f"{keys}/a", {"If-None-Match": tag})) == newest
    assert seen(http.post("/v1/kv/range", table_text=table, key_text="missing")) == newest
    assert call(http, "kv/range", table_text=table, key_text="a")["revision"] == str(newest)
    read = call(http, "kv/txn", table_text=table, success=[{"request_range": {"key_text": "a"}}])
    assert list(read.items())[-1] == ("revision", str(newest))


def test_json_routes_read_at_a_revision(http: Connection, table: str, keys: str) -> None:
    at = put(http, f"{keys}/a", "old")
    put(http, f"{keys}/a", "new")
    found = call(http, "kv/range", table_text=table, key_text="a", revision=at)
    assert (found["kvs"][0]["value_text"], found["revision"]) == ("old", str(at))
    operations = [{"request_range": {"key_text": "a"}}]
    read = call(http, "kv/txn", table_text=table, success=operations, revision=at)
    assert read["responses"][0]["response_range"]["kvs"] == found["kvs"]


@pytest.mark.long
def test_time_selects_revision_in_any_zone(http: Connection, keys: str) -> None:
    at = put(http, f"{keys}/a", "old")
    between_s = clock.unix_time() + 1  # the history records times to the second
    wait_until(lambda: clock.unix_time() > between_s + 1, "the next seconds")
    put(http, f"{keys}/a", "new")
    utc = datetime.fromtimestamp(between_s, UTC)
    east, west = (utc.astimezone(timezone(timedelta(hours=hours))) for hours in (5.5, -8))
    for text in (
        utc.isoformat().replace("+00:00", "Z"),
        east.isoformat(),
        quote(east.isoformat(" ")),
        west.isoformat(),
    ):
        response = http.get(f"{keys}/a?at={text}")
        assert (response.body, seen(response)) == (b"old", at), text
        for query in LISTS:
            assert values(http.get(f"{keys}?{query}&at={text}")) == {"a": "old"}


@pytest.mark.parametrize("has_history", [True, False])
def test_held_pages_read_one_revision(
    http: Connection, table: str, keys: str, has_history: bool
) -> None:
    if not has_history:
        call(http, "tables/setretention", name=table, off=True)
    expected = dict.fromkeys("abcd", "old")
    for key, value in expected.items():
        at = put(http, f"{keys}/{key}", value)
    found: dict[str, str] = {}
    query = "hold=true"
    while query:
        page = http.get(f"{keys}?limit=1&{query}")
        found |= values(page)
        assert seen(page) == at
        http.delete(f"{keys}/c")
        put(http, f"{keys}/bb", "new")
        put(http, f"{keys}/d", "new")
        token = page.json.get("next_page_token")
        query = f"page_token={token}" if token else ""
    assert found == expected


@pytest.mark.quick_cases(1)
def test_held_stream_is_resumed_without_history(http: Connection, table: str, keys: str) -> None:
    call(http, "tables/setretention", name=table, off=True)
    for key in "abc":
        put(http, f"{keys}/{key}", key * 2 * MIB)
    at = seen(http.get(f"{keys}?format=jsonl&hold"))
    http.delete(f"{keys}/c")
    assert list(values(http.get(f"{keys}?format=jsonl&at={at}&start=a%00"))) == ["b", "c"]


def test_page_token_keeps_its_revision(http: Connection, keys: str) -> None:
    put(http, f"{keys}/a", "1")
    at = put(http, f"{keys}/b", "old")
    plain = http.get(f"{keys}?limit=1").json["next_page_token"]
    newest = put(http, f"{keys}/b", "new")
    token = http.get(f"{keys}?limit=1&at={at}").json["next_page_token"]
    for query in ("", f"at={at}", "format=jsonl"):
        assert values(http.get(f"{keys}?page_token={token}&{query}")) == {"b": "old"}
    assert values(http.get(f"{keys}?page_token={plain}")) == {"b": "new"}
    status, text = http.get(f"{keys}?page_token={token}&at={newest}").error
    assert (status, text.startswith(f"at must be {at}, the revision of page_token")) == (400, True)
    for damaged in (f"{token}0", token.partition("-")[0], f"{plain}-{at}"):
        assert http.get(f"{keys}?page_token={damaged}").error[1].startswith("page_token must be")


def test_unavailable_revision_is_an_error(http: Connection, table: str, keys: str) -> None:
    old, newest = put(http, f"{keys}/a", "1"), put(http, f"{keys}/a", "2")
    oldest = call(http, "tables/compact", name=table)["oldest_revision"]
    for url in ("/a?", *(f"?{query}&" for query in LISTS)):
        for at, words in {
            old: f"has been compacted: the oldest available revision is {oldest}",
            "2001-01-01T00:00:00Z": "has been compacted",
            newest + 100: "is in the future",
            "9999-12-31T23:59:59-01:00": "is in the future",
        }.items():
            response = http.get(f"{keys}{url}at={at}")
            assert (response.status, response.json["code"]) == (400, 11)
            assert words in response.json["message"]


def test_invalid_at_is_rejected(http: Connection, keys: str) -> None:
    at = put(http, f"{keys}/a", "1")
    for text in (
        *("", "0", "-1", "01", "1.5", "9" * 20, "14:02", "10+ago", "-5m+ago", "%FF", "2026-03-01"),
        *("2026-03-01T14:02:00", "2026-02-30T14:02:00Z", "1970-01-01T00:00:00Z"),
        *("0001-01-01T00:00:00+01:00", "2026-03-01T14:02:00+24:00"),
    ):
        for url in ("/a?", "?", "?key=a&"):
            status, problem = http.get(f"{keys}{url}at={text}").error
            assert (status, problem.partition(",")[0]) == (400, "at must be a revision above 0")
    assert http.get(f"{keys}/a?at={at}&wait=1s").error[1].startswith("at: cannot be combined")
    for method in ("PUT", "DELETE"):
        status, problem = http.ask(method, f"{keys}/a?at={at}").error
        assert (status, "only reads" in problem) == (400, True)
    assert http.get(f"{keys}/a").body == b"1"


def test_deleted_prefix_is_found_and_rolled_back(http: Connection, table: str, keys: str) -> None:
    for key in ("eu/1", "eu/2", "us/1"):
        good = put(http, f"{keys}/{key}", key)
    prefix = {"table_text": table, "key_text": "eu/", "range_end_text": "eu0"}
    call(http, "kv/deleterange", **prefix)
    changes = call(http, "history/changes", **prefix, from_revision=good)["changes"]
    assert sorted((change["kind"], change["before"]["value_text"]) for change in changes) == [
        ("DELETE", "eu/1"),
        ("DELETE", "eu/2"),
    ]
    differences = call(http, "history/diff", table_text=table, from_revision=good)["differences"]
    assert [difference["key_text"] for difference in differences] == ["eu/1", "eu/2"]
    preview = call(http, "history/rollback", **prefix, to_revision=good, dry_run=True)
    assert preview["created"] == "2"
    put(http, f"{keys}/eu/3", "late")
    guarded = prefix | {"to_revision": good, "unchanged_since": preview["revision"]}
    assert http.post("/v1/history/rollback", **guarded).status == 409
    call(http, "history/rollback", **prefix, to_revision=good)
    assert list(values(http.get(keys))) == ["eu/1", "eu/2", "us/1"]


def test_rollback_never_ignores_a_selection(http: Connection, table: str, keys: str) -> None:
    at = put(http, f"{keys}/a", "old")
    put(http, f"{keys}/a", "new")
    for query, more in (
        ("", {"prefix": "b"}),
        ("", {"only": "b"}),
        ("", {"key_text": ""}),
        ("", {"key": None}),
        ("", {"keys": ["b"]}),
        ("", {"preview": True}),
        ("?dry_run", {}),
        ("?key_text=b", {}),
        ("?preview=1", {}),
    ):
        url = f"/v1/history/rollback{query}"
        assert http.post(url, table_text=table, to_revision=at, **more).status == 400, (query, more)
    assert http.get(f"{keys}/a").body == b"new"


def test_page_of_differences_is_limited(http: Connection, table: str, keys: str) -> None:
    request = {"table_text": table, "from_revision": put(http, f"{keys}/a", "1")}
    puts = [{"request_put": {"key_text": f"{at}"}} for at in range(list_limit_default + 5)]
    call(http, "kv/txn", table_text=table, success=puts)
    first = call(http, "history/diff", **request)
    rest = call(http, "history/diff", **request, page_token=first["next_page_token"])
    assert [len(page["differences"]) for page in (first, rest)] == [list_limit_default, 5]


def test_retention_is_set_and_table_is_undeleted(http: Connection, table: str, keys: str) -> None:
    put(http, f"{keys}/a", "1")
    assert call(http, "tables/setretention", name=table, retention_ms=3_600_000) == {}
    assert call(http, "history/status", name=table)["tables"][0]["retention_ms"] == "3600000"
    call(http, "tables/delete", name=table)
    assert call(http, "tables/undelete", name=table)["key_count"] == "1"
    assert http.get(f"{keys}/a").body == b"1"


def test_events_have_previous_values_and_every_key(node: Daemon) -> None:
    with connected(node) as http:
        keys = "/v1/tables/events/keys"
        since = put(http, f"{keys}/a", "old")
        put(http, f"{keys}/a", "new")
        for begin in range(0, 3000, 1000):
            puts = [{"request_put": {"key_text": f"n{begin + at:04}"}} for at in range(1000)]
            filled = call(http, "kv/txn", table_text="events", success=puts)["header"]["revision"]
        call(http, "kv/deleterange", table_text="events", key_text="n", range_end_text="o")
    url = "/v1/watch?table_text=events&text=1"
    with events_of(node, f"{url}&key_text=a&since_revision={since}&prev_kv=true") as events:
        event = next(events)
        assert event["uses_history"]
        while "changes" not in event:
            event = next(events)
    (change,) = event["changes"]
    assert (change["prev_kv"]["value_text"], change["put"]["value_text"]) == ("old", "new")
    deleted: list[str] = []
    with events_of(node, f"{url}&since_revision={filled}&every_key=true") as events:
        while len(deleted) < 3000:
            changes = next(events).get("changes", [])
            assert not any("range_end_text" in other or "prev_kv" in other for other in changes)
            deleted += [change["deleted_text"] for change in changes]
    assert deleted == [f"n{at:04}" for at in range(3000)]
