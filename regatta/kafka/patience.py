"""Decodes records for a thread that can wait for their schemas."""

import threading
from collections.abc import Iterator

from confluent_kafka import Message

from regatta.base import clock
from regatta.base.errors import Unavailable
from regatta.kafka.decoder import NO_ROWS, DecodedPart, Decoder, PreviousRows
from regatta.kafka.decoding.protocol import DECODER, REGISTRY
from regatta.kafka.obstacles import obstacle_at

wait_s_max = 30.0  # for the registry or the decoding process


def patient_parts(
    decoder: Decoder,
    topic: str,
    messages: list[Message],
    stopping: threading.Event,
    previous: PreviousRows = NO_ROWS,
) -> Iterator[DecodedPart]:
    """Decode all messages like Decoder.parts, but retry for a while. Raises Unavailable."""
    deadline_s = clock.monotonic() + wait_s_max
    parts = decoder.parts(topic, messages, previous)
    while part := next(parts, None):
        if part.cause not in (REGISTRY, DECODER):
            yield part
            continue
        yield part._replace(end=None, cause="")
        obstacle = obstacle_at(part)
        if stopping.wait(obstacle.retry_s) or clock.monotonic() > deadline_s:
            raise Unavailable(f"gave up {obstacle.text}")
        index = next(index for index, message in enumerate(messages) if message is part.end)
        parts = decoder.parts(topic, messages[index:], previous)
