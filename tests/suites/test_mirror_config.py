"""Our reading of a MirrorMaker file against MirrorMakerConfig of real releases. No cluster runs."""

import re
import subprocess
from collections import defaultdict
from pathlib import Path
from random import Random

import javaproperties
import pytest

from harness.core.mirror import MirrorSpec
from harness.core.version import numbers
from harness.parsers.mirror.config import read_config
from harness.parsers.mirror.flow import flows
from harness.parsers.mirror.keys import declared_names
from harness.parsers.mirror.model import MirrorFile, UnusableFile
from harness.parsers.mirror.replacements import run_properties
from harness.parsers.mirror.selection import left_out
from harness.provision.mirror_maker import mirror_command
from tests.mirror_files import PLANTED, properties
from tests.suites.commands import require

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

RELEASES = "2.7.2", "2.8.2", "3.4.0", "3.7.0", "3.9.1", "4.4.0"
PROBE = Path(__file__).with_name("programs") / "MirrorConfigProbe.java"
LOGINS = re.compile(r"(^|\.)(ssl|sasl|security)\.|^config\.providers$")
NAMES = [
    *sorted(declared_names((3, 9)) | declared_names((4, 4))),
    *("exactly.once.source.support", "offset.flush.interval.ms", "offset.storage.topic", "acks"),
    *("task.shutdown.graceful.timeout.ms", "worker.sync.timeout.ms", "replication.policy.own"),
    *("key.converter.schemas.enable", "exactly.once.support", "admin.retries", "unknown.key"),
    *(
        f"{prefix}{name}"
        for prefix in ("", "source.", "target.", "source.cluster.")
        for name in ("consumer.isolation.level", "consumer.auto.offset.reset", "producer.acks")
    ),
]
USERS = properties(
    "offset.lag.max = 7",
    "b.producer.acks = 1",
    "a->b.consumer.isolation.level = read_committed",
    "a->b.consumer.auto.offset.reset = latest",
    "refresh.topics.interval.seconds = -1",
    "a->b.emit.checkpoints.interval.seconds = 60",
    "offset.storage.replication.factor = 3",
    "b.offset.flush.interval.ms = 1234",
    "b->a.enabled = true",
)


def drawn_file():
    """Each value is its key, so that Java's result shows where a setting came from."""
    random, aliases = Random(1), ("a", "source", "c.d")
    pairs = [f"{one}->{other}" for one in aliases for other in aliases if one != other]
    prefixes = ["", *(f"{each}." for each in (*aliases, *pairs))]
    keys = [p + name for name in NAMES for p in prefixes if not p or random.random() < 0.3]
    switches = {
        "emit.heartbeats.enabled": "false",
        **{f"{pair}.enabled": text for pair, text in zip(pairs, ("TRUE", "false"), strict=False)},
        f"{pairs[2]}.emit.heartbeats.enabled": "true",
        **{f"{pair}.enabled": "true" for pair in pairs[3:5]},
    }
    return {key: key for key in keys} | {"clusters": " a,source , c.d"} | switches


@pytest.fixture(scope="module", params=RELEASES)
def release(request):
    return request.param


@pytest.fixture(scope="module")
def java(release, tmp_path_factory):
    """The probe's settings by section, for the drawn file and for the file of a run."""
    require("javac", "default-jdk-headless")
    folder = tmp_path_factory.mktemp("mirror")
    (folder / "users").write_text(USERS)
    config = read_config(MirrorSpec(release=release, config=str(folder / "users")))
    of_run = run_properties(config.spec, config.flow, {"a": "one:1", "b": "two:2"}, ["orders"], 3)
    for name, content in (("drawn", drawn_file()), ("run", of_run)):
        (folder / name).write_text(javaproperties.dumps(content))
    command = [*mirror_command(release, say=print)[:-1], PROBE, "drawn", "run"]
    done = subprocess.run(
        command, cwd=folder, capture_output=True, text=True, timeout=600, check=False
    )
    assert done.returncode == 0, done.stderr
    sections = defaultdict(dict)
    for line in done.stdout.splitlines():
        if line.startswith("probe\t"):
            _, section, name, value = line.split("\t")
            sections[section][name] = value
    return dict(sections)


def test_the_connectors_declare_the_names_that_we_know(release, java):
    names = {name for name in java["connector"] if not LOGINS.search(name)}

    assert names == declared_names(numbers(release))


def test_each_key_arrives_where_we_expect_it(release, java):
    file = drawn_file()
    ours = [flow for flow in flows(file, numbers(release)) if flow.has_worker]

    assert {f"drawn {flow} worker" for flow in ours} == {
        section for section in java if re.fullmatch("drawn .* worker", section)
    }
    for flow in ours:
        for part in ("worker", "connector", "consumer"):
            real = java[f"drawn {flow} {part}"]
            expected = {name: file[key] for name, key in getattr(flow, part).items()}
            given = {n: v for n, v in real.items() if v in file or n in expected}
            if part == "consumer":
                expected.pop("poll.timeout.ms", None)
                given.pop("poll.timeout.ms", None)
            assert given == expected, (str(flow), part)


def test_the_file_of_a_run_has_the_users_settings_and_only_the_runs_addresses(java):
    worker, connector = java["run a->b worker"], java["run a->b connector"]
    of_run = [settings for section, settings in java.items() if section.startswith("run ")]
    every = [pair for settings in of_run for pair in settings.items()]

    assert {value for name, value in every if name.endswith("servers")} == {"one:1", "two:2"}
    assert not [name for name, value in every if PLANTED in name + value]
    assert (worker["producer.acks"], worker["offset.flush.interval.ms"]) == ("1", "1234")
    assert worker["offset.storage.replication.factor"] == "1"
    assert (connector["offset.lag.max"], connector["topics"]) == ("7", "orders")
    assert connector["refresh.topics.interval.seconds"] == "-1"
    assert connector["emit.checkpoints.interval.seconds"] == "1"
    assert java["run a->b consumer"]["isolation.level"] == "read_committed"
    assert java["run a->b consumer"]["auto.offset.reset"] == "earliest"
    assert java.get("run b->a connector", {"enabled": "false"})["enabled"] == "false"


def test_no_key_of_kafka_is_left_out_as_unknown(release, java):
    clients = {"connector": "", "producer": "producer.", "consumer": "consumer.", "admin": "admin."}
    unknown = []
    keys = (f"a->b.{p}{name}" for section, p in clients.items() for name in java[section])
    for key in (key for key in keys if not re.search(r"(consumer|producer)\.internal\.", key)):
        file = MirrorFile(properties={"clusters": "a, b", key: "1"})
        try:
            reasons = left_out(file, flows(file.properties, numbers(release))[0])
        except UnusableFile:
            continue
        unknown += [key] if "unknown" in reasons.get(key, "") else []

    assert not unknown, " ".join(unknown)
