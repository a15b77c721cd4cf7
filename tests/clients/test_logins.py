"""No kind of login reaches a peer that the user's settings do not trust, on any path."""

import socketserver
import threading
from contextlib import closing, suppress

import pytest
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from harness.cluster.gateway import Gateway
from harness.cluster.outside_cluster import count_brokers, log_in_to
from harness.cluster.protocol import kafka_python
from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.cluster.protocol.listener_probes import probe_listeners
from harness.core.errors import KafkaChaosError, UsageError
from harness.core.wait import occurs
from harness.security.access import Access
from harness.security.certificates import loopback_identity
from harness.security.tls import serving_context
from tests.suites.managed.token_endpoint import TokenEndpoint

PLANTED = "planted-5e1b7d"
USER = f"sasl.username=alice\nsasl.password={PLANTED}"
LOGINS = {
    "plain": f"security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\n{USER}",
    "scram": f"security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\n{USER}",
    "oauth": (
        "security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.client.id=alice\n"
        f"sasl.oauthbearer.client.secret={PLANTED}\nsasl.oauthbearer.token.endpoint.url={{url}}"
    ),
    "certificate": "security.protocol=SSL\nssl.keystore.location={identity}",
}


class Peer(socketserver.BaseRequestHandler):
    """Notes for each connection whether the client went on after it saw the certificate."""

    def handle(self):
        has_sent = False
        with suppress(OSError), self.server.tls.wrap_socket(self.request, server_side=True) as tls:
            has_sent = bool(tls.recv(100))
        self.server.outcomes.append(has_sent)


def serve(server):
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    with server:
        yield server
        server.shutdown()


@pytest.fixture
def peer():
    server = socketserver.ThreadingTCPServer(("127.0.0.2", 0), Peer)
    (server.tls, server.authority), server.outcomes = serving_context({}), []
    yield from serve(server)


@pytest.fixture(scope="module")
def endpoint():
    yield from serve(TokenEndpoint({"alice": PLANTED}, 600))


def by_socket(access, address):
    with closing(BrokerSocket(address, access.security(), timeout_s=5)) as broker:
        broker.send("ApiVersions", 0)


def by_gateway(access, address):
    with closing(Gateway({1: address}, access)) as gateway:
        entrance = gateway.open()
        by_socket(entrance.access, entrance.addresses()[1])


PATHS = {
    "socket": by_socket,
    "planning": lambda access, _: count_brokers(access),
    "probe": lambda access, address: probe_listeners(
        {1: address}, timeout_s=5, security=access.security()
    ),
    "gateway": by_gateway,
    "kafka-python": lambda access, _: kafka_python.group_ids(access),
    "librdkafka": lambda access, _: log_in_to(access, timeout_s=0.1),
}


@pytest.fixture
def connect(tmp_path, peer, endpoint, monkeypatch):
    """Return whether the peer got anything. Its certificate is not valid for its address."""
    monkeypatch.setattr(kafka_python, "_TIMEOUT_MS", 300)
    monkeypatch.setattr("harness.cluster.outside_cluster._ATTEMPT_S", 0.3)
    own = loopback_identity("alice")
    key = own.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    (tmp_path / "alice.pem").write_bytes(key + own.certificate.public_bytes(Encoding.PEM))
    (tmp_path / "other.pem").write_bytes(own.authority.public_bytes(Encoding.PEM))
    (tmp_path / "right.pem").write_text(peer.authority)

    def connect(path, login, *lines):
        text = LOGINS[login].format(url=endpoint.url, identity=tmp_path / "alice.pem")
        (file := tmp_path / "client.properties").write_text("\n".join([text, *lines]))
        host, port = peer.server_address

        def has_connected():
            with suppress(OSError, KafkaChaosError):
                PATHS[path](Access(f"{host}:{port}", str(file)), (host, port))
            return occurs(lambda: peer.outcomes, timeout_s=1, what="the peer")

        assert occurs(has_connected, timeout_s=60, what="a connection")
        return any(peer.outcomes)

    return connect


ANY_HOST = "ssl.endpoint.identification.algorithm=none"
CASES = [(path, login) for path in PATHS for login in LOGINS]


@pytest.mark.parametrize(("path", "login"), CASES)
def test_a_peer_of_another_authority_gets_nothing(connect, path, login):
    assert not connect(path, login, "ssl.ca.location=other.pem", ANY_HOST)


@pytest.mark.parametrize("path", PATHS)
def test_a_peer_with_the_certificate_of_another_host_gets_nothing(connect, path):
    assert not connect(path, "plain", "ssl.ca.location=right.pem")


@pytest.mark.parametrize("path", PATHS)
def test_a_peer_that_the_settings_trust_is_reached(connect, path):
    assert connect(path, "plain", "ssl.ca.location=right.pem", ANY_HOST)


def test_verification_can_be_turned_off(connect):
    assert connect("socket", "plain", "enable.ssl.certificate.verification=false")


@pytest.mark.parametrize("trust", ["other.pem", "right.pem"])
def test_a_certificate_that_fails_verification_is_a_usage_error(connect, peer, tmp_path, trust):
    connect("socket", "plain", f"ssl.ca.location={trust}")
    host, port = peer.server_address

    with pytest.raises(UsageError, match=r"ssl\.truststore\.location or ssl\.ca\.location"):
        log_in_to(Access(f"{host}:{port}", str(tmp_path / "client.properties")), timeout_s=60)
