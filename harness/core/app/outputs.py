"""The rule for which outputs of a user's program must have each input."""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence

from harness.core.errors import UsageError

FEED, DUMP, ENDPOINT = "(feed)", "(dump)", "(endpoint)"
"""The history has these in place of a topic. Kafka allows no parentheses in a topic's name."""

OutputRule = tuple[tuple[str, ...], ...]
"""Requirements that must all be met. An input meets one if any of its outputs has the input."""

DEAD_LETTERS = re.compile(r"(?i)dead|dl[qt]|error|fail|reject|invalid|poison")
_LAST_BIT = 62
"""Spark keeps a set of outputs in a signed long. Any further outputs share this bit."""


def bits_of(names: Iterable[str], outputs: Sequence[str]) -> int:
    """Return some of the outputs as a bit set."""
    return sum({1 << min(outputs.index(name), _LAST_BIT) for name in names})


def names_of(bits: int, outputs: Sequence[str]) -> tuple[str, ...]:
    return tuple(name for name in outputs if bits & bits_of([name], outputs))


def output_text(names: Iterable[str]) -> str:
    """Return alternative outputs for display: 'invoices' or the dump."""
    return " or ".join(
        f"the {name[1:-1]}" if name in (FEED, DUMP, ENDPOINT) else f"'{name}'" for name in names
    )


def rule_text(rule: Sequence[Sequence[str]]) -> str:
    """Return a rule for display: the dump and ('invoices' or 'dead')."""
    return " and ".join(
        f"({output_text(names)})" if len(names) > 1 and len(rule) > 1 else output_text(names)
        for names in rule
    )


def parse_rule(text: str, outputs: Sequence[str]) -> OutputRule:
    """Parse `--app-require`, or raise UsageError. A topic's name takes priority over a keyword."""
    keywords = {"all": tuple((name,) for name in outputs), "any": (tuple(outputs),)}
    if text.lower() in keywords and text not in outputs:
        return keywords[text.lower()]

    def output(word: str) -> str:
        name = word if word in outputs else f"({word})"
        if name not in outputs:
            known = ", ".join(each.strip("()") for each in outputs)
            raise UsageError(
                f"--app-require names {word!r}, which is not an output. Give all, any, or some of "
                f"these: {known}."
            )
        return name

    return tuple(
        tuple(output(word.strip()) for word in entry.split("|")) for entry in text.split(",")
    )


def infer_rule(routes: Collection[int], outputs: Sequence[str]) -> OutputRule | None:
    """Return the rule that a program followed without a fault; None if that is unclear.

    It is clear if each output that `least_rule` leaves as an alternative is unused, and is named
    like a dead-letter topic. Any other may have lost inputs, or may not be meant to have them.
    """
    used = _used(routes, outputs)
    spare = frozenset(outputs).difference(*_divisions(used, frozenset(outputs)))
    is_clear = all(map(DEAD_LETTERS.search, spare)) and not any(spare & each for each in used)
    return least_rule(routes, outputs) if used and is_clear else None


def least_rule(routes: Collection[int], outputs: Sequence[str]) -> OutputRule:
    """Return what a program must meet at least, given the routes of its inputs without a fault.

    A route is the bit set of the outputs that one input reached. An output that got every input is
    required, and so is one of several that divided all inputs between them. The others are
    alternatives to those.
    """
    divisions = list(_divisions(_used(routes, outputs), frozenset(outputs)))
    spare = frozenset(outputs).difference(*divisions)
    rule = sorted(bits_of(spare | names, outputs) for names in divisions)
    return tuple(names_of(bits, outputs) for bits in rule) or (tuple(outputs),)


def _used(routes: Collection[int], outputs: Sequence[str]) -> set[frozenset[str]]:
    return {frozenset(names_of(route, outputs)) for route in routes if route}


def _divisions(routes: set[frozenset[str]], allowed: frozenset[str]) -> Iterator[frozenset[str]]:
    """Yield the sets of allowed outputs of which every route has exactly one."""
    if not routes:
        yield frozenset()
        return
    for name in min((route & allowed for route in routes), key=len):
        covered = {route for route in routes if name in route}
        for rest in _divisions(routes - covered, allowed.difference(*covered)):
            yield rest | {name}
