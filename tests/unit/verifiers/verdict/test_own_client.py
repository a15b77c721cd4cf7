"""A defect of the client is no violation unless the user has chosen that client."""

from dataclasses import replace

import pytest

from harness.core.settings.record import settings, settings_of
from harness.core.verdict import Verdict
from harness.journals.verdict import AnomalyFinding, Report
from kafka_chaos.configuration.configure import configure
from tests.unit.catalogue_cases import CASES
from tests.unit.catalogue_fixture import build
from verifiers.catalogue.matching import DEFECTS, with_defects
from verifiers.verdict.own_client import own_client_rules

OF_LIBRDKAFKA = {
    *("finding-8", "librdkafka-4953", "finding-10", "finding-11", "finding-13", "librdkafka-3437"),
    *("librdkafka-5280", "finding-40", "finding-41", "finding-42", "finding-43"),
    *("librdkafka-5476", "librdkafka-5301"),
}
WITH_OWN_CLIENT = [(name, case) for name, case, _ in CASES if case.client is None]


def with_settings(run, **given):
    stored = settings_of(configure(settings(**given))).document()
    return replace(run, info=replace(run.info, settings=stored))


@pytest.mark.parametrize(("name", "case"), WITH_OWN_CLIENT, ids=[n for n, _ in WITH_OWN_CLIENT])
def test_only_the_defects_of_an_unchosen_client_are_undecided(name, case, tmp_path):
    report, events = build(case, tmp_path)
    report = with_defects(report, events)
    anomaly, _, kind = case.anomaly.removesuffix(")").partition("(")

    rule = own_client_rules(report, with_settings(events.run)).get((anomaly, kind))

    assert (rule is not None) == DEFECTS[name].of_client
    assert rule is not None or name not in OF_LIBRDKAFKA
    assert rule is None or (rule.undecided and name in str(rule.why))
    assert own_client_rules(report, with_settings(events.run, client="librdkafka")) == {}


def test_every_defect_of_librdkafka_has_such_a_case():
    assert {name for name, _ in WITH_OWN_CLIENT} >= OF_LIBRDKAFKA


@pytest.mark.parametrize(
    ("anomaly", "kind", "is_undecided"),
    [
        ("client-gave-up", "crashed", True),
        ("client-gave-up", "client-side", True),
        ("client-stuck", "broker-down", True),
        ("early-flush", "", True),
        ("client-gave-up", "sequence", False),
        ("client-stuck", "poll", False),
        ("duplicate", "log", False),
    ],
)
def test_without_a_match_only_what_no_broker_can_cause_is_undecided(
    anomaly, kind, is_undecided, tmp_path
):
    _, events = build(WITH_OWN_CLIENT[0][1], tmp_path)
    finding = AnomalyFinding(count=1, kinds={kind: 1})
    report = Report(verdict=Verdict.INVALID, anomalies={anomaly: finding})

    assert bool(own_client_rules(report, with_settings(events.run))) == is_undecided
