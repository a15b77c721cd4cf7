"""Rejects broker properties with which one of the workload's clients could never work."""

from harness.cluster.docker.compose_files.read import ComposeFile
from harness.core.coordinators import OFFSETS_TOPIC
from harness.core.deployment.broker_limits import BrokerLimits, internal_topics_of
from harness.core.errors import UsageError
from harness.core.scenario import Scenario
from harness.core.support.grouping import by_key
from harness.core.workload_hooks import workload_hooks


def check_broker_limits(scenario: Scenario, compose_file: ComposeFile | None) -> None:
    """Raise UsageError. The run itself checks the properties that the user has not stated."""
    cluster, hooks = scenario.cluster, workload_hooks(scenario.workload)
    nodes = compose_file.nodes if compose_file and cluster.has_compose_brokers else ()
    pairs = by_key({pair for node in nodes for pair in node.properties.items()}, lambda p: p[0])
    config = dict(cluster.config) | dict(same[0] for same in pairs.values() if len(same) == 1)
    # A program may do without a group, and the workload's clients only write its inputs.
    if not config or hooks.application:
        return
    limits = BrokerLimits(brokers=cluster.brokers, kafka=cluster.kafka, config=config)
    clients = scenario.workload.clients(scenario.contract)
    topics = {*internal_topics_of(clients), *([OFFSETS_TOPIC] if hooks.mirror else [])}
    # With extra controllers in ZooKeeper mode, the harness creates these topics itself.
    are_created = cluster.is_ours and cluster.mode == "zookeeper" and cluster.controllers
    problems = [*limits.of_topics(() if are_created else topics), *limits.of_clients(clients)]
    if problems:
        raise UsageError(" ".join(dict.fromkeys(problems)))
