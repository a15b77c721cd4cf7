"""Builders for the history and the journal of a run with a user's application."""

from harness.core.app.model import DUMP, FEED, VANISHED, id_of
from harness.core.op import value_of
from tests.spark.ops import TOPIC, Op, Rec, final, ok
from tests.spark.removal_runs import at
from tests.spark.run_events import ns

OUTPUT = "invoices"
READY_S, DUE_S, AWAITED_S = 100, 300, 400
OBSERVER = 410


def spec(guarantee="at-least-once", *, source=TOPIC, outputs=(OUTPUT,), ordered=False, **more):
    """Return the `meta` of a story."""
    app = {
        "command": "./billing",
        "input": source,
        "outputs": list(outputs),
        "partitions": 2,
        "guarantee": guarantee,
        "ordered": ordered,
        **more,
    }
    return {"app": app}


def inputs(*sequences, from_s=200):
    """Return the sends of producer 1 and their final read. Four inputs in a row share a key."""
    sends = [at(from_s + n, ok(1, n, n)) for n in sequences]
    return [*sends, at(900, final(*(Rec(1, n, n) for n in sequences)))]


def fed(kind, sequence, at_s=200):
    (send,) = at(at_s + sequence, ok(1, sequence, None)).rows
    return Op("send", ({**send, "topic": FEED, "type": kind},))


def outputs(*records, topic=OUTPUT, partition=0, seen_s=None):
    """Return records of the final read or, with `seen_s`, of the read during the run.

    A record is the sequence number of its id, or a tuple of them.
    """
    rows = [
        {
            "process": OBSERVER + (topic == DUMP),
            "is_final": seen_s is None,
            "topic": topic,
            "partition": partition,
            "offset": offset,
            "key": None,
            "payload": ",".join(id_of("0" * 8, value) for value in values).encode(),
            "ids": list(dict.fromkeys(values)),
            "time_ns": ns(910 if seen_s is None else seen_s),
        }
        for offset, each in enumerate(records)
        for values in [[value_of(1, n) for n in (each if isinstance(each, tuple) else (each,))]]
    ]
    return Op("output", tuple(rows))


def vanished(sequence, had_s, gone_s):
    """Return the record of an id that one dump had, and the next one lacked."""
    (seen,) = outputs(sequence, topic=DUMP, seen_s=gone_s).rows
    return Op("output", ({**seen, "topic": VANISHED, "offset": ns(had_s), "payload": None},))


def baseline(*rule, until_s=201.5, **more):
    """Return the line that ends the baseline, by default after two of `inputs`."""
    rule = [list(names) for names in rule or [[OUTPUT]]]
    return {
        "event": "baseline",
        "time_ns": ns(until_s),
        "until_ns": ns(until_s),
        "rule": rule,
        **more,
    }


def control(*rule, from_s=199, **more):
    """As `baseline`, with the start that release 1.1.0 did not record."""
    return baseline(*rule, from_ns=ns(from_s), **more)


def change(event, at_s, **more):
    return {"event": event, "time_ns": ns(at_s), "instance": 0, **more}


def pending(*sequences):
    values = [value_of(1, n) for n in sequences]
    return {"event": "pending", "time_ns": ns(AWAITED_S), "topic": "retry", "values": values}


def app_journal(outcome="caught-up", *, committed=None, committed_s=290, problems=(), more=()):
    """Return app.jsonl. `committed` is the offset of the group billing in partition 0."""
    lines = [{"event": "ready", "time_ns": ns(READY_S)}, *more]
    if committed is not None:
        offsets = {"group": "billing", "offsets": {"0": committed}}
        lines.append({"event": "committed", "time_ns": ns(committed_s), **offsets})
    wait = {"due_ns": ns(DUE_S), "outcome": outcome, "still_s": 90.0}
    lines.append({"event": "awaited", "time_ns": ns(AWAITED_S), **wait})
    lines.append({"event": "read", "time_ns": ns(910), "problems": list(problems)})
    return {"app.jsonl": lines}
