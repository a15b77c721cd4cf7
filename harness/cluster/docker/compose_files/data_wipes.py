"""Find start commands that delete a node's data. Every restart after a fault runs them again."""

import posixpath
import re
from collections.abc import Iterator, Sequence
from fnmatch import fnmatchcase
from itertools import takewhile

from harness.cluster.broker_properties import data_folders
from harness.cluster.docker.compose_files.broker_config import (
    mount_sources,
    read_mounted,
    with_variables,
)
from harness.cluster.docker.compose_files.mounts import Document
from harness.cluster.docker.compose_files.nodes import ServiceNode
from harness.cluster.docker.compose_files.services import Service, command_of, label_of
from harness.core.errors import UsageError

_KAFKA_DEFAULTS = (
    "/tmp/kafka-logs",  # noqa: S108
    "/tmp/kraft-combined-logs",  # noqa: S108
    "/tmp/kraft-broker-logs",  # noqa: S108
    "/tmp/kraft-controller-logs",  # noqa: S108
    "/var/lib/kafka/data",
    "/bitnami/kafka/data",
    "/kafka/data",
    "/kafka/kafka-logs-1",
)
_ZOOKEEPER_DEFAULTS = (
    "/data",
    "/datalog",
    "/var/lib/zookeeper/data",
    "/var/lib/zookeeper/log",
    "/bitnami/zookeeper/data",
    "/tmp/zookeeper",  # noqa: S108
)
_HARMLESS = re.compile(r"(lost\+found|\.lock|\.pid)$")
_CONDITION = re.compile(r"\b(if|case|test)\s|\[\s|\|\|(?!\s*(true|:))")
_COMMAND = re.compile(r"(?<![\w.-])(rm|find|cd)\s+([^;&|\n)]*)")


def check_data_wipes(document: Document, nodes: Sequence[ServiceNode]) -> Iterator[str]:
    """Raise UsageError if a node always deletes its data. Yield a warning if it may do so."""
    for node in nodes:
        service = document["services"][node.service]
        folders = _folders(node, service)
        for script in _scripts(service, document):
            for path, is_conditional in _deletions(script, service.get("working_dir") or "/"):
                is_unknown = re.search(r"(?i)\$\{?\w*(data|log_?dirs)", path)
                if _HARMLESS.search(path) or not (is_unknown or _overlaps(path, folders)):
                    continue
                problem = (
                    f"command of {node.service} deletes {path}, and each restart after a fault "
                    "runs it again, so the node would lose its data. Remove the deletion: a run "
                    "starts with empty volumes. For a program, --brokers 3 replaces the node."
                )
                if not (is_conditional or is_unknown or path.endswith("meta.properties")):
                    raise UsageError(f"the {problem}")
                yield f"Warning: it may be that the {problem}"


def _folders(node: ServiceNode, service: Service) -> list[str]:
    environment = service.get("environment") or {}
    stated = [
        node.properties.get("metadata.log.dir"),
        label_of(service, "kafka-chaos.data-dir"),
        *(value for name, value in environment.items() if re.fullmatch(r"ZOO.*DATA.*DIR", name)),
    ]
    defaults = _ZOOKEEPER_DEFAULTS if node.kind == "zookeeper" else _KAFKA_DEFAULTS
    return [*(data_folders(node.properties) or defaults), *filter(None, stated)]


def _scripts(service: Service, document: Document) -> Iterator[str]:
    """Yield the command and the mounted scripts that it names, with variables substituted."""
    command = " ".join(command_of(service)).replace("$$", "$")
    texts = [command]
    for word in dict.fromkeys(re.findall(r"[\w./-]+", command)):
        path = posixpath.normpath(posixpath.join(service.get("working_dir") or "/", word))
        for target, source in mount_sources(service, document).items():
            if path == target or word == posixpath.basename(target):
                texts.append(read_mounted(source) or "")
            elif path.startswith(f"{target}/") and not isinstance(source, str):
                texts.append(read_mounted(source / path.removeprefix(f"{target}/")) or "")
    for text in texts:
        plain = re.sub(r"""(?m)(^|\s)#.*|\\\n|["']|:\?(?=\})""", "", text)
        assigned = dict(re.findall(r"\b(\w+)=(/[^\s;]*)", plain))
        yield with_variables(with_variables(plain, {"environment": assigned}), service)


def _deletions(script: str, folder: str) -> Iterator[tuple[str, bool]]:
    """Yield each path that a script deletes, and whether a condition may prevent that."""
    for match in _COMMAND.finditer(script):
        program, words = match[1], match[2].split()
        is_conditional = _CONDITION.search(script, 0, match.start()) is not None
        if program == "cd":
            folder = posixpath.join(folder, *words[:1])
            continue
        if program == "find":
            is_piped = re.match(r"\|\s*xargs\b[^;&|\n]*\brm\b", script[match.end() :])
            if not (is_piped or {"-delete", "rm"} & set(words)):
                continue
            is_conditional |= bool({"-name", "-iname", "-path", "-mtime", "-empty"} & set(words))
            words = list(takewhile(lambda word: not word.startswith("-"), words))
        for word in (word for word in words if not word.startswith("-") and ">" not in word):
            path = word if word.startswith("$") else posixpath.join(folder, word)
            yield posixpath.normpath(path), is_conditional


def _overlaps(pattern: str, folders: Sequence[str]) -> bool:
    """Whether a glob pattern matches one of the folders, a parent, or something inside."""
    parts = pattern.rstrip("/").split("/")
    return any(all(map(fnmatchcase, folder.split("/"), parts)) for folder in folders)
