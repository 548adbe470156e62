"""Reads the requests of a stream from the body of a gateway request, as they arrive."""

import re
from collections.abc import Callable

from google.protobuf.message import Message

from regatta.base import limits
from regatta.base.errors import InvalidArgument
from regatta.base.http2 import Call, add_received
from regatta.etcd import errors
from regatta.etcd.duplex import Duplex, Outlet
from regatta.etcd.json_form import parse_request

BLANK = re.compile(rb"(?:[ \t\r\n]|\xef\xbb\xbf)*")
BYTE_ORDER_MARK = b"\xef\xbb\xbf"
TOKEN = re.compile(rb'\\.?|["{}]', re.DOTALL)
request_bytes_max = 2 * limits.slice_bytes_max  # more than any valid request in base64
values_max = 1000  # of a request, which is parsed on the event loop


class ObjectSplitter:
    """Divides a stream into its JSON objects, without validating them. Takes linear time."""

    def __init__(self) -> None:
        self.pending = bytearray()  # what follows the last object
        self._scanned = self._depth = self._token_count = 0
        self._is_in_string = False

    def take(self, *, has_ended: bool) -> bytes | None:
        """Return the next object, or None if it is incomplete. Raises InvalidArgument.

        Anything that cannot become an object is returned too, for the parser to reject.
        """
        pending = self.pending
        if not self._scanned and (blank := BLANK.match(pending)):
            del pending[: blank.end()]
        if pending.startswith(b"{"):
            size = self._scan() or (len(pending) if has_ended else 0)
        else:
            size = len(pending) if has_ended or not BYTE_ORDER_MARK.startswith(pending) else 0
        if (size or len(pending)) > request_bytes_max:
            raise InvalidArgument(errors.REQUEST_TOO_LARGE)
        if not size:
            return None
        found = bytes(pending[:size])
        del pending[:size]
        self._scanned = self._depth = self._token_count = 0
        return found

    def _scan(self) -> int:
        """Return the size of the first object, or 0 if it is incomplete."""
        for token in TOKEN.finditer(self.pending, self._scanned):
            text = token[0]
            if text == b"\\":  # the escaped character has not arrived
                self._scanned = token.start()
                return 0
            self._token_count += 1
            if self._token_count > 4 * values_max:
                raise InvalidArgument(errors.REQUEST_TOO_LARGE)
            if text == b'"':
                self._is_in_string = not self._is_in_string
            elif not self._is_in_string:
                self._depth += (text == b"{") - (text == b"}")
                if not self._depth:
                    return token.end()
        self._scanned = len(self.pending)
        return 0


class JsonDuplex(Duplex):
    """A stream of the gateway. Its owner must close it."""

    def __init__(
        self, outlet: Outlet, call: Call, request_class: type[Message], check: Callable[[], None]
    ) -> None:
        """*check* is called before each request, and raises an error if it is not allowed."""
        super().__init__(outlet)
        self._call, self._request_class, self._check = call, request_class, check
        self._splitter = ObjectSplitter()
        self._counted_bytes = 0  # in the memory for requests
        self._was_ended = False

    def take(self) -> bytes | None:
        """Return the next request, or None if there is none now. Raises InvalidArgument."""
        call, splitter = self._call, self._splitter
        text = splitter.take(has_ended=False)
        if text is None:  # only now, so that the client cannot send faster than it is served
            splitter.pending += call.take_body()
            text = splitter.take(has_ended=call.ended)
        self._count(len(splitter.pending))
        if text is None:
            return None
        self.received_count += 1
        self._check()
        return parse_request(self._request_class, text, values_max).SerializeToString()

    @property
    def has_ended(self) -> bool:
        """Whether the body has ended, and all of its requests were taken."""
        return self._call.ended and not (self._call.unread_bytes or self._splitter.pending)

    def on_change(self) -> None:
        """Wake the task, unless the client has only read responses for which nobody waits."""
        if self._awaits_output or self._call.unread_bytes or self._call.ended != self._was_ended:
            self._was_ended = self._call.ended
            self.wake()

    def close(self) -> None:
        """Release the memory of the requests that were not taken."""
        self._count(0)

    def _count(self, size: int) -> None:
        add_received(size - self._counted_bytes)
        self._counted_bytes = size
