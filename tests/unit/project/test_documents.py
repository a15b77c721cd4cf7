"""What README, CONTRIBUTING and the pages of docs/ name is there: files, commands, public names."""

import ast
import re
import shlex
import tomllib
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import typer
from packaging.requirements import Requirement

import kafka_chaos
from harness.core.cluster import Lease
from harness.core.deployment.needs import cluster_to_start
from harness.core.fault import FAULTS
from harness.core.support.registry import Registry
from harness.core.workload import WORKLOADS
from kafka_chaos.cli.main import app
from tests.documented import DOCUMENTS, NOT_RUN, ROOT, RUNS, run, shown, why_not_run, write_inputs
from tests.scenarios import configured
from tests.unit.fake_cluster import FakeCluster
from verifiers.checks.checker import CHECKERS, checkers_of_runs

FOLDERS = "kafka_chaos|harness|faults|workloads|verifiers|compose|docs|examples|tests|\\.github"

each_document = pytest.mark.parametrize("document", DOCUMENTS, ids=lambda path: path.name)


def _commands(text: str) -> list[list[str]]:
    """Return the words of each call of kafka-chaos, in code blocks and within sentences."""
    lines = re.findall(r"^ {4}(?:\$ )?((?:\S+=\S+ )?kafka-chaos .*)$", text, re.MULTILINE)
    lines += re.findall(r"`((?:\S+=\S+ )?kafka-chaos [^`]*)`", text)
    calls = []
    for line in lines:
        call = re.split(r"\s+[#&>|;]\s?|\s{3,}", line.partition("kafka-chaos ")[2])[0]
        calls.append(shlex.split(call))
    return calls


def _options_of_bench(name: str) -> set[str]:
    source = ROOT / "tests" / "bench" / f"{name.replace('-', '_')}.py"
    return set(re.findall(r'add_argument\(\s*"(--[\w-]+)"', source.read_text(encoding="utf-8")))


def _python_blocks(text: str) -> list[str]:
    return re.findall(r"^```python\n(.*?)^```", text, re.MULTILINE | re.DOTALL)


def test_the_readme_is_short() -> None:
    assert len((ROOT / "README.md").read_text(encoding="utf-8").splitlines()) <= 110


def test_each_guide_has_at_most_1800_words() -> None:
    assert max(len(page.read_text().split()) for page in ROOT.glob("docs/guides/*.md")) <= 1800


def test_the_index_lists_every_page() -> None:
    index = (ROOT / "docs" / "README.md").read_text()
    pages = [page.relative_to(ROOT / "docs") for page in ROOT.glob("docs/*/*.md")]

    assert [page for page in pages if f"]({page})" not in index] == []


@cache
def _anchors(page: Path) -> set[str]:
    """Return the anchors that GitHub gives the headings."""
    headings = re.findall(r"^#+ (.*)", page.read_text(encoding="utf-8"), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", each.lower()).replace(" ", "-") for each in headings}


def _leads_somewhere(link: str, folder: Path, page: Path) -> bool:
    name, _, anchor = link.partition("#")
    target = folder / name if name else page
    return target.exists() and (not anchor or anchor in _anchors(target))


def test_every_link_leads_to_a_file_and_its_heading() -> None:
    folders = [ROOT / name for name in FOLDERS.split("|")]
    files = [
        file
        for folder in folders
        for file in folder.rglob("*")
        if file.suffix in (".md", ".py", ".j2")
    ]
    broken = []
    for file in (*ROOT.glob("*.md"), *files):
        is_page = file.suffix == ".md"
        pattern = r"\]\(([^)\s:]+)\)" if is_page else r"(?<![\w/])docs/[\w/-]+\.md(?:#[a-z][\w-]+)?"
        broken += [
            (str(file.relative_to(ROOT)), link)
            for link in re.findall(pattern, file.read_text(encoding="utf-8"))
            if not _leads_somewhere(link, file.parent if is_page else ROOT, file)
        ]

    assert broken == []


def test_an_upstream_report_stands_alone() -> None:
    reports = [page for page in ROOT.glob("docs/results/upstream/*.md") if page.stem != "README"]

    assert reports
    for report in reports:
        text = report.read_text()
        assert re.findall(r"\]\((?!https://)|\bdocs/", text) == []
        has_patch = report.with_suffix(".toml").exists()
        assert ("```java" if has_patch else "Not tested.") in text.partition("## Fix")[2]


def test_the_lock_pins_every_dependency_and_names_no_index() -> None:
    lock = (ROOT / "constraints.txt").read_text()
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())

    assert "://" not in lock
    for line in (*project["project"]["dependencies"], *project["dependency-groups"]["dev"]):
        wanted = Requirement(line)
        versions = re.findall(rf"^{wanted.name.lower()}==(\S+)", lock, re.MULTILINE)
        assert versions, f"Run make lock for {line}"
        assert all(map(wanted.specifier.contains, versions)), f"Run make lock for {line}"


@each_document
def test_every_file_that_a_document_names_exists(document: Path) -> None:
    text = document.read_text(encoding="utf-8")
    named = re.findall(rf"(?<![\w./-])((?:{FOLDERS})/[\w./-]*\w)(?![\w/]*[<*…])", text)

    missing = [name for name in named if not (ROOT / name).exists()]

    assert missing == []


@pytest.fixture(scope="module")
def group() -> Any:
    return typer.main.get_command(app)


@each_document
def test_the_commands_that_a_document_shows_can_be_called(document: Path, group: Any) -> None:
    unknown = []
    for words in _commands(document.read_text(encoding="utf-8")):
        command = group
        while words and words[0] in getattr(command, "commands", {}):
            command = command.commands[words.pop(0)]
        options = {name for parameter in command.params for name in parameter.opts}
        if command is group.commands["bench"]:
            options |= _options_of_bench(words[0])
        given = {word.partition("=")[0] for word in words if word.startswith("--")}
        if command is group and words:
            unknown.append(words[0])
        unknown += sorted(given - options - {"--help", "--help-all"})

    assert unknown == []


def test_every_documented_command_is_tested_or_has_a_reason() -> None:
    reasons = [
        (pattern, command)
        for pattern in NOT_RUN
        for command in shown()
        if re.fullmatch(pattern, command)
    ]

    assert {pattern for pattern, _ in reasons} == NOT_RUN.keys(), "a reason for nothing"
    assert sum(command.split()[1] == "run" for command in run()) == len(RUNS)
    assert why_not_run("kafka-chaos nightly --budget 8h") is not None
    # Whatever the documents begin with is run. No search is: its default budget is all the time
    # that a test has.
    assert {command.split()[1] for command in shown() if why_not_run(command) is None} == {
        "run",
        "plan",
        "verify",
        "report",
        "matrix",
        "claims",
        "doctor",
        "list",
        "prune",
    }


def test_every_file_that_a_tested_command_reads_is_provided(tmp_path):
    write_inputs(tmp_path)
    commands = "\n".join(run())
    named = set(re.findall(r"\S+\.(?:jsonl?|log|edn|ya?ml|properties)\b", commands))
    written = set(re.findall(r"> (\S+)", commands))

    assert "both.log" in named
    assert [name for name in named - written if not any(tmp_path.glob(name))] == []


@each_document
def test_examples_import_the_public_package_alone(document: Path) -> None:
    wrong = []
    for block in _python_blocks(document.read_text(encoding="utf-8")):
        for node in ast.walk(ast.parse(block)):
            if not isinstance(node, ast.ImportFrom):
                continue
            package = (node.module or "").partition(".")[0]
            if package in ("harness", "faults", "workloads", "verifiers"):
                wrong.append(node.module)
            if node.module == "kafka_chaos":
                wrong += [name.name for name in node.names if name.name not in dir(kafka_chaos)]

    assert wrong == []


def _load_example(decorator: str, registry: Registry[Any], monkeypatch: pytest.MonkeyPatch) -> None:
    """Register the example of docs/reference/extending.md that has this decorator, for one test."""
    registry.load()
    monkeypatch.setattr(registry, "_entries", dict(registry._entries))
    blocks = _python_blocks((ROOT / "docs/reference/extending.md").read_text(encoding="utf-8"))
    (block,) = (each for each in blocks if decorator in each)
    exec(compile(block, "docs/reference/extending.md", "exec"), {"__name__": "my_chaos.example"})  # noqa: S102 (the page is ours)


def test_the_workload_of_the_documents_adapts_the_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    _load_example("@workload(", WORKLOADS, monkeypatch)

    scenario = configured("mixed", workload_name="large_records")

    assert ("replica.fetch.max.bytes", "65536") in cluster_to_start(scenario).config
    assert scenario.workload.clients(scenario.contract)[0].settings["record_size_bytes"] == 200_000


def test_the_checker_of_the_documents_applies_to_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    _load_example("@checker(", CHECKERS, monkeypatch)

    assert "slow-ack" in checkers_of_runs()
    rules = CHECKERS["slow-ack"].chapter
    at = kafka_chaos.Circumstances(contract=kafka_chaos.Contract(), kafka="", causes=frozenset())
    assert not rules.rule(None, at).permitted
    assert rules.needing_events(None, at)[0].after == (kafka_chaos.Cause.LEADER_FAULT,)


def test_the_documented_custom_fault_works(monkeypatch: pytest.MonkeyPatch) -> None:
    _load_example("@fault(", FAULTS, monkeypatch)
    fault = FAULTS["quick_bounce"]()
    cluster = FakeCluster().leased(Lease(fault_id="1", hold_s=1, limit_s=60))

    injected = fault.inject(cluster, cluster.brokers)

    assert injected.observed
    assert fault.heal(cluster, cluster.brokers).observed
