"""MirrorMaker 2 between two real clusters: a correct release, and some with known bugs."""

import shlex

from tests.experiments.row import Experiment, invalid, is_unknown, valid
from tests.mirror_files import PLANTED, connect_json, properties, strimzi
from tests.suites.commands import EXAMPLES
from verifiers.self_test.injection import INJECTIONS
from verifiers.self_test.runner import self_test

CURRENT = "--mirror-maker 4.4.0"
BRIEF = "--brokers 1 --replication-factor 1 --min-isr 1 --duration 12s"
SHORT = f"{BRIEF} --faults mirror_cut"
WITH_FILE = f"{CURRENT} {SHORT} --mirror-config mirror.config"
EXAMPLE = shlex.quote(str(EXAMPLES / "mirror" / "mm2.properties"))

SAME_NAMES = {"source.cluster.alias": "", "replication.policy.separator": ""}
STRIMZI = strimzi(
    SAME_NAMES | {"refresh.topics.enabled": False, "consumer.auto.offset.reset": "latest"},
    SAME_NAMES | {"refresh.groups.enabled": False, "sync.group.offsets.enabled": True},
)
WITHOUT_COMPACTION = (
    "clusters = a, b\na->b.enabled = true\nconfig.properties.exclude = cleanup.policy\n"
)
SMALL_REQUESTS = properties("b.producer.max.request.size = 1500", "b.producer.acks = 1")


def keeps_no_secret(outcome):
    files = [each for each in (outcome.folder / "runs").rglob("*") if each.is_file()]
    assert {"mm2.properties", "instance-0.log", "verdict.json"} <= {each.name for each in files}
    assert [each for each in files if PLANTED.encode() in each.read_bytes()] == []
    assert PLANTED not in outcome.console


def fails_over_each_group(*, is_exactly_once):
    def check(outcome):
        mirror = outcome.report.mirror
        assert mirror["is_exactly_once"] == is_exactly_once
        assert set(mirror["groups"]) == {"ahead", "current", "idle", "lagging"}
        assert mirror["groups"]["lagging"]["read_again"] > 0

    return check


def has_kind(anomaly, kind):
    def check(outcome):
        assert kind in outcome.report.anomalies[anomaly].kinds

    return check


def has_only_kind(anomaly, kind):
    def check(outcome):
        assert list(outcome.report.anomalies[anomaly].kinds) == [kind]

    return check


def names_the_untested_setting(outcome):
    untested = outcome.report.mirror["untested"]
    assert untested == ["sourceConnector.config.consumer.auto.offset.reset"]


def syncs_offsets(outcome):
    assert outcome.report.mirror["synced_offsets"] > 0


def finds_each_injection(outcome):
    names = [name for name, each in INJECTIONS.items() if each.feature == "mirror"]
    injections = self_test(outcome.run_dir.path, only=names).injections
    assert {each.name: each.outcome for each in injections} == dict.fromkeys(names, "found")


def translates_nothing(outcome):
    mirror = outcome.report.mirror
    assert (mirror["groups"], mirror["checkpoints"], mirror["syncs"]) == ({}, 0, 0)


def leaves_the_idle_group_untranslated(outcome):
    assert outcome.report.mirror["groups"]["idle"]["untranslated"] > 0


EXPERIMENTS = {
    "the current release is valid": Experiment(
        flags=CURRENT,
        expects=valid,
        shows=["the groups read again"],
        checks=[fails_over_each_group(is_exactly_once=False)],
        is_alone=True,
    ),
    "the example is valid under exactly-once": Experiment(
        flags=f"{CURRENT} --mirror-config {EXAMPLE}",
        expects=valid,
        shows=["the groups read again"],
        checks=[fails_over_each_group(is_exactly_once=True)],
        is_alone=True,
    ),
    "a Strimzi resource is valid, and the self-test finds each injection": Experiment(
        flags=WITH_FILE,
        files={"mirror.config": STRIMZI},
        expects=valid,
        checks=[keeps_no_secret, names_the_untested_setting, syncs_offsets, finds_each_injection],
    ),
    "a connector that only copies is valid": Experiment(
        flags=WITH_FILE,
        files={"mirror.config": connect_json({"emit.offset-syncs.enabled": False})},
        expects=valid,
        shows=["no failover was tested"],
        checks=[keeps_no_secret, translates_nothing],
    ),
    "a target that does not compact loses old records": Experiment(
        flags=f"{CURRENT} {SHORT} --mirror-config mm2.properties",
        files={"mm2.properties": WITHOUT_COMPACTION},
        expects=invalid("mirror-lost"),
        checks=[has_only_kind("mirror-lost", "deleted")],
    ),
    "a failed task is a violation": Experiment(
        flags=f"{WITH_FILE} --record-size 2000",
        files={"mirror.config": SMALL_REQUESTS},
        expects=invalid("mirror-stuck", possible=["mirror-lost"]),
        shows=["RecordTooLargeException", "This run cannot be VALID"],
        checks=[keeps_no_secret, has_only_kind("mirror-stuck", "task")],
    ),
    "3.7.0 forgets its syncs at a restart": Experiment(
        flags=f"--mirror-maker 3.7.0 {BRIEF} --faults mirror_kill --seed 1",
        expects=is_unknown,
        shows=["KAFKA-15905"],
        checks=[
            has_only_kind("mirror-checkpoint", "forgotten"),
            leaves_the_idle_group_untranslated,
        ],
    ),
    "3.4.0 translates offsets wrongly": Experiment(
        flags=f"--mirror-maker 3.4.0 {SHORT}",
        expects=invalid("mirror-offset", "mirror-checkpoint"),
        checks=[has_kind("mirror-offset", "checkpoint"), has_kind("mirror-checkpoint", "lagging")],
    ),
    "2.7.2 also loses old records": Experiment(
        flags=f"--mirror-maker 2.7.2 {SHORT}",
        expects=invalid("mirror-offset", "mirror-checkpoint", "mirror-lost"),
        checks=[has_kind("mirror-lost", "deleted"), has_kind("mirror-checkpoint", "lagging")],
    ),
}
