"""The fault agents of a run: a privileged pod on each Kubernetes node that runs a Kafka node.

Each pod belongs to a Job, which replaces it if it dies. Its leases are in a folder of the node, so
the next pod ends them. An agent that gets no request ends by itself, and its Job is then removed.
"""

import threading
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from functools import partial

from harness.cluster.agent import Agent
from harness.cluster.agent_channel import SERVE
from harness.cluster.kubernetes.api import Api, Object, path_of
from harness.cluster.kubernetes.execution import Execution, PodContainer
from harness.cluster.kubernetes.ledger import RUN_LABEL, Ledger
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, WaitTimeout
from harness.core.wait import occurs, pause, wait_until
from harness.provision.programs import in_parallel

_CONTAINER = "agent"
_START_S = 300.0
_PING_S, _IDLE_S = 15.0, 120
_CANNOT_START = ("ErrImageNeverPull", "ImagePullBackOff", "InvalidImageName", "CrashLoopBackOff")


class PodAgent(Agent):
    """The agent of one Kubernetes node, in whichever pod it has now."""

    def __init__(self, api: Api, spec: ClusterSpec, token: str, host: str) -> None:
        super().__init__(f"on {host}", self._serve)
        self._api, self._namespace, self._host = api, spec.agent_namespace, host
        self._selector = f"{RUN_LABEL}={token}"
        self._job = job_of(spec, token, host)

    def stream(
        self, command: Sequence[str], *, may_end_in: Collection[int] = (0,)
    ) -> Iterator[bytes]:
        return self._container().stream(command, may_end_in=may_end_in)

    def _serve(self) -> Execution:
        return Execution(self._container(), SERVE, stdin=True)

    def _container(self) -> PodContainer:
        try:
            pod = wait_until(
                self._running_pod, timeout_s=_START_S, interval_s=0.5, what=f"the agent {self.name}"
            )
        except WaitTimeout as error:
            raise ClusterBroken(
                f"{error} `kubectl describe jobs --namespace {self._namespace}` shows why."
            ) from error
        return PodContainer(self._api, self._namespace, pod, _CONTAINER)

    def _running_pod(self) -> str | None:
        for pod in self._own("pods"):
            for status in pod.get("status", {}).get("containerStatuses", ()):
                waiting = status["state"].get("waiting", {})
                if waiting.get("reason") in _CANNOT_START:
                    reason = waiting.get("message") or waiting["reason"]
                    raise ClusterBroken(f"The agent {self.name} cannot start: {reason}")
                if "running" in status["state"]:
                    return str(pod["metadata"]["name"])
        jobs = [job.get("status", {}) for job in self._own("jobs")]
        if all(job.get("succeeded") or job.get("conditions") for job in jobs):
            self._create_job()
        return None

    def _create_job(self) -> None:
        # A Job is accepted even if its pods will not be, but the API server warns of that.
        warnings = self._api.create(path_of("jobs", self._namespace), self._job)
        if "would violate PodSecurity" in warnings and self._is_refused():
            raise ClusterBroken(
                f"The namespace {self._namespace} does not admit privileged pods: label it "
                "pod-security.kubernetes.io/enforce=privileged, or choose --agent-namespace."
            )

    def _is_refused(self) -> bool:
        """The warning may also come from a namespace that only warns."""
        return not occurs(partial(self._own, "pods"), timeout_s=10, what="the agent's pod")

    def _own(self, kind: str) -> list[Object]:
        return [
            each
            for each in self._api.items(path_of(kind, self._namespace), self._selector)
            if each["spec"].get("template", each)["spec"]["nodeName"] == self._host
            and "deletionTimestamp" not in each["metadata"]
        ]


class AgentPods:
    """Starts an agent when a node first needs one, and keeps all of them from ending."""

    def __init__(self, api: Api, spec: ClusterSpec, ledger: Ledger) -> None:
        ledger.changes.agent_namespace = spec.agent_namespace
        ledger.save()
        self._new = partial(PodAgent, api, spec, ledger.changes.token)
        self._agents: dict[str, PodAgent] = {}
        self._lock, self._closed = threading.Lock(), threading.Event()
        self._pings = threading.Thread(target=self._ping, name="agent pings", daemon=True)
        self._pings.start()

    def on(self, host: str) -> PodAgent:
        with self._lock:
            if host not in self._agents:
                self._agents[host] = self._new(host)
            return self._agents[host]

    def all(self) -> list[PodAgent]:
        with self._lock:
            return list(self._agents.values())

    def start(self, hosts: Collection[str]) -> None:
        """Wait until the agents on some nodes respond, or raise ClusterBroken."""
        in_parallel([partial(self.on(host).ask, "clock") for host in hosts])

    def close(self) -> None:
        self._closed.set()
        # A later request would start an agent again.
        self._pings.join(_PING_S)
        for agent in self.all():
            agent.close()

    def _ping(self) -> None:
        while not pause(_PING_S, self._closed):
            for agent in self.all():
                with suppress(ClusterBroken):
                    agent.ask("clock")


def job_of(spec: ClusterSpec, token: str, host: str) -> Object:
    leases, labels = f"/run/kafka-chaos-{token}", {RUN_LABEL: token}
    container = {
        "name": _CONTAINER,
        "image": spec.agent_image,
        "args": ["watch-pod", leases, str(_IDLE_S)],
        "securityContext": {"privileged": True, "runAsUser": 0},
        "volumeMounts": [{"name": "leases", "mountPath": "/run/kafka-chaos"}],
    }
    pod = {
        "nodeName": host,
        "hostPID": True,
        "restartPolicy": "OnFailure",
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "tolerations": [{"operator": "Exists"}],
        "containers": [container],
        "volumes": [{"name": "leases", "hostPath": {"path": leases, "type": "DirectoryOrCreate"}}],
    }
    return {
        "metadata": {"generateName": "kafka-chaos-agent-", "labels": labels},
        "spec": {
            "ttlSecondsAfterFinished": 0,
            "backoffLimit": 100,
            "template": {"metadata": {"labels": labels}, "spec": pod},
        },
    }
