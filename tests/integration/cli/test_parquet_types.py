"""Parquet types that pyarrow reads as plain bytes or numbers, and columns that it cannot read."""

import base64
import json
import struct
from decimal import Decimal
from random import Random

import pytest

from regatta.cli.importers.validation import Refused
from tests.integration.cli.parquet_files import pa, parquet, saved, with_footer
from tests.integration.cli.reading import read, times_left, with_flags

SPARK = "org.apache.spark."
# Fields of a schema element in Thrift: a converted type, or a logical type.
ENUM, BSON, INTERVAL = b"\x05\x0c\x08", b"\x05\x0c\x28", b"\x05\x0c\x2a"
GEOMETRY, VARIANT, FUTURE = (b"\x0c\x14\x0c%c\0\0" % (2 * number) for number in (17, 16, 60))
STRING, DATE, UUID = (b"\x0c\x14\x0c%c\0\0" % (2 * number) for number in (1, 6, 14))
POINT = struct.pack("<BIdd", 1, 1, 1, 2.5)
NAMES = b"\x01\x02\x00\x01\x02ab"  # the metadata of a variant


def file_with(array, annotation=b"", extension=None, spark=None):
    """Return a file whose column "value" has an array's values in a list of structs."""
    about = extension and {"ARROW:extension:name": extension[0]}
    about = about and about | {"ARROW:extension:metadata": json.dumps(extension[1])}
    fields = [pa.field("n", pa.null()), pa.field("leaf", array.type, metadata=about)]
    items = pa.StructArray.from_arrays([pa.nulls(len(array)), array], fields=fields)
    kind = {"type": "array", "elementType": {"fields": [{"name": "leaf", "type": spark}]}}
    facts = {"fields": [{"name": "value", "type": kind}]}
    columns = {"value": pa.ListArray.from_arrays([0, len(array)], items), "key": ["a"], "b": [1]}
    data = saved(columns, {f"{SPARK}sql.parquet.row.metadata": json.dumps(facts)})
    name = b"\x04leaf" + (b"\x15%c" % (2 * array.type.num_fields) if array.type.num_fields else b"")
    return with_footer(data, name + b"\0", name + annotation + b"\0") if annotation else data


def values_in(data):
    return [item["leaf"] for item in json.loads(read(data)[0][1])]


@pytest.mark.parametrize(
    ("value", "declared", "expected"),
    [
        (pa.scalar(struct.pack("<III", 0, 90, 0), pa.binary(12)), {"annotation": INTERVAL}, "P90D"),
        (pa.scalar(bytes(12), pa.binary(12)), {"annotation": INTERVAL}, "PT0S"),
        ("é".encode(), {"annotation": ENUM}, "é"),
        (POINT, {"annotation": GEOMETRY}, "POINT (1 2.5)"),
        (7, {"annotation": UUID}, 7),
        (1.5, {"annotation": STRING}, 1.5),
        (True, {"annotation": GEOMETRY}, True),
        (POINT, {"extension": ("geoarrow.wkb", {})}, "POINT (1 2.5)"),
        (649, {"extension": ("pandas.period", {"freq": "M"})}, "2024-02"),
        (-1, {"extension": ("pandas.period", {"freq": "Q-DEC"})}, "1969Q4"),
        (1, {"extension": ("pandas.period", {"freq": "W-SUN"})}, "1969-12-29/1970-01-04"),
        (25, {"extension": ("pandas.period", {"freq": "2H"})}, "1970-01-02 01:00"),
        ("text", {"extension": ("other", {})}, "text"),
        (
            {"left": 0, "right": 1},
            {"extension": ("pandas.interval", {"closed": "both"})},
            {"left": 0, "right": 1, "closed": "both"},
        ),
        (pa.scalar(-14, pa.int32()), {"spark": "interval year to month"}, "-P1Y2M"),
        (1_500_000, {"spark": "interval second"}, "PT1.5S"),
        ("outdated", {"spark": "interval second"}, "outdated"),
        ({"value": b"\x0c\x07", "metadata": NAMES}, {"spark": "variant"}, 7),
        ({"metadata": NAMES, "value": b"\x05x"}, {"annotation": VARIANT}, "x"),
    ],
)
def test_declared_type_is_converted(value, declared, expected):
    array = pa.array([value])
    data = file_with(pa.concat_arrays([pa.nulls(1, array.type), array]), **declared)
    assert values_in(data) == [None, expected]


@pytest.mark.parametrize(
    ("value", "declared", "name"),
    [
        (b"a", {"annotation": BSON}, "BSON"),
        (b"a", {"annotation": FUTURE}, "UNDEFINED"),
        (1, {"annotation": FUTURE}, "UNDEFINED"),
        (1, {"annotation": DATE}, "UNDEFINED"),  # defined only for 32 bits
        (b"a", {"annotation": UUID}, "UNDEFINED"),
        (1, {"extension": ("my.money", {})}, "my.money"),
        (1, {"extension": ("pandas.period", {"freq": "C"})}, r"pandas.period\[C\]"),
        (b"a", {"spark": {"type": "udt", "class": "my.Shape", "sqlType": "binary"}}, "my.Shape"),
    ],
)
def test_unknown_type_is_refused_only_if_it_is_loaded(value, declared, name):
    data = file_with(pa.array([value]), **declared)
    for flags in ((), ("--whole-row",)):
        with pytest.raises(Refused, match=f'the column "value" has the type {name}'):
            with_flags(data, *flags)
    assert read(data, columns=("key", "b")) == [(b"a", b"1")]


@pytest.mark.parametrize(
    ("wkb", "wkt"),
    [
        (struct.pack(">BIddd", 0, 1001, 1, 2, 3), "POINT Z (1 2 3)"),
        (struct.pack("<BIiddd", 1, 0x6000_0001, 4326, 1, 2, 3), "SRID=4326;POINT M (1 2 3)"),
        (struct.pack("<BIdd", 1, 1, *[float("nan")] * 2), "POINT EMPTY"),
        (struct.pack("<BIII4d", 1, 3, 1, 2, 0, 0, 0.1, 1), "POLYGON ((0 0, 0.1 1))"),
        (struct.pack("<BII", 1, 4, 2) + POINT * 2, "MULTIPOINT ((1 2.5), (1 2.5))"),
        (struct.pack("<BII", 1, 7, 1) + POINT, "GEOMETRYCOLLECTION (POINT (1 2.5))"),
        *((wkb, None) for wkb in (POINT[:-1], POINT + b"a", struct.pack("<BII", 1, 8, 0))),
        (struct.pack("<BII", 1, 7, 1) * 5000, None),
    ],
    ids=lambda one: str(one)[:20],
)
def test_geometry_of_geoparquet_becomes_text(wkb, wkt):
    facts = {"geo": json.dumps({"columns": {"value": {"encoding": "WKB"}}})}
    data = saved({"key": ["a"], "value": [wkb]}, facts)
    if wkt:
        assert read(data) == [(b"a", wkt.encode())]
    else:
        with pytest.raises(Refused, match=r'column "value": .*WKB'):
            read(data)


def test_nested_geometry_of_duckdb_becomes_text():
    geo = {"columns": {name: {"encoding": "WKB"} for name in ("element", "place")}}
    columns = {"key": ["a"], "value": [{"all": [POINT], "place": POINT, "other": b"a"}]}
    data = saved(columns, {"geo": json.dumps(geo)})
    stored = json.loads(read(with_footer(data, b"parquet-cpp", b"DuckDB     "))[0][1])
    assert stored == {"all": ["POINT (1 2.5)"], "place": "POINT (1 2.5)", "other": "YQ=="}
    assert json.loads(read(data)[0][1])["place"] == base64.b64encode(POINT).decode()


def test_shredded_variant_is_put_together():
    only_b = b"\x02\x01\x01\x00\x0c" + b"\x03\x02\x00\x01\x07\x04\x20\x02\x39\x30\x00\x00"
    items = [{"value": None, "typed_value": 1}, {"value": b"\x05x", "typed_value": None}]
    rows = [
        {"value": only_b, "typed_value": {"a": {"typed_value": items}}},
        {"value": None, "typed_value": {"a": {"typed_value": None}}},
        {"value": b"\x00", "typed_value": None},
    ]
    data = file_with(pa.array([{"metadata": NAMES} | row for row in rows]), VARIANT)
    assert values_in(data) == [{"a": [1, "x"], "b": [True, 123.45]}, {}, None]


@pytest.mark.parametrize("value", [b"", b"\x09x", b"\xfc", b"\x03\x02\x00\x00\x01\x00"])
def test_invalid_variant_is_refused(value):
    with pytest.raises(Refused, match='column "value": a variant is invalid'):
        read(file_with(pa.array([{"metadata": NAMES, "value": value}]), VARIANT))


def int96_file(julian_day, nanoseconds, facts=None):
    columns = {"key": ["a"], "value": pa.array([0], pa.timestamp("ns"))}
    data = saved(columns, facts, use_deprecated_int96_timestamps=True, compression="none")
    return data.replace(struct.pack("<qi", 0, 2440588), struct.pack("<qi", nanoseconds, julian_day))


def test_int96_keeps_its_range_and_its_digits():
    assert read(int96_file(5373484, 1))[0][1] == b"9999-12-31T00:00:00.000000001"
    assert read(int96_file(2440587, 1))[0][1] == b"1969-12-31T00:00:00.000000001"
    day_us = 86_400 * 10**6
    days, rest = divmod(2**64 - 9089380393200000000 - 2440588 * day_us, day_us)  # as Spark wraps
    assert read(int96_file(-days, -rest * 1000))[0][1] == b"290000-12-30T23:00:00"


def test_legacy_calendar_of_spark_is_converted_or_refused():
    old = {f"{SPARK}version": "2.4.8"}
    days = pa.array([-719164, -141428, -141427], pa.date32())
    pairs = read(saved({"key": days, "value": days}, old))
    assert [key for key, _ in pairs] == [b"0001-01-01", b"1582-10-04", b"1582-10-15"]
    in_utc = {f"{SPARK}legacyINT96": "", f"{SPARK}timeZone": "UTC"}
    assert read(int96_file(1721424, 0, in_utc))[0][1] == b"0001-01-01T00:00:00"
    with pytest.raises(Refused, match="legacy calendar"):
        read(int96_file(1721424, 0, old))


def test_int128_of_polars_is_read():
    numbers = pa.array([(-(2**100)).to_bytes(16, "little", signed=True)], pa.binary(16))
    data = saved({"key": ["a"], "value": numbers, "b": pa.array([1], pa.duration("s"))})
    stored = parquet.read_metadata(pa.BufferReader(data)).metadata[b"ARROW:schema"]
    schema = pa.schema({"key": pa.string(), "value": pa.int64(), "b": pa.duration("s")})
    wide = schema.serialize().to_pybytes().replace(b"\x01\x40\0\0\0", b"\x01\x80\0\0\0")
    old, new = (
        bytes([len(text) & 127 | 128, len(text) >> 7]) + text
        for text in (stored, base64.b64encode(wide))
    )
    row = {"key": "a", "value": -(2**100), "b": "PT1S"}
    assert json.loads(with_flags(with_footer(data, old, new), "--whole-row")[0][0][1]) == row


def indexed(name, stop, count=100):
    index = {"kind": "range", "name": name, "start": 10, "stop": stop, "step": 2}
    facts = {"pandas": json.dumps({"index_columns": [index]})}
    return saved({"v": list(range(count))}, facts, row_group_size=30)


def test_named_range_index_of_pandas_is_a_column():
    data = indexed("id", 210)
    assert read(data, columns=("id", "v")) == [
        (b"%d" % (10 + 2 * n), b"%d" % n) for n in range(100)
    ]
    assert read(data, columns=("id", "id"))[-1] == (b"208", b"208")
    assert with_flags(data, "--columns=v", "--whole-row")[0][1] == (b"1", b'{"v":1,"id":12}')
    for name in (None, "v"):
        assert with_flags(indexed(name, 210), "--columns=v", "--whole-row")[0][1][1] == b'{"v":1}'


@pytest.mark.parametrize("stop", [208, 212, 10**30])
def test_range_index_of_other_rows_is_not_used(stop):
    with pytest.raises(Refused, match='no column "id"') as raised:
        read(indexed("id", stop), columns=("id", "v"))
    assert "reset_index" in raised.value.remedy
    assert "reset_index" in with_flags(indexed("id", stop), "--columns=v", "--whole-row")[1]


@pytest.mark.parametrize("text", ["{", "[]", '{"columns":1,"fields":[1],"index_columns":[{}]}'])
def test_invalid_metadata_is_ignored(text):
    facts = dict.fromkeys(["pandas", "geo", f"{SPARK}sql.parquet.row.metadata"], text)
    assert read(saved({"key": ["a"], "value": [1]}, facts)) == [(b"a", b"1")]


def encrypted(columns, *, plaintext_footer):
    encryption = pytest.importorskip("pyarrow.parquet.encryption")

    class PlainKeys(encryption.KmsClient):
        def wrap_key(self, key, _name):
            return base64.b64encode(key)

    settings = encryption.EncryptionConfiguration(
        "footer", column_keys={"column": ["secret"]}, plaintext_footer=plaintext_footer
    )
    factory = encryption.CryptoFactory(lambda _: PlainKeys())
    found = factory.file_encryption_properties(encryption.KmsConnectionConfig(), settings)
    return saved({name: [name] for name in columns}, encryption_properties=found)


@pytest.mark.parametrize("columns", [("secret", "key", "value"), ("key", "value", "secret")])
def test_encrypted_column_is_refused_only_if_it_is_loaded(columns):
    data = encrypted(columns, plaintext_footer=True)
    assert read(data) == [(b"key", b"value")]
    with pytest.raises(Refused, match='the column "secret" is encrypted'):
        with_flags(data, "--whole-row")
    with pytest.raises(Refused, match="an encrypted Parquet file"):
        read(encrypted(columns, plaintext_footer=False))


def test_column_with_dot_is_not_confused_with_field():
    data = saved({"a": [{"b": 1}], "a.b": [2], "key": ["k"]})
    assert read(data, columns=("key", "a.b")) == [(b"k", b"2")]


def test_rows_are_read_if_footer_counts_none():
    data = saved({"key": ["a"] * 3, "value": [1] * 3})
    assert len(read(with_footer(data, b"\x16\x06\x19\x1c", b"\x16\x00\x19\x1c"))) == 3


def test_file_is_rejected_if_pyarrow_stops_at_empty_page():
    data = saved(
        {"key": ["a"] * 3, "value": [1] * 3}, use_dictionary=False, data_page_version="1.0"
    )
    page_of_three, empty_page = b"\x2c\x15\x06", b"\x2c\x15\x00"
    with pytest.raises(Refused, match=r"reads 0 rows instead of 3: .* page without values"):
        read(data.replace(page_of_three, empty_page))


def test_ttl_may_be_decimal():
    data = saved({"key": ["a"], "value": [1], "ttl_ms": [Decimal("60.000")]})
    assert times_left(data)[0] == {b"a": 60}


@pytest.mark.parametrize("count", [50, pytest.param(5000, marks=pytest.mark.long)])
def test_damaged_footer_causes_no_crash(count):
    chance, data = Random(1), file_with(pa.array([{"metadata": NAMES, "value": b"\0"}]), VARIANT)
    refused = 0
    for _ in range(count):
        damaged = bytearray(chance.choice([data, int96_file(1, 1)]))
        damaged[chance.randrange(5, len(damaged))] = chance.randrange(256)
        try:
            with_flags(bytes(damaged), "--whole-row")
        except ValueError:
            refused += 1
    assert refused


def test_other_formats_of_arrow_are_named():
    table = pa.table({"key": ["a"], "value": ["b"]})
    for new, name in ((pa.ipc.new_file, "a Feather"), (pa.ipc.new_stream, "an Arrow IPC stream")):
        with new(sink := pa.BufferOutputStream(), table.schema) as writer:
            writer.write(table)
        with pytest.raises(Refused, match=f"the input is {name}"):
            read(sink.getvalue().to_pybytes())


def test_fields_of_spark_struct_are_indexed_once(monkeypatch):
    from regatta.cli.importers import parquet_meanings

    indexed, index = [], parquet_meanings.spark_fields
    monkeypatch.setattr(parquet_meanings, "spark_fields", lambda x: indexed.append(x) or index(x))
    kind = {"fields": [{"name": name, "type": "interval day"} for name in "abc"]}
    facts = json.dumps({"fields": [{"name": "value", "type": kind}]})
    columns = {"key": ["a"], "value": [dict.fromkeys("abc", 10**6)]}
    pairs = read(saved(columns, {f"{SPARK}sql.parquet.row.metadata": facts}))
    assert json.loads(pairs[0][1]) == dict.fromkeys("abc", "PT1S")
    assert indexed.count(kind) == 1


def test_categorical_duration_of_fastparquet_is_not_time_of_day():
    facts = {"pandas": json.dumps({"columns": [{"name": "value", "pandas_type": "categorical"}]})}
    data = saved({"key": ["a"], "value": pa.array([90 * 10**6], pa.time64("us"))}, facts)
    assert read(with_footer(data, b"parquet-cpp", b"fastparquet")) == [(b"a", b"PT90S")]
    assert read(data) == [(b"a", b"00:01:30")]
