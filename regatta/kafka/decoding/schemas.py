"""Requests schemas and their references from a registry, and builds their readers."""

import json
import ssl
from base64 import b64decode
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple, TypeVar
from uuid import UUID

from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.error import SchemaRegistryError
from google.protobuf.descriptor_pb2 import FileDescriptorProto

from regatta.config.topic_settings import APICURIO, AVRO, CONFLUENT, JSON, PROTOBUF
from regatta.kafka.decoding import corrections
from regatta.kafka.decoding.avro_format import avro_reader
from regatta.kafka.decoding.errors import NotRegistered, SchemaUnavailable, Unreadable
from regatta.kafka.decoding.framing import Reader
from regatta.kafka.decoding.json_format import read_json
from regatta.kafka.decoding.json_schema import schema_converter
from regatta.kafka.decoding.protobuf_files import BUILT_IN, descriptor_of
from regatta.kafka.decoding.protobuf_format import ProtobufReader

DEFAULTS = {"timeout": 10.0, "max.retries": 0}  # the consumer retries, and reports why
NUMBERS = (
    *("timeout", "max.retries", "retries.wait.ms", "retries.max.wait.ms"),
    *("cache.capacity", "cache.latest.ttl.sec"),
)
# The registry's own codes for an unknown subject, version and schema. Any other 404 may come from
# a proxy or a wrong URL.
NOT_REGISTERED = (40401, 40402, 40403)
NO_SUCH_ROUTE = (400, 404, 405, 501)
STYLES = {PROTOBUF: "serialized"}  # by format
references_max = 1_000  # of one schema, with those of its references

T = TypeVar("T")


class SchemaName(NamedTuple):
    """Identifies the reader for a key or a value."""

    form: str
    subject: str  # an id is only unique within a context, which the registry finds by the subject
    serializer: str  # as in TopicSettings
    frame: bytes

    def __str__(self) -> str:
        number = self.frame[1:]
        return f"schema {UUID(bytes=number) if self.frame[0] else int.from_bytes(number)}"


class RequestFailed(SchemaUnavailable):
    """The registry has responded with an error."""

    def __init__(self, status: int, advice: str) -> None:
        super().__init__(f"HTTP status {status}: {advice}")
        self.status = status


class Schemas:
    """A registry's client. It is thread-safe, and its methods block."""

    def __init__(self, properties: Mapping[str, str], *, compares_contexts: bool) -> None:
        """Raise ValueError, TypeError or OSError for invalid properties. Nothing connects yet.

        If it *compares_contexts*, a schema outside the default context counts as a correction.
        """
        numbers = {name: number(name, properties[name]) for name in NUMBERS if name in properties}
        options: dict[str, Any] = {**DEFAULTS, **properties, **numbers}
        if "https:" not in options["url"]:
            options.setdefault("ssl.ca.location", False)  # the client would load all public CAs
        self._client = client_with(options)
        self._maker = APICURIO if "/apis/ccompat/" in options["url"] else CONFLUENT
        self._compares_contexts = compares_contexts

    def reader(self, name: SchemaName) -> Reader:
        """Return a function that reads what follows the framing.

        Raises Unreadable if the record names a wrong schema. Any other error is not its fault.
        """
        try:
            schema = self._schema(name.form, name.frame, name.subject)
        except NotRegistered:
            # Some registries look only at that subject, which other naming strategies don't use.
            return self._reader(name, self._schema(name.form, name.frame, None))
        reader = self._reader(name, schema)
        if self._compares_contexts and name.form != JSON and not self._is_default(name, schema):
            noted = corrections.noting("schemas of another context", lambda content: content)
            return lambda data, is_event: noted(reader(data, is_event))
        return reader

    def _is_default(self, name: SchemaName, schema: Schema) -> bool:
        """Return whether the default context gives the same schema, including its references."""
        try:
            other = self._schema(name.form, name.frame, None)
        except NotRegistered:
            return False
        return other.schema_str == schema.schema_str and not self._context(name, schema)

    def _reader(self, name: SchemaName, schema: Schema) -> Reader:
        text = schema.schema_str or ""
        if name.form == JSON:  # JSON describes itself, so a schema of another format does no harm
            convert = schema_converter(text)
            return (
                (lambda data, is_event: convert(read_json(data, is_event)))
                if convert
                else read_json
            )
        if (form := (schema.schema_type or AVRO).lower()) != name.form:
            raise Unreadable(f"it is a schema for {form}")
        referenced: dict[str, str] = {}
        self._add_references(form, schema, self._context(name, schema), referenced)
        if form == AVRO:
            schemas = [json.loads(source) for source in (*referenced.values(), text)]
            serializer = name.serializer or self._maker
            return avro_reader(schemas, serializer, is_assumed=not name.serializer)
        imports = {path: file_of(source) for path, source in referenced.items()}
        return ProtobufReader(descriptor_of(file_of(text), imports))

    def _schema(self, form: str, frame: bytes, subject: str | None) -> Schema:
        client, style = self._client, STYLES.get(form)
        if frame[0]:
            guid = str(UUID(bytes=frame[1:]))
            schema = self._request(lambda: client.get_schema_by_guid(guid, style))
        else:
            schema = self._request(
                lambda: client.get_schema(int.from_bytes(frame[1:]), subject, style)
            )
        if not schema.schema_str:
            raise SchemaUnavailable("the response has no schema")
        return schema

    def _context(self, name: SchemaName, schema: Schema) -> str:
        """Return the prefix of the subjects that a schema refers to; "" in the default context."""
        if not schema.references or name.frame[0]:
            return ""
        schema_id = int.from_bytes(name.frame[1:])
        try:
            subjects = self._request(
                lambda: self._client.get_subjects_by_schema_id(schema_id, name.subject, True)
            )
        except NotRegistered:
            return ""
        except RequestFailed as error:
            if error.status in NO_SUCH_ROUTE:  # such a registry has no contexts
                return ""
            raise
        return context_of(subjects[0]) if isinstance(subjects, list) and subjects else ""

    def _add_references(
        self, form: str, schema: Schema, context: str, found: dict[str, str]
    ) -> None:
        """Add the texts of all schemas that *schema* needs to *found*, by their names."""
        for reference in schema.references or ():
            path, subject = str(reference.name), str(reference.subject)
            if path in found or (form == PROTOBUF and path in BUILT_IN):
                continue
            if len(found) >= references_max:
                raise SchemaUnavailable(f"it has more than {references_max:,} references")
            subject = subject if context_of(subject) else context + subject
            try:
                other, other_context = self._version(form, subject, reference.version)
            except NotRegistered as error:
                raise SchemaUnavailable(
                    f"it refers to the subject {subject}, but {error}"
                ) from None
            found[path] = other.schema_str or ""
            self._add_references(form, other, other_context, found)

    def _version(self, form: str, subject: str, version: Any) -> tuple[Schema, str]:
        """Return a version of a subject, also a deleted one, and its context."""
        style = STYLES.get(form)
        found = self._request(lambda: self._client.get_version(subject, version, True, style))
        schema, subject = found.schema, found.subject or subject
        if form == PROTOBUF and is_text(schema.schema_str or "") and found.schema_id:
            # Karapace and older versions of Confluent's registry serialize only by id.
            schema = self._schema(form, b"\0" + found.schema_id.to_bytes(4), subject)
        return schema, context_of(subject)

    def _request(self, request: Callable[[], T]) -> T:
        """Return the result of a request. Raises NotRegistered or SchemaUnavailable."""
        # The client would keep a faulty response, and return a schema in another style.
        self._client.clear_caches()  # type: ignore[no-untyped-call]
        try:
            return request()
        except SchemaRegistryError as error:
            if error.http_status_code == 404 and error.error_code in NOT_REGISTERED:
                raise NotRegistered(
                    f"the registry does not have it: {error.error_message}"
                ) from None
            advice = {
                401: "check the credentials in --kafka.registry-property",
                403: "allow the node's user to read schemas",
                404: "check --kafka.registry-url",
            }.get(error.http_status_code, error.error_message)
            raise RequestFailed(error.http_status_code, advice) from None
        except Exception as error:  # of the network, TLS, a token provider, or a foreign response
            raise SchemaUnavailable(f"{type(error).__name__}: {error}") from None


def client_with(options: dict[str, Any]) -> SchemaRegistryClient:
    """Create a client that verifies certificates as a node does, with every version of Python.

    The library accepts no context. Python's default context trusts no intermediate CA before 3.13,
    and from then on rejects certificates that lack some extensions.
    """
    default = ssl.create_default_context

    def context(*arguments: Any, **keywords: Any) -> ssl.SSLContext:
        made = default(*arguments, **keywords)
        made.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        made.verify_flags &= ~ssl.VERIFY_X509_STRICT
        return made

    ssl.create_default_context = context  # the decoding process has no other user of TLS
    try:
        return SchemaRegistryClient(options)
    finally:
        ssl.create_default_context = default


def context_of(subject: str) -> str:
    """Return the prefix of a subject such as :.eu:orders-value, or "" if it has none."""
    end = subject.find(":", 1) if subject.startswith(":.") else -1
    return subject[: end + 1]


def is_text(schema: str) -> bool:
    """Return whether a Protobuf schema is the text of a file, and not a descriptor in base64."""
    return any(map(str.isspace, schema.strip()))


def file_of(schema: str) -> FileDescriptorProto:
    """Return the descriptor of a Protobuf schema."""
    if is_text(schema):
        raise SchemaUnavailable("the registry does not support format=serialized")
    return FileDescriptorProto.FromString(b64decode(schema.strip(), validate=True))


def number(name: str, text: str) -> float:
    """Return the value of a numeric property. Raises ValueError."""
    if not text.replace(".", "", 1).isdecimal():
        raise ValueError(f"{name} must be a number")
    return float(text)
