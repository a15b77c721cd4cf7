"""OAUTHBEARER with a client id and secret: its settings, its tokens and its logins."""

import socket
import struct
import threading
import time
from types import SimpleNamespace

import pytest

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.cluster.protocol.kafka_python import client_config
from harness.core.errors import EnvironmentBroken, UsageError
from harness.core.secrets.masking import Masks
from harness.security import client_properties, oauth
from harness.security.access import Access
from harness.security.client_properties import summarize_client_properties
from tests.suites.managed.token_endpoint import TokenEndpoint
from tests.unit.harness.cluster.test_broker_metadata import CORRELATION, broker
from tests.unit.harness.security.test_client_properties import read
from workloads.clients.foreign_pipe import kafka_config

URL = "https://login.example.com:8443/token"
HEAD = ("security.protocol=SASL_PLAINTEXT", "sasl.mechanism=OAUTHBEARER")
JAAS = (
    "sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required"
)
SETTINGS = {
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "OAUTHBEARER",
    "sasl.oauthbearer.method": "oidc",
    "sasl.oauthbearer.token.endpoint.url": URL,
    "sasl.oauthbearer.client.id": "alice",
    "sasl.oauthbearer.client.secret": "hush",
    "sasl.oauthbearer.scope": "read write",
    "sasl.oauthbearer.extensions": r"cluster=c1,pools=a\,b",
}
EXTENSIONS = 'extension_cluster="c1" extension_pools="a,b"'


def lines(settings):
    return [f"{key}={value}".replace("\\", "\\\\") for key, value in settings.items()]


@pytest.fixture(autouse=True)
def _fresh_state(monkeypatch):
    monkeypatch.setattr(oauth, "_tokens", {})
    monkeypatch.setattr(client_properties, "MASKS", Masks())


@pytest.fixture
def endpoint():
    with TokenEndpoint({"alice": "hush"}, 100) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def security(endpoint):
    return SETTINGS | {oauth.ENDPOINT: endpoint.url}


@pytest.mark.parametrize(
    "dialect",
    [
        lines(SETTINGS),
        [
            *HEAD,
            f"{oauth.ENDPOINT}={URL}",
            "sasl.login.callback.handler.class=a.Handler",
            f'{JAAS} clientId="alice" clientSecret="hush" scope="read write" {EXTENSIONS};',
        ],
        [
            *HEAD,
            f"{oauth.ENDPOINT}={URL}",
            f'{JAAS} clientId="overridden" {EXTENSIONS};',
            "sasl.oauthbearer.client.credentials.client.id=alice",
            "sasl.oauthbearer.client.credentials.client.secret=hush",
            "sasl.oauthbearer.scope=read write",
        ],
        [
            HEAD[0],
            f'{JAAS} oauth.token.endpoint.uri="{URL}" oauth.client.id="alice" \\',
            'oauth.client.secret="hush" oauth.scope="read write" \\',
            'oauth.sasl.extension.cluster="c1" oauth.sasl.extension.pools="a,b";',
        ],
    ],
    ids=["librdkafka", "java", "java-4.1", "strimzi"],
)
def test_every_dialect_gives_librdkafkas_settings(tmp_path, dialect):
    assert read(tmp_path, *dialect) == SETTINGS
    assert summarize_client_properties(tmp_path / "client.properties").ignored == ()
    assert "hush" not in client_properties.MASKS.apply("a log with hush")


@pytest.mark.parametrize(
    ("line", "sentence"),
    [
        (f"{oauth.SECRET}=", f"set {oauth.SECRET}."),
        (f"{oauth.ENDPOINT}=example.com:14293", "must be an http:// or https:// URL"),
        (f"{oauth.ENDPOINT}=file:/hush", "must be an http:// or https:// URL"),
        (f"{oauth.ENDPOINT}=https://alice:hush@example.com/", "without a password"),
        (f"{oauth.ENDPOINT}=https://example..com/", "must be an http:// or https:// URL"),
        (f"{oauth.ENDPOINT}=https://example.com:99999/", "must be an http:// or https:// URL"),
        (f"{oauth.EXTENSIONS}=hush", "invalid SASL extension"),
        (f"{oauth.EXTENSIONS}=auth=hush", "invalid SASL extension"),
        (f'{JAAS} oauth.audience="hush";', "librdkafka cannot send"),
        (f"{JAAS};\nsasl.mechanism=PLAIN", "uses OAuthBearerLoginModule for PLAIN"),
    ],
)
def test_unusable_settings_are_named_without_the_secret(tmp_path, line, sentence):
    with pytest.raises(UsageError) as refused:
        read(tmp_path, *lines(SETTINGS), line)

    assert sentence in str(refused.value)
    assert "hush" not in str(refused.value)


def test_an_endpoint_on_this_machine_needs_no_scheme(tmp_path):
    config = read(tmp_path, *lines(SETTINGS | {oauth.ENDPOINT: "localhost:14293"}))

    assert config[oauth.ENDPOINT] == "http://localhost:14293"


@pytest.mark.parametrize(("setting", "sent"), [("true", "a%2Bb%25+c"), ("false", "a+b% c")])
def test_the_secret_is_url_encoded_if_the_file_says_so(tmp_path, setting, sent):
    given = {oauth.SECRET: "a+b% c", "sasl.oauthbearer.header.urlencode": setting}

    assert read(tmp_path, *lines(SETTINGS | given))[oauth.SECRET] == sent
    assert client_properties.MASKS.apply(sent).startswith("{hidden")


def test_a_token_is_reused_until_shortly_before_it_expires(endpoint, security, monkeypatch):
    clock = SimpleNamespace(time=time.time, monotonic=lambda: now_s)  # noqa: TID251 (as the JWT)
    monkeypatch.setattr(oauth, "time", clock)

    for now_s, issued in ((0, 1), (75, 1), (81, 2), (150, 2)):
        oauth.access_token(security)
        assert len(endpoint.issued_to) == issued, now_s


def test_a_refusal_is_a_usage_error_without_the_secret(security):
    with pytest.raises(UsageError, match=r"refused the login \(HTTP 401, invalid_client") as error:
        oauth.check_token_endpoint(security | {oauth.SECRET: "guessed"})

    assert "guessed" not in str(error.value)


def test_an_opaque_token_is_refused(endpoint, security, monkeypatch):
    monkeypatch.setattr(endpoint, "issue", lambda *_: "opaque")

    with pytest.raises(UsageError, match="did not return a JWT"):
        oauth.check_token_endpoint(security)


def test_a_closed_endpoint_is_an_error_of_the_environment():
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{reserved.getsockname()[1]}/token"

        with pytest.raises(EnvironmentBroken, match="cannot be reached"):
            oauth.check_token_endpoint(SETTINGS | {oauth.ENDPOINT: url})


def test_the_first_message_has_the_token_and_the_extensions(security):
    expected = f"n,,\1auth=Bearer {oauth.access_token(security)}\1cluster=c1\1pools=a,b\1\1"

    assert oauth.first_message(security) == expected.encode()


def test_a_brokers_challenge_is_a_rejection(security):
    def responses(challenge):
        bodies = struct.pack(">hi", 0, 0), struct.pack(">hhi", 0, -1, len(challenge)) + challenge
        return (struct.pack(">ii", 4 + len(body), CORRELATION) + body for body in bodies)

    with broker(*responses(b"")) as port:
        BrokerSocket(("127.0.0.1", port), security, timeout_s=10).close()
    with (
        broker(*responses(b'{"status":"invalid_token"}')) as port,
        pytest.raises(ConnectionRefusedError, match="rejected the OAuth token"),
    ):
        BrokerSocket(("127.0.0.1", port), security, timeout_s=10)


def test_kafka_python_gets_the_token(tmp_path, security):
    read(tmp_path, *lines(security))

    config = client_config(Access("b:1", str(tmp_path / "client.properties")))

    provider = config["sasl_oauth_token_provider"]
    assert provider.token() == oauth.access_token(security)
    assert provider.extensions() == {"cluster": "c1", "pools": "a,b"}


def test_java_gets_the_secret_only_in_the_property_that_it_hides(tmp_path):
    properties = kafka_config(SETTINGS)

    assert [key for key, value in properties.items() if "hush" in value] == ["sasl.jaas.config"]
    assert read(tmp_path, *lines(properties)) == SETTINGS


@pytest.mark.parametrize("client", ["sarama", "kafka-python", "java:3.3.2", "librdkafka:1.8.2"])
def test_a_client_that_cannot_log_in_is_rejected(tmp_path, invoke, client):
    read(tmp_path, *lines(SETTINGS))
    cluster = ("--bootstrap", "127.0.0.1:1", "--client-config", "client.properties")

    code, _, error = invoke("validate", "undisturbed", *cluster, "--client", client)

    assert code == 2
    assert "cannot log in with OAUTHBEARER" in error
