"""The copy of a user's Compose file cannot join a real cluster. No test starts a container."""

import shutil

import pytest
import yaml

from harness.cluster.docker.compose_files.adapt import adapt_compose_file
from harness.cluster.docker.compose_files.broker_config import read_properties
from harness.cluster.docker.compose_files.mounts import Copy
from harness.cluster.docker.compose_files.networks import MASQUERADE, extra_hosts
from harness.cluster.docker.compose_files.read import read_compose_file
from harness.core.errors import UsageError

pytestmark = pytest.mark.skipif(not shutil.which("docker"), reason="needs docker compose")

LABELS = {"kafka-chaos.run": "r"}
REAL = "192.0.2.7"
START = "kafka-server-start.sh /etc/kafka/server.properties"
ZOOKEEPER = {"image": "zookeeper"}
LAN = {
    "driver": "macvlan",
    "driver_opts": {"parent": "eth0"},
    "ipam": {"config": [{"subnet": "192.0.2.0/24"}]},
}


def kraft(voters="1@k1:9093", node_id=1, environment=(), **more):
    settings = {
        "KAFKA_NODE_ID": node_id,
        "KAFKA_PROCESS_ROLES": "broker,controller",
        "KAFKA_CONTROLLER_QUORUM_VOTERS": voters,
    }
    return {"image": "apache/kafka", "environment": settings | dict(environment), **more}


def pair(host, first=(), second=()):
    voters = f"1@k1:9093,2@{host}:9093"
    return {"k1": kraft(voters, **dict(first)), "k2": kraft(voters, 2, **dict(second))}


def on_zookeeper(connect, **more):
    environment = {"KAFKA_BROKER_ID": 1, "KAFKA_ZOOKEEPER_CONNECT": connect}
    return {"image": "confluentinc/cp-kafka", "environment": environment, **more}


def read(folder, services, **top):
    (folder / "server.properties").write_text("controller.quorum.voters: 1@\\\n real.example:9093")
    (folder / "zoo.cfg").write_text("server.1=0.0.0.0:2888:3888\nserver.2=real.example:2888:3888")
    (folder / "start.sh").write_text("echo zookeeper.connect=real.example:2181 >> $1")
    (folder / "c.yaml").write_text(yaml.safe_dump({"services": services, **top}))
    return read_compose_file(folder / "c.yaml")


def adapted(file, image=None):
    topology = adapt_compose_file(
        file,
        {node.service: image or {} for node in file.nodes},
        labels=LABELS,
        agent_image="a",
        say=print,
        make_copies=lambda sources: {s: Copy(volume="v", root="/v") for s in sources},
    )
    return yaml.safe_load(topology.compose)


OUTSIDE = {
    "all voters": {"k1": kraft("7@real.example:9093")},
    "one voter": {"k1": kraft("1@k1:9093,2@real.example:9093")},
    "a name that starts like a service": pair("k2.real.example"),
    "an IPv6 voter": {"k1": kraft("1@k1:9093,2@[2001:db8::7]:9093")},
    "bootstrap controllers beside voters": {
        "k1": kraft(environment={"KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS": "real.example:9093"})
    },
    "initial controllers": {
        "k1": kraft(environment={"KAFKA_INITIAL_CONTROLLERS": "1@real.example:9093:bcdEFg"})
    },
    "a variable that another one hides": {
        "k1": kraft("1@real.example:9093", 1, {"KAFKA_CFG_CONTROLLER_QUORUM_VOTERS": "1@k1:9093"})
    },
    "an override": {
        "k1": kraft(command=f"{START} --override controller.quorum.voters=1@real.example:9093")
    },
    "a mounted file": {"k1": kraft(volumes=["./server.properties:/etc/kafka/server.properties"])},
    "a mounted directory": {"k1": kraft(volumes=[".:/mnt/shared/config"])},
    "a mounted script": {"k1": kraft(volumes=["./start.sh:/start.sh"])},
    "extra_hosts": pair("k2", {"extra_hosts": [f"k2:{REAL}"]}),
    "the host's gateway": pair("k2", {"extra_hosts": {"k2": "host-gateway"}}),
    "an external link": {"k1": kraft("1@real:9093", external_links=["prod-1:real"])},
    "another service's link": {**pair("real"), "ui": {"image": "ui", "links": ["k2:real"]}},
    "a proxy": {"k1": kraft("1@proxy:9093"), "proxy": {"image": "alpine/socat"}},
    "a voter without replicas": pair("k2", second={"deploy": {"replicas": 0}}),
    "one ZooKeeper": {"k1": on_zookeeper("zk:2181,real.example:2181/kafka"), "zk": ZOOKEEPER},
    "ZooKeeper beside an unused one": {"k1": on_zookeeper("real.example:2181"), "zk": ZOOKEEPER},
    "ZooKeeper's peers": {
        "k1": on_zookeeper("zk"),
        "zk": ZOOKEEPER | {"environment": {"ZOO_SERVERS": "server.2=real.example:2888:3888;2181"}},
    },
    "zoo.cfg": {"k1": on_zookeeper("zk"), "zk": ZOOKEEPER | {"volumes": ["./zoo.cfg:/conf/z.cfg"]}},
    "a dependency": {
        "k1": kraft(depends_on=["job"]),
        "job": on_zookeeper("real.example:2181", command="kafka-topics --delete"),
    },
}


@pytest.mark.parametrize("case", OUTSIDE)
def test_an_address_that_is_not_a_node_is_rejected(tmp_path, case):
    with pytest.raises(UsageError, match=r"names (\S*real|k2|proxy|2001).*join a real cluster"):
        read(tmp_path, OUTSIDE[case])


def test_a_voter_on_another_network_is_rejected(tmp_path):
    with pytest.raises(UsageError, match="k2, which is on none of the networks of k1"):
        read(tmp_path, pair("k2", second={"networks": ["other"]}), networks={"other": {}})


def test_a_fixed_address_counts_only_in_a_bridge_network(tmp_path):
    services = pair(REAL, {"networks": ["n"]}, {"networks": {"n": {"ipv4_address": REAL}}})

    document = adapted(read(tmp_path, services, networks={"n": {"ipam": LAN["ipam"]}}))

    assert document["networks"]["n"]["ipam"] == LAN["ipam"]
    with pytest.raises(UsageError, match=f"names {REAL}"):
        read(tmp_path, services, networks={"n": LAN})


def test_the_variables_of_an_image_are_checked_too(tmp_path):
    image = {"Env": ["KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=real.example:9093"]}

    with pytest.raises(UsageError, match=r"real\.example"):
        adapted(read(tmp_path, {"k1": kraft()}), image)


@pytest.mark.parametrize("mode", ["host", "container:prod"])
def test_no_started_service_shares_an_outside_namespace(tmp_path, mode):
    job = {"image": "job", "network_mode": mode}

    assert read(tmp_path, {"k1": kraft(), "job": job}).skipped == ("job",)
    with pytest.raises(UsageError, match=f"job has network_mode: {mode}"):
        read(tmp_path, {"k1": kraft(depends_on=["job"]), "job": job})


@pytest.mark.parametrize(
    ("host", "second"),
    [
        ("K2", {}),
        ("two", {"container_name": "two"}),
        ("two.example", {"networks": {"default": {"aliases": ["two.example"]}}}),
        ("two.example", {"hostname": "two", "domainname": "example"}),
    ],
)
def test_every_name_of_a_service_is_accepted(tmp_path, host, second):
    service = adapted(read(tmp_path, pair(host, second=second)))["services"]["k2"]

    aliases = (service["networks"]["default"] or {}).get("aliases", [])
    assert host.lower() in ("k2", service["container_name"], *aliases)


def test_zookeeper_at_a_published_port_of_this_machine_is_reached_by_name(tmp_path):
    services = {"k1": on_zookeeper(f"{REAL}:2182/a"), "zk": ZOOKEEPER | {"ports": ["2182:2181"]}}

    document = adapted(read(tmp_path, services))

    assert read_properties(document["services"]["k1"], document)["zookeeper.connect"] == "zk:2181/a"


@pytest.mark.parametrize(
    "network",
    [
        LAN,
        LAN | {"driver": "ipvlan"},
        {"driver_opts": {"com.docker.network.bridge.name": "br0"}, "ipam": LAN["ipam"]},
        {"external": True, "name": "host"},
    ],
)
def test_every_network_becomes_a_plain_bridge_of_the_run(tmp_path, network):
    advertised = {"KAFKA_ADVERTISED_LISTENERS": f"PLAINTEXT://{REAL}:9092"}
    node = kraft(environment=advertised, networks={"n": {"ipv4_address": REAL}})

    document = adapted(read(tmp_path, {"k1": node}, networks={"n": network}))

    assert document["networks"] == {"n": {"driver": "bridge", "labels": LABELS}}
    assert "192.0.2" not in yaml.safe_dump(document)


@pytest.mark.parametrize("mode", ["bridge", "production"])
def test_a_network_that_network_mode_names_is_replaced(tmp_path, mode):
    document = adapted(read(tmp_path, {"k1": kraft(network_mode=mode)}))

    assert "network_mode" not in document["services"]["k1"]
    assert document["networks"] == {"default": {"driver": "bridge", "labels": LABELS}}


def test_nodes_cannot_look_up_a_real_machine_with_the_name_of_a_service(tmp_path):
    node = kraft(
        "1@localhost:9093",
        dns=[REAL],
        dns_search=["real.example"],
        extra_hosts=[f"k1:{REAL}", "ldap:192.0.2.9"],
        volumes=["./hosts:/etc/hosts"],
    )

    service = adapted(read(tmp_path, {"k1": node}))["services"]["k1"]

    assert (service["dns"], service["dns_search"]) == (["127.0.0.1"], ["."])
    assert "timeout:1" in service["dns_opt"]
    assert extra_hosts(service) == {"ldap": ["192.0.2.9"]}
    assert "/etc/hosts" not in [mount["target"] for mount in service["volumes"]]


def test_nodes_whose_addresses_are_hidden_get_no_route_to_other_machines(tmp_path):
    node = {"image": "mine", "ports": ["21091:9092"], "extra_hosts": [f"real:{REAL}"]}

    document = adapted(read(tmp_path, {"kafka-1": node}))

    assert document["networks"]["default"]["driver_opts"] == {MASQUERADE: "false"}
    assert REAL not in yaml.safe_dump(document)
