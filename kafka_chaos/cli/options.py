"""Flags that several commands share."""

import secrets
from pathlib import Path
from typing import Annotated, Literal

import typer

from kafka_chaos.cli.settings import option, parameter

DEFAULT_STORE = Path("runs")

KafkaPatch, Skip = map(parameter, ("kafka_patch", "skip"))
Kubernetes, KubeContext, ClientConfig = map(parameter, ("kubernetes", "context", "client_config"))
AgentImage, AgentNamespace = map(parameter, ("agent_image", "agent_namespace"))
KafkaList = Annotated[
    str | None,
    option("--kafka", metavar="VERSION,…", help="Comma-separated Apache Kafka versions."),
]
Resume = Annotated[
    bool, typer.Option("--resume", help="Resume the latest campaign with the same settings.")
]
Seed = Annotated[int | None, option("--seed", help="Seed of the plan. Default: random.", min=0)]
Store = Annotated[Path, option("--store", help="Directory for run folders.")]
Master = Annotated[str | None, option("--master", help="Spark master. Default: local[*].")]
KnownFile = Annotated[
    Path | None,
    option(
        "--known",
        metavar="FILE|builtin",
        help="Known findings, which do not affect the result. Default: known.yaml, if it exists. "
        "builtin adds the catalogue of upstream defects to known.yaml; see `list defects`.",
    ),
]
JobCount = Annotated[
    int | None,
    option(
        "--jobs",
        min=1,
        max=64,
        help="Clusters to run at once. Default: one for every 4 cores and 8 GiB of memory. In a "
        "search of a client library, the most lanes instead.",
    ),
]
ShardName = Annotated[
    str | None,
    option(
        "--shard",
        metavar="I/N",
        help="Run part I of a campaign that N machines share. `index` merges their stores.",
    ),
]
Keep = Annotated[
    Literal["never", "failed", "always"],
    option("--keep-cluster", help="When to keep the containers after the run."),
]
ReplicaLimit = Annotated[
    int | None,
    option(
        "--replica-limit-mib",
        help="Maximum MiB of replica logs to copy, in total. Default: a third of the free disk.",
        min=0,
    ),
]
Watch = Annotated[
    bool, typer.Option("--watch", help="Repeat the run when the program's files change.")
]
Json = Annotated[bool, typer.Option("--json", help="Print one JSON document to stdout.")]
Verified = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="PATH…",
        help="Run folders (such as runs/latest) or histories (JSON, EDN), as paths or URIs "
        "(such as hdfs://name/runs/…).",
    ),
]
Archived = Annotated[
    list[str],
    typer.Argument(
        metavar="RUN… URI",
        help="Run folders (such as runs/latest), then the destination folder.",
    ),
]
Subscribe = Annotated[
    bool,
    option(
        "--subscribe",
        help="For op histories: consumers used subscribe, so a rebalance may move them between "
        "ops.",
    ),
]
Exact = Annotated[
    bool,
    option(
        "--exact",
        help="Check every record and execute every checker, without shortcuts.",
    ),
]
AppExpect = Annotated[
    str | None, option("--app-expect", help="Replace the run's query on the inputs.", metavar="SQL")
]
AppActual = Annotated[
    str | None,
    option("--app-actual", help="Replace the run's query on the outputs.", metavar="SQL"),
]
AppWhere = Annotated[
    str | None, option("--app-where", help="Replace the run's filter.", metavar="CONDITION")
]
AppTolerance = Annotated[
    str | None,
    option("--app-tolerance", help="Replace the run's tolerance.", metavar="[COLUMN=]AMOUNT,…"),
]
SelfTest = Annotated[
    bool,
    typer.Option(
        "--self-test",
        help="Inject every kind of anomaly into copies of one run folder, and check that each is "
        "detected.",
    ),
]
Plots = Annotated[
    Path | None,
    option(
        "--plots",
        help="For op histories: write plots of unseen records, lag, and the order of keys with "
        "violations to this folder.",
        metavar="FOLDER",
    ),
]
WwDeps = Annotated[
    bool,
    option(
        "--ww-deps", help="For op histories: make each write depend on the previous one in the log."
    ),
]
Anomaly = Annotated[
    str | None,
    typer.Option(
        "--anomaly",
        metavar="ANOMALY",
        help="The forbidden anomaly to reproduce. Default: the most severe one in the run.",
    ),
]
RunFolder = Annotated[Path, typer.Argument(help="A run folder, such as runs/latest.")]


def new_seed() -> int:
    """Return a random seed that is short enough to type."""
    return secrets.randbelow(1_000_000)
