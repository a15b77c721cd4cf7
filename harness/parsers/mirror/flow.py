"""Which keys of a file for connect-mirror-maker.sh reach a flow, as in Kafka's MirrorMakerConfig.

Addresses and logins spread further there, but a run uses none of the user's.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from itertools import permutations

from harness.parsers.mirror.keys import FIRST_CLIENT_PREFIXES, Release, declared_names

Routes = dict[str, str]
"""By the name of a setting, the key of the file that gives its value."""

_OF_EVERY_WORKER = (
    "offset.storage",
    "config.storage",
    "status.storage",
    "key.converter",
    "value.converter",
    "header.converter",
    "task",
    "worker",
)
_POLICY, _FIRST_POLICY_PREFIX = "replication.policy", (3, 0)
_FIRST_OPTIONAL_HERDER = (2, 7, 1)
_CLIENTS = "consumer", "producer", "admin"


@dataclass(frozen=True, kw_only=True)
class Flow:
    """The settings that one release gives the worker and the connectors of `source->target`."""

    properties: Mapping[str, str]
    source: str
    target: str
    release: Release

    def __str__(self) -> str:
        return f"{self.source}->{self.target}"

    @cached_property
    def worker(self) -> Routes:
        return self._after(f"{self.target}.") | self._starting(*_OF_EVERY_WORKER, *self._policy)

    @cached_property
    def connector(self) -> Routes:
        routes = {key: key for key in declared_names(self.release) & self.properties.keys()}
        routes |= self._starting(*self._policy)
        for side, alias in (("source", self.source), ("target", self.target)):
            for name, key in self._after(f"{alias}.").items():
                is_client = name.startswith(_CLIENTS) and self.release >= FIRST_CLIENT_PREFIXES
                routes[f"{side}.{name}" if is_client else f"{side}.cluster.{name}"] = key
        return routes | self._after(f"{self}.")

    @cached_property
    def consumer(self) -> Routes:
        """Those of the consumer that reads the source."""
        routes = _stripped(self.connector, "consumer.")
        if self.release < FIRST_CLIENT_PREFIXES:
            return {name: key for name, key in routes.items() if name != "auto.offset.reset"}
        return routes | _stripped(self.connector, "source.consumer.")

    @cached_property
    def producer(self) -> Routes:
        """Those of the producer that writes the copies. Offset syncs have another one."""
        return _stripped(self.worker, "producer.") | _stripped(self.connector, "producer.override.")

    def value(self, routes: Routes, name: str, default: str = "") -> str:
        return self.properties[routes[name]].strip() if name in routes else default

    def is_true(self, name: str, *, default: bool) -> bool:
        """Return a switch of the connectors."""
        return self.value(self.connector, name, str(default)).lower() == "true"

    @property
    def has_worker(self) -> bool:
        """A worker also starts for the heartbeats of a flow that is not enabled."""
        heartbeats = "emit.heartbeats.enabled"
        switches = (
            self.properties.get(f"{self}.enabled", ""),
            self.properties.get(f"{self}.{heartbeats}", self.properties.get(heartbeats, "true")),
        )
        return self.release < _FIRST_OPTIONAL_HERDER or "true" in map(str.lower, switches)

    @property
    def is_enabled(self) -> bool:
        return self.has_worker and self.is_true("enabled", default=False)

    @property
    def _policy(self) -> tuple[str, ...]:
        return (_POLICY,) if self.release >= _FIRST_POLICY_PREFIX else ()

    def _after(self, prefix: str) -> Routes:
        return _stripped({key: key for key in self.properties}, prefix)

    def _starting(self, *prefixes: str) -> Routes:
        # These releases miss a key that is the whole prefix, such as `key.converter`.
        misses = (3, 5) <= self.release < (3, 7, 2) or self.release == (3, 8, 0)
        return {
            key: key
            for key in self.properties
            if key.startswith(prefixes) and not (misses and key in prefixes)
        }


def aliases(properties: Mapping[str, str]) -> list[str]:
    return [*dict.fromkeys(filter(None, items(properties.get("clusters", ""))))]


def items(value: str) -> list[str]:
    """Split a value of Kafka's type LIST."""
    return re.split(r"\s*,\s*", value.strip()) if value.strip() else []


def flows(properties: Mapping[str, str], release: Release) -> list[Flow]:
    """Return one for each ordered pair of clusters, in the order of their `enabled` keys."""
    places = {key: number for number, key in enumerate(properties)}
    pairs = (
        Flow(properties=properties, source=source, target=target, release=release)
        for source, target in permutations(aliases(properties), 2)
    )
    return sorted(pairs, key=lambda flow: places.get(f"{flow}.enabled", len(places)))


def _stripped(routes: Routes, prefix: str) -> Routes:
    return {
        name.removeprefix(prefix): key for name, key in routes.items() if name.startswith(prefix)
    }
