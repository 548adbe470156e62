"""Checks that the server has a certificate, and makes one for development."""

import fcntl
import logging
import os
from pathlib import Path

from regatta.base.errors import StartError
from regatta.base.files import check_creators, hint_on_missing, warn_if_exposed
from regatta.config import ApiSettings, default_cert_filename, default_key_filename

# Hosts of a development certificate; 0.0.0.0 since people copy it from the log.
names = ("localhost", "127.0.0.1", "::1", "0.0.0.0")
validity_days = 825  # the longest that macOS accepts of a certificate


def prepare(settings: ApiSettings, log: logging.Logger, *, dev_mode: bool) -> None:
    """Check that the certificate and its key exist.

    In dev mode a self-signed pair is made if both have their default paths and neither exists. In
    all other cases StartError names the missing file and the remedy.
    """
    certificate, key = settings.cert_filename, settings.key_filename
    defaults = Path(default_cert_filename), Path(default_key_filename)
    if dev_mode and (certificate, key) == defaults:
        make_if_absent(certificate, key, log)
    for missing, other in ((certificate, key), (key, certificate)):
        if not os.path.exists(missing):
            what_to_do = remedy(other, dev_mode=dev_mode)
            raise StartError(f"there is no file {missing}{hint_on_missing(missing)}", what_to_do)
    warn_if_exposed(key, "the private key")


def remedy(other: Path, *, dev_mode: bool) -> str:
    """Return what to do about one missing file of the pair, *other* being the other one."""
    name_them = "ame both files with --api.cert-filename and --api.key-filename"
    if dev_mode and os.path.exists(other):
        return f"Delete {other} too to have a new pair made, or n{name_them}."
    if dev_mode:
        return f"N{name_them}, or leave out both flags to have a pair made."
    return f"N{name_them}, or pass --dev-mode to have a self-signed pair made."


def make_if_absent(certificate: Path, key: Path, log: logging.Logger) -> None:
    """Make the pair if neither file is there; nodes that start together make one pair, not two."""
    try:
        certificate.parent.mkdir(parents=True, exist_ok=True)
        check_creators(certificate)  # whoever made the directory can read the key in it
        if certificate.exists() and key.exists():
            return  # without the lock, which any reader of the directory could hold
        directory = os.open(certificate.parent, os.O_RDONLY)
        try:
            fcntl.flock(directory, fcntl.LOCK_EX)
            if not certificate.exists() and not key.exists():
                certificate_pem, key_pem = self_signed_pair()
                write_whole(key, key_pem, mode=0o600)
                write_whole(certificate, certificate_pem, mode=0o644)
                log.info("made a self-signed development certificate: %s", certificate)
        finally:
            os.close(directory)
    except OSError as error:
        raise StartError(
            f"can't make a development certificate at {certificate}: {error.strerror}",
            "Start in a directory that can be written, or name existing files with "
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
    """Return a fresh certificate for this machine and its key, both PEM."""
    # Imported here: a node with a certificate of its own never needs it.
    from regatta.server.node.certificate_authority import FOR_SERVERS, issue

    made = issue("Regatta development", names, [FOR_SERVERS], validity_days, None)
    return made.certificate_pem, made.key_pem
