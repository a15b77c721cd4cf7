"""Removes what a run's ledger lists. As a program, it is the command of a run's `HealGuard`."""

import json
import os
import shutil
import sys
from collections.abc import Iterator
from contextlib import ExitStack, closing, suppress
from functools import partial
from pathlib import Path

from harness.cluster.kubernetes.api import NOT_FOUND, Api, ApiError, path_of
from harness.cluster.kubernetes.client_access import ClientAccess
from harness.cluster.kubernetes.discovery import FoundCluster, discover, find_resource
from harness.cluster.kubernetes.ledger import RUN_LABEL, Changes, Ledger
from harness.cluster.own_names import remove_own
from harness.cluster.protocol.admin import Admin
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, KafkaChaosError, WaitTimeout
from harness.core.support.progress import Say
from harness.core.wait import pause, wait_until
from harness.operations.heal_guard import HealGuard
from harness.security.access import Access

_VARIABLE = "KC_KUBERNETES_RUN"
_GONE_S, _RETRY_S = 90.0, 2.0
_CLIENTS_END_S = 3.0
"""The clients of a killed harness end by themselves. Until then, one could create a topic again."""
_AGENT_FILES = "rm -f /tmp/kafka-chaos-*"


def guard(
    spec: ClusterSpec, token: str, *, limit_s: float, folder: Path | None = None, host: str = ""
) -> HealGuard:
    """Start a process that cleans up if the harness dies, or with a `host` only uncordons that."""
    names = ("kubernetes", "kube_context", "client_config")
    request = [{name: getattr(spec, name) for name in names}, token, str(folder or ""), host]
    command = [sys.executable, "-m", "harness.cluster.kubernetes.cleanup"]
    return HealGuard(command, {_VARIABLE: json.dumps(request)}, limit_s=limit_s)


def clean(spec: ClusterSpec, *, everything: bool, say: Say) -> bool:
    """Clean up after a run that has ended, or with `everything` after any; return whether any."""
    with closing(Api(str(spec.kube_context))) as api:
        found = find_resource(api, str(spec.kubernetes))
        if (ledger := Ledger.read(found)) is None:
            return False
        if not (everything or ledger.is_abandoned):
            raise ClusterBroken(
                f"A run is using {spec.kubernetes}, or did less than a minute ago. If it was "
                "killed, wait, or add --all."
            )
        remove_changes(found, spec, ledger, say=say)
        return True


def remove_changes(
    found: FoundCluster,
    spec: ClusterSpec,
    ledger: Ledger,
    *,
    say: Say,
    access: Access | None = None,
) -> None:
    """Undo a run's changes, and release its Lease. After an error, the Lease still lists them."""
    ledger.stop_renewing()
    changes = ledger.changes
    # These come first, because they may keep the brokers down.
    for line in _remove_objects(found.api, changes):
        say(line)
    with ExitStack() as stack:
        if (changes.topics or changes.prefix or changes.agent_namespace) and not found.nodes:
            found = discover(found.api, str(spec.kubernetes))
        for node in found.nodes if changes.agent_namespace else ():
            # A pod that does not run has a new /tmp later, or none at all.
            with suppress(ClusterBroken):
                b"".join(node.container.stream(["sh", "-c", _AGENT_FILES]))
        if changes.topics or changes.prefix:
            access = access or stack.enter_context(closing(_await_access(found, spec))).access
            for name in _delete_topics(Admin(access), changes):
                say(f"Deleted the topic {name}.")
            if changes.prefix:
                remove_own(access, changes.prefix)
                say(f"Deleted the topics and groups that begin with {changes.prefix}")
    ledger.release()


def uncordon(api: Api, host: str, token: str) -> bool:
    """Make a node schedulable if this run has cordoned it, and return whether it had."""
    node = api.get(path := path_of("nodes", None, host))
    if node is None or node["metadata"].get("annotations", {}).get(RUN_LABEL) != token:
        return False
    patch = {"metadata": {"annotations": {RUN_LABEL: None}}, "spec": {"unschedulable": None}}
    api.send("PATCH", path, patch)
    return True


def _remove_objects(api: Api, changes: Changes) -> Iterator[str]:
    for host in changes.cordons:
        if uncordon(api, host, changes.token):
            yield f"Uncordoned the node {host}."
    for path, name in changes.annotations:
        try:
            api.annotate(path, name, None)
        except ApiError as error:
            if error.status != NOT_FOUND:
                raise
    if namespace := changes.agent_namespace:
        selector = f"{RUN_LABEL}={changes.token}"
        # An agent heals its faults when it is told to stop.
        for job in api.items(path_of("jobs", namespace), selector):
            api.delete(path_of("jobs", namespace, job["metadata"]["name"]))
            yield f"Deleted the agent {namespace}/{job['metadata']['name']}."
        wait_until(
            lambda: not api.items(path_of("pods", namespace), selector),
            timeout_s=_GONE_S,
            interval_s=0.5,
            what="the agent pods to end",
        )


def _await_access(found: FoundCluster, spec: ClusterSpec) -> ClientAccess:
    """A broker that the run has kept down may not have opened its listeners yet."""

    def access() -> ClientAccess | None:
        with suppress(ClusterBroken):
            return ClientAccess(found, spec)
        return None

    with suppress(WaitTimeout):
        return wait_until(access, timeout_s=_GONE_S, interval_s=_RETRY_S, what="the listeners")
    return ClientAccess(found, spec)


def _delete_topics(admin: Admin, changes: Changes) -> list[str]:
    """Return the deleted topics. One with another id has been created again by someone else."""

    def listed() -> set[str]:
        (names,) = wait_until(
            lambda: None if (found := admin.all_topic_names()) is None else (found,),
            timeout_s=_GONE_S,
            what="a broker to respond",
        )
        return names

    present = sorted(listed().intersection(changes.topics))
    ids = {
        name: wait_until(partial(admin.topic_id, name), timeout_s=_GONE_S, what="a topic's id")
        for name in present
    }
    own = [name for name in present if changes.topics[name] in (None, ids[name])]
    if own:
        admin.delete_topics(own, timeout_s=_GONE_S)
    # The next run would take a topic that a broker still lists for someone else's.
    wait_until(
        lambda: listed().isdisjoint(own),
        timeout_s=_GONE_S,
        what="the run's topics to be deleted",
    )
    return own


def main() -> int:
    settings, token, folder, host = json.loads(os.environ[_VARIABLE])
    if folder:
        shutil.rmtree(folder, ignore_errors=True)
    try:
        spec = ClusterSpec(**settings)
        api = Api(str(spec.kube_context))
        if host:
            uncordon(api, host, token)
            return 0
        pause(_CLIENTS_END_S)
        found = find_resource(api, str(spec.kubernetes))
        if (ledger := Ledger.read(found)) and ledger.changes.token == token:
            remove_changes(found, spec, ledger, say=lambda _: None)
    except KafkaChaosError as error:
        sys.stderr.write(f"{error}\n")
        return 1
    return 0


if __name__ == "__main__":
    # librdkafka's cleanup can wait for a paused broker.
    os._exit(main())
