"""The verifier against a simulation of drawn pipelines. DRAWN_SEED chooses them."""

import os

import pytest

from harness.core.op import value_of
from tests.spark.drawn_pipelines import draw
from tests.spark.test_stories import verified
from tests.tiers import in_core

FIRST_SEED = int(os.environ.get("DRAWN_SEED", "0"))
RULINGS = {"allowed": "permitted", "unattributed": "unknown"}


@pytest.mark.parametrize(
    "seeds",
    in_core(1, [range(FIRST_SEED, FIRST_SEED + 12), range(FIRST_SEED + 12, FIRST_SEED + 132)]),
    ids=["few", "many"],
)
def test_each_bug_names_its_stage_and_permitted_repeats_are_not_invalid(spark, tmp_path, seeds):
    cases = {}
    for seed in seeds:
        pipeline = draw(seed)
        bugs = pipeline.bugs()
        harmless = {n: bug for n, bug in bugs.items() if "permitted" in pipeline.expected(n, bug)}
        cases |= {f"{seed}, buggy": (pipeline, bugs), f"{seed}, correct": (pipeline, harmless)}

    stories = [pipeline.story(title, bugs) for title, (pipeline, bugs) in cases.items()]
    judged = verified(stories, tmp_path, exact=False)

    for title, (pipeline, bugs) in cases.items():
        expected = [(value_of(1, n), *pipeline.expected(n, bug)) for n, bug in bugs.items()]
        found = [
            (
                row["value"],
                row["anomaly"],
                RULINGS.get(row["kind"], "forbidden"),
                row["detail"].get("stage"),
            )
            for row in judged[title].rows
        ]
        assert sorted(found) == expected, (title, pipeline)
        report = judged[title].report
        rulings = {part.ruling for each in report.anomalies.values() for part in each.by_ruling()}
        assert rulings == {ruling for _, _, ruling, _ in expected}, title
        assert (report.verdict.name == "INVALID") == title.endswith("buggy"), title
