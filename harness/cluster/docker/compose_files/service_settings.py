"""The settings that a Compose file shows of a service, and the hosts that they name."""

import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from harness.cluster.docker.compose_files.broker_config import (
    mount_sources,
    mounted_files,
    read_mounted,
)
from harness.cluster.docker.compose_files.mounts import Document
from harness.cluster.docker.compose_files.services import Service, command_of

_COMMENT = re.compile(
    r"(?ms)(?<!\S)(?:(?:#|//)[^\n]*|/\*[\s*].*?(?:\*/|\Z))|^[ \t]*(?:[;!]|--[ \t])[^\n]*"
    r"|<!--.*?(?:-->|\Z)"
)
_ADDRESS = re.compile(r"(?<![\w.-])([\w.-]++):(\d{2,5})(?![\w@])")
_ANY_HOST = re.compile(r"(?:(?<=//)|(?<![\w./-]))[\w.-]++(?!://|:[^\s/]*@|[@=])")
"""Any word but a URL's scheme, user or path."""
_BEFORE_HOST = re.compile(
    r"""(?i)(//|@|(host|server|addr|ur[il]|endpoint|target|node|service|source|\s-h)\w*"""
    r"""[\s"'=:>\[{$-]+(\w+:-?)?)$"""
)
_NO_ADDRESS = re.compile(r"(?i)(user(name)?|pass(word)?|_db|(?<!host)_name|topic|group(_id)?)$")
_CONFIG_SUFFIXES = (".properties", ".yml", ".yaml", ".toml", ".conf", ".ini", ".json", ".xml")
_MAX_FILES = 30
"""Of one mounted folder."""


@dataclass(frozen=True, slots=True)
class Setting:
    """`place` is a variable's name, "its command" or a container path. `text` has no comments."""

    kind: Literal["variable", "command", "file"]
    place: str
    text: str

    def addresses(self) -> list[tuple[str, int]]:
        return [(host, int(port)) for host, port in _ADDRESS.findall(self.text)]

    def hosts(self) -> set[str]:
        """Return the words that may be hosts. A file also has prose, so its words need a sign."""
        if self.kind == "variable" and _NO_ADDRESS.search(self.place):
            return set()
        return {host for host, _ in self.addresses()} | {
            word[0]
            for word in _ANY_HOST.finditer(self.text)
            if self.kind != "file"
            or _BEFORE_HOST.search(self.text[max(0, word.start() - 40) : word.start()])
        }


def settings_of(service: Service, document: Document) -> list[Setting]:
    variables = (service.get("environment") or {}).items()
    files = mounted_files(service, document) | dict(_in_mounted_folders(service, document))
    return [
        *(Setting("variable", name, _COMMENT.sub("", text or "")) for name, text in variables),
        Setting(
            "command", "its command", " ".join(_COMMENT.sub("", w) for w in command_of(service))
        ),
        *(Setting("file", path, _COMMENT.sub("", text)) for path, text in files.items()),
    ]


def _in_mounted_folders(service: Service, document: Document) -> Iterator[tuple[str, str]]:
    """Yield the configuration files at the top of mounted folders, except Compose files."""
    for target, source in mount_sources(service, document).items():
        with suppress(OSError):
            files = sorted(source.iterdir()) if isinstance(source, Path) else []
            for file in [each for each in files if each.suffix in _CONFIG_SUFFIXES][:_MAX_FILES]:
                if (text := read_mounted(file)) and not re.search(r"(?m)^services:", text):
                    yield f"{target}/{file.name}", text
