"""Record an action on a lease before making a change, and undo it afterwards."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from fault_agent import AgentError, UnchangedError
from fault_agent.leases import Action, Leases, lease_id
from fault_agent.processes import Process, is_living, require_container
from fault_agent.registry import Response, declarations

_ADDED: ContextVar[list[Action]] = ContextVar("added")
"""The actions that the running command has added, if it is reversible."""


def record(
    lease: object,
    kind: str,
    container_pid: int,
    *,
    jvm: Process | None = None,
    resource: str = "",
    data: Mapping[str, Any] | None = None,
) -> None:
    """Add an `Action` to a lease, unless the lease is None. Call it before making the change."""
    if lease is None:
        return
    if kind not in declarations().undos:
        raise AgentError(f"No module declares how to undo {kind!r}.")
    action = Action(
        kind=kind,
        container_pid=container_pid,
        container_ticks=require_container(container_pid).start_ticks,
        pid=jvm.pid if jvm else 0,
        start_ticks=jvm.start_ticks if jvm else 0,
        resource=resource,
        data=dict(data or {}),
    )
    if action not in recorded(lease, kind):
        _ADDED.get([]).append(action)
    Leases().add(lease, (action,))


@contextmanager
def undone_on_failure(lease: object) -> Iterator[None]:
    """Undo the actions that a failing block has recorded; if that works, raise UnchangedError."""
    added: list[Action] = []
    token = _ADDED.set(added)
    try:
        yield
    except (AgentError, OSError) as error:
        results = Leases().undo(lease_id(lease), added.__contains__, undo)
        if any(result.error for result in results):
            raise
        raise UnchangedError(str(error)) from error
    finally:
        _ADDED.reset(token)


def recorded(lease: object, kind: str) -> list[Action]:
    """Return a lease's actions of one kind."""
    active = Leases().get(lease_id(lease))
    return [action for action in active.actions if action.kind == kind] if active else []


def discard(lease: object, kind: str, container_pid: int) -> None:
    """Remove actions that a command has already undone, unless the lease is None."""
    if lease is not None:
        Leases().undo(lease_id(lease), _matching(kind, container_pid), lambda _: None)


def undo_now(lease: object, kind: str, container_pid: int | None = None) -> Response:
    """Undo a lease's actions of one kind, in one container or in all."""
    results = Leases().undo(lease_id(lease), _matching(kind, container_pid), undo)
    if errors := [result.error for result in results if result.error]:
        raise AgentError(" ".join(errors))
    return {"ended": len(results), "notes": [result.note for result in results if result.note]}


def undo(action: Action) -> str | None:
    """Undo one action with the function declared for its kind; return a note if it was moot."""
    is_gone = not is_living(action.container_pid, action.container_ticks)
    if is_gone and action.kind not in declarations().outliving:
        return "the container is gone"
    function = declarations().undos.get(action.kind)
    if function is None:
        raise AgentError(f"No module declares how to undo {action.kind!r}.")
    return function(action)


def _matching(kind: str, container_pid: int | None) -> Callable[[Action], bool]:
    return lambda action: action.kind == kind and container_pid in (None, action.container_pid)
