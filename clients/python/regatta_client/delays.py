"""Estimates how long the responses of one watch call have waited in buffers."""

from regatta_client.pb.regatta_pb2 import WatchResponse

drift = 2e-4  # the fraction by which a node's clock may run slower than the client's
waited_s_min = 0.001  # waiting this long for a response shows that the buffers were empty


class Delays:
    """Maps the node's clock to the client's, by the response that arrived fastest.

    The delay therefore leaves out the latency of an idle network.
    """

    def __init__(self, begun_s: float) -> None:
        self._sent_s = begun_s  # when the last response was sent, on the client's clock
        self._clock_ms: int | None = None

    def measure(self, response: WatchResponse, asked_s: float, now_s: float) -> float:
        """Return the delay of a response that the client has awaited from *asked_s* to *now_s*."""
        if response.HasField("clock_ms"):
            if self._clock_ms is None:
                self._sent_s = now_s
            else:
                passed_s = (response.clock_ms - self._clock_ms) / 1000 * (1 + drift)
                self._sent_s = min(self._sent_s + passed_s, now_s)
            self._clock_ms = response.clock_ms
        elif self._clock_ms is None and now_s - asked_s >= waited_s_min:  # a node before 0.8
            self._sent_s = now_s
        return now_s - self._sent_s
