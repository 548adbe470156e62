"""Tests each kind of user-written file in every encoding and line ending that editors produce.

The node either reads the same content, or reports an error that names the cause.
"""

import codecs
from collections.abc import Callable
from hashlib import sha256
from itertools import product
from pathlib import Path
from typing import Any

import pytest

from regatta.base.errors import StartError
from regatta.config import FLAGS
from regatta.config.config_file import read_file
from regatta.config.token import read_token
from regatta.server.auth.acl_file import read_subjects
from regatta.server.net.served_certificate import validity
from regatta.server.net.tls import tls_context
from regatta.tables.kv._permissions import PERMISSIONS
from tests.unit.server.net.nodes import write_certificate

Reader = Callable[[Path], Any]
ENCODINGS = {
    "UTF-8": (b"", "utf-8"),
    "UTF-8 with a mark (Notepad, Excel)": (codecs.BOM_UTF8, "utf-8"),
    "UTF-16 (PowerShell 5, Notepad's Unicode)": (codecs.BOM_UTF16_LE, "utf-16-le"),
    "UTF-16, big-endian": (codecs.BOM_UTF16_BE, "utf-16-be"),
    "UTF-32": (codecs.BOM_UTF32_LE, "utf-32-le"),
}
ENDS = {"LF": "\n", "CR LF": "\r\n", "CR": "\r"}
SHAPES: dict[str, Callable[[str], str]] = {
    "unchanged": lambda text: text,
    "no final line ending": lambda text: text.rstrip("\n"),
    "empty lines around it": lambda text: f"\n\n{text}\n\n",
    "spaces at the ends of lines": lambda text: text.replace("\n", "  \n"),
    "concatenated (copy a+b)": lambda text: f"\n\ufeff{text}\x1a",
}
WAYS = {
    f"{encoding}, {end}, {shape}": (*ENCODINGS[encoding], ENDS[end], SHAPES[shape])
    for encoding, end, shape in product(ENCODINGS, ENDS, SHAPES)
}
TOKEN = "sesame"


def settings_in(path: Path) -> Any:
    source, warnings = read_file(FLAGS, path)
    assert warnings == []
    values = FLAGS.resolve(source)
    return {name: values[name] for name in values.given}


def permissions_in(path: Path) -> Any:
    permissions = read_subjects(path).tokens[sha256(TOKEN.encode()).digest()]
    return permissions.subject, permissions.allows(
        PERMISSIONS["read"], "größe".encode(), b"a", b"b"
    )


def context_of(certificate: Path, key: Path) -> Any:
    return validity(tls_context(certificate, key, certificate))


SETTINGS = {
    "raft.node-id": 2,
    "raft.wal-dir": "/größe",
    "tables.names": ("a", "b"),
    "memberlist.cluster-name": "kv",
}
SAMPLES: dict[str, tuple[str, Reader, Any]] = {
    "yaml": (
        "# ours\nraft:\n  node-id: 2\n  wal-dir: /größe\n"
        "tables.names:\n  - a\n  - b\nmemberlist.cluster-name: kv\n",
        settings_in,
        SETTINGS,
    ),
    "json": (
        '{"raft": {"node-id": 2,\n"wal-dir": "/größe"},\n'
        '"tables.names": ["a", "b"],\n"memberlist.cluster-name": "kv"}\n',
        settings_in,
        SETTINGS,
    ),
    "toml": (
        "# ours\nmemberlist.cluster-name = 'kv'\ntables.names = ['a',\n'b']\n"
        "[raft]\nnode-id = 2\nwal-dir = '/größe'\n",
        settings_in,
        SETTINGS,
    ),
    "ini": (
        "; ours\ntables.names = a, b\n[raft]\nnode-id = 2\nwal-dir = /größe\n"
        "[memberlist]\ncluster-name = kv\n",
        settings_in,
        SETTINGS,
    ),
    "env": (
        "# ours\nRAFT_NODE_ID=2\nexport RAFT_WAL_DIR=/größe\nTABLES_NAMES='a,b'\n"
        "MEMBERLIST_CLUSTER_NAME=kv\n",
        settings_in,
        SETTINGS,
    ),
    "properties": (
        "! ours\nraft.node-id=2\nraft.wal-dir=/größe\ntables.names=a,\\\n  b\n"
        "memberlist.cluster-name kv\n",
        settings_in,
        SETTINGS,
    ),
    "rights": (
        f"# ours\nada:\n  token-sha256: {sha256(TOKEN.encode()).hexdigest()}\n"
        "  grants:\n    - rights: read\n      table: größe\n",
        permissions_in,
        ("ada", True),
    ),
    "token": (f"{TOKEN}\n", lambda path: read_token(str(path), "--tables.token-filename"), TOKEN),
}


def saved(path: Path, text: str, way: str) -> Path:
    """Write *text* to *path* in one of WAYS, and return the path."""
    mark, encoding, end, shape = WAYS[way]
    path.write_bytes(mark + shape(text).replace("\n", end).encode(encoding))
    return path


def differences(read: Callable[[str], Any], expected: Any) -> dict[str, Any]:
    """Return the results that differ from *expected*, by entry of WAYS."""
    found: dict[str, Any] = {}
    for way in WAYS:
        try:
            result = read(way)
        except StartError as error:
            result = str(error)
        if result != expected:
            found[way] = result
    return found


@pytest.mark.parametrize("kind", SAMPLES)
@pytest.mark.quick_cases(2)
def test_content_is_independent_of_encoding_and_line_endings(tmp_path: Path, kind: str) -> None:
    text, read, expected = SAMPLES[kind]
    if "\\\n" in text:  # in Java properties, a continuation backslash must end the line
        text = text.replace("a,\\\n  b", "a, b")
    path = tmp_path / f"config.{kind}"
    assert differences(lambda way: read(saved(path, text, way)), expected) == {}


@pytest.mark.long
def test_pem_files_are_independent_of_encoding_and_line_endings(tmp_path: Path) -> None:
    certificate, key = write_certificate(tmp_path)
    expected = context_of(certificate, key)
    texts = certificate.read_text(), key.read_text()
    paths = tmp_path / "saved.crt", tmp_path / "saved.key"

    def read(way: str) -> Any:
        return context_of(*(saved(*one, way) for one in zip(paths, texts, strict=True)))

    assert differences(read, expected) == {}


@pytest.mark.parametrize("kind", [kind for kind in SAMPLES if kind != "token"])
@pytest.mark.parametrize(
    ("encoding", "cause"),
    [("cp1252", "it is not UTF-8 (line "), ("utf-16-le", "like UTF-16 without a byte-order mark")],
)
def test_undetectable_encoding_is_rejected_with_cause(
    tmp_path: Path, kind: str, encoding: str, cause: str
) -> None:
    text, read, _ = SAMPLES[kind]
    path = tmp_path / f"config.{kind}"
    path.write_bytes((text if "cp" in encoding else text.replace("ö", "o")).encode(encoding))
    with pytest.raises(StartError) as caught:
        read(path)
    assert cause in str(caught.value)
