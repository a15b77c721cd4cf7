"""Whatever an opening sets also occurs, and is also absent, in the sampled runs."""

from itertools import chain, combinations, islice
from random import Random

import pytest

from faults.broker_kill import BrokerKill
from faults.crash_at import CrashAt
from faults.request_hold import RequestHold
from harness.core.settings.record import settings
from harness.core.workload import WORKLOADS, transactional_ids_of
from kafka_chaos.campaigns.search.borrowed_settings import (
    borrowed_plan,
    plans,
    recipes_by_setting,
    with_borrowed_settings,
)
from kafka_chaos.campaigns.search.campaign import Search
from kafka_chaos.campaigns.search.sampled_settings import sample_settings
from kafka_chaos.campaigns.search.steering import OPENINGS
from kafka_chaos.campaigns.search.swarm import DESTRUCTIVE, FAMILIES, Swarm
from kafka_chaos.campaigns.search.turns import SearchSpace, turn_of
from kafka_chaos.configuration.configure import configure

SEARCHED = [name for name in WORKLOADS if name not in ("app", "mirror", "none")]
LISTS = ("config", "topic_config", "consumer_config")


def space_of(workload, kafka="4.4.0", **own):
    given = settings(scenario="search", kafka=kafka, workload_name=workload, **own)
    return SearchSpace(settings=given, kafka=kafka, seed=7)


def borrowed(space, count):
    return [with_borrowed_settings(space.settings, space, turn_of(space, n)) for n in range(count)]


def sampled(space, number, fixed=None, preferred=None):
    return sample_settings(
        Random(number),
        fixed or space.settings,
        kafka=space.kafka,
        stream="7",
        cluster=number,
        preferred=preferred or {},
    )


def pairs(values):
    """Return the settings as (name, value), with Kafka's properties as settings of their own."""
    plain = {(name, value) for name, value in values.items() if name not in LISTS}
    return plain.union(*(values.get(name) or () for name in LISTS))


def pairs_in(records):
    return set().union(*(pairs(each.given()) for each in records))


@pytest.mark.parametrize("name", OPENINGS)
def test_every_setting_and_preference_of_an_opening_is_also_sampled_or_borrowed(name):
    opening = OPENINGS[name]
    recipes = [*chain(*recipes_by_setting().values()), *plans()]

    for workload in opening.workloads or SEARCHED:
        space = space_of(workload)
        drawn = sampled(space, 0, opening.added_to(space.settings), opening.preferred)
        wanted = pairs(opening.settings.given()) | (pairs(opening.preferred) & pairs(drawn.given()))
        seen = pairs_in(sampled(space, number) for number in range(40))

        assert wanted - seen - pairs_in(each.settings for each in recipes) == set()


@pytest.mark.parametrize("workload", SEARCHED)
def test_the_swarm_has_every_fault_pattern_and_delay_of_the_openings(workload):
    scenario = configure(space_of(workload).settings)
    swarms = [
        Swarm(scenario=scenario, random=Random(n), stream="7", index=n, uses={}) for n in range(24)
    ]
    openings = [each for each in OPENINGS.values() if each.fits(space_of(workload).settings)]
    mixes = ([BrokerKill()], [CrashAt(), RequestHold()])

    faults = {*chain(*FAMILIES), *DESTRUCTIVE, *chain(*(swarm.delays() for swarm in swarms))}
    patterns = {pattern for mix in mixes for pattern in swarms[0].patterns(mix)}

    assert {
        f for o in openings for f in (*o.faults, *o.optional_faults, *(o.delays or ()))
    } <= faults
    assert {pattern for opening in openings for pattern in opening.patterns} <= patterns
    assert any(each.upgrades for each in plans())


@pytest.mark.parametrize(
    ("workload", "own"),
    [
        ("send_poll", {"brokers", "log_dirs", "racks", "acks", "config", "quiet_s"}),
        ("transactional", {"epochs_left", "takeover_share"}),
        ("consumer_group", {"poll_records", "commits"}),
    ],
)
def test_one_run_in_six_borrows_each_setting_that_its_workload_accepts(workload, own):
    runs = borrowed(space_of(workload), 6)

    assert {name: sum(run.has(name) for run in runs) for name in own} == dict.fromkeys(own, 1)


def test_one_run_in_three_borrows_a_plan_and_each_plan_has_its_turn():
    space = space_of("transactional")
    fitting = [each for each in plans() if each.fits(space.settings)]

    chosen = [borrowed_plan(space, turn_of(space, n)) for n in range(3 * len(fitting))]

    assert chosen.count(None) == 2 * len(fitting)
    assert all(each in chosen for each in fitting)


def test_borrowed_settings_are_combined_with_each_other(monkeypatch):
    space = space_of("send_poll")
    scenario = configure(space.settings)
    # Only the turns matter here, and not whether a combination can run.
    monkeypatch.setattr(SearchSpace, "scenario", lambda *_: scenario)
    names = ("brokers", "log_dirs", "racks", "acks", "delivery_timeout_ms", "topic_config")

    runs = borrowed(space, 240)

    for first, second in combinations(names, 2):
        assert len({(run.has(first), run.has(second)) for run in runs}) == 4, (first, second)


@pytest.mark.parametrize("workload", SEARCHED)
def test_the_ids_of_a_workload_with_transactions_do_not_expire(workload):
    space = space_of(workload)

    is_expiring = any(run.has("config") for run in borrowed(space, 6))

    assert is_expiring != bool(transactional_ids_of(configure(space.settings).workload))


def test_nothing_replaces_the_users_settings_or_exceeds_the_version():
    space = space_of("send_poll", "3.5.2", acks="all", brokers=3, hold_s=(4.0, 5.0))
    chosen = filter(None, (borrowed_plan(space, turn_of(space, n)) for n in range(60)))

    runs = borrowed(space, 6)

    assert {(run.get("acks"), run.get("brokers"), run.get("log_dirs")) for run in runs} == {
        ("all", 3, None)
    }
    assert not any(each.settings.has("hold_s") for each in chosen)


def test_a_run_borrows_nothing_if_no_plan_suits_the_borrowed_settings(monkeypatch):
    monkeypatch.setattr(
        "kafka_chaos.campaigns.search.drawing.with_borrowed_settings",
        lambda drawn, *_: drawn.replace(brokers=0),
    )
    given = space_of("send_poll", producers=2).settings

    (second,) = islice(Search(settings=given, kafka="4.4.0", seed=7).cells(), 1, 2)

    assert second.run.cluster.brokers == 3
