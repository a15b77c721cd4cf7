"""The page of settings, the files' schemas and the help come from the definitions of the flags."""

import json
import re
from functools import cache

import jsonschema
import pytest
import yaml

from harness.core.errors import UsageError
from harness.core.settings.record import all_settings
from kafka_chaos.cli import manual
from kafka_chaos.cli.file_kinds import kind_of_file
from kafka_chaos.cli.known_file import known_findings
from kafka_chaos.cli.settings_reference import files
from tests.documented import ROOT
from tests.tiers import nightly

generated = cache(files)
APP = "app: cat\napp-input: a\napp-output: b\napp-cases: %s"
STEP = "steps: [{at: 1s, fault: broker_kill, target: leader_of, hold: 2s%s}]"
ENTRY = "- {fingerprint: lost-write-9893603c, why: accepted%s}"


def fits(kind, text):
    schema = json.loads(generated()[f"schemas/{kind}.schema.json"])
    # An editor knows neither dates nor keys that are not text.
    document = json.loads(json.dumps(yaml.safe_load(text), default=str))
    return jsonschema.Draft7Validator(schema).is_valid(document)


def test_the_generated_files_are_up_to_date():
    stored = {name: (ROOT / "docs" / name).read_text() for name in generated()}

    assert stored == generated(), "Run `make pages`."
    for name in filter(lambda name: name.endswith(".json"), stored):
        jsonschema.Draft7Validator.check_schema(json.loads(stored[name]))


def test_the_page_has_every_setting_under_its_three_names():
    page = generated()["reference/settings.md"]

    assert [
        each.flag for each in all_settings() if f"In a file: `{each.flag[2:]}`" not in page
    ] == []
    assert re.search(r"\| `transactional` \|.*`rate` 100\b", page)
    assert "90s. In a file: `app-stuck-after`. In the environment: `KAFKA_CHAOS_APP_STUCK" in page


def test_the_help_of_run_shows_its_defaults(invoke):
    _, out, err = invoke("run", "--help")
    text = " ".join((out + err).split())

    for sentence in ("1 to 9. Default: 5.", "ISR's. Default: all.", "first. Default: 60s."):
        assert sentence in text


def test_every_example_fits_its_schema():
    paths = [*ROOT.glob("examples/**/*.yaml"), *ROOT.glob("docs/results/upstream/**/*.yaml")]
    others = ("kubernetes", "ci")
    own = [p for p in paths if p.parent.name not in others and kind_of_file(p) != "compose"]

    assert len(own) > 5
    assert [path for path in own if not fits(kind_of_file(path), path.read_text())] == []


@pytest.mark.parametrize(
    ("kind", "text", "is_valid"),
    [
        *(
            ("scenario", text, True)
            for text in (
                "duration: 1m30s",
                "duration: 2 Minutes",
                "hold: 5-10s",
                "min_isr: 1",
                "acks: -1",
                "acks: ALL",
                "faults: [Broker-Kill, 'partition(listener=replication)']",
                "kafka: 3.9.1",
                "security: SASL_SSL",
                "broker-config: {num.io.threads: 2}",
                "idempotence: disabled",
                "rate: 0.5",
                "seed: 7",
                "tick: 0s",
                "faults: none",
                STEP % "",
                "client: java:3.9.1",
                "faults: broker_kill, gc_pause(share=0.5, nodes=1),partition",
                "broker-config: {log.cleanup.policy: [compact, delete]}",
                APP % "default,idle-input",
            )
        ),
        # `validate` builds this adapter.
        nightly(("scenario", "client: sarama", True)),
        *(
            ("scenario", text, False)
            for text in (
                "duraton: 1m",
                "duration: 60",
                "duration: soon",
                "acks: 2",
                "brokers: three",
                "{}",
                "faults: broker_kil",
                "workload: send",
                "idempotence: maybe",
                "broker-config: [a]",
                "rate: {a: {b: c}}",
                "hold: 5s-x",
                "- duration: 1m",
                "steps: []",
                STEP % ", for: 2s",
                STEP % ", delay: 1s",
                "steps: [{fault: broker_kill, target: leader_of}]",
                "steps: [{fault: broker_kill, target: lead, hold: 1s}]",
                "seed: abc",
                "client: saram",
                "faults: broker_kill,partiton",
                APP % "[frozn]",
            )
        ),
        *(
            ("night", text, True)
            for text in (
                "acks: [all, 1]",
                "kafka: {4.4.0: 3, 3.9.1: 1}",
                "duration: [1m, 2m]",
                "broker-config: [[], [num.io.threads=2]]",
                "acks: [all, 1]\nexclude: [{acks: 1}]",
            )
        ),
        *(
            ("night", text, False)
            for text in (
                "acks: [all, 2]",
                "acks: {all: often}",
                "acks: {al: 1}",
                "acks: [all, 1]\nakcs: 1",
                "acks: [all, 1]\nexclude: all",
                "acks: [all, 1]\nseed: 1",
                "duration: [1m, 2]",
                "acks: [all, 1]\nexclude: [{worklod: x}]",
            )
        ),
    ],
)
def test_a_schema_agrees_with_validate(kind, text, is_valid, invoke, tmp_path):
    (tmp_path / "file.yaml").write_text(text)

    code, _, err = invoke("validate", "file.yaml")

    assert (code == 0, fits(kind, text)) == (is_valid, is_valid), err


@pytest.mark.parametrize(
    ("text", "is_valid"),
    [
        *((text, True) for text in ("", "- builtin", ENTRY % ", until: 2027-03-31, versions: 4.1")),
        *(
            (text, False)
            for text in (
                "builtin",
                "- all",
                ENTRY % ", until: soon",
                ENTRY % ", reason: x",
                "- {fingerprint: lost-write, why: x}",
                "- {fingerprint: lost-write-9893603c}",
                "- {fingerprint: control-lost-write-9893603c, why: x}",
            )
        ),
    ],
)
def test_the_schema_of_known_findings_agrees_with_their_reader(text, is_valid, tmp_path):
    (path := tmp_path / "known.yaml").write_text(text)

    assert fits("known", text) == is_valid
    if is_valid:
        known_findings(path)
    else:
        with pytest.raises(UsageError):
            known_findings(path)


def test_init_writes_the_schema_that_its_file_names_and_spares_another(invoke, tmp_path):
    schema = tmp_path / "night.schema.json"
    invoke("init")
    text = (tmp_path / "night.yaml").read_text()

    assert text.startswith(f"# yaml-language-server: $schema={schema.name}\n")
    assert json.loads(schema.read_text())["title"] == "kafka-chaos night file"
    assert fits("night", text)
    schema.write_text("mine")
    assert (invoke("init", "weekly.yaml")[0], schema.read_text()) == (0, "mine")


def test_a_message_of_the_wheel_names_the_installed_page(monkeypatch):
    absent = "docs/guides/mine" + ".md"
    message = f"See docs/reference/cli.md#settings, {absent} or my/docs/reference/cli.md."
    assert manual.with_installed_pages(message) == message

    monkeypatch.setattr(manual, "_INSTALLED", ROOT)

    assert manual.with_installed_pages(message) == message.replace("See ", f"See {ROOT}/")


def test_a_switch_does_not_take_the_scenario_as_its_value(invoke, tmp_path):
    (tmp_path / "x.yaml").write_text("{app: cat, app-input: a, app-output: b}")

    assert invoke("validate", "--fail-fast", "x.yaml")[0] == 0


def test_a_flag_that_replaces_the_checklist_gets_a_warning(invoke):
    program = ("validate", "--app", "cat", "--app-input", "a", "--app-output", "b")

    assert "--hold replaces the checklist" in invoke(*program, "--hold", "2s")[2]
    assert "Warning" not in invoke(*program)[2] + invoke(*program, "--faults", "app_kill")[2]
