"""Every name and every address in Kafka's definitions is handled, or was reviewed as harmless.

If a new release of the definitions fails a test here, decide what its new field holds. Add a name
to `names.KINDS`, a broker's address to `view.WITH_BROKERS`, and anything else to a list below.
"""

import json

import pytest

from harness.gateway.names import FOR_PROGRAMS, Names, kind_of
from harness.gateway.view import WITH_BROKERS, View
from harness.provision.message_definitions import codec, definitions_file
from tests.unit.harness.gateway.bench import LOOPBACK, frame, parsed
from tests.unit.harness.gateway.samples import SIDES, every_version, leaves, sample, values_at

PREFIX, TOPIC, GROUP = "run-", 2, 32
HARMLESS = {
    # Members, clients and their protocols. A member exists only within its group.
    "MemberId", "InstanceId", "GroupInstanceId", "ClientId", "ClientHost", "ClientInstanceId",
    "ClientSoftwareName", "ClientSoftwareVersion", "ClientTags.Key", "ClientTags.Value",
    "JoinGroup.Leader", "ProtocolType", "ProtocolName", "ProtocolData", "Protocols.Name",
    "AssignorName", "ServerAssignor", "RequestedMetrics", "Mechanism", "Mechanisms",
    # The cluster.
    "ClusterId", "Rack", "RackId", "ReplicaDirectoryId", "FinalizedFeatures.Name",
    "SupportedFeatures.Name",
    # States and types.
    "GroupState", "GroupType", "StatesFilter", "TypesFilter", "TransactionState", "StateFilters",
    "UnknownStateFilters",
    # Settings.
    "Configs.Name", "Configs.Value", "Configs.Documentation", "ConfigurationKeys", "Synonyms.Name",
    "Synonyms.Value", "TopicConfigs.Key", "TopicConfigs.Value",
    # Free text, which no client uses as a name.
    "ErrorMessage", "AcknowledgeErrorMessage", "BatchIndexErrorMessage", "StatusDetail", "Reason",
    "CommittedMetadata", "Partitions.Metadata",
    # The inside of a Kafka Streams application.
    "ProcessId", "SubtopologyId", "Stores", "Successors", "Nodes.Name", "Processor.Name",
    "Source.Name", "UserEndpoint.Host",
}  # fmt: skip
"""A field's name, alone or after that of its structure or its API."""
NOT_OF_BROKERS = {
    "ClientHost": "a member's own address",
    "UserEndpoint.Host": "that of a Kafka Streams application",
    "Acls.Host": "a pattern in an ACL",
    "MatchingAcls.Host": "the same",
    "Listeners.Host": "a controller's, which DescribeQuorum only reports",
}


def is_listed(listed, api, path):
    return path[-1] in listed or ".".join((api, *path)[-2:]) in listed


def is_address(api, path):
    """FindCoordinator had a single address until version 4."""
    return api in WITH_BROKERS and path in ((WITH_BROKERS[api], "Host"), ("Host",))


def messages(api, side):
    definitions = codec().definitions
    key = definitions.keys[api]
    return [(v, definitions.message(key, v, side)) for v in definitions.versions(key)]


def named(api, message):
    """Return the fields that must be renamed, whatever `kind_of` knows of them."""
    return {
        path: field
        for path, field in leaves(message)
        if field.type in ("string", "uuid")
        and not (is_listed(HARMLESS, api, path) or is_address(api, path))
    }


def with_resources(message, resource_type):
    for path in (("Resources",), ("Results",), ("Responses",)):
        for resource in values_at(message, path):
            if isinstance(resource, dict) and "ResourceType" in resource:
                resource["ResourceType"] = resource_type
    return message


def through(api, version, body, *, is_prefixed=True):
    """Return the body that the broker gets, and a function that translates its response."""
    names = Names(PREFIX, (), is_restricted=True) if is_prefixed else None
    view = View(codec=codec(), brokers={}, listener=lambda _: (LOOPBACK, 4711), names=names)
    request = parsed(frame(api, version, **body))
    ((sent, restore),) = view.changes(request, (1, 0))
    return sent.body, lambda body: request.decode_response(restore(sent.encode_response(body)))


@pytest.mark.parametrize("api", sorted(FOR_PROGRAMS))
def test_each_text_or_id_is_renamed_or_an_address_or_harmless(api):
    for side in SIDES:
        for version, message in messages(api, side):
            renamed = {path for path, field in leaves(message) if kind_of(api, field)}
            assert renamed == named(api, message).keys(), (side, version)


def test_each_reviewed_field_exists():
    names = codec().definitions.names
    known = {
        name
        for key, version in every_version()
        for side in SIDES
        for path, _ in leaves(codec().definitions.message(key, version, side))
        for name in (path[-1], ".".join((names[key], *path)[-2:]))
    }

    assert {*HARMLESS, *NOT_OF_BROKERS} - known == set()


@pytest.mark.parametrize("api", sorted(FOR_PROGRAMS))
@pytest.mark.parametrize("resource_type", [TOPIC, GROUP])
def test_the_broker_gets_only_names_with_the_prefix_and_no_foreign_id(api, resource_type):
    for version, message in messages(api, "request"):
        body = with_resources(sample(message), resource_type)

        sent, _ = through(api, version, body)

        fields = named(api, message)
        for path, field in leaves(message):
            (before,), (after,) = values_at(body, path), values_at(sent, path)
            if path not in fields:
                assert after == before, (version, path)
            elif field.type == "string":
                assert after in (f"{PREFIX}text", f"{PREFIX}(?:text)"), (version, path)
            # The response to Metadata is filtered, and a heartbeat only confirms an assignment.
            elif api not in ("Metadata", "ConsumerGroupHeartbeat"):
                assert after != before, (version, path)


@pytest.mark.parametrize("api", sorted(FOR_PROGRAMS))
@pytest.mark.parametrize("resource_type", [TOPIC, GROUP])
def test_a_client_sees_its_own_names_without_the_prefix_and_no_others(api, resource_type):
    for version, message in messages(api, "response"):
        # A pattern is that of a member of the client's own group.
        paths = [
            path
            for path, field in named(api, message).items()
            if field.type == "string" and kind_of(api, field) != "pattern"
        ]
        _, translate = through(api, version, {})

        for foreign in (None, *paths):
            texts = dict.fromkeys(paths, f"{PREFIX}own") | {foreign: "foreign"}
            body = sample(message, lambda _, path, texts=texts: texts.get(path, "text"))
            shown = translate(with_resources(body, resource_type))

            assert "foreign" not in repr(shown), (version, foreign)
            assert PREFIX not in repr(shown), (version, foreign)
            assert foreign or all(values_at(shown, path) == ["own"] for path in paths), version


def test_each_host_in_a_response_of_a_broker_is_rewritten_or_not_of_a_broker():
    served = {
        codec().definitions.names[each["apiKey"]]
        for each in json.loads(definitions_file().read_bytes())
        if {"broker", "zkBroker"} & set(each.get("listeners", ()))
    }
    rewritten = set()

    for api in sorted(served):
        for version, message in messages(api, "response"):
            for path, _ in leaves(message):
                if "host" in path[-1].lower() and not is_listed(NOT_OF_BROKERS, api, path):
                    _, translate = through(api, version, {}, is_prefixed=False)
                    (shown,) = values_at(translate(sample(message)), path[:-1])
                    assert (shown[path[-1]], shown["Port"]) == (LOOPBACK, 4711), (api, version)
                    rewritten.add(api)

    assert served >= FOR_PROGRAMS
    assert rewritten == WITH_BROKERS.keys()
