"""Run the self-checks of the fault agent's modules against a scratch container."""

import json
from collections.abc import Callable, Collection
from contextlib import ExitStack
from functools import partial
from typing import Any, cast

from docker.models.containers import Container

from harness.core.errors import EnvironmentBroken
from harness.core.progress import Say
from harness.machine.engine import ENGINE_ERRORS, connect
from harness.machine.images import base_image, ensure_agent_image
from harness.machine.templates import disk_rights


def try_agent(agent_image: str, victim_image: str) -> str:
    """Return which mechanisms of the agent work; `victim_image` is any image with `sleep`.

    Raises:
        EnvironmentBroken: a mechanism that every run needs does not work.
    """
    return summarize_checks(_self_check(agent_image, victim_image))


def require_checks(names: Collection[str], *, say: Say) -> None:
    """Raise EnvironmentBroken unless these optional checks of the agent pass."""
    for name, error in failed_checks(names, say=say).items():
        raise EnvironmentBroken(
            f"This machine cannot inject the chosen faults, because it lacks {name}: {error}"
        )


def failed_checks(names: Collection[str], *, say: Say) -> dict[str, str]:
    """Return the error of each of these optional checks that fails. Other names are ignored."""
    if not names:
        return {}
    output = _self_check(ensure_agent_image(say=say), base_image(), only=sorted(names))
    return {check["name"]: check["error"] for check in _checks_in(output) if check["error"]}


def _self_check(agent_image: str, victim_image: str, only: list[str] | None = None) -> bytes:
    engine = connect()
    labels = {"kafka-chaos": "1", "kafka-chaos.run": "doctor"}
    try:
        with ExitStack() as scratch:
            start = cast(
                "Callable[..., Container]",
                partial(engine.containers.run, detach=True, network_mode="none", labels=labels),
            )
            victim = start(victim_image, ["sleep", "300"])
            scratch.callback(victim.remove, force=True, v=True)
            agent = start(agent_image, pid_mode="host", **disk_rights())
            scratch.callback(agent.remove, force=True, v=True)
            victim.reload()
            argument = json.dumps({"container_pid": victim.attrs["State"]["Pid"], "only": only})
            output = agent.exec_run(["agent.py", "self_check", argument]).output
            return cast("bytes", output)
    except ENGINE_ERRORS as error:
        raise EnvironmentBroken(f"Docker cannot run a scratch container: {error}") from error


def _checks_in(output: bytes) -> list[dict[str, Any]]:
    try:
        response: dict[str, Any] = json.loads(output)
    except ValueError as error:
        reason = output.decode(errors="replace").strip()
        raise EnvironmentBroken(f"the agent did not respond: {reason}") from error
    if "error" in response:
        raise EnvironmentBroken(f"the agent could not check itself: {response['error']}")
    return list(response["checks"])


def summarize_checks(output: bytes) -> str:
    """Return the response to `self_check` as one line; raises if a required check failed."""
    checks = _checks_in(output)
    failed = [check for check in checks if check["error"]]
    if errors := [f"{check['name']}: {check['error']}" for check in failed if check["required"]]:
        raise EnvironmentBroken(" ".join(errors))
    working = ", ".join(check["name"] for check in checks if not check["error"])
    missing = ", ".join(f"{check['name']} ({check['error']})" for check in failed)
    return f"working: {working}" + (f"; unavailable: {missing}" if missing else "")
