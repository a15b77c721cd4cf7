"""Scenario, night and known-findings files as users write them."""

from contextlib import suppress
from random import Random

import pytest

from harness.core.errors import UsageError
from harness.core.settings.record import RunSettings
from harness.parsers.duration import parse_duration_s
from kafka_chaos.cli.known_file import known_findings
from kafka_chaos.cli.night_file import read_night
from kafka_chaos.cli.scenario_file import is_scenario_file, read_scenario_file
from kafka_chaos.cli.settings import as_given
from kafka_chaos.configuration.setting_text import BY_NAME, write_flags
from tests.documented import ROOT
from tests.scenarios import scenario_of

INPUTS = ROOT / "tests" / "inputs" / "yaml"
SCENARIO = """\
kafka: 3.10
acks: -1
duration: 1m30s
broker-config: {auto.leader.rebalance.enable: false, num.io.threads: 4}
consumer-config:
  client.rack: a
steps:
  - {at: 1s, fault: broker_kill, target: id(1), hold: 2s}
"""
NIGHT = """\
kafka: [3.9, 3.10]
acks: {-1: 1.50, 1: 1}
broker-config: {num.io.threads: 4}
consumer-config: [{client.rack: a}, {client.rack: b}]
exclude:
  - {kafka: 3.10, acks: all, consumer-config: {client.rack: b}}
"""
KNOWN = """\
- fingerprint: lost-write-9893603c
  why: reported
  versions: [3.10, "<2.8"]
  until: 2027-03-31
"""


def written(folder, text, encoding="utf-8"):
    (folder / "file.yaml").write_text(text, encoding=encoding)
    return folder / "file.yaml"


def flags_in(path):
    file = read_scenario_file(path)
    file.reject()
    return {
        name: as_given(value, repeatable=BY_NAME[name].is_repeatable)
        for name, value in file.settings.items()
        if name in BY_NAME
    }


def night_in(path):
    return read_night(path, below=RunSettings(), seed=1)


def test_a_duplicate_key_is_an_error_with_both_lines():
    with pytest.raises(UsageError, match=r"twice\.yaml:4:1: acks is already set on line 1"):
        read_scenario_file(INPUTS / "yaml-twice.yaml")


@pytest.mark.parametrize("text", ["min-isr: 1\nmin_isr: 2", "steps:\n- {hold: 1s, hold: 2s}"])
def test_nested_and_respelled_keys_are_duplicates_too(tmp_path, text):
    with pytest.raises(UsageError, match=r":2:\d+: \w+ is already set"):
        read_scenario_file(written(tmp_path, text))


def test_a_key_may_override_a_merged_one(tmp_path):
    assert flags_in(written(tmp_path, "<<: {acks: 0}\nacks: 1")) == {"acks": "1"}


def test_an_exclusion_that_matches_nothing_names_the_nearest_value():
    with pytest.raises(UsageError, match=r":4:6: .*transactionl.*Did you mean transactional\?"):
        night_in(INPUTS / "yaml-exclude-typo.night.yaml")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_values_in_a_scenario_file(tmp_path, encoding):
    flags = flags_in(written(tmp_path, SCENARIO, encoding))
    scenario = scenario_of(flags | {"kafka": None})

    assert flags["kafka"] == "3.10"
    assert (scenario.contract.acks, scenario.duration_s) == ("all", 90)
    assert dict(scenario.cluster.config)["auto.leader.rebalance.enable"] == "false"
    assert scenario.workload.consumer_config == (("client.rack", "a"),)


def test_values_in_a_night_file(tmp_path):
    night = night_in(written(tmp_path, NIGHT))

    assert [choice.written["kafka"] for choice in night.choices["kafka"]] == ["3.9", "3.10"]
    assert [choice.weight for choice in night.choices["acks"]] == [1.5, 1]
    assert night.common.given() == {"config": (("num.io.threads", "4"),)}
    assert night.exclude == ({"kafka": "3.10", "acks": "-1", "consumer_config": ["client.rack=b"]},)


def test_versions_in_a_known_file_need_no_quotes(tmp_path):
    assert known_findings(written(tmp_path, KNOWN)).entries[0].versions == ("3.10", "<2.8")


def test_the_extension_may_be_in_upper_case():
    assert is_scenario_file("RUN.YAML")


def test_the_units_of_a_duration_descend():
    assert parse_duration_s("1h 2m3s500ms") == 3723.5
    with pytest.raises(UsageError, match="not a duration"):
        parse_duration_s("30s1m")


@pytest.mark.parametrize(
    ("read", "text"),
    [(flags_in, SCENARIO), (night_in, NIGHT), (known_findings, KNOWN)],
    ids=["scenario", "night", "known"],
)
def test_a_corrupt_file_gives_a_result_or_an_error(tmp_path, read, text):
    random = Random(1)
    junk = [*"[]{}:,-?*&!|>'\"#\n\t\0~=é", "? [a]: ", "!!set ", "<<: ", ".nan", "null", "[[1]]", ""]
    results = []
    for _ in range(200):
        at = random.randrange(len(text))
        rest = text[at + random.choice([0, 1, 4, 12, len(text)]) :]
        with suppress(UsageError):
            results.append(read(written(tmp_path, text[:at] + random.choice(junk) + rest)))

    assert 0 < len(results) < 200


@pytest.mark.parametrize(
    "typed",
    [
        "NO",
        "yes",
        "On",
        "True",
        "null",
        "~",
        "2027-01-05",
        "2027-01-05T10:00:00Z",
        "0x1F",
        "1_000",
        "+5",
        ".5",
        "1.0e+3",
        ".inf",
        "007",
    ],
)
def test_a_value_stays_as_it_was_typed(tmp_path, typed):
    path = written(tmp_path, f"app-header:\n  a: {typed}\n  {typed}: b")

    for flags in (flags_in(path), write_flags(night_in(path).common)):
        assert flags["app_header"] == [f"a={typed}", f"{typed}=b"]


def test_only_a_switch_is_read_as_on_or_off(tmp_path):
    text = "<<: {app-input: no}\napp: true\nidempotence: no\napp-setup: [echo, yes]"

    assert flags_in(written(tmp_path, text)) == {
        "app_input": "no",
        "app": "true",
        "idempotence": "off",
        "app_setup": "echo,yes",
    }


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("gap:\xa05s\nacks: all", r":1:5: Replace the no-break space"),
        ("acks: all\napp-header:\n\u2003a: b", r":3:1: .*U\+2003"),
        ("app-header: {a:\xa0b}", r":1:16: Replace the no-break space"),
        ("acks: all\ngap:", r":2:1: gap has no value"),
        ("acks: all\ngap: 5s: 1", r'in ".*file.yaml", line 2'),
    ],
)
@pytest.mark.parametrize("read", [flags_in, night_in])
def test_a_refusal_names_the_cause_and_its_line(tmp_path, read, text, message):
    with pytest.raises(UsageError, match=message):
        read(written(tmp_path, text))


def test_a_no_break_space_may_be_part_of_a_value(tmp_path):
    flags = flags_in(written(tmp_path, "app-header: {a: 5\xa0kg, b: 'Note:\xa0x'}"))

    assert flags["app_header"] == ["a=5\xa0kg", "b=Note:\xa0x"]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (KNOWN, "a file of known findings"),
        ("---\n---\napiVersion: v1\nkind: Service\n---\nkind: Pod", "--kubernetes NAMESPACE/NAME"),
    ],
)
@pytest.mark.parametrize("command", ["validate", "nightly"])
def test_a_file_of_another_kind_is_recognised(tmp_path, invoke, command, text, message):
    code, _, err = invoke(command, str(written(tmp_path, text)))

    assert (code, message in err) == (2, True)


def test_a_manifest_is_not_a_namespace_and_name(invoke):
    code, _, err = invoke("init", "--kubernetes", "base/cluster.yml")

    assert (code, "is a file" in err) == (2, True)


@pytest.mark.parametrize("before", ["// x\n", "# x\n\n# y\n", "/* x\n*/ ", "```json\n", "```"])
def test_a_json_template_may_not_begin_with_a_comment_or_fence(before):
    app = {"app": "cat", "app_input": "in", "app_output": "out"}

    with pytest.raises(UsageError, match="before its JSON"):
        scenario_of({**app, "app_record": before + '{"id": "{id}"}'})
    assert scenario_of({**app, "app_record": before + "id={id}"})


def test_a_kafka_property_gets_the_spelling_that_kafka_accepts(tmp_path):
    text = "broker-config: {a.enable: off, b.enable: True, c.bytes: 1_024, broker.rack: NO}"

    assert flags_in(written(tmp_path, text))["broker_config"] == [
        "a.enable=false",
        "b.enable=true",
        "c.bytes=1024",
        "broker.rack=NO",
    ]
