"""The known bugs of client_bugs.toml, and the fresh ones, which are held out."""

import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any, Literal

from harness.core.errors import UsageError
from tests.bench._bugs import Side


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientBug:
    """The keys of client_bugs.toml that a trial needs. That file describes them."""

    id: str
    library: str
    package: str
    affected: str
    fixed: str
    kafka: str
    runs_with: Literal["adapter", "relay"]
    python: str = ""
    is_held_out: bool

    def release(self, side: Side) -> str:
        return self.affected if side == "affected" else self.fixed


def _read(name: str) -> dict[str, Any]:
    return tomllib.loads(Path(__file__).with_name(name).read_text(encoding="utf-8"))


CLIENT_BUGS: Mapping[str, ClientBug] = {
    entry["id"]: ClientBug(
        **{f.name: entry[f.name] for f in fields(ClientBug) if f.name in entry},
        is_held_out=is_held_out,
    )
    for name, is_held_out in (("client_bugs.toml", False), ("client_bugs_fresh.toml", True))
    for entry in _read(name)["bug"]
}


def chosen_client_bugs(ids: Sequence[str], *, held_out: bool) -> list[ClientBug]:
    """Return the named bugs of one part of the list, or else all of that part."""
    part = {name: bug for name, bug in CLIENT_BUGS.items() if bug.is_held_out == held_out}
    for name in ids:
        if name not in CLIENT_BUGS:
            raise UsageError(f"The set clients has no {name}: choose from {', '.join(part)}.")
        if name not in part and held_out:
            raise UsageError(f"{name} is not held out: leave out --held-out.")
        if name not in part:
            raise UsageError(f"{name} is held out: add --held-out, but only for a final figure.")
    return [part[name] for name in dict.fromkeys(ids or part)]
