"""The proxy's effect `sweep`. kafka-python decodes its responses, as an independent check."""

import pytest
from confluent_kafka import KafkaError

from faults.support.broker_errors import broker_errors
from harness.gateway import refusal
from harness.gateway import sweep as module
from harness.gateway.partitions import partitions
from harness.gateway.sweep import Cell, Sweep
from harness.provision.message_definitions import codec
from tests.unit.harness.gateway.bench import (
    END_TXN,
    PRODUCE,
    frame,
    parsed,
    read_frame,
    responses,
    run,
    written,
)
from tests.unit.harness.gateway.samples import SIDES, sample

HEARTBEAT, LEAVE_GROUP, API_VERSIONS = 12, 13, 18
END = frame(END_TXN, 1)


def produce(sequence, epoch=0, acks=-1, partition=0, producer=5):
    body = written("t", partition, acks, producer=producer, epoch=epoch, sequence=sequence)
    return frame(PRODUCE, 7, **body)


def produced(code):
    results = [{"Name": "t", "PartitionResponses": [{"ErrorCode": code, "BaseOffset": 9}]}]
    return codec().encode_response(PRODUCE, 7, 1, {"Responses": results})


class Client:
    """Sends requests through a sweep, on a clock of its own."""

    def __init__(self, monkeypatch, *cells):
        self.sweep, self.hits, self.now_s = Sweep(cells, has_own_ids=False, pick=None), [], 100.0
        monkeypatch.setattr(module, "time", self)

    def monotonic(self):
        return self.now_s

    def monotonic_ns(self):
        return round(self.now_s * 1e9)

    def record(self):
        self.hits.append({"hit_ns": self.monotonic_ns()})
        return self.hits[-1]

    def send(self, data, real=b"", after_s=0.3, connection="first"):
        """Return the API that the broker gets, and the error that replaces its response, or 0."""
        self.now_s += after_s
        request = parsed(data)
        change = self.sweep.reads(request) and self.sweep.take(request, connection, 0, self.record)
        if not change:
            return request.api_key, 0
        sent, restore = change
        real = real or sent.encode_response({})
        if (returned := restore(real)) == real:
            return sent.api_key, 0
        response = request.decode_response(returned)
        return sent.api_key, next((p for _, _, p in partitions(response)), response)["ErrorCode"]


def cell(api_key, code, *words, **fields):
    return {"api_key": api_key, "code": code, "words": words, **fields}


def test_each_error_follows_a_request_that_succeeds(monkeypatch):
    client = Client(monkeypatch, cell(END_TXN, 16), cell(END_TXN, 51), cell(END_TXN, 90, since=2))

    sent = [client.send(END) for _ in range(5)]

    assert sent == [(API_VERSIONS, 16), (26, 0), (API_VERSIONS, 51), (26, 0), (26, 0)]
    assert all("continued_ns" in hit for hit in client.hits)
    assert client.sweep.unreached() == []


def test_another_instance_does_not_show_that_a_program_continued(monkeypatch):
    client = Client(monkeypatch, cell(END_TXN, 16), cell(END_TXN, 51))
    client.send(END)

    assert client.send(END, connection="second") == (END_TXN, 0)
    assert "continued_ns" not in client.hits[0]
    assert client.sweep.unreached() == [1]


def test_an_error_after_an_append_needs_the_append(monkeypatch):
    client = Client(monkeypatch, cell(PRODUCE, 20, "after", needs=["acks_all"]))

    assert client.send(produce(1, acks=1), produced(0)) == (PRODUCE, 0)
    assert client.send(produce(2), produced(6)) == (PRODUCE, 0)
    assert client.hits == []
    assert client.send(produce(3), produced(0)) == (PRODUCE, 20)


def test_a_member_is_removed_before_it_is_called_unknown(monkeypatch):
    client = Client(monkeypatch, cell(HEARTBEAT, 25, "evict"))

    assert client.send(frame(HEARTBEAT, 4, GroupId="g", MemberId="m"))[0] == LEAVE_GROUP


def test_a_fatal_error_is_the_only_one_in_flight(monkeypatch):
    client = Client(monkeypatch, cell(END_TXN, 53, is_fatal=True), cell(PRODUCE, 6))
    client.send(END)

    assert client.send(produce(1)) == (PRODUCE, 0)
    client.send(END)
    assert client.send(produce(2), after_s=1.1) == (API_VERSIONS, 6)


def test_lost_state_spares_a_possible_retry_and_lasts_until_a_new_epoch(monkeypatch):
    client = Client(monkeypatch, cell(PRODUCE, 59, "lasting", needs=["unwritten"]))

    codes = [client.send(produce(n))[1] for n in (1, 2, 3, 1, 2, 3, 4, 5, 6, 7)]
    client.sweep.is_active = False

    assert codes == [0] * 9 + [59]
    assert client.send(produce(7), after_s=60) == (API_VERSIONS, 59)
    assert client.send(produce(7, partition=1)) == (PRODUCE, 0)
    assert ["continued_ns" in hit for hit in client.hits] == [False]
    assert client.send(produce(0, epoch=1)) == (PRODUCE, 0)
    assert "continued_ns" in client.hits[0]


def test_a_batch_that_may_have_been_written_is_not_called_too_large(monkeypatch):
    (too_large,) = (error for error in broker_errors() if error.name == "MESSAGE_TOO_LARGE")
    client = Client(monkeypatch, cell(PRODUCE, 20, "after"), too_large.cell())

    codes = [client.send(produce(n), produced(0))[1] for n in (1, 2, 1, 2, 3, 4, 5, 6, 7)]

    assert codes == [20, *[0] * 7, 10]


@pytest.mark.parametrize(("name", "code"), [("MESSAGE_TOO_LARGE", 10), ("UNKNOWN_PRODUCER_ID", 0)])
def test_a_producer_without_an_id_has_no_sequence_to_break(monkeypatch, name, code):
    client = Client(monkeypatch, *(e.cell() for e in broker_errors() if e.name == name))

    assert client.send(produce(-1, producer=-1))[1] == code


def test_the_first_batch_of_an_epoch_may_be_retried(monkeypatch):
    client = Client(monkeypatch, cell(PRODUCE, 59, "lasting"))

    assert [client.send(produce(0, epoch=1))[1] for _ in range(2)] == [59, 0]


@pytest.mark.parametrize("request_", [produce(0), produce(1, acks=0), produce(1)[:40]])
def test_some_requests_are_never_hit(monkeypatch, request_):
    request_ = (len(request_) - 4).to_bytes(4) + request_[4:]

    assert Client(monkeypatch, cell(PRODUCE, 6)).send(request_) == (PRODUCE, 0)


@pytest.mark.parametrize("front", ["agent", "entrance"])
def test_an_error_keeps_its_place_among_pipelined_responses(front):
    sent = frame("DescribeCluster", 1, 1), frame(END_TXN, 1, 2), frame(END_TXN, 1, 3)

    async def test(bench):
        rule = bench.arm("sweep", cells=[cell(END_TXN, 16)])
        reader, _ = await bench.connect(*sent)

        assert await responses(reader) == [1]
        for request, code in zip(sent[1:], (16, 0), strict=True):
            assert await read_frame(reader) == parsed(request).encode_response({"ErrorCode": code})
        assert [hit["cell"] for hit in rule.hits] == [0]

    run(test, front=front)


def test_the_table_has_known_codes_and_conditions():
    facts = {
        "acks_all",
        "idempotent",
        "transactional",
        "plain",
        "unwritten",
        "classic",
        "static",
        "joined",
        "joining",
        "stable",
    }
    other_names = {"UNKNOWN_SERVER_ERROR": -1, "CORRUPT_MESSAGE": 2, "MESSAGE_TOO_LARGE": 10}

    for error in broker_errors():
        own = Cell(**error.cell())
        assert facts.issuperset(own.needs), error
        assert own.since <= codec().definitions.versions(own.api_key)[-1], error
        assert error.code == getattr(
            KafkaError, error.name, other_names.get(error.name, error.code)
        )


@pytest.mark.filterwarnings("ignore::DeprecationWarning")  # of the import
@pytest.mark.parametrize("api", sorted({error.api for error in broker_errors()}))
def test_another_library_reads_every_version_of_an_error_response(api):
    from kafka.protocol import consumer, metadata, producer

    modules = (consumer, metadata, producer)
    known = [each for m in modules if (each := getattr(m, f"{api}Response", None))]
    definitions = codec().definitions

    for error in (each for each in broker_errors() if each.api == api):
        own = Cell(**error.cell())
        key, is_top = own.api_key, "top" in own.words
        for version in definitions.versions(key):
            if not own.since <= version <= module._LAST_OF_CLIENTS.get(api, version):
                continue
            asked, returned = (definitions.message(key, version, side) for side in SIDES)
            request = parsed(frame(key, version, **sample(asked)))
            real = sample(returned) if "after" in own.words else refusal.empty_response(request)
            body = request.encode_response(refusal.with_error(request, real, 77, is_top=is_top))
            assert "ErrorCode': 77" in repr(request.decode_response(body)), (error, version)
            assert refusal.has_error(request.decode_response(body))
            for decoder in (d for d in known if d.min_version <= version <= d.max_version):
                fields = body[4 + returned.is_flexible :]
                decoded = decoder.decode(fields, version=version)
                decoded._header = None
                assert decoded.encode(version=version) == fields
                assert "error_code': 77" in repr(decoded.to_dict())
