"""Converts Confluent's type Variant, which is JSON in Parquet's binary encoding."""

import struct
from collections.abc import Iterator
from typing import Any

from confluent_kafka.schema_registry.confluent.type.variant_utils import Variant, VariantType

from regatta.kafka.decoding import corrections
from regatta.kafka.decoding.errors import Unreadable
from regatta.kafka.decoding.keys import from_json


def variant(value: bytes, metadata: bytes) -> Any:
    """Return the content of a variant. Raises Unreadable."""
    corrections.note("variants")
    try:
        return content_of(Variant(value, metadata), iter(range(len(value))))
    except (ValueError, IndexError, OverflowError, struct.error) as error:
        raise Unreadable(f"a variant is not valid: {error}") from None


def content_of(part: Variant | None, allowance: Iterator[int]) -> Any:
    """Return a part of a variant. Each takes a byte, unless they overlap to describe a huge one."""
    if part is None or next(allowance, None) is None:
        raise ValueError("its parts overlap or are missing")
    kind = part.get_type()
    if kind is VariantType.OBJECT:
        fields = map(part.get_field_at_index, range(part.num_object_fields()))
        return {name: content_of(field, allowance) for name, field in fields}
    if kind is VariantType.ARRAY:
        items = map(part.get_element_at_index, range(part.num_array_elements()))
        return [content_of(item, allowance) for item in items]
    text = part.to_json()
    return text if text in ("NaN", "Infinity", "-Infinity") else from_json(text)
