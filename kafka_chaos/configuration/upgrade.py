"""Bring stored settings to the current `FORMAT`. No other module knows an earlier one.

Format 1 is everything up to release 1.3.0, which stored no number.
"""

import ast
import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from harness.core.errors import UsageError
from harness.core.settings.record import FORMAT, SCHEDULE_FIELDS
from harness.core.version import numbers
from harness.journals.run_info import RunInfo
from kafka_chaos.configuration.secret_flags import hidden
from kafka_chaos.configuration.setting_text import BY_NAME, read_flags, write_flags

Json = dict[str, Any]

RENAMED = {"quiet": "idle_partitions", "kube_context": "context"}
"""The earlier names of settings, which users' files may also have."""
_OF_FAULTS = (
    *SCHEDULE_FIELDS,
    "calm_share",
    "duration_s",
    "max_at_once",
    "available_within_s",
    "lease_margin_s",
    "skip",
)
_GC_PAUSE = "gc_pause"
"""Its name in format 1."""
_OF_NIGHT = ("kafka", "kafka_dist", "kafka_patch", "workload", "client", "skip")


def setting_name(key: str) -> str:
    """Return the name of the setting that a key of a file means."""
    name = key.replace("-", "_")
    return RENAMED.get(name, name)


def upgrade_run(run: RunInfo, steps: Any = ()) -> tuple[Json, Any]:  # noqa: ANN401 (JSON)
    """Return the settings of a run and the steps of its plan. Raises UsageError if it is newer."""
    stored = dict(run.settings or {})
    if (number := stored.get("format", 1)) == FORMAT:
        return stored, steps
    if number != 1:
        raise UsageError(
            f"The run's settings have format {number!r}, and this version of kafka-chaos reads "
            f"formats 1 to {FORMAT}: upgrade kafka-chaos."
        )
    cluster = stored.get("cluster")
    # An editable installation records the version at which it was installed. The settings of a
    # built-in cluster are more reliable: release 1.2.0 added `coverage`.
    if isinstance(cluster, Mapping) and "brokers" in cluster:
        is_before_1_2 = "coverage" not in cluster
        stored["cluster"] = _cluster(cluster)
    else:
        is_before_1_2 = () < numbers(run.versions.get("kafka-chaos") or "") < (1, 2)
    if is_before_1_2:
        stored, steps = _with_short_gc_pauses([stored, steps])
    if stored.get("workload_name") == "compacted" and isinstance(stored.get("workload"), Mapping):
        stored["workload"] = {"tombstones_s": 2.0, **stored["workload"]}
    faults = {"calm_share": 0.0} | {name: stored.pop(name) for name in _OF_FAULTS if name in stored}
    added = {"format": FORMAT, "scenario": run.scenario, "program": {}, "faults": faults}
    return stored | added, steps


def _cluster(stored: Mapping[str, Any]) -> Json:
    return {name: value for name, value in stored.items() if name != "cgroup_access"}


def _with_short_gc_pauses(part: Any) -> Any:  # noqa: ANN401 (JSON)
    if isinstance(part, list | tuple):
        return [_with_short_gc_pauses(each) for each in part]
    if not isinstance(part, Mapping):
        return part
    if part.get("name") == _GC_PAUSE and isinstance(given := part.get("parameters"), Mapping):
        return {**part, "parameters": {**given, "nodes": given.get("nodes") or 2_000_000}}
    return {key: _with_short_gc_pauses(value) for key, value in part.items()}


def upgrade_result(line: Mapping[str, Any]) -> Json:
    """Upgrade a line of made.jsonl, runs.jsonl or nights.jsonl."""
    if "format" in line or not isinstance(line.get("settings"), Mapping):
        return dict(line)
    settings = _renamed(line["settings"])
    if isinstance(settings.get("flags"), Mapping):
        settings["flags"] = _renamed(settings["flags"])
    return {**line, "settings": _without_passwords(settings), "format": FORMAT}


def upgrade_campaign(stored: Mapping[str, Any]) -> Json:
    """Upgrade a matrix.json. One that is damaged matches no settings, and stays as it is."""
    if "format" not in stored:
        with suppress(AttributeError, KeyError, SyntaxError, TypeError, UsageError, ValueError):
            # 4.3.1 was the default of the releases that did not store theirs.
            return {"default_kafka": "4.3.1", **_campaign(dict(stored)), "format": FORMAT}
    return dict(stored)


def _campaign(stored: Json) -> Json:
    """A file did not name its kind of campaign, but each kind had a key of its own."""
    if "draws" in stored:
        # A search stored each value as Python prints it.
        stored["flags"] = {
            name: ast.literal_eval(text) if _is_list(name, text) else text
            for name, text in stored["flags"].items()
            if text not in ("[]", "()")
        }
    stored = _without_passwords(stored)
    if "duration_s" in stored:  # a night without a file
        flags = {name: stored.pop(name, None) for name in _OF_NIGHT}
        seconds = stored.pop("duration_s")
        stored["flags"] = {**flags, "duration": seconds and f"{seconds:.15g}s"}
    if "flags" in stored:
        stored["flags"] = _flags(stored["flags"])
    if "plans" in stored:  # a client table
        stored["plans"] = {name: _flags(flags) for name, flags in stored["plans"].items()}
    if night := stored.get("matrix"):  # a night file
        stored["matrix"] = {
            "below": _flags(night["below"]),
            "files": {name: _flags(flags) for name, flags in night["files"].items()},
            "common": _flags(night["common"]),
            "choices": [[setting_name(name), values] for name, values in night["choices"]],
            "exclude": [_renamed(entry) for entry in night["exclude"]],
        }
    if "damage" in stored:  # a contract matrix
        stored |= {
            "cluster": _cluster(stored["cluster"]),
            "workload": _workload(stored["workload"]),
        }
    return dict(json.loads(json.dumps(stored)))


def _is_list(name: str, text: object) -> bool:
    is_repeatable = name in BY_NAME and BY_NAME[name].is_repeatable
    return is_repeatable and isinstance(text, str) and text.startswith(("[", "("))


def _renamed(flags: Mapping[str, Any]) -> Json:
    return {RENAMED.get(name, name): value for name, value in flags.items()}


def _flags(flags: Mapping[str, Any]) -> Json:
    """The values were stored as the user had spelt them."""
    return write_flags(read_flags(_renamed(flags)))


def _workload(stored: Mapping[str, Any]) -> Json:
    if "fields" in stored:
        return {"class": stored["class"], "fields": stored["fields"]}
    # At first there was only the repr, such as "SendPoll(topic='orders', partitions=1)".
    call: Any = ast.parse(stored["what"], mode="eval").body
    values = {keyword.arg: ast.literal_eval(keyword.value) for keyword in call.keywords}
    return {"class": ast.unparse(call.func), "fields": values}


def _without_passwords(part: Any, name: str = "") -> Any:  # noqa: ANN401 (JSON)
    """Commands were stored with their passwords. `name` is the part's key."""
    part = hidden("faults" if name == "fault" else name, part)
    if isinstance(part, dict):
        return {key: _without_passwords(value, key) for key, value in part.items()}
    if isinstance(part, list):
        match part:
            case [str(setting), list(values)] if name == "choices":
                return [setting, _without_passwords(values, setting)]
        return [_without_passwords(each, name) for each in part]
    return part
