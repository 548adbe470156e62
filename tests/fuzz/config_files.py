"""Fuzzes user-written files: configuration in every format, ACL files, certificates and keys."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from random import Random

from regatta.base.errors import StartError
from regatta.base.pem import PemFile
from regatta.base.saved_text import NotText, decode
from regatta.config import FLAGS, load
from regatta.config.config_file import read_file
from regatta.config.file_formats import PARSERS, FormatError
from regatta.server.auth.subjects import subjects_in
from tests.fuzz.mutation import below, mutate_bytes, pick

TOKENS = (
    *(b"raft", b"node-id", b"tables.names", b"RAFT_NODE_ID", b"grants", b"rights", b"cn"),
    *(b"\n", b"\r", b"  ", b": ", b"=", b"[", b"]", b"{", b"}", b",", b"#", b"'", b'"', b"\\"),
    *(b"- ", b"~/a", b"$HOME", b"*", b"1GiB", b"1e9", b"1,000", b"read"),
    *(b"\xef\xbb\xbf", b"\xff\xfe", b"\0", b"\xe9"),
    *(b"-----BEGIN CERTIFICATE-----", b"-----END CERTIFICATE-----", b"-----BEGIN ", b"MIIB"),
    *(b"-----BEGIN PRIVATE KEY-----", b"-----END PRIVATE KEY-----", b"LS0tLS1CRUdJTi"),
)


def document(chance: Random) -> bytes:
    """Return a file of a few random tokens, sometimes mutated."""
    data = b"".join(pick(chance, TOKENS) for _ in range(below(chance, 25)))
    return mutate_bytes(chance, data) if chance.random() < 0.3 else data


@contextmanager
def files(directory: Path) -> Iterator[Callable[[Random], None]]:
    """Parse each input as every file type. It must load, or fail with a one-line error."""

    def run(chance: Random) -> None:
        data = document(chance)
        path = directory / f"config.{pick(chance, list(PARSERS))}"
        path.write_bytes(data)
        problem = ""
        try:
            source, warnings = read_file(FLAGS, path)
            load(source, warnings=warnings)
        except StartError as error:
            problem = f"{error}{error.remedy}"
        assert "\n" not in problem
        with suppress(FormatError, NotText):
            subjects_in(decode(data))
        found = PemFile(path)
        assert found.certificates or found.fault("certificate")
        assert found.keys or found.fault("private key")

    yield run
