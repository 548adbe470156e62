"""Prints regatta.json, the OpenAPI description of the REST routes: `make openapi`.

Routes and fields come from the code, and their descriptions from the tables in api.md.
"""

import json
import re
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from google.protobuf.descriptor import Descriptor, FieldDescriptor, MethodDescriptor
from google.protobuf.struct_pb2 import Struct

from regatta import __version__
from regatta.pb import regatta_pb2
from regatta.server.api.json_codec import PRINTED_NAMES, TEXT
from regatta.server.api.rest import ROUTES, WATCH, Route

API_PAGE = Path(__file__).parents[1] / "docs/api.md"
MARKUP = re.compile(r"\[([^\]]*)\]\([^)]*\)|[`*]")

DESCRIPTION = """\
Keys, values and table names are bytes. JSON carries them as base64, as in `key`, or as text, as in
`key_text`. Requests set one of the two; responses use text with `?text=1`. Responses omit fields
that are 0, false or empty, unless `?defaults=1` is set."""

ERROR = {
    "type": "object",
    "required": ["error", "code", "message"],
    "properties": {
        "error": {"type": "string", "description": "the error message"},
        "code": {"type": "integer", "description": "the gRPC code"},
        "message": {"type": "string", "description": "the same as error"},
    },
}

PARAMETERS = {
    "text": {
        "in": "query",
        "description": "1: return keys and values as text where possible",
        "schema": {"type": "string", "enum": ["1"]},
    },
    "defaults": {
        "in": "query",
        "description": "1: also return fields that are 0, false or empty",
        "schema": {"type": "string", "enum": ["1"]},
    },
    "grpc-timeout": {
        "in": "header",
        "description": "the request timeout, such as 500m (milliseconds) or 10S",
        "schema": {"type": "string", "pattern": "^[0-9]{1,8}[HMSmun]$"},
    },
    "regatta-min-revision": {
        "in": "header",
        "description": "a read waits until the node has this revision of the table",
        "schema": {"type": "string", "pattern": "^[0-9]+$"},
    },
    "regatta-max-age": {
        "in": "header",
        "description": "a read includes every write acknowledged more than this many seconds ago",
        "schema": {"type": "string", "pattern": "^[0-9]{1,9}([.][0-9]{1,9})?$"},
    },
}


def tables(text: str) -> dict[str, list[list[str]]]:
    """Return the Markdown tables of a page as rows of cells, keyed by their first header cell.

    A row that begins with a bold word starts another table with the same columns.
    """
    found: dict[str, list[list[str]]] = {}
    rows: list[list[str]] = []
    for line in text.splitlines():
        if not line.startswith("|"):
            rows = []
            continue
        cells = [cell.strip() for cell in line.strip("|").split("|")]
        if rows and cells[0].startswith("**"):
            found[cells[0].strip("*")] = rows = rows[:2]
            continue
        if not rows:
            found[cells[0]] = rows
        rows.append(cells)
    return {name: rows[2:] for name, rows in found.items()}


def plain(text: str) -> str:
    """Return *text* without links and emphasis."""
    return MARKUP.sub(lambda match: match[1] or "", text)


class Page:
    """The descriptions of methods and fields in api.md."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._tables = tables(text)

    def method(self, service: str, name: str) -> str:
        """Return the first paragraph of a method's section."""
        section = self._text.partition(f"\n## {service}\n")[2].partition("\n## ")[0]
        paragraph = section.partition(f"\n### {name}\n\n")[2].partition("\n\n")[0]
        assert paragraph, f"{service}/{name} is not in api.md"
        return plain(paragraph.replace("\n", " "))

    def fields(self, message: str) -> dict[str, str]:
        """Return the descriptions of a message's fields, by field name."""
        rows = self._tables.get(message, [])
        return {name.strip("`"): plain(meaning) for name, _, meaning in rows}


def integer(*, is_answer: bool) -> dict[str, Any]:
    """Return the schema of a 64-bit integer. Responses use strings, since many parsers round."""
    text = {"type": "string", "pattern": "^-?[0-9]+$"}
    return text if is_answer else {"oneOf": [{"type": "integer"}, text]}


def schema_of(field: FieldDescriptor, *, is_answer: bool) -> dict[str, Any]:
    """Return the schema of a single value of a field."""
    if field.message_type is Struct.DESCRIPTOR:
        return {"type": "object"}
    if field.message_type is not None:
        return {"$ref": f"#/components/schemas/{field.message_type.name}"}
    if field.enum_type is not None:
        return {"type": "string", "enum": [value.name for value in field.enum_type.values]}
    if field.type == field.TYPE_BYTES:
        return {"type": "string", "contentEncoding": "base64"}
    if field.type == field.TYPE_STRING:
        return {"type": "string"}
    if field.type == field.TYPE_BOOL:
        return {"type": "boolean"}
    return integer(is_answer=is_answer)


def message_schema(page: Page, message: Descriptor, *, is_answer: bool) -> dict[str, Any]:
    """Return the schema of a message."""
    properties: dict[str, Any] = {}
    meanings = page.fields(message.name)
    for field in message.fields:
        name = PRINTED_NAMES.get(field.full_name, field.name)
        schema = schema_of(field, is_answer=is_answer)
        if field.is_repeated:
            schema = {"type": "array", "items": schema}
        if meaning := meanings.get(field.name):
            schema = schema | {"description": meaning}
        properties[name] = schema
        if field.type == field.TYPE_BYTES and not field.is_repeated:
            properties[name + TEXT] = {"type": "string", "description": f"{name}, as text"}
    return {"type": "object", "properties": properties}


def messages_in(message: Descriptor) -> Iterator[Descriptor]:
    """Yield a message type and all message types nested in its fields."""
    yield message
    for field in message.fields:
        if field.message_type is not None and field.message_type is not Struct.DESCRIPTOR:
            yield from messages_in(field.message_type)


def method_of(route: Route) -> MethodDescriptor:
    """Return the gRPC method behind a route."""
    service, _, name = route.grpc_path.rpartition(".")[2].partition("/")
    return regatta_pb2.DESCRIPTOR.services_by_name[service].methods_by_name[name]


def operation(page: Page, route: Route) -> dict[str, Any]:
    """Return the description of a route."""
    method = method_of(route)
    service = method.containing_service.name
    return {
        "operationId": service.lower() + method.name,
        "tags": [service],
        "description": page.method(service, method.name),
        "parameters": [{"$ref": f"#/components/parameters/{name}"} for name in PARAMETERS],
        "requestBody": {"content": json_of(method.input_type.name)},
        "responses": {
            "200": {"description": "the response", "content": json_of(method.output_type.name)},
            "default": {"description": "an error", "content": json_of("Error")},
        },
    }


def watch_operation(page: Page) -> dict[str, Any]:
    """Return the description of the route that streams server-sent events."""
    request = method_of(Route("/regatta.v1.Watch/Watch")).input_type
    fields = message_schema(page, request, is_answer=False)
    prefix = {"type": "string", "description": "select the keys with this prefix"}
    properties = fields["properties"] | {"prefix": prefix, "prefix_text": prefix}
    parameters = [
        {"name": name, "in": "query", "schema": schema} for name, schema in properties.items()
    ]
    last_id = {"name": "last-event-id", "in": "header", "schema": {"type": "string"}}
    shared = [{"$ref": f"#/components/parameters/{name}"} for name in ("text", "defaults")]
    events = {"text/event-stream": {"schema": {"type": "string"}}}
    return {
        "operationId": "watchWatch",
        "tags": ["Watch"],
        "description": page.method("Changes", "Watch"),
        "parameters": [*parameters, last_id, *shared],
        "responses": {
            "200": {"description": "server-sent events", "content": events},
            "default": {"description": "an error", "content": json_of("Error")},
        },
    }


def json_of(message: str) -> dict[str, Any]:
    """Return the OpenAPI content object for a JSON body of the given message type."""
    return {"application/json": {"schema": {"$ref": f"#/components/schemas/{message}"}}}


def schemas(page: Page, routes: Mapping[str, Route]) -> dict[str, Any]:
    """Return the schemas of all request and response messages of the routes."""
    found: dict[str, Any] = {"Error": ERROR}
    for route in routes.values():
        method = method_of(route)
        for is_answer, top in enumerate((method.input_type, method.output_type)):
            for message in messages_in(top):
                found[message.name] = message_schema(page, message, is_answer=bool(is_answer))
    return dict(sorted(found.items()))


def description() -> dict[str, Any]:
    """Return the whole description."""
    page = Page(API_PAGE.read_text())
    return {
        "openapi": "3.1.0",
        "info": {
            "title": "Regatta",
            "version": __version__,
            "description": DESCRIPTION,
            "license": {"name": "Apache License 2.0", "identifier": "Apache-2.0"},
        },
        "servers": [{"url": "https://localhost:8443"}],
        "security": [{}, {"token": []}],
        "paths": {path: {"post": operation(page, route)} for path, route in ROUTES.items()}
        | {WATCH: {"get": watch_operation(page)}},
        "components": {
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
            "parameters": {name: {"name": name, **rest} for name, rest in PARAMETERS.items()},
            "schemas": schemas(page, ROUTES),
        },
    }


if __name__ == "__main__":
    json.dump(description(), sys.stdout, indent=2)
    print()
