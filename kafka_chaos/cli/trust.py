"""Ask before a command executes what is stored in the run folder of another user or machine."""

import sys

import typer

from harness.core.errors import UsageError
from harness.core.settings.record import RunSettings
from harness.host.own_runs import is_own_run
from harness.journals.plan import PLAN
from harness.journals.run_dir import RunDir
from kafka_chaos.configuration.consent import needing_consent
from kafka_chaos.configuration.descriptions import parse_steps, read_plan
from kafka_chaos.configuration.stored_run import stored_settings


def require_trust(run_dir: RunDir, *, is_trusted: bool, plan_only: bool = False) -> None:
    """Show what needs consent, unless the run is the user's. Raises UsageError without consent."""
    if is_own_run(run_dir):
        return
    lines = [] if plan_only else needing_consent(stored_settings(run_dir))
    if (plan := run_dir.path / PLAN).exists():
        lines += needing_consent(RunSettings(steps=parse_steps(read_plan(plan).steps)))
    if not lines:
        return
    typer.echo(
        f"{run_dir.path} was not made by you on this machine, or has been moved or changed. "
        "Repeating it executes or uses:",
        err=True,
    )
    for line in dict.fromkeys(lines):
        typer.echo(f"  {line}", err=True)
    if not (is_trusted or (sys.stdin.isatty() and typer.confirm("Continue?", err=True))):
        raise UsageError("Nothing was executed. If you trust all of these, add --trust.")
