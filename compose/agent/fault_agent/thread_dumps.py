"""The command that takes a thread dump of a JVM."""

from fault_agent import AgentError, attach
from fault_agent.processes import Process, jvm_of
from fault_agent.registry import Response, query

_NO_DUMP = {"pid": None, "dump": ""}


@query
def thread_dump(container_pid: int) -> Response:
    """Return HotSpot's thread dump, which ends with the deadlocks that the JVM has found."""
    target = _attachable_jvm(container_pid)
    if target is None:
        return dict(_NO_DUMP)
    try:
        return {"pid": target.pid, "dump": attach.command(target, "threaddump")}
    except (AgentError, OSError):
        # A fault may have killed or frozen it meanwhile.
        if (now := _attachable_jvm(container_pid)) and now.pid == target.pid:
            raise
        return dict(_NO_DUMP)


def _attachable_jvm(container_pid: int) -> Process | None:
    target = jvm_of(container_pid)
    return target if target and target.state != "T" and attach.is_initialised(target) else None
