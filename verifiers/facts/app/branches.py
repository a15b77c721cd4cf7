"""What the stages of a pipeline must write where its branches join, as the baseline shows it.

An input that one branch loses may still reach the output through another. `baseline` is an array of
counts as in stages.py, with the distinct columns of the inputs that no fault has disturbed.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import numpy as np

from harness.core.app.model import AppSpec
from harness.core.app.outputs import OutputRule, bits_of, least_rule, output_text
from verifiers.facts.app import stages
from verifiers.facts.app.stages import EVERY_WRITER, Path, bit_set
from verifiers.facts.scanning.scan import Numbers


@dataclass(frozen=True, slots=True, kw_only=True)
class BranchRule:
    """An input that has entered one of the stages `given` must have one of the `bits` in `passed`.

    Attributes:
        writers: the stages that wrote to those places in the baseline.
        text: the places, for display.
    """

    given: int
    bits: int
    writers: int
    text: str


def branch_rules(
    spec: AppSpec, path: Path, baseline: Numbers, required: OutputRule
) -> tuple[BranchRule, ...]:
    """Return the rules for the places on the way to the required outputs."""
    if all(len(path.sources(place)) < 2 for place in range(path.places)):
        return ()
    names, outputs = stages.places_of(spec), {name for each in required for name in each}
    wanted = outputs | {name for stage in spec.feeding(outputs) for name in stage.inputs}
    on_the_way = [place for place, name in enumerate(names) if name in wanted]
    return (
        *_of_stages(names, path, baseline, [place for place in on_the_way if place >= path.ends]),
        *_of_shared_places(names, path, baseline, on_the_way),
    )


def _of_stages(
    names: Sequence[str], path: Path, baseline: Numbers, links: Sequence[int]
) -> Iterator[BranchRule]:
    """Require of each stage what `least_rule` requires of a program, unless it filters."""
    passed = stages.passage(baseline, path)["passed"]
    for number, stage in enumerate(path.stages):
        own = [names[place] for place in stage.outputs]
        routes = {
            bits_of((names[place] for place in stage.outputs if route >> place & 1), own)
            for route in passed[stage.has_got(baseline)].tolist()
        }
        if not routes or 0 in routes:
            continue
        for alternatives in least_rule(routes, own):
            places = list(map(names.index, alternatives))
            used = [place for place in places if baseline[place].any()]
            if set(used) & set(links):
                yield BranchRule(
                    given=1 << number,
                    bits=bit_set(places),
                    writers=bit_set(writer for place in used for writer in path.writers(place)),
                    text=output_text(alternatives),
                )


def _of_shared_places(
    names: Sequence[str], path: Path, baseline: Numbers, places: Sequence[int]
) -> Iterator[BranchRule]:
    """If several stages wrote every input to one place, require a record for each of them."""
    way = stages.passage(baseline, path)
    for place in places:
        writers = path.writers(place)
        having = way["entered"] & bit_set(writers)
        is_shared = np.any(having & (having - 1))
        from_all = 1 << EVERY_WRITER + place
        if is_shared and np.all(way["passed"][having != 0] & from_all):
            outputs = {output for number in writers for output in path.stages[number].outputs}
            dead_letters = (output for output in outputs if not baseline[output].any())
            yield BranchRule(
                given=bit_set(writers),
                bits=from_all | bit_set(dead_letters),
                writers=bit_set(writers),
                text=f"{output_text([names[place]])} on every branch",
            )
