"""Draw the settings and faults of a lane, and leave some of them out again."""

from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from random import Random
from typing import Any, get_args

from faults.client_faults import ClientFaults
from faults.client_outage import ClientOutage
from faults.error_sweep import ErrorSweep
from faults.handshake_failure import HandshakeFailure
from faults.scheduling.targets import AllBrokers
from faults.support.chain_links import KINDS, drawn_chain, links_of
from harness.core.errors import UsageError
from harness.core.fault import Fault
from harness.core.scenario import Scenario, Step, step_json
from harness.core.settings.record import RunSettings, settings, with_workload_fields
from harness.core.support.registry import registered_name
from harness.core.workload_hooks import workload_hooks
from harness.parsers.client_overrides import Side, parse_overrides
from harness.security.access import has_client_tls
from kafka_chaos.campaigns.lanes.choices import APPLICATION, CLIENT_KEYS, CONTRACT, LOADS, SHORT
from kafka_chaos.configuration.client_settings import with_producer_keys
from kafka_chaos.configuration.configure import MakeScenario
from kafka_chaos.configuration.descriptions import parse_steps
from kafka_chaos.configuration.setting_text import BY_FIELD, write_value

SCENARIO = "lane"
_OTHER_CLUSTERS = ("compose", "bootstrap", "kubernetes")
_SESSION, _MAX_POLL = "session.timeout.ms", "consumer max.poll.interval.ms"
_BASE = {
    "rate_per_s": 4.0,
    "consumer fetch.max.wait.ms": 500,
    _MAX_POLL: 20_000,
    "consumer auto.commit.interval.ms": 400,
}
"""A light load, and a limit for a stuck member that fits into a lane.

Automatic commits must not come faster than the followers fetch, or they queue up without end.
"""
_SHARES = (0.1, 0.25, 0.4)
"""Each lane draws how likely it is to have any one setting."""
_OFTEN = {
    "idempotence": 0.45, "acks": 0.15, "await_sends": 0.3, "assignor": 0.65, "commits": 0.6,
    "client_defaults": 0.08, "security": 0.3,
    "static_members": 0.15, "mixed_protocols": 0.1, "freeze_members": 0.15,
}  # fmt: skip
_HOLD_S, _OUTAGE_S = (7.0, 12.0), 5.0
_GROUP_OUTAGE_S = 16.0
"""Long enough for a member to come or go, and for the rebalance that follows."""
_QUIET_S, _GROUP_QUIET_S = 2.0, 12.0
"""A fault excuses much of what a group does, until a session after its end."""
_OUTAGE_SHARE, _SWEEP_SHARE, _SILENCE_SHARE = 0.5, 0.2, 0.1
_TLS_SILENCE_SHARE = 0.6
"""A handshake with TLS has code of its own, which the library's request timeout may not cover."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Design:
    """What one lane has, beyond the user's settings. `choices` are named as in `choices.py`."""

    workload: str
    choices: Mapping[str, Any]
    steps: tuple[Step, ...]

    @property
    def faults(self) -> list[str]:
        """The kinds of its faults. Each kind of link counts as one."""
        kinds = (kind for step in self.steps for kind in _kinds(step.fault))
        return sorted(set(kinds))

    @property
    def parts(self) -> list[str]:
        return [*self.choices, *self.faults]

    @property
    def imitated(self) -> list[str]:
        return [kind for kind in self.faults if kind not in KINDS or KINDS[kind].is_imitated]

    def only(self, parts: Collection[str]) -> "Design":
        steps = (_only(step, parts) for step in self.steps)
        choices = {name: value for name, value in self.choices.items() if name in parts}
        return replace(self, choices=choices, steps=tuple(filter(None, steps)))

    def flags(self) -> list[str]:
        """Return its settings as a command line has them."""
        flags = [f"--workload {self.workload}"]
        for name, value in self.choices.items():
            side, _, key = name.partition(" ")
            setting = BY_FIELD[f"{side}_config" if key else name]
            flags.append(
                f"{setting.flag} {f'{key}={value}' if key else write_value(setting, value)}"
            )
        return flags

    def document(self) -> dict[str, Any]:
        steps = list(map(step_json, self.steps))
        return {
            "workload": self.workload,
            "choices": list(map(list, self.choices.items())),
            "steps": steps,
        }

    @classmethod
    def read(cls, document: Mapping[str, Any]) -> "Design":
        steps = parse_steps(document["steps"]) or ()
        return cls(workload=document["workload"], choices=dict(document["choices"]), steps=steps)


def _kinds(fault: Fault) -> list[str]:
    if isinstance(fault, ClientFaults):
        return [link.kind for link in links_of(fault.chain)]
    if isinstance(fault, ClientOutage):
        return ["a broker down" if fault.offline_partition is None else "a partition offline"]
    return [registered_name(fault)]


def _only(step: Step, kinds: Collection[str]) -> Step | None:
    if not isinstance(step.fault, ClientFaults):
        return step if _kinds(step.fault)[0] in kinds else None
    chain = " ".join(str(link) for link in links_of(step.fault.chain) if link.kind in kinds)
    return replace(step, fault=replace(step.fault, chain=chain)) if chain else None


@dataclass(frozen=True, slots=True)
class Designer:
    """The user's `given` settings take precedence over those of any design."""

    make: MakeScenario
    given: RunSettings

    def settings(self, design: Design) -> RunSettings:
        values = {**_BASE, **LOADS[design.workload], **design.choices}
        own = settings(
            scenario=SCENARIO,
            steps=design.steps,
            workload_name=design.workload,
            # An isolated controller still elects leaders while a broker is down.
            controllers=None if self.given.has(*_OTHER_CLUSTERS) else 1,
            **{name: value for name, value in values.items() if name in BY_FIELD},
        )
        unnamed = {n: value for n, value in values.items() if n not in BY_FIELD and " " not in n}
        given = with_producer_keys(self.given).without("scenario", "workload_name")
        of_user = parse_overrides("consumer", given.get("consumer_config") or ())
        values[_MAX_POLL] = max(int(values[_MAX_POLL]), int(of_user.get(_SESSION, 0)))
        merged = with_workload_fields(own, unnamed) | given
        for side in get_args(Side):
            keys = (name.partition(" ") for name in values if name.startswith(f"{side} "))
            pairs = parse_overrides(side, ((k, str(values[f"{side} {k}"])) for _, _, k in keys))
            pairs |= parse_overrides(side, given.get(f"{side}_config") or ())
            merged = merged.replace(**{f"{side}_config": tuple(pairs.items()) or None})
        return merged

    def scenario(self, design: Design) -> Scenario:
        return self.make(self.settings(design))

    def workloads(self) -> list[str]:
        """Return those that can run. Raises UsageError if none can."""
        usable, wanted = [], self.given.workload_name
        for name in [wanted] if wanted else LOADS:
            try:
                self.scenario(Design(workload=name, choices={}, steps=()))
            except UsageError as error:
                refused = error
            else:
                usable.append(name)
        if not usable:
            raise refused
        return usable

    def draw(self, random: Random, workload: str) -> Design:
        design = self.fitted(Design(workload=workload, choices=self._choices(random), steps=()))
        return replace(design, steps=tuple(_steps(random, self.scenario(design))))

    def _choices(self, random: Random) -> dict[str, Any]:
        # Nothing is known of the settings that a custom client takes.
        is_custom, share = self.given.has("client_cmd"), random.choice(_SHARES)
        tables = {
            "client_defaults": (True,),
            "security": ("ssl",),
            **CONTRACT,
            **APPLICATION,
            **CLIENT_KEYS,
        }
        drawn = {
            name: random.choice(values)
            for name, values in (APPLICATION if is_custom else tables).items()
            if random.random() < _OFTEN.get(name, share)
        }
        if random.random() < 0.5 and not is_custom:
            drawn |= {name: random.choice(values) for name, values in SHORT.items()}
        given = with_producer_keys(self.given)
        if given.has(*_OTHER_CLUSTERS):
            drawn.pop("security", None)
        return {n: drawn[n] for n in tables if n in drawn and not (n in BY_FIELD and given.has(n))}

    def fitted(self, design: Design) -> Design:
        """Leave out each choice that the library, the workload or an earlier choice excludes."""
        with suppress(UsageError):
            self.scenario(design)
            return design
        kept: dict[str, Any] = {}
        for name, value in design.choices.items():
            with suppress(UsageError):
                self.scenario(replace(design, choices={**kept, name: value}, steps=()))
                kept[name] = value
        return replace(design, choices=kept)


def _steps(random: Random, scenario: Scenario) -> Iterator[Step]:
    """Yield chains with quiet periods between them. Some lanes also have a fault that lasts."""
    hooks, duration_s = workload_hooks(scenario.workload), scenario.duration_s
    partitions = scenario.workload.topics(scenario.contract)[0].partitions
    others: list[Fault] = []
    if random.random() < _OUTAGE_SHARE:
        # A transaction, or a producer that awaits its sends, stops at the offline partition.
        goes_on = (
            scenario.workload.clients(scenario.contract)[0].settings.get("await_sends") is False
        )
        is_offline = goes_on and partitions > 1 and random.random() < 0.5
        offline = ClientOutage(offline_partition=random.randrange(partitions))
        others.append(
            offline if is_offline else ClientOutage(alias=random.randrange(min(3, partitions)))
        )
    if random.random() < _SWEEP_SHARE and scenario.contract.idempotent:
        others.append(ErrorSweep(errors=random.choice(("sequence", "all"))))
    has_tls = has_client_tls(scenario.cluster)
    if random.random() < (_TLS_SILENCE_SHARE if has_tls else _SILENCE_SHARE):
        others.append(HandshakeFailure(how="silence"))
    at_s = 1.0
    while (left_s := duration_s - at_s) >= min(_OUTAGE_S, duration_s / 2):
        hold_s = round(min(random.uniform(*_HOLD_S), left_s - 0.1), 1)
        fault: Fault = ClientFaults(drawn_chain(random, hold_s), random.randrange(1000))
        if others and at_s > 1:
            fault, hold_s = others.pop(), min(hold_s, _OUTAGE_S)
            if hooks.membership and isinstance(fault, ClientOutage):
                hold_s = round(min(_GROUP_OUTAGE_S, left_s - 0.1), 1)
        yield Step(at_s=round(at_s, 1), fault=fault, target=AllBrokers(), hold_s=hold_s)
        at_s += hold_s + (_GROUP_QUIET_S if hooks.membership else _QUIET_S)
