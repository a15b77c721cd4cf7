"""Runs the real checklist, faults and waits in simulated time, around `program_model.Relay`.

Only the edges are replaced: the clock, threads, Kafka, the gateway and the client processes.
"""

import math
import threading
import time
from collections import Counter, defaultdict
from contextlib import nullcontext
from dataclasses import dataclass, field
from types import SimpleNamespace as Fake
from unittest.mock import Mock

from harness.cluster.protocol.metadata import Watermark
from harness.core.app.model import key_of
from harness.core.cluster import Broker
from harness.core.kafka.apis import api_key
from harness.core.op import value_of
from harness.core.verdict import Verdict
from harness.journals.app import Unreplicated
from harness.journals.faults import read_faults
from harness.run.app import commits, ending, evictions, groups, pipeline, session
from harness.run.kinds import run_of
from harness.run.parts import RunParts
from harness.run.watcher import Watcher
from tests.scenarios import scenario_of
from tests.unit.program_model import BLOCKED, GROUP, INPUT, OUTPUT, PARTITIONS, Relay
from verifiers.run_folder.app import read_app
from verifiers.verdict.adequacy.rules.app_exercised import app_cases_reached

STEP_S = 0.5
_LONGEST_S = 30_000
_WRITES = tuple(map(api_key, ("Produce", "OffsetCommit")))
_FITTING = {"acks_all", "idempotent", "plain", "classic", "unwritten"}


@dataclass
class Rule:
    settings: dict
    is_active: bool = True
    hits: list = field(default_factory=list)
    blocked: int = 0
    seen: set = field(default_factory=set)


class Proxy:
    """The effects `watch`, `cut_off`, `refuse` and `sweep` of an entrance of the gateway."""

    def __init__(self):
        self.rules, self.apis, self.relay = {}, Counter(), None
        self.listeners, self.gateway = dict, Fake(warnings=list)

    def request(self, api):
        key = api_key(api)
        self.apis[key] += 1
        results = (self._apply(rule, key) for rule in self.rules.values() if rule.is_active)
        return next(filter(None, results), 0)

    def _apply(self, rule, key):
        own, now_ns = rule.settings, time.monotonic_ns()
        hit = {"node": 1, "client_id": "relay", "api_key": key, "hit_ns": now_ns}
        rule.seen.add(key)
        if own["effect"] == "cut_off":
            if key in (_WRITES if rule.hits else own["blocked_keys"]):
                rule.blocked += 1
                return BLOCKED
            if key in own.get("api_keys", ()) and not rule.hits:
                rule.hits.append(hit)
                return BLOCKED if own["before"] else 0
        if own["effect"] == "refuse" and key == own["api_key"]:
            rule.hits.append(hit | {"refused": True})
            return own["error_code"]
        is_resting = any(now_ns < each["hit_ns"] + 2e9 for each in rule.hits)
        if own["effect"] == "sweep" and not is_resting:
            for number in (n for n in self._unreached(rule) if own["cells"][n]["api_key"] == key):
                rule.hits.append(hit | {"cell": number, "delivered_ns": now_ns})
                return own["cells"][number]["code"]
        return 0

    def _unreached(self, rule):
        returned = {hit["cell"] for hit in rule.hits if "cell" in hit}
        return [
            number
            for number, cell in enumerate(rule.settings.get("cells", ()))
            if cell["api_key"] in rule.seen and set(cell["needs"]) <= _FITTING
            if number not in returned
        ]

    def ask(self, command, rule, settings=None, **_):
        if command == "arm":
            self.rules.setdefault(rule, Rule(settings))
        elif command == "disarm":
            self.rules[rule].is_active = False
        return self._journal(self.rules.get(rule))

    def _journal(self, rule):
        if rule is None:
            return {}
        members = [(GROUP, member) for member in self.relay.heard_s]
        values = {
            "group": [GROUP],
            "acks": [-1],
            "idempotence": [True],
            "session_timeout_ms": [10_000],
        }
        return {
            "nodes": [1] * rule.is_active,
            "matched": len(rule.hits),
            "hits": rule.hits,
            "hit_count": len(rule.hits),
            "pending": 0,
            "unanswered": 0,
            "blocked": rule.blocked,
            "unreached": self._unreached(rule),
            "census": {
                "apis": +self.apis,
                "writes": {},
                "values": values,
                "members": members,
                "disconnected": [each for each in members if each[1] in self.relay.disconnected],
            },
        }


class Client:
    """A producer or an observer of the run. One that `is_stalled` stays so."""

    is_running, was_asked_to_stop = True, False

    def __init__(self, spec, path):
        self.spec, self.history = spec, path / "no history"
        self.counts, self.is_stalled = {"ok": 0}, False
        self.rate_per_s, self.due = spec.settings.get("first_rate_per_s"), 0.0

    def order(self, order):
        self.rate_per_s = order["rate_per_s"]

    def failure(self):
        return None


class SimulatedRun:
    """`settings` are those of `kafka-chaos run`. `on_step` is called as the time advances."""

    def __init__(self, monkeypatch, path, switches, on_step=lambda _: None, **settings):
        self.now_s, self.console, self.reasons, self._path = 1000.0, [], [], path
        self._switches, self._on_step, self._polls, self._is_stepping = switches, on_step, {}, False
        self._proxy, self.clients, self.sent_ns = Proxy(), [], {}
        self._read = [0] * PARTITIONS
        self.relay = self._proxy.relay = Relay(switches, lambda: self.now_s, self._proxy.request)
        self.app, self._stall_s, self.cases_ended_s = None, math.inf, math.inf
        self.scenario = scenario_of(
            {
                "app": "./relay",
                "app_input": INPUT,
                "app_output": OUTPUT,
                "rate": 20,
                "app_instances": switches.instances,
                **({} if "faults" in settings else {"app_cases": ",".join(switches.cases)}),
                **settings,
            }
        )
        self._replace_time(monkeypatch)
        self._replace_kafka(monkeypatch)
        self.context = self._context()

    def verdict(self):
        """Run the checklist. Return the verdict, for which a few lines stand in for Spark."""
        run_of(self.scenario)._apply_load(self.context)
        self.cases_ended_s = self.now_s
        parts = self.context.parts
        parts.await_progress(is_served=parts.await_working())
        self.clients[0].rate_per_s = None
        parts.after_load()
        parts.close()
        app = self.record = read_app(self._path, self.app.spec)
        self.faults = read_faults(self._path)
        run = Fake(app=app, journal=self.faults, info=Fake(skip=self.scenario.skip))
        self.reasons += app_cases_reached(Fake(run=run)).reasons if app.cases else ()
        due = (
            v
            for v, at_ns in self.sent_ns.items()
            if app.ready.time_ns < at_ns <= app.awaited.due_ns
        )
        self.lost = [value for value in due if not self.relay.copies[value]]
        is_decided = app.awaited.outcome != "unfinished"
        if (app.hangs and not app.spec.liveness_s) or (self.lost and is_decided):
            return Verdict.INVALID
        return Verdict.VALID if is_decided and not self.reasons else Verdict.UNKNOWN

    def _advance(self, seconds):
        if self._is_stepping:
            return
        self._is_stepping = True
        for _ in range(math.ceil(seconds / STEP_S)):
            self.now_s += STEP_S
            assert self.now_s < _LONGEST_S, "The run does not end."
            self._on_step(self)
            for client in self.clients:
                self._step_client(client)
            self.relay.step(STEP_S)
            for watcher, due_s in list(self._polls.items()):
                if self.now_s >= due_s:
                    self._polls[watcher] = self.now_s + watcher._every_s
                    watcher._repeat()
        self._is_stepping = False

    def _step_client(self, client):
        ledger, now_ns = self.app.ledger, time.monotonic_ns()
        if self.now_s >= self._stall_s and client.spec.role == self._switches.stalls:
            client.is_stalled, self._stall_s = True, math.inf
        if client.is_stalled:
            return
        client.due += (client.rate_per_s or 0) * STEP_S * (client.spec.role == "producer")
        while client.due >= 1:
            value = value_of(client.spec.process, len(self.sent_ns))
            log = self.relay.inputs[partition := key_of(value) % PARTITIONS]
            ledger._acknowledge(value, now_ns, now_ns, partition, len(log))
            log.append(value)
            self.sent_ns[value], client.due = now_ns, client.due - 1
        for number, log in enumerate(self.relay.outputs if client.spec.role == "observer" else ()):
            for value in log[self._read[number] :]:
                ledger._count({"topic": OUTPUT, "partition": number, "time_ns": now_ns})
                ledger._reach(value, 1)
            self._read[number] = len(log)
        positions = [(OUTPUT, number, offset) for number, offset in enumerate(self._read)]
        client.counts = {"t_ns": now_ns, "ok": len(self.sent_ns), "positions": positions}

    def _replace_time(self, monkeypatch):
        thread, real_wait = threading.get_ident(), threading.Event.wait

        def wait(event, timeout=None):
            if threading.get_ident() != thread or timeout is None:
                return real_wait(event, timeout)
            self._advance(0 if event.is_set() else timeout)
            return event.is_set()

        monkeypatch.setattr(threading.Event, "wait", wait)
        monkeypatch.setattr(time, "monotonic", lambda: self.now_s)
        monkeypatch.setattr(time, "monotonic_ns", lambda: round(self.now_s * 1e9))
        monkeypatch.setattr(Watcher, "start", lambda watcher: self._polls.update({watcher: 0}))
        monkeypatch.setattr(Watcher, "stop", lambda watcher: self._polls.pop(watcher, None))

    def _replace_kafka(self, monkeypatch):
        relay, real_init = self.relay, pipeline.Pipeline.__init__

        def ends(places, **_):
            times = {"asked_ns": 0, "answered_ns": 0, "leader_epoch": 0}
            return {(t, n): Watermark(offset=len(relay.outputs[n]), **times) for t, n in places}

        def init(app, *arguments):
            self.app = app
            real_init(app, *arguments)

        admin = Mock(group_offsets=lambda *_, **__: dict(relay.committed), high_watermarks=ends)
        admin.addresses = dict
        around = Fake(
            runtime_of=lambda *_: relay,
            endpoint=None,
            variables={},
            used_services=lambda _: [],
            own_servers=lambda _: [],
            read_only_registry=None,
            start_followers=list,
        )
        others = Fake(
            pending=lambda *_: (),
            unreplicated=lambda: Unreplicated(time_ns=0, topics=(), replaced=()),
        )
        for module, name, value in (
            (pipeline.Pipeline, "__init__", init),
            (pipeline, "Admin", lambda _: admin),
            (session, "Admin", lambda _: admin),
            (pipeline, "Surroundings", lambda *_: around),
            (pipeline, "OtherTopics", lambda *_: others),
            (pipeline.preparation, "prepare", lambda _, __, formats, *___: formats),
            (commits, "group_ids", lambda _: [GROUP] * bool(relay.instances)),
            (groups, "classic_membership", lambda *_: relay.membership()),
            (evictions, "group_members", lambda *_: dict.fromkeys(relay.heard_s, False)),
            (evictions, "remove_members", lambda _, __, members: relay.remove(members)),
            (ending, "read_outputs", lambda *_: []),
        ):
            monkeypatch.setattr(module, name, value)

    def _context(self):
        brokers, states = (Broker(node_id=1, container="broker-1"),), defaultdict(dict)

        def leased(lease=None):
            name = lease and lease.fault_id
            return Fake(
                spec=self.scenario.cluster,
                access=None,
                brokers=brokers,
                nodes=brokers,
                lease=lease,
                leased=leased,
                fault_state=states[name],
                has_full_isr=lambda _: True,
                entrance=self._proxy,
                open_entrance=lambda: self._proxy,
                partition_count=lambda _: PARTITIONS,
                bootstrap="",
            )

        def start_clients(specs):
            self.clients += [Client(spec, self._path) for spec in specs]
            return self.clients[len(self.clients) - len(specs) :]

        def resume_client(stopped, **_):
            resumed = self.clients[self.clients.index(stopped)] = Client(stopped.spec, self._path)
            return resumed

        def phase(name, *_):
            if name == "faults":
                self._stall_s = self.now_s + self._switches.stalls_after_s
            return nullcontext()

        return Fake(
            cluster=leased(),
            run_dir=Fake(path=self._path),
            run_id="0" * 16,
            seed=1,
            topics=(),
            stop=threading.Event(),
            phase=phase,
            start_clock=list,
            report_counts=list,
            progress=Fake(say=lambda line: self.console.append(f"{self.now_s - 1000:.0f} {line}")),
            note=self.reasons.extend,
            note_failures=bool,
            reasons=self.reasons,
            ended_early=False,
            deadline_s=math.inf,
            start_clients=start_clients,
            resume_client=resume_client,
            stop_clients=lambda *_, **__: None,
            parts=RunParts(),
        )
