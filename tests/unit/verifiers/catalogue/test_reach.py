"""No defect matches a violation before its cause, much later or elsewhere, unless it says why."""

import re
from dataclasses import replace

import pytest

from tests.unit.catalogue_cases import CASES, EXHAUSTED, OFFSETS, SEGFAULT, no_next_id
from tests.unit.catalogue_fixture import HEALTHY, ORIGIN_S, S, build
from verifiers.catalogue.defect import OWN_EVIDENCE
from verifiers.catalogue.matching import DEFECTS, TIMED_BY_RECORD, with_defects
from verifiers.checks.checker import CHECKERS

NODES = ("broker", "other_broker", "brokers", "node", "leader", "missing", "after_process")
POSITIONS = ("last_offset", "after_offset", "acked_offset", "found_offset", "log_start", "was")
every_case = pytest.mark.parametrize(
    ("name", "case"), [each[:2] for each in CASES], ids=[each[0] for each in CASES]
)


def raised(violation, by, *keys):
    return {k: str(int(violation.detail[k]) + by) for k in keys if k in violation.detail}


def shifted(violation, by_ns):
    times = raised(violation, by_ns, *(key for key in violation.detail if key.endswith("_ns")))
    time_ns = violation.time_ns and violation.time_ns + by_ns
    return replace(violation, time_ns=time_ns, detail={**violation.detail, **times})


def earlier(violation):
    return shifted(violation, (ORIGIN_S * S) - violation.time_ns)


def later(violation):
    """A later violation also has later offsets, epochs and transactions."""
    moved = shifted(violation, 800 * S)
    detail = {**moved.detail, **raised(moved, 90_000, *POSITIONS, "epoch", "txn")}
    if "cycle" in detail:
        detail["cycle"] = detail["cycle"].replace("/", "/9")
    return replace(moved, offset=moved.offset and moved.offset + 90_000, detail=detail)


def elsewhere(violation):
    # These precede a node, a partition and the clients of a cycle.
    before_number = re.compile(r"(node |orders \[|(?=\d/))")
    detail = {key: before_number.sub(r"\g<1>5", text) for key, text in violation.detail.items()}
    detail |= raised(violation, 50, *NODES)
    value = violation.value + (50 << 40)
    return replace(violation, partition=51, process=52, value=value, detail=detail)


def anomaly_of(case):
    return case.anomaly.partition("(")[0]


def still_matches(case, move, folder):
    others = {label: tuple(map(move, own)) for label, own in case.others.items()}
    moved = replace(case, violations=tuple(map(move, case.violations)), others=others)
    report = with_defects(*build(moved, folder))
    matches = (*report.known_defects, *report.possible_defects)
    return any(each.anomaly == anomaly_of(case) for each in matches)


def test_every_sign_has_a_case():
    def sign_of(name, case):
        anomaly, _, kind = case.anomaly.removesuffix(")").partition("(")
        return DEFECTS[name].sign_of(anomaly, kind)

    signs = {sign.__code__ for defect in DEFECTS.values() for sign in defect.signs.values()}

    assert signs == {sign_of(name, case).__code__ for name, case, _ in CASES}
    assert set(CHECKERS) >= TIMED_BY_RECORD


@pytest.mark.parametrize(
    ("name", "case"),
    [
        pytest.param(name, case, id=name)
        for name, case, _ in CASES
        if case.violations[0].time_ns and anomaly_of(case) not in TIMED_BY_RECORD
    ],
)
def test_a_violation_before_the_cause_is_new(name, case, tmp_path):
    is_own_cause = DEFECTS[name].without_end.get(anomaly_of(case)) == OWN_EVIDENCE

    assert still_matches(case, earlier, tmp_path) is is_own_cause


@every_case
def test_a_much_later_violation_is_new(name, case, tmp_path):
    assert still_matches(case, later, tmp_path) is (anomaly_of(case) in DEFECTS[name].without_end)


@every_case
def test_a_violation_elsewhere_is_new(name, case, tmp_path):
    if OFFSETS in case.internal:
        # The group then belongs to the second partition.
        case = replace(case, internal={**case.internal, (OFFSETS[0], 1): HEALTHY})
    is_declared = anomaly_of(case) in DEFECTS[name].without_place

    assert still_matches(case, elsewhere, tmp_path) is is_declared


def matches(case, folder, **changes):
    return still_matches(replace(case, **changes), lambda violation: violation, folder)


EVIDENCE = {"faults": 2, "logged": 1, "client_logged": 1, "events": 1}
"""The fields of a case with recorded events, and how many times each of those begins with."""
LATER_EVIDENCE = {
    ("lost-write", "logged"): "The time is the send's, and the truncation names the offset.",
    ("lost-commit", "events"): "A later fetch of the commit shows that it was never lost.",
}
"""By anomaly and field, why an event may come at any time after the violation."""


def postponed(case, field):
    def after(entry):
        count = EVIDENCE[field]
        return (*(at_s + 800 for at_s in entry[:count]), *entry[count:])

    if field == "faults":
        return tuple((after(arguments), more) for arguments, more in case.faults)
    return tuple(map(after, getattr(case, field)))


@pytest.mark.parametrize(
    ("case", "field"),
    [
        pytest.param(case, field, id=f"{name}-{field}")
        for name, case, _ in CASES
        for field in EVIDENCE
        if getattr(case, field) and case.violations[0].time_ns
        if (anomaly_of(case), field) not in LATER_EVIDENCE
    ],
)
def test_an_event_long_after_the_violation_is_no_evidence(case, field, tmp_path):
    """Each kind of evidence moves alone, so that a timely one cannot stand in for the others."""
    late = matches(case, tmp_path / "late", **{field: postponed(case, field)})

    assert not late or matches(case, tmp_path / "none", **{field: ()})


@pytest.mark.parametrize(
    "case", [pytest.param(case, id=name) for name, case, _ in CASES if case.faults]
)
def test_a_fault_on_an_unrelated_node_is_no_evidence(case, tmp_path):
    moved = tuple(
        ((*arguments[:2], *(node + 50 for node in arguments[2:])), more | {"cut": None})
        for arguments, more in case.faults
    )

    assert not matches(case, tmp_path / "moved", faults=moved) or matches(
        case, tmp_path / "none", faults=()
    )


@every_case
def test_a_sign_with_its_own_evidence_needs_nothing_else(name, case, tmp_path):
    """Otherwise that reason would exempt the time and the place of the other evidence."""
    defect, anomaly = DEFECTS[name], anomaly_of(case)
    is_own = OWN_EVIDENCE in (defect.without_end.get(anomaly), defect.without_place.get(anomaly))

    assert not is_own or matches(case, tmp_path, **dict.fromkeys(EVIDENCE, ()))


def test_an_abort_without_a_next_producer_id_only_may_be_known(tmp_path):
    report = with_defects(*build(replace(EXHAUSTED, logged=no_next_id(result="ABORT")), tmp_path))

    assert report.known_defects == ()
    assert [each.id for each in report.possible_defects] == ["KAFKA-20310"]


@pytest.mark.parametrize("defect", ["finding-60", "finding-62"])
def test_a_missing_commit_that_was_overwritten_only_may_be_known(defect, tmp_path):
    case = next(case for name, case, _ in CASES if name == defect)
    events = ((82, 3, "committed", None, 20), *case.events)

    report = with_defects(*build(replace(case, events=events), tmp_path))

    assert report.known_defects == ()
    assert [each.id for each in report.possible_defects] == [defect]


CRASH = next(case for name, case, _ in CASES if name == "librdkafka-5280")


def test_a_crash_without_a_native_stack_only_may_be_known(tmp_path):
    report = with_defects(*build(replace(CRASH, last_words=SEGFAULT), tmp_path))

    assert report.known_defects == ()
    assert [each.id for each in report.possible_defects] == ["librdkafka-5280"]


def test_the_crash_of_a_producer_is_not_that_of_a_consumer(tmp_path):
    case = replace(CRASH, process_2={"process": 2, "role": "producer"})

    report = with_defects(*build(case, tmp_path))

    assert report.known_defects == report.possible_defects == ()
