"""Packs the partition and offset of a record into one number, which sorts like the pair."""

from pyspark.sql import Column
from pyspark.sql import functions as F

OFFSET_BITS = 48


def packed_place() -> Column:
    """Combine the columns `partition` and `offset`."""
    return F.shiftleft(F.col("partition").cast("long"), OFFSET_BITS) + F.col("offset")
