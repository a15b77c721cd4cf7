"""Begins each fault of a chain at a request, so that it can hit a client that is recovering."""

import asyncio
import re
import time
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from harness.gateway.framing import Request
from harness.gateway.rules import OBSERVER_ID, Route, Rule

_GAP_S = 0.2


@dataclass(frozen=True, slots=True, kw_only=True)
class Link:
    """A fault of a chain. It begins at the `nth` request that counts, and lasts `for_ms`.

    If it `is_aimed`, only the requests of the client that met the previous link count. Otherwise
    those of any client do, once all earlier links have ended.
    """

    settings: Mapping[str, Any]
    for_ms: int = 0
    nth: int = 1
    is_aimed: bool = False


class Chain:
    """Its rule's fact `links` lists the links that have begun, each with its own hits.

    `arm` applies a link's settings. It also gets the route of the request.
    """

    def __init__(self, rule: Rule, arm: Callable[[Mapping[str, Any], Route], Rule]) -> None:
        self._rule, self._arm = rule, arm
        self._links = deque(Link(**link) for link in rule.settings.links)
        self._armed: list[tuple[Rule, dict[str, Any]]] = []
        self._sender, self._counted, self._ended_s = "", 0, 0.0
        rule.facts["links"] = []
        rule.pending[self], rule.before_request = self._end, self._count

    def _count(self, route: Route, request: Request) -> None:
        if not (self._links and self._rule.is_active) or request.client_id == OBSERVER_ID:
            return
        link = self._links[0]
        if link.is_aimed and self._armed:
            self._counted += request.client_id == self._sender
        else:
            self._counted += time.monotonic() >= self._ended_s + _GAP_S
        if self._counted >= link.nth:
            self._counted, self._sender = 0, request.client_id
            self._begin(self._links.popleft(), route, request)

    def _begin(self, link: Link, route: Route, request: Request) -> None:
        if link.settings["effect"] == "failover":
            # The aliases can have only one failover at a time.
            self._stop(lambda rule: rule.settings.effect == "failover")
        own = {
            "senders": f"^{re.escape(request.client_id)}$",
            "api_key": request.api_key,
            "limit": 1,
            "cells": self._rule.settings.cells,
            "seed": self._rule.settings.seed + len(self._armed),
        }
        entry = {
            "node": route[0],
            "client_id": request.client_id,
            "api_key": request.api_key,
            "hit_ns": time.monotonic_ns(),
        }
        armed = self._arm({**own, **link.settings}, route)
        entry["hits"] = armed.hits
        self._armed.append((armed, entry))
        self._rule.facts["links"].append(entry)
        self._ended_s = max(self._ended_s, time.monotonic() + link.for_ms / 1000)
        if link.for_ms:
            loop = asyncio.get_running_loop()
            loop.call_later(link.for_ms / 1000, self._stop, lambda rule: rule is armed)

    def _stop(self, is_chosen: Callable[[Rule], bool]) -> None:
        for rule, entry in self._armed:
            if rule.is_active and is_chosen(rule):
                entry["ended_ns"] = time.monotonic_ns()
                rule.stop()

    def _end(self) -> None:
        del self._rule.pending[self]
        self._stop(lambda _: True)
