"""A permitted violation and a near miss for each event that the other cases lack."""

from dataclasses import replace

from harness.core.coordinators import OFFSETS_TOPIC, SHARE_TOPIC, TRANSACTIONS_TOPIC
from tests.node_logs import CLOCK, server_log
from tests.spark import ownership_reference as owning
from tests.spark import share_reference as sharing
from tests.spark.ops import Rec, final, ok
from tests.spark.removal_runs import at
from tests.spark.run_events import FULL, Fault, journals, ns, states, unclean, under
from tests.spark.stories.causes import FORBIDDEN, UNDECIDED, case, permitted, read, sent
from tests.spark.stories.clients import fatal
from tests.spark.stories.groups import FIRST, SECOND, commits, fetches, given, joins, processes


def retries():
    killed = Fault("broker_kill", 190, 207)
    for name, ruling, sent_s, files in (
        ("as clients began", permitted("partition-start"), 2, journals()),
        ("on a quiet partition", UNDECIDED, 200, journals()),
        (
            "as a follower left the ISR",
            permitted("isr-shrink"),
            200,
            journals(leaders=((0, FULL), (200, (1, 2)))),
        ),
        (
            "after its leader was replaced",
            permitted("election"),
            200,
            journals(killed, leaders=((0, FULL), (195, (1, 2)), (199, (2,)))),
        ),
    ):
        ops = [*sent(0, from_s=sent_s), at(900, final(Rec(1, 0, 0), Rec(1, 0, 1)))]
        title = f"a record is written twice without idempotence {name}"
        yield case(title, "duplicate", ruling, ops, files, under(idempotence=False))


def reconnections():
    ops = [at(200, ok(1, 0, 1)), at(200, ok(1, 1, 0)), final(Rec(1, 1, 0), Rec(1, 0, 1))]
    closed = "INFO Closing connection due to error during produce request from client id {} with"
    for client, ruling in (("producer-1", permitted("reconnect")), ("producer-2", FORBIDDEN)):
        log = server_log((200, closed.format(client)))
        files = journals() | {"samples.jsonl": CLOCK, "cluster/broker-1/server.log": log}
        title = f"with acks=0, sends are reordered as a broker disconnects {client}"
        meta = under(acks="0", idempotence=False, retries=0, max_in_flight=1)
        yield case(title, "nonmonotonic-send", ruling, ops, files, meta)


def freezes():
    old, new = owning.Tenure(200, 100, 110), owning.Tenure(201, 108, 120)
    for process, ruling in ((200, permitted("member-freeze")), (207, FORBIDDEN)):
        move = {"id": "m9", "move": "freeze", "process": process, "time_ns": ns(101)}
        thawed = {"event": "seen", "evidence": {"observed": True, "details": {"frozen_s": 6}}}
        story = owning.ownership_story(
            f"two members own a partition after a freeze of member {process}",
            old,
            new,
            finds=None,
            files=journals(),
            rulings={"double-owner": ruling},
        )
        lines = [move | {"event": "decided"}, move | {"event": "made"}, move | thawed]
        yield replace(story, members=[*lines, *story.members])


def losses_in(topic, at_s):
    """Yield the name, `files` and `meta` of both ways in which an internal topic loses writes."""
    cut = {"cut": {"1": {f"{topic}-0": {"end_after": 0, "end_before": 9}}}}
    power_loss = Fault("power_loss", at_s, at_s + 2, details=cut)
    for name, faults, leaders in (
        ("unclean-election", (), unclean(at_s - 9, at_s)),
        ("destroyed", (power_loss,), ((0, FULL), (at_s - 9, (1,)), (at_s + 3, FULL))),
    ):
        files = journals(*faults)
        others = [line for line in files["internal-timeline.jsonl"] if line["topic"] != topic]
        files["internal-timeline.jsonl"] = [*others, *states(*leaders, topic=topic)]
        settings = {"replication_factor": 3, "min_isr": 1, "unclean_election": not faults}
        yield name, files, {"internal_topics": {topic: settings}}


def internal_losses():
    lost_commit = [
        *sent(0),
        joins(FIRST),
        at(201, given(FIRST, 0, 0)),
        at(202, processes(FIRST, 0)),
        at(203, commits(FIRST, 1)),
        joins(SECOND),
        at(210, fetches(SECOND, 0, asked_s=209)),
    ]
    fenced = [*sent(0), at(210, fatal(1, "OUT_OF_ORDER_SEQUENCE_NUMBER: out of order")), read(0)]
    deliveries = sharing.Delivery(0, 200, 200), sharing.Delivery(0, 201, 210, count=2)
    for at_s in (205, 20):
        for topic, prefix in (
            (OFFSETS_TOPIC, "offsets"),
            (TRANSACTIONS_TOPIC, "transactions"),
            (SHARE_TOPIC, "share-state"),
        ):
            for name, files, meta in losses_in(topic, at_s):
                ruling = permitted(f"{prefix}-{name}") if at_s > 200 else FORBIDDEN
                title = f"state is lost at 210 s, and {topic} has the event {name} at {at_s} s"
                if topic == SHARE_TOPIC:
                    yield sharing.share_story(
                        title,
                        1,
                        *deliveries,
                        finds=None,
                        files=files,
                        meta=meta,
                        rulings={"share-redelivery": ruling},
                    )
                elif topic == OFFSETS_TOPIC:
                    yield case(title, "lost-commit", ruling, lost_commit, files, meta)
                else:
                    yield case(title, "client-gave-up", ruling, fenced, files, meta)


STORIES = (*retries(), *reconnections(), *freezes(), *internal_losses())
