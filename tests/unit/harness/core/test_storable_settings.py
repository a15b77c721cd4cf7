import pytest

from harness.core.errors import UsageError
from harness.core.secrets.masking import MASKS
from harness.core.secrets.settings import HIDDEN, reject_broker_secrets, storable

PLANTED = "planted-7f3a9c"
SECRET_KEYS = [
    "sasl.jaas.config",
    "a.sasl.password",
    "ssl.keystore.key",
    "ssl.key.pem",
    "schema.registry.basic.auth.user.info",
    "a->b.consumer.bearer.auth.token",
    "rsm.config.storage.aws.secret.access.key",
    "confluent.license",
    "sasl.oauthbearer.extensions",
    "acme.plugin.handshake",
    "KAFKA_OPTS",
    "KAFKA_CLIENT_PASSWORDS",
]


@pytest.mark.parametrize("key", SECRET_KEYS)
def test_the_value_of_a_key_that_is_not_known_is_neither_stored_nor_logged(key):
    assert storable({key: PLANTED}) == {key: HIDDEN}
    assert PLANTED not in MASKS.apply(f"{key} = {PLANTED}")


def test_harmless_values_stay_with_any_prefix_and_spelling():
    settings = {
        "a->b.consumer.isolation.level": "read_committed",
        "b.producer.acks": "all",
        "a->b.topics": "orders.*",
        "min.insync.replicas": "2",
        "KAFKA_CFG_PROCESS_ROLES": "broker",
        "acme.plugin.handshake": "",
    }
    assert storable(settings) == settings


def test_a_password_inside_a_harmless_value_is_hidden():
    stored = storable({"ssl.truststore.location": f"https://me:{PLANTED}@store/ca"})
    assert stored == {"ssl.truststore.location": "https://me:{hidden}@store/ca"}


def test_a_password_inside_a_harmless_value_is_not_logged():
    storable({"client.id": "https://me:only-here-41c7@store"})
    assert "only-here-41c7" not in MASKS.apply("client.id = https://me:only-here-41c7@store")


@pytest.mark.parametrize("key", ["listener.name.a.plain.sasl.jaas.config", "ssl.key.password"])
def test_a_secret_in_broker_config_is_refused_without_being_shown(key):
    with pytest.raises(UsageError, match=f"{key} is a secret") as refusal:
        reject_broker_secrets([(key, PLANTED)])

    assert PLANTED not in str(refusal.value)
    reject_broker_secrets([("ssl.client.auth", "required"), ("new.option", "x")])
