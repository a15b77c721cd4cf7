"""Starts the gateway, through which the clients of this machine can reach a cluster."""

import sys
from collections.abc import Mapping
from contextlib import ExitStack
from dataclasses import asdict, dataclass
from typing import Any

from harness.core.cluster import Address
from harness.core.errors import ClusterBroken
from harness.host.temporary import owned_folder
from harness.processes.child import ChildFailed, ChildProcess
from harness.provision.message_definitions import definitions_file
from harness.security.access import Access
from harness.security.client_files import write_client_files, write_tls_files

_LOOPBACK = "127.0.0.1"
_START_S, _REPLY_S = 120.0, 60.0
_ERROR, _WARNING = "ERROR ", "WARNING "


@dataclass(frozen=True, slots=True, kw_only=True)
class OwnNames:
    """The prefix of a run's topics, groups and transactional ids, and the topics that lack it.

    With `lists_own`, the brokers never get a request for all topics.
    """

    prefix: str
    readable: tuple[str, ...] = ()
    lists_own: bool = False


class Gateway:
    """One process for a cluster. Clients use the security settings of `access`, with another CA.

    A `program` other than the usual one gets `tunnel`, and reaches the brokers through that.

    Attributes:
        brokers, bootstrap: the addresses behind it.
    """

    def __init__(
        self,
        brokers: Mapping[int, Address],
        access: Access,
        program: str = "harness.cluster.gateway_server",
        tunnel: object = None,
    ) -> None:
        self.brokers, self.bootstrap = tuple(brokers.values()), access.bootstrap
        settings = {
            "definitions": str(definitions_file()),
            "brokers": list(brokers.items()),
            "security": access.security(),
            "tunnel": tunnel,
        }
        self._files = ExitStack()
        self._folder = self._files.enter_context(owned_folder("gateway"))
        self._child = ChildProcess([sys.executable, "-m", program])
        try:
            started = self.ask(settings | {"folder": str(self._folder)}, timeout_s=_START_S)
            self._properties, self.variables = write_client_files(
                access, started["authority"], self._folder
            )
        except BaseException:
            self.close()
            raise

    def open(
        self,
        names: OwnNames | None = None,
        *,
        is_restricted: bool = False,
        has_aliases: bool = False,
        adds_tls: bool = False,
        first_port: int = 0,
    ) -> "GatewayEntrance":
        """With `is_restricted`, its clients can reach nothing of the cluster beyond the `names`.

        With `adds_tls`, they use TLS although the brokers do not.
        """
        arguments = {
            "names": names and {**asdict(names), "is_restricted": is_restricted},
            "has_aliases": has_aliases,
            "adds_tls": adds_tls,
            "first_port": first_port,
        }
        reply = self.ask(["open", None, arguments])
        bootstrap = ",".join(f"{_LOOPBACK}:{port}" for *_, port in reply["listeners"])
        number, properties = reply["entrance"], self._properties
        if adds_tls:
            properties = write_tls_files(reply["authority"], self._folder / str(number))
        return GatewayEntrance(self, number, Access(bootstrap, properties))

    def ask(self, request: object, *, timeout_s: float = _REPLY_S) -> Mapping[str, Any]:
        try:
            reply: Mapping[str, Any] = self._child.ask(
                request, timeout_s=timeout_s, what="the gateway"
            )
        except ChildFailed as error:
            raise ClusterBroken(f"The gateway has failed: {error}") from error
        if "error" in reply:
            raise ClusterBroken(f"The gateway has failed: {reply['error']}")
        return reply

    def cpu_s(self) -> float:
        return self._child.cpu_s()

    def log_lines(self) -> list[str]:
        return self._child.error_lines()

    def warnings(self) -> list[str]:
        """Return why it has turned connections away."""
        lines = (line for line in self.log_lines() if line.startswith((_WARNING, _ERROR)))
        return list(dict.fromkeys(line.partition(" ")[2] for line in lines))

    def require_intact(self) -> None:
        """Raise ClusterBroken if it has disturbed a client in a way that no fault has asked for."""
        errors = [line.removeprefix(_ERROR) for line in self.log_lines() if line.startswith(_ERROR)]
        if errors or not self._child.is_running:
            reason = errors[0] if errors else self._child.last_error() or "It has exited."
            raise ClusterBroken(f"The gateway failed, so the run has no verdict. {reason}")

    def close(self) -> None:
        self._child.close()
        self._files.close()


@dataclass(frozen=True, slots=True)
class GatewayEntrance:
    """Implements `harness.core.cluster.Entrance`."""

    gateway: Gateway
    number: int
    access: Access

    def ask(self, command: str, **arguments: Any) -> Mapping[str, Any]:  # noqa: ANN401 (JSON)
        return self.gateway.ask([command, self.number, arguments])

    def listeners(self) -> dict[tuple[int, int], Address]:
        """Return the addresses by node id and alias. There are more once a broker has joined."""
        return {
            (n, alias): (_LOOPBACK, port) for n, alias, port in self.ask("listeners")["listeners"]
        }

    def addresses(self) -> dict[int, Address]:
        return {node: address for (node, alias), address in self.listeners().items() if not alias}
