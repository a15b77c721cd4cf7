"""Makes a certificate authority, and a certificate that it has signed for the loopback."""

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from ipaddress import IPv4Address

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

_VALIDITY = timedelta(days=30)


@dataclass(frozen=True, slots=True, kw_only=True)
class LoopbackIdentity:
    """The authority's key is gone, so it signs nothing else."""

    authority: x509.Certificate
    certificate: x509.Certificate
    key: ec.EllipticCurvePrivateKey


def loopback_identity(server: str) -> LoopbackIdentity:
    now = datetime.now(UTC)
    authority_key, key = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))

    def name(role: str) -> x509.Name:
        return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, f"kafka-chaos {role}")])

    def draft(role: str, public: ec.EllipticCurvePublicKey) -> x509.CertificateBuilder:
        issuer = x509.AuthorityKeyIdentifier.from_issuer_public_key(authority_key.public_key())
        return (
            x509.CertificateBuilder()
            .subject_name(name(role))
            .issuer_name(name("authority"))
            .public_key(public)
            .serial_number(x509.random_serial_number())
            .not_valid_before(now - timedelta(days=1))
            .not_valid_after(now + _VALIDITY)
            # Python 3.13 requires these two and the key usage.
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(public), critical=False)
            .add_extension(issuer, critical=False)
        )

    signs_certificates = x509.KeyUsage(*(bit == "1" for bit in "000001000"))
    authority = (
        draft("authority", authority_key.public_key())
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .add_extension(signs_certificates, critical=True)
    )
    hosts = [x509.DNSName("localhost"), x509.IPAddress(IPv4Address("127.0.0.1"))]
    certificate = draft(server, key.public_key()).add_extension(
        x509.SubjectAlternativeName(hosts), critical=False
    )
    return LoopbackIdentity(
        authority=authority.sign(authority_key, hashes.SHA256()),
        certificate=certificate.sign(authority_key, hashes.SHA256()),
        key=key,
    )
