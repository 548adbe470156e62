"""Checks that the server has a certificate, and creates one for development."""

import fcntl
import logging
import os
from pathlib import Path

from regatta.base.errors import StartError
from regatta.base.files import check_creators, exists, hint_on_missing, warn_if_exposed
from regatta.config import ApiSettings, default_cert_filename, default_key_filename

# Hosts of a development certificate; 0.0.0.0 since people copy it from the log.
names = ("localhost", "127.0.0.1", "::1", "0.0.0.0")
validity_days = 825  # the longest validity that macOS accepts


def prepare(settings: ApiSettings, log: logging.Logger, *, dev_mode: bool) -> None:
    """Check that the certificate and its key exist.

    In dev mode a self-signed pair is created if both have their default paths and neither exists.
    In all other cases StartError names the missing file and the remedy.
    """
    certificate, key = settings.cert_filename, settings.key_filename
    defaults = Path(default_cert_filename), Path(default_key_filename)
    if dev_mode and (certificate, key) == defaults:
        make_if_absent(certificate, key, log)
    for missing, other in ((certificate, key), (key, certificate)):
        if not os.path.exists(missing):
            what_to_do = remedy(other, dev_mode=dev_mode)
            raise StartError(f"{missing} does not exist{hint_on_missing(missing)}", what_to_do)
    warn_if_exposed(key, "the private key")


def remedy(other: Path, *, dev_mode: bool) -> str:
    """Return the remedy for a missing certificate or key; *other* is the pair's other file."""
    both_files = "both files with --api.cert-filename and --api.key-filename"
    if dev_mode and os.path.exists(other):
        return f"Delete {other} too, to generate a new pair, or specify {both_files}."
    if dev_mode:
        return f"Specify {both_files}, or omit both flags to generate a pair."
    return f"Specify {both_files}, or pass --dev-mode to generate a self-signed pair."


def make_if_absent(certificate: Path, key: Path, log: logging.Logger) -> None:
    """Create the pair if neither file exists; nodes that start together create only one pair."""
    try:
        certificate.parent.mkdir(parents=True, exist_ok=True)
        check_creators(certificate)  # the directory's creator could read the key in it
        if exists(certificate) and exists(key):
            return  # without the lock, which any reader of the directory could hold
        directory = os.open(certificate.parent, os.O_RDONLY)
        try:
            fcntl.flock(directory, fcntl.LOCK_EX)
            if not exists(certificate) and not exists(key):
                certificate_pem, key_pem = self_signed_pair()
                write_whole(key, key_pem, mode=0o600)
                write_whole(certificate, certificate_pem, mode=0o644)
                log.info("created a self-signed development certificate: %s", certificate)
        finally:
            os.close(directory)
    except OSError as error:
        raise StartError(
            f"cannot create a development certificate at {certificate}: {error.strerror}",
            "Start in a writable directory, or specify existing files with "
            "--api.cert-filename and --api.key-filename.",
        ) from None


def write_whole(path: Path, data: bytes, *, mode: int) -> None:
    """Write a file atomically: it is complete or doesn't exist. Raises OSError."""
    unfinished = path.with_name(path.name + ".new")
    unfinished.unlink(missing_ok=True)
    descriptor = os.open(unfinished, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, mode)
    with open(descriptor, "wb") as file:
        file.write(data)
        file.flush()
        os.fsync(descriptor)
    unfinished.rename(path)


def self_signed_pair() -> tuple[bytes, bytes]:
    """Return a new certificate for this machine and its key, both in PEM format."""
    # Imported here: a node with a certificate of its own never needs it.
    from regatta.node.certificate_authority import FOR_SERVERS, issue

    made = issue("Regatta development", names, [FOR_SERVERS], validity_days, None)
    return made.certificate_pem, made.key_pem
