"""Which held requests the verifier reads from the journal, and what the oracle then permits."""

from dataclasses import asdict

import pytest

from faults.request_hold import RequestHold
from faults.response_delay import ResponseDelay
from harness.core.contract import Contract
from harness.core.hit import hit_details
from harness.journals.faults import FOR_EVER_NS
from tests.parsed import parse_faults
from verifiers.facts.timeline.late_requests import late_requests
from verifiers.oracle.circumstances import Circumstances
from verifiers.oracle.table import rule
from workloads.clients.settings import ClientSettings

ENTRY = {"node": 1, "client_id": "member-200", "api_key": 8, "hit_ns": 3, "delivered_ns": 5}


def rows(fault, entry):
    evidence = {"details": hit_details([fault._hit(entry)])}
    lines = [
        {"id": 1, "event": "decided", "time_ns": 1, "traits": asdict(fault.traits)},
        {"id": 1, "event": "healed", "time_ns": 9, "evidence": evidence},
    ]
    return list(late_requests(parse_faults(lines), [1, 200]))


@pytest.mark.parametrize("app_formats", [None, {"producers": 1}])
def test_a_delivered_request_belongs_to_the_process_in_its_client_id(app_formats):
    settings = type("Settings", (), {"bootstrap": "", "properties": None, "cwd": "."})
    settings.run_id = "0123456789abcdef"
    settings.config, settings.process, settings.app_formats = {}, 200, app_formats
    client_id = ClientSettings.kafka_config(settings, "member")["client.id"]

    assert rows(RequestHold(), ENTRY | {"client_id": client_id, "answered_ns": 6}) == [
        {
            "process": 200,
            "api": "OffsetCommit",
            "held_ns": 3,
            "delivered_ns": 5,
            "answered_ns": 6,
            "held_by_ns": 3,
            "cause": f"held OffsetCommit request of {client_id}, which fault "
            "1 (?) delivered at 0.0 s",
        }
    ]


def test_the_error_of_the_engines_clock_widens_the_request_by_no_more_than_itself():
    (row,) = rows(RequestHold(), ENTRY | {"answered_ns": 6, "error_ns": 2})

    assert (row["held_ns"], row["held_by_ns"]) == (1, 5)
    assert (row["delivered_ns"], row["answered_ns"]) == (3, 8)


def test_a_request_without_a_response_may_take_effect_at_any_time():
    assert [row["answered_ns"] for row in rows(RequestHold(), ENTRY)] == [FOR_EVER_NS]


def test_a_custom_client_id_may_be_that_of_any_process():
    late = rows(RequestHold(), ENTRY | {"client_id": "billing-1"})

    assert [row["process"] for row in late] == [1, 200]


@pytest.mark.parametrize(
    ("fault", "entry"),
    [
        (ResponseDelay(), ENTRY),
        (RequestHold(listener="replication"), ENTRY),
        (RequestHold(), {key: value for key, value in ENTRY.items() if key != "delivered_ns"}),
    ],
)
def test_other_hits_explain_nothing(fault, entry):
    assert rows(fault, entry) == []


@pytest.mark.parametrize(
    "anomaly",
    ["lost-commit", "consume-repeat", "group-stuck", "client-gave-up", "nonmonotonic-send"],
)
@pytest.mark.parametrize("is_held", [True, False])
def test_the_kind_late_is_permitted_only_after_a_held_request(anomaly, is_held):
    contract = Contract(idempotence=False, max_in_flight=1)
    at = Circumstances(contract=contract, kafka="4.4.0", late_requests=is_held)

    assert rule(anomaly, "late", at).permitted is is_held


def test_a_late_request_must_not_reorder_an_idempotent_producer():
    at = Circumstances(contract=Contract(), kafka="4.4.0", late_requests=True)

    assert not rule("nonmonotonic-send", "late", at).permitted
