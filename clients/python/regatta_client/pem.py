# Generated from regatta/base/pem.py by `make python-client`. Do not edit.
"""Reads certificates and keys in all common variants of PEM, and normalizes them (RFC 7468).

It accepts any line endings, no line break between two blocks, YAML indentation, JSON's \\n escapes,
a single line as in an environment variable, and the extra base64 layer of Kubernetes secrets.
"""

import re
from base64 import b64decode
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from regatta_client.memory_files import memory_file
from regatta_client.saved_text import encoding_of

BLOCK = re.compile(
    r"-----BEGIN ([A-Z0-9 ]+)-----((?:(?!-----BEGIN ).)*?)-----END \1-----", re.DOTALL
)
BASE64_OF_BEGIN = b"LS0tLS1CRUdJTi"
CERTIFICATES = ("CERTIFICATE", "X509 CERTIFICATE", "TRUSTED CERTIFICATE")
line_length = 64


class PemFile:
    """The certificates and private keys in a file, each as normalized PEM."""

    def __init__(self, path: Path) -> None:
        """Raises OSError if the file cannot be read."""
        self.path = path
        self._data = path.read_bytes()
        text = text_of(self._data)
        self._found = [(label, normalized(label, body)) for label, body in BLOCK.findall(text)]
        self._is_cut = text.count("-BEGIN ") > len(self._found)
        self.certificates = [block for label, block in self._found if label in CERTIFICATES]
        self.keys = [block for label, block in self._found if label.endswith("PRIVATE KEY")]

    def fault(self, wanted: str) -> str:
        """Return why the file lacks the *wanted* "certificate" or "private key", else ""."""
        if self._is_cut:
            return f"is not a PEM {wanted}: a line with BEGIN or END is damaged or missing"
        if self.certificates if wanted == "certificate" else self.keys:
            return ""
        if self._found:
            label = self._found[0][0]
            return f"is a {label.lower()}, where the {wanted} should be"
        is_binary = self._data.startswith(b"\x30")  # the tag of an ASN.1 sequence
        hint = ", but DER or PFX: convert it with openssl" if is_binary else ""
        return f"is not a PEM {wanted}{hint}"

    @contextmanager
    def file_with(self, texts: Sequence[str]) -> Iterator[Path]:
        """Yield the path of a file that contains only *texts*, for libraries that need a file.

        This is the original file if it contains nothing else.
        """
        if "".join(texts).encode() == self._data:
            yield self.path
        else:
            with in_memory(texts) as path:
                yield path


@contextmanager
def in_memory(texts: Sequence[str]) -> Iterator[Path]:
    """Yield the path of an in-memory file with *texts* that only this process can open."""
    descriptor = memory_file("pem")
    with open(descriptor, "wb", buffering=0) as file:
        file.write("".join(texts).encode())
        yield Path(f"/proc/self/fd/{descriptor}")


def text_of(data: bytes) -> str:
    """Decode a PEM file, which may have an extra base64 layer or JSON escapes."""
    if data.strip().startswith(BASE64_OF_BEGIN):
        with suppress(ValueError):
            data = b64decode(data)
    # Text around the blocks may have any encoding. Zero bytes come from UTF-16 without a BOM.
    text = data.decode(encoding_of(data), errors="replace").replace("\0", "")
    return text.replace("\\r", "").replace("\\n", "\n")


def normalized(label: str, body: str) -> str:
    """Return a PEM block wrapped at line_length, as RFC 7468 requires."""
    lines = [line.strip(" \t\"',\\") for line in body.splitlines()]
    headers = [line for line in lines if ":" in line]  # of encrypted keys
    coded = "".join("".join(line for line in lines if ":" not in line).split())
    rows = [coded[at : at + line_length] for at in range(0, len(coded), line_length)]
    between = [*headers, ""] if headers else []
    return "\n".join([f"-----BEGIN {label}-----", *between, *rows, f"-----END {label}-----", ""])
