"""--topic-config, and the workloads whose topics remove records."""

import pytest

from harness.core.errors import UsageError
from harness.core.settings.record import settings
from harness.core.settings.samples import declared_samples
from harness.core.workload import WORKLOADS
from harness.journals.topic_cleanup import TopicCleanup
from harness.run.scenario_run import ScenarioRun
from kafka_chaos.cli.scenario_file import read_scenario_file, scenario_flags
from kafka_chaos.configuration.configure import configure
from tests.scenarios import configured, restored, scenario_of


def run_of(*config, **flags):
    return ScenarioRun(scenario_of({"topic_config": list(config), **flags}))


def config_of(run):
    (topic,) = run.topics(7)
    return dict(topic.config)


def test_the_users_settings_override_the_workloads():
    config = config_of(run_of("segment.ms=200", "preallocate=TRUE", workload="compacted"))

    assert (config["segment.ms"], config["preallocate"]) == ("200", "true")
    assert config["cleanup.policy"] == "compact"


def test_python_takes_a_mapping_and_a_run_can_be_repeated():
    scenario = configured("mixed", topic_config={"segment.ms": 200})

    assert config_of(ScenarioRun(scenario))["segment.ms"] == "200"
    assert scenario_flags(scenario)["topic-config"] == ["segment.ms=200"]
    assert restored(scenario).workload == scenario.workload


def test_a_scenario_file_takes_a_mapping(tmp_path):
    (tmp_path / "run.yaml").write_text("topic-config:\n  segment.ms: 200\n")

    assert list(read_scenario_file(tmp_path / "run.yaml").settings.values()) == [["segment.ms=200"]]


@pytest.mark.parametrize("workload", ["send_poll", "transactional", "consumer_group"])
def test_a_retention_that_the_run_cannot_reach_suits_any_workload(workload):
    run = run_of("retention.ms=604800000", "retention.bytes=100000000000", workload=workload)

    assert config_of(run)["retention.ms"] == "604800000"


@pytest.mark.parametrize(
    ("config", "flags", "message"),
    [
        (["cleanup.policy=compact"], {}, "use --workload compacted"),
        (["cleanup.policy=compact,delete"], {"workload": "retention"}, "use --workload compacted"),
        (["cleanup.policy=delete"], {"workload": "compacted"}, "it needs compact"),
        (
            ["cleanup.policy=compact,delete", "retention.ms=5000"],
            {"workload": "compacted"},
            "may expire",
        ),
        (["retention.ms=5000"], {"workload": "transactional"}, "may expire"),
        (["retention.bytes=1000000"], {"workload": "consumer_group"}, "may expire"),
        (["retention.ms=5000"], {"acks": "0"}, "cannot be told from a lost one"),
        (["retention.ms=soon"], {}, "must be a whole number from -1"),
        (["min.cleanable.dirty.ratio=nan"], {}, "must be a number from 0.0 to 1.0"),
        (["cleanup.policy="], {}, "must be one of"),
        (["retension.ms=1"], {}, "did you mean retention.ms"),
        (["message.format.version=0.10.2"], {}, "does not support"),
        (["remote.storage.enable=true"], {}, "use --workload retention"),
        (["segment.ms=1", "segment.ms=2"], {}, "to both 1 and 2"),
        (["segment.bytes=1000"], {}, "at least 1048576"),
        (["max.message.bytes=5000"], {}, "would reject batches"),
        (["message.timestamp.before.max.ms=100"], {}, "a fault delays"),
        (["max.compaction.lag.ms=5"], {"kafka": "2.2.2"}, "needs 2.3 or later"),
        (["local.retention.ms=5"], {"workload": "retention"}, "--tiered on"),
        (["local.retention.ms=9000"], {"workload": "retention", "tiered": "on"}, "must not exceed"),
        ([], {"workload": "retention", "tiered": "on", "kafka": "3.5.2"}, "no tiered storage"),
        ([], {"workload": "retention", "tiered": "on", "image": "mine"}, "leave out --image"),
        ([], {"workload": "retention", "tiered": "on", "faults": "log_dir_move"}, "leave one out"),
        ([], {"workload": "compacted", "kafka": "0.10.2.2"}, "0.11 or later"),
        ([], {"workload": "compacted", "acks": "0"}, "needs the offset"),
    ],
)
def test_unverifiable_topic_settings_are_rejected_before_the_start(config, flags, message):
    with pytest.raises(UsageError, match=message):
        run_of(*config, **flags)


@pytest.mark.parametrize("workload", ["compacted", "retention"])
def test_every_sampled_value_can_run(workload):
    for sample in declared_samples(WORKLOADS[workload]):
        for value in sample.values:
            assert configure(settings(workload_name=workload, **{sample.name: value})).workload


@pytest.mark.parametrize(
    ("acks", "modules"), [("all", {"producer", "transactor"}), ("1", {"producer"})]
)
def test_transactors_run_only_with_idempotence_and_the_rate_is_shared(acks, modules):
    scenario = scenario_of({"workload": "compacted", "acks": acks, "rate": 1000})

    clients = scenario.workload.clients(scenario.contract)

    producers = [client for client in clients if client.role == "producer"]
    assert {client.module.removeprefix("workloads.clients.") for client in producers} == modules
    assert sum(client.settings["rate_per_s"] for client in producers) == 1000
    assert len({client.process for client in clients}) == len(clients)


def test_the_users_broker_properties_win():
    run = run_of(workload="compacted", broker_config=["log.cleaner.backoff.ms=7"])

    assert dict(run.cluster.config)["log.cleaner.backoff.ms"] == "7"


def test_retention_does_not_apply_without_the_delete_policy():
    assert not TopicCleanup.of({"cleanup.policy": "compact", "retention.ms": "5"}).has_retention
    assert TopicCleanup.of({"cleanup.policy": "compact, delete", "retention.ms": "5"}).has_retention
