"""A Markdown draft of a bug report for the tracker of Kafka or of a client."""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from harness.core.support.text import visible
from harness.journals.verdict import AnomalyFinding, ViolationExample
from harness.markdown import code, escape
from verifiers.report import sentences
from verifiers.report.model import FaultRecord, RunRecord
from verifiers.verdict.findings import other_counts

_LONGEST = 600
_EXAMPLES, _FAULTS = 3, 3
_NEARBY_S = 30.0
REMOVED = "[removed]"
_SECRET = re.compile(
    r"""(?ix) ( [\w.-]* (?: password | passwd | secret | token | jaas\.config | credential
                           | (?:key|certificate)\.(?:pem|chain) | keystore\.key | access[._-]?key )
               [\w.-]* ["']? \s* [=:] \s* ) \S.*"""
)
_URL_USER = re.compile(r"(?<=://)[^/\s@]+(?=@)")


def without_secrets(text: str) -> str:
    """Remove the rest of each line after a setting that holds a secret, and the users of URLs."""
    return _URL_USER.sub(REMOVED, _SECRET.sub(rf"\1{REMOVED}", text))


def bug_report(record: RunRecord, *, scenario: str, is_shrunk: bool) -> str:
    """Return the draft for a run with a violation. `scenario` is the text of a scenario file."""
    forbidden = record.ruled("forbidden")
    name, worst = forbidden[0]
    sections = [
        f"# {escape(sentences.finding(name, worst), _LONGEST)} on Kafka {escape(record.kafka, 80)}",
        *_known(record),
        "## Versions",
        _table(_versions(record)),
        "## Settings",
        escape(sentences.contract(record), _LONGEST),
        _table(dict(record.cluster.config)),
        "## What went wrong",
        *(part for name, finding in forbidden for part in _violation(record, name, finding)),
        *(escape(cause, _LONGEST) for cause in sentences.loss_causes(record)[:_EXAMPLES]),
        "## How to reproduce it",
        "Save this file as `scenario.yaml`, and run `kafka-chaos run scenario.yaml`. "
        + (
            "`kafka-chaos shrink` has reduced it."
            if is_shrunk
            else "It is the whole run; `kafka-chaos shrink` may reduce it."
        )
        + " The result depends on timing, so it may need several runs.",
        _block(scenario, "yaml"),
        *_logs(record, worst),
    ]
    return "\n\n".join(filter(None, sections)) + "\n"


def _known(record: RunRecord) -> Iterator[str]:
    for line in sentences.known_defects(record):
        yield f"> **Check for a duplicate.** This run {escape(line, _LONGEST)}"


def _versions(record: RunRecord) -> dict[str, Any]:
    cluster = record.cluster
    return {
        "Kafka": f"{record.kafka}, {cluster.metadata}, {cluster.brokers} brokers",
        **({"client": record.client} if record.client else {}),
        **record.versions,
    }


def _violation(record: RunRecord, name: str, finding: AnomalyFinding) -> Iterator[str]:
    others = other_counts(record.report.anomalies[name])
    text = f"{sentences.finding(name, finding)}{others}. {finding.means} {finding.why}"
    yield f"**{escape(name, 80)}:** {escape(without_secrets(text), 2 * _LONGEST)}"
    yield "\n".join(f"- {_example(record, example)}" for example in finding.examples[:_EXAMPLES])


def _example(record: RunRecord, example: ViolationExample) -> str:
    place = "" if example.topic is None else f"{example.topic}-{example.partition}"
    offset = "" if example.offset is None else f"offset {example.offset:,}"
    parts = (
        place,
        offset,
        example.kind,
        sentences.circumstances(record, example),
        sentences.facts(record, example),
    )
    return escape(without_secrets(" · ".join(filter(None, parts))), _LONGEST)


def _logs(record: RunRecord, finding: AnomalyFinding) -> Iterator[str]:
    """Yield the brokers' log lines around the last faults that began before the first violation."""
    first_s = record.at_s(finding.first_ns)

    def is_nearby(fault: FaultRecord) -> bool:
        if first_s is None or fault.from_s is None:
            return True
        return fault.from_s <= first_s <= (fault.healed_s or first_s) + _NEARBY_S

    logged = [fault for fault in record.faults if record.logged.get(fault.result.id)]
    faults = (list(filter(is_nearby, logged)) or logged)[-_FAULTS:]
    if faults:
        yield "## Broker logs"
    for fault in faults:
        yield f"Around fault {escape(fault.result.id, 80)}, {escape(fault.title, _LONGEST)}:"
        lines = record.logged[fault.result.id]
        yield _block("\n".join(f"{n.at_s:.1f} s  broker {n.node}  {n.text}" for n in lines), "")


def _table(values: Mapping[str, Any]) -> str:
    rows = [
        f"- {code(without_secrets(f'{name} = {value}'), _LONGEST)}"
        for name, value in values.items()
    ]
    return "\n".join(rows)


def _block(text: str, language: str) -> str:
    """Return a fenced block that no run of backticks in the text can end."""
    lines = [visible(line) for line in without_secrets(text).splitlines()]
    fence = "`" * max([3, *(len(run) + 1 for run in re.findall("`+", text))])
    return "\n".join([fence + language, *lines, fence])
