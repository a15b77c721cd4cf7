"""A request for all topics reaches the broker as one for the topics of the run."""

from uuid import uuid4

import pytest

from harness.gateway.framing import Request
from harness.gateway.listing import names_for
from harness.provision.message_definitions import codec


def request_of(api, version, **body):
    header = codec().definitions.keys[api], version, 1, "client"
    return Request(*header, codec().encode_request(*header, body), codec())


def sent(names, request):
    body = codec().decode_request(request.frame)
    names.to_broker(request, body)
    return request.with_body(body).body


@pytest.fixture
def prefix():
    return f"{uuid4().hex}-"


@pytest.mark.parametrize("version", [4, 9, 12])
def test_a_listing_asks_for_what_any_entrance_has_named_and_creates_nothing(prefix, version):
    own, program = (
        names_for(prefix, ["rates"], is_restricted=is_restricted, lists_own=True)
        for is_restricted in (False, True)
    )
    sent(own, request_of("CreateTopics", 4, Topics=[{"Name": "orders"}]))
    named = [{"Name": name} for name in ("retry", "__consumer_offsets")]
    sent(program, request_of("Metadata", 9, Topics=named))

    body = sent(own, request_of("Metadata", version, Topics=None, AllowAutoTopicCreation=True))

    assert [each["Name"] for each in body["Topics"]] == [
        f"{prefix}orders",
        "rates",
        f"{prefix}retry",
    ]
    assert not body["AllowAutoTopicCreation"]


@pytest.mark.parametrize(("asked", "shown"), [(None, ["a", "new"]), ([], ["a", "gone", "new"])])
def test_only_a_listing_leaves_out_the_topics_that_do_not_exist(prefix, asked, shown):
    codes = {"a": 0, "gone": 3, "new": 5}
    body = {"Topics": [{"Name": prefix + name, "ErrorCode": codes[name]} for name in codes]}

    names = names_for(prefix, (), is_restricted=False, lists_own=True)
    names.to_client(request_of("Metadata", 9, Topics=asked), body)

    assert [each["Name"] for each in body["Topics"]] == shown


@pytest.mark.parametrize(("version", "lists_own"), [(3, True), (9, False)])
def test_a_request_that_cannot_be_narrowed_is_passed_on(prefix, version, lists_own):
    names = names_for(prefix, ["rates"], is_restricted=False, lists_own=lists_own)

    assert sent(names, request_of("Metadata", version, Topics=None))["Topics"] is None
