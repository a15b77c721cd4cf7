"""Whatever an opening sets also occurs, and is also absent, in the sampled runs."""

from contextlib import suppress
from functools import cache
from itertools import combinations, islice

import pytest

from harness.campaigns.search.campaign import Search
from harness.campaigns.search.run_choice import NextRun, SearchSpace
from harness.campaigns.search.steering import OPENINGS, Recipe
from harness.campaigns.shared.shard import WHOLE
from harness.cli.settings import scenario_of
from harness.configuration.descriptions import split_calls
from harness.core.errors import UsageError
from harness.core.workload import WORKLOADS, transactional_ids_of
from tests.tiers import in_gate

SEARCHED = [name for name in WORKLOADS if name not in ("app", "none")]
RUNS = 240
LISTS = ("broker_config", "topic_config", "consumer_config")


def base(workload, **flags):
    return {"scenario": "search", "kafka": "4.4.0", "workload": workload, **flags}


def sampled(flags, count, kafka="4.4.0"):
    """Return the flags of the first candidate of each run that is no opening and has no aim."""
    space = SearchSpace(
        make=scenario_of, flags=flags, kafka=kafka, seed=7, shard=WHOLE, draws=True, swarms=True,
        workloads=(), failed_checks=(), jobs=1,
    )  # fmt: skip
    runs = []
    for number in range(1, count + 1):
        run = NextRun(space=space, number=number, chosen={}, reached={})
        recipe = run._borrower.plan(run._fixed) or Recipe()
        with pytest.MonkeyPatch.context() as patch, suppress(UsageError):
            # Planning takes most of the time. The flags are still validated.
            patch.setattr("harness.campaigns.search.run_choice.plan", lambda *_: ())
            runs.append(run._sample(str(number), recipe)[0])
    return runs


@cache
def runs_of(workload):
    return sampled(base(workload), RUNS)


def pairs(flags):
    """Return the settings as (name, value), with the entries of lists as settings of their own."""
    plain = {(name, str(value)) for name, value in flags.items() if name not in LISTS}
    entries = (text for name in LISTS for text in flags.get(name) or ())
    return {(k, v) for k, v in plain if v != "None"} | {tuple(t.split("=", 1)) for t in entries}


def applies(opening, name, value, workload):
    if workload in (opening.workloads or SEARCHED):
        return True
    # Each workload declares the rates at which it has enough records, and can keep up.
    if name in ("targets", "rate") or (name, workload) == ("broker_config", "transactional"):
        return False
    try:
        scenario_of(base(workload, **{name: value}))
    except UsageError:
        return False
    return True


@pytest.mark.parametrize("workload", in_gate(1, SEARCHED))
def test_every_setting_of_an_opening_is_on_and_off_in_each_workload_that_accepts_it(workload):
    runs = [pairs(flags) for flags in runs_of(workload)]
    wanted = {
        pair
        for opening in OPENINGS.values()
        for name, value in opening.settings.items()
        if applies(opening, name, value, workload)
        for pair in pairs({name: value})
    }

    counts = {pair: sum(pair in run for run in runs) for pair in wanted}

    assert len(wanted) > 15
    assert {pair for pair, count in counts.items() if not 0 < count < len(runs)} == set()


@pytest.mark.parametrize("workload", in_gate(1, SEARCHED))
def test_every_preference_that_an_opening_gets_is_also_sampled(workload):
    space = SearchSpace(
        make=scenario_of, flags=base(workload), kafka="4.4.0", seed=7, shard=WHOLE, draws=True,
        swarms=True, workloads=(), failed_checks=(), jobs=1,
    )  # fmt: skip
    run = NextRun(space=space, number=1, chosen={}, reached={})
    wanted = set()
    for opening in (each for each in OPENINGS.values() if each.fits(space.flags)):
        wanted |= pairs(opening.preferred) & pairs(run._sample("1", opening)[0])

    seen = set().union(*map(pairs, runs_of(workload)))

    assert wanted
    assert wanted - seen == set()


@pytest.mark.parametrize("workload", in_gate(1, SEARCHED))
def test_every_fault_pattern_and_delay_of_an_opening_is_on_and_off(workload):
    texts = [
        {*split_calls(flags["faults"]), *split_calls(flags["patterns"])}
        for flags in runs_of(workload)
    ]
    wanted = {"upgrade(to=4.4.0,finalize=features)"}
    for opening in (each for each in OPENINGS.values() if each.fits(base(workload))):
        wanted |= {*opening.faults, *opening.optional_faults, *opening.patterns}
        wanted |= {f"thread_delay({opening.delayed})"} if opening.delayed else set()

    counts = {text: sum(text in run for run in texts) for text in wanted - {"alone"}}

    assert {text for text, count in counts.items() if not 0 < count < len(texts)} == set()


def test_borrowed_settings_are_combined_with_each_other():
    names = ("brokers", "log_dirs", "racks", "acks", "delivery_timeout", "topic_config", "gap")

    for first, second in combinations(names, 2):
        seen = {(bool(run.get(first)), bool(run.get(second))) for run in runs_of("send_poll")}
        assert len(seen) == 4, (first, second)


@pytest.mark.parametrize("workload", SEARCHED)
def test_the_ids_of_a_workload_with_transactions_do_not_expire(workload):
    expiring = [f for f in runs_of(workload) if "transactional.id.expiration.ms" in dict(pairs(f))]

    assert not any(transactional_ids_of(scenario_of(flags).workload) for flags in expiring)


def test_nothing_replaces_the_users_flags_or_exceeds_the_version():
    own = {"kafka": "3.5.2", "acks": "all", "brokers": 3, "hold": "4s-5s"}

    runs = sampled(base("send_poll", **own), 18, kafka="3.5.2")

    assert len(runs) >= 15
    assert {(run["acks"], run["brokers"], run["hold"], run.get("log_dirs")) for run in runs} == {
        ("all", 3, "4s-5s", None)
    }


def test_a_run_borrows_nothing_if_no_plan_suits_the_borrowed_settings(monkeypatch):
    monkeypatch.setattr(
        "harness.campaigns.search.borrowed_settings.Borrower.with_settings",
        lambda _, flags: {**flags, "brokers": 0},
    )
    search = Search(make=scenario_of, flags=base("send_poll"), kafka="4.4.0", seed=7)

    (second,) = islice(search.cells(), 1, 2)

    assert second.run.cluster.brokers == 3
