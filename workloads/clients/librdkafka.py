"""Read a client's effective configuration and its fatal error from librdkafka.

confluent-kafka has no call for either. librdkafka's `rd_kafka_conf` returns the values in use:
aliases are resolved, defaults are filled in, and `transactional.id` enables idempotence.
"""

import ctypes
from functools import cache

from confluent_kafka import KafkaError, __version__, cimpl

from harness.core.clients.producer_settings import ProducerGuarantees
from harness.core.contract import Acks

_KNOWN_MAJOR_VERSION = "2"
"""In these releases a client's `rd_kafka_t *` directly follows its Python object header."""
_ACKS: dict[str, Acks] = {"0": "0", "1": "1", "-1": "all"}
_VALUE_BYTES = 64
_REASON_BYTES = 1024


@cache
def library() -> ctypes.CDLL:
    """Return the librdkafka that confluent-kafka has loaded, or raise OSError."""
    return ctypes.CDLL(cimpl.__file__)


def handle_of(client: object) -> ctypes.c_void_p | None:
    """Return a producer's or consumer's `rd_kafka_t *`; None if it is closed or not a real one."""
    # Not isinstance: a proxy or a mock can claim any __class__. The classes are those of cimpl,
    # because `workloads.clients.foreign_client` replaces the package's own.
    if (
        not issubclass(type(client), (cimpl.Producer, cimpl.Consumer))
        or str(__version__).split(".")[0] != _KNOWN_MAJOR_VERSION
    ):
        return None
    address = ctypes.c_void_p.from_address(id(client) + object.__basicsize__).value
    return ctypes.c_void_p(address) if address else None


def fatal_error_of(client: object) -> KafkaError | None:
    """Return the first fatal error of a client; None if it has none, or it cannot be read."""
    handle = handle_of(client)
    if handle is None:
        return None
    try:
        read = library().rd_kafka_fatal_error
    except (OSError, AttributeError):
        return None
    reason = ctypes.create_string_buffer(_REASON_BYTES)
    code = read(handle, reason, ctypes.c_size_t(_REASON_BYTES))
    return KafkaError(code, reason.value.decode(errors="replace"), fatal=True) if code else None


def settings_of(producer: object) -> ProducerGuarantees | None:
    """Return the settings that the producer really uses, or None if they cannot be read."""
    handle = handle_of(producer)
    if handle is None:
        return None
    try:
        conf_of, conf_get = library().rd_kafka_conf, library().rd_kafka_conf_get
    except (OSError, AttributeError):
        return None
    conf_of.restype = ctypes.c_void_p
    conf = ctypes.c_void_p(conf_of(handle))

    def setting(name: str) -> str:
        value, size = ctypes.create_string_buffer(_VALUE_BYTES), ctypes.c_size_t(_VALUE_BYTES)
        conf_get(conf, name.encode(), value, ctypes.byref(size))
        return value.value.decode()

    # A topic property has no value until the application sets one of them.
    acks = _ACKS.get(setting("acks") or "-1")
    if acks is None:
        return None
    return ProducerGuarantees(
        acks=acks,
        idempotence=setting("enable.idempotence") == "true",
        retries=int(setting("retries")),
        max_in_flight=int(setting("max.in.flight.requests.per.connection")),
    )
