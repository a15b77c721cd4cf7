"""The fault agent in a Docker container."""

import logging
from collections.abc import Collection, Iterator, Sequence
from contextlib import closing
from typing import Any, cast

from docker.models.containers import Container

from harness.cluster.agent import Agent
from harness.cluster.agent_channel import SERVE
from harness.core.errors import ClusterBroken
from harness.core.wait import wait_until
from harness.provision.engine import ENGINE_ERRORS
from harness.provision.execution import STDOUT, Execution

log = logging.getLogger(__name__)

_PROGRAM_S = 30.0
_NOT_ATTACHED = 126
"""The exit code that the engine reports when it could not forward a command's output."""


class ContainerAgent(Agent):
    """The agent container of one cluster."""

    def __init__(self, container: Container) -> None:
        super().__init__(str(container.name), self._serve)
        self._container = container
        self._engine = container.client.api  # type: ignore[union-attr]  # set for listed containers

    def _serve(self) -> Execution:
        try:
            return Execution(self._engine, str(self._container.id), SERVE, stdin=True)
        except ENGINE_ERRORS as error:
            if isinstance(error, OSError):
                raise
            raise OSError(str(error)) from error

    def stream(
        self, command: Sequence[str], *, may_end_in: Collection[int] = (0,)
    ) -> Iterator[bytes]:
        err = b""
        try:
            with closing(Execution(self._engine, str(self._container.id), command)) as execution:
                for source, part in execution.frames():
                    if source == STDOUT:
                        yield part
                    else:
                        err += part
            exit_code = self._exit_code(execution.id, command[0])
        except (*ENGINE_ERRORS, OSError) as error:
            raise ClusterBroken(
                f"The fault agent {self.name} does not respond ({error})."
            ) from error
        if exit_code == _NOT_ATTACHED and not err:
            log.warning("the engine ended the output of %s early", command[0])
        elif exit_code not in may_end_in:
            raise ClusterBroken(
                f"{command[0]} exited with {exit_code} in {self.name}: "
                f"{err.decode(errors='replace').strip()[-500:]}"
            )

    def _exit_code(self, execution: str, what: str) -> int:
        def state_at_end() -> dict[str, Any] | None:
            # The output can end before the engine has seen the exit.
            state = cast("dict[str, Any]", self._engine.exec_inspect(execution))
            return None if state["Running"] or state["ExitCode"] is None else state

        state = wait_until(
            state_at_end, timeout_s=_PROGRAM_S, interval_s=0.01, what=f"the agent to end {what}"
        )
        return int(state["ExitCode"])
