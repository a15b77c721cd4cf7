"""Writes changed copies of runs, and says where a copy did better than its run."""

from collections import Counter
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path
from random import Random

import pyarrow.parquet as pq

from harness.core.errors import KafkaChaosError
from harness.core.verdict import Verdict
from harness.journals.reasons import ReasonCode
from harness.journals.verdict import CAUSE_CODE
from tests.spark.run_events import ns
from tests.spark.worse_bases import workload_of
from tests.spark.worse_changes import EVIDENCE, LATER, RECORD, UNRELATED, Changed, changes_of
from verifiers.oracle.reasons import CLIENT_S
from verifiers.self_test.run_contents import NotInjectable, RunContents
from verifiers.self_test.run_copy import RunCopy, copy_run

_KEY = ("anomaly", "topic", "partition", "offset", "value", "process")
_TIMED_BY_THEIR_START = ("share-undelivered", "app-missing", "app-stuck")
"""Their time is when a record was last seen, so a fault after it can be the cause."""
_OF_ANOMALIES = (ReasonCode.FORBIDDEN_ANOMALY, ReasonCode.UNDECIDED_ANOMALY)
_LACK_OF_FAULTS = (ReasonCode.NO_FAULT, ReasonCode.NO_FAULT_CONFIRMED, ReasonCode.NO_FAULT_EFFECT)
"""Another confirmed fault rightly ends these."""


@dataclass(frozen=True)
class Variant:
    """A changed copy of the run in `base_path`."""

    base: str
    workload: str
    base_path: Path
    kind: str
    change: str
    changed: Changed
    path: Path


@dataclass(frozen=True)
class Outcome:
    """A verdict, and the violations that the contract does not permit, each with its `ruling`."""

    verdict: Verdict
    reasons: tuple
    violations: list


def write_variants(plan, folder, seed):
    """Write the runs of `plan`, which has pairs of a base and a function that selects changes.

    A choice depends only on the seed and on names, so a new story changes no other variant.
    """
    variants, paths = [], (folder.resolve() / str(number) for number in count())
    for base, select in plan:
        try:
            base.write(base_path := next(paths))
        except NotInjectable:
            continue
        contents = RunContents(base_path)
        for change in select(changes_of(contents), Random(f"{seed} {base.name}")):
            copy_run(base_path, path := next(paths), raw=False)
            copy = RunCopy(path, contents)
            try:
                changed = change.apply(copy, Random(f"{seed} {base.name} {change.name}"))
            except NotInjectable:
                continue
            copy.finish()
            workload = workload_of(contents)
            variants.append(
                Variant(base.name, workload, base_path, change.kind, change.name, changed, path)
            )
    return variants


@dataclass(frozen=True)
class Sample:
    """Variants and, once they are verified, the outcomes by path; None if a run was rejected."""

    seed: int
    variants: list
    outcomes: dict = field(default_factory=dict)

    @classmethod
    def written(cls, plan, folder, seed):
        return cls(seed, write_variants(plan, folder, seed))

    @property
    def paths(self):
        return list(dict.fromkeys(p for each in self.variants for p in (each.base_path, each.path)))

    def note(self, reports):
        """Take the reports on `paths`."""
        pairs = zip(self.paths, reports, strict=True)
        self.outcomes.update({path: _outcome(path, report) for path, report in pairs})


def _outcome(path, report):
    if isinstance(report, KafkaChaosError):
        return None
    assert "crashed" not in report.checkers.values(), path
    violations = []
    for row in pq.read_table(path / "anomalies").to_pylist():
        finding, detail = report.anomalies[row["anomaly"]], dict(row["detail"])
        parts = (part for part in finding.parts if part.has(row["kind"], detail.get(CAUSE_CODE)))
        violations.append(row | {"detail": detail, "ruling": next(parts, finding).ruling})
    return Outcome(report.verdict, report.reason_details, violations)


def improvements(variants, outcomes):
    """Return a line for each variant that did better than its base."""
    return [
        f"{each.base} | {each.change} ({each.changed.text}) | {'; '.join(problems)} | {each.path}"
        for each in variants
        if (problems := _problems(each, outcomes[each.base_path], outcomes[each.path]))
    ]


def _problems(variant, before, after):
    if before is None or after is None:
        is_rejected = before is not None and variant.kind == EVIDENCE
        return [] if is_rejected else ["it could not be verified"]
    standing = [row for row in before.violations if row["ruling"] != "permitted"]
    found = set(map(_key, after.violations))
    kept = [row for row in standing if _must_stay(row, variant.changed, found)]
    problems = [*_excused(kept, variant, after), *_dropped_doubts(variant, before, after)]
    is_missed = (ReasonCode.RULE_BROKEN, variant.changed.rule) in _doubts(after)
    if variant.kind in (RECORD, EVIDENCE) and (is_missed or _has_new_reason(before, after)):
        # Real faults have load and effects, so what an added one lacks of those does not count.
        return []
    if problems and after.verdict is Verdict.VALID:
        problems.insert(0, f"{before.verdict.name} became VALID")
    return problems


def _must_stay(row, changed, found):
    """Return whether a violation is independent of a change."""
    if changed.from_ns is not None:
        is_over = row["time_ns"] is not None and row["anomaly"] not in _TIMED_BY_THEIR_START
        return is_over and row["time_ns"] + ns(CLIENT_S + 1) < changed.from_ns
    if _key(row) in found:
        return True
    if changed.is_witness:
        return False
    values = {str(row["value"]), *row["detail"].values()}
    return values.isdisjoint(map(str, changed.values)) and row["offset"] not in changed.offsets


def _key(row):
    return tuple(row[name] for name in _KEY)


def _excused(violations, variant, after):
    """Yield the violations that are gone, or have a milder ruling.

    A run may not show that a fault was unrelated. It is then right to be undecided.
    """
    is_strict = variant.kind == LATER and variant.changed.from_ns is None
    rulings = {}
    for row in after.violations:
        may_be_related = row["detail"].get(CAUSE_CODE) in variant.changed.causes
        rulings.setdefault(_key(row), []).append("unknown" if may_be_related else row["ruling"])
    excused = Counter()
    for row in sorted(violations, key=lambda row: row["ruling"]):
        left = rulings.get(_key(row), [])
        ruling = min(left, key=("forbidden", "unknown", "permitted").index, default="gone")
        if left:
            left.remove(ruling)
        if ruling not in ("forbidden", row["ruling"]) and (is_strict or ruling != "unknown"):
            excused[f"{row['ruling']} {row['anomaly']} ({row['kind']}) became {ruling}"] += 1
    for text, times in excused.items():
        yield f"{times} {text}"


def _doubts(outcome):
    reasons = (reason for reason in outcome.reasons if reason.code not in _OF_ANOMALIES)
    return {(reason.code, reason.rule): reason.text for reason in reasons}


def _dropped_doubts(variant, before, after):
    remaining = _doubts(after)
    for (code, rule), text in _doubts(before).items():
        is_settled = variant.kind in (LATER, UNRELATED) and code in _LACK_OF_FAULTS
        if (code, rule) not in remaining and not is_settled:
            yield f"the reason {rule or code} is gone: {text}"


def _has_new_reason(before, after):
    """Return whether the change itself keeps the run from being VALID."""

    def reasons(outcome):
        texts = {reason.text for reason in outcome.reasons if reason.code not in _OF_ANOMALIES}
        rows = (row for row in outcome.violations if row["ruling"] != "permitted")
        return texts | set(map(_key, rows))

    return bool(reasons(after) - reasons(before))
