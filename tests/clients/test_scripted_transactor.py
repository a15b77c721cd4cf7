"""The scripted transactor against librdkafka's mock cluster."""

from dataclasses import replace

from harness.history.seal import seal
from tests.clients.mock_kafka import mock_run
from tests.clients.test_scripted_producer import order, reply
from tests.clients.test_transactor import SENDING


def test_a_transaction_spans_commands_and_its_reply_lists_its_records(tmp_path):
    commands = [
        {"do": "send", "count": 2},
        {"do": "send", "count": 1},
        {"do": "end", "ending": "commit"},
        {"do": "send", "count": 2},
        {"do": "end", "ending": "abort"},
        {"do": "send", "count": 1},
    ]
    with mock_run(tmp_path) as run:
        client = run.start(replace(SENDING, module="workloads.clients.scripted_transactor"))
        for number, command in enumerate(commands):
            order(client, order=number, **command)
        replies = [reply(client, number) for number in range(len(commands))]
        assert client.stop() == 0
        seal(run.folder)

        assert [each["acked"] for each in replies if "acked" in each] == [2, 1, 2, 1]
        assert [value for value, *_ in replies[2]["ok"]] == [0, 1, 2]
        assert [value for value, *_ in replies[4]["fail"]] == [3, 4]
        assert [row["type"] for row in run.rows("txn")] == ["ok", "fail", "fail"]
