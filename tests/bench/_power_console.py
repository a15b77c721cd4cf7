"""Console output of `bench power`."""

from collections.abc import Sequence

from kafka_chaos.cli.console import say
from tests.bench._power_figures import Contribution, Figures, Trial
from verifiers.report.units import counted


def describe_trial(trial: Trial) -> str:
    anomalies = ", ".join(
        f"{name} ×{count:,} (forbidden)" for name, count in trial.anomalies.items()
    )
    found = (
        f"found after {trial.seconds / 60:.1f} minutes, {anomalies}, in {trial.run}"
        if trial.seconds is not None
        else f"not found in {trial.elapsed_s / 60:.1f} minutes"
    )
    return f"{found}; {counted(trial.runs, 'run')}, {trial.runs - trial.known} UNKNOWN"


def show_results(asked: Sequence[Figures], contributions: Sequence[Contribution]) -> None:
    for each in asked:
        say(f"{each.bug.id}: {_figures_line(each)}")
    for contribution in contributions:
        without = contribution.all_but_it
        say(
            f"{without.bug.id} without {contribution.pattern}: {_figures_line(without)}, within "
            f"{without.budget_s / 60:.3g}; with all: {_figures_line(contribution.all_patterns)}"
        )


def _figures_line(each: Figures) -> str:
    if not each.affected:
        return "not measured yet"
    parts = [f"found {each.found} of {len(each.affected)}, median {each.median_min} minutes"]
    if each.fixed:
        parts.append(f"false alarms {len(each.false_alarms)} of {len(each.fixed)}")
        parts += [f"  in {trial.run}" for trial in each.false_alarms]
    parts += [f"no conclusive replay of {trial.run}" for trial in each.unreplayed]
    return "; ".join(parts)
