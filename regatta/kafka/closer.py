"""Closes a group member's client, even if its coordinator does not respond.

librdkafka's close() waits for the commits in flight, and with their retries that can take minutes.
Meanwhile no new client would consume, and a node could not stop.
"""

import logging
import threading
from collections.abc import Callable
from typing import ParamSpec

from confluent_kafka import Consumer as Client

log = logging.getLogger("regatta.consumer")

close_s_max = 5.0  # then the client finishes in the background, once its requests have timed out

P = ParamSpec("P")


class Closer:
    """Closes one client, and disconnects its callbacks, which would disturb the next client."""

    def __init__(self) -> None:
        self._is_closing = False

    def while_open(self, callback: Callable[P, None]) -> Callable[P, None]:
        """Return a callback for the client that does nothing after close() was called."""

        def call(*arguments: P.args, **options: P.kwargs) -> None:
            if not self._is_closing:
                callback(*arguments, **options)

        return call

    def close(self, client: Client) -> None:
        """Close the client, and wait up to close_s_max for it to commit and leave the group."""
        self._is_closing = True
        thread = threading.Thread(target=client.close, name="regatta-kafka-close", daemon=True)
        thread.start()
        thread.join(close_s_max)
        if thread.is_alive():
            log.info("the group coordinator does not respond; closing the client in the background")
