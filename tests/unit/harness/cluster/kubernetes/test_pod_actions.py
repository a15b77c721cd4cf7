"""Which claims a fault may delete, and what an eviction leaves behind."""

import pytest

from faults.pods.pod_delete import PodEvict
from faults.pods.volume_loss import VolumeLoss
from harness.cluster.kubernetes.api import ApiError
from harness.core.errors import NotInjected
from tests.unit.fake_kubernetes import Cluster, pod

pytestmark = pytest.mark.usefixtures("instant_time")
ROLL = "strimzi.io/manual-rolling-update"
REQUEST = ["/api/v1/namespaces/kafka/pods/main-0", ROLL]
DENIAL = 'admission webhook "strimzi-drain-cleaner.strimzi.io" denied the request: it is rolled'


@pytest.mark.parametrize("has_operator", [False, True])
@pytest.mark.parametrize("claim", ["team-share", "own-{}", "logs-main-{}", "data-other-{}"])
def test_a_claim_without_a_template_is_kept(tmp_path, claim, has_operator):
    cluster = Cluster(tmp_path, has_operator=has_operator, claim=claim)

    with pytest.raises(NotInjected, match="comes from no template"):
        VolumeLoss().inject(cluster, cluster.brokers[:1])

    assert cluster.api.changes == cluster.saved == []


@pytest.mark.parametrize(
    ("has_operator", "claim"),
    [(False, "data-main-{}"), (True, "data-main-{}"), (True, "data-1-main-{}")],
)
def test_a_claim_of_a_template_may_be_deleted_unless_it_is_shared(tmp_path, has_operator, claim):
    cluster = Cluster(tmp_path, has_operator=has_operator, claim=claim)
    cluster.api.pods.append(pod("backup", claim.format(1)))

    reasons = [cluster.pods.why_irreplaceable(node) for node in cluster.brokers]

    assert reasons == ["", f"Another pod uses the claim {claim.format(1)}.", ""]


def responding(cluster, error, *, annotates):
    """Let evictions fail. Returns the annotations of the first pod."""
    annotations = cluster.api.pods[0]["metadata"]["annotations"]

    def on_send(_, path):
        assert path.endswith("/eviction")
        assert REQUEST in cluster.saved[-1]
        annotations.update({ROLL: "true"} if annotates else {})
        raise error

    cluster.api.on_send = on_send
    return annotations


@pytest.mark.parametrize("error", [ApiError(DENIAL, 500), ApiError("disruption budget", 429)])
def test_drain_cleaners_restart_is_awaited_and_then_withdrawn(tmp_path, error):
    cluster = Cluster(tmp_path)
    annotations = responding(cluster, error, annotates=True)

    injected = PodEvict().inject(cluster, cluster.brokers[:1])
    assert (injected.observed, ROLL in annotations) == (False, True)
    assert REQUEST in cluster.saved[-1]
    PodEvict().heal(cluster, cluster.brokers[:1])

    assert annotations == {}


def test_an_eviction_without_a_response_is_withdrawn(tmp_path):
    cluster = Cluster(tmp_path)
    annotations = responding(cluster, ApiError("timed out"), annotates=True)

    with pytest.raises(ApiError):
        PodEvict().inject(cluster, cluster.brokers[:1])

    assert annotations == {}


def test_the_denial_of_another_webhook_skips_the_fault(tmp_path):
    cluster = Cluster(tmp_path)
    responding(cluster, ApiError(DENIAL, 500), annotates=False)

    with pytest.raises(NotInjected, match="denied the request"):
        PodEvict().inject(cluster, cluster.brokers[:1])

    assert cluster.saved[-1] == []


def test_a_restart_that_someone_else_has_asked_for_stays(tmp_path):
    cluster = Cluster(tmp_path)
    annotations = cluster.api.pods[0]["metadata"]["annotations"]
    annotations[ROLL] = "true"

    with pytest.raises(NotInjected, match="Someone else"):
        PodEvict().inject(cluster, cluster.brokers[:1])

    assert (annotations, cluster.saved) == ({ROLL: "true"}, [])
