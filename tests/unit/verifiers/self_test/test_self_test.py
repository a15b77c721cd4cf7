"""Plants and checkers belong together; what `verify --self-test` says and ends with."""

import json
from collections import Counter
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner

from kafka_chaos.cli.main import app
from verifiers.checks.checker import checkers_of_runs
from verifiers.self_test import runner as module
from verifiers.self_test.injection import INJECTIONS
from verifiers.self_test.run_contents import AnomalyRow
from verifiers.self_test.runner import InjectionOutcome, SelfTest
from verifiers.verdict.adequacy.rule import RULES

MISSED = AnomalyRow(anomaly="duplicate", topic="orders", partition=0, offset=7, value=9, kind="log")


def test_every_checker_and_every_rule_has_an_injection() -> None:
    assert {injection.checker for injection in INJECTIONS.values() if not injection.rule} == set(
        checkers_of_runs()
    )
    assert {injection.rule for injection in INJECTIONS.values() if not injection.checker} == set(
        RULES
    )


def test_an_injection_is_named_after_its_checker_or_rule() -> None:
    assert all(name.split(" (")[0] == injection.subject for name, injection in INJECTIONS.items())


def test_the_first_rules_have_several_injections() -> None:
    injections = Counter(injection.rule for injection in INJECTIONS.values())
    first = ("files-complete", "log-read-whole", "load-met-damage", "readers-read")
    assert all(injections[rule] > 1 for rule in first)


def outcome(*injections: InjectionOutcome) -> SelfTest:
    return SelfTest(run="r", baseline={}, injections=injections, seconds=1.0)


FOUND = InjectionOutcome(name="phantom", checker="phantom", description="a record", injected=1)
FAILED = InjectionOutcome(
    name="duplicate", checker="duplicate", description="twice", injected=1, missed=(MISSED,)
)
LEFT_OUT = InjectionOutcome(
    name="zombie-commit", checker="zombie-commit", description="none", skipped=True
)


@pytest.mark.parametrize(
    ("injections", "code"),
    [([FOUND, LEFT_OUT], 0), ([FOUND, FAILED], 1), ([LEFT_OUT], 1)],
    ids=["found", "missed", "nothing planted"],
)
def test_the_exit_code_says_whether_all_was_found(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, injections: list[InjectionOutcome], code: int
) -> None:
    monkeypatch.setattr(module, "self_test", lambda *_, **__: outcome(*injections))

    ended = CliRunner().invoke(app, ["verify", "--self-test", str(tmp_path), "--json"])

    assert ended.exit_code == code
    document = json.loads(ended.stdout)
    assert document["passed"] is (code == 0)
    assert [one["outcome"] for one in document["plants"]] == [one.outcome for one in injections]


def test_a_missed_injection_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "self_test", lambda *_, **__: outcome(FAILED))

    ended = CliRunner().invoke(app, ["verify", "--self-test", str(tmp_path)])

    assert "duplicate at orders/0 offset 7, value 9, kind log was injected but not found" in (
        ended.stderr
    )


@pytest.mark.parametrize("words", [["a", "b"], ["nowhere"], [".", "--ww-deps"]])
def test_it_takes_one_folder(words: list[str]) -> None:
    ended: Any = CliRunner().invoke(app, ["verify", "--self-test", *words])

    assert type(ended.exception).__name__ == "UsageError"
