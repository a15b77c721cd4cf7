"""Controls the calls from Python to Spark's JVM."""

import threading
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Any

from pyspark.sql import SparkSession

_RELEASE_AFTER_S = 5.0


def _client(spark: SparkSession) -> Any:  # noqa: ANN401 (py4j has no types)
    gateway: Any = spark.sparkContext._gateway
    return gateway._gateway_client


@contextmanager
def each_call_within(
    spark: SparkSession, scope: Callable[[], AbstractContextManager[None]]
) -> Iterator[None]:
    """Enter a scope for each call that any thread makes during the block."""
    client = _client(spark)
    send = client.send_command

    def scoped(*arguments: object, **options: object) -> object:
        with scope():
            return send(*arguments, **options)

    client.send_command = scoped
    try:
        yield
    finally:
        del client.send_command


@contextmanager
def releasing_later(spark: SparkSession) -> Iterator[None]:
    """Tell the JVM of unused objects only after the block. Those are two fifths of all calls."""
    client, held = _client(spark), deque[object]()
    usual = getattr(client, "finalizer_deque", held)
    client.finalizer_deque = held
    try:
        yield
    finally:
        client.finalizer_deque = usual
        timer = threading.Timer(_RELEASE_AFTER_S, usual.extendleft, [list(held)])
        timer.daemon = True
        timer.start()
