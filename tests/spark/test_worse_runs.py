"""A run that gets worse must not get a better verdict.

`worse_bases.py` has runs that are not VALID, `worse_changes.py` changes copies of them as
`worse_plans.py` selects, and `worse_runs.py` compares each copy with its run. A failure names the
folder of the copy.
"""

import os

import pytest

from harness.core.errors import HistoryUnreadable
from harness.core.verdict import Verdict
from harness.core.workload import WORKLOADS
from harness.history.manifest import check_manifest
from harness.journals.run_dir import RunDir
from tests.spark import worse_bases as bases
from tests.spark.worse_changes import EVIDENCE, LATER, RECORD, UNRELATED
from tests.spark.worse_plans import wide_plan
from tests.spark.worse_runs import Sample, improvements, write_variants
from tests.stored_runs import DUAL_WRITE, unpack
from verifiers.verdict.job import verify_all

SEED = int(os.environ.get("DRAWN_SEED", "0"))
HISTORIES = int(os.environ.get("DRAWN_HISTORIES", "200"))


@pytest.fixture(scope="module", params=["gate", pytest.param("wide", marks=pytest.mark.nightly)])
def results(request, spark, tmp_path_factory):
    """The seed, the variants and their outcomes."""
    if request.param == "gate":
        sample = request.getfixturevalue("gate_sample")
    else:
        sample = Sample.written(wide_plan(SEED, HISTORIES), tmp_path_factory.mktemp("worse"), SEED)
    if not sample.outcomes:
        sample.note(verify_all(sample.paths, master="local[2]", say=lambda _: None))
    return sample.seed, sample.variants, sample.outcomes


def assert_none_improved(results, *, of_apps):
    seed, variants, outcomes = results
    chosen = [each for each in variants if (each.workload == "app") == of_apps]
    lines = improvements(chosen, outcomes)
    assert not lines, "\n".join([f"seed {seed}: {len(lines)} of {len(chosen)} improved", *lines])


def test_a_worse_cluster_or_client_gets_no_better_verdict(results):
    assert_none_improved(results, of_apps=False)


def test_a_worse_program_gets_no_better_verdict(results):
    assert_none_improved(results, of_apps=True)


def test_every_workload_has_a_run_that_is_not_valid_and_every_kind_of_change(results):
    _, variants, outcomes = results
    tested = {
        (each.workload, each.kind)
        for each in variants
        if outcomes[each.base_path].verdict is not Verdict.VALID
    }
    built_in = [name for name in WORKLOADS if WORKLOADS[name].__module__.startswith("workloads.")]
    wanted = {(name, kind) for name in built_in for kind in (RECORD, LATER, UNRELATED, EVIDENCE)}

    assert wanted - tested == {("none", RECORD)}


def test_the_manifest_notices_even_the_evidence_that_no_rule_misses(tmp_path):
    """The removed line may be the only sign of a violation, so the property has to allow that."""
    base = bases.Base("sealed", lambda path: unpack(DUAL_WRITE, tmp_path / "store").rename(path))

    def removals(changes, _):
        return [change for change in changes if change.kind == EVIDENCE]

    variants = write_variants([(base, removals)], tmp_path, seed=0)

    check_manifest(RunDir(variants[0].base_path))
    assert any(each.changed.is_witness for each in variants)
    for variant in variants:
        with pytest.raises(HistoryUnreadable, match="has changed since the run was sealed"):
            check_manifest(RunDir(variant.path))
