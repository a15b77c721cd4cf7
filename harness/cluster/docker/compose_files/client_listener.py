"""Choose the listener through which the run's clients reach a broker, or plan a new one."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from itertools import count

from harness.cluster.broker_properties import replication_port, split_list
from harness.cluster.docker.compose_files.broker_config import has_default_listener
from harness.cluster.docker.compose_files.services import (
    LOOPBACK,
    Services,
    host_ports,
    label_of,
    services_at,
)
from harness.core.errors import UsageError

CLIENT_PORT_LABEL = "kafka-chaos.client-port"
ADDED_LISTENER = "CHAOS"

_PROTOCOLS = ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")
_DEFAULT_PORT = 9092
_FIRST_ADDED_PORT = 9900
_PROTOCOL_MAP = "listener.security.protocol.map"


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientSecurity:
    """The `security.protocol` and `sasl.mechanism` of the run's clients."""

    protocol: str = "PLAINTEXT"
    mechanism: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientListener:
    """The listener for the run's clients.

    Attributes:
        name: None if the file does not show the broker's listeners.
        host_port: None if the run adds the listener, on a host port that it picks at the start.
        changes: the properties to set, without the added listener's advertised address.
        reason: why the listener is added.
    """

    name: str | None
    container_port: int
    host_port: int | None
    changes: Mapping[str, str] = field(default_factory=dict, repr=False)
    reason: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class _Listener:
    """`host` and `port` are advertised; either may be a placeholder that a script fills in."""

    name: str
    protocol: str
    bind_host: str
    bind_port: int
    host: str
    port: str


def choose_listeners(
    brokers: Mapping[str, Mapping[str, str]],
    services: Services,
    client: ClientSecurity,
    *,
    is_alone: bool,
) -> dict[str, ClientListener]:
    """Return each broker's client listener, given its properties, or raise UsageError.

    All have one name, because a Metadata response lists only the brokers that have the listener
    on which the request arrived. `is_alone` means that no other container connects to the broker.
    """
    first = next(iter(brokers.values()))
    candidates = [each.name for each in _listeners(first, has_defaults=True)]
    candidates.sort(key=lambda name: name == _inter_broker_name(first))
    for only in (None, *candidates, ADDED_LISTENER):
        chosen = {
            name: _choose_listener(name, services, properties, client, is_alone=is_alone, only=only)
            for name, properties in brokers.items()
        }
        names = {each.name for each in chosen.values()} - {None}
        if len(names) <= 1 and (only is None or names == {only}):
            break
    hidden = [name for name, each in chosen.items() if each.name is None]
    if hidden and any(each.host_port is None for each in chosen.values()):
        raise UsageError(
            f"every broker needs the listener {ADDED_LISTENER}, but the file does not show the "
            f"listeners of {', '.join(hidden)}; set KAFKA_LISTENERS there."
        )
    return chosen


def client_protocols(properties: Mapping[str, str]) -> dict[int, str]:
    """Return the protocol of each container port for clients; 9092 if the file shows none."""
    listeners = _for_clients(_listeners(properties, has_defaults=True), properties)
    return {each.bind_port: each.protocol for each in listeners}


def inside_port(name: str, services: Services, properties: Mapping[str, str]) -> int:
    """Return a broker's port for other containers: without security if possible."""
    listeners = _for_clients(_listeners(properties, has_defaults=False), properties)
    direct = [e for e in listeners if not e.host or name in services_at(e.host, services)]
    direct.sort(key=lambda e: (e.protocol != "PLAINTEXT", e.name != _inter_broker_name(properties)))
    if direct:
        return direct[0].bind_port
    stated = label_of(services[name], "kafka-chaos.replication-port") or properties.get("port", "")
    return int(stated) if stated.isdecimal() else replication_port(properties) or _DEFAULT_PORT


def _choose_listener(
    name: str,
    services: Services,
    properties: Mapping[str, str],
    client: ClientSecurity,
    *,
    is_alone: bool,
    only: str | None,
) -> ClientListener:
    """Return the client listener of the broker `name`. `only` excludes its other listeners."""
    published = host_ports(services[name])
    labelled = _labelled_port(name, services)
    listeners = _listeners(properties, has_defaults=has_default_listener(services[name]))
    if labelled and (fixed := dict(published).get(labelled)):
        if not any(each.bind_port == labelled for each in listeners):
            return ClientListener(name=None, container_port=labelled, host_port=fixed)
    elif labelled and not any(each.bind_port == labelled for each in listeners):
        raise UsageError(
            f"{name} is labelled {CLIENT_PORT_LABEL}={labelled}, but has no listener on that port."
        )
    if not listeners:
        return _only_published_port(name, published)
    internal = _inter_broker_name(properties)
    inside = [
        _with_inside_address(each, name, services, is_alone=is_alone)
        if each.name == internal or not _is_literal(each)
        else each
        for each in listeners
    ]
    changes = _listener_properties(inside, properties) if inside != listeners else {}
    usable = _usable(name, inside, properties, client, labelled)
    # Clients avoid the inter-broker listener, so that a fault can cut one kind of traffic.
    usable.sort(key=lambda each: each.name == internal)
    reachable = [each for each in usable if _is_reachable(each, published)]
    _reject_ambiguous(name, reachable or usable, properties, client)
    has_reachable = bool(reachable)
    reachable = [each for each in reachable if only in (None, each.name)]
    if reachable:
        return ClientListener(
            name=reachable[0].name,
            container_port=reachable[0].bind_port,
            host_port=int(reachable[0].port),
            changes=changes,
        )
    used = {each.bind_port for each in inside} | {target for target, _ in published}
    port = next(port for port in count(_FIRST_ADDED_PORT) if port not in used)
    changes = _listener_properties(inside, properties)
    changes["listeners"] += f",{ADDED_LISTENER}://0.0.0.0:{port}"
    changes[_PROTOCOL_MAP] += f",{ADDED_LISTENER}:{client.protocol}"
    for key, value in (_own_settings(usable[0], properties) if usable else {}).items():
        changes[f"listener.name.{ADDED_LISTENER.lower()}.{key}"] = value
    advertised = ", ".join(
        f"{each.name}://{each.host}:{each.port}" for each in _for_clients(listeners, properties)
    )
    return ClientListener(
        name=ADDED_LISTENER,
        container_port=port,
        host_port=None,
        changes=changes,
        reason="clients need a listener of the same name on every broker"
        if has_reachable
        else f"no {client.protocol} listener is reachable from this machine ({advertised})",
    )


def _labelled_port(name: str, services: Services) -> int | None:
    label = label_of(services[name], CLIENT_PORT_LABEL)
    if label is not None and not label.isdecimal():
        raise UsageError(f"{name} is labelled {CLIENT_PORT_LABEL}={label}, which is not a port.")
    return None if label is None else int(label)


def _only_published_port(name: str, published: list[tuple[int, int]]) -> ClientListener:
    if not published:
        raise UsageError(
            f"{name} publishes no port with a fixed host port, and the file does not show its "
            "listeners, so none can be added; set KAFKA_LISTENERS, or publish its client port."
        )
    if len(dict(published)) > 1:
        raise UsageError(
            f"{name} publishes several ports, and the file does not show its listeners; label it "
            f"{CLIENT_PORT_LABEL} with one of {', '.join(map(str, dict(published)))}."
        )
    return ClientListener(name=None, container_port=published[0][0], host_port=published[0][1])


def _addresses(text: str) -> dict[str, tuple[str, str]]:
    entries = (entry.partition("://") for entry in split_list(text))
    return {name.upper(): address.rpartition(":")[::2] for name, sign, address in entries if sign}


def _protocol_map(properties: Mapping[str, str]) -> dict[str, str]:
    pairs = (each.upper().partition(":") for each in split_list(properties.get(_PROTOCOL_MAP, "")))
    return {name.strip(): protocol.strip() for name, _, protocol in pairs}


def _controller_names(properties: Mapping[str, str]) -> list[str]:
    return split_list(properties.get("controller.listener.names", "").upper())


def _for_clients(listeners: list[_Listener], properties: Mapping[str, str]) -> list[_Listener]:
    return [each for each in listeners if each.name not in _controller_names(properties)]


def _inter_broker_name(properties: Mapping[str, str]) -> str:
    protocol = properties.get("security.inter.broker.protocol", "PLAINTEXT")
    return properties.get("inter.broker.listener.name", protocol).upper()


def internal_tls(properties: Mapping[str, str]) -> set[str]:
    """Return which of a broker's `replication` and `controller` listeners use TLS."""
    protocols = _protocol_map(properties)
    names = {
        "replication": [_inter_broker_name(properties)],
        "controller": _controller_names(properties)[:1],
    }
    return {
        role
        for role, listeners in names.items()
        if any(protocols.get(name, name) in ("SSL", "SASL_SSL") for name in listeners)
    }


def _listeners(properties: Mapping[str, str], *, has_defaults: bool) -> list[_Listener]:
    """Return a broker's listeners; none if they are hidden in its image."""
    advertised = _addresses(properties.get("advertised.listeners", ""))
    # Confluent's images listen on the advertised ports unless the listeners are set.
    bound = _addresses(properties.get("listeners", "")) or {
        name: ("0.0.0.0", port)  # noqa: S104 (inside the container)
        for name, (_, port) in advertised.items()
    }
    if not bound and (has_defaults or "advertised.host.name" in properties):
        bound = {"PLAINTEXT": ("", properties.get("port", "9092"))}
    if not advertised and "advertised.host.name" in properties and "PLAINTEXT" in bound:
        port = properties.get("advertised.port", bound["PLAINTEXT"][1])
        advertised = {"PLAINTEXT": (properties["advertised.host.name"], port)}
    if not all(port.isdecimal() for _, port in bound.values()):
        return []
    protocols = _protocol_map(properties)
    return [
        _Listener(
            name=name,
            protocol=protocols.get(name, name if name in _PROTOCOLS else "PLAINTEXT"),
            bind_host=host,
            bind_port=int(port),
            host=advertised.get(name, (host.replace("0.0.0.0", ""), port))[0],  # noqa: S104
            port=advertised.get(name, (host, port))[1],
        )
        for name, (host, port) in bound.items()
    ]


def _is_literal(listener: _Listener) -> bool:
    return listener.port.isdecimal() and not set(listener.host) & set("${`")


def _with_inside_address(
    listener: _Listener, name: str, services: Services, *, is_alone: bool
) -> _Listener:
    """Advertise the service's own name, unless other containers already reach it directly.

    Replication through a host address would bypass the packet filters of a partition.
    """
    is_own_name = not listener.host or services_at(listener.host, services) == [name]
    is_direct = is_own_name or (is_alone and listener.host in LOOPBACK)
    if is_direct and listener.port == str(listener.bind_port):
        return listener
    bind_host = "" if listener.bind_host in LOOPBACK else listener.bind_host
    return replace(listener, bind_host=bind_host, host=name, port=str(listener.bind_port))


def _is_reachable(listener: _Listener, published: list[tuple[int, int]]) -> bool:
    return (
        listener.host.lower() in LOOPBACK
        and listener.bind_host not in LOOPBACK
        and (listener.bind_port, int(listener.port)) in published
    )


def _own_settings(listener: _Listener, properties: Mapping[str, str]) -> dict[str, str]:
    prefix = f"listener.name.{listener.name.lower()}."
    return {k.removeprefix(prefix): v for k, v in properties.items() if k.startswith(prefix)}


def _usable(
    name: str,
    listeners: list[_Listener],
    properties: Mapping[str, str],
    client: ClientSecurity,
    labelled_port: int | None,
) -> list[_Listener]:
    """Return the listeners that accept the clients; none if a plaintext one can be added."""
    offered = [
        each
        for each in _for_clients(listeners, properties)
        if labelled_port in (None, each.bind_port)
    ]

    def mechanisms(listener: _Listener) -> list[str]:
        settings = {**properties, **_own_settings(listener, properties)}
        enabled = settings.get("sasl.enabled.mechanisms", "") if "SASL" in listener.protocol else ""
        return split_list(enabled.upper())

    def has_mechanism(listener: _Listener) -> bool:
        enabled = mechanisms(listener)
        return not (client.mechanism and enabled) or client.mechanism in enabled

    def security(listener: _Listener) -> str:
        return " with ".join(filter(None, (listener.protocol, " or ".join(mechanisms(listener)))))

    usable = [each for each in offered if each.protocol == client.protocol and has_mechanism(each)]
    denies_anonymous = (
        "authorizer.class.name" in properties
        and properties.get("allow.everyone.if.no.acl.found", "").lower() != "true"
        and "User:ANONYMOUS" not in properties.get("super.users", "")
    )
    if usable or (client.protocol == "PLAINTEXT" and not denies_anonymous and not labelled_port):
        return usable
    wanted = f"{client.protocol} with {client.mechanism}" if client.mechanism else client.protocol
    choices = ", ".join(f"{each.name} ({security(each)})" for each in offered) or "none"
    raise UsageError(
        f"the clients use {wanted}, and no listener of {name} does; pass --client-config with the "
        f"settings for one of its listeners: {choices}."
    )


def _reject_ambiguous(
    name: str, listeners: list[_Listener], properties: Mapping[str, str], client: ClientSecurity
) -> None:
    """Reject secured listeners that differ in their own settings, such as users or keystores."""
    rivals = [each for each in listeners if each.name != _inter_broker_name(properties)]
    settings = {frozenset(_own_settings(each, properties).items()) for each in rivals}
    if client.protocol != "PLAINTEXT" and len(settings) > 1:
        choices = ", ".join(f"{each.bind_port} ({each.name})" for each in rivals)
        raise UsageError(
            f"{name} has several {client.protocol} listeners with different settings; label it "
            f"{CLIENT_PORT_LABEL} with one of {choices}."
        )


def _listener_properties(
    listeners: list[_Listener], properties: Mapping[str, str]
) -> dict[str, str]:
    protocols = (
        dict.fromkeys(_controller_names(properties), "PLAINTEXT")
        | _protocol_map(properties)
        | {each.name: each.protocol for each in listeners}
    )
    # Before Kafka 3.9, advertising a controller listener is an error.
    stated = _addresses(properties.get("advertised.listeners", ""))
    advertised = [
        each for each in listeners if each.name in stated or _for_clients([each], properties)
    ]
    return {
        "listeners": ",".join(f"{e.name}://{e.bind_host}:{e.bind_port}" for e in listeners),
        "advertised.listeners": ",".join(f"{e.name}://{e.host}:{e.port}" for e in advertised),
        _PROTOCOL_MAP: ",".join(f"{name}:{protocol}" for name, protocol in protocols.items()),
    }
