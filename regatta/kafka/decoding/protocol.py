"""What a node and its decoding process exchange. Both import this module.

The node sends the settings of its topics, the registry's properties and whether it only inspects
records, and receives an error message or "". Then it sends a topic with keys, values, previous rows
and the indexes of obsolete records, and receives a `Decoded` for the first records, as often as it
likes. Each message is marshalled, and preceded by its size.
"""

import marshal
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

size_bytes = 4
marshal_version = 2  # later ones look for repeated objects, which takes four times as long
# A response ends with the record that reaches this size, so that it fits into one topic batch.
response_bytes = 1024 * 1024
SEVERAL_TABLES = 1  # in place of the hash of a database table, as in Command.Source

# Why decoding ended at a record: it cannot be decoded, it is a truncate, the registry has not
# delivered its schema, it needs the topic's setting `serializer`, or the decoder has failed.
RECORD, TRUNCATE, REGISTRY = "record", "truncate", "registry"
SERIALIZER, DECODER = "serializer", "decoder"
PREVIOUS_ROWS = "previous rows"  # the request must be repeated with the `wanted` rows

Rows = Mapping[bytes, bytes | None]  # the values that keys have in a table; None if they have none


class Decoded(NamedTuple):
    """The keys and values of the first records of a request."""

    keys: list[bytes | None]  # None for a skipped record
    values: list[bytes | None]  # None to delete the key
    skips: dict[int, str]  # the reasons, by index
    cause: str = ""  # why the next record is not included; "" if the response is only full
    problem: str = ""
    # The keys of the remaining records with placeholders, by their indexes from the next record on.
    # With RECORD, that of the next record if only its previous row is missing.
    wanted: Mapping[int, bytes] = {}
    source_table: int = 0  # of the change events, including a truncate that follows them
    corrections: Sequence[str] = ()  # what version 0.8 stored differently
    uses_earlier_records: bool = False  # of the request, to replace a placeholder


def merged_tables(one: int, other: int) -> int:
    """Return the source table of two series of change events together."""
    return SEVERAL_TABLES if one and other and one != other else one or other


def packed(content: Any) -> bytes:
    """Return a message with its size."""
    data = marshal.dumps(content, marshal_version)
    return len(data).to_bytes(size_bytes) + data
