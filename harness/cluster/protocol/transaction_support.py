"""Finds out whether a service that speaks Kafka's protocol has transactions, without using one."""

from uuid import uuid4

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.core.deployment.spec import NAME_PREFIX

_END_TXN = 26
_UNSUPPORTED = (35, 43)
"""UNSUPPORTED_VERSION and UNSUPPORTED_FOR_MESSAGE_FORMAT."""


def transaction_error(broker: BrokerSocket) -> int | None:
    """Return the error code for ending an unknown transaction; None if the service has none.

    Raises OSError.
    """
    newest = {api["ApiKey"]: api["MaxVersion"] for api in broker.send("ApiVersions", 0)["ApiKeys"]}
    if _END_TXN not in newest:
        return None
    name = NAME_PREFIX + uuid4().hex
    code = int(broker.send("EndTxn", min(newest[_END_TXN], 1), TransactionalId=name)["ErrorCode"])
    return None if code in _UNSUPPORTED else code
