"""Reads from the admin port of a running daemon."""

import contextlib
import gzip
import http.client
import socket
import time
from dataclasses import dataclass

from prometheus_client.parser import text_string_to_metric_families

from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S


@dataclass(frozen=True)
class Response:
    """An HTTP response."""

    status: int
    headers: dict[str, str]  # names in lower case
    body: bytes

    @property
    def text(self) -> str:
        """The body as text, decompressed if necessary."""
        zipped = self.headers.get("content-encoding") == "gzip"
        return (gzip.decompress(self.body) if zipped else self.body).decode()


def fetch(daemon: Daemon, path: str, method: str = "GET", **headers: str) -> Response:
    """Send one request; an underscore in a header name stands for a hyphen."""
    connection = http.client.HTTPConnection("127.0.0.1", daemon.rest_port, timeout=TIMEOUT_S)
    try:
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        connection.request(method, path, headers=named)
        response = connection.getresponse()
        found = {name.lower(): value for name, value in response.getheaders()}
        return Response(response.status, found, response.read())
    finally:
        connection.close()


class Metrics:
    """Every sample of one scrape."""

    def __init__(self, text: str) -> None:
        self._values = {
            (sample.name, frozenset(sample.labels.items())): sample.value
            for family in text_string_to_metric_families(text)
            for sample in family.samples
        }

    def __call__(self, name: str, **labels: str) -> float:
        """Return the value of one sample; raise KeyError if it does not exist."""
        return self._values[name, frozenset(labels.items())]

    def labels(self, name: str) -> list[dict[str, str]]:
        """Return the labels of every sample of that name."""
        return [dict(labels) for found, labels in self._values if found == name]

    def changes_since(self, before: "Metrics", prefix: str) -> dict[tuple[str, ...], float]:
        """Return the increase of each changed sample whose name starts with *prefix*.

        Each key is the sample's name followed by its label values, sorted by label name.
        """
        changes = {}
        for (name, labels), value in self._values.items():
            difference = value - before._values.get((name, labels), 0.0)
            if name.startswith(prefix) and difference:
                changes[name, *(text for _, text in sorted(labels))] = difference
        return changes


def scrape_one(daemon: Daemon, name: str) -> float:
    """Return a metric without labels. This is faster than parsing the metrics of all tables."""
    lines = fetch(daemon, "/metrics").text.splitlines()
    return Metrics("\n".join(line for line in lines if line.startswith(f"{name} ")))(name)


def scrape(daemon: Daemon) -> Metrics:
    """Return the current metrics of a daemon."""
    return Metrics(fetch(daemon, "/metrics").text)


def time_out_requests(stopped_daemon: Daemon) -> list[float]:
    """Send incomplete requests with a read timeout of 0.3 s; return how long each stays open."""
    open_s = []
    stopped_daemon.flags = ("--rest.read-timeout=300ms",)
    stopped_daemon.start()
    for sent in (b"", b"GET /healthz HTTP/1.1\r\nHost: x\r\n"):
        begun_s = time.monotonic()
        with socket.create_connection(
            ("127.0.0.1", stopped_daemon.rest_port), TIMEOUT_S
        ) as connection:
            connection.sendall(sent)
            with contextlib.suppress(ConnectionResetError):
                assert connection.recv(1) == b""
            open_s.append(time.monotonic() - begun_s)
    return open_s
