"""Certificates and keys are accepted in the forms in which users save and concatenate them."""

import ssl
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from regatta_client import credentials
from testing.daemon import Certificate


@pytest.fixture(scope="module")
def made(tmp_path_factory: pytest.TempPathFactory) -> Certificate:
    return Certificate.make(tmp_path_factory.mktemp("certificate"))


SAVED: dict[str, Callable[[str], bytes]] = {
    "byte-order mark": lambda text: text.encode("utf-8-sig"),
    "UTF-16": lambda text: text.encode("utf-16"),
    "CR LF": lambda text: text.replace("\n", "\r\n").encode(),
    "CR": lambda text: text.replace("\n", "\r").encode(),
    "no last line end": lambda text: text.rstrip().encode(),
    "indented": lambda text: "".join(f"    {line}\n" for line in text.splitlines()).encode(),
    "words around it": lambda text: f"Issuer: Größe\n{text}\n# end".encode(),
}


@pytest.mark.parametrize("save", SAVED.values(), ids=SAVED)
def test_pem_file_is_read_in_any_common_format(
    made: Certificate, tmp_path: Path, save: Callable[[str], bytes]
) -> None:
    for path, kind in (
        (made.certificate_path, credentials.CERTIFICATE),
        (made.key_path, credentials.KEY),
    ):
        (tmp_path / "saved").write_bytes(save(path.read_text()))
        assert credentials.read(tmp_path / "saved", "ca", kind) == path.read_bytes()


def test_pem_blocks_need_no_newline_between_them(made: Certificate, tmp_path: Path) -> None:
    certificate, key = made.certificate_path.read_text(), made.key_path.read_text()
    (tmp_path / "both").write_text(certificate.rstrip() + key)
    assert (
        credentials.read(tmp_path / "both", "cert", credentials.CERTIFICATE) == certificate.encode()
    )
    assert credentials.read(tmp_path / "both", "key", credentials.KEY) == key.encode()


@pytest.mark.long
def test_unusable_pem_file_is_reported_with_remedy(made: Certificate, tmp_path: Path) -> None:
    binary, locked, old = (tmp_path / name for name in ("binary", "locked", "old"))
    binary.write_bytes(ssl.PEM_cert_to_DER_cert(made.certificate_path.read_text()))
    for target, traditional in ((locked, []), (old, ["-traditional"])):
        words = ["openssl", "pkey", "-in", made.key_path, "-aes256", "-passout", "pass:x"]
        subprocess.run([*words, *traditional, "-out", target], check=True)
    for path, kind, said in (
        (
            binary,
            credentials.CERTIFICATE,
            "is not a PEM certificate, but DER or PFX: convert it with",
        ),
        (locked, credentials.KEY, "is encrypted with a passphrase: decrypt it with `openssl pkey"),
        (old, credentials.KEY, "is encrypted with a passphrase: decrypt it with `openssl pkey"),
        (
            made.key_path,
            credentials.CERTIFICATE,
            "is a private key, where the certificate should be",
        ),
        (Path("/dev/null"), credentials.CERTIFICATE, "is not a PEM certificate"),
    ):
        with pytest.raises(ValueError, match=f"^`cert`: {path} {said}"):
            credentials.read(path, "cert", kind)
