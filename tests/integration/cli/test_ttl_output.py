"""`regatta dump` and `regatta load` preserve the remaining TTL of keys."""

import json
import time

import pytest

from regatta.base import limits
from regatta.cli.exits import SUCCESS, WRONG_USAGE
from regatta.cli.output.text import time_text
from regatta_client import Table
from testing.waiting import wait_until
from tests.integration.cli.reading import times_left
from tests.integration.cli.user import User

hour_ms = 3_600_000


@pytest.mark.long
def test_loaded_key_has_ttl_that_remained_at_dump(user: User, table: str) -> None:
    assert user.run("put", table, "ends", "soon", "--ttl=1h").code == SUCCESS
    dumped = user.run("dump", table).out
    lines = [json.loads(line) for line in dumped.splitlines()]
    assert [other for other in lines if "ttl_ms" in other] == [lines[-1]]
    assert 0.9 * hour_ms < lines[-1]["ttl_ms"] <= hour_ms
    time.sleep(1.5)  # simulate a dump that was stored for a while
    begun_ms = time.time() * 1000
    assert user.run("load", f"{table}-2", typed=dumped).code == SUCCESS
    ended_ms = time.time() * 1000
    found = [
        json.loads(line) for line in user.run("scan", f"{table}-2", "-o", "jsonl").out.splitlines()
    ]
    expiries = {one["key"]: one["deadline_ms"] for one in found if "deadline_ms" in one}
    assert list(expiries) == ["ends"]
    # The node and this process share a clock, but the node's time starts at a whole second.
    assert begun_ms - 1000 < expiries["ends"] - lines[-1]["ttl_ms"] < ended_ms + 1000


@pytest.mark.long
def test_loaded_key_expires(user: User, table: str) -> None:
    text = b'{"key": "a", "value": "2", "ttl_ms": 300}\n{"key": "ab", "value": "2"}\n'
    assert user.run("load", table, typed=text).code == SUCCESS
    wait_until(lambda: user.run("get", table, "a").code != SUCCESS, "the expiry")
    assert user.run("scan", table).out == b"ab\t2\nb\t3\n"


@pytest.mark.parametrize(
    "text",
    [
        '{"key": "a", "value": "1", "ttl_ms": 5}\n{"key": "b", "value": ""}',
        '[{"ttl_ms": 5, "key": "a", "value": "1"}, {"key": "b", "value": "", "ttl_ms": null}]',
        '{"key": "a", "value": "1", "TTL_ms": "5"}\n{"key": "b", "value": "1"}',
        '{"key": "a", "value": "1", "ttl_ms": 5}\n{"key": "b", "value": "", "ttl_ms": 0}',
        "key,value,ttl_ms\na,1,5\nb,1,0\n",
        "key,value,ttl_ms\na,1,5\nb,1,\n",
        "ttl_ms;key;value\n 5 ;a;1\n;b;1\n",
        "key\tvalue\tttl_ms\na\t1\t5\nb\t1\n",
    ],
)
def test_ttl_is_read_from_json_and_csv(text: str) -> None:
    found, said = times_left(text.encode())
    assert found == {b"a": 5, b"b": 0}
    assert "ignored" not in said


def test_ttl_column_works_with_custom_key_and_value_columns() -> None:
    table = b"id,name,ttl_ms\n1,ada,5\n"
    assert times_left(table, ("id", "name"))[0] == {b"1": 5}
    assert times_left(table, ("id", "ttl_ms"))[0] == {b"1": 0}
    record = b'{"id": "1", "name": "ada", "ttl_ms": 5}'
    assert times_left(record, ("id", "name"))[0] == {b"1": 5}
    assert times_left(record, ("id", "ttl_ms"))[0] == {b"1": 0}


@pytest.mark.parametrize(
    "given", ["3600000.0", "3600000.000", "3.6E6", "3.6e+06", "3.60E+06", "36e+05", '"3600000,0"']
)
def test_ttl_may_be_written_as_float(given: str) -> None:
    lines = "".join(f'{{"key": "{key}", "value": "", "ttl_ms": {given}}}\n' for key in "abc")
    cells = "key,value,ttl_ms\n" + "".join(f"{key},,{given}\n" for key in "abc")
    for text in (lines, cells):
        assert times_left(text.encode())[0] == dict.fromkeys([b"a", b"b", b"c"], 3_600_000)


def test_ttl_that_may_have_thousands_separator_is_rejected() -> None:
    assert times_left(b'{"key": "a", "value": "", "ttl_ms": 60.000}')[0] == {b"a": 60}
    for given in (b"60.000", b"60,000"):
        with pytest.raises(ValueError, match=r"line 2: .* thousands separator"):
            times_left(b"key;value;ttl_ms\na;1;%s\n" % given)


WRONG = [
    "-5",
    "1.5",
    "1e3",
    "1.0000000000000000001",
    "1.25e1",
    "1.0e99",
    "-5.0",
    "true",
    "[]",
    '"soon"',
    '"5s"',
    str(limits.ttl_ms_max + 1),
    "9" * 40,
]


@pytest.mark.parametrize("given", WRONG)
def test_invalid_ttl_is_rejected_with_line_number(given: str) -> None:
    lines = '{"key": "a", "value": "1", "ttl_ms": 5}\n{"key": "b", "value": "1", "ttl_ms": %s}'
    cells = "key,value,ttl_ms\na,1,5\nb,1,%s\n"
    with pytest.raises(ValueError, match='line 2: "ttl_ms" must be a whole number'):
        times_left((lines % given).encode())
    with pytest.raises(ValueError, match='line 3: "ttl_ms" must be a whole number'):
        times_left((cells % given).encode())


@pytest.mark.long
def test_file_with_invalid_ttl_stores_nothing(user: User, table: str) -> None:
    (user.home / "file").write_text('{"key":"c","value":""}\n{"key":"d","value":"","ttl_ms":-1}\n')
    done = user.run("load", table, "file")
    assert done.code == WRONG_USAGE
    assert done.err == (
        'regatta: line 2: "ttl_ms" must be a whole number of milliseconds from 1 to '
        "3,153,600,000,000: use 0 or omit it for a key that does not expire\n"
        "Nothing was stored.\n"
    )
    assert user.run("scan", table, "--count").out == b"3\n"


@pytest.mark.long
def test_dump_of_the_past_has_the_ttl_that_an_expired_key_had(user: User, users: Table) -> None:
    users.put("long", "1", ttl_s=600)
    users.put("short", "1", ttl_s=0.5)
    wait_until(lambda: len(list(users.history("short"))) == 2, "the expiry")
    _, put = users.history("short")
    for at in put.revision, time_text(put.time_ms):
        lines = user.run("dump", users.name.decode(), f"--at={at}").out.splitlines()
        long_ms, short_ms = (json.loads(line)["ttl_ms"] for line in lines)
        assert long_ms <= 599_500
        assert short_ms == put.after.deadline_ms - put.time_ms
