"""Reads the optional members of a fault or workload, which need not inherit from any class."""

import difflib
import logging
from dataclasses import fields, is_dataclass
from functools import cache
from typing import Any, TypeVar, cast

log = logging.getLogger(__name__)

_Hooks = TypeVar("_Hooks")
_BUILT_IN = ("faults.", "workloads.", "harness.", "kafka_chaos.")
_SIMILARITY = 0.8


def hooks_of(owner: object, declared: type[_Hooks]) -> _Hooks:
    """Return an object's optional members, with the defaults of the class that declares them."""
    classes: Any = (owner if isinstance(owner, type) else type(owner), declared)
    _warn_of_near_misses(*classes)
    return cast("_Hooks", _View(owner, declared))


class _View:
    __slots__ = ("_declared", "_owner")

    def __init__(self, owner: object, declared: type) -> None:
        self._owner, self._declared = owner, declared

    def __getattr__(self, name: str) -> object:
        return getattr(self._owner, name, getattr(self._declared, name))


@cache
def _warn_of_near_misses(owner: type, declared: type) -> None:
    """Warn once about each member of a custom class that resembles a hook that the class lacks."""
    parameters = {field.name for field in fields(owner)} if is_dataclass(owner) else set()
    lacking = [name for name in declared.__annotations__ if not hasattr(owner, name)]
    for base in owner.__mro__:
        if base.__module__.startswith(_BUILT_IN):
            continue
        for name in sorted(vars(base).keys() - parameters - declared.__annotations__.keys()):
            similar = difflib.get_close_matches(name, lacking, n=1, cutoff=_SIMILARITY)
            if similar and not name.startswith("_"):
                log.warning(
                    "kafka-chaos does not use %s.%s. Did you mean %s?",
                    base.__qualname__,
                    name,
                    similar[0],
                )
