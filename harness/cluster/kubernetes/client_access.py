"""Chooses a listener and credentials for the run's clients, and a way from here to the brokers."""

import base64
import shutil
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path

import javaproperties

from harness.cluster.broker_properties import listeners, security_protocol, split_list
from harness.cluster.gateway import Gateway
from harness.cluster.kubernetes.api import FORBIDDEN, ApiError, path_of
from harness.cluster.kubernetes.discovery import FoundCluster
from harness.cluster.kubernetes.port_forward import Pods, forwarding_gateway
from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.core.cluster import Address
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.security.access import Access

USER = "kafka-chaos"
"""The name of the Secret with the clients' credentials, which is also that of a `KafkaUser`."""
_PROTOCOL = "security.protocol"
_DIRECT_S, _GATEWAY_S = 2.0, 20.0
_LOCAL_HOSTS = ("localhost", "127.", "0.0.0.0", "[::")  # noqa: S104 (nothing is bound)


@dataclass(frozen=True, slots=True, kw_only=True)
class _Listener:
    """`security` has librdkafka's settings, from the user's `properties` if there are any."""

    name: str
    security: Mapping[str, str] = field(repr=False)
    properties: str | None
    advertised: Mapping[int, Address]
    pods: Pods


class ClientAccess:
    """The way to the brokers of one run. `folder` is private, and holds the credentials.

    Attributes:
        addresses: by node id, where this machine reaches each broker.
        route: a description for the user.
        gateway: it runs if the brokers cannot be reached directly, or after `open_gateway`.
    """

    def __init__(self, found: FoundCluster, spec: ClusterSpec) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="kafka-chaos-kubernetes-"))
        self._found = found
        self.gateway: Gateway | None = None
        try:
            self.addresses, self.access, self.route = self._connect(spec)
        except BaseException:
            self.close()
            raise

    def open_gateway(self) -> Gateway:
        self.gateway = self.gateway or Gateway(self.addresses, self.access)
        return self.gateway

    def close(self) -> None:
        self._close_gateway()
        shutil.rmtree(self.folder, ignore_errors=True)

    def _close_gateway(self) -> None:
        gateway, self.gateway = self.gateway, None
        if gateway:
            gateway.close()

    def _access(self, listener: _Listener) -> Access:
        bootstrap = ",".join(f"{host}:{port}" for host, port in listener.advertised.values())
        if listener.security.get(_PROTOCOL, "PLAINTEXT") == "PLAINTEXT":
            return Access(bootstrap)
        text = javaproperties.dumps(listener.security)
        return Access(bootstrap, listener.properties or self._write("client.properties", text))

    def _connect(self, spec: ClusterSpec) -> tuple[Mapping[int, Address], Access, str]:
        usable = list(self._listeners(spec))
        if not usable:
            raise UsageError(
                f"No listener of {spec.kubernetes} accepts the credentials that were found. Create "
                f"a KafkaUser or a Secret named {USER}, or give --client-config."
            )
        for each in usable:
            # Such an address may lead to another Kafka on this machine.
            hosts = (host for host, _ in each.advertised.values())
            is_local = any(not host or host.startswith(_LOCAL_HOSTS) for host in hosts)
            if not is_local and not self._problem(each.advertised, each.security, _DIRECT_S):
                return each.advertised, self._access(each), f"the listener {each.name}"
        problems = []
        for each in usable:
            # Without a host, a broker advertises that of its pod.
            named = {
                n: (host or each.pods[n][0], port) for n, (host, port) in each.advertised.items()
            }
            self.gateway = forwarding_gateway(
                str(spec.kube_context), self._found.namespace, each.pods, named, self._access(each)
            )
            entrance = self.gateway.open()
            addresses, access = entrance.addresses(), entrance.access
            if not (problem := self._problem(addresses, access.security(), _GATEWAY_S)):
                return addresses, access, f"a port forward to the listener {each.name}"
            problems.append(f"{each.name}: {(problem, *self.gateway.warnings())[-1]}")
            self._close_gateway()
        raise ClusterBroken(f"No listener of {spec.kubernetes} responds. {'; '.join(problems)}")

    def _problem(
        self, addresses: Mapping[int, Address], security: Mapping[str, str], timeout_s: float
    ) -> str:
        """Return why some addresses do not lead to this cluster's brokers, or "" if they do."""
        for address in addresses.values():
            try:
                with closing(BrokerSocket(address, security, timeout_s=timeout_s)) as broker:
                    response = broker.send("Metadata", 2, Topics=[])
            except OSError as error:
                return str(error) or repr(error)
            if response["ClusterId"] != self._found.brokers[0].cluster_id:
                return "it leads to another cluster"
        return ""

    def _listeners(self, spec: ClusterSpec) -> Iterator[_Listener]:
        """Yield the listeners for which there are credentials; that of the replication last."""
        brokers = self._found.brokers
        first = brokers[0]
        known = listeners(first.properties["listeners"])
        controllers = split_list(first.properties.get("controller.listener.names", ""))
        file = self._given_file(spec)
        given = None if file is None else Access("", file).security()
        for name in sorted(known, key=lambda name: known[name][1] == first.node.replication_port):
            protocol = security_protocol(first.properties, name)
            security: Mapping[str, str] | None
            if given is not None:
                security = given if given.get(_PROTOCOL, "PLAINTEXT") == protocol else None
            else:
                security = self._found_security(protocol, known[name][1])
            advertised, pods = {}, {}
            for broker in brokers:
                bound = listeners(broker.properties["listeners"])
                shown = bound | listeners(broker.properties.get("advertised.listeners", ""))
                if name in bound and "${" not in shown[name][0]:
                    advertised[broker.node.node_id] = shown[name]
                    pods[broker.node.node_id] = broker.node.service, bound[name][1]
            if security is not None and name not in controllers and len(pods) == len(brokers):
                yield _Listener(
                    name=name, security=security, properties=file, advertised=advertised, pods=pods
                )

    def _given_file(self, spec: ClusterSpec) -> str | None:
        path = spec.client_config
        if path is None and (text := self._secret(USER).get("client.properties")):
            path = self._write("secret.properties", text)
        return path

    def _found_security(self, protocol: str, port: int) -> Mapping[str, str] | None:
        """Return the settings for a listener from Strimzi's Secrets; None if they lack any."""
        if not self._found.has_operator:
            return {} if protocol == "PLAINTEXT" else None
        declared = self._found.resource["spec"]["kafka"]["listeners"]
        if (listener := next((each for each in declared if each["port"] == port), None)) is None:
            return None
        security, user = {_PROTOCOL: protocol}, self._secret(USER)
        if listener["tls"]:
            authority = self._secret(f"{self._found.name}-cluster-ca-cert")
            certificates = [text for name, text in authority.items() if name.endswith(".crt")]
            security["ssl.ca.pem"] = "\n".join(certificates)
        match listener.get("authentication", {}).get("type"):
            case "tls":
                security["ssl.certificate.pem"] = user.get("user.crt", "")
                security["ssl.key.pem"] = user.get("user.key", "")
            case "scram-sha-512":
                security |= {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": USER}
                security["sasl.password"] = user.get("password", "")
            case str():
                return None
        return security if all(security.values()) else None

    def _secret(self, name: str) -> dict[str, str]:
        """Return the entries of a Secret; none if it does not exist or may not be read."""
        try:
            secret = self._found.api.get(path_of("secrets", self._found.namespace, name)) or {}
        except ApiError as error:
            if error.status != FORBIDDEN:
                raise
            return {}
        entries = secret.get("data", {}).items()
        return {key: base64.b64decode(text).decode(errors="replace") for key, text in entries}

    def _write(self, name: str, text: str) -> str:
        (self.folder / name).write_text(text, encoding="utf-8")
        return str(self.folder / name)
