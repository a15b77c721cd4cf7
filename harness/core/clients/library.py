"""Select a client library other than the harness's own for a run's client processes."""

import os
import re
import shlex
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Literal, get_args

from harness.core.clients.adapters import ADAPTERS, IDEMPOTENT, UNLIMITED_IN_FLIGHT, Adapter
from harness.core.clients.producer_settings import ProducerGuarantees
from harness.core.errors import UsageError
from harness.core.secrets.commands import hide_passwords, with_passwords
from harness.core.version import FIRST_RENEWED_EPOCHS, numbers

Kind = Literal[
    "librdkafka", "java", "kafka-python", "aiokafka", "sarama", "franz-go", "kafkajs", "command"
]
INSTALLED = "librdkafka"
"""The value of `--client` for the harness's own confluent-kafka."""
_EXAMPLES = "librdkafka:2.13.0 or java:3.9.1"
CLIENT_COMMAND = "KC_CLIENT_CMD"
"""The environment variable that passes the client's command, as a JSON list."""
_FIRST_JAVA = (2, 5)
"""The first Java consumer with groupMetadata(), which transactions need (KIP-447)."""
_PROJECT_FILES = {
    "python": ("pyproject.toml", "setup.py"),
    "go": ("go.mod",),
    "node": ("package.json",),
}


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientLibrary:
    """A client under test: a library version, or a command that speaks the client protocol.

    For librdkafka, `version` is that of the confluent-kafka package, which identifies both. They
    can differ: confluent-kafka 2.16.1 bundles librdkafka 2.16.0. A library with an adapter has
    either a `version` or the absolute path of a `checkout`.
    """

    version: str = ""
    kind: Kind = "librdkafka"
    command: str = ""
    checkout: str = ""

    def __post_init__(self) -> None:
        if self.kind == "command":
            object.__setattr__(self, "command", hide_passwords(self.command))
            self._reject_command()
            return
        if self.checkout and self.adapter:
            return
        if not re.fullmatch(r"\d+(\.\d+){1,3}", self.version):
            raise UsageError(
                f"{self.version!r} is not a release version of {self.kind}: write it in full, as "
                f"in {f'{self.kind}:{self.adapter.version}' if self.adapter else _EXAMPLES}."
            )
        if self.kind == "java" and numbers(self.version) < _FIRST_JAVA:
            raise UsageError(
                f"The Java client {self.version} is too old for the workloads: use 2.5 or later."
            )
        if self.adapter and numbers(self.version) < self.adapter.oldest:
            oldest = ".".join(map(str, self.adapter.oldest))
            raise UsageError(f"{self} is too old for its adapter: use {oldest} or later.")

    @property
    def adapter(self) -> Adapter | None:
        """The library's declaration; None for librdkafka, Java and a command."""
        return ADAPTERS.get(self.kind)

    def check_checkout(self) -> None:
        """Raise UsageError if it names a folder that is not a checkout of the library."""
        if not self.checkout or self.adapter is None:
            return
        names = _PROJECT_FILES[self.adapter.toolchain]
        files = [file for name in names if (file := Path(self.checkout, name)).is_file()]
        if not any(self.adapter.package in file.read_text(errors="replace") for file in files):
            raise UsageError(
                f"{self.checkout} is not a checkout of {self.kind}: it has no {names[0]} that "
                f"names {self.adapter.package}."
            )

    def _reject_command(self) -> None:
        try:
            argv = self.words
        except ValueError as error:
            raise UsageError(
                f"Cannot parse the client command {self.command!r}: {error}."
            ) from error
        if not argv:
            raise UsageError(
                "The client command is empty: give the command that starts the client."
            )

    @property
    def words(self) -> list[str]:
        """The command, split as a shell would."""
        return shlex.split(with_passwords(self.command))

    @property
    def renews_epochs(self) -> bool:
        """Whether each transaction gets a new epoch, as in Java since 4.0 (KIP-890, part 2)."""
        if self.adapter:
            return self.adapter.renews_epochs
        return self.kind == "java" and numbers(self.version) >= FIRST_RENEWED_EPOCHS

    @property
    def checks_leader_epochs(self) -> bool | None:
        """Whether its consumer has KIP-320, as librdkafka does since 2.1; None for a command."""
        if self.kind == "command":
            return None
        since = self.adapter.checks_leader_epochs_since if self.adapter else (2, 1)
        return since is not None and (bool(self.checkout) or numbers(self.version) >= since)

    def __str__(self) -> str:
        return f"{self.kind}:{self.command or self.checkout or self.version}"

    @classmethod
    def parse(cls, text: str) -> "ClientLibrary":
        """Parse a `--client` value such as `librdkafka:2.13.0`, or raise UsageError."""
        name, colon, version = (part.strip() for part in text.partition(":"))
        kinds = {kind: kind for kind in get_args(Kind)}
        if name not in kinds:
            raise UsageError(
                f"There is no client {text!r}: write it as in {_EXAMPLES}, or choose one of "
                f"{', '.join(ADAPTERS)}."
            )
        if adapter := ADAPTERS.get(name):
            if "/" in version or version.startswith((".", "~")):
                return cls(kind=kinds[name], checkout=os.path.abspath(os.path.expanduser(version)))
            return cls(kind=kinds[name], version=version.removeprefix("v") or adapter.version)
        if not colon or not version:
            raise UsageError(f"The client {text!r} has no version: write it as in {_EXAMPLES}.")
        if name == "command":
            return cls(command=version, kind="command")
        return cls(version=version, kind=kinds[name])


def known_defaults(client: ClientLibrary | None) -> ProducerGuarantees | None:
    """Return the settings of a producer that is given none; None if the library must be asked.

    Source: librdkafka's CONFIGURATION.md; KIP-679 for Java, whose default of idempotence had no
    effect in 3.0.0 and 3.1.0 (KAFKA-13598).
    """
    if client is None or client.kind == "librdkafka":
        return replace(IDEMPOTENT, idempotence=False, max_in_flight=UNLIMITED_IN_FLIGHT)
    if client.kind == "java":
        if numbers(client.version) < (3,):
            return replace(IDEMPOTENT, acks="1", idempotence=False)
        return replace(IDEMPOTENT, idempotence=client.version not in ("3.0.0", "3.1.0"))
    adapter = client.adapter
    return adapter.defaults if adapter and client.version == adapter.version else None


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientRuntime:
    """What a client process needs to run another library.

    `packages` is put first on its import path. `command` starts an external client that speaks the
    client protocol. Both are unset for the harness's own library. `checkout` is the digest of the
    files of a local checkout.
    """

    packages: Path | None = None
    command: tuple[str, ...] = ()
    checkout: str = ""
