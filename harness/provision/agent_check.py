"""Run the self-checks of the fault agent's modules against scratch containers."""

import json
from collections.abc import Callable, Collection
from contextlib import ExitStack, closing
from functools import partial
from typing import Any, cast
from uuid import uuid4

from docker.models.containers import Container

from harness.core.errors import EnvironmentBroken
from harness.core.support.progress import Say
from harness.host.owner import owner
from harness.provision.engine import ENGINE_ERRORS, connect
from harness.provision.images import ensure_agent_image
from harness.provision.programs import in_parallel
from harness.provision.templates import agent_rights

_CHECKS_S = 300
_IDLE = "exec sleep 900"
# As a broker's JVM is started in a cluster with `fake_clock`.
_JVM = (
    "mkdir -p /run/kafka-chaos; /opt/kafka-chaos/faketime/java -Xmx48m -XX:+UseSerialGC "
    f"-XX:TieredStopAtLevel=1 -jar /opt/kafka-chaos/scratch.jar & {_IDLE}"
)


def scratch_labels() -> dict[str, str]:
    return {"kafka-chaos": "1", "kafka-chaos.run": "doctor", "kafka-chaos.owner": owner()}


def try_agent(agent_image: str) -> str:
    """Return which mechanisms of the agent work.

    Raises:
        EnvironmentBroken: a mechanism that every run needs does not work.
    """
    return summarize_checks(_self_check(agent_image))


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
    output = _self_check(ensure_agent_image(say=say), only=sorted(names))
    return {check["name"]: check["error"] for check in _checks_in(output) if check["error"]}


def _self_check(agent_image: str, only: list[str] | None = None) -> bytes:
    """Run the checks on each kind of scratch container that they need, and merge the responses."""
    first = _response_in(_check_scratch(agent_image, "plain", only))
    checks = list(first["checks"])
    others = [partial(_check_scratch, agent_image, scratch, only) for scratch in first["pending"]]
    checks += [check for output in in_parallel(others) for check in _checks_in(output)]
    checks.sort(key=lambda check: check["name"].lower())
    return json.dumps({"checks": checks}).encode()


def _check_scratch(agent_image: str, scratch: str, only: list[str] | None) -> bytes:
    """Start a scratch container and an agent with the rights that it has in a run."""
    labels = scratch_labels()
    try:
        with ExitStack() as undo:
            engine = undo.enter_context(closing(connect(timeout_s=_CHECKS_S)))
            start = cast(
                "Callable[..., Container]",
                partial(engine.containers.run, agent_image, detach=True, labels=labels),
            )
            network = "none"
            if scratch == "plain":
                network = f"kc-doctor-{uuid4().hex[:8]}"
                undo.callback(engine.networks.create(network, internal=True, labels=labels).remove)
            command = _JVM if scratch == "jvm" else _IDLE
            victim = start(entrypoint=["sh", "-c", command], network_mode=network)
            undo.callback(victim.remove, force=True, v=True)
            rights = agent_rights(has_disks=scratch == "disks")
            agent = start(pid_mode="host", network_mode="none", **rights)
            undo.callback(agent.remove, force=True, v=True)
            victim.reload()
            pid = victim.attrs["State"]["Pid"]
            argument = json.dumps({"container_pid": pid, "only": only, "scratch": scratch})
            return cast("bytes", agent.exec_run(["agent.py", "self_check", argument]).output)
    except ENGINE_ERRORS as error:
        raise EnvironmentBroken(f"Docker cannot run a scratch container: {error}") from error


def _checks_in(output: bytes) -> list[dict[str, Any]]:
    return list(_response_in(output)["checks"])


def _response_in(output: bytes) -> dict[str, Any]:
    try:
        response: dict[str, Any] = json.loads(output)
    except ValueError as error:
        reason = output.decode(errors="replace").strip()
        raise EnvironmentBroken(f"the agent did not respond: {reason}") from error
    if "error" in response:
        raise EnvironmentBroken(f"the agent could not check itself: {response['error']}")
    return response


def summarize_checks(output: bytes) -> str:
    """Return the response to `self_check` as one line; raises if a required check failed."""
    checks = _checks_in(output)
    failed = [check for check in checks if check["error"]]
    if errors := [f"{check['name']}: {check['error']}" for check in failed if check["required"]]:
        raise EnvironmentBroken(" ".join(errors))
    working = ", ".join(check["name"] for check in checks if not check["error"])
    missing = ", ".join(f"{check['name']} ({check['error']})" for check in failed)
    return f"working: {working}" + (f"; unavailable: {missing}" if missing else "")
