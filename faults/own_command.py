"""A fault defined by the user's own commands."""

import os
import shlex
import signal
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import ClassVar, Literal

from harness.core.cluster import Broker, Nodes
from harness.core.errors import ClusterBroken, UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import FAULTS, Evidence, FaultTraits, fault, fault_traits
from harness.core.secrets.commands import hide_passwords, with_passwords
from harness.core.secrets.masking import MASKS
from harness.core.wait import occurs
from harness.operations.heal_guard import HealGuard

_COMMAND_S = 120.0
_CHECK_TIMEOUT_S = 30.0
_CHECK_INTERVAL_S = 0.5
_MAX_OUTPUT_CHARS = 2000
_GUARD = "guard"


@fault("own_command")
@dataclass(frozen=True, slots=True)
class OwnCommand:
    """Inject, heal and check a fault with three custom commands.

    Use it for brokers outside Docker (`--bootstrap`), or where no built-in fault fits. Each command
    is split like a shell command but run without a shell, with the victims' node ids appended. Its
    environment has `KAFKA_CHAOS_FAULT` (the fault's id), `KAFKA_CHAOS_HOLD_S` and, outside Docker,
    `KAFKA_CHAOS_ADDRESSES` (the victims' `host:port`, space-separated). A separate guard process
    runs `heals` if the harness dies or the lease expires.

    Evidence: `sees` exits with 0 within 30 s of the injection, and with another status within 30 s
    of the heal. Its output is recorded.

    Limits: `sees` must inspect the system itself. A command that only trusts `breaks` confirms
    nothing.

    Attributes:
        breaks: injects the fault; must exit with 0 within two minutes.
        heals: undoes it; must exit with 0 within two minutes, even if there is nothing to undo.
        sees: exits with 0 only while the fault is active.
        like: the built-in fault whose traits apply, such as whether data may be lost:
            `broker_kill`, `broker_pause`, `broker_stop`, `partition` or `power_loss`.
    """

    evidence_labels: ClassVar[EvidenceLabels] = {
        "said": EvidenceLabel("", "the command printed: {}"),
        "witness": EvidenceLabel("check command", "the check printed: {}"),
        "looks": EvidenceLabel("", "checks run: {}"),
    }

    breaks: str
    heals: str
    sees: str
    like: Literal["broker_kill", "broker_pause", "broker_stop", "partition", "power_loss"] = (
        "broker_kill"
    )

    def __post_init__(self) -> None:
        for name in ("breaks", "heals", "sees"):
            command = hide_passwords(getattr(self, name))
            object.__setattr__(self, name, command)
            try:
                argv = shlex.split(with_passwords(command))
            except ValueError as error:
                raise UsageError(f"{command!r} is not a valid command ({error}).") from error
            if not argv:
                raise UsageError(
                    "The fault own_command needs three commands: breaks, heals and sees."
                )

    @property
    def traits(self) -> FaultTraits:
        return replace(
            fault_traits(FAULTS[self.like]()),
            needs_container=False,
            proof="its `sees` command must observe the fault and its end",
        )

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        call = _Call(cluster, victims)
        cluster.fault_state[_GUARD] = HealGuard(
            call.argv(self.heals), call.variables(), limit_s=cluster.lease.limit_s
        )
        output = call.run(self.breaks)
        return self._evidence("inject", call, output, is_active=True)

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        call = _Call(cluster, victims)
        output = call.run(self.heals)
        if guard := cluster.fault_state.pop(_GUARD, None):
            guard.dismiss()
        return self._evidence("heal", call, output, is_active=False)

    def _evidence(
        self, phase: Literal["inject", "heal"], call: "_Call", output: str, *, is_active: bool
    ) -> Evidence:
        results: list[tuple[bool, str]] = []

        def is_seen() -> bool:
            results.append(call.check(self.sees))
            return results[-1][0] is is_active

        observed = occurs(
            is_seen,
            timeout_s=_CHECK_TIMEOUT_S,
            what="the check command",
            interval_s=_CHECK_INTERVAL_S,
        )
        return Evidence(
            phase,
            observed=observed,
            details={"said": output, "witness": results[-1][1], "looks": len(results)},
            question="" if observed else f"does {self.sees!r} exit with 0 only during the fault?",
        )


@dataclass(frozen=True, slots=True)
class _Call:
    """Runs commands for one fault's victims and lease."""

    cluster: Nodes
    victims: Sequence[Broker]

    def argv(self, command: str) -> list[str]:
        words = shlex.split(with_passwords(command))
        return [*words, *(str(broker.node_id) for broker in self.victims)]

    def variables(self) -> dict[str, str]:
        lease = self.cluster.lease
        return {
            "KAFKA_CHAOS_FAULT": lease.fault_id,
            "KAFKA_CHAOS_HOLD_S": f"{lease.hold_s:g}",
            "KAFKA_CHAOS_ADDRESSES": " ".join(broker.container for broker in self.victims),
        }

    def run(self, command: str) -> str:
        code, output = self._execute(command)
        if code != 0:
            raise ClusterBroken(f"{command!r} exited with {code}: {output or 'no output'}")
        return output

    def check(self, command: str) -> tuple[bool, str]:
        """Return whether a command exited with 0, and its output."""
        code, output = self._execute(command)
        return code == 0, output

    def _execute(self, command: str) -> tuple[int, str]:
        try:
            child = subprocess.Popen(  # noqa: S603 (the user's command)
                self.argv(command),
                env={**os.environ, **self.variables()},
                text=True,
                errors="replace",
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
        except OSError as error:
            raise ClusterBroken(f"{command!r} cannot be run: {error.strerror}.") from error
        with child:
            try:
                out, _ = child.communicate(timeout=_COMMAND_S)
            except subprocess.TimeoutExpired as error:
                with suppress(ProcessLookupError):
                    os.killpg(child.pid, signal.SIGKILL)
                raise ClusterBroken(
                    f"{command!r} did not return within {_COMMAND_S:g} s."
                ) from error
        return child.returncode, MASKS.apply(out).strip()[-_MAX_OUTPUT_CHARS:]
