"""The share of the load in which each checker with windows could have failed."""

from collections import Counter
from collections.abc import Callable, Iterable, Sequence

from verifiers.checks.checker import CHECKERS
from verifiers.facts.causes.coverage import Covered, uncovered_share
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.causes.window import CauseWindow, later, tested_partitions
from verifiers.oracle.causes import MACHINE_DELAYS, Cause
from verifiers.oracle.circumstances import Circumstances
from verifiers.oracle.rules import RuleSet
from verifiers.run_folder.folder import RunInput


def checked_shares(
    checkers: Iterable[str], events: RunEvents, windows: Sequence[CauseWindow], at: Circumstances
) -> dict[str, float]:
    """Return the share from 0 to 1 for each checker whose rules need events under this contract.

    It is the part of the load outside the windows of those events, averaged over the partitions
    and the clients. The result is empty if the run ended before its faults did.
    """
    load_ns = events.run.info.load_ns
    if load_ns is None:
        return {}
    shares, partitions, peers_of = {}, tested_partitions(events), _peers(events.run)
    for name in checkers:
        if within_s := _causes_of(CHECKERS[name].chapter, at):
            covered = [
                Covered(window.tp, window.process, *_interval_ns(window, within_s[window.cause]))
                for window in windows
                # An event that may not have happened permits nothing.
                if window.cause in within_s
                and (window.is_certain or window.cause in CHECKERS[name].chapter.blind_after)
            ]
            shares[name] = round(uncovered_share(covered, load_ns, partitions, peers_of), 3)
    return shares


def _peers(run: RunInput) -> Callable[[int], int]:
    """Return how many clients do the work of a process. A group counts at its largest."""
    roles = {client.process: (client.role, client.mode) for client in run.info.clients}
    counts = Counter(roles.values())
    peers = {process: counts[role] for process, role in roles.items()}
    if run.group is not None:
        peers |= dict.fromkeys(run.subscribed | run.sharing, max(1, run.group.most_members))
    return lambda process: peers.get(process, 1)


def _causes_of(rules: RuleSet, at: Circumstances) -> dict[Cause, float | None]:
    """Return the causes that excuse an anomaly, each with the `within_s` of its rule."""
    needing = (rule for kind in (None, *rules.kinds) for rule in rules.needing_events(kind, at))
    # A violation that the machine's delays explain makes the run UNKNOWN, so they hide nothing.
    of_rules = {c: r.within_s for r in needing for c in r.after if c not in MACHINE_DELAYS}
    return dict.fromkeys(rules.blind_after) | of_rules


def _interval_ns(window: CauseWindow, within_s: float | None) -> tuple[int, int]:
    if within_s is None:
        return window.from_ns, window.to_ns
    return window.at_ns, later(max(window.to_ns, window.settled_ns or 0), round(within_s * 1e9))
