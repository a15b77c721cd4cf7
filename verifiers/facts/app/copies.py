"""Finds the stage of a pipeline that has repeated an id. stages.py describes the arrays."""

from collections.abc import Mapping, Sequence

import numpy as np

from verifiers.facts.app import stages
from verifiers.facts.app.stages import NULL, Path
from verifiers.facts.scanning.scan import Flags, Numbers

UNATTRIBUTED = "unattributed"
"""The kind of a repeat in a place with several writers, of which only some may repeat."""
KINDS = (None, UNATTRIBUTED, stages.ALLOWED)
"""The values of `repeat_kind`, from the worst."""

_FORBIDDEN, _UNATTRIBUTED, _ALLOWED, _NONE = range(4)


def attributed(ids: Mapping[str, Numbers], path: Path, baseline: Numbers) -> dict[str, Numbers]:
    """Return the columns about repeats. `baseline` has the counts of undisturbed inputs.

    Columns:
        added: the stages that have certainly written more copies than their inputs explain.
        repeated_by: the possible writers of the first place with the worst kind of repeat.
        repeat_kind: its index in KINDS.
        repeats, repeated_in: as in `join.joined`, for that place. Copies that have only come along
            several branches count as one, unless the pipeline forbids them in an output.
        final_repeats: the most records in one output.
    """
    counts, order = stages.counts_of(ids), path.in_flow_order()
    sent = np.maximum(ids["copies"], 1)
    is_forbidden_at_end = _lasting_repeats(counts > sent, path) & path.is_strict
    strict = stages.bit_set(number for number, each in enumerate(path.stages) if each.is_strict)
    writers = np.array([stages.possible_writers(counts, path, place) for place in order])
    added, kinds, meets = np.zeros_like(sent), [], []
    for place, own in zip(order, writers, strict=True):
        is_added = counts[place] > _explained(counts, path, place, baseline)
        added |= own * (is_added & _is_single(own))
        is_forbidden = (own & ~strict == 0) | is_forbidden_at_end[place]
        kinds.append(
            np.select(
                [~is_added, is_forbidden, own & strict != 0],
                [_NONE, _FORBIDDEN, _UNATTRIBUTED],
                _ALLOWED,
            )
        )
        largest_source = counts[path.sources(place)].max(0, initial=1)
        meets.append(is_forbidden_at_end[place] & (counts[place] > largest_source))
    kind, first = np.min(kinds, 0), np.argmin(kinds, 0)
    # Without a stage that has added them, the copies are those of the branches that meet there.
    has_met = (kind != _FORBIDDEN) & np.any(meets, 0)
    kind, first = np.where(has_met, _FORBIDDEN, kind), np.where(has_met, np.argmax(meets, 0), first)
    is_repeated, repeated_in, each = kind != _NONE, np.array(order)[first], np.arange(len(sent))
    return {
        "added": added | writers[first, each] * (has_met & _is_single(writers[first, each])),
        "repeated_by": np.where(is_repeated, writers[first, each], NULL),
        "repeat_kind": np.where(is_repeated, kind, NULL),
        "repeats": np.where(is_repeated, counts[repeated_in, each], ids["repeats"].clip(0, sent)),
        "repeated_in": np.where(is_repeated, repeated_in, ids["repeated_in"]),
        "final_repeats": ids["repeats"],
    }


def _is_single(bit_sets: Numbers) -> Flags:
    is_single: Flags = bit_sets & (bit_sets - 1) == 0
    return is_single


def _explained(counts: Numbers, path: Path, place: int, baseline: Numbers) -> Numbers:
    """Return how many records a place may have without a repeat by one of its writers.

    That is one for each record that they got or, as in a join by key, for each combination of
    those. If they made one record out of several in the baseline, together or each of them, only
    further copies count.
    """
    sources, writers = path.sources(place), [path.stages[each] for each in path.writers(place)]
    written, supplied = baseline[place], baseline[sources].sum(0)
    if written[supplied > 1].max(initial=0) == 1:
        return _combinations(counts, sources, baseline)
    has_merged = np.any((written > 0) & (written < supplied))
    if has_merged and np.all(written <= np.sum([each.has_got(baseline) for each in writers], 0)):
        own = [
            each.has_got(counts) * _combinations(counts, each.sources, baseline) for each in writers
        ]
        explained: Numbers = np.maximum(np.sum(own, 0), 1)
    else:
        pairs = _combinations(counts, sources, baseline[:, :0])
        explained = np.maximum(counts[sources].sum(0), pairs)
    return explained


def _combinations(counts: Numbers, sources: Sequence[int], baseline: Numbers) -> Numbers:
    """Multiply the sources' numbers of records. Those that the baseline has count as one."""
    combinations = np.ones(counts.shape[1], np.int64)
    for source in set(sources):
        usual = min(baseline[source][baseline[source] > 0], default=1)
        combinations *= np.maximum(counts[source] - usual + 1, 1)
    return combinations


def _lasting_repeats(is_repeated: Flags, path: Path) -> Flags:
    """Return for each place whether it and every place after it, up to an output, has a repeat."""
    lasts = is_repeated.copy()
    lasts[path.ends :] = False
    for place in reversed(path.in_flow_order()):
        for source in path.sources(place):
            lasts[source] |= is_repeated[source] & lasts[place]
    return lasts
