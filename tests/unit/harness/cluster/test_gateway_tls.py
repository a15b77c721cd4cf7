"""The gateway's process between a client and a broker with TLS, and the files for its clients."""

import asyncio
import ssl
from contextlib import asynccontextmanager
from pathlib import Path

import javaproperties
import pytest
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from harness.cluster.gateway import Gateway, OwnNames
from harness.core.secrets.masking import Masks
from harness.security import client_files
from harness.security.access import Access
from harness.security.certificates import loopback_identity
from harness.security.client_files import PROPERTIES, with_credentials, write_client_files
from tests.unit.harness.gateway.bench import LOOPBACK, NODE, Client, run, until, written

HUSH = "hush-hush-19"
LIBRDKAFKA = f"""
ssl.ca.location=broker-ca.pem
sasl.mechanisms=PLAIN
sasl.username=alice
sasl.password={HUSH}
"""
JAVA = f"""
ssl.truststore.location=broker-ca.pem
ssl.truststore.type=PEM
sasl.mechanism=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
  username="alice" password="{HUSH}";
"""


@pytest.fixture
def folder(tmp_path):
    """It has NAME.pem, NAME.key and NAME-ca.pem for a broker, a client and a stranger."""
    for name in ("broker", "client", "stranger"):
        own = loopback_identity(name)
        key = own.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
        (tmp_path / f"{name}.key").write_bytes(key)
        (tmp_path / f"{name}.pem").write_bytes(own.certificate.public_bytes(Encoding.PEM))
        (tmp_path / f"{name}-ca.pem").write_bytes(own.authority.public_bytes(Encoding.PEM))
    return tmp_path


def access_with(folder, text):
    (folder / "user.properties").write_text(text)
    return Access("", "user.properties", str(folder))


def broker_context(folder, *, requires_certificate=False):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "broker.pem", folder / "broker.key")
    if requires_certificate:
        context.load_verify_locations(folder / "client-ca.pem")
        context.verify_mode = ssl.CERT_REQUIRED
    return context


@asynccontextmanager
async def gateway_before(bench, folder, settings):
    """Yield the gateway, and a function that writes through it with a client's TLS context."""
    access = access_with(folder, f"security.protocol=SSL\n{settings}")
    gateway = await asyncio.to_thread(Gateway, {NODE: (LOOPBACK, bench.broker.port)}, access)
    try:
        _, port = gateway.open(OwnNames(prefix="run-"), is_restricted=True).addresses()[NODE]
        bench.broker.topics = {"t": 1, "run-t": 1}

        async def write(authority, *identity):
            context = ssl.create_default_context(cafile=authority)
            if identity:
                context.load_cert_chain(*identity)
            client = Client(*await bench.connect(port=port, tls=context))
            assert (await client.call("Metadata", 12))["Brokers"][0]["Port"] == port
            await client.call("Produce", 9, **written())

        yield gateway, write
    finally:
        await asyncio.to_thread(gateway.close)


def test_a_client_trusts_the_authority_of_the_run_instead_of_the_broker_s(folder):
    async def test(bench):
        async with gateway_before(bench, folder, "ssl.ca.location=broker-ca.pem") as (own, write):
            await write(own.variables["KAFKA_SSL_CA_LOCATION"])
            with pytest.raises(ssl.SSLCertVerificationError):
                await write(folder / "broker-ca.pem")
            own.require_intact()

        assert bench.broker.appended == [("run-t", 0)]
        assert not any(Path(path).exists() for path in own.variables.values())

    run(test, broker_tls=broker_context(folder))


def test_a_broker_with_another_authority_gets_no_request(folder):
    async def test(bench):
        async with gateway_before(bench, folder, "ssl.ca.location=stranger-ca.pem") as (own, write):
            with pytest.raises(ConnectionError):
                await write(own.variables["KAFKA_SSL_CA_LOCATION"])
            await until(own.warnings)

            assert "does not trust a broker" in own.warnings()[0]
            assert bench.seen == []

    run(test, broker_tls=broker_context(folder))


def test_only_a_client_with_the_user_s_certificate_can_act_with_it(folder):
    settings = (
        "ssl.ca.location=broker-ca.pem\n"
        "ssl.certificate.location=client.pem\nssl.key.location=client.key"
    )

    async def test(bench):
        async with gateway_before(bench, folder, settings) as (own, write):
            authority, *identity = (
                own.variables[f"KAFKA_SSL_{part}_LOCATION"] for part in ("CA", "CERTIFICATE", "KEY")
            )
            for other in ((), (folder / "stranger.pem", folder / "stranger.key")):
                with pytest.raises((OSError, EOFError)):
                    await write(authority, *other)
            assert bench.seen == []

            await write(authority, *identity)

            assert bench.broker.appended == [("run-t", 0)]
            assert Path(identity[1]).parent.stat().st_mode & 0o077 == 0

    run(test, broker_tls=broker_context(folder, requires_certificate=True))


@pytest.mark.parametrize(
    ("text", "key"),
    [(JAVA, "ssl.truststore.location"), (LIBRDKAFKA, "ssl.ca.location")],
    ids=["java", "librdkafka"],
)
def test_the_properties_keep_their_dialect_and_get_the_other_authority(folder, text, key):
    text = f"security.protocol=SASL_SSL\nlinger.ms=7{text}"
    access, authority = access_with(folder, text), (folder / "stranger-ca.pem").read_text()
    (folder / "run").mkdir()

    path, variables = write_client_files(access, authority, folder / "run")

    assert variables == {PROPERTIES: path, "KAFKA_SSL_CA_LOCATION": str(folder / "run" / "ca.pem")}
    assert javaproperties.loads(Path(path).read_text()) == javaproperties.loads(text) | {
        key: variables["KAFKA_SSL_CA_LOCATION"]
    }
    assert Access("", path).security() == access.security() | {"ssl.ca.pem": authority}


@pytest.mark.parametrize("text", [JAVA, LIBRDKAFKA], ids=["java", "librdkafka"])
def test_the_password_is_only_in_the_variables_that_are_not_stored(folder, text, monkeypatch):
    monkeypatch.setattr(client_files, "MASKS", masks := Masks())
    access = access_with(folder, f"security.protocol=SASL_SSL{text}")
    _, stored = write_client_files(access, (folder / "stranger-ca.pem").read_text(), folder)

    given = with_credentials(stored)

    assert HUSH not in repr(stored)
    assert given == stored | {
        "KAFKA_SECURITY_PROTOCOL": "SASL_SSL",
        "KAFKA_SASL_MECHANISM": "PLAIN",
        "KAFKA_SASL_USERNAME": "alice",
        "KAFKA_SASL_PASSWORD": HUSH,
    }
    assert masks._names == {HUSH: "KAFKA_SASL_PASSWORD"}


def test_a_client_gets_neither_the_real_brokers_nor_escapes_that_kcat_would_keep(tmp_path):
    login = "security.protocol=SASL_PLAINTEXT\nsasl.mechanisms=PLAIN\nsasl.username=a\n"
    login += "sasl.password=b+c:/d#==\n"
    access = access_with(tmp_path, f"bootstrap.servers=real:9092\n{login}")

    path, variables = write_client_files(access, "", tmp_path)

    assert (Path(path).read_text(), variables) == (login, {PROPERTIES: path})
    assert write_client_files(Access(""), "", tmp_path) == (None, {})
    assert with_credentials({}) == {}
