"""Injections: deliberate changes to a copy of a run that the verifier must detect."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

from harness.core.support.registry import Registry
from verifiers.run_folder.folder import TopicPartition
from verifiers.self_test.run_contents import AnomalyRow, Record
from verifiers.self_test.run_copy import RunCopy


def violation_at(
    anomaly: str,
    tp: TopicPartition,
    offset: int | None = None,
    value: int | None = None,
    process: int | None = None,
    **more: Any,  # noqa: ANN401  (the other attributes)
) -> AnomalyRow:
    topic, partition = tp
    return AnomalyRow(
        anomaly=anomaly,
        topic=topic,
        partition=partition,
        offset=offset,
        value=value,
        process=process,
        **more,
    )


def violation_of(anomaly: str, record: Record, **more: Any) -> AnomalyRow:  # noqa: ANN401  (as above)
    """Return a violation at a record's offset, attributed to its producer by default."""
    return replace(
        violation_at(anomaly, record.topic_partition, record.offset, record.value, record.process),
        **more,
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class InjectedChange:
    """The change that an injection made to the copy.

    `violations` are what verification must find in addition to the run's own anomalies. They are
    empty if the injection removes evidence.
    """

    description: str
    violations: tuple[AnomalyRow, ...] = ()


def injected(description: str, *violations: AnomalyRow) -> InjectedChange:
    return InjectedChange(description=description, violations=violations)


InjectionFunction = Callable[[RunCopy], InjectedChange]


@dataclass(frozen=True, slots=True, kw_only=True)
class Injection:
    """One way to cause an anomaly (`checker` is set) or to remove evidence (`rule` is set).

    `name` is that checker or adequacy rule, with a suffix in parentheses if it has several
    injections. `apply` changes a copy, or raises NotInjectable if the run has nothing to change.
    It is skipped in a run that does not use its `feature` (verifiers/facts/features/).
    """

    name: str
    checker: str = ""
    rule: str = ""
    feature: str = ""
    apply: InjectionFunction

    @property
    def subject(self) -> str:
        """The checker or rule under test."""
        return self.checker or self.rule


INJECTIONS: Registry[Injection] = Registry("injection", "verifiers.self_test.injections")


def injection(
    checker: str = "", kind: str = "", *, rule: str = "", feature: str = ""
) -> Callable[[InjectionFunction], InjectionFunction]:
    """Register a function as an injection that `checker` must find, or that must break `rule`.

    `kind` distinguishes the injections of one checker or rule; one of them may omit it.
    """
    subject = checker or rule
    name = f"{subject} ({kind})" if kind else subject

    def decorate(apply: InjectionFunction) -> InjectionFunction:
        INJECTIONS.register(name)(
            Injection(name=name, checker=checker, rule=rule, feature=feature, apply=apply)
        )
        return apply

    return decorate
