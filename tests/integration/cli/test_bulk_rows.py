"""The compiled parts of `regatta load` and `regatta dump` agree with plain Python."""

import csv
import io
import json
import sys
import threading
from contextlib import suppress
from random import Random

import pytest

from regatta.base import limits, saved_text
from regatta.cli.client import bulk_writer
from regatta.cli.formats._dumped_pages import BinaryRecord, as_csv, as_json_lines
from regatta.cli.formats._puts import Batch, Puts
from regatta.cli.formats.json_lines import field, to_json
from regatta.cli.importers import read_file
from regatta.cli.importers._line_ends import count_line_ends
from regatta.cli.subcommands.load import after
from regatta.pb.regatta_pb2 import RangeResponse, TxnRequest
from tests.fuzz import imports
from tests.fuzz.mutation import mutate_bytes
from tests.integration.cli.reading import read, reported, with_flags


def puts_of(pairs):
    puts = Puts()
    for pair in pairs:
        puts.add(*pair)
    return puts


def dumped(formatted, pairs, now_ms=1000):
    page = RangeResponse(count=7)
    for key, value, deadline_ms in pairs:
        page.kvs.add(key=key, value=value, deadline_ms=deadline_ms, mod_revision=3)
    chunks = list(formatted(page.SerializeToString(), now_ms, now_ms))
    assert sum(count for _, count in chunks) == len(pairs)
    return b"".join(lines for lines, _ in chunks)


@pytest.mark.parametrize(
    ("first", "count"),
    [
        (0, 150),
        *(pytest.param(first, 2000, marks=pytest.mark.long) for first in range(0, 20_000, 2000)),
    ],
)
def test_scanners_change_no_record_line_note_or_error(first, count):
    in_bulk = sum(imports.check(Random(seed)) for seed in range(first, first + count))
    assert in_bulk > 3 * count


@pytest.mark.parametrize(
    ("head", "row", "flags"),
    [
        ("", '{"key": "k%d", "value": "{\\"a\\": \\"\\u00e9漢\\"}"}\n', ()),
        ("", '{"key": "k%d", "value_base64": "/w==", "ttl_ms": 5}\r\n', ()),
        ("", '{"id": %d, "name": {"a": [1.5]}, "more": null}\n', ("--columns=id,name",)),
        ("", '{"id": %d, "tags": ["a"]}\n', ("--columns=id", "--whole-row")),
        ("key,value,ttl_ms\n", "k%d,v,3600000.0\n", ()),
        ("key,value\r\n", 'key%d,"{""a"":\n1}"\r\n', ()),
        ("key\tvalue\n", 'k%d\t{"a": "\\n"}\n', ()),
        ("", "%d;é\n", ("--columns=1,2",)),
        ("id,name,note\n", "%d,Ada,\n", ("--columns=id", "--whole-row")),
    ],
)
def test_usual_rows_are_converted_in_bulk(head, row, flags):
    data = (head + "".join(row % number for number in range(1000))).encode()
    (records, _, error), in_bulk = imports.outcome(data, flags, 1 << 20)
    assert (len(records), error) == (1000, None)
    assert in_bulk >= 799  # up to 200 rows are read ahead to detect the format


@pytest.mark.long
@pytest.mark.parametrize("form", [b'{"key": "%s", "value": "%s"}\n', b"%s,%s\n"])
def test_limits_apply_to_scanned_rows(form):
    head = (b"" if b"{" in form else b"key,value\n") + form % (b"a", b"1")
    key, value = b"k" * limits.key_bytes_max, b"v" * limits.value_bytes_max
    assert read(head + form % (key, value) * 3)[1:] == [(key, value)] * 3
    for pair in ((key + b"k", b""), (b"k", value + b"v")):
        with pytest.raises(ValueError, match="limit"):
            read(head + form % (b"k", value) * 2 + form % pair)


def test_duplicates_are_counted_up_to_the_limit(monkeypatch):
    monkeypatch.setattr(read_file, "remembered_max", 3000)
    rows = [b"%05d,\n" % number for number in range(3000)]
    _, notes = reported(b"".join([b"key,value\n", *rows[:2500], rows[7], rows[0]]))
    assert notes.endswith("Duplicate keys (the last value wins): 2 (first on line 2,502).")
    ascending = b"".join([b"key,value\n", *rows, b"a,\nab,\nb,\n"])
    assert "duplicates" not in reported(ascending)[1]
    assert "Only the first 3,000 keys were checked" in reported(ascending + b"b,\n")[1]


def test_batch_encodes_the_last_put_of_each_key():
    chance = Random(1)
    for _ in range(100):
        pairs = [
            (b"%d" % chance.randrange(30), bytes(chance.choice([0, 5, 120, 20_000])), ttl_ms)
            for ttl_ms in chance.choices([0, 0, 1, limits.ttl_ms_max], k=chance.randrange(1, 40))
        ]
        puts, batch = puts_of(pairs), Batch(20, 100_000)
        assert list(puts) == pairs
        end, last, size, expected = batch.take(puts, 0), {}, 0, TxnRequest()
        for key, value, ttl_ms in pairs[:end]:
            assert len(last) < 20
            assert size < 100_000
            last[key] = {"key": key, "value": value, "ttl_ms": ttl_ms}
            size += len(key) + len(value)
        for put in last.values():
            expected.success.add(request_put=put)
        assert batch.encoded() == expected.SerializeToString()
        assert batch.is_full == (len(last) == 20 or size >= 100_000)
        assert batch.has_ttl == any(ttl_ms for _, _, ttl_ms in pairs[:end])
        rest = Batch(40, 1 << 30)
        rest.take(puts, end)
        assert batch.shares_key(rest) == any(key in last for key, _, _ in pairs[end:])


def pairs_in(batch):
    puts = (operation.request_put for operation in TxnRequest.FromString(batch.encoded()).success)
    return [(put.key, put.value) for put in puts]


@pytest.mark.parametrize("letters", [b"\0\xff", bytes(range(256))], ids=["two", "all"])
@pytest.mark.parametrize("others", [[], [b"a"]], ids=["shared prefix", "equal heads"])
def test_parts_of_a_batch_are_in_key_order(letters, others):
    chance = Random(1)
    for prefix in (b"", b"user:", b"k" * 30):
        keys = others + [
            prefix + bytes(chance.choices(letters, k=chance.randint(1, 12))) for _ in range(499)
        ]
        pairs, batch = [(key, b"%d" % at) for at, key in enumerate(keys)], Batch(500, 1 << 20)
        batch.take(puts_of(pairs), 0)
        parts = batch.sorted_parts(7, 200)
        assert [pair for part in parts for pair in pairs_in(part)] == sorted(dict(pairs).items())
        assert max(map(len, parts)) <= 7
        assert batch.descent_count() > 0 == parts[0].descent_count()


@pytest.mark.parametrize("is_concurrent", [True, False])
@pytest.mark.parametrize("fails_at", [2, 6, 9, 1000])
def test_sorted_windows_keep_last_values_and_the_stored_count(monkeypatch, is_concurrent, fails_at):
    sizes = {"pairs_max": 10, "large_after": 20, "operations_max": 25, "window_pairs_max": 200}
    for name, size in sizes.items():
        monkeypatch.setattr(bulk_writer, name, size)
    chance, table, requests, may_store = Random(1), {}, [], threading.Event()
    pairs = [
        (b"%d" % (99 - at if at < 40 else chance.randrange(900)), b"%05d" % at)
        for at in range(3000)
    ]

    def send(batch):
        may_store.wait()
        requests.append(batch)
        if requests.index(batch) == fails_at:
            raise ConnectionError
        table.update(pairs_in(batch))

    writer = bulk_writer.BulkWriter(send, is_concurrent=is_concurrent)
    with suppress(ConnectionError), writer:
        writer.write(puts_of(pairs[:30]))  # the node falls behind
        may_store.set()
        writer.write(puts_of(pairs[30:]))
    assert (writer.stored == len(pairs)) == (fails_at == 1000)
    assert table | dict(pairs[writer.stored :]) == dict(pairs)  # as after resuming with --skip
    assert fails_at < 1000 or max(map(len, requests)) == 25


def test_skip_may_end_within_a_list():
    pairs = [(b"%d" % number, b"", number) for number in range(6)]
    for count in range(8):
        lists = after(count, [puts_of(pairs[:3]), puts_of(pairs[3:])])
        assert [pair for puts in lists for pair in puts] == pairs[count:]


def test_line_endings_are_counted_as_in_saved_text():
    chance = Random(1)
    for _ in range(500):
        text = "".join(chance.choices("\r\n\r\naé漢", k=chance.randrange(9)))
        for end in (None, chance.randrange(10)):
            assert count_line_ends(text, end) == saved_text.count_line_ends(text, end)


@pytest.mark.long
def test_dumped_lines_equal_those_of_the_json_module():
    chance = Random(1)
    points = "".join(map(chr, range(sys.maxunicode + 1))).encode("utf-8", "ignore")
    texts = [text.encode() for text in imports.USUAL + imports.ODD]
    values = [points, points[:9000], *texts, *(b"abcdefgh%cabcdefgh" % byte for byte in range(256))]
    values += [mutate_bytes(chance, b"".join(chance.choices(texts, k=3))) for _ in range(2000)]
    pairs = [(chance.choice(texts), value, chance.choice([0, 0, 900, 1 << 42])) for value in values]
    expected = [
        field("key", key) | field("value", value) | ({"ttl_ms": max(at - 1000, 1)} if at else {})
        for key, value, at in pairs
    ]
    assert dumped(as_json_lines, pairs).decode().split("\n") == [*map(to_json, expected), ""]


def test_dumped_csv_is_read_by_load_and_by_the_csv_module():
    texts = [text for text in imports.USUAL + imports.ODD if text and "\0" not in text]
    pairs = [(key.encode(), value.encode()) for key in texts for value in (key, "")]
    data = dumped(as_csv, [(*pair, 1500) for pair in pairs])
    rows = list(csv.reader(io.StringIO(data.decode(), newline="")))
    assert rows == [[key.decode(), value.decode(), "500"] for key, value in pairs]
    assert read(b"key,value,ttl_ms\n" + data) == pairs
    for value in (b"\xff", b"a\0", b"\xed\xb2\x80"):
        with pytest.raises(BinaryRecord):
            dumped(as_csv, [(b"k", value, 0)])


def whole(text, *flags):
    pairs, notes = with_flags(text.encode(), "--whole-row", *flags)
    return {key.decode(): value.decode() for key, value in pairs}, notes


def test_whole_csv_row_is_an_object_of_strings():
    text = 'Users;;;\r\n;ID; Name;zip\r\n0;7;"A ""\\"" é";007\r\n1;8;;\r\n'
    rows, notes = whole(text, "--columns=id")
    assert rows["8"] == '{"ID":"8","Name":"","zip":""}'
    assert json.loads(rows["7"]) == {"ID": "7", "Name": 'A "\\" é', "zip": "007"}
    assert notes.endswith("the header is line 2; ignored: column 1.")
    assert whole("a,b\n1,2\n", "--columns=2", "--header=1")[0] == {"2": '{"a":"1","b":"2"}'}


def test_whole_json_row_is_stored_as_written():
    first, second = '{"id": 1.50, "value": null}', '{"n":[1e400],"id":"b","flags":0}'
    expected = {"1.50": first, "b": second}, ""
    assert whole(f"{first}\n{second}\n", "--columns=id") == expected
    assert whole(f"[{first}, {second}]", "--columns=id") == expected


@pytest.mark.parametrize(
    ("text", "column", "problem"),
    [
        ("id,a,a\n1,2,3\n", "id", 'two columns are named "a"'),
        ("id,a,b\n1,2\n", "id", "line 2: this row has 2 cells, but 3 are required"),
        ("a,b\n1,2\n", "id", "no header has the column id:"),
        ("1,2\n3,4\n", "1", "--whole-row needs a header"),
        ('{"id": 1}\n{"di": 2}\n', "id", 'line 2: missing field "id"'),
        ('{"id": 1}\n{"id": null}\n', "id", "line 2: a key must be a string or a number"),
    ],
)
def test_unusable_whole_row_is_rejected(text, column, problem):
    with pytest.raises(ValueError, match=problem):
        whole(text, f"--columns={column}")
