"""Random pipelines that branch and join, simulated in plain Python with one planted bug per input.

The simulation knows which stage did what. The verifier sees only the topics.
"""

from collections import Counter
from dataclasses import dataclass, replace
from itertools import count, product
from math import prod
from random import Random

from harness.core.app.model import KEY_BURST
from harness.core.app.stages import MAX_STAGES
from tests.spark.app_runs import OUTPUT, app_journal, control, inputs, outputs, spec
from tests.spark.ops import TOPIC
from tests.spark.run_events import journals
from tests.spark.story import Story


@dataclass(frozen=True, kw_only=True)
class Stage:
    """A correct program.

    Attributes:
        merge: writes a record for `each` that it gets, for the `first`, or for all `pairs`.
        routes: it chooses one output by the parity of the input, instead of writing to all.
        parity: it ignores the inputs of the other parity.
    """

    name: str
    inputs: tuple[str, ...]
    outputs: tuple[str, ...]
    is_strict: bool
    merge: str = "each"
    routes: bool = False
    parity: int | None = None

    def writes(self, number: int, records: Counter[str]) -> int:
        got = [records[topic] for topic in self.inputs]
        if self.parity not in (None, number % 2):
            return 0
        return {"each": sum(got), "first": min(sum(got), 1), "pairs": prod(got)}[self.merge]


@dataclass(frozen=True, kw_only=True)
class Bug:
    """A stage writes no record of an input, or one too many."""

    stage: Stage
    is_loss: bool


@dataclass(frozen=True, kw_only=True)
class Pipeline:
    stages: tuple[Stage, ...]
    is_strict: bool = False

    def records(self, number: int, bug: Bug | None = None, source: str = TOPIC) -> Counter[str]:
        """Return how many records of an input each topic has."""
        records = Counter({source: 1})
        for stage in self.stages:
            written = stage.writes(number, records)
            if bug and bug.stage == stage:
                written = 0 if bug.is_loss else written + 1
            for topic in [stage.outputs[number % 2]] if stage.routes else stage.outputs:
                records[topic] += written
        return records

    def bugs(self) -> dict[int, Bug]:
        """Plant both bugs in each stage, for both parities. The last inputs of a key have none."""
        numbers = product(range(1, 1 + 2 * len(self.stages)), (0, 1))
        every = product(self.stages, (True, False), (0, 1))
        return {
            key * KEY_BURST + parity: Bug(stage=stage, is_loss=is_loss)
            for (key, parity), (stage, is_loss, _) in zip(numbers, every, strict=True)
            if stage.writes(parity, self.records(parity))
        }

    def alike(self, number: int, bug: Bug) -> list[Stage]:
        """Return the stages that the topics cannot tell from the one with a bug."""
        records, own = self.records(number), bug.stage
        return [
            stage
            for stage in self.stages
            if any(records[topic] for topic in stage.inputs)
            if set(stage.outputs) & set(own.outputs)
            or (bug.is_loss and None not in (stage.parity, own.parity))
        ]

    def expected(self, number: int, bug: Bug) -> tuple[str, str, str]:
        """Return the anomaly of a bug, its ruling and the stages that must be named."""
        stages = self.alike(number, bug)
        names = " or ".join(stage.name for stage in stages)
        if bug.is_loss:
            return "app-missing", "forbidden", names
        strict = [stage.is_strict for stage in stages]
        if all(strict) or (self.is_strict and self.records(number, bug)[OUTPUT] > 1):
            return "app-duplicate", "forbidden", names
        return "app-duplicate", "unknown" if any(strict) else "permitted", names

    def story(self, title: str, bugs: dict[int, Bug]) -> Story:
        numbers = range((1 + 2 * len(self.stages)) * KEY_BURST)
        records = {number: self.records(number, bugs.get(number)) for number in numbers}
        topics = dict.fromkeys(topic for stage in self.stages for topic in stage.outputs)
        written = (
            outputs(*(n for n in numbers for _ in range(records[n][topic])), topic=topic)
            for topic in topics
        )
        stages = [
            {
                "name": stage.name,
                "command": "./stage",
                "instances": 1,
                "inputs": stage.inputs,
                "outputs": stage.outputs,
                "guarantee": _guarantee(stage),
            }
            for stage in self.stages
        ]
        return Story(
            title=title,
            why="docs/guides/pipelines.md",
            ops=[*inputs(*numbers), *written],
            meta=spec(_guarantee(self), command=None, stages=stages),
            files={**journals(), **app_journal(more=[control()])},
        )


def _guarantee(part: Stage | Pipeline) -> str:
    return "exactly-once" if part.is_strict else "at-least-once"


class _Drawing:
    def __init__(self, random: Random) -> None:
        self._random, self._numbers = random, count()

    def _topic(self) -> str:
        return f"t{next(self._numbers)}"

    def _stage(self, sources, sinks, **behaviour) -> Stage:
        return Stage(
            name=f"s{next(self._numbers)}",
            inputs=tuple(sources),
            outputs=tuple(sinks),
            is_strict=self._random.random() < 0.4,
            **behaviour,
        )

    def between(self, source: str, sink: str, depth: int = 0) -> list[Stage]:
        shapes = [["fork", "chain"], ["fork", "relay", "relay"], ["relay"]][min(depth, 2)]
        shape = self._random.choice(shapes)
        if shape == "fork":
            return self._fork(source, sink, depth)
        if shape == "chain":
            link = self._topic()
            return [*self.between(source, link, 1), *self.between(link, sink, 1)]
        return [self._stage([source], [sink], merge=self._random.choice(["each", "first"]))]

    def _fork(self, source: str, sink: str, depth: int) -> list[Stage]:
        """The loss of a filter shows only at the output, so filters are not within a branch."""
        choice = self._random.choice
        split = choice(["copy", "route", "read", *["filter"] * (depth == 0)])
        starts = [source] * 2 if split in ("read", "filter") else [self._topic(), self._topic()]
        ends = [self._topic(), self._topic()]
        first = [] if source in starts else [self._stage([source], starts, routes=split == "route")]
        if split == "filter":
            branches = [self._stage([source], [end], parity=n) for n, end in enumerate(ends)]
        else:
            pairs = zip(starts, ends, strict=True)
            branches = [stage for pair in pairs for stage in self.between(*pair, depth + 1)]
        stages = [*first, *branches]
        records = [Pipeline(stages=tuple(stages)).records(n, source=source) for n in (0, 1)]
        copies = {each[end] for each in records for end in ends}
        # Among several copies from each branch, one more or less has an innocent explanation.
        joins = ["each", "first"]
        if depth == 0 or source == TOPIC:
            joins += ["topic"] * (max(copies) == 1) + ["pairs"] * (copies == {1})
        if (join := choice(joins)) != "topic":
            return [*stages, self._stage(ends, [sink], merge=join)]
        return [
            replace(each, outputs=(sink,)) if each.outputs[0] in ends else each for each in stages
        ]


def draw(seed: int) -> Pipeline:
    random = Random(seed)
    while len(stages := _Drawing(random).between(TOPIC, OUTPUT)) > MAX_STAGES:
        pass
    pipeline = Pipeline(stages=tuple(stages))
    is_once = all(pipeline.records(number)[OUTPUT] == 1 for number in (0, 1))
    return replace(pipeline, is_strict=is_once and random.random() < 0.5)
