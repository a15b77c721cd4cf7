"""The agent's proxy or an entrance before a small broker, all in this process on loopback."""

import asyncio
import json
import struct
from contextlib import suppress

import pytest

from fault_agent.proxy.server import Redirected
from harness.gateway.entrance import Entrance
from harness.gateway.framing import parse_request
from harness.gateway.partitions import partitions
from harness.provision.message_definitions import codec

PRODUCE, END_TXN = 0, 26
LOOPBACK, NODE = "127.0.0.1", 7
EPOCH = 5
"""The real leader epoch of every partition."""
UNKNOWN_TOPIC, UNKNOWN_TOPIC_ID = 3, 100
_LIMIT_S = 30


def sized(frame):
    return len(frame).to_bytes(4) + frame


def frame(api, version, number=1, client="app", /, **body):
    """Return a request with its size. `api` is a name or a key."""
    key = codec().definitions.keys.get(api, api)
    return sized(codec().encode_request(key, version, number, client, body))


def parsed(data):
    return parse_request(data[4:], codec())


def written(topic="t", index=0, acks=-1, *, producer=5, epoch=0, sequence=1, records=1):
    """Return the body of a Produce request. `topic` is a name or an id."""
    batch = struct.pack(">16xb26xqhii", 2, producer, epoch, sequence, records)
    data = [{"Index": index, "Records": batch}]
    return {"Acks": acks, "TopicData": [{"Name": topic, "TopicId": topic, "PartitionData": data}]}


def fetched(topic, index=0, epoch=-1):
    """Return the body of a Fetch request."""
    wanted = [{"Partition": index, "CurrentLeaderEpoch": epoch}]
    return {"Topics": [{"Topic": topic, "TopicId": topic, "Partitions": wanted}]}


def only_partition(message):
    ((_, _, partition),) = partitions(message)
    return partition


def id_of(topic):
    return topic.encode().ljust(16, b"#")[:16]


async def until(condition, poll_s=0.002):
    while not condition():
        await asyncio.sleep(poll_s)


async def read_frame(reader):
    return await reader.readexactly(int.from_bytes(await reader.readexactly(4)))


async def responses(reader, count=1):
    """Return the correlation ids of the next responses."""
    return [int.from_bytes((await read_frame(reader))[:4]) for _ in range(count)]


async def is_reset(reader):
    with pytest.raises(ConnectionResetError):
        await reader.read()
    return True


class FakeBroker:
    """In the mode `kafka` it responds, `mute` only reads, `deaf` reads nothing, and `echo` echoes.

    Attributes:
        topics: the number of replicas of each. A topic has three partitions.
        canned: the response to an API, by name.
        appended: the topic and the partition of each batch in the log.
        tokens: the frames that came without a header, as SASL's do after SaslHandshake v0.
    """

    def __init__(self, mode):
        self.mode, self.port, self.writers = mode, 0, []
        self.topics, self.canned = {"t": 3}, {}
        self.requests, self.appended, self.tokens = [], [], []

    async def serve(self, reader, writer):
        self.writers.append(writer)
        with suppress(OSError, asyncio.IncompleteReadError):
            while self.mode in ("kafka", "mute"):
                request = parse_request(await read_frame(reader), codec())
                self.requests.append(request)
                response = self._respond(request)
                if self.mode == "kafka" and request.body.get("Acks") != 0:
                    writer.write(sized(request.encode_response(response)))
                for _ in range(self._token_count(request, response)):
                    self.tokens.append(await read_frame(reader))
                    writer.write(sized(b"re:" + self.tokens[-1]))
            while self.mode == "echo" and (data := await reader.read(999)):
                writer.write(data)
        if self.mode != "deaf":
            writer.close()

    def _token_count(self, request, response):
        if (request.api, request.version) != ("SaslHandshake", 0) or response.get("ErrorCode"):
            return 0
        return 2 if request.body["Mechanism"].startswith("SCRAM") else 1

    def _respond(self, request):
        if request.api in self.canned:
            return self.canned[request.api]
        own = {"NodeId": NODE, "Host": LOOPBACK, "Port": self.port}
        match request.api:
            case "Metadata":
                return {"Brokers": [own], "Topics": [self._describe(t) for t in self.topics]}
            case "FindCoordinator":
                return own
            case "Produce" | "Fetch":
                return {"Responses": [self._result(request, *p) for p in partitions(request.body)]}
        return {}

    def _describe(self, topic):
        nodes = list(range(NODE, NODE + self.topics[topic]))
        state = {"LeaderId": NODE, "LeaderEpoch": EPOCH, "ReplicaNodes": nodes, "IsrNodes": nodes}
        described = [{"PartitionIndex": index, **state} for index in range(3)]
        return {"Name": topic, "TopicId": id_of(topic), "Partitions": described}

    def _result(self, request, topic, index, _partition):
        name = next((each for each in self.topics if topic in (each, id_of(each))), None)
        result = {"Index": index, "PartitionIndex": index}
        if name is None or index not in range(3):
            is_by_id = name is None and isinstance(topic, bytes)
            result["ErrorCode"] = UNKNOWN_TOPIC_ID if is_by_id else UNKNOWN_TOPIC
        elif request.api == "Produce":
            result["BaseOffset"] = self.appended.count((name, index))
            self.appended.append((name, index))
        else:
            result["Records"] = f"of {name}".encode()
        names = dict.fromkeys(("Name", "Topic", "TopicId"), topic)
        return names | {"PartitionResponses": [result], "Partitions": [result]}


class Client:
    def __init__(self, reader, writer):
        self.reader, self.writer = reader, writer

    def send(self, api, version, **body):
        self.writer.write(data := frame(api, version, **body))
        return parsed(data)

    async def receive(self, request):
        return request.decode_response(await read_frame(self.reader))

    async def call(self, api, version, **body):
        return await self.receive(self.send(api, version, **body))


class Bench:
    """`ports` has the port of each alias. It also implements `harness.core.cluster.Entrance`."""

    def __init__(self, broker, front, options):
        self.broker, self._writers, self._loop = broker, [], asyncio.get_running_loop()
        self._is_agent = front == "agent"
        if self._is_agent:
            self.proxy = Redirected(codec(), lambda _: None, LOOPBACK)
            self.ports = [self.proxy.listen(1, broker.port, "a")["proxy_port"]]
        else:
            self.proxy = Entrance(codec(), {NODE: (LOOPBACK, broker.port)}, self._dial, **options)
            self.ports = [port for *_, port in self.proxy.listen()["listeners"]]

    @property
    def seen(self):
        """The correlation ids of the requests that the broker got."""
        return [request.correlation_id for request in self.broker.requests]

    async def _dial(self, end, _node, address):
        assert address == (LOOPBACK, self.broker.port)
        await self._loop.create_connection(lambda: end, *address)

    async def connect(self, *requests, port=None, tls=None):
        reader, writer = await asyncio.open_connection(LOOPBACK, port or self.ports[0], ssl=tls)
        self._writers.append(writer)
        writer.write(b"".join(requests))
        return reader, writer

    async def client(self, alias=0):
        return Client(*await self.connect(port=self.ports[alias]))

    def arm(self, effect, **settings):
        place = (1, self.broker.port, NODE) if self._is_agent else ()
        self.proxy.arm("r", {"effect": effect, **settings}, *place)
        return self.proxy.shared.rules["r"]

    def ask(self, command, **arguments):
        """Call it from another thread."""

        async def answer():
            return json.dumps(getattr(self.proxy, command)(**json.loads(json.dumps(arguments))))

        return json.loads(asyncio.run_coroutine_threadsafe(answer(), self._loop).result(_LIMIT_S))

    async def close(self):
        """The warning about an unclosed writer would fail an unrelated test."""
        if self._is_agent:
            self.proxy.unlisten(1, self.broker.port, "a")
        else:
            self.proxy.close()
        for writer in (*self._writers, *self.broker.writers):
            # In Python 3.11.2, a TLS transport that was closed twice cannot be aborted.
            with suppress(AttributeError):
                writer.transport.abort()
            with suppress(OSError):
                await writer.wait_closed()


def run(test, mode="kafka", front="agent", broker_tls=None, **options):
    """Await `test(bench)`. `front` is `agent`, or `entrance` with the `options` of that class."""

    async def main():
        broker, errors = FakeBroker(mode), []
        asyncio.get_running_loop().set_exception_handler(lambda _, error: errors.append(error))
        async with await asyncio.start_server(broker.serve, LOOPBACK, 0, ssl=broker_tls) as server:
            broker.port = server.sockets[0].getsockname()[1]
            bench = Bench(broker, front, options)
            try:
                await asyncio.wait_for(test(bench), _LIMIT_S)
            finally:
                await bench.close()
            await asyncio.wait_for(until(lambda: len(asyncio.all_tasks()) <= 2), _LIMIT_S)
            await asyncio.wait_for(until(lambda: not bench.proxy.shared.connections), _LIMIT_S)
        assert errors == []

    asyncio.run(main())
