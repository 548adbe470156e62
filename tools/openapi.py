"""Prints regatta.json, the OpenAPI description of the REST routes: `make openapi`.

Routes, fields and limits come from the code, and descriptions from api.md, rest.md and the comments
in the .proto files. `make fuzz-openapi` checks that a node accepts and rejects what the schemas
say.
"""

import itertools
import json
import re
import sys
from base64 import b64encode
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from google.protobuf.descriptor import Descriptor, FieldDescriptor, MethodDescriptor
from google.protobuf.struct_pb2 import Struct

from regatta import __version__
from regatta.base import limits
from regatta.base.durations import NUMBER_AND_UNIT
from regatta.base.errors import Outcome, Reason
from regatta.base.times import TIME_OF_DAY
from regatta.server.api import field_hints, rest_lists
from regatta.server.api.json_codec import INTEGERS, PRINTED_NAMES, TEXT, json_fields
from regatta.server.api.rest_routes import KEY_PATH, KEYS_PATH, ROUTES, WATCH, Route
from regatta.server.api.rest_urls import REVISION
from regatta.tables.watch.resume_tokens import TOKEN
from tools.proto_comments import comments

Json = dict[str, Any]

DOCS = Path(__file__).parents[1] / "docs"
MARKUP = re.compile(r"\[([^\]]*)\]\([^)]*\)|[`*]")
WATCH_METHOD = Route("/regatta.v1.Watch/Watch").descriptor

DESCRIPTION = """\
Keys, values and table names are bytes. The routes below /v1/tables/{table}/keys have names in the
URL, and values in the body. JSON carries bytes as base64, as in `key`, or as text, as in
`key_text`. Requests set one of the two; responses use text with `?text=1`. Responses omit fields
that are 0, false or empty, unless `?defaults=1` is set.

Length limits count bytes, not characters. Nodes also accept some forms that the schemas omit: names
in camel case, null for an absent field, other spellings of numbers, durations and times, and base64
that is URL-safe, unpadded or wrapped."""

STRING: Json = {"type": "string"}
BOOLEAN: Json = {"type": "boolean"}
DIGITS = STRING | {"pattern": "^[0-9]+$"}
BASE64 = STRING | {
    "contentEncoding": "base64",
    "pattern": "^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$",
}
TABLE: Json = STRING | {
    "minLength": 1,
    "maxLength": limits.table_name_bytes_max,
    "pattern": r"^[^\x00-\x1f/\x7f]+$",
    "examples": ["users"],
}
KEY: Json = STRING | {"minLength": 1, "maxLength": limits.key_bytes_max, "examples": ["ada"]}
BOUND = STRING | {"maxLength": limits.key_bytes_max}
SPAN = f"{NUMBER_AND_UNIT}( ?{NUMBER_AND_UNIT})*"
DURATION = STRING | {"pattern": f"^{SPAN}$", "examples": ["30s"]}
WAIT = STRING | {"pattern": f"^(0|{SPAN})$"}
ZONE = "[Zz]|[-+ ]([01][0-9]|2[0-3])(:?[0-5][0-9])?| UTC"
TIMES = (
    f"[0-9]{{4}}-[0-9]{{2}}-[0-9]{{2}}([Tt ]{TIME_OF_DAY}({ZONE})| UTC)",
    f"(yesterday )?{TIME_OF_DAY} UTC",
    f"{SPAN} ago|yesterday",
)
AT = STRING | {"pattern": f"^({REVISION.pattern.decode()}|{'|'.join(TIMES)})$"}
RESUME_TOKEN = STRING | {"pattern": f"^({TOKEN.pattern})?$"}
VALUE = {"application/octet-stream": {"schema": STRING | {"format": "binary"}}}

# Request fields, by name. All others allow any value of their type.
REQUIRED = ("table", "key", "name", "above")
OPTIONAL_TABLE = ("HashRequest", "ResetRequest", "HistoryStatusRequest", "QuotasRequest")
OPTIONAL_KEY = (
    "ProtectRequest",
    "WatchRequest",
    "ChangesRequest",
    "DiffRequest",
    "RollbackRequest",
)
BYTES_MAX = {
    "table": limits.table_name_bytes_max,
    "key": limits.key_bytes_max,
    "range_end": limits.key_bytes_max,
}
REVISION_FILTERS = [f"{end}_{of}_revision" for end in ("min", "max") for of in ("mod", "create")]
RANGES = dict.fromkeys(("limit", *REVISION_FILTERS), (0, 2**63 - 1)) | {
    "ttl_ms": (0, limits.ttl_ms_max),
    "add_ttl_ms": (0, limits.ttl_ms_max),
    "retention_ms": (0, 1000 * limits.history_retention_s_max),
    "max_bytes": (0, limits.quota_bytes_max),
    "max_keys": (0, limits.quota_keys_max),
    "above": (1, limits.raised_revision_max),
}
RANGES |= dict.fromkeys(("time_ms", "from_time_ms", "to_time_ms"), (0, 2**63 - 1))
CONFLICTS = (
    ("keys_only", "count_only"),
    ("ttl_ms", "keep_ttl"),
    *((f"{end}revision", f"{end}time_ms") for end in ("", "from_", "to_")),
)
# The fields of which a request sets exactly one.
ALTERNATIVES = {
    "TouchRequest": ("ttl_ms", "add_ttl_ms"),
    "DiffRequest": ("from_revision", "from_time_ms"),
    "RollbackRequest": ("to_revision", "to_time_ms", "last_change"),
    "SetRetentionRequest": ("retention_ms", "off", "use_default"),
}
READS = ("/v1/kv/range", "/v1/kv/txn")

ERROR = {
    "type": "object",
    "required": ["error", "code", "message", "reason", "outcome"],
    "properties": {
        "error": {"type": "string", "description": "the error message"},
        "code": {"type": "integer", "description": "the gRPC code"},
        "message": {"type": "string", "description": "the same as error"},
        "reason": {
            "type": "string",
            "description": "why the request has failed; later versions may add reasons",
            "x-extensible-enum": list(Reason),
        },
        "outcome": {
            "type": "string",
            "enum": list(Outcome),
            "description": "whether a write has taken effect",
        },
        "metadata": {
            "type": "object",
            "additionalProperties": {"type": "string"},
            "description": "further facts, which depend on the reason",
        },
    },
}
# The error statuses of all routes.
ERRORS = {
    400: "the request is invalid, or the stored data does not allow it",
    401: "the request has no token or certificate that the node recognizes",
    403: "the caller lacks permission, or is a web page of another origin",
    404: "the table, key or node does not exist",
    408: "the request arrived too slowly",
    413: "the body is too large",
    429: "a limit was reached",
    431: "the URL and the headers are too large",
    500: "the node has failed",
    501: "the node does not support the request",
    503: "the node is overloaded or stopping, or the table has no leader",
    504: "the request timed out",
}
CONDITION_FAILED = {412: "a condition is false"}
KEYS_CHANGED = {409: "a selected key has changed"}
ENCODED_BODY = {415: "the request has a Content-Encoding"}


def parameter(name: str, where: str, schema: Json, meaning: str) -> Json:
    """Return the description of a parameter."""
    found = {"name": name, "in": where, "description": meaning, "schema": schema}
    return found | ({"required": True} if where == "path" else {})


PARAMETERS = [
    parameter("table", "path", TABLE, "the table's name"),
    parameter("key", "path", KEY, "the key; its slashes need not be percent-encoded"),
    parameter("text", "query", STRING, "exactly 1: return keys and values as text where possible"),
    parameter("defaults", "query", STRING, "exactly 1: also return fields that are 0 or empty"),
    parameter(
        "grpc-timeout",
        "header",
        STRING | {"pattern": "^[0-9]{1,8}[HMSmun]$"},
        "the request timeout, such as 500m (milliseconds) or 10S",
    ),
    parameter(
        "regatta-min-revision",
        "header",
        STRING | {"pattern": "^[0-9]{1,19}$"},
        "a read waits until the node has this revision of the table",
    ),
    parameter(
        "regatta-max-age",
        "header",
        STRING | {"pattern": f"^([0-9]{{1,9}}([.][0-9]{{1,9}})?|{SPAN})$"},
        "a read includes every write acknowledged more than this long ago: a duration, or seconds",
    ),
    parameter("if-match", "header", STRING, "ETags, one of which the key must have; * for any"),
    parameter("if-none-match", "header", STRING, "ETags that the key must not have; * for any"),
]
FRESHNESS = ("regatta-min-revision", "regatta-max-age")
CONDITIONS = ("if-match", "if-none-match")

READ_REVISION = "Regatta-Read-Revision"
HEADERS = {
    "ETag": {"description": "the key's version", "schema": STRING | {"pattern": '^".+"$'}},
    "Regatta-Revision": {"description": "the revision that last wrote the key", "schema": DIGITS},
    READ_REVISION: {"description": "the table's revision that was read", "schema": DIGITS},
    "Regatta-Deadline-Ms": {
        "description": "the expiry time of a key with a TTL, in Unix milliseconds",
        "schema": DIGITS,
    },
}

# The parameters of a list that are not booleans.
LIST_SCHEMAS: dict[str, Json] = dict.fromkeys(("prefix", "start", "end"), BOUND) | {
    "key": {"type": "array", "items": KEY},
    "limit": {"type": "integer", "minimum": 0, "maximum": 10**18 - 1},
    "page_token": STRING,
    "at": AT,
    "format": STRING | {"enum": ["json", "jsonl"]},
    "text": BOOLEAN | {"default": True},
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
    """The descriptions of methods and fields in api.md, or else in the .proto files."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._tables = tables(text)

    def method(self, heading: str, method: MethodDescriptor) -> str:
        """Return the first paragraph about a method under *heading*, or else its comment."""
        section = self._text.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
        paragraph = section.partition(f"\n### {method.name}\n\n")[2].partition("\n\n")[0]
        return plain(paragraph.replace("\n", " ") or comments()[method.full_name])

    def names(self, table: str) -> list[str]:
        """Return the first column of a table."""
        return [row[0].strip("`") for row in self._tables[table]]

    def fields(self, message: Descriptor) -> dict[str, str]:
        """Return the descriptions of a message's fields, by field name."""
        # The tables of a transaction's operations list fields instead of descriptions.
        if name_of(message).startswith(("RequestOp", "ResponseOp")):
            return {}
        if message.name not in self._tables:
            return {field.name: comments().get(field.full_name, "") for field in message.fields}
        rows = self._tables["common field"] + self._tables[message.name]
        return {name.strip("`"): plain(meaning) for name, _, meaning in rows}


def parameters_in(text: str, heading: str) -> dict[str, str]:
    """Return the descriptions of the parameters in a section of rest.md, by name."""
    section = text.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    (rows,) = tables(section).values()
    return {name: plain(row[-1]) for row in rows for name in re.findall(r"`(\w+)[^`]*`", row[-2])}


# Messages


def reference(kind: str, name: str) -> Json:
    """Return a reference to a component."""
    return {"$ref": f"#/components/{kind}/{name}"}


def name_of(message: Descriptor) -> str:
    """Return the name of a message's schema, such as RequestOpPut for a nested message."""
    return str(message.full_name).removeprefix(f"{message.file.package}.").replace(".", "")


def message_of(field: FieldDescriptor) -> str:
    """Return the name of the message that a field belongs to."""
    return field.full_name.split(".")[-2]


def is_required(field: FieldDescriptor) -> bool:
    """Return whether a request must set a field."""
    if message_of(field) in OPTIONAL_KEY:
        return field.name == "table"
    return field.name in REQUIRED and message_of(field) not in OPTIONAL_TABLE


def integer_schema(field: FieldDescriptor, *, is_response: bool) -> Json:
    """Return the schema of a 64-bit integer. Responses use strings, since many parsers round."""
    if is_response:
        return STRING | {"pattern": "^-?[0-9]+$"}
    low, high = RANGES.get(field.name, INTEGERS[field.cpp_type])
    digits = f"{'-?' if low < 0 else ''}[1-9][0-9]{{0,{len(str(high)) - 1}}}"
    pattern = f"^({'' if low > 0 else '0|'}{digits})$"
    return {"type": ["integer", "string"], "minimum": low, "maximum": high, "pattern": pattern}


def bytes_schemas(field: FieldDescriptor, *, is_response: bool) -> tuple[Json, Json]:
    """Return the schemas of a bytes field as base64 and as text."""
    message = message_of(field)
    # Deletes take a range_end of any length, and an empty table asks for the hash of all tables.
    is_free = message == "HashRequest" or ("DeleteRange" in message and field.name == "range_end")
    if is_response or is_free or field.name not in BYTES_MAX:
        return BASE64, STRING
    size_max = BYTES_MAX[field.name]
    encoded = BASE64 | {"maxLength": (size_max + 2) // 3 * 4}
    if is_required(field) or field.name == "table" or field.full_name in field_hints.NEVER_EMPTY:
        text = TABLE if field.name == "table" else KEY
        examples = [b64encode(example.encode()).decode() for example in text["examples"]]
        return encoded | {"minLength": 4, "examples": examples}, text
    return encoded, BOUND


def schema_of(field: FieldDescriptor, *, is_response: bool) -> Json:
    """Return the schema of a single value of a field."""
    if field.message_type is Struct.DESCRIPTOR:
        return {"type": "object"}
    if field.message_type is not None:
        return reference("schemas", name_of(field.message_type))
    if field.enum_type is not None:
        numbers = {value.name: value.number for value in field.enum_type.values}
        return {"type": ["string", "integer"], "enum": [*numbers, *numbers.values()]}
    if field.type == field.TYPE_BYTES:
        return bytes_schemas(field, is_response=is_response)[0]
    if field.type == field.TYPE_STRING:
        is_new = message_of(field) == "CreateTableRequest"
        name = TABLE | ({"examples": ["orders"]} if is_new else {})
        special = {
            "name": name if is_required(field) else STRING,
            "resume_token": RESUME_TOKEN,
        }
        return STRING if is_response else special.get(field.name, STRING)
    if field.type == field.TYPE_BOOL:
        return BOOLEAN
    return integer_schema(field, is_response=is_response)


def properties_of(page: Page, message: Descriptor, *, is_response: bool) -> dict[str, Json]:
    """Return the schemas of a message's fields, by their names in JSON."""
    properties = {}
    meanings = page.fields(message)
    for field in json_fields(message):
        name = PRINTED_NAMES.get(field.full_name, field.name)
        schema = schema_of(field, is_response=is_response)
        if field.is_repeated:
            schema = {"type": "array", "items": schema}
        if meaning := meanings.get(field.name):
            schema = schema | {"description": meaning}
        properties[name] = schema
        if field.type == field.TYPE_BYTES and not field.is_repeated:
            text = bytes_schemas(field, is_response=is_response)[1]
            properties[name + TEXT] = text | {"description": f"{name}, as text"}
    return properties


def spellings(field: FieldDescriptor) -> list[str]:
    """Return the names of a field in JSON."""
    return [field.name, *([field.name + TEXT] if field.type == field.TYPE_BYTES else [])]


def all_set(*names: str) -> Json:
    """Return the condition that fields are present, and neither 0 nor false."""
    return {
        "required": names,
        "properties": {name: {"not": {"enum": [0, "0", False]}} for name in names},
    }


def rules_of(message: Descriptor) -> Iterator[Json]:
    """Yield the conditions that involve several fields of a request."""
    for field in json_fields(message):
        if field.type == field.TYPE_BYTES and is_required(field):
            yield {"oneOf": [{"required": [name]} for name in spellings(field)]}
        elif field.type == field.TYPE_BYTES:
            yield {"not": {"required": spellings(field)}}
    for oneof in message.oneofs:
        for one, other in itertools.combinations(oneof.fields, 2):
            for names in itertools.product(spellings(one), spellings(other)):
                yield {"not": {"required": names}}
    for names in CONFLICTS:
        if all(name in message.fields_by_name for name in names):
            yield {"not": all_set(*names)}
    if message.name in ALTERNATIVES:
        yield {"oneOf": [all_set(name) for name in ALTERNATIVES[message.name]]}
    if message.name == "RequestOp":
        yield {"anyOf": [{"required": [field.name]} for field in message.fields]}
    if message.name == "SetQuotaRequest":
        yield {"anyOf": [{"required": [name]} for name in ("max_bytes", "max_keys")]}
    if message.name == "Compare":
        yield from target_rules(message)


def target_rules(compare: Descriptor) -> Iterator[Json]:
    """Yield the conditions that a comparison's target names the field that is set."""
    for field in compare.oneofs_by_name["target_union"].fields:
        target = compare.enum_values_by_name[field.name.upper()]
        matches: Json = {"properties": {"target": {"enum": [target.name, target.number]}}}
        if target.number:  # not the default
            matches["required"] = ["target"]
        for name in spellings(field):
            yield {"anyOf": [{"not": {"required": [name]}}, matches]}


def required_in(message: Descriptor) -> list[str]:
    """Return the required fields of a request that have only one name."""
    return [
        field.name for field in message.fields if is_required(field) and len(spellings(field)) == 1
    ]


def message_schema(page: Page, message: Descriptor, *, is_response: bool) -> Json:
    """Return the schema of a message."""
    schema = {"type": "object", "properties": properties_of(page, message, is_response=is_response)}
    if is_response:
        return schema
    rules = {"required": required_in(message), "allOf": list(rules_of(message))}
    return schema | {name: listed for name, listed in rules.items() if listed}


def messages_in(message: Descriptor) -> Iterator[Descriptor]:
    """Yield a message type and all message types nested in its fields."""
    yield message
    for field in message.fields:
        if field.message_type is not None and field.message_type is not Struct.DESCRIPTOR:
            yield from messages_in(field.message_type)


def event_schema() -> Json:
    """Return the schema of one server-sent event."""
    text = (DOCS / "api.md").read_text()  # other sections have tables of events, too
    changes = Page(text.partition("\n## Changes\n")[2].partition("\n## ")[0])
    data = {"anyOf": [reference("schemas", name) for name in ("WatchResponse", "Error")]}
    properties = {
        "event": STRING | {"enum": changes.names("event")},
        "id": RESUME_TOKEN,
        "retry": {"type": "integer"},
        "data": STRING | {"contentMediaType": "application/json", "contentSchema": data},
    }
    return {"type": "object", "required": ["event", "data"], "properties": properties}


def schemas(page: Page) -> Json:
    """Return the schemas of all request and response bodies."""
    listed = {
        "kvs": {"type": "array", "items": reference("schemas", "KeyValue")},
        "next_page_token": STRING | {"description": "the page_token of the next page, if any"},
        "count": DIGITS | {"description": "with count_only: the number of keys"},
    }
    found: Json = {"Error": ERROR, "KeyList": {"type": "object", "properties": listed}}
    found["Event"] = event_schema()
    for message in messages_in(WATCH_METHOD.output_type):
        found[name_of(message)] = message_schema(page, message, is_response=True)
    for route in ROUTES.values():
        method = route.descriptor
        for is_response, top in ((False, method.input_type), (True, method.output_type)):
            for message in messages_in(top):
                found[name_of(message)] = message_schema(page, message, is_response=is_response)
    return dict(sorted(found.items()))


# Operations


def json_of(name: str) -> Json:
    """Return the content object for a JSON body with the given schema."""
    return {"application/json": {"schema": reference("schemas", name)}}


def shared(*names: str) -> list[Json]:
    """Return references to PARAMETERS."""
    return [reference("parameters", name) for name in names]


def errors(*more: int) -> Json:
    """Return the error responses of all routes, and those with the statuses *more*."""
    return {
        str(status): reference("responses", f"Error{status}") for status in sorted([*ERRORS, *more])
    }


def headers(required: Iterable[str], optional: Iterable[str]) -> Json:
    """Return the descriptions of response headers."""
    found = {name: HEADERS[name] | {"required": True} for name in required}
    return found | {name: HEADERS[name] for name in optional}


def post_operation(page: Page, path: str, route: Route) -> Json:
    """Return the description of a route that takes JSON."""
    method = route.descriptor
    service = method.containing_service.name
    return {
        "operationId": service.lower() + method.name,
        "tags": [service],
        "description": page.method(service, method),
        "parameters": shared(
            "text", "defaults", "grpc-timeout", *(FRESHNESS if path in READS else ())
        ),
        "requestBody": {
            "required": any(map(is_required, method.input_type.fields)),
            "content": json_of(name_of(method.input_type)),
        },
        "responses": {
            "200": {"description": "the response", "content": json_of(name_of(method.output_type))},
            **errors(*(KEYS_CHANGED if method.name == "Rollback" else ())),
        },
    }


def watch_operation(page: Page) -> Json:
    """Return the description of the route that streams server-sent events."""
    fields = properties_of(page, WATCH_METHOD.input_type, is_response=False)
    meaning = {"description": "select the keys with this prefix, instead of key and range_end"}
    fields |= {"prefix": fields["key"] | meaning, "prefix_text": fields["key_text"] | meaning}
    fields["incarnation"]["pattern"] = "^([A-Za-z0-9+/]{22}==)?$"  # 16 random bytes
    del fields["incarnation_text"]
    parameters = [
        parameter(name, "query", schema, schema.pop("description"))
        for name, schema in fields.items()
    ]
    last_id = parameter("last-event-id", "header", RESUME_TOKEN, "resume after this event")
    events = {"text/event-stream": {"schema": reference("schemas", "Event")}}
    return {
        "operationId": "watchWatch",
        "tags": ["Watch"],
        "description": f"{page.method('Changes', WATCH_METHOD)} Set either table or table_text.",
        "parameters": [*parameters, last_id, *shared("text", "defaults")],
        "responses": {"200": {"description": "server-sent events", "content": events}, **errors()},
    }


def with_head(get: Json) -> Json:
    """Return the operations GET and HEAD, which has the same responses without bodies."""
    meanings = ERRORS | CONDITION_FAILED
    responses = {
        status: {"description": meanings[int(status)]}
        if "$ref" in response
        else {name: part for name, part in response.items() if name != "content"}
        for status, response in get["responses"].items()
    }
    head = {
        "operationId": f"{get['operationId']}Head",
        "description": "Returns the status and the headers of GET.",
        "responses": responses,
    }
    return {"get": get, "head": get | head}


def key_operations(manual: str) -> Json:
    """Return the descriptions of the routes of one key."""
    meanings = parameters_in(manual, "Write, read and delete")
    meanings["wait"] = "wait up to this long for a version that is not in If-None-Match"

    def query(**schemas: Json) -> list[Json]:
        return [
            parameter(name, "query", schema, meanings[name]) for name, schema in schemas.items()
        ]

    common = shared("table", "key", *CONDITIONS, "grpc-timeout")
    version = headers(("ETag", "Regatta-Revision", READ_REVISION), ("Regatta-Deadline-Ms",))
    get = {
        "operationId": "keysGet",
        "tags": ["Keys"],
        "description": "Returns the value of a key.",
        "parameters": [
            *common,
            *query(wait=WAIT, linearizable=BOOLEAN, at=AT),
            *shared(*FRESHNESS),
        ],
        "responses": {
            "200": {"description": "the value", "headers": version, "content": VALUE},
            "304": {
                "description": "the key has no version that is newer than If-None-Match",
                "headers": version,
            },
            **errors(*CONDITION_FAILED),
            "404": {
                "description": "the key or the table does not exist",
                "headers": headers((), (READ_REVISION,)),
                "content": json_of("Error"),
            },
        },
    }
    same_key = {
        "parameters": {f"path.{name}": f"$request.path.{name}" for name in ("table", "key")}
    }
    links = {name: {"operationId": name} | same_key for name in ("keysGet", "keysDelete")}
    put = {
        "operationId": "keysPut",
        "tags": ["Keys"],
        "description": "Stores the body as the value of a key. The first put creates the table.",
        "parameters": [*common, *query(ttl=DURATION, keep_ttl=BOOLEAN)],
        "requestBody": {"description": "the value, of up to 2 MiB", "content": VALUE},
        "responses": {
            "200": {
                "description": "the value is stored",
                "headers": headers(("Regatta-Revision",), ("ETag",)),
                "content": json_of("PutResponse"),
                "links": links,
            },
            **errors(*CONDITION_FAILED, *ENCODED_BODY),
        },
    }
    delete = {
        "operationId": "keysDelete",
        "tags": ["Keys"],
        "description": "Deletes a key. Deleting a missing key is not an error.",
        "parameters": common,
        "responses": {
            "200": {
                "description": "the key no longer exists",
                "content": json_of("DeleteRangeResponse"),
                "links": {"keysGet": links["keysGet"]},
            },
            **errors(*CONDITION_FAILED),
        },
    }
    return with_head(get) | {"put": put, "delete": delete}


def list_operations(manual: str) -> Json:
    """Return the descriptions of the routes of a table's keys."""
    meanings = parameters_in(manual, "List keys")
    meanings["key"] = "read these keys; excludes the bounds, limit, page_token and count_only"
    meanings["text"] = "false: return all keys and values as base64"
    meanings["format"] = "jsonl: stream all keys as JSON Lines, at one revision"
    query = [
        parameter(name, "query", LIST_SCHEMAS.get(name, BOOLEAN), meanings[name])
        for name in rest_lists.PARAMETERS
    ]
    lines = {"schema": STRING | {"description": "one KeyValue on each line"}}
    content = json_of("KeyList") | dict.fromkeys(rest_lists.LINES_TYPES, lines)
    found = {
        "description": "the keys",
        "headers": headers((READ_REVISION,), ()),
        "content": content,
    }
    return with_head(
        {
            "operationId": "keysList",
            "tags": ["Keys"],
            "description": "Returns a page or a stream of a table's keys, or the given keys.",
            "parameters": [*shared("table"), *query, *shared("grpc-timeout", *FRESHNESS)],
            "responses": {"200": found, **errors()},
        }
    )


def description() -> Json:
    """Return the whole description."""
    page, manual = Page((DOCS / "api.md").read_text()), (DOCS / "rest.md").read_text()
    paths = {KEY_PATH: key_operations(manual), KEYS_PATH: list_operations(manual)}
    paths |= {path: {"post": post_operation(page, path, route)} for path, route in ROUTES.items()}
    paths[WATCH] = {"get": watch_operation(page)}
    responses = {
        f"Error{status}": {"description": meaning, "content": json_of("Error")}
        for status, meaning in sorted(
            (ERRORS | KEYS_CHANGED | CONDITION_FAILED | ENCODED_BODY).items()
        )
    }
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
        "paths": paths,
        "components": {
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
            "parameters": {described["name"]: described for described in PARAMETERS},
            "responses": responses,
            "schemas": schemas(page),
        },
    }


if __name__ == "__main__":
    json.dump(description(), sys.stdout, indent=2)
    print()
