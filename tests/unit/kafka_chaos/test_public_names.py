"""The public package: which names it has, and what importing one of them costs."""

import pkgutil
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

import kafka_chaos
from harness.core.support.registry import Registry
from kafka_chaos import expectations
from kafka_chaos.__main__ import main
from tests.documented import ROOT

HEAVY = "pyspark docker confluent_kafka pyarrow numpy typer rich jinja2 yaml"


def _loaded_by(statement: str) -> set[str]:
    code = f"import sys; {statement}; print(*sys.modules)"
    done = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, check=True, timeout=300
    )
    return {module.partition(".")[0] for module in done.stdout.split()}


def _listed_names(page):
    """Yield the full names in the directives of the Python reference."""
    pattern = r"^\.\. (\w+):: ([\w.]+).*(?:\n +:members:(.*(?:\n +.*)*))?"
    for directive, name, members in re.findall(pattern, page, re.MULTILINE):
        if directive == "currentmodule":
            module = name
        else:
            owner = name if "." in name else f"{module}.{name}"
            yield owner
            yield from (f"{owner}.{member}" for member in re.findall(r"\w+", members))


def test_the_reference_lists_every_export_and_only_names_that_exist():
    page = (ROOT / "docs/reference/python.md").read_text(encoding="utf-8")
    listed = set(_listed_names(page))
    exports = {f"kafka_chaos.{name}" for name in kafka_chaos.__all__}
    exports |= {f"{expectations.__name__}.{n}" for n in vars(expectations) if n[0] != "_"}

    assert not re.search(r"automodule|:members: *$|inherited-members", page, re.MULTILINE)
    assert exports - listed == set()
    for name in listed:
        path, _, member = name.rpartition(".")
        owner = pkgutil.resolve_name(path)
        assert hasattr(owner, member) or member in owner.__annotations__, name


def test_every_export_has_a_docstring():
    assert [name for name in dir(kafka_chaos) if not getattr(kafka_chaos, name).__doc__] == []


def test_threads_can_import_a_name_at_the_same_time():
    loaded = _loaded_by(
        "import kafka_chaos; from concurrent.futures import ThreadPoolExecutor; "
        "list(ThreadPoolExecutor(4).map(lambda _: kafka_chaos.BrokerKill, range(4)))"
    )

    assert "faults" in loaded


def test_every_registered_plan_element_is_public() -> None:
    from harness.core.event import EVENTS
    from harness.core.fault import FAULTS, TARGETS
    from harness.core.pattern import PATTERNS

    registries: tuple[Registry[Any], ...] = (FAULTS, TARGETS, EVENTS, PATTERNS)
    ours = [
        entry
        for registry in registries
        for entry in registry.values()
        if entry.__module__.startswith("faults.")
    ]

    assert [entry.__name__ for entry in ours if entry.__name__ not in dir(kafka_chaos)] == []


def test_a_name_that_is_not_public_is_an_attribute_error() -> None:
    with pytest.raises(AttributeError, match="no attribute 'BrokerKil'"):
        _ = kafka_chaos.BrokerKil  # type: ignore[attr-defined]  # nor is it for mypy


def test_the_package_and_its_plugin_import_no_other_project_module() -> None:
    loaded = _loaded_by("import kafka_chaos, kafka_chaos.pytest_plugin")

    assert loaded.isdisjoint({"harness", "faults", "workloads", "verifiers", *HEAVY.split()})


def test_faults_targets_and_contracts_need_the_standard_library_only() -> None:
    loaded = _loaded_by("from kafka_chaos import BrokerKill, Contract, LeaderOf, TopicSpec, fault")

    assert "faults" in loaded
    assert loaded.isdisjoint(HEAVY.split())


@pytest.fixture
def foreign_harness(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A package `harness` of somebody else's that comes first on the import path."""
    package = tmp_path / "harness"
    package.mkdir()
    (package / "__init__.py").write_text("")
    for module in [name for name in sys.modules if name.partition(".")[0] == "harness"]:
        monkeypatch.delitem(sys.modules, module)
    monkeypatch.syspath_prepend(tmp_path)
    kafka_chaos.check_packages.cache_clear()
    return package


def test_the_command_refuses_to_run_with_a_shadowing_package(
    foreign_harness: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit) as ended:
        main()

    assert ended.value.code == 2
    assert f"finds {foreign_harness} first" in capsys.readouterr().err


def test_a_public_name_is_not_imported_from_a_shadowing_package(foreign_harness: Path) -> None:
    with pytest.raises(ImportError, match="its own package 'harness'"):
        from kafka_chaos import Contract  # noqa: F401
