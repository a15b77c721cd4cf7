"""A user's application under test: its description, its input ids, and what faults can do to it."""

import re
import threading
from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from typing import Literal, Protocol
from urllib.parse import urlsplit

from harness.core.app import outputs
from harness.core.app.dependencies import Dependency, Endpoint
from harness.core.app.outputs import DEAD_LETTERS, OutputRule, infer_rule, names_of, output_text
from harness.core.app.queries import Queries
from harness.core.app.stages import Guarantee, Stage
from harness.core.app.traffic import Membership, ProgramRoutes, Traffic
from harness.core.cluster import Broker, Cluster, Nodes
from harness.core.op import producer_of, sequence_of, value_of

InstanceState = Literal["running", "paused", "exited"]
BadInput = Literal["duplicate", "aborted", "malformed"]
Signal = Literal["SIGKILL", "SIGTERM", "SIGSTOP", "SIGCONT"]

APP_WORKLOAD = "app"
FEED, DUMP, ENDPOINT = outputs.FEED, outputs.DUMP, outputs.ENDPOINT
"""The history has these in place of a topic. Kafka allows no parentheses in a topic's name."""

KEYS = 120
"""The number of values of `{key}`."""
KEY_BURST = 4
"""This many consecutive inputs share a key, so that a program with several threads may race."""

AUTO_LANES, MAX_LANES = 0, 16
"""The value of `AppSpec.lanes` for `--app-lanes auto`, and the highest one."""

STUCK_AFTER_S = 90.0
"""The default of `--app-stuck-after`."""

VANISHED = "(vanished)"
"""In the history, the topic of the ids that a dump lacks although the one before had them."""

BAD_INPUT_HEADER = "kafka-chaos-bad-input"
"""Marks the records of `app_bad_input`, which the run's own readers skip."""

APP = "app"
"""The key in a fault's `fault_state` that `application_in` reads."""
INSTANCES = "instances"
"""The key of the instances that a fault has hit, in its evidence and in its `fault_state`."""

INPUTS_PAUSED = "inputs_paused"
"""A key in the evidence of a fault during which the run sends no input."""

EXPIRED = "expired"
"""The key of the number of deleted inputs, in the evidence of `app_input_expiry`."""

ENDPOINT_STATUSES = (401, 429)
"""The default of `--app-endpoint-status`."""

INPUT_HEADER = "kafka-chaos-input"
"""Identifies an input whose value has no id as text. It does not count as an id in an output."""

ID_PATTERN = r"(?i)(?:kc([0-9a-f]{8})p(\d\d)n|([0-9a-f]{8})-?6b63-?4c05-?80(\d\d)-?00)(\d{10})"
"""An id, or its UUID with or without dashes."""
_ID = re.compile(ID_PATTERN.encode())
_ID_MARK, _BEFORE_MARK, _ID_BYTES = re.compile(rb"kc|6b63"), 9, 36
_BINARY_UUID = re.compile(rb"(?s).{4}\x6b\x63\x4c\x05\x80.{7}")


@dataclass(frozen=True, slots=True)
class Program(Broker):
    """The victim of every fault on the program. It equals no node, whatever that node's id is."""

    node_id: int = 0
    container: str = "app"


def application_in(cluster: Nodes) -> "Application | None":
    """Return the program of the run to which a fault's cluster belongs, if it has one."""
    return cluster.fault_state.get(APP)


def is_app_anomaly(name: str) -> bool:
    """Return whether an anomaly is the program's, and not Kafka's or a client library's."""
    return name.startswith("app-")


def id_of(run_id: str, value: int) -> str:
    """Return an input's id. Letters and digits need no escaping in JSON, SQL, CSV or a URL."""
    return f"kc{run_id[:8]}p{producer_of(value):02d}n{sequence_of(value):010d}"


def uuid_of(run_id: str, value: int) -> str:
    """Return an input's id as a UUID of version 4."""
    return f"{run_id[:8]}-6b63-4c05-80{producer_of(value):02d}-{sequence_of(value):012d}"


def values_of_ids(content: bytes, run_id: str | None = None) -> list[int]:
    """Return the distinct values whose ids or UUIDs are in some bytes; with `run_id`, its own."""
    if b"\x4c\x05\x80" in content:
        content = _BINARY_UUID.sub(lambda match: match[0].hex().encode(), content)
    values = (
        value_of(int(producer or uuid_producer), int(sequence))
        for run, producer, uuid_run, uuid_producer, sequence in _ids_in(content.lower())
        if run_id is None or (run or uuid_run).decode() == run_id[:8]
    )
    return list(dict.fromkeys(values))


def _ids_in(content: bytes) -> Iterator[tuple[bytes, ...]]:
    """Yield what `_ID.findall` would. That takes 100 ms for a megabyte of hexadecimal digits."""
    end = 0
    for mark in _ID_MARK.finditer(content):
        start = mark.start()
        if start >= end and (
            match := _ID.search(content, max(end, start - _BEFORE_MARK), start + _ID_BYTES)
        ):
            end = match.end()
            yield match.groups(b"")


def input_mark(value: int) -> bytes:
    """Return the content of INPUT_HEADER."""
    return b"v%d" % value


def value_of_mark(mark: bytes | None) -> int | None:
    return int(mark[1:]) if mark and re.fullmatch(rb"v\d{1,18}", mark) else None


def key_of(value: int) -> int:
    """Return an input's `{key}`. Its partition follows from the rendered key: `partition_of`."""
    return sequence_of(value) // KEY_BURST % KEYS


@dataclass(frozen=True, slots=True, kw_only=True)
class AppSpec:
    """How to run a program, and what it must guarantee. It is `app` in run.json.

    Attributes:
        command, service: a shell command, or a service of the user's Compose file.
        input: the topic that it reads, or FEED.
        more_inputs: further topics whose records must come out. Each has `producers` of its own.
        side_inputs: topics with reference data or joined records, which need not come out.
        outputs: the topics that it writes, DUMP if it has a dump command, and ENDPOINT.
        endpoint: the `host:port` at which it calls the recording endpoint. Port 0 is a free one.
        endpoint_statuses: those with which the case `endpoint-refuses` responds, in turn.
        registry: the URL or the service of its schema registry.
        outage_s: for how long the checklist takes Kafka, a dependency or the input away.
        required: the rule of `--app-require`.
        ordered: it must keep the order of the inputs of each key.
        stuck_after_s: it is stuck after this long without progress on a healthy cluster.
        liveness_s: after this long without progress, the user's liveness probe would restart it.
        fails_fast: no further case is tried once one has failed.
        spread_inputs: the topics whose record keys do not follow `key_of`, such as UUIDs.
        queries: with them, results are compared, and no input needs to come out.
        readable_topics: those of a running cluster that it may read under their real names.
        close_windows_s: how far the event time jumps before each comparison.
        lanes: how many copies of it try cases side by side, or AUTO_LANES.
        stages: those of a pipeline, in the order of the flow. The other fields then describe the
            whole path: its inputs come from the run, and no stage reads its `outputs`.
        tried_stages: the names of those whose own cases are tried; all if it is empty.
        name, upstream: in the `programs` of a pipeline, the stage's name, and its inputs that
            other stages write.
        shares_output: another stage writes to one of its outputs, other than a dead-letter topic.
    """

    command: str | None = None
    service: str | None = None
    instances: int = 2
    input: str
    outputs: tuple[str, ...]
    partitions: int
    guarantee: Guarantee = "at-least-once"
    ordered: bool = False
    ready_within_s: float = 90.0
    stuck_after_s: float = STUCK_AFTER_S
    required: OutputRule | None = None
    more_inputs: tuple[str, ...] = ()
    side_inputs: tuple[str, ...] = ()
    producers: int = 1
    endpoint: str | None = None
    endpoint_statuses: tuple[int, ...] = ENDPOINT_STATUSES
    registry: str | None = None
    outage_s: float | None = None
    liveness_s: float | None = None
    fails_fast: bool = False
    spread_inputs: tuple[str, ...] = ()
    queries: Queries | None = None
    close_windows_s: float | None = None
    readable_topics: tuple[str, ...] = ()
    lanes: int = 1
    stages: tuple[Stage, ...] = ()
    tried_stages: tuple[str, ...] = ()
    name: str = ""
    upstream: tuple[str, ...] = ()
    shares_output: bool = False

    @property
    def programs(self) -> "tuple[AppSpec, ...]":
        """Each stage as a program of its own. Without `stages`, the only one is this."""
        return tuple(map(self._program_of, self.stages)) or (self,)

    def program(self, name: str | None) -> "AppSpec":
        """Return the stage with a name, or else the whole."""
        return next((each for each in self.programs if each.name == name), self)

    def feeding(self, outputs: Collection[str]) -> list[Stage]:
        """Return the stages through which an input can reach some outputs."""
        wanted, found = set(outputs), []
        for stage in reversed(self.stages):
            if wanted & set(stage.outputs):
                wanted |= set(stage.inputs)
                found.append(stage)
        return found

    def inferred_rule(self, routes: Collection[int]) -> OutputRule | None:
        """As `infer_rule`, but a stage's unused dead-letter topic excuses no other branch."""
        rule = infer_rule(routes, self.outputs)
        if not (rule and self.stages):
            return rule
        used = {name for route in routes for name in names_of(route, self.outputs)}

        def on_branch(names: tuple[str, ...]) -> tuple[str, ...]:
            written = {name for stage in self.feeding(used & set(names)) for name in stage.outputs}
            return tuple(name for name in names if name in written)

        return tuple(map(on_branch, rule))

    def _program_of(self, stage: Stage) -> "AppSpec":
        first, *others = [t for t in stage.inputs if t not in self.side_inputs] or stage.inputs
        upstream = tuple(topic for topic in stage.inputs if topic in self.links)
        of_others = {name for each in self.stages if each != stage for name in each.outputs}
        shared = of_others & set(stage.outputs)
        return replace(
            self,
            name=stage.name,
            command=stage.command,
            service=stage.service,
            instances=stage.instances,
            input=first,
            more_inputs=tuple(others),
            upstream=upstream,
            outputs=stage.outputs,
            required=None,
            guarantee=stage.guarantee,
            stages=(),
            endpoint=self.endpoint if ENDPOINT in stage.outputs else None,
            spread_inputs=(*self.spread_inputs, *(upstream if self.queries else ())),
            shares_output=not all(map(DEAD_LETTERS.search, shared)),
        )

    @property
    def title(self) -> str:
        return f"the stage {self.name}" if self.name else "the program"

    @property
    def links(self) -> tuple[str, ...]:
        """The topics between the stages."""
        written = (name for stage in self.stages for name in stage.outputs)
        return tuple(dict.fromkeys(name for name in written if name not in self.outputs))

    @property
    def services(self) -> tuple[str, ...]:
        return tuple(each.service for each in self.programs if each.service)

    @property
    def commands(self) -> tuple[str, ...]:
        return tuple(each.command for each in self.programs if each.command)

    @property
    def may_lose(self) -> bool:
        return all(each.guarantee == "at-most-once" for each in self.programs)

    def why_no_lanes(self, *, shared: str, has_feed_url: bool, port: int | None) -> str:
        """Return what rules lanes out, and why. `shared` names the other Compose services."""
        obstacles = {
            "stages, whose copies would not fit on one machine": self.stages,
            "--app-service, whose copies would share their containers' names and services": (
                self.service
            ),
            "--app-dump, because the rows of one copy could hide the loss of another": (
                DUMP in self.outputs
            ),
            "--app-endpoint, which all copies would share": self.endpoint,
            f"the services {shared}, which all copies would share": shared,
            "--app-feed URL, which leads to only one copy": has_feed_url,
            "--port, because each copy needs brokers at ports of its own": port,
        }
        return next((text for text, applies in obstacles.items() if applies), "")

    @property
    def inputs(self) -> tuple[str, ...]:
        return (self.input, *self.more_inputs)

    @property
    def tables(self) -> tuple[str, ...]:
        """What the queries can read. The index of each names its file."""
        return (*self.inputs, *self.side_inputs, *self.outputs, *self.links)

    def input_number(self, value: int) -> int:
        """Return the index in `inputs` of a value's topic; 0 if no producer can have sent it."""
        number = producer_of(value) // self.producers
        return number if number <= len(self.more_inputs) else 0

    @property
    def registry_host(self) -> str | None:
        return self.registry and (urlsplit(self.registry).hostname or self.registry)

    @property
    def stated_rule(self) -> OutputRule | None:
        """The rule for the outputs; None if it must be inferred from what the program does."""
        return self.required or ((self.outputs,) if len(self.outputs) == 1 else None)

    def is_checked(self, output: str) -> bool:
        """Return whether the guarantee covers an output. A program needs its endpoint anyway."""
        return output != ENDPOINT or any(output in names for names in self.required or [[output]])

    @property
    def output_topics(self) -> tuple[str, ...]:
        return tuple(name for name in self.outputs if name not in (DUMP, ENDPOINT))

    @property
    def written_topics(self) -> tuple[str, ...]:
        """The topics that the run observes."""
        return (*self.links, *self.output_topics)

    @property
    def output_names(self) -> str:
        """The outputs for display: "invoices or the dump"."""
        return output_text(self.outputs)


class Instances(Protocol):
    """The instances of a running program, numbered from 0. One that exits is restarted."""

    def running(self) -> list[int]:
        """Return the running instances, starting with the one that has run the longest."""

    def state(self, number: int) -> InstanceState:
        """Return an instance's state, according to the kernel or the container engine."""

    def starts(self, number: int) -> int:
        """Return how often an instance has been started."""

    def since_start_s(self) -> float:
        """Return the time since any instance was last started."""

    def down_since_ns(self) -> int | None:
        """Return since when every instance has been down or frozen; None if one is running."""

    def hold_down(self, number: int) -> None:
        """Do not restart an instance until `start` is called."""

    def start(self, number: int) -> None:
        """Start an instance unless it is running. One beyond the last adds an instance."""

    def signal(self, number: int, signal: Signal) -> None:
        """Send a signal to all processes of an instance."""

    def wipe(self, number: int) -> int:
        """Empty the state directory of an instance; return the number of entries removed."""


class Expiry(Protocol):
    """Deletes records of the first input topic. No input may be sent during a call."""

    def is_committed(self) -> bool:
        """Return whether the program has committed every input. Later ones will expire."""

    def save(self) -> None:
        """Keep what the verifier needs of the inputs so far."""

    def delete(self) -> int:
        """Delete all inputs; return how many have expired, or 0 if that was not confirmed."""

    def skip(self) -> None:
        """Commit the start of the log for the program, which must be down."""


class Fed(Protocol):
    """What the run sends its inputs to. `stop` is set when the faults must end."""

    spec: AppSpec
    stop: threading.Event

    def pause_inputs(self, *, is_paused: bool) -> None:
        """Tell the producers or the feed to stop sending, or to continue."""

    def acknowledged_inputs(self) -> int: ...

    def await_dump(self) -> bool:
        """Wait for a dump that begins after this call; return whether one succeeded."""


class Application(Fed, Protocol):
    """A running program, or one stage of a pipeline, as its faults see it.

    Attributes:
        startup_s: how long it took from its first start to its first output.
        regular_apis: the requests that it keeps sending, once a checklist has measured that.
        can_transact: the brokers can have transactions.
        tally: counts that faults keep from one injection to the next.
    """

    startup_s: float
    regular_apis: tuple[str, ...]
    can_transact: bool
    tally: Counter[str]

    @property
    def commit_s(self) -> float | None:
        """The measured interval between its commits of a partition."""

    @property
    def instances(self) -> Instances: ...

    @property
    def routes(self) -> ProgramRoutes | None:
        """Those of a service. A command uses the cluster's entrance instead."""

    @property
    def endpoint(self) -> Endpoint | None: ...

    @property
    def expiry(self) -> Expiry: ...

    def view_of(self, cluster: Cluster) -> Cluster:
        """Return the cluster in which a fault on requests hits those of this program."""

    def dependencies(self) -> list[str]:
        """Return the services that it has connected to, apart from Kafka and the registry."""

    def dependency(self, service: str) -> Dependency:
        """Return a running service of its Compose file, or raise NotInjected."""

    def traffic(self) -> Traffic:
        """Return what its requests have shown so far."""

    def await_members(self) -> None:
        """Give the instance that was started last the time to join its group."""

    def membership(self) -> Membership:
        """Return the members of all its groups."""

    def remove_members(self, per_group: int | None = None) -> int:
        """Remove connected members from their groups, as a session timeout would; count them."""

    def send_bad_inputs(self, kind: BadInput) -> int:
        """Write extra records to the input topic, and return how many were acknowledged."""

    def hold_inputs(self) -> None:
        """In a case with queries, send nothing more until its result has been compared.

        A later input of the same key could overwrite an output that the fault has lost.
        """

    def keep_pace(self, *, is_on: bool) -> None:
        """Send inputs at the program's usual pace although it is behind, or stop doing so."""

    def write_markers(self) -> int:
        """Commit an empty transaction; return how many input partitions have grown by one."""

    def send_transactions(self) -> dict[str, bool]:
        """Send inputs in transactions; return whether each partition with inputs has got gaps."""

    def processed_since(self, time_ns: int) -> list[bool]:
        """Return for each partition whether an input that was sent after a time has arrived."""

    def has_processed_since(self, time_ns: int) -> bool:
        """Return whether every partition has an output for an input that was sent after a time."""
