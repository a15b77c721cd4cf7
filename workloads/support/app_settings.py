"""The fields of the workload `app`, and the program and the records that they describe."""

import os
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, fields
from typing import get_args
from urllib.parse import urlsplit

from harness.app_records.numbers import UNUSED_PRODUCER
from harness.app_records.templates import (
    EVENT_TIMES,
    has_id,
    is_function,
    placeholders_in,
    stored_header,
    stored_record,
)
from harness.core.app.dependencies import AUTO_ENDPOINT, require_error_status
from harness.core.app.event_clock import EventClock
from harness.core.app.formats import (
    DEFAULT_KEY,
    DEFAULT_RECORD,
    AppFormats,
    AppSetup,
    InputFormat,
    Partitioner,
)
from harness.core.app.model import (
    AUTO_LANES,
    DUMP,
    ENDPOINT,
    ENDPOINT_STATUSES,
    FEED,
    KEYS,
    MAX_LANES,
    STUCK_AFTER_S,
    AppSpec,
)
from harness.core.app.outputs import parse_rule
from harness.core.app.queries import Queries, table_name
from harness.core.app.stages import MAX_INSTANCES, Guarantee, Stage, parse_stages, stored_stages
from harness.core.errors import UsageError
from harness.core.secrets.commands import hide_passwords
from harness.core.settings.declaration import setting
from harness.processes.launchers import launcher_in
from workloads.support.load import Load

Names = str | tuple[str, ...] | None
Pairs = tuple[tuple[str, str], ...] | Mapping[str, str]

_MAX_INPUTS = 8
_TOPIC = re.compile(r"(?!\.\.?$|__)[A-Za-z0-9._-]{1,249}")
_URL = re.compile(r"https?://\S+")
_KEY = "/key"
"""After a topic in --app-topic-schema, it names the schema of the keys."""
_NO_TOPIC = "kafka-chaos-app"
"""The topic that faults aim at if the run names none of the program's."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AppSettings(Load):
    """Each `setting` is also a flag, an environment variable and a key in files."""

    producers: int = 1
    consumers: int = 0
    subscribers: int = 0
    rate_per_s: float = 200
    app: str | None = setting(
        None,
        "Test your own program, started by this shell command; see docs/guides/applications.md.",
        "COMMAND",
    )
    app_service: str | None = setting(
        None, "Instead of --app, a service of the --compose file.", "NAME"
    )
    stages: str | Mapping[str, Mapping[str, object]] | None = setting(
        None,
        "Instead of one program, a pipeline of several; see docs/guides/pipelines.md.",
        "JSON",
    )
    app_stage: Names = setting(None, "Try the cases only on these stages.", "NAME,…")
    app_instances: int = setting(2, "Number of instances of the program.")
    app_input: Names = setting(None, "The topics that the program reads.", "TOPIC,…")
    app_feed: str | None = setting(
        None,
        "Instead of --app-input, a command that stores each line of its stdin, and then prints "
        "its id; or a URL that each input is posted to.",
        "COMMAND|URL",
    )
    app_record: str | Callable[[str, str], bytes] = setting(
        DEFAULT_RECORD, "Template of an input, with {id}, {uuid} or {number}, or @FILE.", "TEMPLATE"
    )
    app_key: str = setting(
        DEFAULT_KEY,
        "Template of an input's key, none, or a binary number such as int64:{number}.",
        "TEMPLATE",
    )
    app_key_schema: str | None = setting(None, "Encode the key by this Avro schema.", "FILE[#NAME]")
    app_partitioner: Partitioner | None = setting(
        None, "How keys are placed in the input's partitions. Default: murmur2, as in Java."
    )
    app_header: Pairs = setting((), "A header of each input. Repeatable.", "NAME=TEMPLATE")
    app_schema: str | None = setting(
        None,
        "Encode the JSON template by this .avsc, .proto, .json or .yaml schema.",
        "FILE[#NAME]",
    )
    app_registry: str | None = setting(
        None, "The schema registry: a URL, or a service of the --compose file.", "URL|NAME"
    )
    app_register_schemas: bool = setting(
        False, "Permit new schemas in a registry outside the run's services."
    )
    app_may_reach: Names = setting(
        None, "Brokers of another Kafka that the commands may connect to.", "HOST:PORT,…"
    )
    app_unguarded: bool = setting(
        False,
        "With --bootstrap or --kubernetes, accept commands whose connections cannot be checked.",
    )
    app_may_read: Names = setting(
        None,
        "Topics of --bootstrap or --kubernetes that the program may read under their real names, "
        "such as reference data. It cannot change them.",
        "TOPIC,…",
    )
    app_topic_record: Pairs = setting((), "--app-record for one topic.", "TOPIC=TEMPLATE")
    app_topic_key: Pairs = setting((), "--app-key for one topic.", "TOPIC=TEMPLATE")
    app_topic_header: Pairs = setting((), "--app-header for one topic.", "TOPIC/NAME=TEMPLATE")
    app_topic_schema: Pairs = setting(
        (), "--app-schema for one input or output, or for its keys.", "TOPIC[/key]=FILE"
    )
    app_joined: Names = setting(
        None, "Inputs that get a record with the id of each record of the first input.", "TOPIC,…"
    )
    app_setup: str | None = setting(
        None, "A command that runs once before the program, such as a migration.", "COMMAND"
    )
    app_endpoint: str | None = setting(
        None, "Record the program's HTTP requests to this address as an output.", "HOST:PORT|auto"
    )
    app_endpoint_response: str | None = setting(
        None, "The endpoint's response. Default: {}.", "JSON"
    )
    app_endpoint_status: Names = setting(
        None, "The endpoint's statuses in the case endpoint-refuses. Default: 401,429.", "STATUS,…"
    )
    app_outage_s: float | None = setting(
        None,
        "For how long the checklist takes Kafka, a dependency or the input away. Default: 12s for "
        "Kafka, otherwise 35s, and once 330s for Java. In delivery-timeout, it follows the "
        "library.",
    )
    app_output: Names = setting(None, "The topics that the program writes.", "TOPIC,…")
    app_dump: str | None = setting(
        None, "A command that prints what the program has stored, one record per line.", "COMMAND"
    )
    app_require: Names = setting(
        None,
        "The outputs that must each have every input: all, any, or a list such as "
        "'dump,invoices|dead'. Default: what the program does in the baseline. With "
        "--app-expect, those that the queries must check.",
        "OUTPUT,…",
    )
    app_expect: str | None = setting(
        None,
        "A query on the inputs that gives the right result; see docs/guides/results.md.",
        "SQL",
    )
    app_actual: str | None = setting(
        None, "A query on the outputs that must give the same rows.", "SQL"
    )
    app_where: str | None = setting(
        None,
        "Instead of both queries, for a filter: exactly the inputs that match must come out.",
        "CONDITION",
    )
    app_tolerance: str | None = setting(
        None,
        "By how much a fraction, or a named column, may differ: 0.01, 0.1% or total=0.01,….",
        "[COLUMN=]AMOUNT,…",
    )
    app_event_gap_s: float | None = setting(
        None, "Let the event time jump by this much after every 960 inputs, so that sessions end."
    )
    app_close_windows_s: float | None = setting(
        None, "Before each comparison, send inputs whose event time is this much later."
    )
    guarantee: Guarantee = setting("at-least-once", "How often each input must reach the output.")
    app_cases: Names = setting(
        None,
        "Try only these cases of the checklist; `list cases` names them. `default` selects "
        "those of a run without this flag, and `all` every case.",
        "CASE,…",
    )
    app_lanes: str | int | None = setting(
        None,
        "Try the cases side by side, in this many copies of the program. `auto` fits the number "
        "to its CPU use.",
        "N|auto",
    )
    app_ordered: bool = setting(False, "Also require the order of the inputs of each key.")
    app_ready_within_s: float = setting(90.0, "Time limit for the program's first output.")
    app_stuck_after_s: float = setting(
        STUCK_AFTER_S,
        "The program is stuck after this long without progress. It must exceed its session "
        "and transaction timeouts.",
    )
    app_liveness_s: float | None = setting(
        None,
        "Your liveness probe restarts a process that does no work for this long. The run does the "
        "same, and a hang then fails no case.",
    )
    fail_fast: bool = setting(
        False, "Skip the remaining cases of the checklist once one has failed."
    )

    def __post_init__(self) -> None:
        self.reject_beyond(app_instances=(1, MAX_INSTANCES), partitions=(1, KEYS))
        self.reject_unlisted(guarantee=get_args(Guarantee))
        if self.rate_per_s <= 0:
            raise UsageError("An application needs a --rate above 0 records/s.")
        if min(self.app_ready_within_s, self.app_stuck_after_s) <= 0:
            raise UsageError("--app-ready-within and --app-stuck-after must be above 0 s.")
        for flag in ("outage", "liveness", "close-windows", "event-gap"):
            seconds = getattr(self, f"app_{flag.replace('-', '_')}_s")
            if seconds is not None and seconds <= 0:
                raise UsageError(f"--app-{flag} must be above 0 s.")
        if self.record_size_bytes != Load().record_size_bytes:
            raise UsageError("--app-record determines the size of an input: omit --record-size.")
        object.__setattr__(
            self, "stages", None if self.stages is None else stored_stages(self.stages)
        )
        for name in (*self.written_topics, *self.input_topics):
            if not _TOPIC.fullmatch(name):
                raise UsageError(f"{name!r} is not a name that a run can give to a topic.")
        _addresses(self.app_may_reach)
        _lanes(self.app_lanes)
        for name, value in self._plain_values().items():
            object.__setattr__(self, name, value)
        if self._sources or self.app_feed:
            first = (*self._sources, *self.written_topics, _NO_TOPIC)[0]
            object.__setattr__(self, "topic", first)

    def _plain_values(self) -> dict[str, object]:
        """Return the fields in a form from which a stored run can be repeated."""
        is_line = bool(self.app_feed) and not self.feed_url
        commands = ("app", "app_feed", "app_dump", "app_setup", "app_registry")
        lists = (
            "app_input",
            "app_output",
            "app_joined",
            "app_require",
            "app_endpoint_status",
            "app_may_reach",
            "app_may_read",
            "app_stage",
        )
        pairs: dict[str, Callable[[str, str], str]] = {
            "app_header": stored_header,
            "app_topic_header": stored_header,
            "app_topic_key": lambda _, text: str(text),
            "app_topic_record": lambda _, text: stored_record(text, is_line=False),
            "app_topic_schema": lambda _, path: os.path.abspath(path),
        }
        return {
            **{name: hide_passwords(text) for name in commands if (text := getattr(self, name))},
            **{name: ",".join(_names(getattr(self, name))) or None for name in lists},
            **{
                name: tuple((k, plain(k, text)) for k, text in dict(getattr(self, name)).items())
                for name, plain in pairs.items()
            },
            "app_record": stored_record(self.app_record, is_line=is_line),
            "app_schema": self.app_schema and os.path.abspath(self.app_schema),
            "app_key_schema": self.app_key_schema and os.path.abspath(self.app_key_schema),
            "app_lanes": None if self.app_lanes is None else str(self.app_lanes),
            "app_tolerance": None if self.app_tolerance is None else str(self.app_tolerance),
        }

    @property
    def pipeline(self) -> tuple[Stage, ...]:
        if self.stages is None:
            return ()
        others = {FEED: self.app_feed, DUMP: self.app_dump, ENDPOINT: self.app_endpoint}
        return parse_stages(
            str(self.stages),
            instances=self.app_instances,
            guarantee=self.guarantee,
            others=[name for name, text in others.items() if (text or "").strip()],
        )

    @property
    def _sources(self) -> tuple[str, ...]:
        """The topics that are read, and that no stage writes."""
        read = (name for stage in self.pipeline for name in stage.inputs)
        own = tuple(name for name in read if name not in (FEED, *self.written_topics))
        return _names(own or self.app_input)

    @property
    def input_topics(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys((*self._sources, *_names(self.app_joined))))

    @property
    def written_topics(self) -> tuple[str, ...]:
        written = (name for stage in self.pipeline for name in stage.outputs)
        return _names(tuple(n for n in written if n not in (DUMP, ENDPOINT)) or self.app_output)

    @property
    def output_topics(self) -> tuple[str, ...]:
        read = {name for stage in self.pipeline for name in stage.inputs}
        return tuple(name for name in self.written_topics if name not in read)

    @property
    def endpoint_statuses(self) -> tuple[int, ...]:
        return tuple(map(require_error_status, _names(self.app_endpoint_status)))

    @property
    def feed_url(self) -> str | None:
        text = (self.app_feed or "").strip()
        return text if _URL.fullmatch(text) else None

    @property
    def formats(self) -> AppFormats:
        inputs = {topic: self._format_of(topic) for topic in self.input_topics or (FEED,)}
        schemas = dict.fromkeys(inputs, self.app_schema) if self.app_schema else {}
        key_schemas = dict.fromkeys(inputs, self.app_key_schema) if self.app_key_schema else {}
        for name, path in dict(self.app_topic_schema).items():
            (key_schemas if name.endswith(_KEY) else schemas)[name.removesuffix(_KEY)] = path
        used = placeholders_in(*(text for own in inputs.values() for text in own.templates))
        has_clock = self.app_close_windows_s or self.app_event_gap_s or used & set(EVENT_TIMES)
        gap_ms = round(1000 * (self.app_event_gap_s or 0))
        return AppFormats(
            clock=EventClock(gap_ms=gap_ms) if has_clock else None,
            inputs=inputs,
            schemas=schemas,
            key_schemas=key_schemas,
            partitioner=self.app_partitioner,
            producers=self.producers * len(self._numbered_inputs()),
            may_register=self.app_register_schemas,
        )

    def _format_of(self, topic: str) -> InputFormat:
        headers = {
            name.removeprefix(f"{topic}/"): template
            for name, template in dict(self.app_topic_header).items()
            if name.startswith(f"{topic}/")
        }
        return InputFormat(
            record=dict(self.app_topic_record).get(topic, str(self.app_record)),
            key=dict(self.app_topic_key).get(topic, self.app_key),
            headers=dict(self.app_header) | headers,
            is_joined=topic in _names(self.app_joined),
        )

    def _numbered_inputs(self) -> tuple[str, ...]:
        """Return the inputs with ids of their own, which must come out."""
        first, *others = self.input_topics or (FEED,)
        formats = {topic: self._format_of(topic) for topic in others}
        return first, *(
            t for t, own in formats.items() if has_id(*own.templates) and not own.is_joined
        )

    @property
    def application(self) -> AppSpec:
        others = {DUMP: (self.app_dump or "").strip(), ENDPOINT: self.app_endpoint}
        outputs = (*self.output_topics, *(name for name in others if others[name]))
        is_stated, inputs = outputs and self.app_require, self._numbered_inputs()
        named_alike = {
            each.name: getattr(self, f"app_{each.name}")
            for each in fields(AppSpec)
            if hasattr(self, f"app_{each.name}") and each.name not in ("input", "endpoint", "lanes")
        }
        return AppSpec(
            **named_alike,
            command=self.app,
            stages=self.pipeline,
            tried_stages=_names(self.app_stage),
            input=inputs[0],
            more_inputs=inputs[1:],
            side_inputs=tuple(topic for topic in self.input_topics if topic not in inputs),
            producers=self.producers,
            outputs=outputs,
            required=parse_rule(str(self.app_require), outputs) if is_stated else None,
            partitions=self.partitions,
            guarantee=self.guarantee,
            endpoint=self.app_endpoint and self._endpoint_address(self.app_endpoint),
            endpoint_statuses=self.endpoint_statuses or ENDPOINT_STATUSES,
            fails_fast=self.fail_fast,
            lanes=_lanes(self.app_lanes),
            readable_topics=_names(self.app_may_read),
            spread_inputs=tuple(
                topic for topic in inputs if placeholders_in(self._format_of(topic).key) - {"key"}
            ),
            queries=Queries.given(
                self.app_expect, self.app_actual, self.app_where, self.app_tolerance
            ),
        )

    @property
    def app_setup_plan(self) -> AppSetup:
        feed = None if self.feed_url else self.app_feed
        commands = {"--app-setup": self.app_setup, "--app-feed": feed, "--app-dump": self.app_dump}
        return AppSetup(
            formats=self.formats,
            command=self.app_setup,
            commands={flag: text for flag, text in commands.items() if text},
            feed_url=self.feed_url,
            endpoint_response=self.app_endpoint_response or "{}",
            may_reach=_addresses(self.app_may_reach),
            may_be_unguarded=self.app_unguarded,
        )

    def _endpoint_address(self, given: str) -> str:
        service = self.app_service or any(
            stage.service and ENDPOINT in stage.outputs for stage in self.pipeline
        )
        if given in ("auto", "on"):
            return AUTO_ENDPOINT if service else "127.0.0.1:0"
        match = re.fullmatch(r"(?:http://)?(?!\d+$)([\w.-]+)(?::([1-9]\d{0,4}))?(?:/.*)?", given)
        if not match or int(match[2] or 0) >= 1 << 16:
            raise UsageError(f"--app-endpoint {given}: write HOST:PORT or auto. It has no TLS.")
        if (match[1] in ("localhost", "127.0.0.1")) == bool(service):
            raise UsageError(
                f"--app-endpoint {given}: a command calls the endpoint at localhost, and a service "
                "by any other host name."
            )
        return f"{match[1].lower()}:{match[2] or 80}"

    def check_program(self) -> None:
        """Raise UsageError unless the settings name one program, its input and an output."""
        self._check_stages()
        for flags, given in (
            ("--app COMMAND or --app-service NAME", (self.app, self.app_service, self.stages)),
            ("--app-input TOPIC or --app-feed COMMAND", (self._sources, self.app_feed)),
        ):
            if sum(bool(value and str(value).strip()) for value in given) != 1:
                raise UsageError(f"To test an application, give either {flags}.")
        if not self.application.outputs:
            raise UsageError(
                "To test an application, give --app-output TOPIC or --app-dump COMMAND, or "
                "--app-endpoint HOST:PORT."
            )
        if self.app_endpoint_status and not self.app_endpoint:
            raise UsageError("--app-endpoint-status needs --app-endpoint.")
        for launcher in filter(None, map(launcher_in, self.application.commands)):
            raise UsageError(
                f"{'A stage' if self.stages else '--app'} ends in `{launcher}`, so faults would "
                "hit only that launcher, and the program would outlive the run. Start it directly "
                "or, for a container, use "
                "--compose FILE --app-service NAME."
            )
        for topic in set(self.input_topics) & set(self.output_topics):
            raise UsageError(f"{topic} cannot be both the input and an output.")
        if self.app_feed and (self.producers, self.consumers, self.subscribers) != (1, 0, 0):
            raise UsageError(
                "--app-feed replaces the run's producers and consumers: leave out --producers, "
                "--consumers and --subscribers."
            )
        for flag, url in (("--app-feed", self.feed_url), ("--app-registry", self.app_registry)):
            if url and not _is_address(url):
                raise UsageError(f"{flag} {url} is not a URL such as http://host:8080/path.")

    def _check_stages(self) -> None:
        stages = self.pipeline
        for flag in ("app", "app_service", "app_input", "app_output") if stages else ():
            if getattr(self, flag):
                raise UsageError(f"Each of the stages has its own {flag.replace('_', '-')}.")
        for name in set(_names(self.app_stage)) - {stage.name for stage in stages}:
            known = ", ".join(stage.name for stage in stages) or "the run has no stages"
            raise UsageError(f"--app-stage names {name!r}, which is not a stage ({known}).")
        others = set(self.input_topics) - set(self._numbered_inputs())
        for stage in (each for each in stages if others >= set(each.inputs)):
            raise UsageError(f"No input of the stage {stage.name} has ids of its own.")

    def _check_queries(self) -> None:
        """Raise UsageError unless the other settings fit the presence of queries."""
        spec = self.application
        if self.app_close_windows_s and not self.app_expect:
            raise UsageError("--app-close-windows needs --app-expect and --app-actual.")
        if spec.queries is None:
            return
        spec.queries.check()
        if self.guarantee == "at-most-once":
            raise UsageError("Queries state what must come out, so at-most-once cannot apply.")
        if self.app_expect and self.app_ordered:
            raise UsageError(
                "--app-ordered follows ids. With --app-expect, leave it out, and let the queries "
                "state the order."
            )
        if self.app_where and not spec.stated_rule:
            raise UsageError("With several outputs, --app-where needs --app-require.")
        names = [table_name(name).lower() for name in spec.tables]
        for name in (name for name in names if names.count(name) > 1):
            raise UsageError(f"A query could not tell the two tables named {name} apart.")

    def check_records(self) -> None:
        """Raise UsageError unless the settings of the records fit the inputs and each other."""
        if self.app_partitioner is not None:
            self.reject_unlisted(app_partitioner=get_args(Partitioner))
        self._check_queries()
        formats = self.formats
        first = next(iter(formats.inputs.values()))
        # A feed command confirms an input by its id.
        needs_id = not self.app_expect or (self.app_feed and not self.feed_url)
        if needs_id and not has_id(*first.templates):
            raise UsageError(
                "--app-record must contain {id}, {uuid} or {number}, unless --app-key or "
                f"--app-header does: write a template such as '{DEFAULT_RECORD}'. With several "
                "inputs, that applies to the first."
            )
        if first.is_joined:
            raise UsageError("--app-joined names topics besides the first one of --app-input.")
        if len(formats.inputs) > _MAX_INPUTS or formats.producers > UNUSED_PRODUCER:
            raise UsageError(
                f"A run has at most {_MAX_INPUTS} inputs and {UNUSED_PRODUCER} producers."
            )
        of_keys = {
            "--app-key": self.app_key != DEFAULT_KEY,
            "--app-key-schema": self.app_key_schema,
            "--app-partitioner": self.app_partitioner,
        }
        for flag in (flag for flag, is_given in of_keys.items() if is_given and self.app_feed):
            raise UsageError(f"The inputs of --app-feed have no key: leave out {flag}.")
        if self.app_feed and not self.feed_url and (first.headers or self.app_schema):
            raise UsageError("A feed command gets lines: leave out --app-header and --app-schema.")
        for topic, own in formats.inputs.items():
            if topic in formats.schemas and is_function(own.record):
                raise UsageError("An app_record function encodes its records: omit app_schema.")
            if self.app_ordered and placeholders_in(own.key) != {"key"}:
                raise UsageError("--app-ordered needs keys that repeat: use {key} in --app-key.")
        self._check_topic_names()

    def _check_topic_names(self) -> None:
        for topic in set(_names(self.app_may_read)) & {*self.input_topics, *self.written_topics}:
            raise UsageError(
                f"--app-may-read cannot name {topic}: the run writes the inputs and outputs to "
                "topics of its own."
            )
        for part in ("record", "key", "header", "schema"):
            known = (*self.input_topics, *(self.written_topics if part == "schema" else ()))
            for name in dict(getattr(self, f"app_topic_{part}")):
                topic, _, header = name.removesuffix(_KEY * (part == "schema")).partition("/")
                if topic not in known or bool(header) != (part == "header"):
                    form = "TOPIC/NAME" if part == "header" else "TOPIC"
                    raise UsageError(
                        f"--app-topic-{part} names {name!r}: write {form}=… with one of the topics "
                        f"({', '.join(known) or 'there are none'})."
                    )


def _names(given: Names) -> tuple[str, ...]:
    names = (name.strip() for name in (given.split(",") if isinstance(given, str) else given or ()))
    return tuple(dict.fromkeys(filter(None, names)))


def _lanes(given: object) -> int:
    if given not in (None, "auto") and str(given) not in map(str, range(1, MAX_LANES + 1)):
        raise UsageError(f"--app-lanes {given}: choose 1 to {MAX_LANES}, or auto.")
    return AUTO_LANES if given == "auto" else int(str(given or 1))


def _addresses(given: Names) -> tuple[tuple[str, int], ...]:
    parts = [text.rpartition(":")[::2] for text in _names(given)]
    for host, port in parts:
        if not host or "/" in host or not re.fullmatch("[0-9]{1,5}", port) or int(port) >= 1 << 16:
            raise UsageError("--app-may-reach takes HOST:PORT, such as kafka-2:9092.")
    return tuple((host.strip("[]"), int(port)) for host, port in parts)


def _is_address(text: str) -> bool:
    """Return whether it is the name of a service, or a URL with a host and a valid port."""
    try:
        url = urlsplit(text.replace("{instance}", "1"))
        return bool(
            re.fullmatch(r"[\w.-]+", text)
            or (_URL.fullmatch(text) and url.hostname and url.port != 0)
        )
    except ValueError:
        return False
