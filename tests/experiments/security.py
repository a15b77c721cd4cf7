"""A user's cluster with SASL or TLS: the clients log in, and the run stores no secret."""

from harness.core.version import DEFAULT_KAFKA
from harness.security.client_properties import read_client_properties
from tests.experiments.report_checks import acknowledges_more_than
from tests.experiments.row import Experiment, valid
from tests.key_stores import KEY_PASSWORD, STORE_PASSWORD, write_stores
from tests.suites.commands import EXAMPLES
from tests.suites.foreign_image import build_foreign_image, foreign_image_name
from tests.suites.stored_secrets import files_with

SECURED = "--compose theirs.yaml --client-config client.properties --duration 20s --seed 7"
IMAGE = {"KAFKA_IMAGE": foreign_image_name(DEFAULT_KAFKA)}

LOGIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
SECRET = "hush-hush-17"  # noqa: S105 (of a cluster that is gone in a minute)
SASL_BROKERS = {
    "sasl.enabled.mechanisms": "PLAIN",
    "listener.name.host.plain.sasl.jaas.config": f"'{LOGIN} user_alice=\"{SECRET}\";'",
}
SASL_CLIENT = (
    "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
    f'sasl.jaas.config={LOGIN} username="alice" password="{SECRET}";\n'
)

STORES = {
    "ssl.keystore.location": "/tls/own.jks",
    "ssl.keystore.password": STORE_PASSWORD,
    "ssl.key.password": KEY_PASSWORD,
    "ssl.truststore.location": "/tls/trust.jks",
    "ssl.truststore.password": STORE_PASSWORD,
}
TLS_CLIENT = "security.protocol=SSL\ngroup.id=ignored\n"
CLIENT_SETTINGS = (
    "--producer-config request.timeout.ms=4000 --producer-config retry.backoff.ms=200 "
    "--consumer-config client.rack=a --consumer-config fetch.max.wait.ms=250 "
    "--consumer-config auto.offset.reset=latest --consumer-config request.timeout.ms=20000"
)


def secured_example(protocol, settings):
    """Return the example Compose file with another protocol for clients, and more settings."""
    variables = "".join(
        f"  KAFKA_{name.upper().replace('.', '_')}: {value}\n" for name, value in settings.items()
    )
    text = (EXAMPLES / "compose.yaml").read_text()
    text = text.replace("PLAINTEXT_HOST:PLAINTEXT", f"HOST:{protocol}")
    text = text.replace("PLAINTEXT_HOST", "HOST")
    return text.replace("  KAFKA_LOG_DIRS", f"{variables}  KAFKA_LOG_DIRS")


TLS_FILE = secured_example("SSL", {"ssl.client.auth": "required", **STORES}).replace(
    "x-settings:", "  volumes: ['./tls:/tls:ro']\n\nx-settings:"
)


def prepare_stores(folder):
    build_foreign_image(DEFAULT_KAFKA)
    (folder / "tls").mkdir()
    write_stores(folder / "tls")
    stores = "".join(f"{name}={value.removeprefix('/')}\n" for name, value in STORES.items())
    (folder / "client.properties").write_text(TLS_CLIENT + stores)


def stores_no_password(outcome):
    assert "(hidden: a secret)" in (outcome.run_dir.path / "compose.yaml").read_text()
    assert files_with([SECRET], outcome.run_dir.path.rglob("*")) == []


def stores_no_key(outcome):
    properties = read_client_properties(outcome.folder / "client.properties")
    key = properties["ssl.key.pem"].splitlines()[2]
    assert files_with([key, STORE_PASSWORD, KEY_PASSWORD], outcome.run_dir.path.rglob("*")) == []


def warns_once_of_the_ignored_property(outcome):
    assert outcome.console.count("group.id") == 1


def applies_each_setting_to_its_clients(outcome):
    assert outcome.run_dir.meta()["settings"]["contract"]["request_timeout_ms"] == 4000
    clients = outcome.run_dir.path / "clients"
    assert "client.rack" in (clients / "process-100.json").read_text()
    assert "client.rack" not in (clients / "process-300.json").read_text()


EXPERIMENTS = {
    "a custom cluster accepts a client with its SASL properties": Experiment(
        flags=f"{SECURED} --faults broker_kill,client_link --json",
        files={
            "theirs.yaml": secured_example("SASL_PLAINTEXT", SASL_BROKERS),
            "client.properties": SASL_CLIENT,
        },
        variables=IMAGE,
        prepare=lambda _: build_foreign_image(DEFAULT_KAFKA),
        expects=valid,
        hides=[SECRET],
        checks=[acknowledges_more_than(1000), stores_no_password],
    ),
    **{
        f"{name} uses JKS stores, a client certificate and custom settings": Experiment(
            flags=f"{client} {SECURED} {CLIENT_SETTINGS} --faults broker_kill",
            files={"theirs.yaml": TLS_FILE, "client.properties": TLS_CLIENT},
            variables=IMAGE,
            prepare=prepare_stores,
            expects=valid,
            checks=[
                acknowledges_more_than(300),
                stores_no_key,
                warns_once_of_the_ignored_property,
                applies_each_setting_to_its_clients,
            ],
        )
        for name, client in (("librdkafka", ""), ("Java", f"--client java:{DEFAULT_KAFKA}"))
    },
}
