"""Fit a scenario to its client library, and reject what the library does not support.

A setting that the user has given is never changed. One that comes from the scenario takes the
library's value, so that the contract is what the producers really use.
"""

import logging
from collections.abc import Mapping
from dataclasses import fields, replace
from functools import cache
from typing import Any

from harness.core.clients.adapters import KEYS_SINCE, Adapter
from harness.core.clients.library import ClientLibrary, known_defaults
from harness.core.clients.producer_settings import KEY_OF_FIELD, ProducerGuarantees
from harness.core.contract import Contract
from harness.core.errors import UsageError
from harness.core.scenario import Scenario
from harness.core.settings.record import Section
from harness.core.version import numbers
from harness.core.workload import WORKLOADS, Workload, transactional_ids_of
from harness.core.workload_hooks import workload_hooks
from harness.parsers.client_overrides import FLAG_OF_PRODUCER_KEY, reject_keys_except
from harness.security import oauth
from harness.security.access import Access, has_client_tls
from kafka_chaos.configuration.field_values import field_values

_LOG = logging.getLogger(__name__)

_OLD_SESSION_MS = 10_000
"""The default of kafka-python 2, whose consumers reject a request timeout up to it."""
_TUNING = ("linger_ms", "batch_size_bytes", "delivery_timeout_ms")
_JAVA_BATCH_BYTES = 16_384
"""Java's default. It reserves `batch.size` of `buffer.memory` for every batch, so only 33 batches
of librdkafka's default size fit. With more in flight, it sends one record per batch."""
_FIRST_WITH_OAUTH = {"java": (3, 4), "librdkafka": (1, 9)}
"""The first releases that fetch tokens with the settings that they get from the harness."""


class Unsupported(UsageError):
    """The client library lacks something that the run needs. `flag` asks for it, if one does."""

    def __init__(self, message: str, flag: str = "") -> None:
        super().__init__(message)
        self.flag = flag


def contract_for_client(
    contract: Contract,
    client: ClientLibrary | None,
    *,
    stated: Section[Contract],
    uses_defaults: bool,
) -> Contract:
    """Return the contract with the settings that the library decides, or raise UsageError."""
    is_default_batch = contract.batch_size_bytes == Contract().batch_size_bytes
    if client and client.kind == "java" and is_default_batch and "batch_size_bytes" not in stated:
        contract = replace(contract, batch_size_bytes=_JAVA_BATCH_BYTES)
    if uses_defaults:
        defaults = _defaults_of(client).contract_fields()
        reason = f"With --client-defaults on, {client or 'librdkafka'} has"
        _reject_other_values(defaults, stated, reason=reason)
        return replace(contract, **defaults)
    if client is None or (adapter := client.adapter) is None:
        return contract
    usual = adapter.idempotent if contract.idempotent else adapter.defaults
    if usual is None:
        raise Unsupported(f"{adapter.name} has no idempotence: use --idempotence off.")
    values = usual.contract_fields()
    fixed = {
        name: values[name]
        for name in ("retries", "max_in_flight")
        if KEY_OF_FIELD[name] not in adapter.keys
    }
    any_since = adapter.any_in_flight_since
    if contract.idempotent and (any_since is None or _is_before(client, any_since)):
        fixed["max_in_flight"] = usual.max_in_flight
    if contract.idempotent and adapter.idempotence_needs_retries:
        fixed["retries"] = None
    condition = "With idempotence, " if contract.idempotent else ""
    _reject_other_values(fixed, stated, reason=f"{condition}{client} has")
    for name in _TUNING:
        key = KEY_OF_FIELD[name]
        if key not in adapter.keys and getattr(contract, name) != getattr(Contract(), name):
            flag = FLAG_OF_PRODUCER_KEY[key]
            raise Unsupported(f"{adapter.name} has no {key}: leave out {flag}.", flag)
    retries = values["retries"] if contract.retries is None else contract.retries
    # Fewer requests in flight must not turn idempotence on.
    idempotence = contract.idempotence if contract.idempotent else False
    return replace(contract, **{"retries": retries, "idempotence": idempotence, **fixed})


def _reject_other_values(
    values: Mapping[str, Any], stated: Mapping[str, Any], *, reason: str
) -> None:
    for name, value in values.items():
        if stated.get(name, value) != value:
            key, text = KEY_OF_FIELD[name], "unlimited" if value is None else str(value).lower()
            flag = FLAG_OF_PRODUCER_KEY[key]
            raise Unsupported(f"{reason} {key}={text}: leave out {flag}.", flag)


def _defaults_of(client: ClientLibrary | None) -> ProducerGuarantees:
    if (known := known_defaults(client)) is not None:
        return known
    assert client is not None  # noqa: S101 (the built-in client's are known)
    return _reported_defaults(client)


@cache
def _reported_defaults(client: ClientLibrary) -> ProducerGuarantees:
    """Return the defaults that an adapter reads from its library, which may have to be built."""
    from harness.provision.client_packages import ensure_client, reject_unknown_client
    from workloads.clients.foreign_pipe import identify

    reject_unknown_client(client, say=_LOG.warning)
    reported = identify(ensure_client(client, say=_LOG.warning).command).get("defaults")
    names = {field.name for field in fields(ProducerGuarantees)}
    if not isinstance(reported, Mapping) or reported.keys() != names:
        raise UsageError(
            f"The client {client} does not report its `defaults` (docs/reference/workloads.md): "
            "leave out "
            "--client-defaults."
        )
    owner = f"The defaults of {client}"
    return ProducerGuarantees(**field_values(ProducerGuarantees, reported, owner=owner))


def _is_before(client: ClientLibrary, version: tuple[int, ...]) -> bool:
    """A checkout counts as the newest release."""
    return bool(client.version) and numbers(client.version) < version


def workload_for_client(
    workload: Workload, client: ClientLibrary | None, *, stated: Mapping[str, Any]
) -> Workload:
    """Replace the workload's defaults that the library does not support."""
    if client is None or (adapter := client.adapter) is None:
        return workload
    hooks = workload_hooks(workload)
    changes: dict[str, Any] = {}
    if hooks.assignor is not None and hooks.assignor not in adapter.assignors:
        changes["assignor"] = next(iter(adapter.assignors))
    if hooks.transformers and not adapter.offsets_in_transactions:
        changes["transformers"] = 0
    changes = {name: value for name, value in changes.items() if stated.get(name) is None}
    return replace(workload, **changes) if changes else workload  # type: ignore[type-var]  # a dataclass


def check_capabilities(scenario: Scenario) -> None:
    """Raise UsageError if the scenario needs something that its library does not support."""
    client, workload = scenario.client, scenario.workload
    if (flag := workload_hooks(workload).java_flag) and (client is None or client.kind != "java"):
        raise Unsupported(f"{flag} needs Kafka's Java client: add --client java.", flag.split()[0])
    own = client and (client.adapter.auto_commit if client.adapter else client.kind)
    if workload_hooks(workload).commits == "auto-polled" and own not in ("java", "auto-polled"):
        raise Unsupported(
            "--commits auto-polled needs a library whose auto-commit waits for the next poll: add "
            "--client java, sarama, franz-go or kafkajs.",
            "--commits",
        )
    is_shared = workload_hooks(workload).clients_per_process > 1
    if is_shared and client is not None and client.kind not in ("librdkafka", "java"):
        raise Unsupported(
            f"Each client of {client} has its own process: leave out --clients-per-process.",
            "--clients-per-process",
        )
    mechanism = Access("", scenario.cluster.client_config).security().get("sasl.mechanism")
    if client is not None and mechanism == oauth.MECHANISM:
        _check_oauth(client)
    _check_release(workload, client)
    if client is None or (adapter := client.adapter) is None:
        return
    client.check_checkout()
    hooks = workload_hooks(workload)
    reject_keys_except("producer", hooks.producer_config, adapter.keys, library=adapter.name)
    reject_keys_except("consumer", hooks.consumer_config, adapter.keys, library=adapter.name)
    _check_idle_time(scenario, client, adapter)
    _check_group(workload, client, adapter)
    if hooks.compression not in (None, *adapter.codecs):
        raise Unsupported(
            f"{adapter.name} does not support {hooks.compression} compression: choose one of "
            f"{', '.join(adapter.codecs)}.",
            "--compression",
        )
    if mechanism is None and scenario.cluster.security.startswith("sasl"):
        mechanism = scenario.cluster.sasl.upper()
    other_workload = f"choose another --workload than {WORKLOADS.name_of(workload)}"
    for is_needed, is_supported, feature, advice in (
        (transactional_ids_of(workload), adapter.transactions, "transactions", other_workload),
        (
            hooks.transformers,
            adapter.offsets_in_transactions,
            "another client's offsets in a transaction",
            "set the workload's transformers to 0",
        ),
        (has_client_tls(scenario.cluster), adapter.tls, "TLS", "choose another --security"),
        (mechanism, mechanism in adapter.sasl, f"SASL with {mechanism}", "choose another --sasl"),
    ):
        if is_needed and not is_supported:
            raise Unsupported(f"{adapter.name} does not support {feature}: {advice}.")


def _check_release(workload: Workload, client: ClientLibrary | None) -> None:
    """Reject the settings with which an older release would not start."""
    if client is None:
        return
    hooks = workload_hooks(workload)
    consumer = dict(hooks.consumer_config)
    # The Python adapters pass no rack to a producer.
    keys = {*consumer, *(key for key, _ in hooks.producer_config if key != "client.rack")}
    for key, since in KEYS_SINCE.get(client.kind, {}).items():
        if key in keys and _is_before(client, since):
            raise UsageError(f"{key} needs {client.kind} {'.'.join(map(str, since))} or later.")
    session_ms = max(int(consumer.get("session.timeout.ms", 0)), _OLD_SESSION_MS)
    is_short = int(consumer.get("request.timeout.ms", session_ms + 1)) <= session_ms
    if is_short and client.kind == "kafka-python" and _is_before(client, (3, 0)):
        raise UsageError(f"A consumer of {client} needs a request.timeout.ms above {session_ms}.")


def _check_idle_time(scenario: Scenario, client: ClientLibrary, adapter: Adapter) -> None:
    hooks, key = workload_hooks(scenario.workload), "connections.max.idle.ms"
    consumer = dict(hooks.consumer_config)
    default_ms = 305_000 if _is_before(client, (3, 0)) else 30_000
    for config, request_ms in (
        (dict(hooks.producer_config), scenario.contract.effective_request_timeout_ms),
        (consumer, int(consumer.get("request.timeout.ms", default_ms))),
    ):
        if adapter.limits_idle_time and int(config.get(key, request_ms + 1)) <= request_ms:
            raise UsageError(
                f"{adapter.name} needs a {key} above its request.timeout.ms of {request_ms}."
            )


def _check_oauth(client: ClientLibrary) -> None:
    if client.adapter is not None:
        raise Unsupported(
            f"The adapter for {client.kind} cannot log in with OAUTHBEARER: use --client java or "
            "the built-in librdkafka, or a listener with SCRAM, PLAIN or client certificates."
        )
    if (first := _FIRST_WITH_OAUTH.get(client.kind)) and _is_before(client, first):
        raise Unsupported(
            f"{client} cannot log in with OAUTHBEARER: use {first[0]}.{first[1]} or later."
        )


def _check_group(workload: Workload, client: ClientLibrary, adapter: Adapter) -> None:
    hooks = workload_hooks(workload)
    if hooks.assignor is None or hooks.membership is None:
        return
    assignors = [name for name, since in adapter.assignors.items() if not _is_before(client, since)]
    if hooks.assignor not in assignors:
        raise Unsupported(
            f"{client} does not support --assignor {hooks.assignor}: choose one of "
            f"{', '.join(assignors)}.",
            "--assignor",
        )
    static_since = adapter.static_members_since
    is_static = static_since is not None and not _is_before(client, static_since)
    for is_needed, is_supported, flag in (
        (hooks.membership.mixed, "consumer" in assignors, "--mixed-protocols"),
        (hooks.membership.static, is_static, "--static-members"),
        # After a failed commit, such a member seeks back.
        (
            hooks.commits == "before-processing",
            adapter.seeks_in_group,
            f"--commits {hooks.commits}",
        ),
    ):
        if is_needed and not is_supported:
            raise Unsupported(f"{client} does not support {flag}: leave it out.", flag.split()[0])
