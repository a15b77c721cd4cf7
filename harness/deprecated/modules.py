"""Modules and module attributes that have moved."""

import importlib
import sys
from collections.abc import Callable, Mapping, Sequence
from importlib.machinery import ModuleSpec
from types import ModuleType

from harness.deprecated import warn
from harness.deprecated.moved_modules import MOVED_MODULES


def _moved(module: str, names: str = "", **renamed: str) -> dict[str, str]:
    targets = {name: name for name in names.split()} | renamed
    return {old: f"{module}.{new}" for old, new in targets.items()}


REMOVED_MODULES: Mapping[str, Mapping[str, str]] = {
    "harness.claim": _moved("harness.lab.claim", "Claim Expectation claim CLAIMS find_claim")
    | _moved("harness.lab.finding", "Finding Outcome Test")
    | _moved("harness.deprecated.functions", "session_timeout"),
    "harness.expectations": _moved(
        "harness.lab.expectations",
        "all_of appends_in_doubt finds finds_no follows keeps_all keeps_order loses loses_some "
        "refuses reorders repeats repeats_only sees",
    ),
    "harness.group_expectations": _moved(
        "harness.lab.expectations",
        "note_hand repeats_at_most_hand repeats_hand repeats_nothing_committed skips_hand",
    ),
    "harness.heartbeat": _moved("harness.lab.lateness", Heartbeat="measured_lateness"),
    "harness.injector": _moved("harness.run.injector", "Active"),
    "harness.lab_clients": _moved(
        "harness.lab.clients", "Batch LabConsumer LabProducer", Pending="PendingBatch"
    ),
    "harness.lab_groups": _moved(
        "harness.lab.groups", "GroupMember Held Hold JavaMember LabGroup LONG_SESSION_MS"
    ),
    "harness.seen": _moved("harness.lab.recorded", Seen="RecordedRun", SeenBatch="RecordedBatch"),
    "harness.sight": _moved("harness.lab.clients", "await_precondition POLL_S WAIT_S")
    | _moved("harness.lab.lab", "letter"),
    "harness.docker_cluster": _moved("harness.cluster.docker.docker_cluster", "DockerCluster"),
    "verifiers.checking.story": _moved(
        "verifiers.checks.details",
        send_story="send_details",
        read_story="read_details",
        difference_story="difference_details",
    ),
    "verifiers.ops": {},
    "verifiers.ops.checker": _moved("harness.deprecated.functions", "op_checker op_offences"),
    "verifiers.oracle.row": _moved(
        "verifiers.oracle.rules",
        "Reason permitted forbidden undecided",
        Chapter="RuleSet",
        Row="ContractRule",
        chapter="rule_set",
    ),
    "verifiers.frames.lost": _moved("verifiers.facts.history.records", "lost"),
}
"""The current location of each name of a module that no longer exists."""

REMOVED_NAMES: Mapping[str, Mapping[str, str]] = {
    "harness.core.cluster": _moved(
        "harness.core.deployment.spec",
        "FIRST_CONTROLLER FIRST_ZOOKEEPER KRAFT_VERSION MAX_BROKERS MAX_LOG_DIRS MIN_DISK_MIB "
        "Metadata Sasl Security ZOOKEEPER_PORT voters",
    ),
    "harness.core.run_dir": _moved(
        "harness.journals.replicas", "REPLICA_EPOCHS REPLICA_LIMIT_BYTES"
    ),
    "harness.lab": _moved("harness.lab.lab", "Lab"),
    "verifiers.checking.polling": _moved("verifiers.checks.polling", poll_story="poll_details")
    | _moved(
        "harness.deprecated.functions", "passed_over", unprepared="unexcused", untouched="unexcused"
    ),
    "verifiers.checking.contracts": _moved(
        "verifiers.checks.contracts", chapters="rule_sets", in_a_line="one_line_summary"
    ),
    "verifiers.cycles.stretches": _moved(
        "verifiers.facts.cycles.intervals",
        stretches="cycle_intervals",
        search_stretches="search_intervals",
    ),
    "verifiers.ops.frames": _moved("verifiers.op_history.conversion", MOST_SKIPPED="MAX_SKIPPED"),
    "verifiers.oracle.circumstances": _moved(
        "harness.deprecated.conditions",
        "LAST_REPLICA_DESTROYED LAST_KNOWN_DESTROYED EARLY_IDEMPOTENCE "
        "TRUNCATES_TO_HIGH_WATERMARK EXITS_WHEN_AHEAD_OF_LEADER NO_OFFSET_FOR_UNKNOWN_EPOCH "
        "READS_RACE_APPENDS FORGETS_PRODUCERS ACCEPTS_LATE_TXN_WRITES",
    ),
    "verifiers.planting.plant": _moved(
        "verifiers.self_test.injection",
        PLANTS="INJECTIONS", Plant="Injection", Planted="InjectedChange", offence_at="violation_at",
        offence_of="violation_of", plant="injection", planted="injected",
    ),
    "verifiers.planting.plants.evidence": _moved(
        "verifiers.self_test.injections.evidence",
        a_loss_that_no_damage_explains="a_loss_that_no_fault_explains",
        consumers_are_given_nothing="consumers_receive_nothing",
        nobody_watched_a_partition="a_partition_has_no_timeline",
        nothing_is_acknowledged_at_last="nothing_is_acknowledged_after_healing",
        nothing_was_read_at_last="no_final_read",
    ),
    "verifiers.planting.run_contents": _moved(
        "verifiers.self_test.run_contents",
        NothingToPlant="NotInjectable", OFFENCE_COLUMNS="VIOLATION_COLUMNS", Offence="AnomalyRow",
        read_found="read_violations",
    ),
    "verifiers.run_folder.journal": _moved("harness.deprecated.functions", "parse_faults"),
    "verifiers.timeline.clock": _moved("verifiers.facts.timeline.clock", Clock="BrokerClock"),
    "workloads.errors": _moved("harness.deprecated.functions", "fatal_cause"),
}  # fmt: skip
"""Renamed names. A module that kept its path sets `__getattr__` to `aliases(__name__)`."""


def aliases(module: str) -> Callable[[str], object]:
    """Return the `__getattr__` that resolves the deprecated names of a module."""
    targets = {**REMOVED_MODULES, **REMOVED_NAMES}.get(module, {})

    def resolve(name: str) -> object:
        successor = MOVED_MODULES.get(module)
        if name == "__all__" and successor:
            return [each for each in vars(importlib.import_module(successor)) if each[0] != "_"]
        if name in targets:
            target = targets[name]
        elif successor and name[0] != "_" and hasattr(importlib.import_module(successor), name):
            target = f"{successor}.{name}"
        else:
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        source, _, attribute = target.rpartition(".")
        has_no_successor = source.startswith("harness.deprecated")
        warn(
            f"{module}.{name}",
            "the replacement that CHANGELOG.md names" if has_no_successor else target,
        )
        return getattr(importlib.import_module(source), attribute)

    return resolve


class _RemovedModules:
    """The import finder and loader of `REMOVED_MODULES` and `MOVED_MODULES`."""

    def find_spec(
        self, name: str, _path: Sequence[str] | None, _target: ModuleType | None = None, /
    ) -> ModuleSpec | None:
        if name not in REMOVED_MODULES and name not in MOVED_MODULES:
            return None
        return ModuleSpec(name, self, is_package=True)  # type: ignore[arg-type]  # importlib.abc is slow to import

    def create_module(self, _spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        vars(module)["__getattr__"] = aliases(module.__name__)
        if module.__name__ in REMOVED_MODULES:
            vars(module)["__all__"] = list(REMOVED_MODULES[module.__name__])


_FINDER = _RemovedModules()


def install() -> None:
    """Make the removed modules importable. A real module of the same name takes precedence."""
    if _FINDER not in sys.meta_path:
        sys.meta_path.append(_FINDER)
