"""The node ids that clients see for the aliases of the real brokers."""

from collections.abc import Iterable

from harness.gateway.rules import Route

_STRIDE = 1000
_ID_LIMIT = 1 << 31


class NodeIds:
    """Alias n of a broker has its id plus n times 1,000, or else the next id that is free."""

    def __init__(self, brokers: Iterable[int]) -> None:
        self._ids: dict[Route, int] = {}
        self._routes: dict[int, Route] = {}
        for node in brokers:
            self.id_of(node, 0)

    def id_of(self, node: int, alias: int) -> int:
        if (node, alias) not in self._ids:
            shown = (node + alias * _STRIDE) % _ID_LIMIT
            while shown in self._routes:
                shown = (shown + 1) % _ID_LIMIT
            self._ids[node, alias], self._routes[shown] = shown, (node, alias)
        return self._ids[node, alias]

    def route_of(self, shown: int) -> Route:
        return self._routes.get(shown, (shown, 0))
