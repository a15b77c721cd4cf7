"""Renders the oracle as docs/reference/contracts.md and for `kafka-chaos list contracts`."""

import re
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from urllib.parse import quote

from harness.core.contract import Contract
from harness.markdown import Markdown, code, escape
from verifiers.checks.checker import CHECKERS
from verifiers.oracle import reach
from verifiers.oracle.circumstances import Circumstances
from verifiers.oracle.rules import ContractRule, RuleSet
from verifiers.oracle.table import TABLE

COMMAND = "python -m verifiers.checks.contracts docs/reference/contracts.md"

_NEW = "4.3.1"
_SAFE = Contract(idempotence=True)


def _at(contract: Contract, kafka: str = _NEW, *, destroyed: bool = False) -> Circumstances:
    return Circumstances.planned(contract, kafka, destroys=destroyed)


COLUMNS: Mapping[str, Circumstances] = {
    "acks=0": _at(Contract(acks="0")),
    "acks=1": _at(Contract(acks="1")),
    "acks=all, idempotence off": _at(Contract(idempotence=False)),
    "the same, 1 in flight": _at(Contract(idempotence=False, max_in_flight=1)),
    "acks=all, idempotence on": _at(_SAFE),
    "the same, unclean election": _at(Contract(idempotence=True, unclean_election=True)),
    "acks=all, idempotence on, min ISR 1": _at(Contract(idempotence=True, min_isr=1)),
    "the same, power lost": _at(Contract(idempotence=True, min_isr=1), destroyed=True),
    "acks=all, idempotence on, power lost": _at(_SAFE, destroyed=True),
    "the same, Kafka 3.6": _at(_SAFE, "3.6.2", destroyed=True),
    "acks=all, Kafka 0.10.2": _at(Contract(), "0.10.2.2"),
}
"""The contracts that the overview table compares."""

_INTRODUCTION = f"""# Contracts

This page lists which anomalies each contract permits. It is generated from `verifiers/oracle/` by
`{COMMAND}`.

A contract consists of acks, min.insync.replicas, the replication factor, idempotence, retries,
requests in flight and unclean leader election. Rules also depend on the Kafka version, and on
whether a fault destroyed data on disk. One run can have several types of consumer, so consumer
settings (`isolation.level`, subscribe or assign, how a group commits) appear in the anomaly's
*kind* instead.

Each anomaly has a rule set, and the first matching rule applies:

| result | effect on the verdict |
|---|---|
| permitted | none: the run can still be VALID |
| forbidden | INVALID |
| UNKNOWN | UNKNOWN: the evidence does not show whether Kafka violated the contract |

A rule whose condition has *after* applies only to the violations that such an event explains
([verdicts.md](evidence.md#every-permission-needs-an-event)). The others go on to the next rule.

An anomaly without rules is forbidden. A known defect of a Kafka version is still forbidden: its rule
states the guarantee, and only a match in the catalogue names the defect.
[anomalies.md](anomalies.md) has an example of each anomaly.

## Internal topics

Committed offsets are stored in `__consumer_offsets`, transaction state in `__transaction_state`, and
the state of share groups in `__share_group_state`.
Rules that name one of these topics use that topic's replication factor,
min.insync.replicas and election setting. All other rules use the data topic's. `--min-isr` and
`--unclean-election` change the data topic only.

| topic | replication factor | min.insync.replicas | unclean election |
|---|---|---|---|
| `__consumer_offsets` | `offsets.topic.replication.factor` | the broker's `min.insync.replicas` (default 1) | the broker's `unclean.leader.election.enable` (default off, on before 0.11) |
| `__transaction_state` | `transaction.state.log.replication.factor` | `transaction.state.log.min.isr` (default 2) | off |
| `__share_group_state` | `share.coordinator.state.topic.replication.factor` | `share.coordinator.state.topic.min.isr` (default 2) | the broker's `unclean.leader.election.enable` |

A run reads the effective values, topic overrides included, after the last fault has healed, and
stores them as `internal_topics` in `run.json`. If a run folder lacks them, they are derived from
the brokers' configuration as in the table. That is not possible for `__consumer_offsets` on a
cluster that the run did not start, so a lost commit is then UNKNOWN. The values are those that a
broker reports: give isolated controllers the same `unclean.leader.election.enable`.

## Overview

● permitted, after an event if the rule needs one · ◐ some kinds permitted · empty: forbidden or UNKNOWN. Unless a column states
otherwise, the replication factor is 3, min.insync.replicas is 2, five requests are in flight and
retries are unlimited. *Power lost* means any fault that destroys data on disk. The internal topics
have Kafka's defaults.
"""  # noqa: E501 (a Markdown table row cannot be wrapped)

_EXCEPTIONS = """
## Excuses without a limit

An event excuses a violation only until its window ends, only on its node, in its partition or for
its client, only for the kinds that its rule names, and only for the records or exceptions that are
its effect. A fault must hit a broker with a role other than follower. These are the exceptions.
Events are listed by their `cause_code`.

| it has no | excuse | reason |
|---|---|---|"""


def rule_sets() -> list[RuleSet]:
    """Return the built-in rule sets, followed by those that checkers declare."""
    built_in = {rules.anomaly for rules in TABLE}
    return [*TABLE, *(CHECKERS[name].chapter for name in CHECKERS if name not in built_in)]


def markdown_page() -> str:
    lines = [_INTRODUCTION, *_overview()]
    for rules in rule_sets():
        lines += ["", f"## {escape(rules.anomaly)}", "", _prose(rules.means), ""]
        if rules.kinds:
            lines += [f"Kinds: {', '.join(code(kind) for kind in rules.kinds)}.", ""]
        lines += _rule_table(rules)
    return "\n".join([*lines, _EXCEPTIONS, *_exceptions()]) + "\n"


def _exceptions() -> Iterator[str]:
    tables = {
        "end": reach.WITHOUT_END,
        "place": reach.WITHOUT_PLACE,
        "kind": reach.WITHOUT_KIND,
        "effect": reach.WITHOUT_EFFECT,
        "role": reach.WITHOUT_ROLE,
    }
    for lack, table in tables.items():
        for excuses, why in table.items():
            names = (
                f"{code(each[1])} for {escape(each[0])}" if isinstance(each, tuple) else code(each)
                for each in excuses
            )
            yield f"| {lack} | {', '.join(names)} | {_prose(why)} |"
    for why, by_anomaly in reach.WITHOUT_EVENT.items():
        rules = (
            f"{name} by {' or '.join(permits)}" if all(permits) else name
            for name, permits in by_anomaly.items()
        )
        yield f"| event | {_prose('; '.join(rules))} | {_prose(why)} |"


def one_line_summary(rules: RuleSet) -> str:
    """Return an anomaly's definition and what permits it, in one line."""
    permits = list(dict.fromkeys(rule.permits for rule in rules.rows if rule.permits))
    if permits:
        return f"{rules.means} Permitted by {', '.join(permits)}; otherwise forbidden."
    if rules.rows[-1].permitted or all(rule.undecided for rule in rules.rows):
        return f"{rules.means} Not a violation, but the verdict is UNKNOWN."
    return f"{rules.means} Never permitted.".strip()


def _overview() -> list[str]:
    return [
        f"| | {' | '.join(escape(title) for title in COLUMNS)} |",
        f"|---|{'---|' * len(COLUMNS)}",
        *(
            f"| [{escape(rules.anomaly)}](#{quote(rules.anomaly.lower())}) | "
            + " | ".join(_mark(rules, at) for at in COLUMNS.values())
            + " |"
            for rules in rule_sets()
        ),
    ]


def _mark(rules: RuleSet, at: Circumstances) -> str:
    permitted = [rules.rule(kind, at).permitted for kind in rules.kinds or (None,)]
    return "●" if all(permitted) else "◐" if any(permitted) else ""


def _rule_table(rules: RuleSet) -> list[str]:
    lines = ["| kind | condition | result | reason | source |", "|---|---|---|---|---|"]
    for number, rule in enumerate(rules.rows):
        kinds = ", ".join(code(kind) for kind in rules.kinds if kind in rule.kinds) or "any"
        is_fallback = any(_overlap(rule, earlier) for earlier in rules.rows[:number])
        needs = (rule.given.words, f"after {rule.event_words}" if rule.after else "")
        condition = _prose("; ".join(filter(None, needs))) or (
            "otherwise" if is_fallback else "always"
        )
        reason, source = _prose(rule.why.sentence), _prose(rule.why.source)
        lines.append(f"| {kinds} | {condition} | **{rule.ruling}** | {reason} | {source} |")
    return lines


def _prose(text: str) -> Markdown:
    """Escape a rule's text, keeping words in backticks as inline code."""
    words = (re.fullmatch(r"`([^`]+)`([.,;:]?)", word) or word for word in text.split())
    return Markdown(
        " ".join(
            escape(word) if isinstance(word, str) else code(word[1]) + word[2] for word in words
        )
    )


def _overlap(rule: ContractRule, other: ContractRule) -> bool:
    return not rule.kinds or not other.kinds or not rule.kinds.isdisjoint(other.kinds)


def main(arguments: Sequence[str]) -> int:
    if len(arguments) != 1:
        sys.stderr.write(f"Name the output file: {COMMAND}\n")
        return 2
    Path(arguments[0]).write_text(markdown_page(), encoding="utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
