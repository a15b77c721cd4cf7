"""Commands that put the request proxy in front of a listener, and arm rules in it."""

import fcntl
import json
import re
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from fault_agent import AgentError, actions, leases
from fault_agent.leases import Action, Leases, lease_id
from fault_agent.network import PROXY_ROUTE, run_in_network
from fault_agent.processes import wait_for
from fault_agent.registry import Response, command, doctor_check, query, reversible, undoes

_START_S = 15.0
_REPLY_S = 15.0
_RULE = "proxy_rule"
_DOCTOR_PORT = 9092
_HOOKS = {"nat": "PREROUTING", "filter": "INPUT"}
_RESTORE = ("iptables-restore", "--noflush", "-w", "3")


@reversible
def proxy_route(
    container_pid: int, port: int, lease: object, *, reset_direct: bool = False
) -> Response:
    """Redirect a port's new connections to the proxy, for as long as any lease needs that.

    With `reset_direct`, the first lease also resets the established connections.
    """
    route = {"container_pid": container_pid, "port": port, "lease": lease_id(lease)}
    with _locked():
        if not _ask("leases", **route):
            _start()
        proxy_port = _ask("listen", **route)["proxy_port"]
    # Outside the lock: an undo takes the lease's lock first.
    data = {"port": port, "proxy_port": proxy_port, "lease": route["lease"]}
    actions.record(lease, PROXY_ROUTE, container_pid, resource=_chain(port), data=data)
    with _locked():
        saved = run_in_network(container_pid, ["iptables-save"])
        if f"--to-ports {proxy_port}\n" not in saved:
            if re.search(rf"^-A KC-.* --[sd]port {port} .*-j DROP", saved, re.MULTILINE):
                raise AgentError(
                    f"Another fault drops packets of port {port}, and the proxy would bypass it: "
                    "inject the request fault first."
                )
            rules = redirect_rules(port, proxy_port, reset_direct=reset_direct)
            run_in_network(container_pid, _RESTORE, rules)
    return {"proxy_port": proxy_port}


@command
def proxy_arm(
    container_pid: int, port: int, node: int, rule: str, settings: object, lease: object
) -> Response:
    """Apply a rule to a routed port. Calls with the same name share one count and one journal."""
    actions.record(lease, _RULE, container_pid, resource=rule)
    _ask("arm", rule=rule, settings=settings, container_pid=container_pid, port=port, node=node)
    return {}


@command
def proxy_disarm(lease: object) -> Response:
    """Stop the lease's rules, and deliver what they hold."""
    return actions.undo_now(lease, _RULE)


@command
def proxy_unroute(lease: object) -> Response:
    """Release the lease's routes."""
    return actions.undo_now(lease, PROXY_ROUTE)


@query
def proxy_journal(rule: str) -> Response:
    """Return a rule's state and hits; `journal` is null if no running proxy knows the rule."""
    return {"journal": _ask("journal", rule=rule) or None}


@query
def proxy_redirects(container_pid: int) -> Response:
    """Return the ports that the kernel redirects to the proxy."""
    saved = run_in_network(container_pid, ["iptables-save", "-t", "nat"])
    ports = re.findall(r"^-A PREROUTING -j KC-PROXY-(\d+)$", saved, re.MULTILINE)
    return {"ports": sorted(map(int, ports))}


def redirect_rules(port: int, proxy_port: int, *, reset_direct: bool) -> str:
    """Return the input for `iptables-restore --noflush`.

    Redirected packets reach INPUT with the proxy's port, and the proxy connects over loopback. Any
    other packet for the broker's port therefore belongs to a connection that bypasses the proxy.
    """
    chain, match = _chain(port), f"-p tcp --dport {port}"
    rules = {"nat": f"{match} -j REDIRECT --to-ports {proxy_port}"}
    if reset_direct:
        rules["filter"] = f"! -i lo {match} ! --tcp-flags RST RST -j REJECT --reject-with tcp-reset"
    return "".join(
        f"*{table}\n:{chain} - [0:0]\n-A {chain} {rule}\n-I {_HOOKS[table]} 1 -j {chain}\nCOMMIT\n"
        for table, rule in rules.items()
    )


@undoes(_RULE)
def _disarm(action: Action) -> str | None:
    _ask("disarm", rule=action.resource)
    return None


@undoes(PROXY_ROUTE)
def _unroute(action: Action) -> str | None:
    route, chain = {"container_pid": action.container_pid, **action.data}, action.resource
    with _locked():
        others = set(_ask("leases", **route).get("leases", ())) - {action.data["lease"]}
        # The filter first, because it would reset the new direct connections.
        for table in () if others else ("filter", "nat"):
            saved = run_in_network(action.container_pid, ["iptables-save", "-t", table])
            if f"\n:{chain} " in saved:
                removal = f"*{table}\n-D {_HOOKS[table]} -j {chain}\n-F {chain}\n-X {chain}\n"
                run_in_network(action.container_pid, _RESTORE, removal + "COMMIT\n")
        _ask("unlisten", **route)
    return "another lease still uses the proxy" if others else None


def remove_all_routes() -> None:
    """Let all connections go to the brokers directly again, after the proxy has exited."""
    for lease in Leases().all():
        actions.undo_now(lease.id, PROXY_ROUTE)


@doctor_check("request proxy", required=False)
def _check_redirect(container_pid: int) -> None:
    lease = {"id": "doctor-proxy", "limit_s": 2 * _START_S}
    try:
        proxy_route(container_pid, _DOCTOR_PORT, lease, reset_direct=True)
        if proxy_redirects(container_pid)["ports"] != [_DOCTOR_PORT]:
            raise AgentError("iptables accepted the REDIRECT rule, but it is missing.")
    finally:
        proxy_unroute(lease)


def control_path() -> Path:
    return leases.FOLDER / "proxy.sock"


def _chain(port: int) -> str:
    return f"KC-PROXY-{port}"


def _start() -> None:
    with (leases.FOLDER / "proxy.log").open("ab") as log:
        subprocess.Popen(
            [sys.executable, "-SE", "-m", "fault_agent.proxy"],
            cwd=Path(__file__).parents[1],
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
    wait_for(
        lambda: bool(_ask("leases", container_pid=0, port=0)),
        limit_s=_START_S,
        what="the request proxy to start",
    )


def _ask(name: str, **argument: object) -> Response:
    """Send a command to the proxy; the reply is empty if no proxy runs."""
    with socket.socket(socket.AF_UNIX) as control:
        control.settimeout(_REPLY_S)
        try:
            control.connect(str(control_path()))
        except (FileNotFoundError, ConnectionRefusedError):
            return {}
        control.sendall(f"{name} {json.dumps(argument)}\n".encode())
        with control.makefile("rb") as stream:
            reply: Response = json.loads(stream.read() or '{"error": "The proxy did not reply."}')
    if "error" in reply:
        raise AgentError(reply["error"])
    return reply


@contextmanager
def _locked() -> Iterator[None]:
    leases.FOLDER.mkdir(parents=True, exist_ok=True)
    with (leases.FOLDER / "proxy.lock").open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield
