"""The decoding process. It serves its standard input, and exits when that is closed."""

import gc
import marshal
import os
import resource
import sys
from collections.abc import Container, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from regatta.base import limits
from regatta.config.kafka_properties import without_secrets
from regatta.config.topic_settings import RAW, TopicSettings
from regatta.kafka.decoding.framing import Reader
from regatta.kafka.decoding.json_format import read_json
from regatta.kafka.decoding.protocol import Decoded, Rows, packed, size_bytes
from regatta.kafka.decoding.records import RecordDecoder

if TYPE_CHECKING:
    from regatta.kafka.decoding.registry import Registry

niceness = 5  # requests of clients go first, but cannot starve the decoding


class TopicDecoders:
    """The decoders of all topics, which share the registry."""

    def __init__(
        self,
        topics: Sequence[TopicSettings],
        properties: Mapping[str, str],
        is_inspecting: bool = False,
    ) -> None:
        """Raise ValueError, TypeError or OSError if the registry's *properties* are invalid.

        If it *is_inspecting* records that will not be stored, it skips those that it cannot decode,
        and leaves placeholders as they are.
        """
        self._registry: Registry | None = None
        if properties.get("url"):
            from regatta.kafka.decoding import registry  # slow to import

            self._registry = registry.Registry(properties, compares_contexts=is_inspecting)
        self._decoders = {
            topic.topic: RecordDecoder(
                topic,
                self._reader(topic, topic.key_format, "key"),
                self._reader(topic, topic.value_format, "value"),
                is_inspecting=is_inspecting,
            )
            for topic in topics
        }

    def _reader(self, settings: TopicSettings, form: str, part: str) -> Reader | None:
        if form == RAW:
            return None
        if self._registry is None:  # the other formats require one
            return read_json
        return self._registry.reader(form, f"{settings.topic}-{part}", settings.serializer)

    def decode(
        self,
        topic: str,
        keys: Sequence[bytes | None],
        values: Sequence[bytes | None],
        rows: Rows,
        obsolete: Container[int] = (),
    ) -> Decoded:
        """Decode the first records of a request."""
        if self._registry:
            self._registry.begin_request()
        return self._decoders[topic].decode(keys, values, rows, obsolete)


def receive() -> Any:
    """Return the node's next message. Raises EOFError if there is none."""
    size = int.from_bytes(sys.stdin.buffer.read(size_bytes))
    return marshal.loads(sys.stdin.buffer.read(size))


def send(content: Any) -> None:
    """Send a message to the node."""
    sys.stdout.buffer.write(packed(content))
    sys.stdout.buffer.flush()


def serve() -> None:
    """Set up the decoders, and respond to requests."""
    topics, properties, is_inspecting = receive()
    try:
        decoders = TopicDecoders(
            [TopicSettings(*topic) for topic in topics], properties, is_inspecting
        )
    except (ValueError, TypeError, OSError, ImportError) as error:
        send(without_secrets(str(error), properties) or type(error).__name__)
        return
    gc.freeze()
    with suppress(OSError):  # a service manager may forbid it
        os.nice(niceness)
    send("")
    while True:
        send(tuple(decoders.decode(*receive())))


def main() -> None:
    """Serve the node until it closes the pipes."""
    with suppress(OSError, ValueError):  # a few bytes of Avro can describe an enormous array
        resource.setrlimit(resource.RLIMIT_DATA, (limits.decoder_bytes_max,) * 2)
    with suppress(EOFError, BrokenPipeError):
        serve()
    os._exit(0)  # without waiting for requests to the registry


if __name__ == "__main__":
    main()
