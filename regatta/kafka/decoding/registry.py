"""Fetches schemas in the background, so that a slow registry holds up only who needs it."""

from collections.abc import Callable, Mapping
from concurrent.futures import Future, ThreadPoolExecutor, wait
from typing import Any, NamedTuple
from uuid import UUID

from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.error import SchemaRegistryError

from regatta.base import clock
from regatta.config.kafka_properties import without_secrets
from regatta.config.topic_settings import AVRO, PROTOBUF
from regatta.kafka.decoding.avro_format import avro_reader
from regatta.kafka.decoding.errors import SchemaUnavailable, Unreadable
from regatta.kafka.decoding.framing import Reader, frame_of
from regatta.kafka.decoding.protobuf_format import ProtobufReader

DEFAULTS = {"timeout": 10.0, "max.retries": 0}  # the consumer retries, and reports why
NUMBERS = (
    *("timeout", "max.retries", "retries.wait.ms", "retries.max.wait.ms"),
    *("cache.capacity", "cache.latest.ttl.sec"),
)
# The registry's own codes for an unknown subject, version and schema. Any other 404 may come from
# a proxy or a wrong URL.
NOT_REGISTERED = (40401, 40402, 40403)
patience_s = 0.5  # spent waiting for the registry, per request of the node
verdict_s = 10.0  # until an unknown or invalid schema is requested again
schemas_max = 1_000  # cached, and as many failures
fetches_max = 4  # at a time
problem_length_max = 300


class Failure(NamedTuple):
    """Why there is no reader for a schema."""

    kind: type[Unreadable | SchemaUnavailable]
    problem: str
    at_s: float


class WatchedClient(SchemaRegistryClient):
    """A client that tells failed requests for references from faults of the schema."""

    def get_version(self, *arguments: Any, **options: Any) -> Any:
        """Return a version of a subject. Raises Unreadable or SchemaUnavailable."""
        return requested(lambda: SchemaRegistryClient.get_version(self, *arguments, **options))


class Registry:
    """The readers for the schemas of a registry. Use it from a single thread."""

    def __init__(self, properties: Mapping[str, str]) -> None:
        """Raise ValueError, TypeError or OSError for invalid properties. Nothing connects yet."""
        self._properties = properties
        numbers = {name: number(name, properties[name]) for name in NUMBERS if name in properties}
        options: dict[str, Any] = {**DEFAULTS, **properties, **numbers}
        if "https:" not in options["url"]:
            options.setdefault("ssl.ca.location", False)  # the client would load all public CAs
        # One for each format, since a client caches a schema regardless of the requested style.
        self._clients = {form: WatchedClient(options) for form in (AVRO, PROTOBUF)}
        self._threads = ThreadPoolExecutor(fetches_max)
        self._readers: dict[tuple[str, bytes], Reader] = {}  # by format and framing
        self._fetches: dict[tuple[str, bytes], Future[Reader | Failure]] = {}
        self._failures: dict[tuple[str, bytes], Failure] = {}
        self._patience_s = 0.0

    def begin_request(self) -> None:
        """Allow waiting for schemas again, for a moment."""
        self._patience_s = patience_s

    def reader(self, form: str) -> Reader:
        """Return a function that reads framed data in a format."""

        def read(data: bytes, is_event: bool) -> Any:
            if reader := self._readers.get((form, data[:5])):  # the usual framing
                return reader(data[5:], is_event)
            frame = frame_of(data)
            reader = self._readers.get((form, frame)) or self._find((form, frame))
            return reader(data[len(frame) :], is_event)

        return read

    def _find(self, key: tuple[str, bytes]) -> Reader:
        """Return a new reader. Raises Unreadable or SchemaUnavailable."""
        failure = self._failures.get(key)
        if failure and failure.kind is Unreadable and clock.monotonic() < failure.at_s + verdict_s:
            raise Unreadable(failure.problem)
        if key not in self._fetches:
            remember(self._fetches, key, self._threads.submit(self._fetch, *key))
            if failure is None or failure.kind is Unreadable:
                begin_s = clock.monotonic()
                wait([self._fetches[key]], max(self._patience_s, 0))
                self._patience_s -= clock.monotonic() - begin_s
        if self._fetches[key].done():
            found = self._fetches.pop(key).result()
            if not isinstance(found, Failure):
                self._failures.pop(key, None)
                remember(self._readers, key, found)
                return found
            remember(self._failures, key, found._replace(at_s=clock.monotonic()))
            raise found.kind(found.problem)
        if failure and failure.kind is SchemaUnavailable:
            raise SchemaUnavailable(failure.problem)
        raise SchemaUnavailable(f"{name_of(key[1])}: no response yet")

    def _fetch(self, form: str, frame: bytes) -> Reader | Failure:
        kind: type[Unreadable | SchemaUnavailable] = Unreadable
        try:
            schema = requested(lambda: self._schema(form, frame))
            if (found := (schema.schema_type or AVRO).lower()) != form:
                raise Unreadable(f"it is a schema for {found}")
            if form == AVRO:
                return avro_reader(self._clients[form], schema)
            if any(map(str.isspace, schema.schema_str or "")):
                raise SchemaUnavailable("the registry does not support format=serialized")
            return ProtobufReader(self._clients[form], schema)
        except (Unreadable, SchemaUnavailable) as error:
            kind, problem = type(error), str(error)
        except Exception as error:  # the parsers raise all kinds of errors
            problem = f"it is not valid: {error}"
        problem = " ".join(without_secrets(problem, self._properties).split())
        return Failure(kind, f"{name_of(frame)}: {problem[:problem_length_max]}", 0.0)

    def _schema(self, form: str, frame: bytes) -> Schema:
        client, style = self._clients[form], "serialized" if form == PROTOBUF else None
        if frame[0]:
            schema = client.get_schema_by_guid(str(UUID(bytes=frame[1:])), style)
        else:
            schema = client.get_schema(int.from_bytes(frame[1:]), fmt=style)
        if not schema.schema_str:
            client.clear_caches()  # type: ignore[no-untyped-call]
            raise ValueError("the response has no schema")
        return schema


def requested(request: Callable[[], Any]) -> Any:
    """Return the result of a request. Raises Unreadable or SchemaUnavailable."""
    try:
        return request()
    except SchemaRegistryError as error:
        if error.http_status_code == 404 and error.error_code in NOT_REGISTERED:
            raise Unreadable(f"the registry does not have it: {error.error_message}") from None
        advice = {
            401: "check the credentials in --kafka.registry-property",
            403: "allow the node's user to read schemas",
            404: "check --kafka.registry-url",
        }.get(error.http_status_code, error.error_message)
        raise SchemaUnavailable(f"HTTP status {error.http_status_code}: {advice}") from None
    except Exception as error:  # of the network, TLS, a token provider, or a foreign response
        raise SchemaUnavailable(f"{type(error).__name__}: {error}") from None


def number(name: str, text: str) -> float:
    """Return the value of a numeric property. Raises ValueError."""
    if not text.replace(".", "", 1).isdecimal():
        raise ValueError(f"{name} must be a number")
    return float(text)


def name_of(frame: bytes) -> str:
    """Return the schema of a framing, for messages."""
    return f"schema {UUID(bytes=frame[1:]) if frame[0] else int.from_bytes(frame[1:])}"


def remember(cache: dict[tuple[str, bytes], Any], key: tuple[str, bytes], value: Any) -> None:
    """Add an entry to a cache, and drop the oldest one if it is full."""
    cache[key] = value
    if len(cache) > schemas_max:
        del cache[next(iter(cache))]
