"""The decoding process. It serves its standard input, and exits when that is closed."""

import gc
import marshal
import os
import resource
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from regatta.base import limits
from regatta.config.kafka_properties import without_secrets
from regatta.config.topic_settings import AVRO, JSON, PROTOBUF, TopicSettings
from regatta.kafka.decoding.framing import Reader
from regatta.kafka.decoding.json_format import read_json
from regatta.kafka.decoding.protocol import Decoded, packed, size_bytes
from regatta.kafka.decoding.records import RecordDecoder

if TYPE_CHECKING:
    from regatta.kafka.decoding.registry import Registry

niceness = 5  # requests of clients go first, but cannot starve the decoding


class TopicDecoders:
    """The decoders of all topics, which share the registry."""

    def __init__(self, topics: Sequence[TopicSettings], properties: Mapping[str, str]) -> None:
        """Raise ValueError, TypeError or OSError if the registry's *properties* are invalid."""
        readers: dict[str, Reader] = {JSON: read_json}
        self._registry: Registry | None = None
        if any(one.formats - {JSON} for one in topics):
            from regatta.kafka.decoding import registry  # slow to import

            self._registry = registry.Registry(properties)
            readers |= {form: self._registry.reader(form) for form in (AVRO, PROTOBUF)}
        self._decoders = {one.topic: RecordDecoder(one, readers) for one in topics}

    def decode(
        self, topic: str, keys: Sequence[bytes | None], values: Sequence[bytes | None]
    ) -> Decoded:
        """Decode the first records of a request."""
        if self._registry:
            self._registry.begin_request()
        return self._decoders[topic].decode(keys, values)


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
    topics, properties = receive()
    try:
        decoders = TopicDecoders([TopicSettings(*one) for one in topics], properties)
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
