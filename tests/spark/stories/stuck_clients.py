"""Clients without progress, and what leaves that undecided."""

from tests.node_logs import CLOCK, LOAD_FAILS, server_log, trace
from tests.spark.ops import TOPIC
from tests.spark.run_events import Fault, journals, ns
from tests.spark.stories.causes import FORBIDDEN, UNDECIDED
from tests.spark.stories.machine import STALLED, stall
from tests.spark.story import Story, row

WHY = "once its timeouts have expired on a healthy cluster, a client must work again"
STACKS = "clients/process-1.stacks"
LATE = {
    "node": 1,
    "at_ns": ns(95),
    "what": "held EndTxn request",
    "effect": "hold",
    "api": "EndTxn",
    "client_id": "transactor-1",
    "held_ns": ns(91),
    "delivered_ns": ns(95),
}


def stuck(**changes):
    line = {
        "time_ns": ns(200),
        "process": 1,
        "topic": TOPIC,
        "task": "poll",
        "since_ns": ns(150),
        "waited_s": 40.0,
        "limit_s": 40.0,
        "stacks": STACKS,
    }
    return {"stuck-clients.jsonl": [line | changes]}


def failed_load(at_s):
    log = server_log((at_s, LOAD_FAILS + trace("java.io.IOException: odd")))
    return journals() | {"samples.jsonl": CLOCK, "cluster/broker-1/server.log": log}


def wiped(at_s):
    return journals(Fault("disk_wipe", at_s, at_s + 5, traits={"destroys_data": True}))


def returned(at_s, kind):
    hit = {
        "node": 1,
        "at_ns": ns(at_s),
        "what": "error",
        "effect": "sweep",
        "api": "Fetch",
        "client_id": "consumer-1",
        "hit_ns": ns(at_s),
        "delivered_ns": ns(at_s),
        "kind": kind,
        "error": "TOPIC_AUTHORIZATION_FAILED",
        "is_performed": False,
    }
    return journals(Fault("error_sweep", 90, 150, traits={"hits_requests": True}, hits=(hit,)))


def held(*hits):
    fault = Fault("request_hold", 90, 95, traits={"cuts_clients": True}, hits=hits)
    return journals(fault)


STORIES = (
    Story(
        title="a consumer that receives nothing from two partitions is stuck",
        why=WHY,
        files=stuck(partitions=[1, 2]),
        finds=[
            row(
                "client-stuck",
                "poll",
                partition=1,
                process=1,
                at_s=200,
                task="poll",
                partitions="1,2",
                since_ns=str(ns(150)),
                waited_s="40.0",
                limit_s="40.0",
                stacks=STACKS,
            )
        ],
        reasons=["client-stuck was found 1 time"],
    ),
    Story(title="no client is stuck", why=WHY, files={"stuck-clients.jsonl": []}),
    *(
        Story(
            title=f"a client without progress {what}",
            why=WHY,
            files=files,
            finds=None,
            kinds={"client-stuck": [kind]},
            rulings={"client-stuck": ruling},
        )
        for what, kind, ruling, files in (
            ("had time left", "unfinished", UNDECIDED, stuck(waited_s=39.0)),
            ("got no CPU", "starved", UNDECIDED, stuck(cpu_wait_share=0.8)),
            ("got enough CPU", "poll", FORBIDDEN, stuck(cpu_wait_share=0.6)),
            (
                "was on a stalled machine",
                "poll",
                STALLED,
                stuck() | {"machine.jsonl": [stall(170, 195)]},
            ),
            ("was one of many", "starved", UNDECIDED, stuck(peers_share=0.4)),
            (
                "had working peers on a stalled machine",
                "poll",
                FORBIDDEN,
                stuck(peers_share=0.5) | {"machine.jsonl": [stall(170, 195)]},
            ),
            ("had lost one broker", "broker-down", FORBIDDEN, stuck(beside="broker-down")),
            (
                "had lost one partition",
                "partition-offline",
                FORBIDDEN,
                stuck(beside="partition-offline"),
            ),
            (
                "was on a machine that stalled earlier",
                "poll",
                FORBIDDEN,
                stuck() | {"machine.jsonl": [stall(100, 140)]},
            ),
            ("followed a failed load", "broker-failed", UNDECIDED, stuck() | failed_load(100)),
            ("preceded a failed load", "poll", FORBIDDEN, stuck() | failed_load(210)),
            ("followed a loss of data", "damaged", UNDECIDED, stuck() | wiped(100)),
            ("preceded a loss of data", "poll", FORBIDDEN, stuck() | wiped(210)),
            ("had got a fatal error", "injected", UNDECIDED, stuck() | returned(149, "fatal")),
            ("had got a retriable error", "poll", FORBIDDEN, stuck() | returned(149, "retriable")),
            ("had survived a fatal error", "poll", FORBIDDEN, stuck() | returned(100, "fatal")),
            (
                "committed no transaction",
                "transaction",
                FORBIDDEN,
                stuck(task="transaction") | held(),
            ),
            (
                "committed no transaction after a late request",
                "late",
                UNDECIDED,
                stuck(task="transaction") | held(LATE),
            ),
            ("polled nothing after a late request", "poll", FORBIDDEN, stuck() | held(LATE)),
        )
    ),
)
