"""The doctor tries, repairs what it may, and says what is missing and what that costs."""

import threading
from collections.abc import Callable
from dataclasses import dataclass, field

import pytest

from harness.core.errors import EnvironmentBroken, WaitTimeout
from harness.core.support.progress import Say
from harness.core.version import DEFAULT_KAFKA
from harness.provision import doctor, images
from harness.provision.doctor import Check, checks, examine


@dataclass
class Machine:
    """A thing that works or not, and counts how often it was tried and repaired."""

    works: bool = True
    reparable: bool = True
    tries: int = 0
    repairs: int = 0
    said: list[str] = field(default_factory=list)

    def attempt(self, _: Say) -> str:
        self.tries += 1
        if not self.works:
            raise EnvironmentBroken("it is not there")
        return "version 7"

    def repair(self, _: Say) -> None:
        self.repairs += 1
        if not self.reparable:
            raise EnvironmentBroken("that needs root")
        self.works = True

    def say(self, line: str) -> None:
        self.said.append(line)


def _check(
    machine: Machine,
    name: str = "engine",
    needs: tuple[str, ...] = (),
    *,
    quick: bool = False,
    repair: Callable[[Say], None] | None = None,
) -> Check:
    return Check(
        name=name,
        cost="no cluster",
        remedy="install it",
        attempt=machine.attempt,
        repair=repair,
        needs=needs,
        quick=quick,
    )


def test_a_passed_check_prints_one_line() -> None:
    machine = Machine()

    findings = examine([_check(machine)], fix=False, say=machine.say)

    assert [finding.ok for finding in findings] == [True]
    assert machine.said == ["ok       engine: version 7"]


def test_a_failed_check_prints_its_impact_and_fix() -> None:
    machine = Machine(works=False)

    findings = examine([_check(machine)], fix=False, say=machine.say)

    assert not findings[0].ok
    assert "it is not there" in machine.said[0]
    assert "no cluster" in machine.said[0]
    assert "install it" in machine.said[0]


def test_nothing_is_repaired_without_fix() -> None:
    machine = Machine(works=False)

    examine([_check(machine, repair=machine.repair)], fix=False, say=machine.say)

    assert machine.repairs == 0


def test_a_check_is_repeated_after_its_repair() -> None:
    machine = Machine(works=False)

    findings = examine([_check(machine, repair=machine.repair)], fix=True, say=machine.say)

    assert findings[0].ok
    assert (machine.tries, machine.repairs) == (2, 1)


def test_a_repair_that_fails_is_reported_together_with_the_first_reason() -> None:
    machine = Machine(works=False, reparable=False)

    findings = examine([_check(machine, repair=machine.repair)], fix=True, say=machine.say)

    assert "it is not there" in findings[0].detail
    assert "that needs root" in findings[0].detail


def test_a_wait_that_ends_is_a_finding_and_no_crash() -> None:
    def attempt(_: Say) -> str:
        raise WaitTimeout("Waited 11 s for a lease.")

    check = Check(name="agent", cost="no fault", remedy="none", attempt=attempt)

    findings = examine([check], fix=False, say=lambda _: None)

    assert findings[0].detail == "Waited 11 s for a lease."


def test_a_check_is_skipped_if_its_prerequisite_failed() -> None:
    broken, other = Machine(works=False), Machine()

    findings = examine(
        [_check(broken), _check(other, "images", needs=("engine",))], fix=False, say=broken.say
    )

    assert not findings[1].ok
    assert other.tries == 0
    assert "it needs engine" in findings[1].detail


def test_a_slow_check_that_passed_before_is_skipped() -> None:
    slow, fast = Machine(), Machine()
    trusted = {"spark": "version 6", "engine": "version 6"}

    findings = examine(
        [_check(slow, "spark"), _check(fast, "engine", quick=True)],
        fix=False,
        say=slow.say,
        trusted=trusted,
    )

    assert (slow.tries, fast.tries) == (0, 1)
    assert [finding.detail for finding in findings] == ["version 6", "version 7"]
    assert [each.line().endswith("(tried before)") for each in findings] == [True, False]


def test_everything_that_is_needed_is_tried_earlier() -> None:
    seen: set[str] = set()

    for check in checks():
        assert set(check.needs) <= seen, check.name
        seen.add(check.name)


def test_the_images_of_the_versions_that_are_named_are_built_as_well(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    built: list[str] = []

    def build(kafka: str, *, say: Say) -> str:
        built.append(kafka)
        return f"broker:{kafka}"

    monkeypatch.setattr(images, "ensure_broker_image", build)
    monkeypatch.setattr(images, "ensure_agent_image", lambda *, say: "agent")
    wanted = ("0.10.2.2", DEFAULT_KAFKA)
    (check,) = (check for check in checks(wanted) if check.name == "images")

    detail = check.attempt(print)

    assert sorted(built) == ["0.10.2.2", DEFAULT_KAFKA]
    assert detail == f"broker:{DEFAULT_KAFKA}, broker:0.10.2.2, agent"


def test_a_class_archive_that_could_not_be_built_is_tried_again(monkeypatch, tmp_path):
    machine, archive = Machine(works=False), checks()[-1]
    monkeypatch.setattr(doctor, "checks", lambda _: [archive])
    monkeypatch.setattr(doctor, "run_checked", lambda *_, **__: machine.attempt(print))
    monkeypatch.setattr(doctor, "_fingerprint", lambda: "unchanged")
    monkeypatch.setattr(doctor, "cache_folder", lambda: tmp_path)

    for works in (False, True, True):
        machine.works = works
        (result,) = doctor.diagnose(fix=False, quick=True, say=machine.say)
        assert result.ok

    assert (machine.tries, result.cached) == (2, True)


def test_independent_checks_overlap_and_a_slow_one_prints_its_step(monkeypatch):
    monkeypatch.setattr(doctor, "_REPORT_AFTER_S", 0)
    both, printed, lines = threading.Barrier(2, timeout=30), threading.Event(), []

    def attempt(_):
        both.wait()
        return str(printed.wait(30))

    def say(line):
        lines.append(line)
        if line.startswith("step 2 of 2: Java, ") and "(usually 10 s the first time)" in line:
            printed.set()

    steps = [Check(name=name, cost="", remedy="", attempt=attempt) for name in ("engine", "Java")]

    assert [each.detail for each in examine(steps, fix=False, say=say)] == ["True", "True"], lines
