"""A MirrorMaker configuration in each format, with planted secrets."""

import json

import yaml

PLANTED = "planted-5ecret"
SECRETS = {
    "sasl.jaas.config": f'PlainLoginModule required username="mm2" password="{PLANTED}-jaas";',
    "ssl.keystore.password": f"{PLANTED}-store",
    "consumer.bearer.auth.token": f"{PLANTED}-token",
    "producer.override.vendor.licence": f"{PLANTED}-licence",
    "value.converter.schema.registry.basic.auth.user.info": f"key:{PLANTED}-registry",
    "consumer.bootstrap.servers": f"{PLANTED}.example.com:9092",
}
PACKAGE = "org.apache.kafka.connect.mirror"
FLOW = "clusters = a, b\na->b.enabled = true\n"


def properties(*lines):
    planted = (f"{p}{k} = {v}" for p in ("", "a.", "b.", "a->b.") for k, v in SECRETS.items())
    # A PEM value without continuation marks, whose lines become keys.
    broken = f"a.ssl.keystore.key = -----BEGIN PRIVATE KEY-----\n{PLANTED}/pem+line\n"
    return FLOW + broken + "".join(f"{line}\n" for line in (*planted, *lines))


def connector(kind="Source", **config):
    aliases = {"source.cluster.alias": "a", "target.cluster.alias": "b"}
    return {"connector.class": f"{PACKAGE}.Mirror{kind}Connector", **aliases, **config}


def connect_json(config):
    planted = SECRETS | {f"source.cluster.{key}": value for key, value in SECRETS.items()}
    return json.dumps({"name": "copier", "config": connector(**planted | config)})


def strimzi(source=(), checkpoint=(), worker=(), *, version="v1", **mirror):
    """`source` and `checkpoint` are the configurations of those connectors; None omits one."""

    def cluster(alias, config):
        login = {"type": "custom", "config": SECRETS}
        own = {"bootstrapServers": f"{PLANTED}:9092", "authentication": login}
        return {"alias": alias, **own, "config": SECRETS | dict(config)}

    a, b = cluster("a", ()), cluster("b", worker)
    configs = {"sourceConnector": source, "checkpointConnector": checkpoint}
    own = {name: {"config": SECRETS | dict(c)} for name, c in configs.items() if c is not None}
    if version == "v1":
        spec = {"target": b, "mirrors": [{"source": a, **own, **mirror}]}
    else:
        flow = {"sourceCluster": "a", "targetCluster": "b", **own, **mirror}
        spec = {"connectCluster": "b", "clusters": [a, b], "mirrors": [flow]}
    kind = {"apiVersion": f"kafka.strimzi.io/{version}", "kind": "KafkaMirrorMaker2"}
    return yaml.safe_dump(kind | {"spec": {"replicas": 2, **spec}})
