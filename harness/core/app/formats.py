"""The formats of the records of a user's application, and what it needs before it starts."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Literal, Self

from harness.core.app.event_clock import EventClock

DEFAULT_RECORD = '{"id": "{id}", "key": "{key}"}'
DEFAULT_KEY = "{key}"

Partitioner = Literal["murmur2", "crc32", "fnv1a", "fnv1a-reference"]
DEFAULT_PARTITIONER: Partitioner = "murmur2"


@dataclass(frozen=True, slots=True, kw_only=True)
class InputFormat:
    """The templates of one topic or feed. A `is_joined` topic gets the ids of the first input."""

    record: str = DEFAULT_RECORD
    key: str = DEFAULT_KEY
    headers: Mapping[str, str] = field(default_factory=dict)
    is_joined: bool = False

    @property
    def templates(self) -> tuple[str, ...]:
        return (self.record, self.key, *self.headers.values())


@dataclass(frozen=True, slots=True, kw_only=True)
class AppFormats:
    """All mappings are by topic.

    Attributes:
        schemas: the path of an input's or an output's schema, optionally with `#Message`.
        producers: the number of producers of all inputs.
        registry: the schema registry's URL for this machine, once the run knows it.
        may_register: the run may add a schema to a registry that is not one of its services.
        prefixes: in hexadecimal, the bytes before each value that name its registered schema.
        seed: the run's, for the placeholders with seeded values.
        clock: None if the inputs have no event time.
        partitioner: None unless the user has chosen one.
        key_schemas, key_prefixes: the same as `schemas` and `prefixes`, for keys.
    """

    inputs: Mapping[str, InputFormat] = field(default_factory=dict)
    schemas: Mapping[str, str] = field(default_factory=dict)
    producers: int = 1
    registry: str | None = None
    may_register: bool = False
    prefixes: Mapping[str, str] = field(default_factory=dict)
    seed: int = 0
    clock: EventClock | None = None
    partitioner: Partitioner | None = None
    key_schemas: Mapping[str, str] = field(default_factory=dict)
    key_prefixes: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def of(cls, document: Mapping[str, Any]) -> Self:
        """Undo `asdict`."""
        inputs = {topic: InputFormat(**each) for topic, each in document.get("inputs", {}).items()}
        clock = document.get("clock")
        return cls(**{**document, "inputs": inputs, "clock": clock and EventClock(**clock)})


@dataclass(frozen=True, slots=True, kw_only=True)
class AppSetup:
    """What a run needs to prepare a program, and the verifier does not.

    Attributes:
        command: that of `--app-setup`.
        commands: the setup, feed and dump commands, by flag.
        feed_url: where the inputs are posted.
        endpoint_response: the body of the recording endpoint's responses.
        may_reach: the other Kafka brokers and registries that the program may connect to.
        may_be_unguarded: the user accepts commands whose connections cannot be checked.
    """

    formats: AppFormats = field(default_factory=AppFormats)
    command: str | None = None
    commands: Mapping[str, str] = field(default_factory=dict)
    feed_url: str | None = None
    endpoint_response: str = "{}"
    may_reach: tuple[tuple[str, int], ...] = ()
    may_be_unguarded: bool = False
