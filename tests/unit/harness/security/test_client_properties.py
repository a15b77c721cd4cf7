"""Reading client.properties files."""

from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from harness.core.errors import UsageError
from harness.security.access import Access
from harness.security.client_properties import read_client_properties, summarize_client_properties
from harness.security.jaas import format_login, parse_login
from tests.documented import ROOT

SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule"
INPUTS = ROOT / "tests" / "inputs" / "client"
SASL = "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\n"


def read(path: Path, *lines: str) -> dict[str, str]:
    file = path / "client.properties"
    file.write_text("\n".join(lines) + "\n")
    return read_client_properties(file)


def test_kafkas_names_become_librdkafkas(tmp_path: Path) -> None:
    assert read(
        tmp_path,
        "# of the platform team",
        "bootstrap.servers=elsewhere:9092",
        "security.protocol: sasl_ssl",
        "sasl.mechanism = SCRAM-SHA-512",
        f"sasl.jaas.config={SCRAM} required \\",
        '    username="alice" \\',
        '    password="a=b;d";',
        "ssl.endpoint.identification.algorithm=",
    ) == {
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": "alice",
        "sasl.password": "a=b;d",
        "ssl.endpoint.identification.algorithm": "none",
    }


@pytest.mark.parametrize(
    ("name", "password", "ignored"),
    [
        ("extra-java", "not-real", ("session.timeout.ms", "client.id")),
        ("extra-librdkafka", "not-real", ()),
        ("syntax-comment-backslash", "not-real", ()),
        ("syntax-unicode-escape", "nöt-real", ()),
    ],
)
def test_sample_files(name, password, ignored):
    path = INPUTS / f"{name}.properties"

    assert read_client_properties(path) == {
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": "PLAIN",
        "sasl.username": "tester",
        "sasl.password": password,
    }
    assert summarize_client_properties(path).ignored == ignored


def test_a_jks_truststore_is_found_next_to_the_file():
    config = read_client_properties(INPUTS / "trust-jks.properties")

    assert config["ssl.ca.pem"].count("BEGIN CERTIFICATE") == 1


def test_a_client_process_resolves_paths_in_the_directory_of_the_harness(tmp_path, monkeypatch):
    monkeypatch.chdir(INPUTS)
    document = Access("b:1", "trust-jks.properties").to_json()
    monkeypatch.chdir(tmp_path)

    assert "ssl.ca.pem" in Access.read(document).config()


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "latin-1", "utf-16"])
@pytest.mark.parametrize("newline", ["\n", "\r\n", "\r"])
def test_encodings_and_line_ends(tmp_path, encoding, newline):
    text = f"{SASL}sasl.username = a \nsasl.password=n\\\n  öt\n".replace("\n", newline)
    (tmp_path / "c").write_bytes(text.encode(encoding))

    config = read_client_properties(tmp_path / "c")

    assert (config["sasl.username"], config["sasl.password"]) == ("a", "nöt")


@pytest.mark.parametrize(
    ("options", "password"),
    [
        ("password='p w' username='a';", "p w"),
        ('serviceName=kafka username = a password = "username=b;"', "username=b;"),
        (r'username="a" password="q\\"\\\\";', 'q"\\'),
        ('/* old */ username="a" password="x//y\'"; // rotated', "x//y'"),
    ],
)
def test_jaas_options(tmp_path, options, password):
    config = read(tmp_path, SASL, f"sasl.jaas.config={SCRAM} required {options}")

    assert (config["sasl.username"], config["sasl.password"]) == ("a", password)


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("security.protocol=SASLSSL", "is SASLSSL; it must be one of PLAINTEXT"),
        ("security.protocol=SSL\\\nsasl.password=hush", "must be one of PLAINTEXT"),
        ("security.protocol=SSL\nssl.ca.location=/none.pem", "there is no such file"),
        (SASL, "uses SASL without credentials"),
        (f"{SASL}sasl.jaas.config={SCRAM} required password=hush;", "without credentials"),
        (f'{SASL}sasl.jaas.config={SCRAM} required password="hush;', "quote that is not closed"),
        (f"{SASL}sasl.jaas.config=a.LdapLoginModule required p=hush;", "none of PlainLoginModule"),
        (f"{SASL}sasl.mechanism=NTLM", "is NTLM; it must be one of PLAIN, SCRAM"),
        (f"{SASL}sasl.mechanism=OAUTHBEARER", "works only with a token endpoint"),
        (f"{SASL}config.providers=env\nsasl.password=${{env:hush}}", "uses a config provider"),
        ("security.protocol=SASL_SSL\nsasl.username=a\nsasl.password=hush", "default is GSSAPI"),
        ("sasl.password=C:\\users\\hush", "escape"),
    ],
)
def test_unusable_settings_are_named_without_secrets(tmp_path, text, sentence):
    with pytest.raises(UsageError, match=r"client\.properties") as refused:
        read(tmp_path, text)

    assert sentence in str(refused.value)
    assert "hush" not in str(refused.value)


def test_the_lines_of_a_broken_continuation_are_not_listed(tmp_path):
    broken = ("ssl.keystore.key=-----BEGIN PRIVATE KEY-----", "MIGHAgEAMBMGByqGSM49")
    read(tmp_path, "security.protocol=PLAINTEXT", *broken)

    summary = summarize_client_properties(tmp_path / "client.properties")

    assert summary.ignored == ("ssl.keystore.key", "1 malformed line")


@seed(1)
@settings(max_examples=50, deadline=None, database=None)
@given(st.text())
def test_any_password_survives_the_jaas_config_for_java(password):
    assert parse_login(format_login("PLAIN", "a", password)).options["password"] == password


@seed(1)
@settings(max_examples=200, deadline=None, database=None)
@given(
    st.sampled_from(sorted(INPUTS.glob("*.properties"))),
    st.integers(0, 220),
    st.binary(max_size=8) | st.text("\\u\"';=\n\0d8/", max_size=8).map(str.encode),
    st.booleans(),
)
def test_a_corrupt_file_gives_settings_or_an_error(tmp_path_factory, sample, at, junk, truncates):
    content, path = sample.read_bytes(), tmp_path_factory.getbasetemp() / "corrupt.properties"
    path.write_bytes(content[:at] + junk + (b"" if truncates else content[at:]))

    with suppress(UsageError):
        assert "security.protocol" in read_client_properties(path, cwd=INPUTS)


def test_a_file_that_is_not_there_is_named(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="none cannot be read: No such file"):
        read_client_properties(tmp_path / "none")


def test_stored_access_settings_hold_no_secret(tmp_path: Path) -> None:
    read(tmp_path, SASL, "sasl.username=a", "sasl.password=hush")
    access = Access("127.0.0.1:9092", str(tmp_path / "client.properties"))

    document = access.to_json()

    assert "hush" not in str(document)
    assert Access.read(document) == access
    assert access.config()["sasl.password"] == "hush"
    assert access.config()["bootstrap.servers"] == "127.0.0.1:9092"
    assert Access("b:1").config() == {"bootstrap.servers": "b:1"}


@pytest.mark.parametrize(
    "login",
    [
        "sasl.mechanism=AWS_MSK_IAM",
        "sasl.mechanism=OAUTHBEARER\nsasl.login.callback.handler.class=software.amazon.msk.auth.X",
    ],
)
def test_an_iam_login_is_refused_with_what_to_enable(tmp_path, login):
    (path := tmp_path / "msk.properties").write_text(f"security.protocol=SASL_SSL\n{login}")

    with pytest.raises(UsageError, match=r"enable SASL/SCRAM or TLS.*Serverless has only IAM"):
        read_client_properties(path)


@pytest.mark.parametrize(
    "login",
    [
        "sasl.mechanism=gssapi",
        "sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true;",
        "sasl.kerberos.service.name=kafka",
    ],
)
def test_kerberos_is_refused_with_the_reason_and_what_to_enable(tmp_path, login):
    with pytest.raises(UsageError, match=r"ticket names the host.*SCRAM, PLAIN, OAUTHBEARER"):
        read(tmp_path, "security.protocol=SASL_SSL", login)
