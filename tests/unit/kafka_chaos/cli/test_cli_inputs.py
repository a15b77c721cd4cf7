"""Other spellings, repeated flags and files of the wrong kind on the command line."""

import json
import shutil
from pathlib import Path

import pytest
import yaml

from harness.core.errors import UsageError
from harness.core.settings.record import settings_of
from harness.parsers.duration import parse_range_s
from harness.security.client_properties import read_client_properties
from kafka_chaos.cli.matrix import _values
from kafka_chaos.configuration.configure import configure
from tests.documented import ROOT
from tests.scenarios import scenario_of
from tests.unit.campaign_commands import COMMANDS, run_until_interrupted
from tests.unit.campaign_fixture import any_version, machine  # noqa: F401 (fixtures)

INPUTS = ROOT / "tests" / "unit" / "compose_inputs"
needs_compose = pytest.mark.skipif(not shutil.which("docker"), reason="needs docker compose")

WRITTEN = {
    "idempotence": ("true", "on"),
    "unclean-election": ("No", "off"),
    "acks": ("ALL", "all"),
    "security": ("SASL_SSL", "sasl_ssl"),
    "sasl": ("SCRAM_SHA_256", "scram-sha-256"),
    "metadata": ("KRaft", "kraft"),
    "kafka": ("v3.9.1", "3.9.1"),
    "workload": ("Consumer-Group", "consumer_group"),
    "assignor": ("round-robin", "roundrobin"),
    "faults": ("Partition(Listener=REPLICATION)", "partition(listener=replication)"),
    "hold": ("5-10s", "5s-10s"),
    "duration": ("2 min", "2m"),
}


@pytest.fixture
def scenarios(monkeypatch):
    """The scenarios that commands build."""
    built = []
    monkeypatch.setattr(
        "kafka_chaos.cli.run_flags.configure",
        lambda given: built.append(configure(given)) or built[-1],
    )
    return built


@pytest.mark.parametrize("source", ["flags", "environment", "scenario file", "pyproject.toml"])
def test_other_spellings_mean_the_same_in_every_source(invoke, monkeypatch, scenarios, source):
    written = {name: text for name, (text, _) in WRITTEN.items()}
    words = [f"--{name}={text}" for name, text in written.items()] if source == "flags" else []
    if source == "environment":
        for name, text in written.items():
            monkeypatch.setenv(f"KAFKA_CHAOS_{name.upper().replace('-', '_')}", text)
    if source == "scenario file":
        Path("s.yaml").write_text(yaml.safe_dump(written))
        words = ["s.yaml"]
    if source == "pyproject.toml":
        lines = (f'{name} = "{text}"' for name, text in written.items())
        Path(source).write_text("\n".join(["[tool.kafka-chaos]", *lines]))

    code, _, err = invoke("validate", *words)

    assert code == 0, err
    usual = scenario_of({name.replace("-", "_"): text for name, (_, text) in WRITTEN.items()})
    assert settings_of(scenarios[0]) == settings_of(usual)


def test_a_night_file_and_a_matrix_take_other_spellings(invoke):
    night = {name: [text] for name, (text, _) in WRITTEN.items()}
    night |= {"acks": ["ALL", 1], "exclude": [{"acks": 1, "security": "sasl_ssl"}]}
    Path("n.yaml").write_text(yaml.safe_dump(night))

    assert json.loads(invoke("validate", "n.yaml", "--json")[1])["combinations"] == 1
    assert _values("idempotence", "true,ON,False") == [True, False]


@pytest.mark.parametrize("text", ["5-10s", "5s - 10s", "5..10 seconds", "5 to 10S", "5000ms–10sec"])
def test_a_range_has_several_spellings(text):
    assert parse_range_s(text) == (5, 10)


@pytest.mark.parametrize("text", ["5-10", "5", "5-1m30s", "500-2s", "5s-", "5-10 months"])
def test_a_range_whose_meaning_is_not_plain_is_rejected(text):
    with pytest.raises(UsageError):
        parse_range_s(text)


def test_faults_none_plans_no_step(invoke):
    assert (
        json.loads(invoke("plan", "--faults", "none", "--hold", "2s", "--json")[1])["steps"] == []
    )
    assert invoke("plan", "--faults", "none,gc_pause")[0] == 2


@pytest.mark.parametrize(
    ("words", "same"),
    [("help", "--help"), ("help plan", "plan --help"), ("version", "--version")],
)
def test_help_and_version_are_commands_too(invoke, words, same):
    code, out, _ = invoke(*words.split())

    assert (code, out) == (0, invoke(*same.split())[1])


def test_a_repeated_list_flag_adds_to_the_list(invoke, scenarios):
    invoke("plan", "--faults", "broker_kill,gc_pause", "--targets", "leader_of,id(2)")
    invoke(
        "plan",
        "--faults",
        "broker_kill",
        "--targets=leader_of",
        "--faults=gc_pause",
        "--targets",
        "id(2)",
    )
    invoke("plan", "undisturbed", "--bootstrap", "localhost:1", "--bootstrap", "localhost:2")

    assert scenarios[0].schedule == scenarios[1].schedule
    assert scenarios[2].cluster.bootstrap == "localhost:1,localhost:2"


@pytest.mark.usefixtures("any_version")
def test_a_repeated_dimension_adds_to_the_matrix(invoke, machine, monkeypatch):  # noqa: F811
    flags = ("--acks", "1", "--acks", "ALL", "--min-isr", "2", "--idempotence", "false")
    monkeypatch.setitem(COMMANDS, "matrix", ("matrix", *flags))

    run_until_interrupted(invoke, machine, "matrix", runs=1)

    assert [runner.run.contract.acks for runner in machine.runners] == ["1", "all"]


@pytest.mark.parametrize(
    "words",
    [
        *(f"--kafka {v}" for v in ("banana", "3.9", "4.4.O", "3.91.0", "7.6.1", "0.9.0.1")),
        "--client java:3.9",
        "--image mine --kafka banana",
        "n.yaml",
    ],
)
def test_a_misspelt_version_is_rejected_without_an_engine(invoke, words):
    Path("n.yaml").write_text("kafka: [4.4.0, 3.9.l]")

    code, _, err = invoke("validate", *words.split())

    assert code == 2
    assert "Kafka" in err


def test_validate_checks_the_template_of_init(invoke):
    invoke("init")

    code, _, err = invoke("validate", "night.yaml")

    assert code == 0, err
    assert "night.yaml is a valid night file" in err
    assert "leave out --acks" in invoke("validate", "night.yaml", "--acks", "1")[2]
    assert "kafka-chaos nightly night.yaml" in invoke("run", "night.yaml")[2]


def test_validate_rejects_a_night_without_a_possible_combination(invoke):
    Path("n.yaml").write_text("acks: [0, 1]\nworkload: transactional")

    code, _, err = invoke("validate", "n.yaml")

    assert (code, "No combination" in err) == (2, True)


@needs_compose
def test_validate_takes_compose_files_and_other_commands_name_the_flag(invoke):
    files = [str(INPUTS / "split-base.yaml"), str(INPUTS / "split-tuning.yaml")]

    assert json.loads(invoke("validate", *files, "--json")[1])["compose"]["files"] == files
    assert "write --compose" in invoke("run", files[0])[2]
    assert "is a Compose file, not a night file" in invoke("nightly", files[0])[2]


@needs_compose
def test_refusals_name_the_typed_flag_and_the_listeners_mechanism(invoke):
    Path("c.conf").write_text(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanisms=PLAIN\nsasl.username=u\nsasl.password=p"
    )
    words = ("validate", "--compose", str(INPUTS / "sasl-cluster.yaml"))

    assert "OUT (SASL_PLAINTEXT with SCRAM-SHA-512)" in invoke(*words, "--client-config=c.conf")[2]
    assert "leave out --broker-config" in invoke(*words, "--broker-config", "num.io.threads=2")[2]


@pytest.mark.parametrize(
    "text",
    [
        'KafkaClient {\n a.ScramLoginModule required\n username="u"\n password="hunter2";\n};',
        '{"security.protocol": "SASL_SSL", "sasl.password": "hunter2"}',
        "kafka:\n  security:\n    protocol: SASL_SSL\n  password: hunter2",
        "KAFKA_SECURITY_PROTOCOL=SSL",
        "export PASSWORD=hunter2\nexport MODE=sasl\n[client]",
        "producer.security.protocol=SASL_SSL",
        "security_protocol=SASL_SSL",
    ],
)
def test_client_settings_in_another_format_never_mean_plaintext(tmp_path, text):
    (tmp_path / "c.conf").write_text(text)

    with pytest.raises(UsageError, match=r"JAAS file|not in the format") as raised:
        read_client_properties(tmp_path / "c.conf")

    assert "hunter2" not in str(raised.value)


def test_a_quoted_protocol_is_rejected_for_its_quotes(tmp_path):
    (tmp_path / "c.conf").write_text('security.protocol="SSL"')

    with pytest.raises(UsageError, match="without quotes"):
        read_client_properties(tmp_path / "c.conf")
