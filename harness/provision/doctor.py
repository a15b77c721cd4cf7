"""Check that this machine has everything that a run needs, and optionally install it."""

import json
import re
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from harness.core.errors import EnvironmentBroken, WaitTimeout
from harness.core.support.progress import Say
from harness.core.version import DEFAULT_KAFKA
from harness.host.cache import cache_folder
from harness.host.java import find_java
from harness.provision import engine, images, install
from harness.provision.agent_check import try_agent
from harness.provision.message_definitions import JARS, definitions_file
from harness.provision.programs import in_parallel, last_error_line, run, run_checked
from harness.provision.route_check import try_routes

_SPARK_S = 600
_ARCHIVE_S = 900
_REPORT_AFTER_S, _REPORT_EVERY_S = 2.0, 30.0
_ONE_REPAIR = threading.Lock()
"""apt cannot update its lists twice at once."""
_NO_ARCHIVE = "none, so each verification takes a few seconds longer"

_SPARK_SCRIPT = """
import os
os.environ.setdefault("SPARK_LOCAL_HOSTNAME", "localhost")
from pyspark.sql import SparkSession
session = (SparkSession.builder.master("local[1]").config("spark.ui.enabled", "false")
           .config("spark.driver.bindAddress", "127.0.0.1").config("spark.driver.host", "127.0.0.1")
           .getOrCreate())
print("counted", session.range(10).count(), "with", session.version)
session.stop()
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckResult:
    """The result of a `Check`. `detail` is what was observed, or the reason for the failure."""

    name: str
    ok: bool
    detail: str
    cost: str
    remedy: str
    cached: bool = False

    def line(self) -> str:
        if self.ok:
            return f"ok       {self.name}: {self.detail}{' (tried before)' * self.cached}"
        return (
            f"missing  {self.name}: {self.detail}\n"
            f"         impact: {self.cost}\n         fix: {self.remedy}"
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Check:
    """One requirement.

    Attributes:
        cost: what is impossible without it.
        attempt: returns what it observed, or raises EnvironmentBroken.
        needs: the checks that must pass first.
        quick: run it even if it passed before.
        usual_s: its duration with the repair, on a bare machine with two cores.
    """

    name: str
    cost: str
    remedy: str
    attempt: Callable[[Say], str]
    repair: Callable[[Say], None] | None = None
    needs: tuple[str, ...] = ()
    quick: bool = False
    usual_s: int = 10


def diagnose(
    *, fix: bool, quick: bool, say: Say, versions: Sequence[str] = ()
) -> tuple[CheckResult, ...]:
    """Run all checks, and build the images of `versions` as well as the default one.

    `fix` installs or starts what is missing. `quick` skips slow checks that have passed with the
    same engine, images and Java.
    """
    known = _load_passed() if quick else {}
    results = examine(checks(versions), fix=fix, say=say, trusted=known)
    if all(result.ok for result in results):
        _store_passed(results)
    return results


def checks(versions: Sequence[str] = ()) -> tuple[Check, ...]:
    """Return the checks in dependency order."""
    return (
        Check(
            name="Docker engine",
            cost="no cluster can be started; `verify`, `report` and `plan` work without it",
            remedy="start it (systemctl start docker); if there is none, apt-get install "
            "--no-remove docker.io, and on Debian 13 also docker-cli",
            attempt=_try_engine,
            usual_s=30,
            repair=lambda say: install.provide_engine(say=say),
            quick=True,
        ),
        Check(
            name="Compose v2",
            cost="no cluster can be started",
            remedy="the package docker-compose-v2 (Ubuntu), docker-compose-plugin (Docker's own "
            "repository) or Debian 13's docker-compose",
            attempt=_try_compose,
            repair=lambda say: install.provide_compose(say=say),
            needs=("Docker engine",),
            quick=True,
        ),
        Check(
            name="message definitions",
            cost="no run can start; `verify`, `report` and `plan` work without them",
            remedy="see the message above; the download needs Maven Central",
            attempt=_try_definitions,
            quick=True,
        ),
        Check(
            name="images",
            cost="no cluster can be started, except with custom images",
            remedy="see the message above; a build needs Maven Central and a Debian mirror",
            attempt=lambda say: _try_images(versions, say),
            usual_s=130,
            repair=lambda say: install.provide_debootstrap(say=say),
            needs=("Docker engine", "message definitions"),
            quick=True,
        ),
        Check(
            name="fault agent",
            cost="no fault can be injected",
            remedy="an engine that grants NET_ADMIN, SYS_ADMIN and SYS_PTRACE and the host's pid "
            "namespace (not a rootless one), and a kernel with iptables' filter table",
            attempt=lambda _: try_agent(images.agent_image()),
            needs=("images",),
        ),
        Check(
            name="routes",
            cost="no client can reach a cluster",
            remedy="an engine that can publish ports on 127.0.0.1 and run a container on its "
            "host's network, and no firewall between that host and its containers",
            attempt=lambda _: try_routes(images.agent_image()),
            needs=("images",),
        ),
        Check(
            name="Java",
            cost="no run can be verified; clusters and faults still work",
            remedy="apt-get install openjdk-17-jre-headless or brew install openjdk@17, or set "
            "JAVA_HOME",
            attempt=_try_java,
            usual_s=30,
            repair=lambda say: install.provide_java(say=say),
        ),
        Check(
            name="Spark",
            cost="no run can be verified",
            remedy="a Java that PySpark accepts (17 or 21), and `pip install pyspark` again",
            attempt=_try_spark,
            usual_s=20,
            needs=("Java",),
        ),
        Check(
            name="Spark class archive",
            cost="each verification takes a few seconds longer",
            remedy="200 MB of free space in the cache folder",
            attempt=_try_archive,
            usual_s=70,
            needs=("Java", "Spark"),
        ),
    )


def examine(
    to_run: Sequence[Check], *, fix: bool, say: Say, trusted: dict[str, str] | None = None
) -> tuple[CheckResult, ...]:
    """Run and log each check as soon as those that it needs have ended.

    `trusted` holds the details of checks that passed before; they are skipped unless `quick`.
    """
    passed = {check.name: Future[bool]() for check in to_run}

    def step(number: int, check: Check) -> CheckResult:
        remedy, ok, cached = check.remedy, False, False
        try:
            failed = [name for name in check.needs if name in passed and not passed[name].result()]
            if failed:
                detail = f"skipped, because it needs {failed[0]}"
            elif trusted and check.name in trusted and not check.quick:
                ok, detail, cached = True, trusted[check.name], True
            else:
                with _reported(f"step {number} of {len(to_run)}", check, say):
                    ok, detail = _run_check(check, fix=fix, say=say)
        except engine.AccessDenied as error:
            detail, remedy = "this user may not open its socket", error.remedy
        except BaseException as error:
            passed[check.name].set_exception(error)
            raise
        result = CheckResult(
            name=check.name, ok=ok, detail=detail, cost=check.cost, remedy=remedy, cached=cached
        )
        try:
            say(result.line())
        finally:
            passed[check.name].set_result(ok)
        return result

    return tuple(in_parallel([partial(step, *each) for each in enumerate(to_run, 1)]))


@contextmanager
def _reported(step: str, check: Check, say: Say) -> Iterator[None]:
    """Print the step if it does not end at once, and then from time to time."""
    done, begin_s = threading.Event(), time.monotonic()

    def report() -> None:
        so_far = ""
        while not done.wait(_REPORT_EVERY_S if so_far else _REPORT_AFTER_S):
            so_far = f"{time.monotonic() - begin_s:.0f} s so far"
            say(f"{step}: {check.name}, {so_far} (usually {check.usual_s} s the first time)")

    thread = threading.Thread(target=report, name=step)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def _run_check(check: Check, *, fix: bool, say: Say) -> tuple[bool, str]:
    """Return whether a check passed, and its detail."""
    try:
        return True, check.attempt(say)
    except engine.AccessDenied:
        raise  # no installation can fix it
    except (EnvironmentBroken, WaitTimeout) as error:
        reason = str(error)
    if fix and check.repair is not None:
        say(f"fixing   {check.name}: {reason}")
        try:
            with _ONE_REPAIR:
                check.repair(say)
        except (EnvironmentBroken, WaitTimeout) as error:
            reason = f"{reason}\n         not fixed: {error}"
        else:
            return _run_check(check, fix=False, say=say)
    return False, reason


def _try_engine(_: Say) -> str:
    # Both the CLI and the API are needed, and Podman's CLI works without its API.
    process = run(["docker", "version"], timeout_s=engine.CALL_S)
    if process.returncode != 0:
        engine.reject_denied_access(process.stderr)
        raise EnvironmentBroken(f"Could not get the engine's version: {last_error_line(process)}")
    return str(engine.engine_info())


def _try_compose(_: Say) -> str:
    process = run(["docker", "compose", "version", "--short"], timeout_s=engine.CALL_S)
    version = process.stdout.strip().removeprefix("v") if process.returncode == 0 else ""
    parts = re.match(r"(\d+)\.(\d+)\.(\d+)", version)
    is_old = parts and tuple(map(int, parts.groups())) < install.MIN_COMPOSE
    if not version or is_old or not (parts or _has_inline_configs()):
        found = f"Compose {version}" if version else "no Compose plug-in"
        needed = ".".join(map(str, install.MIN_COMPOSE))
        raise EnvironmentBroken(f"the Docker CLI has {found}, and {needed} or later is needed")
    return version


def _has_inline_configs() -> bool:
    """Try the feature, for a build of Compose that has no version number."""
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        file.write("{name: a, services: {a: {image: a, configs: [a]}}, configs: {a: {content: a}}}")
        file.flush()
        command = ["docker", "compose", "--file", file.name, "config", "--quiet"]
        return run(command, timeout_s=engine.CALL_S).returncode == 0


def _try_definitions(_: Say) -> str:
    definitions_file()
    return f"of Kafka {' and '.join(JARS)}"


def _try_images(versions: Sequence[str], say: Say) -> str:
    # No network access is needed if all images exist.
    kafka_versions = dict.fromkeys((DEFAULT_KAFKA, *versions))
    brokers = [partial(images.ensure_broker_image, kafka, say=say) for kafka in kafka_versions]
    return ", ".join(in_parallel([*brokers, partial(images.ensure_agent_image, say=say)]))


def _try_java(_: Say) -> str:
    java = find_java()
    return f"{java.version}, {java.program}"


def _try_spark(_: Say) -> str:
    home = {"JAVA_HOME": str(find_java().program.parents[1])}
    process = run([sys.executable, "-c", _SPARK_SCRIPT], timeout_s=_SPARK_S, variables=home)
    if process.returncode != 0 or not process.stdout.strip().startswith("counted 10"):
        raise EnvironmentBroken(
            f"a local session did not count ten rows: {last_error_line(process)}"
        )
    return f"PySpark {process.stdout.split()[-1]}, a local session counted ten rows"


def _try_archive(_: Say) -> str:
    """Create the archive if necessary. It is optional, so a failure does not fail the check."""
    try:
        description = run_checked(
            [sys.executable, "-m", "verifiers.verdict.warm_up"],
            timeout_s=_ARCHIVE_S,
            purpose="make a class archive for Spark",
        )
    except EnvironmentBroken as error:
        return f"{_NO_ARCHIVE} ({error})"
    return description


def _stamp() -> Path:
    return cache_folder() / "doctor.json"


def _fingerprint() -> str:
    """Return a string that changes when a skipped check could have a different result."""
    info, broker = engine.engine_info(), images.broker_image(DEFAULT_KAFKA)
    return f"{info.id} {info} {images.agent_image()} {broker} {find_java().program} {sys.prefix}"


def _load_passed() -> dict[str, str]:
    try:
        stamp = json.loads(_stamp().read_text(encoding="utf-8"))
        details = dict(stamp["details"]) if stamp["fingerprint"] == _fingerprint() else {}
        return {name: text for name, text in details.items() if _NO_ARCHIVE not in text}
    except (OSError, ValueError, KeyError, TypeError, EnvironmentBroken):
        # The stamp is missing or corrupt, or the engine is down: run every check.
        return {}


def _store_passed(results: Sequence[CheckResult]) -> None:
    details = {result.name: result.detail for result in results}
    stamp = {"fingerprint": _fingerprint(), "details": details}
    _stamp().write_text(json.dumps(stamp, indent=2) + "\n", encoding="utf-8")
