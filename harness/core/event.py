"""The protocol and registry of cluster events that a plan's step can wait for."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Literal, Protocol, runtime_checkable

from harness.core.support.registry import Registry
from harness.core.view import View

Need = Literal["controller", "committed", "groups", "transactions", "hits"]
"""State that is polled only if an event needs it. Partitions and brokers are always polled."""


@runtime_checkable
class Event(Protocol):
    """A change in a cluster: a frozen dataclass whose fields are parameters.

    Optional class variables: `needs`, the extra state to poll, and `topics`, the topics to watch in
    addition to the field `topic`.
    """

    def happens(self, before: View, after: View) -> bool:
        """Return whether the event occurred between two views of the cluster."""


@dataclass(slots=True, kw_only=True)
class Awaited:
    """An awaited event. `came_ns` is when it was observed (monotonic clock), or None until then."""

    event: Event
    came_ns: int | None = None


def needs_of(event: Event) -> frozenset[Need]:
    needs: frozenset[Need] = getattr(event, "needs", frozenset())
    return needs


def topics_of(event: Event) -> frozenset[str]:
    topics: frozenset[str] = getattr(event, "topics", frozenset())
    topic: str | None = getattr(event, "topic", None)
    return topics if topic is None else topics | {topic}


EVENTS: Registry[Callable[..., Event]] = Registry("event", "faults.scheduling", is_replaceable=True)
event = EVENTS.register
