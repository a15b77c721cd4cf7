"""Flags that take several files, so that a shell glob works after one flag."""

from typing import Annotated, Any

from kafka_chaos.cli.settings import option
from kafka_chaos.cli.sources import ConfiguredCommand

_FLAGS = ("--produced", "--consumed")

Produced = Annotated[
    list[str] | None,
    option("--produced", metavar="FILE…", help="Output of kafka-verifiable-producer."),
]
Consumed = Annotated[
    list[str] | None,
    option(
        "--consumed",
        metavar="FILE…",
        help="Output of kafka-verifiable-consumer --verbose or kcat -J, to join with --produced.",
    ),
]


class FileListCommand(ConfiguredCommand):
    """A command whose file flags take every argument up to the next flag."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:  # noqa: ANN401 (click's own)
        expanded: list[str] = []
        flag = ""
        for argument in args:
            if argument.startswith("-"):
                flag = argument.partition("=")[0]
            elif flag in _FLAGS and expanded[-1] != flag:
                expanded.append(flag)
            expanded.append(argument)
        return super().parse_args(ctx, expanded)
