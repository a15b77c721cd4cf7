"""Commands that give a container a new IP address under its old name.

Docker's DNS keeps the first address, so the nodes' /etc/hosts files override it. The first address
stays on the interface for the published client port, and is silent otherwise, as later ones are.
"""

import ipaddress
from collections.abc import Collection
from contextlib import suppress
from functools import partial

from fault_agent import AgentError
from fault_agent.network import run_in_network
from fault_agent.parallel import in_parallel
from fault_agent.processes import jvm_of, path_inside
from fault_agent.registry import Response, command, doctor_check, query
from fault_agent.traffic import interfaces

_CHAIN = "MOVED"
_HOSTS = "/etc/hosts"


@command
def move_address(
    container_pid: int, address: str, node_pids: tuple[int, ...], client_ports: tuple[int, ...]
) -> Response:
    """Move a container from `address` to a free one, for all of `node_pids`. It is permanent."""
    if jvm_of(container_pid) is not None:
        raise AgentError("The address of a running broker cannot change: stop it first.")
    used = set()
    for pid in node_pids:
        rules = run_in_network(pid, ["iptables-save"]).splitlines()
        if any(rule.startswith("-A KC-") and f" {address}/32 " in rule for rule in rules):
            raise AgentError(f"Another fault filters the packets of {address}: heal it first.")
        used |= {entry["local"] for each in interfaces(pid) for entry in each["addr_info"]}
    name, entry = next(
        (interface["ifname"], entry)
        for interface in interfaces(container_pid)
        for entry in interface["addr_info"]
        if entry["local"] == address
    )
    network = ipaddress.IPv4Interface(f"{address}/{entry['prefixlen']}").network
    new = free_address(network, used)
    commands = [
        f"address add {new}/{network.prefixlen} dev {name}",
        f"route replace {network} dev {name} src {new}",
    ]
    # Packets for a deleted address would be forwarded, and could be answered with a reset.
    _silence(container_pid, address, client_ports)
    run_in_network(container_pid, ["ip", "-batch", "-"], "\n".join([*commands, ""]))
    host = path_inside(container_pid, "/etc/hostname").read_text().strip()
    for pid in node_pids:
        hosts = path_inside(pid, _HOSTS)
        # In place, because the file is a mount point.
        hosts.write_text(with_host(hosts.read_text(), host, new))
    return {"host": host, "address": new}


@query
def resolve_host(host: str, node_pids: tuple[int, ...]) -> Response:
    """Return the address that each container's own resolver finds for a name, or null."""
    return {"addresses": in_parallel([partial(_resolve, pid, host) for pid in node_pids])}


def free_address(network: ipaddress.IPv4Network, used: Collection[str]) -> str:
    """Return the next address from the top of a network; Docker assigns them from the bottom."""
    middle = network[network.num_addresses // 2]
    addresses = [ipaddress.ip_address(text) for text in used]
    moved = [int(address) for address in addresses if address in network and address > middle]  # type: ignore[operator]  # all IPv4
    below = min(moved, default=int(network.broadcast_address)) - 1
    if below <= int(middle):
        raise AgentError(f"The network {network} has no address left to move to.")
    return str(ipaddress.IPv4Address(below))


def with_host(hosts: str, host: str, address: str) -> str:
    """Return the text of /etc/hosts with `address` as the only entry for a name."""
    others = [line for line in hosts.splitlines() if host not in line.split()[1:]]
    return "\n".join([*others, f"{address}\t{host}", ""])


def _silence(container_pid: int, address: str, client_ports: Collection[int]) -> None:
    rules = [
        *(f"-A {_CHAIN} -p tcp --dport {port} -j RETURN" for port in client_ports),
        f"-A {_CHAIN} -j DROP",
        # The container's connections to itself still come from the first address.
        f"-A PREROUTING ! -i lo -d {address} -j {_CHAIN}",
    ]
    text = "\n".join(["*mangle", f":{_CHAIN} - [0:0]", *rules, "COMMIT", ""])
    run_in_network(container_pid, ["iptables-restore", "--noflush", "-w", "3"], text)


def _resolve(container_pid: int, host: str) -> str | None:
    inside = ["nsenter", f"--mount=/proc/{container_pid}/ns/mnt"]
    with suppress(AgentError):
        return run_in_network(container_pid, [*inside, "getent", "ahostsv4", host]).split()[0]
    return None


@doctor_check("address change", required=False)
def _check_move(container_pid: int) -> None:
    entries = [entry for each in interfaces(container_pid) for entry in each["addr_info"]]
    addresses = [entry["local"] for entry in entries if entry["family"] == "inet"]
    if not addresses:
        raise AgentError("A container has no IPv4 address.")
    moved = move_address(container_pid, addresses[0], (container_pid,), (9092,))
    if resolve_host(moved["host"], (container_pid,))["addresses"] != [moved["address"]]:
        raise AgentError(f"A container does not resolve the names in its {_HOSTS}.")
