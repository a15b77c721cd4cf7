"""The searches of `bench power --set real`, and what their run folders show of each bug."""

import math
import re
import sys
import threading
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Literal

from harness.core.builds.upgrade_paths import previous_release
from harness.core.deployment.spec import ClusterSpec
from harness.journals.run_dir import Journal, read_lines
from harness.provision.derived_images import ensure_cluster_image
from harness.provision.jacoco import Method
from kafka_chaos.campaigns.shared.coverage import methods_by_build
from kafka_chaos.cli.console import say
from tests.bench._bugs import counted
from tests.bench._goals import Goal
from tests.bench._power_trial import commit, document_of, remove_runs
from tests.bench._real_bugs import REAL_BUGS, RealBug

REAL_FILE = "real.jsonl"
BUDGET_MIN = 20.0
_GOAL_EXECUTED, _GOAL_FOUND = 15, 9
_FIXED_S = 300.0
"""A fixed release is searched for this long, or for one run more than its bug took to find."""
_ONE_RUN_S = 150.0
_UPGRADE_AFTER_S = 3 * _ONE_RUN_S
"""A shorter search ends before its run with an upgrade."""
_TEXTS = (
    "run.json",
    "faults.jsonl",
    "verdict.json",
    "cluster/threads.jsonl",
    "cluster/*/*.log",
    "clients/*.log",
)

Outcome = Literal["found", "reported", "happened", "executed", "not executed"]
"""Best first. `reported`: a verdict shows its sign, but no violation of its kind. `happened`: only
a log shows it."""
MISSES = {
    "not executed": "No run reached the faulty code with the input that it needs",
    "executed": "The code was executed, but no run had the whole sequence of events",
    "race": "The code was executed, but two threads did not meet in the wrong order",
    "happened": "The bug happened, and only a log shows it",
    "reported": "The verdict shows the bug's exception, but no guarantee was broken",
    "found": "The fixed release showed the same",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Sighting:
    """What one search shows of one bug. `minutes` is from its start to the verdict of `run`."""

    outcome: Outcome
    run: str = ""
    minutes: float | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class RealSearch:
    """One line of real.jsonl. `bugs` has those that the release has, and those that it fixes."""

    kafka: str
    workload: str
    seed: int
    budget_s: float
    commit: str
    at_utc: str
    verdicts: Mapping[str, int]
    bugs: Mapping[str, Sighting]
    leader_changes_an_hour: float | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class RealResult:
    """A bug with the latest search of each of its releases; None if there was none."""

    bug: RealBug
    affected: Sighting | None
    fixed: Sighting | None
    search: RealSearch | None = None
    """That of the affected release."""

    @property
    def is_found(self) -> bool:
        is_false_alarm = self.fixed is not None and self.fixed.outcome == "found"
        return self.affected is not None and self.affected.outcome == "found" and not is_false_alarm

    @property
    def why_missed(self) -> str:
        """The cause of a miss; empty if the bug was found or not measured."""
        if self.affected is None or self.is_found:
            return ""
        is_race = self.affected.outcome == "executed" and self.bug.is_race
        return MISSES["race" if is_race else self.affected.outcome]

    @property
    def is_executed(self) -> bool:
        return self.affected is not None and self.affected.outcome != "not executed"


def read_searches(path: Path) -> list[RealSearch]:
    return [
        RealSearch(**{**line, "bugs": {k: Sighting(**v) for k, v in line["bugs"].items()}})
        for line in (read_lines(path) if path.is_file() else ())
    ]


def results_of(searches: Sequence[RealSearch]) -> list[RealResult]:
    latest = {(each.kafka, name): each for each in searches for name in each.bugs}
    seen = {(kafka, name): each.bugs[name] for (kafka, name), each in latest.items()}
    return [
        RealResult(
            bug=bug,
            affected=seen.get((bug.affected, name)),
            fixed=seen.get((bug.fixed, name)),
            search=latest.get((bug.affected, name)),
        )
        for name, bug in REAL_BUGS.items()
    ]


def real_goals(results: Sequence[RealResult]) -> list[Goal]:
    """Return the goals, which apply only to the whole set."""
    if len(results) < len(REAL_BUGS):
        return []
    executed, found = sum(r.is_executed for r in results), sum(r.is_found for r in results)
    return [
        Goal(name="real bugs whose code was executed", measured=executed, at_least=_GOAL_EXECUTED),
        Goal(name="real bugs found", measured=found, at_least=_GOAL_FOUND),
    ]


def measure(
    bugs: Sequence[RealBug],
    store: Path,
    stop: threading.Event,
    *,
    seed: int,
    budget_s: float,
    with_fixed: bool,
    resume: bool,
) -> None:
    """Search each release and workload once. Raises Interrupted once `stop` is set."""
    store.mkdir(parents=True, exist_ok=True)
    path = store / REAL_FILE

    earlier = 0 if resume else len(read_searches(path))

    def search_once(kafka: str, workload: str, limit_s: float) -> None:
        # The release that fixes one bug may have another.
        made = (each for each in read_searches(path)[earlier:] if each.budget_s >= limit_s)
        if any((each.kafka, each.workload) == (kafka, workload) for each in made):
            say(f"{workload} on {kafka}: already measured.")
            return
        search = _search(kafka, workload, store, stop, seed=seed, budget_s=limit_s)
        journal = Journal[Mapping[str, Any]](path)
        journal.append(asdict(search), sync=True)
        journal.close()

    for kafka, workload in dict.fromkeys((bug.affected, bug.workload) for bug in bugs):
        search_once(kafka, workload, budget_s)
    needed_s: dict[tuple[str, str], float] = {}
    for result in results_of(read_searches(path)) if with_fixed else ():
        if result.bug in bugs and result.affected:
            key, found_s = (
                (result.bug.fixed, result.bug.workload),
                60 * (result.affected.minutes or 0),
            )
            needed_s[key] = max(needed_s.get(key, _FIXED_S), found_s + _ONE_RUN_S)
    for (kafka, workload), limit_s in needed_s.items():
        search_once(kafka, workload, min(limit_s, budget_s))


def _search(
    kafka: str, workload: str, store: Path, stop: threading.Event, *, seed: int, budget_s: float
) -> RealSearch:
    # The search would spend its budget on building them.
    ensure_cluster_image(ClusterSpec(kafka=kafka, coverage=True), say=say)
    if budget_s > _UPGRADE_AFTER_S and (previous := previous_release(kafka)):
        ensure_cluster_image(ClusterSpec(kafka=previous, upgrade_to=kafka, coverage=True), say=say)
    now = datetime.now(UTC)
    folder = store / f"{now:%Y%m%dT%H%M%S}-{kafka}-{workload}-{seed}"
    folder.mkdir()
    command = [
        *(sys.executable, "-m", "kafka_chaos", "search", "--kafka", kafka, "--workload", workload),
        *("--known", "builtin", "--coverage", "--budget", f"{math.ceil(budget_s)}s"),
        *("--seed", str(seed), "--json", "--store", str(folder)),
    ]
    log = folder / "search.log"
    say(f"{workload} on {kafka}: at most {budget_s / 60:.1f} minutes; log: {log}")
    document = document_of(f"The search of {workload} on {kafka}", command, log, stop)
    runs = [folder / each["run"] for each in document["runs"] if each.get("run")]
    forbidden = {each["run"]: set(each["forbidden"]) for each in document["found"]}
    methods = [
        m for (label, _), (own, _) in methods_by_build(runs).items() if label == kafka for m in own
    ]
    bugs = {
        name: sighting(bug, runs, forbidden, methods, since_s=now.timestamp())
        for name, bug in REAL_BUGS.items()
        if bug.workload == workload and kafka in (bug.affected, bug.fixed)
    }
    valid = {each.get("run") for each in document["runs"] if each["verdict"] == "VALID"}
    to_trace = {path.name for path in folder.iterdir()} - valid
    remove_runs(folder, keep={*to_trace, *(each.run for each in bugs.values())})
    for name, seen in bugs.items():
        say(f"  {name}: {seen.outcome} {seen.run}")
    return RealSearch(
        kafka=kafka,
        workload=workload,
        seed=seed,
        budget_s=budget_s,
        commit=commit(),
        at_utc=f"{now:%Y-%m-%d %H:%M}",
        bugs=bugs,
        verdicts=dict(Counter(each["verdict"] for each in document["runs"])),
        leader_changes_an_hour=document["leader_changes_an_hour"],
    )


def sighting(
    bug: RealBug,
    runs: Sequence[Path],
    forbidden: Mapping[str, Collection[str]],
    methods: Iterable[Method],
    *,
    since_s: float,
) -> Sighting:
    """`forbidden` has the forbidden anomalies by the name of a run."""
    signed = [run for run in runs if _matches(bug.sign, _texts(run, _TEXTS))]
    for run in signed:
        if set(forbidden.get(run.name, ())).intersection(counted(bug.anomalies)):
            minutes = ((run / "verdict.json").stat().st_mtime - since_s) / 60
            return Sighting(outcome="found", run=run.name, minutes=round(minutes, 1))
    if signed and not bug.is_sign_ordinary:
        shown = [run for run in signed if _matches(bug.sign, _texts(run, ["verdict.json"]))]
        return Sighting(outcome="reported" if shown else "happened", run=(shown or signed)[0].name)
    entered = {_name_of(method) for method in methods if method.executed}
    had_input = not bug.needs or any(_matches(bug.needs, _texts(run, _TEXTS)) for run in runs)
    return Sighting(
        outcome="executed" if had_input and entered >= {*bug.methods} else "not executed"
    )


def _name_of(method: Method) -> str:
    """Return `Class.method`, without Scala's prefix on private methods."""
    return f"{re.split(r'[.$]', method.owner.rstrip('$'))[-1]}.{method.name.rpartition('$$')[2]}"


def _texts(run: Path, patterns: Iterable[str]) -> Iterator[str]:
    for pattern in patterns:
        for path in sorted(run.glob(pattern)):
            yield path.read_text(encoding="utf-8", errors="replace")


def _matches(pattern: str, texts: Iterable[str]) -> bool:
    return any(re.search(pattern, text) for text in texts)
