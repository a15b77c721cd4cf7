"""Finds out from this machine whether the brokers' listeners respond."""

from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.core.cluster import Address, Answer


def probe_listeners(
    addresses: Mapping[int, Address | None],
    *,
    timeout_s: float,
    security: Mapping[str, str] | None = None,
) -> dict[int, Answer]:
    """Send ApiVersions to all listeners in parallel, with librdkafka's `security` settings.

    An address of None is unreachable.
    """
    with ThreadPoolExecutor(max_workers=max(1, len(addresses))) as threads:
        answers = threads.map(
            lambda address: _probe(address, timeout_s, security or {}), addresses.values()
        )
        return dict(zip(addresses, answers, strict=True))


def _probe(address: Address | None, timeout_s: float, security: Mapping[str, str]) -> Answer:
    if address is None:
        return Answer.UNREACHABLE
    # ApiVersions needs no SASL authentication.
    protocol = security.get("security.protocol", "").replace("SASL_", "")
    anonymous = {**security, "security.protocol": protocol}
    try:
        with closing(BrokerSocket(address, anonymous, timeout_s=timeout_s)) as connection:
            connection.send("ApiVersions", 0)
    except TimeoutError:
        # Docker's proxy accepts every connection, so dropped packets also look like this.
        return Answer.SILENT
    except OSError:
        return Answer.REFUSED
    return Answer.ANSWERED
