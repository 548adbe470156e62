"""Creates CAs and certificates: X.509 with ECDSA keys on P-256, which all clients support."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path
from typing import Self

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from regatta.base.errors import StartError
from regatta.base.pem import PemFile

FOR_SERVERS, FOR_CLIENTS = ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH
# Certificates are backdated by this much, for clients with slow clocks.
clock_skew_max = timedelta(days=1)


@dataclass(frozen=True)
class Issued:
    """A certificate and its key."""

    certificate: x509.Certificate
    key: ec.EllipticCurvePrivateKey

    @classmethod
    def read(cls, cert_file: Path, key_file: Path) -> Self:
        """Read the certificate and key of a CA. Raises StartError."""
        try:
            # A file without a certificate yields an empty string, which the parser rejects.
            certificate = x509.load_pem_x509_certificate(
                "".join(PemFile(cert_file).certificates).encode()
            )
            key = serialization.load_pem_private_key("".join(PemFile(key_file).keys).encode(), None)
        except OSError as error:
            remedy = "Create a CA with `regatta cert ca`, or give its location with --dir."
            raise StartError(f"cannot read {error.filename}: {error.strerror}", remedy) from None
        except (ValueError, TypeError):
            problem = f"{cert_file} and {key_file} are not a certificate and an unencrypted key"
            raise StartError(problem, "Use the files that `regatta cert ca` created.") from None
        if not isinstance(key, ec.EllipticCurvePrivateKey):
            raise StartError(
                f"{key_file} is not an ECDSA key", "Create a CA with `regatta cert ca`."
            )
        if certificate.public_key() != key.public_key():
            raise StartError(f"the key {key_file} does not match the certificate {cert_file}")
        return cls(certificate, key)

    @property
    def certificate_pem(self) -> bytes:
        """The certificate as PEM."""
        return self.certificate.public_bytes(serialization.Encoding.PEM)

    @property
    def key_pem(self) -> bytes:
        """The key as PEM, not encrypted."""
        return self.key.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.NoEncryption(),
        )


def make_authority(common_name: str, days: int) -> Issued:
    """Return a new CA. The certificates that it issues cannot sign other certificates."""
    key = ec.generate_private_key(ec.SECP256R1())
    builder = new_builder(common_name, days, key, None)
    builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
    builder = builder.add_extension(key_usage(signs=True), critical=True)
    return Issued(builder.sign(key, hashes.SHA256()), key)


def issue(
    common_name: str,
    hosts: Sequence[str],
    uses: Sequence[x509.ObjectIdentifier],
    days: int,
    authority: Issued | None,
) -> Issued:
    """Return a new certificate for *hosts* (names or addresses), self-signed if there is no CA.

    It expires no later than its CA. Raises ValueError for an invalid host name.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    builder = new_builder(common_name, days, key, authority)
    builder = builder.add_extension(
        x509.BasicConstraints(ca=False, path_length=None), critical=True
    )
    builder = builder.add_extension(key_usage(signs=False), critical=True)
    builder = builder.add_extension(x509.ExtendedKeyUsage(uses), critical=False)
    if hosts:
        names = x509.SubjectAlternativeName([host_name(host) for host in hosts])
        builder = builder.add_extension(names, critical=False)
    return Issued(builder.sign(authority.key if authority else key, hashes.SHA256()), key)


def new_builder(
    common_name: str, days: int, key: ec.EllipticCurvePrivateKey, authority: Issued | None
) -> x509.CertificateBuilder:
    """Return a builder with the fields common to all certificates: names, keys and validity."""
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])
    signer = authority.key.public_key() if authority else key.public_key()
    now = datetime.now(UTC)
    end = now + timedelta(days=days)
    if authority is not None:
        end = min(end, authority.certificate.not_valid_after_utc)
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(authority.certificate.subject if authority else subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - clock_skew_max)
        .not_valid_after(end)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(signer), critical=False)
    )


def key_usage(*, signs: bool) -> x509.KeyUsage:
    """Return the key usage: signing certificates, or TLS handshakes."""
    return x509.KeyUsage(
        digital_signature=not signs,
        key_cert_sign=signs,
        crl_sign=signs,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def host_name(text: str) -> x509.GeneralName:
    """Return a host name or address as an X.509 name. Raises ValueError."""
    try:
        return x509.IPAddress(ip_address(text))
    except ValueError:
        return x509.DNSName(text)
