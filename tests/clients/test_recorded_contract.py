"""A recorder's history is verified under the real settings of its producers."""

from pathlib import Path
from unittest.mock import MagicMock

import pytest
from confluent_kafka import Producer, SerializingProducer

from harness.core.clients.producer_settings import ProducerGuarantees
from harness.history.op_history import producers_in
from kafka_chaos import Contract, Recorder, UsageError, Verdict, verify
from kafka_chaos.recorded_contract import effective_contract, without_unearned_valid
from kafka_chaos.recorder import merge
from verifiers.op_history.verdict import HistoryVerdict, OpFinding, OpOptions
from workloads.clients.librdkafka import settings_of

ENDLESS = 2**31 - 1
PLAIN = ProducerGuarantees(acks="all", idempotence=False, retries=ENDLESS, max_in_flight=1_000_000)
IDEMPOTENT = ProducerGuarantees(acks="all", idempotence=True, retries=ENDLESS, max_in_flight=5)


def record(path: Path, config):
    with Recorder(path) as recorder:
        recorder.producer(Producer({"log_level": 0, **config}))
    return recorder


@pytest.mark.parametrize("kind", [Producer, SerializingProducer])
@pytest.mark.parametrize(
    ("config", "expected"),
    [
        ({}, PLAIN),
        ({"acks": -1}, PLAIN),
        ({"enable.idempotence": "true"}, IDEMPOTENT),
        ({"transactional.id": "t"}, IDEMPOTENT),
        (
            {"request.required.acks": 1, "message.send.max.retries": 0, "max.in.flight": 3},
            ProducerGuarantees(acks="1", idempotence=False, retries=0, max_in_flight=3),
        ),
    ],
)
def test_settings_are_read_with_aliases_and_defaults(kind, config, expected):
    assert settings_of(kind({"log_level": 0, **config})) == expected


def test_a_stand_in_and_a_closed_producer_have_no_readable_settings():
    closed = Producer({"log_level": 0})
    closed.close()

    assert settings_of(closed) is None
    assert settings_of(MagicMock(spec=Producer)) is None


@pytest.mark.parametrize(("config", "permitted"), [({}, True), ({"enable.idempotence": 1}, False)])
def test_the_producer_decides_whether_duplicates_are_permitted(tmp_path, config, permitted):
    producers = producers_in(record(tmp_path / "history.jsonl", config).path)

    contract = effective_contract(Contract(acks="all", min_isr=3), producers)

    assert (OpOptions(contract=contract).permits("duplicate") is not None) is permitted
    assert contract.min_isr == 3


@pytest.mark.parametrize(
    ("config", "contract", "message"),
    [
        ({}, Contract(idempotence=True), "idempotence=True, but .* enable.idempotence=false"),
        ({"transactional.id": "t"}, Contract(idempotence=False), "enable.idempotence=true"),
        ({"acks": 1}, Contract(), "acks='all', but a recorded producer has acks=1"),
        ({}, Contract(retries=0), "retries=0, but"),
        ({}, Contract(max_in_flight=1), "max_in_flight=1, but"),
    ],
)
def test_a_mismatch_is_a_usage_error_also_after_a_merge(tmp_path, config, contract, message):
    recorder = record(tmp_path / "history.jsonl", config)

    with pytest.raises(UsageError, match=message):
        recorder.verify(contract=contract)
    with pytest.raises(UsageError, match=message):
        verify(merge([recorder.path], tmp_path / "merged.jsonl"), contract=contract)


def test_a_recorder_file_without_settings_differs_from_a_foreign_history(tmp_path):
    Recorder(tmp_path / "old.jsonl").close()
    (tmp_path / "foreign.jsonl").write_text('{"process": 0, "type": "invoke", "f": "poll"}\n')

    assert producers_in(tmp_path / "old.jsonl") == {None}
    assert producers_in(tmp_path / "foreign.jsonl") == set()


@pytest.mark.parametrize(
    ("producers", "contract", "expected"),
    [
        ({PLAIN}, Contract(), Verdict.VALID),
        ({PLAIN, IDEMPOTENT}, Contract(), Verdict.UNKNOWN),
        ({None}, Contract(), Verdict.UNKNOWN),
        ({None, IDEMPOTENT}, Contract(), Verdict.UNKNOWN),
        ({None}, Contract(idempotence=False), Verdict.VALID),
    ],
)
def test_a_duplicate_is_unknown_unless_every_producer_may_write_one(producers, contract, expected):
    options = OpOptions(contract=effective_contract(contract, producers))
    duplicate = OpFinding(count=1, permitted=True, why="retries", examples=())
    verdict = HistoryVerdict(
        history="h",
        verdict=Verdict.VALID,
        reasons=(),
        described=None,
        options=options,
        timing_s={},
        anomalies={"duplicate": duplicate},
    )

    assert options.permits("duplicate") is not None
    assert without_unearned_valid(verdict, contract, producers).verdict is expected
