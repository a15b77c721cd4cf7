"""The cause of wrong rows follows from the evidence, and the fix from the framework."""

from typing import get_args

import pytest

from harness.core.app.advice import Symptom, advice_lines
from harness.core.app.case import CASES
from harness.core.app.frameworks import FRAMEWORKS, Remedy, framework_in_log, framework_of
from harness.core.app.model import DUMP, AppSpec
from harness.core.app.traffic import AppProfile


def advice(case="sigterm", command="./sums", profile=None, output="out", **evidence):
    spec = AppSpec(command=command, input="in", outputs=(output,), partitions=1)
    symptom = Symptom(anomaly="app-result", spec=spec, profile=profile or AppProfile(), **evidence)
    return " ".join(advice_lines(symptom, CASES[case].advice))


@pytest.mark.parametrize(
    ("evidence", "cause", "remedy"),
    [
        ({"kind": "too-low", "is_overwritten": True}, "latest output", "outputs"),
        ({"kind": "too-high"}, "processed inputs again", "repeats"),
        ({"kind": "too-low", "is_reset": True}, "lost its state", "state"),
        ({"kind": "too-low"}, "did not start again from zero", "outputs"),
        ({"kind": "too-low", "case": "kill-before-first-commit"}, "while it was down", "start"),
    ],
)
def test_each_cause_has_a_fix_in_general_and_in_each_framework(evidence, cause, remedy):
    general = advice(**evidence)

    assert cause in general
    assert not any(name in general for name in FRAMEWORKS)
    for name, framework in FRAMEWORKS.items():
        assert framework.fixes.keys() == set(get_args(Remedy))
        assert framework.fixes[remedy] in advice(profile=AppProfile(framework=name), **evidence)


def test_rows_that_lack_inputs_get_the_advice_of_their_case():
    assert "Set acks=all" in advice(
        "leader-deposed", profile=AppProfile(acks=("1",)), kind="too-low"
    )


@pytest.mark.parametrize("case", ["kill-before-first-commit", "input-expires"])
@pytest.mark.parametrize("kind", ["too-high", "too-low", "different"])
def test_skipped_inputs_explain_any_wrong_value(case, kind):
    assert "auto.offset.reset=earliest" in advice(case, kind=kind, is_overwritten=True)


@pytest.mark.parametrize(("output", "apis"), [(DUMP, ()), ("out", ("TxnOffsetCommit",))])
def test_transactions_are_not_advised_where_they_cannot_help(output, apis):
    profile = AppProfile(framework="Kafka Streams", apis=apis)

    assert "exactly_once_v2" not in advice(profile=profile, output=output, kind="too-high")


def test_a_hang_explains_only_the_rows_that_were_right_after_it():
    assert "after its hang" in advice(kind="missing", has_hung=True, is_overwritten=True)
    assert "after its hang" not in advice(kind="missing", has_hung=True)


def test_a_retried_batch_explains_rows_that_are_too_high():
    for idempotence in (False, True):
        profile = AppProfile(idempotence=(idempotence,))
        found = advice("response-lost", profile=profile, kind="too-high")

        assert ("retried a batch" in found) is not idempotence


def test_the_command_shows_a_framework_whose_requests_do_not():
    assert "(Bytewax)" in advice(command="python -m bytewax.run flow", kind="too-high")


@pytest.mark.parametrize(
    ("text", "framework"),
    [
        ("sums-9f3-StreamThread-1-consumer", "Kafka Streams"),
        ("sums-enumerator-admin-client", "Flink"),
        ("consumer-spark-kafka-source-1f-executor-2", "Spark"),
        ("changelog__sums--orders--default", "Quix Streams"),
        ("faust-0.11.3", "Faust"),
        ("goka-processor-sums", "Goka"),
        *((text, "") for text in ("rdkafka", "streams", "upstream", "gokart", "faustino")),
    ],
)
def test_a_framework_is_recognised_by_its_own_names(text, framework):
    assert framework_of([text]) == framework


def test_a_program_without_state_shows_quix_only_in_its_log():
    assert framework_in_log("[INFO] [quixstreams] : Starting") == "Quix Streams"
    assert framework_in_log("Replaces our quixstreams job") == ""
