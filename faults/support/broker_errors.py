"""The errors that a broker can return for each API, from broker_errors.toml."""

import tomllib
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any, Literal, get_args

from harness.core.kafka.apis import api_key

ErrorKind = Literal["retriable", "sequence", "fatal"]
KINDS: tuple[ErrorKind, ...] = get_args(ErrorKind)

_TABLE = Path(__file__).with_suffix(".toml")
_ACTIONS = frozenset({"after", "evict", "lasting", "top"})


@dataclass(frozen=True, slots=True, kw_only=True)
class BrokerError:
    """A cell of the table. `words` are those after the error's name."""

    api: str
    name: str
    code: int
    kind: ErrorKind
    words: frozenset[str]
    is_read: bool

    def cell(self) -> dict[str, Any]:
        """Return an entry of `cells` for the agent command `proxy_arm`."""
        versions = {word for word in self.words if word[1:].isdigit()}
        return {
            "api_key": api_key(self.api),
            "code": self.code,
            "is_fatal": self.kind != "retriable",
            "since": max((int(word[1:]) for word in versions), default=0),
            "words": sorted(self.words & _ACTIONS | ({"after"} if self.is_read else set())),
            "needs": sorted(self.words - _ACTIONS - versions - {"workload"}),
        }

    def details(self) -> dict[str, Any]:
        """Return the keys that describe it in a fault's evidence."""
        return {
            "api": self.api,
            "error": self.name,
            "code": self.code,
            "kind": self.kind,
            "is_performed": "after" in self.words,
            **({"at_join": True} if "joining" in self.words else {}),
        }


@cache
def broker_errors() -> tuple[BrokerError, ...]:
    return tuple(_read(tomllib.loads(_TABLE.read_text())))


def _read(table: dict[str, Any]) -> Iterator[BrokerError]:
    for api, row in table["apis"].items():
        for kind in KINDS:
            for name, *words in map(str.split, row.get(kind, ())):
                yield BrokerError(
                    api=api,
                    name=name,
                    code=table["codes"][name],
                    kind=kind,
                    words=frozenset(words),
                    is_read=row.get("reads", False),
                )
