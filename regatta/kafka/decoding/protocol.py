"""What a node and its decoding process exchange. Both import this module.

The node sends the settings of its topics and the registry's properties, and receives an error
message or "". Then it sends a topic with keys and values, and receives a `Decoded` for the first
records, as often as it likes. Each message is marshalled, and preceded by its size.
"""

import marshal
from typing import Any, NamedTuple

size_bytes = 4
# A response ends with the record that reaches this size, so that it fits into one topic batch.
response_bytes = 1024 * 1024

# Why decoding ended at a record: it cannot be decoded, it is a truncate, the registry has not
# delivered its schema, or the process has failed.
RECORD, TRUNCATE, REGISTRY, DECODER = "record", "truncate", "registry", "decoder"


class Decoded(NamedTuple):
    """The keys and values of the first records of a request."""

    keys: list[bytes | None]  # None for a skipped record
    values: list[bytes | None]  # None to delete the key
    skips: dict[int, str]  # the reasons, by index
    cause: str = ""  # why the next record is not included; "" if the response is only full
    problem: str = ""


def packed(content: Any) -> bytes:
    """Return a message with its size."""
    data = marshal.dumps(content)
    return len(data).to_bytes(size_bytes) + data
