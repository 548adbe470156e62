"""Tells Schemathesis the rules of the API that OpenAPI cannot express.

Schemathesis loads this file in its own environment, which cannot import Regatta.
"""

import re
from decimal import Decimal
from typing import Any

import jsonschema_rs
import requests
import schemathesis
from schemathesis import Case, HookContext, Response
from schemathesis.core.failures import AcceptedNegativeData, Failure
from schemathesis.core.parameters import ParameterLocation
from schemathesis.openapi.checks import RejectedPositiveData

# Valid values of these parameters are replaced. A node would rightly wait for up to 600 s, return
# 503 for a revision that the table has not reached, and 504 for a timeout of a few nanoseconds.
RESUME_TOKEN = r"[0-9]{1,20}-[0-9a-f]{32}(-[1-9][0-9]{0,17}|-state)?"
DURATION_PART = (
    r"([0-9]+(\.[0-9]*)?|\.[0-9]+) ?"
    r"([nu\u00b5\u03bcm]?s|[mhdw]|(sec|second|min|minute|hour|day|week)s?)"
)
REPLACED = {
    "wait": (rf"\+?{DURATION_PART}( ?{DURATION_PART})*", "5ms"),
    "grpc-timeout": (r"[0-9]{1,8}[HMSmun]", "60S"),
    "regatta-min-revision": (r"[0-9]{1,19}", "1"),
    "since_revision": (r"[1-9][0-9]{0,19}(\.0)?", "1"),
    "resume_token": (RESUME_TOKEN, "0"),
    "last-event-id": (RESUME_TOKEN, "0"),
}

# OpenAPI has no rules between query parameters. Only the first of each pair is sent.
WATCH_KEYS = ("key", "key_text", "range_end", "range_end_text")
CONFLICTS = [
    ("ttl", "keep_ttl"),
    ("keys_only", "count_only"),
    ("at", "wait"),
    *((name, "key") for name in ("start", "end", "limit", "page_token", "count_only")),
    *((prefix, name) for prefix in ("prefix", "prefix_text") for name in WATCH_KEYS),
    *((f"{name}_text", name) for name in ("table", "key", "range_end", "prefix")),
]

# How the messages begin with which a node rightly rejects a request that matches its schema.
REJECTIONS = (
    # The result depends on the stored data, or on an earlier response.
    r"table already exists|table not found",
    r"the value is not a 64-bit integer|the sum does not fit into 64 bits",
    r"page_token must be the next_page_token|since_revision: the changes after",
    r"(revision|time) \S+ (has been compacted|is in the future)",
    r"the table exists( again)?: |this node does not fill the table from Kafka",
    # A schema cannot look into base64, count bytes, or compare numbers that are in strings.
    r"table must not contain '/'|table: a new table's name must be UTF-8",
    r"key length exceeded|table must be at most|keys must be in the range from key",
    r"ttl must be (a duration|from 1ms)|(ttl|retention)_ms must be at most|above must be between",
    r"regatta-max-age must be a number of seconds or a duration",
    r"\S+: out of range|at must be a revision above 0, or a time",
    # Unknown fields are ignored, unless they look like a mistake.
    r"(\S+: )?unknown field ",
    # This is another rule between query parameters.
    r"key must be set if range_end is set",
    # The schemas leave out this rule, which depends on all operations of a transaction.
    r"(revision|time_ms) may only be set in a read-only transaction",
)

BYTES = ("table", "key", "value", "range_end", "prefix", "incarnation")
NUMBER = re.compile(r"-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][+-]?[0-9]{1,2})?")
INTEGER_NAME = re.compile(r"\w+_(ms|revision|id)|limit|by|above")


@schemathesis.hook
def before_call(context: HookContext, case: Case, kwargs: dict[str, Any]) -> None:
    """Change a request so that it gets past the first checks, and does not wait."""
    if case.path == "/v1/watch":
        case.query = canonical(case.query)
        if case.query.keys().isdisjoint(("table", "table_text")):
            case.query["table_text"] = "users"
    for parameters in (case.query, case.headers):
        for name, (valid, replacement) in REPLACED.items():
            if name in parameters and re.fullmatch(valid, str(parameters[name])):
                parameters[name] = replacement
    for kept, dropped in CONFLICTS:
        if kept in case.query and dropped in case.query:
            del case.query[dropped]
    if case.headers.get("if-match") == "":  # the simplest value, with which nothing is written
        del case.headers["if-match"]
    if case.path == "/v1/kv/txn":  # most transactions ignore these headers, even if invalid
        case.headers.pop("regatta-min-revision", None)
        case.headers.pop("regatta-max-age", None)


@schemathesis.hook
def filter_failure(context: HookContext, failure: Failure, case: Case, response: Response) -> bool:
    """Return whether a finding is a defect."""
    if isinstance(failure, RejectedPositiveData) and response.status_code == 400:
        if case.path == "/v1/tables/setretention" and not is_valid_body(case, case.body):
            return False  # the coverage phase ignores the oneOf of this request
        error = error_of(response)
        return not any(re.match(pattern, error) for pattern in REJECTIONS)
    if isinstance(failure, AcceptedNegativeData):
        return not is_other_spelling(case)
    return True


def error_of(response: Response) -> str:
    """Return the message of an error response. A HEAD request is repeated as GET to get it."""
    request = response.request
    if request.method == "HEAD":
        return str(requests.get(request.url, headers=request.headers, timeout=10).json()["error"])
    return str(response.json()["error"])


def is_other_spelling(case: Case) -> bool:
    """Return whether only a request's JSON is invalid, and is valid in its canonical form."""
    invalid = [place for place, part in case.meta.components.items() if part.mode.is_negative]
    if case.method != "POST" or invalid != [ParameterLocation.BODY]:
        return False
    body = {} if case.body is None else canonical(case.body)
    return body != case.body and is_valid_body(case, body)


def is_valid_body(case: Case, body: Any) -> bool:
    """Return whether *body* matches the schema of a POST."""
    schema = case.operation.definition.raw["requestBody"]["content"]["application/json"]["schema"]
    components = {"components": case.operation.schema.raw_schema["components"]}
    return bool(jsonschema_rs.is_valid(schema | components, body))


def canonical(value: Any, name: str = "") -> Any:
    """Return JSON without null fields, with padded standard base64, and with plain integers."""
    if isinstance(value, dict):
        return {key: canonical(item, key) for key, item in value.items() if item is not None}
    if isinstance(value, list):
        return [canonical(item) for item in value]
    if isinstance(value, str) and name in BYTES:
        letters = re.sub(r"[\r\n]", "", value).replace("-", "+").replace("_", "/")
        return letters if "=" in letters else letters + "=" * (-len(letters) % 4)
    if isinstance(value, str) and INTEGER_NAME.fullmatch(name) and NUMBER.fullmatch(value):
        number = Decimal(value)
        return int(number) if number == int(number) else value
    return value
