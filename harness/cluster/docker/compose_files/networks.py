"""Rewrite a user's Compose document so that its services use only bridge networks of the run."""

from collections.abc import Collection, Mapping

from harness.cluster.docker.compose_files.mounts import Document
from harness.cluster.docker.compose_files.services import Service, Services, services_at
from harness.core.errors import UsageError
from harness.core.support.progress import Say

MASQUERADE = "com.docker.network.bridge.enable_ip_masquerade"
"""Without masquerading, other machines cannot answer a container."""

_HOST_BRIDGE = "com.docker.network.bridge.name"
_KEPT = ("internal", "enable_ipv6")
_FIXED_ADDRESSES = ("ipv4_address", "ipv6_address", "link_local_ips", "mac_address", "driver_opts")
_RESOLVER_FILES = ("/etc/hosts", "/etc/resolv.conf")
_NO_NAME_SERVER = "127.0.0.1"
"""Docker answers for the services itself, and forwards other names to this address in the node."""
_QUICK_FAILURE = ("timeout:1", "attempts:2")
"""Docker 20.10 does not answer if forwarding fails, so a failed lookup would take 20 s."""


def reject_shared_namespace(name: str, service: Service, *, is_node: bool) -> None:
    """Raise UsageError if a service's `network_mode` cannot be replaced by a network of the run."""
    mode = str(service.get("network_mode"))
    kind = mode.partition(":")[0]
    if is_node and kind in ("host", "container", "service"):
        raise UsageError(
            f"{name} shares a network namespace (network_mode: {mode}), so it cannot be "
            "partitioned; remove network_mode and let the nodes address each other by service name."
        )
    if kind in ("host", "container"):
        raise UsageError(
            f"{name} has network_mode: {mode}, in which it could reach a real cluster; remove "
            "network_mode and let it address the nodes by service name."
        )


def drop_outside_addresses(document: Document) -> None:
    """Remove, in place, the services' fixed addresses in networks that exist outside Docker.

    Such an address belongs to the user's real machine, and no longer to the service in the copy.
    """
    networks = document.get("networks") or {}
    for service in (document.get("services") or {}).values():
        for name, attachment in (service.get("networks") or {}).items():
            if attachment and _outside_kind(networks.get(name) or {}):
                for key in _FIXED_ADDRESSES:
                    attachment.pop(key, None)


def isolate_networks(
    document: Document,
    *,
    nodes: Collection[str],
    unverified: Collection[str],
    labels: Mapping[str, str],
    say: Say,
) -> None:
    """Change a document in place so that its nodes can find only each other.

    `unverified` are the nodes whose controller or ZooKeeper addresses the file does not show.
    """
    drop_outside_addresses(document)
    services = document["services"]
    networks = document["networks"] = document.get("networks") or {}
    for name, service in services.items():
        _attach_to_run(name, service, say)
        if not service.get("network_mode") and not service.get("networks"):
            networks.setdefault("default", {})
    for name, given in networks.items():
        networks[name] = {**_plain_bridge(name, given or {}, say), "labels": dict(labels)}
        if unverified:
            networks[name]["driver_opts"] = {MASQUERADE: "false"}
    for name in nodes:
        resolve_only_services(name, services, say, keeps_extra_hosts=name not in unverified)
    if nodes:
        say(
            "The nodes resolve only the names of the file's services and of their extra_hosts, so "
            "that they cannot find a real cluster."
        )
    if unverified:
        say(
            "The run's networks have no route to other machines, because the file does not show "
            f"the controller or ZooKeeper addresses of {', '.join(unverified)}."
        )


def _outside_kind(network: Document) -> str | None:
    """Return what connects a network to something that the run did not create, if anything does."""
    if network.get("external"):
        return "external"
    if network.get("driver", "bridge") != "bridge":
        return str(network["driver"])
    is_host_bridge = _HOST_BRIDGE in (network.get("driver_opts") or {})
    has_ipam_driver = (network.get("ipam") or {}).get("driver", "default") != "default"
    return "host-bridged" if is_host_bridge or has_ipam_driver else None


def _plain_bridge(name: str, given: Document, say: Say) -> Document:
    if kind := _outside_kind(given):
        # A bridge with the same subnet would take over the host's route to the real network.
        say(f"The {kind} network {name} is replaced by a new bridge network with other addresses.")
        return {"driver": "bridge"}
    if given.get("driver_opts"):
        say(f"The driver_opts of the network {name} are not used.")
    ranges = (given.get("ipam") or {}).get("config")
    kept = {key: given[key] for key in _KEPT if key in given}
    return {"driver": "bridge", **kept, **({"ipam": {"config": ranges}} if ranges else {})}


def _attach_to_run(name: str, service: Service, say: Say) -> None:
    if service.pop("external_links", None):
        say(f"`external_links` is removed from {name}: it names containers outside the run.")
    mode = str(service.get("network_mode") or "none")
    if mode != "none" and not mode.startswith("service:"):
        del service["network_mode"]
        say(f"`network_mode: {mode}` is removed from {name}: it joins the run's default network.")


def resolve_only_services(
    name: str, services: Services, say: Say, *, keeps_extra_hosts: bool
) -> None:
    """Stop name lookups at Docker, which forwards the name of a service that is not running yet."""
    service = services[name]
    removed = [key for key in ("dns", "dns_search", "dns_opt") if service.pop(key, None)]
    for key in ("volumes", "configs", "secrets"):
        for mount in [m for m in service.get(key) or [] if m.get("target") in _RESOLVER_FILES]:
            service[key].remove(mount)
            removed.append(f"{key}: {mount['target']}")
    entries = [
        (host, f"{host}={address}")
        for host, addresses in extra_hosts(service).items()
        for address in addresses
    ]
    kept = [text for host, text in entries if keeps_extra_hosts and not services_at(host, services)]
    removed += [f"extra_hosts: {text}" for _, text in entries if text not in kept]
    if entries:
        service["extra_hosts"] = kept
    for setting in removed:
        say(f"`{setting}` is removed from {name}: it could lead to a real cluster.")
    service.update(dns=[_NO_NAME_SERVER], dns_search=["."], dns_opt=list(_QUICK_FAILURE))
    if service.get("hostname") and service.get("domainname") and not service.get("network_mode"):
        # Docker registers only the host name.
        full_name = f"{service['hostname']}.{service['domainname']}"
        service["networks"] = {
            network: {**(given or {}), "aliases": [*(given or {}).get("aliases", []), full_name]}
            for network, given in (service.get("networks") or {"default": None}).items()
        }


def extra_hosts(service: Service) -> dict[str, list[str]]:
    """Return the addresses of each name in `extra_hosts`, in any of Compose's notations."""
    given = service.get("extra_hosts") or []
    if isinstance(given, Mapping):
        pairs = [(h, a) for h, v in given.items() for a in (v if isinstance(v, list) else [v])]
    else:
        pairs = [entry.partition("=" if "=" in entry else ":")[::2] for entry in given]
    hosts: dict[str, list[str]] = {}
    for host, address in pairs:
        hosts.setdefault(host.lower(), []).append(address)
    return hosts
