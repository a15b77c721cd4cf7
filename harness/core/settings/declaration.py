"""Declare a dataclass field as a setting, which gives it a flag, a variable and a key in files."""

import dataclasses
from dataclasses import dataclass
from functools import cache
from types import UnionType
from typing import Any, Literal, Union, get_args, get_origin, get_type_hints

Syntax = Literal[
    "text",
    "duration",
    "durations",
    "pairs",
    "names",
    "files",
    "list",
    "faults",
    "targets",
    "patterns",
]
"""How a value is written. `pairs`, `names` and `files` repeat their flag, and `list` has commas."""
CALLS = ("faults", "targets", "patterns")
LIST_MARK = ",…"
"""A flag whose metavar ends in this takes a comma-separated list."""

_hints = cache(get_type_hints)


def setting(
    default: object,
    help: str,
    metavar: str | None = None,
    *,
    name: str = "",
    syntax: Syntax | None = None,
    may_be_zero: bool = False,
) -> Any:  # noqa: ANN401 (a field)
    """Return a dataclass field that is a setting. A subclass may give the field another default.

    Args:
        default: `dataclasses.MISSING` if every scenario chooses a value.
        help: may end in a sentence "Default: …" if the default depends on other settings.
        metavar: names the value in the help.
        name: the flag, with underscores. By default the field's name without the `_s` of seconds.
        syntax: by default, a field that ends in `_s` or `_ms` takes a duration such as `5s` unless
            the flag ends in that unit, a tuple takes repeated KEY=VALUE, and a bool on or off.
        may_be_zero: the duration `0s` turns off what a scenario has turned on.
    """
    declared = {
        "help": help,
        "metavar": metavar,
        "name": name,
        "syntax": syntax,
        "may_be_zero": may_be_zero,
    }
    return dataclasses.field(default=default, metadata={"setting": declared})


@dataclass(frozen=True, slots=True, kw_only=True)
class Setting:
    """A field of the dataclass `owner` that `setting` has declared."""

    name: str
    field: str
    owner: type = dataclasses.field(compare=False)
    help: str
    metavar: str | None
    syntax: Syntax
    may_be_zero: bool

    @property
    def key(self) -> str:
        """The usual spelling in a file."""
        return self.name.replace("_", "-")

    @property
    def flag(self) -> str:
        return f"--{self.key}"

    @property
    def type(self) -> Any:  # noqa: ANN401 (a type)
        """The field's type without `| None`."""
        return _type_of(self.owner, self.field)

    def accepts(self, value: object) -> bool:
        """Return whether a value has the field's type, without looking into a tuple."""
        return isinstance(value, _classes_of(_hints(self.owner)[self.field]))

    @property
    def is_repeatable(self) -> bool:
        return self.syntax in ("pairs", "files", "names")

    @property
    def is_list(self) -> bool:
        """Whether one value is a comma-separated list, to which a repeated flag adds."""
        return (self.metavar or "").endswith(LIST_MARK)


@cache
def settings_in(kind: type) -> dict[str, Setting]:
    """Return by field the settings that a dataclass declares, starting with those it inherits."""
    return {
        each.name: _setting(kind, each.name, **each.metadata["setting"])
        for base in filter(dataclasses.is_dataclass, reversed(kind.__mro__))
        for each in dataclasses.fields(base)
        if "setting" in each.metadata
    }


def _setting(kind: type, field: str, *, name: str, syntax: Syntax | None, **more: Any) -> Setting:  # noqa: ANN401
    name = name or field.removesuffix("_s")
    if syntax is None:
        is_time = field.endswith(("_s", "_ms")) and not field.endswith("_per_s") and name != field
        is_tuple = get_origin(_type_of(kind, field)) is tuple
        syntax = "duration" if is_time else "pairs" if is_tuple else "text"
    return Setting(name=name, field=field, owner=kind, syntax=syntax, **more)


def _type_of(kind: type, field: str) -> Any:  # noqa: ANN401 (a type)
    hint = _hints(kind)[field]
    types = [each for each in get_args(hint) if each is not type(None)]
    return types[0] if types and get_origin(hint) not in (Literal, tuple) else hint


@cache
def _classes_of(hint: Any) -> tuple[type, ...]:  # noqa: ANN401 (a type)
    if get_origin(hint) in (Union, UnionType):
        return tuple(kind for each in get_args(hint) for kind in _classes_of(each))
    if get_origin(hint) is Literal:
        return (str,)
    return (int, float) if hint is float else (get_origin(hint) or hint,)
