"""The flow that a run tests, with the user's keys that it uses and those that it leaves out."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import lru_cache
from pathlib import Path

from harness.core.errors import UsageError
from harness.core.mirror import MirrorSpec
from harness.core.support.input_limits import read_limited
from harness.core.version import numbers
from harness.parsers.mirror.files import WHAT, parse_file
from harness.parsers.mirror.flow import Flow, aliases, flows
from harness.parsers.mirror.model import MirrorFile, UnusableFile
from harness.parsers.mirror.promises import promised
from harness.parsers.mirror.replacements import replacements
from harness.parsers.mirror.selection import left_out
from harness.parsers.mirror.values import check_value

_MAX_CLUSTERS = 32
_WITHOUT_FILE = MirrorFile(
    properties={
        "clusters": "primary, backup",
        "primary->backup.enabled": "true",
        "sync.group.offsets.enabled": "true",
        # The offset syncs of a short run then take several fetches, like those of a long one.
        "primary.consumer.max.partition.fetch.bytes": "8192",
    }
)


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorConfig:
    """`flow` has only the keys that the run uses, and `left_out` the reason for each other one."""

    spec: MirrorSpec
    file: MirrorFile
    flow: Flow
    left_out: Mapping[str, str]


def read_config(spec: MirrorSpec) -> MirrorConfig:
    """Read the file of a specification, and complete that from it; or raise UsageError."""
    if spec.config is None:
        return _config(spec, _WITHOUT_FILE)
    try:
        return _parsed(spec, spec.config, read_limited(Path(spec.config), what=WHAT))
    except OSError as error:
        raise UsageError(f"--mirror-config {spec.config} cannot be read: {error}") from error
    except UnusableFile as error:
        raise UsageError(f"--mirror-config {spec.config} {error}") from None


@lru_cache(maxsize=8)
def _parsed(spec: MirrorSpec, path: str, content: bytes) -> MirrorConfig:
    return _config(spec, parse_file(Path(path), content))


def _config(spec: MirrorSpec, file: MirrorFile) -> MirrorConfig:
    first, *others = _enabled_flows(file, numbers(spec.release))
    reasons = left_out(file, first)
    used = {key: text for key, text in file.properties.items() if key not in reasons}
    flow = replace(first, properties=used)
    spec = promised(spec, file, flow)
    changes = replacements(spec, flow, spec.brokers)
    spec = replace(
        spec,
        other_flows=(*map(str, others), *file.other_flows),
        untested_keys=tuple(file.label(key) for key, each in changes.items() if each.hides_loss),
    )
    return MirrorConfig(spec=spec, file=file, flow=flow, left_out=reasons)


def _enabled_flows(file: MirrorFile, release: tuple[int, ...]) -> list[Flow]:
    if len(aliases(file.properties)) > _MAX_CLUSTERS:
        raise UnusableFile(f"has more than the limit of {_MAX_CLUSTERS} clusters.")
    every = flows(file.properties, release)
    for key in {f"{flow}.enabled" for flow in every} & file.properties.keys():
        check_value(key, file.label(key), file.properties[key].strip(), release)
    if enabled := [flow for flow in every if flow.is_enabled]:
        return enabled
    known = {f"{flow}.enabled" for flow in every}
    for key in filter(re.compile(r"[\w.-]+->[\w-]+\.enabled").fullmatch, file.properties):
        if key not in known:
            raise UnusableFile(f"enables no flow: `clusters` does not list both aliases of {key}.")
    raise UnusableFile(
        "enables no flow between two of its clusters. Give a file for connect-mirror-maker.sh, "
        "with lines such as `clusters = a, b` and `a->b.enabled = true`, Strimzi's "
        "KafkaMirrorMaker2, or the JSON of a MirrorSourceConnector."
    )
