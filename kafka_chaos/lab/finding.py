"""The result of evaluating a claim's run."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import wraps
from typing import Concatenate, ParamSpec

from harness.journals.claim import Outcome
from kafka_chaos.lab.recorded import RecordedRun

P = ParamSpec("P")


@dataclass(frozen=True, slots=True, kw_only=True)
class Finding:
    """An outcome, with a sentence that describes what the run showed."""

    outcome: Outcome
    words: str


def confirmed(words: str) -> Finding:
    return Finding(outcome=Outcome.CONFIRMED, words=words)


def refuted(words: str) -> Finding:
    return Finding(outcome=Outcome.REFUTED, words=words)


def unknown(words: str) -> Finding:
    return Finding(outcome=Outcome.UNKNOWN, words=words)


Test = Callable[[RecordedRun], Finding]
"""Evaluates a claim from its recorded run alone."""


def expectation(evaluate: Callable[Concatenate[RecordedRun, P], Finding]) -> Callable[P, Test]:
    """Turn `evaluate(run, *args)` into a function of `*args` that returns a `Test`."""

    @wraps(evaluate)
    def expect(*expected: P.args, **options: P.kwargs) -> Test:
        return lambda run: evaluate(run, *expected, **options)

    return expect
