"""A broker on a claim that nothing would create again."""

from tests.kubernetes import clusters
from tests.kubernetes.checks import leftovers, scenario
from tests.kubernetes.conftest import user_of

IDENTITY = "--output=jsonpath={.items[*].metadata['uid', 'deletionTimestamp']}"


def test_a_claim_without_a_template_is_not_deleted(nodes, broker_image, agent_image, tmp_path):
    with clusters.deployed(nodes, clusters.with_existing_claim("claim", broker_image)) as target:
        user = user_of(nodes, target, agent_image, tmp_path)
        before = user.kubectl("get", "pvc/existing", "pod/kafka-0", IDENTITY)

        _, verdict = user.run(
            scenario(tmp_path, ("volume_loss", "id(0)", 1)),
            "--replication-factor",
            "1",
            "--min-isr",
            "1",
        )

        assert verdict["verdict"] == "UNKNOWN"
        assert "The claim existing comes from no template" in verdict["faults"][0]["error"]
        assert user.kubectl("get", "pvc/existing", "pod/kafka-0", IDENTITY) == before
        assert leftovers(user) == []
