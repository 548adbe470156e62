"""Takes the records that a Kafka client has fetched."""

from confluent_kafka import Consumer as Client, Message

records_max = 1_000  # per poll, and therefore per topic batch
slice_records = 111  # consume() holds the GIL while it converts them


def available(client: Client) -> list[Message]:
    """Return the rest of a poll that has delivered one record, without waiting."""
    found: list[Message] = []
    while len(found) + slice_records < records_max:
        found += (some := client.consume(slice_records, 0))
        if len(some) < slice_records:
            break
    return found
