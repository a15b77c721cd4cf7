"""The table of errors against what the code of Kafka 4.4.0 returns."""

import tomllib

import pytest

from faults.support.broker_errors import _TABLE, broker_errors

COORDINATORS = ("NOT_COORDINATOR", "COORDINATOR_NOT_AVAILABLE", "COORDINATOR_LOAD_IN_PROGRESS")
COMMITS = ("OffsetCommit", "TxnOffsetCommit")
ADDITIONS = ("AddPartitionsToTxn", "AddOffsetsToTxn")


def names_of(api):
    return {error.name for error in broker_errors() if error.api == api}


@pytest.mark.parametrize(
    ("api", "never", "instead"),
    [
        # ReplicaManager.handleProduceAppend
        *(("Produce", name, "NOT_ENOUGH_REPLICAS") for name in COORDINATORS),
        # KafkaApis.handleProduceRequest
        ("Produce", "CLUSTER_AUTHORIZATION_FAILED", "TOPIC_AUTHORIZATION_FAILED"),
        # Partition.fetchOffsetForTimestamp, ReplicaManager.fetchOffset
        ("Fetch", "OFFSET_NOT_AVAILABLE", None),
        ("ListOffsets", "LEADER_NOT_AVAILABLE", "OFFSET_NOT_AVAILABLE"),
        # CoordinatorOperationExceptionHelper
        *((api, "REQUEST_TIMED_OUT", "COORDINATOR_NOT_AVAILABLE") for api in COMMITS),
        *((api, "INVALID_COMMIT_OFFSET_SIZE", None) for api in COMMITS),
        # TransactionCoordinator.handleAddPartitionsToTransaction
        *((api, "INVALID_TXN_STATE", "CONCURRENT_TRANSACTIONS") for api in ADDITIONS),
    ],
)
def test_an_error_that_kafka_never_returns_for_an_api_is_left_out(api, never, instead):
    reasons = tomllib.loads(_TABLE.read_text())["apis"][api]["left_out"]

    assert never not in names_of(api)
    assert any(never in names.split() for names in reasons)
    assert instead is None or instead in names_of(api)


def test_a_member_is_unknown_only_once_it_has_left_its_group():
    for error in (each for each in broker_errors() if each.name == "UNKNOWN_MEMBER_ID"):
        assert "evict" in error.words or (error.api, "after" in error.words) == ("LeaveGroup", True)
