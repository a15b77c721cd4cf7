"""The optional members of faults and workloads, and the warning about a misspelt one."""

from dataclasses import dataclass

import pytest

from harness.core.fault import FAULTS
from harness.core.fault_hooks import FaultHooks, fault_hooks
from harness.core.workload_hooks import workload_hooks
from workloads.send_poll import SendPoll


def test_a_hook_is_the_owners_member_or_the_declared_default():
    class Waits:
        extra_lease_s = 7.0

        def prepare(self, cluster):
            return f"prepared {cluster}"

    hooks = fault_hooks(Waits())

    assert (hooks.extra_lease_s, hooks.prepare("it")) == (7.0, "prepared it")
    assert (hooks.resolve, hooks.extra_targets) == (None, ())
    with pytest.raises(AttributeError):
        _ = hooks.undeclared


def test_a_misspelt_hook_of_a_custom_fault_gets_one_warning(caplog):
    class Misspelt:
        def adapt_clusters(self, cluster):
            return cluster

    fault_hooks(Misspelt())
    fault_hooks(Misspelt())

    (message,) = caplog.messages
    assert message.endswith("Misspelt.adapt_clusters. Did you mean adapt_cluster?")


def test_a_misspelt_hook_of_a_custom_workload_gets_a_warning(caplog):
    class Misspelt(SendPoll):
        calm_shar = 0.5

    workload_hooks(Misspelt())

    assert "Did you mean calm_share?" in caplog.text


def test_parameters_helpers_and_members_beside_the_hook_get_no_warning(caplog):
    @dataclass(frozen=True)
    class Careful:
        points: int = 1

        def prepare(self, cluster): ...
        def prepared(self): ...
        def _resolve(self): ...
        def restart(self): ...

    fault_hooks(Careful())

    assert not caplog.messages


def test_every_declared_hook_of_a_fault_is_one_that_a_built_in_fault_has():
    unused = [
        name
        for name in FaultHooks.__annotations__
        if not any(hasattr(fault, name) for fault in FAULTS.values())
    ]

    assert unused == []
