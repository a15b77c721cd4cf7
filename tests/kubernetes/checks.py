"""Plans for the tests, and what a cluster must look like after a run."""

import json

import yaml

from harness.core.wait import wait_until
from tests.kubernetes.clusters import PASSWORD

_ADMIN = """
import json, sys
from confluent_kafka import Producer
from confluent_kafka.admin import *
config = {{"bootstrap.servers": "kafka-0.kafka.{namespace}.svc:9091", "log_level": 0}}
admin = AdminClient(config)
"""


def scenario(folder, *steps, **settings):
    """Write a scenario file. A step is a fault, its target and its hold in seconds."""
    path = folder / "scenario.yaml"
    listed = [
        {
            "at": f"{2 + number * 0.1 + sum(s[2] for s in steps[:number])}s",
            "fault": fault,
            "target": target,
            "hold": f"{hold_s}s",
        }
        for number, (fault, target, hold_s) in enumerate(steps)
    ]
    duration = f"{3 + sum(hold_s for _, _, hold_s in steps)}s"
    path.write_text(
        yaml.safe_dump({"duration": duration, "rate": 100, **settings, "steps": listed})
    )
    return path


def administer(user, script):
    """Run Python with `admin` and `config`, inside the network; return what it prints."""
    done = user.python("-c", _ADMIN.format(namespace=user.namespace) + script, place="inside")
    assert done.returncode == 0, done.stderr
    return done.stdout


def leftovers(user):
    """Return whatever a run has left in the cluster."""
    nodes, found = user.nodes, []
    topics = administer(user, "print(*admin.list_topics(timeout=60).topics)").split()
    found += [f"topic {name}" for name in topics if not name.startswith("__")]
    found += ["lease"] * len(nodes.items("leases", "--namespace", user.namespace))
    found += [each["kind"] for each in nodes.items("jobs,pods", "--namespace", "kafka-chaos")]
    for each in nodes.items("nodes"):
        name = each["metadata"]["name"]
        found += [f"cordon of {name}"] * ("kafka-chaos" in json.dumps(each["metadata"]))
        found += [f"cordon of {name}"] * each["spec"].get("unschedulable", False)
        found += on_node(nodes, name, "ls -d /run/kafka-chaos* 2>/dev/null; true").split()
    return [*found, *active_faults(user)]


def active_faults(user):
    """Return the packet rules, queues, and stopped or held JVMs on all nodes."""
    script = """
    for space in /run/netns/*; do
        nsenter --net=$space iptables-save 2>/dev/null | grep -o '^:KC-[^ ]*'
        nsenter --net=$space iptables-legacy-save 2>/dev/null | grep -o '^:KC-[^ ]*'
        nsenter --net=$space tc qdisc 2>/dev/null | grep -o netem
    done
    ps -eo stat=,comm= | grep -E '^T.* java|^Z.* (java|bash)' | tr -d ' '
    true"""
    names = (each["metadata"]["name"] for each in user.nodes.items("nodes"))
    return [line for name in names for line in on_node(user.nodes, name, script).split()]


def on_node(nodes, name, script):
    done = nodes.run("sh", "-c", script, place=name)
    assert done.returncode == 0, done.stderr
    return done.stdout


def await_event(user, event, *, count=1):
    """Wait until the journal of a running harness has an event."""

    def has_event():
        lines = (
            line
            for file in user.store.glob("2*/faults.jsonl")
            for line in file.read_text().splitlines()
        )
        return sum(f'"{event}"' in line for line in list(lines)) >= count

    wait_until(has_event, timeout_s=180, what=f"a fault to be {event}")


def files_with(folder, *values):
    wanted = [value.encode() for value in (PASSWORD, *values)]
    return {
        (str(path.relative_to(folder)), value)
        for path in folder.rglob("*")
        for value in wanted
        if path.is_file() and value in path.read_bytes()
    }
