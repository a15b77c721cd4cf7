"""The base class of all commands, which accepts other spellings and repeated list flags."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

import typer
from typer.core import TyperCommand

from harness.core.scenario import SCENARIOS
from harness.core.settings.declaration import LIST_MARK
from harness.parsers.spellings import matching_choice, parse_switch
from kafka_chaos.cli.help_text import HELP_ALL, write_help
from kafka_chaos.cli.scenario_file import is_scenario_file
from kafka_chaos.cli.single_values import OF_PROGRAM
from kafka_chaos.configuration.setting_text import BY_NAME, several_values, spelled


@dataclass(frozen=True, slots=True)
class Argument:
    """A flag with its value, or another word of the command line. `flag` is then None."""

    words: tuple[str, ...]
    flag: str | None = None
    value: str | None = None


class Command(TyperCommand):
    """A command that converts values from any source to the spelling that its code expects."""

    def __init__(self, *args: Any, **more: Any) -> None:  # noqa: ANN401 (typer's own)
        super().__init__(*args, **more)
        for parameter in self.params:
            kind: Any = parameter.type
            if choices := getattr(kind, "choices", None):
                spell = partial(matching_choice, choices=list(map(str, choices)))
                kind.convert = _after(spell, kind.convert)
            elif parameter.name in ("kafka", "workload") and parameter.callback is None:
                parameter.callback = partial(_spell_setting, parameter.name)

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:  # noqa: ANN401 (click's own)
        """Join the values of a list flag that is given several times, then parse the flags."""
        lists = {f for p in self.params if (p.metavar or "").endswith(LIST_MARK) for f in p.opts}
        arguments = list(self.arguments(list(_with_switches_on(args, self._flags_with_value()))))
        ctx.meta[HELP_ALL] = any(argument.flag == HELP_ALL for argument in arguments)
        for name in OF_PROGRAM:
            if len({each.value for each in arguments if each.flag == BY_NAME[name].flag}) > 1:
                raise several_values(name)
        words: list[str] = []
        for argument in arguments:
            if argument.flag in lists and argument.value is not None:
                values = (a.value for a in arguments if a.flag == argument.flag and a.value)
                words.append(f"{argument.flag}={','.join(values)}")
            else:
                words += argument.words
        try:
            return list(super().parse_args(ctx, words))
        except Exception as error:
            self._suggest_longer_flags(error)
            raise

    def _suggest_longer_flags(self, error: Any) -> None:  # noqa: ANN401 (click's own)
        """Click compares letters, and so misses --topic-partitions for --partitions."""
        if hasattr(error, "possibilities") and error.option_name.startswith("--"):
            flags = (flag for parameter in self.params for flag in parameter.opts)
            longer = [flag for flag in flags if flag.endswith(error.option_name[1:])]
            error.possibilities = list(dict.fromkeys([*longer, *(error.possibilities or ())]))

    def format_help(self, ctx: Any, formatter: Any) -> None:  # noqa: ANN401 (click's own)
        write_help(self, ctx, formatter, is_full=ctx.meta.get(HELP_ALL, False))

    def invoke(self, ctx: Any) -> Any:  # noqa: ANN401 (click's own)
        try:
            return super().invoke(ctx)
        except KeyboardInterrupt:
            # Typer would turn it into an exit code, and `main` could not report it.
            raise typer.Abort from None

    def arguments(self, args: Sequence[str]) -> Iterator[Argument]:
        """Group the words of a command line as the parser will."""
        with_value = self._flags_with_value()
        words = iter(args)
        for word in words:
            flag, sign, value = word.partition("=")
            if word == "--":
                yield Argument((word, *words), word)
            elif flag in with_value and not sign:
                following = next(words, None)
                yield Argument((word,) if following is None else (word, following), flag, following)
            else:
                yield Argument((word,), flag if word.startswith("-") else None, value)

    def _flags_with_value(self) -> set[str]:
        return {flag for p in self.params if not getattr(p, "is_flag", True) for flag in p.opts}


def _with_switches_on(args: Sequence[str], with_value: set[str]) -> Iterator[str]:
    """Give the value `on` to each on/off setting that has none, such as `--app-ordered`."""
    for word, following in zip(args, [*args[1:], "-"], strict=False):
        yield word
        setting = BY_NAME.get(word[2:].replace("-", "_")) if word in with_value else None
        is_switch = setting is not None and setting.type is bool
        if is_switch and (following.startswith("-") or _is_scenario(following)):
            yield "on"


def _is_scenario(word: str) -> bool:
    return parse_switch(word) is None and (is_scenario_file(word) or word in SCENARIOS)


def _after(spell: Callable[[str], str], convert: Callable[..., Any]) -> Callable[..., Any]:
    return lambda value, *rest: convert(spell(value) if isinstance(value, str) else value, *rest)


def _spell_setting(name: str, _context: object, _parameter: object, value: str | None) -> object:
    return value and ",".join(spelled(BY_NAME[name], each) for each in value.split(","))


def with_flag_spellings(args: Sequence[str]) -> list[str]:
    """Rewrite `help [COMMAND]` and `version` as the flags that they mean."""
    match args:
        case ["help", *command]:
            return [*command, "--help"]
        case ["version" | "-V", *rest]:
            return ["--version", *rest]
        case _:
            return list(args)
