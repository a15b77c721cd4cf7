"""One restart of an upgrade."""

import base64
import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import ClassVar

from faults.broker_stop import BrokerStop
from faults.support.node_version import running_version
from harness.core.builds.upgrade_paths import INSTALLED_VERSION
from harness.core.cluster import Broker, Cluster
from harness.core.evidence import EvidenceLabel, EvidenceLabels, per_broker
from harness.core.fault import Evidence, FaultTraits
from harness.core.support.registry import unlisted

PROTOCOL = "inter.broker.protocol.version"
_SERVER_LOG = "/var/log/kafka/server.log"
_LOGGED_PROTOCOL = re.compile(rf"^\s*{re.escape(PROTOCOL)} = (\S+)", re.MULTILINE)


@unlisted("node_upgrade")
@dataclass(frozen=True, slots=True)
class NodeUpgrade:
    """Stop one node, install `version` and `properties`, and heal by starting it.

    The agent's lease starts the node if the harness dies, on whichever version is installed.
    """

    traits: ClassVar[FaultTraits] = replace(
        BrokerStop.traits,
        proof="the process must shut down cleanly, and its successor must run the new jars",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        **BrokerStop.evidence_labels,
        INSTALLED_VERSION: EvidenceLabel("", per_broker("node {} was switched to Kafka {}")),
        "running_version": EvidenceLabel("open jars", "it runs Kafka {}"),
        "protocol": EvidenceLabel("server log", "it uses protocol {}"),
    }

    version: str
    properties: tuple[tuple[str, str], ...] = ()

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        (node,) = victims
        stopped = BrokerStop().inject(cluster, victims)
        if not stopped.observed:
            return stopped
        size = cluster.ask_agent(node, "read", path=_SERVER_LOG, limit=1)["size"]
        cluster.fault_state["log_offset"] = size
        lines = [f"{key}={value}" for key, value in self.properties]
        switched = cluster.ask_agent(node, "switch_version", version=self.version, properties=lines)
        installed = {INSTALLED_VERSION: {node.node_id: switched["version"]}}
        return replace(stopped, details={**stopped.details, **installed})

    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        (node,) = victims
        started = BrokerStop().heal(cluster, victims)
        log_offset = cluster.fault_state.get("log_offset")
        if not started.observed or log_offset is None:
            return started
        expected = {"running_version": self.version}
        found = {"running_version": running_version(cluster, node)}
        if protocol := dict(self.properties).get(PROTOCOL):
            expected["protocol"] = protocol
            found["protocol"] = _logged_protocol(cluster, node, log_offset)
        return Evidence("heal", observed=found == expected, details={**started.details, **found})


def _logged_protocol(cluster: Cluster, node: Broker, offset: int) -> str | None:
    """Return the protocol version in the configuration that a broker logs at startup."""
    part = cluster.ask_agent(node, "read", path=_SERVER_LOG, offset=offset)
    match = _LOGGED_PROTOCOL.search(base64.b64decode(part["base64"]).decode(errors="replace"))
    return match[1] if match else None
