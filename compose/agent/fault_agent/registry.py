"""What the agent's modules declare: commands, how to undo their actions, and self-checks.

Every module of this package is imported on first use, so a new mechanism needs only its own file.
"""

import importlib
import pkgutil
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cache
from typing import Any, Literal, TypeVar

import fault_agent
from fault_agent.leases import Action

Response = dict[str, Any]
_Handler = TypeVar("_Handler", bound=Callable[..., Response])
_Undo = Callable[[Action], str | None]
_Check = Callable[[int], None]
Scratch = Literal["plain", "jvm", "disks"]
"""What a check runs against: a container without a JVM, one with a JVM, or one without a JVM whose
agent may use loop devices."""


@dataclass(slots=True)
class Declarations:
    """The declarations of all modules, by command name, action kind and check name."""

    handlers: dict[str, Callable[..., Response]] = field(default_factory=dict)
    read_only: set[str] = field(default_factory=set)
    reversible: set[str] = field(default_factory=set)
    undos: dict[str, _Undo] = field(default_factory=dict)
    kept_on_shutdown: set[str] = field(default_factory=set)
    outliving: set[str] = field(default_factory=set)
    checks: dict[str, _Check] = field(default_factory=dict)
    optional_checks: set[str] = field(default_factory=set)
    scratch_by_check: dict[str, Scratch] = field(default_factory=dict)


_DECLARED = Declarations()


def command(handler: _Handler) -> _Handler:
    """Declare a command that changes something; a retried request does not run it again.

    The function's name is the command's, and its parameters are the fields of the JSON argument.
    """
    _add(_DECLARED.handlers, handler.__name__, handler)
    return handler


def query(handler: _Handler) -> _Handler:
    """Declare a command that changes nothing, so its responses are not stored."""
    _DECLARED.read_only.add(handler.__name__)
    return command(handler)


def reversible(handler: _Handler) -> _Handler:
    """Declare a command that leaves no trace if it fails and its lease's new actions are undone."""
    _DECLARED.reversible.add(handler.__name__)
    return command(handler)


def undoes(
    kind: str, *, on_shutdown: bool = True, outlives_container: bool = False
) -> Callable[[_Undo], _Undo]:
    """Declare how to undo the lease actions of one kind.

    The function must be idempotent. It returns None, or a note if there was nothing to do, and
    raises AgentError to be retried. Without `on_shutdown` it is skipped when the agent stops.
    Without `outlives_container` it is skipped when the container is gone.
    """

    def register(undo: _Undo) -> _Undo:
        _add(_DECLARED.undos, kind, undo)
        if not on_shutdown:
            _DECLARED.kept_on_shutdown.add(kind)
        if outlives_container:
            _DECLARED.outliving.add(kind)
        return undo

    return register


def doctor_check(
    name: str, *, required: bool = True, scratch: Scratch = "plain"
) -> Callable[[_Check], _Check]:
    """Declare a check for `kafka-chaos doctor`, which only notes the failure of an optional one.

    The function gets the pid of a scratch container, runs the commands that a fault would run, and
    raises AgentError.
    """

    def register(check: _Check) -> _Check:
        _add(_DECLARED.checks, name, check)
        _DECLARED.scratch_by_check[name] = scratch
        if not required:
            _DECLARED.optional_checks.add(name)
        return check

    return register


@cache
def declarations() -> Declarations:
    """Import every module of the agent, once, and return what they declare."""
    for module in pkgutil.iter_modules(fault_agent.__path__):
        importlib.import_module(f"fault_agent.{module.name}")
    return _DECLARED


def _add(table: dict[str, Any], name: str, function: Callable[..., object]) -> None:
    if name in table:
        raise ValueError(f"{table[name].__module__} and {function.__module__} both declare {name}.")
    table[name] = function
