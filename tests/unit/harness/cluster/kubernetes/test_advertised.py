"""The gateway replaces the brokers' addresses in responses, and never a record's bytes."""

import struct

import pytest

from harness.cluster.kubernetes.advertised import Readdresser
from tests.metadata import varint

THEIRS, LOCAL = ("kafka-0.kafka.svc", 9092), ("127.0.0.1", 40000)
PRODUCE, FETCH, METADATA, FIND_COORDINATOR = 0, 1, 3, 10


def broker(address, *, is_flexible=True):
    """Node 7, without a rack."""
    host, port = address[0].encode(), struct.pack(">i", address[1])
    if is_flexible:
        return struct.pack(">i", 7) + varint(len(host) + 1) + host + port + b"\0\0"
    return struct.pack(">ih", 7, len(host)) + host + port + b"\xff\xff"


def metadata(address, version):
    if version >= 9:
        return bytes(4 + 1 + 4) + varint(2) + broker(address) + b"topics"
    return bytes(4 + 4) + struct.pack(">i", 1) + broker(address, is_flexible=False) + b"topics"


def with_new_leader(body, address):
    leaders = varint(2) + broker(address)
    return body + varint(1) + varint(0) + varint(len(leaders)) + leaders


@pytest.fixture
def gateway():
    readdresser = Readdresser({7: LOCAL})
    readdresser.apply(METADATA, 12, metadata(THEIRS, 12))
    return readdresser


@pytest.mark.parametrize("version", [4, 12])
def test_metadata_names_the_gateway(version):
    changed = Readdresser({7: LOCAL}).apply(METADATA, version, metadata(THEIRS, version))

    assert changed == metadata(LOCAL, version)


def test_a_coordinator_is_at_the_gateway(gateway):
    assert gateway.apply(FIND_COORDINATOR, 4, b"group" + broker(THEIRS)) == b"group" + broker(LOCAL)


@pytest.mark.parametrize(("api", "version"), [(PRODUCE, 10), (FETCH, 16)])
def test_a_new_leader_is_at_the_gateway(gateway, api, version):
    body = b"records " + broker(THEIRS) + b" more"

    changed = gateway.apply(api, version, with_new_leader(body, THEIRS))

    assert changed == with_new_leader(body, LOCAL)


@pytest.mark.parametrize("version", [12, 16])
def test_a_record_that_looks_like_a_broker_is_unchanged(gateway, version):
    # The last bytes are the empty tagged fields of the partition, the topic and the response.
    response = with_new_leader(b"records", THEIRS) + bytes(3)

    assert gateway.apply(FETCH, version, response) == response
