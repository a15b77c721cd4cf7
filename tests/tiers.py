"""Divides the cases of a slow test between the gate and the nightly tier."""

import pytest


def in_gate(count, cases):
    """Return the cases for `parametrize`, with all but the first `count` marked as nightly."""
    return [case if number < count else nightly(case) for number, case in enumerate(cases)]


def nightly(case):
    """Return one case for `parametrize`, marked as nightly."""
    if not hasattr(case, "marks"):
        case = pytest.param(*case) if isinstance(case, tuple) else pytest.param(case)
    return pytest.param(*case.values, marks=[*case.marks, pytest.mark.nightly], id=case.id)
