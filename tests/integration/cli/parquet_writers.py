"""Writes Parquet files with other programs, for test_parquet_writers.py.

    build/parquet-writers/bin/python parquet_writers.py WRITER

Each data set in the current directory has a column id, and a file NAME.json with its rows.
"""

import datetime
import json
import sys
from decimal import Decimal
from pathlib import Path

UUID = "ceaf230c-1b9a-42fc-b225-a7ae5ccdcb3b"
PARTITIONED = [
    {"id": number, "p q": text, "n": number % 2 - 1, "code": f"{number:03}"}
    for number, text in enumerate(["a/b=c %+é", None, "NULL", "x"])
]
DOCUMENT = {"a": 1, "b": [1.5, "é", None, {"c": True}], "d": "x" * 100, "e": {}}


def expect(name, rows):
    Path(f"{name}.json").write_text(json.dumps(rows))


def expect_values(name, values):
    expect(name, [{"id": number, "v": value} for number, value in enumerate(values)])


def nested(values):
    """Return the row that has each value by itself, and in a list of structs and in a map."""
    row = {"id": 0}
    for number, value in enumerate(values):
        row |= {f"v{number}": value, f"l{number}": [{"a": value}, None], f"m{number}": {"k": value}}
    return row


def write_with_duckdb():
    import duckdb

    types = {
        **{f"7::{kind}": 7 for kind in ("TINYINT", "USMALLINT", "INT", "UBIGINT", "UHUGEINT")},
        "(2**100)::HUGEINT": float(2**100),  # DuckDB writes a double
        "true": True,
        "0.1::FLOAT": 0.1,
        "'-inf'::DOUBLE": "-Infinity",
        "-1.5::DECIMAL(38,10)": -1.5,
        f"'{10**45}'::BIGNUM": str(10**45),
        "'é'": "é",
        r"'\xFF'::BLOB": "/w==",
        "'0101'::BIT": "0101",
        "'a'::ENUM('a','b')": "a",
        f"'{UUID}'::UUID": UUID,
        f"'{json.dumps(DOCUMENT)}'::JSON": DOCUMENT,
        "'12:30:00+02'::TIMETZ": "10:30:00Z",
        "'24:00:00'::TIME": "24:00:00",
        "'12:30:00.123456789'::TIME_NS": "12:30:00.123456789",
        "'0044-03-15 (BC)'::DATE": "-0043-03-15",
        "'5877641-06-25'::DATE": "5877641-06-25",
        "'-infinity'::DATE": "-infinity",
        **{f"'infinity'::TIMESTAMP{end}": "infinity" for end in ("", "TZ", "_S", "_MS", "_NS")},
        "'294000-01-02 03:04:05.6'::TIMESTAMP": "294000-01-02T03:04:05.6",
        "'2024-01-02 03:04:05.123456789'::TIMESTAMP_NS": "2024-01-02T03:04:05.123456789",
        "'2024-01-02 03:00:00+02'::TIMESTAMPTZ": "2024-01-02T01:00:00Z",
        "INTERVAL '14 months 3 days 4.5 seconds'": "P1Y2M3DT4.5S",
        "union_value(n := 2)::UNION(n INT, s TEXT)": {"element1": 0, "n": 2, "s": None},
        "[[1, 2]::INT[2]]": [[1, 2]],
        f"MAP{{'{UUID}'::UUID: INTERVAL 90 DAYS}}": {UUID: "P90D"},
        "MAP{[1, 2]: 1}": {"[1,2]": 1},
        "MAP{{'a': 1}: NULL}": {'{"a":1}': None},
        "NULL": None,
    }
    columns = ", ".join(
        f"{kind} v{at}, [{{'a': {kind}}}, NULL] l{at}, MAP{{'k': {kind}}} m{at}"
        for at, kind in enumerate(types)
    )
    for version in ("V1", "V2"):
        duckdb.sql(
            f"COPY (SELECT 0 id, {columns}) TO '{version}.parquet' (PARQUET_VERSION {version})"
        )
        expect(version, [nested(types.values())])
    shapes = ["POINT Z (1 2.5 3)", "MULTIPOLYGON (((0 0, 1 0, 1 1, 0 0)))", "LINESTRING EMPTY"]
    documents = [DOCUMENT, {"a": "x"}, [1, [2]], 5]
    for name, cast, values, texts in [
        ("geometry", "GEOMETRY", shapes, shapes),
        ("variant", "JSON::VARIANT", documents, map(json.dumps, documents)),
    ]:
        rows = ", ".join(f"({at}, '{text}'::{cast})" for at, text in enumerate(texts))
        duckdb.sql(f"COPY (FROM (VALUES {rows}) t(id, v)) TO '{name}.parquet'")
        expect_values(name, values)
    expect("parts", PARTITIONED)
    duckdb.sql("""COPY (FROM 'parts.json') TO 'parts.parquet' (PARTITION_BY ("p q", n, code))""")


def write_with_polars():
    import polars as pl

    noon = datetime.datetime(2024, 2, 29, 12, tzinfo=datetime.UTC)
    types = [
        *((kind, 7, 7) for kind in (pl.Int8, pl.UInt16, pl.Int32, pl.UInt64)),
        *((kind, 0.5, 0.5) for kind in (pl.Float16, pl.Float32, pl.Float64)),
        *((kind, "é", "é") for kind in (pl.String, pl.Categorical, pl.Enum(["é"]))),
        (pl.Int128, -(2**127) + 1, -(2**127) + 1),
        (pl.UInt128, 2**128 - 2, 2**128 - 2),
        (pl.Boolean, True, True),
        (pl.Binary, b"\xff", "/w=="),
        (pl.Decimal(38, 2), Decimal("1.50"), 1.5),
        (pl.Date, noon.date(), "2024-02-29"),
        (pl.Time, noon.time(), "12:00:00"),
        (pl.Datetime("ns", "Asia/Tokyo"), noon, "2024-02-29T12:00:00Z"),
        (pl.Datetime("ms"), noon.replace(tzinfo=None), "2024-02-29T12:00:00"),
        (pl.Duration("ns"), datetime.timedelta(seconds=-1.5), "-PT1.5S"),
        (pl.Array(pl.Int8, 2), [1, 2], [1, 2]),
        (pl.Map(pl.Int128, pl.Duration), {5: datetime.timedelta(0)}, {"5": "PT0S"}),
        (pl.Null, None, None),
    ]
    frame, rows = pl.DataFrame({"id": [0, 1]}), [{"id": 0}, {"id": 1}]
    for at, (kind, value, expected) in enumerate(types):
        frame = frame.with_columns(pl.Series(f"v{at}", [value, None], kind))
        frame = frame.with_columns(pl.concat_list(pl.struct(a=f"v{at}")).alias(f"l{at}"))
        for row, one in zip(rows, (expected, None), strict=True):
            row |= {f"v{at}": one, f"l{at}": [{"a": one}]}
    frame.write_parquet("types.parquet")
    expect("types", rows)
    pl.DataFrame(PARTITIONED).write_parquet("parts.parquet", partition_by=["p q", "n", "code"])
    expect("parts", PARTITIONED)


def write_with_pandas():
    import pandas as pd

    def write(name, values, expected, **settings):
        frame = pd.DataFrame({"v": values}).rename_axis("id")
        frame.to_parquet(f"{name}.parquet", **settings)
        expect_values(name, expected)

    frequencies = "Y Y-JUN Q Q-MAR M 2M W W-MON W-SAT B D h min s ms us ns"
    for frequency in frequencies.split():
        days = pd.date_range("1969-12-20 01:02:03.123456789", periods=40, freq="25h")
        periods = days.append(pd.DatetimeIndex(["2024-02-29"])).to_period(frequency)
        write(f"period-{frequency}", [*periods, pd.NaT], [*map(str, periods), None])
    for kind in ("Int8", "UInt64", "Float32", "float16", "category", "int64[pyarrow]"):
        write(kind, pd.Series([7, 8], dtype=kind), [7, 8])
    for kind in ("str", "string", "object", "category"):
        write(f"text-{kind}", pd.Series(["é", None], dtype=kind), ["é", None])
    write("boolean", pd.array([True, None]), [True, None])
    write("interval", pd.interval_range(0, 1), [{"left": 0, "right": 1, "closed": "right"}])
    times = pd.DatetimeIndex([pd.Timestamp.min, pd.Timestamp.max])
    for name, settings in [("ns", {}), ("int96", {"use_deprecated_int96_timestamps": True})]:
        write(name, times, [time.isoformat() for time in times], **settings)
    for engine in ("pyarrow", "fastparquet"):
        write(f"delta-{engine}", pd.to_timedelta(["2 days"]), ["PT172800S"], engine=engine)
        berlin = pd.DatetimeIndex(["2024-07-01 12:00"], tz="Europe/Berlin")
        write(f"zone-{engine}", berlin, ["2024-07-01T10:00:00Z"], engine=engine)
        rows = [{"id": number, "a": number * 7 % 5, "b": "x"} for number in range(10, 0, -2)]
        for index in (["id"], ["a", "id"]):
            name = f"index-{len(index)}-{engine}"
            pd.DataFrame(rows).set_index(index).to_parquet(f"{name}.parquet", engine=engine)
            expect(name, rows)
    rows = [row | {"code": str(row["id"]), "flag": row["id"] > 1} for row in PARTITIONED]
    pd.DataFrame(rows).to_parquet("parts.parquet", partition_cols=["p q", "n", "code", "flag"])
    expect("parts", rows)


def write_with_spark():
    from pyspark.ml.linalg import Vectors
    from pyspark.sql import SparkSession

    spark = SparkSession.builder.master("local[1]").config("spark.ui.enabled", False).getOrCreate()
    spark.conf.set("spark.sql.session.timeZone", "UTC")
    spark.conf.set("spark.sql.timeType.enabled", True)
    point = "x'0101000000000000000000f03f0000000000000040'"
    types = {
        **dict.fromkeys(("7Y", "7S", "7", "7L"), 7),
        **dict.fromkeys(("0.1F", "0.1D", "0.1BD", "cast(0.1 AS DECIMAL(38, 18))"), 0.1),
        **dict.fromkeys(("'é'", "cast('é' AS VARCHAR(3))", "'é' COLLATE utf8_lcase"), "é"),
        "true": True,
        "x'ff'": "/w==",
        "date'0001-01-01'": "0001-01-01",
        "time'12:00:00.5'": "12:00:00.5",
        "timestamp'0001-01-01 00:00:00.000001'": "0001-01-01T00:00:00.000001",
        "timestamp'+290000-12-31 01:00:00+02:00'": "290000-12-30T23:00:00",
        "timestamp'-9000-01-01 01:00:00'": "-9000-01-01T01:00:00",
        "timestamp_ntz'2024-02-29 12:00:00'": "2024-02-29T12:00:00",
        "INTERVAL '-1-2' YEAR TO MONTH": "-P1Y2M",
        "INTERVAL '1 2:3:4.5' DAY TO SECOND": "PT93784.5S",
        "map(INTERVAL 1 MONTH, INTERVAL 1 MINUTE)": {"P1M": "PT60S"},
        f"parse_json('{json.dumps(DOCUMENT)}')": DOCUMENT,
        "to_variant_object(array(date'2024-02-29'))": ["2024-02-29"],
        "cast(timestamp'2024-02-29 12:00:00' AS VARIANT)": "2024-02-29T12:00:00Z",
        f"st_geomfromwkb({point})": "POINT (1 2)",
        f"st_geogfromwkb({point})": "POINT (1 2)",
    }
    columns = ", ".join(
        f"{kind} v{at}, array(named_struct('a', {kind}), NULL) l{at}, map('k', {kind}) m{at}"
        for at, kind in enumerate(types)
    )
    for is_legacy in (False, True):
        spark.conf.set("spark.sql.parquet.writeLegacyFormat", is_legacy)
        spark.conf.set("spark.sql.variant.writeShredding.enabled", not is_legacy)
        spark.sql(f"SELECT 0 id, {columns}").write.parquet(f"types-{is_legacy}.parquet")
        expect(f"types-{is_legacy}", [nested(types.values())])
    spark.createDataFrame([(0, Vectors.sparse(3, [1], [2]))], ["id", "v"]).write.parquet(
        "v.parquet"
    )
    expect_values("v", [{"type": 0, "size": 3, "indices": [1], "values": [2]}])
    spark.createDataFrame(PARTITIONED).write.partitionBy("p q", "n", "code").parquet(
        "parts.parquet"
    )
    expect("parts", PARTITIONED)
    spark.range(0).write.parquet("empty.parquet")
    expect("empty", [])
    for kind in ("datetime", "int96"):
        spark.conf.set(f"spark.sql.parquet.{kind}RebaseModeInWrite", "LEGACY")
    days = ["0001-01-01", "0100-02-28", "0100-03-01", "1000-01-01", "1582-10-04", "1582-10-15"]
    for kind, zone in (("INT96", ""), ("TIMESTAMP_MICROS", "Z")):
        spark.conf.set("spark.sql.parquet.outputTimestampType", kind)
        rows = ", ".join(
            f"({at}, date'{day}', timestamp'{day} 12:00')" for at, day in enumerate(days)
        )
        spark.sql(f"SELECT * FROM VALUES {rows} t(id, d, t)").write.parquet(f"{kind}.parquet")
        expect(kind, [{"id": at, "d": d, "t": f"{d}T12:00:00{zone}"} for at, d in enumerate(days)])


if __name__ == "__main__":
    globals()[f"write_with_{sys.argv[1]}"]()
