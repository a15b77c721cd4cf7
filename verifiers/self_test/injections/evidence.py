"""Injections that remove evidence. Each must break the adequacy rule that requires it."""

from typing import Any

import numpy as np

from harness.history.seal import INVENTORY
from harness.journals.faults import RecordedFault
from harness.journals.run_info import ClientInfo
from harness.journals.samples import SAMPLES, WatermarkSample
from harness.journals.timeline import TIMELINE
from verifiers.facts.causes.run_events import RunEvents
from verifiers.self_test.injection import InjectedChange, injected, injection
from verifiers.self_test.run_contents import NONE, NotInjectable, Numbers, RunContents, first_of
from verifiers.self_test.run_copy import RunCopy

_EARLY = 0.1
"""The fraction of the polling period that counts as its beginning."""


@injection(rule="files-complete", kind="a reader's file")
def a_file_is_gone(copy: RunCopy) -> InjectedChange:
    file = _some_file(copy, "final")
    (copy.path / file).unlink()
    return injected(f"{file} was removed")


@injection(rule="files-complete", kind="rows")
def a_file_is_shorter(copy: RunCopy) -> InjectedChange:
    file = _some_file(copy, "poll")
    copy.remove_last_row(file)
    return injected(f"{file} lacks its last row")


@injection(rule="files-complete", kind="a client")
def a_client_left_nothing(copy: RunCopy) -> InjectedChange:
    process = copy.contents.new_process
    client = ClientInfo(process=process, role="producer")
    copy.edit_run(clients=[*copy.contents.run.info.clients, client])
    return injected(f"run.json names client {process}, which has no history")


@injection(rule="log-read-whole", kind="a partition")
def a_partition_was_not_read(copy: RunCopy) -> InjectedChange:
    topic, _ = copy.contents.some_partition
    number = max(p for t, p in copy.contents.topic_partitions if t == topic) + 1

    known = copy.contents.run.info.partitions_at_end
    copy.edit_run(partitions_at_end={**known, topic: {**known.get(topic, {}), number: 7}})
    return injected(f"the cluster had a partition {topic}-{number} at the end")


@injection(rule="log-read-whole", kind="rows")
def the_final_read_has_a_hole(copy: RunCopy) -> InjectedChange:
    record = copy.contents.some_clean
    copy.drop("final", copy.contents.of_value("final", [record.value]))
    return injected(f"{record.name} was removed from the middle of the final read")


@injection(rule="log-read-whole", kind="the final read")
def no_final_read(copy: RunCopy) -> InjectedChange:
    copy.write("history/ends.json", b"[]\n")
    return injected("no final reader recorded its end offsets")


@injection(rule="load-met-damage", kind="after the first fault")
def nothing_is_acknowledged_under_faults(copy: RunCopy) -> InjectedChange:
    first = _faults(copy.contents)[0]
    sends = copy.contents.rows("send")
    copy.drop("send", sends.numbers("complete_ns") >= first.decided_ns)
    return injected("nothing was sent once the first fault was decided")


@injection(rule="load-met-damage", kind="while a fault was active")
def nothing_is_sent_during_a_fault(copy: RunCopy) -> InjectedChange:
    faults = [fault for fault in _faults(copy.contents) if not fault.traits.hits_requests]
    if not faults:
        raise NotInjectable("the run has only request faults, which need no sends")
    last = max(faults, key=lambda fault: fault.end_ns)
    sends = copy.contents.rows("send")
    invoked, completed = sends.numbers("invoke_ns"), sends.numbers("complete_ns")
    in_flight = (invoked <= last.end_ns) & (completed >= last.decided_ns) & (invoked != NONE)
    if not in_flight.any() or in_flight.all():
        raise NotInjectable("either all sends or none were in flight during the last fault")
    copy.drop("send", in_flight)
    return injected(f"nothing was sent while {last.name} ({last.id}) was active")


@injection(rule="load-met-damage", kind="after the last healing")
def nothing_is_acknowledged_after_healing(copy: RunCopy) -> InjectedChange:
    healed_ns = max(fault.end_ns for fault in _faults(copy.contents))
    sends = copy.contents.rows("send")
    late = sends.among("type", "ok") & (sends.numbers("complete_ns") > healed_ns)
    copy.drop("send", late)
    return injected("nothing was acknowledged after the last fault was healed")


@injection(rule="readers-read", kind="no polls")
def consumers_receive_nothing(copy: RunCopy) -> InjectedChange:
    copy.drop("poll", np.ones(len(_poll_times(copy.contents)), dtype=np.bool_))
    return injected("no consumer received a record")


@injection(rule="readers-read", kind="the end")
def consumers_stop_early(copy: RunCopy) -> InjectedChange:
    times = _poll_times(copy.contents)
    copy.drop("poll", times > _end_of_first_tenth_ns(times))
    return injected("consumers received nothing after the first tenth of the time")


@injection(rule="readers-read", kind="the beginning")
def consumers_begin_late(copy: RunCopy) -> InjectedChange:
    times = _poll_times(copy.contents)
    early = copy.contents.rows("poll").numbers("value")[times < _end_of_first_tenth_ns(times)]
    # A share group, or a consumer that goes back, receives some of these records again later.
    copy.drop("poll", copy.contents.of_value("poll", early.tolist()))
    return injected("consumers never received the records of the first tenth of the time")


@injection(rule="checkers-ran", kind="samples")
def no_high_watermark_was_sampled(copy: RunCopy) -> InjectedChange:
    copy.keep_lines(SAMPLES, lambda sample: not isinstance(sample, WatermarkSample))
    return injected("no high watermark was sampled")


@injection(rule="timeline-witnessed", kind="leaders")
def a_partition_has_no_timeline(copy: RunCopy) -> InjectedChange:
    _faults(copy.contents)  # The rule applies only to runs with a fault.
    topic, number = tp = copy.contents.some_partition
    copy.keep_lines(TIMELINE, lambda state: state.topic_partition != tp)
    return injected(f"the timeline has no leader of {topic}-{number}")


@injection(rule="timeline-witnessed", kind="the end")
def samples_end_early(copy: RunCopy) -> InjectedChange:
    first = _faults(copy.contents)[0]
    copy.keep_lines(SAMPLES, lambda sample: sample.asked_ns < first.decided_ns)
    return injected("samples were taken before the first fault only")


@injection(rule="losses-explained", kind="on every disk")
def a_loss_that_no_fault_explains(copy: RunCopy) -> InjectedChange:
    """Drop a record that every replica has from the final read, under acks=1."""
    if not copy.contents.has_disks:
        raise NotInjectable("the brokers' logs were not copied")
    record = copy.contents.some_clean
    copy.drop("final", copy.contents.of_value("final", [record.value]))
    contract = copy.contents.run.info.contract or {}
    copy.edit_run(contract={**contract, "acks": "1", "idempotence": False})
    return injected(
        f"{record.name} is missing from the final read under acks=1, but every replica has it"
    )


@injection(rule="one-value-one-fate")
def a_value_is_acknowledged_twice(copy: RunCopy) -> InjectedChange:
    record = copy.contents.some_clean
    sends = copy.contents.rows("send")
    row = int(np.flatnonzero(copy.contents.of_value("send", [record.value]))[0])
    copy.add("send", **{**sends.row(row), "process": copy.contents.new_process})
    return injected(f"{record.name} was acknowledged to a second producer as well")


@injection(rule="one-clock")
def a_client_has_another_clock(copy: RunCopy) -> InjectedChange:

    def change_clock(entries: dict[str, Any]) -> dict[str, Any]:
        entries[min(entries)]["clock"] = "another machine"
        return entries

    if copy.contents.run.info.clock is None:
        raise NotInjectable("the run was recorded without a clock id")
    copy.edit_json(f"history/{INVENTORY}", change_clock)
    return injected("a client read its times from another clock")


def _some_file(copy: RunCopy, dataset: str) -> str:
    files = sorted((copy.path / "history" / dataset).glob("*.parquet"))
    file = first_of(files, f"the run has no file of the dataset {dataset}")
    return str(file.relative_to(copy.path))


def _end_of_first_tenth_ns(times: Numbers) -> float:
    return float(times.min() + _EARLY * (times.max() - times.min()))


def _poll_times(contents: RunContents) -> Numbers:
    if not any(client.role == "consumer" for client in contents.run.info.clients):
        raise NotInjectable("the run has no consumers")
    return contents.rows("poll").numbers("time_ns")


def _faults(contents: RunContents) -> tuple[RecordedFault, ...]:
    """Return the injected faults that had victims, in decision order."""
    faults = RunEvents(run=contents.run, timeline=contents.timeline).faults
    if not faults:
        raise NotInjectable("no fault was injected")
    return faults
