"""kafka-python's classes for SASL and record batches, which Kafka's definitions do not cover."""

import warnings

with warnings.catch_warnings():
    # It reads its schemas with a deprecated function, which fails under `pytest -W error`.
    warnings.simplefilter("ignore", DeprecationWarning)
    from kafka.net.sasl.oauth import AbstractTokenProvider
    from kafka.net.sasl.scram import ScramClient
    from kafka.record.default_records import DefaultRecordBatch, DefaultRecordBatchBuilder

__all__ = [
    "AbstractTokenProvider",
    "DefaultRecordBatch",
    "DefaultRecordBatchBuilder",
    "ScramClient",
]
