"""Apply --producer-config and --consumer-config to the other settings of a scenario."""

import logging
from functools import cache
from pathlib import Path

from harness.core.clients.library import ClientLibrary
from harness.core.clients.producer_settings import KEY_OF_FIELD
from harness.core.contract import Contract
from harness.core.errors import UsageError
from harness.core.scenario import Scenario
from harness.core.settings.record import RunSettings
from harness.core.version import numbers
from harness.core.workload_hooks import workload_hooks
from harness.parsers.client_overrides import (
    FLAG_OF_PRODUCER_KEY,
    Pairs,
    parse_overrides,
    reject_other_library,
)
from harness.security.client_properties import read_client_properties, summarize_client_properties
from kafka_chaos.configuration.client_capabilities import check_capabilities
from kafka_chaos.configuration.field_values import field_values

_LOG = logging.getLogger(__name__)

_CONTRACT_FIELDS = {key: name for name, key in KEY_OF_FIELD.items()}
_FIRST_JAVA_WITH_PEM = (2, 7)
"""KIP-651."""


def with_producer_keys(settings: RunSettings) -> RunSettings:
    """Move each key of `producer_config` that has a setting of its own to that setting."""
    remaining = []
    for key, text in parse_overrides("producer", settings.get("producer_config") or ()).items():
        if key not in FLAG_OF_PRODUCER_KEY:
            remaining.append((key, text))
            continue
        owner = f"--producer-config {key}"
        if name := _CONTRACT_FIELDS.get(key):
            given = acks_name(text) if key == "acks" else text
            value = field_values(Contract, {name: given}, owner=owner)[name]
        else:
            name, value = _workload_field(key, text)
        if settings.get(name) not in (None, value):
            raise UsageError(f"{owner} and {FLAG_OF_PRODUCER_KEY[key]} differ: leave one out.")
        settings = settings.replace(**{name: value})
    is_given = settings.has("producer_config")
    return settings.replace(producer_config=tuple(remaining) if is_given else None)


def acks_name(value: object) -> object:
    """Return the contract's name for a value of `acks`, in which -1 means all."""
    return {"-1": "all", "0": "0", "1": "1"}.get(str(value), value)


def _workload_field(key: str, text: str) -> tuple[str, object]:
    if key == "compression.type":
        return "compression", text
    if not text.isdecimal() or len(text) > 9:
        raise UsageError(f"--producer-config {key} must be a number of milliseconds, not {text!r}.")
    return "timeout_s", int(text) / 1000


def check_client_settings(scenario: Scenario) -> None:
    """Reject client settings that this run cannot use, and log those that it ignores."""
    hooks = workload_hooks(scenario.workload)
    producer, consumer = hooks.producer_config, hooks.consumer_config
    client = scenario.client
    if client is not None and hooks.refuse_client:
        hooks.refuse_client(client)
    check_capabilities(scenario)
    # A custom client receives Java's property names.
    library = "librdkafka" if client is None or client.kind == "librdkafka" else "java"
    reject_other_library("producer", producer, library)
    reject_other_library("consumer", consumer, library)
    if producer or consumer:
        # Building the clients checks the settings against each other.
        scenario.workload.clients(scenario.contract)
    _reject_slow_recovery(producer, scenario.available_within_s)
    reset = parse_overrides("consumer", consumer).get("auto.offset.reset", "earliest")
    if reset != "earliest" and hooks.subscribers:
        warn_once(
            f"auto.offset.reset={reset} applies to the consumers that use assign. The new consumer "
            "group keeps earliest, or it would not read the first records."
        )
    if scenario.cluster.client_config is not None:
        _check_properties(Path(scenario.cluster.client_config), client)


def _reject_slow_recovery(producer: Pairs, available_within_s: float | None) -> None:
    """Reject producer waits that could exceed the availability limit on a healthy cluster."""
    waits_ms = {
        key: int(value)
        for key, value in parse_overrides("producer", producer).items()
        if key.endswith(".ms") and any(word in key for word in ("backoff", "timeout", "refresh"))
    }
    if available_within_s is not None and sum(waits_ms.values()) > available_within_s * 500:
        raise UsageError(
            f"With --producer-config {', '.join(waits_ms)}, a producer can wait for more than half "
            "of --available-within on a healthy cluster: lower them, or raise the limit."
        )


def _check_properties(path: Path, client: ClientLibrary | None) -> None:
    if ignored := summarize_client_properties(path).ignored:
        warn_once(
            f"Ignored in {path}: {', '.join(ignored)}. Only the settings of its security.protocol "
            "are used; tune clients with --producer-config and --consumer-config."
        )
    if client is None or client.kind in ("librdkafka", "command"):
        return
    config = read_client_properties(path)
    if config.get("enable.ssl.certificate.verification") == "false" and "ssl.ca.pem" not in config:
        name = "The Java client" if client.kind == "java" else f"The adapter for {client.kind}"
        raise UsageError(
            f"{name} always verifies certificates: set ssl.truststore.location in {path}."
        )
    lacks_pem = client.kind == "java" and numbers(client.version) < _FIRST_JAVA_WITH_PEM
    if lacks_pem and {"ssl.ca.pem", "ssl.key.pem"} & {*config}:
        raise UsageError(
            f"The Java client {client.version} cannot take the certificates of {path}, which are "
            "passed in memory: use 2.7 or later."
        )


@cache
def warn_once(message: str) -> None:
    _LOG.warning("%s", message)
