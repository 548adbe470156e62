"""Opens links, in threads: a caller may give up before a name is resolved or a node answers."""

import socket
import threading
from collections.abc import Callable
from functools import partial
from typing import Any

from regatta_client import clock
from regatta_client._calls import Session
from regatta_client._link import Link
from regatta_client.address import Address
from regatta_client.errors import NoConnection
from regatta_client.errors import no_connection
from regatta_client.settings import Settings
from regatta_client.settings import answer_bytes_max
from regatta_client.settings import connect_timeout_s

place_s_min = 1.0  # to connect to one of several addresses of a name
retry_s = 10.0  # after which a link is tried again, where gRPC has taken over
# Of errors of several addresses, the first of these is told.
TOLD = (TimeoutError, ConnectionRefusedError, PermissionError, FileNotFoundError)


class Socket(socket.socket):
    """Is closed without a warning if a client is not closed, as gRPC's are."""

    def __del__(self) -> None:
        self.close()


class Dial:
    """A try to open a link. If it ends without a link and without an error, gRPC has to try."""

    def __init__(self) -> None:
        self.link: Link | None = None
        self.error: NoConnection | None = None
        self.ended = threading.Event()

    def result(self) -> Link | None:
        """Return the link, once the try has ended. Raises NoConnection."""
        if self.error is not None:  # a new one, since each caller may change it
            raise NoConnection(self.error.text, self.error.address, self.error.remedy)
        return self.link


class Dialer:
    """Opens links to one node.

    Where more is wrong than that nobody answers, as with a certificate, it leaves the node to gRPC
    for a while. So a client reaches the same nodes with links and without, and tells the same.
    """

    def __init__(self, settings: Settings, address: Address) -> None:
        self._settings, self.address = settings, address
        self.paused_until_s = 0.0

    def dial(self, on_end: Callable[[], object] = lambda: None) -> Dial:
        """Begin to open a link. *on_end* is called in another thread."""
        dial = Dial()
        job = partial(self._run, dial, on_end)
        try:
            threading.Thread(target=job, name="regatta-connect", daemon=True).start()
        except RuntimeError:  # the program is ending
            job()
        return dial

    def _run(self, dial: Dial, on_end: Callable[[], object]) -> None:
        try:
            dial.link = self._open()
        except NoConnection as error:
            dial.error = error
        except (OSError, ValueError, ImportError):  # a Python may lack `ssl`
            self.paused_until_s = clock.monotonic() + retry_s
        finally:
            dial.ended.set()
            on_end()

    def _open(self) -> Link:
        places = places_of(self.address)
        left_s = partial(time_left_s, clock.monotonic() + connect_timeout_s)
        try:
            return self._greet(connect(places, left_s, self.address), left_s)
        except TimeoutError:
            raise no_connection("timed out", self.address.url, "") from None

    def _greet(self, connected: Socket, left_s: Callable[[], float]) -> Link:
        """Return a link once the node has sent its settings. Raises OSError."""
        tls = None
        if self.address.encrypted:
            from regatta_client.tls import Tls  # `ssl` takes a while to load
            from regatta_client.tls import context_for

            tls = Tls(context_for(self._settings, self.address), self.address.host)
            tls.shake_hands(connected, left_s)
        session = Session(headers_for(self.address, self._settings.token), answer_bytes_max)
        link = Link(connected, tls, session)
        link.send()
        while not session.is_open:
            if session.is_closed:
                raise ConnectionResetError
            link.wait(left_s())
            link.send()
        return link


def headers_for(address: Address, token: str | None) -> list[tuple[str, str]]:
    """Return the headers that all calls to a node have."""
    return [
        (":method", "POST"),
        (":scheme", "https" if address.encrypted else "http"),
        (":authority", "localhost" if address.is_socket else address.target),
        ("content-type", "application/grpc"),
        ("te", "trailers"),
        *([("authorization", f"Bearer {token}".strip())] if token else []),
    ]


def places_of(address: Address) -> list[tuple[int, Any]]:
    """Return the families and addresses of sockets at which a node may be. Raises OSError."""
    if address.is_socket:
        return [(socket.AF_UNIX, address.target.removeprefix("unix:"))]
    port = int(address.port)
    if port >> 16:
        raise ValueError("no port")  # getaddrinfo would take its lower bits
    if address.host.lower() == "localhost":  # both, even if the system lists only one
        return [(socket.AF_INET, ("127.0.0.1", port)), (socket.AF_INET6, ("::1", port))]
    found = socket.getaddrinfo(address.host.encode("ascii"), port, type=socket.SOCK_STREAM)
    return [(family, place) for family, *_, place in found]


def connect(places: list[tuple[int, Any]], left_s: Callable[[], float], address: Address) -> Socket:
    """Return a connection to the first place that takes one. Raises NoConnection or OSError."""
    errors = []
    for number, (family, place) in enumerate(places):
        try:
            made = Socket(family)
            made.settimeout(min(max(left_s() / (len(places) - number), place_s_min), left_s()))
            made.connect(place)
            if not address.is_socket:
                made.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return made
        except OSError as error:
            errors.append((type(error), str(error)))
    for told in TOLD:
        for kind, text in errors:
            if kind is told:
                raise no_connection(text, address.url, "")
    raise ConnectionError(errors)


def time_left_s(until_s: float) -> float:
    """Return the time until then. Raises TimeoutError if there is none."""
    if (left_s := until_s - clock.monotonic()) <= 0:
        raise TimeoutError("timed out")
    return left_s
