"""The example pipeline with a bug in one stage, and the stages that a verdict blames."""

import json
import shlex
import sys

import yaml

from tests.suites.commands import EXAMPLES
from verifiers.verdict.app_cases import ruled


def example_with_bug(stage):
    """Return the example's scenario, with auto-commit in a stage unless that is None."""
    text = (EXAMPLES / "pipeline" / "scenario.yaml").read_text()
    settings = yaml.safe_load(text.replace("python", shlex.quote(sys.executable)))
    if stage:
        settings["stages"][stage]["command"] += " --auto-commit"
    return json.dumps(settings)


def blamed(report):
    return {cause["stage"] for cause in ruled(report.app, report.anomalies, "forbidden")}


def assert_only_named(stage, report, console):
    """Fail unless a run of the example blames only this stage, or with None no stage."""
    billing, bookkeeping = (report.app["stages"][name] for name in ("billing", "bookkeeping"))
    assert blamed(report) == {stage} - {None}
    assert billing["left"] == bookkeeping["entered"] > 0
    assert (billing["lost"] > 0) == (stage == "billing")
    assert (bookkeeping["lost"] > 0) == (stage == "bookkeeping")
    assert bookkeeping["repeated"] == 0
    assert ("usual fix: " in console) == bool(stage)
    assert (f"Caused by the stage {stage}." in console) == bool(stage)
