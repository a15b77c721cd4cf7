"""Parses the stack trace of a logged exception."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import lru_cache

from harness.core.kafka.stacks import kafka_methods
from verifiers.oracle.causes import Effect

_EXCEPTION = r"((?:[a-z]\w*\.)+(?=[A-Z])[\w$]*(?:Exception|Error|Throwable))\b(?:: ?(.*))?"
_THROWN = re.compile(rf"(Caused by: )?{_EXCEPTION}")
_NAMED = re.compile(rf"(?<![\w.]){_EXCEPTION}")
_FRAME = "\tat "
_MAX_METHODS = 5
_PROGRAMMING_ERROR = re.compile(
    r"(?:IllegalState|IllegalArgument|NullPointer|\w*IndexOutOfBounds|ConcurrentModification"
    r"|NoSuchElement|ClassCast|Arithmetic|UnsupportedOperation|NegativeArraySize"
    r"|IllegalMonitorState|Buffer\w+flow)Exception|(?:Assertion|Match|StackOverflow)Error"
)
_OF_DISKS = re.compile(r"java\.n?io\.|java\.lang\.InternalError|\S*(?:Storage|Corrupt|InvalidRec)")
OF_CONNECTIONS = (
    r"java\.net\.|java\.nio\.channels\.UnresolvedAddress"
    r"|java\.io\.IOException: (?:Connection |Broken pipe|Client was shutdown|No route)"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Thrown:
    """One exception of a chain of causes. `methods` are Kafka's innermost frames."""

    name: str
    message: str
    methods: tuple[str, ...]

    @property
    def simple_name(self) -> str:
        return self.name.rpartition(".")[2]

    @property
    def is_programming_error(self) -> bool:
        return _PROGRAMMING_ERROR.fullmatch(self.simple_name) is not None

    @property
    def is_of_disk(self) -> bool:
        """Whether it reports an I/O error in a file, or corrupt data."""
        is_other = self.is_programming_error or re.match(OF_CONNECTIONS, str(self))
        return not is_other and _OF_DISKS.match(self.name) is not None

    def __str__(self) -> str:
        return f"{self.name}: {self.message}" if self.message else self.name


def parse_trace(lines: Iterable[str]) -> tuple[Thrown, ...]:
    """Return the exception in the lines that follow a log message, and then its causes."""
    chain: list[tuple[re.Match[str], list[str]]] = []
    for line in lines:
        if chain and line.startswith(_FRAME):
            chain[-1][1].append(line.removeprefix(_FRAME))
        elif match := _THROWN.match(line.rstrip()):
            if chain and not match[1]:
                # A container's output also has what the JVM printed.
                break
            chain.append((match, []))
    return tuple(
        Thrown(name=match[2], message=match[3] or "", methods=_methods(tuple(frames)))
        for match, frames in chain
    )


def named_in(line: str) -> tuple[Thrown, ...]:
    """Return the exception that a message names without a trace, as coordinators do before 4.2."""
    match = _NAMED.search(line.rpartition(" (")[0])
    return (Thrown(name=match[1], message=match[2] or "", methods=()),) if match else ()


@lru_cache(maxsize=1024)
def _methods(frames: tuple[str, ...]) -> tuple[str, ...]:
    return kafka_methods(frames)[:_MAX_METHODS]


def innermost_methods(trace: Sequence[Thrown]) -> tuple[str, ...]:
    """Return the methods of the last exception that has any. Kafka's API errors have no stack."""
    return next((each.methods for each in reversed(trace) if each.methods), ())


def effect_of(trace: Sequence[Thrown]) -> Effect:
    """Classify a failure by the innermost exception that shows its nature."""
    for thrown in reversed(trace):
        if thrown.is_programming_error:
            return Effect.PROGRAMMING_ERROR
        if thrown.is_of_disk:
            return Effect.STORAGE_ERROR
    return Effect.OTHER_ERROR
