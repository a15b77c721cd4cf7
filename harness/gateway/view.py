"""What the clients of one entrance see of a cluster: other addresses, and maybe other names."""

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

from harness.gateway.aliases import Aliases
from harness.gateway.codec import API_VERSIONS, Buffer, Codec, Message, Undecodable
from harness.gateway.framing import Change, Request
from harness.gateway.names import Names
from harness.gateway.partitions import first_of
from harness.gateway.rules import Route

Address = tuple[str, int]

WITH_BROKERS = {
    "Metadata": "Brokers",
    "DescribeCluster": "Brokers",
    "FindCoordinator": "Coordinators",
    "Produce": "NodeEndpoints",
    "Fetch": "NodeEndpoints",
    "ShareFetch": "NodeEndpoints",
    "ShareAcknowledge": "NodeEndpoints",
}
"""The field of each response that has addresses of brokers. Those of new leaders are KIP-951's."""

_UNSUPPORTED_VERSION = 35


@dataclass(slots=True, kw_only=True)
class View:
    """Translates requests and responses.

    Attributes:
        brokers: the real address of each node id. Responses keep it up to date.
        listener: returns the address at which the entrance serves a node's alias.
    """

    codec: Codec
    brokers: dict[int, Address]
    listener: Callable[[Route], Address]
    names: Names | None = None
    aliases: Aliases | None = None
    _offered: dict[int, range] = field(init=False)

    def __post_init__(self) -> None:
        definitions = self.codec.definitions
        self._offered = {
            key: versions
            for key, name in definitions.names.items()
            if (versions := definitions.versions(key))
            and (not self.names or self.names.offers(name))
        }

    def changes(self, request: Request, route: Route) -> list[Change]:
        """Return the steps from a client's request to the broker's. Raises Undecodable."""
        if request.version not in self._offered.get(request.api_key, ()):
            name = request.api or f"API {request.api_key}"
            raise Undecodable(
                f"It does not offer {name} v{request.version}, which that client sent."
            )
        imitated = self.aliases.refusal(request, route) if self.aliases else None
        request = imitated[0] if imitated else request
        return [*filter(None, [imitated]), self._translated(request, route)]

    def own_response(self, request: Request) -> bytes | None:
        """Tell a client which version of ApiVersions to send instead of a newer one (KIP-511).

        The broker gets nothing, because it accepts only one ApiVersions before a SASL login.
        """
        if request.api_key != API_VERSIONS or request.version in self._offered[API_VERSIONS]:
            return None
        known = {"ApiKey": API_VERSIONS, "MaxVersion": self._offered[API_VERSIONS][-1]}
        response = {"ErrorCode": _UNSUPPORTED_VERSION, "ApiKeys": [known]}
        return self.codec.encode_response(API_VERSIONS, 0, request.correlation_id, response)

    def _translated(self, request: Request, route: Route) -> Change:
        restore = partial(self._to_client, request, route)
        if not (self.names or self.aliases):
            return request, restore
        body = self.codec.decode_request(request.frame)
        if self.aliases:
            self.aliases.to_broker(request.api, body, route)
        if self.names:
            self.names.to_broker(request, body)
        return request.with_body(body), restore

    def _to_client(self, request: Request, route: Route, frame: Buffer) -> Buffer:
        if request.api_key == API_VERSIONS:
            # With an error, the response may have another version than the request.
            return frame if any(frame[4:6]) else self._clamped(request, frame)
        if not (request.api in WITH_BROKERS or self.names or self.aliases):
            return frame
        body = request.decode_response(frame)
        if self.names:
            self.names.to_client(request, body)
        if self.aliases:
            self.aliases.to_client(request, body, route)
        has_addresses = self._readdress(request, body)
        return (
            request.encode_response(body) if has_addresses or self.names or self.aliases else frame
        )

    def _clamped(self, request: Request, frame: Buffer) -> bytes:
        body = request.decode_response(frame)
        for api in body["ApiKeys"]:
            known = self._offered.get(api["ApiKey"], range(0))
            api["MinVersion"] = max(api["MinVersion"], known.start)
            api["MaxVersion"] = min(api["MaxVersion"], known.stop - 1)
        body["ApiKeys"] = [api for api in body["ApiKeys"] if api["MinVersion"] <= api["MaxVersion"]]
        return request.encode_response(body)

    def _readdress(self, request: Request, body: Message) -> bool:
        """Replace the addresses of brokers; return whether the response has any."""
        listed = body.get(WITH_BROKERS.get(request.api, ""), [body] * ("Host" in body))
        for broker in listed:
            if (shown := first_of(broker, "NodeId", "BrokerId")) >= 0 and broker["Host"]:
                route = self.aliases.ids.route_of(shown) if self.aliases else (shown, 0)
                self.brokers[route[0]] = broker["Host"], broker["Port"]
                broker["Host"], broker["Port"] = self.listener(route)
        return bool(listed)
