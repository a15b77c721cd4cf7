"""A nightly campaign from a night file: versions × contracts × workloads × faults, weighted."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import count, product
from math import prod
from random import Random
from typing import Any

from harness.campaigns.nightly.run_log import CONTROL, FROM_MATRIX, NightRun, nights_of
from harness.campaigns.nightly.run_titles import flag_text, format_settings, title
from harness.campaigns.nightly.weighted_rotation import WeightedRotation
from harness.campaigns.shared.campaign import RUNS_PER_CLUSTER, Cell, key_of
from harness.campaigns.shared.rarity import rarity_weights
from harness.campaigns.shared.repetitions import numbered, topic_of
from harness.campaigns.shared.resume import on_default_kafka, plain
from harness.campaigns.shared.scenario_result import ScenarioResult, scenario_cell
from harness.campaigns.shared.shard import WHOLE, Shard
from harness.configuration.overrides import SCHEDULE_FLAGS
from harness.core.builds.patch import read_patch
from harness.core.deployment.spec import KUBERNETES_FIELDS
from harness.core.errors import UsageError
from harness.core.scenario import Scenario
from harness.core.support.input_limits import check_combinations
from harness.run.nemesis import plan

Flags = Mapping[str, Any]

_CLUSTER_SETTINGS = (
    "kafka",
    "kafka_dist",
    "kafka_patch",
    "image",
    "compose",
    "compose_cluster",
    "compose_service",
    "bootstrap",
    *KUBERNETES_FIELDS,
    "brokers",
    "controllers",
    "metadata",
    "feature",
    "racks",
    "heap_mib",
    "log_dirs",
    "disk_mib",
    "security",
    "sasl",
    "client_config",
    "broker_config",
)
"""Settings that runs must have in common to share a cluster."""
_LOOK_BACK_NIGHTS = 30
_MAX_LEAD_ROUNDS = 2.0
_CONTROL_KEEPS = (*_CLUSTER_SETTINGS, "client", "skip")
"""The settings that the control inherits. Its contract and faults are fixed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Choice:
    """One value of a setting, in flag syntax, and its weight relative to the other values."""

    value: Any
    weight: float = 1.0

    def __post_init__(self) -> None:
        if not self.weight > 0:
            raise UsageError(f"The weight of {self.value} must be above 0, not {self.weight:g}.")


@dataclass(frozen=True, slots=True, kw_only=True)
class NightMatrix:
    """The contents of a night file.

    Attributes:
        make: builds the scenario for a set of flags and a topic name.
        below: default settings, with the lowest precedence.
        files: the settings of scenario files by file name. The night file overrides them.
        common: settings shared by all runs.
        choices: the settings that vary, and their values.
        exclude: partial settings; a combination that matches one is not run.
        seed: generates the runs' seeds. None resumes a campaign with any seed.
    """

    make: Callable[[Flags, str], Scenario]
    below: Flags = field(default_factory=dict)
    files: Mapping[str, Flags] = field(default_factory=dict)
    common: Flags = field(default_factory=dict)
    choices: Mapping[str, tuple[Choice, ...]] = field(default_factory=dict)
    exclude: tuple[Flags, ...] = ()
    seed: int | None = None

    def __post_init__(self) -> None:
        check_combinations(prod(map(len, self.choices.values())), what="The night file")

    def asked(self) -> dict[str, Any]:
        """Return the settings as JSON, for matching on --resume."""
        matrix = {
            "below": self.below,
            "files": self.files,
            "common": self.common,
            # A list, because the order determines what runs first and with which seed.
            "choices": [
                [name, [[choice.value, choice.weight] for choice in choices]]
                for name, choices in self.choices.items()
            ],
            "exclude": self.exclude,
        }
        return {"matrix": plain(matrix), "seed": self.seed, "patches": self._patches() or None}

    def _patches(self) -> list[str]:
        """Return the checksums of the patches, so that a changed one starts a new campaign."""
        paths = [choice.value for choice in self.choices.get("kafka_patch", ())]
        paths.append({**self.below, **self.common}.get("kafka_patch"))
        return [read_patch(path).sha512 for path in paths if path]

    @classmethod
    def read(
        cls, asked: Mapping[str, Any], make: Callable[[Flags, str], Scenario], seed: int | None
    ) -> "NightMatrix":
        """Return the campaign that `asked()` described."""
        matrix = asked["matrix"]
        choices = {
            name: tuple(Choice(value=value, weight=weight) for value, weight in values)
            for name, values in matrix["choices"]
        }
        return cls(
            make=make, below=matrix["below"], files=matrix["files"], common=matrix["common"],
            choices=choices, exclude=tuple(matrix["exclude"]), seed=seed,
        )  # fmt: skip

    def with_seed(self, seed: int) -> "NightMatrix":
        return replace(self, seed=seed)

    def with_default_kafka(self, version: str) -> "NightMatrix":
        return replace(self, make=on_default_kafka(self.make, version))

    def reject(self) -> None:
        """Raise UsageError with the reasons if no combination can be run."""
        runnable, left_out = self.combinations()
        if not runnable:
            raise UsageError("No combination in the night file can be run. " + " ".join(left_out))

    def combinations(self) -> tuple[list[tuple[Flags, float]], dict[str, list[Flags]]]:
        """Return the runnable combinations with their weights, and the skipped ones by reason."""
        runnable: dict[str, tuple[Flags, float]] = {}
        left_out: dict[str, list[Flags]] = {}
        for chosen in product(*self.choices.values()):
            flags = dict(zip(self.choices, (choice.value for choice in chosen), strict=True))
            weight = prod(choice.weight for choice in chosen)
            if "steps" in self._file_settings(flags):
                flags = _without_sampling_flags(flags)
            if reason := self._skip_reason(flags):
                left_out.setdefault(reason, []).append(flags)
            else:
                # A scenario with explicit steps ignores the fault mix, so combinations merge.
                _, before = runnable.get(key_of(flags), (flags, 0.0))
                runnable[key_of(flags)] = (flags, before + weight)
        return list(runnable.values()), left_out

    def _skip_reason(self, flags: Flags) -> str | None:
        for entry in self.exclude:
            if _matches(entry, {**self.common, **flags}):
                return f"{_describe(entry)} is excluded."
        try:
            # The only way to check that a plan is possible is to generate it.
            plan(self.make(self._resolved(flags), "night"), 0)
        except UsageError as error:
            return str(error)
        return None

    def _file_settings(self, flags: Flags) -> Flags:
        """Return the settings of the combination's scenario file, or {} if it has none."""
        return self.files.get(str(flags.get("scenario") or self.common.get("scenario")), {})

    def _resolved(self, flags: Flags) -> Flags:
        """Return all settings of a combination, including those of its scenario file."""
        from_file, explicit = self._file_settings(flags), {**self.common, **flags}
        if explicit.get("scenario") in self.files:
            # The file names the scenario that it is based on.
            del explicit["scenario"]
        if "steps" in from_file:
            explicit = _without_sampling_flags(explicit)
        return {**self.below, **from_file, **explicit}

    def left_out_lines(self) -> list[str]:
        """Return one line per reason for skipping combinations, with their shared settings."""
        total = prod(map(len, self.choices.values()))
        lines = []
        for reason, left_out in self.combinations()[1].items():
            shared = {
                name: value for name, value in left_out[0].items()
                if len(self.choices[name]) > 1
                and all(flags.get(name) == value for flags in left_out)
            }  # fmt: skip
            where = f" ({_describe(shared)})" if shared and _describe(shared) not in reason else ""
            lines.append(f"skipped {len(left_out):,} of {total:,} combinations{where}: {reason}")
        return lines

    def cells(
        self, before: Sequence[NightRun] = (), shard: Shard = WHOLE
    ) -> Iterator[Cell[ScenarioResult]]:
        """Yield one control per cluster configuration, then combinations by weight, endlessly.

        Three consecutive runs share a cluster. Combinations that earlier campaigns (`before`) did
        not get to come first, and those whose runs reached rare situations weigh more.
        """
        combinations, _ = self.combinations()
        if shard.count > 1:
            # Each cluster configuration costs a shard one control, so it is not split up.
            combinations.sort(key=lambda entry: _cluster_of(self._resolved(entry[0])))
            combinations = list(shard.part_of(combinations))
        random = Random(self.seed)  # noqa: S311 (a schedule, not a secret)
        resolved = [self._resolved(flags) for flags, _ in combinations]
        clusters = [_cluster_of(whole) for whole in resolved]
        numbers = count(1)
        for cluster in dict.fromkeys(clusters):
            first = clusters.index(cluster)
            common = {n: v for n, v in resolved[first].items() if n in _CONTROL_KEEPS}
            control = {**common, "scenario": CONTROL, "acks": "1", "min_isr": 2}
            recorded = {n: v for n, v in combinations[first][0].items() if n in _CLUSTER_SETTINGS}
            seed = shard.next_seed(random)
            # A control's anomaly is expected, so the run is never repeated.
            yield replace(self._cell(next(numbers), control, CONTROL, recorded, seed), again=None)
        earlier_runs, rarity = _history_weights(combinations, before)
        texts = [
            {name: flag_text(value) for name, value in flags.items()} for flags, _ in combinations
        ]
        weights = [weight * rarity.get(n, 1.0) for n, (_, weight) in enumerate(combinations)]
        rotation = WeightedRotation([*zip(texts, weights, strict=True)], earlier_runs)
        while True:
            first = rotation.next_of(range(len(combinations)))
            same_cluster = [n for n, cluster in enumerate(clusters) if cluster == clusters[first]]
            for _ in range(RUNS_PER_CLUSTER):
                number = rotation.next_of(same_cluster)
                rotation.take(number)
                recorded = dict(combinations[number][0])
                scenario = recorded.pop("scenario", self.common.get("scenario"))
                if scenario == CONTROL:
                    recorded[FROM_MATRIX] = True
                seed = shard.next_seed(random)
                yield self._cell(next(numbers), resolved[number], scenario, recorded, seed)

    def _cell(
        self, number: int, flags: Flags, name: str | None, recorded: Flags, seed: int,
        again: int | None = None,
    ) -> Cell[ScenarioResult]:  # fmt: skip
        scenario = self.make(flags, topic_of(number, again))
        settings = {
            "number": number,
            **plain(recorded),
            "scenario": name or scenario.name,
            "acks": scenario.contract.acks,
            "min_isr": scenario.contract.min_isr,
            "workload": recorded.get("workload"),
            "seed": seed,
        }
        settings = numbered(settings, again)
        return scenario_cell(
            scenario,
            settings=settings,
            title=title(settings),
            seed=seed,
            shares_cluster=True,
            again=partial(self._cell, number, flags, name, recorded, seed),
        )


def _cluster_of(flags: Flags) -> tuple[str, ...]:
    return tuple(flag_text(flags.get(name)) for name in _CLUSTER_SETTINGS)


def _history_weights(
    combinations: Sequence[tuple[Flags, float]], before: Sequence[NightRun]
) -> tuple[dict[int, float], Mapping[int, float]]:
    """Return each combination's lead in earlier runs, and its rarity weight, by index.

    The lead is capped at two rounds, so that no combination waits longer for the others.
    """
    counts = Counter[int]()
    choices_by_run: dict[int, set[int]] = {}
    situations_by_run: dict[int, set[str]] = {}
    recent = set(nights_of(before)[-_LOOK_BACK_NIGHTS:])
    for index, run in enumerate(before):
        if run.night not in recent or not run.result.run or run.result.stopped:
            continue
        settings = run.result.settings
        for number, (flags, _) in enumerate(combinations):
            if settings.get("scenario") != CONTROL and _matches(flags, settings):
                counts[number] += 1
                choices_by_run[index] = {number}
                situations_by_run[index] = {name for name, n in run.result.situations.items() if n}
    rounds = {n: counts[n] / weight for n, (_, weight) in enumerate(combinations)}
    fewest = min(rounds.values())
    leads = {
        n: min(rounds[n] - fewest, _MAX_LEAD_ROUNDS) * weight
        for n, (_, weight) in enumerate(combinations)
    }
    return leads, rarity_weights(choices_by_run, situations_by_run)


def _without_sampling_flags(flags: Flags) -> dict[str, Any]:
    return {name: value for name, value in flags.items() if name not in SCHEDULE_FLAGS}


def _matches(entry: Flags, flags: Flags) -> bool:
    return all(flag_text(flags.get(name)) == flag_text(value) for name, value in entry.items())


def _describe(flags: Flags) -> str:
    return ", ".join(format_settings(flags))
