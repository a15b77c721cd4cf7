"""Error handling for admin requests: which errors are retried, and how they are reported."""

from collections.abc import Callable, Collection
from concurrent.futures import Future
from typing import Any, TypeVar

from confluent_kafka import KafkaError, KafkaException
from tenacity import Retrying, retry_if_exception, stop_after_delay, wait_fixed

from harness.core.errors import ClusterBroken, UsageError
from harness.core.wait import pause

T = TypeVar("T")

# librdkafka replaces a bootstrap connection when it learns the broker's id, and fails the requests
# that were in flight on it.
_CONNECTION_REPLACED = {KafkaError._DESTROY, KafkaError._DESTROY_BROKER}

NO_RESPONSE = {*_CONNECTION_REPLACED, KafkaError._TIMED_OUT}
STALE_CONTROLLER = {
    KafkaError.NOT_CONTROLLER,  # other brokers still report the previous controller
    KafkaError.INVALID_REPLICATION_FACTOR,
}
STALE_LEADER = {
    KafkaError._NOENT,  # librdkafka: "No leaders found"
    KafkaError.FENCED_LEADER_EPOCH,
    KafkaError.LEADER_NOT_AVAILABLE,
    KafkaError.NOT_LEADER_FOR_PARTITION,
    KafkaError.OFFSET_NOT_AVAILABLE,  # a new leader's high watermark has not caught up (KIP-207)
    KafkaError.UNKNOWN_LEADER_EPOCH,
    KafkaError.UNKNOWN_TOPIC_OR_PART,  # a new topic has not reached every broker yet
}
_INVALID_REQUEST = {
    KafkaError.INVALID_CONFIG,
    KafkaError.INVALID_PARTITIONS,
    KafkaError.INVALID_REPLICA_ASSIGNMENT,
    KafkaError.INVALID_REPLICATION_FACTOR,
    KafkaError.INVALID_REQUEST,
    KafkaError.TOPIC_ALREADY_EXISTS,
    KafkaError.TOPIC_EXCEPTION,
    KafkaError.POLICY_VIOLATION,
}


def error_code(error: BaseException) -> int | None:
    """Return the code of the Kafka error that caused `error`, if any."""
    cause = error.__cause__
    return cause.args[0].code() if isinstance(cause, KafkaException) else None


def await_result(future: "Future[Any]", action: str, timeout_s: float) -> Any:  # noqa: ANN401 (the client has no types)
    """Return the response. Raise UsageError for an invalid request, otherwise ClusterBroken."""
    try:
        # The extra second lets the client's own timeout, which has a better message, fire first.
        return future.result(timeout=timeout_s + 1)
    except KafkaException as error:
        reason: KafkaError = error.args[0]
        if reason.code() in _INVALID_REQUEST:
            raise UsageError(f"Kafka rejected the request to {action}: {reason.str()}") from error
        raise ClusterBroken(f"Kafka failed to {action}: {reason.str()}") from error
    except TimeoutError as error:
        raise ClusterBroken(
            f"No response to the request to {action} within {timeout_s:g} s."
        ) from error


def retry_request(
    request: Callable[[], T],
    retriable: Collection[int],
    timeout_s: float,
    *,
    refresh_metadata: Callable[[], object],
) -> T:
    """Repeat a request while it fails with a retriable code or its connection is replaced."""

    def is_retriable(error: BaseException) -> bool:
        codes = {*retriable, *_CONNECTION_REPLACED}
        return isinstance(error, ClusterBroken) and error_code(error) in codes

    def refresh_and_pause(seconds: float) -> None:
        refresh_metadata()
        pause(seconds)

    return Retrying(
        retry=retry_if_exception(is_retriable),
        stop=stop_after_delay(timeout_s),
        wait=wait_fixed(0.1),
        sleep=refresh_and_pause,
        reraise=True,
    )(request)
