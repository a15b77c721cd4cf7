"""Reads the file of --mirror-config: properties, Connect's JSON or Strimzi's YAML."""

import json
import re
from collections.abc import Iterator, Sequence
from pathlib import Path

from harness.core.support.input_limits import MAX_NESTING, MAX_SETTINGS_FILE_BYTES, nesting
from harness.core.support.user_text import text_of
from harness.parsers.mirror.connect_json import connect_cluster
from harness.parsers.mirror.connectors import as_dedicated
from harness.parsers.mirror.model import MirrorFile, UnusableFile
from harness.parsers.mirror.strimzi import MIRROR_KIND, strimzi_cluster

WHAT = "MirrorMaker configuration"
_MANIFEST = re.compile(r"^[ \t-]*[\"']?apiVersion[\"']? *:", re.MULTILINE)


def parse_file(path: Path, content: bytes) -> MirrorFile:
    """Raise UnusableFile, whose message quotes no line, because that could be a secret."""
    # Java reads properties as Latin-1. Only comments and logins have such characters.
    text = text_of(content, errors="replace")
    if text.lstrip().startswith(("{", "[")) or path.suffix == ".json":
        return _of_documents(_json_documents(text))
    if _MANIFEST.search(text) or path.suffix in (".yaml", ".yml"):
        return _of_documents(_yaml_documents(path))
    properties = _properties(text)
    is_connector = "clusters" not in properties or "source.cluster.bootstrap.servers" in properties
    if "connector.class" in properties and is_connector:
        return as_dedicated(connect_cluster(properties))
    return MirrorFile(properties=properties)


def _of_documents(documents: Sequence[object]) -> MirrorFile:
    if cluster := strimzi_cluster(documents):
        return as_dedicated(cluster)
    if any(isinstance(each, dict) and "apiVersion" in each for each in documents):
        raise UnusableFile(f"is a Kubernetes manifest without a {MIRROR_KIND}.")
    return as_dedicated(connect_cluster(list(documents)))


def _properties(text: str) -> dict[str, str]:
    import javaproperties

    try:
        return javaproperties.loads(text)
    except ValueError:
        raise UnusableFile("has an invalid \\u escape. Write a backslash as \\\\.") from None


def _json_documents(text: str) -> list[object]:
    too_deep = f"is nested deeper than the limit of {MAX_NESTING} levels."
    try:
        documents = list(_json_values(text))
    except json.JSONDecodeError as error:
        raise UnusableFile(f"is not JSON: {error}.") from None
    except RecursionError:
        raise UnusableFile(too_deep) from None
    if nesting(documents) > MAX_NESTING:
        raise UnusableFile(too_deep)
    return documents


def _json_values(text: str) -> Iterator[object]:
    """The files of several connectors may have been concatenated."""
    end, decoder, visible = 0, json.JSONDecoder(), re.compile(r"\S")
    while start := visible.search(text, end):
        value, end = decoder.raw_decode(text, start.start())
        yield value


def _yaml_documents(path: Path) -> list[object]:
    import yaml

    from harness.parsers.user_yaml import read_yaml_text

    text = read_yaml_text(path, what=WHAT, max_value_chars=MAX_SETTINGS_FILE_BYTES)
    try:
        return list(yaml.safe_load_all(text))
    except (yaml.YAMLError, ValueError) as error:
        mark = getattr(error, "problem_mark", None)
        place = f" in line {mark.line + 1}" if mark else ""
        raise UnusableFile(f"is not YAML{place}. Render a template before you give it.") from None
