"""The app workload: feeds a user's program, and records what comes out of it."""

import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any, ClassVar, get_args

from harness.core.app import APP_WORKLOAD, DUMP, FEED, KEYS, AppSpec, Guarantee
from harness.core.app_outputs import parse_rule
from harness.core.client_library import ClientLibrary
from harness.core.cluster import ClusterSpec, TopicSpec
from harness.core.cluster_needs import with_broker_defaults
from harness.core.command_secrets import hide_passwords
from harness.core.contract import Contract
from harness.core.errors import UsageError
from harness.core.workload import ClientSpec, workload
from harness.core.workload_settings import Flag, Sample
from harness.processes.launchers import launcher_in
from workloads.clients.app_records import DEFAULT_RECORD, stored_record
from workloads.clients.client_config import consumer_config
from workloads.send_poll import FIRST_PRODUCER, SendPoll
from workloads.support.load import Load

FIRST_OBSERVER = 400
"""The final readers of the outputs follow from 410."""

_MAX_INSTANCES = 16
_FIRST_RATE_PER_S = 25.0
"""The rate until the first outputs have arrived, and while the program is far behind."""
_TOPIC = re.compile(r"(?!\.\.?$|__)[A-Za-z0-9._-]{1,249}")
_NO_TOPIC = "kafka-chaos-app"
"""The topic that faults aim at if the run names none of the program's."""


@workload(APP_WORKLOAD)
@dataclass(frozen=True, slots=True, kw_only=True)
class App(Load):
    """Feed numbered records to your own program, and find them again in its output.

    The fields are the flags of docs/applications.md. `topic` is always the input topic or, with a
    feed, the first output. `app_record` may be a function of the id and the key that returns bytes.
    """

    cli_flags: ClassVar[tuple[Flag, ...]] = (
        Flag(
            "app",
            "Test your own program, started by this shell command; see docs/applications.md.",
            metavar="COMMAND",
        ),
        Flag("app_service", "Instead of --app, a service of the --compose file.", metavar="NAME"),
        Flag("app_instances", "Number of instances of the program. Default: 2."),
        Flag("app_input", "The topic that the program reads.", metavar="TOPIC"),
        Flag(
            "app_feed",
            "Instead of --app-input, a command that stores each line of its stdin, and then prints "
            "its id.",
            metavar="COMMAND",
        ),
        Flag(
            "app_record",
            "Template of an input, with {id} and optionally {key}, or @FILE.",
            metavar="TEMPLATE",
        ),
        Flag("app_output", "The topics that the program writes.", metavar="TOPIC,…"),
        Flag(
            "app_dump",
            "A command that prints what the program has stored, one record per line.",
            metavar="COMMAND",
        ),
        Flag(
            "app_require",
            "The outputs that must each have every input: all, any, or a list such as "
            "'dump,invoices|dead'. Default: those that got every input before the first fault.",
            metavar="OUTPUT,…",
        ),
        Flag("guarantee", "How often each input must reach the output. Default: at-least-once."),
        Flag(
            "app_cases",
            "Try only these cases of the checklist; `list cases` names them. `default` and `all` "
            "stand for several.",
            metavar="CASE,…",
        ),
        Flag("app_ordered", "Also require the order of the inputs of each key."),
        Flag(
            "app_ready_within",
            "Time limit for the program's first output. Default: 90s.",
            field="app_ready_within_s",
        ),
        Flag(
            "app_stuck_after",
            "The program is stuck after this long without progress. It must exceed its session "
            "and transaction timeouts. Default: 90s.",
            field="app_stuck_after_s",
        ),
    )
    search_samples: ClassVar[tuple[Sample, ...]] = (
        Sample("rate", ("50", "200"), why="the program is idle at times, or always busy"),
        Sample("replication_factor", (3,), why="Kafka must not lose the program's records"),
        Sample("min_isr", (2,), why="Kafka must not lose the program's records"),
        Sample("unclean_election", (), why="Kafka must not lose the program's records"),
        Sample("record_size", (), why="the template determines it"),
        Sample("compression", (), why="the program's library may lack a codec"),
        Sample("producers", (), why="one producer orders all inputs"),
    )
    max_scenario_partitions: ClassVar[int] = 6

    producers: int = 1
    consumers: int = 0
    subscribers: int = 0
    rate_per_s: float = 200
    app: str | None = None
    app_service: str | None = None
    app_instances: int = 2
    app_input: str | None = None
    app_feed: str | None = None
    app_record: str | Callable[[str, str], bytes] = DEFAULT_RECORD
    app_output: str | tuple[str, ...] | None = None
    app_dump: str | None = None
    app_require: str | tuple[str, ...] | None = None
    guarantee: Guarantee = "at-least-once"
    app_cases: str | tuple[str, ...] | None = None
    app_ordered: bool = False
    app_ready_within_s: float = 90.0
    app_stuck_after_s: float = 90.0

    def __post_init__(self) -> None:
        for name in ("app", "app_feed", "app_dump"):
            if command := getattr(self, name):
                object.__setattr__(self, name, hide_passwords(command))
        self.reject_beyond(app_instances=(1, _MAX_INSTANCES), partitions=(1, KEYS))
        self.reject_unlisted(guarantee=get_args(Guarantee))
        if self.rate_per_s <= 0:
            raise UsageError("An application needs a --rate above 0 records/s.")
        if min(self.app_ready_within_s, self.app_stuck_after_s) <= 0:
            raise UsageError("--app-ready-within and --app-stuck-after must be above 0 s.")
        if self.record_size_bytes != Load().record_size_bytes:
            raise UsageError("--app-record determines the size of an input: omit --record-size.")
        topics = self._output_topics
        for name in (*topics, *filter(None, [self.app_input])):
            if not _TOPIC.fullmatch(name):
                raise UsageError(f"{name!r} is not a name that a run can give to a topic.")
        # A stored run must be repeatable from plain values.
        object.__setattr__(self, "app_output", ",".join(topics) or None)
        if not isinstance(self.app_require, str | None):
            object.__setattr__(self, "app_require", ",".join(self.app_require))
        record = stored_record(self.app_record, is_line=bool(self.app_feed))
        object.__setattr__(self, "app_record", record)
        if self.app_input or self.app_feed:
            object.__setattr__(self, "topic", self.app_input or (*topics, _NO_TOPIC)[0])
        SendPoll.like(self)  # Rejects a load that the clients cannot produce.

    def refuse(self, contract: Contract, *, kafka: str) -> None:
        """Raise UsageError unless the settings name one program, one input and an output."""
        del contract, kafka
        for flags, given in (
            ("--app COMMAND or --app-service NAME", (self.app, self.app_service)),
            ("--app-input TOPIC or --app-feed COMMAND", (self.app_input, self.app_feed)),
        ):
            if sum(bool(value and value.strip()) for value in given) != 1:
                raise UsageError(f"To test an application, give either {flags}.")
        if not self.app_output and not (self.app_dump or "").strip():
            raise UsageError(
                "To test an application, give --app-output TOPIC or --app-dump COMMAND."
            )
        if launcher := launcher_in(self.app or ""):
            raise UsageError(
                f"--app ends in `{launcher}`, so faults would hit only that launcher, and the "
                "program would outlive the run. Start it directly or, for a container, use "
                "--compose FILE --app-service NAME."
            )
        if self.app_input in self._output_topics:
            raise UsageError(f"{self.app_input} cannot be both the input and an output.")
        if self.app_feed and (self.producers, self.consumers, self.subscribers) != (1, 0, 0):
            raise UsageError(
                "--app-feed replaces the run's producers and consumers: leave out --producers, "
                "--consumers and --subscribers."
            )

    def refuse_client(self, client: ClientLibrary) -> None:
        raise UsageError(
            f"The program under test brings its own client library: leave out the client {client}."
        )

    @property
    def application(self) -> AppSpec:
        outputs = (*self._output_topics, *([DUMP] if self.app_dump else []))
        is_stated = outputs and self.app_require
        return AppSpec(
            command=self.app,
            service=self.app_service,
            instances=self.app_instances,
            input=self.app_input or FEED,
            outputs=outputs,
            required=parse_rule(str(self.app_require), outputs) if is_stated else None,
            partitions=self.partitions,
            guarantee=self.guarantee,
            ordered=self.app_ordered,
            ready_within_s=self.app_ready_within_s,
            stuck_after_s=self.app_stuck_after_s,
        )

    @property
    def _output_topics(self) -> tuple[str, ...]:
        given = self.app_output or ()
        names = (name.strip() for name in (given.split(",") if isinstance(given, str) else given))
        return tuple(dict.fromkeys(filter(None, names)))

    def adapt_cluster(self, cluster: ClusterSpec) -> ClusterSpec:
        """Replicate the topics that the program creates itself, as a production cluster would."""
        copies = min(3, cluster.brokers)
        defaults = {
            "auto.create.topics.enable": "true",
            "default.replication.factor": str(copies),
            "min.insync.replicas": str(max(1, copies - 1)),
        }
        return with_broker_defaults(cluster, defaults)

    def topics(self, contract: Contract) -> tuple[TopicSpec, ...]:
        """Return the input topic and the output topics, which have the same settings."""
        (own,) = super(App, self).topics(contract)
        names = dict.fromkeys((own.name, *self._output_topics))
        return tuple(replace(own, name=name, record_bytes=None) for name in names)

    def clients(self, contract: Contract) -> tuple[ClientSpec, ...]:
        """Return the clients of the input, and then the observers of the output."""
        sending: dict[str, Any] = {
            "app_record": self.app_record,
            "first_rate_per_s": min(_FIRST_RATE_PER_S, self.rate_per_s) / self.producers,
        }
        if self.app_feed:
            feeder = ClientSpec(
                process=FIRST_PRODUCER,
                role="producer",
                module="workloads.clients.app_feeder",
                settings={
                    "topic": FEED, "command": self.app_feed, "partitions": self.partitions,
                    "rate_per_s": self.rate_per_s, "record_size_bytes": self.record_size_bytes,
                },
            )  # fmt: skip
            return (feeder.with_settings(**sending), *self._observers())
        own = SendPoll.like(self).clients(contract)
        # An added partition would move keys, and their order with them.
        return (
            *(client.with_settings(**sending, follows_partitions=False) for client in own),
            *self._observers(),
        )

    def _observers(self) -> list[ClientSpec]:
        kinds: list[dict[str, Any]] = [
            {"outputs": self._output_topics, "config": consumer_config("read_committed")},
            {"outputs": [DUMP] if self.app_dump else [], "command": self.app_dump},
        ]
        return [
            ClientSpec(
                process=FIRST_OBSERVER + number,
                role="observer",
                module="workloads.clients.app_observer",
                settings={"topic": "", "stall_s": self.app_stuck_after_s, **settings},
            )
            for number, settings in enumerate(kinds)
            if settings["outputs"]
        ]

    def readers(self, contract: Contract) -> tuple[ClientSpec, ...]:
        """Return the final readers of the input topic. A feed has none."""
        readers = () if self.app_feed else SendPoll.like(self).readers(contract)
        return tuple(reader.with_settings(app_record=self.app_record) for reader in readers)
