"""TLS contexts that reload their certificates when the files are replaced."""

import logging
import ssl
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Generic, TypeVar

from regatta.base import clock
from regatta.base.errors import StartError
from regatta.base.files import Stamp, hint_on_missing, stamp
from regatta.base.paced_log import PacedLog
from regatta.base.pem import PemFile, in_memory
from regatta.server.net.served_certificate import NO_CHECK_TIME, shake_hands

check_interval_s = 1.0  # between checks of the files, which only new connections trigger
BOTH = ("h2", "http/1.1")

Made = TypeVar("Made")

logger = logging.getLogger("regatta.cert")
refusals = PacedLog(logger, 10, 60.0)  # clients can cause these lines


def tls_context(
    cert_file: Path, key_file: Path, ca_file: Path | None = None, protocols: Sequence[str] = BOTH
) -> ssl.SSLContext:
    """Return a server's context, which uses the current content of the files for each handshake.

    With *ca_file*, clients need a certificate signed by that CA. A new certificate and key are
    ignored until they match each other. Raises StartError, which names the file, if a file is
    missing, unreadable or not in PEM format, or if the key does not match the certificate.
    """

    def make() -> ssl.SSLContext:
        context = load(cert_file, key_file, protocols)
        if ca_file is not None:
            require_certificate(context, ca_file)
        return context

    return listening(Reloaded(make, cert_file, key_file, ca_file).newest)


def mutual_tls(
    cert_file: Path, key_file: Path, ca_file: Path
) -> tuple[Callable[[], ssl.SSLContext], ssl.SSLContext]:
    """Return the peer TLS contexts: a getter for the outgoing context, and the incoming context.

    Each side sends its certificate, and accepts any that the CA has signed, whatever its name: only
    nodes have one. Raises StartError as tls_context() does, and for a certificate that the other
    nodes would reject.
    """

    def make() -> tuple[ssl.SSLContext, ssl.SSLContext]:
        outgoing = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        incoming = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        for context in (outgoing, incoming):
            context.check_hostname = False
            load_pair(context, cert_file, key_file)
            require_certificate(context, ca_file)
        check_own_certificate(outgoing, incoming, cert_file, ca_file)
        incoming.sslobject_class = LoggedHandshake
        return outgoing, incoming

    files = Reloaded(make, cert_file, key_file, ca_file)
    return lambda: files.newest()[0], listening(lambda: files.newest()[1])


def listening(newest: Callable[[], ssl.SSLContext]) -> ssl.SSLContext:
    """Return a context for a listener that uses the *newest* context for each handshake.

    A new certificate cannot be loaded into the existing context: with another key type it would
    only be added to the old certificate, and a mismatched key would break the context.
    """
    first = newest()

    def use_newest(connection: ssl.SSLObject, _name: str | None, _context: ssl.SSLContext) -> None:
        found = newest()
        if found is not first:
            connection.context = found

    first.sni_callback = use_newest  # also called if the client sends no server name
    return first


class Reloaded(Generic[Made]):
    """An object that is created from files, and created again when they change."""

    def __init__(self, make: Callable[[], Made], *files: Path | None) -> None:
        """Call *make*, which may raise StartError. If a reload fails, the old object is kept."""
        self._make = make
        self._files = [path for path in files if path is not None]
        self._stamps = self._read_stamps()
        self._newest = make()
        self._logged_problem: str | None = None  # the last logged problem with changed files
        self._checked_s = clock.monotonic()

    def newest(self) -> Made:
        """Return the object for the state of the files at most check_interval_s ago."""
        now_s = clock.monotonic()
        if now_s - self._checked_s >= check_interval_s:
            self._checked_s = now_s
            self._refresh()
        return self._newest

    def _refresh(self) -> None:
        """Create the object again if the files have changed, or if that failed the last time."""
        # Taken before the files are read, so that a change meanwhile is noticed the next time.
        stamps = self._read_stamps()
        if stamps == self._stamps and self._logged_problem is None:
            return
        try:
            self._newest = self._make()
        except StartError as error:
            self._log_problem(str(error))
            return
        except Exception as error:
            # On any error, the old certificate stays in use.
            self._log_problem(f"{', '.join(map(str, self._files))}: {error}")
            return
        before, self._stamps, self._logged_problem = self._stamps, stamps, None
        states = zip(self._files, before, stamps, strict=True)
        changed = [path for path, old, new in states if old != new]
        logger.info("reloaded the certificate: %s", (changed or self._files)[0])

    def _log_problem(self, reason: str) -> None:
        if reason != self._logged_problem:
            logger.warning("keeping the previous certificate: %s", reason)
        self._logged_problem = reason

    def _read_stamps(self) -> list[Stamp | None]:
        return [stamp(path) for path in self._files]


class LoggedHandshake(ssl.SSLObject):
    """The server side of a handshake, which logs why it rejects a client and sends it an alert."""

    refusal: ssl.SSLError | None = None

    def do_handshake(self) -> None:
        """Continue the handshake. Raises ssl.SSLError."""
        if self.refusal is not None:
            raise self.refusal
        try:
            super().do_handshake()
        except ssl.SSLWantReadError:
            raise
        except ssl.SSLError as error:
            self.refusal = error
            refusals.warning("rejected a connection from another node: %s", reason_of(error))
            # After this error the event loop sends the alert; after others it only closes the
            # socket.
            raise ssl.SSLWantReadError from None


def load(cert_file: Path, key_file: Path, protocols: Sequence[str] = BOTH) -> ssl.SSLContext:
    """Return a new server context with the certificate and key. Raises StartError."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.set_alpn_protocols(protocols)
    load_pair(context, cert_file, key_file)
    return context


def require_certificate(context: ssl.SSLContext, ca_file: Path) -> None:
    """Require a certificate from the other side, signed by the CA. Raises StartError."""
    context.verify_mode = ssl.CERT_REQUIRED
    # Otherwise an intermediate CA would need its root, which admits all that the root has signed.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    # Session resumption is off: it sends no certificate, so it would still work after the CA was
    # replaced.
    context.minimum_version = ssl.TLSVersion.TLSv1_3  # with TLS 1.2 it cannot be disabled
    if context.protocol == ssl.PROTOCOL_TLS_SERVER:
        context.num_tickets = 0
    found = read(ca_file, "certificate")
    try:
        with found.file_with(found.certificates) as file:
            context.load_verify_locations(file)
    except ssl.SSLError:
        raise StartError(f"{ca_file} contains a damaged certificate") from None


def check_own_certificate(
    outgoing: ssl.SSLContext, incoming: ssl.SSLContext, cert_file: Path, ca_file: Path
) -> None:
    """Raise StartError if the node rejects its own certificate, since the others would, too."""
    for context in (outgoing, incoming):  # an expired certificate only causes a warning
        context.verify_flags |= NO_CHECK_TIME
    try:
        _, responding = shake_hands(outgoing, incoming)
        responding.do_handshake()
    except ssl.SSLError as error:
        raise StartError(
            f"cannot verify {cert_file} with {ca_file}: {reason_of(error)}",
            "All nodes need certificates from the same CA, valid for both server and client use: "
            "see `regatta help cert`.",
        ) from None
    for context in (outgoing, incoming):
        context.verify_flags &= ~NO_CHECK_TIME


def reason_of(error: ssl.SSLError) -> str:
    """Return OpenSSL's reason for a failed handshake."""
    return getattr(error, "verify_message", "") or error.reason or str(error)


def load_pair(context: ssl.SSLContext, cert_file: Path, key_file: Path) -> None:
    """Load a certificate and its key. Raises StartError, which names the invalid file."""
    certificates, keys = read(cert_file, "certificate"), read(key_file, "private key")
    try:
        with (
            keys.file_with(keys.keys[:1]) as key,
            certificates.file_with(own_first(certificates.certificates, key)) as chain,
        ):
            context.load_cert_chain(chain, key, password=refuse_password)
    except ssl.SSLError as error:
        raise StartError(describe(error, certificates, keys)) from None
    except EncryptedKeyError:
        raise StartError(
            f"{key_file} is encrypted", "Specify a private key without a passphrase."
        ) from None


def own_first(certificates: Sequence[str], key: Path) -> list[str]:
    """Return the certificates, first the one that matches *key*, as clients expect."""
    for member in certificates[1:] and certificates:
        # Use a new context each time, since a mismatched key breaks the context.
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        with suppress(ssl.SSLError), in_memory([member]) as certificate:
            context.load_cert_chain(certificate, key, password=refuse_password)
            return [member, *(other for other in certificates if other != member)]
    return list(certificates)


def read(path: Path, wanted: str) -> PemFile:
    """Read a PEM file. Raises StartError if it has no *wanted*, "certificate" or "private key"."""
    try:
        found = PemFile(path)
    except OSError as error:
        hint = hint_on_missing(path)
        raise StartError(f"cannot read {path}: {error.strerror}{hint}") from None
    if fault := found.fault(wanted):
        raise StartError(f"{path} {fault}")
    return found


class EncryptedKeyError(Exception):
    """The private key needs a passphrase."""


def refuse_password() -> str:
    """Raise an error, so that OpenSSL does not prompt on the terminal."""
    raise EncryptedKeyError


def describe(error: ssl.SSLError, certificates: PemFile, keys: PemFile) -> str:
    """Return a message that names the invalid file, which OpenSSL does not report."""
    if error.reason == "KEY_VALUES_MISMATCH":
        return f"the key {keys.path} does not match the certificate {certificates.path}"
    try:
        known = "".join(certificates.certificates)
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=known)
    except ssl.SSLError:
        return f"{certificates.path} contains a damaged certificate"
    return f"{keys.path} contains an unusable private key: {error.reason or 'it is damaged'}"
