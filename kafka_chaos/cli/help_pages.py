"""The examples and flags that `--help` shows for each command. `--help-all` shows every flag."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class HelpPage:
    """The short help of one command.

    Attributes:
        examples: arguments, with their meaning.
        flags: the most needed ones; None means all.
        shows_defaults: its settings have the defaults of the default scenario.
    """

    examples: dict[str, str]
    flags: str | None = None
    shows_defaults: bool = False


_EXPERIMENT = "--kafka --compose --brokers --acks --min-isr --faults --duration --workload"

HELP_PAGES = {
    "run": HelpPage(
        {
            "": "mixed faults, acks=all",
            "--faults broker_kill --duration 5m": "only broker kills",
            "--compose docker-compose.yml": "your own cluster",
            "--app ./billing --app-input orders --app-output invoices": "your program",
        },
        f"{_EXPERIMENT} --app --client --seed --again --store --json",
        shows_defaults=True,
    ),
    "plan": HelpPage(
        {
            "--seed 7": "the steps of one seed",
            "--faults partition --duration 5m": "with a random seed",
            "--seed 7 --json > plan.json": "for `run --plan`",
        },
        f"{_EXPERIMENT} --targets --hold --seed --json",
        shows_defaults=True,
    ),
    "validate": HelpPage(
        {
            "scenario.yaml": "a scenario file",
            "night.yaml": "a nightly campaign file",
            "docker-compose.yml": "a Compose file",
        },
        f"{_EXPERIMENT} --json",
    ),
    "up": HelpPage(
        {
            "": "a healthy cluster, until Ctrl-C",
            "--faults broker_kill --duration 10m": "only broker kills",
            "--topic payments --print-bootstrap": "for your own clients",
        },
        "--kafka --compose --brokers --min-isr --faults --duration --topic --print-bootstrap",
    ),
    "verify": HelpPage(
        {
            "runs/latest": "a run folder",
            "history.jsonl": "an op history",
            "--produced p.log --consumed c.log": "logs of Kafka's tools",
        }
    ),
    "report": HelpPage(
        {
            "runs/latest": "write the report again",
            "runs/latest --bug-report": "draft a bug report",
        }
    ),
    "compare": HelpPage(
        {
            "3.9 4.4": "two Kafka versions",
            "3.9 4.4 --json": "the same, as JSON",
            "runs/A runs/B": "two runs or campaigns",
        }
    ),
    "shrink": HelpPage(
        {
            "runs/latest": "minimise a failing run",
            "runs/latest --anomaly lost-write": "for one anomaly",
            "runs/latest --budget 1h": "with a time limit",
        },
        "--anomaly --budget --resume --store --master --json",
    ),
    "bisect": HelpPage(
        {
            "runs/latest --good 3.9.1": "find the release",
            "runs/latest --good 3.9.1 --budget 4h": "with a time limit",
            "runs/latest --good 3.9.1 --resume": "continue",
        },
        "--good --bad --anomaly --budget --resume --store --master --json",
    ),
    "matrix": HelpPage(
        {
            "": "the default contracts",
            "--acks 1,all --min-isr 2": "compare acks",
            "--kafka 3.9.1,4.4.0 --acks all": "compare versions",
            "--guarantees all": "compare client libraries",
        },
        f"{_EXPERIMENT} --idempotence --guarantees --seed --resume --json",
    ),
    "search": HelpPage(
        {
            "--budget 30m": "randomised short runs",
            "--workload all --known builtin": "ignore known defects",
            "--compose docker-compose.yml": "your own cluster",
        },
        "--budget --kafka --compose --workload --faults --known --stop-at-first --jobs --seed "
        "--resume --store --json",
    ),
    "nightly": HelpPage(
        {
            "--budget 8h": "the built-in campaign",
            "night.yaml --budget 8h": "your own; see `init`",
            "--budget 8h --resume": "continue",
        },
        "--budget --kafka --workload --known --keep --on-finish --jobs --resume --store --json",
    ),
    "init": HelpPage(
        {
            "": "write night.yaml",
            "weekly.yaml": "write another file",
            "--compose compose.yaml --app-service billing": "write scenario.yaml",
            "--kubernetes kafka/my-cluster": "write a Role",
        }
    ),
    "claims list": HelpPage({"": "all claims", "--json": "the same, as JSON"}),
    "claims show": HelpPage({"18": "by number", "kip101-hw-truncation-loss": "by name"}),
    "claims run": HelpPage(
        {
            "18": "test one claim",
            "18 --kafka 3.9.1": "on another version",
            "--all": "test every claim",
        }
    ),
    "claims page": HelpPage({"docs/results/claims.md": "write the table of claims"}),
    "index": HelpPage({"": "write runs/index.html", "shard-1 shard-2": "merge other stores first"}),
    "prune": HelpPage(
        {
            "--older 30d --dry-run": "show what would go",
            "--older 30d": "by age",
            "--max 20GB": "by size",
        }
    ),
    "archive": HelpPage(
        {
            "runs/latest s3://bucket/runs": "copy a run to S3",
            "runs/2026* hdfs://name/runs": "copy many to HDFS",
        }
    ),
    "doctor": HelpPage(
        {
            "": "check this machine",
            "--fix": "install what is missing",
            "--kafka 3.9.1,4.4.0": "also build these images",
        }
    ),
    "heal": HelpPage({"": "end every active fault"}),
    "clean": HelpPage(
        {
            "": "remove leftovers",
            "--all": "also runs in progress",
            "--bootstrap kafka:9092": "topics and groups of ended runs",
        }
    ),
    "list": HelpPage(
        {
            "faults": "what can be injected",
            "workloads": "what the clients can do",
            "defects": "known upstream defects",
        }
    ),
}
"""By the command's words after `kafka-chaos`."""
