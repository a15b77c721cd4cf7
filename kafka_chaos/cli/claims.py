"""The `claims` commands: list, show, run and page."""

import json
import sys
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from inspect import getsource, getsourcefile
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal

import typer

from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.settings.declaration import settings_in
from kafka_chaos.cli import console
from kafka_chaos.cli.options import (
    DEFAULT_STORE,
    Json,
    KafkaList,
    KafkaPatch,
    Keep,
    Master,
    Resume,
    Store,
)
from kafka_chaos.cli.session import campaign_session, end
from kafka_chaos.cli.settings import option
from kafka_chaos.cli.sources import ConfiguredCommand, RunningCommand
from kafka_chaos.configuration.setting_text import pair

if TYPE_CHECKING:
    from kafka_chaos.lab.claim import Claim
    from kafka_chaos.lab.lab import Lab
    from kafka_chaos.lab.variation import Variation


class ClaimsCommand(RunningCommand):
    """Takes only cluster settings from the project; a claim sets its contract, load and faults."""

    must_honour = {each.name for each in settings_in(ClusterSpec).values()} - {
        "kafka",
        "kafka_patch",
    }


claims = typer.Typer(
    help="List and run claims: statements about Kafka, each tested by a script.",
    invoke_without_command=True,
)

Ids = Annotated[
    list[str] | None,
    typer.Argument(metavar="ID…", help="Names or numbers of claims.", show_default=False),
]
All = Annotated[bool, typer.Option("--all", help="Run every claim.")]


@claims.callback()
def default(context: typer.Context) -> None:
    """List the claims, unless a command follows."""
    if context.invoked_subcommand is None:
        group: Any = context.command
        command = group.commands["list"]
        with command.make_context("list", [], parent=context) as of_list:
            command.invoke(of_list)


@claims.command("list", cls=ConfiguredCommand)
def list_claims(store: Store = DEFAULT_STORE, as_json: Json = False) -> None:
    """List each claim with its expected and latest outcome by Kafka version."""
    from kafka_chaos.lab.claim import claims_by_subject

    last, grouped = _latest_outcomes(store), claims_by_subject()
    if as_json:
        documents = [
            _document(name, claim, last)
            for named in grouped.values()
            for name, claim in named.items()
        ]
        typer.echo(json.dumps(documents, indent=2, ensure_ascii=False))
        return
    for subject, named in grouped.items():
        typer.echo(f"\n{subject[:1].upper()}{subject[1:]}\n")
        for name, claim in named.items():
            typer.echo(f"{claim.number:>3}  {name}")
            typer.echo(f"     {claim.sentence}")
            for line in _expectation_lines(claim, last.get(name, {})):
                typer.echo(f"     {line}")


@claims.command("show", cls=ConfiguredCommand)
def show(
    name: Annotated[str, typer.Argument(metavar="ID", help="Name or number of a claim.")],
    store: Store = DEFAULT_STORE,
    as_json: Json = False,
) -> None:
    """Show a claim's source, setup and script."""
    from harness.core.version import DEFAULT_KAFKA
    from kafka_chaos.lab.claim import find_claim

    found, claim = find_claim(name)
    last = _latest_outcomes(store)
    script = getsource(claim.script)
    config = dict(claim.config(DEFAULT_KAFKA))
    if as_json:
        document = {
            **_document(found, claim, last),
            "contract": asdict(claim.contract),
            "assignment": claim.assignment,
            "brokers": claim.brokers,
            "config": config,
            "script": script,
        }
        typer.echo(json.dumps(document, indent=2, ensure_ascii=False))
        return
    typer.echo(f"{claim.number} · {found}\n\n{claim.sentence}\n")
    typer.echo(f"source    {claim.source}")
    typer.echo(f"subject   {claim.subject}")
    typer.echo(f"contract  {claim.contract}")
    replicas = " and ".join(", ".join(map(str, nodes)) for nodes in claim.assignment)
    typer.echo(f"cluster   {claim.brokers} brokers; replicas on {replicas}, the first one leads")
    for key, value in config.items():
        typer.echo(f"          {key}={value}")
    typer.echo("expects   " + "\n          ".join(_expectation_lines(claim, last.get(found, {}))))
    typer.echo(f"script    {getsourcefile(claim.script)}\n\n{script}")


def _latest_outcomes(store: Path) -> dict[str, dict[str, str]]:
    """Return the latest outcomes by claim name and Kafka version."""
    from kafka_chaos.campaigns.shared.claim_result import results_in

    last: dict[str, dict[str, str]] = {}
    for result in results_in(store):
        if result.varied or result.stopped:
            continue
        last.setdefault(result.claim, {})[result.kafka] = str(result.outcome)
    return last


def _expectation_lines(claim: "Claim", last: Mapping[str, str]) -> list[str]:
    outcomes = " · ".join(f"{kafka} {outcome}" for kafka, outcome in last.items())
    expected = [f"{versions}: {words}" for versions, words in claim.spoken_of().items()]
    return [*expected, f"last: {outcomes or 'never tried'}"]


def _document(name: str, claim: "Claim", last: Mapping[str, Mapping[str, str]]) -> dict[str, Any]:
    return {
        "claim": name,
        "number": claim.number,
        "subject": claim.subject,
        "sentence": claim.sentence,
        "source": claim.source,
        "expects": claim.spoken_of(),
        "last": last.get(name, {}),
    }


@claims.command("run", cls=ClaimsCommand)
def run(
    ids: Ids = None,
    every: All = False,
    kafka: KafkaList = None,
    kafka_patch: KafkaPatch = None,
    seed: Annotated[int, option("--seed", help="The seed of every run.", min=0)] = 1,
    varied_acks: Annotated[
        Literal["0", "1", "all"] | None,
        typer.Option("--acks", help="Override the claim's acks to see what changes."),
    ] = None,
    varied_min_isr: Annotated[
        int | None,
        typer.Option("--min-isr", help="Override the claim's min.insync.replicas.", min=1),
    ] = None,
    varied_config: Annotated[
        list[str] | None,
        typer.Option("--set", metavar="KEY=VALUE", help="Override a broker property; repeatable."),
    ] = None,
    step: Annotated[
        bool, typer.Option("--step", help="Wait for Enter before each step of the script.")
    ] = False,
    resume: Resume = False,
    store: Store = DEFAULT_STORE,
    master: Master = None,
    keep_cluster: Keep = "never",
    as_json: Json = False,
) -> None:
    """Test claims on one or more Kafka versions, and write the results as HTML and Markdown."""
    from harness.provision.images import reject_unknown_kafka
    from kafka_chaos.campaigns.matrix.claims import ClaimMatrix, run_claims
    from kafka_chaos.campaigns.shared.campaign import Session, with_own_default_kafka
    from kafka_chaos.lab.claim import CLAIMS, find_claim

    if bool(ids) == every:
        raise UsageError("Name the claims to run, or give --all: `kafka-chaos claims` lists them.")
    variation = _variation(varied_acks, varied_min_isr, varied_config or [], kafka_patch)
    if variation and not ids:
        raise UsageError(f"Name the claims whose experiment is to be varied by {variation}.")
    if step and not sys.stdin.isatty():
        raise UsageError("--step waits for a key at each step: run it in a terminal.")
    chosen = {
        name: claim.varied(variation)
        for name, claim in (find_claim(word) for word in ids or list(CLAIMS))
    }

    def start(session: Session) -> tuple[Path, ClaimMatrix]:
        words = (kafka or session.default_kafka).split(",")
        versions = tuple(word.strip() for word in words if word.strip())
        for version in versions:
            reject_unknown_kafka(version, say=session.progress.say)
        before = _wait_for_key if step else _continue
        return run_claims(chosen, versions, session, seed=seed, before=before)

    with campaign_session(
        store=store, resume=resume, master=master, keep_cluster=keep_cluster
    ) as session:
        folder, matrix = with_own_default_kafka(session, start)
    for result in matrix.results:
        varied = f" · varied: {variation}" if variation else ""
        which = f"{result.number:>3} {result.claim} · Kafka {result.kafka}{varied}"
        console.say(f"{result.outcome:<9} {which}")
        console.say(f"              expected: {result.expected}. {result.words}")
    console.print_lines(matrix.state.notes)
    console.say(f"the matrix: {folder / 'matrix.html'}")
    end(session, matrix.document(folder), matrix.exit_code, as_json=as_json)


def _variation(
    acks: str | None, min_isr: int | None, config: Sequence[str], patch: str | None
) -> "Variation":
    from harness.core.builds.patch import read_patch
    from kafka_chaos.lab.variation import Variation

    contract = {"acks": acks, "min_isr": min_isr}
    return Variation(
        contract={name: value for name, value in contract.items() if value is not None},
        config=dict(pair("--set", text) for text in config),
        patch=None if patch is None else read_patch(patch),
    )


def _continue(lab: "Lab", what: str) -> None:
    """Do nothing between steps."""


def _wait_for_key(lab: "Lab", what: str) -> None:
    console.say(lab.look())
    console.say(f"next: {what}   (Enter)")
    sys.stdin.readline()


@claims.command("page", cls=ConfiguredCommand)
def page(
    markdown: Annotated[Path, typer.Argument(help="The page to write, as docs/results/claims.md.")],
    measured: Annotated[
        Path | None,
        typer.Option(help="JSON lines of earlier results; new ones are added.", show_default=False),
    ] = None,
    store: Store = DEFAULT_STORE,
) -> None:
    """Write a Markdown page of a store's claim results, merged with earlier results."""
    from harness.journals.run_dir import write_atomically
    from kafka_chaos.campaigns.matrix.claims import ClaimMatrix
    from kafka_chaos.campaigns.shared.claim_result import merge_results

    results = merge_results(store, measured)
    if not results:
        raise UsageError(f"No claim has been tried in {store} yet: `kafka-chaos claims run --all`.")
    if measured is not None:
        lines = [json.dumps(r.document(), sort_keys=True, ensure_ascii=False) for r in results]
        write_atomically(measured, "\n".join(lines) + "\n")
    write_atomically(markdown, ClaimMatrix(results).markdown())
    console.say(f"{len(results)} results are shown in {markdown}.")
