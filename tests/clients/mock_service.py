"""A broker on loopback with topics and groups but no records, and services that differ from it."""

import socket
import socketserver
import threading
import uuid
from contextlib import suppress
from dataclasses import dataclass, field

from harness.provision.message_definitions import codec
from harness.security.access import Access

UNKNOWN_TOPIC, ALREADY_EXISTS, INVALID_FACTOR, INVALID_CONFIG, POLICY = 3, 36, 38, 40, 44
ALL_RIGHTS = 0xFFF


@dataclass
class Topic:
    partitions: int = 1
    config: dict[str, str] = field(default_factory=dict)
    id: bytes = field(default_factory=lambda: uuid.uuid4().bytes)


class _Connection(socketserver.StreamRequestHandler):
    def handle(self):
        service = self.server.service
        service.connections.append(self.request)
        with suppress(OSError):
            while frame := self.rfile.read(int.from_bytes(self.rfile.read(4))):
                key, version = int.from_bytes(frame[:2]), int.from_bytes(frame[2:4])
                api, request = codec().definitions.names[key], codec().decode_request(frame)
                if api not in service.versions:
                    return
                with service.lock:
                    service.requests.append((api, request))
                    body = getattr(service, api, lambda _: {})(request)
                response = codec().encode_response(key, version, int.from_bytes(frame[4:8]), body)
                self.wfile.write(len(response).to_bytes(4) + response)


class MockService:
    """It behaves as Kafka. A method with the name of an API takes a request, and responds.

    Attributes:
        versions: the newest version of each API that it offers.
        offsets: by group and topic, the offset and metadata of partition 0.
    """

    versions = {  # noqa: RUF012 (subclasses replace it)
        "ApiVersions": 4,
        "Metadata": 12,
        "CreateTopics": 4,
        "DeleteTopics": 3,
        "Heartbeat": 1,
        "DescribeConfigs": 2,
        "DescribeCluster": 0,
        "FindCoordinator": 2,
        "OffsetCommit": 2,
        "OffsetFetch": 3,
        "ListGroups": 2,
        "DescribeGroups": 3,
        "DeleteGroups": 1,
        "EndTxn": 1,
    }

    def __init__(self):
        self.topics, self.offsets, self.requests, self.connections = {}, {}, [], []
        self.lock, self.leader = threading.Lock(), 1
        self._server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), _Connection)
        self._server.service, self._server.daemon_threads = self, True
        self.host, self.port = self._server.server_address
        self.access = Access(f"{self.host}:{self.port}")
        threading.Thread(target=self._server.serve_forever, args=(0.01,), daemon=True).start()

    def close(self):
        self._server.shutdown()
        self._server.server_close()
        for connection in self.connections:
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    @property
    def listings(self):
        """The number of requests for all topics."""
        return sum(api == "Metadata" and body["Topics"] is None for api, body in self.requests)

    def refusal(self, topic, config):
        """Return the error code for a new topic, or 0."""
        return 0

    def stored(self, topic, config):
        return Topic(topic["NumPartitions"], config)

    def ApiVersions(self, _):
        keys = codec().definitions.keys
        return {"ApiKeys": [{"ApiKey": keys[n], "MaxVersion": v} for n, v in self.versions.items()]}

    def Metadata(self, request):
        names = self.topics if request["Topics"] is None else [t["Name"] for t in request["Topics"]]
        return {
            "Brokers": [{"NodeId": 1, "Host": self.host, "Port": self.port}],
            "ClusterId": None,
            "ControllerId": 1,
            "Topics": [self.described(name) for name in names],
        }

    def described(self, name):
        entry = {"Name": name, "TopicAuthorizedOperations": ALL_RIGHTS}
        if name not in self.topics:
            return entry | {"ErrorCode": UNKNOWN_TOPIC}
        state = {"LeaderId": self.leader, "ReplicaNodes": [1], "IsrNodes": [1]}
        partitions = [{"PartitionIndex": n, **state} for n in range(self.topics[name].partitions)]
        return entry | {"TopicId": self.topics[name].id, "Partitions": partitions}

    def CreateTopics(self, request):
        results = []
        for topic in request["Topics"]:
            name, config = topic["Name"], {c["Name"]: c["Value"] for c in topic["Configs"]}
            code = ALREADY_EXISTS if name in self.topics else self.refusal(topic, config)
            if not (code or request["validateOnly"]):
                self.topics[name] = self.stored(topic, config)
            results.append({"Name": name, "ErrorCode": code, "ErrorMessage": "Not in this plan"})
        return {"Topics": results}

    def DeleteTopics(self, request):
        results = []
        for name in request["TopicNames"]:
            results.append({"Name": name, "ErrorCode": UNKNOWN_TOPIC * (name not in self.topics)})
            for by_topic in (self.topics, *self.offsets.values()):
                by_topic.pop(name, None)
        return {"Responses": results}

    def DescribeConfigs(self, request):
        def result(resource):
            config = self.topics.get(resource["ResourceName"], Topic()).config
            entries = [{"Name": k, "Value": v, "ConfigSource": 1} for k, v in config.items()]
            return {**resource, "Configs": entries}

        return {"Results": list(map(result, request["Resources"]))}

    def FindCoordinator(self, _):
        return {"NodeId": 1, "Host": self.host, "Port": self.port}

    def OffsetCommit(self, request):
        results = []
        for topic in request["Topics"]:
            name, (partition,) = topic["Name"], topic["Partitions"]
            if name in self.topics:
                offset = partition["CommittedOffset"], partition["CommittedMetadata"]
                self.offsets.setdefault(request["GroupId"], {})[name] = offset
            code = UNKNOWN_TOPIC * (name not in self.topics)
            results.append({"Name": name, "Partitions": [{"ErrorCode": code}]})
        return {"Topics": results}

    def OffsetFetch(self, request):
        return {
            "Topics": [
                {"Name": name, "Partitions": [{"CommittedOffset": offset, "Metadata": text}]}
                for name, (offset, text) in self.offsets.get(request["GroupId"], {}).items()
            ]
        }

    def ListGroups(self, _):
        return {"Groups": [{"GroupId": name} for name in self.offsets]}

    def DescribeGroups(self, request):
        return {"Groups": [{"GroupId": name, "GroupState": "Empty"} for name in request["Groups"]]}

    def DeleteGroups(self, request):
        for name in request["GroupsNames"]:
            self.offsets.pop(name, None)
        return {"Results": [{"GroupId": name} for name in request["GroupsNames"]]}


class LikeRedpanda(MockService):
    """It accepts two settings without describing them, and reports rights only on real topics."""

    def stored(self, topic, config):
        ignored = ("min.insync.replicas", "unclean.leader.election.enable")
        return super().stored(topic, {key: config[key] for key in config if key not in ignored})

    def described(self, name):
        entry = super().described(name)
        return entry if name in self.topics else {"Name": name, "ErrorCode": UNKNOWN_TOPIC}


class LikeEventHubs(MockService):
    """It limits the retention, and has no transactions, DeleteGroups or validate_only."""

    versions = {  # noqa: RUF012 (never changed)
        api: version
        for api, version in MockService.versions.items()
        if api not in ("EndTxn", "DeleteGroups")
    }
    retention_ms = 86_400_000

    def refusal(self, topic, config):
        return POLICY * (config.get("retention.ms") == "-1")

    def stored(self, topic, config):
        return super().stored(topic, {"retention.ms": str(self.retention_ms)} | config)

    def CreateTopics(self, request):
        return super().CreateTopics(request | {"validateOnly": False})


class LikeFreeTier(MockService):
    """It permits two partitions, and replaces the retention without an error."""

    imposed = {"retention.ms": "259200000"}  # noqa: RUF012 (never changed)

    def refusal(self, topic, config):
        return POLICY * (topic["NumPartitions"] > 2)

    def stored(self, topic, config):
        return super().stored(topic, config | self.imposed)


class WithFixedReplication(MockService):
    """It refuses any setting about replicas."""

    def refusal(self, topic, config):
        if "min.insync.replicas" in config:
            return INVALID_CONFIG
        return INVALID_FACTOR * (topic["ReplicationFactor"] != -1)
