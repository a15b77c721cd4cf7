"""The codec of Kafka's messages. kafka-python reads them too, as an independent check."""

import pytest

from harness.core.errors import EnvironmentBroken
from harness.core.kafka.apis import API_NAMES
from harness.gateway.codec import Undecodable
from harness.provision import message_definitions
from harness.provision.message_definitions import codec
from tests.unit.harness.gateway.samples import every_version, sample


def test_every_version_of_every_message_is_decoded_as_it_was_encoded():
    for key, version in every_version():
        request, response = (
            sample(codec().definitions.message(key, version, side))
            for side in ("request", "response")
        )

        sent = codec().encode_request(key, version, 7, "app", request)
        returned = codec().encode_response(key, version, 7, response)

        assert codec().decode_request(sent) == request
        assert codec().decode_response(key, version, returned) == response
        assert codec().decode_request(codec().encode_request(key, version, 7, None, {})) is not None


def test_the_versions_of_old_brokers_are_known_but_no_unstable_one():
    definitions = codec().definitions

    assert definitions.versions(definitions.keys["Produce"]) == range(14)
    assert definitions.versions(definitions.keys["InitProducerId"]) == range(6)
    assert definitions.versions(definitions.keys["ShareFetch"]) == range(1, 3)
    assert [definitions.names[key] for key in range(len(API_NAMES))] == list(API_NAMES)


@pytest.mark.filterwarnings("ignore::DeprecationWarning")  # of the import
def test_another_library_encodes_a_response_in_the_same_way():
    from kafka.protocol import consumer, metadata, producer

    modules, compared = (consumer, metadata, producer), 0
    for key, version in every_version():
        name = f"{codec().definitions.names[key]}Response"
        message = codec().definitions.message(key, version, "response")
        for other in filter(None, (getattr(module, name, None) for module in modules)):
            # With an error, that response has version 0.
            if other.min_version <= version <= other.max_version and name != "ApiVersionsResponse":
                body = codec().encode_response(key, version, 7, sample(message))
                decoded = other.decode(body[4 + message.is_flexible :], version=version)
                decoded._header = None
                assert decoded.encode(version=version) == body[4 + message.is_flexible :], name
                compared += 1

    assert compared > 100


@pytest.mark.parametrize("version", [7, 13])
def test_a_truncated_frame_is_rejected(version):
    body = sample(codec().definitions.message(0, version, "request"))
    frame = codec().encode_request(0, version, 7, "app", body)

    for length in range(len(frame)):
        with pytest.raises(Undecodable):
            codec().decode_request(frame[:length])


def test_an_unknown_version_is_rejected():
    with pytest.raises(Undecodable, match="A response of Produce v99 has no known definition"):
        codec().decode_response(0, 99, bytes(40))


def test_a_jar_with_another_checksum_is_not_read(tmp_path, monkeypatch):
    monkeypatch.setattr(message_definitions, "cache_folder", lambda: tmp_path)
    (tmp_path / "kafka-clients-4.4.0.jar").write_text("a proxy's error page")

    with pytest.raises(EnvironmentBroken, match=r"checksum .* copy kafka-clients-4\.4\.0\.jar"):
        message_definitions.definitions_file.__wrapped__()
