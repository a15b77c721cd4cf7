"""The trials of `bench power --set clients`: a checklist or a search with one release."""

import functools
import json
import math
import shlex
import sys
import threading
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, get_args

from harness.core.clients.library import ClientLibrary
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import EnvironmentBroken, HealFailed, UsageError
from harness.core.verdict import Verdict
from harness.journals.run_dir import Journal, read_lines
from harness.provision.client_packages import ensure_client
from harness.provision.images import ensure_broker_image
from kafka_chaos.cli.console import say
from tests.bench._bugs import Side
from tests.bench._client_bugs import CLIENT_BUGS, ClientBug
from tests.bench._client_relays import ensure_relay
from tests.bench._client_signs import SIGNS, Run, Shown
from tests.bench._fresh_signs import FRESH_SIGNS
from tests.bench._power_trial import ROOT, Interrupted, commit, remove_runs, run_search

_HEAL_FAILED = 5
_ALL_SIGNS = {**SIGNS, **FRESH_SIGNS}


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientTrial:
    """One line of clients.jsonl.

    Attributes:
        checkout: the commit of --checkout, or empty.
        run: the first run that shows `shown`, relative to the store.
        violations: those of all runs, as "anomaly(kind)".
    """

    bug: str
    side: Side
    checkout: str
    seed: int
    budget_s: float
    commit: str
    at_utc: str
    elapsed_s: float
    shown: Shown
    run: str
    verdicts: Mapping[str, int]
    violations: Sequence[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientResult:
    """A bug with the latest trial of each of its releases."""

    bug: ClientBug
    affected: ClientTrial | None
    fixed: ClientTrial | None

    @property
    def outcome(self) -> str:
        """A value of `Shown`, or else `not measured`, `unconfirmed` or `also fixed`."""
        if self.affected is None:
            return "not measured"
        if self.affected.shown != "found":
            return self.affected.shown
        if self.fixed is None:
            return "unconfirmed"
        return "also fixed" if self.fixed.shown == "found" else "found"


@dataclass(frozen=True, kw_only=True)
class ClientBench:
    """The benchmark's options. Trials with other options are ignored."""

    store: Path
    checkout: Path | None
    seed: int
    budget_s: float

    @property
    def trials_file(self) -> Path:
        return self.store / "clients.jsonl"

    @functools.cached_property
    def _checkout_commit(self) -> str:
        return commit(self.checkout) if self.checkout else ""

    def _trials(self) -> list[ClientTrial]:
        trials = (ClientTrial(**line) for line in read_lines(self.trials_file))
        return [each for each in trials if (each.seed, each.budget_s) == (self.seed, self.budget_s)]

    def _latest(self, checkout: str) -> dict[tuple[str, Side], ClientTrial]:
        return {(each.bug, each.side): each for each in self._trials() if each.checkout == checkout}

    def results(self, checkout: str | None = None) -> list[ClientResult]:
        """Return the results of that `ClientTrial.checkout`, by default those of this bench."""
        latest = self._latest(self._checkout_commit if checkout is None else checkout)
        return [
            ClientResult(
                bug=bug, affected=latest.get((name, "affected")), fixed=latest.get((name, "fixed"))
            )
            for name, bug in CLIENT_BUGS.items()
        ]

    def other_checkouts(self) -> list[str]:
        return list(dict.fromkeys(each.checkout for each in self._trials() if each.checkout))

    def measure(
        self, bugs: Sequence[ClientBug], stop: threading.Event, *, with_fixed: bool, resume: bool
    ) -> int:
        """Run and store the trials. Return how many had no result, or raise Interrupted."""
        if self.checkout and not (self.checkout / "kafka_chaos").is_dir():
            raise UsageError(f"{self.checkout} is not a checkout of kafka-chaos.")
        failed = 0
        for bug in bugs:
            try:
                affected = self._made(bug, "affected", stop, resume=resume)
                if with_fixed and affected.shown == "found":
                    self._made(bug, "fixed", stop, resume=resume)
            except (EnvironmentBroken, UsageError) as error:
                # One release that cannot run must not cost the hours of the others.
                say(str(error))
                failed += 1
        return failed

    def _made(
        self, bug: ClientBug, side: Side, stop: threading.Event, *, resume: bool
    ) -> ClientTrial:
        trial = self._latest(self._checkout_commit).get((bug.id, side)) if resume else None
        if trial is None:
            trial = self._trial(bug, side, stop)
            journal = Journal[Mapping[str, Any]](self.trials_file)
            journal.append(asdict(trial), sync=True)
            journal.close()
        say(f"{bug.id} on {bug.release(side)} ({side}): {trial.shown} {trial.run}")
        return trial

    def arguments(self, bug: ClientBug, side: Side) -> list[str]:
        """Return the command of a trial without its store. A relay is built first."""
        sign = _ALL_SIGNS[bug.id]
        if bug.runs_with == "relay":
            relay = ensure_relay(bug, bug.release(side))
            app = shlex.join(["env", f"RELAY_SETTINGS={json.dumps(sign.settings)}", *relay])
            words = ["run", "--app", app, "--app-input", "events", "--app-output", "copies"]
        else:
            words = ["search", "--client", f"{bug.library}:{bug.release(side)}"]
            words += ["--budget", f"{math.ceil(self.budget_s)}s"]
        kafka = ("--kafka", bug.kafka) if bug.kafka else ()
        return [*words, *sign.flags, *kafka, "--seed", str(self.seed)]

    def _trial(self, bug: ClientBug, side: Side, stop: threading.Event) -> ClientTrial:
        arguments, checkout = self.arguments(bug, side), self.checkout or ROOT
        now, what = datetime.now(UTC), f"{bug.id} on {bug.release(side)} ({side})"
        folder = self.store / f"{now:%Y%m%dT%H%M%S}-{bug.id}-{side}-{self.seed}"
        folder.mkdir(parents=True)
        log = folder / "trial.log"
        own_python = checkout / ".venv" / "bin" / "python"
        python = own_python if self.checkout and own_python.exists() else sys.executable
        product = [str(python), "-m", "kafka_chaos"]
        execute = functools.partial(run_search, log=log, stop=stop, checkout=checkout)
        shown_by = functools.cache(lambda run: _ALL_SIGNS[bug.id].shown_by(Run(run)))

        def runs() -> list[Path]:
            # Not the whole tree, in which Spark creates and removes folders meanwhile.
            verdicts = (*folder.glob("*/verdict.json"), *folder.glob("*/lanes/*/verdict.json"))
            verified = (path.parent for path in sorted(verdicts))
            return [run for run in verified if not run.is_symlink()]

        say(f"{what}: {shlex.join(arguments)}; log: {log}")
        is_search = bug.runs_with == "adapter"
        if is_search:
            # Builds would count towards the budget. Another checkout may have another adapter.
            client = f"{bug.library}:{bug.release(side)}"
            ensure_broker_image(bug.kafka or ClusterSpec().kafka, say=say)
            ensure_client(ClientLibrary.parse(client), say=say)
            execute([*product, "validate", "--client", client])
        begin_s = time.monotonic()
        code, _ = execute(
            [*product, *arguments, "--store", str(folder)],
            is_done=lambda: is_search and "found" in map(shown_by, runs()),
        )
        if stop.is_set():
            raise Interrupted
        if code == _HEAL_FAILED:
            raise HealFailed(f"{what} left a fault active: see {log}.")
        best = min(runs(), key=lambda run: get_args(Shown).index(shown_by(run)), default=None)
        has_ended = code in {verdict.exit_code for verdict in Verdict}
        if best is None or not (has_ended or shown_by(best) == "found"):
            raise EnvironmentBroken(f"{what} exited with {code} and does not count: see {log}.")
        verified = [Run(run) for run in runs()]
        if not any(fault["proven"] for run in verified for fault in run.verdict["faults"]):
            raise EnvironmentBroken(f"{what} had no confirmed fault and does not count: see {log}.")
        trial = ClientTrial(
            bug=bug.id,
            side=side,
            checkout=self._checkout_commit,
            seed=self.seed,
            budget_s=self.budget_s,
            commit=commit(checkout),
            at_utc=f"{now:%Y-%m-%d %H:%M}",
            elapsed_s=round(time.monotonic() - begin_s, 1),
            shown=shown_by(best),
            run=str(best.relative_to(self.store)),
            verdicts=dict(Counter(run.verdict["verdict"] for run in verified)),
            violations=sorted({each for run in verified for each in run.violations()}),
        )
        to_trace = {run.path.name for run in verified if run.verdict["verdict"] != "VALID"}
        remove_runs(best.parent, keep={best.name, *to_trace})
        return trial
