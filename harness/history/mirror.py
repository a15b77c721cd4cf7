"""The Parquet files in history/mirror. A topic has its name in the source."""

import pyarrow as pa

RECORDS_FILE, OFFSETS_FILE = "history/mirror/records.parquet", "history/mirror/offsets.parquet"

_PLACE = (("topic", pa.string()), ("partition", pa.int32()))

RECORDS = pa.schema(
    [
        *_PLACE,
        ("side", pa.string()),
        ("offset", pa.int64()),
        ("id", pa.int64()),
        ("content", pa.int64()),
        ("timestamp_ms", pa.int64()),
        ("is_committed", pa.bool_()),
    ]
)
"""A record of the "source" or the "target". `id` is a digest of its value, which is unique, and
`content` one of its key, headers and timestamp."""

OFFSETS = pa.schema(
    [
        *_PLACE,
        ("kind", pa.string()),
        ("group", pa.string()),
        ("upstream", pa.int64()),
        ("downstream", pa.int64()),
        ("timestamp_ms", pa.int64()),
        ("position", pa.int64()),
    ]
)
"""An offset of the source, and its translation in the target.

Only a sync has a `position`, its place in the order of its topic. The `kind` is one of these:

- sync, checkpoint: a record of MirrorMaker's topic of that name.
- group: an offset that it has committed in the target. `upstream` is that of the last checkpoint
  with that offset, or else the group's final one.
- failover: where a consumer of the group has resumed.
"""
