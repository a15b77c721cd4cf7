"""The settings file of a client process, and its validation."""

from collections.abc import Mapping, Sequence
from dataclasses import MISSING, dataclass, field, fields
from functools import partial
from pathlib import Path
from types import UnionType
from typing import Any, Literal, TypeVar, get_args, get_origin, get_type_hints

from harness.app_records.finder import IdFinder
from harness.app_records.render import Renderer
from harness.core.app.formats import AppFormats
from harness.core.app.model import BAD_INPUT_HEADER, INPUT_HEADER
from harness.core.app.traffic import client_prefix
from harness.core.errors import UsageError
from harness.core.keys import KeySpace
from harness.core.workload import Role
from harness.history.recorder import Identity, RawRecorder
from harness.history.sends import SendRecorder
from harness.security.access import Access
from workloads.clients.client_config import Config
from workloads.clients.keyed_records import KeyedRecorder, WithPayload
from workloads.clients.old_releases import without_unknown
from workloads.clients.record import decoder, values_of

T = TypeVar("T")
R = TypeVar("R", bound=SendRecorder)


class _InputRecorder(RawRecorder):
    """Skips the records of `app_bad_input`, which no client of the history has sent."""

    def polled(self, op: int, messages: Sequence[Any]) -> None:
        inputs = [
            WithPayload(message, headers.get(INPUT_HEADER) or message.value())
            for message in messages
            if BAD_INPUT_HEADER not in (headers := dict(message.headers() or ()))
        ]
        super().polled(op, inputs)


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientSettings:
    """The settings of every client.

    Attributes:
        run_id: 16 hexadecimal digits.
        history: the file to write, which must not exist yet unless the client `resumes` it.
        properties: a file of Kafka client security settings, if the cluster needs one.
        cwd: the harness's working directory, for relative paths.
        interval_s: time between progress lines. The history is flushed twice as often.
        config: librdkafka settings (`workloads.clients.client_config`).
        callback_s: the time that a rebalance callback, or some delivery callbacks, take.
        keys: the fields of `KeySpace`, if the topic is compacted.
        app_formats: the fields of `AppFormats`, if the run has a user's application.
        guard: the guard that decides the connections of a user's client command.
    """

    run_id: str
    seed: int
    process: int
    history: str
    bootstrap: str
    topic: str
    properties: str | None = None
    cwd: str = "."
    interval_s: float = 1.0
    config: Config = field(default_factory=dict)
    callback_s: float = 0.0
    keys: dict[str, int] | None = None
    app_formats: dict[str, Any] | None = None
    resumes: bool = False
    guard: str = ""

    @property
    def formats(self) -> AppFormats:
        return AppFormats.of(self.app_formats or {})

    def renderer(self) -> Renderer:
        return Renderer(self.formats, self.topic, self.run_id)

    def id_finder(self) -> IdFinder:
        return IdFinder(self.formats, self.run_id)

    @property
    def key_space(self) -> KeySpace | None:
        return None if self.keys is None else KeySpace(**self.keys)

    def identity(self, role: Role) -> Identity:
        """Return the identity in the history's header."""
        topic = self.topic if role == "producer" else ""
        return Identity(
            process=self.process, role=role, run_id=self.run_id, topic=topic, resumes=self.resumes
        )

    def begin_polls(self, role: Role) -> RawRecorder:
        """Open the history of a consumer or reader."""
        keys = self.key_space
        plain = _InputRecorder if self.app_formats else RawRecorder
        kind = plain if keys is None else partial(KeyedRecorder, keys)
        return kind(
            Path(self.history),
            self.identity(role),
            decode=self.renderer().decode if self.app_formats else decoder(run_id=self.run_id),
            flush_s=self.interval_s / 2,
        )

    def kafka_config(self, name: str) -> Config:
        """Return the complete librdkafka settings, with a `client.id` that starts with `name`."""
        access: Config = {**Access(self.bootstrap, self.properties, self.cwd).config()}
        prefix = client_prefix(self.run_id) if self.app_formats else ""
        return (
            without_unknown(self.config) | access | {"client.id": f"{prefix}{name}-{self.process}"}
        )

    def consumer_config(self, name: str) -> Config:
        """Return `kafka_config` with a `group.id`, which librdkafka needs even for assign."""
        return {"group.id": f"unused-{self.run_id}-{self.process}", **self.kafka_config(name)}


@dataclass(frozen=True, slots=True, kw_only=True)
class SendingSettings(ClientSettings):
    """The settings of every producing client. A `rate_per_s` of 0 is unthrottled.

    A `first_rate_per_s` above 0 applies until the harness orders another rate.
    """

    partitions: int
    rate_per_s: float = 0.0
    first_rate_per_s: float = 0.0
    record_size_bytes: int

    def begin_sends(self, kind: type[R]) -> R:
        """Open the history of a producer."""
        return kind(
            Path(self.history),
            self.identity("producer"),
            values_of=values_of,
            decode=decoder(run_id=self.run_id),
            flush_s=self.interval_s / 2,
        )


def read_settings(kind: type[T], document: Mapping[str, Any]) -> T:
    """Build settings from a document, ignoring unknown keys. Raises UsageError for a bad value."""
    hints = get_type_hints(kind)
    values = {}
    for each in fields(kind):  # type: ignore[arg-type]  # a dataclass, as all settings are
        required = each.default is MISSING and each.default_factory is MISSING
        if not required and each.name not in document:
            continue
        value, hint = document.get(each.name), hints[each.name]
        if not _has_type(value, hint):
            raise UsageError(
                f"The client's setting {each.name!r} is {value!r} and should be a "
                f"{getattr(hint, '__name__', hint)}: correct the settings file."
            )
        values[each.name] = value
    return kind(**values)


def _has_type(value: object, hint: Any) -> bool:  # noqa: ANN401 (a type)
    if isinstance(hint, UnionType):
        return any(_has_type(value, each) for each in get_args(hint))
    if get_origin(hint) is Literal:
        return value in get_args(hint)
    if isinstance(value, bool):
        return hint is bool
    kind = get_origin(hint) or hint
    return isinstance(value, int | float if kind is float else kind)
