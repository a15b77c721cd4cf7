"""Recognise the services that speak Kafka's protocol but are not Kafka, such as Redpanda."""

import re
from collections.abc import Collection

from harness.cluster.docker.compose_files.broker_addresses import named_brokers
from harness.cluster.docker.compose_files.mounts import Document
from harness.cluster.docker.compose_files.service_settings import settings_of
from harness.cluster.docker.compose_files.services import (
    Service,
    command_of,
    image_name,
    services_at,
    with_dependencies,
)

_BROKER_IMAGE = re.compile(r"(^|/)(redpanda(-nightly|-unstable)?|fast-data-dev|bufstream|tansu)$")
_STARTS_BROKER = re.compile(
    r"^$|^start\b|\b(redpanda|rpk)\s+start\b|^(serve|broker)\b|--kafka-addr"
)
_OTHER_PROTOCOL = re.compile(r"rabbitmq|mosquitto|emqx|hivemq|activemq|artemis|redis|valkey|nats")
_LISTENERS = re.compile(r"--kafka-addr[=\s]+(\S+)")
_ADVERTISED = re.compile(r"--advertise-kafka-addr[=\s]+(\S+)")


def other_brokers(document: Document, kafka: Collection[str], program: str | None) -> list[str]:
    """Return those known by their image, or else those that the program names as Kafka brokers.

    `kafka` are the services that run Kafka. A service that calls a broker itself is a proxy.
    """
    services = document["services"]
    settings = {n: settings_of(s, document) for n, s in services.items() if n not in kafka}
    named = {
        other
        for name in with_dependencies([program] if program else services, services)
        for setting in settings.get(name, ())
        for host, _ in named_brokers(setting)
        for other in services_at(host, services)
        if other not in (name, program)
    }
    known = [n for n in settings if _is_known(services[n]) and (n in named or not kafka)]
    if named & {*kafka, *known}:
        return known

    def is_proxy(name: str) -> bool:
        hosts = (host for setting in settings[name] for host, _ in setting.addresses())
        called = {other for host in hosts for other in services_at(host, services)}
        return bool((called | with_dependencies([name], services)) & {*kafka, *known})

    return known + [
        name
        for name in sorted(named)
        if not _OTHER_PROTOCOL.search(image_name(services[name])) and not is_proxy(name)
    ]


def _is_known(service: Service) -> bool:
    """The image of a broker also runs its tools, such as rpk."""
    is_server = service.get("ports") or _STARTS_BROKER.search(" ".join(command_of(service)))
    return bool(is_server and _BROKER_IMAGE.search(image_name(service)))


def redpanda_ports(service: Service) -> list[int]:
    """Return the Kafka ports in the arguments of `redpanda start`."""
    command = " ".join(command_of(service))
    lists = _LISTENERS.findall(command) or _ADVERTISED.findall(command)
    return [int(port) for port in re.findall(r":(\d+)\b", ",".join(lists))]
