"""Certificates that change while the port is open: handshakes see the new ones, no call fails."""

import asyncio
import datetime
import logging
import os
import socket
import ssl
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any

import grpc
import pytest
import uvloop
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from regatta.server.net import tls, tls_context
from testing.waiting import TIMEOUT_S, wait_until_async
from tests.unit.server.net.nodes import node

Scenario = Callable[[], Coroutine[Any, Any, None]]
ECHO = "/test.Echo/Echo"


def run(scenario: Scenario) -> None:
    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))


# The key usage that clients require of a CA; Python does since 3.13.
SIGNS_CERTIFICATES = x509.KeyUsage(
    digital_signature=False,
    content_commitment=False,
    key_encipherment=False,
    data_encipherment=False,
    key_agreement=False,
    key_cert_sign=True,
    crl_sign=False,
    encipher_only=False,
    decipher_only=False,
)


class Authority:
    """Signs certificates for localhost, numbered from 1, all of which one client trusts."""

    def __init__(self, folder: Path) -> None:
        self.key = ec.generate_private_key(ec.SECP256R1())
        self.name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "authority")])
        self.file = folder / "authority.pem"
        own_key = x509.SubjectKeyIdentifier.from_public_key(self.key.public_key())
        signed = (
            self.builder(self.name, self.key.public_key(), 1_000_000)
            .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
            .add_extension(SIGNS_CERTIFICATES, critical=True)
            .add_extension(own_key, critical=False)
            .sign(self.key, hashes.SHA256())
        )
        self.file.write_bytes(signed.public_bytes(serialization.Encoding.PEM))

    def builder(self, subject: x509.Name, key: Any, number: int) -> x509.CertificateBuilder:
        now = datetime.datetime.now(datetime.UTC)
        day = datetime.timedelta(days=1)
        return x509.CertificateBuilder(self.name, subject, key, number, now - day, now + day)

    def issue(self, number: int, *, with_rsa: bool = False) -> tuple[bytes, bytes]:
        """Return certificate *number* and its key, as PEM."""
        key = (
            rsa.generate_private_key(public_exponent=65537, key_size=2048)
            if with_rsa
            else ec.generate_private_key(ec.SECP256R1())
        )
        subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "localhost")])
        names = x509.SubjectAlternativeName([x509.DNSName("localhost")])
        builder = self.builder(subject, key.public_key(), number)
        issuer = x509.AuthorityKeyIdentifier.from_issuer_public_key(self.key.public_key())
        signed = (
            builder.add_extension(names, critical=False)
            .add_extension(issuer, critical=False)
            .sign(self.key, hashes.SHA256())
        )
        return signed.public_bytes(serialization.Encoding.PEM), key.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.NoEncryption(),
        )


class Files:
    """The certificate and key files, with three ways to replace them."""

    def __init__(self, folder: Path, authority: Authority) -> None:
        self.folder, self.authority = folder, authority
        self.cert, self.key = folder / "tls.crt", folder / "tls.key"

    def write(self, number: int, *, with_rsa: bool = False) -> None:
        """Overwrite both files, one after the other, as cp does."""
        certificate, key = self.authority.issue(number, with_rsa=with_rsa)
        self.cert.write_bytes(certificate)
        self.key.write_bytes(key)

    def rename(self, number: int) -> None:
        """Replace each file by renaming a new one."""
        for path, data in zip((self.cert, self.key), self.authority.issue(number), strict=True):
            path.with_suffix(".new").write_bytes(data)
            path.with_suffix(".new").rename(path)

    def swing_link(self, number: int) -> None:
        """Switch one symlink to a directory with both files, as Kubernetes does."""
        folder = self.folder / f"..{number}"
        folder.mkdir()
        for path, data in zip((self.cert, self.key), self.authority.issue(number), strict=True):
            (folder / path.name).write_bytes(data)
            if not path.is_symlink():
                path.symlink_to(Path("..data", path.name))
        fresh = self.folder / "..data_tmp"
        fresh.symlink_to(folder.name)
        os.rename(fresh, self.folder / "..data")


@pytest.fixture(scope="module")
def authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    return Authority(tmp_path_factory.mktemp("authority"))


@pytest.fixture
def files(tmp_path: Path, authority: Authority) -> Files:
    return Files(tmp_path, authority)


@pytest.fixture
def checked_always(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tls, "check_interval_s", 0.0)


class Client:
    """Performs handshakes with a port, and returns the serial number of its certificate."""

    def __init__(self, authority: Authority, version: ssl.TLSVersion | None = None) -> None:
        self.context = ssl.create_default_context(cafile=str(authority.file))
        if version is not None:
            self.context.maximum_version = version
        self.session: ssl.SSLSession | None = None
        self.reused: bool | None = False

    def shake(self, port: int) -> int:
        """Return the certificate's serial number. This blocks, so call it in a thread."""
        with (
            socket.create_connection(("127.0.0.1", port), timeout=TIMEOUT_S) as bare,
            self.context.wrap_socket(
                bare, server_hostname="localhost", session=self.session
            ) as secured,
        ):
            # TLS 1.3 tickets arrive with the first response.
            secured.sendall(b"GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n")
            while secured.recv(4096):
                pass
            self.session, self.reused = secured.session, secured.session_reused
            shown = secured.getpeercert()
            assert shown is not None
            return int(str(shown["serialNumber"]), 16)

    async def number(self, port: int) -> int:
        return await asyncio.to_thread(self.shake, port)


@pytest.mark.usefixtures("checked_always")
@pytest.mark.parametrize("manner", [Files.write, Files.rename, Files.swing_link])
@pytest.mark.long
def test_no_call_fails_while_the_certificate_is_replaced_twenty_times(
    files: Files, authority: Authority, manner: Callable[[Files, int], None]
) -> None:
    async def scenario() -> None:
        manner(files, 1)
        async with node(tls_context(files.cert, files.key)) as n:
            credentials = grpc.ssl_channel_credentials(authority.file.read_bytes())
            done = asyncio.Event()
            counts = {"old": 0, "new": 0}

            def channel() -> grpc.aio.Channel:
                options = (("grpc.use_local_subchannel_pool", 1), ("grpc.enable_retries", 0))
                return grpc.aio.secure_channel(f"localhost:{n.port}", credentials, options)

            async def call(through: grpc.aio.Channel, kind: str) -> None:
                echo: Any = through.unary_unary(ECHO)
                assert await echo(b"hello", timeout=TIMEOUT_S) == b"hello"
                counts[kind] += 1

            async def use_one_connection() -> None:
                async with channel() as through:
                    while not done.is_set():
                        await call(through, "old")

            async def use_new_connections() -> None:
                while not done.is_set():
                    async with channel() as through:
                        await call(through, "new")

            load = [asyncio.create_task(use_one_connection()) for _ in range(4)]
            load += [asyncio.create_task(use_new_connections()) for _ in range(2)]
            seen = [await Client(authority).number(n.port)]
            for number in range(2, 22):
                await asyncio.to_thread(manner, files, number)
                before = dict(counts)
                await wait_until_async(
                    lambda before=before: not any(counts[kind] == before[kind] for kind in before)
                )
                seen.append(await Client(authority).number(n.port))
            done.set()
            await asyncio.gather(*load)
            assert seen == list(range(1, 22))
            assert counts["old"] > 20
            assert counts["new"] > 20

    run(scenario)


@pytest.mark.usefixtures("checked_always")
def test_half_replaced_pair_is_ignored_and_logged_once(
    files: Files, authority: Authority, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO, "regatta.cert")

    async def scenario() -> None:
        files.write(1)
        async with node(tls_context(files.cert, files.key)) as n:
            certificate, key = authority.issue(2)
            files.cert.write_bytes(certificate)
            for _ in range(3):
                assert await Client(authority).number(n.port) == 1
            assert [record.getMessage() for record in caplog.records] == [
                "keeping the previous certificate: "
                f"the key {files.key} does not match the certificate {files.cert}"
            ]
            files.key.write_bytes(key)
            assert await Client(authority).number(n.port) == 2
            assert await Client(authority).number(n.port) == 2
            assert [record.getMessage() for record in caplog.records[1:]] == [
                f"reloaded the certificate: {files.cert}"
            ]

    run(scenario)


@pytest.mark.usefixtures("checked_always")
@pytest.mark.parametrize(
    ("damage", "reason"),
    [
        (lambda files: files.key.unlink(), "cannot read {key}: No such file or directory"),
        (lambda files: files.cert.write_bytes(b""), "{cert} is not a PEM certificate"),
        (lambda files: files.key.write_bytes(b"\xff\0"), "{key} is not a PEM private key"),
        (
            lambda files: files.cert.write_bytes(files.cert.read_bytes()[:300]),
            "{cert} is not a PEM certificate: a line with BEGIN or END is damaged or missing",
        ),
    ],
    ids=["gone", "empty", "nonsense", "cut"],
)
def test_unreadable_files_keep_previous_certificate(
    files: Files,
    authority: Authority,
    caplog: pytest.LogCaptureFixture,
    damage: Callable[[Files], object],
    reason: str,
) -> None:
    async def scenario() -> None:
        files.write(1)
        async with node(tls_context(files.cert, files.key)) as n:
            damage(files)
            assert await Client(authority).number(n.port) == 1
            (line,) = [record.getMessage() for record in caplog.records]
            expected = reason.format(cert=files.cert, key=files.key)
            assert line.startswith(f"keeping the previous certificate: {expected}")
            files.write(2)
            assert await Client(authority).number(n.port) == 2

    run(scenario)


@pytest.mark.long
@pytest.mark.usefixtures("checked_always")
@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_certificate_with_another_key_type_replaces_old_one(
    files: Files, authority: Authority, version: ssl.TLSVersion
) -> None:
    async def scenario() -> None:
        files.write(1)
        async with node(tls_context(files.cert, files.key)) as n:
            for number, with_rsa in ((2, True), (3, False), (4, True)):
                files.write(number, with_rsa=with_rsa)
                assert await Client(authority, version).number(n.port) == number

    run(scenario)


def test_files_are_checked_at_most_once_per_interval(
    files: Files, authority: Authority, monkeypatch: pytest.MonkeyPatch
) -> None:
    looks = 0
    stat = tls.stamp

    def counted(path: Path) -> tls.Stamp | None:
        nonlocal looks
        looks += 1
        return stat(path)

    async def scenario() -> None:
        files.write(1)
        monkeypatch.setattr(tls, "check_interval_s", 60.0)
        async with node(tls_context(files.cert, files.key)) as n:
            monkeypatch.setattr(tls, "stamp", counted)
            for _ in range(5):
                assert await Client(authority).number(n.port) == 1
            assert looks == 0
            files.write(2)
            monkeypatch.setattr(tls, "check_interval_s", 0.0)
            assert await Client(authority).number(n.port) == 2
            assert looks == 2
            monkeypatch.setattr(tls, "check_interval_s", 60.0)
            for _ in range(5):
                assert await Client(authority).number(n.port) == 2
            assert looks == 2

    run(scenario)


@pytest.mark.usefixtures("checked_always")
@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_sessions_are_resumed_after_certificate_replacement(
    files: Files, authority: Authority, version: ssl.TLSVersion
) -> None:
    async def scenario() -> None:
        files.write(1)
        async with node(tls_context(files.cert, files.key)) as n:
            client = Client(authority, version)
            await client.number(n.port)
            assert not client.reused
            await client.number(n.port)
            assert client.reused
            files.write(2)
            for _ in range(3):
                await client.number(n.port)
                assert client.reused
            assert await Client(authority, version).number(n.port) == 2

    run(scenario)
