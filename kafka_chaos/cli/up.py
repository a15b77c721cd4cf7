"""The `up` command: a cluster with faults, for external clients."""

from typing import Annotated

import typer

from harness.core.settings.record import RunSettings
from kafka_chaos.cli import console
from kafka_chaos.cli.options import DEFAULT_STORE, Store, new_seed
from kafka_chaos.cli.process import stoppable
from kafka_chaos.cli.run_flags import experiments
from kafka_chaos.configuration.configure import configure
from kafka_chaos.configuration.stated_contract import source_lines

_SCENARIO = "up"


@experiments()
def up(
    given: RunSettings,
    chosen_seed: int | None,
    topic: Annotated[
        str, typer.Option("--topic", help="The topic to create. Fault targets refer to it.")
    ] = "orders",
    print_bootstrap: Annotated[
        bool,
        typer.Option(
            "--print-bootstrap", help="Print host:port,… to stdout once the cluster is ready."
        ),
    ] = False,
    store: Store = DEFAULT_STORE,
) -> None:
    """Start a cluster for your own clients and inject faults until Ctrl-C.

    Without --faults, none are injected. faults.csv in the run folder lists each fault with its
    evidence and wall-clock times.
    """
    from harness.run.context import RunContext
    from harness.run.runner import Runner
    from harness.run.up_run import OpenRun

    steps = None if given.has("scenario", "faults", "targets", "patterns") else ()
    scenario = configure(
        given.replace(scenario=given.scenario or _SCENARIO, steps=steps, topic=topic)
    )
    seed = new_seed() if chosen_seed is None else chosen_seed

    def ready(context: RunContext) -> None:
        bootstrap = context.cluster.bootstrap
        console.say(f"Kafka is ready at {bootstrap}, topic {topic}. Ctrl-C heals and removes it.")
        if print_bootstrap:
            typer.echo(bootstrap)
        if properties := context.cluster.client_access.properties:
            console.say(f"Client properties: {properties}.")

    message = "SIGNAL: healing all faults and removing the cluster. Send it again to heal only."
    with stoppable(message, is_one_run=True) as stop, console.live_progress() as progress:
        progress.say(f"scenario {scenario.name} · kafka {scenario.cluster.kafka} · seed {seed}")
        for line in source_lines(scenario):
            progress.say(line)
        run = OpenRun(scenario, ready)
        runner = Runner(run=run, seed=seed, store=store, progress=progress, stop=stop)
        run_dir = runner.execute()
    console.say(f"Injected faults: {run_dir.path / 'faults.csv'}")
