"""Breaks critical lines one at a time, in a copy of the tree. Their tests must then fail."""

import pytest

from tests.mutants.mutant import copy_tree, failure_of, read_mutants, run_tests

_BASELINE_LIMIT_S = 3600

pytestmark = [pytest.mark.nightly, pytest.mark.timeout(2 * _BASELINE_LIMIT_S)]


@pytest.fixture(scope="module")
def tree(request, tmp_path_factory):
    """A copy in which the tests of all selected mutants pass."""
    items = [item for item in request.session.items if item.module is request.module]
    tests = {test for item in items for test in item.callspec.params["mutant"].pytest_arguments}
    tree = copy_tree(tmp_path_factory.mktemp("tree"))
    unbroken = run_tests(tree, sorted(tests), _BASELINE_LIMIT_S)
    assert unbroken is not None, "The tests do not end without any mutant."
    assert unbroken.returncode == 0, (
        f"The tests fail without any mutant:\n{unbroken.stdout[-3000:]}"
    )
    return tree


@pytest.mark.parametrize("mutant", read_mutants(), ids=lambda each: f"{each.file}: {each.what}")
def test_mutant(mutant, tree):
    assert mutant.reason_not_to_try(tree) is None
    assert failure_of(tree, mutant) is not None, "The mutant has survived."
