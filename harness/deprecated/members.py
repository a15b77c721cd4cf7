"""Methods and parameters that were renamed or removed."""

import copy
import functools
import importlib
from collections.abc import Callable
from typing import Any, TypeVar

from harness.deprecated import warn

T = TypeVar("T", bound=type)

_LAB_WAITS = (
    "await_end_of_lead", "await_failover", "await_follower", "await_high_watermark",
    "await_isr_at_leader", "await_leader", "await_unregistered",
)  # fmt: skip


def renamed_field(old: str, new: str) -> Callable[[T], T]:
    """Return a decorator that lets a dataclass accept and expose a field under its old name."""

    def decorate(cls: Any) -> Any:  # noqa: ANN401 (a class of a higher layer)
        initialize = cls.__init__

        @functools.wraps(initialize)
        def accept_old_name(self: object, **fields: object) -> None:
            if old in fields:
                warn(f"{cls.__name__}({old}=)", f"{new}=")
                # dataclasses.replace passes the current value under the new name as well.
                fields[new] = fields.pop(old)
            initialize(self, **fields)

        def read(self: object) -> object:
            warn(f"{cls.__name__}.{old}", new)
            return getattr(self, new)

        cls.__init__ = accept_old_name
        setattr(cls, old, property(read))
        return cls

    return decorate


def renamed_members(**new_by_old: str) -> Callable[[T], T]:
    """Return a decorator that lets methods and properties be read under their old names."""

    def alias(owner: str, old: str, new: str) -> property:
        def read(self: object) -> object:
            warn(f"{owner}.{old}", new)
            return getattr(self, new)

        return property(read)

    def decorate(cls: T) -> T:
        for old, new in new_by_old.items():
            setattr(cls, old, alias(cls.__name__, old, new))
        return cls

    return decorate


def renamed_methods(**new_by_old: str) -> Callable[[T], T]:
    """Like `renamed_members`, but each alias is a method with the signature of the new one."""

    def alias(cls: type, old: str, new: str) -> Callable[..., object]:
        @functools.wraps(getattr(cls, new))
        def call(self: object, *args: object, **keywords: object) -> object:
            warn(f"{cls.__name__}.{old}", new)
            return getattr(self, new)(*args, **keywords)

        call.__name__ = new
        return call

    def decorate(cls: T) -> T:
        for old, new in new_by_old.items():
            setattr(cls, old, alias(cls, old, new))
        return cls

    return decorate


def method_of(cluster: object, new: str, *, old: str) -> Any:  # noqa: ANN401 (any method)
    """Return a method of a cluster. A user's test double may implement it under its old name."""
    earlier = getattr(type(cluster), old, None)
    is_own = earlier is not None and getattr(earlier, "__name__", old) != new
    return getattr(cluster, old if is_own or not hasattr(cluster, new) else new)


class ClusterAliases:
    """Deprecated methods of a running cluster."""

    def await_serving(self, broker: object, *, timeout_s: float) -> None:
        warn("Cluster.await_serving", "kafka_chaos.await_answers")
        importlib.import_module("faults.support.checks").await_answers(
            self, [broker], timeout_s=timeout_s
        )


def lab_aliases(cls: T) -> T:
    """Add the deprecated methods and `timeout_s` parameters to `Lab`."""
    members = {name: _with_timeout(getattr(cls, name)) for name in _LAB_WAITS} | {
        "await_whole": _await_whole,
        "collect_garbage": _collect_garbage,
        "produce": _produce_with_timeout(vars(cls)["produce"]),
    }
    for name, member in members.items():
        setattr(cls, name, member)
    return cls


def _await_whole(lab: Any, **timeout: float) -> object:  # noqa: ANN401 (a class of a higher layer)
    warn("Lab.await_whole", "Lab.await_full_isr")
    return lab.await_full_isr(**timeout)


def _collect_garbage(lab: Any, broker: object, *, for_s: float) -> object:  # noqa: ANN401 (a class of a higher layer)
    warn("Lab.collect_garbage", "Lab.inject(GcPause(), broker, hold_s=…)")
    return lab.inject(importlib.import_module("faults.gc_pause").GcPause(), broker, hold_s=for_s)


def _with_timeout(wait: Callable[..., object]) -> Callable[..., object]:
    @functools.wraps(wait)
    def accept_timeout(lab: Any, *args: object, **keywords: object) -> object:  # noqa: ANN401 (a class of a higher layer)
        if "timeout_s" not in keywords:
            return wait(lab, *args, **keywords)
        warn(f"Lab.{wait.__name__}(timeout_s=)", "Lab.wait_until(…, timeout_s=)")
        timeout = {"timeout_s": keywords.pop("timeout_s")}
        # A copy, so that the timeout does not apply to waits in other threads.
        limited = copy.copy(lab)
        limited.wait_until = lambda *args, **given: lab.wait_until(*args, **(given | timeout))
        return wait(limited, *args, **keywords)

    return accept_timeout


def _produce_with_timeout(produce: Callable[..., object]) -> Callable[..., object]:
    @functools.wraps(produce)
    def accept_timeout(lab: Any, name: str, count: int, **how: object) -> object:  # noqa: ANN401 (a class of a higher layer)
        if "timeout_s" not in how:
            return produce(lab, name, count, **how)
        warn("Lab.produce(timeout_s=)", "Lab.producer().send(name, count, timeout_s=)")
        timeout_s = how.pop("timeout_s")
        return lab.producer(**how).send(name, count, timeout_s=timeout_s)

    return accept_timeout
