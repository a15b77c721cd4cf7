"""Commands that drop packets, with iptables rules in the brokers' network namespaces."""

import ipaddress
import os
import re
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial

from fault_agent import AgentError, actions
from fault_agent.arguments import call
from fault_agent.leases import Action, Leases, lease_id
from fault_agent.parallel import in_parallel
from fault_agent.processes import process, wait_for
from fault_agent.registry import Response, command, doctor_check, query, reversible, undoes

FILTER_S = 20
PROXY_ROUTE = "proxy_route"
"""The kind of action that redirects `port` to `proxy_port`."""
_MAX_PACKET_BYTES = 65535
_MAX_API_VERSION = 63
"""Above any real API version; checking it makes accidental matches rare."""
_DOCTOR_LEASE_S = 1.0
_UNUSED_ADDRESS = "192.0.2.1"
"""Reserved for documentation (RFC 5737)."""
_HOOKS = {"both": ("INPUT", "OUTPUT"), "in": ("INPUT",), "out": ("OUTPUT",)}
_SIDES = {"INPUT": "-s", "OUTPUT": "-d"}
_COUNTED = re.compile(r"\[(\d+):\d+\] -A (\S+) .*-j (?:DROP|REJECT)")


@dataclass(frozen=True, slots=True, kw_only=True)
class DropRule:
    """The packets that one container drops.

    Attributes:
        peers: IPv4 addresses; None means all but `spared` and loopback, and requires `ports` or
            `everything`.
        ports: TCP ports; None means every packet.
        direction: "in" from the peers, "out" to them, or "both".
        longer_than: only IP packets of more bytes. One packet may hold many merged segments.
        api_key: only incoming packets that start a request of this Kafka API.
        reset: respond to TCP packets with a reset, and close the existing connections.
    """

    container_pid: int
    peers: tuple[str, ...] | None = None
    ports: tuple[int, ...] | None = None
    spared: tuple[str, ...] = ()
    direction: str = "both"
    longer_than: int = 0
    api_key: int | None = None
    everything: bool = False
    reset: bool = False

    def __post_init__(self) -> None:
        for peer in (*(self.peers or ()), *self.spared):
            try:
                ipaddress.IPv4Address(peer)
            except ValueError:
                raise AgentError(f"The peer {peer!r} is not an IPv4 address.") from None
        is_unselected = self.peers is None and self.ports is None and not self.everything
        if self.peers == () or self.ports == () or is_unselected:
            raise AgentError("A cut without peers or without ports would cut nothing.")
        if self.direction not in _HOOKS:
            raise AgentError(f"The direction {self.direction!r} is not one of {', '.join(_HOOKS)}.")
        if self.api_key is not None and (self.ports is None or self.direction != "in"):
            raise AgentError("api_key needs ports and the direction 'in'.")
        if self.reset and (self.peers is None or self.ports is not None or self.direction != "in"):
            raise AgentError("reset needs peers, no ports and the direction 'in'.")
        if not 0 <= self.longer_than < _MAX_PACKET_BYTES:
            raise AgentError(f"No packet is longer than {self.longer_than} bytes.")

    @property
    def hooks(self) -> tuple[str, ...]:
        """The built-in chains that jump to this rule's chain."""
        return _HOOKS[self.direction]


@reversible
def cut(lease: object, rules: tuple[object, ...]) -> Response:
    """Add one chain per `DropRule`."""
    name = lease_id(lease)
    # New chains for every call: reloading a chain would flush the rules of an earlier call.
    first = len(actions.recorded(lease, "mend"))
    chains = {
        f"KC-{name}-{n}": _with_proxy_ports(call(DropRule, rule))
        for n, rule in enumerate(rules, first)
    }
    for chain, rule in chains.items():
        actions.record(lease, "mend", rule.container_pid, resource=chain)
    comment = os.environ.get("KC_RUN") or "kafka-chaos"
    in_parallel([partial(add_chain, chain, rule, comment) for chain, rule in chains.items()])
    return {"chains": list(chains), "rules": len(chains)}


def _with_proxy_ports(rule: DropRule) -> DropRule:
    """Add the request proxy's ports, because the filter sees packets after their redirection."""
    proxy_ports = {
        action.data["proxy_port"]
        for lease in Leases().all()
        for action in lease.actions
        if action.kind == PROXY_ROUTE
        and action.container_pid == rule.container_pid
        and action.data["port"] in (rule.ports or ())
    }
    return replace(rule, ports=(*rule.ports, *sorted(proxy_ports))) if rule.ports else rule


@query
def counters(lease: object) -> Response:
    """Return the number of packets that the lease's rules have dropped."""
    calls = [
        partial(dropped_packets, action.container_pid, action.resource)
        for action in actions.recorded(lease, "mend")
        if process(action.container_pid)
    ]
    return {"packets": sum(in_parallel(calls))}


@command
def mend(lease: object) -> Response:
    """Remove the lease's chains."""
    return actions.undo_now(lease, "mend")


@doctor_check("iptables and leases")
def _check_rules_expire(container_pid: int) -> None:
    lease = {"id": "doctor", "limit_s": _DOCTOR_LEASE_S}
    (chain,) = cut(lease, ({"container_pid": container_pid, "peers": [_UNUSED_ADDRESS]},))["chains"]

    def has_chain() -> bool:
        return chain in run_in_network(container_pid, ["iptables-save", "-t", "filter"])

    if not has_chain():
        raise AgentError("iptables accepted the rules, but they are missing.")
    wait_for(
        lambda: not actions.recorded(lease, "mend"),
        limit_s=_DOCTOR_LEASE_S + 10,
        what="the lease of a scratch container to expire",
    )
    if has_chain():
        raise AgentError("A lease expired, but its rules remain.")


def drop_rules(chain: str, rule: DropRule, comment: str) -> str:
    """Return the input for `iptables-restore --noflush`.

    One chain serves both hooks: the peer is the source in INPUT and the destination in OUTPUT. A
    port matches on either end, because either broker may have opened the connection.
    """
    length = (
        f" -m length --length {rule.longer_than + 1}:{_MAX_PACKET_BYTES}"
        if rule.longer_than
        else ""
    )
    matches = []
    # Loopback traffic always passes.
    passing = ["-i lo", "-o lo"] if rule.peers is None else []
    passing += [f"{side} {address}" for address in rule.spared for side in ("-s", "-d")]
    for peer in ("",) if rule.peers is None else rule.peers:
        for side in [_SIDES[hook] for hook in rule.hooks]:
            address = f"{side} {peer} " if peer else ""
            if rule.ports is None:
                matches.append(address.strip())
            else:
                where = ("sport", "dport") if rule.api_key is None else ("dport",)
                ends = [f"--{end} {port}" for port in rule.ports for end in where]
                matches += [f"{address}-p tcp {end}" for end in ends]
    request = "" if rule.api_key is None else f" -m u32 --u32 {_begins_request(rule.api_key)}"
    label = re.sub(r"[^\w.:-]", "-", comment)[:200]
    target = "-p tcp -j REJECT --reject-with tcp-reset" if rule.reset else "-j DROP"
    return "\n".join(
        [
            "*filter",
            f":{chain} - [0:0]",
            *(f"-A {chain} {match} -j RETURN" for match in passing),
            *(
                f"-A {chain} {match}{length}{request} -m comment --comment {label} {target}"
                for match in dict.fromkeys(matches)
            ),
            *(f"-I {hook} 1 -j {chain}" for hook in rule.hooks),
            "COMMIT",
            "",
        ]
    )


def _begins_request(api_key: int) -> str:
    """Return a u32 match for a request header: size, API key, API version."""
    payload = "0>>22&0x3C@12>>26&0x3C@"
    return f'"{payload}4>>16={api_key} && {payload}4&0xFFFF=0:{_MAX_API_VERSION}"'


def add_chain(chain: str, rule: DropRule, comment: str) -> None:
    run_in_network(
        rule.container_pid,
        ["iptables-restore", "--noflush", "-w", "3"],
        drop_rules(chain, rule, comment),
    )
    if rule.reset:
        _close_connections(rule)


def _close_connections(rule: DropRule) -> None:
    """Otherwise a server would keep the session of a client that is gone, and its locks."""
    peers = " or ".join(f"dst {peer}" for peer in rule.peers or ())
    selected = ["--tcp", "--numeric", "--no-header", "state", "established", f"( {peers} )"]
    run_in_network(rule.container_pid, ["ss", "--kill", *selected])
    if run_in_network(rule.container_pid, ["ss", *selected]).strip():
        raise AgentError("The kernel cannot close connections: it lacks CONFIG_INET_DIAG_DESTROY.")


def dropped_packets(container_pid: int, chain: str) -> int:
    return count_packets(
        run_in_network(container_pid, ["iptables-save", "-c", "-t", "filter"]), chain
    )


def count_packets(saved: str, chain: str) -> int:
    """Return a chain's dropped packets from the output of `iptables-save -c`."""
    counts = [m for line in saved.splitlines() if (m := _COUNTED.match(line)) and m[2] == chain]
    return sum(int(match[1]) for match in counts)


@undoes("mend")
def _remove_chain(action: Action) -> str | None:
    """Remove a chain and its hooks; return a note if it does not exist."""
    container_pid, chain = action.container_pid, action.resource
    saved = run_in_network(container_pid, ["iptables-save", "-t", "filter"])
    if f"\n:{chain} " not in saved:
        return f"there was no chain {chain}"
    hooks = [
        f"-D {hook} -j {chain}"
        for hook in ("INPUT", "OUTPUT")
        if f"-A {hook} -j {chain}\n" in saved
    ]
    run_in_network(
        container_pid,
        ["iptables-restore", "--noflush", "-w", "3"],
        "\n".join(["*filter", *hooks, f"-F {chain}", f"-X {chain}", "COMMIT", ""]),
    )
    return None


def run_in_network(container_pid: int, argv: Sequence[str], stdin: str = "") -> str:
    entered = ["nsenter", f"--net=/proc/{container_pid}/ns/net", *argv]
    try:
        result = subprocess.run(
            entered, input=stdin, capture_output=True, text=True, timeout=FILTER_S, check=False
        )
    except subprocess.TimeoutExpired:
        raise AgentError(f"{argv[0]} did not finish within {FILTER_S} s.") from None
    if result.returncode != 0:
        raise AgentError(
            f"{argv[0]} in the network of process {container_pid} failed: {result.stderr.strip()}"
        )
    return result.stdout
