"""Changes that make a run worse, or that are irrelevant to it. None may improve its verdict."""

import re
import shutil
from collections.abc import Callable
from dataclasses import asdict, dataclass
from functools import cache, partial
from pathlib import Path

import numpy as np

from harness.core.app.dependencies import KILLED_SERVICE
from harness.core.fault import FAULTS, fault_traits
from harness.core.support.grouping import by_key
from harness.history.seal import INVENTORY
from tests.spark.run_events import Fault, ns, request_fault
from verifiers.oracle.causes import Cause
from verifiers.run_folder.replica_holders import replica_holders
from verifiers.self_test.run_contents import NONE, NotInjectable
from verifiers.self_test.run_copy import batches_in

RECORD, LATER, UNRELATED, EVIDENCE = "record", "later fault", "unrelated fault", "evidence"

OTHER_BROKER, OTHER_CLIENT, OTHER_PARTITION, OTHER_SERVICE = 9, "producer-999", "other-0", "cache"
"""No run has these."""
_HOLD_S = 2
_TIME = re.compile(rb'_ns": ?(\d{1,17})\b')
_WALL_CLOCK = re.compile(rb'"host_ns": ?\d+')
_EFFECTS = {"request_hold": "hold", "response_delay": "delay", "connection_reset": "reset"}
_APIS = ("Produce", "OffsetCommit", "Heartbeat", "ShareFetch", "EndTxn", "InitProducerId")
_EVIDENCE = (
    "*.jsonl",
    "history/*.json",
    "history/*/*.parquet",
    "clients/*.json",
    "cluster/*.json*",
    "cluster/*/*.json*",
    "cluster/*/server.log",
    "cluster/*/metadata",
    "cluster/*/data*/*/",
    "cluster/*/data*/*/*",
    "cluster/*/data*/*-checkpoint",
)
_ONLY_WITNESSES = ("operations.jsonl", "log-starts.jsonl", "cluster/threads.jsonl")
"""A run need not have these, so only its manifest shows that one is missing."""
_RULES_BY_FILE = dict.fromkeys(("samples.jsonl", "timeline.jsonl"), "timeline-witnessed")


@dataclass(frozen=True)
class Changed:
    """What a change did.

    Attributes:
        text: for the failure message.
        values, offsets: the removed records. A violation may consist of them.
        from_ns: when an added fault began, if that was during the run.
        is_witness: the removed evidence may be all that shows a violation.
        rule: the evidence rule that asks for what was removed. A story may break it already.
        causes: the cause codes that an added fault can rightly have.
    """

    text: str
    values: frozenset = frozenset()
    offsets: frozenset = frozenset()
    from_ns: int | None = None
    is_witness: bool = False
    rule: str | None = None
    causes: frozenset = frozenset()


@dataclass(frozen=True)
class Change:
    """`apply` takes a RunCopy and a Random, and returns `Changed` or raises NotInjectable."""

    kind: str
    name: str
    apply: Callable


def changes_of(contents):
    """Return every change for a run. The Random that it is given chooses the details."""
    return [*_record_changes(contents), *_fault_changes(), *_evidence_changes(contents)]


# -- one more record is lost -----------------------------------------------------------------------


def _record_changes(contents):
    sends = contents.rows("send")
    sent_ns, values = sends.numbers("invoke_ns"), sends.numbers("value")
    order = [row for row in np.argsort(sent_ns, kind="stable") if contents.sent[row]]
    rows_by_time = dict(zip(("early", "midway", "late"), np.array_split(order, 3), strict=True))
    # Rules that learn from the run itself are most sensitive at the start of a phase.
    for phase in contents.run.info.phases:
        during = [row for row in order if phase.from_ns <= sent_ns[row] < (phase.to_ns or 0)]
        rows_by_time[f"at the start of the phase {phase.name}"] = during[:10]
    if app := contents.run.app:
        outputs = app.spec.outputs
        removals = {name: partial(_remove_outputs, [name]) for name in outputs}
        removals["every output"] = partial(_remove_outputs, outputs)
    else:
        removals = {"the final read": _remove_from_final_read, "every copy": _remove_copies}
    for time, rows in rows_by_time.items():
        for place, remove in removals.items() if len(rows) else ():
            apply = partial(_remove_one, remove, values[rows].tolist())
            yield Change(RECORD, f"{place} lacks a record sent {time}", apply)


def _remove_one(remove, values, copy, random):
    return remove(copy, random.choice(values))


def _remove_outputs(names, copy, value):
    rows = copy.contents.rows("output")
    has_value = np.array([value in ids for ids in rows.table["ids"].to_pylist()], dtype=bool)
    chosen = has_value & rows.among("topic", *names)
    if not chosen.any():
        raise NotInjectable("the input has no such output")
    copy.drop("output", chosen)
    values = {each for _, ids in rows.cells(chosen, "ids") for each in ids}
    return Changed(f"value {value}", values=frozenset(values))


def _places(contents, value):
    rows = contents.rows("final").cells(
        contents.of_value("final", [value]), "topic", "partition", "offset"
    )
    if not (places := [((topic, number), offset) for _, topic, number, offset in rows]):
        raise NotInjectable("the final read lacks the record already")
    return places


def _remove_from_final_read(copy, value):
    offsets = frozenset(offset for _, offset in _places(copy.contents, value))
    copy.drop("final", copy.contents.of_value("final", [value]))
    return Changed(f"value {value}", values=frozenset({value}), offsets=offsets)


def _remove_copies(copy, value):
    """Remove a record's batch from every replica, and the batch's records from every read."""
    contents = copy.contents
    tp, offset = _places(contents, value)[0]
    offsets = {offset}
    for replica in (each for each in contents.replicas if each.topic_partition == tp):
        for segment in replica.segments:
            for batch in batches_in(segment):
                if not batch["problem"] and batch["base_offset"] <= offset <= batch["last_offset"]:
                    offsets.update(range(batch["base_offset"], batch["last_offset"] + 1))
                    copy.edit_batch(contents.name_within(segment), batch, lambda _: b"")
                    break
    final = contents.rows("final")
    in_batch = contents.in_partition("final", tp) & final.among("offset", *offsets)
    values = set(final.numbers("value")[in_batch].tolist()) - {NONE}
    for dataset in ("final", "poll"):
        copy.drop(dataset, contents.of_value(dataset, values))
    return Changed(f"value {value}", values=frozenset(values), offsets=frozenset(offsets))


# -- faults that cannot be the cause ---------------------------------------------------------------


@cache
def _traits_by_fault():
    # own_command has the traits of another fault.
    return {name: fault_traits(FAULTS[name]()) for name in FAULTS if name != "own_command"}


def _fault_changes():
    """All faults together cost one variant. Single faults show which of them is to blame."""
    for label, choose in (("every fault", _every_fault), ("one fault", _one_fault)):
        yield Change(LATER, f"{label} after the run", partial(_add_later, choose, _after_the_run))
        yield Change(LATER, f"{label} during the run", partial(_add_later, choose, _some_moment))
        yield Change(UNRELATED, f"{label} elsewhere", partial(_add_unrelated, choose))


def _every_fault(_):
    return sorted(_traits_by_fault())


def _one_fault(random):
    return [random.choice(_every_fault(random))]


@cache
def _end_ns(contents):
    files = [*contents.path.glob("*.json*"), *contents.path.glob("cluster/*.json*")]
    texts = (_WALL_CLOCK.sub(b"", file.read_bytes()) for file in files)
    times_ns = [int(time) for text in texts for time in _TIME.findall(text)]
    outputs_ns = int(contents.rows("output").numbers("time_ns").max(initial=0))
    return max(contents.after_ns, outputs_ns, *times_ns)


def _after_the_run(contents, _):
    return _end_ns(contents) + ns(60), None


def _some_moment(contents, random):
    """Return a time shortly after one of the history's later events."""
    columns = {"send": "complete_ns", "poll": "time_ns", "event": "time_ns"}
    times_ns = np.concatenate([contents.rows(name).numbers(at) for name, at in columns.items()])
    if not (times_ns := sorted(times_ns[times_ns != NONE].tolist())):
        raise NotInjectable("the history is empty")
    from_ns = random.choice(times_ns[len(times_ns) * 3 // 4 :]) + ns(random.choice((2, 35)))
    return from_ns, from_ns


def _add_later(choose, when, copy, random):
    """The faults hit a real broker and every client. They destroy only offsets without a record."""
    contents = copy.contents
    from_ns, during_ns = when(contents, random)
    broker = random.randint(1, contents.run.info.cluster.brokers or 3)
    ends = {f"{tp[0]}-{tp[1]}": contents.free_offset(tp) for tp in contents.topic_partitions}
    names, from_s = choose(random), from_ns / 1e9
    _add(copy, [_fault(name, from_s, from_s + _HOLD_S, broker, "any", ends) for name in names])
    return Changed(f"{_listed(names)} on broker {broker} at {from_s:.1f} s", from_ns=during_ns)


def _add_unrelated(choose, copy, random):
    """The faults last for most of the run, on a broker without replicas and on another client."""
    contents, names = copy.contents, choose(random)
    if replica_holders(contents.run, contents.run.info.topic_names) is None:
        # Nothing shows that the broker had no replica.
        traits = _traits_by_fault()
        names = [name for name in names if traits[name].hits_app or traits[name].hits_requests]
    if not names:
        raise NotInjectable("the fault may be related")
    sent_ns = contents.rows("send").numbers("invoke_ns").tolist() or [contents.run.origin_ns]
    from_s = random.choice((min(sent_ns), random.choice(sent_ns), max(sent_ns))) / 1e9
    hit = _end_ns(contents) / 1e9, OTHER_BROKER, OTHER_CLIENT, {OTHER_PARTITION: 0}
    _add(copy, [_fault(name, from_s, *hit) for name in names])
    # A fault on the controller, or on the way to it, can hide an election from the old leader.
    may_control = not contents.timeline.log or not contents.timeline.log.controllers
    causes = frozenset({Cause.DEPOSED_LEADER} if may_control else ())
    return Changed(f"{_listed(names)} from {from_s:.1f} s", causes=causes)


def _listed(names):
    return names[0] if len(names) == 1 else f"{len(names)} faults"


def _fault(name, from_s, to_s, broker, client, log_ends):
    traits = _traits_by_fault()[name]
    victims = () if traits.hits_app or traits.is_operation else (broker,)
    details, hits = {}, []
    if traits.destroys_data:
        logs = {log: {"end_after": end, "end_before": end + 1} for log, end in log_ends.items()}
        details["cut"] = {str(broker): logs}
    if name == "service_kill":
        details[KILLED_SERVICE] = OTHER_SERVICE
    if traits.hits_requests:
        effect = _EFFECTS.get(name, "drop")
        apis = (None,) if effect == "reset" else ("Produce",) if client == OTHER_CLIENT else _APIS
        faults = (request_fault(effect, api, client, from_s, to_s) for api in apis)
        hits = [hit | {"node": broker} for fault in faults for hit in fault.hits]
    elif traits.hits_code:
        hits = [{"node": broker, "at_ns": ns(from_s), "what": "a failpoint"}]
    return Fault(name, from_s, to_s, victims, asdict(traits), hits=tuple(hits), details=details)


def _add(copy, faults):
    lines = [line for n, fault in enumerate(faults, start=1000) for line in fault.lines(n)]
    if not (copy.path / "faults.jsonl").exists():
        copy.write("faults.jsonl", b"")
    copy.add_lines("faults.jsonl", lines)


# -- evidence is missing ---------------------------------------------------------------------------


def _evidence_changes(contents):
    paths = {path for pattern in _EVIDENCE for path in contents.path.glob(pattern)}
    names = sorted(
        contents.name_within(path)
        for path in paths
        if path.name != "spells.jsonl" and (path.is_dir() or path.stat().st_size)
    )
    for pattern, alike in by_key(names, lambda name: re.sub(r"\d+", "N", name)).items():
        yield Change(EVIDENCE, f"no {pattern}", partial(_remove_file, alike))
        if pattern.endswith(".jsonl"):
            yield Change(EVIDENCE, f"a line less in {pattern}", partial(_remove_line, alike))
    yield Change(EVIDENCE, "a client recorded nothing", _remove_client)
    for event in ("injected", "healed"):
        yield Change(EVIDENCE, f"a fault was not seen to be {event}", partial(_unconfirm, event))


def _remove_file(names, copy, random):
    path = copy.path / (name := random.choice(names))
    (shutil.rmtree if path.is_dir() else Path.unlink)(path)
    return Changed(name, is_witness=name in _ONLY_WITNESSES, rule=_RULES_BY_FILE.get(name))


def _remove_line(names, copy, random):
    name = random.choice(names)
    lines = (copy.path / name).read_bytes().splitlines(keepends=True)
    removed = lines.pop(number := random.randrange(len(lines)))
    copy.write(name, b"".join(lines))
    return Changed(f"line {number + 1}, {removed[:160].decode()}", is_witness=True)


def _remove_client(copy, random):
    """Unlike a removed file, this leaves no trace in the inventory."""
    recorded = {int(file.stem) for file in copy.path.glob("history/*/*.parquet")}
    known = sorted(recorded & {client.process for client in copy.contents.run.info.clients})
    if not known:
        raise NotInjectable("run.json lists no client")
    process = random.choice(known)
    for file in copy.path.glob(f"history/*/{process}.parquet"):
        file.unlink()
    raw = f"process-{process}.arrows"
    copy.edit_json(f"history/{INVENTORY}", lambda old: {k: v for k, v in old.items() if k != raw})
    return Changed(f"client {process}")


def _unconfirm(event, copy, random):
    if not (confirmed := [fault.id for fault in copy.contents.run.faults if fault.proven]):
        raise NotInjectable("no fault is confirmed")
    fault_id = random.choice(confirmed)

    def edited(line):
        is_chosen = (str(line["id"]), line["event"]) == (fault_id, event)
        return line | {"evidence": {"observed": False}} if is_chosen else line

    copy.edit_lines("faults.jsonl", lambda lines: map(edited, lines))
    return Changed(f"fault {fault_id}")
