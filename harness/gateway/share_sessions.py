"""Keeps the partitions that an alias does not lead out of a member's share session at the broker.

A ShareFetch acquires records, so its result cannot be hidden like that of another read. It also
fetches every partition of the session, whether or not the request names it (KIP-932).
"""

from collections.abc import Callable

from harness.gateway.codec import Buffer, Message
from harness.gateway.framing import Change, Request
from harness.gateway.partitions import Topic, partitions
from harness.gateway.rules import Route

_Place = tuple[Topic, int]
_FIRST_EPOCH, _LAST_EPOCH = 0, -1


class ShareSessions:
    """Follows the partitions that each member believes its session at an alias to have."""

    def __init__(self) -> None:
        self._sessions: dict[tuple[Route, str, str], set[_Place]] = {}

    def diverted(
        self, request: Request, route: Route, leads: Callable[[Topic, int], bool], code: int
    ) -> tuple[Change, bool]:
        """Return the change of a ShareFetch, and whether any partition gets the error `code`."""
        body = request.codec.decode_request(request.frame)
        wanted = self._follow(body, route)
        refused = {place for place in wanted if not leads(*place)}
        named = {(topic, index): each for topic, index, each in partitions(body)}
        # The others are named again, because an earlier request may have removed them.
        sent = {place: {"PartitionIndex": place[1]} for place in wanted - refused} | {
            place: each
            for place, each in named.items()
            if place not in refused or each["AcknowledgementBatches"]
        }
        body["Topics"] = _by_topic(sent)
        if body["ShareSessionEpoch"] != _FIRST_EPOCH:
            forgotten = [{"TopicId": topic, "Partitions": [index]} for topic, index in refused]
            body["ForgottenTopicsData"] = [*body["ForgottenTopicsData"], *forgotten]

        def restore(frame: Buffer) -> Buffer:
            if not refused or (response := request.decode_response(frame))["ErrorCode"]:
                return frame
            results = {(topic, index): each for topic, index, each in partitions(response)}
            for place in refused:
                unknown = {"LeaderId": -1, "LeaderEpoch": -1}
                empty = {"PartitionIndex": place[1], "CurrentLeader": unknown, "Records": b""}
                results[place] = results.get(place, empty) | {"ErrorCode": code}
            return request.encode_response(response | {"Responses": _by_topic(results)})

        return (request.with_body(body), restore), bool(refused)

    def _follow(self, body: Message, route: Route) -> set[_Place]:
        """Return the partitions that a request fetches."""
        key, epoch = (route, body["GroupId"], body["MemberId"]), body["ShareSessionEpoch"]
        earlier = self._sessions.pop(key, set())
        if epoch == _LAST_EPOCH:
            return set()
        wanted = {(topic, index) for topic, index, _ in partitions(body)}
        if epoch != _FIRST_EPOCH:
            forgotten = body["ForgottenTopicsData"]
            wanted |= earlier
            wanted -= {(each["TopicId"], n) for each in forgotten for n in each["Partitions"]}
        self._sessions[key] = wanted
        return wanted


def _by_topic(structures: dict[_Place, Message]) -> list[Message]:
    topics: dict[Topic, list[Message]] = {}
    for (topic, _), structure in structures.items():
        topics.setdefault(topic, []).append(structure)
    return [{"TopicId": topic, "Partitions": own} for topic, own in topics.items()]
