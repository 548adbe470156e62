"""Watches as server-sent events, for `curl -N` and the browser's EventSource.

The id of an event is its resume token. Browsers send the last one in the header Last-Event-ID when
they reconnect.
"""

import asyncio
import functools
import random
from collections.abc import AsyncGenerator
from contextlib import aclosing

from regatta.base import limits
from regatta.base.errors import InvalidArgument
from regatta.pb.regatta_pb2 import WatchRequest, WatchResponse
from regatta.server.api import json_codec
from regatta.server.api.json_codec import Form
from regatta.server.api.responses import explain
from regatta.server.net.events import event, last_event
from regatta.tables.engine import parse_token
from regatta.tables.kv._permissions import end_of

HEADERS = [
    ("Content-Type", "text/event-stream"),
    ("Cache-Control", "no-store"),
    ("X-Accel-Buffering", "no"),  # otherwise nginx buffers the events
]
last_id_header = "last-event-id"
quiet_ms_max = 15_000  # between events: proxies close connections that are idle for a minute
retry_ms = 500, 3_000  # range of the reconnect delay, so that clients do not all reconnect at once
PREFIXES = {"prefix": "key", "prefix_text": "key_text"}  # each parameter and the field that it sets
KEYS = ("key", "key_text", "range_end", "range_end_text", "rangeEnd", "rangeEndText")


def read_request(query: str, last_event_id: str | None) -> tuple[WatchRequest, str]:
    """Parse a URL query into a request; also return the hint from json_codec.decode.

    The parameters are the fields of a WatchRequest, plus `prefix` to select keys by prefix.
    """
    fields = json_codec.fields_of(query)
    has_prefix = _name_prefix(fields)
    request = WatchRequest()
    hint = json_codec.decode_texts(request, fields)
    if has_prefix and request.key:
        request.range_end = end_of_prefix(request.key)
    if last_event_id:
        continue_after(request, last_event_id)
    interval_ms = request.progress_interval_ms or quiet_ms_max
    request.progress_interval_ms = min(interval_ms, quiet_ms_max)
    return request, hint


def _name_prefix(fields: dict[str, str]) -> bool:
    """Rename a prefix parameter to the matching key parameter; return whether there was one."""
    given = [name for name in fields if name in PREFIXES]
    if not given:
        return False
    others = [name for name in fields if name in (*PREFIXES, *KEYS) and name != given[0]]
    if others:
        raise InvalidArgument(f"{given[0]}: cannot be combined with {others[0]}; set only one")
    fields[PREFIXES[given[0]]] = fields.pop(given[0])
    return True


def end_of_prefix(prefix: bytes) -> bytes:
    """Return the range_end for all keys that begin with *prefix*."""
    return end_of(prefix) or b"\0"


def continue_after(request: WatchRequest, event_id: str) -> None:
    """Make a request resume after the event with this id, overriding its own position."""
    position = parse_token(event_id, last_id_header)
    # Without a token the first response has no changes, so that pages get a progress event first.
    request.since_revision, request.incarnation = position.revision, position.incarnation
    request.written_revision, request.written_ms = position.last_write
    request.resume_token = event_id if position.sent_count or position.needs_state else ""


async def events(
    responses: AsyncGenerator[bytes], first: bytes, form: Form
) -> AsyncGenerator[bytes]:
    """Yield the events for *first* and the remaining *responses* of a watch, then close it.

    An error is sent as the last event.
    """
    encoder = Encoder(form)
    try:
        async with aclosing(responses):
            yield b"retry: %d\n" % random.randint(*retry_ms) + await encoder.encode(first)
            async for response in responses:
                yield await encoder.encode(response)
    except Exception as error:
        yield last_event(explain(error, "/v1/watch"))


class Encoder:
    """Converts the responses of one watch to events."""

    def __init__(self, form: Form) -> None:
        self._form = form
        self._state_token = ""  # while the state is being sent

    async def encode(self, encoded: bytes) -> bytes:
        """Encode a response as one or two events; a large one is converted in a thread."""
        arguments = encoded, self._form, self._state_token
        if len(encoded) <= limits.slice_bytes_max:
            response, pairs, last = convert_small(*arguments)
        else:
            response, pairs, last = await asyncio.to_thread(convert, *arguments)
        found = event("pairs", pairs, self._state_token) if pairs else b""
        if response.state_begin or response.state_end:
            self._state_token = response.resume_token if response.state_begin else ""
        return found + event(*last, response.resume_token) if last else found


def convert(
    encoded: bytes, form: Form, state_token: str
) -> tuple[WatchResponse, bytes, tuple[str, bytes] | None]:
    """Split a response into its list-free message, the JSON of its pairs, and a trailing event.

    The trailing event is a name and JSON, or None. Only the last pairs of the state share a
    response with another event, so pairs always get *state_token*.
    """
    response = json_codec.without_list(WatchResponse, encoded)
    listed = json_codec.list_in(WatchResponse, encoded)
    pairs, name = b"", "progress"
    if listed is not None and listed.name == "pairs":
        shell = WatchResponse(resume_token=state_token)
        pairs, encoded = json_codec.encode(shell, encoded, form), b""
        if not response.state_end:
            return response, pairs, None
    if response.state_begin:
        name = "state"
    elif response.state_end:
        name = "complete"
    elif listed is not None:
        name = "changes"
    return response, pairs, (name, json_codec.encode(response, encoded, form))


# Watchers of the same keys receive identical responses in quick succession.
convert_small = functools.lru_cache(maxsize=32)(convert)
