"""The report of --coverage: which methods of Kafka some runs have entered."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from harness.core.errors import KafkaChaosError, UsageError
from harness.core.support.grouping import by_key
from harness.journals.coverage import COVERED_BUILDS, EXECUTION_DATA
from harness.journals.run_dir import SCHEMA, RunDir, canonical_json, write_atomically
from harness.journals.run_info import ClusterInfo, read_info
from harness.provision.jacoco import Method, covered_methods
from kafka_chaos.campaigns.shared.code_areas import AREAS, area_of
from kafka_chaos.campaigns.shared.pages import render

_PATCH = "patched classes"


@dataclass(frozen=True, slots=True, kw_only=True)
class AreaCoverage:
    """`unentered` has the methods that were never entered, the largest first."""

    name: str
    methods: int
    entered: int
    instructions: int
    executed: int
    unentered: Sequence[Method]

    @classmethod
    def of(cls, name: str, methods: Sequence[Method]) -> "AreaCoverage":
        unentered = sorted((m for m in methods if not m.executed), key=lambda each: -each.size)
        return cls(
            name=name,
            methods=len(methods),
            entered=len(methods) - len(unentered),
            instructions=sum(each.size for each in methods),
            executed=sum(each.executed for each in methods),
            unentered=unentered,
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Coverage:
    """What some runs executed of one build of Kafka. `patch` is None if it has none."""

    kafka: str
    runs: int
    areas: Sequence[AreaCoverage]
    patch: AreaCoverage | None

    @classmethod
    def of(cls, kafka: str, methods: Sequence[Method], runs: Sequence[ClusterInfo]) -> "Coverage":
        kinds = list({(each.metadata, each.tiered): each for each in runs}.values())
        by_area = by_key(methods, lambda each: area_of(each, kinds))
        patched = [each for each in methods if each.is_patched]
        return cls(
            kafka=kafka,
            runs=len(runs),
            areas=[AreaCoverage.of(name, by_area[name]) for name in AREAS if name in by_area],
            patch=AreaCoverage.of(_PATCH, patched) if patched else None,
        )

    def lines(self) -> Iterator[str]:
        shares = ", ".join(f"{each.name} {each.entered / each.methods:.0%}" for each in self.areas)
        unentered = sum(len(each.unentered) for each in self.areas)
        yield f"  methods entered in Kafka {self.kafka}: {shares}; never entered: {unentered:,}"
        if patch := self.patch:
            yield f"  methods entered in the {_PATCH}: {patch.entered:,} of {patch.methods:,}"


def coverage_lines(folder: Path, runs: Iterable[Path]) -> list[str]:
    """Call `write_coverage` if the runs have any. A failure must not hide their verdict."""
    covered = [run for run in runs if (run / COVERED_BUILDS.name).is_file()]
    try:
        return write_coverage(folder, covered) if covered else []
    except KafkaChaosError as error:
        return [f"  no coverage: {error}"]


def write_coverage(folder: Path, runs: Iterable[Path]) -> list[str]:
    """Write coverage.md and coverage.json for some runs together, and return the console lines.

    Raises:
        UsageError: none of them has coverage data.
        EnvironmentBroken: the engine, or the image of a build, is not available.
    """
    builds = [
        Coverage.of(kafka, methods, [read_info(RunDir(run)).cluster for run in own])
        for (kafka, _), (methods, own) in methods_by_build(runs).items()
    ]
    if not builds:
        raise UsageError(f"{folder} has no coverage data: repeat it with --coverage.")
    document = {"schema": SCHEMA, "builds": [asdict(each) for each in builds]}
    write_atomically(folder / "coverage.json", canonical_json(document))
    page = render("coverage.md.j2", builds=builds)
    write_atomically(folder / "coverage.md", page)
    lines = [line for each in builds for line in each.lines()]
    return [*lines, f"  coverage: {folder / 'coverage.md'}"]


def methods_by_build(
    runs: Iterable[Path],
) -> dict[tuple[str, str], tuple[list[Method], list[Path]]]:
    """Return, by Kafka version and image, all its methods and the runs that it was in."""
    by_build = defaultdict[tuple[str, str], list[Path]](list)
    for run in sorted(runs):
        covered = COVERED_BUILDS.read(run)
        for build in covered.images.items() if covered else ():
            by_build[build].append(run)

    def methods(image: str, own: Sequence[Path]) -> list[Method]:
        data = [file for run in own for file in run.glob(f"cluster/*/{EXECUTION_DATA}")]
        return covered_methods(image, data)

    return {build: (methods(build[1], own), own) for build, own in by_build.items()}
