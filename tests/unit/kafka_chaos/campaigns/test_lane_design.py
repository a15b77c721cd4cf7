"""What the lanes of a search draw."""

import json
from functools import cache
from random import Random

import pytest

from faults.client_faults import ClientFaults
from faults.client_outage import ClientOutage
from faults.support.chain_links import KINDS, links_of
from harness.core.clients.adapters import ADAPTERS
from harness.core.errors import UsageError
from harness.core.settings.record import settings
from harness.parsers.client_overrides import KEYS, parse_overrides
from kafka_chaos.campaigns.lanes.choices import CLIENT_KEYS, CONTRACT, LOADS, SHORT
from kafka_chaos.campaigns.lanes.design import Design, Designer
from kafka_chaos.configuration.configure import configure
from tests.tiers import in_gate
from workloads.clients.foreign_pipe import kafka_config

LANES = 90


@cache
def lanes(client, count=LANES, **given):
    designer = Designer(configure, settings(client=client, **given))
    workloads = designer.workloads()
    designs = [designer.draw(Random(n), workloads[n % len(workloads)]) for n in range(count)]
    return [(design, designer.scenario(design)) for design in designs]


def values_of(client, key):
    """Return the values that the adapters get for a key. None is the library's default."""
    clients = (c for _, each in lanes(client) for c in each.workload.clients(each.contract))
    return {kafka_config(c.settings["config"]).get(key) for c in clients}


def test_kafkajs_is_held_to_idempotence_only_with_unlimited_retries():
    contracts = [scenario.contract for _, scenario in lanes("kafkajs", 18)]

    assert {each.retries for each in contracts if each.idempotent} == {None}
    assert {each.retries for each in contracts if not each.idempotent} & {1, 2, 3}
    with pytest.raises(UsageError, match="has retries=unlimited: leave out --retries"):
        configure(settings(client="kafkajs", retries=3))


@pytest.mark.parametrize("name", in_gate(1, sorted(ADAPTERS)))
def test_lanes_vary_everything_that_an_adapter_accepts(name):
    adapter = ADAPTERS[name]
    workloads = [scenario.workload for _, scenario in lanes(adapter.name)]
    groups = [each for each in workloads if hasattr(each, "assignor")]

    for key in (*adapter.keys, "acks", "enable.idempotence"):
        assert len(values_of(adapter.name, key) - {None}) >= 1 + (key in ("acks", "retries")), key
        assert len(values_of(adapter.name, key)) >= 2, key
    assert {each.cluster.security for _, each in lanes(adapter.name)} == {"plaintext", "ssl"}
    assert {each.compression for each in workloads} == set(adapter.codecs)
    assert {each.assignor for each in groups} == set(adapter.assignors)
    assert adapter.auto_commit in {each.commits for each in groups}
    assert any(each.static_members for each in groups) == (adapter.static_members_since is not None)
    for behaviour in ("await_sends", "tick_s", "callback_s", "producer_life_s"):
        assert any(getattr(each, behaviour, None) for each in workloads), behaviour


@pytest.mark.parametrize("side", KEYS)
def test_there_are_values_for_every_key_of_java_and_librdkafka(side):
    drawn = {
        key
        for name, values in (*CLIENT_KEYS.items(), *SHORT.items())
        if name.startswith(f"{side} ")
        for value in values
        for key in parse_overrides(side, [(name.split()[1], str(value))])
    }

    assert drawn == KEYS[side].keys()


def test_half_of_the_lanes_give_up_soon_and_all_differ():
    contracts = [scenario.contract for _, scenario in lanes("franz-go")]

    short = [each for each in contracts if each.request_timeout_ms in SHORT["request_timeout_ms"]]
    assert 0.35 < len(short) / LANES < 0.65
    assert all(each.delivery_timeout_ms <= 6000 for each in short)
    assert {each.acks for each in contracts} == {"all", *CONTRACT["acks"]}
    assert len({str(design.flags()) for design, _ in lanes("franz-go")}) >= LANES - 2


def test_half_of_the_faults_are_aimed_and_some_outlast_the_timeouts():
    faults = [step.fault for design, _ in lanes("sarama") for step in design.steps]

    links = [link for f in faults if isinstance(f, ClientFaults) for link in links_of(f.chain)]
    assert 0.4 < sum(bool(link.aim) for link in links) / len(links) < 0.6
    assert {link.kind for link in links} == KINDS.keys()
    assert max(link.seconds for link in links) * 1000 > max(SHORT["delivery_timeout_ms"])
    outages = {f.offline_partition is None for f in faults if isinstance(f, ClientOutage)}
    assert outages == {True, False}


def test_no_partition_goes_offline_under_a_producer_that_would_stop_there():
    for design, scenario in lanes("sarama"):
        if "a partition offline" in design.faults:
            assert design.workload != "transactional"
            assert not scenario.workload.await_sends


def test_the_users_settings_hold_in_every_lane():
    given = {"acks": "1", "consumer_config": (("fetch.wait.max.ms", "77"),), "duration_s": 20.0}

    for design, scenario in lanes("kafka-python", 12, **given):
        config = dict(parse_overrides("consumer", scenario.workload.consumer_config))
        assert (scenario.contract.acks, config["fetch.wait.max.ms"]) == ("1", "77")
        assert design.workload != "transactional"
        assert max(step.at_s + step.hold_s for step in design.steps) <= 20


def test_a_lanes_own_limits_yield_to_the_users_session_timeout():
    drawn = lanes("librdkafka", 6, consumer_config=(("session.timeout.ms", "45000"),))

    assert {design.workload for design, _ in drawn} == set(LOADS)


@pytest.mark.parametrize(
    ("client", "keys"),
    [
        ("librdkafka:2.1.1", {"retry.backoff.max.ms", "metadata.recovery.strategy"}),
        ("kafka-python:2.3.0", {"client.rack"}),
        ("aiokafka:0.13.0", {"client.rack"}),
    ],
)
def test_an_older_release_gets_no_setting_that_it_rejects(client, keys):
    for key in keys:
        value = CLIENT_KEYS[f"consumer {key}"][0]
        with pytest.raises(UsageError, match="or later"):
            configure(settings(client=client, consumer_config=((key, str(value)),)))
    for _, scenario in lanes(client, 9):
        assert not keys & dict(scenario.workload.consumer_config).keys()


def test_a_custom_client_gets_no_setting_that_it_may_lack():
    designer = Designer(configure, settings(client_cmd="true"))

    designs = [designer.draw(Random(n), "send_poll") for n in range(20)]

    assert all(d.choices.keys().isdisjoint({*CONTRACT, *CLIENT_KEYS}) for d in designs)


def test_a_design_is_stored_whole():
    for design, _ in lanes("kafkajs")[:10]:
        stored = Design.read(json.loads(json.dumps(design.document(), sort_keys=True)))

        assert (stored, stored.parts) == (design, design.parts)


@pytest.mark.parametrize("chain", ["flood", "drop:3", "outage", "drop@0", "drop,reset"])
def test_a_malformed_chain_is_refused(chain):
    with pytest.raises(UsageError, match="link"):
        ClientFaults(chain)
