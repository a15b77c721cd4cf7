"""What checkers say of their anomalies: severity, words, and the chapter of contracts."""

import pytest
from pyspark.sql import DataFrame

from harness.core.contract import Contract
from verifiers.checks.checker import CHECKERS, Severity, checker
from verifiers.checks.contracts import one_line_summary, rule_sets
from verifiers.oracle.circumstances import ACKS_0, Circumstances
from verifiers.oracle.rules import Reason, RuleSet, forbidden, permitted
from verifiers.oracle.table import TABLE

SAFE = Circumstances(contract=Contract(), kafka="4.3.1")
FIRE_AND_FORGET = Circumstances(contract=Contract(acks="0"), kafka="4.3.1")


@pytest.fixture(autouse=True)
def own_registry(monkeypatch: pytest.MonkeyPatch) -> None:
    """Checkers that a test registers are gone after it."""
    CHECKERS.load()
    monkeypatch.setattr(CHECKERS, "_entries", dict(CHECKERS._entries))


def find_nothing(suspect_records: DataFrame) -> DataFrame:
    """Return the records that are odd."""
    return suspect_records


@pytest.mark.parametrize("anomaly", CHECKERS)
def test_every_built_in_checker_declares_its_severity_and_wording(
    anomaly: str,
) -> None:
    known = CHECKERS[anomaly]

    assert known.severity is not Severity.UNRATED
    assert known.phrase(1) != known.phrase(2) != ""
    assert known.chapter.means


def test_a_checker_without_declarations_comes_last_and_is_always_forbidden() -> None:
    checker("odd-record")(find_nothing)

    odd = CHECKERS["odd-record"]

    assert max(CHECKERS, key=lambda name: CHECKERS[name].severity) == "odd-record"
    assert odd.phrase(3) == ""
    ruling = odd.chapter.rule(None, FIRE_AND_FORGET)
    assert (ruling.permitted, ruling.why.source) == (False, "the default")


def test_a_checker_may_bring_its_own_rule_set() -> None:
    why = Reason("Nothing is promised.", "Kafka documentation, acks")
    chapter = RuleSet(
        anomaly="odd-record",
        means="A record is odd.",
        rows=(permitted(why, given=ACKS_0, by="acks=0"), forbidden(why)),
    )

    checker("odd-record", chapter=chapter)(find_nothing)

    rulings = [CHECKERS["odd-record"].chapter.rule(None, at) for at in (FIRE_AND_FORGET, SAFE)]
    assert [ruling.permitted for ruling in rulings] == [True, False]
    assert [one for one in rule_sets() if one not in TABLE] == [chapter]
    assert one_line_summary(chapter) == "A record is odd. Permitted by acks=0; otherwise forbidden."


def test_the_rule_set_of_another_anomaly_is_refused() -> None:
    with pytest.raises(ValueError, match="'odd-record' was given the rule set of 'lost-write'"):
        checker("odd-record", chapter=CHECKERS["lost-write"].chapter)
