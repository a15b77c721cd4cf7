"""The parsed contents of a run folder, apart from the history and the brokers' files."""

from dataclasses import dataclass, field, replace
from pathlib import Path

from harness.core.clients.library import ClientLibrary
from harness.core.contract import Contract
from harness.core.errors import HistoryUnreadable
from harness.journals.clients import STUCK_CLIENTS, StuckClient
from harness.journals.faults import RecordedFault, by_decision, read_faults
from harness.journals.final_read import FinalReadRange, read_ends
from harness.journals.members import MEMBERS
from harness.journals.operations import OPERATIONS_JOURNAL, ChangeHistory, RequestedChange
from harness.journals.parsing import as_unreadable
from harness.journals.run_dir import RunDir
from harness.journals.run_info import RunInfo, TopicInfo, read_info
from harness.journals.verdict import VerifiedFault
from verifiers.run_folder.app import AppRecord, read_app
from verifiers.run_folder.group import GroupRecord, read_group
from verifiers.run_folder.mirror import MirrorRecord, read_mirror
from verifiers.run_folder.senders import with_senders

TopicPartition = tuple[str, int]


def partition_name(tp: TopicPartition) -> str:
    """Return a partition as Kafka writes it: orders-0."""
    topic, partition = tp
    return f"{topic}-{partition}"


@dataclass(frozen=True, slots=True, kw_only=True)
class RunInput:
    """A parsed run folder.

    Attributes:
        info: run.json.
        journal: faults.jsonl, in journal order.
        changes: operations.jsonl, in the order of the requests.
        origin_ns: the zero of the run's time axis.
        group: None if the workload has no consumer group whose members join and leave.
        app: None unless the run tests a user's application, and `mirror` likewise.
    """

    path: Path
    info: RunInfo = field(default_factory=RunInfo)
    contract: Contract
    journal: tuple[RecordedFault, ...] = ()
    changes: tuple[RequestedChange, ...] = ()
    ends: tuple[FinalReadRange, ...] = ()
    origin_ns: int
    group: GroupRecord | None = None
    app: AppRecord | None = None
    mirror: MirrorRecord | None = None
    stuck_clients: tuple[StuckClient, ...] = ()

    @property
    def faults(self) -> tuple[VerifiedFault, ...]:
        """The faults as verdict.json lists them."""
        return tuple(fault.verdict_entry(self.origin_ns) for fault in self.journal)

    @property
    def decided_faults(self) -> list[RecordedFault]:
        """The faults whose victims were chosen, in the order of those decisions."""
        return by_decision(self.journal)

    @property
    def operations(self) -> list[RecordedFault]:
        """The operations that began, in order. They have no victims."""
        began = (fault for fault in self.decided_faults if fault.injected_ns is not None)
        return [fault for fault in began if fault.traits.is_operation]

    @property
    def app_faults(self) -> list[RecordedFault]:
        """The faults on the user's application that were injected. They have no victims."""
        began = (fault for fault in self.decided_faults if fault.injected_ns is not None)
        return [fault for fault in began if fault.traits.hits_app]

    @property
    def thread_delays(self) -> list[RecordedFault]:
        """The faults that delayed threads. They have no victims."""
        return [fault for fault in self.decided_faults if fault.traits.delays_threads]

    @property
    def final_topics(self) -> list[TopicInfo]:
        """The topics under test, including the partitions that were added during the run."""
        at_end = self.info.partitions_at_end
        return [
            replace(topic, partitions=max(topic.partitions, len(at_end.get(topic.name, ()))))
            for topic in self.info.topics
        ]

    @property
    def kafka(self) -> str:
        return self.info.kafka

    @property
    def clients_renew_epochs(self) -> bool:
        """Whether the clients take a new producer epoch for each transaction."""
        client = self.info.client
        return client is not None and ClientLibrary.parse(client).renews_epochs

    @property
    def clients_obey_retries(self) -> bool:
        """Whether `retries=0` is known to stop every retry, as it does in the Java client."""
        client = self.info.client
        return client is not None and ClientLibrary.parse(client).kind == "java"

    @property
    def client(self) -> ClientLibrary | None:
        """The library of `--client` or `--client-cmd`, if the run had one."""
        return None if self.info.client is None else ClientLibrary.parse(self.info.client)

    @property
    def has_own_client(self) -> bool:
        """Whether the run shows that the user chose no client, not even `--client librdkafka`."""
        settings = self.info.settings
        is_recorded = settings is not None or self.info.claim is not None
        return is_recorded and self.info.client is None and not (settings or {}).get("client")

    @property
    def clients_log_disconnects(self) -> bool:
        """Whether the clients' logs show when they closed a connection, as librdkafka's do."""
        return (client := self.client) is None or client.kind == "librdkafka"

    @property
    def subscribed(self) -> frozenset[int]:
        """The consumer processes whose partitions are assigned by a group."""
        return frozenset(c.process for c in self.info.clients if c.mode == "subscribe")

    @property
    def awaits_revocation(self) -> bool:
        """Whether a member rejoins its group only after it has reported a revocation."""
        adapter = None if (client := self.client) is None else client.adapter
        return adapter is None or adapter.awaits_revocation

    @property
    def notified(self) -> frozenset[int]:
        """Those of `subscribed` that report every rebalance, in order with their records."""
        is_custom = (client := self.client) is not None and client.kind == "command"
        has_listener = self.group is None or self.group.commits != "auto-polled"
        is_told = has_listener and self.awaits_revocation and not is_custom
        return self.subscribed if is_told else frozenset()

    @property
    def resetting_to_end(self) -> frozenset[int]:
        """Those of `subscribed` whose library has auto.offset.reset=latest."""
        if self.info.group is None or self.info.group.reset != "latest":
            return frozenset()
        return self.subscribed

    @property
    def sharing(self) -> frozenset[int]:
        """The members of a share group."""
        return frozenset(c.process for c in self.info.clients if c.mode == "share")

    @property
    def uncommitted(self) -> frozenset[int]:
        """The processes that read with isolation.level=read_uncommitted."""
        return frozenset(c.process for c in self.info.clients if c.isolation == "read_uncommitted")


def read_run(path: Path) -> RunInput:
    """Parse a run folder.

    Raises:
        UsageError: the path is not a run folder.
        HistoryUnreadable: a file is damaged; the message names the file and the line.
    """
    folder = RunDir.open(path)
    info = read_info(folder)
    problem = f"{folder.path / 'run.json'} does not say what was run"
    if info.contract is None or info.origin_ns is None:
        raise HistoryUnreadable(
            f"{problem} (it needs contract and origin_ns): restore the file, or run again."
        )
    with as_unreadable(problem):
        contract = Contract(**info.contract)
    faults = read_faults(folder.path)
    is_static = info.group and info.group.membership and info.group.membership.static
    return RunInput(
        path=folder.path,
        info=info,
        contract=contract,
        journal=with_senders(faults, folder) if is_static else faults,
        changes=_read_changes(folder),
        ends=read_ends(folder.path),
        origin_ns=info.origin_ns,
        group=read_group(info.group, MEMBERS.read(folder.path), info.origin_ns),
        app=read_app(folder.path, info.app),
        mirror=read_mirror(folder.path, info.mirror),
        stuck_clients=tuple(STUCK_CLIENTS.read(folder.path)),
    )


def _read_changes(folder: RunDir) -> tuple[RequestedChange, ...]:
    with as_unreadable(f"{folder.path / OPERATIONS_JOURNAL} is not a journal of operations"):
        return tuple(ChangeHistory(folder.lines(OPERATIONS_JOURNAL)).changes)
