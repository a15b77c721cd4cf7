"""Generate certificates, passwords and client files for a built-in cluster with TLS or SASL.

Compose passes the brokers' secrets into the containers. The client files are in a private temporary
directory outside the run folder, which is removed with the cluster.
"""

import base64
import secrets
import shutil
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import (
    AdminClient,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    pkcs12,
)
from tenacity import retry, retry_if_exception_type, stop_after_delay, wait_fixed

from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken
from harness.security.access import Access
from harness.security.certificates import loopback_identity

_FOLDER_PREFIX = "kafka-chaos-clients-"
_MODULES = "org.apache.kafka.common.security"
_SCRAM = {
    "SCRAM-SHA-256": ScramMechanism.SCRAM_SHA_256,
    "SCRAM-SHA-512": ScramMechanism.SCRAM_SHA_512,
}
_ITERATIONS = 4096
_TIMEOUT_S = 60.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Security:
    """The secrets of one built-in cluster.

    `broker` holds the brokers' secrets by name. `mechanism` is None without SASL.
    """

    folder: Path
    broker: Mapping[str, str]
    mechanism: str | None
    user: str
    password: str

    @property
    def client_properties(self) -> Path:
        return self.folder / "client.properties"

    @property
    def admin_properties(self) -> Path:
        """The client file to use before the clients' SCRAM user exists."""
        return self.folder / "admin.properties"

    def make_user(self, admin: Access) -> None:
        """Create the clients' SCRAM user, which needs running brokers (KIP-554)."""
        if self.mechanism is None or self.mechanism not in _SCRAM:
            return
        credential = ScramCredentialInfo(_SCRAM[self.mechanism], _ITERATIONS)
        change = UserScramCredentialUpsertion(self.user, credential, self.password.encode())
        client = AdminClient({**admin.config()})

        @retry(
            retry=retry_if_exception_type(KafkaException),
            stop=stop_after_delay(_TIMEOUT_S),
            wait=wait_fixed(0.5),
            reraise=True,
        )
        def upsert() -> None:
            (future,) = client.alter_user_scram_credentials([change]).values()
            future.result(timeout=_TIMEOUT_S)

        try:
            upsert()
        except KafkaException as error:
            reason: KafkaError = error.args[0]
            raise ClusterBroken(f"Cannot create the SCRAM user: {reason.str()}") from error

    def remove(self) -> None:
        shutil.rmtree(self.folder, ignore_errors=True)


def make_security(spec: ClusterSpec) -> Security | None:
    """Generate secrets for a cluster; None for a plaintext cluster."""
    if spec.security == "plaintext":
        return None
    folder = Path(tempfile.mkdtemp(prefix=_FOLDER_PREFIX))
    mechanism = spec.sasl.upper() if spec.security.startswith("sasl") else None
    admin, client = secrets.token_urlsafe(24), secrets.token_urlsafe(24)
    broker: dict[str, str] = {}
    settings: list[str] = []
    trust: list[str] = []
    if spec.security.endswith("ssl"):
        authority, store, password = _certificates()
        (folder / "ca.pem").write_bytes(authority)
        trust = [
            f"ssl.truststore.location={folder / 'ca.pem'}",
            "ssl.truststore.type=PEM",
        ]
        broker["keystore"] = base64.b64encode(store).decode()
        settings += [
            "ssl.keystore.location=/run/kafka-chaos/keystore.p12",
            "ssl.keystore.type=PKCS12",
            f"ssl.keystore.password={password}",
            f"ssl.key.password={password}",
        ]
    plain = f"{_MODULES}.plain.PlainLoginModule"
    scram = f"{_MODULES}.scram.ScramLoginModule"
    if mechanism:
        settings.append(f"sasl.enabled.mechanisms={','.join(dict.fromkeys(['PLAIN', mechanism]))}")
        users = f'user_admin="{admin}"'
        if mechanism == "PLAIN":
            users += f' user_client="{client}"'
        scram_module = "" if mechanism == "PLAIN" else f"  {scram} required;\n"
        broker["jaas"] = f"KafkaServer {{\n  {plain} required {users};\n{scram_module}}};\n"
    broker["properties"] = "".join(f"{line}\n" for line in settings)
    security = Security(
        folder=folder, broker=broker, mechanism=mechanism, user="client", password=client
    )

    def write(path: Path, user: str, password: str, sasl_mechanism: str | None) -> None:
        lines = [f"security.protocol={spec.security.upper()}", *trust]
        if sasl_mechanism:
            module = plain if sasl_mechanism == "PLAIN" else scram
            lines += [
                f"sasl.mechanism={sasl_mechanism}",
                f'sasl.jaas.config={module} required username="{user}" password="{password}";',
            ]
        path.write_text("".join(f"{line}\n" for line in lines), encoding="utf-8")

    write(security.client_properties, "client", client, mechanism)
    write(security.admin_properties, "admin", admin, mechanism and "PLAIN")
    return security


def _certificates() -> tuple[bytes, bytes, str]:
    """Return the CA certificate (PEM), the brokers' keystore (PKCS12) and its password.

    All brokers share a certificate, because clients reach all of them on 127.0.0.1.
    """
    own = loopback_identity("broker")
    password = secrets.token_urlsafe(24)
    store = pkcs12.serialize_key_and_certificates(
        b"broker",
        own.key,
        own.certificate,
        [own.authority],
        BestAvailableEncryption(password.encode()),
    )
    return own.authority.public_bytes(Encoding.PEM), store, password
