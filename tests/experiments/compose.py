"""A user's own Compose file, whose brokers the run must find, disturb, heal and remove."""

import json
import shlex
from pathlib import Path

from harness.core.verdict import Verdict
from harness.core.version import DEFAULT_KAFKA
from tests.experiments.report_checks import confirms_every_fault
from tests.experiments.row import Experiment, nothing_new
from tests.suites.commands import EXAMPLES
from tests.suites.foreign_image import build_foreign_image, foreign_image_name

SHAPES = Path(__file__).resolve().parents[1] / "suites" / "compose_files"
LAST_WITH_ZOOKEEPER = "3.9.1"
KILLS = "--faults broker_kill --duration 20s"

WEAK_SETTINGS = {"KAFKA_UNCLEAN_LEADER_ELECTION_ENABLE": "true", "KAFKA_MIN_INSYNC_REPLICAS": "1"}
WEAK = {
    "services": {f"kafka-{n}": {"environment": WEAK_SETTINGS} for n in (1, 2, 3)},
    "networks": {"default": {"external": True, "name": "kafka-chaos-never-created"}},
}


def composed(compose_files, flags, *, kafka=DEFAULT_KAFKA, checks=(), **fields):
    """Return a row on Compose files whose image is a foreign one, of a version of Kafka."""

    def is_decided_on_that_version(outcome):
        assert outcome.report.verdict is not Verdict.UNKNOWN, outcome.report.reasons
        assert outcome.report.kafka == kafka

    return Experiment(
        flags=f"{shlex.join(f'--compose={file}' for file in compose_files)} {flags} --seed 7",
        variables={"KAFKA_IMAGE": foreign_image_name(kafka), "COMPOSE_PROJECT_NAME": "theirs"},
        prepare=lambda _: build_foreign_image(kafka),
        expects=nothing_new(),
        checks=[is_decided_on_that_version, confirms_every_fault, *checks],
        is_alone=True,
        **fields,
    )


def finds_three_brokers_with(metadata):
    def check(outcome):
        cluster = outcome.run_dir.meta()["cluster"]
        assert (cluster["metadata"], cluster["brokers"]) == (metadata, 3)

    return check


def takes_the_contract_from_the_file(outcome):
    contract = outcome.run_dir.meta()["contract"]
    assert (contract["min_isr"], contract["unclean_election"]) == (1, True)


def leaves_out_the_external_network(outcome):
    assert "never-created" not in (outcome.run_dir.path / "compose.yaml").read_text()


EXPERIMENTS = {
    "a file for Bitnami's image is understood": composed(
        [SHAPES / "bitnami.yaml"],
        "--faults broker_kill,broker_pause,power_loss --duration 48s",
        checks=[finds_three_brokers_with("kraft")],
    ),
    "a file for Confluent's images with ZooKeeper is understood": composed(
        [SHAPES / "confluent_zookeeper.yaml"],
        "--faults broker_kill,partition(listener=controller) --duration 48s",
        kafka=LAST_WITH_ZOOKEEPER,
        checks=[finds_three_brokers_with("zookeeper")],
    ),
    "a file without ports reaches a verdict": composed([SHAPES / "no_ports.yaml"], KILLS),
    "a cluster in two files reaches a verdict": composed(
        [SHAPES / "split_coordinator.yaml", SHAPES / "split_brokers.yaml"],
        KILLS,
        kafka=LAST_WITH_ZOOKEEPER,
    ),
    "a file with several listeners reaches a verdict": composed(
        [SHAPES / "several_listeners.yaml"], KILLS
    ),
    "the copy has its own network and the file's settings": composed(
        [EXAMPLES / "compose.yaml", "weak.yaml"],
        KILLS,
        files={"weak.yaml": json.dumps(WEAK)},
        shows=["from min.insync.replicas=1 in compose.yaml + weak.yaml"],
        checks=[takes_the_contract_from_the_file, leaves_out_the_external_network],
    ),
}
