"""Every command that a message, a help page or a report offers is accepted by the command line."""

import ast
import html
import re
import shlex
from collections.abc import Iterator
from dataclasses import replace

import pytest
import typer

from harness.core.errors import ClusterBroken
from harness.core.workload_hooks import workload_hooks
from harness.journals.run_dir import RunDir
from harness.run.kinds import run_of
from kafka_chaos.campaigns.shared import single_run
from kafka_chaos.cli.commands import with_flag_spellings
from kafka_chaos.cli.help_pages import HELP_PAGES
from kafka_chaos.cli.main import app
from tests import stored_runs
from tests.documented import ROOT
from tests.scenarios import scenario_of
from verifiers.report import write_report
from verifiers.report.record_reading import read_record
from verifiers.report.summary import console_lines

COMMAND_LINE = typer.main.get_command(app)
PACKAGES = ("harness", "verifiers", "faults", "workloads", "kafka_chaos")
VALUE, UNQUOTED_PATH = "1", "UNQUOTED_PATH"
"""These stand for the expressions in a formatted string."""
NAMES = "|".join(COMMAND_LINE.commands)
OFFER = re.compile(
    rf"`(list [^`]+)`|`kafka-chaos ([^`]+)`"
    rf"|(?::  ?|<code>)kafka-chaos ((?:{NAMES}|--help)\b[^`<\n]*)"
)
FLAG = re.compile(r"(?<![\w(-])--[a-z][a-z0-9-]*[a-z](?![\w-])")
OF_OTHER_PROGRAMS = {
    "Kafka's tools": "--add --allow-principal --bootstrap-server --command-config --consumer "
    "--enable-autocommit --group --group-id --initial-controllers --operation --override --prefix "
    "--reset-policy --resource-pattern-type --session-timeout --transactional-id --value-prefix "
    "--verbose",
    "databases' clients": "--batch --collection --csv --db --default-character-set --final "
    "--format --no-align --password --password-file --quiet --raw --user",
    "the system": "--append --ctstate --dport --groups --namespace --no-remove --sparse",
    "Java and Python": "--classfiles --create --file --import-mode --release --upgrade --xml",
}


def sample_of(part: ast.expr) -> str:
    if isinstance(part, ast.Constant):
        return part.value
    expression = ast.unparse(part)
    is_path = re.search("path|file|folder|value", expression) and "quote(" not in expression
    return UNQUOTED_PATH if is_path else VALUE


def strings_in(node: ast.AST) -> Iterator[str]:
    """Yield the strings of a module, apart from its docstrings."""
    if isinstance(node, ast.JoinedStr):
        yield "".join(map(sample_of, node.values))
    elif isinstance(node, ast.Constant) and isinstance(node.value, str):
        yield node.value
    elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
        for child in ast.iter_child_nodes(node):
            yield from strings_in(child)


@pytest.fixture(scope="module")
def texts():
    """The strings, templates and data files of the product, each with its file."""
    found = []
    for path in (each for name in PACKAGES for each in (ROOT / name).rglob("*")):
        if path.suffix == ".py":
            own = list(strings_in(ast.parse(path.read_text(encoding="utf-8"))))
        elif path.suffix in (".j2", ".yaml", ".toml"):
            own = [path.read_text(encoding="utf-8")]
        else:
            continue
        found += [(str(path.relative_to(ROOT)), text) for text in own]
    return found


def offers_in(text):
    return [re.sub(r"\n#", "", "".join(groups)) for groups in OFFER.findall(text)]


def why_refused(offer):
    """Parse the words after `kafka-chaos`. A bare name only mentions a command."""
    words, command = with_flag_spellings(shlex.split(offer.partition(" > ")[0])), COMMAND_LINE
    while words and words[0] in getattr(command, "commands", {}):
        command = command.commands[words.pop(0)]
    if words in ([], ["--help"]):
        return None
    if hasattr(command, "commands"):
        return f"there is no command {words[0]}"
    context = typer.Context(command)
    try:
        values, extra, parameters = command.make_parser(context).parse_args(words)
        for parameter in parameters:
            if getattr(parameter.type, "choices", None) and values.get(parameter.name):
                parameter.type.convert(values[parameter.name], parameter, context)
    except Exception as error:  # noqa: BLE001 (Typer may bundle click)
        return str(error)
    return f"unexpected {extra}" if extra else None


@pytest.mark.parametrize(
    "offer", ["runn x", "run --agian x", "doctor --kubernetes", "list fault", "heal now"]
)
def test_the_parser_of_these_tests_refuses_a_wrong_command(offer):
    assert why_refused(offer)


def test_each_command_in_the_source_is_accepted(texts):
    offers = [(file, offer) for file, text in texts for offer in offers_in(text)]
    offers += [
        ("help", f"{name} {example}")
        for name, page in HELP_PAGES.items()
        for example in page.examples
    ]

    assert len(offers) > 100
    assert [each for each in offers if UNQUOTED_PATH in each[1]] == []
    assert [(*each, why) for each in offers if (why := why_refused(each[1]))] == []


def test_each_flag_in_a_sentence_exists(texts):
    commands = [COMMAND_LINE]
    for command in commands:
        commands += getattr(command, "commands", {}).values()
    known = {flag for command in commands for each in command.params for flag in each.opts}
    known |= {"--help", "--help-all", *" ".join(OF_OTHER_PROGRAMS.values()).split()}

    unknown = {
        (file, flag)
        for file, text in texts
        for flag in FLAG.findall(text)
        if " " in text and flag not in known and not flag.startswith("--chaos")
    }

    assert unknown == set()


@pytest.fixture
def started(monkeypatch):
    """The scenarios of the commands that got as far as starting a run, which ends with code 4."""
    scenarios = []

    def start(runner, **_):
        scenarios.append(runner.run.scenario)
        raise ClusterBroken("A unit test starts no cluster.")

    monkeypatch.setattr(single_run, "run_and_verify", start)
    return scenarios


def moved_here(name, store):
    """Unpack a stored run, with the command that it would have got in this place."""
    run_dir = RunDir.open(stored_runs.unpack(name, store))
    run_dir.update(command=shlex.join(["kafka-chaos", "run", "--again", str(run_dir.path)]))
    return run_dir


@pytest.mark.parametrize(
    "name",
    [stored_runs.PIPELINE, stored_runs.LOST_ORDERS, stored_runs.QUERIES, stored_runs.DUPLICATE],
)
def test_the_commands_of_a_failed_run_are_accepted(name, invoke, started, tmp_path):
    folder = moved_here(name, tmp_path / "my runs").path
    outputs = ["\n".join(write_report(folder)), (folder / "summary.md").read_text()]
    outputs += [html.unescape((folder / each).read_text()) for each in ("report.html", "junit.xml")]
    offers = {offer.strip() for text in outputs for offer in offers_in(text)}
    repetitions = [offer for offer in offers if offer.startswith("run ")]

    assert [(offer, why) for offer in offers if (why := why_refused(offer))] == []
    for offer in repetitions:
        code, _, err = invoke(*shlex.split(offer), "--trust")
        assert code == ClusterBroken.exit_code, err
    assert len(started) == len(repetitions) > 0


def test_failed_cases_are_repeated_on_their_stage(invoke, started, tmp_path):
    folder = moved_here(stored_runs.PIPELINE, tmp_path).path
    flags = "--app-cases sigterm,kill-after-commit --app-stage billing --app-lanes 1 --trust"

    invoke("run", "--again", str(folder), *flags.split())

    (scenario,) = started
    program = workload_hooks(scenario.workload).application
    assert (program.tried_stages, program.lanes) == (("billing",), 1)
    assert {step.case.name for step in scenario.schedule.cases} == {"sigterm", "kill-after-commit"}


def test_the_failed_cases_of_a_run_with_lanes_are_repeated_without_them(invoke, started, tmp_path):
    run_dir = moved_here(stored_runs.LOST_ORDERS, tmp_path)
    flags = ["run", "--again", str(run_dir.path), "--app-cases", "sigterm,frozen", "--trust"]

    for lanes in "21":
        invoke(*flags, "--app-lanes", lanes)

    assert [workload_hooks(each.workload).application.lanes for each in started] == [2, 1]


@pytest.mark.parametrize(
    ("name", "flags", "message"),
    [
        (stored_runs.PIPELINE, "--app-stage nowhere", "not a stage"),
        (stored_runs.DUPLICATE, "--app-lanes 2", "has no app_lanes"),
        (stored_runs.PIPELINE, "--app-instances 3", "leave out --app-instances"),
    ],
)
def test_a_repetition_refuses_what_does_not_fit_its_run(name, flags, message, invoke, tmp_path):
    code, _, err = invoke("plan", "--again", str(moved_here(name, tmp_path).path), *flags.split())

    assert code == 2
    assert message in err


def test_the_next_steps_of_a_run_on_kubernetes_have_its_consent(tmp_path):
    record = read_record(stored_runs.unpack("85ad0a0-invalid", tmp_path))
    cluster = replace(record.cluster, kube_context="staging", allow_other_topics=True)

    lines = console_lines(replace(record, cluster=cluster))

    assert [offer.replace(str(record.folder), "RUN") for offer in offers_in("\n".join(lines))][
        1:
    ] == [
        "shrink RUN --context staging --allow-other-topics on",
        "report RUN --bug-report --context staging",
    ]


@pytest.mark.parametrize(("stage", "kills"), [(None, 2), ("sink", 1)])
def test_only_the_chosen_stages_have_planned_faults(stage, kills):
    stages = {
        "enricher": {"command": "./enricher", "input": "orders", "output": "enriched"},
        "sink": {"command": "./sink", "input": "enriched", "output": "stored"},
    }
    scenario = scenario_of(
        {"stages": stages, "app_stage": stage, "app_cases": "kill-after-commit,rolling-restart"}
    )

    names = [step.case.name for step in run_of(scenario)._possible_steps(1)]

    assert sorted(names) == [*["kill-after-commit"] * kills, "rolling-restart"]


def test_a_repetition_may_permit_unguarded_commands(invoke, started, tmp_path):
    folder = moved_here(stored_runs.LOST_ORDERS, tmp_path).path

    invoke("run", "--again", str(folder), "--app-unguarded", "--trust")

    assert [each.workload.app_unguarded for each in started] == [True]
