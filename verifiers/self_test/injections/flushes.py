"""Injections for runs whose producers call flush."""

from verifiers.facts.features.flushes import FLUSHES
from verifiers.self_test.injection import InjectedChange, injected, injection, violation_of
from verifiers.self_test.new_clients import new_record
from verifiers.self_test.run_copy import RunCopy


@injection("early-flush", feature=FLUSHES)
def early_flush(copy: RunCopy) -> InjectedChange:
    """Let a new producer's flush return just before its send fails."""
    record = new_record(copy, "fail")
    copy.add(
        "event",
        process=record.process,
        f="flush",
        op=1,
        topic=record.topic,
        time_ns=copy.contents.after_ns - 1,
    )
    return injected(
        f"a flush returned before {record.name} had failed",
        violation_of("early-flush", record, offset=None),
    )


@injection(rule="flush-exercised", feature=FLUSHES)
def no_flush(copy: RunCopy) -> InjectedChange:
    copy.drop("event", copy.contents.rows("event").among("f", "flush"))
    return injected("no flush returned")
