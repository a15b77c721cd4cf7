"""What a run makes of each key of a MirrorMaker configuration, in each format of its file."""

import json
import re
from pathlib import Path

import pytest
import yaml

from harness.core.errors import UsageError
from harness.core.mirror import MirrorSpec
from harness.parsers.mirror.config import read_config
from harness.parsers.mirror.description import description, key_notes
from harness.parsers.mirror.flow import flows
from harness.parsers.mirror.replacements import run_properties
from tests.mirror_files import FLOW, PACKAGE, PLANTED, connect_json, connector, properties, strimzi

EXAMPLE = (Path(__file__).parents[3] / "examples" / "mirror" / "mm2.properties").read_text()
IDENTITY = {"replication.policy.class": f"{PACKAGE}.IdentityReplicationPolicy"}
COMMITTED = {"consumer.isolation.level": "read_committed"}


@pytest.fixture
def read(tmp_path):
    def spec_of(content, release="4.4.0", brokers=1):
        file = tmp_path / "config"
        file.write_bytes(content if isinstance(content, bytes) else content.encode())
        return read_config(MirrorSpec(release=release, config=str(file), brokers=brokers)).spec

    return spec_of


def of_run(spec):
    bootstrap = {spec.source: "one:1", spec.target: "two:2"}
    return run_properties(spec, read_config(spec).flow, bootstrap, ["x.y"], 3)


def effective(spec, part, name):
    """Return the value that MirrorMaker gets in the run."""
    flow = flows(of_run(spec), read_config(spec).flow.release)[0]
    assert flow.source == spec.source
    return flow.value(getattr(flow, part), name, None)


@pytest.mark.parametrize(
    ("line", "release", "promise"),
    [
        ("b.exactly.once.source.support = ENABLED ", "4.4.0", "is_exactly_once"),
        ("a.consumer.isolation.level = read_committed", "2.8.0", "reads_committed"),
        ("a->b.consumer.isolation.level = read_committed", "2.7.2", "reads_committed"),
        ("a->b.source.consumer.isolation.level = read_committed", "4.4.0", "reads_committed"),
        ("a->b.sync.group.offsets.enabled = true", "2.7.0", "syncs_groups"),
    ],
)
def test_a_key_in_its_place_is_a_promise(read, line, release, promise):
    spec = read(FLOW + line, release)

    assert getattr(spec, promise)
    assert key_notes(spec, 3)[line.split()[0]] == "honoured"


@pytest.mark.parametrize(
    ("line", "release", "right"),
    [
        ("exactly.once.source.support = enabled", "4.4.0", "b.exactly.once.source.support"),
        ("a.exactly.once.source.support = enabled", "4.4.0", "b.exactly.once.source.support"),
        ("a->b.exactly.once.source.support = enabled", "4.4.0", "b.exactly.once.source.support"),
        ("consumer.isolation.level = read_committed", "4.4.0", "a->b.consumer.isolation.level"),
        ("source.consumer.isolation.level = read_committed", "4.4.0", "a->b.consumer.isolation"),
        ("b.consumer.isolation.level = read_committed", "4.4.0", "a->b.consumer.isolation.level"),
        ("a.consumer.isolation.level = read_committed", "2.7.2", "a->b.consumer.isolation.level"),
        ("a->b.producer.acks = 1", "4.4.0", "a->b.producer.override.acks"),
        ("a->b.consumer.override.fetch.min.bytes = 9", "4.4.0", "a->b.consumer.fetch.min.bytes"),
        ("producer.linger.ms = 9", "4.4.0", "a->b.producer.override.linger.ms"),
        ("b.sync.group.offsets.enabled = true", "4.4.0", "a->b.sync.group.offsets.enabled"),
        ("a.refresh.topics.enabled = false", "4.4.0", "a->b.refresh.topics.enabled"),
        ("offset.flush.interval.ms = 9", "4.4.0", "b.offset.flush.interval.ms"),
        ("groups.blacklist = .*", "4.0.0", "a->b.groups.exclude"),
        ("sync.group.offsets.enabled = true", "2.6.3", "MirrorMaker 2.6.3"),
        ("emit.offset-syncs.enabled = false", "3.8.1", "MirrorMaker 3.8.1"),
        ("a->b.emit.checkpoint.enabled = false", "4.4.0", "MirrorMaker 4.4.0"),
    ],
)
def test_a_key_that_mirror_maker_ignores_promises_nothing_and_is_named(read, line, release, right):
    plain, spec = read(FLOW, release), read(FLOW + line, release)

    assert spec == plain
    assert re.match(f"no effect .*{re.escape(right)}", key_notes(spec, 3)[line.split()[0]])


@pytest.mark.parametrize("prefix", ["", "a->b."])
@pytest.mark.parametrize(
    ("key", "value", "job"),
    [
        ("refresh.topics.enabled", "false", "refreshes_topics"),
        ("refresh.topics.interval.seconds", "-1", "refreshes_topics"),
        ("sync.group.offsets.interval.seconds", "-1", "syncs_groups"),
        ("emit.checkpoints.enabled", "FALSE", "writes_checkpoints"),
        ("emit.checkpoints.interval.seconds", "-1", "writes_checkpoints"),
        ("emit.offset-syncs.enabled", "false", "writes_checkpoints"),
        ("groups.exclude", "x, .*", "writes_checkpoints"),
        ("groups", "", "writes_checkpoints"),
    ],
)
def test_a_job_that_is_off_stays_off(read, prefix, key, value, job):
    text = FLOW + "sync.group.offsets.enabled = true\n"
    assert getattr(read(text), job)

    spec = read(f"{text}{prefix}{key} = {value}")

    assert not getattr(spec, job)
    assert effective(spec, "connector", key) == value
    assert key_notes(spec, 3)[prefix + key].startswith("honoured, ")
    assert spec.writes_checkpoints or not spec.syncs_groups


@pytest.mark.parametrize(
    ("line", "part", "name", "value"),
    [
        ("a.consumer.auto.offset.reset = latest", "consumer", "auto.offset.reset", "earliest"),
        ("a->b.consumer.auto.offset.reset = none", "consumer", "auto.offset.reset", "earliest"),
        (
            "refresh.groups.interval.seconds = 600",
            "connector",
            "refresh.groups.interval.seconds",
            "2",
        ),
        ("groups.exclude = lagging, test-.*", "connector", "groups.exclude", None),
        ("a->b.groups = billing", "connector", "groups", None),
        ("topics = ${TOPICS}", "connector", "topics", r"x\.y"),
        ("a->b.replication.factor = -1", "connector", "replication.factor", "1"),
        (
            "b.status.storage.replication.factor = 3",
            "worker",
            "status.storage.replication.factor",
            "1",
        ),
        (
            "b.scheduled.rebalance.max.delay.ms = 9000",
            "worker",
            "scheduled.rebalance.max.delay.ms",
            "1000",
        ),
        ("metric.reporters = com.example.Reporter", "connector", "metric.reporters", None),
        (
            "b.producer.transaction.timeout.ms = 900000",
            "producer",
            "transaction.timeout.ms",
            "60000",
        ),
        ("b.group.id = ${GROUP}", "worker", "group.id", None),
    ],
)
def test_a_replaced_key_is_named(read, line, part, name, value):
    spec, key = read(FLOW + line), line.split()[0]

    assert effective(spec, part, name) == value
    assert re.match("set to|replaced|left out", key_notes(spec, 3)[key])
    assert spec.writes_checkpoints
    assert spec.untested_keys == ((key,) if name == "auto.offset.reset" else ())


@pytest.mark.parametrize(
    ("line", "part", "name"),
    [
        ("offset.lag.max = 0", "connector", "offset.lag.max"),
        ("a->b.replication.factor = 2", "connector", "replication.factor"),
        ("refresh.topics.interval.seconds = 1", "connector", "refresh.topics.interval.seconds"),
        ("replication.policy.separator = ", "connector", "replication.policy.separator"),
        ("b.scheduled.rebalance.max.delay.ms = 0", "worker", "scheduled.rebalance.max.delay.ms"),
        ("b.offset.flush.interval.ms = 60000", "worker", "offset.flush.interval.ms"),
        ("offset.storage.partitions = 25", "worker", "offset.storage.partitions"),
        ("b.producer.acks = 1", "producer", "acks"),
        ("a->b.producer.override.max.request.size = 9", "producer", "max.request.size"),
        (
            f"replication.policy.class = {PACKAGE}.IdentityReplicationPolicy",
            "connector",
            "replication.policy.class",
        ),
    ],
)
def test_an_honoured_key_reaches_mirror_maker(read, line, part, name):
    spec, (key, _, value) = read(FLOW + line, brokers=3), line.partition(" = ")

    assert effective(spec, part, name) == value
    assert key_notes(spec, 3)[key].startswith("honoured")


def test_the_override_of_the_flow_decides_the_acks(read):
    weak = FLOW + "b.producer.acks = 1\n"

    assert (read(weak).acks, read(weak + "a->b.producer.override.acks = -1").acks) == ("1", "all")


def test_a_setting_that_misses_the_producer_of_the_copies_is_named(read):
    keys = "a.producer.linger.ms", "a->b.producer.batch.size", "b.producer.buffer.memory"

    notes = key_notes(read(FLOW + "".join(f"{key} = 9\n" for key in keys)), 3)

    assert ["only for offset syncs" in notes[key] for key in keys] == [True, True, False]


def test_without_offset_syncs_the_run_sets_nothing_for_their_topic(read):
    spec = read(FLOW + "emit.offset-syncs.enabled = false")

    assert not [key for key in of_run(spec) if "offset-syncs.topic" in key]


def test_the_first_flow_is_tested_and_the_others_are_named(read):
    spec = read("clusters = a, b, c\nb->c.enabled = true\nb->a.enabled = false\nenabled = true")

    lines = description(spec, 3)

    assert "copies b->c at least once" in lines[0]
    assert lines[1].endswith(": a->b, a->c, c->a, c->b")
    assert [key for key, text in of_run(spec).items() if "->" in key and text == "true"] == [
        "b->c.enabled"
    ]


@pytest.mark.parametrize(
    "text", [properties(), connect_json({}), strimzi(), strimzi(version="v1beta2")]
)
def test_no_secret_or_address_is_used_stored_or_printed(read, text):
    spec = read(text)

    assert PLANTED in text
    assert PLANTED not in repr((spec, of_run(spec), description(spec, 3), key_notes(spec, 3)))
    assert any(key.endswith("consumer.bearer.auth.token") for key in key_notes(spec, 3))


@pytest.mark.parametrize(
    "text",
    [
        f"apiVersion: v1\npassword: [{PLANTED}\nkind: x: y",
        f'{{"password": "{PLANTED}" "x": 1}}',
        f"{FLOW}password = \\u{PLANTED}",
        f"{FLOW}b.producer.acks = {PLANTED}",
    ],
)
def test_an_error_quotes_nothing_of_the_file(read, text):
    with pytest.raises(UsageError) as error:
        read(text)

    assert PLANTED[:4] not in str(error.value)


@pytest.mark.parametrize(
    "content",
    [
        "# für München\n".encode("latin-1") + EXAMPLE.encode(),
        EXAMPLE.encode("utf-16"),
        EXAMPLE.replace("\n", " \r\n").encode("utf-8-sig"),
    ],
)
def test_a_file_is_read_as_editors_save_it(read, content):
    spec = read(content)

    assert spec.is_exactly_once
    assert spec == read(EXAMPLE)


@pytest.mark.parametrize("version", ["v1alpha1", "v1beta2", "v1"])
@pytest.mark.parametrize(
    "saved",
    [
        str,
        lambda text: f"apiVersion: v1\nkind: Secret\n---\n{text}---\n",
        lambda text: json.dumps({"apiVersion": "v1", "items": [yaml.safe_load(text)]}),
    ],
)
def test_strimzis_resource_is_read(read, version, saved):
    source = {"offset.lag.max": 10, "refresh.topics.enabled": False} | COMMITTED | IDENTITY
    checkpoint = {"sync.group.offsets.enabled": True} | IDENTITY
    worker = {"exactly.once.source.support": "enabled", "offset.flush.interval.ms": 100}

    spec = read(saved(strimzi(source, checkpoint, worker, version=version, topicsPattern="t.*")))

    assert (spec.source, spec.target, spec.refreshes_topics) == ("a", "b", False)
    assert (spec.is_exactly_once, spec.reads_committed, spec.syncs_groups) == (True, True, True)
    assert effective(spec, "connector", "offset.lag.max") == "10"
    assert effective(spec, "worker", "offset.flush.interval.ms") == "100"
    assert {"topicsPattern", "spec.replicas", "a.authentication"} <= key_notes(spec, 3).keys()


def test_a_key_of_one_connector_does_not_reach_the_other(read):
    spec = read(strimzi({"sync.group.offsets.enabled": True}, COMMITTED))

    notes = key_notes(spec, 3)

    assert (spec.syncs_groups, spec.reads_committed) == (False, False)
    assert notes["sourceConnector.config.sync.group.offsets.enabled"].startswith("no effect")
    assert notes["checkpointConnector.config.consumer.isolation.level"].startswith("left out")


@pytest.mark.parametrize(
    "text", [strimzi(checkpoint=None), strimzi(groupsBlacklistPattern=".*"), connect_json({})]
)
def test_a_mirror_that_only_copies_is_tested_without_a_failover(read, text):
    spec = read(text)

    assert not spec.writes_checkpoints
    assert "no failover is tested" in description(spec, 3)[0]


@pytest.mark.parametrize(
    ("source", "checkpoint", "restarts"),
    [({}, {"enabled": True}, True), ({}, {"enabled": False}, False), (None, {}, False)],
)
def test_auto_restart_counts_if_both_connectors_have_it(read, source, checkpoint, restarts):
    own = {"sourceConnector": source, "checkpointConnector": checkpoint}

    spec = read(strimzi(**{name: {"autoRestart": each} for name, each in own.items()}))

    assert spec.restarts_tasks == restarts


BOTH = connector(**COMMITTED), connector("Checkpoint", **{"sync.group.offsets.enabled": True})


@pytest.mark.parametrize(
    "text",
    [
        json.dumps(BOTH),
        "\n".join(json.dumps({"name": "n", "config": each}, indent=1) for each in BOTH),
        json.dumps([{"name": "n", "config": each, "tasks": [], "type": "source"} for each in BOTH]),
        json.dumps({str(n): {"status": {}, "info": {"config": c}} for n, c in enumerate(BOTH)}),
        json.dumps(
            [{"id": {"task": n}, "config": c | {"task.index": n}} for c in BOTH for n in (0, 1)]
        ),
        json.dumps(
            [BOTH[0] | {"connector.class": "MirrorSource"}, BOTH[1], {"connector.class": "x"}]
        ),
        yaml.safe_dump_all(
            {"apiVersion": "kafka.strimzi.io/v1", "kind": "KafkaConnector"}
            | {"spec": {"class": each["connector.class"], "config": each}}
            for each in BOTH
        ),
    ],
)
def test_connectors_are_read_in_each_form(read, text):
    spec = read(text)

    assert (spec.source, spec.target, spec.other_flows) == ("a", "b", ())
    assert (spec.reads_committed, spec.syncs_groups) == (True, True)


def test_one_connector_is_read_from_json_or_properties(read):
    config = connector(**COMMITTED, **{"exactly.once.support": "required", "tasks.max": 2})

    for text in (json.dumps(config), "\n".join(f"{k}={v}" for k, v in config.items())):
        assert read(text).is_exactly_once
        assert effective(read(text), "connector", "tasks.max") == "2"


def test_the_other_connectors_are_named(read):
    back = {"source.cluster.alias": "b", "target.cluster.alias": "a"}
    others = connector(**back), connector("Checkpoint", **back), connector("Heartbeat"), connector()

    spec = read(json.dumps([*BOTH, *others]))

    assert spec.other_flows == ("b->a", "a further MirrorSourceConnector of a->b")
    assert "MirrorHeartbeatConnector's settings" in key_notes(spec, 3)


def test_a_connector_keeps_its_empty_alias(read):
    spec = read(json.dumps(connector(**{"source.cluster.alias": "", "target.cluster.alias": " b"})))

    assert (spec.source, spec.target) == ("source", "b")
    assert effective(spec, "connector", "source.cluster.alias") == ""


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("name = connector", "enables no flow"),
        ("clusters = a, b\na->c.enabled = true", "both aliases of a->c.enabled"),
        ("clusters = a, b\na->b.enabled = true # main", "a line of its own"),
        ("clusters = " + ",".join(map(str, range(33))), "limit of 32 clusters"),
        (FLOW + "b.exactly.once.source.support = true", "write enabled or disabled"),
        (FLOW + "b.exactly.once.source.support = enabled # since 3.5", "a line of its own"),
        (FLOW + "a.consumer.isolation.level = READ_COMMITTED", "write read_committed"),
        (FLOW + "refresh.topics.interval.seconds = 5s", "write a number"),
        (FLOW + "tasks.max = ${TASKS}", "placeholder for tasks.max"),
        (FLOW + "a->b.topics = *", "begins with"),
        (FLOW + "topics = orders\ntopics.exclude = ord.*", "excludes every topic"),
        (FLOW + "a->b.transforms = mask", "has transforms"),
        (FLOW + "value.converter = org.apache.kafka.connect.json.JsonConverter", "changes the"),
        (FLOW + "replication.policy.class = com.acme.Policy", "replication.policy.class that is"),
        (FLOW + f"group.filter.class = {PACKAGE}.Filter", "group.filter.class that is not"),
        (FLOW + "b.producer.partitioner.class = com.acme.Own", "partitioner.class that is not"),
        (FLOW + "connector.class = MirrorSourceConnector", "all three connectors"),
        (FLOW + "b.producer.acks = 0", "Set acks=all"),
        (EXAMPLE + "east.producer.acks = 1", "transactional producer refuses"),
        (FLOW + "a->b.exactly.once.support = required", "starts only with"),
        (FLOW + "emit.offset-syncs.enabled=false\noffset-syncs.topic.location=target", "refuses"),
        (strimzi(IDENTITY), "different values of replication.policy.class"),
        (strimzi(source=None), "no mirror with a sourceConnector"),
        (strimzi(version="v1beta2", sourceCluster="c"), "does not define the source"),
        (strimzi(version="v1beta2", targetCluster="a"), "connectCluster"),
        ("apiVersion: v1\nkind: Pod", "without a KafkaMirrorMaker2"),
        ("apiVersion: v1\nkind: KafkaMirrorMaker2\nspec: [1]", "no mirror"),
        (json.dumps(connector("Checkpoint")), "has no MirrorSourceConnector"),
        ('{"connector.class": "JdbcSink"}', "has no connector"),
        ("[" * 5000, "nested deeper"),
    ],
)
def test_what_cannot_start_or_be_checked_is_refused(read, text, message):
    with pytest.raises(UsageError, match=message):
        read(text)


@pytest.mark.parametrize(
    ("text", "release", "message"),
    [(EXAMPLE, "3.4.1", "no exactly-once mode"), (strimzi(IDENTITY, IDENTITY), "2.8.2", "3.0")],
)
def test_what_the_release_lacks_is_refused(read, text, release, message):
    with pytest.raises(UsageError, match=message):
        read(text, release)


def test_an_exclusion_of_dotted_names_leaves_the_others(read):
    exclusions = (f"{things}.exclude = .*\\\\..*, __.*" for things in ("topics", "groups"))

    assert read(FLOW + "\n".join(["groups = billing-.*", *exclusions])).writes_checkpoints


def resource(source, checkpoints, worker=()):
    mirror = {
        "source": {"alias": "a"},
        "sourceConnector": source,
        "checkpointConnector": checkpoints,
    }
    spec = {"target": {"alias": "b", "config": dict(worker)}, "mirrors": [mirror]}
    return yaml.safe_dump(
        {"apiVersion": "kafka.strimzi.io/v1", "kind": "KafkaMirrorMaker2", "spec": spec}
    )


@pytest.mark.parametrize("off", [{"state": "stopped"}, {"state": "paused"}, {"pause": True}])
def test_a_connector_that_strimzi_does_not_run_promises_nothing(read, off):
    assert read(resource({}, {"state": "running", "pause": True})).writes_checkpoints
    assert not read(resource({}, off)).writes_checkpoints
    with pytest.raises(UsageError, match="copies nothing"):
        read(resource(off, {}))


def test_the_converter_of_a_worker_counts_only_for_a_connector_without_its_own(read):
    worker = {"value.converter": "org.apache.kafka.connect.json.JsonConverter"}
    own = {"config": {"value.converter": "org.apache.kafka.connect.converters.ByteArrayConverter"}}

    spec = read(resource(own, own, worker))

    assert "Json" not in str(of_run(spec))
    assert key_notes(spec, 3)["b.config.value.converter"].startswith("no effect")
    with pytest.raises(UsageError, match="changes the checkpoints"):
        read(resource(own, {}, worker))
