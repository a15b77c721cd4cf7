"""The app workload: feeds a user's program, and records what comes out of it."""

from collections.abc import Callable
from dataclasses import asdict, dataclass, replace
from typing import Any, ClassVar

from harness.core.app.model import APP_WORKLOAD, DUMP, ENDPOINT, FEED
from harness.core.clients.library import ClientLibrary
from harness.core.cluster import TopicSpec
from harness.core.contract import Contract
from harness.core.deployment.needs import with_broker_defaults
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.settings.samples import Sample
from harness.core.workload import ClientSpec, workload
from workloads.clients.client_config import consumer_config
from workloads.send_poll import FIRST_PRODUCER, SendPoll
from workloads.support.app_settings import AppSettings

FIRST_OBSERVER = 400
"""The final readers of the outputs follow from 410."""

_FIRST_RATE_PER_S = 25.0
"""The rate until the first outputs have arrived, and while the program is far behind."""
_TICK_S = 0.02
"""At the default rate, the consecutive inputs of a key then share a request."""


@workload(APP_WORKLOAD)
@dataclass(frozen=True, slots=True, kw_only=True)
class App(AppSettings):
    """Feed numbered records to your own program, and find them again in its output.

    The fields are the flags of docs/guides/applications.md. `topic` is always the first input or,
    with a feed, the first output. `app_record` may be a function of the id and the key that returns
    bytes.
    """

    search_samples: ClassVar[tuple[Sample, ...]] = (
        Sample("rate_per_s", (50.0, 200.0), why="the program is idle at times, or always busy"),
        Sample("replication_factor", (3,), why="Kafka must not lose the program's records"),
        Sample("min_isr", (2,), why="Kafka must not lose the program's records"),
        Sample("unclean_election", (), why="Kafka must not lose the program's records"),
        Sample("record_size_bytes", (), why="the template determines it"),
        Sample("compression", (), why="the program's library may lack a codec"),
        Sample("producers", (), why="one producer orders all inputs"),
    )
    max_scenario_partitions: ClassVar[int] = 6

    def __post_init__(self) -> None:
        AppSettings.__post_init__(self)
        SendPoll.like(self)  # Rejects a load that the clients cannot produce.

    def refuse(self, contract: Contract, *, kafka: str) -> None:
        del contract, kafka
        self.check_program()
        self.check_records()

    def refuse_client(self, client: ClientLibrary) -> None:
        raise UsageError(
            f"The program under test brings its own client library: leave out the client {client}."
        )

    def adapt_cluster(self, cluster: ClusterSpec) -> ClusterSpec:
        """Replicate the topics that the program creates itself, as a production cluster would."""
        copies = min(3, cluster.brokers)
        defaults = {
            "auto.create.topics.enable": "true",
            "default.replication.factor": str(copies),
            "min.insync.replicas": str(max(1, copies - 1)),
        }
        if self.formats.clock:
            # Kafka 4 rejects a record whose event time is over an hour ahead.
            defaults["log.message.timestamp.after.max.ms"] = str(2**63 - 1)
        return with_broker_defaults(cluster, defaults)

    def topics(self, contract: Contract) -> tuple[TopicSpec, ...]:
        """Return the input and output topics, which have the same settings."""
        (own,) = super(App, self).topics(contract)
        names = dict.fromkeys((own.name, *self.input_topics, *self.written_topics))
        return tuple(replace(own, name=name, record_bytes=None) for name in names)

    def clients(self, contract: Contract) -> tuple[ClientSpec, ...]:
        """Return the clients of the inputs, and then the observers of the outputs."""
        formats = self.formats
        shared = {
            "app_formats": asdict(formats),
            "rate_per_s": self.rate_per_s / formats.producers,
            "first_rate_per_s": min(_FIRST_RATE_PER_S, self.rate_per_s) / formats.producers,
            "tick_s": _TICK_S,
            # An added partition would move keys, and their order with them.
            "follows_partitions": False,
        }
        senders = (
            [self._feeder()]
            if self.app_feed
            else self._for_each_input(lambda load: load.clients(contract))
        )
        return tuple(client.with_settings(**shared) for client in (*senders, *self._observers()))

    def readers(self, contract: Contract) -> tuple[ClientSpec, ...]:
        """Return the final readers of the input topics. A feed has none."""
        readers = [] if self.app_feed else self._for_each_input(lambda load: load.readers(contract))
        return tuple(reader.with_settings(app_formats=asdict(self.formats)) for reader in readers)

    def _for_each_input(
        self, clients_of: Callable[[SendPoll], tuple[ClientSpec, ...]]
    ) -> list[ClientSpec]:
        """Number the clients of all inputs in turn. Only the first has consumers of the run."""
        clients = list(clients_of(SendPoll.like(self)))
        for number, topic in enumerate(self.application.more_inputs, 1):
            own = clients_of(SendPoll.like(self, topic=topic, consumers=0, subscribers=0))
            clients += [replace(each, process=each.process + number * len(own)) for each in own]
        return clients

    def _feeder(self) -> ClientSpec:
        return ClientSpec(
            process=FIRST_PRODUCER,
            role="producer",
            module=f"workloads.clients.{'app_http_feeder' if self.feed_url else 'app_feeder'}",
            settings={
                "topic": FEED,
                "command": self.app_feed,
                "url": self.feed_url,
                "partitions": self.partitions,
                "record_size_bytes": self.record_size_bytes,
            },
        )

    def _observers(self) -> list[ClientSpec]:
        # A fetch returns as soon as there is a record, so a longer wait only saves requests.
        config = consumer_config("read_committed") | {"fetch.wait.max.ms": 500}
        kinds: list[dict[str, Any]] = [
            {"outputs": self.written_topics, "config": config},
            {"outputs": [DUMP] if self.app_dump else [], "command": self.app_dump},
            {
                "outputs": [ENDPOINT] if self.app_endpoint else [],
                "command": 'cat "$APP_ENDPOINT_LOG"',
            },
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
