"""Decodes records in a child process.

Decoding runs Python for every record. In the node it would hold the GIL and delay reads, and a
malformed record could exhaust the memory.
"""

import fcntl
import marshal
import os
import select
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from importlib.util import find_spec
from typing import Any, NamedTuple

from confluent_kafka import Message

from regatta.base import clock, limits
from regatta.base.errors import StartError
from regatta.base.python_path import python_path
from regatta.config.topic_settings import RAW, TopicSettings
from regatta.kafka._parts import put_parts, take_parts
from regatta.kafka.decoding import protocol
from regatta.kafka.decoding.protocol import Decoded, Rows

request_bytes = 1024 * 1024  # a request ends with the record that reaches this size
pipe_bytes = 1024 * 1024
JSON_MODULES = ("msgspec",)
REGISTRY_MODULES = ("authlib", "cachetools", "httpx2", "google.type")


class PreviousRows(NamedTuple):
    """What the records with placeholders need from a table."""

    # Returns the rows that keys have after all earlier records, for at least the first key. It gets
    # the first record that needs each key.
    read: Callable[[Mapping[bytes, Message]], Rows]
    # Returns whether a record with a key may as well delete that key.
    is_obsolete: Callable[[Message, bytes], bool]


NO_ROWS = PreviousRows(dict.fromkeys, lambda *_: False)


class DecodedPart(NamedTuple):
    """Messages whose keys and values are decoded, and the record at which decoding ended."""

    messages: list[Message]
    skips: Mapping[tuple[int, int], str] = {}  # reasons, by partition and offset
    end: Message | None = None  # for a *cause* in regatta.kafka.decoding.protocol
    cause: str = ""
    problem: str = ""
    incomplete_key: bytes | None = None  # of *end*, if only the lack of its previous row stops it
    uses_stored_rows: bool = False  # of the table, to replace placeholders
    source_table: int = 0  # this and the next fields are those of Decoded
    corrections: Sequence[str] = ()
    uses_earlier_records: bool = False

    @property
    def replaces_placeholders(self) -> bool:
        """Whether any of the messages may have a column of a previous row."""
        return self.uses_stored_rows or self.uses_earlier_records


class ProcessFailed(Exception):
    """The process cannot be started, has exited, or does not respond."""


class Decoder:
    """A decoding process, which is started when it is needed. Use it from a single thread."""

    def __init__(
        self,
        topics: Sequence[TopicSettings],
        registry: Mapping[str, str],
        *,
        is_inspecting: bool = False,
    ) -> None:
        """*registry* has the properties of the Schema Registry's client.

        For *is_inspecting* see TopicDecoders.
        """
        self._is_inspecting = is_inspecting
        self._topics = {topic.topic: topic for topic in topics if topic.formats}
        self._registry = dict(registry)
        self._process: subprocess.Popen[bytes] | None = None

    def check(self) -> None:
        """Raise StartError if a library is missing, or the registry's properties are invalid."""
        for topic in self._topics.values():
            needed = JSON_MODULES + (REGISTRY_MODULES if self._registry.get("url") else ())
            if missing := [name for name in needed if not is_installed(name)]:
                raise StartError(
                    f"topic {topic.topic} has a format, but the libraries for decoding are not "
                    f"installed: {', '.join(missing)}",
                    "Install Regatta with its extra `schemas`: see docs/kafka-formats.md.",
                    usage=True,
                )
        try:
            if self._topics and (problem := self._start()):
                remedy = "See docs/kafka-formats.md for the properties."
                raise StartError(f"--kafka.registry-property: {problem}", remedy, usage=True)
        except ProcessFailed as error:
            raise StartError(str(error), "See its output above.") from None
        finally:
            self.close()

    def close(self) -> None:
        """Stop the process."""
        process, self._process = self._process, None
        if process is not None:
            with process:
                process.kill()

    def parts(
        self, topic: str, messages: list[Message], previous: PreviousRows = NO_ROWS
    ) -> Iterator[DecodedPart]:
        """Decode a topic's messages in place, and yield them in order.

        Each part fits into one topic batch. The record at the `end` of a part is not decoded,
        and the next part begins after it.
        """
        settings = self._topics.get(topic)
        if settings is None:
            yield DecodedPart(messages)
            return
        framed = settings.key_format != RAW, settings.value_format != RAW
        rows: Rows = {}
        obsolete: set[int] = set()
        while messages:
            keys, values = take_parts(messages, request_bytes, *framed)
            if not keys:  # an event
                yield DecodedPart(messages[:1])
                messages = messages[1:]
                continue
            found = self._decode(topic, keys, values, rows, obsolete)
            put_parts(messages, found.keys, found.values)
            count = len(found.keys)
            part = DecodedPart(
                messages[:count],
                {place_of(messages[index]): reason for index, reason in found.skips.items()},
                uses_stored_rows=bool(rows),
                source_table=found.source_table,
                corrections=found.corrections,
                uses_earlier_records=found.uses_earlier_records,
            )
            rows, obsolete = {}, set()
            messages = messages[count:]
            if found.cause == protocol.PREVIOUS_ROWS:
                yield part
                first: dict[bytes, Message] = {}
                for index, key in found.wanted.items():
                    first.setdefault(key, messages[index])
                    if previous.is_obsolete(messages[index], key):
                        obsolete.add(index)
                rows = previous.read(first)
            elif found.cause:
                part = part._replace(end=messages[0], cause=found.cause, problem=found.problem)
                yield part._replace(incomplete_key=found.wanted.get(0))
                messages = messages[1:]
            else:
                yield part

    def _decode(
        self,
        topic: str,
        keys: list[bytes | None],
        values: list[bytes | None],
        rows: Rows,
        obsolete: set[int],
    ) -> Decoded:
        try:
            if self._process is None and (problem := self._start()):
                self.close()
                return Decoded([], [], {}, protocol.DECODER, problem)
            return Decoded(*self._ask((topic, keys, values, rows, obsolete)))
        except ProcessFailed as error:
            return Decoded([], [], {}, protocol.DECODER, str(error))

    def _start(self) -> str:
        """Start the process, and return its objection to the settings, or ""."""
        try:
            self._process = subprocess.Popen(
                (sys.executable, "-P", "-m", "regatta.kafka.decoding.process"),
                bufsize=0,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                process_group=0,  # Ctrl-C in a terminal must only reach the node
                env={**os.environ, "PYTHONPATH": python_path()},
            )
        except OSError as error:
            raise ProcessFailed(f"cannot start the decoding process: {error.strerror}") from None
        for pipe in (self._process.stdin, self._process.stdout):
            assert pipe is not None
            os.set_blocking(pipe.fileno(), False)
            with suppress(OSError):  # the default size only takes more system calls
                fcntl.fcntl(pipe, fcntl.F_SETPIPE_SZ, pipe_bytes)
        topics = [tuple(topic) for topic in self._topics.values()]
        return str(self._ask((topics, self._registry, self._is_inspecting)))

    def _ask(self, request: Any) -> Any:
        """Send a request, and return the response. Raises ProcessFailed."""
        process, deadline_s = self._process, clock.monotonic() + limits.decoder_timeout_s
        assert process is not None
        assert process.stdin is not None
        assert process.stdout is not None
        try:
            write(process.stdin.fileno(), protocol.packed(request), deadline_s)
            size = int.from_bytes(read(process.stdout.fileno(), protocol.size_bytes, deadline_s))
            return marshal.loads(read(process.stdout.fileno(), size, deadline_s))
        except TimeoutError:
            self.close()
            raise ProcessFailed("the decoding process does not respond") from None
        except (OSError, EOFError):
            self.close()
        code = process.returncode
        how = f"signal {-code}" if code < 0 else f"exit code {code}"
        raise ProcessFailed(f"the decoding process died ({how})")


def write(pipe: int, data: bytes, deadline_s: float) -> None:
    """Write all of *data*. Raises OSError."""
    rest = memoryview(data)
    while rest:
        try:
            rest = rest[os.write(pipe, rest) :]
        except BlockingIOError:
            wait_for(pipe, select.POLLOUT, deadline_s)


def read(pipe: int, size: int, deadline_s: float) -> bytes:
    """Read exactly *size* bytes. Raises OSError or EOFError."""
    parts = []
    while size:
        wait_for(pipe, select.POLLIN, deadline_s)
        parts.append(os.read(pipe, size))
        if not parts[-1]:
            raise EOFError
        size -= len(parts[-1])
    return b"".join(parts)


def wait_for(pipe: int, event: int, deadline_s: float) -> None:
    """Wait until a pipe is ready. Raises TimeoutError."""
    poller = select.poll()
    poller.register(pipe, event)
    if not poller.poll(1000 * max(deadline_s - clock.monotonic(), 0)):
        raise TimeoutError


def place_of(record: Message) -> tuple[int, int]:
    """Return the partition and the offset of a record."""
    return record.partition() or 0, record.offset() or 0


def is_installed(module: str) -> bool:
    """Return whether a module can be imported."""
    try:
        return find_spec(module) is not None
    except ModuleNotFoundError:  # its parent is missing
        return False
