"""The commands `doctor`, `heal` and `clean`."""

import json
from dataclasses import asdict
from typing import Annotated

import typer

from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from kafka_chaos.cli import console
from kafka_chaos.cli.options import (
    AgentImage,
    AgentNamespace,
    ClientConfig,
    Json,
    KafkaList,
    KubeContext,
    Kubernetes,
)

# Without variables: one that is set for runs must not replace the checks of this machine.
Bootstrap = Annotated[
    list[str] | None,
    typer.Option("--bootstrap", metavar="HOST:PORT,…", help="Check the login and the ACLs there."),
]
CleanedBootstrap = Annotated[
    list[str] | None,
    typer.Option("--bootstrap", metavar="HOST:PORT,…", help="Remove what ended runs left there."),
]
MayRead = Annotated[
    list[str] | None,
    typer.Option("--app-may-read", metavar="TOPIC,…", help="Also check Read on these topics."),
]


def doctor(
    fix: Annotated[bool, typer.Option("--fix", help="Install what is missing.")] = False,
    quick: Annotated[bool, typer.Option("--quick", help="Skip checks that passed before.")] = False,
    kafka: KafkaList = None,
    kubernetes: Kubernetes = None,
    context: KubeContext = None,
    agent_image: AgentImage = None,
    agent_namespace: AgentNamespace = None,
    bootstrap: Bootstrap = None,
    app_may_read: MayRead = None,
    client_config: ClientConfig = None,
    as_json: Json = False,
) -> None:
    """Check that this machine can run experiments, and show how to fix what is missing.

    With --kafka, also build the images for those versions. With --kubernetes or --bootstrap, check
    that cluster and your rights in it instead of Docker.
    """
    from harness.provision.doctor import diagnose

    versions, servers, readable = _items([kafka or ""]), _items(bootstrap), _items(app_may_read)
    spec = _cluster_on_kubernetes(
        kubernetes=kubernetes,
        kube_context=context,
        agent_image=agent_image,
        agent_namespace=agent_namespace,
        client_config=client_config,
    )
    if spec and servers:
        raise UsageError("doctor checks one cluster: leave out --bootstrap or --kubernetes.")
    if readable and not servers:
        raise UsageError("doctor --app-may-read needs --bootstrap.")
    if spec is None and not servers:
        findings = diagnose(fix=fix, quick=quick, say=console.say, versions=versions)
    elif fix or versions:
        flag = "--kubernetes" if spec else "--bootstrap"
        raise UsageError(f"doctor {flag} changes nothing: leave out --fix and --kafka.")
    else:
        from harness.cluster import outside_doctor
        from harness.cluster.kubernetes.doctor import diagnose as diagnose_cluster
        from harness.security.access import Access

        access = Access(",".join(servers), client_config)
        findings = tuple(
            diagnose_cluster(spec) if spec else outside_doctor.diagnose(access, readable)
        )
        for finding in findings:
            console.say(finding.line())
    if as_json:
        typer.echo(json.dumps([asdict(finding) for finding in findings], indent=2))
    raise typer.Exit(0 if all(finding.ok for finding in findings) else 4)


def heal() -> None:
    """Heal all active faults, including those of runs in progress."""
    from harness.cluster.docker import cleanup

    healed = cleanup.heal(say=console.say)
    console.say(f"{len(healed):,} healed." if healed else "No faults were active.")


def clean(
    everything: Annotated[
        bool, typer.Option("--all", help="Include runs in progress, except those of other jobs.")
    ] = False,
    bootstrap: CleanedBootstrap = None,
    kubernetes: Kubernetes = None,
    context: KubeContext = None,
    client_config: ClientConfig = None,
) -> None:
    """Remove the containers, networks, volumes and temporary folders that runs left behind.

    With --bootstrap, remove the topics and groups of ended runs there instead of containers. With
    --kubernetes, remove a run's topics, agents, cordons and annotations there.
    """
    from harness.host.temporary import remove_abandoned_folders

    servers = ",".join(_items(bootstrap))
    spec = _cluster_on_kubernetes(
        kubernetes=kubernetes, kube_context=context, client_config=client_config
    )
    if bootstrap is not None and not servers:
        raise UsageError("clean --bootstrap needs the HOST:PORT of a broker.")
    if servers and (spec or everything):
        raise UsageError(
            "clean --bootstrap removes only what ended runs have left on that cluster: leave out "
            f"{'--kubernetes' if spec else '--all'}."
        )
    for folder in remove_abandoned_folders():
        console.say(f"Removed the temporary folder {folder}.")
    if servers:
        from harness.cluster.outside_cleanup import clean as clean_outside
        from harness.security.access import Access

        if not clean_outside(Access(servers, client_config), console.say):
            console.say("No ended run has left anything there.")
        return
    if spec:
        from harness.cluster.kubernetes.cleanup import clean as clean_cluster

        has_cleaned = clean_cluster(spec, everything=everything, say=console.say)
        console.say(f"Cleaned {kubernetes}." if has_cleaned else "No run has left anything there.")
        return
    from harness.cluster.docker import cleanup

    done = cleanup.clean(everything=everything, say=console.say)
    console.say(
        f"Removed {done.containers} containers, {done.networks} networks, {done.volumes} volumes."
    )


def _items(lists: list[str] | None) -> list[str]:
    return [item.strip() for text in lists or () for item in text.split(",") if item.strip()]


def _cluster_on_kubernetes(**flags: str | None) -> ClusterSpec | None:
    """Return the cluster that the flags name, if any. Raises UsageError for an incomplete set."""
    # The environment may have a --client-config for other commands.
    if not any(value for name, value in flags.items() if name != "client_config"):
        return None
    return ClusterSpec(**{name: value for name, value in flags.items() if value})  # type: ignore[arg-type]  # text fields
