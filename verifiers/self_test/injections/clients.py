"""Injected client errors and crashes."""

import numpy as np

from harness.journals.clients import CLIENT_EXITS, STUCK_CLIENTS, ClientExit, StuckClient
from verifiers.self_test.injection import InjectedChange, injected, injection
from verifiers.self_test.run_contents import AnomalyRow, first_of
from verifiers.self_test.run_copy import RunCopy


@injection("unexplained-answer")
def unexplained_answer(copy: RunCopy) -> InjectedChange:
    template = "client {} received INVALID_RECORD"
    return add_error(copy, template, "error", "INVALID_RECORD", "unexplained-answer", "record")


@injection("client-gave-up")
def client_gave_up(copy: RunCopy) -> InjectedChange:
    template = "client {} failed with a fatal error"
    return add_error(copy, template, "fatal", "_FATAL", "client-gave-up", "client-side")


def add_error(
    copy: RunCopy, template: str, event: str, error: str, anomaly: str, kind: str
) -> InjectedChange:
    process, message = _client(copy), f"{error}: injected"
    copy.add("event", process=process, f=event, time_ns=copy.contents.after_ns, detail=message)
    detail = {"error": error, "words": message}
    return injected(
        template.format(process),
        AnomalyRow(anomaly=anomaly, process=process, kind=kind, detail=detail),
    )


@injection("client-gave-up", "crash")
def client_crashed(copy: RunCopy) -> InjectedChange:
    """Record a crash of a producer whose history is complete."""
    process, crash = _client(copy), -11
    line = ClientExit(
        process=process, role="producer", exit_code=crash, time_ns=copy.contents.after_ns
    )
    others = [old for old in CLIENT_EXITS.read(copy.path) if old.process != process]
    copy.write(CLIENT_EXITS.name, b"")
    copy.add_lines(CLIENT_EXITS, [*others, line])
    return injected(
        f"client {process} crashed",
        AnomalyRow(
            anomaly="client-gave-up",
            process=process,
            kind="crashed",
            detail={"exit_code": str(crash)},
        ),
    )


@injection("client-stuck")
def client_stuck(copy: RunCopy) -> InjectedChange:
    """Record a producer that the run found stuck."""
    process, at_ns = _client(copy), copy.contents.after_ns
    topic = first_of(copy.contents.run.info.topic_names, "the run has no topic")
    stuck = StuckClient(
        time_ns=at_ns,
        process=process,
        topic=topic,
        task="send",
        since_ns=at_ns - 10**9,
        waited_s=1.0,
        limit_s=1.0,
        stacks=f"clients/process-{process}.stacks",
    )
    copy.add_lines(STUCK_CLIENTS, [stuck])
    return injected(
        f"client {process} made no progress",
        AnomalyRow(anomaly="client-stuck", topic=topic, process=process, kind="send"),
    )


def _client(copy: RunCopy) -> int:
    producers = np.unique(copy.contents.rows("send").numbers("process"))
    return int(first_of(producers, "the run has no producer"))
