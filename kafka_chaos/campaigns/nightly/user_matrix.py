"""A nightly campaign from a night file: versions × contracts × workloads × faults, weighted."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial, reduce
from itertools import count, product
from math import prod
from operator import or_
from random import Random
from typing import Any

from harness.core.builds.patch import read_patch
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.settings.declaration import settings_in
from harness.core.settings.record import SCHEDULE_FIELDS, RunSettings
from harness.core.support.input_limits import check_combinations
from harness.run.nemesis import plan
from kafka_chaos.campaigns.nightly.run_log import CONTROL, FROM_MATRIX, NightRun, nights_of
from kafka_chaos.campaigns.nightly.run_titles import flag_text, format_settings, title
from kafka_chaos.campaigns.nightly.weighted_rotation import WeightedRotation
from kafka_chaos.campaigns.shared.campaign import RUNS_PER_CLUSTER, Cell, key_of
from kafka_chaos.campaigns.shared.rarity import rarity_weights
from kafka_chaos.campaigns.shared.repetitions import numbered, topic_of
from kafka_chaos.campaigns.shared.resume import plain
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult, scenario_cell
from kafka_chaos.campaigns.shared.shard import WHOLE, Shard
from kafka_chaos.configuration.configure import MakeScenario, configure
from kafka_chaos.configuration.setting_text import BY_FIELD, SCHEDULE_NAMES, read_flags, write_flags

Written = Mapping[str, Any]
"""Values by flag name, as the night file has them. They name runs in titles and in nights.jsonl."""

_NOT_OF_CONTROL = ("coverage", "port", "compose_egress")
_OF_CLUSTER = [s.name for s in settings_in(ClusterSpec).values() if s.field not in _NOT_OF_CONTROL]
"""Each combination of these gets a control. The others do not change how Kafka behaves."""
_LOOK_BACK_NIGHTS = 30
_MAX_LEAD_ROUNDS = 2.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Choice:
    """The value of a setting or a combination of several, and its weight relative to the others."""

    written: Written
    settings: RunSettings
    weight: float = 1.0

    @classmethod
    def read(cls, name: str, value: Any, weight: float) -> "Choice":  # noqa: ANN401 (any flag's)
        """Raise UsageError if the value or the weight is invalid."""
        if not weight > 0:
            raise UsageError(f"The weight of {value} must be above 0, not {weight:g}.")
        return cls(written={name: value}, settings=read_flags({name: value}), weight=weight)


@dataclass(frozen=True, slots=True, kw_only=True)
class NightMatrix:
    """The contents of a night file.

    Attributes:
        below: default settings, with the lowest precedence.
        files: the settings of scenario files by file name. The night file overrides them.
        common: settings shared by all runs.
        choices: the settings that vary, and their values.
        exclude: a combination that has all values of one of these is not run.
        seed: generates the runs' seeds. None resumes a campaign with any seed.
    """

    below: RunSettings = field(default_factory=RunSettings)
    files: Mapping[str, RunSettings] = field(default_factory=dict)
    common: RunSettings = field(default_factory=RunSettings)
    choices: Mapping[str, tuple[Choice, ...]] = field(default_factory=dict)
    exclude: tuple[Written, ...] = ()
    seed: int | None = None
    make: MakeScenario = configure

    def __post_init__(self) -> None:
        check_combinations(prod(map(len, self.choices.values())), what="The night file")

    def asked(self) -> dict[str, Any]:
        """Return the settings as JSON, for matching on --resume."""
        matrix = {
            "below": write_flags(self.below),
            "files": {name: write_flags(each) for name, each in self.files.items()},
            "common": write_flags(self.common),
            # A list, because the order determines what runs first and with which seed.
            "choices": [
                [name, [[choice.written[name], choice.weight] for choice in choices]]
                for name, choices in self.choices.items()
            ],
            "exclude": self.exclude,
        }
        return {"matrix": plain(matrix), "seed": self.seed, "patches": self._patches() or None}

    def _patches(self) -> list[str]:
        """Return the checksums of the patches, so that a changed one starts a new campaign."""
        varied = (choice.settings for choice in self.choices.get("kafka_patch", ()))
        paths = (each.get("kafka_patch") for each in (*varied, self.below | self.common))
        return [read_patch(path).sha512 for path in paths if path]

    @classmethod
    def read(cls, matrix: Mapping[str, Any], seed: int | None) -> "NightMatrix":
        """Return the campaign whose `matrix` in `asked()` this is."""
        choices = {
            name: tuple(Choice.read(name, value, weight) for value, weight in values)
            for name, values in matrix["choices"]
        }
        return cls(
            below=read_flags(matrix["below"]),
            common=read_flags(matrix["common"]),
            files={name: read_flags(each) for name, each in matrix["files"].items()},
            choices=choices,
            exclude=tuple(matrix["exclude"]),
            seed=seed,
        )

    def reject(self) -> None:
        """Raise UsageError with the reasons if no combination can be run."""
        runnable, left_out = self.combinations()
        if not runnable:
            raise UsageError("No combination in the night file can be run. " + " ".join(left_out))

    def combinations(self) -> tuple[list[Choice], dict[str, list[Written]]]:
        """Return the runnable combinations with all their settings, and the others by reason."""
        runnable: dict[str, Choice] = {}
        left_out: dict[str, list[Written]] = {}
        for choices in product(*self.choices.values()):
            combined = self._combined(choices)
            if reason := self._skip_reason(combined):
                left_out.setdefault(reason, []).append(combined.written)
            else:
                # A scenario with explicit steps ignores the fault mix, so combinations merge.
                before = runnable.get(key := key_of(combined.written))
                weight = combined.weight + (before.weight if before else 0.0)
                runnable[key] = replace(combined, weight=weight)
        return list(runnable.values()), left_out

    def _combined(self, choices: Sequence[Choice]) -> Choice:
        settings = reduce(or_, (choice.settings for choice in choices), self.common)
        written = {name: value for choice in choices for name, value in choice.written.items()}
        if of_file := self.files.get(settings.scenario or ""):
            if of_file.steps is not None:
                settings = settings.without(*SCHEDULE_FIELDS)
                written = {name: v for name, v in written.items() if name not in SCHEDULE_NAMES}
            # The file names the scenario that it is based on.
            settings = of_file | settings.without("scenario")
        # An empty list of properties or names only takes those of the scenario file away.
        lists = (each.field for each in BY_FIELD.values() if each.is_repeatable)
        settings = settings.without(*(name for name in lists if settings.get(name) == ()))
        weight = prod(choice.weight for choice in choices)
        return Choice(written=written, settings=self.below | settings, weight=weight)

    def _skip_reason(self, combination: Choice) -> str | None:
        for entry in self.exclude:
            varied = {name: value for name, value in entry.items() if name in self.choices}
            if _matches(varied, combination.written):
                return f"{_describe(entry)} is excluded."
        try:
            # The only way to check that a plan is possible is to generate it.
            plan(self.make(combination.settings.replace(topic="night")), 0)
        except UsageError as error:
            return str(error)
        return None

    def left_out_lines(self) -> list[str]:
        """Return one line per reason for skipping combinations, with their shared settings."""
        total = prod(map(len, self.choices.values()))
        lines = []
        for reason, left_out in self.combinations()[1].items():
            shared = {
                name: value
                for name, value in left_out[0].items()
                if len(self.choices[name]) > 1
                and all(flags.get(name) == value for flags in left_out)
            }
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
            combinations.sort(key=_cluster_of)
            combinations = list(shard.part_of(combinations))
        random = Random(self.seed)  # noqa: S311 (a schedule, not a secret)
        clusters = list(map(_cluster_of, combinations))
        numbers = count(1)
        for cluster in dict.fromkeys(clusters):
            example = combinations[clusters.index(cluster)]
            # Its contract and faults are fixed.
            cluster_settings = example.settings.without(*_NOT_OF_CONTROL).cluster
            control = replace(example.settings.only("client", "skip"), cluster=cluster_settings)
            control = control.replace(scenario=CONTROL, acks="1", min_isr=2)
            recorded = {name: v for name, v in example.written.items() if name in _OF_CLUSTER}
            seed = shard.next_seed(random)
            # A control's anomaly is expected, so the run is never repeated.
            yield replace(self._cell(next(numbers), control, CONTROL, recorded, seed), again=None)
        earlier_runs, rarity = _history_weights(combinations, before)
        texts = [{n: flag_text(v) for n, v in each.written.items()} for each in combinations]
        weights = [each.weight * rarity.get(n, 1.0) for n, each in enumerate(combinations)]
        rotation = WeightedRotation([*zip(texts, weights, strict=True)], earlier_runs)
        while True:
            first = rotation.next_of(range(len(combinations)))
            same_cluster = [n for n, cluster in enumerate(clusters) if cluster == clusters[first]]
            for _ in range(RUNS_PER_CLUSTER):
                number = rotation.next_of(same_cluster)
                rotation.take(number)
                recorded = dict(combinations[number].written)
                scenario = recorded.pop("scenario", self.common.scenario)
                if scenario == CONTROL:
                    recorded[FROM_MATRIX] = True
                seed = shard.next_seed(random)
                settings = combinations[number].settings
                yield self._cell(next(numbers), settings, scenario, recorded, seed)

    def _cell(
        self,
        number: int,
        chosen: RunSettings,
        name: str | None,
        recorded: Written,
        seed: int,
        again: int | None = None,
    ) -> Cell[ScenarioResult]:
        scenario = self.make(chosen.replace(topic=topic_of(number, again)))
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
            again=partial(self._cell, number, chosen, name, recorded, seed),
        )


def _cluster_of(combination: Choice) -> tuple[str, ...]:
    """Return a key that runs must have in common to share a cluster, and that orders them."""
    flags = write_flags(RunSettings(cluster=combination.settings.cluster))
    return tuple(flag_text(flags.get(name)) for name in _OF_CLUSTER)


def _history_weights(
    combinations: Sequence[Choice], before: Sequence[NightRun]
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
        for number, combination in enumerate(combinations):
            if settings.get("scenario") != CONTROL and _matches(combination.written, settings):
                counts[number] += 1
                choices_by_run[index] = {number}
                situations_by_run[index] = {name for name, n in run.result.situations.items() if n}
    rounds = {n: counts[n] / each.weight for n, each in enumerate(combinations)}
    fewest = min(rounds.values())
    leads = {
        n: min(rounds[n] - fewest, _MAX_LEAD_ROUNDS) * each.weight
        for n, each in enumerate(combinations)
    }
    return leads, rarity_weights(choices_by_run, situations_by_run)


def _matches(entry: Written, flags: Written) -> bool:
    return all(flag_text(flags.get(name)) == flag_text(value) for name, value in entry.items())


def _describe(flags: Written) -> str:
    return ", ".join(format_settings(flags))
