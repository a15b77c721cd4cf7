"""Upper limits on user input, and a file reader that enforces them.

Each limit is far above real use. Without it, a mistyped value or a malformed file would exhaust
the stack, the memory or the user's patience. docs/reference/cli.md lists the limits.
"""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from harness.core.errors import UsageError

MIB = 1024**2
DAY_S = 86_400

MAX_SETTINGS_FILE_BYTES = 1 * MIB
"""Scenario, night and known-findings files, Compose files, pyproject.toml, client properties."""
MAX_PLAN_BYTES = 64 * MIB
MAX_DUMP_BYTES = 96 * MIB
"""A dump that queries read. The harness needs up to nine times its size in memory."""
MAX_NESTING = 64
"""Levels of lists and mappings in a YAML or JSON document."""
MAX_YAML_NODES = 50_000
"""Keys, values, lists and mappings, with every alias expanded."""
MAX_VALUE_CHARS = 10_000
"""One YAML value, or one list of faults, targets or patterns."""
MAX_SCHEMA_STEPS = 100_000
"""The values that a schema's defaults, unions and references may add to the work on one record."""

MAX_DURATION_S = 3650 * DAY_S
MAX_RUN_S = 7 * DAY_S
MAX_SIZE_BYTES = 1_000_000 * 1000**4
MAX_INTEGER = 2**63 - 1
MAX_STEPS = 100_000
"""Of one run. The default scenario has about 10,500 steps a day."""
MAX_COMBINATIONS = 10_000
"""Of a night file or of `matrix`, before any is excluded."""

MAX_BY_FIELD: Mapping[str, int] = {
    "heap_mib": 1024**2,
    "disk_mib": 1024**2,
    "rate_per_s": 100_000_000,
    "max_at_once": 1_000,
    # librdkafka's own maximums: above them no client can be created.
    "retries": 2**31 - 1,
    "batch_size_bytes": 2**31 - 1,
    "delivery_timeout_ms": 2**31 - 1,
    "request_timeout_ms": 900_000,
    "linger_ms": 900_000,
    "max_in_flight": 1_000_000,
}
"""The largest value of a numeric setting, by the name of its dataclass field.

Counts of brokers, partitions and clients are bounded by the cluster or workload that has them.
"""

MAX_OP_LINE_BYTES = 8 * MIB
"""One event of an op history: a poll of about 400,000 records."""
MAX_OP_KEY_CHARS = 300
"""A key is repeated for each of its records. Kafka's topic names have at most 249 characters."""


def read_limited(path: Path, *, what: str, max_bytes: int = MAX_SETTINGS_FILE_BYTES) -> bytes:
    """Read a file or pipe, and raise UsageError without reading on if it exceeds `max_bytes`.

    `what` names the kind of file in the message, such as "scenario file".
    """
    with path.open("rb") as file:
        content = file.read(max_bytes + 1)
    if len(content) > max_bytes:
        raise UsageError(f"The {what} {path} is larger than the limit of {max_bytes // MIB} MiB.")
    return content


def decode_json(text: str | bytes) -> Any:  # noqa: ANN401 (JSON may be anything)
    """As `json.loads`, but a document that would exhaust the stack is malformed too."""
    try:
        return json.loads(text)
    except RecursionError:
        raise json.JSONDecodeError("Nested too deeply", "", 0) from None


def nesting(value: object) -> int:
    """Return the levels of objects and arrays in a decoded value."""
    levels, level = 0, [value]
    while nested := [each for each in level if isinstance(each, dict | list)]:
        levels += 1
        level = [v for each in nested for v in (each.values() if isinstance(each, dict) else each)]
    return levels


def check_combinations(count: int, *, what: str) -> None:
    """Raise UsageError for a matrix that is too large to plan."""
    if count > MAX_COMBINATIONS:
        raise UsageError(
            f"{what} has {count:,} combinations, and the limit is {MAX_COMBINATIONS:,}: "
            "vary fewer settings."
        )
