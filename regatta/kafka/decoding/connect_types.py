"""Converts the logical types of Kafka Connect and Debezium in JSON.

JSON is not validated against its schema: a value that does not fit its type stays as it is.
"""

from base64 import b64decode
from collections.abc import Mapping
from typing import Any

from regatta.kafka.decoding import scalars, times
from regatta.kafka.decoding.framing import Convert

CONNECT = "org.apache.kafka.connect.data."
DECIMAL, VARIANT = f"{CONNECT}Decimal", f"{CONNECT}Variant"
TIMES: dict[str, Convert] = {
    f"{CONNECT}Date": times.day,
    f"{CONNECT}Time": times.time_of_day(1000),
    f"{CONNECT}Timestamp": times.timestamp(1000),
}


def logical_converter(name: Any, parameters: Any) -> Convert | None:
    """Return the converter for a logical type, or None if its values need none."""
    if name == DECIMAL and (scale := scale_of(parameters)) is not None:
        # With decimal.format=NUMERIC it is a number already.
        return lambda datum: scalars.decimal(data, scale) if (data := bytes_of(datum)) else datum
    if name == scalars.VARIABLE_DECIMAL:
        return variable_decimal
    if name == VARIANT:
        return encoded_variant
    if isinstance(name, str) and (convert := TIMES.get(name)):
        return lambda datum: convert(datum) if type(datum) is int else datum
    return None


def scale_of(parameters: Any) -> int | None:
    """Return the scale in the parameters of a decimal, or None if they have none."""
    try:
        return int(parameters["scale"])
    except (LookupError, TypeError, ValueError, OverflowError):
        return None


def bytes_of(text: Any) -> bytes:
    """Return the bytes of base64 text, and none for any other value."""
    try:
        return b64decode(text, validate=True) if isinstance(text, str) else b""
    except ValueError:
        return b""


def variable_decimal(parts: Any) -> Any:
    """Convert Debezium's decimal that has its own scale."""
    if not isinstance(parts, dict) or type(parts.get("scale")) is not int:
        return parts
    return (
        scalars.decimal(data, parts["scale"]) if (data := bytes_of(parts.get("value"))) else parts
    )


def encoded_variant(parts: Any) -> Any:
    """Convert a variant that the converter has written as a plain struct."""
    if not isinstance(parts, dict) or parts.keys() != {"metadata", "value"}:
        return parts
    from regatta.kafka.decoding.variants import variant  # imports the registry's client

    return variant(bytes_of(parts["value"]), bytes_of(parts["metadata"]))


def array_converter(item: Convert | None) -> Convert | None:
    """Return the converter for an array, given that of its items."""
    if item is None:
        return None
    return lambda items: [item(element) for element in items] if isinstance(items, list) else items


def object_converter(
    fields: Mapping[str, Convert | None], others: Convert | None = None
) -> Convert | None:
    """Return the converter for an object, given those of its *fields* and of all *others*."""
    needed = [(name, convert) for name, convert in fields.items() if convert]

    def convert_object(content: Any) -> Any:
        if isinstance(content, dict):
            for name, convert in needed:
                if (value := content.get(name)) is not None:
                    content[name] = convert(value)
            if others:
                content |= {
                    name: others(value) for name, value in content.items() if name not in fields
                }
        return content

    return convert_object if needed or others else None
