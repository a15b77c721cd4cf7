"""What distinguishes one failure of a node from another: its exception, and where it was thrown."""

import re
from dataclasses import replace
from pathlib import Path

from harness.journals.verdict import AnomalyFinding, Report, ViolationExample
from verifiers.catalogue.datasets import read_violations
from verifiers.facts.brokers.failures import Failure
from verifiers.facts.brokers.traces import named_in

_OF_NODES = frozenset({*map(str, Failure), "deadlock", "broker-ended"})
_UNKNOWN = "no logged error"
_WORDS = 4


def failure_key(anomaly: str, violation: ViolationExample) -> str:
    """Return a frozen key without ids or line numbers.

    An id without a key accepts every failure. Other anomalies have one only in a pipeline.
    """
    if anomaly not in _OF_NODES:
        return f"stage {stage}" if (stage := violation.detail.get("stage")) else ""
    detail = violation.detail
    if stacks := detail.get("stacks"):
        return "; ".join(sorted(stacks.split("; ")))
    if anomaly == "broker-ended":
        return _exit_key(detail.get("said", "")) or _UNKNOWN
    place = detail.get("frames") or re.sub(r"\d+", "", detail.get("thread", ""))
    exception = detail.get("exception", "").partition(":")[0]
    return " at ".join(filter(None, (exception, place))) or _UNKNOWN


def _exit_key(error: str) -> str:
    """The last error of a node has no stack, so the first plain words stand for its place."""
    thrown = named_in(f"{error} (")
    message = thrown[0].message if thrown else re.sub(r"\[[^]]*\]", "", error)
    words = [word for word in message.split() if re.fullmatch(r"[A-Za-z]{2,}", word)]
    return " ".join([*(each.name for each in thrown), *words[:_WORDS]])


def with_every_failure(report: Report, folder: Path) -> Report:
    """Add an example of each forbidden failure that more frequent ones have displaced."""

    def completed(name: str, finding: AnomalyFinding) -> AnomalyFinding:
        if name not in _OF_NODES or finding.count == len(finding.examples):
            return finding
        shown = finding.by_ruling()[0].examples
        known = {(each.kind, failure_key(name, each)) for each in shown}
        more = {
            key: replace(each, detail=dict(each.detail))
            for kind in finding.kinds_forbidden
            for each in read_violations(folder, name, kind)
            if finding.forbids(kind, each.cause_code)
            and (key := (each.kind, failure_key(name, each))) not in known
        }
        return replace(finding, examples=(*finding.examples, *more.values()))

    return replace(report, anomalies={n: completed(n, f) for n, f in report.anomalies.items()})
