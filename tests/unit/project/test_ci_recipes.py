"""The recipes of examples/ci, with stand-ins for Python, Java and the run."""

import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from harness.core.errors import UsageError
from kafka_chaos.cli.ci_files import write_recipe

RECIPES = Path(__file__).parents[3] / "examples" / "ci"
STEPS = yaml.safe_load((RECIPES / "action.yml").read_text())["runs"]["steps"]


def program(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return path


def step_using(action):
    return next(step for step in STEPS if action in step.get("uses", ""))


def test_the_action_keeps_the_jobs_python_and_can_be_used_twice():
    assert step_using("setup-python")["with"]["update-environment"] is False
    assert step_using("upload-artifact")["with"]["name"] == "${{ inputs.artifact }}"


@pytest.mark.parametrize(
    ("version", "is_found"),
    [("1.8.0_402", False), ("11.0.2", False), ("17.0.9", True), ("21", True)],
)
def test_java_is_installed_only_if_the_job_has_none_that_suffices(version, is_found, tmp_path):
    program(tmp_path / "java", f"echo 'openjdk version \"{version}\" 2024-01-16' >&2")
    (output := tmp_path / "output").touch()
    script = next(step for step in STEPS if step.get("id") == "java")["run"]

    subprocess.run(
        [shutil.which("bash"), "-eo", "pipefail", "-c", script.replace("/usr/lib", str(tmp_path))],
        env={"PATH": str(tmp_path), "JAVA_HOME": str(tmp_path), "GITHUB_OUTPUT": str(output)},
        check=True,
    )

    assert output.read_text() == "found=true\n" * is_found
    assert "steps.java.outputs.found != 'true'" in step_using("setup-java")["if"]


def run_job(folder):
    """Return the exit code, and the commands that Python and Docker have got."""
    (calls := folder / "calls").write_text("")
    done = subprocess.run(
        [RECIPES / "run-scenario", "wheel", "chaos.yaml"],
        cwd=folder,
        env={"PATH": f"{folder}/bin:/usr/bin:/bin", "CHAOS_PYTHON": str(folder / "python")},
        check=False,
    )
    return done.returncode, calls.read_text().split()


@pytest.fixture
def job(tmp_path):
    program(tmp_path / "bin" / "pip", "")
    program(tmp_path / "bin" / "docker", '[ "$1" != image ] && echo "$1" >> calls')
    program(
        tmp_path / "bin" / "kafka-chaos",
        'mkdir -p "$4/1/app"; ln -s 1 "$4/latest"; cd "$4/1"; echo crashed > app/instance-0.log\n'
        "touch run.json plan.json app/hang-1.stacks\n"
        "mkdir -p app/sink app/state lanes/2/app/sink\n"
        "touch app/sink/instance-0.log app/state/own.log lanes/2/app/sink/hang-1.stacks\n"
        'echo "image: kafka-chaos/broker:4.4.0-ab" > compose.yaml\n'
        'echo "again: kafka-chaos run --again $4/1 --app-cases x" > summary.md; exit 1',
    )
    program(
        tmp_path / "python", '[ "$1" = -c ] || { echo venv >> calls; mkdir "$3"; cp -r bin "$3"; }'
    )
    return tmp_path


def test_both_recipes_publish_this_runs_logs_and_what_repeats_it(job):
    results = job / "kafka-chaos-results"
    program(results / "app" / "instance-7.log", "of an earlier job")
    program(results / "app" / "source" / "instance-0.log", "of an earlier job")
    gitlab = yaml.safe_load((RECIPES / "gitlab-ci.yml").read_text())["kafka-chaos"]

    assert run_job(job)[0] == 1

    published = {str(path.relative_to(results)) for path in results.glob("a*/**/*.*")}
    assert published == {
        "app/instance-0.log",
        "app/hang-1.stacks",
        "app/sink/instance-0.log",
        "app/lane-2/sink/hang-1.stacks",
        "again/run.json",
        "again/plan.json",
    }
    assert "--again kafka-chaos-results/again --app-cases x" in (results / "summary.md").read_text()
    for paths in (
        gitlab["artifacts"]["paths"],
        step_using("upload-artifact")["with"]["path"].split(),
    ):
        assert {"kafka-chaos-results/app/", "kafka-chaos-results/again/"} <= set(paths)


def test_a_second_job_takes_the_packages_and_images_from_the_cache(job):
    assert run_job(job)[1] == ["venv", "save"]
    assert run_job(job)[1] == ["load"]


@pytest.mark.parametrize("system", ["github", "gitlab"])
def test_init_writes_a_recipe_where_its_own_text_expects_it(system, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    recipe = write_recipe(system)

    assert str(recipe.parent) in recipe.read_text()
    assert os.access(recipe.with_name("run-scenario"), os.X_OK)
    with pytest.raises(UsageError, match="already exists"):
        write_recipe(system)


UNTIL_THE_CLUSTER = """
import sys
from kafka_chaos.campaigns.shared import single_run
from kafka_chaos.__main__ import main
single_run.run_and_verify = lambda *_, **__: sys.exit(77)
main()
"""


@pytest.fixture
def real_job(job):
    """A job whose kafka-chaos is real. It exits with 77 where it would start a cluster."""
    real = shlex.join([sys.executable, "-c", UNTIL_THE_CLUSTER])
    program(job / "bin" / "kafka-chaos", f'PYTHONPATH={RECIPES.parents[1]} exec {real} "$@"')
    (job / "chaos.yaml").write_text("duration: 30s\n")
    return job


def asked_for(recipe):
    """Return the variables that a recipe's comments and the guide ask the user to set."""
    guide = (RECIPES.parents[1] / "docs" / "guides" / "ci.md").read_text()
    names = set(re.findall(r"(?:Set the variable `?|vars\.)(\w+)", recipe.read_text() + guide))
    assert len(names) == 1
    return dict.fromkeys(names, "kafka_chaos.whl")


def test_the_gitlab_job_starts_a_run_with_its_variables(real_job, monkeypatch):
    monkeypatch.chdir(real_job)
    recipe = write_recipe("gitlab")
    gitlab = yaml.safe_load(recipe.read_text())["kafka-chaos"]
    shutil.copy(real_job / "python", real_job / "bin" / "python3")
    # GitLab exports all variables of the project. This test has no dind.
    variables = gitlab["variables"] | asked_for(recipe) | {"DOCKER_HOST": "tcp://127.0.0.1:1"}

    done = subprocess.run(
        ["/bin/sh", "-ec", "\n".join(gitlab["script"])],
        env={"PATH": f"{real_job}/bin:/usr/bin:/bin", **variables},
        check=False,
    )

    assert done.returncode == 77
    assert f"`{gitlab['stage']}`" in recipe.read_text().partition("kafka-chaos:")[0]


@pytest.mark.parametrize("is_hosted", [True, False])
def test_the_action_starts_a_run_on_any_runner(is_hosted, real_job, monkeypatch):
    monkeypatch.chdir(real_job)
    recipe, tool = write_recipe("github"), real_job / "tool" / "x64"
    # Only a hosted runner has Python at the path that it was linked for.
    library_path = "/jobs/lib" if is_hosted else f"/jobs/lib:{tool}/lib"
    python = program(
        tool / "bin" / "python",
        f'[ "$LD_LIBRARY_PATH" = {library_path} ] || exit 127; exec {real_job}/python "$@"',
    )
    (wheel,) = asked_for(recipe).values()
    values = {
        "steps.python.outputs.python-path": str(python),
        "runner.temp": str(real_job),
        "inputs.wheel": wheel,
        "inputs.scenario": "chaos.yaml",
    }
    step = next(step for step in STEPS if step.get("id") == "scenario")
    variables = {
        name: re.sub(r"\$\{\{ (\S+) \}\}", lambda match: values[match[1]], text)
        for name, text in step["env"].items()
    }
    variables |= {"GITHUB_ACTION_PATH": str(recipe.parent), "LD_LIBRARY_PATH": "/jobs/lib"}

    done = subprocess.run(
        [shutil.which("bash"), "-eo", "pipefail", "-c", step["run"]],
        env={"PATH": f"{real_job}/bin:/usr/bin:/bin", **variables},
        check=False,
    )

    assert done.returncode == 77
