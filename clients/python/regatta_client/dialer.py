"""Opens links in threads, so that a caller can give up during name resolution or a handshake."""

import socket
import threading
from collections.abc import Callable
from functools import partial
from typing import Any

from regatta_client import clock, forks
from regatta_client._calls import Session
from regatta_client._link import Link
from regatta_client.address import Address
from regatta_client.errors import NoConnection, no_connection
from regatta_client.green import start_thread
from regatta_client.openssl_forks import guards
from regatta_client.settings import Settings, connect_timeout_s, response_bytes_max

next_place_s = 0.25  # delay before also trying a name's next address, as RFC 8305 suggests
avoid_s = 60.0  # for this long, an address that has failed is tried last
retry_s = 10.0  # delay before trying a link again after a fallback to gRPC
# If several addresses fail, the error that comes first in this list is reported.
REPORTED_ERRORS = (TimeoutError, ConnectionRefusedError, PermissionError, FileNotFoundError)

Place = tuple[int, Any]  # the family and the address of a socket


class Socket(socket.socket):
    """A socket that, like gRPC's, closes without a warning if the client is never closed."""

    def __del__(self) -> None:
        self.close()


class HandshakeError(OSError):
    """A server has accepted the connection, but TLS or HTTP/2 has failed."""


class Dial:
    """An attempt to open a link. If it yields neither a link nor an error, fall back to gRPC."""

    def __init__(self) -> None:
        self.link: Link | None = None
        self.place: Place | None = None  # the address that the link is connected to
        self.error: NoConnection | None = None
        self.ended = threading.Event()

    def result(self) -> Link | None:
        """Return the link after the attempt has ended. Raises NoConnection."""
        if self.error is not None:  # raise a copy, since each caller may modify it
            error = self.error
            raise NoConnection(
                error.text,
                error.address,
                error.remedy,
                reason=error.reason,
                metadata=error.metadata,
            )
        return self.link


class Race:
    """Tries the addresses of a name concurrently, so that a hanging address delays no call."""

    def __init__(self, open_at: Callable[[Place], Link]) -> None:
        self._open_at = open_at
        self._changed = threading.Condition()
        self._winner: tuple[Link, Place] | None = None
        self.errors: dict[Place, Exception] = {}

    def run(self, places: list[Place]) -> tuple[Link, Place] | None:
        """Return the first link that opens and its place, or None once all attempts have failed."""
        with self._changed:
            for place in places:
                in_thread(partial(self._attempt, place))
                self._changed.wait_for(partial(self._is_decided, [place]), next_place_s)
                if self._winner is not None:
                    break
            self._changed.wait_for(partial(self._is_decided, places))
            return self._winner

    def _is_decided(self, places: list[Place]) -> bool:
        return self._winner is not None or all(place in self.errors for place in places)

    def _attempt(self, place: Place) -> None:
        outcome: Link | Exception
        try:
            outcome = self._open_at(place)
        except Exception as error:
            outcome = error.with_traceback(None)
        guards.note_exit()
        with self._changed:
            if isinstance(outcome, Exception):
                self.errors[place] = outcome
            elif self._winner is None:
                self._winner = outcome, place
            else:
                outcome.close()
            self._changed.notify()


class Dialer:
    """Opens links to one node.

    For any failure other than an unreachable node, such as a bad certificate, it falls back to gRPC
    for a while. Both transports therefore reach the same nodes and report the same errors.
    """

    def __init__(self, settings: Settings, address: Address) -> None:
        self._settings, self.address = settings, address
        self.paused_until_s = 0.0
        self._failed_s: dict[Place | None, float] = {}

    def avoid(self, place: Place | None) -> None:
        """Try the other addresses of the name before this one, which has failed."""
        now_s = clock.monotonic()
        recent = {at: at_s for at, at_s in self._failed_s.items() if now_s - at_s < avoid_s}
        self._failed_s = recent | {place: now_s}  # replaced, since other threads read it

    def dial(self, on_end: Callable[[], object] = lambda: None) -> Dial:
        """Start opening a link. *on_end* is called in another thread."""
        dial = Dial()
        in_thread(partial(self._run, dial, on_end))
        return dial

    def _run(self, dial: Dial, on_end: Callable[[], object]) -> None:
        try:
            dial.link, dial.place = self._open()
        except NoConnection as error:
            dial.error = error
        except (OSError, ValueError, ImportError):  # Python may be built without `ssl`
            self.paused_until_s = clock.monotonic() + retry_s
        finally:
            if forks.is_preloading:  # uWSGI forks without Python's hooks
                guards.wait_for_exits()
            dial.ended.set()
            on_end()

    def _open(self) -> tuple[Link, Place]:
        """Return a link and its address. Raises NoConnection, or OSError to fall back to gRPC."""
        failed_s, since_s = self._failed_s, clock.monotonic() - avoid_s
        places = list(dict.fromkeys(places_of(self.address)))
        places.sort(key=lambda place: max(failed_s.get(place, since_s), since_s))
        race = Race(self._open_at)
        if (winner := race.run(places)) is None:
            raise self._failure(list(race.errors.values()))
        for overtaken in places[: places.index(winner[1])]:
            self.avoid(overtaken)
        return winner

    def _failure(self, errors: list[Exception]) -> Exception:
        """Return the most helpful of the errors of all addresses."""
        for error in errors:
            if isinstance(error, HandshakeError) or not isinstance(error, OSError):
                return error
        for kind in REPORTED_ERRORS:
            for error in errors:
                if isinstance(error, kind):
                    text = "timed out" if kind is TimeoutError else str(error)
                    return no_connection(text, self.address.url, "")
        return ConnectionError(errors)

    def _open_at(self, place: Place) -> Link:
        left_s = partial(time_left_s, clock.monotonic() + connect_timeout_s)
        connected = connect(place)
        try:
            return self._greet(connected, left_s)
        except OSError as error:
            connected.close()
            raise (error if isinstance(error, TimeoutError) else HandshakeError(error)) from None

    def _greet(self, connected: Socket, left_s: Callable[[], float]) -> Link:
        """Return a link once the node has sent its settings. Raises OSError."""
        tls = None
        if self.address.encrypted:
            with guards.new_lock():
                from regatta_client.tls import Tls, context_for  # `ssl` is slow to load

            tls = Tls(
                context_for(self._settings, peer_of(connected, self.address)), self.address.host
            )
            tls.shake_hands(connected, left_s)
        session = Session(headers_for(self.address, self._settings.token), response_bytes_max)
        link = Link(connected, tls, session)
        link.send()
        while not session.is_open:
            if session.is_closed:
                raise ConnectionResetError
            link.wait(left_s())
            link.send()
            session.receive(b"")  # closes it if that was a GOAWAY for another protocol
        return link


def in_thread(job: Callable[[], None]) -> None:
    """Run a job in a new thread, or in this one if the program is exiting."""
    try:
        start_thread(job, "regatta-connect")
    except RuntimeError:
        job()


def headers_for(address: Address, token: str | None) -> list[tuple[str, str]]:
    """Return the headers common to all calls to a node."""
    return [
        (":method", "POST"),
        (":scheme", "https" if address.encrypted else "http"),
        (":authority", "localhost" if address.is_socket else address.target),
        ("content-type", "application/grpc"),
        ("te", "trailers"),
        *([("authorization", f"Bearer {token}".strip())] if token else []),
    ]


def places_of(address: Address) -> list[Place]:
    """Resolve a node's address to socket families and addresses. Raises OSError."""
    if address.is_socket:
        return [(socket.AF_UNIX, address.target.removeprefix("unix:"))]
    port = int(address.port)
    if port >> 16:
        raise ValueError("invalid port")  # getaddrinfo would use its lower 16 bits
    if address.host.lower() == "localhost":  # IPv4 and IPv6, even if the system lists only one
        return [(socket.AF_INET, ("127.0.0.1", port)), (socket.AF_INET6, ("::1", port))]
    found = socket.getaddrinfo(address.host.encode("ascii"), port, type=socket.SOCK_STREAM)
    return [(family, place) for family, *_, place in found]


def connect(place: Place) -> Socket:
    """Return a socket that is connected to *place*. Raises OSError."""
    family, socket_address = place
    made = Socket(family)
    made.settimeout(connect_timeout_s)
    made.connect(socket_address)
    if family != socket.AF_UNIX:
        made.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return made


def peer_of(connected: Socket, address: Address) -> Address:
    """Return *address* with the peer's IP address, since each node has its own certificate."""
    if address.is_socket:
        return address
    host, port, *_ = connected.getpeername()
    return address._replace(target=f"[{host}]:{port}")


def time_left_s(until_s: float) -> float:
    """Return the time left until *until_s*. Raises TimeoutError if it has passed."""
    if (left_s := until_s - clock.monotonic()) <= 0:
        raise TimeoutError("timed out")
    return left_s
