from confluent_kafka import Message

def take_parts(
    messages: list[Message], size_max: int, is_key_framed: bool, is_value_framed: bool
) -> tuple[list[bytes | None], list[bytes | None]]:
    """Return the keys and the values of the records before the first event.

    The result ends with the record that reaches *size_max* bytes. If a framed part has its schema
    id in a header, the id is put in front of the part.
    """

def put_parts(
    messages: list[Message], keys: list[bytes | None], values: list[bytes | None]
) -> None:
    """Replace the keys and the values of the first records."""

def are_consecutive(messages: list[Message], positions: dict[int, int]) -> bool:
    """Return whether the records of some partitions begin at *positions*, and omit no offset."""
