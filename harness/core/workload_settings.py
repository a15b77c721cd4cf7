"""The flags and search samples that a workload declares in its own module."""

import dataclasses
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class Flag:
    """A setting that sets one field of a workload. Workloads list these in `cli_flags`.

    The setting becomes a flag, an environment variable and a key in scenario and night files. It
    has the type of the field. A field whose name ends in `_s` or `_ms` takes a duration such as
    `5s`, a bool takes on or off, and a tuple of pairs takes repeated KEY=VALUE.

    Attributes:
        name: the flag without its leading dashes, with underscores: `seek_every`.
        field: the dataclass field, if its name differs from `name`.
        metavar: names the value in the help. If it ends in `,…`, a repeated flag adds to the list.
    """

    name: str
    help: str
    field: str | None = None
    metavar: str | None = None


@dataclass(frozen=True, slots=True)
class Sample:
    """The values that `search` samples for one setting. Workloads list these in `search_samples`.

    Attributes:
        name: a setting, as in `Flag`, or a broker property.
        values: equally likely, written as on the command line. Repeat a value to give it more
            weight. None keeps the default. With no values, the setting is not sampled.
        why: the behaviour that these values make more likely.
        since: the first Kafka version that has the setting.
        built_in_only: not sampled on a user's cluster, which may lack what the values need.
        then: further samples for a run that has one of the values, other than None. They replace
            those of the same name. A run that is fixed to other values of theirs keeps the default.
    """

    name: str
    values: Sequence[object]
    why: str
    since: tuple[int, ...] = ()
    built_in_only: bool = False
    then: Sequence["Sample"] = ()


def setting(default: object, help: str, metavar: str | None = None) -> Any:  # noqa: ANN401 (a field)
    """Return a dataclass field with a flag of the same name, without the `_s` of a duration."""
    return dataclasses.field(default=default, metadata={"help": help, "metavar": metavar})


def flags_of_fields(kind: type) -> tuple[Flag, ...]:
    """Return the flags of the fields that `setting` declares."""
    own = (each for each in dataclasses.fields(kind) if each.metadata)
    return tuple(Flag(f.name.removesuffix("_s"), field=f.name, **f.metadata) for f in own)


def declared_flags(workload: type) -> list[Flag]:
    """Return the flags of a workload class, starting with those that it inherits."""
    return [flag for base in reversed(workload.__mro__) for flag in vars(base).get("cli_flags", ())]


def declared_samples(workload: type) -> Sequence[Sample]:
    """Return the samples of a workload class.

    Samples are not inherited, because a subclass may not sustain the load of its base class.
    """
    samples: Sequence[Sample] = vars(workload).get("search_samples", ())
    return samples
