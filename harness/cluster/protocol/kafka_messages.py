"""kafka-python's classes for the requests that the harness sends on its own connections."""

import warnings
from types import SimpleNamespace
from typing import Any

with warnings.catch_warnings():
    # It reads its schemas with a deprecated function, which fails under `pytest -W error`.
    warnings.simplefilter("ignore", DeprecationWarning)
    from kafka.net.sasl.scram import ScramClient
    from kafka.protocol.admin import (
        AlterPartitionReassignmentsRequest,
        DeleteGroupsRequest,
        DeleteRecordsRequest,
        DescribeGroupsRequest,
        DescribeQuorumRequest,
        ElectLeadersRequest,
        ListGroupsRequest,
    )
    from kafka.protocol.api_header import ResponseClassRegistry
    from kafka.protocol.consumer import (
        JoinGroupRequest,
        LeaveGroupRequest,
        ListOffsetsRequest,
        OffsetCommitRequest,
        OffsetDeleteRequest,
        OffsetFetchRequest,
        SyncGroupRequest,
    )
    from kafka.protocol.metadata import FindCoordinatorRequest, MetadataRequest
    from kafka.protocol.producer import (
        AddOffsetsToTxnRequest,
        AddPartitionsToTxnRequest,
        EndTxnRequest,
        InitProducerIdRequest,
        TxnOffsetCommitRequest,
    )
    from kafka.protocol.sasl import SaslAuthenticateRequest, SaslHandshakeRequest
    from kafka.record.default_records import DefaultRecordBatch, DefaultRecordBatchBuilder

__all__ = [
    "AddOffsetsToTxnRequest",
    "AddPartitionsToTxnRequest",
    "AlterPartitionReassignmentsRequest",
    "DefaultRecordBatch",
    "DefaultRecordBatchBuilder",
    "DeleteGroupsRequest",
    "DeleteRecordsRequest",
    "DescribeGroupsRequest",
    "DescribeQuorumRequest",
    "ElectLeadersRequest",
    "EndTxnRequest",
    "FindCoordinatorRequest",
    "InitProducerIdRequest",
    "JoinGroupRequest",
    "LeaveGroupRequest",
    "ListGroupsRequest",
    "ListOffsetsRequest",
    "MetadataRequest",
    "OffsetCommitRequest",
    "OffsetDeleteRequest",
    "OffsetFetchRequest",
    "SaslAuthenticateRequest",
    "SaslHandshakeRequest",
    "ScramClient",
    "SyncGroupRequest",
    "TxnOffsetCommitRequest",
    "response_class",
]


def response_class(request: Any) -> Any:  # noqa: ANN401 (kafka-python's classes)
    header = SimpleNamespace(
        request_api_key=request.API_KEY, request_api_version=request.API_VERSION
    )
    return ResponseClassRegistry.get_response_class(header)
