"""`doctor --bootstrap` on a cluster with ACLs: it names each missing one, and they suffice."""

import json
import shlex
import sys

import pytest
from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    AclOperation,
    AclPermissionType,
    AdminClient,
    ResourcePatternType,
    ResourceType,
)

from harness.core.wait import wait_until
from tests.suites.commands import BILLING, TOPICS, execute, verdict_of
from tests.suites.managed_clusters import PREFIX, USER, secured_cluster

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

PREFIXED = f"{PREFIX} --resource-pattern-type prefixed"
ACLS = {
    f"--topic {PREFIXED}": ("Create", "Delete", "Read", "Write", "DescribeConfigs"),
    f"--group {PREFIXED}": ("Read", "Delete"),
    f"--transactional-id {PREFIXED}": ("Write",),
    "--topic rates": ("Read",),
}
EACH = [(resource, operation) for resource, own in ACLS.items() for operation in own]


@pytest.fixture(scope="module")
def cluster():
    with secured_cluster() as started:
        yield started


def command(name, cluster, *flags, properties=None):
    return execute(
        sys.executable,
        "-m",
        "kafka_chaos",
        name,
        "--bootstrap",
        cluster.bootstrap,
        "--client-config",
        properties or cluster.client_config,
        "--app-may-read",
        "rates",
        *flags,
        DOCKER_HOST=f"unix://{cluster.client_config.parent}/no-engine",
    )


def grant_only(cluster, acls):
    """Replace the user's ACLs, and wait until every broker has the new ones."""

    def binding(resource, operation):
        flag, name, *pattern = resource.split()
        return AclBinding(
            ResourceType[flag[2:].replace("-", "_").upper()],
            name,
            ResourcePatternType.PREFIXED if pattern else ResourcePatternType.LITERAL,
            f"User:{USER}",
            "*",
            AclOperation[operation.replace("Configs", "_Configs").upper()],
            AclPermissionType.ALLOW,
        )

    admin, wanted = AdminClient(cluster.admin), [binding(*each) for each in acls]
    every = AclBindingFilter(
        ResourceType.ANY,
        None,
        ResourcePatternType.ANY,
        None,
        None,
        AclOperation.ANY,
        AclPermissionType.ANY,
    )
    admin.delete_acls([every])[every].result(60)
    for future in admin.create_acls(wanted).values() if wanted else ():
        future.result(60)
    wait_until(
        lambda: set(admin.describe_acls(every).result(60)) == set(wanted), timeout_s=60, what="ACLs"
    )


def fixes(cluster):
    """Return the resource and the operation of each ACL that the printed commands grant."""
    done = command("doctor", cluster, "--json")
    failed = [each for each in json.loads(done.stdout) if not each["ok"]]
    assert done.returncode == (4 if failed else 0), done.stderr
    assert "3 brokers" in done.stderr
    granted = []
    for each in failed:
        start, _, rest = each["remedy"].partition(f" --add --allow-principal User:{USER} ")
        assert shlex.split(start)[:3] == ["kafka-acls.sh", "--bootstrap-server", cluster.bootstrap]
        resource, *operations = rest.split(" --operation ")
        granted += [(resource, operation) for operation in operations]
    return granted


def test_without_acls_it_prints_the_commands_for_all(cluster):
    grant_only(cluster, [])

    assert fixes(cluster) == EACH


@pytest.mark.parametrize("missing", EACH, ids=str)
def test_it_names_the_one_missing_acl(cluster, missing):
    grant_only(cluster, [each for each in EACH if each != missing])

    assert fixes(cluster) == [missing]


def test_a_wrong_password_fails_the_login(cluster, tmp_path):
    properties = tmp_path / "wrong.properties"
    properties.write_text(f"{cluster.librdkafka_config.read_text()}sasl.password=mistyped\n")

    done = command("doctor", cluster, "--json", properties=properties)

    (failed,) = (each for each in json.loads(done.stdout) if not each["ok"])
    assert (done.returncode, failed["name"]) == (4, "login")
    assert "Authentication failed" in failed["detail"]
    assert "mistyped" not in done.stdout + done.stderr


@pytest.mark.program
def test_these_acls_suffice_for_a_run_and_nothing_is_left(cluster, tmp_path):
    grant_only(cluster, EACH)
    before = cluster.snapshot()

    assert fixes(cluster) == []
    assert cluster.snapshot() == before

    cases = "kill-before-produce,transactional-input,group-coordinator-killed"
    done = command(
        "run", cluster, "--app", BILLING, *TOPICS, "--app-cases", cases, "--store", tmp_path
    )

    verdict_of(done, tmp_path)
    wait_until(lambda: cluster.snapshot() == before, timeout_s=30, what="the run's names to go")
