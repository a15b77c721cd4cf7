"""The definition of a failpoint, and its validation.

docs/reference/failpoints.md describes the keys.
"""

import difflib
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any, Literal, get_args

from harness.core.deployment.spec import Metadata
from harness.core.errors import UsageError
from harness.core.version import Versions, numbers

Role = Literal[
    "replica", "leader", "follower", "controller", "group_coordinator", "transaction_coordinator"
]
"""What a node must be to reach a point."""
Trigger = Literal[
    "time", "writes", "transactions", "offset_commits", "compaction", "restart", "event"
]
"""What makes a node reach a point. An "event", such as an election, needs another fault."""
Place = tuple[str | int, ...]

_NAME = r"[a-z][a-z0-9_]{0,63}"
_IDENTIFIER = r"[A-Za-z_$][\w$]*"
_VERSION = (r"\d+(\.\d+){0,3}", "a version such as 3.9")
_LINE = (r"[^\x00-\x1f]+", "one line of text")
_SITE_KEYS: Mapping[str, tuple[str, str]] = {
    "class": (rf"{_IDENTIFIER}(\.{_IDENTIFIER})+", "a class name with its package"),
    "method": (rf"({_IDENTIFIER}|<init>)(\([\w$., \[\]]*\))?", "a name, or name(Type, Type)"),
    "at": ("entry|exit", "entry or exit"),
    "since": _VERSION,
    "before": _VERSION,
    "metadata": ("kraft|zookeeper", "kraft or zookeeper"),
    "condition": _LINE,
    "caller": (r"[\w$.]+(\|[\w$.]+)*", "a method name, or several separated by |"),
    "partition": _LINE,
    "remember": _LINE,
}
"""The pattern of each value, and its description for errors."""
_SELECTING_KEYS = ("since", "before", "metadata")
_POINT_KEYS = ("meaning", "sites", "role", "reached_by", "event", "io_error", "broker_config")


class InvalidDefinition(UsageError):
    """A mistake in a definition. `place` is the path of keys to it, from the point's name."""

    def __init__(self, place: Place, message: str) -> None:
        super().__init__(message)
        self.place = place


@dataclass(frozen=True, slots=True, kw_only=True)
class Site:
    """Where a point is in some versions. `rule` has the keys that the fault agent needs."""

    versions: Versions
    metadata: str | None
    rule: Mapping[str, str]


@dataclass(frozen=True, slots=True, kw_only=True)
class Failpoint:
    """A named point in the broker's code.

    Attributes:
        event: for `reached_by="event"`, a noun phrase such as "a change of leader".
        io_error: the point is a disk operation inside Kafka's handler for IOException.
        broker_config: broker properties that make a short run reach the point.
    """

    name: str
    meaning: str
    sites: tuple[Site, ...]
    role: Role
    reached_by: Trigger
    event: str
    io_error: bool
    broker_config: Mapping[str, str]

    def sites_in(self, kafka: str, metadata: Metadata | None) -> tuple[Site, ...]:
        """Return the sites in a version; None stands for either metadata mode."""
        return tuple(
            site
            for site in self.sites
            if kafka in site.versions and (metadata is None or site.metadata in (None, metadata))
        )

    @property
    def has_partition(self) -> bool:
        """Whether every site names the partition that it works on."""
        return all("partition" in site.rule for site in self.sites if "remember" not in site.rule)

    @property
    def availability(self) -> str:
        """Where the point exists, such as "0.11 and later"; empty if everywhere."""
        since = min((site.versions.since for site in self.sites), key=numbers)
        ends = [site.versions.before for site in self.sites]
        versions = Versions(since=since, before=max(ends, key=numbers) if all(ends) else "")
        modes = {site.metadata for site in self.sites}
        parts = [str(versions)] if versions != Versions() else []
        parts += ["KRaft"] * (modes == {"kraft"}) + ["ZooKeeper mode"] * (modes == {"zookeeper"})
        return ", ".join(parts)

    @property
    def summary(self) -> str:
        """The meaning, followed by what limits its use."""
        needs = f"needs {self.event}" if self.event else ""
        notes = "; ".join(filter(None, [self.availability, needs, "I/O errors" * self.io_error]))
        return f"{self.meaning} [{notes}]" if notes else self.meaning


def parse_failpoint(name: object, document: object) -> Failpoint:
    """Return a validated point, or raise InvalidDefinition."""
    if not isinstance(name, str) or not re.fullmatch(_NAME, name):
        raise InvalidDefinition(
            (str(name),), f"{name!r} is not a failpoint name: use lower case, digits and _."
        )
    place: Place = (name,)
    given = _mapping(document, place, f"The failpoint {name}", _POINT_KEYS, ("meaning", "sites"))
    sites, config = given["sites"], given.get("broker_config", {})
    if not isinstance(sites, list | tuple) or not sites:
        raise InvalidDefinition((*place, "sites"), "sites must be a list of one or more sites.")
    if not isinstance(given.get("io_error", False), bool):
        raise InvalidDefinition((*place, "io_error"), "io_error must be true or false.")
    if not isinstance(config, Mapping) or not all(isinstance(key, str) for key in config):
        raise InvalidDefinition(
            (*place, "broker_config"), "broker_config must map broker properties to values."
        )
    return Failpoint(
        name=name,
        meaning=_text(given, place, "meaning", _LINE),
        sites=tuple(_site(site, (*place, "sites", number)) for number, site in enumerate(sites)),
        role=_choice(given, place, "role", Role, default="replica"),
        reached_by=_choice(given, place, "reached_by", Trigger, default="event"),
        event=_text(given, place, "event", _LINE) if "event" in given else "",
        io_error=given.get("io_error", False),
        broker_config={key: _text(config, (*place, "broker_config"), key, _LINE) for key in config},
    )


def _site(document: object, place: Place) -> Site:
    given = _mapping(document, place, "A site", _SITE_KEYS, ("class", "method"))
    values = {key: _text(given, place, key, _SITE_KEYS[key]) for key in given}
    try:
        versions = Versions(since=values.get("since", ""), before=values.get("before", ""))
    except UsageError as error:
        raise InvalidDefinition((*place, "before"), str(error)) from error
    rule = {key: value for key, value in values.items() if key not in _SELECTING_KEYS}
    if "caller" in rule:
        rule["caller"] = "|".join(map(re.escape, rule["caller"].split("|")))
    return Site(versions=versions, metadata=values.get("metadata"), rule=rule)


def _mapping(
    document: object, place: Place, what: str, known: Collection[str], required: Collection[str]
) -> Mapping[str, Any]:
    if not isinstance(document, Mapping):
        raise InvalidDefinition(place, f"{what} must be a mapping with {' and '.join(required)}.")
    for key in document:
        if key not in known:
            similar = difflib.get_close_matches(str(key), known, n=1)
            hint = f" Did you mean {similar[0]}?" if similar else ""
            raise InvalidDefinition(
                (*place, str(key)), f"{what} has no {key}.{hint} It has {', '.join(known)}."
            )
    if missing := [key for key in required if key not in document]:
        raise InvalidDefinition(place, f"{what} needs its {' and its '.join(missing)}.")
    return document


def _text(given: Mapping[str, Any], place: Place, key: str, form: tuple[str, str]) -> str:
    value = given[key]
    text = str(value).lower() if isinstance(value, bool) else str(value).strip()
    if not isinstance(value, str | int | float) or not re.fullmatch(form[0], text):
        raise InvalidDefinition((*place, key), f"{key} must be {form[1]}, not {value!r}.")
    return text


def _choice(given: Mapping[str, Any], place: Place, key: str, kind: object, *, default: str) -> Any:  # noqa: ANN401 (a member of the Literal)
    choices = get_args(kind)
    form = ("|".join(choices), f"one of {', '.join(choices)}")
    return _text(given, place, key, form) if key in given else default
