"""Which member of a consumer group owned a partition."""

from dataclasses import replace

from tests.spark.group_story import SEEDS, Outage, at, ns
from tests.spark.ownership_reference import Restart, Tenure, generated, ownership_story, violation
from tests.spark.story import Row, row

OLD, NEW = Tenure(200, 100, 110), Tenure(201, 108, 120)
LEAVING = replace(OLD, ended_by="exit")
PAUSE, KILL = (Outage(name, 101, 107) for name in ("broker_pause", "broker_kill"))
RESTART = Restart(200, 201, at_s=110)
REFUSED = at(111, 200, "instance-fenced", "FENCED_INSTANCE_ID")


def overlap(kind: str) -> Row:
    return violation("double-owner", kind, 201, 108, after_process=200, until_ns=ns(110))


def refusal(kind: str) -> Row:
    return violation("static-reassignment", kind, 200, 111, error="FENCED_INSTANCE_ID")


# fmt: off
STORIES = (
    ownership_story(
        "a group without assignments tests no kind of member",
        membership={"static": True, "mixed": True, "freezes": True},
        reasons=[
            "No member of the group recorded", "No static member restarted",
            "The group never replaced a frozen", "The coordinator never reported a KIP-848",
        ],
    ),
    ownership_story(
        "a partition passes from one member to the next",
        replace(OLD, commits_s=[105], polls_s=[104]), Tenure(201, 111, 120, commits_s=[112]),
    ),
    ownership_story(
        "two members must not own one partition", OLD, NEW, finds=[overlap("in-session")]
    ),
    ownership_story(
        "a killed broker does not explain two owners", OLD, NEW, outage=KILL,
        finds=[overlap("in-session")],
    ),
    ownership_story(
        "a paused coordinator may delay a revocation", OLD, NEW, outage=PAUSE,
        finds=[overlap("delayed")],
    ),
    ownership_story(
        "a member learns late that it lost its session",
        replace(OLD, ended_by="lost", commits_s=[107.5]), replace(NEW, commits_s=[109]),
        finds=[overlap("session-lost")],
    ),
    ownership_story(
        "a replaced member's commit must be rejected",
        replace(OLD, ended_by="lost", commits_s=[109]), replace(NEW, commits_s=[108.5]),
        finds=[
            overlap("session-lost"),
            violation(
                "fenced-commit", None, 200, 109.0625, offset=0, committed_by=201,
                committed_ns=ns(108.5625),
            ),
        ],
    ),
    ownership_story(
        "a commit without a request time proves no fencing",
        replace(OLD, ended_by="lost"), replace(NEW, commits_s=[108.5]),
        ops=[at(109, 200, "committed", offset=0)], finds=[overlap("session-lost")],
    ),
    ownership_story(
        "a poll must not return a revoked partition", replace(OLD, polls_s=[111]),
        finds=[violation(
            "revoked-delivery", "revoked", 200, 111, offset=0, value=(1, 0), poll=0,
            after_ns=ns(110),
        )],
    ),
    ownership_story(
        "members without a listener see revocations late, but get no revoked partition",
        replace(OLD, polls_s=[111]), NEW, group={"commits": "auto-polled"},
        finds=[violation(
            "revoked-delivery", "revoked", 200, 111, offset=0, value=(1, 0), poll=0,
            after_ns=ns(110),
        )],
    ),
    ownership_story(
        "a consumer that has failed claims no partition", OLD, NEW,
        ops=[at(107, 200, "fatal", "ODD: text")],
        finds=[row("client-gave-up", "fatal", topic=None, partition=None, process=200, at_s=107,
                   error="ODD", words="ODD: text")],
    ),
    ownership_story(
        "a static member gets its partition back", LEAVING, Tenure(201, 111, 120),
        restarts=[RESTART],
    ),
    ownership_story(
        "a static member's partition must not go to another", LEAVING, Tenure(202, 111, 120),
        restarts=[RESTART],
        finds=[violation("static-reassignment", "not-returned", 201, 113, after_process=200)],
    ),
    ownership_story(
        "a static member's restart must not rebalance the group",
        LEAVING, Tenure(201, 111, 112), restarts=[RESTART],
        finds=[violation("static-reassignment", "moved", 201, 112, after_process=200)],
    ),
    ownership_story(
        "a static member that returns too late may lose its partition", LEAVING,
        restarts=[replace(RESTART, absent_s=5)],
    ),
    ownership_story(
        "a fault may rebalance a static group", LEAVING, restarts=[RESTART], outage=KILL
    ),
    ownership_story(
        "a failover must not fence the only member with an instance id", OLD, ops=[REFUSED],
        outage=KILL, finds=[refusal("fenced")],
    ),
    ownership_story(
        "a delayed request may fence its own static member", OLD, ops=[REFUSED], outage=PAUSE,
        finds=[refusal("delayed")],
    ),
    *map(generated, SEEDS),
)
