"""Every kind of truststore and keystore gives the same PEM text."""

import tempfile
from contextlib import suppress
from random import Random

import pytest
from confluent_kafka import Producer
from cryptography.hazmat.primitives import serialization

from harness.core.errors import UsageError
from harness.security.client_properties import read_client_properties
from harness.security.tls import verifying_context
from tests.key_stores import KEY_PASSWORD, STORE_PASSWORD, write_stores

JKS = {
    "ssl.keystore.location": "own.jks",
    "ssl.keystore.password": STORE_PASSWORD,
    "ssl.key.password": KEY_PASSWORD,
    "ssl.truststore.location": "trust.jks",
}
PKCS12 = {
    "ssl.keystore.location": "own.p12",
    "ssl.keystore.password": STORE_PASSWORD,
    "ssl.truststore.location": "trust.p12",
    "ssl.truststore.password": STORE_PASSWORD,
}


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    path = tmp_path_factory.mktemp("stores")
    write_stores(path)
    return path


def read(folder, settings):
    lines = (f"{name}={value}\n" for name, value in settings.items())
    (folder / "client.properties").write_text("security.protocol=ssl\n" + "".join(lines))
    return read_client_properties(folder / "client.properties")


def test_jks_and_pkcs12_are_detected_whatever_their_declared_type(folder):
    config = read(folder, JKS | {"ssl.keystore.type": "PKCS12"})

    assert config["ssl.ca.pem"] == (folder / "ca.pem").read_text()
    assert config["ssl.key.pem"].startswith("-----BEGIN PRIVATE KEY-----")
    assert config == read(folder, PKCS12 | {"ssl.truststore.type": "JKS"})


def test_inline_pem_needs_no_line_breaks(folder):
    config = read(folder, JKS)
    inline = {
        "ssl.truststore.certificates": config["ssl.ca.pem"],
        "ssl.keystore.certificate.chain": config["ssl.certificate.pem"],
        "ssl.keystore.key": config["ssl.key.pem"],
    }

    assert read(folder, {k: v.strip().replace("\n", " \\\n ") for k, v in inline.items()}) == config


@pytest.mark.parametrize("form", ["PKCS8", "TraditionalOpenSSL"])
def test_librdkafkas_names_with_an_encrypted_key(folder, form):
    config = read(folder, JKS)
    key = serialization.load_pem_private_key(config["ssl.key.pem"].encode(), None)
    encryption = serialization.BestAvailableEncryption(b"hush")
    (folder / "own.key").write_bytes(
        key.private_bytes(
            serialization.Encoding.PEM, getattr(serialization.PrivateFormat, form), encryption
        )
    )
    (folder / "own.crt").write_text(config["ssl.certificate.pem"])
    settings = {
        "ssl.ca.location": "ca.pem",
        "ssl.certificate.location": "own.crt",
        "ssl.key.location": "own.key",
        "ssl.key.password": "hush",
    }

    assert read(folder, settings) == config


def test_clients_load_the_converted_key_and_leave_no_file(folder, tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    config = read(folder, JKS)

    Producer(config)
    verifying_context(config)

    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("settings", "sentence"),
    [
        (JKS | {"ssl.keystore.password": "other-hush"}, "store password is wrong"),
        (JKS | {"ssl.key.password": "other-hush"}, "ssl.key.password"),
        (PKCS12 | {"ssl.truststore.password": "other-hush"}, "password is missing or wrong"),
        ({"ssl.certificate.location": "ca.pem"}, "there is no private key"),
    ],
)
def test_a_wrong_password_or_missing_key_is_an_error(folder, settings, sentence):
    with pytest.raises(UsageError, match=sentence) as error:
        read(folder, settings)

    assert "hush" not in str(error.value)


@pytest.mark.parametrize("name", ["own.jks", "trust.jks", "own.p12", "trust.p12", "ca.pem"])
@pytest.mark.parametrize("store", ["keystore", "truststore"])
def test_a_corrupt_store_gives_settings_or_an_error(folder, name, store):
    content, random = (folder / name).read_bytes(), Random(1)
    for _ in range(40):
        at = random.randrange(len(content))
        rest = random.choice([b"", random.randbytes(1) + content[at + 1 :]])
        (folder / "corrupt").write_bytes(content[:at] + rest)
        settings = {f"ssl.{store}.location": "corrupt", "ssl.key.password": KEY_PASSWORD}
        with suppress(UsageError):
            assert read(folder, settings)["security.protocol"] == "SSL"
