"""Self-signed test certificates that are valid for a day."""

from __future__ import annotations

from datetime import timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import NameOID

from hexhub.clock import utc_now


def write(folder: Path, host: str, name: str = "hub", *more: str) -> tuple[Path, Path]:
    """Write a certificate for one or more hosts and its key, and return their paths."""
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, host)])
    now = utc_now()
    created = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - timedelta(minutes=1))
        .not_valid_after(now + timedelta(days=1))
        .add_extension(
            x509.SubjectAlternativeName([x509.DNSName(each) for each in (host, *more)]),
            critical=False,
        )
        .sign(key, SHA256())
    )
    certificate_file, key_file = folder / f"{name}.pem", folder / f"{name}.key"
    certificate_file.write_bytes(created.public_bytes(Encoding.PEM))
    key_file.write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    return certificate_file, key_file


def write_with_authority(folder: Path, *hosts: str, issuer="test CA") -> tuple[Path, Path, Path]:
    """The paths of a new authority, a certificate that it issued, and that certificate's key.

    Erlang rejects a self-signed server certificate, even a trusted one.
    """
    authority_key, key = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))

    def issue(name, subject_key, extension):
        subject, signer = (
            x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, each)]) for each in (name, issuer)
        )
        start, end = utc_now() - timedelta(minutes=1), utc_now() + timedelta(days=1)
        builder = x509.CertificateBuilder(
            signer, subject, subject_key.public_key(), x509.random_serial_number(), start, end
        )
        signed = builder.add_extension(extension, critical=False).sign(authority_key, SHA256())
        return signed.public_bytes(Encoding.PEM)

    files = folder / "authority.pem", folder / "server.pem", folder / "server.key"
    files[0].write_bytes(issue(issuer, authority_key, x509.BasicConstraints(True, None)))
    files[1].write_bytes(
        issue(hosts[0], key, x509.SubjectAlternativeName(map(x509.DNSName, hosts)))
    )
    files[2].write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    return files
