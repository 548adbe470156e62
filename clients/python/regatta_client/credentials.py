"""Reads the CA certificate, and the client's certificate and private key."""

from pathlib import Path

from regatta_client.pem import PemFile

CERTIFICATE, KEY = "certificate", "private key"


def read(path: str | Path | None, name: str, wanted: str) -> bytes | None:
    """Return the *wanted* PEM blocks of the file in argument *name*, or None without a path.

    Raises OSError if the file cannot be read, and ValueError with a remedy if it lacks them.
    """
    if path is None:
        return None
    if isinstance(path, bytes) or "-----BEGIN" in str(path):
        raise TypeError(f"`{name}` must be the path of a file, not its contents")
    file = PemFile(Path(path))
    if fault := file.fault(wanted):
        raise ValueError(f"`{name}`: {path} {fault}")
    found = "".join(file.certificates if wanted == CERTIFICATE else file.keys[:1])
    if "ENCRYPTED" in found:
        remedy = f"decrypt it with `openssl pkey -in {path} -out NEW`"
        raise ValueError(f"`{name}`: {path} is encrypted with a passphrase: {remedy}")
    return found.encode()
