"""A connection to a node, and whether it still brings answers."""

import math
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from google.protobuf.message import Message

from regatta_client import clock
from regatta_client.errors import OUT_OF_TIME
from regatta_client.settings import silent_s_max


class Connection:
    """A channel of gRPC.

    A proxy or a firewall may forget a connection without a word. gRPC takes a minute to notice.
    """

    def __init__(self, channel: Any, loop: object) -> None:
        """*loop* is the event loop that alone may use it, or None where calls block."""
        self.channel = channel
        self.loop = loop
        self.is_lost = False  # nothing has come for a while, though something was asked
        self._methods: dict[str, Any] = {}
        self._asked_s = math.inf  # when the first call began since the last answer

    def method(self, kind: str, path: str, answer: type[Message] | None) -> Any:
        """Return what calls a method of the node; *kind* is what gRPC calls such methods.

        Without the type of an *answer*, it takes and returns encoded messages.
        """
        self._asked_s = min(self._asked_s, clock.monotonic())
        method = self._methods.get(path)
        if method is None:
            codec = (lambda one: one.SerializeToString(), answer.FromString) if answer else ()
            method = self._methods[path] = getattr(self.channel, kind)(path, *codec)
        return method

    def note_answer(self) -> None:
        """Take note of an answer."""
        self._asked_s = math.inf

    @contextmanager
    def waiting(self) -> Iterator[None]:
        """Take note of how the call in this block ends."""
        try:
            yield
            self.note_answer()
        except BaseException as error:  # the caller may have given up, too
            details = getattr(error, "details", None)  # which errors of gRPC have
            if details is not None and details() != OUT_OF_TIME:
                self.note_answer()
            elif clock.monotonic() - self._asked_s >= silent_s_max:
                self.is_lost = True
            raise
