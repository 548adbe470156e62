"""The console's static files, compressed once and kept in memory."""

import gzip
from hashlib import sha256
from importlib.resources import files
from typing import NamedTuple

TYPES = {
    "css": "text/css; charset=utf-8",
    "html": "text/html; charset=utf-8",
    "js": "text/javascript; charset=utf-8",
    "svg": "image/svg+xml",
}


class File(NamedTuple):
    """A static file, ready to be sent."""

    content_type: str
    plain: bytes
    packed: bytes  # compressed with gzip
    etag: str


def load() -> dict[str, File]:
    """Return all files by name."""
    found = {}
    for entry in files("regatta.server.console").joinpath("pages").iterdir():
        content_type = TYPES.get(entry.name.rpartition(".")[2])
        if content_type is not None:
            data = entry.read_bytes()
            etag = f'"{sha256(data).hexdigest()[:20]}"'
            found[entry.name] = File(content_type, data, gzip.compress(data, 9, mtime=0), etag)
    return found
