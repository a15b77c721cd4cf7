"""Divides the cases of a slow test between the gate or the core, and the nightly tests."""

import pytest


def in_gate(count, cases):
    """Return the cases for `parametrize`, with all but the first `count` marked as nightly."""
    return [case if number < count else nightly(case) for number, case in enumerate(cases)]


def in_core(count, cases):
    """Likewise, but the first `count` belong to the core."""
    return [
        _marked(case, pytest.mark.core) if number < count else nightly(case)
        for number, case in enumerate(cases)
    ]


def nightly(case):
    """Return one case for `parametrize`, marked as nightly."""
    return _marked(case, pytest.mark.nightly)


def _marked(case, mark):
    if not hasattr(case, "marks"):
        case = pytest.param(*case) if isinstance(case, tuple) else pytest.param(case)
    return pytest.param(*case.values, marks=[*case.marks, mark], id=case.id)
