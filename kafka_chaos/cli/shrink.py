"""The `shrink` command."""

import shlex
from typing import Annotated

from harness.core.scenario import Scenario
from harness.core.verdict import Verdict
from harness.journals.run_dir import RunDir, write_atomically
from harness.journals.run_info import read_info
from kafka_chaos.cli import console
from kafka_chaos.cli.options import DEFAULT_STORE, Anomaly, Json, Master, Resume, RunFolder, Store
from kafka_chaos.cli.run_flags import stored_experiment
from kafka_chaos.cli.session import campaign_session, end
from kafka_chaos.cli.settings import option


@stored_experiment
def shrink(
    scenario: Scenario,
    seed: int,
    path: RunFolder,
    anomaly: Anomaly = None,
    budget: Annotated[str, option("--budget", help="Time limit, such as 30m or 2h.")] = "30m",
    resume: Resume = False,
    store: Store = DEFAULT_STORE,
    master: Master = None,
    as_json: Json = False,
) -> None:
    """Reduce a failing run to a smaller reproducer.

    Tries fewer steps, shorter holds, less load and fewer brokers, repeating each candidate until
    the result is conclusive. Saves the smallest as a plan and a scenario file, with its
    reproduction rate.
    """
    from harness.journals.verdict import read_verdict
    from kafka_chaos.campaigns.narrowing.delay_points import points_hit
    from kafka_chaos.campaigns.narrowing.shrink import Shrink, run_shrink, suspects
    from kafka_chaos.campaigns.narrowing.trials import TargetFinding
    from kafka_chaos.cli.scenario_file import scenario_text

    run_dir = RunDir.open(path)
    report = read_verdict(run_dir)
    finding = TargetFinding.of(run_dir, report, anomaly)
    console.say(f"shrinking the run while it still shows {finding}")
    shrunk = Shrink(
        scenario=scenario,
        seed=seed,
        finding=finding,
        delay_points=points_hit(report),
        suspects=suspects(report, finding, read_info(run_dir).origin_ns),
    )
    with campaign_session(store=store, resume=resume, master=master, budget=budget) as session:
        summary, folder = run_shrink(shrunk, run_dir.name, session)
    console.print_lines(summary.lines())
    if (smallest := shrunk.smallest) is not None:
        file = folder / "shrunk.yaml"
        write_atomically(file, scenario_text(smallest.scenario, seed))
        console.say(f"  again: kafka-chaos run {shlex.quote(str(file))}")
    verdict = Verdict.VALID if summary.is_reproduced and not summary.gaps else Verdict.UNKNOWN
    end(session, summary.document(), verdict.exit_code, as_json=as_json)
