"""Groups that are not those of consumers, as kafka-python receives them."""

import struct

import pytest

from harness.cluster.protocol.kafka_python import _description

URL = b"http://127.0.0.1:8083/"
OF_A_WORKER = struct.pack(">hh", 2, len(URL)) + URL + struct.pack(">qi", 0, -1)
OF_A_CONSUMER = struct.pack(">hih6siii", 0, 1, 6, b"orders", 1, 3, -1)


def client_with(protocol_type, metadata, assignment):
    """Return the real admin client, whose request is replaced by its response."""
    from kafka import KafkaAdminClient
    from kafka.protocol.admin import DescribeGroupsResponse

    group = DescribeGroupsResponse.DescribedGroup
    member = group.DescribedGroupMember(
        member_id="m", member_metadata=metadata, member_assignment=assignment
    )
    response = DescribeGroupsResponse(
        groups=[group(group_id="g", protocol_type=protocol_type, members=[member])], version=5
    )
    client = KafkaAdminClient.__new__(KafkaAdminClient)
    client.describe_groups = lambda _: client._describe_groups_process_response(response)
    return client


def test_a_worker_of_connect_is_a_member_although_kafka_python_cannot_decode_it():
    with pytest.raises(ValueError, match="underrun"):
        client_with("connect", OF_A_WORKER, OF_A_WORKER).describe_groups(["g"])

    (member,) = _description(client_with("connect", OF_A_WORKER, OF_A_WORKER), "g")["members"]

    assert (member["member_id"], bool(member["member_assignment"])) == ("m", False)


def test_a_consumer_keeps_its_assignment():
    (member,) = _description(client_with("consumer", b"", OF_A_CONSUMER), "g")["members"]

    assert member["member_assignment"]["assigned_partitions"] == [
        {"topic": "orders", "partitions": [3]}
    ]
