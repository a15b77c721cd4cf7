"""The agent's client, against an engine that loses answers, or goes away."""

import json
import socket
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from typing import Any, cast

import pytest
import requests
from docker.models.containers import Container

from harness.cluster.container_agent import ContainerAgent
from harness.cluster.docker.docker_cluster import DockerCluster
from harness.core.cluster import Broker, Lease
from harness.core.errors import ClusterBroken
from tests.unit.agent_stream import agent_stream, frame, hijacked

LEASE = Lease(fault_id="1", hold_s=1, limit_s=2)


def agent_of(engine: object) -> ContainerAgent:
    container = SimpleNamespace(id="c", name="agent", client=SimpleNamespace(api=engine))
    return ContainerAgent(cast("Container", container))


def engine_that(answers: Callable[[str], str | None]) -> Any:
    return SimpleNamespace(
        exec_create=lambda *_, **__: {"Id": "x"}, exec_start=lambda *_, **__: agent_stream(answers)
    )


class Engine:
    """An engine whose agent gives the answers it was told to; None loses the connection."""

    def __init__(self, *answers: object, exit_code: int = 0) -> None:
        self.answers = list(answers)
        self.exit_code = exit_code
        self.asked: list[tuple[str, Any]] = []
        self.connections = 0

    def exec_create(self, _: str, command: list[str], **__: bool) -> dict[str, str]:
        return {"Id": "x"}

    def exec_start(self, _: str, **__: bool) -> Any:
        self.connections += 1
        if self.answers and isinstance(gone := self.answers[0], Exception):
            raise gone
        return agent_stream(self._answer)

    def exec_inspect(self, _: str) -> dict[str, Any]:
        return {"Running": False, "ExitCode": self.exit_code}

    def agent(self) -> ContainerAgent:
        return agent_of(self)

    def _answer(self, request: str) -> str | None:
        verb, _, argument = request.partition(" ")
        self.asked.append((verb, json.loads(argument)))
        answer = self.answers.pop(0)
        return None if answer is None else json.dumps(answer)


def test_one_connection_serves_many_questions_from_many_threads() -> None:
    engine = Engine(*[{"packets": number} for number in range(200)])
    agent = engine.agent()

    with ThreadPoolExecutor(8) as threads:
        answers = list(threads.map(lambda _: agent.ask("counters")["packets"], range(200)))

    assert sorted(answers) == list(range(200))
    assert engine.connections == 1


def test_each_gets_its_own_answer_whichever_comes_first() -> None:
    second_is_answered = threading.Event()

    def answer(request: str) -> str:
        if request == "slow {}":
            assert second_is_answered.wait(20)
        return json.dumps({"to": request})

    agent = agent_of(engine_that(answer))

    with ThreadPoolExecutor(1) as threads:
        slow = threads.submit(agent.ask, "slow")
        assert agent.ask("quick") == {"to": "quick {}"}
        second_is_answered.set()
        assert slow.result(20) == {"to": "slow {}"}


def test_a_request_is_retried_after_a_lost_response() -> None:
    engine = Engine(None, {"packets": 12})

    assert engine.agent().ask("counters", lease=LEASE) == {"packets": 12}
    assert (len(engine.asked), engine.connections) == (2, 2)


def test_a_request_is_retried_after_a_garbled_response() -> None:
    answers = iter(["53 is no JSON", '{"packets": 12}'])

    agent = agent_of(engine_that(lambda _: next(answers)))

    assert agent.ask("counters", lease=LEASE) == {"packets": 12}


def test_a_retry_keeps_its_request_number() -> None:
    engine = Engine(None, {"logs": []}, {"logs": []})
    agent = engine.agent()

    agent.ask("cut_tail", lease=LEASE, container_pid=100)
    agent.ask("cut_tail", lease=LEASE, container_pid=100)

    first, again, next_one = [argument for _, argument in engine.asked]
    assert first == again
    assert first["lease"] == {"id": "1", "limit_s": 2}
    assert first["request"] != next_one["request"]


def test_an_agent_that_loses_every_answer_is_an_error() -> None:
    engine = Engine(None, None, None)

    with pytest.raises(ClusterBroken, match="does not respond"):
        engine.agent().ask("counters", lease=LEASE)
    assert engine.connections == 3


def test_a_pending_request_fails_when_the_channel_closes() -> None:
    is_asked, is_over = threading.Event(), threading.Event()

    def answer(_: str) -> str:
        is_asked.set()
        assert is_over.wait(20)
        return "{}"

    channel = agent_of(engine_that(answer))._channel
    with ThreadPoolExecutor(1) as threads:
        asking = threads.submit(channel.ask, "state", "{}", timeout_s=20)
        assert is_asked.wait(20)
        channel.close()
        with pytest.raises(ConnectionError):
            asking.result(20)
        is_over.set()


def test_an_answer_that_does_not_come_is_not_awaited_for_ever() -> None:
    is_over = threading.Event()

    def answer(_: str) -> None:
        is_over.wait(20)

    with pytest.raises(TimeoutError):
        agent_of(engine_that(answer))._channel.ask("state", "{}", timeout_s=0.05)
    is_over.set()


def test_the_agents_own_sentence_is_handed_on() -> None:
    engine = Engine({"error": "There is no such container."})

    with pytest.raises(ClusterBroken, match="could not state: There is no such container"):
        engine.agent().ask("state", container_pid=100)


def test_an_engine_that_has_gone_is_a_broken_cluster_and_no_traceback() -> None:
    engine = Engine(requests.exceptions.ConnectionError("gone"))

    with pytest.raises(ClusterBroken, match="does not respond"):
        engine.agent().ask("state", container_pid=100)


class StreamingEngine(Engine):
    """An engine whose command's first output arrives together with the HTTP headers."""

    def __init__(self, *parts, exit_code=0):
        super().__init__(exit_code=exit_code)
        self._parts = parts

    def exec_start(self, _, **__):
        ours, theirs = socket.socketpair()
        with theirs:
            theirs.sendall(b"HTTP/1.1 101 UPGRADED\r\n" + b"".join(map(frame, self._parts)))
        stream = hijacked(ours)
        stream._response.raw._fp.fp.readline()
        return stream


@pytest.mark.parametrize("exit_code", [0, 126])
def test_output_that_is_already_in_a_buffer_is_read(exit_code):
    engine = StreamingEngine(b"one", b"two", exit_code=exit_code)

    assert list(engine.agent().stream(["tar"])) == [b"one", b"two"]


def answering_at(offset_ns):
    def answer(_):
        now_ns = time.monotonic_ns() + offset_ns
        hits = [{"hit_ns": now_ns - 1000, "silent_ms": 7}]
        return json.dumps({"at_ns": now_ns, "wall_ns": 5, "journal": {"hits": hits}})

    return agent_of(engine_that(answer))


@pytest.mark.parametrize("offset_ns", [0, 86_400 * 10**9, -(10**11)])
def test_every_time_of_a_response_is_on_our_clock(offset_ns):
    agent, before_ns = answering_at(offset_ns), time.monotonic_ns()

    response = agent.ask("proxy_journal")

    (hit,), after_ns = response["journal"]["hits"], time.monotonic_ns()
    assert before_ns <= response["at_ns"] <= after_ns
    assert (response["at_ns"] - hit["hit_ns"], hit["silent_ms"]) == (pytest.approx(1000, abs=2), 7)
    assert ("error_ns" in hit) == bool(offset_ns)


def test_a_sample_of_the_clock_is_not_converted():
    sample = answering_at(10**12).sample_clock()

    assert sample.asked_ns <= sample.monotonic_ns - 10**12 <= sample.answered_ns
    assert sample.host_ns == 5


def test_a_program_that_fails_by_itself_is_an_error_however_it_ends() -> None:
    with pytest.raises(ClusterBroken, match="tar exited with 2"):
        list(StreamingEngine(b"one", exit_code=2).agent().stream(["tar"]))


def test_a_time_is_read_as_nanoseconds() -> None:
    cluster = DockerCluster.__new__(DockerCluster)
    cluster.agent = Engine({"wall_ns": 1_795_284_381_663_841_935, "up_ns": 5}).agent()

    assert cluster.sample_clock().host_ns == 1_795_284_381_663_841_935


def test_a_command_without_a_method_is_sent_to_a_node_under_the_lease() -> None:
    engine = Engine({"filled_bytes": 7})
    cluster = DockerCluster.__new__(DockerCluster)
    cluster.agent = engine.agent()
    cluster._lease = LEASE
    cluster._containers = {2: SimpleNamespace(pid=4711)}  # type: ignore[dict-item]

    answer = cluster.ask_agent(Broker(2, "broker-2"), "fill_disk", share=0.9)

    ((verb, given),) = engine.asked
    assert answer == {"filled_bytes": 7}
    assert verb == "fill_disk"
    assert (given["container_pid"], given["lease"]["id"], given["share"]) == (4711, "1", 0.9)
