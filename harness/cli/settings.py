"""The settings of a run. Each is a flag that sets one dataclass field."""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, fields
from functools import cache
from typing import Annotated, Any, Literal, get_args, get_origin, get_type_hints

import typer
from typer.models import TyperPath

import workloads
from harness.cli.single_values import several_values, single_value
from harness.configuration.client_settings import acks_name, with_producer_keys
from harness.configuration.descriptions import (
    means_none,
    parse_fault,
    parse_pattern,
    parse_target,
    split_calls,
)
from harness.configuration.field_values import choices_of, field_values
from harness.configuration.overrides import DEFAULT_SCENARIO, Overrides, configure
from harness.configuration.skip import skipped_names
from harness.configuration.stated_contract import split_topic_config
from harness.core.contract import Contract
from harness.core.deployment.pods import CONSENT_LABEL, IN_CLUSTER
from harness.core.deployment.spec import DEFAULT_AGENT_NAMESPACE, KUBERNETES_FIELDS, ClusterSpec
from harness.core.errors import UsageError
from harness.core.scenario import Scenario
from harness.core.workload import WORKLOADS, Workload
from harness.core.workload_settings import Flag, declared_flags
from harness.parsers.client_overrides import parse_overrides
from harness.parsers.duration import parse_duration_s, parse_range_s
from harness.parsers.spellings import matching_choice, registered_spelling
from harness.parsers.topic_config import parse_topic_config

Flags = Mapping[str, Any]
"""The value of each setting by name; None if it was not set."""

LIST_MARK = ",…"
"""A flag whose metavar ends in this takes a comma-separated list."""

_hints = cache(get_type_hints)
_Syntax = Literal["text", "duration", "durations", "pairs", "calls", "files", "names"]
_MAY_BE_ZERO = ("tick",)
"""The durations that a scenario sets and that a user must be able to turn off."""
_CALL_PARSERS: Mapping[str, Callable[[str], object]] = {
    "faults": parse_fault,
    "dense_faults": parse_fault,
    "targets": lambda text: parse_target(text, topic=""),
    "patterns": parse_pattern,
}

_PLAIN_NAMES = {"quiet": "idle_partitions", "kube_context": "context"}
"""Both names of these settings are accepted. Stored campaigns have the first."""


def setting_name(spelling: str) -> str:
    """Return the name of the setting that a key of a file means."""
    name = spelling.replace("-", "_")
    return next((stored for stored, plain in _PLAIN_NAMES.items() if plain == name), name)


def is_text_setting(spelling: str) -> bool:
    """Return whether a key of a file is a setting, and not one that is on or off."""
    setting = BY_NAME.get(setting_name(spelling))
    return setting is not None and setting.type is not bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Setting:
    """A flag and the field that it sets.

    Attributes:
        name: the key in files, and the name of the command's parameter.
        owner: the dataclass that has the field.
        field: a name ending in `_s` or `_ms` takes a duration, unless the flag itself ends in -ms.
        panel: the flag's heading in `--help-all`.
    """

    name: str
    owner: type
    field: str
    help: str
    panel: str
    metavar: str | None = None

    @property
    def flag(self) -> str:
        """The spelling on the command line."""
        return f"--{_PLAIN_NAMES.get(self.name, self.name).replace('_', '-')}"

    @property
    def type(self) -> Any:  # noqa: ANN401 (a type)
        """The field's type without `| None`."""
        hint = _hints(self.owner)[self.field]
        types = [kind for kind in get_args(hint) if kind is not type(None)]
        return types[0] if types and get_origin(hint) not in (Literal, tuple) else hint

    @property
    def syntax(self) -> _Syntax:
        """How the value is written."""
        if self.field in _CALL_PARSERS:
            return "calls"
        if self.field == "compose":
            return "files"
        if self.field in ("compose_services", "compose_egress"):
            return "names"
        if self.field == "hold_s":
            return "durations"
        if get_origin(self.type) is tuple:
            return "pairs"
        is_time = self.field.endswith(("_s", "_ms")) and not self.field.endswith("_per_s")
        return "duration" if is_time and not self.flag.endswith("-ms") else "text"

    @property
    def is_repeatable(self) -> bool:
        """Whether the flag may be given several times."""
        return self.syntax in ("pairs", "files", "names")

    @property
    def is_list(self) -> bool:
        """Whether one value is a comma-separated list, to which a repeated flag adds."""
        has_mark = (self.metavar or "").endswith(LIST_MARK)
        return self.syntax == "calls" or self.name == "bootstrap" or has_mark

    @property
    def parameter(self) -> Any:  # noqa: ANN401 (an annotation)
        """The typer annotation of the flag."""
        types: dict[str, Any] = {
            "duration": str, "durations": str, "pairs": list[str], "calls": str,
            "files": list[str], "names": list[str],
        }  # fmt: skip
        kind = types.get(self.syntax, self.type)
        if self.name == "acks":
            kind = Literal["0", "1", "all", "-1"]
        return self._annotated(
            Literal["on", "off"] if kind is bool else kind, self.help, self.metavar
        )

    @property
    def list_parameter(self) -> Any:  # noqa: ANN401 (an annotation)
        """The typer annotation of the flag when it takes a comma-separated list."""
        return self._annotated(str, f"{self.help} Takes a comma-separated list.", "VALUE,…")

    def _annotated(self, kind: Any, help_: str, metavar: str | None = None) -> Any:  # noqa: ANN401
        # Without a metavar, the help shows the type or its choices.
        by_name = {
            "kafka_dist": "PATH", "kafka_patch": "JAR", "bootstrap": "HOST:PORT,…",
            "kubernetes": "NAMESPACE/NAME", "kube_context": "NAME", "agent_image": "IMAGE",
            "agent_namespace": "NAME",
        }  # fmt: skip
        metavar = metavar or {
            "duration": "DURATION", "durations": "DURATION-DURATION", "pairs": "KEY=VALUE",
            "calls": f"{self.name.removeprefix('dense_').removesuffix('s').upper()},…",
            "files": "FILE", "names": "NAME",
        }.get(self.syntax, by_name.get(self.name))  # fmt: skip
        flags = dict.fromkeys((self.flag, f"--{self.name.replace('_', '-')}"))
        # A path type splits an environment variable like PATH, instead of at spaces.
        more = {"click_type": TyperPath(readable=False)} if self.syntax == "files" else {}
        return Annotated[
            kind | None,
            option(*flags, help=help_, metavar=metavar, rich_help_panel=self.panel, **more),
        ]

    def spell(self, text: str) -> str:
        """Return the usual spelling of one value, such as sasl_ssl for SASL_SSL."""
        if self.name == "kafka":
            return re.sub(r"^[vV](?=\d)", "", text.strip())
        if self.name == "workload":
            return "all" if text.lower() == "all" else registered_spelling(text, WORKLOADS)
        return matching_choice(text, choices_of(self.type)) if self.syntax == "text" else text

    def parse(self, value: Any) -> Any:  # noqa: ANN401 (any flag's value)
        """Convert a flag's value for its field. Raises UsageError if the syntax is wrong."""
        match self.syntax:
            case "duration" if self.name in _MAY_BE_ZERO and str(value) in ("0", "0s", "0ms"):
                return 0.0
            case "duration":
                seconds = parse_duration_s(str(value))
                return round(seconds * 1000) if self.field.endswith("_ms") else seconds
            case "durations":
                return parse_range_s(str(value))
            case "calls":
                return split_calls(value)
            case "pairs":
                return tuple(pair(self.flag, text) for text in value)
            case "files" | "names":
                return tuple(map(str, value if isinstance(value, list | tuple) else [value]))
            case "text":
                if self.name == "app_service" and "," in str(value):
                    raise several_values(self.name)
                value = self.spell(value) if isinstance(value, str) else value
                return acks_name(value) if self.name == "acks" else value

    def check(self, value: Any) -> None:  # noqa: ANN401 (any flag's value)
        """Raise UsageError unless the value is valid for the field."""
        parsed = self.parse(value)
        if self.syntax == "calls" and not (self.name.endswith("faults") and means_none(parsed)):
            for text in parsed:
                _CALL_PARSERS[self.field](text)
        if self.name == "producer_config":
            with_producer_keys({}, {self.field: parsed})
        if self.name == "skip":
            skipped_names(parsed)
        if self.name == "consumer_config":
            parse_overrides("consumer", parsed)
        if self.name == "topic_config":
            parse_topic_config(split_topic_config(parsed)[1])
        field_values(self.owner, {self.field: parsed}, owner=f"The setting {self.flag}")

    def to_file_value(self, value: Any) -> Any:  # noqa: ANN401 (any field's value)
        """Format a field's value for a scenario file, or return None to omit it.

        Faults, targets and patterns are omitted because the file has steps instead.
        """
        match self.syntax:
            case "duration" if value or (value == 0 and self.name in _MAY_BE_ZERO):
                return f"{value}ms" if self.field.endswith("_ms") else f"{value:g}s"
            case "pairs" if value:
                return [f"{key}={text}" for key, text in value]
            case "files" | "names" if value:
                return list(value) if isinstance(value, list | tuple) else str(value)
            case "text" if value is not None:
                return {True: "on", False: "off"}[value] if isinstance(value, bool) else value
        return None

    def split_values(self, text: str | None) -> list[str]:
        """Split a comma-separated list into distinct values. Raises UsageError for a bad one."""
        parts = (part.strip() for part in (text or "").split(","))
        values = dict.fromkeys(map(self.spell, filter(None, parts)))
        for value in values:
            field_values(self.owner, {self.field: self.parse(value)}, owner="The matrix")
        return list(values)


def pair(flag: str, text: str) -> tuple[str, str]:
    """Split a flag's KEY=VALUE, or raise UsageError."""
    key, sign, value = (part.strip() for part in text.partition("="))
    if not key or not sign:
        raise UsageError(f"{flag} {text!r} is not KEY=VALUE.")
    return key, value


def as_given(value: Any, *, repeatable: bool, name: str = "") -> Any:  # noqa: ANN401 (what a file holds)
    """Convert a file's value of the setting `name` to its command-line form."""
    value = single_value(name.replace("-", "_"), value)
    if isinstance(value, list):
        texts = [as_given(entry, repeatable=False) for entry in value]
        return texts if repeatable else ",".join(texts)
    text = {True: "on", False: "off"}[value] if isinstance(value, bool) else str(value)
    return [text] if repeatable else text


def option(*names: str, help: str, **more: Any) -> Any:  # noqa: ANN401 (typer's own)
    """Return a typer option that KAFKA_CHAOS_<NAME> can also set."""
    variables = [f"KAFKA_CHAOS_{name[2:].replace('-', '_').upper()}" for name in names]
    envvar = variables if variables[1:] else variables[0]
    return typer.Option(*names, help=help, envvar=envvar, show_envvar=False, **more)


_FIELDS = {
    "feature": "features",
    "compose_service": "compose_services",
    "broker_config": "config",
    "batch_size": "batch_size_bytes",
    "delivery_timeout": "delivery_timeout_ms",
    "request_timeout": "request_timeout_ms",
    "hold": "hold_s",
    "gap": "gap_s",
    "duration": "duration_s",
    "available_within": "available_within_s",
    "lease_margin": "lease_margin_s",
    "workload": "workload_name",
}
"""Field names that differ from the name of their setting."""


CLIENT_HELP = (
    "Client library: librdkafka:2.13.0, java (the brokers' version), java:3.9.1, or kafka-python, "
    "aiokafka, sarama, franz-go or kafkajs with an optional :VERSION or :PATH. Default: the "
    "installed confluent-kafka."
)
WORKLOAD_HELP = "Workload to run; see `list workloads`."
DURATION_HELP = (
    "How long to inject faults, such as 30s, 5m or 8h. With --app, the checklist comes first."
)


def _settings(owner: type, panel: str, **helps: str) -> tuple[Setting, ...]:
    return tuple(
        Setting(name=name, owner=owner, field=_FIELDS.get(name, name), help=text, panel=panel)
        for name, text in helps.items()
    )


_GENERAL_SETTINGS: tuple[Setting, ...] = (
    *_settings(
        ClusterSpec,
        "Cluster",
        kafka="Apache Kafka version.",
        kafka_dist="Run this Kafka build: a release tarball (.tgz) or a folder of jars.",
        kafka_patch="Load the classes in this jar instead of Kafka's own.",
        coverage="Report which methods of Kafka, and of a patch, the brokers execute.",
        image="Broker image to use instead of the built-in one.",
        compose="Start the cluster from this Compose file. Repeat it to merge several files.",
        compose_cluster="A broker service of the cluster to use, if the Compose file has several.",
        compose_service="Also start this Compose service, such as a UI. Repeatable.",
        compose_egress="Let this Compose service connect outside the run's networks. Repeatable.",
        bootstrap=(
            "Use running brokers outside Docker: host:port,…. Nothing is started, and the only "
            "available fault is own_command, which runs your commands."
        ),
        kubernetes=(
            "Use this Strimzi Kafka or StatefulSet, which must have the label "
            f"{CONSENT_LABEL}=true. Nothing is started."
        ),
        kube_context=f"The kubeconfig's context for --kubernetes, or {IN_CLUSTER}. No default.",
        allow_other_topics="Use the cluster of --kubernetes although it has other topics.",
        agent_image=(
            "Run the fault agent from this image in privileged pods, for network faults, GC pauses "
            "and brokers that stay down."
        ),
        agent_namespace=f"The namespace of those pods. Default: {DEFAULT_AGENT_NAMESPACE}.",
        brokers="Number of brokers, 1 to 9.",
        controllers="Number of isolated controllers; 0 runs brokers in combined mode.",
        metadata="Metadata mode. Default: KRaft on 3.3 and later.",
        feature=(
            "Feature NAME=LEVEL for formatting KRaft storage. kraft.version=1 makes the quorum "
            "dynamic. Repeatable."
        ),
        racks="Spread the brokers over this many racks, named a, b, c, ….",
        port=(
            "Publish broker 1 at this port of localhost, and the others at the next ones. "
            "With 0, free ports are chosen."
        ),
        heap_mib="Heap size of each JVM in MiB.",
        log_dirs="Number of log directories of each broker, 1 to 8.",
        disk_mib=(
            "Put each log directory on a loop device with a file system of this size in MiB. "
            "Default: 2048 with a disk fault, otherwise plain directories."
        ),
        security="The clients' security.protocol. Default: plaintext.",
        sasl="The clients' sasl.mechanism, if --security uses SASL. Default: scram-sha-512.",
        client_config=(
            "Kafka client security settings (client.properties), for a cluster of your own."
        ),
        broker_config="Broker property KEY=VALUE. Repeatable.",
    ),
    *_settings(
        Contract,
        "Contract (topic and producer settings)",
        replication_factor=(
            "Number of replicas per partition. Default: your brokers' default.replication.factor, "
            "or 3."
        ),
        acks="Acknowledgements that producers wait for: none, the leader's, or the full ISR's.",
        min_isr="The topic's min.insync.replicas. Default: that of your brokers, or 2.",
        idempotence=(
            "The producers' enable.idempotence. Default: on, unless acks is not all, retries is 0 "
            "or --max-in-flight is above 5."
        ),
        unclean_election=(
            "Allow a replica outside the ISR to become leader. Default: as on your brokers, or off."
        ),
        retries="The producers' retries. Default: not set (unlimited).",
        max_in_flight="Maximum in-flight produce requests per connection.",
        linger_ms="Milliseconds that a producer waits to fill a batch.",
        batch_size="Maximum batch size in bytes. Default: 1000000, or 16384 with the Java client.",
        delivery_timeout="The producers' delivery.timeout.ms, such as 20s or 2m.",
        request_timeout=(
            "The producers' request.timeout.ms, such as 3s. Default: a quarter of the delivery "
            "timeout, at most 5s."
        ),
    ),
    *_settings(
        Overrides,
        "Faults",
        faults=(
            "Faults to choose from, with optional parameters: "
            "broker_kill,partition(listener=replication), or none. See `list faults`."
        ),
        dense_faults=(
            "Request faults to inject every 3 s, beside the other faults: "
            "response_drop(api=Produce),connection_reset."
        ),
        targets=(
            "Brokers that faults may hit: leader_of,isr_down_to(1),id(3). Targets use the run's "
            "topic by default. See `list targets`."
        ),
        patterns=(
            "How faults are combined: alone,successor,returned. Default: alone. "
            "See `list patterns`."
        ),
        hold=(
            "Range of fault durations, such as 2s-20s. Default: around the cluster's failure "
            "detection timeouts."
        ),
        gap="Minimum quiet time between fault patterns. Default: 3s, or 2s in a search.",
        duration=DURATION_HELP,
        max_at_once="Maximum number of faults active at the same time.",
        available_within=(
            "Maximum time that a partition may acknowledge no writes while enough brokers are "
            "up, such as 30s. Default: not set (unlimited)."
        ),
        lease_margin=(
            "The fault agent heals a fault itself this long after its planned end. Default: 30s."
        ),
    ),
    *_settings(
        Overrides,
        "Workload",
        workload=WORKLOAD_HELP,
        client=CLIENT_HELP,
        client_cmd=(
            "Command that starts a custom client to use as the client library; see "
            "docs/reference/workloads.md."
        ),
    ),
    Setting(
        name="skip",
        owner=Overrides,
        field="skip",
        help="Checkers and cases that the run does not need in order to be VALID. Such a case is "
        "not tried. Such a checker may lack its evidence, but what it finds still counts.",
        panel="Faults",
        metavar=f"NAME{LIST_MARK}",
    ),
)


def workload_settings(classes: Mapping[str, type]) -> tuple[Setting, ...]:
    """Return the settings that workloads declare, given their classes by registered name.

    Workloads share a flag by listing an equal `Flag`. A flag applies to any workload that has its
    field, so two different flags may share neither a name nor a field.

    Raises:
        ValueError: a flag conflicts with another or names no field. This is a programming error.
    """
    users: dict[Flag, list[str]] = {}
    for name, kind in classes.items():
        for flag in declared_flags(kind):
            users.setdefault(flag, []).append(name)
    settings: list[Setting] = []
    for flag, names in users.items():
        setting = Setting(
            name=flag.name,
            owner=classes[names[0]],
            field=flag.field or flag.name,
            help=flag.help,
            metavar=flag.metavar,
            panel="Workload"
            if len(names) == len(classes)
            else f"For --workload {', '.join(names)}",
        )
        subject = f"{setting.flag} of the workload {names[0]}"
        if setting.field not in {field.name for field in fields(setting.owner)}:
            raise ValueError(f"Cannot add {subject}: the workload has no field {setting.field}.")
        conflicts = [other for other in (*_GENERAL_SETTINGS, *settings) if other.name == flag.name]
        conflicts += [other for other in settings if other.field == setting.field]
        if conflicts:
            raise ValueError(f"Cannot add {subject}: it conflicts with {conflicts[0].flag}.")
        settings.append(setting)
    return tuple(settings)


SETTINGS: tuple[Setting, ...] = (
    *_GENERAL_SETTINGS,
    *workload_settings({name: WORKLOADS[name] for name in workloads.WITH_FLAGS}),
)
BY_NAME: Mapping[str, Setting] = {setting.name: setting for setting in SETTINGS}

_USER_CLUSTER_FIELDS = (
    "compose",
    "compose_cluster",
    "compose_services",
    "compose_egress",
    "bootstrap",
    "client_config",
    *KUBERNETES_FIELDS,
)
"""The only cluster settings that apply to a user's cluster."""


def flags_of(scenario: Scenario) -> dict[str, Any]:
    """Return a scenario's settings as a scenario file stores them, without its steps."""
    parts: dict[type, Any] = {ClusterSpec: scenario.cluster, Contract: scenario.contract}
    parts[Overrides] = Overrides(
        workload_name=WORKLOADS.name_of(scenario.workload),
        duration_s=scenario.duration_s,
        max_at_once=scenario.max_at_once,
        available_within_s=scenario.available_within_s,
        lease_margin_s=scenario.lease_margin_s,
        client=None if scenario.client is None else str(scenario.client),
        skip=",".join(scenario.skip) or None,
    )
    flags: dict[str, Any] = {"scenario": scenario.name}
    for setting in SETTINGS:
        part = parts.get(setting.owner, scenario.workload)
        is_user_cluster = not scenario.cluster.is_ours and setting.owner is ClusterSpec
        if is_user_cluster and setting.field not in _USER_CLUSTER_FIELDS:
            continue
        if setting.field in KUBERNETES_FIELDS and not scenario.cluster.kubernetes:
            continue
        if (text := setting.to_file_value(getattr(part, setting.field, None))) is not None:
            flags[setting.name.replace("_", "-")] = text
    return flags


def scenario_of(flags: Flags, topic: str | None = None) -> Scenario:
    """Build the scenario that the flags describe, or raise UsageError if it cannot run.

    `topic` replaces the scenario's topic.
    """
    parts: dict[type, dict[str, Any]] = {ClusterSpec: {}, Contract: {}, Workload: {}, Overrides: {}}
    for setting in SETTINGS:
        value = flags.get(setting.name)
        # The parser gives an empty sequence for a repeatable flag that was not passed.
        if value is not None and (value or not setting.is_repeatable):
            part = parts.get(setting.owner, parts[Workload])
            part[setting.field] = setting.parse(value)
    if topic is not None:
        parts[Workload]["topic"] = topic
    overrides = Overrides(
        cluster=parts[ClusterSpec],
        contract=parts[Contract],
        workload=parts[Workload],
        steps=flags.get("steps"),
        **parts[Overrides],
    )
    return configure(flags.get("scenario") or DEFAULT_SCENARIO, overrides)
