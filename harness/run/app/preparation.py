"""What must exist before the program starts: its setup command, schemas and reference data."""

import subprocess
from collections.abc import Mapping
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path

from confluent_kafka import Producer

from harness.app_records.registry import Registry
from harness.app_records.render import Renderer
from harness.app_records.schema import load_schema
from harness.cluster.protocol.admin import CLIENT_CONFIG
from harness.cluster.protocol.coordinator_socket import GROUP, TRANSACTION, coordinator_socket
from harness.core.app.formats import AppFormats
from harness.core.app.model import FEED, KEY_BURST, KEYS, AppSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.core.version import FIRST_IDEMPOTENCE, numbers
from harness.core.wait import occurs
from harness.processes.command import ShellCommand
from harness.processes.masked_log import MaskedLog
from harness.run.app.readiness import log_tail
from harness.run.app.surroundings import Surroundings
from harness.run.context import RunContext
from harness.security.client_files import with_credentials

_SETUP_S = 600.0
_WRITE_S = 60.0
_COORDINATOR_S = 10.0


def run_setup(text: str, variables: Mapping[str, str], file: Path, context: RunContext) -> None:
    """Run the command of `--app-setup` once, or raise UsageError."""
    log, text = MaskedLog(file), text.replace("{bootstrap}", context.cluster.bootstrap)
    with log.stream as stream:
        command = ShellCommand(
            text,
            with_credentials(variables),
            name="--app-setup",
            stdout=stream,
            stderr=subprocess.STDOUT,
        )
    with closing(command):
        has_ended = occurs(
            lambda: command.process.poll() is not None,
            timeout_s=_SETUP_S,
            stop=context.stop,
            what="the setup command",
        )
    log.drain()
    if (status := command.process.returncode) and not context.stop.is_set():
        problem = f"exited with {status}" if has_ended else f"did not end within {_SETUP_S:g} s"
        message = f"--app-setup {problem}, so the program was not started."
        if context.cluster.spec.compose:
            message += (
                " It runs once the conditions in depends_on are met, so a database needs "
                "service_healthy there."
            )
        raise UsageError("\n".join([message, *log_tail(file)]))


def await_registry(url: str, spec: AppSpec, context: RunContext) -> None:
    """Raise UsageError unless the registry responds within --app-ready-within."""
    errors: list[Exception] = []

    def responds() -> bool:
        try:
            registry.check()
        except ClusterBroken as error:
            errors.append(error)
            return False
        return True

    with closing(Registry(url)) as registry:
        if not occurs(
            responds,
            timeout_s=spec.ready_within_s,
            interval_s=0.5,
            stop=context.stop,
            what="the schema registry",
        ):
            raise UsageError(f"{errors[-1]}. Check --app-registry, which leads to {url}.")


def register_schemas(
    formats: AppFormats, url: str, run_id: str, *, is_own: bool = False
) -> AppFormats:
    """Return the formats with the prefix of each input topic that has a schema.

    Only a registry that `is_own`, a service of the run, is changed without --app-register-schemas.
    """

    def prefix_of(topic: str, part: str, path: str) -> bytes:
        schema = load_schema(path)
        if not is_own and (prefix := registry.find(f"{topic}-{part}", schema.source)):
            return prefix
        if not (is_own or formats.may_register):
            raise UsageError(
                f"The subject {topic}-{part} has no version with the schema in {path}. The "
                "registry is not a service of the run, so nothing was registered. Give the file of "
                "a registered version, or permit a lasting new version: --app-register-schemas."
            )
        if part == "key":
            return registry.register_key(topic, schema.source)
        return registry.register(topic, schema, Renderer(formats, topic, run_id)(0).text)

    with closing(Registry(url)) as registry:
        prefixes, key_prefixes = (
            {
                topic: prefix_of(topic, part, path).hex()
                for topic, path in schemas.items()
                if topic in formats.inputs and topic != FEED
            }
            for part, schemas in (("value", formats.schemas), ("key", formats.key_schemas))
        )
    return replace(formats, registry=url, prefixes=prefixes, key_prefixes=key_prefixes)


def prepare(
    spec: AppSpec,
    command: str | None,
    formats: AppFormats,
    around: Surroundings,
    context: RunContext,
) -> AppFormats:
    """Take all steps before the program starts, and return the formats with their schemas' ids."""
    url = around.registry_url
    create_internal_topics(context)
    if url:
        await_registry(url, spec, context)
    if command:
        run_setup(command, around.variables, context.run_dir.path / "app" / "setup.log", context)
    if url:
        formats = register_schemas(formats, url, context.run_id, is_own=bool(around.registries))
    write_reference_data(spec, formats, context)
    return formats


def create_internal_topics(context: RunContext) -> None:
    """Kafka creates them at the first request for a coordinator, which fails meanwhile.

    A production cluster has had them for long, and some programs do not survive that error.
    """
    cluster = context.cluster
    if (
        not cluster.spec.backend.owns_cluster
        or () < numbers(cluster.spec.kafka) < FIRST_IDEMPOTENCE
    ):
        return
    addresses, security = list(cluster.admin.addresses().values()), cluster.access.security()

    def has_coordinator(key_type: int) -> bool:
        with suppress(OSError):
            coordinator_socket(
                "kafka-chaos",
                key_type,
                addresses=addresses,
                security=security,
                timeout_s=_COORDINATOR_S,
            ).close()
            return True
        return False

    # The brokers of a Compose file may be too few for the topic of the transactions.
    types = (GROUP,) if cluster.spec.has_compose_brokers else (GROUP, TRANSACTION)
    occurs(
        lambda: all([has_coordinator(each) for each in types]),
        timeout_s=_COORDINATOR_S,
        stop=context.stop,
        what="Kafka's internal topics",
    )


def write_reference_data(spec: AppSpec, formats: AppFormats, context: RunContext) -> None:
    """Write one record for each key to the input topics whose templates have no id."""
    topics = [topic for topic in spec.side_inputs if not formats.inputs[topic].is_joined]
    if not topics:
        return
    own = {"client.id": CLIENT_CONFIG["client.id"], "enable.idempotence": True, "log_level": 0}
    producer, errors = Producer({**own, **context.cluster.access.config()}), list[object]()
    for topic in topics:
        render = Renderer(formats, topic, context.run_id)
        for value in range(0, KEYS * KEY_BURST, KEY_BURST):
            record = render(value)
            producer.produce(
                topic,
                record.value,
                record.key,
                render.partition_of(record.key, value, spec.partitions),
                # A join by event time must find it before the first input.
                timestamp=formats.clock.origin_ms - 1 if formats.clock else 0,
                headers=[*record.headers.items()],
                on_delivery=lambda error, _: errors.append(error),
            )
    if producer.flush(_WRITE_S) or any(errors):
        reason = next(filter(None, errors), "no acknowledgement")
        raise ClusterBroken(f"The reference data of {', '.join(topics)} was not written: {reason}")
