"""Which version a violation concerns in a run with an upgrade."""

from types import SimpleNamespace

import pytest

from verifiers.run_folder.versions import VersionHistory

RESTARTS = {1: SimpleNamespace(injected_ns=10), 2: SimpleNamespace(injected_ns=20)}
BOTH = "4.3.1 and 4.4.0"


@pytest.mark.parametrize(
    ("at_ns", "upgraded_ns", "expected"),
    [
        (9, 25, "4.3.1"),
        (10, 25, BOTH),
        (24, 25, BOTH),
        (25, 25, "4.4.0"),
        (None, 25, BOTH),
        (99, None, BOTH),
    ],
)
def test_a_violation_names_the_versions_that_were_running(at_ns, upgraded_ns, expected):
    versions = VersionHistory(
        old="4.3.1",
        old_protocol="4.3.1",
        new="4.4.0",
        restarts=RESTARTS,
        upgraded_ns=upgraded_ns,
        finalized_ns=None,
    )

    assert versions.running(at_ns) == expected
