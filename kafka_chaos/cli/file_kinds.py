"""Tell scenario files, night files and other YAML files apart by their content."""

import re
from pathlib import Path
from typing import Any, Literal

from harness.core.errors import UsageError
from harness.core.support.input_limits import MAX_SETTINGS_FILE_BYTES
from harness.core.version import DEFAULT_KAFKA
from harness.parsers.command_words import are_words
from harness.parsers.mirror.strimzi import MIRROR_KIND
from kafka_chaos.cli.settings import setting_for
from kafka_chaos.cli.single_values import COMMANDS, are_templates

FileKind = Literal["scenario", "night", "compose", "kubernetes", "mirror", "known"]


def kind_of_file(path: Path) -> FileKind:
    """Return a YAML file's kind. One that fits several kinds, or none, is a scenario file."""
    import yaml

    from harness.parsers.user_yaml import read_yaml_text

    try:
        # Nodes are enough, and Compose has tags that PyYAML cannot construct.
        text = read_yaml_text(path, what="file", max_value_chars=MAX_SETTINGS_FILE_BYTES)
        roots = (each for each in yaml.compose_all(text, yaml.SafeLoader) if each.value)
        root = next(roots, None)
    except (UsageError, yaml.YAMLError):
        return "scenario"
    if isinstance(root, yaml.SequenceNode):
        keys = (key.value for each in root.value if each.id == "mapping" for key, _ in each.value)
        return "known" if "fingerprint" in keys else "scenario"
    if not isinstance(root, yaml.MappingNode):
        return "scenario"
    values = {key.value: value for key, value in root.value if key.id == "scalar"}
    if values.keys() & {"services", "include"}:
        return "compose"
    if values.keys() >= {"apiVersion", "kind"}:
        return "mirror" if re.search(rf"\bkind\W+{MIRROR_KIND}\b", text) else "kubernetes"
    varies = "exclude" in values or any(_varies(name, value) for name, value in values.items())
    return "night" if varies and "steps" not in values else "scenario"


def _varies(name: str, node: Any) -> bool:  # noqa: ANN401 (PyYAML's node)
    """Return whether a setting has several values in a form that only a night file has."""
    setting = setting_for(name)
    if node.id == "scalar" or name == "stages" or (setting is None and name != "scenario"):
        return False
    if setting is not None and setting.name == "app_record":
        templates = [item[0] if node.id == "mapping" else item for item in node.value]
        return are_templates(each.value for each in templates)
    if (
        setting is not None
        and setting.name in COMMANDS
        and node.id == "sequence"
        and are_words([item.value for item in node.value])
    ):
        return False
    if node.id == "mapping":
        is_pairs = setting is not None and setting.syntax == "pairs"
        return not is_pairs or any("=" in str(key.value) for key, _ in node.value)
    takes_list = setting is not None and (setting.is_repeatable or setting.is_list)
    return any(item.id != "scalar" for item in node.value) or (
        len(node.value) > 1 and not takes_list
    )


def reject_other_kind(path: Path, *, expected: str, advice: str) -> None:
    """Raise UsageError for a file that has no settings. `advice` is for a Compose file."""
    others = {
        "compose": ("a Compose file", advice),
        "kubernetes": ("a Kubernetes manifest", "name its cluster by --kubernetes NAMESPACE/NAME"),
        "mirror": (
            "a configuration of MirrorMaker",
            f"write --mirror-maker {DEFAULT_KAFKA} --mirror-config {path}",
        ),
        "known": ("a file of known findings", f"give it to a campaign as --known {path}"),
    }
    if other := others.get(kind_of_file(path)):
        raise UsageError(f"{path} is {other[0]}, not a {expected}: {other[1]}.")
