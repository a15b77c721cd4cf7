"""Kafka as plain StatefulSets, under the Pod Security level `restricted`."""

# ruff: noqa: E501, S105, S108 (a manifest, with a planted password and the pods' /tmp)

import json
from contextlib import contextmanager

from harness.core.deployment.pods import CONSENT_LABEL

PASSWORD = "planted-password-5821"
_PROPERTIES = f"""
node.id=$id
process.roles=$ROLES
controller.quorum.voters=$VOTERS
controller.listener.names=CONTROLLER
inter.broker.listener.name=REPLICATION
listener.security.protocol.map=CONTROLLER:PLAINTEXT,REPLICATION:PLAINTEXT,CLIENT:SASL_PLAINTEXT
listener.name.client.sasl.enabled.mechanisms=PLAIN
listener.name.client.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule \
required user_tester=\\"{PASSWORD}\\" user_limited=\\"{PASSWORD}\\";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:tester;User:ANONYMOUS
listeners=$LISTENERS
advertised.listeners=${{LISTENERS//0.0.0.0/$HOSTNAME.$SERVICE}}
log.dirs=/data/logs
offsets.topic.num.partitions=5
offsets.topic.replication.factor=${{REPLICAS:-3}}
transaction.state.log.num.partitions=5
broker.session.timeout.ms=6000
replica.lag.time.max.ms=5000
metadata.log.max.record.bytes.between.snapshots=4096
"""
CLIENT = f"""
security.protocol=SASL_PLAINTEXT
sasl.mechanism=PLAIN
sasl.username=tester
sasl.password={PASSWORD}
"""
# As many charts do, it prints its configuration.
_START = f'id=$((FIRST_ID + ${{HOSTNAME##*-}})); echo "{_PROPERTIES}" | tee "$KC_CONFIG"; '
_AS_PROCESS_1 = "exec /opt/kafka-chaos/broker"
_BELOW_A_SHELL = "/opt/kafka-chaos/broker & trap 'kill $!; wait $!; exit' TERM; wait $!"
_BROKER = "REPLICATION://0.0.0.0:9091,CLIENT://0.0.0.0:9092"
_CONTROLLER = "CONTROLLER://0.0.0.0:9090"


def combined(namespace, image):
    """Three brokers that are also the voters, each with a volume and on a node of its own."""
    voters = ",".join(f"{n}@kafka-{n}.kafka.{namespace}.svc:9090" for n in range(3))
    variables = {"ROLES": "broker,controller", "LISTENERS": f"{_CONTROLLER},{_BROKER}"}
    brokers = _stateful_set(namespace, "kafka", image, 3, {"VOTERS": voters, **variables})
    return [*_shared(namespace), *brokers]


def with_existing_claim(namespace, image):
    """A controller, and one broker on a claim that no template creates."""
    shared = {"VOTERS": f"300@quorum-0.quorum.{namespace}.svc:9090"}
    controller = {"ROLES": "controller", "LISTENERS": _CONTROLLER, "FIRST_ID": "300", **shared}
    broker = {"ROLES": "broker", "LISTENERS": _BROKER, "REPLICAS": "1", **shared}
    service, brokers = _stateful_set(namespace, "kafka", image, 1, broker)
    spec = brokers["spec"]
    claim = {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        **spec["volumeClaimTemplates"].pop(),
    }
    claim["metadata"] = {"name": "existing", "namespace": namespace}
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": "existing"}}
    spec["template"]["spec"]["volumes"].append(volume)
    quorum = _stateful_set(namespace, "quorum", image, 1, controller, is_kept=False)
    return [*_shared(namespace), claim, *quorum, service, brokers]


def without_volumes(namespace, image):
    """An isolated controller, and three brokers that lose their logs with their pods."""
    shared = {"VOTERS": f"300@quorum-0.quorum.{namespace}.svc:9090"}
    # With a later metadata.version, the partitions would stay offline, because their directories are gone.
    shared["KC_FORMAT_FLAGS"] = "--release-version 3.6"
    controller = {"ROLES": "controller", "LISTENERS": _CONTROLLER, "FIRST_ID": "300", **shared}
    broker = {"ROLES": "broker", "LISTENERS": _BROKER, **shared}
    return [
        *_shared(namespace),
        *_stateful_set(namespace, "quorum", image, 1, controller, start=_AS_PROCESS_1),
        *_stateful_set(namespace, "kafka", image, 3, broker, start=_AS_PROCESS_1, is_kept=False),
    ]


@contextmanager
def deployed(nodes, objects):
    namespace = objects[0]["metadata"]["name"]
    apply(nodes, objects)
    try:
        await_ready(nodes, namespace)
        yield f"{namespace}/kafka"
    finally:
        remove(nodes, namespace)


def apply(nodes, objects):
    nodes.kubectl("apply", "--filename=-", stdin="\n".join(map(json.dumps, objects)))


def await_ready(nodes, namespace):
    for each in nodes.items("statefulsets", "--namespace", namespace):
        ready = f"--for=jsonpath={{.status.readyReplicas}}={each['spec']['replicas']}"
        name = f"statefulset/{each['metadata']['name']}"
        nodes.kubectl("wait", "--namespace", namespace, name, ready, "--timeout=5m")


def remove(nodes, namespace):
    """A broker would wait for a controller that has gone before it."""
    scope = ("--namespace", namespace, "--all", "--wait=false")
    nodes.kubectl("delete", "statefulsets", "--cascade=orphan", *scope[:-1])
    nodes.kubectl("delete", "pods", "--grace-period=1", *scope[:-1])
    nodes.kubectl("delete", "persistentvolumeclaims", *scope)


def _shared(namespace):
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    return [
        {
            "apiVersion": "v1",
            "kind": "Namespace",
            "metadata": {"name": namespace, "labels": labels},
        },
        {
            "apiVersion": "v1",
            "kind": "Secret",
            "stringData": {"client.properties": CLIENT},
            "metadata": {"name": "kafka-chaos", "namespace": namespace},
        },
        {
            "apiVersion": "policy/v1",
            "kind": "PodDisruptionBudget",
            "metadata": {"name": "kafka", "namespace": namespace},
            "spec": {"maxUnavailable": 1, "selector": {"matchLabels": {"app": "kafka"}}},
        },
    ]


def _stateful_set(
    namespace, name, image, replicas, variables, *, start=_BELOW_A_SHELL, is_kept=True
):
    labels, metadata = {"app": name}, {"name": name, "namespace": namespace}
    variables = {
        "FIRST_ID": "0",
        "SERVICE": f"{name}.{namespace}.svc",
        "KC_CONFIG": "/tmp/server.properties",
        "KC_CLUSTER_ID": "a2Fma2EtY2hhb3MtdGVzdA",
        **variables,
    }
    folders = {"data": "/data", "log": "/var/log/kafka", "tmp": "/tmp"}
    container = {
        "name": "server",
        "image": image,
        "command": ["bash", "-c", _START + start],
        "env": [{"name": key, "value": value} for key, value in variables.items()],
        "volumeMounts": [{"name": key, "mountPath": path} for key, path in folders.items()],
        "readinessProbe": {
            "tcpSocket": {"port": 9090 if variables["ROLES"] == "controller" else 9091},
            "periodSeconds": 1,
        },
        "securityContext": {
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
            "readOnlyRootFilesystem": True,
        },
    }
    apart = {"labelSelector": {"matchLabels": labels}, "topologyKey": "kubernetes.io/hostname"}
    pod = {
        "containers": [container],
        "volumes": [{"name": key, "emptyDir": {}} for key in list(folders)[is_kept:]],
        "affinity": {
            "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [apart]}
        },
        "securityContext": {
            "runAsNonRoot": True,
            "runAsUser": 1001,
            "fsGroup": 1001,
            "seccompProfile": {"type": "RuntimeDefault"},
        },
    }
    claim = {
        "metadata": {"name": "data"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
    }
    return [
        {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": metadata,
            "spec": {"clusterIP": "None", "selector": labels, "publishNotReadyAddresses": True},
        },
        {
            "apiVersion": "apps/v1",
            "kind": "StatefulSet",
            "metadata": {**metadata, "labels": {CONSENT_LABEL: "true"}},
            "spec": {
                "serviceName": name,
                "replicas": replicas,
                "podManagementPolicy": "Parallel",
                "selector": {"matchLabels": labels},
                "volumeClaimTemplates": [claim] * is_kept,
                "template": {"metadata": {"labels": labels}, "spec": pod},
            },
        },
    ]
