"""Format and classify client errors for the history."""

from functools import cache

from confluent_kafka import KafkaError

from workloads.clients.librdkafka import fatal_error_of


def error_text(error: KafkaError) -> str:
    """Return "NAME: message". `verifiers.facts.history.error_responses` parses the name."""
    return f"{error.name()}: {error.str()}"


def underlying_error(client: object, error: KafkaError) -> KafkaError:
    """Return the fatal error behind a `_FATAL`, and any other error as it is.

    Once a librdkafka client has failed, `produce()`, polls and delivery reports return only that
    placeholder. The result is still `_FATAL` if neither the client nor the text has the cause.
    """
    if error.code() != KafkaError._FATAL:
        return error
    if (cause := fatal_error_of(client)) is not None:
        return cause
    named = (code for text, code in _codes_by_text() if text in error.str())
    return KafkaError(next(named, error.code()), error.str(), fatal=True)


@cache
def _codes_by_text() -> list[tuple[str, int]]:
    """Return the standard texts of errors, longest first, because one may contain another."""
    codes = {getattr(KafkaError, name) for name in dir(KafkaError) if name.isupper()}
    codes -= {KafkaError._FATAL, KafkaError.NO_ERROR}
    return sorted(((KafkaError(code).str(), code) for code in codes), key=lambda e: -len(e[0]))
