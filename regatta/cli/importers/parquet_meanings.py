"""Finds the types of Parquet columns that pyarrow reads as plain bytes or numbers.

They are declared by Parquet's annotations, by Arrow's extension types, or in the metadata of Spark,
pandas and GeoParquet. Tools copy such metadata although they change columns, so it counts only
where it fits the stored type.
"""

import json
import re
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

import pyarrow as pa
from pyarrow import compute, types

from regatta.cli.importers import value_texts
from regatta.cli.importers.geometry import geometry_text
from regatta.cli.importers.parquet_footer import Footer
from regatta.cli.importers.parquet_values import (
    JSON,
    PLAIN,
    STRINGS,
    UUIDS,
    Array,
    Meaning,
    Texts,
    count_text,
    counts_of,
    durations_of,
    each,
    is_binary,
    nested_of,
    times_of,
    variants_of,
    zone_of,
)
from regatta.cli.importers.value_texts import UNIT_DIGITS, from_hybrid_calendar, timestamp_text
from regatta.cli.importers.whole_rows import as_string

SPARK = "org.apache.spark."
UTC = re.compile(rb"(Etc/)?(UTC|GMT|Z|\+00:00)")
# Before 1900, Spark's two calendars also differ in the offsets of time zones.
standard_time_start_s = -2_208_988_800


class UnknownType(ValueError):
    """A type has no text. str() is its name."""


def spelled(spell: Callable[[Any], str], *, is_json: bool = False) -> Meaning:
    """Return the meaning of values that *spell* converts one at a time."""
    return Meaning(lambda array: each(spell, array.to_pylist()), is_json)


GEOMETRY = spelled(geometry_text)
ANNOTATED = {
    "ENUM": spelled(lambda data: data.decode() if isinstance(data, bytes) else data),
    "INTERVAL": spelled(value_texts.interval_text),
    "GEOMETRY": GEOMETRY,
    "GEOGRAPHY": GEOMETRY,
}
UNKNOWN = {"BSON": "BSON", "UNDEFINED": "UNDEFINED (an unknown annotation)"}


class Meanings:
    """Finds the meanings of the columns of one file."""

    def __init__(self, metadata: Any, footer: Footer, signs: Mapping[int, bool]) -> None:
        """*signs* tells for each leaf with 128-bit integers whether they are signed."""
        self._schema, self._footer, self._signs = metadata.schema, footer, signs
        self._facts: dict[bytes, bytes] = metadata.metadata or {}
        self._is_duckdb = (metadata.created_by or "").startswith("DuckDB")
        self._is_fastparquet = (metadata.created_by or "").startswith("fastparquet")
        self._spark = spark_fields(self._json(f"{SPARK}sql.parquet.row.metadata"))
        self._geometries = member(self._json("geo"), "columns")
        self.pandas = self._json("pandas")
        columns = member(self.pandas, "columns")
        self.pandas_columns = by_name(columns, "field_name") or by_name(columns, "name")
        self.pandas_columns |= by_name(member(self.pandas, "partition_columns"), "field_name")

    def of_column(self, field: Any, leaf: int) -> Meaning:
        """Return the meaning of a column that begins with this leaf. Raises UnknownType."""
        kind = storage_of(field.type)
        if self._is_geometry(field.name, kind):
            return GEOMETRY
        about = self.pandas_columns.get(field.name)
        # fastparquet writes durations as times of day, and does not record the type of categories.
        is_category = self._is_fastparquet and member(about, "pandas_type") == "categorical"
        is_duration = is_category or str(member(about, "numpy_type")).startswith("timedelta")
        if is_duration and types.is_time(kind):
            return Meaning(partial(durations_of, digits=UNIT_DIGITS[kind.unit]))
        return self._of_field(field, leaf, self._spark.get(field.name))

    def _of_field(self, field: Any, leaf: int, spark: Any) -> Meaning:
        kind, (extension, about) = storage_of(field.type), extension_of(field)
        if member(spark, "type") == "udt":
            if is_binary(kind) or types.is_integer(kind):
                raise UnknownType(member(spark, "class") or member(spark, "pyClass"))
            spark = member(spark, "sqlType")
        if not types.is_nested(kind):
            column = self._schema.column(leaf)
            annotation = column.logical_type
            name = "INTERVAL" if column.converted_type == "INTERVAL" else annotation.type
            if name in UNKNOWN and leaf not in self._footer.misannotated:
                raise UnknownType(UNKNOWN[name])
            if name in ANNOTATED:
                return ANNOTATED[name]
            if self._is_duckdb and self._is_geometry(column.name, kind):  # also if it is nested
                return GEOMETRY
            if extension not in ("", JSON, UUIDS) and kind not in STRINGS:
                return extension_meaning(extension, about, kind)
            return self._of_leaf(kind, leaf, annotation, str(spark))
        children, is_variant = [], spark == "variant" or extension == "arrow.parquet.variant"
        sparks = spark_children(spark, kind)
        for child in map(kind.field, range(kind.num_fields)):
            is_variant |= leaf in self._footer.variants and is_binary(storage_of(child.type))
            children.append(self._of_field(child, leaf, sparks.get(child.name)))
            leaf += leaf_count(child.type)
        if is_variant and types.is_struct(kind) and "metadata" in kind.names:
            return Meaning(variants_of, is_json=True)
        meaning = Meaning(children=children)
        if extension == "pandas.interval" and types.is_struct(kind):
            end = f',"closed":{as_string(member(about, "closed"))}}}'
            return Meaning(
                lambda array: each(lambda text: text[:-1] + end, nested_of(array, meaning)), True
            )
        return meaning

    def _of_leaf(self, kind: Any, leaf: int, annotation: Any, spark: str) -> Meaning:
        if leaf in self._signs:
            number = partial(int.from_bytes, byteorder="little", signed=self._signs[leaf])
            return spelled(lambda data: str(number(data)), is_json=True)
        if leaf in self._footer.int96:
            if self._is_hybrid("legacyINT96", since=b"3.1"):
                return spelled(lambda data: self._hybrid_text(value_texts.int96_ns(data), 9))
            return Meaning(int96_of)
        if spark.startswith(("interval year", "interval month")) and types.is_int32(kind):
            return spelled(value_texts.months_text)
        if spark.startswith("interval ") and types.is_int64(kind):
            return Meaning(partial(durations_of, digits=6))
        is_date, is_instant = types.is_date32(kind), bool(zone_of(kind))
        if (is_date or is_instant) and self._is_hybrid("legacyDateTime", since=b"3.0"):
            return Meaning(self._hybrid_times)
        if self._is_duckdb and types.is_timestamp(kind) and kind.unit == "ns":
            return Meaning(times_or_infinity_of)
        # Other programs set this flag for times without a zone, too.
        if self._is_duckdb and types.is_time(kind):
            is_utc = json.loads(annotation.to_json()).get("isAdjustedToUTC")
            return Meaning(utc_times_of) if is_utc else PLAIN
        return PLAIN

    def _is_geometry(self, name: str, kind: Any) -> bool:
        return member(member(self._geometries, name), "encoding") == "WKB" and is_binary(kind)

    def _is_hybrid(self, flag: str, since: bytes) -> bool:
        """Return whether Spark has used the Julian calendar for early dates."""
        version = self._facts.get(f"{SPARK}version".encode(), since)
        is_old = version[1:2] == b"." and version < since
        return is_old or f"{SPARK}{flag}".encode() in self._facts

    def _hybrid_times(self, array: Array) -> Texts:
        kind, counts = array.type, counts_of(array)
        if types.is_date(kind):
            return each(lambda days: value_texts.date_text(from_hybrid_calendar(days)), counts)
        return each(lambda count: self._hybrid_text(count, UNIT_DIGITS[kind.unit]) + "Z", counts)

    def _hybrid_text(self, count: int, digits: int) -> str:
        if count < standard_time_start_s * 10**digits:
            if not UTC.fullmatch(self._facts.get(f"{SPARK}timeZone".encode(), b"")):
                raise ValueError("a timestamp before 1900 is in Spark's legacy calendar")
            days, rest = divmod(count, day := value_texts.day_s * 10**digits)
            count = from_hybrid_calendar(days) * day + rest
        return timestamp_text(count, digits)

    def _json(self, name: str) -> Any:
        return parsed_json(self._facts.get(name.encode(), b""))


def int96_of(array: Array) -> Texts:
    """Return each INT96 as a timestamp. Arrow is faster, but only has the years 1678 to 2261."""
    days = compute.binary_slice(array, 8, 12).view(pa.int32()).cast(pa.int64())
    days = compute.subtract(days, value_texts.epoch_julian_day)
    try:
        counts = compute.multiply_checked(days, value_texts.day_s * 10**9)
        counts = compute.add_checked(counts, compute.binary_slice(array, 0, 8).view(pa.int64()))
    except pa.ArrowInvalid:
        return each(lambda data: timestamp_text(value_texts.int96_ns(data), 9), array.to_pylist())
    return times_of(counts.view(pa.timestamp("ns")))


def times_or_infinity_of(array: Array) -> Texts:
    """Return DuckDB's timestamps in nanoseconds, whose infinities are ordinary times for pandas."""
    counts = counts_of(array)
    if {2**63 - 1, 1 - 2**63}.isdisjoint(counts):
        return times_of(array)
    return each(partial(count_text, kind=array.type), counts)


def utc_times_of(array: Array) -> Texts:
    """Return each time of day with the zone UTC."""
    return each("{}Z".format, times_of(array))


def extension_meaning(name: str, about: Any, kind: Any) -> Meaning:
    """Return the meaning of an extension type of bytes or numbers. Raises UnknownType."""
    if name in ("geoarrow.wkb", "ogc.wkb") and is_binary(kind):
        return GEOMETRY
    if name == "arrow.bool8":
        return spelled(lambda number: "true" if number else "false", is_json=True)
    if name == "pandas.period" and types.is_int64(kind):
        if spell := value_texts.period_speller(frequency := str(member(about, "freq"))):
            return spelled(spell)
        raise UnknownType(f"{name}[{frequency}]")
    if name == "arrow.opaque":
        raise UnknownType(member(about, "type_name"))
    raise UnknownType(name)


def extension_of(field: Any) -> tuple[str, Any]:
    """Return the name and the parameters of a field's extension type; "" if it has none."""
    kind = field.type.value_type if types.is_dictionary(field.type) else field.type
    if isinstance(kind, pa.ExtensionType):  # a library has registered it
        return kind.extension_name, parsed_json(kind.__arrow_ext_serialize__())
    if isinstance(kind, pa.BaseExtensionType):
        return kind.extension_name, {"type_name": getattr(kind, "type_name", "")}
    facts = field.metadata or {}
    name = facts.get(b"ARROW:extension:name", b"").decode(errors="replace")
    return name, parsed_json(facts.get(b"ARROW:extension:metadata", b""))


def storage_of(kind: Any) -> Any:
    """Return a type without dictionary encoding and extensions."""
    if types.is_dictionary(kind):
        return storage_of(kind.value_type)
    return storage_of(kind.storage_type) if isinstance(kind, pa.BaseExtensionType) else kind


def leaf_count(kind: Any) -> int:
    """Return the number of Parquet columns that store a type."""
    kind = storage_of(kind)
    if not types.is_nested(kind):
        return 1
    return sum(leaf_count(kind.field(index).type) for index in range(kind.num_fields))


def spark_fields(spark: Any) -> dict[str, Any]:
    """Return the types of the fields of one of Spark's structs."""
    return {
        name: field.get("type") for name, field in by_name(member(spark, "fields"), "name").items()
    }


def spark_children(spark: Any, parent: Any) -> dict[str, Any]:
    """Return Spark's types for the children of the Arrow type *parent*, whose own is *spark*."""
    if types.is_struct(parent):
        return spark_fields(spark)
    if not types.is_map(parent):
        return {parent.field(0).name: member(spark, "elementType")}
    names = (parent.key_field.name, "keyType"), (parent.item_field.name, "valueType")
    fields = [{"name": field, "type": member(spark, key)} for field, key in names]
    return {parent.field(0).name: {"fields": fields}}


def by_name(objects: Any, key: str) -> dict[str, Any]:
    """Index the objects of a JSON array by a string field; empty for any other value."""
    objects = objects if isinstance(objects, list) else []
    return {item[key]: item for item in objects if isinstance(member(item, key), str)}


def member(found: Any, name: str) -> Any:
    """Return a field of a JSON object; None if it is missing, or for any other value."""
    return found.get(name) if isinstance(found, dict) else None


def parsed_json(data: bytes) -> Any:
    """Parse metadata; None unless it is JSON."""
    try:
        return json.loads(data) if data else None
    except (ValueError, RecursionError):
        return None
